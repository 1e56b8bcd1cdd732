//! A node in a program with a synchronous `main` and threads of its own: `cargo run --example threads`.
//!
//! Four threads count words in a replicated table, and ask a role for the number of each line. See
//! `unisono::embedding`.

#![allow(clippy::print_stdout, reason = "an example")]

use std::error::Error;
use std::time::Duration;

use tokio::runtime::Runtime;
use unisono::role::{Message, RoleProtocol, RoleResult};
use unisono::{Cluster, Counter, RoleContext, RoleSpec};

type Outcome = Result<(), Box<dyn Error + Send + Sync>>;

const LINES: [&str; 4] = ["a car comes", "a car goes", "a gate opens", "a gate closes"];

/// Gives each caller the next number.
struct Numbers;

impl RoleProtocol for Numbers {
    type Call = ();
    type Reply = u64;
    type Cast = ();
}

async fn give_numbers(context: RoleContext) -> RoleResult {
    let mut mailbox = context.mailbox::<Numbers>();
    let mut last = 0;
    while let Some(message) = mailbox.next().await {
        if let Message::Call((), responder) = message {
            last += 1;
            responder.reply(last);
        }
    }
    Ok(())
}

fn count_words(runtime: &Runtime, cluster: &Cluster, line: &str) -> Outcome {
    // What does not await needs no runtime.
    let words = cluster.table::<String, Counter>("words")?;
    for word in line.split(' ') {
        words.add(word, 1)?;
    }
    // A call awaits its answer, and needs the timers of a runtime.
    let number = runtime.block_on(cluster.role::<Numbers>("numbers").call(()))?;
    println!("line {number}: {line}");
    Ok(())
}

fn main() -> Outcome {
    // The worker runs the roles, also while no thread is within `block_on`. The node ends with this runtime.
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    let builder = Cluster::builder().name("threads").port(0);
    let builder = builder.role_kind("numbers", give_numbers).role(RoleSpec::new("numbers"));
    let cluster = runtime.block_on(builder.start())?;
    runtime.block_on(cluster.wait_ready(Duration::from_secs(10)))?;

    std::thread::scope(|scope| -> Outcome {
        let threads = LINES.map(|line| scope.spawn(|| count_words(&runtime, &cluster, line)));
        for thread in threads {
            thread.join().map_err(|_| "a thread has panicked")??;
        }
        Ok(())
    })?;

    let mut counts: Vec<_> = cluster.table::<String, Counter>("words")?.iter().collect();
    counts.sort();
    println!("{counts:?}");
    runtime.block_on(cluster.leave())?;
    Ok(())
}
