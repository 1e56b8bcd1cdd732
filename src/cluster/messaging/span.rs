//! [`MessageSpan`]: the span of a sender or a receiver, named by the conventions of OpenTelemetry.
//!
//! A sender has a span only within a sampled trace; in any other trace it just passes the context on. A receiver has
//! one only if its message has a context. So a message outside a trace costs one read of a thread-local value.
//!
//! If the sender is not sampled, its receiver is always a child, also for a topic message or a job. So a sampler that
//! follows the parent drops the receiver too.
//!
//! A context adds 35 bytes and the `tracestate` to a message. A `tracestate` above 512 bytes first loses its entries
//! above 128 bytes, and then its last ones.

use std::fmt::Debug;
use std::net::SocketAddr;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use tokio::time::Instant;
use tracing::Span;
use tracing::field::Empty;

use super::endpoint::{Endpoint, EndpointKind};
use crate::engine::Status;
use crate::id::ReplicaId;
use crate::util::log::{GuardedSpan, InSpan, call_subscriber};
use crate::util::sync::IgnorePoison as _;
use crate::util::trace_context::{self, Relation};
use crate::values::codec::message::MessageParts;

/// The span ends when the last clone is dropped. The default is no span.
#[derive(Clone, Default)]
pub(crate) struct MessageSpan(Option<Arc<OpenSpan>>);

struct OpenSpan {
    span: AssertUnwindSafe<GuardedSpan>,
    /// Of a sender.
    context: Option<Bytes>,
    /// Of the last attempt. An attribute that is recorded twice would be exported twice.
    server: Mutex<Option<SocketAddr>>,
}

/// The trace context of a message in a mailbox.
pub(super) struct WaitingTrace {
    context: Bytes,
    since: Instant,
}

impl Drop for OpenSpan {
    fn drop(&mut self) {
        if let Some(server) = *self.server.lock().ignore_poison() {
            self.span.record("server.address", server.ip().to_string());
            self.span.record("server.port", i64::from(server.port()));
        }
        // A span that was ever entered is exported with the time of its last exit.
        self.span.in_scope(|| {});
    }
}

