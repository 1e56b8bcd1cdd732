//! A configured list of hosts.

use std::net::SocketAddr;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use super::lookup_loop::{LOOKUP_INTERVAL_WHILE_ALONE, MAX_ADDRESSES_TRIED_PER_LOOKUP};
use super::target::classify_resolve_error;
use super::{Lookup, LookupAnswerState, LookupError, LookupResult, StrategyContext, Target};

/// How long resolved addresses wait for the slower names of the same lookup before they are reported.
const PARTIAL_DNS_RESULT_DELAY: Duration = Duration::from_millis(5);

/// A discovery strategy that repeatedly contacts a fixed list of seed nodes.
///
/// The list is tried every second while this node is alone or a listed member is missing, and otherwise every 8 s. The
/// list need not be complete: one live node is enough to find all others.
///
/// The system resolver resolves host names on every attempt, and all resulting addresses are used. So the name of a
/// Docker Compose service, or of a Kubernetes headless Service, is enough.
///
/// A virtual IP, such as a Kubernetes Service's cluster IP, works if the nodes can also reach each other at their
/// advertised addresses. But a load balancer that routes a node's datagrams back to the same node hides the other
/// nodes, so prefer a name that resolves to all nodes.
///
/// # Examples
///
/// ```
/// use unisono::Cluster;
/// use unisono::discovery::StaticList;
///
/// let seeds = StaticList::new(["10.0.0.1:4871".parse()?, "app.example:4871".parse()?]);
/// let builder = Cluster::builder().discovery(seeds);
/// # Ok::<(), unisono::discovery::TargetError>(())
/// ```
#[derive(Clone, Debug)]
#[doc(alias = "seeds")]
pub struct StaticList {
    targets: Vec<Target>,
}

impl StaticList {
    /// Creates a strategy from a list of seed nodes. The list may include this node.
    pub fn new(targets: impl IntoIterator<Item = Target>) -> Self {
        Self { targets: targets.into_iter().collect() }
    }
}

impl Lookup for StaticList {
    fn kind(&self) -> &str {
        "static"
    }

    fn interval(&self) -> Duration {
        Duration::from_secs(8)
    }

    fn needs_port(&self) -> bool {
        self.targets.iter().any(|target| !target.has_port())
    }

    fn look_up<'a>(&'a self, context: &'a StrategyContext) -> LookupResult<'a> {
        Box::pin(resolve_all_targets(&self.targets, context))
    }
}

/// The addresses of all targets. A target that cannot be resolved is an error only if no address was found.
pub(super) async fn resolve_all_targets(
    targets: &[Target],
    context: &StrategyContext,
) -> Result<Vec<SocketAddr>, LookupError> {
    let port = context.port();
    let names = targets.iter().cloned().map(|target| async move { target.resolve(port).await });
    collect_resolved_addresses(names.collect(), classify_resolve_error, context).await
}

