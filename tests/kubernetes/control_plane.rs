//! A real etcd, API server and controller manager on the first host of a lab. The other hosts are for pods.

use std::ffi::OsStr;
use std::fmt::Write as _;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::Command;
use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};

use serde_json::{Value, json};

use crate::harness::parking_lot;
use crate::process::{Printed, Process, TIMEOUT, poll_until, run};
use crate::support::lab::Lab;
use crate::support::print_uncaptured;
use crate::support::scratch::ScratchDir;

/// The programs that must be in `PATH`, besides those of the lab.
const PROGRAMS: [&str; 10] = [
    "etcd",
    "helm",
    "kube-apiserver",
    "kube-controller-manager",
    "kubectl",
    "curl",
    "dnsmasq",
    "openssl",
    "setpriv",
    "unshare",
];

pub(crate) const API_IP: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 1);
pub(crate) const API_PORT: u16 = 6_443;

/// The machine whose pods the stand-in for the kubelet runs, and one whose pods exist only in the API.
pub(crate) const MACHINE: &str = "machine";
pub(crate) const ABSENT_MACHINE: &str = "absent";

/// Enough for the pods of all tests. No address is used twice, so the nodes of two tests cannot meet.
const SHARED_HOSTS: u8 = 48;

/// Only the hosts of the lab can reach the API server, so this is no secret.
const ADMIN_TOKEN: &str = "admin";

const CONTROLLERS: &str = "deployment-controller,disruption-controller,endpoints-controller,endpointslice-controller,\
                           replicaset-controller,serviceaccount-controller,statefulset-controller";

pub(crate) struct ControlPlane {
    // Dropped in this order: the processes end before their network and their files.
    api_server: Mutex<Option<Process>>,
    servers: Vec<Process>,
    next_host: AtomicU8,
    pub(crate) lab: Lab,
    pub(crate) directory: ScratchDir,
}

/// The path of the command `unisono`. It is in another package, so cargo does not build it for this suite.
pub(crate) fn unisono_command() -> PathBuf {
    parking_lot().with_file_name("unisono")
}

fn check_programs() -> Result<(), String> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    match PROGRAMS.iter().find(|program| !std::env::split_paths(&path).any(|it| it.join(program).is_file())) {
        Some(program) => Err(format!("{program} is not in PATH")),
        None if !unisono_command().is_file() => Err(format!("{} is not built", unisono_command().display())),
        None => Ok(()),
    }
}

impl ControlPlane {
    /// The control plane of all tests that run now. Returns `None` and prints why if there can be none.
    pub(crate) fn shared() -> Option<Arc<Self>> {
        static SHARED: Mutex<(Weak<ControlPlane>, u32)> = Mutex::new((Weak::new(), 0));
        let (shared, starts) = &mut *SHARED.lock().unwrap_or_else(PoisonError::into_inner);
        shared.upgrade().or_else(|| {
            *starts += 1;
            Self::start(&format!("shared-{starts}"), SHARED_HOSTS).inspect(|plane| *shared = Arc::downgrade(plane))
        })
    }

    /// A control plane for one test. Returns `None` and prints why if there can be none.
    pub(crate) fn start(name: &str, hosts: u8) -> Option<Arc<Self>> {
        let lab = check_programs().and_then(|()| Lab::new(hosts)).inspect_err(|why| {
            let required = std::env::var("UNISONO_KUBERNETES").is_ok_and(|value| value == "required");
            assert!(!required, "UNISONO_KUBERNETES=required, and Kubernetes cannot run: {why}");
            print_uncaptured(&format!("SKIPPED: Kubernetes cannot run ({why}); as root, try `.ci/run kubernetes`"));
        });
        let mut plane = Self {
            lab: lab.ok()?,
            api_server: Mutex::default(),
            servers: Vec::new(),
            next_host: AtomicU8::new(2),
            directory: ScratchDir::new(&format!("kubernetes-{name}")),
        };
        plane.write_configuration();
        plane.servers.push(plane.spawn("etcd", "--data-dir etcd"));
        plane.start_api_server();
        for machine in [MACHINE, ABSENT_MACHINE] {
            plane.request("POST", "/api/v1/nodes", &json!({ "metadata": { "name": machine } }));
        }
        let flags = format!("--kubeconfig kubeconfig --leader-elect=false --secure-port 0 --controllers {CONTROLLERS}");
        plane.servers.push(plane.spawn("kube-controller-manager", &flags));
        let hosts = plane.directory.join("hosts");
        let flags = format!("--no-daemon --conf-file=/dev/null -R -h --local=/#/ --hostsdir={}", hosts.display());
        plane.servers.push(plane.spawn("dnsmasq", &flags));
        Some(Arc::new(plane))
    }

