//! The commands and variables of `examples/service`, and the inspector behind a real nginx.

use std::fs;

use serde_json::Value;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};
use unisono::security::Key;

use super::support::scratch::ScratchDir;
use super::*;

const UNIT: &str = include_str!("../../examples/service/parking-lot.service");
const COMPOSE_FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/service/compose.yaml");
const TOKEN: &str = "0123456789abcdef";

fn node(lab: &Lab, host: u8, arguments: &str) -> Command {
    let mut command = Command::from(lab.command_on(host, parking_lot()));
    command.args(arguments.split(' ')).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    command.kill_on_drop(true);
    command
}

/// Repeats a command until it prints a part this often.
async fn wait_for_output(lab: &Lab, host: u8, words: &str, part: &str, times: usize) {
    let began = Instant::now();
    loop {
        let output = unisono(lab, host, words).env("UNISONO_TOKEN", TOKEN).output().await.unwrap();
        if String::from_utf8_lossy(&output.stdout).matches(part).count() >= times {
            return;
        }
        assert!(began.elapsed() < TIMEOUT, "{words}: {output:?}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

async fn assert_exits_in_order(process: &mut Child) {
    assert_eq!(tokio::time::timeout(TIMEOUT, process.wait()).await.unwrap().unwrap().code(), Some(0));
}

async fn stop(process: &mut Child, signal: &str) {
    output_of(Command::new("kill").args([signal, &process.id().unwrap().to_string()]), 0).await;
    assert_exits_in_order(process).await;
}

/// Does what the manager would: it starts all, restarts one after a crash, and stops and starts all.
async fn operate(lab: &Lab, subnet: &str, mut services: Vec<Command>) -> Result<(), Failure> {
    for host in 1..=3 {
        lab.ip(host, &format!("address add {} broadcast + dev eth0", subnet.replace(".0/", &format!(".{host}/"))))?;
    }
    for _ in 0..2 {
        let mut processes: Vec<_> = services.iter_mut().map(|service| service.spawn().unwrap()).collect();
        wait_for_output(lab, 1, "members --json", r#""in_view":true"#, 3).await;
        processes[1].kill().await.unwrap();
        processes[1] = services[1].spawn().unwrap();
        wait_for_output(lab, 2, "roles", "1/1", 4).await;
        wait_for_output(lab, 2, "doctor", "no problem was found", 1).await;
        output_of(&mut unisono(lab, 1, "drain"), 1).await;
        output_of(unisono(lab, 1, "drain").env("UNISONO_TOKEN", TOKEN), 0).await;
        assert_exits_in_order(&mut processes[0]).await;
        for process in &mut processes[1..] {
            stop(process, "-TERM").await;
        }
    }
    Ok(())
}

#[test]
fn the_unit_is_valid_and_runs_a_cluster() {
    let _alone = lock_lab();
    let Some(lab) = lab(3) else { return };
    let files = ScratchDir::new("unit");
    let program = "/usr/local/bin/parking_lot";
    fs::write(files.join("lot.service"), UNIT.replace(program, parking_lot().to_str().unwrap())).unwrap();
    fs::write(files.join("cluster.key"), Key::generate().unwrap().expose_base64() + "\n").unwrap();
    run_async_test(async {
        let remarks = output_of(Command::new("systemd-analyze").arg("verify").arg(files.join("lot.service")), 0).await;
        assert!(!remarks.contains("lot.service"), "{remarks}");
        let mut services = Vec::new();
        for (host, name) in (1..=3).zip(NODES) {
            let unit = UNIT.replace("%S", "/run/credentials/%n/%H").replace("%H", name);
            let unit = unit.replace("/run/credentials/%n", files.to_str().unwrap());
            assert!(!unit.contains('%'), "systemd 247 may not know a specifier of {unit}");
            let values = |key: &'static str| unit.lines().filter_map(move |line| line.strip_prefix(key));
            let arguments = values("ExecStart=").next().unwrap().strip_prefix(program).unwrap();
            let mut service = node(&lab, host, arguments.trim());
            service.envs(values("Environment=").filter_map(|it| it.split_once('='))).env("UNISONO_TOKEN", TOKEN);
            let mut keyless = node(&lab, host, arguments.trim());
            keyless.envs(values("Environment=").filter_map(|it| it.split_once('='))).env_remove("UNISONO_KEY_FILE");
            assert!(output_of(keyless.stderr(Stdio::piped()), 1).await.contains("the key list is empty"));
            // A dump of an earlier run lies in the data directory.
            fs::create_dir_all(files.join(name).join("parking-lot")).unwrap();
            fs::write(files.join(name).join("parking-lot/unisono-old-0.story"), "").unwrap();
            services.push(service);
        }
        operate(&lab, "10.20.0.0/24", services).await
    });
    assert!(fs::read_dir(files.join("anna/parking-lot")).unwrap().count() > 1);
}

#[test]
fn the_compose_file_is_valid_and_runs_a_cluster() {
    let _alone = lock_lab();
    let Some(lab) = lab(3) else { return };
    let volumes = ScratchDir::new("compose");
    run_async_test(async {
        let to_json = "import json, sys, yaml; print(json.dumps(yaml.safe_load(sys.stdin)))";
        let mut render = Command::new("sh");
        render.args(["-c", r#"docker-compose -f "$0" config | /usr/bin/python3 -c "$1""#, COMPOSE_FILE, to_json]);
        render.env("UNISONO_TOKEN", TOKEN).env("UNISONO_KEYS", Key::generate().unwrap().expose_base64());
        let rendered = output_of(&mut render, 0).await;
        let config: Value = serde_json::from_str(&rendered).expect(&rendered);
        let mut services = Vec::new();
        for (host, (name, settings)) in (1..).zip(config["services"].as_object().unwrap()) {
            // Later versions of Compose split the command into a list.
            let arguments = settings["command"].to_string().replace(['[', ']', '"'], "").replace(',', " ");
            let mut service = node(&lab, host, &arguments);
            for (variable, value) in settings["environment"].as_object().unwrap() {
                let value = value.as_str().unwrap();
                service.env(variable, if value == "/data" { volumes.join(name) } else { value.into() });
            }
            services.push(service);
        }
        operate(&lab, config["networks"]["default"]["ipam"]["config"][0]["subnet"].as_str().unwrap(), services).await
    });
    assert!(volumes.join("larry").is_dir());
}

#[test]
fn the_command_works_through_nginx_with_the_token_only() {
    let _alone = lock_lab();
    let Some(lab) = lab(2) else { return };
    let files = ScratchDir::new("nginx");
    let server = format!("http {{ access_log off; server {{ {} }} }}", recipe("proxy_pass"));
    fs::write(files.join("nginx.conf"), format!("daemon off; master_process off; pid pid; events {{}} {server}"))
        .unwrap();
    run_async_test(async {
        let mut nginx = Command::from(lab.command_on(1, "nginx"));
        let _nginx = nginx.args(["-c", "nginx.conf", "-p"]).arg(&*files).kill_on_drop(true).spawn().unwrap();
        let mut anna = node(&lab, 1, "node anna --no-stdin --traffic --inspector 127.0.0.1:4869");
        let _anna = anna.env("UNISONO_TOKEN", TOKEN).spawn().unwrap();
        let at = "--at http://10.77.0.1/unisono/";
        wait_for_output(&lab, 2, &format!("{at} tables"), "cars", 1).await;
        for words in ["events -f", "watch cars"] {
            let mut command = unisono(&lab, 2, &format!("{at} {words}"));
            let mut follower = command.env("UNISONO_TOKEN", TOKEN).stdout(Stdio::piped()).spawn().unwrap();
            let mut lines = BufReader::new(follower.stdout.take().unwrap()).lines();
            assert!(tokio::time::timeout(TIMEOUT, lines.next_line()).await.unwrap().unwrap().is_some(), "{words}");
        }
        let refusal = output_of(&mut unisono(&lab, 2, &format!("{at} remove cars ABC")), 1).await;
        assert!(refusal.contains("the token is missing"), "{refusal}");
        let doctor = output_of(unisono(&lab, 1, "--at localhost doctor").env("UNISONO_TOKEN", TOKEN), 0).await;
        assert!(doctor.contains("hint: this node is alone on loopback"), "{doctor}");
        Ok(())
    });
}

#[test]
fn a_node_leaves_in_order_while_the_disk_of_its_log_is_full() {
    let _alone = lock_lab();
    let Some(lab) = lab(2) else { return };
    run_async_test(async {
        let full = || fs::File::create("/dev/full").unwrap();
        let start = |host, arguments: &str| {
            let mut command = node(&lab, host, &format!("node {arguments} --no-stdin --net {NET}"));
            command.envs([TRUSTED_NETWORK, BOOTSTRAP_ALONE, ("UNISONO_TOKEN", TOKEN)]);
            command
        };
        let mut anna = start(1, "anna").env("RUST_LOG", "debug").stdout(full()).stderr(full()).spawn().unwrap();
        let _bela = start(2, "bela --inspector 127.0.0.1:4869").spawn().unwrap();
        wait_for_output(&lab, 2, "record", "anna joined", 1).await;
        stop(&mut anna, "-INT").await;
        wait_for_output(&lab, 2, "record", "anna left", 1).await;
        Ok(())
    });
}
