//! Any bytes as a configuration: as a TOML file, as variables, as both, and as a key file. Nothing panics, and each
//! error has a message. A configuration that is accepted can be written to a file and read again, and is then the same.
//!
//! ```text
//! .ci/fuzz config /tmp/corpus
//!
//! TOML text 0 NAME=value 0 NAME=value …        0: a zero byte, which neither a file nor a variable can hold
//! ```

#![no_main]

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;

use libfuzzer_sys::fuzz_target;
use unisono::internal::encryption::KeySet;
use unisono::internal::store::TableName;
use unisono::{NodeId, config::Settings, error::ConfigError};

fuzz_target!(|data: &[u8]| {
    let mut parts = data.split(|byte| *byte == 0);
    let text = String::from_utf8_lossy(parts.next().unwrap_or_default());
    let variables: Vec<(&OsStr, &OsStr)> = parts.map(parse_variable).collect();
    let file = Settings::from_toml_str(&text);
    check_toml_round_trip(&file);
    for below in [Settings::default(), file.unwrap_or_default()] {
        let settings = below.with_env(variables.iter().copied());
        check_toml_round_trip(&settings);
        if let Ok(settings) = settings {
            // Applying the same variables a second time changes nothing.
            assert_eq!(settings.clone().with_env(variables.iter().copied()).as_ref(), Ok(&settings));
        }
    }
    if let Ok(keys) = KeySet::parse(&text) {
        assert!((1..=4).contains(&keys.len()) && keys.iter().all(|key| text.contains(&key.expose_base64())));
    }
    let _ = NodeId::new(&text).map(|node| assert_eq!(node.as_str().parse(), Ok(node)));
    let _ = TableName::new(&text).map(|table| assert_eq!(TableName::new(table.as_str()), Ok(table)));
});

fn parse_variable(text: &[u8]) -> (&OsStr, &OsStr) {
    let at = text.iter().position(|byte| *byte == b'=').unwrap_or(text.len());
    let (name, value) = text.split_at(at);
    (OsStr::from_bytes(name), OsStr::from_bytes(value.get(1..).unwrap_or_default()))
}

/// Writes the configuration and reads it again. A configuration that passes the checks must still pass them.
fn check_toml_round_trip(settings: &Result<Settings, ConfigError>) {
    let settings = match settings {
        Ok(settings) => settings,
        Err(error) => return check_error_message(error),
    };
    // TOML integers are signed, so a configuration that was not checked may hold numbers that cannot be written.
    let written = toml::to_string(settings);
    if let Ok(text) = &written {
        // Keys are not written, and their ids are not read.
        let expected = settings.config.security.keys.is_empty().then_some(settings);
        assert_eq!(Settings::from_toml_str(text).ok().as_ref(), expected, "{text}");
    }
    // The check would read any file of this machine.
    if settings.config.security.key_file.is_some() {
        return;
    }
    match settings.check() {
        Ok(()) => assert!(written.is_ok(), "{settings:?} passes and cannot be written: {written:?}"),
        Err(error) => {
            assert!(!error.field().is_empty(), "{error}");
            check_error_message(&error);
        }
    }
}

fn check_error_message(error: &ConfigError) {
    assert!(!error.to_string().trim().is_empty());
    assert!(error.to_string().len() < 8 << 10);
    let _ = (error.field(), format!("{error:?}"));
}
