//! An application that blocks in a process of its own. That process is this test program, started again.

use unisono::config::TimingConfig;

use super::*;
use crate::harness::process::Process;
use crate::reports::{next_report, report};
use crate::support::child::{rerun, test_name};

/// Set in the environment of the child process.
const CHILD_ENV: &str = "UNISONO_STALLED_CHILD";

/// Timers that a host with many tests at once can keep. A node that is silent for 3 s is still suspected, after at most
/// two periods.
fn relaxed_timers(builder: unisono::Builder) -> unisono::Builder {
    builder.timing(TimingConfig {
        probe_period: Some(SECOND),
        probe_timeout: Some(SECOND / 2),
        suspicion: Some(3 * SECOND),
        ..TimingConfig::default()
    })
}

/// The child: runs the gate, and blocks its only worker for the seconds in each line. Ends with its input.
fn run_child() -> ! {
    let app = App::start_with("child", None, relaxed_timers);
    app.runtime.block_on(app.cluster.wait_converged(LONG)).unwrap();
    report(&app.cluster.address());
    for line in std::io::stdin().lines() {
        let span = Duration::from_secs(line.unwrap().parse().unwrap());
        app.runtime.spawn(async move {
            report(&"blocked");
            std::thread::sleep(span);
            report(&"resumed");
        });
    }
    std::process::exit(0)
}

/// Returns when the application of the child has begun to block.
fn block(child: &mut Process, span: Duration) {
    child.send_line(&span.as_secs().to_string()).unwrap();
    assert_eq!(next_report::<String>(child).as_deref(), Some("blocked"));
}

/// Sends three calls at once. Each must end with its own timeout, and not with an error of the connection.
fn assert_calls_time_out(app: &App) {
    let gate = app.cluster.role::<Gate>("gate");
    let timeouts = [200, 400, 600].map(Duration::from_millis);
    let [first, second, third] = timeouts.map(|timeout| gate.call_within((), timeout));
    let late = app.runtime.block_on(async { tokio::join!(first, second, third) });
    assert_eq!(<[_; 3]>::from(late), timeouts.map(|after| Err(MessageError::Timeout { after })));
}

#[test]
fn a_blocked_process_is_never_down_and_loses_its_role_only_if_it_hangs() {
    if std::env::var_os(CHILD_ENV).is_some() {
        run_child();
    }
    let mut host = Process::spawn_piped(rerun(&test_name()).env(CHILD_ENV, "1")).unwrap();
    let address: SocketAddr = next_report(&mut host).expect("the child starts");
    let app = App::start_with("parent", Some(address), relaxed_timers);
    app.wait_for_view(2);
    app.runtime.block_on(app.cluster.wait_converged(LONG)).unwrap();
    let mut events = app.cluster.events();
    let ask = || app.runtime.block_on(app.cluster.role::<Gate>("gate").call_within((), LONG)).unwrap();
    let (name, token) = ask();
    assert_eq!(name, "child");

    block(&mut host, 3 * SECOND);
    let cars: Table<u32, Lww<u32>> = app.cluster.table("cars").unwrap();
    // On a thread of its own, so that the load does not block the application of this process.
    let writing = std::thread::spawn(move || (0..50_000).try_for_each(|car| cars.insert(&car, &car)));
    assert_calls_time_out(&app);
    assert_eq!(next_report::<String>(&mut host).as_deref(), Some("resumed"));
    writing.join().unwrap().unwrap();
    app.runtime.block_on(app.cluster.wait_converged(4 * LONG)).unwrap();
    let accused = |event: &Event| matches!(event, Event::Suspected { .. } | Event::Down { .. } | Event::Stalled { .. });
    assert_eq!(drain_events(&app, &mut events, accused), []);
    assert_eq!(ask(), (name, token), "the same instance answers");

    block(&mut host, Duration::MAX);
    let moved = |status: &unisono::Status| status.roles[0].running().any(|one| one.replica == app.cluster.replica());
    app.runtime.block_on(app.cluster.wait_until(moved, LONG)).unwrap();
    let (successor, next) = ask();
    assert_eq!(successor, "parent");
    assert!(next > token, "{next} after {token}");
    let told = drain_events(&app, &mut events, |event| matches!(event, Event::Down { .. } | Event::Stalled { .. }));
    assert!(matches!(told[..], [Event::Stalled { .. }]), "{told:?}");
}
