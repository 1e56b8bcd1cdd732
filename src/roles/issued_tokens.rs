//! The fencing tokens that were issued for each role, as far as they matter: those of live instances, and the highest
//! token of an ended instance.
//!
//! ```text
//!   start ─▶ row (role, token) ─▶ all members          highest:  every later start gets a higher token
//!   raise ─▶ row (role, token) ─┘                      ended:    the instances that stay get higher tokens
//! ```
//!
//! Each token has its own row in a system table; the key is the role and the token. So concurrent writes never replace
//! each other. The highest token does not depend on the order in which rows arrive and islands merge, and it stays when
//! the node that wrote it is gone. A row below the token of an ended instance is obsolete, and the first member of the
//! view removes it. One row remains for each live instance, and one more.
//!
//! The conclusion that an instance has ended can be wrong: its node was out of view, or there was one instance too many
//! and another one ended. So, before the rows below it are removed, its own row is marked ([`ENDED_INSTANCE_MARKER`]).
//! The marked row replaces the removed ones: all other tokens must be above it, whether or not that instance lives.

use std::collections::{BTreeMap, BTreeSet};

use super::{AffectedRoles, Assignment, ClaimWithHolder, FencingToken, InstanceId, PlacementInput};
use crate::id::ReplicaId;
use crate::time::{Now, Stamp};

/// The highest valid stamp of a token (the year 6429). No clock reaches it. Higher stamps are invalid, because no token
/// could be above the highest of them.
pub(super) const MAX_FENCING_TOKEN_STAMP: Stamp = Stamp(u64::MAX / 2);

/// Whether `token` and `started` are not too far in the future, so that new tokens have to be above them. The limit is
/// 2,229 years ahead, which no wrong clock reaches, and moves with the clock. At a fixed limit, the successors of a
/// forged token would be beyond it, and so would all be equal.
pub(crate) fn is_plausible_fencing_token(now: Now, token: FencingToken, started: InstanceId) -> bool {
    token.stamp.max(started.stamp).as_millis() <= now.wall_ms.saturating_add(MAX_FENCING_TOKEN_STAMP.as_millis() / 2)
}

/// Whether the instances of a role get higher tokens when another instance ends.
///
/// Tokens of a role on every node fence nothing, and each departure would make all nodes write to all.
pub(crate) fn raises_fencing_tokens(input: &PlacementInput<'_>, role: &str) -> bool {
    !input.spec(role).is_some_and(super::RoleSpec::is_on_every_node)
}

/// Marks the row of a token that replaces removed lower rows. It is stored instead of the start of the instance.
pub(crate) const ENDED_INSTANCE_MARKER: Stamp = Stamp(0);

/// The length of the token in the key of a row, in bytes.
const FENCING_TOKEN_BYTES: usize = 16;

/// The tokens that were issued for each role, each with its instance.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct IssuedFencingTokens {
    roles: BTreeMap<String, BTreeMap<FencingToken, InstanceId>>,
}

/// The key of the row of a token.
pub(crate) fn fencing_token_row_key(role: &str, token: FencingToken) -> Vec<u8> {
    [role.as_bytes(), &token.as_u128().to_be_bytes()].concat()
}

/// The role and the token in the key of a row; `None` if the key is invalid.
pub(crate) fn parse_fencing_token_row_key(key: &[u8]) -> Option<(&str, FencingToken)> {
    let (role, token) = key.split_at_checked(key.len().checked_sub(FENCING_TOKEN_BYTES)?)?;
    let (stamp, replica) = token.split_first_chunk::<8>()?;
    let stamp = Stamp(u64::from_be_bytes(*stamp));
    let replica = ReplicaId(u64::from_be_bytes(replica.try_into().ok()?));
    let role = std::str::from_utf8(role).ok().filter(|role| !role.is_empty())?;
    (stamp <= MAX_FENCING_TOKEN_STAMP).then_some((role, FencingToken { stamp, replica }))
}

impl IssuedFencingTokens {
    /// Records that a token was issued to an instance, or, with `None`, that its row is gone.
    pub fn set_or_remove_token(&mut self, role: &str, token: FencingToken, to: Option<InstanceId>) {
        match to {
            Some(to) => drop(self.roles.entry(role.to_owned()).or_default().insert(token, to)),
            None => {
                if let Some(tokens) = self.roles.get_mut(role) {
                    tokens.remove(&token);
                    if tokens.is_empty() {
                        self.roles.remove(role);
                    }
                }
            }
        }
    }

    /// Records a token from a claim or a row. A claim never removes the mark of a row.
    pub(crate) fn record_token(&mut self, role: &str, token: FencingToken, to: InstanceId) {
        if token.stamp > MAX_FENCING_TOKEN_STAMP || self.is_marked_ended(role, token) {
            return;
        }
        if to.stamp == ENDED_INSTANCE_MARKER || !self.contains(role, token) {
            self.set_or_remove_token(role, token, Some(to));
        }
    }

