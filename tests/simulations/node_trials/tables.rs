//! The tables of the trial. Each write adds one item with a number of its own, so a read shows which writes count.

use std::collections::BTreeSet;
use std::time::Duration;

use unisono::crdts::GSet;
use unisono::table::{Bag, Merge, MultiValue, TableValue};
use unisono::{Cluster, Counter, Lww, RoleSpec, Set, Table, TableConfig};

/// The number of a write. Later writes have higher numbers.
pub(super) type Item = u32;

/// The number of keys in the tables whose items share keys. Successive items go to these keys in turn.
pub(super) const SHARED_KEYS: u32 = 3;

/// An addition to a counter is one digit of its sum, so the sum shows how often each addition counts.
const BITS_PER_ADDITION: u32 = 2;

/// The additions with this many successive numbers go to one counter.
pub(super) const ITEMS_PER_COUNTER: u32 = 30;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Kind {
    Lww,
    Counter,
    Set,
    Bag,
    MultiValue,
    Merge,
    /// Its rows expire.
    Leases,
    /// Roles that are added and removed at run time.
    Roles,
    /// Becomes durable during the trial.
    Late,
    /// Never becomes durable.
    Memory,
}

impl Kind {
    pub(super) const ALL: [Self; 10] = [
        Self::Lww,
        Self::Counter,
        Self::Set,
        Self::Bag,
        Self::MultiValue,
        Self::Merge,
        Self::Leases,
        Self::Roles,
        Self::Late,
        Self::Memory,
    ];

    /// Whether a new item replaces those of its key.
    pub(super) fn replaces(self) -> bool {
        matches!(self, Self::Lww | Self::MultiValue)
    }

    /// The key to which an item is written.
    pub(super) fn key_of(self, item: Item) -> u32 {
        match self {
            Self::Lww | Self::MultiValue | Self::Set | Self::Bag => item % SHARED_KEYS,
            Self::Counter | Self::Merge => item / ITEMS_PER_COUNTER,
            Self::Leases | Self::Roles | Self::Late | Self::Memory => item,
        }
    }
}

/// The lifetime of an item of [`Kind::Leases`]: some end within the trial, and some only while all nodes are off.
pub(super) fn lifetime(item: Item) -> Duration {
    Duration::from_secs([5, 86_400, 30 * 86_400][item as usize % 3])
}

/// The tables of one process.
pub(super) struct Tables {
    node: Cluster,
    lww: Table<u32, Lww<Item>>,
    counter: Table<u32, Counter>,
    set: Table<u32, Set<Item>>,
    bag: Table<u32, Bag<Item>>,
    multi: Table<u32, MultiValue<Item>>,
    merge: Table<u32, Merge<GSet<Item>>>,
    leases: Table<u32, Lww<Item>>,
    pub(super) late: Table<u32, Lww<Item>>,
    memory: Table<u32, Lww<Item>>,
    pub(super) local: Table<u32, Lww<Item>>,
}

pub(super) fn open_durable<T: TableValue>(node: &Cluster, name: &str) -> Table<u32, T> {
    node.table(TableConfig::new(name).durable()).unwrap()
}

fn additions(key: u32, sum: i64) -> Vec<Item> {
    let count = |digit| usize::try_from((sum >> (digit * BITS_PER_ADDITION)) & 3).unwrap();
    (0..ITEMS_PER_COUNTER).flat_map(|digit| vec![key * ITEMS_PER_COUNTER + digit; count(digit)]).collect()
}

impl Tables {
    pub(super) fn open(node: Cluster) -> Self {
        Self {
            lww: open_durable(&node, "lww"),
            counter: open_durable(&node, "counter"),
            set: open_durable(&node, "set"),
            bag: open_durable(&node, "bag"),
            multi: open_durable(&node, "multi"),
            merge: open_durable(&node, "merge"),
            leases: open_durable(&node, "leases"),
            late: node.table("late").unwrap(),
            memory: node.table("memory").unwrap(),
            local: node.table(TableConfig::new("local").local().durable()).unwrap(),
            node,
        }
    }