impl MessageSpan {
    /// The span of a caller. Like all constructors, this costs almost nothing outside a trace.
    #[inline]
    pub(crate) fn call<'a>(to: impl FnOnce() -> Endpoint<'a>) -> Self {
        if trace_context::is_in_trace() { Self::of_caller(to()) } else { Self(None) }
    }

    /// The span of the sender of a cast, a topic message or a job.
    #[inline]
    pub(crate) fn send<'a>(to: impl FnOnce() -> Endpoint<'a>) -> Self {
        if trace_context::is_in_trace() { Self::of_producer(to()) } else { Self(None) }
    }

    /// The span of the receiver of a cast, a topic message or a job.
    pub(crate) fn process(context: &[u8], at: Endpoint<'_>) -> Self {
        let is_linked = matches!(at.kind, EndpointKind::Topic | EndpointKind::Queue);
        let relation = if is_linked { Relation::Link } else { Relation::Parent };
        Self::of_receiver(|| trace_context::adopt(context, relation, || messaging_span("consumer", "process", at)))
    }

    /// The span of a message that leaves its mailbox.
    pub(super) fn receive(trace: &WaitingTrace, is_call: bool, at: Endpoint<'_>) -> Self {
        let span = if is_call {
            Self::of_receiver(|| trace_context::adopt(&trace.context, Relation::Parent, || rpc_span("server", at)))
        } else {
            Self::process(&trace.context, at)
        };
        if let Some(open) = &span.0 {
            open.span.record("unisono.mailbox.duration", trace.since.elapsed().as_secs_f64());
        }
        span
    }

    /// A child for the time until a save is safe.
    pub(crate) fn save(&self) -> Self {
        let Some(open) = &self.0 else { return Self(None) };
        Self::of_receiver(|| Some(tracing::info_span!(parent: &open.span.to_span(), "save")))
    }

    fn of_caller(to: Endpoint<'_>) -> Self {
        Self::of_sender(|| rpc_span("client", to))
    }

    fn of_producer(to: Endpoint<'_>) -> Self {
        Self::of_sender(|| messaging_span("producer", "send", to))
    }

    fn of_sender(make_span: impl FnOnce() -> Span) -> Self {
        let span = if trace_context::is_sampled() { GuardedSpan::new(make_span) } else { GuardedSpan::default() };
        // If a filter hides the span, the receiver continues from the one around it.
        let context = call_subscriber(|| trace_context::of_span(&span.to_span()))
            .flatten()
            .or_else(trace_context::current)
            .map(Bytes::from);
        Self(Some(Arc::new(OpenSpan { span: AssertUnwindSafe(span), context, server: Mutex::default() })))
    }

    fn of_receiver(make_span: impl FnOnce() -> Option<Span>) -> Self {
        let Some(span) = call_subscriber(make_span).flatten() else { return Self(None) };
        let span = AssertUnwindSafe(GuardedSpan::new(|| span));
        Self(Some(Arc::new(OpenSpan { span, context: None, server: Mutex::default() })))
    }

    /// The trace context that a sender passes on.
    pub(crate) fn context(&self) -> Option<&Bytes> {
        self.0.as_ref()?.context.as_ref()
    }

    /// Puts the trace context into an encoded message, unless that would then have more than `limit` bytes: whether a
    /// message arrives must not depend on sampling.
    pub(crate) fn inject(&self, message: Vec<u8>, limit: usize) -> Vec<u8> {
        let Some(trace_context) = self.context() else { return message };
        let traced = MessageParts { trace_context, ..MessageParts::split(&message) }.join();
        if traced.len() <= limit { traced } else { message }
    }

    pub(crate) fn to_span(&self) -> Span {
        self.0.as_ref().map_or_else(Span::none, |open| open.span.to_span())
    }

    /// Polls a future within the span.
    pub(crate) fn instrument<F: Future>(&self, future: F) -> InSpan<F> {
        self.0.as_ref().map(|open| open.span.0.clone()).unwrap_or_default().instrument(future)
    }

    /// Notes the member that a call is sent to.
    pub(super) fn set_server(&self, status: &Status, server: ReplicaId) {
        if let Some(open) = self.0.as_ref().filter(|open| !open.span.is_disabled()) {
            let member = status.members.iter().find(|member| member.replica == server);
            *open.server.lock().ignore_poison() = member.map(|member| member.address);
        }
    }

    pub(crate) fn set_message_id(&self, id: &str) {
        if let Some(open) = &self.0 {
            open.span.record("messaging.message.id", id);
        }
    }

    /// Marks the span as failed. The text of an error is left out, since it may quote a message.
    pub(crate) fn fail(&self, error_type: &str) {
        if let Some(open) = &self.0 {
            open.span.record("otel.status_code", "error");
            open.span.record("error.type", error_type);
        }
    }

    /// Passes on a result. An error marks the span with the name of its variant.
    pub(crate) fn finish<T, E: Debug>(&self, result: Result<T, E>) -> Result<T, E> {
        if let (Some(_), Err(error)) = (&self.0, &result) {
            self.fail(format!("{error:?}").split(|letter: char| !letter.is_alphanumeric()).next().unwrap_or_default());
        }
        result
    }
}

impl WaitingTrace {
    /// Of a message that this node sends to itself.
    pub(super) fn of_sender(span: &MessageSpan) -> Option<Box<Self>> {
        Some(Box::new(Self { context: span.context()?.clone(), since: Instant::now() }))
    }

    pub(super) fn of_message(message: &Bytes) -> Option<Box<Self>> {
        let context = MessageParts::split(message).trace_context;
        (!context.is_empty()).then(|| Box::new(Self { context: message.slice_ref(context), since: Instant::now() }))
    }
}

fn rpc_span(kind: &str, endpoint: Endpoint<'_>) -> Span {
    tracing::info_span!(
        "call",
        otel.name = endpoint.name,
        otel.kind = kind,
        otel.status_code = Empty,
        rpc.system.name = "unisono",
        rpc.method = endpoint.name,
        server.address = Empty,
        server.port = Empty,
        "error.type" = Empty,
        unisono.endpoint.kind = endpoint.kind.label(),
        unisono.mailbox.duration = Empty,
    )
}

fn messaging_span(kind: &str, operation: &str, endpoint: Endpoint<'_>) -> Span {
    let name = [operation, endpoint.template.unwrap_or(endpoint.name)].join(" ");
    tracing::info_span!(
        "message",
        otel.name = name.as_str(),
        otel.kind = kind,
        otel.status_code = Empty,
        messaging.system = "unisono",
        messaging.operation.name = operation,
        "messaging.operation.type" = operation,
        messaging.destination.name = endpoint.name,
        messaging.destination.template = endpoint.template,
        messaging.message.id = Empty,
        "error.type" = Empty,
        unisono.endpoint.kind = endpoint.kind.label(),
        unisono.mailbox.duration = Empty,
    )
}
