//! How a snapshot is printed and serialized.

use super::*;
use crate::engine::{Liveness, Member, Phase, Unplaced};
use crate::id::{NodeId, ReplicaId};
use crate::roles::{FencingToken, InstanceId, RoleSpec};
use crate::time::Stamp;

fn member(name: &str, replica: u64, liveness: Liveness) -> Member {
    Member {
        node: NodeId::new(name).unwrap(),
        replica: ReplicaId(replica),
        address: ([127, 0, 0, 1], 4_870 + u16::try_from(replica).unwrap()).into(),
        liveness,
        in_view: liveness != Liveness::Down,
        stalled: false,
        leaving: false,
        non_voting: false,
        hung: false,
        cordoned: false,
        labels: Default::default(),
        since: Default::default(),
    }
}

fn example_snapshot() -> ClusterSnapshot {
    let larry = member("larry", 1, Liveness::Alive);
    let started = InstanceId { stamp: Stamp(1), replica: larry.replica };
    let token = FencingToken { stamp: Stamp(1), replica: larry.replica };
    let state = ClaimState::Draining { to: None };
    let host = RoleHost {
        node: larry.node.clone(),
        replica: larry.replica,
        started,
        token,
        state,
        is_pinned_by_task: Default::default(),
        has_resigned: Default::default(),
    };
    let failed = ClaimState::Failed { why: "no power".into(), until: crate::time::WallTime::from_millis(0) };
    let failed = RoleHost { state: failed, ..host.clone() };
    let running = RoleHost { state: ClaimState::Running, ..host.clone() };
    let role = |spec: RoleSpec, candidates, unplaced: Option<Unplaced>, hosts| {
        let assigned = unplaced.map_or_else(|| vec![host.node.clone()], |_| Vec::new());
        let (wanted, origin) = (spec.count, Default::default());
        let meant = (unplaced == Some(Unplaced::NoKind)).then(|| "lamp".to_owned());
        Arc::new(RoleStatus {
            candidates,
            wanted,
            assigned,
            unplaced,
            meant,
            spec,
            origin,
            hosts,
            familiar_host: Default::default(),
        })
    };
    let status = Status {
        are_all_upgraded: Default::default(),
        node: larry.node.clone(),
        replica: larry.replica,
        phase: Phase::Standalone,
        members: vec![larry, member("moe", 2, Liveness::Down)],
        fingerprint: "f1".into(),
        agreed: true,
        roles: vec![
            role(RoleSpec::new("door").count(2), 1, None, vec![running]),
            role(RoleSpec::new("gate-1").kind("gate"), 1, None, vec![host.clone()]),
            role(RoleSpec::new("lamp"), 1, Some(Unplaced::AllFailed), vec![failed]),
            role(RoleSpec::new("siren"), 0, Some(Unplaced::NoKind), vec![]),
        ],
        name_taken_by: None,
        unconfirmed: false,
        aliases: Vec::new(),
        member_sets: Default::default(),
        readmissions: Default::default(),
        resumed_at: Default::default(),
        queue_hosts: Default::default(),
        awaited_disks: Default::default(),
        missing_voters: Default::default(),
        may_stop_for_minority: Default::default(),
    };
    let content = Some(BTreeMap::from([("0a".into(), "ff".into())]));
    let vehicles = TableSummary {
        name: "vehicles".into(),
        form: "lww".into(),
        rows: 1,
        bytes: 2,
        digest: format_u64_as_hex(255),
        content,
        durable: false,
    };
    let scratch = TableSummary { name: "scratch".into(), form: "set".into(), content: None, ..vehicles.clone() };
    let digest = Digests {
        context: format_u64_as_hex(1),
        root: format_u64_as_hex(2),
        owners: format_u64_as_hex(3),
        departed: format_u64_as_hex(0),
    };
    let store = StoreCounters::default();
    ClusterSnapshot {
        status,
        tables: vec![vehicles],
        local_tables: vec![scratch],
        digest,
        store,
        storage: None,
        readable: BTreeMap::new(),
    }
}

#[test]
fn a_snapshot_is_printed_as_tables() {
    let expected = "\
node larry (0000000000000001): standalone, agreed
view of 1, fingerprint f1
  member  replica           address         liveness  in view
  larry   0000000000000001  127.0.0.1:4871  alive     yes
  moe     0000000000000002  127.0.0.1:4872  down      no
  role    kind   wanted  assigned  running  hosts
  door    door   2       1         1        larry running, 1 more cannot be placed (eligible nodes: 1)
  gate-1  gate   1       1         0        larry draining
  lamp    lamp   1       0         0        larry failed (no power), nowhere: it failed on every node that tried to run it
  siren   siren  1       0         0        nowhere: no member has registered this role kind; did you mean lamp?
  table     form  rows  bytes  digest
  vehicles  lww   1     2      00000000000000ff
  scratch   set   1     2      local
vehicles 0a = ff
digests: context 0000000000000001, root 0000000000000002, owners 0000000000000003, departed 0000000000000000
store: 0 rows, 0 tombstones, 0 bytes; 0 collected, 0 resurrected, 0 left to repair
";
    assert_eq!(example_snapshot().to_string(), expected);
}

#[test]
fn a_snapshot_can_be_serialized() {
    let snapshot = example_snapshot();
    let text = serde_json::to_string(&snapshot).unwrap();
    assert_eq!(serde_json::from_str::<ClusterSnapshot>(&text).unwrap(), snapshot);
    assert_eq!(snapshot.view(), ["larry"]);
    assert_eq!(snapshot.table("vehicles").unwrap().rows, 1);
    assert!(snapshot.table("moe").is_none());
}
