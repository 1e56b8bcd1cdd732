//! Which rows `docs/performance.md` shows.

/// The scenarios that the page shows, and the positions of their rows.
pub const PAGE_ROWS: [(&str, &[usize]); 22] = [
    ("call-remote", &[0]),
    ("call-rare", &[0]),
    ("call-64", &[0]),
    ("call-starved", &[0]),
    ("call-named", &[0, 1]),
    ("visible-3", &[0]),
    ("visible-25", &[0]),
    ("sustained", &[0]),
    ("pull", &[0]),
    ("put", &[0]),
    ("idle", &[1, 2, 3]),
    ("ordinary-rows", &[0]),
    ("ordinary-bytes", &[0]),
    ("ordinary-disk", &[0]),
    ("start-200", &[0]),
    ("topic-rate", &[0]),
    ("saved-call", &[0]),
    ("saved-64", &[0]),
    ("jobs-rate", &[0]),
    ("jobs-start", &[0, 1]),
    ("durable-commit", &[0]),
    ("roles-1000", &[1]),
];
