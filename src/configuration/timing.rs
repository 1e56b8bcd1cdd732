//! [`TimingConfig`]: single timers, for a network that no preset fits.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::check::check_duration_up_to;
use super::error::ConfigError;
use crate::engine::Timing;

/// Overrides for individual timers of the [preset](crate::config::Preset): the `[timing]` table of a TOML file.
///
/// `None` keeps the preset's value.
///
/// All nodes of a cluster should use the same timers. The timers are validated against each other when a node starts,
/// and by [`Settings::check`](crate::config::Settings::check). For example, a suspected member can refute the suspicion
/// only if it is probed before `suspicion` expires.
///
/// # Examples
///
/// ```
/// use unisono::config::Settings;
///
/// let settings = Settings::from_toml_str(
///     r#"
///     preset = "lan"
///
///     [timing]
///     suspicion = "3s"
///     "#,
/// )?;
/// assert!(settings.check().is_ok());
///
/// let too_short = Settings::from_toml_str("[timing]\nsuspicion = '200ms'")?;
/// assert!(too_short.check().unwrap_err().to_string().contains("at least 300ms"));
/// # Ok::<(), unisono::error::ConfigError>(())
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct TimingConfig {
    /// The SWIM probe interval, which is also the deadline for a probe including indirect probes. Default: 150 ms
    /// (`local`), 200 ms (`lan`) or 2 s (`wan`). Range: twice `probe_timeout` to 30 days. A shorter period detects
    /// unresponsive hosts sooner; each node sends two datagrams per period.
    #[serde(with = "crate::time::span::option")]
    pub probe_period: Option<Duration>,
    /// How long to wait for a direct probe's ack before requesting indirect probes, 1 ms to 30 days. Default: 50 ms
    /// (`local`), 70 ms (`lan`) or 800 ms (`wan`). Use the p99 round-trip time. A shorter timeout causes unnecessary
    /// indirect probes; a longer one leaves them too little time before `probe_period` ends.
    #[serde(with = "crate::time::span::option")]
    pub probe_timeout: Option<Duration>,
    /// How long a suspected member has to refute the suspicion before it is declared Down. Default: 500 ms (`local`),
    /// 1.4 s (`lan`) or 6 s (`wan`). Range: twice the larger of `probe_period` and `gossip_interval`, to 30 days. A
    /// shorter timeout declares busy members Down and moves their roles; a longer one delays failover.
    #[serde(with = "crate::time::span::option")]
    #[doc(alias = "suspicion_timeout")]
    pub suspicion: Option<Duration>,
    /// How often pending membership updates are gossiped, 1 ms to 30 days. Default: 40 ms (`local`), 80 ms (`lan`) or
    /// 300 ms (`wan`). An update spreads in about log(members) rounds.
    #[serde(with = "crate::time::span::option")]
    pub gossip_interval: Option<Duration>,
    /// How often this node tries to contact a Down member, to reconnect after a network partition, 1 ms to 30 days.
    /// Default: 1 s. A member that has left is tried with exponential backoff.
    #[serde(with = "crate::time::span::option")]
    pub announce_down: Option<Duration>,
    /// How often the member list is exchanged with a member whose list differs, 1 ms to 30 days. Default: 10 s.
    #[serde(with = "crate::time::span::option")]
    pub push_pull: Option<Duration>,
    /// How long a Down member stays in the SWIM member list. Default: 1 hour. Range: ten times `suspicion` to 30 days.
    /// If a dead member is dropped too early, delayed datagrams make it reappear.
    #[serde(with = "crate::time::span::option")]
    pub forget_down: Option<Duration>,
    /// How many members are asked to probe an unresponsive member, 1 to 255; also the gossip fanout. Default: 3. With a
    /// value of 1, a single lost datagram causes a false suspicion.
    pub indirect_probes: Option<u8>,
    /// How many times each membership update is transmitted, 1 to 255. Default: 10 (`local`, `lan`) or 15 (`wan`). Use
    /// about 3 × log2(members).
    pub transmissions: Option<u8>,
    /// The minimum time that a new node searches for a cluster before bootstrapping one, 1 ms to 30 days. Default:
    /// 150 ms (`local`, `lan`) or 1 s (`wan`). The actual delay is random, up to `alone_after_most`, so that one of
    /// several simultaneously started nodes bootstraps first. A node with seed nodes or discovery strategies
    /// [waits longer](crate::config::FoundingConfig), and retries each address at this interval.
    #[serde(with = "crate::time::span::option")]
    #[doc(alias = "min_bootstrap_delay")]
    pub alone_after_least: Option<Duration>,
    /// The upper bound of the random time that a new node searches for a cluster before bootstrapping one. Default:
    /// 300 ms (`local`, `lan`) or 2 s (`wan`). Range: `alone_after_least` to 30 days.
    #[serde(with = "crate::time::span::option")]
    #[doc(alias = "max_bootstrap_delay")]
    pub alone_after_most: Option<Duration>,
    /// How long the members' views must agree before the cluster counts as converged, 1 ms to 30 days. Default: 20 ms
    /// (`local`), 100 ms (`lan`) or 500 ms (`wan`). `settle` must exceed the time that a datagram takes to reach all
    /// members; otherwise roles move based on an outdated view. Every role move is delayed by `settle`.
    #[serde(with = "crate::time::span::option")]
    pub settle: Option<Duration>,
    /// How long to wait for the members' views to agree. After this timeout, roles that have no running instance start
    /// without agreement. Default: 10 s. Range: twice `settle` to 30 days.
    #[serde(with = "crate::time::span::option")]
    pub agreement_timeout: Option<Duration>,
    /// The interval between anti-entropy digests while no data changes. Default: 1 s (`local`, `lan`) or 2 s (`wan`).
    /// Range: `digest_busy` to 30 days. Each digest costs two datagrams of about 120 bytes, or 500 bytes while
    /// tombstones await garbage collection.
    #[serde(with = "crate::time::span::option")]
    pub digest_idle: Option<Duration>,
    /// The interval between anti-entropy digests shortly after a change, 1 ms to 30 days. Default: 50 ms (`local`),
    /// 100 ms (`lan`) or 400 ms (`wan`). An otherwise unnoticed lost write is detected after two digests. Under steady
    /// application writes, a digest is sent only every 600 ms as long as the digests match.
    #[serde(with = "crate::time::span::option")]
    pub digest_busy: Option<Duration>,
    /// How long to wait for a missing write (a gap in a node's sequence numbers) before requesting a retransmission,
    /// 1 ms to 30 days. Default: 50 ms (`local`, `lan`) or 200 ms (`wan`), or three round trips if that is longer.
    /// Anti-entropy repair follows after a second `gap_timeout`.
    #[serde(with = "crate::time::span::option")]
    pub gap_timeout: Option<Duration>,
    /// How long a member stays Down before it is evicted (removed from the cluster). Default: 1 hour. Range: twice
    /// `suspicion` to 30 days. Tombstones are retained for a Down member until its eviction. A shorter period frees
    /// memory sooner, but a member that rejoins after eviction may resurrect removed rows.
    #[serde(with = "crate::time::span::option")]
    pub evict_after: Option<Duration>,
}

