//! The tasks of roles: the factories that build them, and the context that each task gets.
//!
//! ```text
//!   engine: StartRole ─▶ driver ─▶ FactoryRoleRunner::build ─▶ factory(RoleContext) ─▶ the application's future
//!   engine: StopRole  ─▶ driver ─▶ RoleTaskControl ─▶ RoleContext::stopped() ─▶ the future ends, or is aborted
//! ```
//!
//! A context holds a [`Cluster`](crate::Cluster) that does not own the node: the task of a role does not keep its node
//! alive.

mod context;
mod factories;
mod handler;
mod pin;
mod slow_start;

pub use context::{ArgumentsError, HandOverError, ReadinessGuard, RoleContext, RoleError, RoleResult};
pub(crate) use factories::{DiskUse, RoleFactories, StartHook, format_error_chain};
pub(crate) use handler::CallHandlerFactories;
pub use handler::HandlerContext;
pub use pin::{PinError, PinGuard};
pub(crate) use slow_start::SLOW_ROLE_START;
