//! The task of the monitor: one measurement after the other, on a thread that may block.

use std::sync::Arc;

use super::HardwareMonitor;
use crate::configuration::MonitorConfig;
use crate::driver::{Clock, WatchReceiver};
use crate::signals::GaugeBoard;
use crate::util::log::log;
use crate::util::log_scope::LogScope;
use crate::util::tasks::spawn_blocking;

/// The parts of a node that the monitor uses.
#[cfg_attr(not(feature = "monitor"), allow(dead_code, reason = "nothing is measured"))]
pub(crate) struct HardwareMonitorSetup {
    pub(crate) config: MonitorConfig,
    pub(crate) monitor: Arc<HardwareMonitor>,
    pub(crate) board: Arc<GaugeBoard>,
    pub(crate) clock: Clock,
    /// Turns true when the node stops, which ends the task.
    pub(crate) gone: WatchReceiver<bool>,
    pub(crate) log: LogScope,
}

/// Measures from now on until the node stops, if the monitor is enabled.
#[cfg(feature = "monitor")]
pub(crate) fn start(setup: HardwareMonitorSetup) {
    if setup.config.enabled {
        measuring::spawn(setup, super::host_sampler::HostUsageSampler::for_this_host);
    }
}

/// Nothing is measured without the feature `monitor`.
#[cfg(not(feature = "monitor"))]
pub(crate) fn start(setup: HardwareMonitorSetup) {
    if setup.config.enabled {
        log!(debug, "CPU and memory are not measured, because the feature `monitor` is off");
    }
}

/// A monitor on a host with these percentages of CPU and memory.
#[cfg(all(test, feature = "testkit"))]
pub(crate) fn start_with_fixed_usage(setup: HardwareMonitorSetup, usage: (f64, f64)) {
    struct FixedUsage((f64, f64));

    impl super::usage_source::CpuAndMemoryUsageSource for FixedUsage {
        fn sample_usage(&mut self, _: crate::time::Instant) -> Option<(f64, f64)> {
            Some(self.0)
        }
    }

    measuring::spawn(setup, move || FixedUsage(usage));
}

#[cfg(any(test, feature = "monitor"))]
pub(super) mod measuring {
    use std::time::Duration;

    use super::*;
    use crate::cluster::load::monitor::Usage;
    use crate::cluster::load::monitor::usage_source::CpuAndMemoryUsageSource;
    use crate::signals::{Gauge, SignalKind, SignalSpec};

    /// The pause between the baseline reading and the first sample. CPU usage is the difference between two readings.
    const FIRST_SAMPLE_DELAY: Duration = Duration::from_secs(1);

    /// Receives the measurements.
    struct MonitorSink {
        monitor: Arc<HardwareMonitor>,
        gauges: Vec<Arc<Gauge>>,
        clock: Clock,
    }

    impl MonitorSink {
        fn take_sample(&self, measure: &mut impl CpuAndMemoryUsageSource) {
            let now = self.clock.now();
            let Some((cpu, memory)) = measure.sample_usage(now.instant) else { return };
            for (gauge, percent) in self.gauges.iter().zip([cpu, memory]) {
                if let Err(why) = gauge.set(percent) {
                    log!(debug,
                        why = %crate::util::text::Escaped(&why),
                        "an invalid CPU or memory measurement of this host was ignored"
                    );
                    return;
                }
            }
            #[expect(clippy::cast_possible_truncation, reason = "seven digits are plenty for a percentage")]
            let [cpu_percent, memory_percent] = [cpu, memory].map(|percent| percent as f32);
            self.monitor.record(Usage {
                at: crate::time::WallTime::from_millis(now.wall_ms),
                cpu_percent,
                memory_percent,
            });
        }
    }

