//! The command line. Its comments are the help and the manual page.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Parser, Subcommand};
use unisono::internal::text::{EXPECTED_DURATION_FORMAT, parse_duration_with_units};

pub(crate) const DEFAULT_INSPECTOR_ADDRESS: &str = "127.0.0.1:4869";

const CLI_HELP_FOOTER: &str = "\
Most commands connect to one node, whose program must run an inspector:
  let inspector = unisono::inspector::Inspector::new(&cluster).serve(Inspector::ADDRESS)?;
To allow changes, call `allow_changes()` before `serve`. To show rows, call `show_rows()`. Both need `token(..)`.

To troubleshoot, start with `unisono doctor` and `unisono events`. Times are in UTC.
Exit status: 0 on success, 1 on failure or if the doctor reports a warning or error, 2 for invalid arguments.";

/// Inspect and operate a unisono cluster
#[derive(Parser)]
#[command(name = "unisono", version, after_help = CLI_HELP_FOOTER)]
pub(crate) struct CliArguments {
    /// The inspector to connect to: HOST, HOST:PORT, a URL, or a Unix socket path
    #[arg(long, global = true, env = "UNISONO_AT", default_value = DEFAULT_INSPECTOR_ADDRESS)]
    #[arg(help_heading = "Common options")]
    pub(crate) at: String,
    /// The inspector's token; prefer the variable or a file, since other users can read arguments
    #[arg(long, global = true, env = "UNISONO_TOKEN", hide_env_values = true, help_heading = "Common options")]
    pub(crate) token: Option<String>,
    /// A file that holds the inspector's token; it takes precedence over --token
    #[arg(long, global = true, env = "UNISONO_TOKEN_FILE", value_name = "FILE", help_heading = "Common options")]
    pub(crate) token_file: Option<OsString>,
    /// Print JSON, one value per line
    #[arg(long, global = true, help_heading = "Common options")]
    pub(crate) json: bool,
    #[command(subcommand)]
    pub(crate) verb: CliCommand,
}

#[derive(Subcommand)]
pub(crate) enum CliCommand {
    #[command(flatten)]
    Remote(InspectorCliCommand),
    #[command(flatten)]
    Local(LocalCliCommand),
}

