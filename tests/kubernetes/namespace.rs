//! The namespace of Kubernetes in which one test works, and what an operator does there.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use serde_json::{Value, json};

use crate::control_plane::{ABSENT_MACHINE, API_IP, API_PORT, ControlPlane, unisono_command};
use crate::process::{Printed, TIMEOUT, poll_until, run};

const EXAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/kubernetes");

/// A namespace that enforces the Pod Security Standard `restricted`.
pub(crate) struct Namespace {
    pub(crate) plane: Arc<ControlPlane>,
    pub(crate) name: &'static str,
    pub(crate) directory: PathBuf,
}

/// The command in `docs/kubernetes.md` that begins with these words.
pub(crate) fn documented_command(begin: &str) -> String {
    let page = include_str!("../../docs/kubernetes.md").replace("\\\n", "");
    page.lines().find(|line| line.starts_with(begin)).expect(begin).to_owned()
}

impl Namespace {
    pub(crate) fn create(plane: Arc<ControlPlane>, name: &'static str) -> Self {
        let labels = json!({ "pod-security.kubernetes.io/enforce": "restricted" });
        plane.request("POST", "/api/v1/namespaces", &json!({ "metadata": { "name": name, "labels": labels } }));
        let namespace = Self { directory: plane.directory.join(name), plane, name };
        std::fs::create_dir(&namespace.directory).unwrap();
        poll_until("the controllers run", TIMEOUT, || !namespace.list("serviceaccounts").is_empty());
        namespace
    }

    /// Runs a line of bash beside the chart. Its `kubectl` and its `helm` work in this namespace.
    pub(crate) fn shell(&self, line: &str, input: &str) -> Printed {
        let script = format!("kubectl() {{ command kubectl --namespace {} \"$@\"; }}\n{line}", self.name);
        let mut command = self.plane.command("bash");
        command.env("HELM_NAMESPACE", self.name);
        command.env("KUBECONFIG", self.plane.directory.join("kubeconfig")).current_dir(EXAMPLE);
        run(command.args(["-e", "-o", "pipefail", "-c", &script]), input)
    }

    /// Runs a line that must succeed without a warning.
    #[track_caller]
    pub(crate) fn run(&self, line: &str) -> String {
        let printed = self.shell(line, "");
        assert_eq!(printed.stderr, "", "{line}");
        printed.expect_success()
    }

    /// Installs the chart with other options of its strategy, and this number of pods.
    pub(crate) fn install(&self, options: &str, replicas: u32) {
        let values = json!({ "replicas": replicas, "minNodes": 1, "discovery": { "options": options } });
        self.shell("helm install parking ./chart --values -", &values.to_string()).expect_success();
    }

    /// The path of a resource, or of one of its objects.
    pub(crate) fn path(&self, resource: &str) -> String {
        let group = match resource.split('/').next() {
            Some("endpointslices") => "apis/discovery.k8s.io/v1",
            Some("deployments" | "statefulsets") => "apis/apps/v1",
            _ => "api/v1",
        };
        format!("/{group}/namespaces/{}/{resource}", self.name)
    }

    pub(crate) fn get(&self, resource: &str) -> Value {
        self.plane.request("GET", &self.path(resource), &Value::Null)
    }

    pub(crate) fn list(&self, resource: &str) -> Vec<Value> {
        self.get(resource)["items"].as_array().cloned().unwrap_or_default()
    }

    /// Creates pods with the label `app`, and with these addresses. They exist only in the API.
    pub(crate) fn create_absent_pods(&self, app: &str, addresses: impl IntoIterator<Item = String>) {
        let security = json!({
            "runAsNonRoot": true, "allowPrivilegeEscalation": false,
            "seccompProfile": { "type": "RuntimeDefault" }, "capabilities": { "drop": ["ALL"] },
        });
        let container = json!({ "name": "app", "image": "none", "securityContext": security });
        let spec = json!({ "nodeName": ABSENT_MACHINE, "containers": [container] });
        let requests = addresses.into_iter().flat_map(|address| {
            let pod = json!({ "metadata": { "name": address, "labels": { "app": app } }, "spec": spec });
            let status = json!({ "status": { "phase": "Running", "podIP": address, "podIPs": [{ "ip": address }] } });
            [("POST", self.path("pods"), pod), ("PATCH", self.path(&format!("pods/{address}/status")), status)]
        });
        self.plane.send(&requests.collect::<Vec<_>>()).expect_success();
    }

    /// Writes the files of a service account, with a new token.
    pub(crate) fn write_service_account(&self, account: &str, directory: &Path) {
        let path = self.path(&format!("serviceaccounts/{account}/token"));
        let answer = self.plane.request("POST", &path, &json!({ "spec": {} }));
        let certificate = std::fs::read_to_string(self.plane.directory.join("ca.crt")).unwrap();
        std::fs::create_dir_all(directory).unwrap();
        let token = answer["status"]["token"].as_str().unwrap();
        for (file, text) in [("ca.crt", certificate.as_str()), ("namespace", self.name), ("token", token)] {
            replace_file(&directory.join(file), text);
        }
    }

    /// Runs `unisono discover kubernetes` with a service account, until its lookup gives the expected addresses, or an
    /// error with the expected text. Returns that error.
    #[track_caller]
    pub(crate) fn expect_discovery(&self, account: &str, options: &str, expected: Result<&[String], &str>) -> String {
        let directory = self.directory.join(format!("account-{account}"));
        if !directory.exists() {
            self.write_service_account(account, &directory);
        }
        let (give_up, mut seconds) = (Instant::now() + TIMEOUT, 0);
        // The controllers and the authorizer follow a change with a delay, and a busy machine needs longer to look.
        loop {
            seconds += 1;
            let mut command = self.plane.command(unisono_command());
            command.args(["--json", "discover", "--for", &format!("{seconds}s"), "kubernetes", "port=4871"]);
            command.arg(format!("api_server=https://{API_IP}:{API_PORT}"));
            command.arg(format!("service_account={}", directory.display()));
            let printed = run(command.args(options.split(' ')), "");
            let results: Value = serde_json::from_str(&printed.stdout).unwrap_or_default();
            let error = results[0]["error"].as_str().unwrap_or_default();
            if expected.map_or_else(|text| error.contains(text), |addresses| results[0]["found"] == json!(addresses)) {
                return error.to_owned();
            }
            assert!(Instant::now() < give_up, "{options}: expected {expected:?}, got {printed:?}");
        }
    }
}

/// Replaces a file at once, as the kubelet does, so that no reader sees a part of it.
pub(crate) fn replace_file(path: &Path, text: &str) {
    let temporary = path.with_file_name(format!(".{}", path.file_name().unwrap().display()));
    std::fs::write(&temporary, text).unwrap();
    std::fs::rename(temporary, path).unwrap();
}
