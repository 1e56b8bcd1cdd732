//! The car park: a table of the cars inside. It never admits more cars than there are spaces; see below for exceptions.
//!
//! ```text
//!   enter 1 "ABC 123", typed at harry
//!     └─ call ─▶ role gate-1, wherever it runs
//!                  └─ call ─▶ role attendant, the only one that admits cars
//!                               1. reserves a free space, and waits until every node in its view knows that
//!                               2. writes the car into the table, and waits again
//!                  ◀─ admitted ─┘
//!     ◀─ opened ─┘
//! ```
//!
//! # What is promised, and why it holds
//!
//! **While the nodes see each other, gates open for no more cars than there are spaces.**
//!
//! - Two gates never take the last space together. The attendant is one role with one instance, and admits one car
//!   after the other. A car takes its space when that is reserved, before the gate gets an answer.
//! - The next attendant knows every admitted car. In a planned move, the old instance finishes its calls and ends
//!   before the new one starts. If the node of the old one dies, the cars that it confirmed are on every other node. In
//!   both cases the new one waits until all live nodes hold the same rows ([`Cluster::wait_tables`]), so that cars that
//!   were written but not confirmed count too. This wait also ends while the lot is busy: no car is admitted meanwhile,
//!   and only the cars inside can go out.
//! - No disk brings back a car whose space was given away. A car can reach the disk of a dying attendant, and no other
//!   node. But its reservation, which is not durable, was on all nodes before. The next attendant keeps that space for
//!   the same car, for as long as it lists a member that is away.
//! - A lost answer does no harm. The caller asks again with the same [`Car`]. If an attendant finds that car inside, it
//!   was admitted. So a car is let in once, also if the gate or the attendant dies during the call.
//! - If a node does not confirm in time, the car is removed again and the gate stays closed.
//! - Going out needs no attendant, because it only frees a space.
//!
//! # What is not promised
//!
//! - **When the network splits**, each side has an attendant and fills the spaces that are free in its table. After the
//!   split the lot may hold more cars than spaces. It keeps them all, and every node reports it. The same happens if a
//!   process is suspended until the others consider it dead: until it notices, there are two attendants. With
//!   `--partition majority` the smaller side has no gates and admits no cars.
//! - If a terminal dies before it gets its answer, its car may be in the table although no gate opened. It counts until
//!   it is let out.
//! - With data directories, the cars outlast a stop of all nodes. But a gate does not wait for the disks. If all nodes
//!   lose power at once, the changes of the last milliseconds are lost; [`Cluster::wait_durable`] would prevent that.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use unisono::{
    Cluster, Lww, ReplicaId, Status, Table, TableConfig,
    error::{TableError, WaitError, WriteError},
    role::PartitionPolicy,
};

/// A car inside. Its plate is the key.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Car {
    /// The gate where it came in.
    pub(crate) gate: u32,
    /// The node that called the gate.
    pub(crate) entered_by: String,
    /// When it called, in microseconds since the Unix epoch by the clock of that node.
    pub(crate) entered_us: u64,
    /// The process whose attendant admitted it.
    admitted_by: Option<ReplicaId>,
}

impl Car {
    /// A car in front of a gate.
    pub(crate) fn new(gate: u32, entered_by: String, entered_us: u64) -> Self {
        Self { gate, entered_by, entered_us, admitted_by: None }
    }

    /// Whether both are the same attempt to come in, also if different attendants got the call.
    pub(crate) fn is_same_attempt(&self, other: &Self) -> bool {
        let attempt = |car: &Self| (car.gate, car.entered_us);
        attempt(self) == attempt(other) && self.entered_by == other.entered_by
    }
}

/// Why a car is not let in or out.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error, Serialize, Deserialize)]
pub(crate) enum Refusal {
    #[error("gate {gate}: there is no such gate; the gates are 1 to {gates}")]
    NoSuchGate { gate: u32, gates: u32 },
    #[error("{plate} is already inside")]
    AlreadyInside { plate: String },
    #[error("{plate} is not inside")]
    NotInside { plate: String },
    #[error("the lot is full: {cars} cars for {spaces} spaces")]
    Full { cars: usize, spaces: usize },
    #[error("this node sees at most half of the nodes, and only the majority side of a partition admits cars")]
    Minority,
    #[error("the network was partitioned, and both sides still have an attendant; try again in a moment")]
    TwoAttendants,
    #[error("{plate} stays outside, because not all nodes confirmed it: {why}; try again")]
    Unconfirmed { plate: String, why: String },
    #[error("the gate did not open: {why}; try again")]
    Closed { why: String },
    #[error("the write failed: {why}")]
    Write { why: String },
    /// Ask again with the same [`Car`], or look at the table.
    #[error("it is unknown whether the gate opened: {why}; look at `lot`")]
    Unsure { why: String },
}

