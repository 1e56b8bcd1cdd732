//! Name servers from the system's packages. Each is a process that ends with the test.

use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU16, Ordering};

use crate::process::Process;
use crate::support::ports::reserved_port;
use crate::support::scratch::ScratchDir;

/// A name server on the loopback network. Dropping it kills the process, and then removes the directory of its files.
pub(super) struct Server {
    process: Process,
    pub(super) directory: ScratchDir,
    pub(super) address: SocketAddr,
    serial: u32,
}

/// Says that a test is skipped, or fails it if the suite is required.
pub(super) fn skip_unless_required(why: &str) {
    assert!(!std::env::var("UNISONO_DNS").is_ok_and(|value| value == "required"), "{why}");
    println!("skipped: {why}");
}

fn unused_address() -> SocketAddr {
    // A server needs its port for UDP and TCP. Closed streams of other tests block many ephemeral ports for TCP.
    static NEXT: AtomicU16 = AtomicU16::new(80);
    SocketAddr::from(([127, 0, 0, 1], reserved_port(NEXT.fetch_add(1, Ordering::Relaxed))))
}

impl Server {
    /// Starts a program of a package with the command that `command` returns. Returns `None` if the
    /// package is not installed.
    fn start(
        package: &str,
        address: SocketAddr,
        name: &str,
        command: impl FnOnce(&Path, IpAddr, u16) -> Command,
    ) -> Option<Self> {
        let directory = ScratchDir::new(&format!("dns-{name}"));
        let mut command = command(&directory, address.ip(), address.port());
        let log = std::fs::File::create(directory.join("log")).unwrap();
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log);
        match Process::spawn(&mut command) {
            Ok(process) => Some(Self { process, directory, address, serial: 1 }),
            Err(why) => {
                skip_unless_required(&format!("{command:?} does not start: {why}; install the package {package}"));
                None
            }
        }
    }

    /// `named` with these records in the zone `example`.
    pub(super) fn named(name: &str, records: &str) -> Option<Self> {
        Self::named_at(unused_address(), name, records)
    }

    /// It answers SERVFAIL in the zone `broken`, and REFUSED outside of its zones.
    pub(super) fn named_at(address: SocketAddr, name: &str, records: &str) -> Option<Self> {
        Self::start("bind9", address, name, |directory, ip, port| {
            let at = directory.display();
            let config = format!(
                r#"options {{ directory "{at}"; pid-file "{at}/pid"; session-keyfile "{at}/key"; recursion no; max-udp-size 512;
                    dnssec-validation no; listen-on port {port} {{ {ip}; }}; listen-on-v6 {{ none; }}; }};
                   controls {{ }};
                   zone "example" {{ type master; file "zone"; }};
                   zone "broken" {{ type master; file "missing"; }};"#
            );
            std::fs::write(directory.join("named.conf"), config).unwrap();
            write_zone(directory, 1, records);
            let mut command = Command::new("named");
            command.args(["-g", "-n", "1", "-c"]).arg(directory.join("named.conf"));
            command
        })
    }

    /// `dnsmasq`, which reads host names from files in its directory.
    pub(super) fn dnsmasq(name: &str) -> Option<Self> {
        Self::dnsmasq_at(unused_address(), name)
    }

    pub(super) fn dnsmasq_at(address: SocketAddr, name: &str) -> Option<Self> {
        Self::start("dnsmasq-base", address, name, |directory, ip, port| {
            let hosts = directory.join("hosts");
            std::fs::create_dir_all(&hosts).unwrap();
            let mut command = Command::new("dnsmasq");
            command.args(["--keep-in-foreground", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--user=root"]);
            command.args(["--pid-file=", "--bind-interfaces", &format!("--listen-address={ip}"), "--local=/example/"]);
            command.args([format!("--port={port}"), format!("--hostsdir={}", hosts.display())]);
            command.arg("--srv-host=_peers._udp.example,one.example,4871");
            command
        })
    }

    /// `unbound`, which forwards to another server and caches the answers.
    pub(super) fn unbound(name: &str, behind: SocketAddr) -> Option<Self> {
        Self::start("unbound", unused_address(), name, |directory, ip, port| {
            let (at, behind) = (directory.display(), format!("{}@{}", behind.ip(), behind.port()));
            let config = format!(
                "server:\n interface: {ip}@{port}\n username: \"\"\n chroot: \"\"\n directory: \"{at}\"\n pidfile: \"\"\n \
                 use-syslog: no\n do-not-query-localhost: no\n domain-insecure: \"example\"\n module-config: \"iterator\"\n\
                 remote-control:\n control-enable: no\n\
                 stub-zone:\n name: \"example\"\n stub-addr: {behind}\n"
            );
            std::fs::write(directory.join("unbound.conf"), config).unwrap();
            let mut command = Command::new("unbound");
            command.args(["-d", "-c"]).arg(directory.join("unbound.conf"));
            command
        })
    }

    /// Replaces all records of `named`.
    pub(super) fn set(&mut self, records: &str) {
        self.serial += 1;
        write_zone(&self.directory, self.serial, records);
        self.signal("HUP");
    }

    pub(super) fn signal(&self, signal: &str) {
        self.process.signal(&format!("-{signal}")).unwrap();
    }
}

fn write_zone(directory: &Path, serial: u32, records: &str) {
    let zone = format!("$TTL 2\n@ SOA ns root {serial} 60 60 60 2\n@ NS ns\nns A 127.0.0.1\n{records}\n");
    std::fs::write(directory.join("zone"), zone).unwrap();
}

impl Drop for Server {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let log = std::fs::read_to_string(self.directory.join("log")).unwrap_or_default();
            println!("the log of the name server at {}:\n{log}", self.address);
        }
    }
}
