//! A check of the doctor's findings.

use unisono::doctor::{Check, Finding};

/// Compares the check of each finding, and words in its text.
#[track_caller]
pub fn assert_finds(findings: &[Finding], expected: &[(Check, &str)]) {
    let fits = |(it, (check, words)): (&Finding, &(Check, &str))| it.check == *check && it.to_string().contains(words);
    assert!(findings.len() == expected.len() && findings.iter().zip(expected).all(fits), "{findings:#?}");
}
