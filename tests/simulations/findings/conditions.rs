//! Brings about each condition that needs a person, and ends it.

use unisono::config::{FoundingConfig, Preset};
use unisono::discovery::ask;
use unisono::entity::{EntityContext, EntitySpec};
use unisono::internal::engine::Features;
use unisono::role::{Balance, Message, PartitionPolicy, RoleProtocol};
use unisono::security::Key;
use unisono::server::{ServerConfig, ServerContext, ServerResult};
use unisono::testkit::{Delay, DiskFault, NetworkRule, NodeOptions, Skew};
use unisono::timer::Every;
use unisono::{Event, Lww, Status};

use super::*;
use crate::workloads::durable::store_of;
use crate::workloads::saved::{Ledger, Order, ledger, spec};

/// The findings while the condition lasts, and after it.
type DuringAndAfter = [Vec<Finding>; 2];

/// `None` for a condition that is not simulated here.
pub(super) fn try_provoke(condition: &str) -> Option<DuringAndAfter> {
    match condition {
        "Unconfirmed" => Some(lookup(Err("no route"))),
        "FoundedAfterEmptyLookup" => Some(lookup(Ok(()))),
        _ => TestCluster::run(1, |cluster| async move { simulate(condition, &cluster).await }),
    }
}

async fn simulate(condition: &str, cluster: &TestCluster) -> Option<DuringAndAfter> {
    let gate = |spec: RoleSpec| move |builder| with_gate_kind(builder).role(spec.clone());
    let carts = |shards| with_entities(EntitySpec::new("cart").shards(shards));
    Some(match condition {
        "Down" | "EvictedStillCount" => lost_members(cluster, if condition == "Down" { 10 } else { 3_700 }).await,
        "Unready" => unready(cluster).await,
        "RoleUnplaced" => {
            let mended = |it| with_gate_kind(it).role(RoleSpec::new("gate"));
            reconfigured(cluster, plain, |it| it.role(RoleSpec::new("gate")), mended).await
        }
        "RoleGaveUp" | "timer_overdue_seconds" => faulty_role(cluster, condition == "RoleGaveUp").await,
        "RoleStartSlow" | "RoleGap" => hanging_start(cluster, condition == "RoleGap").await,
        "RoleOverlap" => overlap(cluster).await,
        "RoleSpecDiffers" => {
            let new = || gate(RoleSpec::new("gate").revision(1));
            reconfigured(cluster, new(), gate(RoleSpec::new("gate")), new()).await
        }
        "RoleRemoved" => removed_role(cluster).await,
        "BalanceDiffers" => {
            let off = |builder: Builder| builder.balance(Balance::Off);
            reconfigured(cluster, off, plain, off).await
        }
        "EntityShardsDiffer" => reconfigured(cluster, carts(4), carts(8), carts(4)).await,
        "SchemaDiffers" => other_schema(cluster).await,
        "NoCommonProtocol" => other_protocol(cluster).await,
        "MemberTooOld" => too_old_member(cluster).await,
        "NameTaken" => taken_name(cluster).await,
        "LinkBroken" => faulty_path(cluster, NetworkRule::no_streams(), true).await,
        "Unanswered" => faulty_path(cluster, NetworkRule::largest_datagram(1_000), false).await,
        "CannotJoin" => faulty_path(cluster, NetworkRule::streams_refused(), false).await,
        "ClockAhead" => wrong_clock(cluster).await,
        "NotAuthentic" | "KeyRefused" => {
            let [ours, other] = [(); 2].map(|()| Key::generate().unwrap());
            let with = |key: &Key| {
                let key = key.clone();
                move |builder: Builder| builder.key(key.clone())
            };
            reconfigured(cluster, with(&ours), with(&other), with(&ours)).await
        }
        "HostDiskFails" => full_disk(cluster).await,
        "table_difference_seconds" => row_that_cannot_be_fetched(cluster).await,
        "round_trip" => distant_regions(cluster).await,
        "KeyFileIgnored" => bad_key_file(cluster).await,
        "entities_active" => full_entity_type(cluster).await,
        "ServerDown" => failing_server(cluster).await,
        "presence_bytes" => full_presence(cluster).await,
        _ => return None,
    })
}

pub(super) struct Cart;

impl RoleProtocol for Cart {
    type Call = ();
    type Reply = ();
    type Cast = ();
}

pub(super) fn with_entities(spec: EntitySpec) -> impl Fn(Builder) -> Builder {
    move |builder| {
        builder.entity_kind(spec.clone(), |context: EntityContext<u8>| async move {
            let mut mailbox = context.mailbox::<Cart>();
            while let Some(Message::Call((), responder)) = mailbox.next().await {
                responder.reply(());
            }
            Ok(())
        })
    }
}

