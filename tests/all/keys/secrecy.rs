//! No key is in a log, an error, a snapshot, debug output or a trace.

use std::fmt::Write as _;
use std::sync::Arc;

use tracing::subscriber::NoSubscriber;
use tracing::{Dispatch, Level};
use unisono::Cluster;
use unisono::config::Settings;

use super::operator::KeyFile;
use super::*;

/// Whether a part of key 0 or 1 is there, in any usual form.
fn has_key(haystack: &[u8]) -> bool {
    let squeezed: Vec<u8> = haystack.iter().copied().filter(|byte| !byte.is_ascii_whitespace()).collect();
    let has = |haystack: &[u8], needle: &[u8]| haystack.windows(needle.len()).any(|window| window == needle);
    [0, 1].into_iter().any(|number| {
        let part = &bytes_of(number)[8..16];
        let join = |form: fn(&u8) -> String, between| part.iter().map(form).collect::<Vec<_>>().join(between);
        let hex = join(|byte| format!("{byte:02x}"), "");
        let forms = [key(number).expose_base64()[8..20].to_owned(), hex.to_uppercase(), hex, join(u8::to_string, ",")];
        has(haystack, part) || forms.iter().any(|form| has(&squeezed, form.as_bytes()))
    })
}

#[test]
fn the_search_finds_a_key() {
    assert!(has_key(&bytes_of(0)) && has_key(key(1).expose_base64().as_bytes()));
    assert!(has_key(format!("{:#?}", bytes_of(1)).as_bytes()));
}

#[test]
fn errors_about_settings_quote_no_key() {
    let text = key(0).expose_base64();
    let file = KeyFile::new("errors", &format!("{text} oops"));
    let lines = ["keys = 'K'", "key = ['K']", "keys = [K]", "keys = [\n'K' 1]", "keys = ['K', 'x']", "mode = 'K'", "K"];
    let in_files = lines.map(|line| Settings::from_toml_str(&format!("[security]\n{}", line.replace('K', &text))));
    let variables =
        [("KEYS", &text[1..]), ("KEY_FILE", &text), ("KEY_MODE", &text), ("KEY_FILE", file.0.to_str().unwrap())];
    let in_variables =
        variables.map(|(name, value)| Settings::default().with_env([(format!("UNISONO_{name}"), value)]));
    for config in in_files.into_iter().chain(in_variables) {
        let error = config.and_then(|config| config.check()).unwrap_err();
        assert!(!has_key(format!("{error} {error:?}").as_bytes()), "{error:?}");
    }
}

#[tokio::test]
async fn logs_snapshots_and_debug_output_hold_no_key() {
    let log = KeyFile::new("log", "");
    let writer = Arc::new(std::fs::File::create(&log.0).unwrap());
    // With a single subscriber, `tracing` caches the interest of whichever thread reaches a line first.
    let _second = Dispatch::new(NoSubscriber::new());
    let subscriber = tracing_subscriber::fmt().with_max_level(Level::TRACE).with_writer(writer).finish();
    let _default = tracing::subscriber::set_default(subscriber);
    let config = Settings::default().with_env([("UNISONO_KEYS", key(0).expose_base64())]).unwrap().config;
    let builder = || Cluster::builder().config(config.clone()).name("test").port(0).own_thread(false);
    let mut all = format!("{:#?} {}", builder(), serde_json::to_string(&config).unwrap());
    let larry = builder().start().await.unwrap();
    let gary = builder().peer(larry.address()).start().await.unwrap();
    gary.wait_until(|status| status.members.len() == 2, 20 * SECOND).await.unwrap();
    let ring = gary.keyring();
    ring.add(key(1)).await.unwrap();
    gary.converged().await.unwrap();
    let (refused, snapshot) = (ring.remove(key(0).id()).await.unwrap_err(), gary.snapshot());
    write!(all, "{gary:#?} {ring:?} {refused} {snapshot} {:?}", ring.members().await).unwrap();
    all += &serde_json::to_string(&snapshot).unwrap();
    let logged = std::fs::read_to_string(&log.0).unwrap();
    assert!(logged.contains(&key(1).id().to_string()), "{logged}");
    assert!(!has_key((all + &logged).as_bytes()));
}

#[test]
fn a_trace_holds_no_key_and_replays_without_one() {
    let mut simulation = Simulation::new(1);
    simulation.record();
    let nodes = NAMES.map(|name| simulation.add(NodeOptions::named(name).keys(&[key(0)], Mode::Require)));
    simulation.run_until(10 * SECOND, Simulation::all_converged).unwrap();
    set_keys(&mut simulation, nodes[0], &[1, 0]);
    simulation.run_for(SECOND);
    let trace = simulation.take_trace().unwrap();
    assert!(!has_key(&wire::encode(&trace.records)) && !has_key(format!("{simulation:?}").as_bytes()));
    trace.replay(|_, _| {}).unwrap();
}
