//! What the other threads of a program cost its calls: a busy main runtime, and a thread of low priority that casts.
//!
//! ```text
//! cargo run --release --bin guests
//! ```
//!
//! Two nodes run in this process. A worker with a runtime of its own calls the role of the other node in a series. The
//! two cases of each line take turns. It needs Linux, where a thread has a priority of its own.

#![allow(clippy::disallowed_methods, reason = "a benchmark reads clocks and starts threads")]

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use tokio::runtime::{Builder, Runtime};
use unisono::role::{Message, RoleProtocol, RoleRef, RoleResult};
use unisono::{Cluster, RoleContext, RoleSpec};

const ROUNDS: usize = 5;
const ROUND: Duration = Duration::from_secs(2);
const TIMEOUT: Duration = Duration::from_secs(30);
const BUSY_STEP: Duration = Duration::from_millis(5);
const CAST_INTERVAL: Duration = Duration::from_millis(1);

struct Echo;

impl RoleProtocol for Echo {
    type Call = ();
    type Reply = ();
    type Cast = ();
}

async fn run_echo(context: RoleContext) -> RoleResult {
    let mut mailbox = context.mailbox::<Echo>();
    while let Some(message) = mailbox.next().await {
        if let Message::Call((), responder) = message {
            responder.reply(());
        }
    }
    Ok(())
}

fn start(builder: unisono::Builder) -> Result<(Runtime, Cluster)> {
    let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    let cluster = runtime.block_on(builder.name("guests").bind("127.0.0.1").port(0).start())?;
    runtime.block_on(cluster.wait_converged(TIMEOUT))?;
    Ok((runtime, cluster))
}

/// The times of the calls of one round, sorted. Meanwhile a thread repeats each of `others`.
fn call_beside(role: &RoleRef<Echo>, others: &[&(dyn Fn() + Sync)]) -> Result<Vec<Duration>> {
    let worker = Builder::new_current_thread().enable_all().build()?;
    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        for other in others {
            scope.spawn(|| {
                while !is_done.load(Ordering::Relaxed) {
                    other();
                }
            });
        }
        let times = worker.block_on(time_calls(role));
        is_done.store(true, Ordering::Relaxed);
        times
    })
}

async fn time_calls(role: &RoleRef<Echo>) -> Result<Vec<Duration>> {
    let end = Instant::now() + ROUND;
    let mut times = Vec::new();
    while Instant::now() < end {
        let began = Instant::now();
        role.call(()).await?;
        times.push(began.elapsed());
    }
    times.sort();
    Ok(times)
}

/// Prints the median over the rounds of one figure of each round, without and with a further thread.
fn compare(
    what: &str,
    role: &RoleRef<Echo>,
    others: &[&(dyn Fn() + Sync)],
    further: &(dyn Fn() + Sync),
    figure: fn(&[Duration]) -> Duration,
) -> Result<()> {
    let mut without = Vec::new();
    let mut with = Vec::new();
    for _ in 0..ROUNDS {
        without.push(figure(&call_beside(role, others)?));
        with.push(figure(&call_beside(role, &[others, &[further]].concat())?));
    }
    without.sort();
    with.sort();
    let ratio = median(&with).div_duration_f64(median(&without));
    println!("{what}: {ratio:.2} times; without {without:.1?}, with {with:.1?}");
    Ok(())
}

fn median(sorted: &[Duration]) -> Duration {
    sorted[sorted.len() / 2]
}

fn main() -> Result<()> {
    ensure!(cfg!(target_os = "linux"), "elsewhere a priority holds for the whole process");
    let (_host_runtime, host) = start(Cluster::builder().role_kind("echo", run_echo).role(RoleSpec::new("echo")))?;
    let (main_runtime, caller) = start(Cluster::builder().peer(host.address()))?;
    let role = caller.role::<Echo>("echo");

    let block_main_runtime = || {
        let step = main_runtime.spawn(async { std::thread::sleep(BUSY_STEP) });
        main_runtime.block_on(step).expect("a sleep does not panic");
    };
    compare("median call beside a busy main runtime", &role, &[], &block_main_runtime, median)?;

    let cast_at_low_priority = || {
        // SAFETY: the call takes no pointer. On Linux, 0 means the calling thread.
        unsafe { libc::setpriority(libc::PRIO_PROCESS, 0, 19) };
        let _ = role.cast(());
        std::thread::sleep(CAST_INTERVAL);
    };
    let spin: &(dyn Fn() + Sync) = &std::hint::spin_loop;
    let busy = vec![spin; std::thread::available_parallelism()?.get()];
    let longest = |sorted: &[Duration]| sorted[sorted.len() - 1];
    compare("longest call on busy processors, beside casts at nice 19", &role, &busy, &cast_at_low_priority, longest)
}
