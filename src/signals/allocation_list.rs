//! Which node should get work: the members in the order of their load, and a random choice that does not send all work
//! to the same node.

use std::cmp::Ordering;
use std::fmt;
use std::net::SocketAddr;
use std::ops::Deref;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::publish;
use super::score::{Part, total_load_score};
use crate::id::{NodeId, ReplicaId};
use crate::util::text::Escaped;

/// A member's load score and its components, based on the measurements that the member has published, such as CPU use.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct NodeLoad {
    /// The node's name.
    pub node: NodeId,
    /// The node's replica id.
    pub replica: ReplicaId,
    /// The address on which the node listens.
    pub address: SocketAddr,
    /// The node's load score: the sum of the scores of its `parts`. A lower score means less busy. The score is 0 for a
    /// node that has published nothing yet and hosts no role.
    pub score: f64,
    /// The components of the score: the application's own load metrics, `cpu` and `memory`, sorted by name, followed by
    /// `roles` if the node hosts any.
    pub parts: Arc<[Part]>,
    /// Whether the node should get no new work: its [application hangs](crate::Member::stalled), or the node is
    /// [leaving](crate::Member::leaving) or [cordoned](crate::Member::is_cordoned). An unavailable node is ranked last,
    /// regardless of its score.
    #[serde(default)]
    pub unavailable: bool,
    /// Whether only a cordon makes it unavailable. It then comes before stalled and leaving members.
    #[serde(skip)]
    pub(crate) is_only_cordoned: bool,
}

impl NodeLoad {
    /// Computes a member's load score from its number of roles and the measurements that it publishes, such as CPU use.
    ///
    /// `row` holds the serialized measurements, or is `None` if the member has published none. If `row` fails to
    /// deserialize, the member counts as fully loaded, because it may be very busy.
    pub fn new(node: NodeId, replica: ReplicaId, address: SocketAddr, row: Option<&[u8]>, roles: u32) -> Self {
        let told = row.map_or(Some(Vec::new()), publish::decode_load_row);
        let unclear = told.is_none();
        let mut parts = told.unwrap_or_default();
        if roles > 0 {
            parts.push(Part::roles(roles));
        }
        let score = if unclear { f64::MAX } else { total_load_score(&parts) };
        Self { node, replica, address, score, parts: parts.into(), unavailable: false, is_only_cordoned: false }
    }

    /// Members of a higher tier get work only if there is none of a lower one.
    fn tier(&self) -> (bool, bool) {
        (self.unavailable, !self.is_only_cordoned)
    }

    /// The lesser one gets work first.
    fn compare_busy(&self, other: &Self) -> Ordering {
        self.tier().cmp(&other.tier()).then(self.score.total_cmp(&other.score))
    }

    /// Returns the score component for the named load metric, such as `cpu`, or `None` if the node's load has no such
    /// component.
    pub fn part(&self, name: &str) -> Option<&Part> {
        self.parts.iter().find(|part| &*part.name == name)
    }
}

impl fmt::Display for NodeLoad {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", Escaped(&self.node), format_load_score(self.score))?;
        if !self.parts.is_empty() || self.unavailable {
            write!(f, " ({})", Escaped(format_load_components(self)))?;
        }
        Ok(())
    }
}

/// The cluster's members ranked by load, least busy first, for choosing where to send work. Equally busy members are
/// sorted by name.
///
/// Nodes with the same load information compute the same list. `Display` prints a table.
///
/// # Examples
///
/// ```
/// # unisono::internal::example::with_node(async |cluster| {
/// let by_load = cluster.allocation_list();
/// assert_eq!(by_load[0].node, *cluster.node()); // the only member is the least busy
/// # Ok(()) }).unwrap();
/// ```
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[doc(alias = "load_ranking")]
pub struct AllocationList(Arc<[NodeLoad]>);

impl AllocationList {
    /// Creates a list by sorting the members by load, least busy first.
    pub fn new(members: impl IntoIterator<Item = NodeLoad>) -> Self {
        let mut members: Vec<NodeLoad> = members.into_iter().collect();
        members.sort_by(|one, other| {
            one.compare_busy(other).then_with(|| (&one.node, one.replica).cmp(&(&other.node, other.replica)))
        });
        Self(members.into())
    }

    /// The available members; without any, the cordoned ones; without any, all.
    pub(crate) fn lowest_tier(&self) -> &[NodeLoad] {
        &self[..self.partition_point(|load| load.tier() == self[0].tier())]
    }

