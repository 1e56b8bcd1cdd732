//! The command line. Its comments are the help and the manual page.

use std::path::PathBuf;

use clap::{Args, Parser, Subcommand};

pub(crate) const DEFAULT_INSPECTOR_ADDRESS: &str = "127.0.0.1:4869";

const CLI_HELP_FOOTER: &str = "\
Most commands ask one node. Its program must run an inspector:
  let inspector = unisono::inspector::Inspector::new(&cluster).serve(Inspector::ADDRESS)?;

If something is wrong, begin with `unisono doctor` and `unisono events`. Times are in UTC.
Exit status: 0 on success, 1 on a failure or a warning of the doctor, 2 for wrong arguments.";

/// Shows what a unisono cluster does, and why
#[derive(Parser)]
#[command(name = "unisono", version, after_help = CLI_HELP_FOOTER)]
pub(crate) struct CliArguments {
    /// The inspector to ask: HOST, HOST:PORT, its link, or the path of its socket
    #[arg(long, global = true, env = "UNISONO_AT", default_value = DEFAULT_INSPECTOR_ADDRESS)]
    #[arg(help_heading = "Common options")]
    pub(crate) at: String,
    /// The token of the inspector; prefer the variable, since other users can read arguments
    #[arg(long, global = true, env = "UNISONO_TOKEN", hide_env_values = true, help_heading = "Common options")]
    pub(crate) token: Option<String>,
    /// Print JSON, one value on each line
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
    /// Show members, roles and events, live
    Top,
    /// List the members: address, liveness, round trip, key, labels
    Members,
    /// List the roles, and where they run
    Roles,
    /// List the last moves of roles, and their reasons
    Moves,
    /// Say why a role runs where it does, or nowhere
    Explain {
        /// The name of the role
        role: String,
    },
    /// Say which roles would move after a change; nothing is changed
    WhatIf(WhatIfArgs),
    /// List the tables, or the rows of one
    Tables {
        /// The table whose rows to show; the inspector must allow that
        name: Option<String>,
        /// The number of rows, at most 10000
        #[arg(long, default_value_t = 100, requires = "name")]
        limit: usize,
        /// Only keys that contain this text, in any case
        #[arg(long, value_name = "TEXT", requires = "name", allow_hyphen_values = true)]
        search: Option<String>,
        /// Go on where an earlier list ended; that list names the cursor
        #[arg(long, value_name = "CURSOR", requires = "name")]
        from: Option<String>,
    },
    /// Print one row, with author, time and expiry; the inspector must allow showing rows
    Get(RowKeyArgs),
    /// Write one row through the types of its table; the inspector must allow changes
    ///
    /// The value replaces the whole row, and the former one is printed. A counter takes its new sum. A set or a bag
    /// takes an array of all its members.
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
    /// Remove one row, and print its value; the inspector must allow changes
    Remove(RowKeyArgs),
    /// List the entity types, the busiest and the stuck entities of one, or all about one entity
    ///
    /// It starts no entity. For lists of keys and for saved states, the inspector must allow showing rows.
    Entity {
        /// The name of the type
        #[arg(value_name = "TYPE")]
        name: Option<String>,
        /// The key as JSON; a string needs no quotes
        #[arg(allow_negative_numbers = true)]
        key: Option<String>,
    },
    /// End one entity, also if it hangs; the inspector must allow changes
    ///
    /// A saved entity loses only the call that it is in. A plain one has its stop grace to clean up, unless it has been
    /// in one call for 3 s: then it is aborted without its clean-up. Calls that wait start the entity again.
    EndEntity {
        /// The name of the type
        #[arg(value_name = "TYPE")]
        name: String,
        /// The key as JSON; a string needs no quotes
        #[arg(allow_negative_numbers = true)]
        key: String,
    },
    /// List the job queues, or the failed jobs of one
    Jobs {
        /// The queue whose failed jobs to show; the inspector must allow showing rows
        queue: Option<String>,
        /// The number of jobs, at most 1000
        #[arg(long, default_value_t = 100, requires = "queue")]
        limit: usize,
    },
    /// Show whether a job waits, runs or has failed; the inspector must allow showing rows
    Job {
        /// The name of the queue
        queue: String,
        /// The id of the job
        #[arg(allow_negative_numbers = true)]
        id: String,
    },
    /// Let no worker begin a job of a queue; the inspector must allow changes
    Pause {
        /// The name of the queue
        queue: String,
    },
    /// End the pause of a queue; the inspector must allow changes
    Resume {
        /// The name of the queue
        queue: String,
    },
    /// Give a failed job all its attempts again; the inspector must allow changes
    Retry(JobArgs),
    /// Remove a job, and abort it if it runs; the inspector must allow changes
    Discard(JobArgs),
    /// Remove the shards of an entity type that no program has any more; the inspector must allow changes
    ///
    /// Saved states stay. A program that has the type brings it back.
    RemoveEntityType {
        /// Its name; that of a job queue is jobs:QUEUE
        name: String,
    },
    /// Let the configurations of the present members apply to a role; the inspector must allow changes
    ///
    /// The role ends if no member has it. This also undoes changes at run time.
    ResetRole {
        /// Its name
        name: String,
    },
    /// List the last events
    Events {
        /// Go on with new events
        #[arg(short, long)]
        follow: bool,
    },
    /// Print each change of a table or of one key; the inspector must allow that
    Watch {
        /// The name of the table
        table: String,
        /// Only this key, as JSON; a string needs no quotes
        #[arg(allow_negative_numbers = true)]
        key: Option<String>,
    },
    /// List how busy the members are
    Load,
    /// Check network, clocks, names and keys, and say what to do
    ///
    /// Without options, this asks the running node. With --config, --cluster, --net or --peers, it asks no inspector,
    /// and checks those settings on this host before a node starts.
    Doctor(NodeSettingsArgs),
    /// Measure the round trip between two members
    Rtt {
        /// The member that asks
        from: String,
        /// The member that answers
        to: String,
    },
    /// Print the last minutes of the flight recorder, with times and causes
    ///
    /// To record a whole run for `replay`, start the node with UNISONO_RECORD=FILE.
    Record,
    /// Let the node hand over its roles and rows, and leave; for a preStop hook
    Drain,
    /// Forget a node that is down and will not come back, and stop waiting for its disk
    Forget {
        /// Its name
        node: String,
    },
    /// Write a backup of the replicated tables; the inspector must allow showing rows
    ///
    /// The file is replaced only by a complete backup. Only its owner can read it. It is not encrypted.
    Export {
        /// The file to write, on this host; `-` for standard output
        file: PathBuf,
        /// Only this table; may be repeated
        #[arg(long, value_name = "NAME")]
        table: Vec<String>,
    },
    /// Merge a backup into the tables; the inspector must allow changes
    ///
    /// Newer rows stay. Rows that were removed since the export may come back; to be sure of that, use `restore`. A
    /// damaged file imports nothing.
    Import {
        /// The file that `export` wrote, on this host; `-` for standard input
        file: PathBuf,
    },
    /// Make tables equal to a backup; the inspector must allow changes
    ///
    /// What was written to these tables since the export is lost. The command prints what it will add, change and
    /// remove, and then does so without a question. A damaged file changes nothing.
    Restore {
        /// The file that `export` wrote, on this host; `-` for standard input
        file: PathBuf,
        /// Only this table; may be repeated; default: all tables of the backup
        #[arg(long, value_name = "NAME")]
        table: Vec<String>,
        /// Only print what would be added, changed and removed
        #[arg(long)]
        dry_run: bool,
    },
}

