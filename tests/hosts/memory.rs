//! A node under a memory limit. The test runs again in a mount namespace, in which a directory stands for its cgroup.

use std::fs;
use std::path::Path;
use std::process::Command;

use unisono::doctor::Check;
use unisono::{Cluster, Lww};

use crate::support::child::{assert_passes, rerun_within};
use crate::support::scratch::ScratchDir;
use crate::{TIMEOUT, lab, lock_lab};

/// In the environment of the child: the directory of its cgroup.
const CHILD_ENV: &str = "MEMORY_TEST_CGROUP";

const ENTER_CGROUP: &str = r#"mount --bind "$0/cgroup" /proc/$$/cgroup
mount --bind "$0/mountinfo" /proc/$$/mountinfo
exec "$@""#;

async fn run_child(cgroup: &Path) {
    let node = Cluster::builder().name("memory").bind("127.0.0.1").port(0).start().await.unwrap();
    node.wait_ready(TIMEOUT).await.unwrap();
    let finding = async |used_mib: u64| {
        fs::write(cgroup.join("memory.max"), (256_u64 << 20).to_string()).unwrap();
        fs::write(cgroup.join("memory.current"), ((used_mib + 8) << 20).to_string()).unwrap();
        fs::write(cgroup.join("memory.stat"), format!("active_file {0}\ninactive_file {0}\n", 4 << 20)).unwrap();
        node.doctor().await.unwrap().into_iter().find(|finding| finding.check == Check::MemoryLimit)
    };
    assert_eq!(finding(248).await, None, "the rows are not to blame");
    let table = node.table::<u32, Lww<String>>("notes").unwrap();
    for key in 0..2_000 {
        table.insert(&key, &"x".repeat(10_400)).unwrap();
    }
    assert_eq!(finding(230).await, None);
    let warning = finding(240).await.unwrap();
    assert!(warning.problem.starts_with("the rows take about 20 MiB, and the memory limit leaves 16 MiB"), "{warning}");
    table.clear().unwrap();
    assert_eq!(finding(240).await, None);
}

#[test]
fn the_doctor_warns_while_a_start_would_exceed_the_limit() {
    if let Some(cgroup) = std::env::var_os(CHILD_ENV) {
        return tokio::runtime::Runtime::new().unwrap().block_on(run_child(cgroup.as_ref()));
    }
    let _turn = lock_lab();
    let Some(_may_mount) = lab(1) else { return };
    let cgroup = ScratchDir::new("memory-limit");
    fs::write(cgroup.join("cgroup"), "0::/\n").unwrap();
    fs::write(cgroup.join("mountinfo"), format!("1 1 0:1 / {} rw - cgroup2 cgroup2 rw\n", cgroup.display())).unwrap();
    let mut child = Command::new("unshare");
    child.args(["--mount", "sh", "-ec", ENTER_CGROUP]).arg(&*cgroup);
    assert_passes(rerun_within(&mut child).env(CHILD_ENV, &*cgroup));
}

#[test]
fn a_node_reports_its_load_if_proc_shows_only_processes() {
    if std::env::var_os(CHILD_ENV).is_some() {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let node = runtime.block_on(Cluster::builder().name("test").port(0).start()).unwrap();
        let began = std::time::Instant::now();
        // This loop is the load.
        while !node.usage().is_some_and(|usage| usage.cpu_percent > 0.0 && usage.memory_percent > 0.0) {
            assert!(began.elapsed() < TIMEOUT, "{:?}", node.usage());
        }
        return assert!(!Path::new("/proc/stat").exists());
    }
    let _turn = lock_lab();
    let Some(_may_mount) = lab(1) else { return };
    let mut child = Command::new("unshare");
    child.args(["--mount", "sh", "-ec", r#"mount -t proc -o subset=pid proc /proc; exec "$0" "$@""#]);
    assert_passes(rerun_within(&mut child).env(CHILD_ENV, "/"));
}
