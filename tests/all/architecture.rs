//! Which top-level modules (layers) may import which others, checked against the text of the source.
//!
//! Every mention of another layer counts, also in unit tests: `use crate::store::Store`, `crate::wire::X`, `use
//! crate::{id, time}`, `super::super::wire`. Comments and string literals do not count.

mod circles;
mod cluster_parts;
mod log_lines;
mod names;
mod parts;
mod patterns;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

/// The layers that each layer may import. A new import needs a decision: add it here, or do without it.
const ALLOWED: &[(&str, &[&str])] = &[
    ("blocking", &["tasks"]),
    ("caught_panic", &[]),
    ("directory_sync", &[]),
    ("trace_context", &[]),
    ("log", &[]),
    ("log_scope", &["trace_context"]),
    ("deferred_log", &["log_scope"]),
    ("no_sigpipe", &[]),
    ("poll_when_woken", &[]),
    ("shutdown", &[]),
    ("suggest", &[]),
    ("sync", &[]),
    ("tasks", &[]),
    ("text", &[]),
    ("trial_assert", &[]),
    ("id", &[]),
    // Rules that tests break on purpose. Not part of production builds.
    ("sabotage", &[]),
    ("time", &[]),
    ("crdt", &["id", "time"]),
    // `wire` and `store` do not import each other: the store limits the size of a key, the wire limits the size of a
    // frame. The modules that put rows into frames see both, and make sure that the rows fit.
    ("wire", &["crdt", "id", "time"]),
    ("store", &["crdt", "id", "sabotage", "time"]),
    ("encryption", &["id", "sabotage", "time", "wire"]),
    ("membership", MIDDLE),
    ("agreement", MIDDLE),
    ("replication", MIDDLE),
    ("roles", MIDDLE),
    ("signals", MIDDLE),
    ("values", &["crdt", "deferred_log", "id", "sabotage", "store", "suggest", "time", "wire"]),
    ("engine", ENGINE),
    // It must not see `encryption`: a recording holds no key.
    ("recording", &["engine", "id", "log_scope", "membership", "roles", "store", "time", "wire"]),
    ("persistence", &["crdt", "directory_sync", "engine", "id", "store", "time"]),
    ("backup", &["directory_sync", "replication", "store", "time", "values"]),
    // What cloud providers report about the machine.
    ("clouds", &["blocking", "no_sigpipe"]),
    ("discovery", &["blocking", "clouds", "id", "no_sigpipe", "encryption", "time", "wire"]),
    ("driver", DRIVER),
    ("configuration", CONFIGURATION),
    ("cluster", CLUSTER),
    ("patterns", PATTERNS),
    ("start", START),
    ("operator", OPERATOR),
    ("testkit", TESTKIT),
];

/// The layers in the middle: none of them may import another one of them.
const MIDDLE: &[&str] = &["crdt", "id", "sabotage", "store", "time", "wire"];
const ENGINE: &[&str] = &[
    "suggest",
    "agreement",
    "crdt",
    "id",
    "membership",
    "replication",
    "roles",
    "sabotage",
    "encryption",
    "signals",
    "store",
    "values",
    "time",
    "wire",
];
const DRIVER: &[&str] = &[
    "tasks",
    "blocking",
    "agreement",
    "crdt",
    "deferred_log",
    "discovery",
    "engine",
    "id",
    "log_scope",
    "membership",
    "no_sigpipe",
    "recording",
    "replication",
    "roles",
    "encryption",
    "signals",
    "store",
    "values",
    "time",
    "wire",
];
const CONFIGURATION: &[&str] = &[
    "discovery",
    "engine",
    "id",
    "membership",
    "persistence",
    "recording",
    "roles",
    "encryption",
    "suggest",
    "time",
    "wire",
];
const CLUSTER: &[&str] = &[
    "tasks",
    "deferred_log",
    "trace_context",
    "backup",
    "clouds",
    "configuration",
    "crdt",
    "discovery",
    "driver",
    "engine",
    "id",
    "log_scope",
    "persistence",
    "recording",
    "roles",
    "sabotage",
    "encryption",
    "signals",
    "store",
    "time",
    "values",
    "wire",
];
/// `patterns.rs` limits what they take from `driver` and `engine`.
const PATTERNS: &[&str] = &[
    "poll_when_woken",
    "cluster",
    "configuration",
    "crdt",
    "driver",
    "engine",
    "id",
    "roles",
    "sabotage",
    "store",
    "time",
    "values",
    "wire",
];
const START: &[&str] = &[
    "tasks",
    "blocking",
    "cluster",
    "configuration",
    "discovery",
    "driver",
    "engine",
    "id",
    "log_scope",
    "membership",
    "patterns",
    "persistence",
    "recording",
    "roles",
    "encryption",
    "signals",
    "store",
    "values",
];
const OPERATOR: &[&str] = &[
    "tasks",
    "backup",
    "cluster",
    "configuration",
    "discovery",
    "driver",
    "engine",
    "id",
    "membership",
    "no_sigpipe",
    "patterns",
    "persistence",
    "recording",
    "roles",
    "encryption",
    "signals",
    "start",
    "store",
    "time",
    "wire",
];