#[derive(Subcommand)]
pub(crate) enum LocalCliCommand {
    /// Try a way to find nodes from this host, without a node
    #[command(after_help = "Examples:\n  unisono discover local\n  unisono discover dns name=app.example port=4871")]
    Discover {
        /// broadcast, static, file, local, multicast, dns, srv, kubernetes or rancher; default: those of the settings
        kind: Option<String>,
        /// The settings of that kind, as in a file
        #[arg(value_name = "KEY=VALUE")]
        options: Vec<String>,
        /// How long to look
        #[arg(long = "for", value_name = "TIME", default_value = "3s")]
        span: humantime::Duration,
        #[command(flatten)]
        settings: NodeSettingsArgs,
    },
    /// Print a new key for a cluster
    Keygen,
    /// Repeat a recorded run, and check that each step has the same outcome
    ///
    /// It reads the recordings of all earlier versions. If a step has another outcome, it prints the remaining steps
    /// without repeating them, names the version that recorded, and fails.
    Replay {
        /// The file that the node wrote
        file: PathBuf,
        /// Print each step
        #[arg(long)]
        steps: bool,
    },
    /// Print the completions for a shell
    Completions {
        /// The shell
        shell: clap_complete::Shell,
    },
    /// Print the manual page, as in `unisono man | man -l -`
    Man {
        /// Write the pages of all commands into this directory instead
        #[arg(long, value_name = "DIRECTORY")]
        to: Option<PathBuf>,
    },
}

#[derive(Args)]
pub(crate) struct RowKeyArgs {
    /// The name of the table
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
    /// The name of the queue
    queue: String,
    /// The id of the job
    #[arg(allow_negative_numbers = true, required_unless_present = "all_failed")]
    id: Option<String>,
    /// All jobs that have failed for good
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
    /// This member dies
    #[arg(long, value_name = "NODE")]
    pub(crate) without: Vec<String>,
    /// A member of this name joins, and can run all roles that need no label
    #[arg(long, value_name = "NODE")]
    pub(crate) with: Vec<String>,
    /// A role gets another number of instances; `all` for one on every node
    #[arg(long, value_name = "ROLE=NUMBER")]
    pub(crate) count: Vec<String>,
}

#[derive(Args, Default, PartialEq)]
pub(crate) struct NodeSettingsArgs {
    /// The TOML file of a node; UNISONO_* variables apply as well
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// The name of the cluster
    #[arg(long, value_name = "NAME")]
    pub(crate) cluster: Option<String>,
    /// The subnet of the nodes, as in 10.0.0.0/24
    #[arg(long)]
    pub(crate) net: Option<String>,
    /// Other nodes, separated by commas or spaces
    #[arg(long, value_delimiter = ',', value_name = "HOST:PORT")]
    pub(crate) peers: Vec<String>,
}
