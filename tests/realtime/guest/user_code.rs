//! Indexes and destructors of the application that wait for its locks, or call the library.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, RwLock};

use serde::{Deserialize, Serialize};

use super::*;

#[test]
#[expect(clippy::await_holding_lock, reason = "this is the program under test")]
fn an_index_waits_for_a_lock_that_the_runtime_holds_across_an_await() {
    in_own_process(|| {
        single_threaded().block_on(async {
            let writer = start(with_echo(node("writer"))).await;
            let reader = join_echo("reader", writer.address()).await;
            let divisor = Arc::new(RwLock::new(1));
            let read_divisor = Arc::clone(&divisor);
            let index = cars(&reader).index(move |car, _| car / *read_divisor.read().unwrap());
            // Its interest ends within the test, by a write of the library's own.
            drop(reader.topic::<u32>("brief").unwrap().subscribe().unwrap());
            let is_done = Arc::new(AtomicBool::new(false));
            let must_end = Arc::clone(&is_done);
            let written = cars(&writer);
            let writing = std::thread::spawn(move || {
                let mut car = 0;
                while !must_end.load(Ordering::Relaxed) {
                    written.insert(&car, &car).unwrap();
                    car += 1;
                    std::thread::sleep(Duration::from_millis(1));
                }
                car as usize
            });
            let mut changes = cars(&reader).watch();
            let reading = tokio::spawn(async move { while changes.next().await.is_some() {} });
            let began = Instant::now();
            while began.elapsed() < 6 * SECOND {
                let before = index.len();
                while index.len() < before + 20 {
                    tokio::time::sleep(Duration::from_millis(1)).await;
                }
                let _held = divisor.write().unwrap();
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
            is_done.store(true, Ordering::Relaxed);
            let count = writing.join().unwrap();
            cars(&reader).wait_until(|rows| rows.len() == count, LONG).await.unwrap();
            assert_eq!(index.len(), count);
            assert_eq!(writer.active_nodes().len(), 2);
            reading.abort();
        });
    });
}

/// What the destructor of a [`Ticket`] does.
static ON_DROP: OnceLock<Box<dyn Fn() + Send + Sync>> = OnceLock::new();

#[derive(Serialize, Deserialize)]
struct Ticket;

impl Drop for Ticket {
    fn drop(&mut self) {
        if let Some(on_drop) = ON_DROP.get() {
            on_drop();
        }
    }
}

struct Desk;

impl RoleProtocol for Desk {
    type Call = Ticket;
    type Reply = ();
    type Cast = u32;
}

#[test]
fn the_destructor_of_an_abandoned_call_casts_to_the_same_role() {
    in_own_process(|| {
        single_threaded().block_on(async {
            let open = Arc::new(tokio::sync::Notify::new());
            let opened = Arc::clone(&open);
            let desk = move |context: RoleContext| {
                let opened = Arc::clone(&opened);
                async move {
                    let mut mailbox = context.mailbox::<Desk>();
                    opened.notified().await;
                    while let Some(message) = mailbox.next().await {
                        if let Message::Cast(car) = message {
                            cars(context.cluster()).insert(&car, &car)?;
                        }
                    }
                    Ok(())
                }
            };
            let cluster = start(node("larry").role_kind("desk", desk).role(RoleSpec::new("desk"))).await;
            cluster.wait_converged(LONG).await.unwrap();
            let desk = cluster.role::<Desk>("desk");
            assert!(desk.call_within(Ticket, Duration::from_millis(1)).await.is_err());
            ON_DROP.get_or_init(|| Box::new(move || desk.cast(7).unwrap()));
            open.notify_one();
            cars(&cluster).wait_until(|rows| rows.get(&7).is_some(), LONG).await.unwrap();
        });
    });
}
