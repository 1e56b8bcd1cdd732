//! [`StopNodeOnDrop`]: what happens when the application drops its last handle.

use std::sync::atomic::Ordering;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use tokio::time::timeout;

use crate::cluster::node::Node;
use crate::driver::Ended;
use crate::engine::{Command, ReplicateTo, Reply};
use crate::persistence::FlushError;
use crate::util::log::log;
use crate::util::text::Escaped;

/// For so long, the drop may block.
const MAX_DROP_TIME: Duration = Duration::from_secs(1);
/// The rest of that time is for the log.
const FLUSH_TIMEOUT: Duration = Duration::from_millis(900);

/// Held only by the handles of the application. Flushes the last writes, and then stops the node as a crash would.
pub(super) struct StopNodeOnDrop(pub(super) Arc<Node>);

impl Drop for StopNodeOnDrop {
    fn drop(&mut self) {
        let is_crash = matches!(self.0.context.node_end_reason_if_ended(), None | Some(Ended::Runtime));
        let has_recipient = self.0.disk.get().is_some() || self.0.status().members.len() > 1;
        if is_crash && has_recipient && !self.0.is_simulated.load(Ordering::Relaxed) {
            flush_on_another_thread(&self.0);
        }
        self.0.stop(Ended::Stopped);
    }
}

/// The dropping thread may run a runtime, and may hold the lock of the store or of the logger.
fn flush_on_another_thread(node: &Arc<Node>) {
    let can_send = node.spawner.runs_while_this_thread_blocks();
    let log = node.spawner.log_scope();
    let node = Arc::clone(node);
    let (done, is_done) = mpsc::channel::<()>();
    let flush = async move {
        tokio::join!(commit_last_writes(&node), send_last_writes(&node, can_send));
    };
    #[expect(clippy::disallowed_methods, reason = "no runtime is certain to run")]
    let _detached = std::thread::Builder::new().name("unisono-flush".to_owned()).spawn(move || {
        if let Ok(runtime) = tokio::runtime::Builder::new_current_thread().enable_time().build() {
            runtime.block_on(log.attach(flush));
        }
        drop(done);
    });
    let _ = is_done.recv_timeout(MAX_DROP_TIME);
}

async fn commit_last_writes(node: &Node) {
    let Some(disk) = node.disk.get() else { return };
    let commit = async {
        match disk.flush().await {
            Ok(()) => None,
            Err(FlushError::Failed(why)) => Some(why),
            Err(FlushError::Closed) => disk.closed().await,
        }
    };
    if let Some(why) = timeout(FLUSH_TIMEOUT, commit).await.unwrap_or_else(|_| Some("it is too slow".to_owned())) {
        log!(warn, target: "unisono",
            "the last handle to the node was dropped, and its disk lacks the last changes: {}; call `leave` before \
             the program ends", Escaped(&why));
    }
    // The writer merges its log when it ends, and a rollback needs that.
    disk.close();
    disk.closed().await;
}

async fn send_last_writes(node: &Node, can_send: bool) {
    let store = &node.context.store;
    if store.unacked_writes() == 0 || node.status().members.len() < 2 {
        return;
    }
    let until = store.last_application_write();
    let replicated = async {
        let command = |request| Command::WaitReplicated { request, until, who: ReplicateTo::Count(1) };
        let mut replies = node.commander.request(command).await.ok()?;
        while !matches!(replies.next().await?, Reply::ReplicateTo { .. }) {}
        Some(())
    };
    let statuses = node.status_receiver();
    if can_send {
        tokio::select! {
            biased;
            _ = timeout(FLUSH_TIMEOUT, replicated) => {}
            _ = statuses.wait_for(|status| status.is_alone()) => {}
        }
    }
    if let unacked @ 1.. = store.unacked_writes() {
        log!(warn, target: "unisono",
            "the last handle to the node was dropped, and no member has confirmed its last {unacked} writes, which may \
             be lost; call `leave` before the program ends");
    }
}
