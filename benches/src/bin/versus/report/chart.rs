//! One SVG chart: a bar for each aim, from the aim to the figure, on a logarithmic scale.
//!
//! It has its own background, because a page does not tell an image whether it is light or dark.

use super::numbers::{number, quantity};
use super::verdict::{Verdict, basis_name, bound};
use crate::rounds::Line;
use crate::row::Aim;
use crate::sides::Side;

const WIDTH: f64 = 980.0;
const TOP: f64 = 78.0;
const ROW_HEIGHT: f64 = 22.0;
/// Where the aim is, and how far from it a factor of 2 is.
const AXIS: f64 = 550.0;
const OCTAVE: f64 = 50.0;
/// Longer bars are cut.
const MAX_OCTAVES: f64 = 2.4;

const STYLE: &str = "\
svg{--page:#fff;--ink:#1f2328;--muted:#59636e;--grid:#d8dee4;--met:#2a78d6;--missed:#d9541e}\
@media(prefers-color-scheme:dark){\
svg{--page:#0d1117;--ink:#e6edf3;--muted:#9da7b3;--grid:#30363d;--met:#4493f8;--missed:#f0803c}}\
text{font:13px system-ui,sans-serif;fill:var(--ink)}.muted{fill:var(--muted)}.bold{font-weight:600}";

fn text(x: f64, y: f64, anchor: &str, class: &str, content: &str) -> String {
    let content = content.replace('&', "&amp;").replace('<', "&lt;").replace('`', "");
    format!("<text x=\"{x}\" y=\"{y}\" text-anchor=\"{anchor}\" class=\"{class}\">{content}</text>\n")
}

fn rectangle([x, y, width, height]: [f64; 4], colour: &str) -> String {
    let place = format!("x=\"{x:.1}\" y=\"{y}\" width=\"{width:.1}\" height=\"{height}\"");
    format!("<rect {place} style=\"fill:var(--{colour})\"/>\n")
}

fn bar(line: &Line<'_>, aim: Aim, verdict: &Verdict, y: f64) -> String {
    let length = verdict.excess.log2().clamp(-MAX_OCTAVES, MAX_OCTAVES) * OCTAVE;
    let (colour, class) = if verdict.is_met() { ("met", "muted") } else { ("missed", "bold") };
    let figure = match basis_name(aim) {
        Some(basis) => format!("{} × {basis}", number(verdict.ratio)),
        None => quantity(line.figures[&Side::Unisono].value, line.row.unit),
    };
    let label = format!("{figure}; aim {}", bound(aim, line.row.unit));
    [
        text(AXIS - MAX_OCTAVES * OCTAVE - 12.0, y + 15.0, "end", "", &line.row.name),
        rectangle([AXIS + length.min(0.0), y + 4.0, length.abs().max(2.0), 14.0], colour),
        text(AXIS + MAX_OCTAVES * OCTAVE + 12.0, y + 15.0, "start", class, &label),
    ]
    .concat()
}

pub fn draw(lines: &[Line<'_>]) -> String {
    let aims = lines.iter().flat_map(|line| line.row.aims.iter().map(move |aim| (line, *aim)));
    let bars: Vec<_> = aims.filter_map(|(line, aim)| Some((line, aim, Verdict::new(line, aim)?))).collect();
    let (met, plot_height) = (bars.iter().filter(|bar| bar.2.is_met()).count(), bars.len() as f64 * ROW_HEIGHT);
    let (title, height) = (format!("unisono meets {met} of {} aims", bars.len()), TOP + plot_height + 14.0);
    let mut svg = format!("<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {WIDTH} {height}\" role=\"img\">\n");
    svg += &format!("<title>{title}</title>\n<style>{STYLE}</style>\n");
    svg += &rectangle([0.0, 0.0, WIDTH, height], "page");
    svg += &text(AXIS, 22.0, "middle", "bold", &title);
    svg += &text(AXIS - 14.0, TOP - 28.0, "end", "", "← better: met");
    svg += &text(AXIS + 14.0, TOP - 28.0, "start", "", "worse: missed →");
    for (octaves, label) in [(-2.0, "4 ×"), (-1.0, "2 ×"), (0.0, "aim"), (1.0, "2 ×"), (2.0, "4 ×")] {
        let x = AXIS + octaves * OCTAVE;
        svg += &text(x, TOP - 8.0, "middle", "muted", label);
        svg += &rectangle([x - 0.5, TOP, 1.0, plot_height], if octaves == 0.0 { "muted" } else { "grid" });
    }
    for (at, (line, aim, verdict)) in bars.iter().enumerate() {
        svg += &bar(line, *aim, verdict, TOP + at as f64 * ROW_HEIGHT);
    }
    svg + "</svg>\n"
}
