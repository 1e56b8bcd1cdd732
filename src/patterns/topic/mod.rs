//! Topics: messages by name, to all subscribers on all nodes.
//!
//! ```text
//!   Topic::publish ─┬─ this node ───────────────────────────────────────────────────▶ TopicLog ─▶ Subscription
//!                   └─ each interested peer ─▶ TopicFlow ─▶ TopicLink ─▶ TopicLink ─▶ TopicLog ─▶ Subscription
//!                                                 ▲───────────── credit ──────────────────┘
//! ```
//!
//! Interest is one presence entry for each node and topic. A publisher appends its message to a flow for each peer
//! with such an entry. The event loop takes packets from the flows in turn, as far as the window of the link allows. So
//! a burst shares packets, and a call waits behind one window at most. Arriving messages go from the event loop
//! straight into the log. One task does what is rare: probes, and changes of members and of interest.
//!
//! The link repeats lost packets, so a message is lost only where a node decides so, and that node reports it:
//!
//! | Cause | Reported by |
//! |---|---|
//! | a subscriber is too slow | its cursor in the log |
//! | a flow is full, or its peer is Down | `TopicRecord::Refused`, when there is room again |
//! | the peer went Down with messages under way | `TopicRecord::Lost`, when it is back |
//! | the publisher did not know of the interest | `TopicRecord::Skipped`, when it learns of it |
//! | the publisher is Down, or gone without `TopicRecord::Goodbye` | the node of the subscriber |

mod error;
mod flow;
mod hub;
mod inbound;
mod link;
mod local;
mod log;
mod members;
mod outbound;
mod publisher;
mod record;
mod state;
mod subscription;
#[cfg(feature = "metrics-data")]
mod summary;

pub use error::{Missed, TopicError};
pub(crate) use hub::install_topic_hub;
pub use outbound::PublishOutcome;
pub use publisher::Topic;
#[cfg(feature = "internals")]
pub use record::recode_topic_packet;
pub use subscription::Subscription;
