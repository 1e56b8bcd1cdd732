//! Two Markdown tables: the figures with their aims, and the counts for each operation.

use super::numbers::{number, quantity};
use super::verdict::{Verdict, basis_name, bound};
use crate::rounds::{Line, Results};
use crate::row::{Aim, Basis};
use crate::sides::Side;

/// The variants of unisono share its column.
const VARIANTS: [Side; 2] = [Side::NoThread, Side::Keyed];
const OTHERS: [Side; 4] = [Side::Floor, Side::Chitchat, Side::Valkey, Side::Etcd];

pub fn tables(results: &Results<'_>) -> String {
    let mut text = table(&results.lines, &["Aim", "Ratio", "Result"], figure_cell, aim_cells);
    let counted = || results.lines.iter().filter(|line| line.figures.values().any(|figure| figure.cost.is_some()));
    if counted().next().is_some() {
        text += "\nWake-ups / system calls / allocations for each operation, in all processes together:\n\n";
        text += &table(counted(), &[], cost_cell, |_| Vec::new());
    }
    if !results.notes.is_empty() {
        text += "\n";
        text.extend(results.notes.iter().map(|note| format!("- {note}\n")));
    }
    text
}

fn table<'a>(
    lines: impl IntoIterator<Item = &'a Line<'a>>,
    last_titles: &[&str],
    cell: fn(&Line<'_>, Side) -> Option<String>,
    last_cells: fn(&Line<'_>) -> Vec<String>,
) -> String {
    let titles = [&["Word", "What", Side::Unisono.title()], &OTHERS.map(Side::title)[..], last_titles].concat();
    let mut text = format!("| {} |\n{}|\n", titles.join(" | "), "|---".repeat(titles.len()));
    for line in lines {
        let variants = VARIANTS.iter().filter_map(|side| Some(format!("{} {}", cell(line, *side)?, side.title())));
        let ours: Vec<_> = cell(line, Side::Unisono).into_iter().chain(variants).collect();
        let mut cells = vec![format!("`{}`", line.word), line.row.name.clone(), ours.join("; ")];
        cells.extend(OTHERS.map(|side| cell(line, side).unwrap_or_default()));
        cells.extend(last_cells(line));
        text += &format!("| {} |\n", cells.join(" | "));
    }
    text
}

fn figure_cell(line: &Line<'_>, side: Side) -> Option<String> {
    let figure = line.figures.get(&side).map(|figure| quantity(figure.value, line.row.unit));
    figure.or_else(|| line.failed.contains(&side).then(|| "**failed**".into()))
}

fn cost_cell(line: &Line<'_>, side: Side) -> Option<String> {
    let cost = line.figures.get(&side)?.cost?;
    let counts = [Some(cost.wake_ups), cost.system_calls, cost.allocations];
    Some(counts.map(|count| count.map_or("–".into(), number)).join(" / "))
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
