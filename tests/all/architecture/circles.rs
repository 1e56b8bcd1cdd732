//! No files import each other in a circle, directly or through other files. To understand one file of a circle, a
//! reader needs all of them.
//!
//! An import counts for the file that defines the name: `use super::Rows` counts for the file of `Rows`, not for a
//! module that re-exports it. A re-export is no import, and neither is a module's use of its own submodules. Unit tests
//! do not count. A path outside `use` that begins with `crate::` or `super::` counts as an import.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use super::{code_only, inline_modules, is_unit_test, sources};

/// The path of a module from the root of the crate.
type Module = Vec<String>;

/// The exception: a server's methods take a context, and the type of the context names the server. No order of the two
/// files avoids this circle.
const BOTH_WAYS: [&str; 1] = ["patterns/server/behaviour.rs → patterns/server/context.rs"];

/// The source as modules with their imports.
pub(super) struct Modules {
    files: BTreeMap<Module, String>,
    imports: BTreeMap<Module, Vec<Module>>,
    /// The paths that a module re-exports.
    handed_on: BTreeMap<Module, Vec<Module>>,
}

#[cfg(feature = "slow-tests")]
#[test]
fn no_files_import_each_other_in_a_circle() {
    let found = Modules::of_library().circles();
    assert!(found.is_empty(), "imports that lead back to their own file:\n{}", found.join("\n"));
}

#[test]
fn planted_circles_are_found() {
    let circles = |files: &[(&str, &str)]| {
        let files: Vec<_> = files.iter().map(|(file, text)| ((*file).to_owned(), (*text).to_owned())).collect();
        Modules::new(&files).circles()
    };
    let face = "mod x;\nmod y;\npub use x::X;\npub use y::{Y, Z};";
    let x = "use super::Y;\npub struct X(Y);";
    assert!(circles(&[("a/mod.rs", face), ("a/x.rs", x), ("a/y.rs", "pub struct Y;")]).is_empty());
    let back = "use crate::{\n    a::X,\n    b,\n};";
    let found = circles(&[("a/mod.rs", face), ("a/x.rs", x), ("a/y.rs", back), ("b.rs", "use std::fmt;")]);
    assert_eq!(found, ["a/x.rs → a/y.rs", "a/y.rs → a/x.rs"]);
    let over = [
        ("a.rs", "use crate::b::B;"),
        ("b.rs", "use super::c::*;"),
        ("c.rs", "pub(crate) struct C;\nuse super::a::A;"),
    ];
    assert_eq!(circles(&over).len(), 3);
    let named = [
        ("a/mod.rs", "mod b;\nuse b::{c, d};"),
        ("a/b/mod.rs", "pub(super) mod c;\npub(super) mod d;"),
        ("a/b/c.rs", "use crate::a::d::D;\npub(crate) struct C;"),
        ("a/b/d.rs", "use crate::a::c::C;\npub(crate) struct D;"),
    ];
    assert_eq!(circles(&named).len(), 2);
    let beside = [("a.rs", "use crate::b::B;"), ("b.rs", "#[cfg(test)]\nmod tests {\n    use crate::a::A;\n}")];
    assert!(circles(&beside).is_empty());
}

#[test]
fn planted_circles_through_inline_paths_are_found() {
    let circles = |error: &str| {
        let router = "use super::error::Error;\npub(super) const MAX_BODY: usize = 1;";
        let files = [("a/mod.rs", "mod error;\nmod router;"), ("a/error.rs", error), ("a/router.rs", router)];
        Modules::new(&files.map(|(file, text)| (file.to_owned(), text.to_owned()))).circles()
    };
    let both = ["a/error.rs → a/router.rs", "a/router.rs → a/error.rs"];
    assert_eq!(circles("fn limit() -> usize { super::router::MAX_BODY }"), both);
    assert_eq!(circles("use std::fmt;\nstruct Error([u8; crate::a::router::MAX_BODY]);"), both);
    assert_eq!(circles("mod inner {\n    const MAX: usize = super::super::router::MAX_BODY;\n}"), both);
    for no_import in [
        "/// See [`super::router::MAX_BODY`].\nconst TEXT: &str = \"crate::a::router\";",
        "pub(in crate::a::router) struct Error;",
        "pub(super) use super::router::MAX_BODY;",
        "mod inner {\n    const MAX: usize = super::router::MAX_BODY;\n}",
        "const MAX: usize = other_crate::a::router::MAX_BODY;",
    ] {
        assert!(circles(no_import).is_empty(), "{no_import}");
    }
}