#[derive(Subcommand)]
pub(crate) enum InspectorCliCommand {
    /// Show a live dashboard of members, roles and events
    Top,
    /// List the members: address, liveness, round-trip time, cluster key, labels
    Members,
    /// List the roles, and where they run
    Roles,
    /// List recent role moves and their reasons
    Moves,
    /// Explain a role's placement, or why the role is not running
    Explain {
        /// The role name
        role: String,
    },
    /// Preview which roles would move after a change, without applying it
    WhatIf(WhatIfArgs),
    /// List all tables, or one table's rows
    Tables {
        /// The table whose rows to list; requires `Inspector::show_rows`
        name: Option<String>,
        /// Maximum number of rows, up to 10000
        #[arg(long, default_value_t = 100, requires = "name")]
        limit: usize,
        /// Only list keys that contain this text (case-insensitive)
        #[arg(long, value_name = "TEXT", requires = "name", allow_hyphen_values = true)]
        search: Option<String>,
        /// Continue from the cursor that a previous listing printed
        #[arg(long, value_name = "CURSOR", requires = "name")]
        from: Option<String>,
    },
    /// Print one row with its author, timestamp and expiry; requires `Inspector::show_rows`
    Get(RowKeyArgs),
    /// Write one row, using the table's key and value types; requires `Inspector::allow_changes`
    ///
    /// The value replaces the whole row. The previous value is printed if `Inspector::show_rows` is enabled. To set a
    /// counter, pass its new total. To set a `Set` or `Bag` row, pass a JSON array of all its elements.
    #[command(
        after_help = "Examples:\n  unisono set settings city München\n  unisono set cars 'B-AB 123' '{\"space\": 417}'"
    )]
    Set {
        #[command(flatten)]
        row: RowKeyArgs,
        /// The value as JSON; a string needs no quotes
        #[arg(allow_hyphen_values = true)]
        value: String,
    },
    /// Remove one row; requires `Inspector::allow_changes`
    ///
    /// The removed value is printed if `Inspector::show_rows` is enabled.
    Remove(RowKeyArgs),
    /// List entity types, list a type's busiest and stuck entities, or show one entity
    ///
    /// This command never starts an entity. Listing entity keys or showing saved state requires `Inspector::show_rows`.
    Entity {
        /// The entity type
        #[arg(value_name = "TYPE")]
        name: Option<String>,
        /// The key as JSON; a string needs no quotes
        #[arg(allow_negative_numbers = true)]
        key: Option<String>,
    },
    /// Stop one entity, even if it hangs; requires `Inspector::allow_changes`
    ///
    /// Stopping a saved entity loses only its call in progress. An entity without saved state gets its shutdown grace
    /// period to clean up, but is aborted without cleanup if its current call has run for 3 s. Calls that are still
    /// queued restart the stopped entity.
    EndEntity {
        /// The entity type
        #[arg(value_name = "TYPE")]
        name: String,
        /// The key as JSON; a string needs no quotes
        #[arg(allow_negative_numbers = true)]
        key: String,
    },
    /// List the job queues, or one queue's dead-lettered jobs
    Jobs {
        /// The queue whose dead-lettered jobs to list; requires `Inspector::show_rows`
        queue: Option<String>,
        /// Maximum number of jobs, up to 1000
        #[arg(long, default_value_t = 100, requires = "queue")]
        limit: usize,
    },
    /// Show whether a job is waiting, running or dead-lettered; requires `Inspector::show_rows`
    Job {
        /// The queue name
        queue: String,
        /// The job id
        #[arg(allow_negative_numbers = true)]
        id: String,
    },
    /// Pause a queue, so that workers start no new jobs; requires `Inspector::allow_changes`
    Pause {
        /// The queue name
        queue: String,
    },
    /// Resume a paused queue; requires `Inspector::allow_changes`
    Resume {
        /// The queue name
        queue: String,
    },
    /// Retry a dead-lettered job with its attempts reset; requires `Inspector::allow_changes`
    Retry(JobArgs),
    /// Remove a job, aborting it if it is running; requires `Inspector::allow_changes`
    Discard(JobArgs),
    /// Remove the shards of an entity type that no member registers any more; requires `Inspector::allow_changes`
    ///
    /// Saved entity state is kept. The shards are recreated if a node registers the entity type again.
    RemoveEntityType {
        /// The entity type; for a job queue, use jobs:QUEUE
        name: String,
    },
    /// Remove a role, and stop its instances; requires `Inspector::allow_changes`
    ///
    /// The removal overrides the members' configurations, until `reset-role` or a higher revision undoes it.
    RemoveRole {
        /// The role name
        name: String,
    },
    /// Reset a role to the spec that the current members' configurations declare; requires `Inspector::allow_changes`
    ///
    /// The role stops if no member's configuration declares it. A reset also undoes runtime changes to the role.
    ResetRole {
        /// The role name
        name: String,
    },
    /// List recent events
    Events {
        /// Keep printing new events
        #[arg(short, long)]
        follow: bool,
    },
    /// Stream the changes to a table or to one key; requires `Inspector::show_rows`
    Watch {
        /// The table name
        table: String,
        /// Only this key, as JSON; a string needs no quotes
        #[arg(allow_negative_numbers = true)]
        key: Option<String>,
    },
    /// List each member's load
    Load,
    /// Check the network, clocks, node names and cluster keys, and suggest remedies
    ///
    /// Without options, the doctor checks the running node. With --config, --cluster, --net or --peers, the doctor
    /// needs no inspector, and checks those settings on this host before a node starts. A missing cluster name, key or
    /// `min_nodes` is only a note, because the program's code may still set it.
    Doctor(NodeSettingsArgs),
    /// Measure the round-trip time between two members
    Rtt {
        /// The member that sends the ping
        from: String,
        /// The member that replies
        to: String,
    },
    /// Print the flight recorder's last few minutes, with timestamps and causes
    ///
    /// To record a whole run for `replay`, start the node with UNISONO_RECORD=FILE.
    Record,
    /// Keep new roles, shards and allocations away from the node; requires `Inspector::allow_changes`
    ///
    /// The node keeps its roles, and gets new ones only if no other node can take them. A restart ends the cordon.
    Cordon,
    /// End the node's cordon; requires `Inspector::allow_changes`
    Uncordon,
    /// Make the node hand over its roles and rows, then leave; requires `Inspector::allow_changes`
    ///
    /// Use this command for a graceful shutdown, for example in a preStop hook.
    Drain,
    /// Evict a permanently Down node, and stop waiting for the data on its disk; requires `Inspector::allow_changes`
    Forget {
        /// The node name
        node: String,
    },
    /// Write a backup of the replicated tables; requires `Inspector::show_rows`
    ///
    /// An existing file is replaced only once the backup is complete. The backup file is readable only by its owner,
    /// and is not encrypted.
    Export {
        /// The file to write, on this host; `-` for standard output
        file: PathBuf,
        /// Export only this table; repeatable
        #[arg(long, value_name = "NAME")]
        table: Vec<String>,
    },
    /// Merge a backup into the tables; requires `Inspector::allow_changes`
    ///
    /// Rows that are newer than the backup are kept. An import may or may not bring back rows removed since the export;
    /// `restore` always does. If the file is corrupt, nothing is imported.
    Import {
        /// The file that `export` wrote, on this host; `-` for standard input
        file: PathBuf,
    },
    /// Roll tables back to a backup; requires `Inspector::allow_changes`
    ///
    /// Writes to the restored tables since the export are lost. The command prints what it will add, change and remove,
    /// and proceeds without asking for confirmation. If the file is corrupt, nothing is changed.
    Restore {
        /// The file that `export` wrote, on this host; `-` for standard input
        file: PathBuf,
        /// Restore only this table; repeatable; default: all tables in the backup
        #[arg(long, value_name = "NAME")]
        table: Vec<String>,
        /// Only print what would be added, changed and removed
        #[arg(long)]
        dry_run: bool,
    },
}

