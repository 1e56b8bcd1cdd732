//! One pod of the parking lot: a process on a host of the lab, with the arguments, variables and files of its spec.

use std::io::Write as _;
use std::net::Ipv4Addr;
use std::os::unix::fs::{PermissionsExt as _, chown, symlink};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::control_plane::{API_IP, API_PORT};
use crate::harness::parking_lot;
use crate::namespace::Namespace;
use crate::process::{Printed, Process, run};
use crate::support::lab::Lab;

/// Stands in for the image: its programs and its user. `$0` has the files of the pod, and `$1` the programs. The mounts
/// are in a private mount namespace, and end with the process.
const ENTER_CONTAINER: &str = r#"chmod -R a+rX "$0"
mount --bind "$0/resolv.conf" /etc/resolv.conf
mount --bind "$1" "$0/run/bin"
mount --rbind "$0/run" /run
mount --bind "$0/lib" /var/lib
shift
PATH=/run/bin:$PATH exec setpriv --reuid 65534 --regid 65534 --clear-groups --no-new-privs "$@""#;

pub(crate) struct Pod<'a> {
    pub(crate) name: String,
    pub(crate) is_ready: bool,
    pub(crate) process: Process,
    termination: Option<Termination>,
    container: Container<'a>,
}

/// The end of a pod: its preStop hook, then SIGTERM.
struct Termination {
    deadline: Instant,
    /// `None` when it has ended.
    hook: Option<Process>,
}

/// What all processes of a pod share.
struct Container<'a> {
    namespace: &'a Namespace,
    host: u8,
    directory: PathBuf,
    variables: Vec<(String, String)>,
    /// The pod, as the API server returned it at its start.
    object: Value,
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_else(|| panic!("not a string: {value}"))
}

pub(crate) fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

impl<'a> Container<'a> {
    fn new(namespace: &'a Namespace, object: &Value) -> Self {
        let host = namespace.plane.allocate_host();
        let directory = namespace.directory.join(format!("{}-on-{host}", text(&object["metadata"]["name"])));
        let mut container = Self { namespace, host, directory, variables: Vec::new(), object: object.clone() };
        namespace.plane.lab.ip(host, &format!("address add {}/64 dev eth0 nodad", container.ipv6())).unwrap();
        std::fs::create_dir_all(container.directory.join("run/bin")).unwrap();
        std::fs::create_dir(container.directory.join("lib")).unwrap();
        let resolver = format!("nameserver {API_IP}\nsearch {}.svc.cluster.local\noptions ndots:5\n", namespace.name);
        std::fs::write(container.directory.join("resolv.conf"), resolver).unwrap();
        container.write_volumes();
        container.variables = items(&container.spec()["env"]).map(|it| container.resolve_variable(it)).collect();
        container
    }

    fn spec(&self) -> &Value {
        &self.object["spec"]["containers"][0]
    }

    fn ipv4(&self) -> Ipv4Addr {
        Lab::address(self.host)
    }

    fn ipv6(&self) -> String {
        format!("fd77::{}", self.host)
    }

    fn secret(&self, name: &Value, key: &Value) -> String {
        let secret = self.namespace.get(&format!("secrets/{}", text(name)));
        run(Command::new("base64").arg("-d"), text(&secret["data"][text(key)])).expect_success()
    }

    fn write_volumes(&self) {
        let spec = &self.object["spec"];
        for mount in items(&self.spec()["volumeMounts"]) {
            let volume = items(&spec["volumes"]).find(|volume| volume["name"] == mount["name"]).unwrap();
            if let Some(claim) = volume["persistentVolumeClaim"]["claimName"].as_str() {
                self.attach_claim(claim, Path::new(text(&mount["mountPath"])));
                continue;
            }
            let path = Path::new(text(&mount["mountPath"]).trim_start_matches("/var"));
            let directory = self.directory.join("run").join(path.strip_prefix("/run").expect("a mount below /run"));
            std::fs::create_dir_all(&directory).unwrap();
            if volume["projected"].is_object() {
                self.namespace.write_service_account(text(&spec["serviceAccountName"]), &directory);
            }
            for item in items(&volume["secret"]["items"]) {
                let content = self.secret(&volume["secret"]["secretName"], &item["key"]);
                std::fs::write(directory.join(text(&item["path"])), content).unwrap();
            }
        }
    }

    /// The volume of a claim is a directory that outlasts the pod. Only the pod's `fsGroup` may write to it.
    fn attach_claim(&self, claim: &str, mount_path: &Path) {
        let uid = self.namespace.get(&format!("persistentvolumeclaims/{claim}"))["metadata"]["uid"].take();
        let volume = self.namespace.directory.join(format!("volume-{}", text(&uid)));
        std::fs::create_dir_all(&volume).unwrap();
        let group = self.object["spec"]["securityContext"]["fsGroup"].as_u64();
        chown(&volume, None, group.map(|group| group.try_into().unwrap())).unwrap();
        std::fs::set_permissions(&volume, std::fs::Permissions::from_mode(0o2775)).unwrap();
        let link = self.directory.join("lib").join(mount_path.strip_prefix("/var/lib").expect("a claim in /var/lib"));
        if !link.exists() {
            symlink(volume, link).unwrap();
        }
    }

    fn resolve_variable(&self, variable: &Value) -> (String, String) {
        let source = &variable["valueFrom"];
        let value = match (variable["value"].as_str(), source["fieldRef"]["fieldPath"].as_str()) {
            (Some(value), _) => value.to_owned(),
            (_, Some("metadata.name")) => text(&self.object["metadata"]["name"]).to_owned(),
            (_, Some("status.podIP")) => self.ipv4().to_string(),
            _ => self.secret(&source["secretKeyRef"]["name"], &source["secretKeyRef"]["key"]),
        };
        (text(&variable["name"]).to_owned(), value)
    }

