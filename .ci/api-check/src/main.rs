//! Compares the public interface of this tree with that of a release: `api-check RELEASED.json TREE.json`.
//!
//! Both files are the JSON of rustdoc. Each becomes a set of lines, and the tree must have every line of the release.

mod listing;
mod names;

use std::error::Error;
use std::process::ExitCode;

use listing::{Listing, may_grow};

fn main() -> ExitCode {
    match check() {
        Ok(problems) if problems.is_empty() => return ExitCode::SUCCESS,
        Ok(problems) => problems.iter().for_each(|problem| eprintln!("{problem}")),
        Err(why) => eprintln!("{why}"),
    }
    ExitCode::FAILURE
}

fn check() -> Result<Vec<String>, Box<dyn Error>> {
    let [released, tree] = &std::env::args().skip(1).collect::<Vec<_>>()[..] else {
        return Err("usage: api-check RELEASED.json TREE.json".into());
    };
    let (released, tree) = (Listing::read(released)?, Listing::read(tree)?);
    let gone = released.items.difference(&tree.items).map(|item| format!("removed or changed: {item}"));
    let mut problems: Vec<String> = gone.collect();
    for (item, parts) in released.closed.iter().filter(|(_, parts)| !may_grow(parts)) {
        if let Some(now) = tree.closed.get(item).filter(|now| *now != parts) {
            problems.push(format!("programs name all parts of `{item}`\n  released: {parts:?}\n  now:      {now:?}"));
        }
    }
    problems.extend(names::problems(&tree));
    println!("{} items are released, {} are new", released.items.len(), tree.items.difference(&released.items).count());
    Ok(problems)
}
