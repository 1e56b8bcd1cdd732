//! One start of a server, from the wait for its node to its end.
//!
//! ```text
//!   ready ─▶ is the table there? ─ no, create it here ──▶ created ─▶ init ─▶ call │ cast │ change ─▶ terminate
//!                    └──────────── yes ──────────────────────────────▲       ▲      one at a time
//!                                                     changes are kept from here on
//! ```

use std::pin::pin;

use super::context::DistrServerStopSignal;
use super::endpoint::DistrServerMailboxMessage;
use super::receiver::{DistrServerMailbox, in_turns};
use super::table_creation::{self, TableCreationLock};
use super::{CallError, DistrServer, Refusal, ServerContext, ServerError, ServerState};
use crate::cluster::messaging::MessageSpan;
use crate::cluster::role::format_error_chain;
use crate::cluster::{Change, Cluster, Lagged, RoleContext, Scope, Watch};
use crate::driver::panic_guard::catch_future_panic;
use crate::util::log::log;
use crate::values::TableValue;

type DistrServerTableValue<S> = <<S as DistrServer>::Value as TableValue>::Value;
type DistrServerTableChange<S> = Result<Change<<S as DistrServer>::Key, DistrServerTableValue<S>>, Lagged>;
type OptionalTableWatch<S> = Option<Watch<<S as DistrServer>::Key, DistrServerTableValue<S>>>;

/// Builds a server and runs it until it is asked to end or fails; a panic is a failure. When this returns, all calls in
/// the mailbox have an answer. `judge` returns the state of a server that failed.
pub(super) async fn run_distr_server_without_restart<S: DistrServer>(
    context: &ServerContext<S>,
    mut receiver: DistrServerMailbox<S>,
    build: &mut (dyn FnMut() -> S + Send),
    judge: &mut (dyn FnMut(&str) -> ServerState + Send),
) -> Result<(), String> {
    let lifecycle = hold_after_pause(context, run_distr_server_lifecycle(context, build, &mut receiver));
    let ended = catch_future_panic(lifecycle).await.and_then(|ended| ended);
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
        // The caller logs this failure, or the event about the end of the role reports it.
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
    match context.fence {
        Some(_) => context.cluster.node.router.pause_gate().hold(None, lifecycle).await,
        None => lifecycle.await,
    }
}

async fn run_distr_server_lifecycle<S: DistrServer>(
    context: &ServerContext<S>,
    build: &mut (dyn FnMut() -> S + Send),
    receiver: &mut DistrServerMailbox<S>,
) -> Result<(), String> {
    let mut server = build();
    let table = context.table();
    let waited = wait_for_table_or_creation_lock(context.cluster(), table.name(), table.scope(), &context.stop).await;
    let Some(right) = waited else { return Ok(()) };
    if let Some(right) = right? {
        let (table, _creation) = context.table().begin_creation();
        server.created(&context.with_table(table)).await.map_err(|error| format_error_chain(&*error))?;
        right.mark_created()?;
    }
    if context.stop.is_requested() {
        return Ok(());
    }
    let mut changes = context.shared.config().wants_table_changes().then(|| context.table().watch());
    server.init(context).await.map_err(|error| format_error_chain(&*error))?;
    context.shared.mark_running();
    run_distr_server_message_loop(&mut server, context, receiver, &mut changes).await?;
    receiver.close(ServerState::Stopping, "");
    server.terminate(context).await;
    Ok(())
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

/// Processes one message or change after the other, until the server is asked to end.
async fn run_distr_server_message_loop<S: DistrServer>(
    server: &mut S,
    context: &ServerContext<S>,
    receiver: &mut DistrServerMailbox<S>,
    changes: &mut OptionalTableWatch<S>,
) -> Result<(), String> {
    let mut changes_first = false;
    loop {
        // Messages and changes take turns, so that neither blocks the other permanently.
        changes_first = !changes_first;
        let input = next_distr_server_input(context, receiver, changes, changes_first).await;
        let span = receiver.take_span();
        if let Some(fence) = &context.fence {
            fence.begin_handler();
        }
        let done = match input {
            DistrServerInput::Stop => return Ok(()),
            DistrServerInput::Message(DistrServerMailboxMessage::Call(call, answer)) => {
                receiver.set_current_caller(answer);
                let reply = match span.instrument(server.handle_call(call, context)).await {
                    Ok(reply) => Ok(Ok(reply)),
                    Err(error) => error.downcast::<Refusal>().map(|it| Err(CallError::Refused { why: it.why })),
                };
                reply.map(|reply| receiver.reply_to_current_call(reply))
            }
            DistrServerInput::Message(DistrServerMailboxMessage::Cast(cast)) => {
                span.instrument(server.handle_cast(cast, context)).await
            }
            DistrServerInput::Change(change) => {
                // Unlike the mailboxes, a watch never yields while it has changes.
                tokio::task::coop::consume_budget().await;
                server.handle_change(change, context).await
            }
        };
        let was_fenced = context.fence.as_ref().is_some_and(|fence| fence.end_handler());
        if let Err(error) = done {
            let why = judge_handler_error(context.table().name(), &span, &error, was_fenced)?;
            receiver.reply_to_current_call(Err(CallError::Refused { why }));
        }
    }
}

/// The text of an error. It is `Ok` if the server goes on, because a pause of the process has refused its writes.
fn judge_handler_error(
    table: &str,
    span: &MessageSpan,
    error: &ServerError,
    was_fenced: bool,
) -> Result<String, String> {
    span.fail("Refused");
    let why = format_error_chain(&**error);
    if !was_fenced {
        return Err(why);
    }
    log!(warn, table, why, "a server could not finish a message after a pause");
    Ok(why)
}

enum DistrServerInput<S: DistrServer> {
    Stop,
    Message(DistrServerMailboxMessage<S>),
    Change(DistrServerTableChange<S>),
}

/// The next message, change or request to end. Cancel safe. If several are ready, a fixed order decides and not chance,
/// so that a simulated run can be repeated.
async fn next_distr_server_input<S: DistrServer>(
    context: &ServerContext<S>,
    receiver: &mut DistrServerMailbox<S>,
    changes: &mut OptionalTableWatch<S>,
    changes_first: bool,
) -> DistrServerInput<S> {
    let stop = &context.stop;
    let gate = context.cluster.node.router.pause_gate();
    let role = stop.role().map(RoleContext::role);
    let change = pin!(async {
        if let Some(watch) = changes
            && let Some(change) = gate.hold(role, watch.next()).await
        {
            return DistrServerInput::Change(change);
        }
        // If the node is gone, the caller of this function notices that by itself.
        std::future::pending().await
    });
    let message = pin!(async { DistrServerInput::Message(gate.hold(role, receiver.next()).await) });
    tokio::select! {
        biased;
        () = stop.wait_requested() => DistrServerInput::Stop,
        input = in_turns(change, message, changes_first) => input,
    }
}
