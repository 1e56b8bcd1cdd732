//! Pins the wire: each message, frame and system row encodes to its bytes in `tests/golden/wire.txt`, and these bytes
//! decode to the same value.
//!
//! ```text
//!   values    rows, and the values in them            types that tests can name
//!   spoken    messages between engines                tuples of their fields, decoded and encoded by the engine
//!   swim      failure detection ─┐
//!   messages  application        ├─ tuples of their fields; nodes understand them, and answer with pinned bytes
//!   packets   messages          ─┘
//!   traffic   simulated nodes send nothing else
//! ```
//!
//! `UNISONO_ACCEPT=1 cargo test --all-features golden` writes the file anew.

mod engine_messages;
mod messages;
mod packets;
mod swim;
mod traffic;
mod values;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::fmt::Write as _;

use serde::{Serialize, de::DeserializeOwned};
use unisono::internal::wire;

/// One line for each message: its name and its bytes, in hexadecimal.
const GOLDEN_FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/golden/wire.txt");

const FILE_HEADER: &str = "\
# The bytes of every message, frame and system row, checked by tests/all/golden.rs.
# Write this file with: UNISONO_ACCEPT=1 cargo test --all-features golden
";

const MISMATCH_ADVICE: &str = "\
Nodes with the old bytes and nodes with the new ones do not understand each other. If a version was released with the
old bytes, the new ones are another version of the protocol: raise MAX_PROTOCOL_VERSION in src/wire/versions.rs, see
\"Release\" in CONTRIBUTING.md. If nothing was released yet, the version stays. Then accept the new bytes:
UNISONO_ACCEPT=1 cargo test --all-features golden";

/// A message with fixed content.
struct Sample {
    name: String,
    bytes: Vec<u8>,
}

impl Sample {
    fn new(name: impl Into<String>, bytes: impl Into<Vec<u8>>) -> Self {
        Self { name: name.into(), bytes: bytes.into() }
    }

    /// A value that the wire codec encodes. Its bytes have to decode to the same value.
    fn value<T: Serialize + DeserializeOwned + PartialEq + Debug>(name: impl Into<String>, value: &T) -> Self {
        let sample = Self::new(name, wire::encode(value));
        let decoded = wire::decode::<T>(&sample.bytes);
        assert_eq!(decoded.as_ref(), Ok(value), "{}", sample.name);
        sample
    }

    fn hex(&self) -> String {
        self.bytes.iter().fold(String::new(), |mut hex, byte| {
            write!(hex, "{byte:02x}").expect("a string can always grow");
            hex
        })
    }
}

/// All messages, in the order of the file.
fn samples() -> Vec<Sample> {
    let parts =
        [values::samples(), engine_messages::samples(), swim::samples(), messages::samples(), packets::samples()];
    parts.into_iter().flatten().collect()
}

#[test]
fn every_message_has_its_pinned_bytes() {
    let samples = samples();
    let current: BTreeMap<&str, String> = samples.iter().map(|sample| (&*sample.name, sample.hex())).collect();
    assert_eq!(current.len(), samples.len(), "two samples have one name");
    if std::env::var("UNISONO_ACCEPT").is_ok_and(|accept| accept == "1") {
        let lines: String = samples.iter().map(|sample| format!("{} {}\n", sample.name, sample.hex())).collect();
        std::fs::write(GOLDEN_FILE, format!("{FILE_HEADER}{lines}")).unwrap();
        return;
    }
    let text = std::fs::read_to_string(GOLDEN_FILE).unwrap();
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    let pinned: BTreeMap<&str, &str> = lines.filter_map(|line| line.split_once(' ')).collect();
    let differences = differences(&pinned, &current);
    assert!(differences.is_empty(), "the wire has changed:\n{}\n\n{MISMATCH_ADVICE}", differences.join("\n"));
}

/// Describes each message whose bytes are not the pinned ones.
fn differences(pinned: &BTreeMap<&str, &str>, current: &BTreeMap<&str, String>) -> Vec<String> {
    let names: BTreeSet<&str> = pinned.keys().chain(current.keys()).copied().collect();
    let difference = |name: &str| match (pinned.get(name), current.get(name)) {
        (Some(old), Some(new)) if old == new => None,
        (Some(old), Some(new)) => {
            let same = old.bytes().zip(new.bytes()).take_while(|(old, new)| old == new).count() / 2;
            Some(format!("  {name}: differs from byte {same} on\n    pinned {old}\n    now    {new}"))
        }
        (None, _) => Some(format!("  {name}: is not pinned yet")),
        (_, None) => Some(format!("  {name}: is pinned, and has no sample any more")),
    };
    names.into_iter().filter_map(difference).collect()
}
