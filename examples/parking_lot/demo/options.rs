//! The options of the command line.

use std::net::SocketAddr;
use std::path::PathBuf;

use unisono::{config::Preset, role::PartitionPolicy};

/// Printed by `help` and after a mistake.
pub(crate) const USAGE: &str = "\
A car park run by several nodes without a leader.

  parking_lot [--bench N]        starts three nodes, and checks two kills, a partition and a full restart; N times
  parking_lot node NAME          runs one node, which reads commands (type `help`)
  parking_lot doctor NAME        checks whether that node could start here and reach the others
  parking_lot --web              starts three nodes with some traffic, and a web page to kill or isolate them
  parking_lot load               starts three nodes, sends cars at a fixed rate, and plots their waiting times
  parking_lot upgrade            starts three nodes of the version --other, does a rolling upgrade to this
                                 version and a rolling downgrade, and checks that no car is lost

Options
  --gates N        the number of gates (4); the same on all nodes
  --spaces N       the number of spaces (100; load: 30000); the same on all nodes
  --partition HOW  in a network partition: `overlap`, each side lets cars in (the default), or
                   `majority`, only the larger side does; the same on all nodes
  --rendezvous     places each gate by the hash of its name and the names of the nodes; the same on all nodes
  --net CIDR       the subnet on which nodes look for each other (127.0.0.0/8: this computer); on a
                   network, also set UNISONO_KEY_FILE and UNISONO_FOUNDING_MIN_NODES
  --port N         the discovery port (node: 4870; script: a free port)
  --preset NAME    the timing preset: local, lan or wan (default: by the subnet)
  --cluster NAME   the name of the cluster (node: parking; script: a new one for each run)
  --other PATH     script: starts gary, and later larry, from this executable of another version, to
                   check that both versions work together; upgrade: the version to upgrade from
  --data-dir DIR   node: stores the cars in this directory, so that they survive a full-cluster restart
  --json           node: prints JSON, one object per line
  --no-stdin       node: reads no commands, and keeps running when stdin closes, as a service must
  --quiet          node: does not print the cars that come and go
  --spread         node: rebalances gates to other nodes if it runs most of them; the same on all nodes
  --traffic        node: simulates cars that come and go
  --async-rush     node: executes later commands while a `rush` is waiting for the gates
  --inspector ADDRESS
                   node: serves the inspector, the probes and the metrics, as in 127.0.0.1:4869, and prints
                   a link that signs in; an address that other hosts can reach needs a token in UNISONO_TOKEN;
                   a second one in UNISONO_METRICS_TOKEN grants access to the metrics only
  --link URL       node: its inspector links to this page of the car park
  --rate N         load: cars per second, of all nodes together (500)
  --seconds N      load: the duration of the test (10)

The script and the page simulate partitions with cluster keys, so --cluster, --other or your own keys disable that.
A node reads all other settings of unisono from the environment, as in UNISONO_PEERS=app:4871.";

/// What to do.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum RunMode {
    /// Run the script with three processes.
    Script {
        /// The number of runs.
        times: usize,
    },
    /// Run one node.
    Node {
        /// Its name.
        name: String,
    },
    /// Examine the settings of a node, without starting it.
    Doctor {
        /// Its name.
        name: String,
    },
    /// Print the usage text.
    Help,
    /// Run the load test.
    Load,
    /// Run a rolling upgrade and a rolling downgrade.
    Upgrade,
    /// Run three processes, and serve a page about them.
    #[cfg(feature = "inspector")]
    Web,
}

/// The parsed command line.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Options {
    pub(crate) mode: RunMode,
    pub(crate) gates: u32,
    pub(crate) spaces: usize,
    pub(crate) partition: PartitionPolicy,
    pub(crate) net: Option<String>,
    pub(crate) port: Option<u16>,
    pub(crate) preset: Option<Preset>,
    pub(crate) cluster: Option<String>,
    /// The executable of another version, for some nodes of the script.
    pub(crate) other_version: Option<PathBuf>,
    pub(crate) data_dir: Option<PathBuf>,
    pub(crate) json: bool,
    pub(crate) reads_stdin: bool,
    pub(crate) quiet: bool,
    pub(crate) spread: bool,
    pub(crate) rendezvous: bool,
    pub(crate) traffic: bool,
    pub(crate) async_rush: bool,
    pub(crate) inspector: Option<SocketAddr>,
    pub(crate) link: Option<String>,
    pub(crate) rate: u32,
    pub(crate) seconds: u32,
}

