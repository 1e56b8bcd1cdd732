//! The application with a job queue and with alarms. With Valkey, it is the producers and the consumers of a stream.

use std::time::Duration;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use unisono::Cluster;
use unisono::entity::{EntitySpec, SavedContext, SavedEntity};
use unisono::job::{JobContext, QueueSpec, QueueStatus};
use unisono::role::{RoleError, RoleResult};

use super::entities::{self, CALLERS};
use super::{Commands, answer, unknown};
use crate::sides::unisono as node;
use crate::sides::valkey::ReplicatedCounter;
use crate::sides::valkey_stream::JobStream;
use crate::{median, now};

/// Lets all work of one job or call end before the next begins.
const PAUSE: Duration = Duration::from_millis(2);

#[derive(Serialize, Deserialize)]
enum Job {
    Empty,
    /// Reports the time since this one.
    Timed(u64),
    /// Reports when it begins.
    Endless,
}

#[derive(Default, Serialize, Deserialize)]
struct Sensor {
    readings: u64,
}

impl SavedEntity for Sensor {
    type Key = u64;
    /// Whether it sets its alarm.
    type Call = bool;
    /// The id of the process.
    type Reply = u64;

    async fn call(&mut self, has_alarm: bool, context: &mut SavedContext<Self>) -> Result<u64, RoleError> {
        self.readings += 1;
        if has_alarm {
            context.set_alarm(Duration::from_secs(86_400));
        }
        Ok(std::process::id().into())
    }
}

async fn run_job(job: Job, reports: watch::Sender<Vec<u64>>) -> RoleResult {
    match job {
        Job::Empty => {}
        Job::Timed(enqueued) => reports.send_modify(|reports| reports.push(now() - enqueued)),
        Job::Endless => {
            reports.send_modify(|reports| reports.push(now()));
            std::future::pending::<()>().await;
        }
    }
    Ok(())
}

pub async fn serve(mut commands: Commands) -> Result<()> {
    let reports = watch::Sender::new(Vec::new());
    let reporter = reports.clone();
    let cluster = commands
        .start_node(|builder, _| {
            let queue = QueueSpec::new("jobs").shards(30).concurrency(CALLERS);
            let sensors = EntitySpec::new("sensor").shards(30).idle(Duration::from_millis(200));
            builder
                .saved_entity::<Sensor>(sensors)
                .job_queue(queue, move |job, _: JobContext| run_job(job, reporter.clone()))
        })
        .await?;
    let jobs = cluster.jobs::<Job>("jobs")?;
    loop {
        let (word, numbers) = commands.next().await?;
        answer(&match (word.as_str(), &numbers[..]) {
            ("converge", &[count]) => entities::converge(&cluster, count.try_into()?).await.map(|()| vec![])?,
            ("sent-bytes", &[]) => vec![node::sent_bytes(&cluster).await?],
            ("run-jobs", &[each]) => vec![run_empty_jobs(&cluster, each).await?],
            ("time-starts", &[count]) => vec![time_starts(&cluster, count).await?],
            ("hang", &[count]) => {
                for _ in 0..count {
                    jobs.enqueue(&Job::Endless).await?;
                }
                vec![]
            }
            ("take-reports", &[]) => reports.send_replace(Vec::new()),
            ("read-sensors", &[first, each, has_alarm]) => {
                read_sensors(&cluster, first, each, has_alarm > 0).await.map(|()| vec![])?
            }
            ("find", &[process]) => vec![find_sensor(&cluster, process).await?],
            ("read-sensor", &[key]) => read_sensor(&cluster, key, true).await.map(|_| vec![now()])?,
            _ => return Err(unknown(&word)),
        })?;
    }
}

