//! Code that blocks in a job or at its stop, and programs that end without a leave.

use std::sync::mpsc;

use unisono::error::LeaveError;
use unisono::job::{JobContext, QueueSpec};

use super::*;

fn cars(app: &App) -> Table<u32, Lww<u32>> {
    app.cluster.table("cars").unwrap()
}

#[test]
fn a_job_handler_runs_on_the_runtime_of_the_application() {
    let (began, threads) = mpsc::channel();
    let (finish, may_finish) = mpsc::channel::<()>();
    let may_finish = std::sync::Arc::new(std::sync::Mutex::new(may_finish));
    let work = move |(): (), _: JobContext| {
        let (began, may_finish) = (began.clone(), may_finish.clone());
        async move {
            began.send(std::thread::current().name().map(str::to_owned))?;
            let _ = tokio::task::block_in_place(|| may_finish.lock().unwrap().recv());
            Ok(())
        }
    };
    let app = App::start_with("larry", None, |builder| builder.job_queue(QueueSpec::new("jobs").shards(1), work));
    app.wait_for_view(1);
    app.runtime.block_on(app.cluster.jobs("jobs").unwrap().enqueue(&())).unwrap();
    assert_ne!(threads.recv_timeout(LONG).unwrap().as_deref(), Some("unisono"));
    // The node admits a member while the handler blocks.
    App::start("gary", Some(app.cluster.address())).wait_for_view(2);
    finish.send(()).unwrap();
    app.runtime.block_on(app.cluster.leave()).unwrap();
    assert!(threads.try_recv().is_err(), "the job ran again");
}

#[test]
fn a_role_that_blocks_at_its_stop_is_aborted_and_the_rows_are_safe() {
    let (began, has_begun) = mpsc::channel();
    let blocker = move |context: RoleContext| {
        let began = began.clone();
        async move {
            let (finish, may_finish) = mpsc::channel::<()>();
            began.send(finish)?;
            context.stopped().await;
            let _ = may_finish.recv();
            Ok(())
        }
    };
    let larry =
        App::start_with("larry", None, |builder| builder.role_kind("blocker", blocker).role(RoleSpec::new("blocker")));
    let gary = App::start("gary", Some(larry.cluster.address()));
    larry.wait_for_view(2);
    let _finish = has_begun.recv_timeout(LONG).unwrap();
    cars(&larry).insert(&1, &1).unwrap();
    let left = gary.runtime.block_on(larry.cluster.leave_within(2 * SECOND));
    assert!(matches!(&left, Err(LeaveError::Aborted { rows, .. }) if rows.is_empty()), "{left:?}");
    assert_eq!(cars(&gary).get(&1), Some(1));
}

#[test]
fn a_program_that_ends_without_a_leave_sends_its_last_rows() {
    let server = App::start("server", None);
    server.wait_for_view(1);
    for run in 0..10 {
        let batch = App::start(&format!("batch-{run}"), Some(server.cluster.address()));
        batch.runtime.block_on(batch.cluster.wait_ready(LONG)).unwrap();
        cars(&batch).insert(&run, &run).unwrap();
        drop(batch.cluster);
        assert_eq!(cars(&server).get(&run), Some(run));
    }
}

#[test]
fn a_drop_warns_only_of_writes_that_no_member_has_confirmed() {
    for is_confirmed in [true, false] {
        let server = App::start("server", None);
        server.wait_for_view(1);
        let (sender, lines) = mpsc::channel();
        let subscriber = tracing_subscriber::fmt().with_writer(move || LineSender(sender.clone())).finish();
        let _logging = tracing::subscriber::set_default(subscriber);
        let runtime = Builder::new_current_thread().enable_all().build().unwrap();
        let builder = Cluster::builder().name("test-stalled").node("batch").port(0).peer(server.cluster.address());
        let batch = runtime.block_on(async {
            let batch = builder.own_thread(false).start().await.unwrap();
            batch.wait_ready(LONG).await.unwrap();
            batch.table::<u32, Lww<u32>>("cars").unwrap().insert(&1, &1).unwrap();
            if is_confirmed {
                batch.wait_replicated(unisono::member::ReplicateTo::Count(1), LONG).await.unwrap();
            }
            batch
        });
        drop(batch);
        assert_eq!(lines.try_iter().any(|line| line.contains("no member has confirmed")), !is_confirmed);
    }
}

struct LineSender(mpsc::Sender<String>);

impl std::io::Write for LineSender {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        let _ = self.0.send(String::from_utf8_lossy(bytes).into_owned());
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

#[test]
fn a_program_that_ends_without_a_leave_commits_its_last_rows() {
    let scratch = crate::support::scratch::ScratchDir::new("dropped");
    let (sender, contexts) = mpsc::channel();
    let observer = move |context: RoleContext| {
        sender.send(context).unwrap();
        std::future::pending()
    };
    let app = App::start_with("larry", None, |builder| {
        builder.data_dir(scratch.join("data")).role_kind("observer", observer).role(RoleSpec::new("observer"))
    });
    let context = contexts.recv_timeout(LONG).unwrap();
    let cars: Table<u32, Lww<u32>> = app.cluster.table(unisono::TableConfig::new("cars").durable()).unwrap();
    cars.insert_many((0..500).map(|car| (car, car))).unwrap();
    drop(app.cluster);
    let disk = context.cluster().storage().unwrap();
    assert_eq!((disk.backlog, disk.error), (0, None));
}
