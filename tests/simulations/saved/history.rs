//! The oracle: the deposits, what their callers were told, and what must follow from that.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use unisono::error::MessageError;

/// A call that has ended. The times count the beginnings and ends of all calls.
#[derive(Debug)]
pub(super) struct Deposit {
    pub(super) key: u32,
    pub(super) id: u32,
    pub(super) began: u64,
    pub(super) ended: u64,
    pub(super) answer: Result<Vec<u32>, MessageError>,
}

/// Where a loss is allowed, it must not be silent.
pub(super) fn check_nothing_vanished(deposits: &[&Deposit], held: &[u32], kept: &BTreeSet<u32>) {
    for deposit in deposits {
        let is_there = held.contains(&deposit.id) || kept.contains(&deposit.id);
        match &deposit.answer {
            Ok(_) => assert!(is_there, "{deposit:?} is lost: {held:?}, {kept:?}"),
            Err(error) => assert!(!(is_there && error.is_safe_to_retry()), "{deposit:?} was carried out"),
        }
    }
}

/// Within the promise, each answer shows a beginning of the final state.
pub(super) fn check_nothing_lost(deposits: &[&Deposit], held: &[u32]) {
    assert_eq!(BTreeSet::from_iter(held).len(), held.len(), "a deposit counts twice: {held:?}");
    for deposit in deposits {
        if let Ok(answer) = &deposit.answer {
            assert!(held.starts_with(answer) && answer.last() == Some(&deposit.id), "{deposit:?} is lost: {held:?}");
        }
    }
}

/// The lines for `tests/histories`: the name of the history, then for each deposit its id, its times, and the number of
/// deposits and the last one before it. A call that failed may take effect at any later time, or never.
pub(super) fn describe(name: &str, deposits: &[&Deposit], held: &[u32]) -> String {
    let mut text = format!("# {name}\n");
    for deposit in deposits {
        let (seen, ended) = match &deposit.answer {
            Ok(answer) => (answer.as_slice(), deposit.ended),
            Err(_) => (held, u64::from(u32::MAX)),
        };
        let Some(count) = seen.iter().position(|id| *id == deposit.id) else { continue };
        let previous = seen[..count].last().copied().unwrap_or(0);
        writeln!(text, "{} {} {ended} {count} {previous}", deposit.id, deposit.began).unwrap();
    }
    text
}
