//! The applications in the child processes. Each is one spawned task on the runtime that `#[tokio::main]` makes.
//!
//! A command is a word and numbers, and its answer is a line of numbers. Times are nanoseconds of [`crate::now`].

mod allocations;
mod calls;
mod caster;
mod durable;
mod entities;
pub mod fleet;
mod jobs;
mod load;
mod local;
mod named;
mod ordinary;
mod presence;
mod roles;
mod saved;
mod servers;
mod simulated;
mod stalls;
mod stream;
mod table;
mod topics;

use std::io::Write;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail};
use tokio::sync::mpsc;
use unisono::role::PartitionPolicy;
use unisono::{Builder, Cluster};

use crate::sides::chitchat::{BULK_INTERVAL, Chitchat, DEFAULT_INTERVAL, SHORT_INTERVAL};
use crate::sides::unisono::{self as node, Unisono};
use crate::sides::{Side, etcd::Etcd, floor::Floor, valkey::Valkey};

/// The first argument of a child process. The application and the side follow.
pub const FLAG: &str = "--application";
/// The command that each application answers at any time, with [`allocations::count`].
pub const ALLOCATIONS: &str = "allocations";
/// Begins the last line of an application that has failed.
pub const ERROR_PREFIX: &str = "error: ";

fn answer(numbers: &[u64]) -> Result<()> {
    let mut line = Vec::with_capacity(numbers.len() * 21 + 1);
    numbers.iter().try_for_each(|number| write!(line, "{number} "))?;
    line.push(b'\n');
    Ok(std::io::stdout().write_all(&line)?)
}

fn unknown(word: &str) -> anyhow::Error {
    anyhow!("{word:?} is no command of this application, or has other arguments")
}

fn ports(numbers: &[u64]) -> Result<Vec<u16>> {
    numbers.iter().map(|number| Ok(u16::try_from(*number)?)).collect()
}

struct Commands {
    lines: mpsc::UnboundedReceiver<String>,
    has_data_dir: bool,
}

impl Commands {
    /// Reads the standard input on a thread, which ends the process at the end of the input.
    fn open() -> Self {
        let (sender, lines) = mpsc::unbounded_channel();
        std::thread::spawn(move || {
            for line in std::io::stdin().lines().map_while(|line| line.ok()) {
                if line == ALLOCATIONS {
                    let _ = answer(&[allocations::count()]);
                } else {
                    let _ = sender.send(line);
                }
            }
            std::process::exit(0)
        });
        Self { lines, has_data_dir: false }
    }

    /// Gives the node of `start_node` a data directory.
    fn with_data_dir(self) -> Self {
        Self { has_data_dir: true, ..self }
    }

    async fn next(&mut self) -> Result<(String, Vec<u64>)> {
        let line = self.lines.recv().await.context("the input has ended")?;
        let mut words = line.split(' ');
        let word = words.next().unwrap_or_default().to_owned();
        Ok((word, words.map(str::parse).collect::<Result<_, _>>()?))
    }

    /// The ports of the command `start`.
    async fn start(&mut self) -> Result<Vec<u16>> {
        let (word, numbers) = self.next().await?;
        if word == "start" { ports(&numbers) } else { Err(unknown(&word)) }
    }

    /// Carries out the command `start` with a node of unisono. `configure` also gets whether it is the first.
    async fn start_node(&mut self, configure: impl FnOnce(Builder, bool) -> Builder) -> Result<Cluster> {
        let ports = self.start().await?;
        let mut builder = node::builder(Side::Unisono, &ports)?;
        if self.has_data_dir {
            let name = format!("node-{}", std::process::id());
            builder = builder.data_dir(std::path::absolute(&name)?).node(name);
        }
        let cluster = node::start(configure(builder, ports.is_empty())).await?;
        answer(&[cluster.address().port().into()])?;
        Ok(cluster)
    }
}

async fn serve(app: String, side: Side) -> Result<()> {
    let commands = Commands::open();
    answer(&[])?;
    match (app.as_str(), side) {
        ("named", _) => named::serve(side, commands).await,
        ("calls", _) => calls::serve(side, commands).await,
        ("caster", _) => caster::serve(commands).await,
        ("durable", _) => durable::serve(commands).await,
        ("entities", _) => entities::serve(commands).await,
        ("jobs" | "jobs-on-disk", Side::Valkey) => jobs::serve_valkey(commands).await,
        ("jobs", _) => jobs::serve(commands).await,
        ("jobs-on-disk", _) => jobs::serve(commands.with_data_dir()).await,
        ("load", _) => load::serve(commands).await,
        ("local", _) => local::serve(commands).await,
        ("ordinary", _) => ordinary::serve(commands, Duration::ZERO).await,
        ("ordinary-interval", _) => ordinary::serve(commands, Duration::from_secs(1)).await,
        ("presence", _) => presence::serve(commands).await,
        ("roles", _) => roles::serve(commands).await,
        ("saved" | "saved-on-disk" | "servers" | "servers-on-disk", Side::Valkey) => {
            saved::serve_valkey(commands).await
        }
        ("saved", _) => saved::serve(commands, 0, PartitionPolicy::default()).await,
        ("saved-on-disk", _) => saved::serve(commands.with_data_dir(), 0, PartitionPolicy::default()).await,
        ("large-on-disk", _) => saved::serve(commands.with_data_dir(), 8_000, PartitionPolicy::default()).await,
        ("majority-on-disk", _) => saved::serve(commands.with_data_dir(), 0, PartitionPolicy::Majority).await,
        ("servers", _) => servers::serve(commands).await,
        ("servers-on-disk", _) => servers::serve(commands.with_data_dir()).await,
        ("simulated", _) => simulated::serve(commands).await,
        ("stalls", Side::Valkey) => stalls::serve_valkey(commands).await,
        ("stalls", _) => stalls::serve(commands).await,
        ("topics", _) => topics::serve(side, commands).await,
        // These three differ only in the gossip interval of chitchat.
        ("table" | "bulk" | "members", Side::Floor) => table::serve::<Floor>(side, commands).await,
        ("table", Side::Chitchat) => table::serve::<Chitchat<SHORT_INTERVAL>>(side, commands).await,
        ("bulk", Side::Chitchat) => table::serve::<Chitchat<BULK_INTERVAL>>(side, commands).await,
        ("members", Side::Chitchat) => table::serve::<Chitchat<DEFAULT_INTERVAL>>(side, commands).await,
        ("table" | "bulk", Side::Valkey) => table::serve::<Valkey>(side, commands).await,
        ("table" | "bulk", Side::Etcd) => table::serve::<Etcd>(side, commands).await,
        ("table" | "bulk" | "members", _) => table::serve::<Unisono>(side, commands).await,
        _ => bail!("{app:?} is no application"),
    }
}

pub fn run(app: &str, side: &str) -> Result<()> {
    let runtime = tokio::runtime::Runtime::new()?;
    if let Err(error) = runtime.block_on(runtime.spawn(serve(app.to_owned(), side.parse()?)))? {
        println!("{ERROR_PREFIX}{}", format!("{error:#}").replace('\n', " "));
    }
    // Nodes that still run would delay the end of the runtime.
    std::process::exit(1)
}
