//! Reads the sources of the library, and finds its public items and their implementations.

use std::path::Path;

use syn::{Attribute, Ident, Item, ItemImpl, ItemMacro, Type, UseTree, Visibility};

use super::source::{is_for_tests, is_hidden, parse};

/// All modules of the library, without those of its tests.
pub(super) struct Library {
    modules: Vec<Module>,
}

/// A public item.
pub(super) struct PublicItem<'a> {
    /// All paths that lead to it, such as `unisono::role::Mailbox`.
    pub(super) paths: Vec<String>,
    pub(super) item: &'a Item,
    /// Its `impl` blocks, without those of private traits.
    pub(super) impls: Vec<&'a ItemImpl>,
}

struct Module {
    /// The names that lead to it from the root: `["cluster", "table"]`.
    path: Vec<String>,
    items: Vec<Item>,
}

impl Library {
    /// Follows the declarations of modules from `lib.rs`.
    pub(super) fn read(folder: &Path) -> Self {
        let mut library = Self { modules: Vec::new() };
        library.add(folder, Vec::new(), parse(&folder.join("lib.rs")));
        library
    }

    fn add(&mut self, folder: &Path, path: Vec<String>, items: Vec<Item>) {
        for item in &items {
            let Item::Mod(module) = item else { continue };
            let path: Vec<String> = path.iter().cloned().chain([module.ident.to_string()]).collect();
            // A module can be declared twice, once for each state of a feature.
            if is_for_tests(&module.attrs) || self.module(&path).is_some() {
                continue;
            }
            let file = folder.join(path.join("/"));
            let items = match &module.content {
                Some((_, items)) => items.clone(),
                None if file.join("mod.rs").exists() => parse(&file.join("mod.rs")),
                None => parse(&file.with_extension("rs")),
            };
            self.add(folder, path, items);
        }
        self.modules.push(Module { path, items });
    }

    fn module(&self, path: &[String]) -> Option<&Module> {
        self.modules.iter().find(|module| module.path == path)
    }

    /// All public items, each once.
    pub(super) fn public_items(&self) -> Vec<PublicItem<'_>> {
        let mut found = Vec::new();
        self.export(self.module(&[]).expect("the root"), "unisono", &mut found);
        for (module, item) in self.items() {
            match item {
                Item::Macro(exported) if is_exported(exported) => {
                    let name = exported.ident.as_ref().expect("`macro_rules!` has a name");
                    found.push(PublicItem { paths: vec![format!("unisono::{name}!")], item, impls: Vec::new() });
                }
                Item::Impl(block) if !self.is_of_private_trait(block, &found) && !is_hidden(&block.attrs) => {
                    let of = self.type_of(module, block);
                    let listed = of.and_then(|of| found.iter_mut().find(|listed| std::ptr::eq(listed.item, of)));
                    listed.into_iter().for_each(|listed| listed.impls.push(block));
                }
                _ => {}
            }
        }
        found
    }

    /// Whether a block implements a trait of this library that is not among the `public` items.
    fn is_of_private_trait(&self, block: &ItemImpl, public: &[PublicItem<'_>]) -> bool {
        let Some(name) = block.trait_.as_ref().and_then(|(_, path, _)| path.segments.last()) else { return false };
        let is_it = |item: &Item| matches!(item, Item::Trait(declared) if declared.ident == name.ident);
        self.items().any(|(_, item)| is_it(item)) && !public.iter().any(|listed| is_it(listed.item))
    }

    fn items(&self) -> impl Iterator<Item = (&Module, &Item)> {
        self.modules.iter().flat_map(|module| module.items.iter().map(move |item| (module, item)))
    }

    /// Adds what a module exports. `path` is the public path of the module.
    fn export<'a>(&'a self, module: &'a Module, path: &str, found: &mut Vec<PublicItem<'a>>) {
        for item in &module.items {
            let Some((attributes, Visibility::Public(_), name)) = declaration(item) else { continue };
            if is_hidden(attributes) {
                continue;
            }
            let exported = match (item, name) {
                (Item::Use(exported), _) => leaves(&exported.tree),
                (_, Some(name)) => vec![(vec![name.to_string()], name.to_string())],
                _ => continue,
            };
            for (target, name) in exported {
                let target = match target.split_first() {
                    Some((first, rest)) if first == "crate" => rest.to_vec(),
                    _ => [&module.path[..], &target[..]].concat(),
                };
                let path = format!("{path}::{name}");
                if let Some(module) = self.module(&target) {
                    self.export(module, &path, found);
                    continue;
                }
                let item = self.find(&target).unwrap_or_else(|| panic!("{path} is not defined in src"));
                if declaration(item).is_some_and(|(attributes, ..)| is_hidden(attributes)) {
                    continue;
                }
                match found.iter_mut().find(|listed| std::ptr::eq(listed.item, item)) {
                    Some(listed) => listed.paths.push(path),
                    None => found.push(PublicItem { paths: vec![path], item, impls: Vec::new() }),
                }
            }
        }
    }

    /// The item that a path means. Modules may export what is defined elsewhere, so this is the nearest item of that
    /// name.
    fn find(&self, target: &[String]) -> Option<&Item> {
        let (name, near) = target.split_last()?;
        let named = self.items().filter_map(|(module, item)| {
            let (attributes, visibility, found) = declaration(item)?;
            if found? != name || matches!(item, Item::Mod(_)) || is_for_tests(attributes) {
                return None;
            }
            let shared = module.path.iter().zip(near).take_while(|(one, other)| one == other).count();
            Some(((shared, matches!(visibility, Visibility::Public(_))), item))
        });
        named.max_by_key(|(nearness, _)| *nearness).map(|(_, item)| item)
    }

    /// The type that an `impl` block is for.
    fn type_of(&self, module: &Module, block: &ItemImpl) -> Option<&Item> {
        let Type::Path(of) = &*block.self_ty else { return None };
        let name = of.path.segments.last()?.ident.to_string();
        self.find(&[&module.path[..], &[name]].concat())
    }
}

