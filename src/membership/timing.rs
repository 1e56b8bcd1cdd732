//! The timers of membership, their presets, and the required relations between them.

use std::num::{NonZeroU8, NonZeroUsize};
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The timers of membership. Start from a preset and change what you measured to be wrong.
///
/// A host that fails silently is Down everywhere after `2 · probe_period + suspicion + 5 · gossip_interval`, or some
/// periods later: probe targets are random, and one member in e is not probed in a period. A node that hears no member
/// at all finds all members Down after twice `suspicion`. A process that dies on a live host is detected in
/// milliseconds, independent of these timers (see [`TcpLivenessWatcher`](super::TcpLivenessWatcher)). The engine of a
/// large cluster lengthens them under overload.
///
/// ```
/// # #[cfg(feature = "internals")] {
/// use std::time::Duration;
/// use unisono::internal::membership::SwimTiming;
///
/// let timing = SwimTiming { suspicion: Duration::from_secs(3), ..SwimTiming::lan() };
/// assert!(timing.validate().is_ok());
/// let hasty = SwimTiming { suspicion: Duration::from_millis(300), ..SwimTiming::lan() };
/// assert!(hasty.validate().is_err());
/// # }
/// ```
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SwimTiming {
    /// How often one member is probed, and how long a probe may take with its indirect stage.
    ///
    /// At least twice `probe_timeout`, better three times. Shorter finds crashes sooner and costs one round trip per
    /// node and period. Longer is cheaper, but a crash that no watch stream detects stays unnoticed for longer.
    pub probe_period: Duration,
    /// How long the direct answer to a probe may take before others are asked to probe as well.
    ///
    /// Use the slowest of a hundred round trips between members. Shorter causes unnecessary indirect probes; longer
    /// leaves them too little of `probe_period`.
    pub probe_timeout: Duration,
    /// How long a suspect may take to refute before it is Down.
    ///
    /// At least twice `probe_period`, so that the suspect is notified more than once. Shorter declares busy members
    /// Down and moves their roles. Longer leaves the roles of dead members without a host for longer.
    pub suspicion: Duration,
    /// How often news about members is sent to a few others, while there is news.
    ///
    /// At most half of `suspicion`: accusations and refutations travel this way. News needs about log(members) rounds.
    /// Shorter is faster and costs more datagrams while there is news; longer causes false suspicions.
    pub gossip_interval: Duration,
    /// How often this node announces itself to one random Down member. This heals partitions.
    ///
    /// Shorter heals sooner, and costs a wasted datagram each time while any member is dead. Longer keeps two
    /// halves apart that could be one.
    pub announce_down: Duration,
    /// How often the member list is exchanged, over a stream, with a member whose list differs.
    ///
    /// Repairs what gossip missed. Shorter sends the list more often while lists differ.
    pub push_pull: Duration,
    /// How long a Down member stays in the list. Until then it is announced to, and refused under its old identity.
    ///
    /// At least ten times `suspicion`, better an hour: if a dead member is forgotten
    /// early, late datagrams bring it back.
    pub forget_down: Duration,
    /// How many members are asked to probe a member that did not answer. Each gossip also goes to this many members.
    ///
    /// 3 is right in nearly all cases. With 1, one lost datagram becomes an accusation; more costs
    /// datagrams when a host is dead.
    pub indirect_probes: u8,
    /// How many datagrams carry one piece of news before it is left to push-pull.
    ///
    /// About three times log2(members). Fewer leaves some members to push-pull; more repeats what all know.
    pub transmissions: u8,
}

/// Why the timers do not work together.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, Serialize)]
#[non_exhaustive]
pub enum TimingError {
    /// A duration or a count is below its minimum.
    #[error("{name} is {value}; set it to at least {least}")]
    TooSmall {
        /// The name of the timer.
        name: &'static str,
        /// Its value.
        value: String,
        /// Its minimum.
        least: String,
    },
    /// A duration is too short in relation to another one.
    #[error(
        "{name} is {value:?}, but with {other} = {other_value:?} it must be at least {least:?}; raise it or lower {other}"
    )]
    TooShort {
        /// The name of the timer.
        name: &'static str,
        /// Its value.
        value: Duration,
        /// The name of the other timer.
        other: &'static str,
        /// The value of the other timer.
        other_value: Duration,
        /// Its minimum, given the other timer.
        least: Duration,
    },
}

impl SwimTiming {
    /// Many nodes on one host: round trips below a millisecond, but all share its processors.
    pub fn local() -> Self {
        Self::preset([150, 50, 500, 40])
    }

    /// One data centre. The default.
    pub fn lan() -> Self {
        Self::preset([200, 70, 1_400, 80])
    }

    /// Between data centres: round trips up to some hundreds of milliseconds, and loss.
    pub fn wan() -> Self {
        Self { transmissions: 15, ..Self::preset([2_000, 800, 6_000, 300]) }
    }

