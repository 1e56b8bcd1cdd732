//! A server as a role: it runs where the role runs, and the role's supervision restarts it.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::context::DistrServerStopSignal;
use super::endpoint::{DistrServerMailboxMessage, ReplyTo, RoleCallResponder};
use super::node_servers::DistrServerRegistry;
use super::receiver::{DistrServerMailbox, RoleMessageSource};
use super::run::run_distr_server_without_restart;
use super::{CallError, DistrServer, LocalServer, ServerContext, ServerLookupError, ServerState};
use crate::cluster::messaging::{self, HeldReply, Mailbox, MessageSpan, Responder, RoleProtocol};
use crate::cluster::{Cluster, RoleContext, RoleResult};

/// Opens the mailbox of a role as a source of messages for its server.
pub(crate) struct RoleMessageSourceFactory<S: DistrServer>(fn(&RoleContext) -> Box<dyn RoleMessageSource<S>>);

/// The factory for a server whose messages can be encoded, so that other nodes can send them.
pub(crate) fn role_message_source_factory<S: DistrServer>() -> RoleMessageSourceFactory<S>
where
    S::Call: Serialize + DeserializeOwned,
    S::Reply: Serialize + DeserializeOwned,
    S::Cast: Serialize + DeserializeOwned,
{
    RoleMessageSourceFactory(|context| Box::new(context.mailbox::<S>()))
}

impl<S: DistrServer> RoleProtocol for S
where
    S::Call: Serialize + DeserializeOwned,
    S::Reply: Serialize + DeserializeOwned,
    S::Cast: Serialize + DeserializeOwned,
{
    const NAMED: bool = <S as DistrServer>::NAMED;
    const IS_SERVER: bool = true;

    type Call = S::Call;
    type Reply = S::Reply;
    type Cast = S::Cast;
}

impl<S: DistrServer> RoleMessageSource<S> for Mailbox<S>
where
    S::Call: Serialize + DeserializeOwned,
    S::Reply: Serialize + DeserializeOwned,
    S::Cast: Serialize + DeserializeOwned,
{
    fn next(&mut self) -> Pin<Box<dyn Future<Output = Option<DistrServerMailboxMessage<S>>> + Send + '_>> {
        Box::pin(async {
            let message = Mailbox::next(self).await?;
            Some(match message {
                messaging::Message::Call(call, responder) => {
                    DistrServerMailboxMessage::Call(call, ReplyTo::Role(Box::new(responder)))
                }
                messaging::Message::Cast(cast) => DistrServerMailboxMessage::Cast(cast),
            })
        })
    }

    fn take_span(&mut self) -> MessageSpan {
        Mailbox::take_span(self)
    }

    fn forward_to_successor(&self, cast: &S::Cast) {
        Mailbox::forward_to_successor(self, cast);
    }
}

impl<R: Serialize + Send + 'static> RoleCallResponder<R> for Responder<R> {
    fn is_gone(&self) -> bool {
        Responder::is_gone(self)
    }

    fn answer(self: Box<Self>, answer: Result<R, CallError>) {
        match answer {
            Ok(reply) => self.reply_or_fail(reply),
            Err(CallError::Refused { why }) => self.refuse(why),
            Err(CallError::Failed { why }) => self.fail(&why),
            Err(error) => self.fail(&error.to_string()),
        }
    }

    fn hold(self: Box<Self>, answer: Result<R, String>) -> Option<HeldReply> {
        Responder::hold(*self, answer)
    }
}

/// The task of a role that is a server. With `reached`, the server also gets the messages to the role.
pub(crate) async fn run_server_as_role<S, F>(
    factory: Arc<F>,
    reached: Option<RoleMessageSourceFactory<S>>,
    mut context: RoleContext,
) -> RoleResult
where
    S: DistrServer,
    F: Fn(&RoleContext) -> S + Send + Sync,
{
    context.begin_build();
    let starting = context.starting();
    let cluster = context.cluster().clone();
    let server = factory(&context);
    let config = server.config();
    config.check()?;
    let table = cluster.table(config.table().clone())?.readable();
    let node = &cluster.node;
    let shared = DistrServerRegistry::of(node).register_role_server(
        context.role(),
        config,
        table,
        node.context.node_gone_signal(),
    );
    let receiver = DistrServerMailbox::open(&shared, &node.router)
        .with_role_message_source(reached.map(|RoleMessageSourceFactory(reached)| reached(&context)));
    let role = context.clone();
    let context = ServerContext::new(cluster.clone(), shared, DistrServerStopSignal::Role(context));
    if context.replies.needs_commits() && !role.spec().is_on_every_node() {
        DistrServerRegistry::of(node).watch_disk_for(&cluster, &role.spec().kind);
    }
    let mut first = Some(server);
    let mut build =
        |context: &ServerContext<S>| first.take().unwrap_or_else(|| factory(context.role().unwrap_or(&role)));
    let mut judge = |why: &str| ServerState::Restarting { why: why.to_owned() };
    let endpoints = context.shared.watch_state_and_mailbox();
    let up = async {
        let _ = endpoints.wait_for(|endpoint| endpoint.state == ServerState::Running).await;
        drop(starting);
        std::future::pending().await
    };
    let ended = tokio::select! {
        biased;
        ended = run_distr_server_without_restart(&context, receiver, &mut build, &mut judge) => ended,
        never = up => never,
    };
    if ended.is_err() {
        context.drain_replies().await;
    }
    Ok(ended?)
}

/// # Servers that run as roles
impl Cluster {
    /// Returns a handle to the server of a role that is running on this node. See
    /// [`Builder::server_kind`](crate::Builder::server_kind).
    ///
    /// The handle stays valid when the role restarts on this node. After the role has moved to another node, calls
    /// return an error that says so.
    ///
    /// The lookup takes O(log n) time for n servers. Keep the handle for repeated calls.
    ///
    /// # Errors
    ///
    /// Returns a [`ServerLookupError`] if the role is not currently running on this node, or its server is not an `S`.
    pub fn server<S: DistrServer>(&self, role: &str) -> Result<LocalServer<S>, ServerLookupError> {
        DistrServerRegistry::of(&self.node).find_role_server(role).map(LocalServer::new)
    }
}
