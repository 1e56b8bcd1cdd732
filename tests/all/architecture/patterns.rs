//! The patterns reach a node only through its handle. These tests check only that direction: lower modules still have
//! code that serves entities and jobs, which `src/patterns/mod.rs` lists.

use super::circles::Modules;
use super::{code_only, sources};

/// The files of `driver` and `engine` that they may import: data that the handle passes on, and small tools.
const SHARED: &[&str] = &[
    "driver/channels/app_messages.rs",
    "driver/channels/end_state.rs",
    "driver/channels/ordered_watch.rs",
    "driver/panic_guard.rs",
    "driver/tasks/spawner.rs",
    "engine/api/",
];

/// The names with which a caller could drive the engine.
const ENGINE_CONTROLS: &[&str] = &["Command", "Input", "Output", "commander", "query_engine"];

fn bypasses(modules: &Modules) -> Vec<String> {
    let mut found = Vec::new();
    for (from, to) in modules.imports() {
        let is_below_handle = to.starts_with("driver/") || to.starts_with("engine/");
        let is_shared = SHARED.iter().any(|shared| to.starts_with(shared));
        if from.starts_with("patterns/") && is_below_handle && !is_shared {
            found.push(format!("{from} → {to}"));
        }
    }
    found
}

#[test]
fn patterns_use_only_the_handle() {
    let found = bypasses(Modules::of_library());
    assert!(found.is_empty(), "imports that bypass the handle:\n{}", found.join("\n"));
}

#[test]
fn patterns_send_no_command_to_the_engine() {
    for (file, text) in sources().iter().filter(|(file, _)| file.starts_with("patterns/")) {
        let code = code_only(text).replace("<Output =", "");
        let mut words = code.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
        assert_eq!(words.find(|word| ENGINE_CONTROLS.contains(word)), None, "{file}");
    }
}

#[test]
fn planted_bypasses_are_found() {
    let sources = [
        ("driver/mod.rs", "mod panic_guard;\npub struct Driver;"),
        ("driver/panic_guard.rs", "pub fn catch_panic() {}"),
        ("patterns/mod.rs", "mod topic;"),
        ("patterns/topic.rs", "use crate::driver::Driver;\nuse crate::driver::panic_guard::catch_panic;"),
    ];
    let sources = sources.map(|(file, text)| (file.to_owned(), text.to_owned()));
    assert_eq!(bypasses(&Modules::new(&sources)), ["patterns/topic.rs → driver/mod.rs"]);
}
