//! Protection from panics of application code that runs while the store is locked: the order of keys, the function of
//! an index, or the test of a range. Such a panic must reach neither the writer, which may be the node itself, nor the
//! other watchers of the table.

use super::row_reader::RowReader;
use crate::driver::panic_guard::catch_panic;
use crate::store::{ChangeSink, RowChange};

/// A sink that runs application code. If that code panics, the sink skips the row. Only the first panic is logged.
pub(super) struct PanicGuardSink<S> {
    /// Taken when this is dropped.
    sink: Option<S>,
    reader: RowReader,
}

impl<S> PanicGuardSink<S> {
    pub(super) fn new(sink: S, reader: RowReader) -> Self {
        Self { sink: Some(sink), reader }
    }
}

impl<V, S: ChangeSink<V>> ChangeSink<V> for PanicGuardSink<S> {
    fn on_change(&self, change: &RowChange<V>) -> bool {
        let Some(sink) = &self.sink else { return false };
        catch_panic(|| sink.on_change(change)).unwrap_or_else(|why| {
            self.reader.record_panic(&why);
            true
        })
    }

    fn is_alive(&self) -> bool {
        self.sink.as_ref().is_some_and(ChangeSink::<V>::is_alive)
    }
}

impl<S> Drop for PanicGuardSink<S> {
    fn drop(&mut self) {
        let sink = self.sink.take();
        if let Err(why) = catch_panic(|| drop(sink)) {
            self.reader.record_panic(&why);
        }
    }
}