fn is_exported(item: &ItemMacro) -> bool {
    item.attrs.iter().any(|attribute| attribute.path().is_ident("macro_export")) && !is_hidden(&item.attrs)
}

/// The attributes, the visibility and the name of an item. `None` for items without a visibility.
fn declaration(item: &Item) -> Option<(&[Attribute], &Visibility, Option<&Ident>)> {
    Some(match item {
        Item::Const(item) => (&item.attrs, &item.vis, Some(&item.ident)),
        Item::Enum(item) => (&item.attrs, &item.vis, Some(&item.ident)),
        Item::Fn(item) => (&item.attrs, &item.vis, Some(&item.sig.ident)),
        Item::Mod(item) => (&item.attrs, &item.vis, Some(&item.ident)),
        Item::Static(item) => (&item.attrs, &item.vis, Some(&item.ident)),
        Item::Struct(item) => (&item.attrs, &item.vis, Some(&item.ident)),
        Item::Trait(item) => (&item.attrs, &item.vis, Some(&item.ident)),
        Item::Type(item) => (&item.attrs, &item.vis, Some(&item.ident)),
        Item::Use(item) => (&item.attrs, &item.vis, None),
        _ => return None,
    })
}

/// The paths that a `use` names, each with the name that it gets.
fn leaves(tree: &UseTree) -> Vec<(Vec<String>, String)> {
    let below = |first: &Ident, (rest, name): (Vec<String>, String)| ([vec![first.to_string()], rest].concat(), name);
    match tree {
        UseTree::Path(path) => leaves(&path.tree).into_iter().map(|leaf| below(&path.ident, leaf)).collect(),
        UseTree::Group(group) => group.items.iter().flat_map(leaves).collect(),
        UseTree::Name(name) => vec![(vec![name.ident.to_string()], name.ident.to_string())],
        UseTree::Rename(name) => vec![(vec![name.ident.to_string()], name.rename.to_string())],
        UseTree::Glob(_) => panic!("`pub use …::*` does not say what is public; name the items"),
    }
}