    /// Removes the tokens below that of an ended instance, and marks that token, which replaces them.
    pub(crate) fn prune_below(&mut self, role: &str, ended: FencingToken) {
        if let Some(tokens) = self.roles.get_mut(role) {
            *tokens = tokens.split_off(&ended);
            tokens.insert(ended, InstanceId { stamp: ENDED_INSTANCE_MARKER, replica: ended.replica });
        }
    }

    /// The affected roles that have tokens.
    pub(crate) fn affected_roles(&self, affected: &AffectedRoles) -> Vec<String> {
        affected.matching_keys(&self.roles)
    }

    /// The roles with a token that was issued to one of these replicas.
    pub(crate) fn roles_with_tokens_of(&self, replicas: &BTreeSet<ReplicaId>) -> impl Iterator<Item = &str> {
        let is_theirs = |(token, instance): (&FencingToken, &InstanceId)| {
            replicas.contains(&token.replica) || replicas.contains(&instance.replica)
        };
        self.roles.iter().filter(move |(_, tokens)| tokens.iter().any(is_theirs)).map(|(role, _)| role.as_str())
    }

    /// Every role with its tokens, in order.
    pub fn iter(&self) -> impl Iterator<Item = (&str, impl Iterator<Item = FencingToken>)> {
        self.roles.iter().map(|(role, tokens)| (role.as_str(), tokens.keys().copied()))
    }

    /// The highest token of an instance of this role that has ended, or that will end because there is one too many.
    /// The token of every instance that stays must be above it. An instance whose node is Down counts as ended, because
    /// it may have ended.
    ///
    /// An instance whose node lives `outside` the view does not count as ended. Otherwise two parts of a cluster that
    /// exchange rows before they merge would raise their tokens above each other's without end.
    ///
    /// Instances that are being handed over do not count as ended, so that they can still write.
    pub fn highest_token_of_ended_instance(
        &self,
        input: &PlacementInput<'_>,
        outside: &BTreeSet<ReplicaId>,
        assignment: &Assignment,
        role: &str,
    ) -> Option<FencingToken> {
        let claims = input.claims_on_role(role);
        let occupied = claims.iter().filter(|h| h.claim.counts_as_instance(assignment.hosts(role))).count();
        let wanted = input.spec(role).map_or(0, |spec| spec.count as usize);
        let stays = |h: &ClaimWithHolder| occupied <= wanted || assignment.wants(role, h.holder);
        let lives = |instance: InstanceId| {
            let claim = claims.iter().find(|h| h.holder == instance.replica && h.claim.started == instance);
            outside.contains(&instance.replica) || claim.is_some_and(|h| h.claim.may_be_running() && stays(h))
        };
        let mut tokens = self.roles.get(role)?.iter().rev();
        tokens.find(|(_, instance)| !lives(**instance)).map(|(token, _)| *token)
    }

    /// The highest token of a role.
    pub(crate) fn highest(&self, role: &str) -> Option<FencingToken> {
        self.roles.get(role)?.last_key_value().map(|(token, _)| *token)
    }

    /// Whether a token has a row.
    pub(crate) fn contains(&self, role: &str, token: FencingToken) -> bool {
        self.roles.get(role).is_some_and(|tokens| tokens.contains_key(&token))
    }

    /// Whether the row of a token is marked: it replaces removed lower rows.
    pub(crate) fn is_marked_ended(&self, role: &str, token: FencingToken) -> bool {
        self.roles
            .get(role)
            .and_then(|tokens| tokens.get(&token))
            .is_some_and(|instance| instance.stamp == ENDED_INSTANCE_MARKER)
    }

