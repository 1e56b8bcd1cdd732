//! Distributed tracing with OpenTelemetry.
//!
//! With the feature `opentelemetry`, a message sent within a span carries the W3C trace context. Add the
//! **tracing-opentelemetry 0.34** layer (with opentelemetry 0.33) to your subscriber; other versions do not work. Leave
//! the OpenTelemetry layer's `with_context_activation` option enabled, and do not filter out `INFO` spans of the target
//! `unisono`; see `examples/support/traces.rs`.
//!
//! To send the traces of the `shop` example to Jaeger:
//!
//! ```sh
//! OTEL_EXPORTER_OTLP_ENDPOINT=http://127.0.0.1:4318 cargo run --example shop --features example-otlp -- --web
//! ```
//!
//! ```text
//!   POST /api/cart                     larry
//!   └─ saved-cart     client           larry
//!      └─ saved-cart  server           gary      unisono.mailbox.duration = 0.00004
//!         └─ save                      gary      until a second node has the state
//! ```
//!
//! # Spans
//!
//! | Message | Sender's span (name, kind) | Receiver's span (name, kind) | The receiver's span is |
//! |---|---|---|---|
//! | call | `NAME`, client | `NAME`, server | a child span |
//! | cast | `send NAME`, producer | `process NAME`, consumer | a child span |
//! | topic message, or job attempt | `send NAME`, producer | `process NAME`, consumer | a new trace, with a span link |
//!
//! `NAME` is the name of the role, entity type, handler, topic or queue. Spans contain no payloads, entity keys or
//! error messages.
//!
//! | Attribute | Value |
//! |---|---|
//! | `rpc.system.name`, `messaging.system` | `unisono` |
//! | `rpc.method`, `messaging.destination.name` | `NAME` |
//! | `messaging.destination.template` | the topic's [name template](crate::topic::Topic::span_template) |
//! | `server.address`, `server.port` | the node that the call was last sent to |
//! | `messaging.operation.name`, `messaging.operation.type` | `send` or `process` |
//! | `messaging.message.id` | the job's id or key |
//! | `error.type` | the error variant, such as `Timeout` |
//! | `unisono.endpoint.kind` | `role`, `entity`, `handler`, `topic` or `queue` |
//! | `unisono.mailbox.duration` | the seconds that the message waited in the mailbox |
//!
//! # Continue the trace
//!
//! Handlers, jobs, servers and saved entities run within the receiver's span. If you read a [`Mailbox`], an
//! [`EntityMailbox`] or a [`Subscription`] in your own loop, enter the span yourself:
//!
//! ```no_run
//! # use unisono::{RoleContext, role::{Message, RoleProtocol, RoleResult}};
//! # struct Gate;
//! # impl RoleProtocol for Gate {
//! #     type Call = String;
//! #     type Reply = bool;
//! #     type Cast = ();
//! # }
//! # async fn is_paid(_: String) -> bool { true }
//! use tracing::Instrument as _;
//!
//! async fn gate(context: RoleContext) -> RoleResult {
//!     let mut mailbox = context.mailbox::<Gate>();
//!     while let Some(message) = mailbox.next().await {
//!         if let Message::Call(plate, responder) = message {
//!             responder.reply(is_paid(plate).instrument(mailbox.span()).await);
//!         }
//!     }
//!     Ok(())
//! }
//! ```
//!
//! # Limits
//!
//! - Timer ticks, alarms, and messages through a [`LocalServer`] do not propagate the trace context.
//! - Baggage is not propagated, and `tracestate` is truncated to 512 bytes.
//! - If a trace context is malformed or makes its message too large, the message is delivered without the context. The
//!   trace context of a job that a saved entity enqueues counts towards the entity's state size limit.

#[cfg(doc)]
use crate::{entity::EntityMailbox, role::Mailbox, server::LocalServer, topic::Subscription};
