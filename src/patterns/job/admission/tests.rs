//! Which waiting calls are sent when other callers give up.

use std::sync::Arc;

use tokio::task::JoinSet;
use tokio::time::sleep;

use super::*;

const QUEUE: &str = "mails";
const SECOND: Duration = Duration::from_secs(1);

/// Three timeouts follow a slow answer, which leaves a limit of two calls.
fn overloaded() -> Arc<EnqueueLimits> {
    let limits = EnqueueLimits::default();
    for latency in [SECOND / 100, 4 * SECOND] {
        limits.issue_ticket(QUEUE).stage = TicketStage::Answered(LatencySample { latency, in_flight: 3 });
    }
    for _ in 0..3 {
        limits.issue_ticket(QUEUE).stage = TicketStage::TimedOut(5 * SECOND);
    }
    Arc::new(limits)
}

/// A call that gets no answer. Returns how long it waited, if it was sent.
async fn unanswered_call(limits: Arc<EnqueueLimits>, outer_timeout: Duration) -> Option<Duration> {
    let began = Instant::now();
    let mut waited = None;
    let call = async {
        let _ticket = limits.admit(QUEUE, || ()).await.unwrap();
        waited = Some(began.elapsed());
        std::future::pending::<()>().await;
    };
    timeout(outer_timeout, call).await.unwrap_err();
    waited
}

#[tokio::test(start_paused = true)]
async fn waiting_calls_are_not_sent_when_their_whole_batch_times_out() {
    for interval in [0, 1, 5].map(Duration::from_millis) {
        let limits = overloaded();
        let mut batch = JoinSet::new();
        for _ in 0..20 {
            batch.spawn(unanswered_call(Arc::clone(&limits), 3 * SECOND));
            if !interval.is_zero() {
                sleep(interval).await;
            }
        }
        let sent = batch.join_all().await.into_iter().flatten().count();
        assert_eq!(sent, 2, "at an interval of {interval:?}");
        assert_eq!(limits.0.lock().unwrap()[QUEUE].in_flight, 0);
    }
}

#[tokio::test(start_paused = true)]
async fn a_patient_successor_is_sent_soon_and_within_the_longest_wait() {
    for (cancelled_after, expected_wait) in [(1_600, 1_700), (4_900, 5_000)] {
        let limits = overloaded();
        let impatient = || unanswered_call(Arc::clone(&limits), Duration::from_millis(cancelled_after));
        let patient = unanswered_call(Arc::clone(&limits), 10 * SECOND);
        let (_, _, waited) = tokio::join!(impatient(), impatient(), patient);
        assert_eq!(waited, Some(Duration::from_millis(expected_wait)));
    }
}
