//! Each `unisono` command that a document, a comment or a message shows is one that the command line has.

#[allow(dead_code, reason = "only the parser is used")]
#[path = "../../src/bin/unisono/arguments.rs"]
mod arguments;

use std::path::Path;

use clap::Parser;
use clap::error::ErrorKind;

/// The commands in code spans, and those that begin a line of a shell block or a command substitution.
fn commands(text: &str) -> Vec<String> {
    let mut found = Vec::new();
    let mut is_shell = false;
    for line in text.lines().map(|line| line.trim_start().trim_start_matches(['/', '!']).trim_start()) {
        if let Some(language) = line.strip_prefix("```") {
            is_shell = ["sh", "console"].contains(&language);
        } else if is_shell {
            found.extend(line.trim_start_matches("$ ").strip_prefix("unisono "));
        }
        found.extend(["`unisono ", "$(unisono "].into_iter().flat_map(|start| line.split(start).skip(1)));
    }
    let ends = ['`', ')', '#', '|', '>', '<', ';', '…', '\\'];
    found.into_iter().map(|command| command.split(ends).next().unwrap().to_owned()).collect()
}

/// A sentence may leave arguments out, or name them by placeholders.
fn is_unknown(command: &str) -> bool {
    let words = shlex::Shlex::new(command);
    let parsed = arguments::CliArguments::try_parse_from(["unisono".to_owned()].into_iter().chain(words));
    parsed.is_err_and(|error| matches!(error.kind(), ErrorKind::InvalidSubcommand | ErrorKind::UnknownArgument))
}

fn collect_commands(path: &Path, found: &mut Vec<(String, String)>) {
    if path.is_dir() {
        path.read_dir().unwrap().for_each(|entry| collect_commands(&entry.unwrap().path(), found));
    } else if path.extension().is_some_and(|extension| extension == "md" || extension == "rs") {
        let text = std::fs::read_to_string(path).unwrap();
        found.extend(commands(&text).into_iter().map(|command| (path.display().to_string(), command)));
    }
}

#[test]
fn each_command_of_the_documents_parses() {
    let mut found = Vec::new();
    for place in ["README.md", "CHANGELOG.md", "CONTRIBUTING.md", "docs", "examples", "src"] {
        collect_commands(&Path::new(env!("CARGO_MANIFEST_DIR")).join(place), &mut found);
    }
    assert!(found.len() > 100, "{}", found.len());
    found.retain(|(_, command)| is_unknown(command));
    assert!(found.is_empty(), "{found:#?}");
}

#[test]
fn a_planted_command_is_found() {
    let text = "Run `unisono rename-role a`, or `unisono forget`.\n```sh\nunisono members --all # each\n```\n";
    assert_eq!(Vec::from_iter(commands(text).iter().map(|command| is_unknown(command))), [true, false, true]);
}
