//! Issued fencing tokens, as rows of a system table. A row is written
//! with each start and each raise, and removed once it is obsolete.

use std::time::Duration;

use crate::engine::context::Context;
use crate::engine::placement::controller::PlacementController;
use crate::engine::placement::system_tables::{SystemTable, SystemTables};
use crate::engine::placement::view::View;
use crate::roles::{ENDED_INSTANCE_MARKER, FENCING_TOKEN_RETENTION, FencingToken, InstanceId, fencing_token_row_key};
use crate::sabotage::{Rule, is_broken};
use crate::time::Stamp;
use crate::wire;

/// How often the node looks for tokens of roles without a spec. This
/// reads all roles, and such tokens are kept for an hour anyway.
const FENCING_TOKEN_PRUNE_INTERVAL: Duration = Duration::from_secs(60);

impl PlacementController {
    /// Passes the tokens that `SystemTables::refresh` has read to the supervisor. They include those of owners outside
    /// the view: every new token has to be above theirs. Call this before the supervisor may issue one.
    pub(super) fn observe_read_tokens(&mut self, system: &mut SystemTables) {
        for (role, token, started) in system.take_unobserved_tokens() {
            self.supervisor.observe_fencing_token(&role, token, started);
        }
    }

    /// Removes the tokens below the highest token of an ended instance. All tokens that remain or are issued later
    /// are above that one. Returns whether any row was written or removed.
    ///
    /// Waits until the view has converged, but no longer than the timeout of the agreement: a task that keeps failing
    /// adds a row with each start. If an instance is wrongly held as ended, its token is raised.
    ///
    /// Only the first member of the view removes rows. If the node of the ended instance is gone, the row of its token
    /// may be lost with it. Each member that knows the token then writes the row, because another member may need it.
    pub(super) fn remove_obsolete_fencing_tokens(
        &mut self,
        cx: &mut Context,
        system: &mut SystemTables,
        view: &View,
    ) -> bool {
        let waited = cx.now.instant.since(*self.tokens_wait_since.get_or_insert(cx.now.instant));
        let is_overdue = waited >= cx.config.timing.agreement_timeout && !is_broken(Rule::AllRolesWait);
        if !(self.is_converged() || is_overdue) || cx.is_leaving() {
            return false;
        }
        self.tokens_wait_since = None;
        let affected = std::mem::take(&mut self.pending.for_token_cleanup);
        if affected.is_empty() {
            return false;
        }
        let is_first = view.is_first(cx);
        let input = &self.input;
        let rows = system.stored_fencing_tokens();
        let known = system.seen_fencing_tokens();
        let placement_input = input.placement_input();
        let mut marked = Vec::new();
        let mut removed = Vec::new();
        let mut passed = Vec::new();
        for role in known.affected_roles(&affected) {
            let Some(ended) =
                known.highest_token_of_ended_instance(&placement_input, view.live_outside(), input.assignment(), &role)
            else {
                continue;
            };
            let role = role.as_str();
            let highest = (role.to_owned(), ended);
            let before = removed.len();
            if is_first {
                removed.extend(rows.obsolete_tokens(role, ended).map(|token| (role.to_owned(), token)));
            }
            let lives = view.contains(ended.replica) || view.live_outside().contains(&ended.replica);
            if (removed.len() > before && !rows.is_marked_ended(role, ended)) || (!lives && !rows.contains(role, ended))
            {
                marked.push(highest.clone());
            }
            if known.obsolete_tokens(role, ended).next().is_some() {
                passed.push(highest);
            }
        }
        for (role, ended) in &passed {
            system.drop_tokens_below(role, *ended);
        }
        // Mark the tokens as ended first, so that no member ever lacks both the mark and the removed rows.
        for (role, ended) in &marked {
            write_fencing_token_row(cx, system, role, *ended, Some(ENDED_INSTANCE_MARKER));
        }
        for (role, token) in &removed {
            write_fencing_token_row(cx, system, role, *token, None);
        }
        !marked.is_empty() || !removed.is_empty()
    }

