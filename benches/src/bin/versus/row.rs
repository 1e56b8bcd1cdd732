//! What a row of the table is: its name, unit and aims, and the scenario that measures it.

use anyhow::Result;

use crate::harness::{Cost, Lab};
use crate::sides::Side;

#[derive(Clone, Copy, PartialEq)]
pub enum Unit {
    Nanoseconds,
    PerSecond,
    Bytes,
    BytesPerSecond,
    /// Nanoseconds of processor time in each second.
    ProcessorShare,
    Count,
}

/// What the figure of unisono is divided by.
#[derive(Clone, Copy, PartialEq)]
pub enum Basis {
    /// Nothing: the limit is in the unit of the row.
    Absolute,
    Side(Side),
    /// [`Figure::reference`], with its name.
    Reference(&'static str),
}

#[derive(Clone, Copy)]
pub struct Aim {
    pub limit: f64,
    pub is_upper_limit: bool,
    pub basis: Basis,
}

impl Aim {
    pub fn at_most(limit: f64) -> Self {
        Self { limit, is_upper_limit: true, basis: Basis::Absolute }
    }

    pub fn at_least(limit: f64) -> Self {
        Self { limit, is_upper_limit: false, basis: Basis::Absolute }
    }

    pub fn times(self, side: Side) -> Self {
        Self { basis: Basis::Side(side), ..self }
    }

    pub fn times_reference(self, name: &'static str) -> Self {
        Self { basis: Basis::Reference(name), ..self }
    }
}

pub struct Row {
    pub name: String,
    pub unit: Unit,
    pub aims: Vec<Aim>,
}

/// What one side has measured for one row.
#[derive(Clone, Copy)]
pub struct Figure {
    /// Infinite if the scenario has reached its time limit.
    pub value: f64,
    /// Another operation, measured in turns with this one on the same nodes.
    pub reference: Option<f64>,
    pub cost: Option<Cost>,
}

impl Figure {
    pub fn new(value: f64) -> Self {
        Self { value, reference: None, cost: None }
    }

    pub fn rate(operations: u64, nanoseconds: u64) -> Self {
        Self::new(operations as f64 * 1e9 / nanoseconds as f64)
    }

    pub fn against(self, reference: f64) -> Self {
        Self { reference: Some(reference), ..self }
    }

    pub fn costing(self, cost: Cost) -> Self {
        Self { cost: Some(cost), ..self }
    }
}

impl From<u64> for Figure {
    fn from(value: u64) -> Self {
        Self::new(value as f64)
    }
}

/// One round of one side. It returns a figure for each row in order, and may leave out the last ones.
type Measure = dyn Fn(&Lab, Side) -> Result<Vec<Figure>>;

pub struct Scenario {
    /// What selects it on the command line.
    pub word: String,
    pub rows: Vec<Row>,
    pub sides: Vec<Side>,
    pub rounds: usize,
    /// Whether system calls and allocations are so few that they are counted without a round of their own.
    pub counts_in_each_round: bool,
    pub measure: Box<Measure>,
}

impl Scenario {
    /// A scenario with three rounds of unisono alone, and of the baseline if there is one.
    pub fn new(word: impl Into<String>, measure: impl Fn(&Lab, Side) -> Result<Vec<Figure>> + 'static) -> Self {
        let (word, measure) = (word.into(), Box::new(measure));
        Self {
            word,
            rows: Vec::new(),
            sides: vec![Side::Unisono, Side::Baseline],
            rounds: 3,
            counts_in_each_round: false,
            measure,
        }
    }

    pub fn beside(mut self, sides: &[Side]) -> Self {
        self.sides.extend(sides);
        self
    }

    pub fn rounds(self, rounds: usize) -> Self {
        Self { rounds, ..self }
    }

    pub fn counting_in_each_round(self) -> Self {
        Self { counts_in_each_round: true, ..self }
    }

    pub fn row(mut self, name: impl Into<String>, unit: Unit, aims: &[Aim]) -> Self {
        self.rows.push(Row { name: name.into(), unit, aims: aims.into() });
        self
    }

    /// Whether an aim compares with this side.
    pub fn depends_on(&self, side: Side) -> bool {
        self.rows.iter().flat_map(|row| &row.aims).any(|aim| aim.basis == Basis::Side(side))
    }
}
