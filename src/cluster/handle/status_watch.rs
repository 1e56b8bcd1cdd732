//! [`StatusWatch`]: the status of a node, or of one role, as a stream.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures_core::Stream;

use super::Cluster;
use crate::cluster::node::status_marked_as_left;
use crate::driver::WatchReceiver;
use crate::engine::{RoleStatus, Status};

/// # Watching the status
impl Cluster {
    /// Returns a stream that yields this node's current [status](Self::status), and then the latest status after each
    /// change.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// let mut statuses = cluster.watch_status();
    /// let first = statuses.next().await.ok_or("the node has stopped")?;
    /// assert!(first.roles.is_empty());
    ///
    /// cluster.add_role(unisono::RoleSpec::new("gate")).await?;
    /// let next = statuses.next().await.ok_or("the node has stopped")?;
    /// assert_eq!(next.roles.len(), 1);
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn watch_status(&self) -> StatusWatch<Arc<Status>> {
        StatusWatch::new(self, Arc::clone)
    }

    /// Returns a stream that yields a role's current status, and then its latest status after each change.
    ///
    /// An item is `None` while the role does not exist.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// let mut gate = cluster.watch_role("gate");
    /// assert_eq!(gate.next().await, Some(None));
    ///
    /// cluster.add_role(unisono::RoleSpec::new("gate").count(2)).await?;
    /// assert_eq!(gate.next().await.flatten().map(|role| role.wanted), Some(2));
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn watch_role(&self, role: &str) -> StatusWatch<Option<Arc<RoleStatus>>> {
        let name = role.to_owned();
        StatusWatch::new(self, move |status| {
            let place = status.roles.binary_search_by(|role| role.spec.name.cmp(&name)).ok()?;
            Some(Arc::clone(&status.roles[place]))
        })
    }
}

/// A stream of status changes, returned by [`Cluster::watch_status`] and [`Cluster::watch_role`].
///
/// Each item is the latest value, and differs from the previous item. A slow reader skips intermediate values, and
/// never gets a lag error. The stream finishes when the node stops, and does not keep the node running. The last status
/// has the phase `Left`, whatever stopped the node.
///
/// Implements [`futures_core::Stream`].
pub struct StatusWatch<T> {
    /// `None` after the end.
    next: Option<NextStatusFuture<T>>,
}

type NextStatusFuture<T> = Pin<Box<dyn Future<Output = Option<(T, SelectedStatusReceiver<T>)>> + Send + Sync>>;
type StatusSelector<T> = Box<dyn Fn(&Arc<Status>) -> T + Send + Sync>;

/// The statuses of a node, and which part of them is watched.
struct SelectedStatusReceiver<T> {
    statuses: WatchReceiver<Arc<Status>>,
    gone: WatchReceiver<bool>,
    select: StatusSelector<T>,
}

impl<T: PartialEq> SelectedStatusReceiver<T> {
    /// Waits for a value other than `last`.
    async fn next_different_from(self, last: Option<T>) -> Option<(T, Self)> {
        let differs = |status: &Arc<Status>| last.as_ref() != Some(&(self.select)(status));
        let status = tokio::select! {
            biased;
            // The last status may say why the node has ended.
            _ = self.gone.wait_for(|gone| *gone) => Some(status_marked_as_left(self.statuses.get())).filter(differs),
            status = self.statuses.wait_for(differs) => status,
        }?;
        Some(((self.select)(&status), self))
    }
}

impl<T: Clone + PartialEq + Send + Sync + 'static> StatusWatch<T> {
    fn new(cluster: &Cluster, select: impl Fn(&Arc<Status>) -> T + Send + Sync + 'static) -> Self {
        let (statuses, gone) = (cluster.node.status_receiver(), cluster.node.context.membership_end_signal());
        Self {
            next: Some(Box::pin(
                SelectedStatusReceiver { statuses, gone, select: Box::new(select) }.next_different_from(None),
            )),
        }
    }

    /// Returns the current value on the first call, and waits for a changed value on later calls. Returns `None` once
    /// the node has stopped.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn next(&mut self) -> Option<T> {
        poll_fn(|context| Pin::new(&mut *self).poll_next(context)).await
    }
}

impl<T: Clone + PartialEq + Send + Sync + 'static> Stream for StatusWatch<T> {
    type Item = T;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<T>> {
        let Some(next) = &mut self.next else { return Poll::Ready(None) };
        let (value, source) = ready!(next.as_mut().poll(context)).unzip();
        self.next = source.map(|source| -> NextStatusFuture<T> { Box::pin(source.next_different_from(value.clone())) });
        Poll::Ready(value)
    }
}

impl<T> std::fmt::Debug for StatusWatch<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StatusWatch").field("ended", &self.next.is_none()).finish()
    }
}
