//! The runtime for `foca`: keeps timers by deadline and datagrams in order.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use foca::{Notification, Timer, TimerToken};

use super::local_health::LocalHealth;
use super::observing_codec::{ObservingSwimCodec, SwimMessageKind};
use super::round_trips::RttEstimator;
use super::{Identity, SwimTiming};
use crate::time::Instant;

/// A datagram that `foca` wants sent.
pub(super) struct QueuedSwimDatagram {
    pub(super) to: Identity,
    pub(super) kind: SwimMessageKind,
    pub(super) bytes: Bytes,
}

/// The [`foca::Runtime`] of this node: it collects the timers and datagrams that `foca` asks for.
pub(super) struct FocaRuntime {
    pub(super) now: Instant,
    /// The current timers. They replace the durations that `foca` asks for, which it took from its first configuration.
    pub(super) timing: SwimTiming,
    pub(super) queued: Vec<QueuedSwimDatagram>,
    /// Members whose probe failed here, with the incarnation that is suspected.
    pub(super) new_suspects: Vec<(Identity, u16)>,
    pub(super) health: LocalHealth,
    pub(super) round_trips: RttEstimator,
    /// When any member was last heard.
    pub(super) last_heard: Instant,
    /// When the current probe began.
    probe_started: Instant,
    /// The member and the number of the current probe, until it is answered.
    open_probe: Option<(Identity, u8)>,
    /// Ordered by deadline, then by `foca`'s order, then by submission. The value is the delay with which the timer was
    /// scheduled.
    timers: BTreeMap<(Instant, Timer<Identity>, u64), Duration>,
    timer_sequence: u64,
    pub(super) probes_failed: u64,
    /// The next gossip, and when it is due. Without news it stays out of `timers`, which saves needless wakeups.
    gossip: Option<(Instant, Timer<Identity>)>,
    /// `foca`'s token of the current connection. Each connection begins with a probe timer that carries it.
    token: Option<TimerToken>,
    codec: ObservingSwimCodec,
}

impl FocaRuntime {
    pub(super) fn new(tap: ObservingSwimCodec, timing: SwimTiming) -> Self {
        Self {
            now: Instant::ZERO,
            timing,
            queued: Vec::new(),
            new_suspects: Vec::new(),
            health: LocalHealth::default(),
            round_trips: RttEstimator::default(),
            last_heard: Instant::ZERO,
            probe_started: Instant::ZERO,
            open_probe: None,
            timers: BTreeMap::new(),
            timer_sequence: 0,
            probes_failed: 0,
            gossip: None,
            token: None,
            codec: tap,
        }
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.timers.keys().next().map(|(at, ..)| *at)
    }

    pub(super) fn pop_due_timer(&mut self) -> Option<Timer<Identity>> {
        if self.next_deadline()? > self.now {
            return None;
        }
        self.timers.pop_first().map(|((_, timer, _), _)| timer)
    }

    /// When the next probe begins.
    pub(super) fn next_probe_at(&self) -> Option<Instant> {
        let is_probe =
            |timer: &Timer<_>| matches!(timer, Timer::ProbeRandomMember(token) if self.token == Some(*token));
        self.timers.keys().find(|(_, timer, _)| is_probe(timer)).map(|(at, ..)| *at)
    }

    /// The member whose probe began at `now`.
    pub(super) fn member_probed_at(&self, now: Instant) -> Option<&Identity> {
        self.open_probe.as_ref().filter(|_| self.probe_started == now).map(|(member, _)| member)
    }

    /// Takes the timeout of the current probe, if an ack of this member with this number answers that probe in time.
    pub(super) fn take_timeout_of_answered_probe(&mut self, member: &Identity, number: u8) -> Option<Timer<Identity>> {
        self.open_probe.take_if(|probe| probe.0 == *member && probe.1 == number)?;
        let is_timeout = |timer: &Timer<_>| {
            matches!(timer, Timer::SendIndirectProbe { probed_id, token }
                if probed_id == member && self.token == Some(*token))
        };
        // The timeout is due before the next probe, so the search does not pass the timers of all Down members.
        let next_probe = self.next_probe_at()?;
        let mut earlier = self.timers.keys().take_while(|(at, ..)| *at <= next_probe);
        let timeout = earlier.find(|(_, timer, _)| is_timeout(timer))?.clone();
        self.timers.remove(&timeout);
        Some(timeout.1)
    }

    /// Takes the timer that would remove the member that has been Down for the longest time.
    pub(super) fn take_oldest_remove_down_timer(&mut self) -> Option<Timer<Identity>> {
        let oldest = self.timers.keys().find(|(_, timer, _)| matches!(timer, Timer::RemoveDown(_)))?.clone();
        self.timers.remove(&oldest);
        Some(oldest.1)
    }

    pub(super) fn clear_timers(&mut self) {
        self.timers.clear();
        self.gossip = None;
    }

    /// There is news: schedules the next gossip, in step with its original due time.
    pub(super) fn resume_gossip(&mut self, period: Duration) {
        let Some((due, timer)) = self.gossip.take() else { return };
        let (late, period) = (self.now.since(due).as_nanos(), period.as_nanos().max(1));
        let at = if due > self.now {
            due
        } else {
            self.now + Duration::from_nanos(u64::try_from(period - late % period).unwrap_or(u64::MAX))
        };
        self.timer_sequence += 1;
        self.timers.insert((at, timer, self.timer_sequence), at.since(self.now));
    }

