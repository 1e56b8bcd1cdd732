//! Data files that a node does not use, because they were set aside.

use std::fs;
use std::path::Path;

use unisono::doctor::Check;
use unisono::error::StartError;
use unisono::testkit::TestCluster;
use unisono::{Builder, Cluster};

use crate::support::scratch::ScratchDir;
use crate::workloads::LONG;
use crate::workloads::durable::start;

/// Where the two commit slots of a file of redb begin, each with its version.
const SLOTS: [usize; 2] = [64, 192];

fn builder_in(directory: &Path) -> Builder {
    Cluster::builder().name("unused-files").node("larry").bind("127.0.0.1").port(0).data_dir(directory)
}

async fn start_in(directory: &Path) -> Result<Cluster, StartError> {
    let node = builder_in(directory).start().await?;
    node.wait_ready(LONG).await.unwrap();
    Ok(node)
}

async fn set_aside_problems(node: &Cluster) -> Vec<String> {
    let findings = node.doctor().await.unwrap().into_iter();
    findings.filter(|it| it.check == Check::DataSetAside).map(|it| it.problem).collect()
}

#[cfg(feature = "slow-tests")]
#[tokio::test]
async fn a_damaged_file_is_a_finding_until_it_is_deleted() {
    let directory = ScratchDir::new("unused-damaged");
    start_in(&directory).await.unwrap().leave().await.unwrap();
    fs::write(directory.join("damaged-1.redb"), [7; 8_192]).unwrap();
    let larry = start_in(&directory).await.unwrap();
    let problems = set_aside_problems(&larry).await;
    assert!(matches!(&problems[..], [problem] if problem.contains("damaged-1.redb")), "{problems:?}");
    fs::remove_file(directory.join("damaged-1.redb")).unwrap();
    larry.wait_durable(LONG).await.unwrap();
    assert!(set_aside_problems(&larry).await.is_empty());
}

#[test]
fn each_file_that_an_earlier_process_set_aside_is_a_finding() {
    TestCluster::run(1, |cluster| async move {
        for name in ["/data/stale-1.redb", "/data/stale-7.redb", "/data/stale-copy.redb", "/other/stale-2.redb"] {
            start(&cluster, "n1").await.leave().await.unwrap();
            cluster.disk("n1").rename("/data/rows.redb", name);
        }
        let problems = set_aside_problems(&start(&cluster, "n1").await).await;
        assert!(problems.len() == 2 && problems.iter().all(|it| it.ends_with("it was stale")), "{problems:?}");
    });
}

#[cfg(feature = "slow-tests")]
#[tokio::test]
async fn a_file_in_another_format_of_redb_is_set_aside_unchanged() {
    let directory = ScratchDir::new("unused-newer");
    start_in(&directory).await.unwrap().leave().await.unwrap();
    let file = directory.join("rows.redb");
    let mut bytes = fs::read(&file).unwrap();
    assert_eq!(SLOTS.map(|slot| bytes[slot]), [3, 3], "redb's format has changed: see src/persistence/DESIGN.md");
    for format in [2, 4] {
        for slot in SLOTS {
            bytes[slot] = format;
        }
        fs::write(&file, &bytes).unwrap();
        let larry = builder_in(&directory).start().await.unwrap();
        let (kept, _) = larry.storage().unwrap().set_aside.unwrap();
        assert!(fs::read(kept).unwrap() == bytes, "format {format}");
        larry.leave().await.unwrap();
    }
}
