//! Runs the program `versus` at small sizes, without servers.

#![allow(clippy::disallowed_methods, reason = "the tests wait for other processes")]

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

/// The program, and the empty directory that is its `TMPDIR` and its `PATH`.
fn versus(test: &str, arguments: &str) -> (Command, PathBuf) {
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("{test}-{}", std::process::id()));
    std::fs::create_dir_all(&directory).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_versus"));
    command.args(arguments.split(' ')).env("TMPDIR", &directory).env("PATH", &directory);
    (command, directory.canonicalize().unwrap())
}

fn count_processes_in(directory: &Path) -> usize {
    let places =
        std::fs::read_dir("/proc").unwrap().filter_map(|entry| entry.ok()?.path().join("cwd").read_link().ok());
    places.filter(|place| place.starts_with(directory)).count()
}

fn await_processes_in(directory: &Path, count: usize) {
    let began = Instant::now();
    while count_processes_in(directory) != count {
        assert!(began.elapsed() < Duration::from_secs(60), "there are not {count} processes");
        std::thread::sleep(Duration::from_millis(10));
    }
}

#[test]
fn rows_get_figures_and_an_absent_server_gets_a_note() {
    let (mut command, directory) =
        versus("rows", "--smoke call-remote visible-3 sustained pull put --only unisono,floor,valkey");
    let output = command.output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(output.status.success(), "{text}");
    for word in ["call-remote", "visible-3", "sustained", "pull", "put"] {
        let line = text.lines().find(|line| line.starts_with(&format!("| `{word}` |"))).unwrap();
        let is_filled: Vec<_> = line.split('|').skip(3).take(4).map(|cell| !cell.trim().is_empty()).collect();
        assert_eq!(is_filled, [true, true, false, false], "{line}");
    }
    assert!(text.contains("Valkey: not in `PATH`"), "{text}");
    std::fs::remove_dir(directory).expect("nothing is left");
}

#[test]
fn an_interruption_leaves_no_process_and_no_directory() {
    let (mut command, directory) = versus("interruption", "idle --only unisono");
    let mut program = command.stderr(Stdio::null()).spawn().unwrap();
    await_processes_in(&directory, 3);
    // SAFETY: the call takes no pointer, and the process is a child that was not waited for.
    assert_eq!(unsafe { libc::kill(program.id().try_into().unwrap(), libc::SIGINT) }, 0);
    assert_eq!(program.wait().unwrap().code(), Some(1));
    assert_eq!(count_processes_in(&directory), 0);
    std::fs::remove_dir(directory).expect("nothing is left");
}