impl From<WriteError> for Refusal {
    fn from(why: WriteError) -> Self {
        Self::Write { why: why.to_string() }
    }
}

/// The outcomes of calls to one gate. The caller counts them, so a call that is sent again counts once.
#[derive(Debug, Default)]
pub(crate) struct GateCounters {
    pub(crate) entries: AtomicU64,
    pub(crate) exits: AtomicU64,
    pub(crate) refusals: AtomicU64,
}

/// The car park as one node sees it.
#[derive(Clone, Debug)]
pub(crate) struct Lot {
    cluster: Cluster,
    cars: Table<String, Lww<Car>>,
    /// The cars that are being admitted.
    reservations: Table<String, Lww<Car>>,
    rules: Rules,
    passages: Arc<[GateCounters]>,
}

impl Lot {
    /// Opens the table of cars. A node with a data directory makes it durable.
    pub(crate) fn open(cluster: Cluster, rules: Rules) -> Result<Self, TableError> {
        let config = TableConfig::new("cars");
        let cars = cluster.table(if cluster.storage().is_some() { config.durable() } else { config })?.readable();
        let reservations = cluster.table("reservations")?.readable();
        let passages = (0..rules.gates).map(|_| GateCounters::default()).collect();
        Ok(Self { cluster, cars, reservations, rules, passages })
    }

    /// The calls to a gate that were made with this lot and its clones. The gate must exist.
    pub(crate) fn gate_counters(&self, gate: u32) -> &GateCounters {
        &self.passages[gate as usize - 1]
    }

    /// The handle of the node.
    pub(crate) fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// The table of cars.
    pub(crate) fn cars(&self) -> &Table<String, Lww<Car>> {
        &self.cars
    }

    /// The rules of this lot.
    pub(crate) fn rules(&self) -> Rules {
        self.rules
    }

    /// The number of spaces that have a car or a reservation.
    pub(crate) fn taken_spaces(&self) -> usize {
        self.cars.len() + self.reservations.iter().filter(|(plate, _)| !self.cars.contains_key(plate)).count()
    }

    /// Reserves a space for a car, if one is free. Only the attendant calls this, from one task.
    pub(crate) fn reserve(&self, plate: &String, car: &Car) -> Result<(), Refusal> {
        self.check_may_admit()?;
        let inside = self.cars.get(plate);
        let reserved = self.reservations.get(plate);
        // The same call comes again if its answer was lost.
        if !inside.as_ref().is_some_and(|inside| inside.is_same_attempt(car)) {
            let is_entering = reserved.as_ref().is_some_and(|other| self.is_ours(other) && !other.is_same_attempt(car));
            // The exact number reads each reservation, and matters only in a lot that is nearly full.
            let mut taken = self.cars.len() + self.reservations.len();
            if taken >= self.rules.spaces {
                taken = self.taken_spaces().saturating_sub(usize::from(reserved.is_some()));
            }
            self.rules.check_entry(plate, inside.is_some() || is_entering, taken)?;
        }
        Ok(self.reservations.insert(plate, &Car { admitted_by: Some(self.cluster.replica()), ..car.clone() })?)
    }

    /// Writes the car that has a reservation. A repeated call writes it again, so that this row stays if the former
    /// attendant still lives on the other side of a split and withdraws its own row.
    pub(crate) fn admit(&self, plate: &String, car: &Car) -> Result<(), Refusal> {
        if let Some(reserved) = self.reservations.get(plate).filter(|reserved| reserved.is_same_attempt(car)) {
            self.cars.insert(plate, &reserved)?;
        }
        Ok(())
    }

    /// Ends the reservation that this attendant has made for a car.
    pub(crate) fn release(&self, plate: &String, car: &Car) {
        self.remove_own_row(&self.reservations, plate, car);
    }

    /// Ends the reservations of former attendants, once their disks can bring no more cars.
    pub(crate) async fn release_abandoned(&self, timeout: Duration) -> Result<(), WaitError> {
        let abandoned: Vec<_> = self.reservations.iter().filter(|(_, car)| !self.is_ours(car)).collect();
        if abandoned.is_empty() {
            return Ok(());
        }
        self.cluster.wait_until(|status| status.members.iter().all(|member| member.in_view), timeout).await?;
        self.cluster.wait_tables(timeout).await?;
        for (plate, car) in abandoned {
            // An error means that this node has ended, and its attendant too.
            let _ = self.reservations.update(&plate, |reserved| reserved.filter(|reserved| *reserved != car));
        }
        Ok(())
    }

