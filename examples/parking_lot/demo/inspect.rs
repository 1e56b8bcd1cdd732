//! The inspector of one node, with the metrics of the car park.

use std::sync::atomic::{AtomicU64, Ordering};

use unisono::inspector::{Inspector, InspectorError, InspectorServer};
use unisono::metrics::Metrics;

use crate::demo::options::Options;
use crate::lot::{GateCounters, Lot};

/// Starts the inspector, if the options ask for one.
pub(crate) fn serve(lot: &Lot, options: &Options) -> Result<Option<InspectorServer>, String> {
    let Some(address) = options.inspector else { return Ok(None) };
    let measured = lot.clone();
    let mut inspector = Inspector::new(lot.cluster())
        .allow_changes()
        .show_rows()
        .metrics(move |metrics| add_metrics(&measured, metrics));
    if let Some(token) = std::env::var_os("UNISONO_TOKEN") {
        inspector = inspector.token(token.to_string_lossy().trim());
    }
    if let Some(token) = std::env::var_os("UNISONO_METRICS_TOKEN") {
        inspector = inspector.metrics_token(token.to_string_lossy().trim());
    }
    if let Some(url) = &options.link {
        inspector = inspector.link("Car park", url);
    }
    inspector.serve(address).map(Some).map_err(|why| match why {
        InspectorError::NeedsToken(_) => format!("UNISONO_TOKEN: {why}"),
        InspectorError::Token | InspectorError::MetricsToken => {
            format!("UNISONO_METRICS_TOKEN or UNISONO_TOKEN: {why}")
        }
        _ => why.to_string(),
    })
}

/// Sum the counters over all nodes. The gauges are the same on each node.
fn add_metrics(lot: &Lot, metrics: &mut Metrics) {
    let mut by_gate = |name, help, counter: fn(&GateCounters) -> &AtomicU64| {
        let read = |gate: u32| (gate.to_string(), counter(lot.gate_counters(gate)).load(Ordering::Relaxed) as f64);
        metrics.add_by(name, help, "gate", (1..=lot.rules().gates).map(read));
    };
    by_gate("parking_entries_total", "Cars that entered after a call from this node.", |it| &it.entries);
    by_gate("parking_exits_total", "Cars that exited after a call from this node.", |it| &it.exits);
    by_gate("parking_refusals_total", "Entries that were refused, or whose outcome is unknown.", |it| &it.refusals);
    metrics.add("parking_cars", "Cars inside, as this node sees them.", lot.cars().len() as f64);
    metrics.add("parking_spaces", "Spaces in the lot.", lot.rules().spaces as f64);
}
