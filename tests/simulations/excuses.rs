//! The one list of excuses: the cases in which a check of a trial may fail, because the manual admits them.
//!
//! A trial asks for an excuse only after a check has failed, and counts it. A case that no sentence admits is a fault.

use unisono::testkit::CheckTally;

/// A case that the manual admits.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Excuse {
    pub(crate) name: &'static str,
    page: &'static str,
    sentence: &'static str,
}

const GUIDE: &str = "src/facade/guide.rs";
const ENTITIES: &str = "src/facade/entity.rs";
const JOBS: &str = "src/facade/job.rs";
const LEAVE: &str = "src/cluster/handle/error.rs";
const TABLES: &str = "src/facade/table.rs";
const STORAGE: &str = "src/facade/storage.rs";
const MAP: &str = "src/store/DESIGN.md";
const TIME: &str = "docs/time.md";

macro_rules! excuses {
    ($($constant:ident = $name:literal, $page:expr, $sentence:literal;)+) => {
        $(pub(crate) const $constant: Excuse = Excuse { name: $name, page: $page, sentence: $sentence };)+
        const ALL: &[Excuse] = &[$($constant),+];
    };
}

excuses! {
    // The trials of engines, in `src/testkit`, know these by their names.
    EVICTED_MEMBER_RETURNS = "evicted-member-returns", GUIDE,
        "A removed row can come back with a node that kept running and returns after its eviction.";
    ISLANDS_MEET = "islands-meet", TABLES, "A removed row can come back when two clusters merge";
    AUTHOR_IS_FORGOTTEN = "author-is-forgotten", MAP, "A departed author is forgotten when no entry carries its dots";

    // Saved states.
    SPLIT = "split", GUIDE, "has two versions after a split, unless its type needs a Majority.";
    SEVERAL_FAIL = "several-fail", ENTITIES, "crash of several nodes at once | their last answers may be lost";
    ALONE = "alone", ENTITIES, "A node that sees no other member answers with one copy";
    FRESH_VERSION_LOSES = "fresh-version-loses", ENTITIES, "stays, unless a lone node has made it from Default.";
    ONLY_COPY_DIES = "only-copy-dies", ENTITIES, "each answered change is in some version, unless its only copy dies.";
    POWER_CUT = "power-cut", ENTITIES, "power cut of all nodes | the last writes";
    LATE_DISK = "late-disk", ENTITIES, "The states of a disk that comes later are conflicts.";
    TWO_MAJORITIES = "two-majorities", GUIDE, "two sides can both have a majority if you add nodes to a minority";
    MEMBERS_CHANGE = "members-change", ENTITIES, "A conflict may be reported although nothing was lost";

    // Jobs and alarms.
    HOST_FAILS = "host-fails", JOBS, "its node crashes, or pauses until it is Down | the attempts that had begun";
    PAUSED_HOST_GOES_ON = "paused-host-goes-on", JOBS, "a paused one also goes on later";
    HOST_LEAVES = "host-leaves", JOBS, "its node leaves | the attempts that outlast the stop grace";
    ABORT_IS_LATE = "abort-is-late", JOBS, "One that has begun is aborted when its node hears of that";
    MAJORITY_IS_LOST = "majority-is-lost", JOBS, "with Majority, only begun attempts";
    ISLANDS_MEET_DURING_ALARM = "islands-meet-during-alarm", ENTITIES, "and again if the sides meet meanwhile.";
    DELIVERY_IS_LATE = "delivery-is-late", JOBS,
        "a job passes from an entity to a queue, and one of them is away for 25 s longer than the other";
    EVICTED_MEMBER_HAS_JOBS = "evicted-member-has-jobs", JOBS,
        "an evicted member returns, or a disk comes too late after a stop of all nodes | the jobs that it holds";

    // Tables and disks.
    DISK_FAILS_IN_LEAVE = "disk-fails-in-leave", LEAVE, "The data directory lacks the last changes.";
    NO_MEMBER_TAKES_ROWS = "no-member-takes-rows", LEAVE,
        "Some rows that this node wrote reached no other member in time, although there are other members.";
    ROW_WAS_IN_MEMORY = "row-was-in-memory", STORAGE,
        "It can come back for good if it was written before its table was durable on all disks";
    RELEASED_NODE_MAKES_NO_AUDITS = "released-node-makes-no-audits", "CHANGELOG.md",
        "A node of an earlier release finds rows that only it lacks when writes pause.";
    STALE_DISK = "stale-disk", STORAGE, "A disk is set aside if the cluster ran for ten days without it.";
    CONCURRENT_SHARE = "concurrent-share", GUIDE, "The same holds for the other values that keep one share for each";

    // Wrong clocks.
    FOUNDER_IS_AHEAD = "founder-is-ahead", TIME, "A founder that boots with its clock ahead expires rows early";
    SIDE_IS_AHEAD = "side-is-ahead", TIME, "can run the jobs and alarms of the other side early";
    TTL_BEGINS_ANEW = "ttl-begins-anew", TIME, "A ttl can start again when a founder boots with its clock behind";
    TTL_ROW_RETURNS = "ttl-row-returns", TIME, "A row with a ttl that was written before a step, and then removed, can";
    SIDES_HAVE_OTHER_TIMES = "sides-have-other-times", TIME,
        "have different times, the earlier of two writes to one key can win";
    TIMER_IS_REWOUND = "timer-is-rewound", TIME, "After a step back, a timer emits TimerRewound and repeats slots.";
    TIME_STEPS_DURING_CALL = "time-steps-during-call", TIME, "A step during a call to a saved entity can interrupt it";
}

/// Prints the tally of a run, and the excuses that it has not used.
pub(crate) fn report(tally: &CheckTally) {
    println!("{tally}");
    let used: Vec<_> = tally.excuses().collect();
    let unused: Vec<_> = ALL.iter().map(|excuse| excuse.name).filter(|name| !used.contains(name)).collect();
    println!("not used: {}", unused.join(", "));
    for name in used {
        assert!(ALL.iter().any(|excuse| excuse.name == name), "the excuse {name} is not in the list");
    }
}

/// The words of a page, without comment signs and markup.
fn plain_text(page: &str) -> String {
    let text = std::fs::read_to_string(format!("{}/../{page}", env!("CARGO_MANIFEST_DIR"))).unwrap();
    let text = text.replace("//!", " ").replace("///", " ").replace(['*', '`', '[', ']'], "");
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn the_manual_admits_each_excuse() {
    for Excuse { name, page, sentence } in ALL {
        assert!(plain_text(page).contains(sentence), "{page} does not say {sentence:?}, which {name} needs");
    }
}
