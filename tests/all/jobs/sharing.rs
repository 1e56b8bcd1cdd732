//! A queue has one backlog. Its times are compared with those of an ideal queue that all workers share.

use tokio::time::Instant;
use unisono::internal::testkit::Rng;
use unisono::job::JobContext;
use unisono::{Builder, Cluster};

use super::*;

/// A place for one job: from when it is free, and how many times longer a job takes there.
type Slot = (Duration, u32);

/// When each job would begin and end, if it went to the slot that is free first.
fn ideal_runs(mut slots: Vec<Slot>, arrivals: &[Duration], takes: Duration) -> Vec<(Duration, Duration)> {
    let mut runs = Vec::new();
    for arrival in arrivals {
        let (free, slowness) = slots.iter_mut().min().unwrap();
        let began = *arrival.max(free);
        *free = began + takes * *slowness;
        runs.push((began, *free));
    }
    runs
}

fn ideal_end(slots: Vec<Slot>, jobs: u32, takes: Duration) -> Duration {
    ideal_runs(slots, &vec![Duration::ZERO; jobs as usize], takes).into_iter().map(|(_, end)| end).max().unwrap()
}

/// Returns when the queue was resumed.
async fn enqueue_at_once(node: &Cluster, jobs: u32, takes: Duration) -> Instant {
    queue(node).pause().unwrap();
    tokio::time::sleep(SECOND).await;
    for id in 0..jobs {
        queue(node).enqueue(&Work::new(id).taking(takes)).await.unwrap();
    }
    queue(node).resume().unwrap();
    Instant::now()
}

async fn assert_ends_like_ideal(jobs: u32, began: Instant, ideal: Duration) {
    let is_done = || all_runs().iter().filter(|run| run.has_succeeded()).count() >= jobs as usize;
    assert!(holds_within(4 * ideal, is_done).await);
    let took = all_runs().iter().filter_map(|run| run.end).map(|(end, _)| end - began).max().unwrap();
    println!("{took:?}; ideal {ideal:?}");
    assert!(took <= ideal.mul_f64(1.1), "{took:?}; ideal {ideal:?}");
    assert_eq!(all_runs().len(), jobs as usize);
}

