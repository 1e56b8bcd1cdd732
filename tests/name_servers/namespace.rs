//! Runs a test in its own network and mount namespaces. There it has port 53 and `/etc/resolv.conf` to itself, and
//! reaches nothing but its own loopback interface.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::servers::skip_unless_required;

/// Set for the inner process: the namespaces of the outer one.
const OUTER_NAMESPACES_VARIABLE: &str = "UNISONO_OUTER_NAMESPACES";

/// Set for the inner process: a directory that the outer one removes.
const DIRECTORY_VARIABLE: &str = "UNISONO_NAMESPACE_DIRECTORY";

/// Proof that this process runs in namespaces of its own.
pub(super) struct Namespace {
    pub(super) directory: PathBuf,
}

impl Namespace {
    /// Runs the calling test again in a new process, and returns `None` when that has passed. In the new process, it
    /// returns the namespace, with the addresses 127.0.0.1 and 127.0.0.2.
    pub(super) fn enter() -> Option<Self> {
        let Ok(outer) = std::env::var(OUTER_NAMESPACES_VARIABLE) else {
            run_test_in_new_namespaces();
            return None;
        };
        assert!(own_namespaces().iter().all(|own| !outer.contains(own)), "the namespaces are not new");
        let namespace = Self { directory: std::env::var_os(DIRECTORY_VARIABLE).unwrap().into() };
        run(Command::new("ip").args(["link", "set", "lo", "up"]));
        run(Command::new("ip").args(["address", "add", "127.0.0.2/8", "dev", "lo"]));
        for (file, text) in [("resolv.conf", ""), ("nsswitch.conf", "hosts: files dns\n")] {
            std::fs::write(namespace.directory.join(file), text).unwrap();
            namespace.mount(file, &Path::new("/etc").join(file));
        }
        Some(namespace)
    }

    pub(super) fn set_resolv_conf(&self, text: &str) {
        std::fs::write(self.directory.join("resolv.conf"), text).unwrap();
    }

    pub(super) fn set_hosts(&self, bytes: &[u8]) {
        std::fs::write(self.directory.join("hosts"), bytes).unwrap();
        self.mount("hosts", Path::new("/etc/hosts"));
    }

    /// Replaces a file by a pipe without a writer, so that opening it blocks, as on a file system that hangs.
    pub(super) fn block_file(&self, path: &str) {
        run(Command::new("mkfifo").arg(self.directory.join("pipe")));
        self.mount("pipe", Path::new(path));
    }

    fn mount(&self, file: &str, over: &Path) {
        run(Command::new("mount").arg("--bind").arg(self.directory.join(file)).arg(over));
    }
}

fn run_test_in_new_namespaces() {
    let unshare = || {
        let mut command = Command::new("unshare");
        command.args(["--net", "--mount", "--propagation", "private"]);
        command
    };
    if !unshare().args(["ip", "link"]).output().is_ok_and(|output| output.status.success()) {
        return skip_unless_required("namespaces need root, `unshare` and the package iproute2");
    }
    // The test harness names the thread of a test after the test.
    let test = std::thread::current().name().unwrap().to_owned();
    let directory = std::env::temp_dir().join(format!("unisono-{test}-{}", std::process::id()));
    std::fs::create_dir_all(&directory).unwrap();
    let mut command = unshare();
    command.arg(std::env::current_exe().unwrap()).args(["--exact", &test, "--nocapture"]);
    command.env(OUTER_NAMESPACES_VARIABLE, own_namespaces().join(" ")).env(DIRECTORY_VARIABLE, &directory);
    let output = command.output().unwrap();
    std::fs::remove_dir_all(&directory).unwrap();
    let (stdout, stderr) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    println!("{stdout}{stderr}");
    assert!(output.status.success() && stdout.contains(" 1 passed"), "the test has failed in its namespaces");
}

fn own_namespaces() -> [String; 2] {
    ["net", "mnt"].map(|kind| std::fs::read_link(format!("/proc/self/ns/{kind}")).unwrap().display().to_string())
}

fn run(command: &mut Command) {
    assert!(command.status().unwrap().success(), "{command:?} has failed");
}