impl Modules {
    /// The modules below `src`. They are parsed once for all tests.
    pub(super) fn of_library() -> &'static Self {
        static MODULES: LazyLock<Modules> = LazyLock::new(|| Modules::new(sources()));
        &MODULES
    }

    pub(super) fn new(sources: &[(String, String)]) -> Self {
        let mut modules = Self { files: BTreeMap::new(), imports: BTreeMap::new(), handed_on: BTreeMap::new() };
        for (file, text) in sources.iter().filter(|(file, _)| !is_unit_test(file)) {
            let path = file.trim_end_matches(".rs").trim_end_matches("/mod").trim_end_matches("lib");
            let module: Module = path.split('/').filter(|part| !part.is_empty()).map(str::to_owned).collect();
            let code = code_only(text);
            let code = code.split("\nmod tests {").next().unwrap_or_default();
            let (mut imports, mut handed_on) = (inline_paths(code), Vec::new());
            for (at, _) in code.match_indices("use ") {
                let line = code[..at].rsplit('\n').next().unwrap_or_default();
                let paths = paths(code[at + "use ".len()..].split(';').next().unwrap_or_default());
                match line.trim() {
                    "" => imports.extend(paths),
                    before if before.starts_with("pub") => handed_on.extend(paths),
                    _ => {}
                }
            }
            modules.files.insert(module.clone(), file.clone());
            modules.imports.insert(module.clone(), imports);
            modules.handed_on.insert(module, handed_on);
        }
        // Names that a module imports from its submodules are visible in all of them.
        for (module, handed_on) in &mut modules.handed_on {
            let inside = |path: &&Module| {
                path.first().is_some_and(|first| {
                    modules.files.contains_key(&[&module[..], std::slice::from_ref(first)].concat())
                })
            };
            handed_on.extend(modules.imports[module].iter().filter(inside).cloned());
        }
        modules
    }

    /// The module that defines the name of a path. `None` if it is outside this crate.
    fn defines(&self, from: &Module, path: &[String], depth: usize) -> Option<Module> {
        let mut at = from.clone();
        match path.first()?.as_str() {
            "crate" => at.clear(),
            "self" => {}
            "super" => drop(at.pop()?),
            first => {
                at.push(first.to_owned());
                self.files.get(&at)?;
            }
        }
        for name in &path[1..] {
            if name == "super" {
                at.pop()?;
                continue;
            }
            at.push(name.clone());
            if self.files.contains_key(&at) {
                continue;
            }
            // A name of this module, which it may re-export from another one.
            at.pop();
            let handed_on = self.handed_on.get(&at).into_iter().flatten().find(|path| path.last() == Some(name));
            match handed_on.filter(|_| depth > 0).and_then(|path| self.defines(&at, path, depth - 1)) {
                Some(further) => at = further,
                None => return Some(at),
            }
        }
        Some(at)
    }

    /// The imports between modules, without those from a module's own submodules.
    fn edges(&self) -> BTreeSet<(Module, Module)> {
        let mut edges = BTreeSet::new();
        for (module, imports) in &self.imports {
            let targets = imports.iter().filter_map(|path| self.defines(module, path, 8));
            edges.extend(targets.filter(|target| !target.starts_with(module)).map(|target| (module.clone(), target)));
        }
        edges
    }

    /// The same imports, as files.
    pub(super) fn imports(&self) -> impl Iterator<Item = (&str, &str)> {
        self.edges().into_iter().map(|(from, to)| (&*self.files[&from], &*self.files[&to]))
    }

    /// The imports that are part of a circle.
    fn circles(&self) -> Vec<String> {
        let mut edges = self.edges();
        edges.retain(|edge| !BOTH_WAYS.contains(&&*self.name(edge)));
        let number: BTreeMap<&Module, usize> = self.files.keys().zip(0..).collect();
        let mut imported = vec![Vec::new(); number.len()];
        for (from, to) in &edges {
            imported[number[from]].push(number[to]);
        }
        let reached: Vec<_> = (0..imported.len()).map(|module| reached(&imported, module)).collect();
        let edges = edges.iter().filter(|(from, to)| reached[number[to]][number[from]]);
        edges.map(|edge| self.name(edge)).collect()
    }

    fn name(&self, (from, to): &(Module, Module)) -> String {
        format!("{} → {}", self.files[from], self.files[to])
    }
}

