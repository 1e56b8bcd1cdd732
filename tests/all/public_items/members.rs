//! What a public item shows: its heading, fields, variants, methods and constants, each as one line.

use proc_macro2::TokenStream;
use quote::{ToTokens, quote};
use syn::{
    Attribute, Field, Fields, FnArg, Generics, Ident, ImplItem, Item, ItemImpl, Pat, Signature, TraitItem,
    TraitItemType, Type, Variant, Visibility,
};

use super::print::line;
use super::source::is_hidden;

/// A field, a variant, a method or a constant.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Member {
    /// The head of its `impl` block, if that has generic parameters.
    pub(super) block: Option<String>,
    pub(super) text: String,
    /// Its name, and those of the fields of a variant.
    pub(super) names: Vec<String>,
}

impl Member {
    fn new(name: &impl ToString, text: impl ToTokens) -> Self {
        Self { block: None, text: line(text.into_token_stream()), names: vec![name.to_string()] }
    }
}

/// The declaration of an item without its members.
pub(super) fn heading(item: &Item) -> String {
    let head = |attributes: &[Attribute], kind: TokenStream, name: &Ident, generics: &Generics| {
        let open = attributes.iter().filter(|attribute| is_shown(attribute));
        let bounds = &generics.where_clause;
        quote!(#(#open)* #kind #name #generics #bounds)
    };
    line(match item {
        Item::Struct(item) => head(&item.attrs, quote!(struct), &item.ident, &item.generics),
        Item::Enum(item) => head(&item.attrs, quote!(enum), &item.ident, &item.generics),
        Item::Trait(item) => {
            let (name, generics, above, bounds) =
                (&item.ident, &item.generics, &item.supertraits, &item.generics.where_clause);
            let colon = (!above.is_empty()).then(|| quote!(:));
            quote!(trait #name #generics #colon #above #bounds)
        }
        Item::Fn(item) => signature(&item.sig).into_token_stream(),
        Item::Const(item) => {
            let (name, of) = (&item.ident, &item.ty);
            quote!(const #name: #of)
        }
        Item::Type(item) => {
            let (name, generics, of) = (&item.ident, &item.generics, &item.ty);
            quote!(type #name #generics = #of)
        }
        Item::Macro(_) => quote!(macro),
        _ => panic!("add this kind of item here: {}", item.to_token_stream()),
    })
}

/// The members in the definition of an item.
pub(super) fn of(item: &Item) -> Vec<Member> {
    match item {
        Item::Struct(item) => fields(&item.fields),
        Item::Enum(item) => item.variants.iter().filter(|variant| !is_hidden(&variant.attrs)).map(variant).collect(),
        Item::Trait(item) => item.items.iter().filter_map(of_trait).collect(),
        _ => Vec::new(),
    }
}

/// Whether an attribute changes what users can do with the item.
fn is_shown(attribute: &Attribute) -> bool {
    ["non_exhaustive", "derive"].iter().any(|name| attribute.path().is_ident(name))
}

fn fields(fields: &Fields) -> Vec<Member> {
    let shown = |(at, field): (usize, &Field)| {
        let name = field.ident.as_ref().map_or_else(|| at.to_string(), ToString::to_string);
        let text = format!("pub {name}: {}", line(field.ty.to_token_stream()));
        let is_public = matches!(field.vis, Visibility::Public(_)) && !is_hidden(&field.attrs);
        is_public.then(|| Member { block: None, text, names: vec![name] })
    };
    fields.iter().enumerate().filter_map(shown).collect()
}

fn variant(variant: &Variant) -> Member {
    let mut variant = variant.clone();
    variant.attrs.retain(is_shown);
    variant.fields.iter_mut().for_each(|field| field.attrs.clear());
    let mut member = Member::new(&variant.ident, &variant);
    let fields = variant.fields.iter().filter_map(|field| field.ident.as_ref());
    member.names.extend(fields.map(|field| format!("{}::{field}", variant.ident)));
    member
}

fn of_trait(item: &TraitItem) -> Option<Member> {
    let (attributes, member) = match item {
        TraitItem::Fn(item) => {
            let (signature, body) = (signature(&item.sig), item.default.as_ref().map(|_| quote!({ .. })));
            (&item.attrs, Member::new(&item.sig.ident, quote!(#signature #body)))
        }
        TraitItem::Const(item) => {
            let (name, of, value) = (&item.ident, &item.ty, item.default.as_ref().map(|_| quote!({ .. })));
            (&item.attrs, Member::new(name, quote!(const #name: #of #value)))
        }
        TraitItem::Type(item) => {
            let shown = TraitItemType { attrs: Vec::new(), ..item.clone() };
            (&item.attrs, Member::new(&item.ident, shown))
        }
        _ => panic!("add this kind of item here: {}", item.to_token_stream()),
    };
    (!is_hidden(attributes)).then_some(member)
}

/// The public methods and constants of an `impl` block, or its head if it implements a trait.
pub(super) fn of_impl(block: &ItemImpl) -> Vec<Member> {
    let (generics, of, bounds) = (&block.generics, &block.self_ty, &block.generics.where_clause);
    if let Some((_, implemented, _)) = &block.trait_ {
        let text = line(quote!(impl #generics #implemented for #of #bounds));
        return vec![Member { block: None, text, names: Vec::new() }];
    }
    let is_plain = matches!(&**of, Type::Path(of) if of.path.segments.iter().all(|part| part.arguments.is_none()));
    let head = (!is_plain).then(|| line(quote!(impl #generics #of #bounds)));
    let shown = block.items.iter().filter_map(|item| {
        let (attributes, visibility, name, text) = match item {
            ImplItem::Fn(item) => (&item.attrs, &item.vis, &item.sig.ident, signature(&item.sig).into_token_stream()),
            ImplItem::Const(item) => {
                let (name, of) = (&item.ident, &item.ty);
                (&item.attrs, &item.vis, name, quote!(const #name: #of))
            }
            _ => panic!("add this kind of item here: {}", item.to_token_stream()),
        };
        let is_public = matches!(visibility, Visibility::Public(_)) && !is_hidden(attributes);
        is_public.then(|| Member { block: head.clone(), ..Member::new(name, text) })
    });
    shown.collect()
}

/// A signature as callers see it: without the `mut` of its arguments.
fn signature(signature: &Signature) -> Signature {
    let mut signature = signature.clone();
    for argument in &mut signature.inputs {
        match argument {
            FnArg::Receiver(receiver) if receiver.reference.is_none() => receiver.mutability = None,
            FnArg::Receiver(_) => {}
            FnArg::Typed(argument) => {
                if let Pat::Ident(name) = &mut *argument.pat {
                    name.mutability = None;
                }
            }
        }
    }
    signature
}
