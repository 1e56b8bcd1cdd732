//! The inspector of one node, with the metrics of the car park.

use std::sync::atomic::{AtomicU64, Ordering};

use unisono::inspector::{Inspector, InspectorError, InspectorServer};
use unisono::metrics::Metrics;
use unisono::security::Key;

use crate::demo::options::Options;
use crate::lot::{GateCounters, Lot};

pub(crate) fn new_token() -> Result<String, String> {
    Key::generate().map(|random| random.expose_base64()).map_err(|why| why.to_string())
}

/// Starts the inspector, if the options ask for one. Also returns its link, which has the token unless that comes from
/// the environment: the output of a service goes to a log.
pub(crate) fn serve(lot: &Lot, options: &Options) -> Result<Option<(InspectorServer, String)>, String> {
    let Some(address) = options.inspector else { return Ok(None) };
    let measured = lot.clone();
    let mut inspector = Inspector::new(lot.cluster())
        .allow_changes()
        .show_rows()
        .metrics(move |metrics| add_metrics(&measured, metrics));
    let mut sign_in = String::new();
    if let Some(token) = std::env::var_os("UNISONO_TOKEN") {
        inspector = inspector.token(token.to_string_lossy().trim());
    } else if address.ip().is_loopback() {
        let token = new_token()?;
        sign_in = format!("/#token={token}");
        inspector = inspector.token(token);
    }
    if let Some(token) = std::env::var_os("UNISONO_METRICS_TOKEN") {
        inspector = inspector.metrics_token(token.to_string_lossy().trim());
    }
    if let Some(url) = &options.link {
        inspector = inspector.link("Car park", url);
    }
    let server = inspector.serve(address).map_err(|why| match why {
        InspectorError::NeedsToken(_) => format!("UNISONO_TOKEN: {why}"),
        InspectorError::Token | InspectorError::MetricsToken => {
            format!("UNISONO_METRICS_TOKEN or UNISONO_TOKEN: {why}")
        }
        _ => why.to_string(),
    })?;
    let link = format!("{}{sign_in}", server.at());
    Ok(Some((server, link)))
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