/// gary joins larry with wrong settings, and is started again with the right ones.
async fn reconfigured(
    cluster: &TestCluster,
    larrys: impl Fn(Builder) -> Builder + 'static,
    wrong: impl Fn(Builder) -> Builder + 'static,
    right: impl Fn(Builder) -> Builder + 'static,
) -> DuringAndAfter {
    cluster.start("larry", larrys).await.unwrap();
    cluster.settle().await.unwrap();
    let gary = wrong(cluster.builder("gary")).start().await.unwrap();
    let during = findings_after(5, &gary).await;
    cluster.crash("gary");
    [during, findings_after(30, &cluster.start("gary", right).await.unwrap()).await]
}

async fn lost_members(cluster: &TestCluster, seconds: u32) -> DuringAndAfter {
    let setup = |builder| with_gate_kind(builder).role(RoleSpec::new("gate").partition(PartitionPolicy::Majority));
    let [larry, gary] = cluster.start_all(["larry", "gary"], setup).await.unwrap();
    cluster.settle().await.unwrap();
    cluster.unplug("gary");
    let during = findings_after(seconds, &larry).await;
    larry.forget(gary.node()).await.unwrap();
    [during, findings_after(30, &larry).await]
}

/// The findings are those of a member whose own disk works.
async fn full_disk(cluster: &TestCluster) -> DuringAndAfter {
    let setup = |builder: Builder| builder.data_dir("/data").saved_entity::<Ledger>(spec().wait_for_disk());
    let [larry, _] = cluster.start_all(["larry", "gary"], setup).await.unwrap();
    cluster.settle().await.unwrap();
    cluster.disk("gary").set_fault(DiskFault::Full);
    ledger(&larry, 7).call(Order::Deposit(1)).await.unwrap();
    let during = findings_after(5, &larry).await;
    cluster.disk("gary").repair();
    [during, findings_after(20, &larry).await]
}

async fn distant_regions(cluster: &TestCluster) -> DuringAndAfter {
    let names = ["larry", "gary", "harry"];
    let _far = cluster.network().add(NetworkRule::delay(Delay::Fixed(SECOND * 3 / 40)));
    let [larry, ..] = cluster.start_all(names, plain).await.unwrap();
    let during = findings_after(10, &larry).await;
    let is_clear = |it: &Finding| it.problem.contains(" ms to gary") && it.problem.contains("the preset `lan`");
    assert!(during.iter().any(|it| is_clear(it) && it.remedy.contains("`wan`")), "{during:#?}");
    for name in names {
        cluster.crash(name);
    }
    let [larry, ..] = cluster.start_all(names, |builder| builder.preset(Preset::Wan)).await.unwrap();
    [during, findings_after(30, &larry).await]
}

/// Gary's audits reach larry, but larry cannot open a stream.
async fn row_that_cannot_be_fetched(cluster: &TestCluster) -> DuringAndAfter {
    let [larry, gary] = cluster.start_all(["larry", "gary"], plain).await.unwrap();
    cluster.settle().await.unwrap();
    let firewall = cluster.network().add(NetworkRule::streams_unanswered().to(&[cluster.index("gary")]));
    let cut = cluster.partition(&[&["gary"]]);
    gary.table::<u32, Lww<u32>>("cars").unwrap().insert(&0, &0).unwrap();
    cluster.advance(SECOND / 100).await;
    store_of(cluster, "larry").join_context(&store_of(cluster, "gary").context());
    cut.heal();
    let during = findings_after(50, &larry).await;
    assert!(larry.metrics().await.unwrap().get("unisono_table_difference_seconds", &[]) >= Some(30.0));
    firewall.heal();
    [during, findings_after(60, &larry).await]
}

async fn unready(cluster: &TestCluster) -> DuringAndAfter {
    let [larry, ..] = cluster.start_all(["larry", "gary", "harry"], plain).await.unwrap();
    cluster.settle().await.unwrap();
    let (others, mut events) = (["gary", "harry"].map(|name| cluster.index(name)), larry.events());
    let late = NetworkRule::delay(Delay::Fixed(2 * SECOND)).between(&[cluster.index("larry")], &others);
    let fault = cluster.network().add(late);
    let flaps =
        async { while !matches!(events.next().await, Some(Ok(Event::Unready { wait })) if wait > 5 * SECOND) {} };
    tokio::time::timeout(300 * SECOND, flaps).await.unwrap();
    drop(fault);
    [findings_after(0, &larry).await, findings_after(90, &larry).await]
}

