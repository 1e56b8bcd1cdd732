//! Counts the instructions and the bytes of the measured part of a case.
//!
//! Callgrind writes a dump and resets its counters whenever the program enters [`checkpoint`]. So the dump at the end
//! of the measured part holds the instructions since its beginning.

use std::cell::Cell;
use std::hint::black_box;
use std::process::{Command, ExitStatus};
use std::{env, fs, io};

use crate::heap;

/// The variable that tells the program under callgrind the path of the dumps, without their number.
const DUMPS_ENV_VAR: &str = "UNISONO_RATIOS_DUMPS";

/// What the measured part of a case took.
#[derive(Clone, Copy)]
pub struct Cost {
    /// `None` without callgrind.
    pub instructions: Option<u64>,
    pub allocations: u64,
    pub allocated_bytes: u64,
    /// By how much the live heap grew.
    pub retained_bytes: u64,
}

thread_local! {
    static DUMP_COUNT: Cell<u64> = const { Cell::new(0) };
    static LAST_COST: Cell<Option<Cost>> = const { Cell::new(None) };
}

/// Whether this process runs under callgrind.
pub fn counts_instructions() -> bool {
    env::var_os(DUMPS_ENV_VAR).is_some()
}

/// Runs this program with the same arguments under callgrind.
pub fn run_under_callgrind() -> io::Result<ExitStatus> {
    let folder = env::temp_dir().join(format!("unisono-ratios-{}", std::process::id()));
    let (program, dumps) = (env::current_exe()?, folder.join("dump"));
    fs::create_dir(&folder)?;
    let status = Command::new("valgrind")
        .args(["--tool=callgrind", "--quiet", "--dump-before=*ratios::meter::checkpoint*"])
        .arg(format!("--callgrind-out-file={}", dumps.display()))
        .arg(program)
        .args(env::args_os().skip(1))
        .env(DUMPS_ENV_VAR, dumps)
        .status();
    fs::remove_dir_all(folder)?;
    status
}

/// Measures one call. Its result is dropped after the measurement.
pub fn once<R>(operation: impl FnOnce() -> R) -> R {
    let _measurement = Measurement::begin();
    black_box(operation())
}

/// Measures a call for each number below `count`.
pub fn each<R>(count: u32, mut operation: impl FnMut(u32) -> R) {
    once(|| (0..count).for_each(|number| drop(black_box(operation(number)))));
}

/// Measures a future, and all tasks that run meanwhile.
pub async fn awaited<R>(operation: impl Future<Output = R>) -> R {
    let _measurement = Measurement::begin();
    black_box(operation.await)
}

/// Measures a call for each number below `count`, one after the other, and all tasks that run meanwhile.
pub async fn each_awaited<R>(count: u32, mut operation: impl AsyncFnMut(u32) -> R) {
    let _measurement = Measurement::begin();
    for number in 0..count {
        black_box(operation(number).await);
    }
}

/// The cost of the last measurement.
pub fn take_cost() -> Cost {
    LAST_COST.take().expect("each case measures something")
}

/// Measures until it is dropped.
struct Measurement {
    allocations: usize,
    allocated: usize,
    in_use: usize,
}

impl Measurement {
    fn begin() -> Self {
        checkpoint();
        Self { allocations: heap::allocations(), allocated: heap::allocated(), in_use: heap::in_use() }
    }
}

impl Drop for Measurement {
    fn drop(&mut self) {
        checkpoint();
        let allocations = (heap::allocations() - self.allocations) as u64;
        let allocated_bytes = (heap::allocated() - self.allocated) as u64;
        let retained_bytes = heap::in_use().saturating_sub(self.in_use) as u64;
        LAST_COST.set(Some(Cost { instructions: take_instructions(), allocations, allocated_bytes, retained_bytes }));
    }
}

#[inline(never)]
fn checkpoint() {
    DUMP_COUNT.set(black_box(DUMP_COUNT.get() + 1));
}

/// Reads the last dump, and removes the dumps of both checkpoints.
fn take_instructions() -> Option<u64> {
    let dumps = env::var(DUMPS_ENV_VAR).ok()?;
    let paths = [1, 0].map(|age| format!("{dumps}.{}", DUMP_COUNT.get() - age));
    let dump = io::BufReader::new(fs::File::open(&paths[1]).expect("callgrind writes a dump at each checkpoint"));
    let total = io::BufRead::lines(dump).find_map(|line| line.ok()?.strip_prefix("summary:")?.trim().parse().ok());
    for path in paths {
        fs::remove_file(path).expect("the dump is in a folder of this program");
    }
    Some(total.expect("a dump has a summary"))
}
