//! [`EventLogBuffer`]: the bounded memory behind a [`Story`], and its dumps.
//!
//! It is bounded by count and not by age, so that a quiet node still shows its last trouble. It is always on, and takes
//! events and commands, not datagrams or rows.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::mem::discriminant;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, Once, Weak};

#[cfg(feature = "inspector")]
use tokio::sync::broadcast;

use super::causes::RecentChanges;
use super::file::{create_private_file, expand_node_placeholder};
use super::story::{Story, StoryEntry};
use crate::engine::{Command, Event, EventLines};
use crate::id::{NodeId, ReplicaId};
use crate::time::WallTime;
use crate::util::sync::IgnorePoison as _;
use crate::util::text::Escaped;

/// Maximum number of entries.
const MAX_EVENT_LOG_ENTRIES: usize = 2_048;
/// Maximum length of a text, in bytes.
const MAX_EVENT_LOG_TEXT_BYTES: usize = 256;
/// Maximum number of requests that wait for a subscriber.
#[cfg(feature = "inspector")]
const MAX_UNREAD_REQUESTS: usize = 1_024;

/// The event logs that any panic of this process dumps.
static LOGS_TO_DUMP_ON_PANIC: Mutex<Vec<Weak<EventLogBuffer>>> = Mutex::new(Vec::new());

/// The event log of one node: a ring buffer of its last entries.
pub(crate) struct EventLogBuffer {
    node: NodeId,
    wall_ms: Box<dyn Fn() -> u64 + Send + Sync>,
    state: Mutex<EventLogState>,
    /// The file for dumps. It is locked during a dump, which the node does not wait for.
    path: Mutex<Option<PathBuf>>,
}

#[derive(Default)]
struct EventLogState {
    entries: VecDeque<StoryEntry>,
    dropped: u64,
    lines: EventLines,
    changes: RecentChanges,
    /// Created for the first subscriber.
    #[cfg(feature = "inspector")]
    requests: Option<broadcast::Sender<StoryEntry>>,
    /// The last event of each problem that lasts, and that no other state shows. The doctor reads them.
    problems: Vec<Event>,
}

impl EventLogBuffer {
    pub(crate) fn new(node: NodeId, wall_ms: Box<dyn Fn() -> u64 + Send + Sync>) -> Self {
        Self { node, wall_ms, state: Mutex::default(), path: Mutex::default() }
    }

    /// Logs an event, and returns its line; `None` if the line of an earlier event stands for it.
    pub(crate) fn log_event(&self, event: &Event) -> Option<String> {
        self.track_problem(event);
        let now_ms = (self.wall_ms)();
        let line = self.state.lock().ignore_poison().lines.line(now_ms, event)?;
        let text = line.to_string();
        if matches!(event, Event::LookedUp { error: None, .. }) {
            return Some(text);
        }
        let parts = line.what_and_cause();
        let (what, cause) = parts.as_ref().map_or((&*text, None), |(what, cause)| (what, Some(&**cause)));
        let mut state = self.state.lock().ignore_poison();
        state.changes.on_event(now_ms, &self.node, event, what);
        let guess = match event {
            Event::RoleStarted { role, .. } | Event::RoleMoves { role, .. } => state.changes.cause_for(now_ms, role),
            _ => None,
        };
        drop(state);
        self.push_entry(what, cause.or(guess.as_deref()));
        Some(text)
    }

    fn track_problem(&self, event: &Event) {
        match event {
            Event::AddressLost { .. } | Event::KeyFileIgnored { .. } | Event::FoundedAfterEmptyLookup { .. } => {
                self.end_problem(|former| discriminant(former) == discriminant(event));
                self.state.lock().ignore_poison().problems.push(event.clone());
            }
            Event::Joined { .. } => self.end_problem(|it| matches!(it, Event::FoundedAfterEmptyLookup { .. })),
            _ => {}
        }
    }

    /// Notes the end of the problems whose events match.
    pub(crate) fn end_problem(&self, is_over: impl Fn(&Event) -> bool) {
        self.state.lock().ignore_poison().problems.retain(|event| !is_over(event));
    }

    /// The events of the problems that last, and that no other state shows.
    pub(crate) fn problems(&self) -> Vec<Event> {
        self.state.lock().ignore_poison().problems.clone()
    }

