//! Writes the crate pages to `docs/manual`.

use crate::generated::check_page;
use crate::{markdown, source};

pub(crate) struct Page {
    /// The module or the type that it describes.
    pub(crate) item: &'static str,
    title: &'static str,
    pub(crate) source: &'static str,
}

pub(crate) const PAGES: &[Page] = &[
    Page { item: "crate", title: "The unisono manual", source: "src/lib.rs" },
    Page { item: "choosing", title: "Choosing a tool", source: "src/facade/choosing.rs" },
    Page { item: "config", title: "Configuration", source: "src/facade/config.rs" },
    Page { item: "doctor", title: "The doctor", source: "src/facade/doctor.rs" },
    Page { item: "embedding", title: "Embedding", source: "src/facade/embedding.rs" },
    Page { item: "entity", title: "Entities", source: "src/facade/entity.rs" },
    Page { item: "error", title: "Errors", source: "src/facade/error.rs" },
    Page { item: "glossary", title: "Glossary", source: "src/facade/glossary.rs" },
    Page { item: "guide", title: "Production guide", source: "src/facade/guide.rs" },
    Page { item: "inspector", title: "The inspector", source: "src/facade/inspector.rs" },
    Page { item: "job", title: "Jobs", source: "src/facade/job.rs" },
    Page { item: "load", title: "Load signals", source: "src/facade/load.rs" },
    Page { item: "member", title: "Members", source: "src/facade/member.rs" },
    Page { item: "metrics", title: "Metrics", source: "src/facade/metrics.rs" },
    Page { item: "migrating", title: "Coming from elsewhere", source: "src/facade/migrating.rs" },
    Page { item: "presence", title: "Presence", source: "src/facade/presence.rs" },
    Page { item: "recipes", title: "Recipes", source: "src/facade/recipes.rs" },
    Page { item: "recorder", title: "The recorder", source: "src/facade/recorder.rs" },
    Page { item: "role", title: "Roles", source: "src/facade/role.rs" },
    Page { item: "security", title: "Security", source: "src/facade/security.rs" },
    Page { item: "server", title: "Servers", source: "src/facade/server.rs" },
    Page { item: "storage", title: "Storage", source: "src/facade/storage.rs" },
    Page { item: "table", title: "Tables", source: "src/facade/table.rs" },
    Page { item: "timer", title: "Timers", source: "src/facade/timer.rs" },
    Page { item: "topic", title: "Topics", source: "src/facade/topic.rs" },
    Page { item: "traces", title: "Traces", source: "src/facade/traces.rs" },
    Page { item: "troubleshooting", title: "Troubleshooting", source: "src/facade/troubleshooting.rs" },
    Page { item: "tutorial", title: "Tutorial", source: "src/facade/tutorial.rs" },
    Page { item: "versions", title: "Versions", source: "src/facade/versions.rs" },
    Page { item: "clouds", title: "Clouds", source: "src/clouds/mod.rs" },
    Page { item: "discovery", title: "Discovery", source: "src/discovery/mod.rs" },
    Page { item: "testkit", title: "The test kit", source: "src/testkit/mod.rs" },
    Page { item: "DistrServer", title: "`DistrServer`", source: "src/patterns/server/tutorial.md" },
    Page { item: "TestCluster", title: "Testing with `TestCluster`", source: "src/testkit/cluster/tutorial.md" },
];

const NAVIGATION: &str = "[Contents](README.md) · [Glossary](glossary.md) · Reference: \
    [settings](../reference/settings.md),\n[features](../reference/features.md), [commands](../reference/commands.md), \
    [metrics](../reference/metrics.md),\n[checks](../reference/checks.md)";

impl Page {
    pub(crate) fn file_name(&self) -> String {
        if self.item == "crate" { "README.md".to_owned() } else { format!("{}.md", self.item.to_lowercase()) }
    }

    fn rustdoc(&self) -> String {
        if self.source.ends_with(".md") {
            return source::read(self.source);
        }
        let mut text = source::doc_text(self.source, &source::parse(self.source).attrs);
        if self.item == "crate" {
            // Without its feature, rustdoc could not link to a module.
            for page in PAGES {
                text = text.replace(&format!("\n| `{}` |", page.item), &format!("\n| [`{}`] |", page.item));
            }
        }
        text
    }
}

#[test]
fn each_page_equals_its_source() {
    for page in PAGES {
        let text = format!("# {}\n\n{NAVIGATION}\n\n{}", page.title, markdown::from_rustdoc(&page.rustdoc(), ""));
        check_page(&source::path("docs/manual").join(page.file_name()), page.source, &text);
    }
    assert_eq!(source::path("docs/manual").read_dir().unwrap().count(), PAGES.len(), "a page has no source");
}

#[test]
fn each_public_module_has_a_page() {
    for item in source::parse("src/facade/mod.rs").items {
        if let syn::Item::Mod(syn::ItemMod { ident, .. }) = item {
            let needs_no_page = ident == "internal" || ident == "operations";
            assert!(needs_no_page || PAGES.iter().any(|page| ident == page.item), "{ident}");
        }
    }
}