/// A node on loopback whose lookup fails or is empty, until it names another node.
#[tokio::main(flavor = "current_thread")]
async fn lookup(first: Result<(), &'static str>) -> DuringAndAfter {
    let mut founding = FoundingConfig::default();
    founding.wait = SECOND / 10;
    let gary = Cluster::builder().name("test").node("gary").port(0).start().await.unwrap();
    let (fault, address) = (Fault::default(), gary.address());
    let seen = fault.clone();
    let inventory = ask("inventory", move || {
        std::future::ready(if seen.is_repaired() { Ok(vec![address]) } else { first.map(|()| Vec::new()) })
    });
    let larry = Cluster::builder()
        .name("test")
        .node("larry")
        .port(0)
        .founding(founding)
        .discovery(inventory)
        .start()
        .await
        .unwrap();
    larry.wait_ready(30 * SECOND).await.unwrap();
    let during = larry.doctor().await.unwrap();
    fault.set_repaired(true);
    let has_met = |status: &Status| !status.unconfirmed && status.members.iter().filter(|it| it.in_view).count() == 2;
    larry.wait_until(has_met, 30 * SECOND).await.unwrap();
    let mut after = larry.doctor().await.unwrap();
    // A loaded machine answers too few probes.
    after.retain(|it| it.check != Check::Incomplete);
    [during, after]
}

/// Until the repair, the role fails, or the work of its timer hangs.
async fn faulty_role(cluster: &TestCluster, fails: bool) -> DuringAndAfter {
    let fault = Fault::default();
    let seen = fault.clone();
    let report = move |context: RoleContext| {
        let fault = seen.clone();
        async move {
            if fails && !fault.is_repaired() {
                return Err("no paper".into());
            }
            let mut ticks = context.ticks("daily", Every::new(5 * SECOND))?;
            while let Some(tick) = ticks.next().await {
                fault.repaired().await;
                tick.done()?;
            }
            Ok(())
        }
    };
    let setup = move |builder: Builder| builder.role_kind("report", report.clone()).role(RoleSpec::new("report"));
    let larry = cluster.start("larry", setup).await.unwrap();
    let during = findings_after(30, &larry).await;
    fault.set_repaired(true);
    [during, findings_after(90, &larry).await]
}

/// Asks another node than the host. With `ran_before`, the start that hangs is that of a successor.
async fn hanging_start(cluster: &TestCluster, ran_before: bool) -> DuringAndAfter {
    let (fault, harry) = (Fault::default(), cluster.start("harry", plain).await.unwrap());
    fault.set_repaired(ran_before);
    let nodes = cluster.start_all(["larry", "gary"], fault.hanging_gate()).await.unwrap();
    if ran_before {
        cluster.settle().await.unwrap();
        fault.set_repaired(false);
        let host = nodes.iter().find(|node| cluster.running("gate").contains(node.node())).unwrap();
        host.leave().await.unwrap();
    }
    let during = findings_after(35, &harry).await;
    fault.set_repaired(true);
    [during, findings_after(5, &harry).await]
}

/// After a split, the surplus instance takes long to end.
async fn overlap(cluster: &TestCluster) -> DuringAndAfter {
    let gate = |context: RoleContext| async move {
        context.stopped().await;
        tokio::time::sleep(40 * SECOND).await;
        Ok(())
    };
    let setup = move |it: Builder| it.role_kind("gate", gate).role(RoleSpec::new("gate").stop_grace(60 * SECOND));
    let [larry, _] = cluster.start_all(["larry", "gary"], setup).await.unwrap();
    cluster.settle().await.unwrap();
    let split = cluster.partition(&[&["larry"], &["gary"]]);
    cluster.advance(20 * SECOND).await;
    split.heal();
    [findings_after(20, &larry).await, findings_after(60, &larry).await]
}

async fn removed_role(cluster: &TestCluster) -> DuringAndAfter {
    let [larry, gary] =
        cluster.start_all(["larry", "gary"], |it| with_gate_kind(it).role(RoleSpec::new("gate"))).await.unwrap();
    cluster.settle().await.unwrap();
    gary.remove_role("gate").await.unwrap();
    let during = findings_after(60, &larry).await;
    gary.add_role(RoleSpec::new("gate")).await.unwrap();
    [during, findings_after(5, &larry).await]
}

async fn other_schema(cluster: &TestCluster) -> DuringAndAfter {
    let [larry, gary] = cluster.start_all(["larry", "gary"], plain).await.unwrap();
    let _tables = (larry.table::<u8, Lww<u8>>("cars").unwrap(), gary.table::<u8, Lww<String>>("cars").unwrap());
    let during = findings_after(5, &larry).await;
    gary.leave().await.unwrap();
    [during, findings_after(30, &larry).await]
}

async fn other_protocol(cluster: &TestCluster) -> DuringAndAfter {
    let larry = cluster.start("larry", plain).await.unwrap();
    cluster.set_engine_options("gary", NodeOptions::named("gary").protocol(7, 8));
    let _gary = cluster.builder("gary").start().await.unwrap();
    let during = findings_after(400, &larry).await;
    cluster.crash("gary");
    cluster.set_engine_options("gary", NodeOptions::named("gary"));
    cluster.start("gary", plain).await.unwrap();
    [during, findings_after(10, &larry).await]
}

