//! Hosts on a network of their own: network namespaces that are joined by a bridge. The bridge is in a namespace too,
//! so the network of this computer does not change.
//!
//! ```text
//!   ┌ un123-h1 ─────────┐ ┌ un123-h2 ─────────┐        ┌ un123-h5 ─────────┐
//!   │ eth0 10.77.0.1/24 │ │ eth0 10.77.0.2/24 │  ...   │ eth0 10.77.0.5/24 │
//!   └────────┬──────────┘ └────────┬──────────┘        └────────┬──────────┘
//!   ┌ un123-s│witch ───────────────│────────────────────────────│───────────┐
//!   │        p1                    p2                           p5          │
//!   │  bridge `whole`: all         bridge `apart`: those split from them    │
//!   └────────────────────────────────────────────────────────────────────────┘
//! ```
//!
//! A cut removes a host's port from every bridge: the host's own interface stays up, and its packets are lost without
//! an error, as with a cable that is unplugged two switches away. A split moves ports to the other bridge. A firewall
//! that rejects packets runs on the hosts themselves. Dropping the lab removes all of it. The next lab removes what a
//! killed test run left.

use std::net::Ipv4Addr;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};

/// The subnet of every lab. Labs are separate from each other.
pub const NET: &str = "10.77.0.0/24";

/// A running lab.
pub struct Lab {
    prefix: String,
    hosts: u8,
}

/// Two hosts that reject each other's packets until this is dropped.
pub struct FirewallGuard<'lab> {
    lab: &'lab Lab,
    pair: [u8; 2],
}

impl Lab {
    /// Creates the lab. On an error, it removes what it has created.
    pub fn new(hosts: u8) -> Result<Self, String> {
        static LABS: AtomicU32 = AtomicU32::new(0);
        let number = LABS.fetch_add(1, Ordering::Relaxed);
        remove_stale_labs();
        let lab = Self { prefix: format!("un{}-{number}", std::process::id()), hosts };
        let switch = lab.bridge_namespace();
        run(&format!("ip netns add {switch}"))?;
        for bridge in ["whole", "apart"] {
            run(&format!("ip -n {switch} link add {bridge} type bridge"))?;
            run(&format!("ip -n {switch} link set {bridge} up"))?;
        }
        for host in 1..=hosts {
            let namespace = lab.namespace(host);
            let address = Self::address(host);
            run(&format!("ip netns add {namespace}"))?;
            run(&format!("ip -n {switch} link add p{host} type veth peer name eth0 netns {namespace}"))?;
            run(&format!("ip -n {switch} link set p{host} master whole up"))?;
            run(&format!("ip -n {namespace} address add {address}/24 broadcast 10.77.0.255 dev eth0"))?;
            run(&format!("ip -n {namespace} link set lo up"))?;
            run(&format!("ip -n {namespace} link set eth0 up"))?;
        }
        // The last requirement: permission to filter packets.
        run(&format!("ip netns exec {switch} nft add table inet probe"))?;
        Ok(lab)
    }

    /// The address of a host; they are numbered from 1.
    pub fn address(host: u8) -> Ipv4Addr {
        Ipv4Addr::new(10, 77, 0, host)
    }

    /// A command that runs a program on a host. `ip` replaces itself by the program, so the process is the program.
    pub fn command_on(&self, host: u8, program: impl AsRef<std::ffi::OsStr>) -> Command {
        let mut command = Command::new("ip");
        command.args(["netns", "exec", &self.namespace(host)]).arg(program);
        command
    }

    /// Cuts a host off from all others.
    pub fn cut(&self, host: u8) -> Result<(), String> {
        run(&format!("ip -n {} link set p{host} nomaster", self.bridge_namespace()))
    }

    /// Separates these hosts from the others. They stay connected with each other.
    pub fn split(&self, hosts: &[u8]) -> Result<(), String> {
        hosts
            .iter()
            .try_for_each(|host| run(&format!("ip -n {} link set p{host} master apart", self.bridge_namespace())))
    }

    /// Connects all hosts again.
    pub fn heal(&self) -> Result<(), String> {
        (1..=self.hosts)
            .try_for_each(|host| run(&format!("ip -n {} link set p{host} master whole", self.bridge_namespace())))
    }

