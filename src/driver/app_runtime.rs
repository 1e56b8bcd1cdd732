//! The thread on which a node runs, separate from the runtime of its application.
//!
//! ```text
//!   application's runtime                      the node's own thread
//!     role tasks, handlers, strategies ◀─────── event loop, sockets, streams, beacons on the subnet
//!     heartbeat, once a second ─────────────▶ monitor ─┬─ no beat for 5 s ───────────────▶ AppHealth::Stalled
//!       └─ dropped with the runtime                    ├─ no beat for the stall timeout ─▶ AppHealth::Hung
//!            └─▶ NodeShutdownState                     └─ beats again ──────────────────▶ AppHealth::Responsive
//! ```
//!
//! A node cannot answer probes on a runtime whose workers are all busy. On its own thread it can, so code that
//! blocks for some seconds costs the node neither its name nor its roles. If the application hangs
//! permanently, the node gives up its roles.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::FutureExt as _;
use tokio::runtime::{Builder, Handle};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::channels::end_state::{Ended, NodeShutdownState};
use super::channels::ordered_watch::WatchReceiver;
use super::ticks::{TICK_INTERVAL, TickReceiver, Ticker};
use crate::engine::AppHealth;

/// How often the own thread polls tasks before it looks at the sockets again. One poll of the event loop can take
/// milliseconds on a busy host, and a mass start took longer with tokio's default of 61.
const TASK_POLLS_PER_SOCKET_POLL: u32 = 4;
/// The interval of the heartbeats by which the application's runtime shows that it makes progress.
const APP_RUNTIME_HEARTBEAT_INTERVAL: Duration = TICK_INTERVAL;
/// After this time without a beat the application counts as stalled.
pub(crate) const SILENCE_UNTIL_APP_STALLED: Duration = Duration::from_secs(5);
/// How much of the time between two ticks counts as silence. During the rest, the whole process may have stood still.
const MAX_SILENCE_PER_TICK: Duration = TICK_INTERVAL.saturating_add(Duration::from_millis(100));

const THREAD_NAME: &str = "unisono";

/// The thread of a node. Dropping this ends the thread and everything that runs on it.
#[derive(Debug)]
pub struct NodeThread {
    runtime: Handle,
    /// For how long it polls after a message, before it sleeps.
    pub(crate) spin: Duration,
    _end: oneshot::Sender<()>,
}

impl NodeThread {
    /// Starts a thread that is still idle.
    ///
    /// # Errors
    /// The system's error if it cannot start a thread.
    pub fn start() -> io::Result<Self> {
        let (end, ended) = oneshot::channel::<()>();
        let (tell, told) = std::sync::mpsc::sync_channel(1);
        #[expect(clippy::disallowed_methods, reason = "the driver may spawn, and this runtime needs a thread")]
        std::thread::Builder::new().name(THREAD_NAME.to_owned()).spawn(move || {
            // Built here, since a runtime that is dropped on the caller's thread may panic.
            let runtime =
                match Builder::new_current_thread().event_interval(TASK_POLLS_PER_SOCKET_POLL).enable_all().build() {
                    Ok(runtime) => runtime,
                    Err(why) => return drop(tell.send(Err(why))),
                };
            if tell.send(Ok(runtime.handle().clone())).is_err() {
                return;
            }
            // An error means that the sender was dropped, which is the signal to end.
            let _ = runtime.block_on(ended);
            // Does not wait for tasks on blocking threads, such as measurements.
            runtime.shutdown_background();
        })?;
        let runtime = told.recv().map_err(io::Error::other)??;
        Ok(Self { runtime, spin: Duration::ZERO, _end: end })
    }

    /// Whether the caller runs on the thread of some node.
    pub(crate) fn is_current() -> bool {
        std::thread::current().name() == Some(THREAD_NAME)
    }

    /// The runtime of this thread.
    pub fn runtime(&self) -> &Handle {
        &self.runtime
    }
}

/// The application's runtime, if the node does not run on it.
#[derive(Debug)]
pub struct AppRuntime {
    /// Runs the tasks of the application: roles and strategies.
    pub runtime: Handle,
    /// How long the runtime may send no heartbeat before other nodes take over the roles.
    pub timeout: Duration,
}

/// Reports to the event loop whether the application's runtime makes progress.
pub(super) struct AppRuntimeWatchdog {
    pub(super) health_reports: mpsc::Receiver<AppHealth>,
    /// Turns true when the node ends, for example because that runtime is gone.
    pub(super) gone: WatchReceiver<bool>,
    listening: Arc<()>,
}

/// Sends heartbeats while the application's runtime makes progress. If this is dropped while the [`AppRuntimeWatchdog`]
/// exists, the runtime is gone, and every handle sees that at once.
struct AppRuntimeHeartbeatSender {
    beats: Arc<AtomicU64>,
    end: NodeShutdownState,
    listening: Weak<()>,
}

impl Drop for AppRuntimeHeartbeatSender {
    fn drop(&mut self) {
        if self.listening.strong_count() > 0 {
            self.end.mark_stopped(Ended::Runtime);
        }
    }
}