    fn write_configuration(&self) {
        let tls = rcgen::generate_simple_self_signed([API_IP.to_string()]).unwrap();
        let signer = rcgen::KeyPair::generate().unwrap();
        let audit = json!({
            "apiVersion": "audit.k8s.io/v1", "kind": "Policy", "omitStages": ["ResponseStarted", "ResponseComplete"],
            "rules": [{ "level": "Metadata", "userGroups": ["system:serviceaccounts"] }],
        });
        let cluster = json!({ "server": format!("https://{API_IP}:{API_PORT}"), "certificate-authority": "ca.crt" });
        let kubeconfig = json!({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{ "name": "test", "cluster": cluster }],
            "users": [{ "name": "admin", "user": { "token": ADMIN_TOKEN } }],
            "contexts": [{ "name": "test", "context": { "cluster": "test", "user": "admin" } }],
        });
        for (file, text) in [
            ("ca.crt", tls.cert.pem()),
            ("tls.key", tls.signing_key.serialize_pem()),
            ("tokens.key", signer.serialize_pem()),
            ("tokens.pub", signer.public_key_pem()),
            ("users.csv", format!("{ADMIN_TOKEN},admin,admin,system:masters\n")),
            ("audit.json", audit.to_string()),
            ("kubeconfig", kubeconfig.to_string()),
        ] {
            std::fs::write(self.directory.join(file), text).unwrap();
        }
        std::fs::create_dir(self.directory.join("hosts")).unwrap();
    }

    /// A command on the host of the control plane. It gets no proxy and no settings from this process.
    pub(crate) fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = self.lab.command_on(1, program);
        command.env_clear().env("PATH", std::env::var_os("PATH").unwrap_or_default()).env("HOME", &*self.directory);
        command.current_dir(&*self.directory);
        command
    }

    fn spawn(&self, program: &str, flags: &str) -> Process {
        Process::spawn(self.command(program).args(flags.split(' ')), &self.directory.join(format!("{program}.log")))
    }

    pub(crate) fn start_api_server(&self) {
        let flags = format!(
            "--etcd-servers http://localhost:2379 --advertise-address {API_IP} --secure-port {API_PORT} --cert-dir . \
             --tls-cert-file ca.crt --tls-private-key-file tls.key --token-auth-file users.csv \
             --authorization-mode RBAC --service-cluster-ip-range 10.77.200.0/24 \
             --service-account-issuer https://kubernetes.default.svc --service-account-key-file tokens.pub \
             --service-account-signing-key-file tokens.key --audit-policy-file audit.json --audit-log-path audit.log"
        );
        let mut server = self.spawn("kube-apiserver", &flags);
        poll_until("the API server is ready", TIMEOUT, || {
            assert_eq!(server.exit_status(), None, "the API server has ended");
            self.send(&[("GET", "/readyz".to_owned(), Value::Null)]).status.success()
        });
        *self.api_server.lock().unwrap() = Some(server);
    }

    pub(crate) fn kill_api_server(&self) {
        self.api_server.lock().unwrap().take();
    }

    /// A host that no pod has used.
    pub(crate) fn allocate_host(&self) -> u8 {
        self.next_host.fetch_add(1, Ordering::Relaxed)
    }

    /// Sends requests as the administrator: method, path and body. A start of `curl` costs a tenth of one of `kubectl`.
    pub(crate) fn send(&self, requests: &[(&str, String, Value)]) -> Printed {
        let options = requests.iter().map(|(method, path, body)| {
            let media_type = if *method == "PATCH" { "merge-patch+json" } else { "json" };
            let mut options = format!(
                "url = https://{API_IP}:{API_PORT}{path}\nrequest = {method}\ncacert = ca.crt\nfail-with-body\n\
                 max-time = 60\noauth2-bearer = {ADMIN_TOKEN}\nheader = \"Content-Type: application/{media_type}\"\n"
            );
            if !body.is_null() {
                writeln!(options, "data = {}", json!(body.to_string())).unwrap();
            }
            options
        });
        let options = options.collect::<Vec<_>>().join("next\n");
        run(self.command("curl").args(["--silent", "--show-error", "--fail-early", "--config", "-"]), &options)
    }

    /// Sends one request that must succeed, and returns the answer.
    #[track_caller]
    pub(crate) fn request(&self, method: &str, path: &str, body: &Value) -> Value {
        serde_json::from_str(&self.send(&[(method, path.to_owned(), body.clone())]).expect_success()).unwrap()
    }

    /// How many requests with this verb the service accounts of a namespace have sent.
    pub(crate) fn count_requests(&self, namespace: &str, verb: &str) -> usize {
        let log = std::fs::read_to_string(self.directory.join("audit.log")).unwrap();
        let entries = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
        entries.filter(|entry| entry["verb"] == verb && entry["objectRef"]["namespace"] == namespace).count()
    }
}
