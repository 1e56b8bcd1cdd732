//! A queue that works steadily leaves memory and disks flat. `UNISONO_HOURS=24` makes it a day.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use unisono::job::QueueSpec;
use unisono::testkit::TestCluster;

use crate::workloads::durable::store_of;

const JOBS_PER_SECOND: u64 = 10;

#[test]
fn ten_jobs_a_second_leave_memory_and_disks_flat() {
    let seconds = crate::seeds::env_number("UNISONO_HOURS").map_or(600, |hours| 3_600 * hours);
    TestCluster::run(1, |cluster| async move {
        let done = Arc::new(AtomicU64::new(0));
        let counted = Arc::clone(&done);
        let setup = move |builder: unisono::Builder| {
            let counted = Arc::clone(&counted);
            builder.job_queue(QueueSpec::new("work").shards(6), move |_: u64, _| {
                counted.fetch_add(1, Ordering::Relaxed);
                async { Ok(()) }
            })
        };
        cluster.start_all(["gary", "mary"], setup.clone()).await.unwrap();
        // Disks take most of the time of this test, so only one node has one.
        let larry = cluster.start("larry", move |builder| setup(builder).data_dir("/data")).await.unwrap();
        cluster.settle().await.unwrap();
        let jobs = larry.jobs::<u64>("work").unwrap();
        let mut next_job_at = tokio::time::Instant::now();
        // The most rows with tombstones, and bytes on the disk, in each quarter of the time.
        let mut peaks = [[0; 2]; 4];
        for peak in &mut peaks {
            for job in 0..seconds * JOBS_PER_SECOND / 4 {
                // A body that waits in any other way for a day counts as hanging.
                cluster.advance(next_job_at - tokio::time::Instant::now()).await;
                next_job_at += Duration::from_millis(1_000 / JOBS_PER_SECOND);
                jobs.enqueue(&job).await.unwrap();
                if job % 50 == 0 {
                    let stats = store_of(&cluster, "larry").stats();
                    *peak =
                        [peak[0].max(stats.live + stats.tombstones), peak[1].max(larry.storage().unwrap().file_bytes)];
                }
            }
            let resident = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
            println!("{peak:?}; {}", resident.lines().find(|line| line.starts_with("VmRSS")).unwrap_or_default());
        }
        cluster.advance(Duration::from_secs(1)).await;
        assert_eq!(done.load(Ordering::Relaxed), seconds * JOBS_PER_SECOND);
        let [_, second, _, last] = peaks;
        assert!(last[0] <= second[0] + second[0] / 10 && last[1] <= second[1] + second[1] / 2, "{peaks:?}");
    });
}
