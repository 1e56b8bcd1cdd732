//! Whether cost follows size: each public operation at a usual size and at ten times that size.
//!
//! ```text
//! cargo run --release --bin ratios                    # all cases
//! cargo run --release --bin ratios -- watch roles/    # the cases that have one of these words in their name
//! cargo run --release --bin ratios -- --shrink 4      # a quarter of each size, for an unoptimized build
//! cargo run --release --bin ratios -- --allocations   # without valgrind: faster, but blind to scans
//! cargo run --release --bin ratios -- --counts        # instead: the hot paths, against benches/counts.txt
//! ```
//!
//! A case is "N things, the operation N times" or "one operation over N things". So ten times the size may cost 12
//! times as much, in instructions and in allocated bytes. The program fails if a case is above its limit, unless the
//! case names the operation whose documentation states that cost.
//!
//! The nodes run on `TestCluster`, in one thread. So a case that awaits also counts the work of the engines, of the
//! other nodes, and of the simulated network. The program runs itself under `valgrind --tool=callgrind` to count
//! instructions.
//!
//! Not measured: what has no size (getters, setters of configurations, changes of keys, discovery, the monitor of
//! the host), and what needs files or sockets (recordings, the inspector).

#![allow(clippy::disallowed_methods, reason = "the bans are for the library's core")]

mod counts;
#[path = "../../heap.rs"]
mod heap;
mod history;
mod hot_paths;
mod lab;
mod messages;
mod meter;
mod node;
mod patterns;
mod roles;
mod rows;
mod servers;
mod shares;
mod suite;
mod tables;
mod views;
mod watches;

use std::process::ExitCode;

use suite::{Options, Suite};

fn main() -> ExitCode {
    let options = match Options::parse(std::env::args().skip(1)) {
        Ok(options) => options,
        Err(why) => {
            eprintln!("{why}\nusage: ratios [--shrink DIVISOR] [--allocations] [WORD]... | --counts");
            return ExitCode::from(2);
        }
    };
    if !options.allocations_only && !meter::counts_instructions() {
        match meter::run_under_callgrind() {
            Ok(status) => return if status.success() { ExitCode::SUCCESS } else { ExitCode::FAILURE },
            Err(error) => println!("valgrind did not start: {error}"),
        }
    }
    if options.checks_counts {
        return counts::check().unwrap_or_else(|why| {
            eprintln!("{why:#}");
            ExitCode::FAILURE
        });
    }
    if !meter::counts_instructions() {
        println!("Only allocated bytes are counted, no instructions.");
    }
    let mut suite = Suite::new(options);
    suite.subject("rows", rows::cases);
    suite.subject("shares", shares::cases);
    suite.subject("views", views::cases);
    suite.subject("watches", watches::cases);
    suite.subject("tables", tables::cases);
    suite.subject("messages", messages::cases);
    suite.subject("servers", servers::cases);
    suite.subject("node", node::cases);
    suite.subject("roles", roles::cases);
    suite.subject("patterns", patterns::cases);
    suite.subject("history", history::cases);
    suite.finish()
}