#[derive(Subcommand)]
pub(crate) enum LocalCliCommand {
    /// Test a discovery strategy from this host, without starting a node
    #[command(after_help = "Examples:\n  unisono discover local\n  unisono discover dns name=app.example port=4871")]
    Discover {
        /// broadcast, static, file, local, multicast, dns, srv, kubernetes or rancher; default: as configured
        kind: Option<String>,
        /// The strategy's settings, with the same keys as in the TOML file
        #[arg(value_name = "KEY=VALUE")]
        options: Vec<String>,
        /// How long to search
        #[arg(long = "for", value_name = "TIME", default_value = "3s", value_parser = parse_duration_argument)]
        span: Duration,
        #[command(flatten)]
        settings: NodeSettingsArgs,
    },
    /// Generate and print a new cluster key
    Keygen,
    /// Merge the log of a data directory into its data file
    ///
    /// A node does this itself when it shuts down gracefully. Run it after a crash, while no node uses the directory.
    MergeLog {
        /// The data directory
        directory: PathBuf,
    },
    /// Replay a recorded run, and verify that each step has the same outcome
    ///
    /// Recordings from all earlier versions are supported. If a step diverges, the command prints the remaining steps
    /// without replaying them, names the version that made the recording, and fails.
    Replay {
        /// The recording file
        file: PathBuf,
        /// Print each step
        #[arg(long)]
        steps: bool,
    },
    /// Print a shell completion script
    Completions {
        /// The shell
        shell: clap_complete::Shell,
    },
    /// Print the man page, as in `unisono man | man -l -`
    Man {
        /// Write the man pages of all commands to this directory instead
        #[arg(long, value_name = "DIRECTORY")]
        to: Option<PathBuf>,
    },
}

#[derive(Args)]
pub(crate) struct RowKeyArgs {
    /// The table name
    pub(crate) table: String,
    /// The key as JSON; a string needs no quotes
    #[arg(allow_negative_numbers = true)]
    pub(crate) key: String,
}

impl RowKeyArgs {
    pub(crate) fn query(&self) -> [(&str, &str); 2] {
        [("table", &self.table), ("key", &self.key)]
    }
}

#[derive(Args)]
pub(crate) struct JobArgs {
    /// The queue name
    queue: String,
    /// The job id
    #[arg(allow_negative_numbers = true, required_unless_present = "all_failed")]
    id: Option<String>,
    /// All dead-lettered jobs in the queue
    #[arg(long, conflicts_with = "id")]
    all_failed: bool,
}

impl JobArgs {
    /// The route for one job, or that for all failed ones.
    pub(crate) fn route(&self, one: &'static str, all: &'static str) -> &'static str {
        if self.all_failed { all } else { one }
    }

    pub(crate) fn query(&self) -> Vec<(&str, &str)> {
        let id = self.id.as_deref().map(|id| ("id", id));
        [("queue", self.queue.as_str())].into_iter().chain(id).collect()
    }
}

#[derive(Args)]
#[group(required = true)]
pub(crate) struct WhatIfArgs {
    /// Assume that this member fails
    #[arg(long, value_name = "NODE")]
    pub(crate) without: Vec<String>,
    /// Assume that a member with this name joins, and can run all roles that require no label
    #[arg(long, value_name = "NODE")]
    pub(crate) with: Vec<String>,
    /// Assume this instance count for a role; `all` means one per node
    #[arg(long, value_name = "ROLE=NUMBER")]
    pub(crate) count: Vec<String>,
}

#[derive(Args, Default, PartialEq)]
pub(crate) struct NodeSettingsArgs {
    /// A node's TOML configuration file; UNISONO_* variables also apply
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// The cluster name
    #[arg(long, value_name = "NAME")]
    pub(crate) cluster: Option<String>,
    /// The nodes' subnet, as in 10.0.0.0/24
    #[arg(long)]
    pub(crate) net: Option<String>,
    /// Seed nodes, separated by commas or spaces
    #[arg(long, value_delimiter = ',', value_name = "HOST:PORT")]
    pub(crate) peers: Vec<String>,
}

/// Requires a unit, unlike a configuration file: `--for 5` must not search for 5 ms.
fn parse_duration_argument(text: &str) -> Result<Duration, String> {
    parse_duration_with_units(text).ok_or_else(|| format!("expected {EXPECTED_DURATION_FORMAT}"))
}
