//! [`Steps`]: the items that the changelog's upgrade steps name, and the breaks that they leave out.

use std::collections::BTreeSet;

use crate::listing::{Kind, Line, Listing, may_grow};

pub(crate) struct Steps {
    /// The start of the heading of the section.
    heading: String,
    /// The code spans of the section. `A::{b, c}` is there as `A::b` and `A::c`.
    spans: Vec<String>,
}

impl Steps {
    /// Reads the section "Upgrading from RELEASE to …", with its subsections.
    pub(crate) fn parse(changelog: &str, release: &str) -> Self {
        let heading = format!("Upgrading from {release} to");
        let level = |line: &str| line.split_once(' ').filter(|it| it.0.starts_with('#')).map(|it| it.0.len());
        let mut is_in_block = false;
        let prose = changelog.lines().filter(|line| {
            let is_fence = line.trim_start().starts_with("```");
            is_in_block ^= is_fence;
            !is_in_block && !is_fence
        });
        let mut lines = prose.skip_while(|line| level(line).is_none() || !line.contains(&heading));
        let own_level = lines.next().and_then(level);
        let section = lines.take_while(|line| level(line).is_none() || level(line) > own_level);
        let section = section.map(str::trim).collect::<Vec<_>>().join(" ");
        let spans = section.split('`').skip(1).step_by(2).flat_map(expand_braces).collect();
        Self { heading, spans }
    }

    fn names(&self, name: &str) -> bool {
        let is_name = |span: &String| span.strip_suffix(name).is_some_and(|it| it.is_empty() || it.ends_with("::"));
        self.spans.iter().any(is_name)
    }

    /// Describes each break that no step names.
    pub(crate) fn missing(&self, released: &Listing, tree: &Listing) -> Vec<String> {
        let kept: BTreeSet<&[String]> = tree.lines.iter().map(|line| &line.name[..]).collect();
        let known: BTreeSet<&[String]> = released.lines.iter().map(|line| &line.name[..]).collect();
        let is_removed = |name: &[String]| known.contains(name) && !kept.contains(name);
        // The step that a removed type or variant needs covers its members, and the implementations that use it.
        let is_covered = |line: &Line| match line.kind {
            Kind::Exported { .. } => false,
            Kind::Member => (1..line.name.len()).any(|length| is_removed(&line.name[..length])),
            Kind::Impl { .. } => {
                line.text.split(|it: char| !it.is_alphanumeric()).any(|word| is_removed(&[word.to_owned()]))
            }
        };
        let mut breaks = Vec::new();
        for line in released.lines.difference(&tree.lines).filter(|line| !is_covered(line)) {
            let name = line.name.join("::");
            let name = match &line.kind {
                Kind::Impl { of_trait: Some(of_trait) } => format!("impl {of_trait} for {name}"),
                Kind::Impl { of_trait: None } => format!("impl {name}"),
                Kind::Exported { .. } | Kind::Member => name,
            };
            breaks.push((name, format!("removed or changed: {}", line.text)));
        }
        for (name, parts) in released.closed.iter().filter(|(_, parts)| !may_grow(parts)) {
            if let Some(now) = tree.closed.get(name).filter(|now| !now.is_subset(parts)) {
                let new: Vec<_> = now.difference(parts).collect();
                breaks.push((name.join("::"), format!("programs name all its parts, and these are new: {new:?}")));
            }
        }
        let unnamed = breaks.into_iter().filter(|(name, _)| !self.names(name));
        unnamed.map(|(name, why)| format!("no step under \"{} …\" names `{name}`; {why}", self.heading)).collect()
    }
}

fn expand_braces(span: &str) -> Vec<String> {
    match span.strip_suffix('}').and_then(|span| span.split_once("::{")) {
        Some((path, names)) => names.split(',').map(|name| format!("{path}::{}", name.trim())).collect(),
        None => vec![span.trim_end_matches("()").to_owned()],
    }
}
