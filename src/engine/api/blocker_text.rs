//! What a caller still waits for, as sentences for people.
//!
//! [`Blocker`] prints a whole clause. The other types print its end, such as "has a different set of tables" after
//! "member gary".

use std::fmt;
use std::net::SocketAddr;

use super::blocker::{Blocker, MemberLag, NotReady, RoleLag};
use super::event_text::{RESTART_REMEDY, describe_key_refusal, describe_restart_wait};
use crate::id::NodeId;
use crate::util::text::fmt_escaped;
use crate::wire::MAX_MEMBERS;

impl fmt::Display for Blocker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt_escaped(f, |f| match self {
            Self::Condition => f.write_str("the awaited condition did not become true"),
            Self::NotReady { why } => write!(f, "this node is not ready: {why}"),
            Self::NameTaken { node, address } => {
                f.write_str("this node no longer participates in the cluster: ")?;
                fmt_name_taken(f, node, *address)
            }
            Self::Member { node, lag } => write!(f, "member {node} {lag}"),
            Self::Disk => f.write_str("the writes have not been committed to disk yet"),
            Self::Settling => {
                f.write_str("all members agree, but the agreement has not been stable for `timing.settle` yet")
            }
            Self::Role { role, lag } => write!(f, "role {role:?} {lag}"),
            Self::Unconfirmed { nodes } => {
                let names: Vec<&str> = nodes.iter().map(NodeId::as_str).collect();
                write!(f, "the writes have not been acknowledged yet by {}", names.join(", "))
            }
            Self::TooFewHolders { holders, wanted, alive } => {
                write!(
                    f,
                    "{holders} of {wanted} required members have acknowledged the writes (other live members: {alive})"
                )
            }
            Self::NoAnswer { node } => write!(f, "the local node {node} is not responding"),
            Self::TooManyCalls { node } => write!(f, "too many requests of this kind are already pending on {node}"),
        })
    }
}

impl fmt::Display for NotReady {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt_escaped(f, |f| match self {
            Self::NotAdmitted { known: 0 } => {
                f.write_str("no member has admitted it yet, and it has discovered no other node")
            }
            Self::NotAdmitted { known } => {
                let nodes = if *known == 1 { "node" } else { "nodes" };
                f.write_str("no member has admitted it yet; ")?;
                write!(f, "allow UDP and TCP traffic to the {known} other {nodes} that it has discovered")
            }
            Self::NameTaken { node, address } => fmt_name_taken(f, node, *address),
            Self::NoCommonProtocol { address, theirs, ours } => {
                write!(
                    f,
                    "the member at {address} speaks protocol {theirs}, but this node speaks {ours}; upgrade the older \
                     node"
                )
            }
            Self::NoCommonKey { address, keys } => {
                let (problem, remedy) = describe_key_refusal(*address, keys);
                write!(f, "{problem}; {remedy}, or remove that address from `peers` and discovery")
            }
            Self::Lookup { strategy, error: Some(why) } => write!(f, "discovery strategy {strategy} is failing: {why}"),
            Self::Lookup { strategy, .. } => write!(f, "discovery strategy {strategy} has not answered yet"),
            Self::AwaitsMembers { empty_strategy: Some(strategy) } => {
                write!(
                    f,
                    "discovery strategy {strategy} found no nodes, so this node is waiting to be contacted by an \
                     existing cluster"
                )
            }
            Self::AwaitsMembers { .. } => {
                f.write_str("it has found no other node, and is waiting to be contacted by an existing cluster")
            }
            Self::JoinOnly => f.write_str(
                "it has joined no cluster, and founding.join_only or founding.non_voting forbids it to bootstrap one; \
                 start a node that may bootstrap a cluster",
            ),
            Self::DamagedFile { path } => {
                write!(
                    f,
                    "it has only a corrupt data file, and has found no cluster to resync from; start another member, \
                     or, to start empty, remove {path:?} and any other such file, and restart this node"
                )
            }
            Self::AwaitsDisks { nodes } => write!(f, "it {}; {RESTART_REMEDY}", describe_restart_wait(nodes)),
            Self::TooFewNodes { known, needed } => {
                write!(
                    f,
                    "it knows {known} of the {needed} nodes that founding.min_nodes requires to bootstrap a cluster; \
                     start the others"
                )
            }
            Self::MergesDisks { members } => {
                write!(
                    f,
                    "it is waiting for the stored data of at least founding.min_nodes nodes to be merged; {members} \
                     have joined"
                )
            }
            Self::Full => {
                write!(f, "the cluster has reached its limit of {MAX_MEMBERS} members; remove some members first")
            }
        })
    }
}