    fn is_ours(&self, car: &Car) -> bool {
        car.admitted_by == Some(self.cluster.replica())
    }

    /// Whether the attendant on this node may admit cars, according to what this node sees of the others.
    pub(crate) fn check_may_admit(&self) -> Result<(), Refusal> {
        let status = self.cluster.status();
        if self.rules.partition == PartitionPolicy::Majority && !is_majority(&status) {
            return Err(Refusal::Minority);
        }
        let mut hosts = status.roles.iter().filter(|role| role.spec.name == ATTENDANT).flat_map(|role| role.running());
        if hosts.any(|host| host.replica != status.replica) { Err(Refusal::TwoAttendants) } else { Ok(()) }
    }

    /// Removes a car that was admitted here, if no gate opened for it. If another attendant has admitted the same
    /// attempt since, the car stays, because a gate may have opened for it.
    pub(crate) fn withdraw(&self, plate: &String, car: &Car) {
        self.remove_own_row(&self.cars, plate, car);
    }

    fn remove_own_row(&self, table: &Table<String, Lww<Car>>, plate: &String, car: &Car) {
        if table.get(plate).is_some_and(|row| row.is_same_attempt(car) && self.is_ours(&row)) {
            // An error means that this node has ended, and its attendant too.
            let _ = table.update(plate, |row| row.filter(|row| !self.is_ours(row)));
        }
    }

    /// Lets a car out. If the call was sent `before`, the car may be out already.
    pub(crate) fn exit(&self, plate: &String, before: bool) -> Result<(), Refusal> {
        match self.cars.remove(plate)? {
            Some(_) => Ok(()),
            None if before => Ok(()),
            None => Err(Refusal::NotInside { plate: plate.clone() }),
        }
    }

    /// The nodes that run a role: one, unless it is moving.
    pub(crate) fn hosts_of(&self, role: &str) -> Vec<String> {
        self.cluster.lookup(role).into_iter().map(|host| host.node.to_string()).collect()
    }

    /// The numbers of cars and spaces, if there are more cars than spaces.
    pub(crate) fn overfull(&self) -> Option<(usize, usize)> {
        let cars = self.cars.len();
        (cars > self.rules.spaces).then_some((cars, self.rules.spaces))
    }
}

/// The name of the role that admits cars.
pub(crate) const ATTENDANT: &str = "attendant";

/// The name of the role of a gate.
pub(crate) fn gate_role_name(gate: u32) -> String {
    format!("gate-{gate}")
}

/// Whether a node sees more than half of the nodes that it knows. Dead nodes count until they are forgotten.
fn is_majority(status: &Status) -> bool {
    2 * status.members.iter().filter(|member| member.in_view).count() > status.members.len()
}

/// The rules of the lot. They need no cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Rules {
    pub(crate) gates: u32,
    pub(crate) spaces: usize,
    /// What happens to the gates and the attendant when the network splits.
    pub(crate) partition: PartitionPolicy,
}

impl Rules {
    pub(crate) fn check_gate_exists(&self, gate: u32) -> Result<(), Refusal> {
        let gates = self.gates;
        if (1..=gates).contains(&gate) { Ok(()) } else { Err(Refusal::NoSuchGate { gate, gates }) }
    }

    fn check_entry(&self, plate: &str, inside: bool, cars: usize) -> Result<(), Refusal> {
        if inside {
            return Err(Refusal::AlreadyInside { plate: plate.to_owned() });
        }
        if cars >= self.spaces { Err(Refusal::Full { cars, spaces: self.spaces }) } else { Ok(()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RULES: Rules = Rules { gates: 4, spaces: 2, partition: PartitionPolicy::Overlap };

    #[test]
    fn a_gate_must_exist() {
        assert!(RULES.check_gate_exists(4).is_ok());
        assert!(RULES.check_gate_exists(9).unwrap_err().to_string().starts_with("gate 9: there is no such gate"));
        assert_eq!(RULES.check_gate_exists(0), Err(Refusal::NoSuchGate { gate: 0, gates: 4 }));
    }

    #[test]
    fn a_car_comes_in_once_and_only_while_there_is_space() {
        assert!(RULES.check_entry("ABC 123", false, 1).is_ok());
        assert_eq!(RULES.check_entry("ABC 123", true, 1).unwrap_err().to_string(), "ABC 123 is already inside");
        assert!(RULES.check_entry("ABC 123", false, 2).unwrap_err().to_string().starts_with("the lot is full"));
        // After a split there may be more cars than spaces.
        assert_eq!(RULES.check_entry("ABC 123", false, 3), Err(Refusal::Full { cars: 3, spaces: 2 }));
    }
}