async fn too_old_member(cluster: &TestCluster) -> DuringAndAfter {
    let larry = cluster.start("larry", plain).await.unwrap();
    cluster.settle().await.unwrap();
    // As the first release, it announces no features.
    cluster.set_engine_options("gary", NodeOptions::named("gary").features(Features::NONE));
    let gary = cluster.start("gary", plain).await.unwrap();
    let during = findings_after(15, &larry).await;
    gary.leave().await.unwrap();
    [during, findings_after(10, &larry).await]
}

async fn taken_name(cluster: &TestCluster) -> DuringAndAfter {
    let larry = cluster.start("larry", plain).await.unwrap();
    cluster.settle().await.unwrap();
    let second = tokio::time::timeout(5 * SECOND, cluster.start_on("other", "larry", plain)).await;
    let during = findings_after(0, &larry).await;
    drop(second);
    cluster.crash("other");
    [during, findings_after(610, &larry).await]
}

/// The path between two nodes fails after they have met, or before.
async fn faulty_path(cluster: &TestCluster, rule: NetworkRule, have_met: bool) -> DuringAndAfter {
    let larry = cluster.start("larry", plain).await.unwrap();
    let _gary = cluster.builder("gary").start().await.unwrap();
    if have_met {
        cluster.settle().await.unwrap();
    }
    let fault = cluster.network().add(rule);
    let during = findings_after(10, &larry).await;
    drop(fault);
    [during, findings_after(60, &larry).await]
}

async fn wrong_clock(cluster: &TestCluster) -> DuringAndAfter {
    let [larry, _] = cluster.start_all(["larry", "gary"], plain).await.unwrap();
    cluster.settle().await.unwrap();
    cluster.set_skew("gary", Skew::from_millis(60_000));
    let during = findings_after(5, &larry).await;
    cluster.set_skew("gary", Skew::from_millis(0));
    [during, findings_after(5, &larry).await]
}

async fn bad_key_file(cluster: &TestCluster) -> DuringAndAfter {
    let directory = crate::support::scratch::ScratchDir::new("findings");
    std::fs::create_dir_all(&*directory).unwrap();
    let (path, key) = (directory.join("keys"), Key::generate().unwrap().expose_base64());
    std::fs::write(&path, &key).unwrap();
    let larry = cluster.builder("larry").key_file(&path).start().await.unwrap();
    std::fs::write(&path, "no key").unwrap();
    let during = findings_after(25, &larry).await;
    std::fs::write(&path, &key).unwrap();
    [during, findings_after(25, &larry).await]
}

async fn full_entity_type(cluster: &TestCluster) -> DuringAndAfter {
    let carts = EntitySpec::new("cart").shards(1).max_active(1).idle(20 * SECOND);
    let larry = cluster.start("larry", with_entities(carts)).await.unwrap();
    cluster.settle().await.unwrap();
    larry.entity::<Cart>("cart", &1_u8).unwrap().call(()).await.unwrap();
    [findings_after(1, &larry).await, findings_after(60, &larry).await]
}

async fn failing_server(cluster: &TestCluster) -> DuringAndAfter {
    struct NeedsDatabase;
    impl unisono::DistrServer for NeedsDatabase {
        type Call = ();
        type Reply = ();
        type Cast = ();
        type Key = u8;
        type Value = Lww<u8>;

        fn config(&self) -> ServerConfig {
            ServerConfig::new("orders")
        }

        async fn init(&mut self, context: &ServerContext<Self>) -> ServerResult {
            context.table().get(&0).map(drop).ok_or_else(|| "the database is away".into())
        }

        async fn handle_call(&mut self, (): (), _: &ServerContext<Self>) -> ServerResult {
            Ok(())
        }
    }
    let larry = cluster.start("larry", plain).await.unwrap();
    let server = larry.serve(|| NeedsDatabase).unwrap();
    let during = findings_after(30, &larry).await;
    server.table().insert(&0, &0).unwrap();
    [during, findings_after(11, &larry).await]
}

async fn full_presence(cluster: &TestCluster) -> DuringAndAfter {
    let larry = cluster.start("larry", plain).await.unwrap();
    cluster.settle().await.unwrap();
    let online = larry.presence::<u8, u8>(unisono::presence::PresenceConfig::new("online").quota(1_000)).unwrap();
    let entries: Vec<_> = std::iter::from_fn(|| online.track(&1, &1).ok()).collect();
    let during = findings_after(0, &larry).await;
    drop(entries);
    [during, findings_after(0, &larry).await]
}
