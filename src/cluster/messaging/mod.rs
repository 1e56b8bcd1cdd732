//! Messages to roles, and named handlers on nodes.
//!
//! ```text
//!   RoleRef, NodeRef ─┬─ this node ────────────────────────────────────────────────────▶ Inbox ─▶ Mailbox, handler
//!        ▲            └─ another node ─▶ MessageRouter ── AppMessage ─▶ MessageRouter ─▶ Inbox ─▶ ...
//!        └───────────── answer ◀──────── MessageRouter ◀─ AppMessage ── MessageRouter ◀─ Responder
//! ```
//!
//! Calls and casts with values of the application come in. Answers go out, or a [`MessageError`].
//!
//! Whether a retry is safe depends on one fact: has the receiver *begun* the message? It has, once the mailbox has
//! returned the message, or once the handler was called. A message that was certainly not begun may be sent again, to
//! another instance. Any other message is never sent again, so each message is processed at most once.
//!
//! Application messages go directly between two nodes. If their link is broken while both live, the engine sends them
//! over a member that reaches both. The errors and the rule for retries are the same on both paths.
//!
//! The `MessageRouter` of a node keeps the calls that it has sent, and the inboxes of its roles and handlers. A role
//! has an inbox from its start to its end. So messages that arrive before the role asks for its mailbox are kept, and
//! calls that wait when it ends go back to their callers. Within a node, values are passed on as they are, after a
//! check that they could be sent. Between nodes, the sending task encodes them and the receiving task decodes them; the
//! event loop reads only the header of a message.
//!
//! A cast has no caller that could send it again. So the node passes on the casts that an instance leaves behind when
//! it is asked to end (`cast_handover`), and counts each cast that it drops.

mod all_nodes;
mod backoff;
mod body;
mod call_metrics;
mod cast_handover;
mod cast_offer;
mod delivery;
mod endpoint;
mod error;
mod failures;
mod handler;
mod held_reply;
mod inbox;
mod keyed_inbox;
mod mailbox;
mod message_key;
mod node_ref;
mod overdraft;
mod overload_log;
mod packet;
mod pending_casts;
mod protocol;
mod role_ref;
mod route;
mod router;
mod shedding;
mod span;
mod timed_call;
mod topic_transport;
mod undecoded;

pub use all_nodes::AllNodes;
pub(crate) use backoff::yield_on_error;
pub(crate) use endpoint::EndpointKind;
pub use error::{HandlerError, MessageError, TryNextError};
#[cfg(feature = "testkit")]
pub(crate) use failures::{Failure, FailureLog};
pub use handler::HandlerConfig;
pub(crate) use handler::{ErasedHandler, erase_handler_types, spawn_handler};
pub(crate) use held_reply::HeldReply;
pub(crate) use inbox::Inbox;
pub(crate) use keyed_inbox::{
    KeyActivity, KeyReceiver, KeyedInbox, OwnCallError, OwnWork, ReceiverEnd, ReceiverSignals, ReceiverState,
};
pub(crate) use mailbox::Receipt;
pub use mailbox::{Mailbox, Message, Responder};
pub(crate) use message_key::MessageKey;
pub use node_ref::NodeRef;
pub(crate) use overdraft::BudgetOverdraft;
pub(crate) use packet::begin_topic_message;
pub use protocol::RoleProtocol;
pub use role_ref::RoleRef;
pub(crate) use router::{LocalNodeView, MessageRouter};
pub(crate) use shedding::{Shedder, delay_before_full, is_shedding_enabled};
pub(crate) use span::MessageSpan;
pub(crate) use timed_call::{CancelGuard, TimedCall};
pub(crate) use topic_transport::TopicTransport;
pub(crate) use undecoded::{DecodeCause, DecodeFailure, DroppedFields};
#[cfg(feature = "internals")]
pub use {cast_offer::recode_offer, packet::recode_packet};
