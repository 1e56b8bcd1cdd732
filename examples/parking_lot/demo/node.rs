//! One node: it joins the cluster, reads commands and prints what happens.

use std::error::Error;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use unisono::error::{LeaveError, WaitError};
use unisono::{Cluster, Config, Event, config::Settings, role::Balance, server::LocalServer, table::Change};

use crate::cash_desk::CashDesk;
use crate::demo::clock::now_us;
use crate::demo::command::Command;
use crate::demo::execution::execute_command;
use crate::demo::line::Line;
use crate::demo::options::Options;
use crate::demo::output::Output;
use crate::lot::{Car, Lot, Rules};
use crate::{CarPark, open_car_park};

/// How long a drained process waits for SIGTERM. The caller still needs its answer, and a preStop hook must end before
/// the process does, or it is killed with the container.
const SIGTERM_WAIT_AFTER_DRAIN: Duration = Duration::from_secs(3);

async fn start(name: &str, options: &Options) -> Result<CarPark, Box<dyn Error>> {
    let rules = Rules { gates: options.gates, spaces: options.spaces, partition: options.partition };
    let settings = Settings::from(Config { cluster: "parking".to_owned(), ..Config::default() });
    let mut builder = Cluster::builder().settings(settings.with_env(std::env::vars_os())?).node(name);
    if let Some(cluster) = &options.cluster {
        builder = builder.name(cluster);
    }
    if let Some(net) = &options.net {
        builder = builder.net(net);
    }
    if let Some(port) = options.port {
        builder = builder.port(port);
    }
    if let Some(preset) = options.preset {
        builder = builder.preset(preset);
    }
    if let Some(directory) = &options.data_dir {
        builder = builder.data_dir(directory);
    }
    let balance = if options.rendezvous {
        Balance::Rendezvous
    } else if options.spread {
        Balance::Sticky
    } else {
        // The first node runs all gates until it dies.
        Balance::Off
    };
    open_car_park(builder.balance(balance), rules).await
}

/// Runs a node until the command `leave`, the end of its input, Ctrl-C or SIGTERM. In each case its gates finish their
/// calls and move. Fails if the node has ended by itself.
pub(crate) async fn run(name: &str, options: &Options) -> Result<(), Box<dyn Error>> {
    let interrupted = unisono::shutdown_signal()?;
    let json = options.json;
    let output = Output::new(name, json);
    let say = |line: Line| output.say(line);
    let CarPark { lot, cash_desk } = start(name, options).await?;
    let cluster = lot.cluster();
    crate::demo::event_log::dump_on_panic_or_sigusr1(cluster)?;
    let mut events = cluster.events();
    let mut changes = lot.cars().watch();
    #[cfg(feature = "inspector")]
    let _inspector =
        crate::demo::inspect::serve(&lot, options)?.inspect(|(_, link)| say(Line::Inspector { at: link.clone() }));
    let mut typed = BufReader::new(tokio::io::stdin()).split(b'\n');
    let mut overfull = None;
    let mut agreed = Vec::new();
    let (commands, ordered) = mpsc::unbounded_channel();
    let worker = tokio::spawn(execute_commands(ordered, lot.clone(), cash_desk, output.clone(), options.async_rush));

    let ready = wait_until_ready(cluster, options.reads_stdin);
    tokio::pin!(ready, interrupted);
    let mut is_ready = false;
    loop {
        tokio::select! {
            result = &mut ready, if !is_ready => {
                result?;
                is_ready = true;
                say(Line::Ready { node: name.to_owned(), address: cluster.address().to_string() });
                if options.traffic {
                    tokio::spawn(crate::demo::traffic::simulate(lot.clone()));
                }
            }
            event = events.next() => match event {
                Some(Ok(Event::Ready)) => {} // said above, with the address
                // The members agree again after each move of a gate. For people, only a new list of members is news.
                Some(Ok(Event::Converged { view })) if !json && view == agreed => {}
                Some(Ok(event)) => {
                    if let Event::Converged { view } = &event {
                        agreed.clone_from(view);
                    }
                    say(Line::Event { event });
                }
                Some(Err(lagged)) => say(Line::Missed { lines: lagged.missed }),
                None if options.inspector.is_some() && cluster.wait_ended().await.is_ok() => {
                    say(Line::Gone { how: "if it was drained, the caller has the result".to_owned() });
                    let _ = tokio::time::timeout(SIGTERM_WAIT_AFTER_DRAIN, interrupted).await;
                    return Ok(());
                }
                None => break,
            },
            // The watch ends if this node loses its name. The events go on, and say why.
            Some(change) = changes.next(), if !options.quiet => {
                say(change.map_or_else(|lagged| Line::Missed { lines: lagged.missed }, change_to_line));
                let now = lot.overfull();
                if let Some((cars, spaces)) = now.filter(|_| now != overfull) {
                    say(Line::Overfull { cars, spaces });
                }
                overfull = now;
            }
            line = typed.next_segment(), if options.reads_stdin => match line?.as_deref().map(Command::parse_bytes) {
                None | Some(Ok(Some(Command::Leave))) => {
                    // Commands that were typed before are executed first.
                    drop(commands);
                    worker.await?;
                    break;
                }
                Some(Ok(None)) => output.prompt(),
                Some(Ok(Some(command))) => commands.send(Ok(command))?,
                Some(Err(why)) => commands.send(Err(why))?,
            },
            Err(_) = cluster.wait_ended(), if is_ready => break,
            () = &mut interrupted => break,
        }
    }
    let how = leave(cluster).await;
    cluster.stop_recording().await;
    let ended = cluster.wait_ended().await;
    if ended.is_err() {
        while let Some(Ok(event)) = events.next().await {
            say(Line::Event { event });
        }
    }
    say(Line::Gone { how });
    ended.map_err(|why| format!("this node has stopped, because {why}").into())
}

