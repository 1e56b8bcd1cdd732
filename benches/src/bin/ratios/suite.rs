//! Runs each case at its two sizes, prints its line of the table, and judges it.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::ExitCode;

use unisono::testkit::TestCluster;

use crate::lab::Lab;
use crate::meter::{self, Cost};

/// By how much the cost may grow when the size grows ten times.
const MAX_RATIO: f64 = 12.0;

/// By how much a cost may grow that does not depend on the size.
const MAX_CONSTANT_RATIO: f64 = 2.0;

/// Fewer bytes count as this many, so that one small allocation does not decide a ratio.
const MIN_BYTES: u64 = 1_024;

/// The arguments of the program.
pub struct Options {
    pub allocations_only: bool,
    pub checks_counts: bool,
    divisor: u32,
    words: Vec<String>,
}

impl Options {
    pub fn parse(mut arguments: impl Iterator<Item = String>) -> Result<Self, String> {
        let mut options = Self { allocations_only: false, checks_counts: false, divisor: 1, words: Vec::new() };
        while let Some(argument) = arguments.next() {
            match argument.as_str() {
                "--allocations" => options.allocations_only = true,
                "--counts" => options.checks_counts = true,
                "--shrink" => {
                    let divisor = arguments.next().and_then(|text| text.parse().ok()).filter(|divisor| *divisor > 0);
                    options.divisor = divisor.ok_or("--shrink needs a whole number above 0")?;
                }
                other if other.starts_with('-') => return Err(format!("{other} is not an option")),
                _ => options.words.push(argument),
            }
        }
        Ok(options)
    }
}

pub struct Suite {
    options: Options,
    subject: &'static str,
    case_count: usize,
    failed: Vec<String>,
}

#[must_use = "a case does nothing until it is run"]
pub struct Case<'a> {
    suite: &'a mut Suite,
    name: String,
    size: u32,
    factor: u32,
    limit: f64,
    counts_retained_bytes: bool,
    documented_at: Option<&'static str>,
}

impl Suite {
    pub fn new(options: Options) -> Self {
        println!("{:<66}{:>15}{:>27}{:>27}", "case", "sizes", "instructions, ratio", "bytes, ratio");
        Self { options, subject: "", case_count: 0, failed: Vec::new() }
    }

    pub fn subject(&mut self, subject: &'static str, cases: fn(&mut Self)) {
        self.subject = subject;
        cases(self);
    }

    /// A case at `size` and at ten times that.
    ///
    /// Collections double their capacity, so ten times the elements take 8 or 16 times the bytes. With sizes such as
    /// 20, 80, 150, 300 and 600 it is 8 times, and the steps of a collection do not count as a fault. A
    /// divisor for `--shrink` keeps this if it is a power of two.
    pub fn case(&mut self, name: &str, size: u32) -> Case<'_> {
        let (name, size) = (format!("{}/{name}", self.subject), size.div_ceil(self.options.divisor));
        Case {
            suite: self,
            name,
            size,
            factor: 10,
            limit: MAX_RATIO,
            counts_retained_bytes: false,
            documented_at: None,
        }
    }

    pub fn finish(self) -> ExitCode {
        println!("{} cases, {} failed", self.case_count, self.failed.len());
        self.failed.iter().for_each(|name| println!("  {name}"));
        if self.case_count > 0 && self.failed.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
    }
}

impl Case<'_> {
    /// The cost must not depend on the size, which grows by `factor`.
    pub fn constant(self, factor: u32) -> Self {
        Self { factor, limit: MAX_CONSTANT_RATIO, ..self }
    }

    /// Counts the growth of the live heap, in place of allocated bytes and instructions.
    pub fn live_heap(self) -> Self {
        Self { counts_retained_bytes: true, ..self }
    }

    /// The case may be above its limit: the documentation of `operation` states the cost and its reason.
    pub fn documented(self, operation: &'static str) -> Self {
        Self { documented_at: Some(operation), ..self }
    }

    /// Runs `body` for each size on a new cluster. It must call one function of [`meter`].
    pub fn run(self, body: impl AsyncFn(&Lab, u32)) {
        self.run_with(&|size| {
            TestCluster::run(1, async |cluster| body(&Lab::start(cluster).await, size).await);
            meter::take_cost()
        });
    }

    fn run_with(self, measure: &dyn Fn(u32) -> Cost) {
        let words = &self.suite.options.words;
        if !words.is_empty() && !words.iter().any(|word| self.name.contains(word)) {
            return;
        }
        let sizes = [self.size, self.size * self.factor];
        self.suite.case_count += 1;
        let Ok([small, large]) = catch_unwind(AssertUnwindSafe(|| sizes.map(measure))) else {
            println!("{:<66}  PANICKED", self.name);
            return self.suite.failed.push(self.name);
        };
        let (instructions, bytes) = if self.counts_retained_bytes {
            (None, (small.retained_bytes, large.retained_bytes))
        } else {
            (small.instructions.zip(large.instructions), (small.allocated_bytes, large.allocated_bytes))
        };
        let columns = [(instructions, 1), (Some(bytes), MIN_BYTES)].map(|(counts, least)| {
            counts.map(|(small, large)| (small, large.max(least) as f64 / small.max(least) as f64))
        });
        let is_above = columns.iter().flatten().any(|(_, ratio)| *ratio > self.limit);
        let verdict = match (is_above, self.documented_at) {
            (false, _) => String::new(),
            (true, Some(operation)) => format!("  documented at {operation}"),
            (true, None) => {
                self.suite.failed.push(self.name.clone());
                format!("  ABOVE {}", self.limit)
            }
        };
        let [instructions, bytes] =
            columns.map(|column| column.map_or("-".to_owned(), |(small, ratio)| format!("{small} {ratio:>7.1}")));
        println!("{:<66}{:>7}{:>8}{instructions:>27}{bytes:>27}{verdict}", self.name, sizes[0], sizes[1]);
    }
}
