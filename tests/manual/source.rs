//! Reads the documentation in the files of the library.

use std::path::{Path, PathBuf};

use syn::{Attribute, Expr, ExprLit, Item, Lit, LitStr};

/// The path of a file of the repository.
pub(crate) fn path(file: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap().join(file)
}

/// The files with this extension in a folder of the repository and below it, in order.
pub(crate) fn files(folder: impl AsRef<Path>, extension: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in path("").join(folder).read_dir().unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(files(&path, extension));
        } else if path.extension().is_some_and(|other| other == extension) {
            found.push(path);
        }
    }
    found.sort();
    found
}

pub(crate) fn read(file: &str) -> String {
    std::fs::read_to_string(path(file)).unwrap()
}

pub(crate) fn parse(file: &str) -> syn::File {
    syn::parse_file(&read(file)).unwrap()
}

pub(crate) fn fields_of(file: &str, name: &str) -> syn::Fields {
    for item in parse(file).items {
        if let Item::Struct(item) = item
            && item.ident == name
        {
            return item.fields;
        }
    }
    panic!("{file} has no struct {name}");
}

pub(crate) fn variants_of(file: &str, name: &str) -> Vec<syn::Variant> {
    for item in parse(file).items {
        if let Item::Enum(item) = item
            && item.ident == name
        {
            return item.variants.into_iter().collect();
        }
    }
    panic!("{file} has no enum {name}");
}

/// The text of the doc comments among these attributes of a file, with the files that they include.
pub(crate) fn doc_text(file: &str, attributes: &[Attribute]) -> String {
    let mut text = String::new();
    for attribute in attributes.iter().filter(|attribute| attribute.path().is_ident("doc")) {
        match attribute.meta.require_name_value().map(|pair| &pair.value) {
            Ok(Expr::Lit(ExprLit { lit: Lit::Str(line), .. })) => {
                let line = line.value();
                text += line.strip_prefix(' ').unwrap_or(&line);
                text += "\n";
            }
            Ok(Expr::Macro(include)) => {
                let included = path(file).with_file_name(include.mac.parse_body::<LitStr>().unwrap().value());
                text += &std::fs::read_to_string(included).unwrap();
            }
            _ => {}
        }
    }
    text
}

/// The name of a variant in TOML and JSON.
pub(crate) fn serde_name(variant: &syn::Variant) -> String {
    for attribute in variant.attrs.iter().filter(|attribute| attribute.path().is_ident("serde")) {
        if let Some(name) = attribute.meta.require_list().unwrap().tokens.to_string().strip_prefix("rename = ") {
            return name.trim_matches('"').to_owned();
        }
    }
    let mut name = String::new();
    for letter in variant.ident.to_string().chars() {
        if letter.is_uppercase() && !name.is_empty() {
            name.push('_');
        }
        name.push(letter.to_ascii_lowercase());
    }
    name
}
