//! The guarantees of the example `parking_lot`, on simulated networks: its roles, without the terminal interface.

#![allow(dead_code, reason = "a part of the example is not used here")]

#[path = "../../examples/parking_lot/attendant.rs"]
mod attendant;
#[path = "../../examples/parking_lot/gate.rs"]
mod gate;
#[path = "../../examples/parking_lot/lot.rs"]
mod lot;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::task::JoinHandle;
use unisono::Builder;
use unisono::role::{Balance, PartitionPolicy};
use unisono::testkit::TestCluster;

use gate::SharedLot;
use lot::{ATTENDANT, Car, Lot, Refusal, Rules};

use crate::workloads::{LONG, SECOND, sample};

const NODE_NAMES: [&str; 4] = ["larry", "gary", "mary", "harry"];
const SPACES: usize = 7;
const RULES: Rules = Rules { gates: 3, spaces: SPACES, partition: PartitionPolicy::Overlap };

/// Starts a node of the car park; a restart gives it the same roles and a handler of its own.
async fn node(cluster: &TestCluster, name: &str, rules: Rules) -> Lot {
    let latest: Arc<Mutex<SharedLot>> = Arc::default();
    let handler = Arc::clone(&latest);
    let started = cluster.start(name, move |builder| {
        let here = SharedLot::default();
        *handler.lock().unwrap() = Arc::clone(&here);
        gate::register_car_park(builder.balance(Balance::Off), rules, here)
    });
    let lot = Lot::open(started.await.unwrap(), rules).unwrap();
    latest.lock().unwrap().set(lot.clone()).unwrap();
    lot
}

async fn car_park(cluster: &TestCluster, rules: Rules) -> Vec<Lot> {
    let mut lots = Vec::new();
    for name in NODE_NAMES {
        lots.push(node(cluster, name, rules).await);
    }
    cluster.settle().await.unwrap();
    lots
}

fn name_of(lot: &Lot) -> String {
    lot.cluster().node().to_string()
}

/// Sends cars to the gates: `cars` from each of these nodes, one after every interval.
fn send_cars(lots: &[Lot], cars: u32, every: Duration) -> Vec<JoinHandle<Result<(), Refusal>>> {
    let mut answers = Vec::new();
    for lot in lots {
        for number in 0..cars {
            let lot = lot.clone();
            answers.push(tokio::spawn(async move {
                tokio::time::sleep(every * number).await;
                let car = Car::new(1 + number % RULES.gates, name_of(&lot), number.into());
                gate::enter(&lot, &format!("{} {number}", name_of(&lot)), car).await
            }));
        }
    }
    answers
}

/// Counts the cars that were admitted, and those whose outcome is unknown.
async fn count(answers: Vec<JoinHandle<Result<(), Refusal>>>) -> (usize, usize) {
    let (mut admitted, mut unsure) = (0, 0);
    for answer in answers {
        match answer.await.unwrap() {
            Ok(()) => admitted += 1,
            Err(Refusal::Unsure { .. }) => unsure += 1,
            Err(_) => {}
        }
    }
    (admitted, unsure)
}

/// Watches a node for a moment with more cars than spaces.
fn watch_for_overfull(lot: &Lot) -> JoinHandle<Option<(usize, usize)>> {
    let lot = lot.clone();
    let mut changes = lot.cars().watch();
    tokio::spawn(async move {
        while changes.next().await.is_some() {
            if let Some(overfull) = lot.overfull() {
                return Some(overfull);
            }
        }
        None
    })
}

/// The node that runs the attendant, and the others.
fn attendant_host_and_others(cluster: &TestCluster, lots: &[Lot]) -> (Lot, Vec<Lot>) {
    let host = cluster.running(ATTENDANT).remove(0);
    let (here, others): (Vec<_>, Vec<_>) = lots.iter().cloned().partition(|lot| *lot.cluster().node() == host);
    (here[0].clone(), others)
}

#[test]
fn gates_on_all_nodes_admit_as_many_cars_as_there_are_spaces() {
    TestCluster::run_seeds(sample(0..20), |cluster| async move {
        let lots = car_park(&cluster, RULES).await;
        let (admitted, unsure) = count(send_cars(&lots, 5, Duration::ZERO)).await;
        assert_eq!((admitted, unsure), (SPACES, 0));
        cluster.assert_converged().await;
        let (plate, car) = lots[0].cars().iter().next().unwrap();
        gate::exit(&lots[1], car.gate, &plate).await.unwrap();
        assert_eq!(gate::exit(&lots[1], 1, &plate).await, Err(Refusal::NotInside { plate: plate.clone() }));
        assert_eq!(gate::enter(&lots[2], &plate, car.clone()).await, Ok(()), "the space is free again");
        assert_eq!(gate::enter(&lots[3], &plate, car.clone()).await, Ok(()), "asked again, since the answer was lost");
        let other = Car::new(1 + car.gate % RULES.gates, car.entered_by, car.entered_us);
        assert_eq!(gate::enter(&lots[3], &plate, other).await, Err(Refusal::AlreadyInside { plate }));
        assert!(lots.iter().all(|lot| lot.cars().len() == SPACES));
        for number in 1..=RULES.gates {
            let gate = lots[0].cluster().role::<gate::Gate>(&lot::gate_role_name(number));
            assert_eq!(gate.call(gate::Call::Roll).await, Ok(gate::Answer::Here));
        }
    });
}

