//! What a node knows to be wrong is a finding of the doctor, for as long as it lasts.

mod conditions;
mod guide;
mod starts;
mod warnings;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use unisono::doctor::{Check, Finding};
use unisono::testkit::TestCluster;
use unisono::{Builder, Cluster, RoleContext, RoleSpec};

use crate::workloads::SECOND;

/// A fault of the application. It is there until it is repaired.
#[derive(Clone, Default)]
struct Fault(Arc<AtomicBool>);

impl Fault {
    fn set_repaired(&self, is_repaired: bool) {
        self.0.store(is_repaired, Ordering::Relaxed);
    }

    fn is_repaired(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    async fn repaired(&self) {
        while !self.is_repaired() {
            tokio::time::sleep(SECOND).await;
        }
    }

    /// The role `gate`, whose start hangs until the repair.
    fn hanging_gate(&self) -> impl Fn(Builder) -> Builder + Clone + use<> {
        let fault = self.clone();
        let gate = move |context: RoleContext| {
            let fault = fault.clone();
            async move {
                let starting = context.starting();
                fault.repaired().await;
                drop(starting);
                context.stopped().await;
                Ok(())
            }
        };
        move |builder| builder.role_kind("gate", gate.clone()).role(RoleSpec::new("gate"))
    }
}

fn with_gate_kind(builder: Builder) -> Builder {
    builder.role_kind("gate", |context: RoleContext| async move {
        context.stopped().await;
        Ok(())
    })
}

fn plain(builder: Builder) -> Builder {
    builder
}

/// The findings of a node after some seconds.
async fn findings_after(seconds: u32, node: &Cluster) -> Vec<Finding> {
    tokio::time::sleep(SECOND * seconds).await;
    node.doctor().await.unwrap()
}
