//! Finds the file that defines a public item of the library.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use syn::{GenericArgument, ImplItem, Item, PathArguments, TraitItem, Type, Visibility};

use crate::source;

pub(crate) static ITEMS: LazyLock<Items> = LazyLock::new(Items::read);

#[derive(Default)]
pub(crate) struct Items {
    /// The file of each `Item` and `Item::member`.
    files: BTreeMap<String, String>,
    enums: BTreeSet<String>,
}

impl Items {
    fn read() -> Self {
        let mut items = Self::default();
        for path in source::files("src", "rs") {
            let file = path.strip_prefix(source::path("")).unwrap().to_str().unwrap().replace('\\', "/");
            for item in source::parse(&file).items {
                if let Item::Enum(item) = &item {
                    items.enums.insert(item.ident.to_string());
                }
                for name in public_names(&item) {
                    // Tables of several CRDTs have methods of one name. The manual means those of `Lww`.
                    if !items.files.contains_key(&name) || file.ends_with("table/lww.rs") {
                        items.files.insert(name, file.clone());
                    }
                }
            }
        }
        items
    }

    /// The name and the file of the item at a path such as `crate::role::RoleSpec::count`.
    pub(crate) fn find(&self, path: &str) -> Option<(&str, &str)> {
        let path = path.rsplit('@').next().unwrap().trim_end_matches(['(', ')', '!']);
        let segments: Vec<_> = path.split("::").collect();
        let start = segments.iter().position(|segment| segment.starts_with(char::is_uppercase));
        let name = segments[start.unwrap_or(segments.len() - 1)..].join("::");
        self.files.get_key_value(&name).map(|(name, file)| (name.as_str(), file.as_str()))
    }

    /// The name and the file of the enum that a type is, or that it wraps as `Option` does.
    pub(crate) fn enum_within(&self, wrapper: &Type) -> Option<(&str, &str)> {
        let Type::Path(path) = wrapper else { return None };
        let segment = path.path.segments.last()?;
        if let PathArguments::AngleBracketed(generics) = &segment.arguments
            && let Some(GenericArgument::Type(inner)) = generics.args.first()
        {
            return self.enum_within(inner);
        }
        self.find(self.enums.get(&segment.ident.to_string())?)
    }
}

fn is_public(visibility: &Visibility) -> bool {
    matches!(visibility, Visibility::Public(_))
}

/// The names that an item defines: its own, and those of its fields, variants and methods.
fn public_names(item: &Item) -> Vec<String> {
    let (name, members): (_, Vec<_>) = match item {
        Item::Impl(block) if block.trait_.is_none() => return associated_names(block),
        Item::Struct(it) if is_public(&it.vis) => (&it.ident, it.fields.iter().flat_map(|it| &it.ident).collect()),
        Item::Enum(it) if is_public(&it.vis) => (&it.ident, it.variants.iter().map(|it| &it.ident).collect()),
        Item::Trait(it) if is_public(&it.vis) => (&it.ident, it.items.iter().filter_map(trait_member).collect()),
        Item::Fn(it) if is_public(&it.vis) => (&it.sig.ident, Vec::new()),
        Item::Type(it) if is_public(&it.vis) => (&it.ident, Vec::new()),
        Item::Const(it) if is_public(&it.vis) => (&it.ident, Vec::new()),
        Item::Macro(syn::ItemMacro { ident: Some(ident), .. }) => (ident, Vec::new()),
        _ => return Vec::new(),
    };
    members.iter().map(|member| format!("{name}::{member}")).chain([name.to_string()]).collect()
}

fn trait_member(member: &TraitItem) -> Option<&syn::Ident> {
    match member {
        TraitItem::Fn(it) => Some(&it.sig.ident),
        TraitItem::Const(it) => Some(&it.ident),
        TraitItem::Type(it) => Some(&it.ident),
        _ => None,
    }
}

fn associated_names(block: &syn::ItemImpl) -> Vec<String> {
    let Type::Path(path) = &*block.self_ty else { return Vec::new() };
    let name = &path.path.segments.last().unwrap().ident;
    let mut names = Vec::new();
    for member in &block.items {
        match member {
            ImplItem::Fn(it) if is_public(&it.vis) => names.push(format!("{name}::{}", it.sig.ident)),
            ImplItem::Const(it) if is_public(&it.vis) => names.push(format!("{name}::{}", it.ident)),
            _ => {}
        }
    }
    names
}
