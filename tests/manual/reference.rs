//! Writes the references of the features, and of the checks of the doctor.

use crate::generated::check_page;
use crate::{markdown, source};

#[test]
fn the_reference_has_each_feature() {
    let manifest = source::read("Cargo.toml");
    let (_, rest) = manifest.split_once("[features]\ndefault = ").unwrap();
    let (defaults, rest) = rest.split_once('\n').unwrap();
    let mut page = "# Features\n\n| Feature | Default | Description |\n|---|---|---|\n".to_owned();
    let mut comment = String::new();
    for line in rest.lines().take_while(|line| !line.starts_with('[')) {
        if let Some(text) = line.strip_prefix('#') {
            comment += text;
        } else if let Some((feature, _)) = line.split_once(" = ") {
            assert!(!comment.is_empty(), "{feature} has no comment");
            let default = if defaults.contains(&format!("{feature:?}")) { "yes" } else { "" };
            page += &format!("| `{feature}` | {default} |{} |\n", std::mem::take(&mut comment));
        }
    }
    check_page(&source::path("docs/reference/features.md"), "Cargo.toml", &page);
}

#[test]
fn the_front_page_lists_each_feature_for_users() {
    let front_page = source::doc_text("src/lib.rs", &source::parse("src/lib.rs").attrs);
    let (_, list) = front_page.split_once("# Feature flags").unwrap();
    let (list, _) = list.split_once("\n# ").unwrap();
    let manifest = source::read("Cargo.toml");
    let (_, features) = manifest.split_once("[features]\n").unwrap();
    let lines = features.lines().take_while(|line| !line.starts_with('['));
    for (feature, _) in lines.filter_map(|line| line.split_once(" = [")) {
        let is_internal = ["default", "example-otlp", "internals", "sabotage", "slow-tests"].contains(&feature);
        assert!(is_internal || list.contains(&format!("`{feature}`")), "{feature}");
    }
}

#[test]
fn each_check_is_in_the_reference_and_has_a_remedy() {
    let file = "src/operator/doctor/finding.rs";
    let remedies = source::read("src/facade/troubleshooting.rs");
    let mut rows = Vec::new();
    for variant in source::variants_of(file, "Check") {
        let name = source::serde_name(&variant);
        assert!(remedies.contains(&format!("`{name}`")), "the page on troubleshooting lacks {name}");
        rows.push(format!("| `{name}` | {} |\n", markdown::member_cell(file, "Check", &variant.attrs)));
    }
    rows.sort();
    let head = "# Checks\n\nThe checks that [the doctor](../manual/doctor.md) runs.\n\
        [Troubleshooting](../manual/troubleshooting.md#problems-that-the-doctor-finds) has the remedies.\n\n\
        | Check | Finds |\n|---|---|\n";
    check_page(&source::path("docs/reference/checks.md"), file, &(head.to_owned() + &rows.concat()));
}
