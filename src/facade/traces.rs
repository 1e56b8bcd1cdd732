//! One trace across nodes, with OpenTelemetry.
//!
//! With the feature `opentelemetry`, a message that is sent within a span carries the W3C trace context. Add the layer
//! of **tracing-opentelemetry 0.34** (with opentelemetry 0.33) to your subscriber; other versions do not work. Leave
//! its context activation on, and let it see the level `INFO` of the target `unisono`, as `examples/support/traces.rs`
//! does.
//!
//! To send the traces of the example shop to Jaeger:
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
//! | Message | Sender's span | Receiver's span | The receiver's span is |
//! |---|---|---|---|
//! | call | `NAME`, client | `NAME`, server | a child |
//! | cast | `send NAME`, producer | `process NAME`, consumer | a child |
//! | topic message, or attempt of a job | `send NAME`, producer | `process NAME`, consumer | a new trace, with a link |
//!
//! `NAME` is the name of the role, entity type, handler, topic or queue. Spans contain no values, keys of entities or
//! error texts.
//!
//! | Attribute | Value |
//! |---|---|
//! | `rpc.system.name`, `messaging.system` | `unisono` |
//! | `rpc.method`, `messaging.destination.name` | `NAME` |
//! | `messaging.destination.template` | the [template](crate::topic::Topic::span_template) of a topic |
//! | `server.address`, `server.port` | the node that was called last |
//! | `messaging.operation.name`, `messaging.operation.type` | `send` or `process` |
//! | `messaging.message.id` | the id or key of a job |
//! | `error.type` | the variant, such as `Timeout` |
//! | `unisono.endpoint.kind` | `role`, `entity`, `handler`, `topic` or `queue` |
//! | `unisono.mailbox.duration` | the seconds spent in the mailbox |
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
//! #     const NAMED: bool = true;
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
//! - Ticks, alarms, and messages through a [`LocalServer`] continue no trace.
//! - Baggage is not carried, and a `tracestate` is shortened to 512 bytes.
//! - If a context is malformed or makes its message too large, the message arrives without it. But when a saved entity
//!   enqueues a job, the context counts towards the size of its state.

#[cfg(doc)]
use crate::{entity::EntityMailbox, role::Mailbox, server::LocalServer, topic::Subscription};
