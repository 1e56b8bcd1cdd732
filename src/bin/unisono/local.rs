//! The commands that need no node.

use std::io::{self, Write};
use std::path::Path;
use std::time::Duration;

use clap::CommandFactory;
use serde_json::{Map, Value, json};
use unisono::security::Key;
use unisono::{Config, config::Settings, recorder};

use super::arguments::{CliArguments, LocalCliCommand, NodeSettingsArgs};
use super::output::{CliError, CliOutputPrinter, CliResult};
use super::views::TextTable;

pub(crate) async fn run_local_command(verb: LocalCliCommand, out: CliOutputPrinter) -> CliResult {
    let mut page = Vec::new();
    match verb {
        LocalCliCommand::Discover { kind, options, span, settings } => {
            let mut config = load_settings(settings)?.config;
            if kind.as_deref() == Some("broadcast") {
                if !options.is_empty() {
                    return Err("broadcast discovery takes no KEY=VALUE options; use --net and --cluster".into());
                }
                config = Config { broadcast: true, peers: Vec::new(), discovery: Vec::new(), ..config };
            } else if let Some(kind) = kind {
                let strategy = serde_json::from_value(discovery_options_to_json(
                    &kind,
                    &options,
                    std::mem::take(&mut config.peers),
                )?);
                config.discovery = vec![strategy.map_err(|why| format!("{why}; see `unisono discover --help`"))?];
            }
            return run_discover(&config, span, out).await;
        }
        LocalCliCommand::Keygen => {
            let key = Key::generate()?;
            return out.print(&json!({ "key": key.expose_base64(), "id": key.id() }), |_| key.expose_base64());
        }
        LocalCliCommand::MergeLog { directory } => {
            unisono::internal::merge_log(&directory)?;
            return out
                .print(&json!({ "format": 1 }), |_| "the data file has all rows, and the directory has format 1");
        }
        LocalCliCommand::Replay { file, steps } => return run_replay(&file, steps, out),
        LocalCliCommand::Man { to: Some(directory) } => {
            let written = clap_mangen::generate_to(CliArguments::command(), &directory);
            return written
                .map_err(|why| format!("{}: {why}; specify a writable directory", directory.display()).into());
        }
        LocalCliCommand::Man { to: None } => clap_mangen::Man::new(CliArguments::command()).render(&mut page)?,
        LocalCliCommand::Completions { shell } => {
            clap_complete::generate(shell, &mut CliArguments::command(), "unisono", &mut page);
        }
    }
    if out.json {
        return out.print(&json!({ "text": String::from_utf8(page)? }), Value::clone);
    }
    Ok(io::stdout().write_all(&page)?)
}

/// The settings as a node reads them: the file, the environment, and then the arguments.
pub(crate) fn load_settings(
    NodeSettingsArgs { config, cluster, net, peers }: NodeSettingsArgs,
) -> Result<Settings, CliError> {
    let file = config.map(Settings::from_toml_file).transpose()?;
    let mut settings = file.unwrap_or_default().with_env(std::env::vars_os())?;
    let mut config = std::mem::take(&mut settings.config);
    // The callers check the `Config`.
    settings.check()?;
    config.cluster = cluster.unwrap_or(config.cluster);
    config.net = net.unwrap_or(config.net);
    config.peers.extend(peers.iter().flat_map(|peers| peers.split_whitespace()).map(str::to_owned));
    settings.config = config;
    Ok(settings)
}

/// The settings of a discovery strategy, from `KEY=VALUE` options. A value that is not JSON is read as a string, or as
/// a comma-separated list if the key takes a list.
fn discovery_options_to_json(kind: &str, options: &[String], peers: Vec<String>) -> Result<Value, CliError> {
    let mut table = Map::from_iter([("kind".to_owned(), kind.into())]);
    table.extend((kind == "static").then(|| ("peers".to_owned(), peers.into())));
    for option in options {
        let (key, text) =
            option.split_once('=').ok_or_else(|| format!("invalid option {option}; write it as KEY=VALUE"))?;
        let plain = if ["peers", "interfaces"].contains(&key) { text.split(',').collect() } else { text.into() };
        table.insert(key.to_owned(), serde_json::from_str(text).unwrap_or(plain));
    }
    Ok(table.into())
}

async fn run_discover(config: &Config, span: Duration, out: CliOutputPrinter) -> CliResult {
    let strategies = if config.peers.is_empty() && config.discovery.is_empty() && config.broadcast {
        vec![config.discover_by_broadcast(span).await?]
    } else {
        config.discover(span).await?
    };
    if strategies.is_empty() {
        return Err(
            "no discovery strategy to test; name a kind, as in `unisono discover local`, or pass --config".into()
        );
    }
    let results = strategies.iter().map(|it| json!({ "strategy": it.name, "found": it.found, "error": it.error }));
    out.print(&results.collect(), |results| TextTable::from_json_fields(["strategy", "found", "error"], results))?;
    let has_found = strategies.iter().any(|strategy| !strategy.found.is_empty());
    let remedy = strategies.iter().find_map(|strategy| strategy.error.as_deref());
    let remedy = remedy.unwrap_or("check the settings and the cluster key, or search longer with --for");
    if has_found { Ok(()) } else { Err(format!("no address was found; {remedy}").into()) }
}

fn run_replay(file: &Path, steps: bool, out: CliOutputPrinter) -> CliResult {
    let mut printed = Ok(());
    let replayed = recorder::replay(file, |step| {
        if (steps || step.after_divergence) && printed.is_ok() {
            printed = out.print(&json!(step), |_| step);
        }
    })
    .map_err(|why| format!("{}: {why}", file.display()))?;
    printed?;
    out.print(&json!(replayed), |_| &replayed)
}
