//! The traits through which the event loop uses an engine and a store. Tests replace both with scripted ones.

use std::sync::Arc;

use tokio::sync::watch;

use crate::encryption::KeySet;
use crate::engine::{DoctorOnlyEngine, Engine, EngineEncryptionLayer, Input, Output, Status, StreamId};
use crate::id::ReplicaId;
use crate::recording::EngineWithRecorder;
use crate::store::Store;
use crate::time::{Instant, Now};

/// A state machine without IO: it takes inputs and gives outputs.
///
/// After every [`handle`](StateMachine::handle), the caller calls [`poll_output`](StateMachine::poll_output) until it
/// returns `None`, and then [`poll_timeout`](StateMachine::poll_timeout) once.
pub trait StateMachine: Send + 'static {
    /// Whether beacons announce this machine to other nodes.
    const IS_NODE: bool = true;

    /// Handles an input.
    fn handle(&mut self, now: Now, input: Input);
    /// The next output; `None` when there are no more.
    fn poll_output(&mut self) -> Option<Output>;
    /// When the machine needs [`Input::Deadline`], if no other input comes before.
    fn poll_timeout(&self) -> Option<Instant>;
    /// The first status, before any input is handled.
    fn status(&self) -> Arc<Status>;
    /// Whether a stream carries only application messages.
    fn carries_only_messages(&self, _stream: StreamId) -> bool {
        false
    }
}

/// A store that signals when it has something to send.
pub trait OutboxNotifier: Send + Sync {
    /// Sets what to call whenever the outbox goes from empty to non-empty, and now and then while rows are added.
    fn on_outbox(&self, waker: Box<dyn Fn() + Send + Sync>);
}

impl StateMachine for Engine {
    fn handle(&mut self, now: Now, input: Input) {
        Engine::handle(self, now, input);
    }

    fn poll_output(&mut self) -> Option<Output> {
        Engine::poll_output(self)
    }

    fn poll_timeout(&self) -> Option<Instant> {
        Engine::poll_timeout(self)
    }

    fn status(&self) -> Arc<Status> {
        Arc::new(Engine::status(self))
    }

    fn carries_only_messages(&self, stream: StreamId) -> bool {
        Engine::carries_only_messages(self, stream)
    }
}

impl StateMachine for DoctorOnlyEngine {
    const IS_NODE: bool = false;

    fn handle(&mut self, now: Now, input: Input) {
        self.on_input(now, &input);
    }

    fn poll_output(&mut self) -> Option<Output> {
        self.0.poll_output()
    }

    fn poll_timeout(&self) -> Option<Instant> {
        self.next_probe_round_at()
    }

    fn status(&self) -> Arc<Status> {
        Arc::new(self.0.status())
    }
}

/// In a box, because the tasks and the stack of a start hold several copies of what they move.
impl StateMachine for Box<EngineWithRecorder> {
    fn handle(&mut self, now: Now, input: Input) {
        self.recorder.run_and_record_input(&mut self.engine, now, input);
    }

    fn poll_output(&mut self) -> Option<Output> {
        self.engine.poll_output()
    }

    fn poll_timeout(&self) -> Option<Instant> {
        self.engine.poll_timeout()
    }

    fn status(&self) -> Arc<Status> {
        StateMachine::status(&self.engine)
    }

    fn carries_only_messages(&self, stream: StreamId) -> bool {
        self.engine.carries_only_messages(stream)
    }
}

/// A state machine whose datagrams are sealed and opened with the present keys.
pub(super) struct EncryptingStateMachine<M> {
    pub(super) machine: M,
    pub(super) encryption: EngineEncryptionLayer,
    pub(super) keys: watch::Receiver<KeySet>,
}

impl<M> EncryptingStateMachine<M> {
    /// Whether a member has sent sealed datagrams.
    pub(super) fn does_member_encrypt(&self, member: ReplicaId) -> bool {
        self.encryption.seal_endpoint().has_replica_sent_sealed(member)
    }
}

impl<M: StateMachine> StateMachine for EncryptingStateMachine<M> {
    fn handle(&mut self, now: Now, input: Input) {
        if self.keys.has_changed().unwrap_or(false) {
            let keys = self.keys.borrow_and_update().clone();
            self.encryption.set_keys(now, keys);
        }
        if let Some(input) = self.encryption.on_input(now, input) {
            self.machine.handle(now, input);
        }
    }

    fn poll_output(&mut self) -> Option<Output> {
        self.encryption.poll_output(|| self.machine.poll_output())
    }

    fn poll_timeout(&self) -> Option<Instant> {
        self.machine.poll_timeout()
    }

    fn status(&self) -> Arc<Status> {
        self.machine.status()
    }

    fn carries_only_messages(&self, stream: StreamId) -> bool {
        self.machine.carries_only_messages(stream)
    }
}

impl OutboxNotifier for Store {
    fn on_outbox(&self, waker: Box<dyn Fn() + Send + Sync>) {
        Store::on_outbox(self, waker);
    }
}
