//! Names and error texts cannot forge lines, control a terminal or reverse a sentence. Links run no script.

use std::sync::{Arc, Mutex};

use tokio::io::{AsyncBufReadExt, BufReader};
use tracing::subscriber::NoSubscriber;
use unisono::entity::{EntityContext, EntitySpec};
use unisono::internal::text::Escaped;
use unisono::role::{Message, Restarts, RoleProtocol};
use unisono::timer::Every;

use super::command::{command, json, scratch};
use super::routes::{LOCAL_HOST_HEADER, http_request};
use super::*;

const HOSTILE: &str = "\nFORGED\r\x1b[2J\x07\u{9b}\u{202e}\u{2028}";
const SHOWN: &str = r"\nFORGED\r\u{1b}[2J\u{7}\u{9b}\u{202e}\u{2028}";
/// Hebrew, Arabic with a non-joiner, a combining mark, and emoji with a joiner and a selector.
const ORDINARY: &str = "שער م\u{200c}ی e\u{301} 👩\u{200d}💻❤\u{fe0f} C:\\new";

/// A node's name has no control character, but may have one of direction.
const GARY: &str = "gary\u{202e}";

fn named(what: &str) -> String {
    [what, HOSTILE].concat()
}

#[track_caller]
fn assert_harmless(source: &str, text: &str) {
    let is_harmful = |letter: char| letter != '\n' && (letter.is_control() || "\u{202e}\u{2028}".contains(letter));
    assert!(!text.contains(is_harmful) && !text.contains("\nFORGED"), "{source}: {text:?}");
    assert!(!text.contains(r"\\nFORGED"), "{source} escapes twice: {text}");
}

#[derive(Clone, Default)]
struct Log(Arc<Mutex<Vec<u8>>>);

