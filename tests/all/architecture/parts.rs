//! The engine's parts have a fixed order, and each imports only earlier parts. So each part can be read, tested and
//! changed with only those. `Engine` routes between them.

use std::collections::BTreeMap;

use syn::{Item, Type};

use super::circles::Modules;
use super::{code_only, is_unit_test, sources, top_level_items};

/// The shared modules and the parts, from first to last.
const ORDER: &[&str] = &[
    "protocol",
    "api",
    "timers",
    "cluster_size",
    "backoff",
    "coalescer",
    "founding",
    "context",
    "members",
    "transport",
    "net_context",
    "placement",
    "replication",
    "witnesses",
    "messaging",
    "admission",
    "lifecycle",
    "queries",
    "doctor",
    "dispatch",
    "encryption",
];

#[test]
fn parts_import_only_what_comes_before_them() {
    let found = upward(Modules::of_library(), "engine", ORDER);
    assert!(found.is_empty(), "imports of a later part:\n{}", found.join("\n"));
}

#[test]
fn planted_imports_of_later_parts_are_found() {
    let file = |name: &str, text: &str| (name.to_owned(), text.to_owned());
    let sources = [
        file("engine/mod.rs", "mod placement;\nmod transport;\nmod context;\nuse placement::manager;"),
        file("engine/placement/mod.rs", "pub(super) mod manager;"),
        file("engine/placement/manager.rs", "use crate::engine::transport::Streams;"),
        file(
            "engine/transport/mod.rs",
            "use crate::engine::manager::RoleManager;\nuse crate::engine::context::Context;",
        ),
        file("engine/context.rs", "pub struct Context;"),
    ];
    assert_eq!(
        upward(&Modules::new(&sources), "engine", ORDER),
        ["engine/transport/mod.rs → engine/placement/manager.rs"]
    );
}

#[cfg(feature = "slow-tests")]
#[test]
fn only_routes_have_methods_on_the_whole_engine() {
    let sources = sources();
    let holds = |text: &str| code_only(text).lines().any(|line| line.starts_with("impl Engine {"));
    let routes = |file: &str| file == "engine/mod.rs" || file.starts_with("engine/dispatch/");
    let found: Vec<&str> = sources.iter().filter(|(_, text)| holds(text)).map(|(file, _)| &**file).collect();
    assert!(found.contains(&"engine/mod.rs"), "{found:?}");
    let parts: Vec<&&str> = found.iter().filter(|file| !routes(file)).collect();
    assert!(parts.is_empty(), "`impl Engine` in parts: {parts:?}");
}

#[test]
fn methods_stand_in_the_part_of_their_type() {
    let found = foreign_impls(sources());
    assert!(found.is_empty(), "move these to the part of their type, or make them functions:\n{}", found.join("\n"));
}

#[test]
fn planted_methods_in_other_parts_are_found() {
    let file = |name: &str, text: &str| (name.to_owned(), text.to_owned());
    let sources = [
        file("engine/context.rs", "struct Context<'a>(&'a u8);"),
        file("engine/members/mod.rs", "struct Members;"),
        file("engine/members/roster.rs", "impl Members {}"),
        file(
            "engine/replication/gossip.rs",
            "impl Members {}\nimpl<'a> super::Context<'a> {}\nimpl Clone for Members {}",
        ),
        file("engine/replication/deltas.rs", "impl Store {}\n#[cfg(test)]\nmod tests {\n    impl Members {}\n}"),
        file("engine/replication/serve_tests.rs", "impl Members {}"),
    ];
    let found = [
        "engine/replication/gossip.rs: impl Members",
        "engine/replication/gossip.rs: impl Context",
        "engine/replication/deltas.rs: impl Store",
    ];
    assert_eq!(foreign_impls(&sources), found);
}

/// The inherent `impl` blocks in parts of the engine whose type is defined outside that part. Unit tests do not count.
/// Nor does `Engine`, which belongs to no part and has a test of its own above.
fn foreign_impls(sources: &[(String, String)]) -> Vec<String> {
    let (mut homes, mut impls) = (BTreeMap::new(), Vec::new());
    for (file, text) in sources.iter().filter(|(file, _)| place(file).is_some() && !is_unit_test(file)) {
        for item in top_level_items(text) {
            match item {
                Item::Struct(syn::ItemStruct { ident, .. }) | Item::Enum(syn::ItemEnum { ident, .. }) => {
                    homes.insert(ident.to_string(), place(file));
                }
                Item::Impl(block) if block.trait_.is_none() => {
                    let Type::Path(of) = *block.self_ty else { continue };
                    impls.extend(of.path.segments.last().map(|last| (file, last.ident.to_string())));
                }
                _ => {}
            }
        }
    }
    impls.retain(|(file, name)| name != "Engine" && homes.get(name) != Some(&place(file)));
    impls.into_iter().map(|(file, name)| format!("{file}: impl {name}")).collect()
}

/// The position of a file's part in the order. `None` if the file belongs to no part.
fn place(file: &str) -> Option<usize> {
    place_in(file, "engine", ORDER)
}

fn place_in(file: &str, layer: &str, order: &[&str]) -> Option<usize> {
    let part = file.strip_prefix(layer)?.strip_prefix('/')?.split('/').next()?.trim_end_matches(".rs");
    order.iter().position(|listed| *listed == part)
}

/// The files of a layer that import a later part. `order` names the parts from first to last.
pub(super) fn upward(modules: &Modules, layer: &str, order: &[&str]) -> Vec<String> {
    let place = |file: &str| place_in(file, layer, order);
    let is_upward = |(from, to): &(&str, &str)| place(from).zip(place(to)).is_some_and(|(from, to)| from < to);
    modules.imports().filter(is_upward).map(|(from, to)| format!("{from} → {to}")).collect()
}