impl Options {
    /// Reads the arguments that follow the program's name.
    pub(crate) fn parse(arguments: impl IntoIterator<Item = String>) -> Result<Self, String> {
        let mut options = Self {
            mode: RunMode::Script { times: 1 },
            gates: 4,
            spaces: 0,
            partition: PartitionPolicy::Overlap,
            net: None,
            port: None,
            preset: None,
            cluster: None,
            other_version: None,
            data_dir: None,
            json: false,
            reads_stdin: true,
            quiet: false,
            spread: false,
            rendezvous: false,
            traffic: false,
            async_rush: false,
            inspector: None,
            link: None,
            rate: 500,
            seconds: 10,
        };
        let mut arguments = arguments.into_iter();
        while let Some(argument) = arguments.next() {
            let mut value = || arguments.next().ok_or_else(|| format!("{argument} needs a value"));
            match argument.as_str() {
                "node" => options.mode = RunMode::Node { name: value()? },
                "doctor" => options.mode = RunMode::Doctor { name: value()? },
                "--bench" => options.mode = RunMode::Script { times: parse_positive(&argument, &value()?)? },
                "--gates" => options.gates = parse_positive(&argument, &value()?)?,
                "--spaces" => options.spaces = parse_positive(&argument, &value()?)?,
                "--partition" => options.partition = parse_partition(&value()?)?,
                "--net" => options.net = Some(value()?),
                "--port" => options.port = Some(parse_positive(&argument, &value()?)?),
                "--preset" => options.preset = Some(parse_preset(&value()?)?),
                "--cluster" => options.cluster = Some(value()?),
                "--other" => options.other_version = Some(value()?.into()),
                "--data-dir" => options.data_dir = Some(value()?.into()),
                "--json" => options.json = true,
                "--no-stdin" => options.reads_stdin = false,
                "--quiet" => options.quiet = true,
                "--spread" => options.spread = true,
                "--rendezvous" => options.rendezvous = true,
                "--traffic" => options.traffic = true,
                "--async-rush" => options.async_rush = true,
                "--web" | "--inspector" if cfg!(not(feature = "inspector")) => {
                    return Err(format!("{argument} is not in this build; build with `--features inspector`"));
                }
                #[cfg(feature = "inspector")]
                "--web" => options.mode = RunMode::Web,
                "--inspector" => options.inspector = Some(parse_address(&value()?)?),
                "--link" => options.link = Some(value()?),
                "load" => options.mode = RunMode::Load,
                "upgrade" => options.mode = RunMode::Upgrade,
                "--rate" => options.rate = parse_positive(&argument, &value()?)?,
                "--seconds" => options.seconds = parse_positive(&argument, &value()?)?,
                "help" | "--help" | "-h" => options.mode = RunMode::Help,
                other => return Err(format!("{other}: there is no such option")),
            }
        }
        if options.data_dir.is_some() && !matches!(options.mode, RunMode::Node { .. } | RunMode::Help) {
            return Err("--data-dir is for one node, as in `node larry --data-dir DIR`".to_owned());
        }
        if options.spaces == 0 {
            options.spaces = if options.mode == RunMode::Load { 30_000 } else { 100 };
        }
        Ok(options)
    }
}

fn parse_address(text: &str) -> Result<SocketAddr, String> {
    text.parse().map_err(|_| format!("--inspector {text}: expected an address and a port, as in 127.0.0.1:4869"))
}

fn parse_partition(text: &str) -> Result<PartitionPolicy, String> {
    match text {
        "overlap" => Ok(PartitionPolicy::Overlap),
        "majority" => Ok(PartitionPolicy::Majority),
        other => Err(format!("--partition {other}: expected overlap or majority")),
    }
}

fn parse_preset(text: &str) -> Result<Preset, String> {
    match text {
        "local" => Ok(Preset::Local),
        "lan" => Ok(Preset::Lan),
        "wan" => Ok(Preset::Wan),
        other => Err(format!("--preset {other}: expected local, lan or wan")),
    }
}

fn parse_positive<N: std::str::FromStr + Default + PartialEq>(option: &str, text: &str) -> Result<N, String> {
    match text.parse() {
        Ok(number) if number != N::default() => Ok(number),
        _ => Err(format!("{option} {text}: expected a positive number")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Options, String> {
        Options::parse(line.split_whitespace().map(str::to_owned))
    }

    #[test]
    fn nothing_means_the_script_with_four_gates_and_a_hundred_spaces() {
        let options = parse("").unwrap();
        assert_eq!(options.partition, PartitionPolicy::Overlap);
        assert_eq!((options.mode, options.gates, options.spaces), (RunMode::Script { times: 1 }, 4, 100));
    }

    #[test]
    fn a_node_takes_its_options_in_any_order() {
        let options = parse(
            "--json node larry --gates 2 --spaces 5 --net 10.77.0.0/24 --port 5000 --preset wan --partition majority",
        )
        .unwrap();
        assert_eq!(options.mode, RunMode::Node { name: "larry".to_owned() });
        assert_eq!((options.gates, options.spaces, options.port, options.json), (2, 5, Some(5000), true));
        assert_eq!(options.partition, PartitionPolicy::Majority);
        assert_eq!((options.net.as_deref(), options.preset), (Some("10.77.0.0/24"), Some(Preset::Wan)));
    }

    #[test]
    fn the_script_takes_an_executable_of_another_version() {
        let options = parse("--other /tmp/parking_lot").unwrap();
        assert_eq!(options.mode, RunMode::Script { times: 1 });
        assert_eq!(options.other_version, Some(PathBuf::from("/tmp/parking_lot")));
    }

    #[test]
    fn mistakes_are_named() {
        assert_eq!(parse("node").unwrap_err(), "node needs a value");
        assert_eq!(parse("--gates 0").unwrap_err(), "--gates 0: expected a positive number");
        assert_eq!(parse("--port 70000").unwrap_err(), "--port 70000: expected a positive number");
        assert_eq!(parse("--preset moon").unwrap_err(), "--preset moon: expected local, lan or wan");
        assert_eq!(parse("--partition half").unwrap_err(), "--partition half: expected overlap or majority");
        assert!(parse("--data-dir lot").unwrap_err().starts_with("--data-dir is for one node"));
        assert_eq!(parse("--fast").unwrap_err(), "--fast: there is no such option");
    }
}
