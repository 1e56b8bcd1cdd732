//! [`Listing`]: the public items of one tree, as `public-api` prints them, and the parts of those that cannot grow.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;

use public_api::PublicItem;
use public_api::tokens::Token;
use rustdoc_types::{Attribute, Crate, FORMAT_VERSION, Id, Impl, Item, ItemEnum, StructKind, Type, VariantKind};

/// Stands for private or hidden parts, which keep programs from building or matching a value.
const PRIVATE: &str = "(private parts)";

/// One public item.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Line {
    /// The item's name without modules, as `["Event", "Joined", "node"]`. An implementation has that of its type.
    pub(crate) name: Vec<String>,
    pub(crate) kind: Kind,
    pub(crate) text: String,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    /// An item of a module, at one of its paths.
    Exported {
        path: String,
    },
    Impl {
        of_trait: Option<String>,
    },
    /// A field, a variant or an associated item.
    Member,
}

#[derive(Default)]
pub(crate) struct Listing {
    pub(crate) version: String,
    pub(crate) lines: BTreeSet<Line>,
    /// The parts of exhaustive structs, enums and variants, and the required items of traits, by name.
    pub(crate) closed: BTreeMap<Vec<String>, BTreeSet<String>>,
    /// The paths of all items but modules and implementations.
    pub(crate) paths: BTreeSet<String>,
    /// The types of this crate that a signature uses, each with one such signature.
    pub(crate) used_types: BTreeMap<String, String>,
}

impl Listing {
    pub(crate) fn read(path: &str) -> Result<Self, Box<dyn Error>> {
        let formats = format!("this program reads format {FORMAT_VERSION} of rustdoc, which Rust 1.95 writes");
        let docs = serde_json::from_slice::<Crate>(&std::fs::read(path).map_err(|why| format!("{path}: {why}"))?);
        let docs = docs.map_err(|why| format!("{path}: {why}; {formats}"))?;
        let api = public_api::Builder::from_rustdoc_json(path).omit_blanket_impls(true).build()?;
        let parents = api.items().filter_map(|public| Some((public.id(), public.parent_id()?))).collect();
        let mut listing = Self { version: docs.crate_version.clone().unwrap_or_default(), ..Self::default() };
        for public in api.items() {
            let item = &docs.index[&public.id()];
            let name = name_of(&docs, &parents, item, public.parent_id());
            match &item.inner {
                ItemEnum::Impl(it) => listing.add_impl(public, it, name),
                _ => listing.add(&docs, public, item, name),
            }
        }
        Ok(listing)
    }

    fn add_impl(&mut self, public: &PublicItem, it: &Impl, name: Vec<String>) {
        let of_trait = it.trait_.as_ref().map(|it| last_segment(&it.path).to_owned());
        let text = without_modules(public.tokens());
        // A type may gain an auto trait, and programs cannot name the unstable ones. `impl Type` promises nothing.
        if !it.is_negative && of_trait.as_deref().map_or(text.contains('<'), |name| !is_unstable(name)) {
            self.lines.insert(Line { name, kind: Kind::Impl { of_trait }, text });
        }
    }

    fn add(&mut self, docs: &Crate, public: &PublicItem, item: &Item, mut name: Vec<String>) {
        let tokens: Vec<&Token> = public.tokens().collect();
        let start = tokens.iter().position(|token| token.text() == "unisono").unwrap_or(0);
        let end = start + tokens[start..].iter().take_while(|token| is_in_path(token)).count();
        let text = |tokens: &[&Token]| tokens.iter().map(|token| token.text()).collect::<String>();
        let parent = public.parent_id().and_then(|parent| docs.index.get(&parent));
        match parent.map(|parent| &parent.inner) {
            // The trait decides their signatures.
            Some(ItemEnum::Impl(it)) if it.trait_.is_some() && matches!(item.inner, ItemEnum::Function(_)) => {}
            None | Some(ItemEnum::Module(_)) => {
                let path = text(&tokens[start..end]);
                // An export may rename the item.
                name = vec![last_segment(&path).to_owned()];
                let text = text(&tokens[..end]) + &without_modules(tokens[end..].iter().copied());
                self.lines.insert(Line { name: name.clone(), kind: Kind::Exported { path }, text });
            }
            Some(_) => {
                let text = without_modules(public.tokens());
                self.lines.insert(Line { name: name.clone(), kind: Kind::Member, text });
            }
        }
        for (at, _) in tokens.iter().enumerate().skip(end).filter(|(_, token)| is_crate_root(token)) {
            if let Some(Token::Type(name)) = tokens[at..].iter().find(|token| !is_module(token)) {
                self.used_types.insert(name.clone(), text(&tokens));
            }
        }
        if !matches!(item.inner, ItemEnum::Module(_)) {
            self.paths.insert(text(&tokens[start..end]));
        }
        if let Some(parts) = parts(docs, item) {
            self.closed.insert(name, parts);
        }
    }
}

