//! The names and labels of a node, and the methods of a [`Builder`] that apply loaded settings.

use super::Builder;
use crate::configuration::{Config, Settings};

/// # Names and labels
impl Builder {
    /// Sets the cluster name, 1 to 64 bytes. Nodes ignore clusters with a different name. Every node needs one.
    ///
    /// This is the setting [`Config::cluster`]. To name the node itself, use [`node`](Self::node).
    pub fn name(mut self, cluster: impl Into<String>) -> Self {
        self.settings.config.cluster = cluster.into();
        self
    }

    /// Sets this node's name, which must be unique within the cluster. Default: the host name and the listening port,
    /// as in `larry:4871`.
    ///
    /// A name has 1 to 64 bytes, without spaces or control characters. See [`Config::node`].
    pub fn node(mut self, node: impl ToString) -> Self {
        self.settings.config.node = Some(node.to_string());
        self
    }

    /// Adds a label to this node, or replaces the label's value. Roles can require a label, or be spread across its
    /// values.
    ///
    /// See [`Config::labels`] for the limits.
    ///
    /// # Examples
    ///
    /// ```
    /// # use unisono::{RoleContext, RoleSpec};
    /// # unisono::internal::example::with_builder(async |builder| {
    /// # let index = |context: RoleContext| async move { context.stopped().await; Ok(()) };
    /// let cluster = builder
    ///     .label("disk", "ssd")
    ///     .role_kind("index", index)
    ///     .role(RoleSpec::new("index").only_on("disk", "ssd"))
    ///     .start()
    ///     .await?;
    /// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
    /// cluster.converged().await?;
    /// assert_eq!(cluster.lookup("index")[0].node, *cluster.node());
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn label(mut self, label: impl Into<String>, value: impl Into<String>) -> Self {
        self.settings.config.labels.insert(label.into(), value.into());
        self
    }
}

/// # Loaded settings
impl Builder {
    /// Replaces all earlier settings, typically with [`Settings`] loaded from a file or the environment. Call this
    /// method first.
    ///
    /// Registered role kinds and strategies added with [`discovery`](Self::discovery) are kept. The cluster keys, the
    /// key mode and the data directory are also kept unless `settings` has its own, so that the order of calls cannot
    /// leave a node unprotected. A value from [`min_nodes`](Self::min_nodes) is kept unless
    /// `founding.min_nodes` is above 1. If any other earlier value is discarded without a replacement,
    /// [`start`](Self::start) fails.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_builder(async |builder| {
    /// use unisono::config::Settings;
    ///
    /// let settings = Settings::from_toml_str("cluster = 'parking'\nnode = 'larry'\nport = 0")?;
    /// let cluster = builder.settings(settings).node("gary").start().await?;
    /// assert_eq!(cluster.node().as_str(), "gary"); // later calls override the loaded settings
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn settings(mut self, settings: Settings) -> Self {
        let before = std::mem::replace(&mut self.settings, settings);
        self.keep_min_nodes();
        self.discarded.note_replacement(&self.initial, &before, &self.settings);
        self.settings.config.security.fill_unset_from(before.config.security);
        self.settings.storage.data_dir = self.settings.storage.data_dir.take().or(before.storage.data_dir);
        self
    }

    /// Replaces the subset of the settings that [`Config`] holds, and leaves the others unchanged.
    ///
    /// Prefer [`settings`](Self::settings), which covers every setting. Like that method, this one keeps the earlier
    /// cluster keys and key mode unless `config` has its own, and must come before other calls.
    pub fn config(mut self, config: Config) -> Self {
        let before = self.settings.clone();
        self.settings.config = config;
        self.discarded.note_replacement(&self.initial, &before, &self.settings);
        self.settings.config.security.fill_unset_from(before.config.security);
        self
    }
}
