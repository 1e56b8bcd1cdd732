//! One trace across nodes, with OpenTelemetry.
//!
//! With the feature `opentelemetry`, a message that is sent within a span carries the W3C trace context.
//! Install the layer of **tracing-opentelemetry 0.34** (with opentelemetry 0.33) in your subscriber, and let it see the
//! level `INFO` of the target `unisono`. With another version of these crates, or without the layer's context
//! activation, messages carry nothing. `examples/support/traces.rs` is such a set-up. To see the shop's traces in
//! Jaeger, or in any other receiver of OTLP over HTTP:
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
//! | Message | Sender | Receiver | The receiver is |
//! |---|---|---|---|
//! | call to a role, an entity or a handler | `NAME`, client | `NAME`, server | a child |
//! | cast | `send NAME`, producer | `process NAME`, consumer | a child |
//! | topic message | `send NAME`, producer | `process NAME`, consumer, for each subscriber | a new trace, with a link |
//! | job | `send NAME`, producer | `process NAME`, consumer, for each attempt | a new trace, with a link |
//!
//! `NAME` is that of the role, entity type, handler, topic or queue. Keys, values and texts of errors are in no span.
//! If your topics have ids in their names, give them a [template](crate::topic::Topic::span_template).
//!
//! | Attribute | Value |
//! |---|---|
//! | `rpc.system.name`, `messaging.system` | `unisono` |
//! | `rpc.method`, `messaging.destination.name` | `NAME` |
//! | `messaging.destination.template` | the template of a topic, which then replaces `NAME` in the name of the span |
//! | `server.address`, `server.port` | of a client: the node that it has called last |
//! | `messaging.operation.name`, `messaging.operation.type` | `send` or `process` |
//! | `messaging.message.id` | the id of a job, which is its key if it has one |
//! | `error.type` | the variant of the error, such as `Timeout` |
//! | `unisono.endpoint.kind` | `role`, `entity`, `handler`, `topic` or `queue` |
//! | `unisono.mailbox.duration` | the seconds for which a call or cast has waited in the mailbox |
//!
//! # Continue the trace
//!
//! Handlers, jobs, and the methods of servers and saved entities run within the receiver's span. In a loop of your own
//! over a [`Mailbox`], an [`EntityMailbox`] or a [`Subscription`], enter it yourself:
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
//! A span that a role opens by itself, as for a tick, begins a trace of its own.
//!
//! # Limits
//!
//! - Outside any span, a message has no additional byte. A sender that is not sampled only passes its context on. Its
//!   receiver is then a child, also of a topic message or a job, so a sampler that follows the parent drops it too.
//! - The context takes 35 bytes, and a `tracestate` of up to 512 bytes. A longer one loses its entries above 128 bytes,
//!   and then its last ones. Baggage is not carried.
//! - A malformed context is dropped, and so is one that would make its message too large; the message arrives. But the
//!   context of a job in an outbox counts against the size of the saved state.
//! - Nodes of release 0.1.1 and earlier get no context. While one is in the view, casts and topic messages have none.
//! - Alarms, and messages through a [`LocalServer`], continue no trace.

#[cfg(doc)]
use crate::{entity::EntityMailbox, role::Mailbox, server::LocalServer, topic::Subscription};
