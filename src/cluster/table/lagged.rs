//! The error for a reader that is slower than its stream.

/// The error returned when a receiver, such as a table watch, fell behind and missed items.
///
/// The oldest unread items were dropped so that no writer had to wait, and the receiver continues with the next item.
/// Any state derived from the items is now incomplete, so read the current state again. For a table,
/// [`Table::watch_with_rows`](crate::Table::watch_with_rows) returns the current rows and a watch that continues from
/// them without a gap.
///
/// # Examples
///
/// ```
/// # unisono::internal::example::with_node(async |cluster| {
/// let cars = cluster.table::<u32, unisono::Lww<u32>>("cars")?;
/// let mut changes = cars.watch().with_capacity(2);
/// for number in 1..=3 {
///     cars.insert(&number, &417)?;
/// }
/// assert_eq!(changes.next().await.unwrap().unwrap_err().missed, 1);
/// assert_eq!(changes.next().await.unwrap()?.key, 2);
/// # Ok(()) }).unwrap();
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{missed} items were dropped because the reader was too slow; re-read the current state and continue")]
#[non_exhaustive]
pub struct Lagged {
    /// The number of items that were dropped.
    pub missed: u64,
}
