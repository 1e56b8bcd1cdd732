//! The parts of the public interface have a fixed order, and each imports only earlier parts. So each part can be read
//! and changed with only those.

use std::collections::BTreeSet;

use super::circles::Modules;
use super::parts::upward;
use super::sources;

/// The parts from first to last.
const ORDER: &[&str] = &["pause_gate", "table", "messaging", "load", "node", "handle", "role"];

#[cfg(feature = "slow-tests")]
#[test]
fn parts_import_only_what_comes_before_them() {
    let found = upward(Modules::of_library(), "cluster", ORDER);
    assert!(found.is_empty(), "imports of a later part:\n{}", found.join("\n"));
}

#[test]
fn every_part_has_its_place_in_the_order() {
    let sources = sources();
    let inside = sources.iter().filter_map(|(file, _)| file.strip_prefix("cluster/")?.split('/').next());
    let parts: BTreeSet<&str> = inside.filter(|name| !["mod.rs", "tests.rs"].contains(name)).collect();
    let listed: BTreeSet<&str> = ORDER.iter().copied().collect();
    assert_eq!(parts.iter().map(|part| part.trim_end_matches(".rs")).collect::<BTreeSet<_>>(), listed);
}

#[test]
fn planted_imports_of_later_parts_are_found() {
    let file = |name: &str, text: &str| (name.to_owned(), text.to_owned());
    let sources = [
        file("cluster/mod.rs", "mod handle;\nmod node;\nmod role;\npub use handle::Cluster;\npub use role::Context;"),
        file("cluster/role/mod.rs", "mod context;\npub use context::Context;"),
        file("cluster/role/context.rs", "use crate::cluster::Cluster;\npub struct Context;"),
        file("cluster/handle/mod.rs", "use super::node::Node;\npub struct Cluster;"),
        file("cluster/node/mod.rs", "use crate::cluster::Context;\npub struct Node;"),
    ];
    assert_eq!(upward(&Modules::new(&sources), "cluster", ORDER), ["cluster/node/mod.rs → cluster/role/context.rs"]);
}