#[cfg(feature = "slow-tests")]
#[test]
fn new_workers_take_from_the_backlog_at_once() {
    let concurrency = sample([5, 50]).last().unwrap();
    TestCluster::run(1, |cluster| async move {
        forget_runs();
        let setup = move |builder| with_queue(builder, QueueSpec::new("work").concurrency(concurrency));
        let [larry, _] = cluster.start_all(["larry", "gary"], setup).await.unwrap();
        cluster.settle().await.unwrap();
        let jobs = 21 * u32::try_from(concurrency).unwrap();
        let began = enqueue_at_once(&larry, jobs, 20 * SECOND).await;
        let mut slots = vec![(Duration::ZERO, 1); 2 * concurrency];
        cluster.advance(2 * SECOND).await;
        for name in ["a", "b", "c", "d"] {
            cluster.start(name, setup).await.unwrap().wait_ready(LONG).await.unwrap();
            let ready = Instant::now();
            slots.extend(vec![(ready - began, 1); concurrency]);
            let is_full = || all_runs().iter().filter(|run| run.node == name).count() == concurrency;
            assert!(holds_within(SECOND, is_full).await, "{name} has free places");
            println!("{name} is full after {:?}", ready.elapsed());
        }
        assert_ends_like_ideal(jobs, began, ideal_end(slots, jobs, 20 * SECOND)).await;
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_slow_worker_holds_up_no_job() {
    TestCluster::run(1, |cluster| async move {
        forget_runs();
        let run = |work: Work, job: JobContext| async move {
            let slowness = if job.cluster().node().as_str() == "slow" { 5 } else { 1 };
            work.taking(work.takes * slowness).run(job.cluster(), job.attempt()).await
        };
        let setup = move |builder: Builder| builder.job_queue(QueueSpec::new("work").concurrency(1), run);
        let [larry, ..] = cluster.start_all(["larry", "gary", "slow"], setup).await.unwrap();
        cluster.advance(20 * SECOND).await;
        let began = enqueue_at_once(&larry, 150, SECOND).await;
        let slots = [1, 1, 5].map(|slowness| (Duration::ZERO, slowness)).to_vec();
        assert_ends_like_ideal(150, began, ideal_end(slots, 150, SECOND)).await;
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_job_does_not_wait_behind_another_while_a_worker_is_free() {
    let jobs = sample([20, 200]).last().unwrap();
    TestCluster::run(1, |cluster| async move {
        forget_runs();
        let setup = |builder| with_queue(builder, QueueSpec::new("work").concurrency(1));
        let [larry, ..] = cluster.start_all(["larry", "gary", "mary"], setup).await.unwrap();
        cluster.advance(20 * SECOND).await;
        let mut rng = Rng::new(1);
        let began = Instant::now();
        let mut arrivals = Vec::new();
        for id in 0..jobs {
            // Half load: one job of 30 s in 20 s.
            while !rng.percent(5) {
                cluster.advance(SECOND).await;
            }
            arrivals.push(began.elapsed());
            queue(&larry).enqueue(&Work::new(id).taking(30 * SECOND)).await.unwrap();
        }
        assert!(holds_within(10 * LONG, || all_runs().len() == jobs as usize).await);
        let arrived: Duration = arrivals.iter().sum();
        let waited = all_runs().iter().map(|run| run.began - began).sum::<Duration>().saturating_sub(arrived);
        let ideal = ideal_runs(vec![(Duration::ZERO, 1); 3], &arrivals, 30 * SECOND);
        let ideal = ideal.iter().map(|(began, _)| *began).sum::<Duration>().saturating_sub(arrived);
        println!("a job waits {:?}; ideal {:?}", waited / jobs, ideal / jobs);
        assert!(waited <= ideal.mul_f64(1.2), "{waited:?}; ideal {ideal:?}");
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn idle_workers_rarely_ask_for_the_same_job() {
    let workers = sample([5, 20]).last().unwrap();
    TestCluster::run(1, |cluster| async move {
        forget_runs();
        let spec = || QueueSpec::new("work");
        let web = cluster.start("web", move |builder| builder.job_queue_without_handler(spec())).await.unwrap();
        let mut nodes = Vec::new();
        for number in 0..workers {
            nodes.push(cluster.start(&format!("w{number}"), move |it| with_queue(it, spec())).await.unwrap());
        }
        cluster.advance(30 * SECOND).await;
        for id in 0..200 {
            queue(&web).enqueue(&Work::new(id).taking(SECOND / 10)).await.unwrap();
            cluster.advance(SECOND / 50).await;
        }
        cluster.advance(SECOND).await;
        let mut refusals = 0.0;
        for node in &nodes {
            refusals += node.metrics().await.unwrap().get("unisono_job_refusals_total", &["work"]).unwrap();
        }
        println!("{refusals} refusals");
        assert!(all_runs().len() == 200 && refusals <= 20.0, "{refusals} refusals");
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_node_without_the_handler_keeps_jobs_until_a_worker_comes() {
    TestCluster::run(1, |cluster| async move {
        forget_runs();
        let spec = || QueueSpec::new("work").shards(4);
        let web = cluster.start("web", move |builder| builder.job_queue_without_handler(spec())).await.unwrap();
        for id in [1, 2] {
            queue(&web).enqueue_with(&Work::new(id), keyed(id)).await.unwrap();
            cluster.advance(LONG).await;
            assert_eq!((counts(&web), runs(id).len()), ([1, 0, 0], 0));
            let worker = cluster.start("worker", move |builder| with_queue(builder, spec())).await.unwrap();
            worker.wait_ready(LONG).await.unwrap();
            assert!(holds_within(SECOND, || successes(id) == 1).await);
            cluster.advance(20 * SECOND).await;
            worker.leave().await.unwrap();
        }
    });
}

#[test]
fn without_a_shard_owner_the_error_says_how_to_get_one() {
    TestCluster::run(1, |cluster| async move {
        let web = cluster.start("web", |builder| builder).await.unwrap();
        cluster.advance(20 * SECOND).await;
        let before = queue(&web).enqueue(&Work::new(1)).await.unwrap_err();
        cluster.start("worker", |builder| with_queue(builder, queue_spec())).await.unwrap();
        cluster.settle().await.unwrap();
        cluster.node("worker").leave().await.unwrap();
        let after = queue(&web).enqueue(&Work::new(1)).await.unwrap_err();
        for text in [before.to_string(), after.to_string()] {
            assert!(text.contains("the queue \"work\"") && text.contains("`job_queue_without_handler`"), "{text}");
        }
    });
}

#[test]
fn only_nodes_with_the_label_are_workers() {
    TestCluster::run(1, |cluster| async move {
        forget_runs();
        let spec = || queue_spec().concurrency(1).only_on("gpu", "yes");
        let plain = cluster.start("plain", move |builder| with_queue(builder, spec())).await.unwrap();
        cluster.start("gpu", move |builder| with_queue(builder.label("gpu", "yes"), spec())).await.unwrap();
        for id in 0..5 {
            queue(&plain).enqueue(&Work::new(id).taking(SECOND)).await.unwrap();
        }
        cluster.advance(10 * SECOND).await;
        assert_eq!(all_runs().iter().map(|run| run.node.clone()).collect::<Vec<_>>(), ["gpu"; 5]);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_worker_that_waits_for_its_long_jobs_to_end_holds_up_no_other_job() {
    with_office(queue_spec().shards(4).stop_grace(10 * LONG), async |cluster, third| {
        queue(&third).enqueue(&Work::new(0).taking(2 * LONG)).await.unwrap();
        assert!(holds_within(SECOND, || runs(0).len() == 1).await);
        let enqueue = async {
            for id in 1..130 {
                cluster.advance(SECOND).await;
                queue(&third).enqueue_with(&Work::new(id), keyed(id)).await.unwrap();
                assert!(holds_within(SECOND / 2, || successes(id) == 1).await, "job {id} is late");
            }
        };
        let worker = cluster.node(&runs(0)[0].node);
        tokio::join!(enqueue, worker.leave()).1.unwrap();
        assert!(all_runs().len() == 130 && all_runs().iter().all(Run::has_succeeded));
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn jobs_that_some_workers_cannot_decode_run_on_the_others() {
    TestCluster::run(1, |cluster| async move {
        forget_runs();
        let spec = || QueueSpec::new("work").max_attempts(1).concurrency(2);
        let old = move |builder: Builder| builder.job_queue(spec(), |_: String, _: JobContext| async { Ok(()) });
        let [larry, _] = cluster.start_all(["larry", "gary"], old).await.unwrap();
        let new = cluster.start("new", move |builder| with_queue(builder, spec())).await.unwrap();
        cluster.advance(20 * SECOND).await;
        let began = enqueue_at_once(&larry, 90, SECOND).await;
        assert_ends_like_ideal(90, began, 45 * SECOND).await;
        assert!(all_runs().iter().all(|run| run.attempt == 1));

        // The only worker that understands it is busy, and then leaves.
        for id in 100..103 {
            queue(&larry).enqueue(&Work::new(id).taking(HOUR)).await.unwrap();
        }
        cluster.advance(LONG).await;
        assert_eq!(counts(&larry), [1, 2, 0]);
        new.leave().await.unwrap();
        assert!(holds_within(10 * SECOND, || counts(&larry) == [0, 0, 3]).await);
    });
}

enum AnyProtocol {}

impl unisono::role::RoleProtocol for AnyProtocol {
    type Call = ();
    type Reply = ();
    type Cast = ();
}

/// It still keeps its shards, and answers no call.
#[cfg(feature = "slow-tests")]
#[test]
fn a_shard_owner_that_hangs_holds_up_only_its_own_jobs() {
    TestCluster::run(1, |cluster| async move {
        forget_runs();
        let spec = || QueueSpec::new("work").shards(2).concurrency(1);
        let worker = cluster.start("worker", move |builder| with_queue(builder, spec())).await.unwrap();
        cluster.start("web", move |builder| builder.job_queue_without_handler(spec())).await.unwrap();
        cluster.start("third", |builder| builder).await.unwrap();
        cluster.advance(20 * SECOND).await;
        let kept_by = |id: u32| {
            let job = worker.entity::<AnyProtocol>("jobs:work", &id.to_string()).unwrap();
            cluster.running(job.shard().unwrap())[0].to_string()
        };
        let [far, near] = ["web", "worker"].map(|node| (0..).find(|id| kept_by(*id) == node).unwrap());
        queue(&worker).enqueue_with(&Work::new(far), keyed(far).delay(SECOND)).await.unwrap();
        cluster.hang("web");
        cluster.advance(3 * SECOND).await;
        queue(&worker).enqueue_with(&Work::new(near), keyed(near)).await.unwrap();
        assert!(holds_within(SECOND / 10, || successes(near) == 1).await);
        cluster.resume("web");
        assert!(holds_within(10 * SECOND, || successes(far) == 1).await);
    });
}