fn fmt_name_taken(f: &mut fmt::Formatter<'_>, node: &NodeId, address: SocketAddr) -> fmt::Result {
    write!(f, "a live node at {address} already uses the name {node}; give this node a different name")
}

impl fmt::Display for MemberLag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const SILENT: &str = "has not reported the state of its tables yet";
        match self {
            Self::NoFingerprint => f.write_str("has not reported yet which members and roles it sees"),
            Self::OtherFingerprint { fingerprint } => {
                write!(f, "sees different members or roles than most members do: its fingerprint is {fingerprint}")
            }
            Self::Silent => f.write_str(SILENT),
            Self::LinkBroken { from, to, over } => {
                write!(f, "{SILENT}: the link between {from} and {to} is broken, although both nodes are alive; ")?;
                match over {
                    Some(relay) => write!(f, "{relay} can reach both"),
                    None => f.write_str("no member reports that it can reach both nodes"),
                }
            }
            Self::OtherRoster { theirs, ours } => {
                write!(f, "has a different roster (member list): checksum {theirs:016x}, but {ours:016x} on this node")
            }
            Self::OtherWrites => {
                f.write_str("has the same rows as this node, but has not seen the same set of writes yet")
            }
            Self::Table { table, digest } => {
                write!(f, "has different contents in table {table:?}: digest {digest:016x}")
            }
            Self::OtherTables { digest } => write!(f, "has a different set of tables: digest {digest:016x}"),
        }
    }
}

impl fmt::Display for RoleLag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unsteady { node, state } => write!(f, "is {} on {node}", state.display_name()),
            Self::Hosts { running, assigned, elsewhere } => {
                write!(f, "is running on {running} of {assigned} assigned nodes")?;
                if *elsewhere > 0 { write!(f, ", and on {elsewhere} more that should not run it") } else { Ok(()) }
            }
            Self::TokenRise { node } => write!(f, "is about to receive a higher fencing token on {node}"),
            Self::ObsoleteToken { token } => {
                write!(f, "still has the obsolete fencing token {token}, which is about to be discarded")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::roles::ClaimState;

    fn node(name: &str) -> NodeId {
        NodeId::new(name).unwrap()
    }

    #[test]
    fn a_blocker_is_printed_as_a_sentence() {
        let address = ([10, 0, 0, 5], 4_871).into();
        let not_ready = |why| Blocker::NotReady { why };
        let member = |lag| Blocker::Member { node: node("gary"), lag };
        let role = |lag| Blocker::Role { role: "gate".to_owned(), lag };
        let broken = |over| member(MemberLag::LinkBroken { from: node("larry"), to: node("gary"), over });
        let sentences = [
            (
                not_ready(NotReady::NotAdmitted { known: 0 }),
                "this node is not ready: no member has admitted it yet, and it has discovered no other node",
            ),
            (
                not_ready(NotReady::NotAdmitted { known: 1 }),
                "this node is not ready: no member has admitted it yet; allow UDP and TCP traffic to the 1 other node \
                 that it has discovered",
            ),
            (
                not_ready(NotReady::Full),
                "this node is not ready: the cluster has reached its limit of 4096 members; remove some members first",
            ),
            (
                Blocker::NameTaken { node: node("larry"), address },
                "this node no longer participates in the cluster: a live node at 10.0.0.5:4871 already uses the name \
                 larry; give this node a different name",
            ),
            (
                member(MemberLag::Table { table: "cars".to_owned(), digest: 255 }),
                "member gary has different contents in table \"cars\": digest 00000000000000ff",
            ),
            (
                broken(Some(node("harry"))),
                "member gary has not reported the state of its tables yet: the link between larry and gary is broken, \
                 although both nodes are alive; harry can reach both",
            ),
            (
                role(RoleLag::Unsteady { node: node("gary"), state: ClaimState::Starting }),
                "role \"gate\" is starting on gary",
            ),
            (
                role(RoleLag::Hosts { running: 1, assigned: 2, elsewhere: 0 }),
                "role \"gate\" is running on 1 of 2 assigned nodes",
            ),
            (
                role(RoleLag::Hosts { running: 0, assigned: 1, elsewhere: 1 }),
                "role \"gate\" is running on 0 of 1 assigned nodes, and on 1 more that should not run it",
            ),
            (
                Blocker::Unconfirmed { nodes: vec![node("gary"), node("harry")] },
                "the writes have not been acknowledged yet by gary, harry",
            ),
            (
                Blocker::TooFewHolders { holders: 1, wanted: 2, alive: 1 },
                "1 of 2 required members have acknowledged the writes (other live members: 1)",
            ),
        ];
        for (blocker, sentence) in sentences {
            assert_eq!(blocker.to_string(), sentence);
        }
    }
}