impl std::io::Write for Log {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.lock().unwrap().write(bytes)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

struct Cart;

impl RoleProtocol for Cart {
    type Call = ();
    type Reply = ();
    type Cast = ();
}

/// One role runs with a timer, one fails, one panics, and one has no place. Entities refuse a call and fail.
fn hostile_node(node: &str) -> Builder {
    let role = |name| {
        let restarts = Restarts { max_failures: 0, ..Restarts::default() };
        RoleSpec::new(named(name)).kind(named("kind")).arguments(name).restarts(restarts)
    };
    let task = |context: RoleContext| async move {
        assert!(context.spec().arguments != "panics", "{}", named("panic"));
        if context.spec().arguments == "fails" {
            return Err(named("error").into());
        }
        let _ticks = context.ticks(&named("timer"), Every::new(TIMEOUT))?;
        context.stopped().await;
        Ok(())
    };
    let cart = |context: EntityContext<u8>| async move {
        if let Some(Message::Call((), responder)) = context.mailbox::<Cart>().next().await {
            responder.refuse(named("refusal"));
        }
        Err(named("error").into())
    };
    // On the thread of the test, whose subscriber collects the log.
    let builder = Cluster::builder().name("test").own_thread(false);
    let builder = builder.name(named("cluster")).node(node).port(0).preset(Preset::Lan);
    let roles = [role("runs"), role("fails"), role("panics"), role("nowhere").only_on(named("label"), named("other"))];
    roles
        .into_iter()
        .fold(builder, Builder::role)
        .role(RoleSpec::new(ORDINARY).kind(named("kind")))
        .label(named("label"), named("value"))
        .role_kind(named("kind"), task)
        .handler(named("handler"), |(): (), _| async {})
        .entity_kind(EntitySpec::new(named("entity")).shards(2), cart)
}

/// The exit of the command is not awaited if it `follows`: its first line is returned.
async fn output(at: &str, verb: &str, argument: Option<&str>, follows: bool) -> String {
    let mut command = command(at, verb);
    command.args(argument);
    if follows {
        let mut process = command.stdout(std::process::Stdio::piped()).spawn().unwrap();
        return BufReader::new(process.stdout.take().unwrap()).lines().next_line().await.unwrap().expect(verb);
    }
    let output = command.output().await.unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

async fn check_each_verb(at: &str, backup: &str) {
    let (table, fails, nowhere, unknown) = (named("table"), named("fails"), named("nowhere"), named("unknown"));
    let (ordinary, gary) = (Escaped(ORDINARY).to_string(), r"gary\u{202e}");
    assert_eq!(ordinary, ORDINARY);
    for (verb, argument, part) in [
        ("members", None, &*format!("label{SHOWN}=value{SHOWN}")),
        ("roles", None, SHOWN),
        ("roles", None, ORDINARY),
        ("explain", Some(&*fails), &format!("failed here (error{SHOWN})")),
        ("explain", Some(&nowhere), &format!("but the role requires other{SHOWN}")),
        ("explain", Some(&unknown), "no role"),
        ("what-if --count", Some(&format!("{}=2", named("runs"))), SHOWN),
        ("what-if --count", Some(&unknown), SHOWN),
        ("moves", None, ""),
        ("load", None, gary),
        ("tables", None, SHOWN),
        ("tables", Some(&table), "1 of 1"),
        ("tables", Some(&unknown), "unknown"),
        ("events", None, SHOWN),
        ("doctor", None, &format!("panicked: panic{SHOWN}")),
        ("doctor", None, &format!("for table table{SHOWN}")),
        ("record", None, SHOWN),
        ("rtt larry", Some(GARY), " ms"),
        ("forget", Some(GARY), gary),
        ("export", Some(backup), "holds"),
        ("import", Some(backup), "row"),
        ("restore", Some(backup), SHOWN),
    ] {
        let text = output(at, verb, argument, false).await;
        assert!(text.contains(part), "{verb}: {part} is missing in {text}");
        assert_harmless(verb, &text);
    }
    for verb in ["events --follow", "top --json", "roles --json"] {
        let line = output(at, verb, None, true).await;
        assert!(!line.contains(|it: char| it.is_control() || it == '\u{202e}'), "{verb}: {line:?}");
    }
    assert!(json(at, "roles").await.as_array().unwrap().iter().any(|role| role["name"] == fails));
    assert_eq!(json(at, "members").await[0]["node"], GARY);
}

#[tokio::test]
async fn hostile_names_and_errors_stay_text_in_the_log_and_in_each_verb() {
    let log = Log::default();
    let writer = log.clone();
    let _second = tracing::Dispatch::new(NoSubscriber::new());
    let subscriber = tracing_subscriber::fmt().with_max_level(tracing::Level::DEBUG).with_ansi(false);
    let _default = tracing::subscriber::set_default(subscriber.with_writer(move || writer.clone()).finish());
    let [recording, backup] = ["hostile-run", "hostile-backup"].map(scratch);
    let gary = hostile_node(GARY).start().await.unwrap();
    let larry = hostile_node("larry").peer(gary.address()).record(&recording).start().await.unwrap();
    let server = serve(Inspector::new(&larry).token(TOKEN).show_rows().allow_changes());
    larry.wait_ready(TIMEOUT).await.unwrap();
    let rows = larry.table::<String, Lww<String>>(&*named("table")).unwrap();
    rows.insert(&named("key"), &named("value")).unwrap();
    let _other_types = gary.table::<u8, Lww<u8>>(&*named("table")).unwrap();
    let _entry = larry.presence::<String, u8>(&*named("presence")).unwrap().track(&named("group"), &1).unwrap();
    let topic = larry.topic::<u8>(&named("topic")).unwrap();
    let _subscription = topic.subscribe().unwrap();
    topic.publish(&1).unwrap();
    let mut events = larry.events();
    let differs = async { while !matches!(events.next().await, Some(Ok(unisono::Event::SchemaDiffers { .. }))) {} };
    tokio::time::timeout(TIMEOUT, differs).await.unwrap();
    let has_failed = |status: &unisono::Status, role| status.role(&named(role)).is_some_and(|it| it.unplaced.is_some());
    larry.wait_until(|status| has_failed(status, "fails") && has_failed(status, "panics"), TIMEOUT).await.unwrap();

    let refused = larry.entity::<Cart>(&named("entity"), &1_u8).unwrap().call(()).await.unwrap_err().to_string();
    assert_eq!(refused, format!("refused: refusal{SHOWN}"));
    let invalid = RoleSpec::new(named("role")).count(0).validate().unwrap_err();
    assert_harmless("an error", &invalid.to_string());
    check_each_verb(server.at(), &backup).await;
    let writes = async {
        for count in 0_u64.. {
            rows.insert(&named("key"), &format!("{count}{HOSTILE}")).unwrap();
            larry.wait_replicated(unisono::member::ReplicateTo::All, TIMEOUT).await.unwrap();
        }
    };
    let table = named("table");
    tokio::select! {
        line = output(server.at(), "watch", Some(&table), true) => assert_harmless("watch", &line),
        () = writes => {}
    }
    assert_harmless("drain", &output(server.at(), "drain", None, false).await);
    let replayed = output("", "replay --steps", Some(&recording), false).await;
    assert_harmless("replay", &replayed.replace(r"\\n", ""));

    let log = String::from_utf8(log.0.lock().unwrap().clone()).unwrap();
    assert_harmless("the log", &log);
    for part in [format!("cluster=cluster{SHOWN}"), format!("type entity{SHOWN} failed"), format!("role {ORDINARY}")] {
        assert!(log.contains(&part), "{part} is missing in {log}");
    }
    [recording, backup].iter().for_each(|path| std::fs::remove_file(path).unwrap());
}

#[tokio::test]
async fn a_link_is_http_https_or_relative() {
    let node = Cluster::builder().name("test").port(0).start().await.unwrap();
    let is_shown = |url: &str| {
        let server = serve(Inspector::new(&node).link("shop", url));
        let (_, answer) = http_request(&server, "GET /api/state", &[LOCAL_HOST_HEADER, "Connection: close"]);
        !std::io::read_to_string(answer).unwrap().contains(r#""links":[]"#)
    };
    for good in ["http://shop", "HTTPS://shop:8/a?b=c:d", "/shop", "../my shop", "shop/a:b", "?at=1:2", "#top", ""] {
        assert!(is_shown(good), "{good:?}");
    }
    let scripts = ["javascript:f()", "JaVaScRiPt://%0af()", " javascript:f()", "java\tscript:f()", "\0javascript:f()"];
    let others = ["data:text/html,a", "file:///a", "http:shop", "//shop", " //shop", "/\t/shop", r"/\shop", r"\\shop"];
    for bad in scripts.into_iter().chain(others) {
        assert!(!is_shown(bad), "{bad:?}");
    }
}
