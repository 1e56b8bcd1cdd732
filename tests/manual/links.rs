//! Follows each link of each page, as a repository browser would.

use std::path::Path;

use pulldown_cmark::{Event, Tag, TagEnd};

use crate::pages::PAGES;
use crate::{markdown, source};

fn is_source_of_page(file: &Path) -> bool {
    let file = file.canonicalize().unwrap();
    file.ends_with("tutorial.md") && !file.ends_with("manual/tutorial.md")
        || PAGES.iter().any(|page| file.ends_with(page.source))
}

/// The anchors that GitHub gives to the headings.
fn anchors_of(file: &Path) -> Vec<String> {
    let mut anchors = Vec::new();
    let mut heading = String::new();
    for (event, _) in markdown::events(&std::fs::read_to_string(file).unwrap()) {
        match event {
            Event::Start(Tag::Heading { .. }) => heading.clear(),
            Event::Text(text) | Event::Code(text) => heading += &text,
            Event::End(TagEnd::Heading(_)) => {
                heading.retain(|letter| letter.is_alphanumeric() || " -_".contains(letter));
                anchors.push(heading.to_lowercase().replace(' ', "-"));
            }
            _ => {}
        }
    }
    anchors
}

fn is_readable(link: &str, from: &Path) -> bool {
    let (name, anchor) = link.split_once('#').unwrap_or((link, ""));
    let file = if name.is_empty() { from.to_owned() } else { from.with_file_name(name) };
    file.exists() && !is_source_of_page(&file) && (anchor.is_empty() || anchors_of(&file).contains(&anchor.to_owned()))
}

#[test]
fn no_link_is_dead_or_leads_to_the_source_of_a_page() {
    let top = ["README.md", "ARCHITECTURE.md", "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md", "benches/README.md"];
    let mut files = top.map(source::path).to_vec();
    files.extend(source::files("docs", "md"));
    files.extend(source::files("src", "md"));
    let mut wrong = Vec::new();
    for file in files.iter().filter(|file| !is_source_of_page(file)) {
        for (event, _) in markdown::events(&std::fs::read_to_string(file).unwrap()) {
            if let Event::Start(Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. }) = event
                && !dest_url.contains("://")
                && !is_readable(&dest_url, file)
            {
                wrong.push(format!("{}: {dest_url}", file.display()));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// In rustdoc, a link to a file would be dead. `src/facade/operations.rs` says how to write such a link.
#[test]
fn no_link_of_the_operations_pages_leads_to_a_file_in_rustdoc() {
    let file = "src/facade/operations.rs";
    let module = source::parse(file);
    let mut pages = vec![source::doc_text(file, &module.attrs)];
    for item in &module.items {
        if let syn::Item::Mod(page) = item {
            pages.push(source::doc_text(file, &page.attrs));
        }
    }
    let in_docs = source::files("docs", "md").into_iter().filter(|page| page.parent().unwrap().ends_with("docs"));
    assert_eq!(pages.len(), in_docs.count(), "a page in docs has no module");
    for (event, _) in pages.iter().flat_map(|page| markdown::events(page)) {
        if let Event::Start(Tag::Link { dest_url, .. }) = event {
            let is_in_rustdoc = dest_url.starts_with("crate") || dest_url.starts_with('#');
            assert!(is_in_rustdoc || dest_url.contains("://"), "{dest_url}");
        }
    }
}
