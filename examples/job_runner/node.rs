//! One node: it accepts jobs, and runs its share of them.

use std::error::Error;
use std::fs::OpenOptions;
use std::io::Write;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, BufReader};
use unisono::job::{JobContext, JobOptions, QueueSpec, QueueStatus};
use unisono::role::RoleResult;
use unisono::{Builder, Cluster};

/// Runs a node, given `NAME CLUSTER RESULTS [PEER]...`. It answers each line of its input when that is carried out:
/// two numbers submit the jobs between them, and `finish` waits for all jobs. When the input ends, the node leaves.
pub(crate) async fn run(mut args: impl Iterator<Item = String>) -> Result<(), Box<dyn Error>> {
    let mut arg = || args.next().ok_or("an argument is missing");
    let builder = Cluster::builder().node(arg()?).name(arg()?).port(0); // any free port
    let results = arg()?;
    let spec = QueueSpec::new("primes").concurrency(2);
    let builder = builder.job_queue(spec, move |number, _: JobContext| count_primes(number, results.clone()));
    let cluster = args.fold(builder, Builder::peer).start().await?;
    cluster.wait_ready(Duration::from_secs(60)).await?;
    println!("{}", cluster.address());

    let jobs = cluster.jobs::<u32>("primes")?;
    let mut input = BufReader::new(tokio::io::stdin()).lines();
    while let Some(line) = input.next_line().await? {
        if let Some((first, last)) = line.split_once(' ') {
            for number in first.parse()?..=last.parse()? {
                // A call times out while its host is paused. With a key, a second try adds no second job.
                while let Err(why) = jobs.enqueue_with(&number, JobOptions::new().key(number.to_string())).await {
                    eprintln!("job {number} is submitted again: {why}");
                }
            }
        } else {
            while jobs.status()? != QueueStatus::default() {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        }
        println!("done");
    }
    cluster.leave().await?;
    Ok(())
}

/// The job. It is slow on purpose, and adds its result to a file.
async fn count_primes(number: u32, results: String) -> RoleResult {
    tokio::time::sleep(Duration::from_millis(20)).await;
    let is_prime = |candidate: &u32| (2..*candidate).all(|factor| !candidate.is_multiple_of(factor));
    let line = format!("{number} {}\n", (2..number % 1_000).filter(is_prime).count());
    Ok(OpenOptions::new().append(true).open(results)?.write_all(line.as_bytes())?)
}
