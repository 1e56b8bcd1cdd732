//! What a caller still waits for, as sentences for people.
//!
//! [`Blocker`] prints a whole clause. The other types print its end, such as "does not know the same writes yet" after
//! "member gary".

use std::fmt;
use std::net::SocketAddr;

use super::blocker::{Blocker, MemberLag, NotReady, RoleLag};
use super::event_text::describe_key_refusal;
use crate::id::NodeId;
use crate::util::text::fmt_escaped;
use crate::wire::MAX_MEMBERS;

impl fmt::Display for Blocker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt_escaped(f, |f| match self {
            Self::Condition => f.write_str("the condition did not come true"),
            Self::NotReady { why } => write!(f, "this node is not ready: {why}"),
            Self::NameTaken { node, address } => {
                f.write_str("this node takes no part: ")?;
                fmt_name_taken(f, node, *address)
            }
            Self::Member { node, lag } => write!(f, "member {node} {lag}"),
            Self::Disk => f.write_str("the disk has not confirmed the writes"),
            Self::Settling => f.write_str("all members agree, but have not agreed for the settle time yet"),
            Self::Role { role, lag } => write!(f, "role {role:?} {lag}"),
            Self::Unconfirmed { nodes } => {
                let names: Vec<&str> = nodes.iter().map(NodeId::as_str).collect();
                write!(f, "the writes are not confirmed yet by {}", names.join(", "))
            }
            Self::TooFewHolders { holders, wanted, alive } => {
                write!(f, "{holders} of {wanted} members have confirmed the writes; alive besides this node: {alive}")
            }
            Self::NoAnswer { node } => write!(f, "{node} itself does not answer"),
            Self::TooManyCalls { node } => write!(f, "too many such calls wait on {node} already"),
        })
    }
}

impl fmt::Display for NotReady {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt_escaped(f, |f| match self {
            Self::NotAdmitted { known: 0 } => f.write_str("it was admitted by no member yet, and knows no other node"),
            Self::NotAdmitted { known } => {
                let nodes = if *known == 1 { "node" } else { "nodes" };
                f.write_str("it was admitted by no member yet; ")?;
                write!(f, "let UDP and TCP through to the {known} other {nodes} that it knows")
            }
            Self::NameTaken { node, address } => fmt_name_taken(f, node, *address),
            Self::NoCommonProtocol { address, theirs, ours } => {
                write!(f, "the member at {address} speaks protocol {theirs}, this node {ours}; update the older one")
            }
            Self::NoCommonKey { address, keys } => {
                let (problem, remedy) = describe_key_refusal(*address, keys);
                write!(f, "{problem}; {remedy}")
            }
            Self::Lookup { strategy, error: Some(why) } => write!(f, "the strategy {strategy} fails: {why}"),
            Self::Lookup { strategy, .. } => write!(f, "the strategy {strategy} has not answered yet"),
            Self::AwaitsMembers { empty_strategy: Some(strategy) } => {
                write!(f, "the strategy {strategy} names no node, so it waits for the members of a cluster to find it")
            }
            Self::AwaitsMembers { .. } => {
                f.write_str("it has found no other node, and waits for the members of a cluster to find it")
            }
            Self::JoinOnly => f.write_str(
                "it has joined no cluster, and founding.join_only is set, or founding.non_voting; start a node that \
                 may found one",
            ),
            Self::TooFewNodes { known, needed } => {
                write!(f, "it knows {known} of the {needed} nodes that founding.min_nodes asks for; start the others")
            }
            Self::MergesDisks { members } => {
                write!(f, "it merges the rows of the nodes that founding.min_nodes asks for; {members} have joined")
            }
            Self::Full => write!(f, "the cluster has {MAX_MEMBERS} members, and takes no more; let others leave"),
        })
    }
}

fn fmt_name_taken(f: &mut fmt::Formatter<'_>, node: &NodeId, address: SocketAddr) -> fmt::Result {
    write!(f, "a live node at {address} is called {node} too, and keeps that name; give this node another one")
}

impl fmt::Display for MemberLag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const SILENT: &str = "has not reported the state of its tables yet";
        match self {
            Self::NoFingerprint => f.write_str("has not reported yet which members and roles it sees"),
            Self::OtherFingerprint { fingerprint } => {
                write!(f, "sees other members or roles than most: its fingerprint is {fingerprint}")
            }
            Self::Silent => f.write_str(SILENT),
            Self::LinkBroken { from, to, over } => {
                write!(f, "{SILENT}: the link between {from} and {to} is broken, though both live; ")?;
                match over {
                    Some(relay) => write!(f, "{relay} reaches both"),
                    None => f.write_str("no member says that it reaches both"),
                }
            }
            Self::OtherRoster { theirs, ours } => write!(f, "has another roster: {theirs:016x}, here {ours:016x}"),
            Self::OtherWrites => f.write_str("does not know the same writes yet"),
            Self::Table { table, digest } => write!(f, "has another state of table {table:?}: digest {digest:016x}"),
            Self::OtherTables { digest } => write!(f, "has other tables: digest {digest:016x}"),
        }
    }
}

impl fmt::Display for RoleLag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unsteady { node, state } => write!(f, "is {} at {node}", state.display_name()),
            Self::Hosts { running, assigned, elsewhere } => {
                write!(f, "runs on {running} of {assigned} hosts")?;
                if *elsewhere > 0 { write!(f, ", and on {elsewhere} more that should not run it") } else { Ok(()) }
            }
            Self::TokenRise { node } => write!(f, "is given a higher fencing token at {node}"),
            Self::ObsoleteToken { token } => write!(f, "still has the old fencing token {token}, which is about to go"),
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
                "this node is not ready: it was admitted by no member yet, and knows no other node",
            ),
            (
                not_ready(NotReady::NotAdmitted { known: 1 }),
                "this node is not ready: it was admitted by no member yet; let UDP and TCP through to the 1 other node \
                 that it knows",
            ),
            (
                not_ready(NotReady::Full),
                "this node is not ready: the cluster has 4096 members, and takes no more; let others leave",
            ),
            (
                Blocker::NameTaken { node: node("larry"), address },
                "this node takes no part: a live node at 10.0.0.5:4871 is called larry too, and keeps that name; \
                 give this node another one",
            ),
            (
                member(MemberLag::Table { table: "cars".to_owned(), digest: 255 }),
                "member gary has another state of table \"cars\": digest 00000000000000ff",
            ),
            (
                broken(Some(node("harry"))),
                "member gary has not reported the state of its tables yet: the link between larry and gary is broken, \
                 though both live; harry reaches both",
            ),
            (
                role(RoleLag::Unsteady { node: node("gary"), state: ClaimState::Starting }),
                "role \"gate\" is starting at gary",
            ),
            (role(RoleLag::Hosts { running: 1, assigned: 2, elsewhere: 0 }), "role \"gate\" runs on 1 of 2 hosts"),
            (
                role(RoleLag::Hosts { running: 0, assigned: 1, elsewhere: 1 }),
                "role \"gate\" runs on 0 of 1 hosts, and on 1 more that should not run it",
            ),
            (
                Blocker::Unconfirmed { nodes: vec![node("gary"), node("harry")] },
                "the writes are not confirmed yet by gary, harry",
            ),
            (
                Blocker::TooFewHolders { holders: 1, wanted: 2, alive: 1 },
                "1 of 2 members have confirmed the writes; alive besides this node: 1",
            ),
        ];
        for (blocker, sentence) in sentences {
            assert_eq!(blocker.to_string(), sentence);
        }
    }
}
