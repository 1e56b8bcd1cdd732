//! Subscribers of the log that call the library, or that a thread can no longer use.

use std::cell::RefCell;
use std::io::{self, Write};
use std::sync::{Arc, Mutex};

use tracing::Level;
use unisono::table::Bag;
use unisono::topic::Topic;

use super::process::ExpectedPanic;
use super::*;

/// Passes each line to a function. The subscriber holds its `Mutex` meanwhile.
struct LineWriter<F>(F);

impl<F: FnMut(&str)> Write for LineWriter<F> {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        (self.0)(&String::from_utf8_lossy(line));
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn log_to(level: Level, write: impl FnMut(&str) + Send + 'static) {
    tracing_subscriber::fmt().with_max_level(level).with_writer(Mutex::new(LineWriter(write))).init();
}

#[test]
fn a_log_is_shipped_over_a_topic_while_subscribers_are_killed() {
    in_own_process(|| {
        let topic = Arc::new(Mutex::new(None::<Topic<String>>));
        let shipped = Arc::clone(&topic);
        log_to(Level::DEBUG, move |line| {
            if let Some(topic) = &*shipped.lock().unwrap() {
                let _ = topic.publish(&line.to_owned());
            }
        });
        single_threaded().block_on(async {
            for _ in 0..10 {
                let peer = PeerProcess::start();
                let cluster = join_echo("logger", peer.address).await;
                let observer = join_echo("observer", peer.address).await;
                *topic.lock().unwrap() = Some(cluster.topic("log").unwrap());
                let received = cluster.table::<u32, Lww<u32>>("received").unwrap();
                while received.get(&0).unwrap_or(0) < 20 {
                    tracing::info!("the peer lives");
                    tokio::time::sleep(Duration::from_millis(1)).await;
                }
                let killing = std::thread::spawn(move || drop(peer));
                while cluster.active_nodes().len() > 2 {
                    tracing::info!("the peer dies");
                    // Each line is then sent by itself.
                    std::thread::sleep(Duration::from_micros(20));
                }
                killing.join().unwrap();
                cars(&cluster).insert(&1, &1).unwrap();
                cars(&observer).wait_until(|rows| rows.get(&1).is_some(), LONG).await.unwrap();
                assert!(observer.active_nodes().contains(cluster.node()));
            }
        });
    });
}

#[test]
fn a_log_is_written_to_a_table_whose_index_panics() {
    in_own_process(|| {
        let runtime = single_threaded();
        let cluster = runtime.block_on(start(node("logger")));
        let lines = cluster.table::<usize, Lww<String>>("lines").unwrap();
        let index = lines.index(|_, line| {
            if line.contains("bad line") {
                std::panic::panic_any(ExpectedPanic);
            }
        });
        let written = lines.clone();
        log_to(Level::INFO, move |line| written.insert(&written.len(), &line.to_owned()).unwrap());
        tracing::info!("bad line");
        wait_until("the panic is logged", || lines.iter().any(|(_, line)| line.contains("panicked on a row")));
        assert_eq!(index.left_out(), 1);
    });
}

/// Runs a function when its thread ends.
struct AtThreadEnd(Box<dyn Fn()>);

impl Drop for AtThreadEnd {
    fn drop(&mut self) {
        (self.0)();
    }
}

thread_local! {
    static AT_END: RefCell<Option<AtThreadEnd>> = const { RefCell::new(None) };
}

#[test]
fn a_thread_local_writes_and_casts_from_its_destructor() {
    in_own_process(|| {
        log_to(Level::TRACE, |_| {});
        let peer = PeerProcess::start();
        single_threaded().block_on(async {
            let cluster = join_echo("ending", peer.address).await;
            let observer = join_echo("observer", peer.address).await;
            for car in 0..20 {
                let handle = cluster.clone();
                let ending = std::thread::spawn(move || {
                    let last_words = move || {
                        cars(&handle).insert(&car, &car).unwrap();
                        echo(&handle).cast(car).unwrap();
                        handle.topic("log").unwrap().publish(&"bye".to_owned()).unwrap();
                    };
                    if car % 2 == 0 {
                        // The context of tokio then outlives the destructor.
                        let _ = tokio::runtime::Handle::try_current();
                    }
                    AT_END.set(Some(AtThreadEnd(Box::new(last_words))));
                    // The locals of the subscriber are made after `AT_END`, and so destroyed before it.
                    tracing::info_span!("work").in_scope(|| tracing::info!("the thread works"));
                    let _ = tokio::runtime::Handle::try_current();
                });
                ending.join().unwrap();
                cars(&observer).wait_until(|rows| rows.get(&car).is_some(), LONG).await.unwrap();
            }
            assert_eq!(cluster.ended(), None);
        });
    });
}

#[test]
#[expect(clippy::disallowed_types, reason = "it causes the warning")]
fn the_warning_about_a_value_is_not_logged_by_its_writer() {
    use std::collections::{HashMap, HashSet};
    in_own_process(|| {
        let fields = Arc::new(std::sync::OnceLock::<Table<u8, Bag<HashMap<u8, u8>>>>::new());
        let of_logger = Arc::clone(&fields);
        let (lines, logged) = std::sync::mpsc::channel();
        log_to(Level::WARN, move |line| {
            if let Some(fields) = of_logger.get() {
                let _ = fields.insert(&0, &[(1, 1)].into());
            }
            let _ = lines.send(line.to_owned());
        });
        let await_warning = |name| while !logged.recv_timeout(LONG).unwrap().contains(name) {};
        single_threaded().block_on(async {
            let cluster = start(node("logger")).await;
            fields.get_or_init(|| cluster.table("fields").unwrap());
            tracing::warn!("the logger writes");
            await_warning("HashMap");

            let tags = cluster.table::<u8, Bag<HashSet<u8>>>("tags").unwrap();
            let ending = std::thread::spawn(move || {
                AT_END.set(Some(AtThreadEnd(Box::new(move || assert!(tags.insert(&0, &[1].into()).is_ok())))));
                tracing::warn!("the thread works");
            });
            ending.join().unwrap();
            await_warning("HashSet");
        });
    });
}