/// Maximum duration of any timer in [`TimingConfig`].
const MAX_TIMING_CONFIG_DURATION: Duration = Duration::from_secs(30 * 24 * 60 * 60);

impl TimingConfig {
    /// Applies these timers to a preset, and checks the result.
    pub(crate) fn apply_to_preset(&self, mut timing: Timing) -> Result<Timing, ConfigError> {
        let membership = &mut timing.membership;
        for (field, value, timer) in [
            ("timing.probe_period", self.probe_period, &mut membership.probe_period),
            ("timing.probe_timeout", self.probe_timeout, &mut membership.probe_timeout),
            ("timing.suspicion", self.suspicion, &mut membership.suspicion),
            ("timing.gossip_interval", self.gossip_interval, &mut membership.gossip_interval),
            ("timing.announce_down", self.announce_down, &mut membership.announce_down),
            ("timing.push_pull", self.push_pull, &mut membership.push_pull),
            ("timing.forget_down", self.forget_down, &mut membership.forget_down),
            ("timing.alone_after_least", self.alone_after_least, &mut timing.alone_after.0),
            ("timing.alone_after_most", self.alone_after_most, &mut timing.alone_after.1),
            ("timing.settle", self.settle, &mut timing.settle),
            ("timing.agreement_timeout", self.agreement_timeout, &mut timing.agreement_timeout),
            ("timing.digest_idle", self.digest_idle, &mut timing.digest_idle),
            ("timing.digest_busy", self.digest_busy, &mut timing.digest_busy),
            ("timing.gap_timeout", self.gap_timeout, &mut timing.gap_timeout),
            ("timing.evict_after", self.evict_after, &mut timing.evict_after),
        ] {
            if let Some(value) = value {
                *timer = check_duration_up_to(MAX_TIMING_CONFIG_DURATION, field, value)?;
            }
        }
        membership.indirect_probes = self.indirect_probes.unwrap_or(membership.indirect_probes);
        membership.transmissions = self.transmissions.unwrap_or(membership.transmissions);
        timing.validate()?;
        Ok(timing)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_settings_the_preset_applies() {
        for preset in [Timing::local(), Timing::lan(), Timing::wan()] {
            assert_eq!(TimingConfig::default().apply_to_preset(preset.clone()), Ok(preset));
        }
    }

    #[test]
    fn timers_that_are_set_replace_those_of_the_preset() {
        let slow = TimingConfig {
            suspicion: Some(Duration::from_secs(4)),
            transmissions: Some(12),
            ..TimingConfig::default()
        };
        let mut expected = Timing::local();
        expected.membership.suspicion = Duration::from_secs(4);
        expected.membership.transmissions = 12;
        assert_eq!(slow.apply_to_preset(Timing::local()), Ok(expected));
    }

    #[test]
    fn each_timer_sets_its_own_field() {
        // All values differ, so that the test notices two timers in the wrong place.
        let ms = Duration::from_millis;
        let all = TimingConfig {
            probe_period: Some(ms(501)),
            probe_timeout: Some(ms(202)),
            suspicion: Some(ms(1_503)),
            gossip_interval: Some(ms(104)),
            announce_down: Some(ms(1_005)),
            push_pull: Some(ms(10_006)),
            forget_down: Some(ms(3_600_007)),
            indirect_probes: Some(4),
            transmissions: Some(9),
            alone_after_least: Some(ms(158)),
            alone_after_most: Some(ms(309)),
            settle: Some(ms(110)),
            agreement_timeout: Some(ms(10_011)),
            digest_idle: Some(ms(1_012)),
            digest_busy: Some(ms(113)),
            gap_timeout: Some(ms(54)),
            evict_after: Some(ms(3_600_015)),
        };
        let timing = all.apply_to_preset(Timing::wan()).unwrap();
        let membership = &timing.membership;
        assert_eq!((membership.probe_period, membership.probe_timeout), (ms(501), ms(202)));
        assert_eq!((membership.suspicion, membership.gossip_interval), (ms(1_503), ms(104)));
        assert_eq!((membership.announce_down, membership.push_pull), (ms(1_005), ms(10_006)));
        assert_eq!((membership.forget_down, membership.indirect_probes), (ms(3_600_007), 4));
        assert_eq!((membership.transmissions, timing.alone_after), (9, (ms(158), ms(309))));
        assert_eq!((timing.settle, timing.agreement_timeout), (ms(110), ms(10_011)));
        assert_eq!((timing.digest_idle, timing.digest_busy), (ms(1_012), ms(113)));
        assert_eq!((timing.gap_timeout, timing.evict_after), (ms(54), ms(3_600_015)));
    }

    #[test]
    fn a_wrong_timer_is_refused_by_name() {
        let error = |change: fn(&mut TimingConfig)| {
            let mut timing = TimingConfig::default();
            change(&mut timing);
            timing.apply_to_preset(Timing::lan()).unwrap_err()
        };
        for (error, field) in [
            (error(|timing| timing.settle = Some(Duration::ZERO)), "timing.settle"),
            (error(|timing| timing.agreement_timeout = Some(Duration::MAX)), "timing.agreement_timeout"),
            (error(|timing| timing.transmissions = Some(0)), "timing"),
            (error(|timing| timing.suspicion = Some(Duration::from_millis(399))), "timing"),
            (error(|timing| timing.evict_after = Some(Duration::from_millis(2_799))), "timing"),
        ] {
            assert_eq!(error.field(), field, "{error}");
            assert!(error.to_string().starts_with(field), "{error}");
        }
    }
}