/// Resolves several names at once. While some of them are slow, the addresses of the others are reported every second.
/// The second argument classifies the error for one name. Of several errors, the one furthest from an answer counts.
pub(super) async fn collect_resolved_addresses(
    mut lookups: JoinSet<Result<Vec<SocketAddr>, LookupError>>,
    answer_of: fn(&LookupError) -> LookupAnswerState,
    context: &StrategyContext,
) -> Result<Vec<SocketAddr>, LookupError> {
    let (mut found, mut errors) = (Vec::new(), Vec::new());
    let mut report_at = Instant::now();
    loop {
        tokio::select! {
            biased;
            answer = lookups.join_next() => match answer.transpose()? {
                Some(Ok(addresses)) => {
                    found.extend(addresses);
                    report_at = Instant::now() + PARTIAL_DNS_RESULT_DELAY;
                }
                Some(Err(why)) => {
                    context.record_host_name_result(answer_of(&why));
                    errors.push(why);
                }
                None => {
                    let error = errors.into_iter().min_by_key(answer_of);
                    return error.filter(|_| found.is_empty()).map_or(Ok(found), Err);
                }
            },
            () = sleep_until(report_at), if !found.is_empty() => {
                for address in found.iter().rev().take(MAX_ADDRESSES_TRIED_PER_LOOKUP) {
                    context.found(*address).await;
                }
                report_at = Instant::now() + LOOKUP_INTERVAL_WHILE_ALONE;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::{mpsc, watch};

    use super::*;
    use crate::discovery::Strategy;

    #[tokio::test(start_paused = true)]
    async fn the_list_is_tried_each_second_only_while_alone() {
        let addresses: Vec<SocketAddr> = (2..5).map(|port| SocketAddr::from(([127, 0, 0, 1], port))).collect();
        let (sender, mut found) = mpsc::channel(16);
        let (alone, is_alone) = watch::channel(true);
        let context = StrategyContext::new(SocketAddr::from(([127, 0, 0, 1], 1)), sender, is_alone);
        let mut list = StaticList::new(addresses.iter().copied().map(Target::from));
        let run = tokio::spawn(async move { list.run(context).await });
        let started = Instant::now();
        for second in 0..3 {
            for address in &addresses {
                assert_eq!(found.recv().await.unwrap(), *address);
            }
            assert_eq!(started.elapsed().as_secs(), second);
        }
        alone.send_replace(false);
        assert_eq!(found.recv().await.unwrap(), addresses[0]);
        assert_eq!(started.elapsed().as_secs(), 10);
        run.abort();
    }

    #[tokio::test(start_paused = true)]
    async fn a_departed_seed_is_tried_each_second() {
        let [own, seed, other] = [1, 2, 3].map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
        let (sender, mut found) = mpsc::channel(16);
        let context = StrategyContext::new(own, sender, watch::channel(false).1);
        let (notes, started) = (context.status.clone(), Instant::now());
        notes.set_member_addresses([own, seed, other].into());
        let run = tokio::spawn(async move { StaticList::new([seed.into()]).run(context).await });
        let mut next = async || (found.recv().await.unwrap() == seed).then(|| started.elapsed().as_secs());
        assert_eq!([next().await, next().await], [Some(0), Some(8)]);
        notes.set_member_addresses([own, other].into());
        assert_eq!([next().await, next().await], [Some(9), Some(10)]);
        notes.set_member_addresses([own, seed, other].into());
        assert_eq!([next().await, next().await], [Some(11), Some(19)]);
        run.abort();
    }

    #[tokio::test(start_paused = true)]
    async fn an_address_does_not_wait_for_a_name_whose_server_is_silent() {
        let live = SocketAddr::from(([127, 0, 0, 1], 2));
        let (sender, mut found) = mpsc::channel(16);
        let context = StrategyContext::new(SocketAddr::from(([127, 0, 0, 1], 1)), sender, watch::channel(true).1);
        let resolve =
            move |is_silent| async move { if is_silent { std::future::pending().await } else { Ok(vec![live]) } };
        let run = tokio::spawn(async move {
            collect_resolved_addresses(
                [true, false].into_iter().map(resolve).collect(),
                classify_resolve_error,
                &context,
            )
            .await
        });
        let started = Instant::now();
        for after in [PARTIAL_DNS_RESULT_DELAY, PARTIAL_DNS_RESULT_DELAY + LOOKUP_INTERVAL_WHILE_ALONE] {
            assert_eq!((found.recv().await, started.elapsed()), (Some(live), after));
        }
        run.abort();
    }

    #[tokio::test(start_paused = true)]
    async fn a_failure_is_reported_before_a_name_that_does_not_exist() {
        let context = StrategyContext::new(([127, 0, 0, 1], 1).into(), mpsc::channel(1).0, watch::channel(true).1);
        let classify = |why: &LookupError| match why.to_string().as_str() {
            "NXDOMAIN" => LookupAnswerState::Empty,
            other => LookupAnswerState::Failing(other.to_owned()),
        };
        let lookups = [(1, "NXDOMAIN"), (2, "SERVFAIL"), (3, "NXDOMAIN")].map(|(seconds, why)| async move {
            tokio::time::sleep(Duration::from_secs(seconds)).await;
            Err(why.into())
        });
        let why = collect_resolved_addresses(lookups.into_iter().collect(), classify, &context).await.unwrap_err();
        assert_eq!(why.to_string(), "SERVFAIL");
    }

    #[tokio::test]
    async fn an_unresolved_name_does_not_block_the_others() {
        let (sender, _found) = mpsc::channel(16);
        let (_alone, is_alone) = watch::channel(true);
        let context = StrategyContext::new(SocketAddr::from(([127, 0, 0, 1], 1)), sender, is_alone);
        let list = |texts: &[&str]| StaticList::new(texts.iter().map(|text| text.parse().unwrap()));
        let found = list(&["nowhere.invalid:1", "127.0.0.1:7"]).look_up(&context).await.unwrap();
        assert_eq!(found, [SocketAddr::from(([127, 0, 0, 1], 7))]);
        let why = list(&["nowhere.invalid:1"]).look_up(&context).await.unwrap_err().to_string();
        assert!(why.contains("nowhere.invalid"), "{why}");
    }
}
