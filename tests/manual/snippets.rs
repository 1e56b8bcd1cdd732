//! Each snippet of the README and the manual that sets a subnet passes the checks of `Builder::start`.
//!
//! A snippet is a block of code, or a paragraph. TOML and variables go through the loaders. Of Rust code, the calls that
//! matter to the checks are repeated on a builder.

use std::path::{Path, PathBuf};

use unisono::config::Settings;
use unisono::error::StartError;
use unisono::security::{Key, Mode};
use unisono::{Builder, Cluster};

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

/// Examples of an invalid or refused subnet, and of loopback.
const NOT_FOR_A_START: [&str; 4] = ["unwrap_err()", "Refused(", ".doctor()", "\"127.0.0.0/"];

fn files_below(directory: &Path) -> Vec<PathBuf> {
    let entries = directory.read_dir().unwrap().map(|entry| entry.unwrap().path());
    entries.flat_map(|path| if path.is_dir() { files_below(&path) } else { vec![path] }).collect()
}

/// A page, or the doc comments of a source file.
fn text_of(file: &Path) -> String {
    let is = |extension: &str| file.extension().is_some_and(|it| it == extension);
    let text = if is("md") || is("rs") { std::fs::read_to_string(file).unwrap() } else { String::new() };
    let comment = |line: &str| Some(line.trim().strip_prefix("///").or(line.trim().strip_prefix("//!"))?.to_owned());
    if is("md") { text } else { text.lines().map(|line| comment(line).unwrap_or_default() + "\n").collect() }
}

fn snippets_of(text: &str) -> impl Iterator<Item = &str> {
    let parts = text.split("```").enumerate();
    parts.flat_map(|(at, part)| if at % 2 == 1 { vec![part] } else { part.split("\n\n").collect() })
}

fn between<'a>(text: &'a str, begin: &str, end: &str) -> Option<&'a str> {
    Some(text.split_once(begin)?.1.split_once(end)?.0)
}

/// `None` if the snippet sets no subnet.
fn builder_of(snippet: &str) -> Option<Builder> {
    let variables: Vec<_> = snippet.split([' ', '\n', '`']).filter_map(|word| word.split_once('=')).collect();
    let mut settings = if snippet.lines().any(|line| line.trim().starts_with("net = ")) {
        let toml = between(snippet, "r#\"", "\"#").unwrap_or_else(|| snippet.trim_start_matches("toml"));
        Settings::from_toml_str(toml).unwrap()
    } else if variables.iter().any(|(name, _)| *name == "UNISONO_NET") {
        // The program that reads these variables names its cluster.
        Settings::from_toml_str("cluster = 'a'").unwrap().with_env(variables).unwrap()
    } else {
        let net = between(snippet, ".net(\"", "\"").or(between(snippet, "net: \"", "\""))?;
        let mut settings = Settings::default();
        settings.config.net = net.to_owned();
        settings.config.cluster = between(snippet, ".name(\"", "\"").unwrap_or_default().to_owned();
        settings.config.security.key_file = between(snippet, ".key_file(\"", "\"").map(Into::into);
        settings.config.security.mode = snippet.contains("Mode::Off").then_some(Mode::Off);
        let min_nodes = between(snippet, ".min_nodes(", ")").or(between(snippet, ".min_nodes = ", ";"));
        settings.founding.min_nodes = min_nodes.map_or(0, |count| count.parse().unwrap());
        settings
    };
    // The file exists only on the reader's host.
    let keys = settings.config.security.key_file.take().map(|_| Key::generate().unwrap());
    settings.config.security.keys.extend(keys);
    Some(Cluster::builder().settings(settings))
}

#[tokio::test]
async fn each_snippet_with_a_subnet_would_start() {
    let root = Path::new(ROOT);
    let files =
        [vec![root.join("README.md")], files_below(&root.join("docs")), files_below(&root.join("src"))].concat();
    let mut checked = 0;
    for file in files {
        let text = text_of(&file);
        for snippet in snippets_of(&text).filter(|it| !NOT_FOR_A_START.iter().any(|mark| it.contains(mark))) {
            let Some(builder) = builder_of(snippet) else { continue };
            assert!(builder.check().await.is_ok(), "{}: {:?}\n{snippet}", file.display(), builder.check().await);
            checked += 1;
        }
    }
    assert!(checked >= 8, "only {checked} snippets were found");
}

#[tokio::test]
async fn a_snippet_with_only_a_subnet_would_not() {
    for snippet in ["builder.name(\"a\").net(\"10.0.0.0/8\")", "toml\nnet = '10.0.0.0/8'", "`UNISONO_NET=10.0.0.0/8`"] {
        assert!(matches!(builder_of(snippet).unwrap().check().await, Err(StartError::Refused(_))), "{snippet}");
    }
}
