//! The inputs of an engine, as format 1 holds them.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use serde::Deserialize;

use super::config::TimingV1;
use crate::engine::{AppHealth, AppMessage, Command, Input, ReplicateTo, RequestId, RoleReport, StreamId};
use crate::id::{NodeId, ReplicaId};
use crate::roles::{InstanceId, RoleSpec};
use crate::time::Instant;

#[derive(Deserialize)]
pub(crate) enum InputV1 {
    Datagram { from: SocketAddr, bytes: Bytes },
    Moved { address: SocketAddr },
    Discovered { address: SocketAddr },
    Beacon { address: SocketAddr, replica: ReplicaId },
    ForeignBeacon { address: SocketAddr, cluster: u64 },
    Accepted { stream: StreamId, from: SocketAddr },
    Connected { stream: StreamId },
    ConnectFailed { stream: StreamId, refused: bool },
    Frame { stream: StreamId, bytes: Bytes },
    Flushed { stream: StreamId },
    Closed { stream: StreamId },
    Unreachable { to: SocketAddr },
    StoreChanged,
    Deadline,
    Role(RoleReportV1),
    Command(CommandV1),
    Messaging(Vec<AppMessageV1>),
    Application(AppHealth),
    RandomNumber(u64),
    KeyRefused { address: SocketAddr, keys: Vec<String> },
}

impl From<InputV1> for Input {
    fn from(old: InputV1) -> Self {
        match old {
            InputV1::Datagram { from, bytes } => Self::Datagram { from, bytes },
            InputV1::Moved { address } => Self::Moved { address },
            InputV1::Discovered { address } => Self::Discovered { address },
            InputV1::Beacon { address, replica } => Self::Beacon { address, replica },
            InputV1::ForeignBeacon { address, cluster } => Self::ForeignBeacon { address, cluster },
            InputV1::Accepted { stream, from } => Self::Accepted { stream, from },
            InputV1::Connected { stream } => Self::Connected { stream },
            InputV1::ConnectFailed { stream, refused } => Self::ConnectFailed { stream, refused },
            InputV1::Frame { stream, bytes } => Self::Frame { stream, bytes },
            InputV1::Flushed { stream } => Self::Flushed { stream },
            InputV1::Closed { stream } => Self::Closed { stream },
            InputV1::Unreachable { to } => Self::Unreachable { to },
            InputV1::StoreChanged => Self::StoreChanged,
            InputV1::Deadline => Self::Deadline,
            InputV1::Role(report) => Self::Role(report.into()),
            InputV1::Command(command) => Self::Command(command.into()),
            InputV1::Messaging(messages) => Self::Messaging(messages.into_iter().map(Into::into).collect()),
            InputV1::Application(app_health) => Self::Application(app_health),
            InputV1::RandomNumber(number) => Self::RandomNumber(number),
            InputV1::KeyRefused { address, keys } => {
                Self::KeyRefused { address, keys: keys.iter().filter_map(|id| id.parse().ok()).collect() }
            }
        }
    }
}

#[derive(Deserialize)]
pub(crate) enum CommandV1 {
    AwaitConverged { request: RequestId },
    AwaitTables { request: RequestId },
    WaitReplicated { request: RequestId, until: u64, who: ReplicateTo },
    Stats { request: RequestId },
    Forget { request: RequestId },
    SetTiming { request: RequestId, timing: Box<TimingV1> },
    Evict { request: RequestId, node: NodeId },
    Leave { request: RequestId, timeout_ms: u64, stop_grace_ms: u64, deadline_ms: Option<u64> },
    AddRole { request: RequestId, spec: Box<RoleSpec> },
    RemoveRole { request: RequestId, role: String },
    Explain { request: RequestId, role: String },
    WhatIf { request: RequestId },
    Keys { request: RequestId },
    EngineMetrics { request: RequestId },
    Examine { request: RequestId, beacons: bool },
    RoundTrip { request: RequestId, from: ReplicaId, to: ReplicaId },
}

impl From<CommandV1> for Command {
    fn from(old: CommandV1) -> Self {
        match old {
            CommandV1::AwaitConverged { request } => Self::AwaitConverged { request },
            CommandV1::AwaitTables { request } => Self::AwaitTables { request },
            CommandV1::WaitReplicated { request, until, who } => Self::WaitReplicated { request, until, who },
            CommandV1::Stats { request } => Self::Stats { request },
            CommandV1::Forget { request } => Self::Forget { request },
            CommandV1::SetTiming { request, timing } => Self::SetTiming { request, timing: Box::new((*timing).into()) },
            CommandV1::Evict { request, node } => Self::Evict { request, node },
            CommandV1::Leave { request, timeout_ms, stop_grace_ms, deadline_ms } => {
                Self::Leave { request, timeout_ms, stop_grace_ms, deadline_ms }
            }
            CommandV1::AddRole { request, spec } => Self::AddRole { request, spec },
            CommandV1::RemoveRole { request, role } => Self::RemoveRole { request, role },
            CommandV1::Explain { request, role } => Self::Explain { request, role },
            CommandV1::WhatIf { request } => Self::WhatIf { request },
            CommandV1::Keys { request } => Self::Keys { request },
            CommandV1::EngineMetrics { request } => Self::EngineMetrics { request },
            CommandV1::Examine { request, beacons } => Self::Examine { request, beacons },
            CommandV1::RoundTrip { request, from, to } => Self::RoundTrip { request, from, to },
        }
    }
}

#[derive(Deserialize)]
pub(crate) enum RoleReportV1 {
    Running { role: String, started: InstanceId },
    Stopped { role: String, started: InstanceId, handed: Option<Bytes>, aborted_after: Option<Duration> },
    Failed { role: String, started: InstanceId, why: String },
}

impl From<RoleReportV1> for RoleReport {
    fn from(old: RoleReportV1) -> Self {
        match old {
            RoleReportV1::Running { role, started } => Self::Running { role, started },
            RoleReportV1::Stopped { role, started, handed, aborted_after } => {
                Self::Stopped { role, started, handed, aborted_after }
            }
            RoleReportV1::Failed { role, started, why } => Self::Failed { role, started, why },
        }
    }
}

#[derive(Deserialize)]
pub(crate) struct AppMessageV1 {
    number: u64,
    to: ReplicaId,
    until: Option<Instant>,
    bytes: Bytes,
}

impl From<AppMessageV1> for AppMessage {
    fn from(old: AppMessageV1) -> Self {
        Self { number: old.number, to: old.to, until: old.until, bytes: old.bytes }
    }
}