/// A fault of the attendant's node.
#[derive(Clone, Copy)]
enum Fault {
    Crash,
    Leave,
}

/// Sends cars to the gates, and then crashes the attendant's node or lets it leave. The seed determines the moment. The
/// gates must not admit too many cars, and all admitted cars must be in the table.
fn fault_during_admissions(seeds: impl Iterator<Item = u64>, harm: Fault) {
    TestCluster::run_seeds(seeds, |cluster| async move {
        let lots = car_park(&cluster, RULES).await;
        let (host, others) = attendant_host_and_others(&cluster, &lots);
        let watches = others.iter().map(watch_for_overfull).collect::<Vec<_>>();
        let answers = send_cars(&others, 4, Duration::from_millis(2));
        cluster.advance(Duration::from_micros(cluster.seed() * 397 % 8_000)).await;
        match harm {
            Fault::Crash => cluster.crash(&name_of(&host)),
            Fault::Leave => drop(host.cluster().leave().await.unwrap()),
        }
        let (admitted, unsure) = count(answers).await;
        assert_eq!((admitted, unsure), (SPACES, 0), "all others lived, and heard what became of their cars");
        cluster.settle().await.unwrap();
        assert_eq!(cluster.running(ATTENDANT).len(), 1);
        for (lot, watch) in others.iter().zip(watches) {
            assert_eq!(lot.cars().len(), SPACES, "{}", name_of(lot));
            assert!(!watch.is_finished(), "{} was overfull for a while: {:?}", name_of(lot), watch.await);
        }
    });
}

