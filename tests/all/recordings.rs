//! The files in `recordings/` were written by earlier builds. They must open for ever, so never write them anew.
//!
//! A `.run` is that of the node gary of `parking_lot`: it joins larry, cars come and go, larry leaves, and gary takes
//! over the roles and leaves too. The `.steps` beside it has its steps, as the build that recorded lists them.
//!
//! To make one, start `parking_lot node larry --cluster fixture`, and gary likewise with `UNISONO_RECORD=FILE`. One of
//! gary's cars is `KLM 012`. The `.steps` are the numbered lines of `unisono replay FILE --steps`.
//!
//! A change of the recorded types needs:
//!
//! - for a new field of `EngineConfig`, `Timing`, a command or a rare input: `#[serde(default)]`, and a value in the
//!   conversion in `format_1`;
//! - for a new variant of `Input` or `Command`: nothing;
//! - for a new name of such a field or variant: `#[serde(alias)]` with the old name;
//! - for any change of a positional type (`Now`, `JournalWrite`, `JournalEdit`, the inputs in `stored_input.rs`): a new
//!   format, a decoder for the old one, and a fixture.
//!
//! A replay compares hashes of the encoded outputs. So an earlier recording diverges at the first output that has
//! changed, even if it has only gained a field. The remaining steps are then listed, and the tests accept that.

use std::path::{Path, PathBuf};

use unisono::recorder::{RecordingEnd, ReplayError, ReplayedStep, replay};

use crate::support::scratch::ScratchDir;

/// The name of each recording, and the version that it names. Release 0.1.1 calls itself 0.1.0.
const RECORDINGS: [(&str, &str); 9] = [
    ("0.1.0", "0.1.0 (format 1)"),
    ("format-2", "0.1.0 (format 2)"),
    ("0.1.1", "0.1.0 (format 2)"),
    ("0.1.2", "0.1.2 (format 2)"),
    ("0.1.3", "0.1.3 (format 2)"),
    ("0.1.4", "0.1.4 (format 2)"),
    ("0.1.5", "0.1.5 (format 2)"),
    ("0.1.6", "0.1.6 (format 2)"),
    ("0.2.0", "0.2.0 (format 2)"),
];

fn fixture(name: &str, extension: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("all/recordings").join(format!("{name}.{extension}"))
}

/// The number, the time and the first word of a step. The rest of its text may change.
fn step_outline(line: &str) -> Vec<String> {
    line.split([' ', '(']).filter(|word| !word.is_empty()).take(3).map(str::to_owned).collect()
}

/// Requires that a replay lists all steps of the fixture, whether it diverges or not. Returns the step that differs.
fn lists_all_steps(path: &Path, name: &str, version: &str) -> Option<usize> {
    let mut steps: Vec<ReplayedStep> = Vec::new();
    let result = replay(path, |step| steps.push(step.clone()));
    let listed: Vec<_> = steps.iter().map(|step| step_outline(step.to_string().lines().next().unwrap())).collect();
    let recorded = std::fs::read_to_string(fixture(name, "steps")).unwrap();
    assert_eq!(listed, recorded.lines().map(step_outline).collect::<Vec<_>>(), "{name}: {result:?}");
    for part in ["boots gary", "hears a frame", "Running { role: \"gate-1\"", "removes cars/", "KLM 012", "Leave"] {
        assert!(steps.iter().any(|step| step.what.contains(part)), "{name}: {part}");
    }
    let repeated = steps.iter().take_while(|step| !step.after_divergence).count();
    assert!(steps[repeated..].iter().all(|step| step.after_divergence && step.outputs.is_empty()));
    match &result {
        Ok(replayed) => {
            assert_eq!((repeated, &replayed.end), (steps.len(), &Some(RecordingEnd::Stopped)));
            None
        }
        Err(error @ ReplayError::Diverged(diverged)) => {
            assert_eq!((diverged.step + 1, diverged.listed), (repeated, (steps.len() - repeated) as u64));
            assert!(error.to_string().contains(&format!("version {version} recorded the file")), "{error}");
            Some(diverged.step)
        }
        Err(other) => panic!("{name}: {other}"),
    }
}

#[test]
fn a_recording_of_an_earlier_build_lists_all_its_steps() {
    for (name, version) in RECORDINGS {
        let diverged = lists_all_steps(&fixture(name, "run"), name, version);
        println!("{name}: the first step that differs is {diverged:?}");
    }
}

#[test]
fn a_recording_of_the_last_release_replays_to_its_end() {
    assert_eq!(lists_all_steps(&fixture("0.2.0", "run"), "0.2.0", "0.2.0 (format 2)"), None);
}

#[test]
fn a_recording_that_diverges_names_its_version_and_lists_the_rest() {
    let scratch = ScratchDir::new("earlier");
    for (name, version) in RECORDINGS {
        // In a cluster of another name, the engine sends other datagrams.
        let mut bytes = std::fs::read(fixture(name, "run")).unwrap();
        let at = bytes.windows(7).position(|bytes| bytes == b"fixture").unwrap();
        bytes[at] = b'm';
        std::fs::write(scratch.join(name), bytes).unwrap();
        assert!(lists_all_steps(&scratch.join(name), name, version).is_some_and(|step| step < 20), "{name}");
    }
}