    /// Spawns the task that measures. Each measurement runs on a thread for blocking work. The next one begins only
    /// after it has ended.
    pub(super) fn spawn<M: CpuAndMemoryUsageSource>(
        setup: HardwareMonitorSetup,
        make: impl FnOnce() -> M + Send + 'static,
    ) {
        let HardwareMonitorSetup { config, monitor, board, clock, gone, log } = setup;
        let built_in = [("cpu", config.cpu_weight), ("memory", config.memory_weight)];
        let specs = built_in.map(|(name, weight)| SignalSpec::built_in(name, SignalKind::Percent, weight));
        // No conflict is possible: these names are reserved for the monitor.
        let gauges = board.register(&specs).unwrap_or_default();
        let sink = Arc::new(MonitorSink { monitor, gauges, clock });
        let interval = config.interval;
        let measure = async move {
            let mut measure = spawn_blocking(make).await?;
            let mut pause = FIRST_SAMPLE_DELAY.min(interval);
            loop {
                let sink = Arc::clone(&sink);
                let measured = spawn_blocking(move || {
                    sink.take_sample(&mut measure);
                    measure
                });
                measure = measured.await?;
                tokio::time::sleep(pause).await;
                pause = interval;
            }
        };
        let task = async move {
            let ended: Result<(), tokio::task::JoinError> = tokio::select! {
                biased;
                _ = gone.wait_for(|gone| *gone) => Ok(()),
                ended = measure => ended,
            };
            if let Err(why) = ended {
                log!(warn,
                    why = %crate::util::text::Escaped(&why),
                    "the hardware monitor failed, so the last measurement stays in use"
                );
            }
        };
        tokio::spawn(log.attach(task));
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};
    use std::time::Duration;

    use super::measuring::spawn;
    use super::*;
    use crate::cluster::load::monitor::usage_source::CpuAndMemoryUsageSource;
    use crate::driver::WatchSender;
    use crate::time::Instant;

    /// Returns a higher CPU usage each time, and panics at the sixth call.
    struct RisingCpuUsage(Arc<AtomicU32>);

    impl CpuAndMemoryUsageSource for RisingCpuUsage {
        fn sample_usage(&mut self, _: Instant) -> Option<(f64, f64)> {
            let times = self.0.fetch_add(1, Ordering::SeqCst);
            assert!(times < 5, "worn out");
            (times > 0).then(|| (f64::from(times), 50.0))
        }
    }

    struct MonitorFixture {
        monitor: Arc<HardwareMonitor>,
        board: Arc<GaugeBoard>,
        times: Arc<AtomicU32>,
        gone: WatchSender<bool>,
    }

    fn start_monitor() -> MonitorFixture {
        let (gone, times) = (WatchSender::new(false), Arc::<AtomicU32>::default());
        let (monitor, board) = (Arc::new(HardwareMonitor::new(100)), Arc::<GaugeBoard>::default());
        let config = MonitorConfig { interval: Duration::from_secs(30), cpu_weight: 2.0, ..MonitorConfig::default() };
        let setup = HardwareMonitorSetup {
            config,
            monitor: Arc::clone(&monitor),
            board: Arc::clone(&board),
            clock: Clock::start(),
            gone: gone.subscribe(),
            log: LogScope::current(),
        };
        let rising = RisingCpuUsage(Arc::clone(&times));
        spawn(setup, move || rising);
        MonitorFixture { monitor, board, times, gone }
    }

    #[tokio::test(start_paused = true)]
    async fn it_measures_at_once_after_a_second_and_then_at_each_interval() {
        let stage = start_monitor();
        let begin = tokio::time::Instant::now();
        tokio::time::sleep(Duration::from_millis(500)).await;
        assert_eq!((stage.times.load(Ordering::SeqCst), stage.monitor.lock().last), (1, None));
        assert!(stage.board.parts().is_empty(), "nothing is known yet");
        tokio::time::sleep_until(begin + Duration::from_millis(1_500)).await;
        let last = stage.monitor.lock().last.unwrap();
        assert_eq!((last.cpu_percent, last.memory_percent), (1.0, 50.0));
        let parts = stage.board.parts();
        assert_eq!((&*parts[0].name, parts[0].weight, parts[0].value), ("cpu", 2.0, 1.0));
        assert_eq!((&*parts[1].name, parts[1].weight, parts[1].value), ("memory", 1.0, 50.0));
        tokio::time::sleep_until(begin + Duration::from_millis(62_000)).await;
        assert_eq!(stage.times.load(Ordering::SeqCst), 4);
        assert_eq!(stage.monitor.lock().history.len(), 3);
    }

    #[tokio::test(start_paused = true)]
    async fn it_ends_with_its_node() {
        let stage = start_monitor();
        tokio::time::sleep(Duration::from_millis(1_500)).await;
        stage.gone.set(true);
        tokio::time::sleep(Duration::from_secs(600)).await;
        assert_eq!(stage.times.load(Ordering::SeqCst), 2);
    }

    #[tokio::test(start_paused = true)]
    async fn a_panic_ends_the_measuring_and_nothing_else() {
        let stage = start_monitor();
        tokio::time::sleep(Duration::from_secs(600)).await;
        assert_eq!(stage.monitor.lock().history.len(), 4);
        assert_eq!(stage.board.parts()[0].value, 4.0, "what was measured last still counts");
    }
}
