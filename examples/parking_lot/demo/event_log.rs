//! Writes the event log (`Story`) of a node to a file on a panic and on SIGUSR1. The library handles no signal.

use unisono::Cluster;

/// Installs the panic hook and the signal handler for the rest of the process.
#[allow(clippy::print_stderr, reason = "scripts read the standard output as answers to their commands")]
pub(crate) fn dump_on_panic_or_sigusr1(cluster: &Cluster) -> std::io::Result<()> {
    cluster.dump_story_on_panic();
    #[cfg(unix)]
    {
        let mut signals = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::user_defined1())?;
        let cluster = cluster.clone();
        tokio::spawn(async move {
            while signals.recv().await.is_some() {
                match cluster.dump_story() {
                    Ok(path) => eprintln!("the flight recorder was dumped to {}", path.display()),
                    Err(why) => eprintln!("cannot dump the flight recorder: {why}; set UNISONO_STORY_DIR"),
                }
            }
        });
    }
    Ok(())
}