/// The engine, everything below it, and the interval of the discovery beacons. `WHOLE_NODES` has the exception.
const TESTKIT: &[&str] = &[
    "agreement",
    "crdt",
    "discovery",
    "engine",
    "id",
    "membership",
    "recording",
    "replication",
    "roles",
    "sabotage",
    "encryption",
    "signals",
    "store",
    "values",
    "time",
    "wire",
];

/// Only `testkit/cluster/`, which runs whole nodes on the simulated network, may import the public
/// interface and the driver.
const WHOLE_NODES: (&str, &[&str]) = (
    "testkit/cluster/",
    &["cluster", "configuration", "driver", "log_scope", "operator", "patterns", "persistence", "start", "suggest"],
);

/// A mention of one layer in a file of another layer.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct Edge {
    file: String,
    from: String,
    to: String,
}

#[test]
fn layers_import_only_what_lies_below_them() {
    let files = sources();
    let layers: BTreeSet<&str> = ALLOWED.iter().map(|(layer, _)| *layer).collect();
    for (file, _) in files {
        let layer = layer_of(file);
        assert!(
            layer.is_empty() || layers.contains(layer.as_str()),
            "src/{file}: the layer `{layer}` is not in the list"
        );
    }
    let there: BTreeSet<String> = files.iter().map(|(file, _)| layer_of(file)).collect();
    let gone: Vec<&&str> = layers.iter().filter(|layer| !there.contains(**layer)).collect();
    assert!(gone.is_empty(), "layers in the list that are not there: {gone:?}");
    let lib = &files.iter().find(|(file, _)| file == "lib.rs").unwrap().1;
    let re_exports = re_exports(lib);
    let wrong: Vec<String> = files
        .iter()
        .flat_map(|(file, text)| edges(file, text))
        .map(|edge| Edge { to: re_exports.get(&edge.to).cloned().unwrap_or(edge.to), ..edge })
        .filter(|edge| !is_allowed(edge))
        .map(|edge| format!("src/{}: {} → {}", edge.file, edge.from, edge.to))
        .collect();
    assert!(wrong.is_empty(), "edges that are not allowed (ARCHITECTURE.md, \"Module map\"):\n{}", wrong.join("\n"));
}

#[test]
fn every_source_file_begins_with_module_documentation() {
    let silent: Vec<String> =
        sources().iter().filter(|(_, text)| !text.starts_with("//!")).map(|(file, _)| format!("src/{file}")).collect();
    assert!(silent.is_empty(), "these files do not begin with `//!`:\n{}", silent.join("\n"));
}

/// Checks the checker: it must find every way to write an import, and nothing else.
#[test]
fn the_checker_finds_planted_edges() {
    let found = |file: &str, text: &str| -> Vec<String> {
        edges(file, text).into_iter().filter(|edge| !is_allowed(edge)).map(|edge| edge.to).collect()
    };
    assert_eq!(found("crdt/map.rs", "use crate::engine::Engine;"), ["engine"]);
    assert_eq!(found("roles/assign.rs", "fn f() { crate::membership::view() }"), ["membership"]);
    assert_eq!(found("store/log.rs", "use crate::{id::ReplicaId, engine, time};"), ["engine"]);
    assert_eq!(found("store/log.rs", "use crate::{\n    id::{NodeId, ReplicaId},\n    driver::Clock,\n};"), ["driver"]);
    assert_eq!(found("wire/mod.rs", "use super::store::Store;"), ["store"]);
    assert_eq!(found("store/row.rs", "use crate::wire::MAX_FRAME;"), ["wire"]);
    assert_eq!(found("wire/frame.rs", "use super::super::store::Store;"), ["store"]);
    assert_eq!(found("wire/frame/tests.rs", "use super::super::super::store::Store;"), ["store"]);
    assert_eq!(found("wire/frame.rs", "#[cfg(test)]\nmod tests {\n    use crate::testkit::Net;\n}"), ["testkit"]);
    assert_eq!(found("engine/mod.rs", "pub(in crate::driver) fn f() {}"), ["driver"]);
    assert_eq!(found("store/row.rs", "use crate::util::blocking::run;"), ["blocking"]);
    assert_eq!(found("id.rs", "use crate::time::Stamp;"), ["time"]);
    assert_eq!(found("crdt/map.rs", "use crate::Cluster;"), ["Cluster"]);
    assert!(found("crdt/map.rs", "//! [`Engine`](crate::engine::Engine)\nuse crate::id::ReplicaId;").is_empty());
    assert!(found("crdt/map.rs", "let text = \"crate::engine\"; /* crate::driver::X */").is_empty());
    assert!(found("wire/frame.rs", "use super::store_of_frames::X; use super::envelope::Y;").is_empty());
    assert!(found("wire/frame.rs", "mod tests { use super::store; }").is_empty());
    assert!(found("cluster/mod.rs", "use crate::driver::Driver;").is_empty());
    assert!(found("lib.rs", "pub use crate::cluster::Cluster;").is_empty());
    assert!(found("testkit/cluster/shared_simulation.rs", "use crate::{cluster::Cluster, driver::Clock};").is_empty());
    assert_eq!(found("testkit/network/mod.rs", "use crate::cluster::Config;"), ["cluster"]);
    assert_eq!(found("testkit/hosted_app.rs", "use crate::driver::Clock;"), ["driver"]);
}

