//! The public interface as a committed text, `tests/public-items.txt`, so that a review sees every change of it.
//!
//! The text is made from the sources, with the items of all features. It lists types, functions, fields, variants,
//! methods, and the traits that a type derives or implements.

mod library;
mod members;
mod print;
mod source;

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::OnceLock;

use library::{Library, PublicItem};
use members::Member;

/// The maximum number of names at the root of the crate, without its modules.
const MOST_ROOT_NAMES: usize = 20;

/// One public item at its shortest path.
struct Listed {
    path: String,
    /// Other paths that lead to the same item.
    aliases: Vec<String>,
    heading: String,
    members: Vec<Member>,
}

impl Listed {
    fn new(found: PublicItem<'_>) -> Self {
        let mut aliases = found.paths;
        aliases.sort_by_key(|path| (path.matches("::").count(), path.clone()));
        let path = aliases.remove(0);
        let mut members = members::of(found.item);
        members.extend(found.impls.into_iter().flat_map(members::of_impl));
        members.sort();
        members.dedup();
        Self { path, aliases, heading: members::heading(found.item), members }
    }
}

#[test]
fn the_interface_is_the_committed_one() {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("public-items.txt");
    let found = text(listed());
    if std::env::var("UNISONO_ACCEPT").is_ok_and(|accept| accept == "1") {
        std::fs::write(&file, found).unwrap();
        return;
    }
    let committed = std::fs::read_to_string(&file).unwrap().replace('\r', "");
    let changes = changes(&committed, &found);
    assert!(
        changes.is_empty() && committed == found,
        "the public interface is not the one in tests/public-items.txt:\n{}\n\
         If this is intended, take the new text: UNISONO_ACCEPT=1 cargo test --all-features public_items",
        changes.join("\n")
    );
}

#[test]
fn the_root_is_small_and_no_name_ends_in_a_unit() {
    let listed = listed();
    let paths = listed.iter().flat_map(|item| item.aliases.iter().chain([&item.path]));
    let root: Vec<&String> = paths.filter(|path| path.matches("::").count() == 1).collect();
    assert!(root.len() <= MOST_ROOT_NAMES, "{} names at the root, {MOST_ROOT_NAMES} at most: {root:?}", root.len());

    let names = listed.iter().flat_map(|item| {
        let members = item.members.iter().flat_map(|member| &member.names);
        members.map(|name| format!("{}::{name}", item.path)).chain([item.path.clone()])
    });
    let wrong: BTreeSet<String> = names.filter(|name| name.ends_with("_ms")).collect();
    let lines: Vec<&str> = wrong.iter().map(String::as_str).collect();
    assert!(
        lines.is_empty(),
        "{} names end in `_ms`; the type should carry the unit:\n{}",
        lines.len(),
        lines.join("\n")
    );
}

/// All public items. The sources are read once for all tests.
fn listed() -> &'static [Listed] {
    static LISTED: OnceLock<Vec<Listed>> = OnceLock::new();
    LISTED.get_or_init(|| {
        let library = Library::read(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../src"));
        library.public_items().into_iter().map(Listed::new).collect()
    })
}

/// Each path is a line of its own. The members of an item follow its shortest path.
fn text(listed: &[Listed]) -> String {
    let mut parts = Vec::new();
    for item in listed {
        let mut part = format!("{}: {}\n", item.path, item.heading);
        for members in item.members.chunk_by(|one, next| one.block == next.block) {
            let block = members[0].block.as_ref();
            let indent = if block.is_some() { "        " } else { "    " };
            part.extend(block.map(|block| format!("    {block}\n")));
            part.extend(members.iter().map(|member| format!("{indent}{}\n", member.text)));
        }
        parts.push(part);
        parts.extend(item.aliases.iter().map(|alias| format!("{alias} = {}\n", item.path)));
    }
    parts.sort();
    parts.concat()
}

/// The lines that only one of the texts has, each after those that it belongs to.
fn changes(committed: &str, found: &str) -> Vec<String> {
    let (old, new) = (whole_lines(committed), whole_lines(found));
    let gone = old.difference(&new).map(|line| (line, '-'));
    let changes: BTreeSet<_> = gone.chain(new.difference(&old).map(|line| (line, '+'))).collect();
    changes.into_iter().map(|(line, sign)| format!("{sign} {line}")).collect()
}

/// Each line with the path of its item and the head of its `impl` block.
fn whole_lines(text: &str) -> BTreeSet<String> {
    let mut above: Vec<&str> = Vec::new();
    let mut lines = BTreeSet::new();
    for line in text.lines() {
        let rest = line.trim_start();
        above.truncate((line.len() - rest.len()) / 4);
        lines.insert([&above[..], &[rest]].concat().join(" | "));
        above.push(if above.is_empty() { rest.split(": ").next().unwrap_or(rest) } else { rest });
    }
    lines
}
