//! Which rows `docs/performance.md` shows.

/// Scenarios, and the positions of their rows.
type PageRows = &'static [(&'static str, &'static [usize])];

#[derive(Debug)]
pub struct PageTable {
    /// In the comments before and after it.
    pub marker: &'static str,
    pub chart: &'static str,
    pub rows: PageRows,
}

pub static PAGE_TABLES: [PageTable; 2] = [
    PageTable { marker: "defaults", chart: "performance-defaults.svg", rows: COSTS_OF_SAFE_DEFAULTS },
    PageTable { marker: "versus", chart: "performance.svg", rows: OTHER_ROWS },
];

const COSTS_OF_SAFE_DEFAULTS: PageRows = &[
    ("call-named", &[0, 1, 2, 3, 4]),
    ("ordinary-disk", &[0]),
    ("disk-call", &[0, 1]),
    ("disk-64", &[0, 1]),
    ("disk-jobs", &[0]),
    ("cloud-call", &[0]),
    ("cloud-64", &[0]),
    ("cloud-jobs", &[0]),
    ("disk-others", &[0, 1, 2]),
    ("durable-commit", &[0]),
];

const OTHER_ROWS: PageRows = &[
    ("call-remote", &[0]),
    ("call-rare", &[0]),
    ("call-64", &[0]),
    ("call-starved", &[0]),
    ("visible-3", &[0]),
    ("visible-25", &[0]),
    ("sustained", &[0]),
    ("pull", &[0]),
    ("put", &[0]),
    ("idle", &[1, 2, 3]),
    ("ordinary-rows", &[0]),
    ("ordinary-bytes", &[0]),
    ("start-200", &[0]),
    ("topic-rate", &[0]),
    ("saved-call", &[0]),
    ("saved-64", &[0]),
    ("jobs-rate", &[0]),
    ("jobs-start", &[0, 1]),
    ("roles-1000", &[1]),
];