    /// Logs a command if it changes something.
    pub(crate) fn log_command(&self, command: &Command) {
        let what = match command {
            Command::Leave { .. } => "leave".to_owned(),
            Command::SetTiming { .. } => "change its timing settings".to_owned(),
            Command::SetCordoned { cordoned: true, .. } => "cordon itself".to_owned(),
            Command::SetCordoned { cordoned: false, .. } => "uncordon itself".to_owned(),
            Command::Evict { node, .. } => format!("forget {node}"),
            Command::AddRole { spec, .. } => format!("add the role {}", spec.name),
            Command::RemoveRole { role, .. } => format!("remove the role {role}"),
            Command::ResetRole { role, .. } => format!("reset the role {role}"),
            Command::RemoveEntityType { entity, .. } => format!("remove the entity type {entity}"),
            _ => return,
        };
        let (now_ms, what) = ((self.wall_ms)(), format!("this node was asked to {what}"));
        self.state.lock().ignore_poison().changes.on_command(now_ms, command, &what);
        self.log_request(&what, None);
    }

    /// Logs a request for a change, or its outcome. No event reports these, so subscribers get the entry.
    pub(crate) fn log_request(&self, what: &str, cause: Option<&str>) {
        self.push_entry(what, cause);
        #[cfg(feature = "inspector")]
        {
            let requests = self.state.lock().ignore_poison().requests.clone();
            if let Some(requests) = requests {
                // An error means that the channel has no subscribers.
                let _ = requests.send(self.new_entry(what, cause));
            }
        }
    }

    /// Subscribes to the entries of [`Self::log_request`].
    #[cfg(feature = "inspector")]
    pub(crate) fn requests(&self) -> broadcast::Receiver<StoryEntry> {
        let mut state = self.state.lock().ignore_poison();
        state.requests.get_or_insert_with(|| broadcast::Sender::new(MAX_UNREAD_REQUESTS)).subscribe()
    }

    fn new_entry(&self, what: &str, cause: Option<&str>) -> StoryEntry {
        StoryEntry {
            at: WallTime::from_millis((self.wall_ms)()),
            what: truncate_to_line(what),
            cause: cause.map(truncate_to_line),
        }
    }

    pub(super) fn push_entry(&self, what: &str, cause: Option<&str>) {
        let entry = self.new_entry(what, cause);
        let mut state = self.state.lock().ignore_poison();
        if state.entries.len() == MAX_EVENT_LOG_ENTRIES {
            state.entries.pop_front();
            state.dropped += 1;
        }
        state.entries.push_back(entry);
    }

    pub(crate) fn snapshot(&self) -> Story {
        let state = self.state.lock().ignore_poison();
        Story { node: self.node.clone(), entries: state.entries.iter().cloned().collect(), dropped: state.dropped }
    }

    /// Sets where dumps go. Each process has a file of its own.
    pub(crate) fn set_dump_directory(&self, directory: &Path, run: ReplicaId) {
        let name = format!("unisono-{{node}}-{:016x}.story", run.0);
        *self.path.lock().ignore_poison() = Some(directory.join(expand_node_placeholder(name.as_ref(), &self.node)));
    }

    pub(crate) fn dump(&self) -> io::Result<PathBuf> {
        let path = self.path.lock().ignore_poison();
        let path = path.as_ref().ok_or_else(|| io::Error::other("the node has not started yet"))?;
        create_private_file(path)?.write_all(format!("{}\n", self.snapshot()).as_bytes())?;
        Ok(path.clone())
    }

    /// Logs a panic, and dumps the event log.
    pub(crate) fn log_panic_and_dump(&self, what: &str, why: &str) -> io::Result<PathBuf> {
        self.push_entry(what, Some(why));
        self.dump()
    }

    /// Lets every panic of this process dump this event log, for as long as it exists.
    pub(crate) fn dump_on_panic(self: &Arc<Self>) {
        static INSTALL_PANIC_HOOK: Once = Once::new();
        INSTALL_PANIC_HOOK.call_once(|| {
            let former = std::panic::take_hook();
            std::panic::set_hook(Box::new(move |panic| {
                let rings = LOGS_TO_DUMP_ON_PANIC.lock().ignore_poison().clone();
                for ring in rings.iter().filter_map(Weak::upgrade) {
                    // Nothing is logged: the panic may come from the logger.
                    let _ = ring.log_panic_and_dump("a thread of this process panicked", &panic.to_string());
                }
                former(panic);
            }));
        });
        let (mut rings, own) = (LOGS_TO_DUMP_ON_PANIC.lock().ignore_poison(), Arc::downgrade(self));
        rings.retain(|ring| ring.strong_count() > 0 && !ring.ptr_eq(&own));
        rings.push(own);
    }
}

impl std::fmt::Debug for EventLogBuffer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Ring").field("node", &self.node).finish_non_exhaustive()
    }
}

/// The beginning of a text, on one line.
fn truncate_to_line(text: &str) -> String {
    let text = Escaped(text).to_string();
    let start = (0..=text.len().min(MAX_EVENT_LOG_TEXT_BYTES)).rev().find_map(|end| text.get(..end));
    start.unwrap_or_default().to_owned()
}