/// `crate::Cluster` is an import of `cluster`, which `lib.rs` exports.
#[test]
fn re_exported_names_count_for_the_layer_that_defines_them() {
    let lib = "pub mod id;\npub use cluster::{\n    Change, Cluster,\n};\npub use id::{NodeId, ReplicaId};\npub use store::Origin;";
    let layers = re_exports(lib);
    let names = ["Cluster", "ReplicaId", "Origin"].map(|name| layers[name].as_str());
    assert_eq!(names, ["cluster", "id", "store"]);
}

fn is_allowed(edge: &Edge) -> bool {
    let below = ALLOWED.iter().find(|(layer, _)| *layer == edge.from).map(|(_, below)| *below);
    let (folder, above) = WHOLE_NODES;
    let whole = edge.file.starts_with(folder) && above.contains(&edge.to.as_str());
    edge.from.is_empty()
        || edge.from == edge.to
        || whole
        // Each layer that words a message escapes the names in it.
        || edge.to == "text"
        || edge.to == "sync"
        || edge.to == "log"
        || edge.to == "caught_panic"
        || edge.to == "trial_assert"
        || below.is_some_and(|below| below.contains(&edge.to.as_str()))
}

/// The names that `lib.rs` exports, with the layer of each: `pub use id::{NodeId, ReplicaId};`.
fn re_exports(lib: &str) -> BTreeMap<String, String> {
    let code = code_only(lib).replace("util::", "");
    let statements = code.split("pub use ").skip(1).filter_map(|rest| rest.split(';').next());
    let split = |statement: &'_ str| statement.split_once("::").map(|(layer, names)| (layer.to_owned(), heads(names)));
    statements
        .filter_map(split)
        .flat_map(|(layer, names)| names.into_iter().map(move |name| (name, layer.clone())))
        .collect()
}

/// All files below `src`, with their paths relative to it. They are read once for all tests.
fn sources() -> &'static [(String, String)] {
    static SOURCES: LazyLock<Vec<(String, String)>> = LazyLock::new(read_sources);
    &SOURCES
}

fn read_sources() -> Vec<(String, String)> {
    fn walk(folder: &Path, files: &mut Vec<PathBuf>) {
        for entry in std::fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                walk(&path, files);
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                files.push(path);
            }
        }
    }
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../src");
    let mut files = Vec::new();
    walk(&root, &mut files);
    files.sort();
    assert!(files.len() > 10, "only {} source files found below {}", files.len(), root.display());
    let name = |path: &Path| path.strip_prefix(&root).unwrap().to_string_lossy().replace('\\', "/");
    files.iter().map(|path| (name(path), std::fs::read_to_string(path).unwrap())).collect()
}

/// The top-level items of a file. Their bodies may be missing: parsing those would take most of the time.
fn top_level_items(text: &str) -> Vec<syn::Item> {
    // In formatted code, a body that opens on a line without indentation closes at the start of a line.
    let (mut outline, mut in_body) = (String::new(), false);
    for line in text.lines() {
        in_body &= !line.starts_with('}');
        if !in_body && !line.starts_with("//") {
            outline.extend([line, "\n"]);
            in_body = line.ends_with('{') && !line.starts_with(' ');
        }
    }
    syn::parse_file(&outline).or_else(|_| syn::parse_file(text)).unwrap().items
}

/// Whether a file holds only unit tests.
fn is_unit_test(file: &str) -> bool {
    file.split('/').any(|part| part == "tests" || part.ends_with("tests.rs"))
}

