//! The results as Markdown tables and as a chart, and their place on the page about performance.

mod chart;
mod comparison;
mod numbers;
mod table;
mod verdict;

use std::path::Path;

use anyhow::{Context, Result};

use crate::page_rows::PAGE_ROWS;
use crate::rounds::Results;
use crate::sides::Side;

pub use table::tables;

const BEGIN: &str = "<!-- versus: begin -->\n";
const END: &str = "<!-- versus: end -->\n";
const CHART: &str = "performance.svg";

/// Replaces what is between the markers of `docs/performance.md`, and the chart beside it.
/// The page has no figures of other commits.
pub fn write_page(mut results: Results<'_>) -> Result<()> {
    results
        .lines
        .retain(|line| PAGE_ROWS.iter().any(|(word, rows)| *word == line.word && rows.contains(&line.position)));
    for line in &mut results.lines {
        line.figures.remove(&Side::Baseline);
    }
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/performance.md");
    let page = std::fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))?;
    let text = format!("\n![{}]({CHART})\n\n{}\n", chart::TITLE, table::page_tables(&results));
    std::fs::write(&path, splice(&page, &text).context("docs/performance.md lacks its markers")?)?;
    Ok(std::fs::write(path.with_file_name(CHART), chart::draw(&results.lines))?)
}

fn splice(page: &str, text: &str) -> Option<String> {
    let (before, rest) = page.split_once(BEGIN)?;
    Some([before, BEGIN, text, END, rest.split_once(END)?.1].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_text_between_the_markers_changes() {
        assert_eq!(splice(&format!("a\n{BEGIN}old\n{END}z\n"), "new\n"), Some(format!("a\n{BEGIN}new\n{END}z\n")));
        assert_eq!(splice(&format!("a\n{END}{BEGIN}"), "new\n"), None);
        assert!(splice(include_str!("../../../../../docs/performance.md"), "").is_some());
    }
}
