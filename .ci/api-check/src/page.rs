//! The text of `.ci/interface.txt`: the items in the order of their names, each type with its traits and members.

use std::collections::BTreeMap;

use crate::listing::{Kind, Line, Listing};

const HEAD: &str = "# The public interface, with all features. `UNISONO_ACCEPT=1 .ci/interface` writes this file.\n";

/// Auto traits that few programs depend on. The comparison with the release still covers them.
const UNLISTED_TRAITS: [&str; 4] = ["RefUnwindSafe", "StructuralPartialEq", "Unpin", "UnwindSafe"];

pub(crate) fn render(tree: &Listing) -> String {
    let lines: Vec<&Line> = tree.lines.iter().collect();
    let mut page = HEAD.to_owned();
    for item in lines.chunk_by(|one, other| one.name.first() == other.name.first()) {
        page += "\n";
        // The traits by the text around them, so that those with the same bounds share a line.
        let mut traits = BTreeMap::<_, Vec<&str>>::new();
        let mut members = String::new();
        for Line { kind, text, .. } in item {
            match kind {
                Kind::Exported { .. } => page += &format!("{text}\n"),
                Kind::Impl { of_trait: Some(name) } if UNLISTED_TRAITS.contains(&name.as_str()) => {}
                Kind::Impl { of_trait: Some(_) } if let Some((start, name, end)) = split_impl(text) => {
                    traits.entry((start, end)).or_default().push(name);
                }
                Kind::Impl { .. } | Kind::Member => members += &format!("    {text}\n"),
            }
        }
        for ((start, end), names) in traits {
            page += &format!("    {start} {} for {end}\n", names.join(" + "));
        }
        page += &members;
    }
    page
}

/// Splits `impl<T: A> B for C<T>` into `impl<T: A>`, `B` and `C<T>`.
fn split_impl(text: &str) -> Option<(&str, &str, &str)> {
    let (head, end) = text.split_once(" for ")?;
    let is_balanced = |start: &str| start.matches('<').count() == start.replace("->", "").matches('>').count();
    let (at, _) = head.match_indices(' ').find(|(at, _)| is_balanced(&head[..*at]))?;
    Some((&head[..at], &head[at + 1..], end))
}