    /// All items of a table. An item that counts twice is listed twice.
    pub(super) fn read(&self, kind: Kind) -> Vec<Item> {
        let values = |table: &Table<u32, Lww<Item>>| table.iter().map(|(_, item)| item).collect();
        let mut items: Vec<Item> = match kind {
            Kind::Lww => values(&self.lww),
            Kind::Counter => self.counter.iter().flat_map(|(key, sum)| additions(key, sum)).collect(),
            Kind::Set => self.set.iter().flat_map(|(_, items)| items).collect(),
            Kind::Bag => self.bag.iter().flat_map(|(_, items)| items).collect(),
            Kind::MultiValue => self.multi.iter().flat_map(|(_, items)| items).collect(),
            Kind::Merge => self.merge.iter().flat_map(|(_, items)| items.read()).collect(),
            Kind::Leases => values(&self.leases),
            Kind::Roles => self.node.roles().iter().filter_map(|role| role.spec.name.parse().ok()).collect(),
            Kind::Late => values(&self.late),
            Kind::Memory => values(&self.memory),
        };
        items.sort_unstable();
        items
    }

    fn read_key(&self, kind: Kind, key: u32) -> BTreeSet<Item> {
        self.read(kind).into_iter().filter(|item| kind.key_of(*item) == key).collect()
    }

    /// Adds an item, and returns those that it replaces.
    pub(super) async fn add(&self, kind: Kind, item: Item) -> BTreeSet<Item> {
        let key = kind.key_of(item);
        let replaced = if kind.replaces() { self.read_key(kind, key) } else { BTreeSet::new() };
        match kind {
            Kind::Lww => self.lww.insert(&key, &item).unwrap(),
            Kind::Counter => _ = self.counter.add(&key, 1 << (item % ITEMS_PER_COUNTER * BITS_PER_ADDITION)).unwrap(),
            Kind::Set => self.set.insert(&key, &item).unwrap(),
            Kind::Bag => self.bag.insert(&key, &item).unwrap(),
            Kind::MultiValue => self.multi.insert(&key, &item).unwrap(),
            Kind::Merge => self.merge.update(&key, |items| items.insert(item)).unwrap(),
            Kind::Leases => self.leases.insert_for(&key, &item, lifetime(item)).unwrap(),
            Kind::Roles => _ = self.node.add_role(RoleSpec::new(item.to_string()).kind("job")).await.unwrap(),
            Kind::Late => self.late.insert(&key, &item).unwrap(),
            Kind::Memory => self.memory.insert(&key, &item).unwrap(),
        }
        replaced
    }

    /// Removes an item that this node holds, and returns all items that go with it.
    pub(super) async fn remove(&self, kind: Kind, item: Item) -> BTreeSet<Item> {
        let key = kind.key_of(item);
        let is_element = matches!(kind, Kind::Set | Kind::Bag);
        let removed = if is_element { BTreeSet::from([item]) } else { self.read_key(kind, key) };
        match kind {
            Kind::Lww => _ = self.lww.remove(&key).unwrap(),
            Kind::Counter => _ = self.counter.remove(&key).unwrap(),
            Kind::Set => _ = self.set.remove(&key, &item).unwrap(),
            Kind::Bag => _ = self.bag.remove(&key, &item).unwrap(),
            Kind::MultiValue => _ = self.multi.remove(&key).unwrap(),
            Kind::Merge => _ = self.merge.remove(&key).unwrap(),
            Kind::Leases => _ = self.leases.remove(&key).unwrap(),
            Kind::Roles => _ = self.node.remove_role(&item.to_string()).await,
            Kind::Late => _ = self.late.remove(&key).unwrap(),
            Kind::Memory => _ = self.memory.remove(&key).unwrap(),
        }
        removed
    }
}