/// The layer of a file. It is empty for `lib.rs` and the public modules in `facade`, which may import everything.
/// Each helper in `util` counts as a layer, since the core may use only some of them.
fn layer_of(file: &str) -> String {
    let layer = file.trim_start_matches("util/").split('/').next().unwrap_or_default().trim_end_matches(".rs");
    if matches!(layer, "lib" | "mod" | "facade" | "bin") { String::new() } else { layer.to_owned() }
}

/// The number of modules that enclose the code of a file: `wire/frame.rs` is `wire::frame`, so it has two.
fn depth_of(file: &str) -> usize {
    let parts = file.split('/').count();
    if file.ends_with("/mod.rs") || file == "lib.rs" { parts - 1 } else { parts }
}

/// All imports of other layers in one file.
fn edges(file: &str, text: &str) -> BTreeSet<Edge> {
    let code = code_only(text).replace("crate::util::", "crate::");
    let mut targets = BTreeSet::new();
    for (at, _) in code.match_indices("crate::") {
        let is_word = code[..at].chars().next_back().is_some_and(|c| c.is_alphanumeric() || c == '_' || c == '$');
        if !is_word {
            targets.extend(heads(&code[at + "crate::".len()..]));
        }
    }
    if let Some(at) = code.find("pub(in crate::") {
        targets.extend(heads(&code[at + "pub(in crate::".len()..]));
    }
    for (at, depth) in climbs(&code) {
        // Each inline `mod x {` that is open here needs one more `super::`.
        let open = depth_of(file) + inline_modules(&code[..at]);
        if depth >= open {
            let after = code[at..].trim_start_matches("super::");
            targets.extend(heads(after));
        }
    }
    let from = layer_of(file);
    targets.into_iter().map(|to| Edge { file: file.to_owned(), from: from.clone(), to }).collect()
}

/// Chains of `super::`: the start and the length of each.
fn climbs(code: &str) -> Vec<(usize, usize)> {
    const STEP: &str = "super::";
    let mut chains = Vec::new();
    let mut from = 0;
    while let Some(found) = code[from..].find(STEP) {
        let at = from + found;
        let steps = code[at..].split(STEP).take_while(|part| part.is_empty()).count();
        chains.push((at, steps));
        from = at + steps * STEP.len();
    }
    chains
}

/// The number of inline modules that are open at the end of this piece of code.
fn inline_modules(code: &str) -> usize {
    let mut open = Vec::new();
    let mut words: Vec<String> = Vec::new();
    let mut word = String::new();
    for c in code.chars() {
        if c.is_alphanumeric() || c == '_' {
            word.push(c);
            continue;
        }
        if !word.is_empty() {
            words.push(std::mem::take(&mut word));
        }
        match c {
            '{' => {
                let last_two = words.iter().rev().take(2).map(String::as_str).collect::<Vec<_>>();
                open.push(matches!(last_two.as_slice(), [_, "mod"]));
                words.clear();
            }
            '}' => {
                open.pop();
                words.clear();
            }
            ';' => words.clear(),
            _ => {}
        }
    }
    open.into_iter().filter(|is_module| *is_module).count()
}

/// The first names after a path separator: one name, or those of a list in braces.
fn heads(rest: &str) -> Vec<String> {
    let name =
        |text: &str| text.trim_start().chars().take_while(|c| c.is_alphanumeric() || *c == '_').collect::<String>();
    if !rest.starts_with('{') {
        return vec![name(rest)];
    }
    let (mut depth, mut names, mut expects) = (0, Vec::new(), true);
    for (at, c) in rest.char_indices() {
        match c {
            '{' => depth += 1,
            '}' if depth == 1 => break,
            '}' => depth -= 1,
            ',' if depth == 1 => expects = true,
            c if expects && depth == 1 && !c.is_whitespace() => {
                names.push(name(&rest[at..]));
                expects = false;
            }
            _ => {}
        }
    }
    names
}

/// The code without comments and string literals.
fn code_only(text: &str) -> String {
    let mut code = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(c) = rest.chars().next() {
        let skip = match c {
            '/' if rest.starts_with("//") => rest.find('\n').unwrap_or(rest.len()),
            '/' if rest.starts_with("/*") => rest.find("*/").map_or(rest.len(), |end| end + 2),
            '\'' if rest.starts_with("'\"'") => 3,
            'r' if rest.starts_with("r#\"") => rest[3..].find("\"#").map_or(rest.len(), |end| end + 5),
            '"' => string_length(rest),
            c => {
                code.push(c);
                c.len_utf8()
            }
        };
        rest = &rest[skip..];
    }
    code
}

/// The length of the string literal at the start of the text, with its quotes.
fn string_length(text: &str) -> usize {
    let mut escaped = false;
    for (at, c) in text.char_indices().skip(1) {
        match c {
            '"' if !escaped => return at + 1,
            '\\' => escaped = !escaped,
            _ => escaped = false,
        }
    }
    text.len()
}