#[test]
fn a_crash_of_the_attendants_host_admits_no_car_too_many() {
    fault_during_admissions(sample(0..60), Fault::Crash);
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_move_of_the_attendant_admits_no_car_too_many() {
    fault_during_admissions(sample(0..30), Fault::Leave);
}

/// Cars that were written but not yet confirmed count too. Here one node has not received them, and may
/// run the next attendant.
#[test]
fn the_next_attendant_first_learns_what_other_nodes_know() {
    TestCluster::run_seeds(sample(0..30), |cluster| async move {
        let lots = car_park(&cluster, RULES).await;
        let (host, others) = attendant_host_and_others(&cluster, &lots);
        let watches = others.iter().map(watch_for_overfull).collect::<Vec<_>>();
        let deaf = &others[usize::try_from(cluster.seed() % 3).unwrap()];
        let index = |lot: &Lot| cluster.index(&name_of(lot));
        let cut = cluster.network().cut(&[index(&host)], &[index(deaf)]);
        drop(send_cars(std::slice::from_ref(&host), 5, Duration::ZERO));
        cluster.advance(Duration::from_millis(5)).await;
        cluster.crash(&name_of(&host));
        drop(cut);
        let (admitted, unsure) = count(send_cars(&others, 4, Duration::ZERO)).await;
        assert!(admitted <= SPACES && unsure == 0);
        cluster.settle().await.unwrap();
        for (lot, watch) in others.iter().zip(watches) {
            assert_eq!(lot.taken_spaces(), SPACES, "{}", name_of(lot));
            assert!(!watch.is_finished(), "{} was overfull for a while: {:?}", name_of(lot), watch.await);
        }
    });
}

/// Cuts the network, lets each side try to fill the lot, and heals the cut. Returns how many cars each side admitted.
async fn fill_lot_during_partition(cluster: &TestCluster, lots: &[Lot]) -> [usize; 2] {
    let split = cluster.partition(&[&NODE_NAMES[..1], &NODE_NAMES[1..]]);
    cluster.settle().await.unwrap();
    let smaller = count(send_cars(&lots[..1], 9, Duration::ZERO)).await;
    let larger = count(send_cars(&lots[1..], 3, Duration::ZERO)).await;
    assert_eq!((smaller.1, larger.1), (0, 0));
    split.heal();
    cluster.assert_converged().await;
    [smaller.0, larger.0]
}

#[cfg(feature = "slow-tests")]
#[test]
fn after_a_cut_all_nodes_report_an_overfull_lot() {
    TestCluster::run_seeds(sample(0..5), |cluster| async move {
        let lots = car_park(&cluster, RULES).await;
        let watches = lots.iter().map(watch_for_overfull).collect::<Vec<_>>();
        assert_eq!(fill_lot_during_partition(&cluster, &lots).await, [SPACES, SPACES]);
        for watch in watches {
            assert!(watch.await.unwrap().is_some());
        }
        assert!(lots.iter().all(|lot| lot.overfull() == Some((2 * SPACES, SPACES))));
        let car = Car::new(1, "larry".to_owned(), 9);
        let full = Refusal::Full { cars: 2 * SPACES, spaces: SPACES };
        assert_eq!(gate::enter(&lots[0], "one more", car).await, Err(full));
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn with_a_majority_policy_the_smaller_side_admits_no_car() {
    TestCluster::run_seeds(sample(0..5), |cluster| async move {
        let lots = car_park(&cluster, Rules { partition: PartitionPolicy::Majority, ..RULES }).await;
        assert_eq!(fill_lot_during_partition(&cluster, &lots).await, [0, SPACES]);
        assert!(lots.iter().all(|lot| lot.overfull().is_none() && lot.cars().len() == SPACES));
    });
}

/// The difficult case is a car in progress at the moment of the cut: the attendant does not know yet that it is alone.
#[cfg(feature = "slow-tests")]
#[test]
fn with_a_majority_policy_an_undetected_cut_admits_no_car_too_many() {
    TestCluster::run_seeds(sample(0..20), |cluster| async move {
        let lots = car_park(&cluster, Rules { partition: PartitionPolicy::Majority, ..RULES }).await;
        let (host, others) = attendant_host_and_others(&cluster, &lots);
        let plate = |at: usize| format!("{} {}", name_of(&lots[at / 3]), at % 3);
        let answers = send_cars(&lots, 3, Duration::from_millis(2));
        cluster.advance(Duration::from_micros(cluster.seed() * 397 % 8_000)).await;
        let (host, others) = (name_of(&host), others.iter().map(name_of).collect::<Vec<_>>());
        let others: Vec<&str> = others.iter().map(String::as_str).collect();
        let split = cluster.partition(&[&[&*host], &others]);
        let mut outcomes = Vec::new();
        for answer in answers {
            outcomes.push(answer.await.unwrap());
        }
        assert!(outcomes.iter().filter(|outcome| outcome.is_ok()).count() <= SPACES);
        split.heal();
        cluster.assert_converged().await;
        for (at, outcome) in outcomes.into_iter().enumerate() {
            let is_inside = lots[0].cars().contains_key(&plate(at));
            match outcome {
                Ok(()) => assert!(is_inside, "{} was admitted, and is gone", plate(at)),
                Err(Refusal::Unsure { .. }) => {}
                Err(why) => assert!(!is_inside, "{} is inside, and was told: {why}", plate(at)),
            }
        }
    });
}

/// The cut stands for rows that are still in the process when it dies. The moments cover each step of an admission.
#[cfg(feature = "storage")]
#[cfg(feature = "slow-tests")]
#[test]
fn the_disk_of_a_dead_attendant_brings_back_no_car_too_many() {
    TestCluster::run_seeds(sample(0..30), |cluster| async move {
        let mut lots = Vec::new();
        for name in &NODE_NAMES[..3] {
            let setup = |builder: Builder| {
                gate::register_car_park(builder.balance(Balance::Off), RULES, SharedLot::default()).data_dir("/data")
            };
            lots.push(Lot::open(cluster.start(name, setup).await.unwrap(), RULES).unwrap());
        }
        cluster.settle().await.unwrap();
        let (host, others) = attendant_host_and_others(&cluster, &lots);
        let watches = others.iter().map(watch_for_overfull).collect::<Vec<_>>();
        drop(send_cars(std::slice::from_ref(&host), 6, Duration::from_millis(1)));
        cluster.advance(Duration::from_millis(3 + cluster.seed() % 10)).await;
        let split = cluster.partition(&[&[&name_of(&host)], &[&name_of(&others[0]), &name_of(&others[1])]]);
        cluster.advance(Duration::from_millis(10)).await;
        host.cluster().wait_durable(LONG).await.unwrap();
        cluster.crash(&name_of(&host));
        split.heal();
        count(send_cars(&others, 4, Duration::ZERO)).await;

        let returned = Lot::open(cluster.restart(&name_of(&host)).await.unwrap(), RULES).unwrap();
        cluster.assert_converged().await;
        assert_eq!(returned.overfull(), None);
        assert!(watches.iter().all(|watch| !watch.is_finished()));

        cluster.advance(3 * SECOND).await;
        count(send_cars(&others, 8, Duration::ZERO)).await;
        assert_eq!(returned.cars().len(), SPACES, "no space stays reserved");
    });
}
