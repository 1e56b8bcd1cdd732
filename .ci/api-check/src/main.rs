//! Lists the public interface of this tree, and compares it with that of a release:
//! `api-check RELEASED.json TREE.json CHANGELOG.md LISTING`.
//!
//! The first two files are the JSON of rustdoc. Each becomes a set of lines. The tree must have every line of the
//! release, unless the changelog names the item. The lines of the tree are written to `LISTING`.

mod listing;
mod names;
mod page;
mod steps;

use std::error::Error;
use std::fs;
use std::process::ExitCode;

use listing::Listing;
use steps::Steps;

fn main() -> ExitCode {
    match check() {
        Ok(problems) if problems.is_empty() => return ExitCode::SUCCESS,
        Ok(problems) => problems.iter().for_each(|problem| eprintln!("{problem}")),
        Err(why) => eprintln!("{why}"),
    }
    ExitCode::FAILURE
}

fn check() -> Result<Vec<String>, Box<dyn Error>> {
    let [released, tree, changelog, listing] = &std::env::args().skip(1).collect::<Vec<_>>()[..] else {
        return Err("usage: api-check RELEASED.json TREE.json CHANGELOG.md LISTING".into());
    };
    let (released, tree) = (Listing::read(released)?, Listing::read(tree)?);
    fs::write(listing, page::render(&tree))?;
    let mut problems = Steps::parse(&fs::read_to_string(changelog)?, &released.version).missing(&released, &tree);
    problems.extend(names::problems(&tree));
    let (gone, new) = (released.lines.difference(&tree.lines).count(), tree.lines.difference(&released.lines).count());
    println!("{} has {} items; {gone} are removed or changed, {new} are new", released.version, released.lines.len());
    Ok(problems)
}
