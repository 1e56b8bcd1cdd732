//! Compares the figure of unisono with an aim.

use super::numbers::{number, quantity};
use crate::rounds::Line;
use crate::row::{Aim, Basis, Unit};
use crate::sides::Side;

pub struct Verdict {
    /// The figure of unisono divided by that of the basis, or by the limit if that is absolute.
    pub ratio: f64,
    /// The factor by which the figure is worse than the aim. Up to 1 the aim is met.
    pub excess: f64,
}

impl Verdict {
    /// `None` if a figure is missing.
    pub fn new(line: &Line<'_>, aim: Aim) -> Option<Self> {
        let ours = line.figures.get(&Side::Unisono)?;
        let (basis, limit) = match aim.basis {
            Basis::Absolute => (aim.limit, 1.0),
            Basis::Side(side) => (line.figures.get(&side)?.value, aim.limit),
            Basis::Reference(_) => (ours.reference?, aim.limit),
        };
        let ratio = ours.value / basis;
        Some(Self { ratio, excess: if aim.is_upper_limit { ratio / limit } else { limit / ratio } })
    }

    pub fn is_met(&self) -> bool {
        self.excess <= 1.0
    }
}

/// The name of what an aim compares with.
pub fn basis_name(aim: Aim) -> Option<&'static str> {
    match aim.basis {
        Basis::Absolute => None,
        Basis::Side(side) => Some(side.title()),
        Basis::Reference(name) => Some(name),
    }
}

/// The bound of an aim, without its basis.
pub fn bound(aim: Aim, unit: Unit) -> String {
    let limit = if aim.basis == Basis::Absolute { quantity(aim.limit, unit) } else { number(aim.limit) };
    format!("{} {limit}", if aim.is_upper_limit { '≤' } else { '≥' })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::row::{Figure, Row};

    #[test]
    fn an_aim_is_met_up_to_its_limit_and_needs_its_basis() {
        let row = Row { name: String::new(), unit: Unit::Count, aims: Vec::new() };
        let figures = [(Side::Unisono, Figure::new(6.0).against(12.0)), (Side::Floor, Figure::new(3.0))].into();
        let line = Line { word: "", position: 0, row: &row, figures, failed: Vec::new() };
        let is_met = |aim| Verdict::new(&line, aim).map(|verdict| verdict.is_met());
        assert_eq!(is_met(Aim::at_most(2.0).times(Side::Floor)), Some(true));
        assert_eq!(is_met(Aim::at_most(1.9).times(Side::Floor)), Some(false));
        assert_eq!(is_met(Aim::at_least(0.5).times_reference("")), Some(true));
        assert_eq!(is_met(Aim::at_least(7.0)), Some(false));
        assert_eq!(is_met(Aim::at_most(1.0).times(Side::Valkey)), None);
    }
}
