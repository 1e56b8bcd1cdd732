//! [`HeldReply`]: the answer to a call, without its type, while it may not leave yet.

use crate::driver::panic_guard::catch_panic;
use crate::engine::PendingReply;
use crate::util::log::log;

/// Gets `Ok` to release the answer, or the reason why the call fails instead.
type Finish = Box<dyn FnOnce(Result<(), &str>) + Send>;

/// If this is dropped, the caller learns that its call may have run.
pub(crate) struct HeldReply {
    /// The answer to a caller on another node. The engine sends it.
    pub(crate) message: Option<PendingReply>,
    finish: Option<Finish>,
}

impl HeldReply {
    pub(crate) fn new(message: Option<PendingReply>, finish: impl FnOnce(Result<(), &str>) + Send + 'static) -> Self {
        Self { message, finish: Some(Box::new(finish)) }
    }

    /// Call this once the engine has taken care of the message, if there is one.
    pub(crate) fn release(mut self) {
        self.finish(Ok(()));
    }

    pub(crate) fn fail(mut self, why: &str) {
        self.finish(Err(why));
    }

    fn finish(&mut self, outcome: Result<(), &str>) {
        // This may run on the node's thread, and drops the value if no caller waits for it.
        if let Some(Err(why)) = self.finish.take().map(|finish| catch_panic(|| finish(outcome))) {
            log!(error, why, "a reply's `Drop` implementation panicked");
        }
    }
}

impl Drop for HeldReply {
    fn drop(&mut self) {
        self.finish(Err("the server stopped before its writes were safe"));
    }
}
