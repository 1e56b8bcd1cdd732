//! Turns the Markdown of rustdoc into that of a repository browser.

use std::ops::Range;

use pulldown_cmark::{BrokenLink, CodeBlockKind, Event, LinkType, Options, Parser, Tag};

use crate::items::ITEMS;
use crate::pages::PAGES;
use crate::source;

/// The events of a text with their places. A link without a target gets its label as that, as in rustdoc.
pub(crate) fn events(text: &str) -> Vec<(Event<'_>, Range<usize>)> {
    let by_label = |link: BrokenLink<'_>| Some((link.reference.replace('`', "").into(), "".into()));
    Parser::new_with_broken_link_callback(text, Options::ENABLE_TABLES, Some(by_label)).into_offset_iter().collect()
}

/// Headings go one level down, and hidden lines of code are left out. A link to a page leads to its file in `folder`;
/// one to an item names that item, and leads to the file that defines and documents it.
pub(crate) fn from_rustdoc(text: &str, folder: &str) -> String {
    let mut edits = Vec::new();
    for (_, definition) in Parser::new(text).reference_definitions().iter() {
        edits.push((definition.span.start..definition.span.end + 1, String::new()));
    }
    for (event, range) in events(text) {
        let source = &text[range.clone()];
        match event {
            Event::Start(Tag::Heading { .. }) => edits.push((range.start..range.start, "#".to_owned())),
            Event::Start(Tag::CodeBlock(CodeBlockKind::Fenced(tags))) if is_rust(&tags) => {
                edits.push((range, visible_code(source)));
            }
            Event::Start(Tag::Link { link_type, dest_url, .. }) if link_type != LinkType::Autolink => {
                let end = source.rfind("](").or(source.rfind("][")).unwrap_or(source.len() - 1);
                edits.push((range, link(&source[1..end], &dest_url, folder)));
            }
            _ => {}
        }
    }
    edits.sort_by_key(|(range, _)| range.start);
    let mut page = text.to_owned();
    for (range, replacement) in edits.into_iter().rev() {
        page.replace_range(range, &replacement);
    }
    page
}

/// The prose of a doc comment for a cell of a table in the reference.
pub(crate) fn cell(rustdoc: &str) -> String {
    let text = from_rustdoc(rustdoc, "../manual/");
    let prose: Vec<_> = text.split("```").step_by(2).flat_map(str::split_whitespace).collect();
    prose.join(" ").replace('|', "\\|")
}

/// The cell for a field or a variant of the type `owner`.
pub(crate) fn member_cell(file: &str, owner: &str, attributes: &[syn::Attribute]) -> String {
    cell(&source::doc_text(file, attributes).replace("Self::", &format!("{owner}::")))
}

fn is_rust(tags: &str) -> bool {
    tags.split(',').all(|tag| ["", "rust", "no_run", "should_panic", "compile_fail", "test_harness"].contains(&tag))
}

fn visible_code(block: &str) -> String {
    let is_hidden = |line: &&str| line.trim() == "#" || line.trim_start().starts_with("# ");
    let mut lines: Vec<_> = block.lines().skip(1).filter(|line| !is_hidden(line)).collect();
    let fence = lines.pop().unwrap();
    lines.dedup_by(|line, before| line.is_empty() && before.is_empty());
    format!("```rust\n{}\n{fence}", lines.join("\n").trim_matches('\n'))
}

fn link(label: &str, target: &str, folder: &str) -> String {
    let (item, anchor) = target.split_at(target.find('#').unwrap_or(target.len()));
    let item = item.trim_start_matches("mod@").trim_start_matches("crate::").trim_start_matches("testkit::");
    if item.is_empty() || item.contains("://") {
        return format!("[{label}]({target})");
    }
    if let Some(page) = PAGES.iter().find(|page| page.item == item) {
        return format!("[{label}]({folder}{}{anchor})", page.file_name());
    }
    if let Some(name) = operations_page(item) {
        return format!("[{label}](../{name}.md{anchor})");
    }
    let (name, file) = ITEMS.find(item).unwrap_or_else(|| panic!("the link to {target} has no target"));
    let last_segment = name.rsplit("::").next().unwrap();
    if label.contains('`') && label.contains(last_segment) {
        format!("[{label}](../../{file})")
    } else {
        format!("{label} ([`{name}`](../../{file}))")
    }
}

/// The name of the page in `docs` that rustdoc shows as this module.
fn operations_page(module: &str) -> Option<&str> {
    if module == "operations" { Some(module) } else { module.strip_prefix("operations::") }
}

#[test]
fn hidden_lines_go_and_links_to_pages_stay() {
    let rustdoc = "# A\n\n[jobs](crate::job#retries), `[x]`\n\n```\n# fn main() {\n#[test]\na[b];\n```\n";
    let expected = "## A\n\n[jobs](job.md#retries), `[x]`\n\n```rust\n#[test]\na[b];\n```\n";
    assert_eq!(from_rustdoc(rustdoc, ""), expected);
    assert_eq!(from_rustdoc("```toml\n# a comment\n```\n", ""), "```toml\n# a comment\n```\n");
}

#[test]
fn a_link_to_an_item_keeps_its_name_and_leads_to_its_definition() {
    assert_eq!(from_rustdoc("[`Table::insert`]", ""), "[`Table::insert`](../../src/cluster/table/lww.rs)");
    assert_eq!(
        from_rustdoc("[a quorum](crate::role::PartitionPolicy::Quorum)", ""),
        "a quorum ([`PartitionPolicy::Quorum`](../../src/roles/spec/options.rs))"
    );
}