    /// Picks a member for new work: the random number `draw` selects two different members, and the less busy one is
    /// returned. Returns `None` if the list is empty.
    ///
    /// The known loads are up to a second old. If every caller chose the least busy member until the next update, that
    /// member would become the busiest. With two random choices (Mitzenmacher, "The Power of Two Choices in Randomized
    /// Load Balancing", 2001), the least busy of n members gets 2/n of the work, and the shares fall linearly to
    /// nothing for the busiest, however old the loads are (Mitzenmacher, "How Useful Is Old Information?", 2000).
    ///
    /// A weighted choice would need scores on a common scale, but only the application knows what a score of 3 means
    /// next to one of 0. Two choices only compare which member is busier.
    #[doc(alias = "power_of_two_choices")]
    pub fn spread(&self, draw: u64) -> Option<&NodeLoad> {
        // One member of a higher tier takes the last place, which gets nothing. Further ones are not drawn.
        let count = self.len().min(self.lowest_tier().len() + 1) as u64;
        if count < 2 {
            return self.first();
        }
        // Each half of `draw` is a fraction of 2^32. The second index is drawn from all members but one. If it is not
        // before the first index, it stands for the member behind it. That member is at least as busy as the first, so
        // the first is returned either way.
        let (first, second) = (((draw >> 32) * count) >> 32, ((draw & 0xffff_ffff) * (count - 1)) >> 32);
        let [first, second] =
            [first, second].map(|index| usize::try_from(index).ok().and_then(|index| self.get(index)));
        let (first, second) = (first?, second?);
        Some(if second.compare_busy(first).is_lt() { second } else { first })
    }
}

impl Deref for AllocationList {
    type Target = [NodeLoad];

    fn deref(&self) -> &[NodeLoad] {
        &self.0
    }
}

impl<'a> IntoIterator for &'a AllocationList {
    type Item = &'a NodeLoad;
    type IntoIter = std::slice::Iter<'a, NodeLoad>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl fmt::Display for AllocationList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let width =
            self.iter().map(|load| load.node.as_str().chars().count()).max().unwrap_or_default().max("node".len());
        writeln!(f, "{:<width$}  replica           {:>9}  parts", "node", "score")?;
        for load in self {
            let line = format!(
                "{:<width$}  {}  {:>9}  {}",
                load.node.as_str(),
                load.replica,
                format_load_score(load.score),
                format_load_components(load)
            );
            writeln!(f, "{}", Escaped(line.trim_end()))?;
        }
        Ok(())
    }
}

/// Formats a score so that it fits a column, however large it is.
fn format_load_score(score: f64) -> String {
    match score {
        f64::MAX => "unclear".to_owned(),
        _ if score < 1e6 => format!("{score:.2}"),
        _ => format!("{score:.2e}"),
    }
}

