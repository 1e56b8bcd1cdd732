//! The results as Markdown tables and as a chart, and their place on the page about performance.

mod chart;
mod comparison;
mod numbers;
mod table;
mod verdict;

use std::path::Path;

use anyhow::{Context, Result};

use crate::page_rows::PageTable;
use crate::rounds::{Line, Results};
use crate::sides::Side;

pub use table::tables;

/// Replaces what is between the markers of these tables in `docs/performance.md`, and their charts.
/// The page has no figures of other commits.
pub fn write_page(results: Results<'_>, tables: &[PageTable]) -> Result<()> {
    let Results { mut lines, notes, .. } = results;
    for line in &mut lines {
        line.figures.remove(&Side::Baseline);
    }
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/performance.md");
    let mut page = std::fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))?;
    for PageTable { marker, chart, rows } in tables {
        let is_shown =
            |line: &mut Line<'_>| rows.iter().any(|(word, at)| *word == line.word && at.contains(&line.position));
        let shown =
            Results { lines: lines.extract_if(.., is_shown).collect(), notes: notes.clone(), failures: Vec::new() };
        let text = format!("\n![{}]({chart})\n\n{}\n", chart::TITLE, table::page_tables(&shown));
        page = splice(&page, marker, &text).context("docs/performance.md lacks its markers")?;
        std::fs::write(path.with_file_name(chart), chart::draw(&shown.lines))?;
    }
    Ok(std::fs::write(&path, page)?)
}

fn splice(page: &str, marker: &str, text: &str) -> Option<String> {
    let [begin, end] = ["begin", "end"].map(|place| format!("<!-- {marker}: {place} -->\n"));
    let (before, rest) = page.split_once(&begin)?;
    Some([before, &begin, text, &end, rest.split_once(&end)?.1].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_text_between_the_markers_changes() {
        let [begin, end] = ["<!-- x: begin -->\n", "<!-- x: end -->\n"];
        assert_eq!(splice(&format!("a\n{begin}old\n{end}z\n"), "x", "new\n"), Some(format!("a\n{begin}new\n{end}z\n")));
        assert_eq!(splice(&format!("a\n{end}{begin}"), "x", "new\n"), None);
        for table in &crate::page_rows::PAGE_TABLES {
            assert!(splice(include_str!("../../../../../docs/performance.md"), table.marker, "").is_some());
        }
    }
}
