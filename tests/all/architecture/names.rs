//! One meaning per name: no two types of the library have the same name.

use std::collections::BTreeMap;

use syn::Item;

use super::{sources, top_level_items};

/// This file stands in for another one if the feature `encryption` is off, so it has the same names.
const TWIN: &str = "encryption/crypto_absent.rs";

#[cfg(feature = "slow-tests")]
#[test]
fn no_type_name_is_used_twice() {
    let mut files_of: BTreeMap<String, Vec<String>> = BTreeMap::new();
    let is_for_tests = |file: &str| file.contains("tests") || file.contains("/sim/");
    for (file, text) in sources().iter().filter(|(file, _)| !is_for_tests(file) && file != TWIN) {
        for item in top_level_items(text) {
            let name = match item {
                Item::Enum(item) => item.ident,
                Item::Struct(item) => item.ident,
                Item::Trait(item) => item.ident,
                Item::Type(item) => item.ident,
                _ => continue,
            };
            files_of.entry(name.to_string()).or_default().push(file.clone());
        }
    }
    assert!(files_of.contains_key("Cluster"), "the sources were not read");
    files_of.retain(|_, files| files.len() > 1);
    assert!(files_of.is_empty(), "rename one type of each name: {files_of:#?}");
}