    fn variable(&self, name: &str) -> &str {
        &self.variables.iter().find(|(known, _)| known == name).expect(name).1
    }

    fn command<'w>(&self, words: impl IntoIterator<Item = &'w str>) -> Command {
        let mut command = self.namespace.plane.lab.command_on(self.host, "unshare");
        command.args(["--mount", "sh", "-ec", ENTER_CONTAINER]).arg(&self.directory);
        command.arg(parking_lot().parent().unwrap()).args(words).current_dir("/").env_clear();
        command.env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin").envs(self.variables.iter().cloned());
        command.env("KUBERNETES_SERVICE_HOST", API_IP.to_string()).env("KUBERNETES_SERVICE_PORT", API_PORT.to_string());
        command
    }

    /// Sends a GET request from outside the pod, to the port of this name. `None` if it fails.
    fn get(&self, port_name: &str, path: &str, options: &[&str]) -> Option<String> {
        let port = items(&self.spec()["ports"]).find(|port| port["name"] == port_name).expect(port_name);
        let url = format!("http://{}:{}{path}", self.ipv4(), port["containerPort"]);
        let mut curl = self.namespace.plane.command("curl");
        let printed = run(curl.args(["--silent", "--fail", "--max-time", "30", &url]).args(options), "");
        printed.status.success().then_some(printed.stdout)
    }
}

impl<'a> Pod<'a> {
    /// Starts the container. With `binds_ipv6`, its node uses the second address of the pod.
    pub(crate) fn start(namespace: &'a Namespace, object: &Value, binds_ipv6: bool) -> Self {
        let mut container = Container::new(namespace, object);
        if binds_ipv6 {
            container.variables.push(("UNISONO_BIND".to_owned(), container.ipv6()));
        }
        let words = items(&container.spec()["args"]).map(text).map(|word| {
            let variable = word.strip_prefix("$(").and_then(|rest| rest.strip_suffix(')'));
            variable.map_or(word, |name| container.variable(name))
        });
        let mut command = container.command(std::iter::once("parking_lot").chain(words));
        command.stdin(if container.spec()["stdin"] == true { Stdio::piped() } else { Stdio::null() });
        let process = Process::spawn(&mut command, &container.directory.join("log"));
        let name = text(&object["metadata"]["name"]).to_owned();
        Self { name, is_ready: false, process, termination: None, container }
    }

    /// The status for the API server.
    pub(crate) fn status(&self) -> Value {
        let (ipv4, ipv6) = (self.container.ipv4(), self.container.ipv6());
        let ready = json!({ "type": "Ready", "status": if self.is_ready { "True" } else { "False" } });
        json!({ "phase": "Running", "podIP": ipv4, "podIPs": [{ "ip": ipv4 }, { "ip": ipv6 }], "conditions": [ready] })
    }

    /// Whether a probe of the spec succeeds now, such as `readinessProbe`.
    pub(crate) fn probe(&self, name: &str) -> bool {
        let request = &self.container.spec()[name]["httpGet"];
        self.container.get(text(&request["port"]), text(&request["path"]), &[]).is_some()
    }

    pub(crate) fn is_terminating(&self) -> bool {
        self.termination.is_some()
    }

    /// Takes the next step to end the pod. Returns whether it has ended. The hook and the node must succeed in time.
    pub(crate) fn terminate(&mut self) -> bool {
        let container = &self.container;
        let termination = self.termination.get_or_insert_with(|| {
            let grace = container.object["spec"]["terminationGracePeriodSeconds"].as_u64().unwrap();
            let mut hook =
                container.command(items(&container.spec()["lifecycle"]["preStop"]["exec"]["command"]).map(text));
            let hook = Process::spawn(&mut hook, &container.directory.join("hook.log"));
            Termination { deadline: Instant::now() + Duration::from_secs(grace), hook: Some(hook) }
        });
        if let Some(status) = termination.hook.as_mut().and_then(Process::exit_status) {
            assert!(status.success(), "the preStop hook of {} has failed", self.name);
            termination.hook = None;
            self.process.signal("TERM");
        }
        let status = self.process.exit_status().filter(|_| termination.hook.is_none());
        assert!(status.is_some() || Instant::now() < termination.deadline, "{} is past its grace period", self.name);
        status.inspect(|status| assert!(status.success(), "{} has ended with {status}", self.name)).is_some()
    }

    /// Writes the volumes again, with a new token.
    pub(crate) fn rotate_token(&self) {
        self.container.write_volumes();
    }

    /// Runs a program in the container, as `kubectl exec` does.
    pub(crate) fn exec(&self, line: &str) -> Printed {
        run(&mut self.container.command(line.split(' ')), "")
    }

    /// Writes a line to the input of the node, as `kubectl attach` does.
    pub(crate) fn type_line(&self, line: &str) {
        writeln!(self.process.child.stdin.as_ref().expect("the spec has `stdin`"), "{line}").unwrap();
    }

    pub(crate) fn has_logged(&self, text: &str) -> bool {
        self.process.log().contains(text)
    }

    pub(crate) fn admits(&self, token: &str, path: &str) -> bool {
        self.container.get("inspector", path, &["--oauth2-bearer", token]).is_some()
    }

    /// The number of cars in the table of the node.
    pub(crate) fn cars(&self) -> usize {
        let token = ["--oauth2-bearer", self.container.variable("UNISONO_TOKEN")];
        let metrics = self.container.get("inspector", "/metrics", &token).expect("the metrics");
        let value = metrics.lines().find_map(|line| line.strip_prefix("parking_cars ")).expect("the gauge");
        value.trim_end_matches(".0").parse().unwrap()
    }
}