/// Executes the commands in their order, and prints each answer. Returns after the last answer.
async fn execute_commands(
    mut commands: mpsc::UnboundedReceiver<Result<Command, String>>,
    lot: Lot,
    cash_desk: LocalServer<CashDesk>,
    output: Output,
    async_rush: bool,
) {
    let mut rushes = JoinSet::new();
    while let Some(command) = commands.recv().await {
        match command {
            Ok(rush @ Command::Rush { .. }) if async_rush => {
                let (lot, cash_desk, output) = (lot.clone(), cash_desk.clone(), output.clone());
                rushes.spawn(async move { output.say(execute_command(rush, &lot, &cash_desk).await) });
            }
            Ok(command) => output.say(execute_command(command, &lot, &cash_desk).await),
            Err(why) => output.say(Line::Refused { why }),
        }
    }
    rushes.join_all().await;
}

/// A person gets an error after 30 s. A service keeps waiting, since a restart would not bring its peers sooner.
async fn wait_until_ready(cluster: &Cluster, is_interactive: bool) -> Result<(), WaitError> {
    loop {
        match cluster.wait_ready(Duration::from_secs(30)).await {
            Err(WaitError::Timeout { blocker, .. }) if !is_interactive => tracing::warn!("not ready yet: {blocker}"),
            result => return result,
        }
    }
}

/// Leaves, and returns what happened to the cars.
async fn leave(cluster: &Cluster) -> String {
    let others =
        cluster.members().iter().filter(|member| member.in_view && member.replica != cluster.replica()).count();
    match cluster.leave().await {
        Ok(lost) if lost.is_empty() && others == 0 && cluster.storage().is_some() => {
            "no other node was left, and the cars are in the data directory".to_owned()
        }
        Ok(lost) if lost.is_empty() && others == 0 => "no other node was left".to_owned(),
        Ok(lost) if lost.is_empty() => "all its rows are replicated to the other nodes".to_owned(),
        Ok(lost) | Err(LeaveError::Unsaved { rows: lost }) => {
            format!("lost rows of cars and takings, which no other node has: {}", lost.rows)
        }
        Err(why) => why.to_string(),
    }
}

/// A change of the table of cars, as a line.
fn change_to_line(change: Change<String, Car>) -> Line {
    match change.new {
        Some(car) => Line::Entered {
            plate: change.key,
            gate: car.gate,
            by: car.entered_by,
            entered_us: car.entered_us,
            seen_us: now_us(),
        },
        None => Line::Exited { plate: change.key },
    }
}

#[cfg(all(test, feature = "testkit"))]
mod tests {
    use unisono::config::FoundingConfig;
    use unisono::testkit::TestCluster;

    use super::*;

    #[test]
    fn a_service_waits_for_a_slow_peer_and_a_person_does_not() {
        TestCluster::run(1, |cluster| async move {
            let mut founding = FoundingConfig::default();
            founding.min_nodes = 2;
            let first = cluster.builder("first").founding(founding.clone()).start().await.unwrap();
            assert!(matches!(wait_until_ready(&first, true).await, Err(WaitError::Timeout { .. })));
            let slow_peer = async {
                cluster.advance(Duration::from_secs(100)).await;
                cluster.builder("second").founding(founding).start().await.unwrap()
            };
            tokio::join!(wait_until_ready(&first, false), slow_peer).0.unwrap();
        });
    }
}
