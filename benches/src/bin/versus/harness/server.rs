//! Valkey, Redis, etcd or NATS on loopback.

use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};

use super::child::{KillOnDrop, sleep};
use crate::TIMEOUT;
use crate::sides::Side;

pub struct Server {
    pub port: u16,
    process: KillOnDrop,
}

/// The first program of this side that is installed, and what it prints as its version.
fn find(side: Side) -> Option<(&'static str, String)> {
    let programs: &[_] = match side {
        Side::Etcd => &["etcd"],
        Side::Nats => &["nats-server"],
        _ => &["valkey-server", "redis-server"],
    };
    programs.iter().find_map(|program| {
        let output = Command::new(program).arg("--version").output().ok()?;
        Some((*program, String::from_utf8(output.stdout).ok()?))
    })
}

fn free_ports() -> Result<[u16; 2]> {
    let (one, other) = (TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?, TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?);
    Ok([one.local_addr()?.port(), other.local_addr()?.port()])
}

impl Server {
    /// The name of the program and its version; `None` if it is not installed.
    pub fn version(side: Side) -> Option<String> {
        let (program, text) = find(side)?;
        let number = text.split([' ', '=', '\n', 'v']).find(|word| word.starts_with(|it: char| it.is_ascii_digit()));
        Some(format!("`{program}` {}", number.unwrap_or("of an unknown version")))
    }

    /// Returns when the server accepts connections.
    pub(super) fn start(side: Side, parent: &Path, syncs_each_write: bool, preload: Option<&Path>) -> Result<Self> {
        let ([port, peer_port], (program, _)) = (free_ports()?, find(side).context("the server is not in PATH")?);
        let (mut command, directory) = (Command::new(program), parent.join(port.to_string()));
        std::fs::create_dir(&directory)?;
        if side == Side::Etcd {
            let [clients, peers] = [port, peer_port].map(|port| format!("http://127.0.0.1:{port}"));
            command.args(["--listen-client-urls", &clients, "--advertise-client-urls", &clients]);
            command.args(["--listen-peer-urls", &peers, "--initial-advertise-peer-urls", &peers]);
            command.args(["--initial-cluster", &format!("default={peers}")]);
        } else if side == Side::Nats {
            command.args(["--addr", "127.0.0.1", "--port", &port.to_string()]);
        } else {
            command.args(["--bind", "127.0.0.1", "--port", &port.to_string(), "--save", ""]);
            if syncs_each_write {
                command.args(["--appendonly", "yes", "--appendfsync", "always"]);
            }
            // By default a slow subscriber is cut off, and a new replica waits 5 s and stores its copy in a file.
            command.args(["--client-output-buffer-limit", "pubsub 0 0 0"]);
            command.args(["--repl-diskless-sync-delay", "0", "--repl-diskless-load", "swapdb"]);
        }
        command.envs(preload.map(|library| ("LD_PRELOAD", library)));
        command.current_dir(directory).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        let (mut process, began) = (KillOnDrop::spawn(&mut command)?, Instant::now());
        while TcpStream::connect((Ipv4Addr::LOCALHOST, port)).is_err() {
            if let Some(status) = process.0.try_wait()? {
                bail!("{program} has ended: {status}");
            }
            ensure!(began.elapsed() < TIMEOUT, "{program} does not listen");
            sleep(Duration::from_millis(5))?;
        }
        Ok(Self { port, process })
    }

    pub(super) fn id(&self) -> u32 {
        self.process.0.id()
    }
}
