//! Publishes how busy this node is: reads the board once a second, and writes a row if the change is large enough.

use std::sync::Arc;
use std::time::Duration;

use crate::agreement::FingerprintAgreement;
use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::placement::local_member::LocalMember;
use crate::engine::placement::system_tables::{SystemTable, SystemTables};
use crate::signals::{self, GaugeBoard, LoadPublisher};
use crate::time::Instant;

/// The board that the application writes to, and what was published of it.
#[derive(Default)]
pub(super) struct LoadSignalPublisher {
    board: Arc<GaugeBoard>,
    publisher: LoadPublisher,
    /// Since when a new load, which affects the placement of roles, has been held back.
    delayed_since: Option<Instant>,
}

impl LocalMember {
    pub(in crate::engine) fn set_gauge_board(&mut self, board: Arc<GaugeBoard>) {
        self.signals.board = board;
    }

    /// Publishes what the board shows, if it changed enough. A node whose
    /// application has no signals, or has never been busy, writes no row.
    pub(in crate::engine) fn publish_load_signals(
        &mut self,
        cx: &mut Context,
        members: &Members,
        system: &mut SystemTables,
        agreement: &FingerprintAgreement,
    ) {
        if !cx.is_ready() || cx.is_leaving() {
            return;
        }
        let at_rest = agreement.is_converged();
        let LoadSignalPublisher { board, publisher, delayed_since: held } = &mut self.signals;
        let (now, parts) = (cx.now.instant, cx.store.journaled_read(|| board.parts()));
        if at_rest {
            *held = None;
        }
        let holds = !at_rest && now.since(*held.get_or_insert(now)) < MAX_LOAD_PUBLISH_DELAY;
        // Joins make all members of a very large cluster busy at once, and their rows would delay the agreement.
        // So loads wait for the burst, and for the round of reports after it.
        if members.is_very_large_cluster() && (holds || cx.coalescer.are_many_joining(now)) {
            return;
        }
        let Some(load) = publisher.load_to_publish(now, &parts, holds) else { return };
        if !holds {
            *held = None;
        }
        let row = signals::encode_load_row(load, &parts);
        if system.write_own_row(cx, SystemTable::Signals, &[], Some(&row)) {
            self.signals.publisher.mark_published(now, load, &parts);
            system.invalidate_loads();
        }
    }
}

