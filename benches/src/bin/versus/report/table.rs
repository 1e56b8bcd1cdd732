//! Two Markdown tables: the figures, and the counts for each operation.
//!
//! The terminal also shows aims and failures. The page is for users, and shows only what was measured.

use super::comparison;
use super::numbers::{number, quantity};
use super::verdict::{Verdict, basis_name, bound};
use crate::rounds::{Line, Results};
use crate::row::{Aim, Basis, Unit};
use crate::sides::Side;

/// The variants of unisono share its column.
const VARIANTS: [Side; 3] = [Side::NoThread, Side::Spinning, Side::Keyed];
const OWN_COLUMNS: [Side; 2] = [Side::Floor, Side::Valkey];
/// These are in few rows, and share a column.
const RARE_SIDES: [Side; 5] = [Side::Chitchat, Side::Etcd, Side::Nats, Side::Ractor, Side::Baseline];

/// The tables for the terminal.
pub fn tables(results: &Results<'_>) -> String {
    let mut text = table(&results.lines, &["Aim", "Ratio", "Result"], figure_or_failure_cell, aim_cells);
    text += &cost_table(results);
    let mut notes = results.notes.clone();
    notes.extend_from_slice(&results.failures);
    text += &list(&notes);
    text
}

/// The tables for the page. A row without any figure is left out.
pub fn page_tables(results: &Results<'_>) -> String {
    let measured = results.lines.iter().filter(|line| !line.figures.is_empty());
    let mut text = table(measured, &["Ratio"], figure_cell, ratio_cells);
    text += &list(&results.notes);
    text
}

fn cost_table(results: &Results<'_>) -> String {
    let mut text = String::new();
    let counted = || results.lines.iter().filter(|line| line.figures.values().any(|figure| figure.cost.is_some()));
    if counted().next().is_some() {
        text += "\nProcessor time / wake-ups / system calls / allocations for each operation, in all processes:\n\n";
        text += &table(counted(), &[], cost_cell, |_| Vec::new());
    }
    text
}

fn list(notes: &[String]) -> String {
    let mut text = String::new();
    if !notes.is_empty() {
        text += "\n";
    }
    for note in notes {
        text += &format!("- {note}\n");
    }
    text
}

