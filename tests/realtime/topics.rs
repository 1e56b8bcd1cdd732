//! Topics on loopback, where publishers, subscribers and event loops run on different threads.

use std::time::Duration;

use unisono::Cluster;

const TIMEOUT: Duration = Duration::from_secs(60);
const MESSAGES: u32 = 20_000;

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
async fn bursts_of_all_nodes_arrive_everywhere_in_order() {
    let builder = || Cluster::builder().name("topics").bind("127.0.0.1").port(0).broadcast(false);
    let mut nodes = vec![builder().start().await.unwrap()];
    nodes[0].wait_ready(TIMEOUT).await.unwrap();
    for _ in 0..2 {
        let node = builder().peer(nodes[0].address()).start().await.unwrap();
        node.wait_ready(TIMEOUT).await.unwrap();
        nodes.push(node);
    }
    let topic = |node: &Cluster| node.topic::<(usize, u32)>("burst").unwrap();
    let mut tasks = Vec::new();
    for node in &nodes {
        node.wait_converged(TIMEOUT).await.unwrap();
        let mut subscription = topic(node).subscribe().unwrap();
        subscription.ready(TIMEOUT).await.unwrap();
        tasks.push(tokio::spawn(async move {
            let mut next = [0; 3];
            while next != [MESSAGES; 3] {
                let (publisher, number) = subscription.next().await.unwrap().unwrap();
                assert_eq!(number, next[publisher]);
                next[publisher] += 1;
            }
        }));
    }
    for (publisher, topic) in nodes.iter().map(topic).enumerate() {
        tasks.push(tokio::spawn(async move {
            for number in 0..MESSAGES {
                assert_eq!(topic.publish_within(&(publisher, number), TIMEOUT).await.unwrap().taken, 3);
            }
        }));
    }
    for task in tasks {
        tokio::time::timeout(TIMEOUT, task).await.unwrap().unwrap();
    }
}
