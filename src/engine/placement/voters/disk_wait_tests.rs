//! Explores all states of the wait that three disks can reach in three steps.

use super::super::disk_inventory::InventoryEntry;
use super::*;
use crate::engine::protocol::listed_disk::{DiskVoteStatus, ListedDisk};

const BOUND: Duration = Duration::from_secs(10);
const STAGES: [WaitStage; 3] = [DiskWait::Waiting(()), DiskWait::MajorityWaits(()), DiskWait::Over];

/// Presence, and whether the row is current.
type Place = (DiskPresence, bool);
const HERE: Place = (DiskPresence::Present, false);
const JOINING: Place = (DiskPresence::InRoster, true);
const MISSING: Place = (DiskPresence::Away, false);
const PLACES: [Place; 4] = [HERE, JOINING, MISSING, (DiskPresence::Replaced, false)];

fn inventory(places: &[Place]) -> DiskInventory {
    let mut inventory = DiskInventory::default();
    for (directory, (presence, is_current)) in (0..).zip(places.iter().copied()) {
        let node = format!("n{directory}").parse().unwrap();
        let writer = ReplicaId(directory);
        let vote_status = DiskVoteStatus::Voter;
        let disk = ListedDisk { node, writer, vote_status, is_list_complete: true, is_wait_over: false };
        inventory.entries.push(InventoryEntry { directory, disk, name_holder: None, presence, is_current });
    }
    inventory
}

fn observations(inventory: &DiskInventory) -> Vec<Observation<'_>> {
    let mut all = Vec::new();
    for others in STAGES {
        for is_view_complete in [false, true] {
            for roster_beside_non_voters in [None, Some(BTreeSet::new())] {
                all.push(Observation { inventory, others, is_view_complete, roster_beside_non_voters });
            }
        }
    }
    all
}

/// The wait, and when each disk was first seen.
type State = (DiskWait, [Option<Instant>; 3]);

/// Takes a step, and compares it with rule 10 of saved entities.
fn checked_step((mut wait, mut arrivals): State, now: Instant, seen: &Observation<'_>) -> State {
    let before = wait.with(());
    let has_lists = wait.progress().unwrap().lists == ListFetch::Done;
    let is_joiner = !wait.progress().unwrap().has_taken_inventory;
    let places: Vec<_> = seen.inventory.entries.iter().map(|entry| (entry.presence, entry.is_current)).collect();
    for (arrival, place) in arrivals.iter_mut().zip(&places) {
        if [HERE, JOINING].contains(place) {
            arrival.get_or_insert(now);
        }
    }
    let deadline = arrivals.into_iter().flatten().max().unwrap() + BOUND;
    let has_all = !places.contains(&MISSING);
    let has_most = has_all || places.iter().filter(|place| **place == HERE).count() >= 2;
    let would_follow = seen.others > before && (is_joiner || seen.is_view_complete);
    let awaits_answers = would_follow && seen.roster_beside_non_voters.is_some() && !has_lists;
    let reasons = [
        (true, before),
        (has_all && has_lists && seen.is_view_complete, DiskWait::Over),
        (would_follow && !awaits_answers, seen.others),
        (deadline <= now && !awaits_answers, DiskWait::MajorityWaits(())),
        (deadline <= now && !awaits_answers && has_most, DiskWait::Over),
    ];
    wait.advance(now, BOUND, seen);
    assert_eq!(Some((true, wait.with(()))), reasons.into_iter().max(), "{before:?} at {now:?}: {seen:?}");
    if let Some(progress) = wait.progress_mut() {
        assert_eq!(progress.lists == ListFetch::ChecksOthers, awaits_answers);
        assert_eq!(progress.wake_at.take().is_some_and(|at| now < at && at <= deadline), now < deadline);
        progress.has_taken_inventory |= !awaits_answers;
    }
    (wait, arrivals)
}

#[test]
fn each_step_has_a_reason_and_each_reason_a_step() {
    let pairs = PLACES.into_iter().flat_map(|second| PLACES.map(|third| [HERE, second, third]));
    let inventories: Vec<_> = pairs.map(|places| inventory(&places)).collect();
    let inputs: Vec<_> = inventories.iter().flat_map(observations).collect();
    let mut states = BTreeSet::from([State::default()]);
    for seconds in [0, 10, 15] {
        let now = Instant::ZERO + Duration::from_secs(seconds);
        for mut state in std::mem::take(&mut states) {
            let Some(progress) = state.0.progress() else { continue };
            // A fetch may end before a step, and a new view makes it void.
            for lists in BTreeSet::from([progress.lists, ListFetch::AwaitsDisks, ListFetch::Done]) {
                state.0.progress_mut().unwrap().lists = lists;
                states.extend(inputs.iter().map(|seen| checked_step(state.clone(), now, seen)));
            }
        }
    }
    assert_eq!(BTreeSet::from_iter(states.iter().map(|(wait, _)| wait.with(()))), STAGES.into());
}

#[test]
fn two_sides_never_both_have_a_quorum_of_disks() {
    let vote_statuses =
        [DiskVoteStatus::Voter, DiskVoteStatus::Left, DiskVoteStatus::Returned, DiskVoteStatus::NonVoter];
    for choice in 0..4_usize.pow(3) {
        let has_quorum = |side: usize| {
            let mut inventory =
                inventory(&[0, 1, 2, 3].map(|disk| if (side >> disk) & 1 == 1 { HERE } else { MISSING }));
            for (disk, entry) in inventory.entries.iter_mut().enumerate() {
                entry.disk.vote_status = vote_statuses[(choice >> (2 * disk)) & 3];
            }
            inventory.has_quorum()
        };
        assert!(has_quorum(0b1111));
        assert!((0..8).all(|side| !(has_quorum(side) && has_quorum(!side))), "{choice:b}");
    }
}
