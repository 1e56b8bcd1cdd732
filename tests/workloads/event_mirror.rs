//! What an application concludes from a node's events, compared with that node's status.
//!
//! `tests/outcomes` builds this file with released libraries too, so it uses only their interface.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use unisono::{Cluster, Event, NodeId, ReplicaId, Status};

#[derive(Clone)]
pub struct EventMirror(Arc<Mutex<Mirror>>);

#[derive(Default)]
struct Mirror {
    /// By name, as in a hash ring.
    members: BTreeSet<NodeId>,
    /// The events that the status did not show. It may have been newer: then another event about the subject follows.
    /// If the status comes to show the event instead, it was older.
    unshown: BTreeMap<Subject, Event>,
    early: Vec<Event>,
    /// The events about members.
    history: Vec<Event>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Subject {
    Member(ReplicaId),
    Role(String),
}

fn is_shown(event: &Event, status: &Status) -> bool {
    let is_in_view = |replica| status.members.iter().any(|member| member.replica == replica && member.in_view);
    let own_token = |role| Some(status.role(role)?.running().find(|host| host.replica == status.replica)?.token);
    match event {
        Event::Joined { replica, .. } | Event::Rejoined { replica, .. } => is_in_view(*replica),
        Event::Down { replica, .. } | Event::Left { replica, .. } => !is_in_view(*replica),
        Event::RoleStarted { role, token } | Event::RoleTokenRaised { role, token } => own_token(role) >= Some(*token),
        Event::RoleStopped { role, .. } => own_token(role).is_none(),
        _ => true,
    }
}

impl Mirror {
    fn on_event(&mut self, event: Event, status: &Status) {
        let subject = match &event {
            Event::Joined { node, replica } | Event::Rejoined { node, replica } => {
                self.members.insert(node.clone());
                Subject::Member(*replica)
            }
            Event::Down { node, replica, .. } | Event::Left { node, replica } => {
                self.members.remove(node);
                Subject::Member(*replica)
            }
            Event::RoleStarted { role, .. }
            | Event::RoleTokenRaised { role, .. }
            | Event::RoleStopped { role, .. }
            | Event::RoleAborted { role, .. }
            | Event::RoleStays { role } => Subject::Role(role.clone()),
            _ => return,
        };
        if matches!(subject, Subject::Member(_)) {
            self.history.push(event.clone());
        }
        self.unshown.remove(&subject);
        if !is_shown(&event, status) {
            self.unshown.insert(subject, event);
        }
    }

    fn on_status(&mut self, status: &Status) {
        self.early.extend(self.unshown.values().filter(|event| is_shown(event, status)).cloned());
        self.unshown.retain(|_, event| !is_shown(event, status));
    }
}

impl EventMirror {
    /// Call this before the node has joined.
    pub fn follow(node: &Cluster) -> Self {
        let mirror = Self(Arc::default());
        let (node, shared) = (node.clone(), Arc::clone(&mirror.0));
        let (mut events, mut statuses) = (node.events(), node.watch_status());
        tokio::spawn(async move {
            loop {
                tokio::select! {
                    biased;
                    Some(event) = events.next() => shared.lock().unwrap().on_event(event.unwrap(), &node.status()),
                    Some(_) = statuses.next() => shared.lock().unwrap().on_status(&node.status()),
                    else => return,
                }
            }
        });
        mirror
    }

    /// The events that came before the status that shows them.
    pub fn early_events(&self) -> Vec<Event> {
        self.0.lock().unwrap().early.clone()
    }

    pub fn member_events(&self) -> Vec<Event> {
        self.0.lock().unwrap().history.clone()
    }

    /// The members that are only in the node's view, or only in the set that its events give.
    pub fn wrong_members(&self, node: &Cluster) -> Vec<NodeId> {
        let status = node.status();
        let others = status.members.iter().filter(|member| member.in_view && member.replica != status.replica);
        let view: BTreeSet<_> = others.map(|member| member.node.clone()).collect();
        view.symmetric_difference(&self.0.lock().unwrap().members).cloned().collect()
    }
}
