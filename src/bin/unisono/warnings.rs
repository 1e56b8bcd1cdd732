//! Prints the warnings that the library logs while it loads the settings or saves a backup.

use std::fmt::Debug;

use tracing::field::Field;
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Level, Metadata, Subscriber};

use super::output::CliOutputPrinter;

const TARGETS: [&str; 2] = ["unisono::configuration", "unisono::directory_sync"];

/// A subscriber of `tracing` for these warnings alone. It enables no span.
pub(crate) struct WarningPrinter(pub(crate) CliOutputPrinter);

impl Subscriber for WarningPrinter {
    fn enabled(&self, line: &Metadata<'_>) -> bool {
        line.is_event() && *line.level() == Level::WARN && TARGETS.iter().any(|it| line.target().starts_with(it))
    }

    fn event(&self, event: &Event<'_>) {
        event.record(&mut |_: &Field, message: &dyn Debug| self.0.print_warning(&format!("{message:?}")));
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}