    /// Removes the tokens of roles without a spec and without claims, once they
    /// are so old that the clock alone is above them. Call this periodically.
    pub(in crate::engine) fn prune_tokens_of_removed_roles(
        &mut self,
        cx: &mut Context,
        system: &mut SystemTables,
        view: &View,
    ) {
        let is_due = cx.now.instant.since(self.tokens_pruned_at) >= FENCING_TOKEN_PRUNE_INTERVAL;
        if !is_due || (is_broken(Rule::AllRolesWait) && !self.is_converged()) || cx.is_leaving() {
            return;
        }
        self.tokens_pruned_at = cx.now.instant;
        let memory_ms = u64::try_from(FENCING_TOKEN_RETENTION.as_millis()).unwrap_or(u64::MAX);
        let young = cx.store.estimated(cx.now).as_millis().saturating_sub(memory_ms);
        let mut old: Vec<(String, FencingToken)> = Vec::new();
        for (role, tokens) in system.seen_fencing_tokens().iter() {
            if self.input.placement_input().spec(role).is_none() && system.claims_on_role(role).next().is_none() {
                let tokens = tokens.filter(|token| token.stamp.as_millis() < young);
                old.extend(tokens.map(|token| (role.to_owned(), token)));
            }
        }
        let is_first = view.is_first(cx);
        for (role, token) in old {
            system.forget_fencing_token(&role, token);
            if is_first && system.stored_fencing_tokens().contains(&role, token) {
                write_fencing_token_row(cx, system, &role, token, None);
            }
        }
    }
}

/// Publishes an issued token to all members.
pub(super) fn publish_fencing_token(
    cx: &mut Context,
    system: &mut SystemTables,
    role: &str,
    token: FencingToken,
    started: InstanceId,
) {
    write_fencing_token_row(cx, system, role, token, Some(started.stamp));
}

/// Removes the row if `started` is `None`.
fn write_fencing_token_row(
    cx: &mut Context,
    system: &mut SystemTables,
    role: &str,
    token: FencingToken,
    started: Option<Stamp>,
) {
    let value = started.as_ref().map(wire::encode);
    let wrote = system.write_row(cx, SystemTable::Tokens, &fencing_token_row_key(role, token), value.as_deref());
    cx.stats.own_writes_refused += u64::from(!wrote);
    system.invalidate_agreement();
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::tests::{NOW, OWN, engine};
    use crate::engine::{Engine, Input};
    use crate::roles::RoleSpec;
    use crate::time::Now;

    /// Issues the first token of an instance that starts `at_ms` milliseconds after [`NOW`].
    fn issue_token(engine: &mut Engine, role: &str, at_ms: u64) {
        let (stamp, replica) = (Stamp::from_millis(NOW.wall_ms + at_ms), OWN);
        publish_fencing_token(
            &mut engine.cx,
            &mut engine.system,
            role,
            FencingToken { stamp, replica },
            InstanceId { stamp, replica },
        );
        engine.handle(NOW, Input::StoreChanged);
    }

    fn stored_token_times(engine: &Engine, role: &str) -> Vec<u64> {
        let tokens = engine.system.stored_fencing_tokens().iter().filter(|(given, _)| *given == role);
        tokens.flat_map(|(_, tokens)| tokens.map(|token| token.stamp.as_millis() - NOW.wall_ms)).collect()
    }

    fn advance_minutes(engine: &mut Engine, minutes: u64) {
        let passed = Duration::from_secs(60 * minutes);
        let wall_ms = NOW.wall_ms + 60_000 * minutes;
        for settled in [Duration::ZERO, Duration::from_secs(10), Duration::from_secs(20)] {
            let wall_ms = wall_ms + u64::try_from(settled.as_millis()).unwrap();
            engine.handle(Now { instant: NOW.instant + passed + settled, wall_ms }, Input::Deadline);
        }
    }

    #[test]
    fn only_the_highest_token_of_ended_instances_is_kept() {
        let mut engine = engine(true);
        (1..=5).for_each(|at_ms| issue_token(&mut engine, "gate", at_ms));
        issue_token(&mut engine, "lamp", 1);
        assert_eq!(stored_token_times(&engine, "gate"), [1, 2, 3, 4, 5]);
        advance_minutes(&mut engine, 0);
        assert_eq!((stored_token_times(&engine, "gate"), stored_token_times(&engine, "lamp")), (vec![5], vec![1]));
        let marked = |role: &str, at_ms: u64| {
            let stamp = Stamp::from_millis(NOW.wall_ms + at_ms);
            engine.system.stored_fencing_tokens().is_marked_ended(role, FencingToken { stamp, replica: OWN })
        };
        assert_eq!((marked("gate", 5), marked("lamp", 1)), (true, false), "it stands for those that were removed");
    }

    #[test]
    fn tokens_of_roles_without_a_spec_are_kept_for_an_hour() {
        let mut engine = engine(true);
        engine.registry.add_role(&mut engine.cx, &mut engine.system, RoleSpec::new("gate")).unwrap();
        issue_token(&mut engine, "gate", 1);
        issue_token(&mut engine, "lamp", 1);
        advance_minutes(&mut engine, 59);
        assert_eq!((stored_token_times(&engine, "gate"), stored_token_times(&engine, "lamp")), (vec![1], vec![1]));
        advance_minutes(&mut engine, 61);
        assert_eq!((stored_token_times(&engine, "gate"), stored_token_times(&engine, "lamp")), (vec![1], vec![]));
    }
}
