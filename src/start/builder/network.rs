//! The settings of a [`Builder`] for addresses, discovery, bootstrapping and encryption.

use std::path::PathBuf;

use super::Builder;
use crate::discovery::Strategy;
use crate::encryption::{Key, Mode};
use crate::engine::FoundingConfig;

/// # Addresses and ports
impl Builder {
    /// Sets the subnet that the nodes share, in CIDR notation, such as `10.20.0.0/16`. Default: `127.0.0.0/8`, all
    /// nodes on one host.
    ///
    /// The node listens on its host's address in this subnet, and sends discovery broadcasts to the subnet. Separate
    /// several subnets with commas. See [`Config::net`](crate::Config::net).
    ///
    /// Outside loopback, the node also needs a [cluster key](Self::key_file) and [`min_nodes`](Self::min_nodes).
    pub fn net(mut self, net: impl ToString) -> Self {
        self.settings.config.net = net.to_string();
        self
    }

    /// Sets the cluster port: the UDP port for broadcast discovery, which must be the same on all nodes. Default: 4870.
    ///
    /// With port 0, the node sends no broadcasts and listens on any free port, which suits tests. See
    /// [`Config::port`](crate::Config::port).
    pub fn port(mut self, port: u16) -> Self {
        self.settings.config.port = port;
        self
    }

    /// Sets the UDP and TCP port on which this node listens; 0 means any free port. Default: the first free port above
    /// the [cluster port](Self::port).
    ///
    /// See [`Config::own_port`](crate::Config::own_port).
    pub fn own_port(mut self, port: u16) -> Self {
        self.settings.config.own_port = Some(port);
        self
    }

    /// Sets the IP address or network interface to listen on, such as `10.20.0.5` or `eth1`. Default: this host's
    /// address in [`net`](Self::net).
    ///
    /// See [`Config::bind`](crate::Config::bind).
    pub fn bind(mut self, host: impl ToString) -> Self {
        self.settings.config.bind = Some(host.to_string());
        self
    }

    /// Sets the address at which other nodes reach this node, for example through NAT. Default: the listen address.
    ///
    /// See [`Config::advertise`](crate::Config::advertise) for the accepted forms.
    pub fn advertise(mut self, address: impl ToString) -> Self {
        self.settings.config.advertise = Some(address.to_string());
        self
    }
}

/// # Discovery and bootstrapping
impl Builder {
    /// Adds a seed node through which this node finds the cluster: an address such as `10.0.0.5:4871`, or a host name.
    ///
    /// One live seed node is enough. A host without a port is assumed to listen on [`own_port`](Self::own_port). See
    /// [`Config::peers`](crate::Config::peers).
    ///
    /// # Examples
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use unisono::Cluster;
    /// # unisono::internal::example::with_node(async |larry| {
    /// let gary = Cluster::builder().name("parking").node("gary").port(0).peer(larry.address()).start().await?;
    /// gary.wait_until(|status| status.members.len() == 2, Duration::from_secs(10)).await?;
    /// assert!(gary.members().iter().any(|member| member.node == *larry.node()));
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn peer(mut self, host: impl ToString) -> Self {
        self.settings.config.peers.push(host.to_string());
        self
    }

    /// Adds a [discovery strategy](crate::discovery) that finds other nodes, such as a DNS lookup.
    ///
    /// All strategies run concurrently, in addition to broadcast, [`Config::peers`](crate::Config::peers) and
    /// [`Config::discovery`](crate::Config::discovery).
    ///
    /// # Examples
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use unisono::Cluster;
    /// # unisono::internal::example::with_node(async |larry| {
    /// use unisono::discovery::{StaticList, Target};
    ///
    /// let seeds = StaticList::new([Target::from(larry.address())]);
    /// let gary = Cluster::builder().name("parking").node("gary").port(0).discovery(seeds).start().await?;
    /// gary.wait_until(|status| status.members.len() == 2, Duration::from_secs(10)).await?;
    /// assert_eq!(gary.discovery()[0].found, [larry.address()]);
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn discovery(mut self, strategy: impl Strategy) -> Self {
        self.strategies.push(Box::new(strategy));
        self
    }

