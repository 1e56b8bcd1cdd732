//! Runs a test again in a child process.

use std::process::Command;

/// The name of the test that runs on this thread.
pub fn test_name() -> String {
    std::thread::current().name().expect("the harness names its threads").to_owned()
}

/// A command that runs one test of this program again.
pub fn rerun(test: &str) -> Command {
    let mut command = Command::new(std::env::current_exe().expect("the path of this program"));
    command.args(["--exact", test, "--nocapture"]);
    command
}

/// Appends the command that runs the calling test again to a wrapper, such as `unshare`.
pub fn rerun_within(wrapper: &mut Command) -> &mut Command {
    let test = rerun(&test_name());
    wrapper.arg(test.get_program()).args(test.get_args())
}

/// Runs such a command to its end, and requires that its test passes. Returns all that it has printed.
#[track_caller]
pub fn assert_passes(command: &mut Command) -> String {
    let output = command.output().unwrap();
    let output = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(output.contains("ok. 1 passed"), "{output}");
    output
}
