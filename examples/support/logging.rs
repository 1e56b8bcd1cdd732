//! The log of an example.

use tracing_subscriber::Registry;
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::layer::{Layer, SubscriberExt as _};
use tracing_subscriber::util::SubscriberInitExt as _;

/// Logs errors to standard error. `RUST_LOG` changes the level, as in `debug` or `unisono=trace`.
pub(crate) fn init_logging() {
    tracing_subscriber::registry().with(log_layer()).init();
}

pub(crate) fn log_layer() -> impl Layer<Registry> {
    let wanted = std::env::var("RUST_LOG").ok().filter(|wanted| !wanted.is_empty());
    let wanted = wanted.and_then(|wanted| wanted.parse().ok());
    let wanted = wanted.unwrap_or_else(|| Targets::new().with_default(LevelFilter::ERROR));
    tracing_subscriber::fmt::layer().with_writer(std::io::stderr).with_filter(wanted)
}
