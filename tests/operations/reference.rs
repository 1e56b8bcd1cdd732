//! Writes the reference of the command from its help.

use std::path::Path;
use std::process::Command;

use crate::generated::check_page;

fn help(command: &[&str]) -> String {
    let mut program = Command::new(env!("CARGO_BIN_EXE_unisono"));
    let output = program.env_remove("UNISONO_AT").arg("help").args(command).output().unwrap();
    assert!(output.status.success());
    let text = String::from_utf8(output.stdout).unwrap().replace("unisono.exe", "unisono");
    text.lines().map(|line| line.trim_end().to_owned() + "\n").collect()
}

#[test]
fn the_reference_has_each_command() {
    let overview = help(&[]);
    let (_, rest) = overview.split_once("Commands:\n").unwrap();
    let (commands, options) = rest.split_once("\n\n").unwrap();
    let mut table = "| Command | What it does |\n|---|---|\n".to_owned();
    let mut sections = String::new();
    for line in commands.lines() {
        let (name, summary) = line.trim().split_once(' ').unwrap();
        if name == "help" {
            continue;
        }
        table += &format!("| [`{name}`](#{name}) | {} |\n", summary.trim().replace('|', "\\|"));
        let text = help(&[name]);
        let (about, usage) = text.split_once("Usage: ").unwrap();
        let (usage, _) = usage.split_once("  -h, --help").unwrap();
        let usage = usage.trim_end().trim_end_matches("Options:").trim_end();
        sections += &format!("## {name}\n\n{about}```text\n{usage}\n```\n\n");
    }
    let install = "Install `unisono` with `cargo install --path . --features cli` in the repository.";
    let page = format!("# Commands\n\n{install}\n\n{table}\n```text\n{options}```\n\n{sections}");
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/reference/commands.md");
    check_page(&file, "src/bin/unisono/arguments.rs", &page);
}
