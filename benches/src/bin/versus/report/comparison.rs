//! Compares the figure of unisono with the other figures of its row.

use crate::rounds::Line;
use crate::row::Basis;
use crate::sides::Side;

/// The sides that are no variant of unisono, in the order of the table.
pub const OTHERS: [Side; 6] = [Side::Floor, Side::Valkey, Side::Chitchat, Side::Etcd, Side::Nats, Side::Ractor];

pub struct Comparison {
    /// What unisono is compared with.
    pub name: &'static str,
    pub ours: f64,
    pub theirs: f64,
}

impl Comparison {
    /// `None` if a figure is zero or over the time limit.
    fn new(name: &'static str, ours: f64, theirs: f64) -> Option<Self> {
        let comparison = Self { name, ours, theirs };
        if !comparison.ratio().is_normal() {
            return None;
        }
        Some(comparison)
    }

    pub fn ratio(&self) -> f64 {
        self.ours / self.theirs
    }
}

/// One comparison for each of [`OTHERS`] that has a figure.
pub fn with_sides(line: &Line<'_>) -> Vec<Comparison> {
    let mut comparisons = Vec::new();
    let Some(ours) = line.figures.get(&Side::Unisono) else {
        return comparisons;
    };
    for side in OTHERS {
        if let Some(theirs) = line.figures.get(&side) {
            comparisons.extend(Comparison::new(side.title(), ours.value, theirs.value));
        }
    }
    comparisons
}

/// The comparison with another operation on the same nodes, if the row has one.
pub fn with_reference(line: &Line<'_>) -> Option<Comparison> {
    let ours = line.figures.get(&Side::Unisono)?;
    let theirs = ours.reference?;
    for aim in &line.row.aims {
        if let Basis::Reference(name) = aim.basis {
            return Comparison::new(name, ours.value, theirs);
        }
    }
    None
}