fn format_load_components(load: &NodeLoad) -> String {
    let mut components: Vec<_> = load.parts.iter().map(Part::to_string).collect();
    if load.unavailable {
        components.push(if load.is_only_cordoned { "cordoned" } else { "stalled or leaving" }.to_owned());
    }
    components.join(", ")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::score::tests::{any_parts, part};
    use super::*;
    use crate::signals::{SignalKind, encode_load_row};

    fn load(node: &str, replica: u64, row: Option<&[Part]>, roles: u32) -> NodeLoad {
        let row = row.map(|parts| encode_load_row(0, parts));
        let address = ([127, 0, 0, 1], 4_871).into();
        NodeLoad::new(NodeId::new(node).unwrap(), ReplicaId(replica), address, row.as_deref(), roles)
    }

    fn queue(value: f64) -> [Part; 1] {
        [part("queue", SignalKind::Amount, 0.5, value)]
    }

    fn names(list: &AllocationList) -> Vec<&str> {
        list.iter().map(|load| load.node.as_str()).collect()
    }

    #[test]
    fn the_least_busy_node_is_first_and_an_unclear_one_last() {
        let address = ([127, 0, 0, 1], 4_871).into();
        let unclear = NodeLoad::new(NodeId::new("abel").unwrap(), ReplicaId(1), address, Some(b"\xff"), 1);
        let busy = load("busy", 2, Some(&queue(f64::MAX)), 0);
        let hosts = load("hosts", 3, None, 2);
        let list =
            AllocationList::new([unclear, busy, hosts, load("new", 4, None, 0), load("idle", 5, Some(&queue(0.0)), 0)]);
        assert_eq!(names(&list), ["idle", "new", "hosts", "busy", "abel"]);
        assert_eq!((list[0].score, list[1].score), (0.0, 0.0));
        assert!((list[2].score - 0.2).abs() < 1e-9);
        assert_eq!(list[2].part("roles").map(|part| part.value), Some(2.0));
    }

    #[test]
    fn a_list_prints_as_a_table() {
        let parts = [
            part("battery", SignalKind::PreProcessed, 1.0, 2.0),
            part("queue", SignalKind::Amount, 0.5, 3.0),
            part("ram", SignalKind::Percent, 1.0, 61.0),
            part("requests", SignalKind::Count, 0.5, 16.0),
        ];
        let address = ([127, 0, 0, 1], 4_871).into();
        let unclear = NodeLoad::new(NodeId::new("moe").unwrap(), ReplicaId(3), address, Some(b"\xff"), 0);
        let list = AllocationList::new([load("larry", 1, Some(&parts), 2), load("new", 2, None, 0), unclear]);
        let expected = "\
node   replica               score  parts
new    0000000000000002       0.00
larry  0000000000000001      32.82  battery 2.00, queue 3.00 × 0.5 = 1.50, ram 61.0 % = 21.12, requests 16 × 0.5 = 8.00, \
                        roles 2 × 0.1 = 0.20
moe    0000000000000003    unclear
";
        assert_eq!(list.to_string(), expected);
        assert_eq!(list[0].to_string(), "new 0.00");
        assert!(list[1].to_string().starts_with("larry 32.82 (battery 2.00, "), "{}", list[1]);
        let text = serde_json::to_string(&list).unwrap();
        assert_eq!(serde_json::from_str::<AllocationList>(&text).unwrap(), list);
    }

    #[test]
    fn either_of_two_equally_busy_nodes_can_be_chosen() {
        let list = AllocationList::new([load("a", 1, None, 0), load("b", 2, None, 0)]);
        let taken: Vec<&str> = [0, u64::MAX].map(|draw| list.spread(draw).unwrap().node.as_str()).into();
        assert_eq!(taken, ["a", "b"]);
    }

    #[test]
    fn work_is_spread_over_all_but_the_busiest() {
        let members =
            (0..8_u32).map(|busy| load(&format!("node-{busy}"), u64::from(busy), Some(&queue(busy.into())), 0));
        let list = AllocationList::new(members);
        // Every pair of indexes is drawn once.
        let fraction = |part: u64, whole: u64| (part << 32).div_ceil(whole);
        let pairs = (0..8).flat_map(|first| (0..7).map(move |second| (first, second)));
        let draws = pairs.map(|(first, second)| (fraction(first, 8) << 32) + fraction(second, 7));
        let mut taken = [0; 8];
        for draw in draws {
            let index = list.iter().position(|load| Some(load) == list.spread(draw)).unwrap();
            taken[index] += 1;
        }
        assert_eq!(taken, [14, 12, 10, 8, 6, 4, 2, 0]);
    }

    #[test]
    fn unavailable_members_get_work_only_if_all_are() {
        let unavailable = |node, replica| NodeLoad { unavailable: true, ..load(node, replica, None, 0) };
        let idle = [unavailable("a", 1), unavailable("b", 2)];
        let list = AllocationList::new(idle.iter().cloned().chain([load("c", 3, None, 1), load("d", 4, None, 2)]));
        assert_eq!(names(&list), ["c", "d", "a", "b"]);
        assert_eq!(list[2].to_string(), "a 0.00 (stalled or leaving)");
        let mut taken = Vec::new();
        for first in 0..3_u64 {
            for second in 0..2_u64 {
                let draw = ((first << 32).div_ceil(3) << 32) + (second << 31);
                taken.push(list.spread(draw).unwrap().node.as_str());
            }
        }
        taken.sort_unstable();
        assert_eq!(taken, ["c", "c", "c", "c", "d", "d"]);
        assert_eq!(AllocationList::new(idle).spread(u64::MAX).unwrap().node.as_str(), "b");
    }

    #[test]
    fn a_single_member_gets_all_work() {
        let alone = AllocationList::new([load("a", 1, None, 0)]);
        assert!([0, u64::MAX].iter().all(|draw| alone.spread(*draw) == alone.first()));
        assert_eq!(AllocationList::new([]).spread(7), None);
    }

    proptest! {
        #[test]
        fn the_order_depends_only_on_the_members(
            rows in prop::collection::vec((prop::option::of(any_parts(3)), 0..4_u32), 0..12),
            draw in any::<u64>(),
        ) {
            let loads = |order: &mut dyn Iterator<Item = usize>| -> Vec<NodeLoad> {
                // Each name occurs twice, as after the restart of a node.
                order.map(|n| load(&format!("node-{}", n / 2), n as u64, rows[n].0.as_deref(), rows[n].1)).collect()
            };
            let forth = AllocationList::new(loads(&mut (0..rows.len())));
            let back = AllocationList::new(loads(&mut (0..rows.len()).rev()));
            prop_assert_eq!(&forth, &back);
            prop_assert_eq!(forth.len(), rows.len());
            prop_assert!(forth.is_sorted_by(|one, other| one.score <= other.score));
            if let (Some(taken), Some(last)) = (forth.spread(draw), forth.last()) {
                prop_assert!(forth.len() == 1 || taken != last || forth[forth.len() - 2].score == last.score);
            }
        }
    }
}