impl AppRuntimeWatchdog {
    /// Monitors the application's runtime, with tasks in `tasks`. Without a separate runtime there is nothing to
    /// monitor.
    pub(super) fn start(
        application: Option<&AppRuntime>,
        end: &NodeShutdownState,
        ticker: &Ticker,
        tasks: &mut JoinSet<()>,
    ) -> Self {
        let (told, news) = mpsc::channel(1);
        let beats = Self { health_reports: news, gone: end.watch_stopped(), listening: Arc::default() };
        if let Some(AppRuntime { runtime, timeout }) = application {
            let listening = Arc::downgrade(&beats.listening);
            let heart = AppRuntimeHeartbeatSender { beats: Arc::default(), end: end.clone(), listening };
            let monitor = monitor_app_runtime_heartbeats(Arc::clone(&heart.beats), ticker.subscribe(), *timeout, told);
            tasks.spawn(monitor.boxed());
            tasks.spawn_on(send_app_runtime_heartbeats(heart).boxed(), runtime);
        }
        beats
    }
}

async fn send_app_runtime_heartbeats(heart: AppRuntimeHeartbeatSender) {
    loop {
        heart.beats.fetch_add(1, Ordering::Relaxed);
        sleep(APP_RUNTIME_HEARTBEAT_INTERVAL).await;
    }
}

/// Looks for a new beat at each tick. A process that was suspended as a whole has missed only one.
async fn monitor_app_runtime_heartbeats(
    beats: Arc<AtomicU64>,
    mut ticks: TickReceiver,
    timeout: Duration,
    told: mpsc::Sender<AppHealth>,
) {
    let (mut heard, mut silence, mut app_health) = (0, Duration::ZERO, AppHealth::Responsive);
    let mut last_tick = Instant::now();
    while ticks.changed().await.is_ok() {
        let passed = std::mem::replace(&mut last_tick, Instant::now()).elapsed();
        let passed = passed.clamp(TICK_INTERVAL, MAX_SILENCE_PER_TICK);
        let beats = beats.load(Ordering::Relaxed);
        silence = if std::mem::replace(&mut heard, beats) == beats { silence + passed } else { Duration::ZERO };
        let now = match silence {
            Duration::ZERO => AppHealth::Responsive,
            silence if silence >= timeout => AppHealth::Hung,
            silence if silence >= SILENCE_UNTIL_APP_STALLED => AppHealth::Stalled,
            _ => app_health,
        };
        if std::mem::replace(&mut app_health, now) != now && told.send(now).await.is_err() {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::timeout;

    use super::*;
    use crate::driver::Clock;

    /// Ticks as an engine causes them whose deadlines are this far apart.
    fn ticks_after(pause: Duration) -> TickReceiver {
        let clock = Clock::start();
        let mut ticker = Ticker::new(clock.now().instant);
        let ticks = ticker.subscribe();
        tokio::spawn(async move {
            loop {
                sleep(pause).await;
                ticker.on_deadline(clock.now().instant);
            }
        });
        ticks
    }

    #[tokio::test(start_paused = true)]
    async fn late_ticks_count_in_full_and_a_suspension_as_one_beat() {
        for (pause, ticks_until_stalled, ticks_until_hung) in [(1_050, 5, 29), (60_000, 5, 28)] {
            let (pause, begin) = (Duration::from_millis(pause), Instant::now());
            let (told, mut news) = mpsc::channel(1);
            tokio::spawn(monitor_app_runtime_heartbeats(
                Arc::default(),
                ticks_after(pause),
                Duration::from_secs(30),
                told,
            ));
            let mut next = async || (news.recv().await.unwrap(), begin.elapsed().as_millis() / pause.as_millis());
            assert_eq!(next().await, (AppHealth::Stalled, ticks_until_stalled));
            assert_eq!(next().await, (AppHealth::Hung, ticks_until_hung));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_runtime_is_stalled_then_hung_until_it_beats_again() {
        let beats = Arc::new(AtomicU64::new(1));
        let (told, mut news) = mpsc::channel(1);
        let begin = Instant::now();
        let listening = tokio::spawn(monitor_app_runtime_heartbeats(
            Arc::clone(&beats),
            ticks_after(TICK_INTERVAL),
            Duration::from_secs(30),
            told,
        ));
        let mut next = async || (news.recv().await.unwrap(), begin.elapsed().as_secs());
        assert_eq!(next().await, (AppHealth::Stalled, 6));
        assert_eq!(next().await, (AppHealth::Hung, 31));
        beats.fetch_add(1, Ordering::Relaxed);
        assert_eq!(next().await, (AppHealth::Responsive, 32));
        beats.fetch_add(1, Ordering::Relaxed);
        sleep(Duration::from_millis(4_500)).await;
        beats.fetch_add(1, Ordering::Relaxed);
        assert!(timeout(Duration::from_secs(5), next()).await.is_err(), "four seconds are nothing");
        listening.abort();
    }

    #[test]
    fn the_end_of_the_applications_runtime_ends_the_node() {
        let thread = NodeThread::start().unwrap();
        let node = thread.runtime().clone();
        let application = Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let runtime = application.handle().clone();
        let timeout = Duration::from_secs(30);
        let mut tasks = JoinSet::new();
        let end = NodeShutdownState::new();
        let beats = {
            let _entered = node.enter();
            AppRuntimeWatchdog::start(
                Some(&AppRuntime { runtime, timeout }),
                &end,
                &Ticker::new(crate::time::Instant::ZERO),
                &mut tasks,
            )
        };
        assert!(!beats.gone.get());
        drop(application);
        assert!(beats.gone.get());
        assert_eq!(end.membership_end_reason(), Some(Ended::Runtime));
    }
}
