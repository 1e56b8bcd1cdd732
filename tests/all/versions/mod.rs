//! Versions of one application in one cluster, whose rows and messages have other types.

mod app;
mod changed_keys;
mod changed_messages;
mod changed_rows;
mod exact_values;
mod findings;
mod foreign;
mod round_trips;
mod shape;
mod traced_types;
mod updates;
mod values;

use serde::{Deserialize, Serialize};
use unisono::doctor::{Check, Finding};
use unisono::error::MessageError;
use unisono::testkit::TestCluster;
use unisono::{Builder, Cluster};

use self::app::{App, Version};
use crate::workloads::{LONG, SECOND, sample};

/// Its field has another name, so it cannot read the names of the other versions.
#[derive(Clone, Serialize, Deserialize)]
struct Renamed {
    position: u32,
}

#[derive(Clone, Serialize, Deserialize)]
struct Unnamed {
    number: u32,
}

#[derive(Clone, Serialize, Deserialize)]
struct UnnamedWithField {
    number: u32,
    #[serde(default)]
    away: Option<u32>,
}

#[derive(Clone, Serialize, Deserialize)]
struct Named {
    number: u32,
}

/// The next update adds a field, and puts it first.
#[derive(Clone, Serialize, Deserialize)]
struct NamedWithField {
    #[serde(default)]
    away: Option<u32>,
    number: u32,
}

impl Version for Renamed {
    fn new(position: u32) -> Self {
        Self { position }
    }

    fn number(&self) -> u32 {
        self.position
    }
}

macro_rules! version {
    ($type:ident, $named:literal $(, $field:ident: $value:expr)?) => {
        impl Version for $type {
            const NAMED: bool = $named;

            fn new(number: u32) -> Self {
                Self { number, $($field: $value)? }
            }

            fn number(&self) -> u32 {
                self.number
            }
        }
    };
}

version!(Unnamed, false);
version!(UnnamedWithField, false, away: Some(5));
version!(Named, true);
version!(NamedWithField, true, away: Some(5));

/// Starts a node, and waits until the cluster is at rest.
async fn join(cluster: &TestCluster, name: &str, setup: impl Fn(Builder) -> Builder + 'static) -> Cluster {
    let node = cluster.start(name, setup).await.unwrap();
    cluster.settle().await.unwrap();
    node
}

async fn undecodable(node: &Cluster) -> Vec<Finding> {
    let mut findings = node.doctor().await.unwrap();
    findings.retain(|finding| finding.check == Check::UndecodableMessages);
    findings
}