/// For each module by its number, whether `start` imports it, directly or through others.
fn reached(imported: &[Vec<usize>], start: usize) -> Vec<bool> {
    let (mut seen, mut next) = (vec![false; imported.len()], vec![start]);
    while let Some(module) = next.pop() {
        next.extend(imported[module].iter().filter(|to| !std::mem::replace(&mut seen[**to], true)));
    }
    seen
}

/// The paths that begin with `crate::` or `super::`, except those in a `use`, in `pub(in ..)` and after `$`.
fn inline_paths(code: &str) -> Vec<Module> {
    let is_in_path = |c: char| c.is_alphanumeric() || matches!(c, '_' | ':');
    let mut paths = Vec::new();
    for (at, _) in code.match_indices("crate::").chain(code.match_indices("super::")) {
        let before = &code[..at];
        let is_start = !before.ends_with(|c| is_in_path(c) || c == '$');
        let statement = before.rsplit(';').next().unwrap_or_default();
        if !is_start || before.ends_with("pub(in ") || statement.split_whitespace().any(|word| word == "use") {
            continue;
        }
        let path = code[at..].split(|c| !is_in_path(c)).next().unwrap_or_default();
        let names: Module = path.split(':').filter(|name| !name.is_empty()).map(str::to_owned).collect();
        // Within `mod x { .. }`, the first `super` is still this file.
        let inside = if names[0] == "super" { inline_modules(before) } else { 0 };
        if names.get(inside).is_some_and(|first| first == "crate" || first == "super") {
            paths.push(names[inside..].to_vec());
        }
    }
    paths
}

/// The paths in a `use`, one for each leaf: `a::{b, c::D as E}` gives `a::b` and `a::c::D`.
fn paths(tree: &str) -> Vec<Module> {
    let Some((before, list)) = tree.split_once('{') else {
        let path = tree.split(" as ").next().unwrap_or_default();
        let names = path.split("::").map(|name| name.trim().to_owned());
        return vec![names.filter(|name| !name.is_empty() && name != "*").collect()];
    };
    let before: Module =
        before.split("::").map(|name| name.trim().to_owned()).filter(|name| !name.is_empty()).collect();
    let list = &list[..list.rfind('}').unwrap_or(list.len())];
    let (mut depth, mut start, mut leaves) = (0, 0, Vec::new());
    for (at, c) in list.char_indices().chain([(list.len(), ',')]) {
        match c {
            '{' => depth += 1,
            '}' => depth -= 1,
            ',' if depth == 0 => {
                leaves.extend(paths(&list[start..at]));
                start = at + 1;
            }
            _ => {}
        }
    }
    let leaves = leaves.into_iter().filter(|leaf| !leaf.is_empty());
    leaves.map(|leaf| before.iter().cloned().chain(leaf.into_iter().filter(|name| name != "self")).collect()).collect()
}
