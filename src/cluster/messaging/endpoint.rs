//! [`Endpoint`]: what a message is sent to, as findings, metrics and spans name it.

use std::fmt;

use crate::roles::ShardName;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum EndpointKind {
    Role,
    Entity,
    Handler,
    Topic,
    Queue,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Endpoint<'a> {
    pub(crate) kind: EndpointKind,
    pub(crate) name: &'a str,
    /// What the names of spans have in place of `name`.
    pub(crate) template: Option<&'a str>,
}

impl EndpointKind {
    pub(crate) fn named(self, name: &str) -> Endpoint<'_> {
        Endpoint { kind: self, name, template: None }
    }

    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::Role => "role",
            Self::Entity => "entity",
            Self::Handler => "handler",
            Self::Topic => "topic",
            Self::Queue => "queue",
        }
    }
}

impl<'a> Endpoint<'a> {
    pub(crate) fn with_template(self, template: Option<&'a str>) -> Self {
        Self { template, ..self }
    }

    /// All shards of an entity type are one endpoint.
    pub(crate) fn of_role(role: &'a str) -> Self {
        match ShardName::parse(role) {
            Some(shard) => EndpointKind::Entity.named(shard.entity),
            None => EndpointKind::Role.named(role),
        }
    }
}

impl fmt::Display for Endpoint<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the {} {}", self.kind.label(), self.name)
    }
}