    /// Adds a firewall between two hosts that rejects every packet: with a reset for TCP, as if no process listened,
    /// and with "port unreachable" for UDP. Resets must pass, because otherwise one host's firewall would drop the
    /// answer of the other.
    pub fn reject(&self, one: u8, other: u8) -> Result<FirewallGuard<'_>, String> {
        let rejecting = FirewallGuard { lab: self, pair: [one, other] };
        for (host, from) in [(one, other), (other, one)] {
            let from = Self::address(from);
            let rules = format!(
                "table inet wall {{ chain input {{ type filter hook input priority 0; \
                 ip saddr {from} tcp flags & rst == rst accept; \
                 ip saddr {from} meta l4proto tcp counter reject with tcp reset; \
                 ip saddr {from} meta l4proto udp counter reject with icmp port-unreachable; }}; }}"
            );
            self.nft(host, &[&rules])?;
        }
        Ok(rejecting)
    }

    /// Changes the interfaces, addresses or routes of a host, for example `address add …`.
    pub fn ip(&self, host: u8, change: &str) -> Result<(), String> {
        run(&format!("ip -n {} {change}", self.namespace(host)))
    }

    /// Applies this nftables rule to the incoming packets of a host, until the lab ends.
    pub fn filter(&self, host: u8, rule: &str) -> Result<(), String> {
        let table = format!("table inet filter {{ chain input {{ type filter hook input priority -400; {rule}; }}; }}");
        self.nft(host, &[&table]).map(drop)
    }

    pub fn nft(&self, host: u8, arguments: &[&str]) -> Result<String, String> {
        output(self.command_on(host, "nft").args(arguments))
    }

    /// The name of the namespace that holds the bridges.
    pub fn bridge_namespace(&self) -> String {
        format!("{}-switch", self.prefix)
    }

    fn namespace(&self, host: u8) -> String {
        format!("{}-h{host}", self.prefix)
    }
}

impl FirewallGuard<'_> {
    /// The number of packets that it has rejected so far.
    pub fn packets(&self) -> Result<u64, String> {
        let mut packets = 0;
        for host in self.pair {
            let rules = self.lab.nft(host, &["list", "table", "inet", "wall"])?;
            let words: Vec<&str> = rules.split_whitespace().collect();
            packets += words
                .windows(2)
                .filter(|pair| pair[0] == "packets")
                .flat_map(|pair| pair[1].parse::<u64>())
                .sum::<u64>();
        }
        Ok(packets)
    }
}

impl Drop for FirewallGuard<'_> {
    fn drop(&mut self) {
        for host in self.pair {
            let _ = self.lab.nft(host, &["delete", "table", "inet", "wall"]);
        }
    }
}

impl Drop for Lab {
    fn drop(&mut self) {
        let hosts = (1..=self.hosts).map(|host| self.namespace(host));
        for namespace in hosts.chain([self.bridge_namespace()]) {
            // This also removes the interfaces, their peers, the bridges and the rules in the namespace.
            let _ = run(&format!("ip netns del {namespace}"));
        }
    }
}

/// Removes the labs of test processes that were killed.
fn remove_stale_labs() {
    let list = output(Command::new("ip").args(["netns", "list"])).unwrap_or_default();
    for namespace in list.lines().filter_map(|line| line.split_whitespace().next()) {
        let process = namespace.strip_prefix("un").and_then(|rest| rest.split_once('-')).map(|(process, _)| process);
        if let Some(process) = process.filter(|process| process.parse::<u32>().is_ok())
            && !std::path::Path::new("/proc").join(process).exists()
        {
            let _ = run(&format!("ip netns del {namespace}"));
        }
    }
}

fn run(line: &str) -> Result<(), String> {
    let mut words = line.split_whitespace();
    output(Command::new(words.next().expect("a program")).args(words)).map(drop)
}

fn output(command: &mut Command) -> Result<String, String> {
    let output = command.stdin(Stdio::null()).output().map_err(|why| format!("{command:?}: {why}"))?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    Err(format!("{command:?}: {}", String::from_utf8_lossy(&output.stderr).trim()))
}