    /// The obsolete tokens of a role: those below the token of an ended instance.
    pub(crate) fn obsolete_tokens(&self, role: &str, ended: FencingToken) -> impl Iterator<Item = FencingToken> {
        self.roles.get(role).into_iter().flat_map(move |tokens| tokens.range(..ended)).map(|(token, _)| *token)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::NodeId;
    use crate::roles::{Balance, Candidate, Claim, ClaimState, RoleSpec, assign_roles};

    fn token(stamp: u64, replica: u64) -> FencingToken {
        FencingToken { stamp: Stamp(stamp), replica: ReplicaId(replica) }
    }

    fn instance(stamp: u64, replica: u64) -> InstanceId {
        InstanceId { stamp: Stamp(stamp), replica: ReplicaId(replica) }
    }

    fn claim(started: u64, holder: u64, state: ClaimState) -> ClaimWithHolder {
        let (started, token) = (instance(started, holder), token(started, holder));
        let claim = Claim { started, token, state, pinned: false, handed: None };
        ClaimWithHolder { role: "r".into(), holder: ReplicaId(holder), claim }
    }

    /// The stamp of the highest ended token, for a role with this count that ran on the replicas 1, 2 and 3.
    fn ended_stamp(count: u32, holdings: &[ClaimWithHolder]) -> Option<u64> {
        let mut given = IssuedFencingTokens::default();
        for number in 1..=3 {
            given.set_or_remove_token("r", token(number, number), Some(instance(number, number)));
        }
        ended_stamp_with(&given, &BTreeSet::new(), count, holdings)
    }

    fn ended_stamp_with(
        given: &IssuedFencingTokens,
        outside: &BTreeSet<ReplicaId>,
        count: u32,
        holdings: &[ClaimWithHolder],
    ) -> Option<u64> {
        let node = |number: u64| Candidate {
            node: NodeId::new(format!("n{number}")).unwrap(),
            replica: ReplicaId(number),
            kinds: ["r".to_owned()].into(),
            labels: BTreeMap::new(),
            load: 0,
            is_voter: true,
            is_cordoned: false,
        };
        let roles = [RoleSpec::new("r").count(count)];
        let (candidates, balance) = ([1, 2, 3].map(node), Balance::Sticky);
        let input = PlacementInput {
            candidates: &candidates,
            roles: &roles,
            holdings,
            roster: 3,
            balance,
            calm: true,
            makes_room: true,
        };
        given.highest_token_of_ended_instance(&input, outside, &assign_roles(&input), "r").map(|token| token.stamp.0)
    }

    #[test]
    fn token_keys_round_trip_and_invalid_keys_are_refused() {
        let given = token(7, u64::MAX);
        for role in ["r", "gate-1", "ä"] {
            assert_eq!(parse_fencing_token_row_key(&fencing_token_row_key(role, given)), Some((role, given)));
        }
        assert_eq!(parse_fencing_token_row_key(&fencing_token_row_key("", given)), None);
        assert_eq!(
            parse_fencing_token_row_key(&fencing_token_row_key("r", token(MAX_FENCING_TOKEN_STAMP.0 + 1, 1))),
            None,
            "no room above it"
        );
        assert_eq!(parse_fencing_token_row_key(b"short"), None);
    }

    #[test]
    fn surplus_instances_count_as_ended_and_other_live_ones_do_not() {
        let running = |number| claim(number, number, ClaimState::Running);
        assert_eq!(ended_stamp(1, &[running(1)]), Some(3));
        assert_eq!(ended_stamp(1, &[running(3)]), Some(2));
        assert_eq!(ended_stamp(3, &[running(1), running(2), running(3)]), None);
        assert_eq!(ended_stamp(2, &[running(1), running(3)]), Some(2));
        assert_eq!(ended_stamp(1, &[running(1), running(3)]), Some(3), "the youngest of two is to go");
        let drains = |to| claim(3, 3, ClaimState::Draining { to });
        assert_eq!(ended_stamp(1, &[running(1), drains(None)]), Some(3));
        let to = Some(ReplicaId(2));
        assert_eq!(ended_stamp(2, &[running(1), drains(to)]), Some(2), "it is being handed over");
        let stopped = claim(3, 3, ClaimState::Stopped { to });
        assert_eq!(ended_stamp(2, &[running(1), stopped]), Some(3));
        let restarted = claim(4, 3, ClaimState::Running);
        assert_eq!(ended_stamp(2, &[running(1), restarted]), Some(3), "another start of the same node");
    }

    /// An instance was expected to end, so lower rows were removed, but then it stays. Its marked row still counts as
    /// ended, so lower tokens must still be raised above it.
    #[test]
    fn a_marked_row_replaces_the_removed_rows_below_it() {
        let mut given = IssuedFencingTokens::default();
        given.set_or_remove_token("r", token(3, 3), Some(instance(3, 3)));
        assert!(!given.is_marked_ended("r", token(3, 3)));
        given.set_or_remove_token("r", token(3, 3), Some(instance(ENDED_INSTANCE_MARKER.0, 3)));
        assert!(given.is_marked_ended("r", token(3, 3)));
        let both = [1, 3].map(|number| claim(number, number, ClaimState::Running));
        assert_eq!(ended_stamp_with(&given, &BTreeSet::new(), 2, &both), Some(3));
    }

    #[test]
    fn an_instance_outside_the_view_has_not_ended() {
        let mut given = IssuedFencingTokens::default();
        (1..=3)
            .for_each(|number| given.set_or_remove_token("r", token(number, number), Some(instance(number, number))));
        let own = [claim(1, 1, ClaimState::Running)];
        let ended =
            |outside: &[u64]| ended_stamp_with(&given, &outside.iter().copied().map(ReplicaId).collect(), 1, &own);
        assert_eq!([ended(&[]), ended(&[3]), ended(&[2, 3])], [Some(3), Some(2), None]);
    }

    #[test]
    fn only_tokens_below_an_ended_one_are_obsolete() {
        let mut given = IssuedFencingTokens::default();
        for number in 1..=4 {
            given.set_or_remove_token("r", token(number, 1), Some(instance(number, 1)));
        }
        assert_eq!(given.obsolete_tokens("r", token(3, 1)).collect::<Vec<_>>(), [token(1, 1), token(2, 1)]);
        assert_eq!(given.obsolete_tokens("s", token(3, 1)).count(), 0);
        (1..=4).for_each(|number| given.set_or_remove_token("r", token(number, 1), None));
        assert_eq!(given, IssuedFencingTokens::default());
    }
}