/// `parents` cannot tell the parent of a provided method: rustdoc lists it under its trait and each implementation.
fn name_of(docs: &Crate, parents: &BTreeMap<Id, Id>, item: &Item, mut parent: Option<Id>) -> Vec<String> {
    // rustdoc lists `impl From<A> for B` under both types.
    if let ItemEnum::Impl(Impl { for_: Type::ResolvedPath(path), .. }) = &item.inner
        && parents.contains_key(&path.id)
    {
        parent = Some(path.id);
    }
    let parent = parent.and_then(|id| docs.index.get(&id)).filter(|it| !matches!(it.inner, ItemEnum::Module(_)));
    let mut name = parent.map(|it| name_of(docs, parents, it, parents.get(&it.id).copied())).unwrap_or_default();
    name.extend(item.name.clone());
    name
}

fn last_segment(path: &str) -> &str {
    path.rsplit("::").next().unwrap_or(path)
}

fn is_unstable(name: &str) -> bool {
    ["Freeze", "UnsafeUnpin"].contains(&name)
}

fn is_in_path(token: &Token) -> bool {
    matches!(token, Token::Identifier(_) | Token::Type(_) | Token::Function(_)) || token.text() == "::"
}

fn is_module(token: &Token) -> bool {
    matches!(token, Token::Identifier(_)) || token.text() == "::"
}

fn is_crate_root(token: &Token) -> bool {
    ["unisono", "crate"].contains(&token.text())
}

/// Names the types of this crate without their modules. No two have the same name, and a move or a further export
/// changes the path that `public-api` prints, but not the type. Those of the standard library and serde lose their
/// modules too, except in `std::io`, whose `Error` and `Result` would be ambiguous.
fn without_modules<'a>(tokens: impl Iterator<Item = &'a Token>) -> String {
    let tokens: Vec<&Token> = tokens.collect();
    let (mut text, mut is_within) = (String::new(), false);
    for (at, token) in tokens.iter().enumerate() {
        let ahead = |by: usize| tokens.get(at + by).map(|token| token.text());
        let is_standard = ["alloc", "core", "serde_core", "std"].contains(&token.text()) && ahead(2) != Some("io");
        let is_prefix = token.text() == "::" || ahead(1) == Some("::");
        is_within = is_module(token) && is_prefix && (is_within || is_crate_root(token) || is_standard);
        if !is_within {
            text += token.text();
        }
    }
    text
}

/// What a program must name to build, match or implement the item; `None` if the item has no such parts.
fn parts(docs: &Crate, item: &Item) -> Option<BTreeSet<String>> {
    let name = |id: &Id| docs.index.get(id).and_then(|item| item.name.clone());
    let named = |ids: &[Id], has_private: bool| {
        ids.iter().filter_map(name).chain(has_private.then(|| PRIVATE.to_owned())).collect()
    };
    let numbered = |ids: &[Option<Id>]| named(&Vec::from_iter(ids.iter().flatten().copied()), ids.contains(&None));
    let is_required = |id: &Id| match docs.index.get(id).map(|item| &item.inner) {
        Some(ItemEnum::Function(function)) => !function.has_body,
        Some(ItemEnum::AssocConst { value, .. }) => value.is_none(),
        Some(ItemEnum::AssocType { type_, .. }) => type_.is_none(),
        _ => false,
    };
    if item.attrs.contains(&Attribute::NonExhaustive) {
        return None;
    }
    Some(match &item.inner {
        ItemEnum::Struct(it) => match &it.kind {
            StructKind::Unit => BTreeSet::new(),
            StructKind::Tuple(fields) => numbered(fields),
            StructKind::Plain { fields, has_stripped_fields } => named(fields, *has_stripped_fields),
        },
        ItemEnum::Variant(it) => match &it.kind {
            VariantKind::Plain => BTreeSet::new(),
            VariantKind::Tuple(fields) => numbered(fields),
            VariantKind::Struct { fields, has_stripped_fields } => named(fields, *has_stripped_fields),
        },
        ItemEnum::Enum(it) => named(&it.variants, it.has_stripped_variants),
        ItemEnum::Trait(it) => named(&Vec::from_iter(it.items.iter().copied().filter(is_required)), false),
        _ => return None,
    })
}

/// Whether an item with these parts may get more of them.
pub(crate) fn may_grow(parts: &BTreeSet<String>) -> bool {
    parts.contains(PRIVATE)
}