/// How long a new load is held back while the members do not agree. Roles
/// may be about to be placed then, and a changing load would delay this.
const MAX_LOAD_PUBLISH_DELAY: Duration = Duration::from_secs(10);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::tests::{NOW, OWN, engine};
    use crate::engine::{Engine, Input};
    use crate::signals::{Gauge, Part, SignalKind, SignalSpec};
    use crate::store::TableName;
    use crate::time::Now;

    struct SignalHarness {
        engine: Engine,
        queue: Arc<Gauge>,
        ms: u64,
    }

    impl SignalHarness {
        fn new(formed: bool) -> Self {
            let mut engine = engine(formed);
            let board = Arc::new(GaugeBoard::default());
            let queue = board.register(&[SignalSpec::new("queue", SignalKind::Amount, 1.0)]).unwrap().remove(0);
            engine.set_board(board);
            Self { engine, queue, ms: 0 }
        }

        /// Handles all deadlines of the next `span`. Returns how many own rows were written.
        fn run_for(&mut self, span: Duration) -> u64 {
            let end = self.ms + u64::try_from(span.as_millis()).unwrap();
            let before = self.published_row().map_or(0, |(seq, _)| seq);
            while self.ms < end {
                self.ms += 10;
                let instant = NOW.instant + Duration::from_millis(self.ms);
                self.engine.handle(Now { instant, wall_ms: NOW.wall_ms + self.ms }, Input::Deadline);
                while self.engine.poll_output().is_some() {}
            }
            self.published_row().map_or(0, |(seq, _)| seq) - before
        }

        /// The number of rows that were written, and the content of the last one.
        fn published_row(&self) -> Option<(u64, Vec<Part>)> {
            let rows = self.engine.cx.store.owner_rows(&self.engine.system.names().signals);
            let (owner, name, value) = rows.first()?;
            assert_eq!((rows.len(), *owner, name.len()), (1, OWN, 0));
            Some((self.engine.cx.store.contiguous_seq(OWN), signals::decode_load_row(value).unwrap()))
        }
    }

    #[test]
    fn a_node_that_is_never_busy_writes_no_row() {
        let mut larry = SignalHarness::new(true);
        larry.run_for(Duration::from_secs(60));
        assert!(larry.published_row().is_none());
        larry.queue.set(0.0).unwrap();
        larry.run_for(Duration::from_secs(60));
        assert!(larry.published_row().is_none(), "a node without a row counts as a load of 0");
    }

    #[test]
    fn changes_are_published_at_most_once_a_second() {
        let mut larry = SignalHarness::new(true);
        larry.queue.set(5.0).unwrap();
        larry.run_for(Duration::from_secs(2));
        assert_eq!(larry.published_row().unwrap().1[0].value, 5.0);
        larry.queue.set(5.5).unwrap();
        assert_eq!(larry.run_for(Duration::from_secs(60)), 0, "a tenth is not worth it");
        let mut written = 0;
        for step in 0..600_u32 {
            larry.queue.set(f64::from(step % 7) * 100.0).unwrap();
            written += larry.run_for(Duration::from_millis(100));
        }
        assert!((40..=61).contains(&written), "{written} rows in a minute");
        larry.queue.set(7.0).unwrap();
        larry.run_for(Duration::from_millis(2_000));
        assert_eq!(larry.published_row().unwrap().1[0].value, 7.0, "the last change is told too");
    }

    /// The load that other members read.
    fn published_load(larry: &SignalHarness) -> u8 {
        larry
            .engine
            .cx
            .store
            .owner_rows(&larry.engine.system.names().signals)
            .first()
            .map_or(0, |(_, _, row)| signals::load_bucket_of_row(row))
    }

    #[test]
    fn roles_are_placed_by_the_load_that_is_published() {
        let mut larry = SignalHarness::new(true);
        larry.run_for(Duration::from_secs(2));
        assert_eq!(published_load(&larry), 0);
        for (length, bucket) in [(5.0, 18), (0.0, 0), (5.0, 18)] {
            larry.queue.set(length).unwrap();
            larry.run_for(Duration::from_secs(2));
            assert_eq!(published_load(&larry), bucket, "ln(1 + 5 / 0.1) / ln(1.25) = 17.6");
            assert_eq!(larry.engine.placement.assignment_input().candidates[0].load, bucket);
        }
    }

    #[test]
    fn a_changing_load_does_not_disturb_the_agreement() {
        let mut larry = SignalHarness::new(true);
        larry.run_for(Duration::from_secs(2));
        let fingerprint = larry.engine.placement.assignment_input().fingerprint;
        let declared = |larry: &SignalHarness| {
            let rows = |name: &str| larry.engine.cx.store.owner_rows(&TableName::new(name).unwrap());
            (rows("@members"), rows("@agree"))
        };
        let before = declared(&larry);
        for step in 0..60_u32 {
            larry.queue.set(f64::from(step % 5) * 100.0).unwrap();
            larry.run_for(Duration::from_secs(1));
            assert!(larry.engine.placement.is_converged());
        }
        assert_eq!((larry.engine.placement.assignment_input().fingerprint, declared(&larry)), (fingerprint, before));
    }

    #[test]
    fn nothing_is_published_before_the_node_is_ready() {
        let mut larry = SignalHarness::new(false);
        larry.queue.set(5.0).unwrap();
        for ms in (0..100).map(|tick| tick * 1_000) {
            larry.engine.cx.now = Now { instant: NOW.instant + Duration::from_millis(ms), ..NOW };
            larry.engine.local.publish_load_signals(
                &mut larry.engine.cx,
                &larry.engine.members,
                &mut larry.engine.system,
                larry.engine.placement.agreement(),
            );
        }
        assert!(larry.published_row().is_none());
        assert_eq!(larry.engine.cx.stats.own_writes_refused, 0);
        larry.engine.become_member(false);
        larry.run_for(Duration::from_secs(2));
        assert!(larry.published_row().is_some());
    }
}
