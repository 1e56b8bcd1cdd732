//! The command line.

use std::path::PathBuf;

use anyhow::{Context, Result, bail, ensure};

use crate::page_rows::{PAGE_TABLES, PageTable};
use crate::row::Scenario;
use crate::sides::Side;

pub const HELP: &str = "\
versus [WORD...] [OPTION...]

  WORD              only the rows with this word of --list, or its first part: `visible-3`, `visible`;
                    any other word selects the rows whose text contains it
  --only SIDE,SIDE  only these sides: unisono, no-thread, spinning, keyed, baseline, floor, chitchat, valkey, etcd,
                    nats, ractor
  --baseline FILE   `versus` as built from another commit: its nodes take turns with those of this build
  --rounds N        this many rounds for each row
  --smoke           one round at a tenth of the sizes: checks that the rows work, and gives no valid figures
  --write           measure the rows of docs/performance.md, and put their figures into that page and its charts
  --write-defaults  the same for its first table
  --list            print the words and the rows, and measure nothing

Valkey or Redis, etcd and NATS are taken from PATH. The side `ractor` needs the feature of that name.
Data directories are in TMPDIR.";

#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Action {
    Help,
    List,
    Print,
    Write,
}

#[derive(Debug)]
pub struct Options {
    pub action: Action,
    pub sides: Vec<Side>,
    pub rounds: Option<usize>,
    pub is_smoke: bool,
    pub baseline: Option<PathBuf>,
    /// Those that `Action::Write` replaces.
    pub tables: &'static [PageTable],
    words: Vec<String>,
}

impl Options {
    pub fn parse(arguments: &[String]) -> Result<Self> {
        let mut options = Self {
            action: Action::Print,
            sides: Side::ALL.into(),
            rounds: None,
            is_smoke: false,
            baseline: None,
            tables: &PAGE_TABLES,
            words: Vec::new(),
        };
        let mut arguments = arguments.iter();
        while let Some(argument) = arguments.next() {
            let mut value = || arguments.next().with_context(|| format!("{argument} needs a value"));
            match argument.as_str() {
                "--help" | "-h" => options.action = Action::Help,
                "--list" => options.action = Action::List,
                "--write" => options.action = Action::Write,
                "--write-defaults" => (options.action, options.tables) = (Action::Write, &PAGE_TABLES[..1]),
                "--smoke" => options.is_smoke = true,
                "--only" => options.sides = value()?.split(',').map(str::parse).collect::<Result<_>>()?,
                "--baseline" => {
                    let file = value()?;
                    options.baseline =
                        Some(std::fs::canonicalize(file).with_context(|| format!("no baseline {file:?}"))?);
                }
                "--rounds" => {
                    let rounds = value()?.parse().ok().filter(|rounds| *rounds > 0);
                    options.rounds = Some(rounds.context("--rounds needs a number from 1")?);
                }
                other if other.starts_with('-') => bail!("{other} is no option; see --help"),
                word => options.words.push(word.to_lowercase()),
            }
        }
        ensure!(!options.is_smoke || options.action != Action::Write, "--smoke gives no figures for --write");
        if options.action == Action::Write {
            options
                .words
                .extend(options.tables.iter().flat_map(|table| table.rows).map(|(word, _)| (*word).to_owned()));
        }
        options.sides.retain(|side| *side != Side::Baseline || options.baseline.is_some());
        Ok(options)
    }

    /// Keeps the scenarios and the sides that were asked for.
    pub fn select(&self, mut scenarios: Vec<Scenario>) -> Result<Vec<Scenario>> {
        let mut selected = Vec::new();
        for word in &self.words {
            let has_word = |it: &&Scenario| it.word == *word || it.word.starts_with(&format!("{word}-"));
            let has_text = |it: &&Scenario| it.rows.iter().any(|row| row.name.to_lowercase().contains(word));
            let mut found: Vec<_> = scenarios.iter().filter(has_word).collect();
            if found.is_empty() {
                found.extend(scenarios.iter().filter(has_text));
            }
            ensure!(!found.is_empty(), "no row has the word {word:?}; see --list");
            selected.extend(found.into_iter().map(|scenario| scenario.word.clone()));
        }
        scenarios.retain_mut(|scenario| {
            scenario.sides.retain(|side| self.sides.contains(side));
            !scenario.sides.is_empty() && (self.words.is_empty() || selected.contains(&scenario.word))
        });
        ensure!(!scenarios.is_empty(), "none of these rows has one of these sides");
        Ok(scenarios)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn select(line: &str) -> Result<Vec<String>> {
        let options = Options::parse(&line.split(' ').map(String::from).collect::<Vec<_>>())?;
        Ok(options.select(crate::scenarios::all())?.into_iter().map(|scenario| scenario.word).collect())
    }

    #[test]
    fn a_word_of_the_list_comes_before_the_text_of_a_row() {
        assert_eq!(select("put").unwrap(), ["put"]);
        assert_eq!(select("visible-10 flight").unwrap(), ["call-64", "call-named", "visible-10", "saved-call"]);
        assert_eq!(select("call --only valkey").unwrap(), ["call-remote", "call-rare", "call-64", "call-batch"]);
    }

    #[test]
    fn unknown_arguments_are_refused() {
        for line in [
            "nonsense",
            "--fast",
            "--only",
            "--only zookeeper",
            "--rounds 0",
            "--baseline /none",
            "--only baseline",
            "put --only etcd",
        ] {
            assert!(select(line).is_err(), "{line}");
        }
        assert!(select("--smoke --write").is_err());
    }
}