    fn preset([probe_period, probe_timeout, suspicion, gossip_interval]: [u64; 4]) -> Self {
        Self {
            probe_period: Duration::from_millis(probe_period),
            probe_timeout: Duration::from_millis(probe_timeout),
            suspicion: Duration::from_millis(suspicion),
            gossip_interval: Duration::from_millis(gossip_interval),
            announce_down: Duration::from_secs(1),
            push_pull: Duration::from_secs(10),
            forget_down: Duration::from_secs(3_600),
            indirect_probes: 3,
            transmissions: 10,
        }
    }

    /// Checks the timers against each other.
    pub fn validate(&self) -> Result<(), TimingError> {
        check_timer_resolution([
            ("probe_timeout", self.probe_timeout),
            ("gossip_interval", self.gossip_interval),
            ("announce_down", self.announce_down),
            ("push_pull", self.push_pull),
        ])?;
        for (name, value) in [("indirect_probes", self.indirect_probes), ("transmissions", self.transmissions)] {
            if value == 0 {
                return Err(TimingError::TooSmall { name, value: value.to_string(), least: "1".to_owned() });
            }
        }
        check_timer_ratios([
            ("probe_period", self.probe_period, 2, "probe_timeout", self.probe_timeout),
            ("suspicion", self.suspicion, 2, "probe_period", self.probe_period),
            ("suspicion", self.suspicion, 2, "gossip_interval", self.gossip_interval),
            ("forget_down", self.forget_down, 10, "suspicion", self.suspicion),
        ])
    }

    /// The configuration for `foca`. `FocaRuntime` decides when timers fire. The probe periods here are only
    /// placeholders, because `foca` refuses to change them later. `Swim` itself announces to Down members, because
    /// `foca` stops doing so when it has lost all members.
    pub(super) fn to_foca_config(&self, max_bytes: usize) -> foca::Config {
        let fanout = NonZeroUsize::new(usize::from(self.indirect_probes)).unwrap_or(NonZeroUsize::MIN);
        foca::Config {
            probe_period: Duration::from_secs(2),
            probe_rtt: Duration::from_secs(1),
            num_indirect_probes: fanout,
            max_transmissions: NonZeroU8::new(self.transmissions).unwrap_or(NonZeroU8::MIN),
            suspect_to_down_after: self.suspicion,
            remove_down_after: Some(self.forget_down),
            max_packet_size: NonZeroUsize::new(max_bytes).unwrap_or(NonZeroUsize::MIN),
            notify_down_members: true,
            periodic_announce: Some(foca::PeriodicParams {
                frequency: self.push_pull.saturating_mul(3),
                num_members: NonZeroUsize::MIN,
            }),
            periodic_announce_to_down_members: None,
            periodic_gossip: Some(foca::PeriodicParams { frequency: self.gossip_interval, num_members: fanout }),
        }
    }
}

/// Checks that each timer is at least a millisecond, the resolution of timers.
pub(crate) fn check_timer_resolution<const N: usize>(timers: [(&'static str, Duration); N]) -> Result<(), TimingError> {
    let least = Duration::from_millis(1);
    match timers.into_iter().find(|(_, value)| *value < least) {
        Some((name, value)) => {
            let (value, least) = (format!("{value:?}"), format!("{least:?}"));
            Err(TimingError::TooSmall { name, value, least })
        }
        None => Ok(()),
    }
}

/// Checks each relation `(name, value, times, other, other_value)`: `value` must be at least `times` · `other_value`.
pub(crate) fn check_timer_ratios<const N: usize>(
    relations: [(&'static str, Duration, u32, &'static str, Duration); N],
) -> Result<(), TimingError> {
    for (name, value, times, other, other_value) in relations {
        let least = other_value.saturating_mul(times);
        if value < least {
            return Err(TimingError::TooShort { name, value, other, other_value, least });
        }
    }
    Ok(())
}

impl Default for SwimTiming {
    fn default() -> Self {
        Self::lan()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_presets_are_valid() {
        for timing in [SwimTiming::local(), SwimTiming::lan(), SwimTiming::wan()] {
            assert_eq!(timing.validate(), Ok(()));
        }
    }

    #[test]
    fn each_relation_is_checked_and_named() {
        let lan = SwimTiming::lan;
        let ms = Duration::from_millis;
        for (timing, name) in [
            (SwimTiming { probe_timeout: ms(0), ..lan() }, "probe_timeout"),
            (SwimTiming { gossip_interval: ms(0), ..lan() }, "gossip_interval"),
            (SwimTiming { announce_down: ms(0), ..lan() }, "announce_down"),
            (SwimTiming { push_pull: ms(0), ..lan() }, "push_pull"),
            (SwimTiming { indirect_probes: 0, ..lan() }, "indirect_probes"),
            (SwimTiming { transmissions: 0, ..lan() }, "transmissions"),
            (SwimTiming { probe_period: ms(139), ..lan() }, "probe_period"),
            (SwimTiming { suspicion: ms(399), ..lan() }, "suspicion"),
            (SwimTiming { gossip_interval: ms(701), ..lan() }, "suspicion"),
            (SwimTiming { forget_down: ms(13_999), ..lan() }, "forget_down"),
        ] {
            let error = timing.validate().unwrap_err().to_string();
            assert!(error.starts_with(name), "{error}");
        }
    }
}
