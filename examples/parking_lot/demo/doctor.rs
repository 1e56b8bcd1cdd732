//! Runs the diagnostics of the library, for a running node or for the settings of one that has not started.

use unisono::doctor::Severity;
use unisono::{Cluster, Config, config::Settings};

use crate::demo::line::Line;
use crate::demo::options::Options;

pub(crate) async fn check_running_node(cluster: &Cluster) -> Line {
    match cluster.doctor().await {
        Ok(findings) => Line::Findings { findings },
        Err(why) => Line::Refused { why: why.to_string() },
    }
}

/// Prints the findings, and fails if one of them is an error.
pub(crate) async fn check_before_start(name: &str, options: &Options) -> Result<(), String> {
    let config = Config { cluster: "parking".to_owned(), ..Config::default() };
    let mut settings = Settings::from(config).with_env(std::env::vars_os()).map_err(|why| why.to_string())?;
    let config = &mut settings.config;
    config.node = Some(name.to_owned());
    config.cluster = options.cluster.clone().unwrap_or_else(|| config.cluster.clone());
    config.net = options.net.clone().unwrap_or_else(|| config.net.clone());
    config.port = options.port.unwrap_or(config.port);
    let findings = settings.doctor().await;
    let has_error = findings.iter().any(|finding| finding.severity == Severity::Error);
    let line = Line::Findings { findings };
    println!("{}", if options.json { line.json() } else { line.to_string() });
    if has_error { Err(format!("{name} would not work here")) } else { Ok(()) }
}