fn table<'a>(
    lines: impl IntoIterator<Item = &'a Line<'a>>,
    last_titles: &[&str],
    cell: fn(&Line<'_>, Side) -> Option<String>,
    last_cells: fn(&Line<'_>) -> Vec<String>,
) -> String {
    let titles =
        [&["Scenario", "What", Side::Unisono.title()], &OWN_COLUMNS.map(Side::title)[..], &["Others"], last_titles]
            .concat();
    let mut text = format!("| {} |\n{}|\n", titles.join(" | "), "|---".repeat(titles.len()));
    for line in lines {
        let variants = VARIANTS.iter().filter_map(|side| Some(format!("{} {}", cell(line, *side)?, side.title())));
        let ours: Vec<_> = cell(line, Side::Unisono).into_iter().chain(variants).collect();
        let mut cells = vec![format!("`{}`", line.word), line.row.name.clone(), ours.join("; ")];
        cells.extend(OWN_COLUMNS.map(|side| cell(line, side).unwrap_or_default()));
        let rare = RARE_SIDES.iter().filter_map(|side| Some(format!("{} {}", side.title(), cell(line, *side)?)));
        cells.push(rare.collect::<Vec<_>>().join("; "));
        cells.extend(last_cells(line));
        text += &format!("| {} |\n", cells.join(" | "));
    }
    text
}

fn figure_cell(line: &Line<'_>, side: Side) -> Option<String> {
    let figure = line.figures.get(&side)?;
    Some(quantity(figure.value, line.row.unit))
}

fn figure_or_failure_cell(line: &Line<'_>, side: Side) -> Option<String> {
    if line.failed.contains(&side) {
        return Some("**failed**".into());
    }
    figure_cell(line, side)
}

fn cost_cell(line: &Line<'_>, side: Side) -> Option<String> {
    let cost = line.figures.get(&side)?.cost?;
    let counts = [Some(cost.wake_ups), cost.system_calls, cost.allocations];
    let counts = counts.map(|count| count.map_or("–".into(), number)).join(" / ");
    Some(format!("{} / {counts}", quantity(cost.processor_nanoseconds, Unit::Nanoseconds)))
}

/// The ratio to the reference of the row, or else to the first other side that has a figure.
fn ratio_cells(line: &Line<'_>) -> Vec<String> {
    if let Some(reference) = comparison::with_reference(line) {
        let figure = quantity(reference.theirs, line.row.unit);
        return vec![format!("{} × {} ({figure})", number(reference.ratio()), reference.name)];
    }
    let sides = comparison::with_sides(line);
    let Some(side) = sides.first() else {
        return vec![String::new()];
    };
    vec![format!("{} × {}", number(side.ratio()), side.name)]
}

fn aim_cells(line: &Line<'_>) -> Vec<String> {
    let reference = line.figures.get(&Side::Unisono).and_then(|figure| figure.reference);
    let describe = |aim: Aim| {
        let basis = basis_name(aim).map(|name| format!(" × {name}")).unwrap_or_default();
        let reference = reference.filter(|_| matches!(aim.basis, Basis::Reference(_)));
        let reference = reference.map(|value| format!(" ({})", quantity(value, line.row.unit))).unwrap_or_default();
        format!("{}{basis}{reference}", bound(aim, line.row.unit))
    };
    let ratio = |aim| Some(number(Some(Verdict::new(line, aim)?.ratio).filter(|ratio| ratio.is_finite())?));
    let result = |aim| Some(if Verdict::new(line, aim)?.is_met() { "met" } else { "**missed**" }.to_owned());
    let each = |cell: &dyn Fn(Aim) -> Option<String>| {
        line.row.aims.iter().map(|aim| cell(*aim).unwrap_or("–".into())).collect::<Vec<_>>().join("; ")
    };
    vec![each(&|aim| Some(describe(aim))), each(&ratio), each(&result)]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::row::{Figure, Row};

    #[test]
    fn only_the_terminal_tells_of_aims_and_failures() {
        let aims = vec![Aim::at_most(1.0).times(Side::Floor)];
        let row = Row { name: "calls".into(), unit: Unit::Count, aims };
        let figures = [(Side::Unisono, Figure::new(6.0)), (Side::Floor, Figure::new(3.0))].into();
        let slow = Line { word: "slow", position: 0, row: &row, figures, failed: vec![Side::Etcd] };
        let broken =
            Line { word: "broken", position: 0, row: &row, figures: Default::default(), failed: vec![Side::Unisono] };
        let notes = vec!["a note".to_owned()];
        let failures = vec!["an error".to_owned()];
        let results = Results { lines: vec![slow, broken], notes, failures };

        let terminal = tables(&results);
        let page = page_tables(&results);
        for word in ["Aim", "**missed**", "**failed**", "`broken`", "- an error"] {
            assert!(terminal.contains(word), "{terminal}");
            assert!(!page.contains(word), "{page}");
        }
        assert!(page.ends_with("| `slow` | calls | 6 | 3 |  |  | 2 × plain sockets |\n\n- a note\n"), "{page}");
    }

    #[test]
    fn a_ratio_to_a_reference_shows_that_figure() {
        let aims = vec![Aim::at_most(1.0).times_reference("a write")];
        let row = Row { name: String::new(), unit: Unit::Count, aims };
        let figures = [(Side::Unisono, Figure::new(6.0).against(3.0))].into();
        let line = Line { word: "", position: 0, row: &row, figures, failed: Vec::new() };
        assert_eq!(ratio_cells(&line), ["2 × a write (3)"]);
    }
}