    /// Enables or disables discovery by UDP broadcast. Default: enabled.
    ///
    /// Without broadcast, the node relies on [seed nodes](Self::peer) or a [discovery strategy](Self::discovery). See
    /// [`Config::broadcast`](crate::Config::broadcast).
    pub fn broadcast(mut self, broadcast: bool) -> Self {
        self.settings.config.broadcast = broadcast;
        self
    }

    /// Sets how many nodes, including this one, must find each other before they bootstrap a new cluster: 1 to 4,096.
    /// Outside loopback, a node must set this, unless it never bootstraps. On loopback, the default is 1.
    ///
    /// Use a majority of the voters, so that an isolated node cannot bootstrap a second cluster. Joining an existing
    /// cluster has no minimum. See [`FoundingConfig::min_nodes`].
    ///
    /// The value survives a later call to [`settings`](Self::settings) or [`founding`](Self::founding) whose
    /// `min_nodes` is unset or 1. A higher value in such a call overrides it.
    ///
    /// # Examples
    ///
    /// ```
    /// # use std::time::Duration;
    /// # unisono::internal::example::with_builder(async |builder| {
    /// let cluster = builder.min_nodes(3).start().await?;
    /// // The node is alone, so it keeps waiting for two more nodes.
    /// assert!(cluster.wait_ready(Duration::from_millis(500)).await.is_err());
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn min_nodes(mut self, min_nodes: usize) -> Self {
        self.min_nodes = Some(min_nodes);
        self.settings.founding.min_nodes = min_nodes;
        self
    }

    /// Sets the conditions under which this node bootstraps a new cluster if it finds none to join.
    ///
    /// Replaces the whole [`FoundingConfig`], except that a value from [`min_nodes`](Self::min_nodes) is kept unless
    /// `founding.min_nodes` is above 1.
    pub fn founding(mut self, founding: FoundingConfig) -> Self {
        self.settings.founding = founding;
        self.keep_min_nodes();
        self
    }

    /// Restores the value from [`Self::min_nodes`], unless the new settings ask for more than one node.
    pub(super) fn keep_min_nodes(&mut self) {
        if let Some(min_nodes) = self.min_nodes.filter(|_| self.settings.founding.min_nodes <= 1) {
            self.settings.founding.min_nodes = min_nodes;
        }
    }
}

/// # Encryption
impl Builder {
    /// Adds a cluster key, which encrypts and authenticates traffic between nodes. Earlier keys take precedence.
    ///
    /// A node holds up to four keys. See [`security`](crate::security).
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_builder(async |builder| {
    /// use unisono::security::Key;
    ///
    /// let key = Key::generate()?; // in production, all nodes load the same key
    /// let cluster = builder.key(key.clone()).start().await?;
    /// assert_eq!(cluster.keyring().ids(), [key.id()]);
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn key(mut self, key: Key) -> Self {
        self.settings.config.security.keys.push(key);
        self
    }

    /// Reads the cluster keys from a file with one base64 key per line, as an alternative to [`key`](Self::key).
    ///
    /// The file must exist at startup, and is reloaded every 10 s. See
    /// [`SecurityConfig::key_file`](crate::config::SecurityConfig::key_file).
    pub fn key_file(mut self, path: impl Into<PathBuf>) -> Self {
        self.settings.config.security.key_file = Some(path.into());
        self
    }

    /// Sets whether this node also communicates, unencrypted, with nodes that have no cluster key. Default:
    /// [`Mode::Require`], which rejects unencrypted traffic.
    ///
    /// [`Mode::Off`] lets a node run on a trusted network without a key. With any other mode, [`start`](Self::start)
    /// fails unless there is a key.
    pub fn key_mode(mut self, mode: Mode) -> Self {
        self.settings.config.security.mode = Some(mode);
        self
    }
}