/// Each producer enqueues `each` jobs. Returns the time until all are done.
async fn run_empty_jobs(cluster: &Cluster, each: u64) -> Result<u64> {
    let jobs = cluster.jobs::<Job>("jobs")?;
    let began = now();
    let mut producers = JoinSet::new();
    for _ in 0..CALLERS {
        let jobs = jobs.clone();
        producers.spawn(async move {
            for _ in 0..each {
                jobs.enqueue(&Job::Empty).await?;
            }
            Ok(())
        });
    }
    producers.join_all().await.into_iter().collect::<Result<()>>()?;
    while jobs.status()? != QueueStatus::default() {
        tokio::time::sleep(PAUSE).await;
    }
    Ok(now() - began)
}

/// Enqueues a timed job and calls an entity in turn. Returns the median time of a call.
async fn time_starts(cluster: &Cluster, count: u64) -> Result<u64> {
    let jobs = cluster.jobs::<Job>("jobs")?;
    let mut times = Vec::new();
    for turn in 0..count {
        jobs.enqueue(&Job::Timed(now())).await?;
        tokio::time::sleep(PAUSE).await;
        let began = now();
        read_sensor(cluster, turn % 16, false).await?;
        times.push(now() - began);
        tokio::time::sleep(PAUSE).await;
    }
    median(times).context("no call")
}

async fn read_sensor(cluster: &Cluster, key: u64, has_alarm: bool) -> Result<u64> {
    Ok(cluster.saved_entity::<Sensor>("sensor", &key)?.call(has_alarm).await?)
}

async fn read_sensors(cluster: &Cluster, first: u64, each: u64, has_alarm: bool) -> Result<()> {
    let mut callers = JoinSet::new();
    for caller in 0..CALLERS as u64 {
        let cluster = cluster.clone();
        callers.spawn(async move {
            for call in 0..each {
                read_sensor(&cluster, first + call * CALLERS as u64 + caller, has_alarm).await?;
            }
            Ok(())
        });
    }
    callers.join_all().await.into_iter().collect()
}

async fn find_sensor(cluster: &Cluster, process: u64) -> Result<u64> {
    for key in 0..1_000 {
        if read_sensor(cluster, key, true).await? == process {
            return Ok(key);
        }
    }
    anyhow::bail!("process {process} has no sensor")
}

pub async fn serve_valkey(mut commands: Commands) -> Result<()> {
    let port = *commands.start().await?.first().context("no server")?;
    answer(&[port.into()])?;
    let mut finished = None;
    loop {
        let (word, numbers) = commands.next().await?;
        answer(&match (word.as_str(), &numbers[..]) {
            ("replicate", &[replica]) => {
                ReplicatedCounter::add_replica(port, replica.try_into()?).await.map(|()| vec![])?
            }
            ("run-jobs", &[each]) => {
                if finished.is_none() {
                    finished = Some(start_consumers(port).await?);
                }
                vec![run_stream_jobs(port, each, finished.as_mut().context("no consumers")?).await?]
            }
            _ => return Err(unknown(&word)),
        })?;
    }
}

/// Returns the outcome of each job.
async fn start_consumers(port: u16) -> Result<mpsc::UnboundedReceiver<Result<()>>> {
    JobStream::connect(port).await?.create_group().await?;
    let (outcomes, finished) = mpsc::unbounded_channel();
    for consumer in 0..CALLERS {
        let mut stream = JobStream::connect(port).await?;
        let outcomes = outcomes.clone();
        tokio::spawn(async move { while outcomes.send(stream.run_one(&consumer.to_le_bytes()).await).is_ok() {} });
    }
    Ok(finished)
}

async fn run_stream_jobs(port: u16, each: u64, finished: &mut mpsc::UnboundedReceiver<Result<()>>) -> Result<u64> {
    let mut streams = Vec::new();
    for _ in 0..CALLERS {
        streams.push(JobStream::connect(port).await?);
    }
    let began = now();
    let mut producers = JoinSet::new();
    for mut stream in streams {
        producers.spawn(async move {
            for _ in 0..each {
                stream.enqueue().await?;
            }
            Ok(())
        });
    }
    producers.join_all().await.into_iter().collect::<Result<()>>()?;
    for _ in 0..each * CALLERS as u64 {
        finished.recv().await.context("the consumers have ended")??;
    }
    Ok(now() - began)
}
