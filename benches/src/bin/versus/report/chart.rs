//! One SVG chart: a bar for each figure of another side, with its ratio to that of unisono on a logarithmic scale.
//!
//! It has its own background, because a page does not tell an image whether it is light or dark.

use super::comparison::{self, Comparison};
use super::numbers::quantity;
use crate::rounds::Line;
use crate::row::{Row, Unit};

pub const TITLE: &str = "unisono compared with other systems";

const WIDTH: f64 = 1_000.0;
const TOP: f64 = 78.0;
const ROW_HEIGHT: f64 = 22.0;
/// Where both figures are equal, and how far from there a factor of 10 is.
const AXIS: f64 = 550.0;
const DECADE: f64 = 55.0;
/// Longer bars are cut.
const MAX_DECADES: f64 = 2.2;

const STYLE: &str = "\
svg{--page:#fff;--ink:#1f2328;--muted:#59636e;--grid:#d8dee4;--better:#2a78d6;--worse:#d9541e}\
@media(prefers-color-scheme:dark){\
svg{--page:#0d1117;--ink:#e6edf3;--muted:#9da7b3;--grid:#30363d;--better:#4493f8;--worse:#f0803c}}\
text{font:13px system-ui,sans-serif;fill:var(--ink)}.muted{fill:var(--muted)}.bold{font-weight:600}";

fn text(x: f64, y: f64, anchor: &str, class: &str, content: &str) -> String {
    let content = content.replace('&', "&amp;").replace('<', "&lt;").replace('`', "");
    format!("<text x=\"{x}\" y=\"{y}\" text-anchor=\"{anchor}\" class=\"{class}\">{content}</text>\n")
}

fn rectangle([x, y, width, height]: [f64; 4], colour: &str) -> String {
    let place = format!("x=\"{x:.1}\" y=\"{y}\" width=\"{width:.1}\" height=\"{height}\"");
    format!("<rect {place} style=\"fill:var(--{colour})\"/>\n")
}

/// True for a rate, except one that has an upper limit, such as wake-ups.
fn is_more_better(row: &Row) -> bool {
    let has_upper_limit = row.aims.iter().any(|aim| aim.is_upper_limit);
    row.unit == Unit::PerSecond && !has_upper_limit
}

/// Negative if unisono is better.
fn bar_length(row: &Row, ratio: f64) -> f64 {
    let length = ratio.log10().clamp(-MAX_DECADES, MAX_DECADES) * DECADE;
    if is_more_better(row) { -length } else { length }
}

fn bar(row: &Row, comparison: &Comparison, y: f64) -> String {
    let length = bar_length(row, comparison.ratio());
    let colour = if length < 0.0 { "better" } else { "worse" };
    let ours = quantity(comparison.ours, row.unit);
    let theirs = quantity(comparison.theirs, row.unit);
    let label = format!("{}: {theirs}; unisono: {ours}", comparison.name);
    let mut svg = rectangle([AXIS + length.min(0.0), y + 4.0, length.abs().max(2.0), 14.0], colour);
    svg += &text(AXIS + MAX_DECADES * DECADE + 12.0, y + 15.0, "start", "muted", &label);
    svg
}

pub fn draw(lines: &[Line<'_>]) -> String {
    let mut bars = String::new();
    let mut y = TOP;
    for line in lines {
        let comparisons = comparison::with_sides(line);
        if !comparisons.is_empty() {
            bars += &text(AXIS - MAX_DECADES * DECADE - 12.0, y + 15.0, "end", "", &line.row.name);
        }
        for comparison in &comparisons {
            bars += &bar(line.row, comparison, y);
            y += ROW_HEIGHT;
        }
    }
    let plot_height = y - TOP;
    let height = y + 14.0;
    let mut svg = format!("<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {WIDTH} {height}\" role=\"img\">\n");
    svg += &format!("<title>{TITLE}</title>\n<style>{STYLE}</style>\n");
    svg += &rectangle([0.0, 0.0, WIDTH, height], "page");
    svg += &text(AXIS, 22.0, "middle", "bold", TITLE);
    svg += &text(AXIS - 14.0, TOP - 28.0, "end", "", "← unisono is better");
    svg += &text(AXIS + 14.0, TOP - 28.0, "start", "", "the other system is better →");
    for (decades, label) in [(-2.0, "100 ×"), (-1.0, "10 ×"), (0.0, "equal"), (1.0, "10 ×"), (2.0, "100 ×")] {
        let x = AXIS + decades * DECADE;
        svg += &text(x, TOP - 8.0, "middle", "muted", label);
        svg += &rectangle([x - 0.5, TOP, 1.0, plot_height], if decades == 0.0 { "muted" } else { "grid" });
    }
    svg += &bars;
    svg + "</svg>\n"
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::row::{Aim, Figure};
    use crate::sides::Side;

    fn row(unit: Unit, aims: &[Aim]) -> Row {
        Row { name: "calls".into(), unit, aims: aims.to_vec() }
    }

    #[test]
    fn a_bar_points_left_if_unisono_is_better() {
        assert!(bar_length(&row(Unit::Nanoseconds, &[]), 0.5) < 0.0);
        assert!(bar_length(&row(Unit::PerSecond, &[]), 2.0) < 0.0);
        assert!(bar_length(&row(Unit::PerSecond, &[Aim::at_most(25.0)]), 2.0) > 0.0);
    }

    #[test]
    fn only_a_side_with_a_finite_figure_has_a_bar() {
        let row = row(Unit::Count, &[]);
        let mut line = Line { word: "", position: 0, row: &row, figures: Default::default(), failed: Vec::new() };
        line.figures.insert(Side::Unisono, Figure::new(6.0));
        line.figures.insert(Side::Floor, Figure::new(3.0));
        line.figures.insert(Side::Etcd, Figure::new(f64::INFINITY));
        let svg = draw(&[line]);
        assert!(svg.contains("plain sockets: 3; unisono: 6"), "{svg}");
        assert!(!svg.contains("etcd"), "{svg}");
    }
}
