//! One start of a server, from the wait for its node to its end.
//!
//! ```text
//!   ready ─▶ is the table there? ─ no, create it here ──▶ created ─▶ init ─▶ call │ cast │ change ─▶ terminate
//!                    └──────────── yes ──────────────────────────────▲ ▲             │ a refused write, or
//!                                                                    │ └─ rebuilt ◀──┘ rows of a duplicate
//!                                                     changes are kept from here on
//! ```

use super::context::DistrServerStopSignal;
use super::message_loop::{LoopEnd, MessageLoop};
use super::receiver::DistrServerMailbox;
use super::table_creation::{self, TableCreationLock};
use super::{DistrServer, ServerContext, ServerState};
use crate::cluster::role::format_error_chain;
use crate::cluster::{Cluster, Scope};
use crate::driver::panic_guard::catch_future_panic;
use crate::time::exponential_backoff;
use crate::util::log::log;

/// Builds a server for a context.
pub(super) type ServerFactory<'a, S> = dyn FnMut(&ServerContext<S>) -> S + Send + 'a;

/// Builds a server and runs it until it is asked to end or fails; a panic is a failure. When this returns, all calls in
/// the mailbox have an answer, or a held reply. `judge` returns the state of a server that failed.
pub(super) async fn run_distr_server_without_restart<S: DistrServer>(
    context: &ServerContext<S>,
    mut receiver: DistrServerMailbox<S>,
    build: &mut ServerFactory<'_, S>,
    judge: &mut (dyn FnMut(&str) -> ServerState + Send),
) -> Result<(), String> {
    let lifecycle = hold_after_pause(context, run_and_rebuild(context, build, &mut receiver));
    let ended = catch_future_panic(lifecycle).await.and_then(|ended| ended);
    context.replies.finish_method();
    context.stop_following_changes();
    if ended.is_ok() {
        receiver.close(ServerState::Stopping, "");
        context.drain_replies().await;
    }
    let (state, why) = match &ended {
        Ok(()) => (ServerState::Stopped, ""),
        Err(why) => (state_after_failure(context.cluster(), context.table().name(), &context.stop, why, judge), &**why),
    };
    receiver.close(state, why);
    ended
}

fn state_after_failure(
    cluster: &Cluster,
    table: &str,
    stop: &DistrServerStopSignal,
    why: &str,
    judge: &mut (dyn FnMut(&str) -> ServerState + Send),
) -> ServerState {
    // The task of a role reports its own failures.
    let is_role = stop.role().is_some();
    if !is_role {
        cluster.node.router.failures.note("server", table, why);
    }
    if !stop.is_requested() {
        // The caller reports this failure, or the event about the end of the role does.
        return judge(why);
    }
    if !is_role {
        log!(warn, table, why, "a server failed while it was stopping");
    }
    ServerState::Stopped
}

/// Lets a running method of a server wait until the node knows whether another instance has taken over. If none has,
/// its writes are not refused.
async fn hold_after_pause<S: DistrServer, T>(context: &ServerContext<S>, lifecycle: impl Future<Output = T>) -> T {
    match context.replies.tracker.fence {
        Some(_) => context.cluster.node.router.pause_gate().hold(None, lifecycle).await,
        None => lifecycle.await,
    }
}

async fn run_and_rebuild<S: DistrServer>(
    context: &ServerContext<S>,
    build: &mut ServerFactory<'_, S>,
    receiver: &mut DistrServerMailbox<S>,
) -> Result<(), String> {
    let mut server = build(context);
    let mut context = context.with_table(context.table().clone());
    let (mut is_created, mut has_had_message) = (false, false);
    let mut futile_builds = 0;
    loop {
        let started = start(&mut server, &context, &mut is_created).await;
        context.replies.finish_method();
        // The writes of a start are refused once the rows of a duplicate have arrived.
        let end = match (started, context.duplicates.as_deref().filter(|it| it.is_stale())) {
            (Ok(false), _) => return Ok(()),
            (Err(why), None) => return Err(why),
            (Err(_), Some(duplicates)) => match MessageLoop::<S>::check_duplicates(&context.stop, duplicates).await {
                Some(LoopEnd::Stop) => return Ok(()),
                _ => LoopEnd::Rebuild,
            },
            (Ok(true), _) => {
                context.shared.mark_running();
                MessageLoop::new(&context, receiver, &mut has_had_message).run(&mut server).await?
            }
        };
        if end == LoopEnd::Stop {
            receiver.close(ServerState::Stopping, "");
            // Such a duplicate has nothing to save, and would write what it has read at its start.
            if has_had_message || context.duplicates.as_ref().is_none_or(|it| !it.has_rival()) {
                server.terminate(&context).await;
            }
            return Ok(());
        }
        drop(server);
        context.shared.mark_rebuilt();
        context = context.for_next_build();
        futile_builds = if end == LoopEnd::RebuildAfterFirstInput { futile_builds + 1 } else { 0 };
        if futile_builds > 1 && !pause_while_idle(&context, receiver, futile_builds - 1).await {
            return Ok(());
        }
        server = build(&context);
    }
}

/// A server whose `init` causes a cast or a change that the table refuses must not spin. A message ends the backoff, so
/// no caller waits for it. Returns `false` if the server is asked to end.
async fn pause_while_idle<S: DistrServer>(
    context: &ServerContext<S>,
    receiver: &mut DistrServerMailbox<S>,
    pauses: usize,
) -> bool {
    let limits = context.shared.config().limits;
    tokio::select! {
        biased;
        () = context.stop.wait_requested() => return false,
        () = context.wait_for_due_check() => {}
        () = receiver.wait_for_message() => {}
        () = tokio::time::sleep(exponential_backoff(limits.initial_delay, limits.max_delay, pauses)) => {}
    }
    true
}

/// Runs `created` if the table is new, and `init`. Returns `false` if the server is asked to end before `init`.
async fn start<S: DistrServer>(
    server: &mut S,
    context: &ServerContext<S>,
    is_created: &mut bool,
) -> Result<bool, String> {
    *is_created = *is_created || create_table_if_new(server, context).await?;
    if !*is_created || context.stop.is_requested() {
        return Ok(false);
    }
    context.follow_changes();
    server.init(context).await.map_err(|error| format_error_chain(&*error))?;
    Ok(true)
}

/// Returns `false` if the server is asked to end before the table exists.
async fn create_table_if_new<S: DistrServer>(server: &mut S, context: &ServerContext<S>) -> Result<bool, String> {
    let table = context.table();
    let waited = wait_for_table_or_creation_lock(context.cluster(), table.name(), table.scope(), &context.stop).await;
    let Some(right) = waited else { return Ok(false) };
    if let Some(right) = right? {
        let (table, _creation) = context.table().begin_creation();
        server.created(&context.with_table(table)).await.map_err(|error| format_error_chain(&*error))?;
        right.mark_created()?;
        context.replies.await_creation(context.cluster());
    }
    Ok(true)
}

/// Waits until the table is created, or until this node holds the lock to create it. `None` if the server is asked to
/// end first.
async fn wait_for_table_or_creation_lock(
    cluster: &Cluster,
    table: &str,
    scope: Scope,
    stop: &DistrServerStopSignal,
) -> Option<Result<Option<TableCreationLock>, String>> {
    let lock = async {
        match scope {
            Scope::Local => Ok(table_creation::lock_local_table_creation(&cluster.node, table).await),
            Scope::Replicated => table_creation::acquire_table_creation_lock(cluster, table).await,
        }
    };
    tokio::select! {
        biased;
        () = stop.wait_requested() => None,
        lock = lock => Some(lock),
    }
}