    /// Starts a suspicion that did not come from a probe by `foca`. It carries the token of this connection, so it
    /// lapses like all others when `foca` loses all members.
    pub(super) fn start_suspicion(&mut self, member: Identity, incarnation: u16, after: Duration) {
        self.new_suspects.push((member.clone(), incarnation));
        if let Some(token) = self.token {
            self.schedule_timer(Timer::ChangeSuspectToDown { member_id: member, incarnation, token }, after);
        }
    }

    /// Postpones all timers that can suspect other members or declare them Down by `late`: while this node did not run,
    /// it received nothing.
    pub(super) fn postpone_failure_timers(&mut self, late: Duration) {
        self.last_heard = self.last_heard + late;
        for ((at, timer, number), given) in std::mem::take(&mut self.timers) {
            let judges = matches!(
                timer,
                Timer::ProbeRandomMember(_) | Timer::SendIndirectProbe { .. } | Timer::ChangeSuspectToDown { .. }
            );
            self.timers.insert((if judges { at + late } else { at }, timer, number), given);
        }
    }

    /// Extends each running suspicion to the current [`SwimTiming::suspicion`], counted from its start.
    pub(super) fn extend_suspicions(&mut self) {
        for ((at, timer, number), given) in std::mem::take(&mut self.timers) {
            let is_suspicion = matches!(timer, Timer::ChangeSuspectToDown { .. });
            let more = if is_suspicion { self.timing.suspicion.saturating_sub(given) } else { Duration::ZERO };
            self.timers.insert((at + more, timer, number), given + more);
        }
    }

    fn schedule_timer(&mut self, timer: Timer<Identity>, after: Duration) {
        self.timer_sequence += 1;
        // At least 1 ms: a timer that renews itself at once would keep the loop over due timers from ending.
        self.timers.insert((self.now + after.max(Duration::from_millis(1)), timer, self.timer_sequence), after);
    }
}

impl foca::Runtime<Identity> for FocaRuntime {
    fn notify(&mut self, _: Notification<'_, Identity>) {}

    fn send_to(&mut self, to: Identity, data: &[u8]) {
        let kind = self.codec.observations().sending.take().unwrap_or(SwimMessageKind::Other);
        if let SwimMessageKind::Ping(Some(number)) = kind {
            self.round_trips.on_probe_sent(self.now, (to.replica, number));
            self.open_probe = Some((to.clone(), number));
        }
        self.queued.push(QueuedSwimDatagram { to, kind, bytes: Bytes::copy_from_slice(data) });
    }

    fn submit_after(&mut self, timer: Timer<Identity>, asked: Duration) {
        let after = match &timer {
            Timer::PeriodicGossip(_) => {
                self.gossip = Some((self.now + self.timing.gossip_interval, timer));
                return;
            }
            Timer::ChangeSuspectToDown { member_id, incarnation, .. } => {
                self.new_suspects.push((member_id.clone(), *incarnation));
                self.probes_failed += 1;
                if self.last_heard < self.probe_started {
                    self.health.on_missed_deadline();
                }
                self.timing.suspicion
            }
            Timer::ProbeRandomMember(token) => {
                self.token = Some(*token);
                self.probe_started = self.now;
                // `foca` submits the suspicion of the last probe just before this timer.
                if self.new_suspects.is_empty() {
                    self.health.on_probe_success();
                }
                self.health.scale_timeout(self.timing.probe_period)
            }
            Timer::SendIndirectProbe { .. } => self.health.scale_timeout(self.timing.probe_timeout),
            // No identity at its address could supersede a forged one, so it is remembered for the shortest valid time.
            Timer::RemoveDown(member) if member.has_impossible_boot_time() => self.timing.suspicion * 10,
            Timer::RemoveDown(_) => self.timing.forget_down,
            _ => asked,
        };
        self.schedule_timer(timer, after);
    }
}

/// A runtime that ignores everything. It serves to make `foca` encode its state.
pub(super) struct NoopFocaRuntime;

impl foca::Runtime<Identity> for NoopFocaRuntime {
    fn notify(&mut self, _: Notification<'_, Identity>) {}
    fn send_to(&mut self, _: Identity, _: &[u8]) {}
    fn submit_after(&mut self, _: Timer<Identity>, _: Duration) {}
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timers_that_rise_and_fall_extend_a_suspicion_only_once() {
        let member = Identity::placeholder(([10, 0, 0, 1], 4_871).into());
        let mut collector = FocaRuntime::new(ObservingSwimCodec::new(member.clone()), SwimTiming::lan());
        collector.token = Some(0);
        collector.start_suspicion(member, 0, Duration::from_secs(1));
        for (seconds, ends) in [(5, 5), (1, 5), (5, 5), (7, 7)] {
            collector.timing.suspicion = Duration::from_secs(seconds);
            collector.extend_suspicions();
            assert_eq!(collector.next_deadline(), Some(Instant::ZERO + Duration::from_secs(ends)));
        }
    }
}
