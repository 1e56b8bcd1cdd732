//! The causal context, compared with a set of dots and with the version vectors of the `crdts` crate.

use std::collections::BTreeSet;

use crdts::CvRDT;
use proptest::prelude::*;

use super::*;

fn dot(replica: u64, seq: u64) -> Dot {
    Dot { replica: ReplicaId(replica), seq }
}

/// The reference implementation: a set of dots.
type DotSet = BTreeSet<Dot>;

fn arbitrary_dots() -> impl Strategy<Value = DotSet> {
    let ranges = prop::collection::vec((0_u64..4, 1_u64..40, 0_u64..8), 0..12);
    ranges.prop_map(|ranges| {
        ranges
            .into_iter()
            .flat_map(|(replica, first, more)| (first..=first + more).map(move |seq| dot(replica, seq)))
            .collect()
    })
}

fn context(dots: &DotSet) -> CausalContext {
    dots.iter().copied().collect()
}

fn to_dot_set(context: &CausalContext) -> DotSet {
    let all = (0..4).flat_map(|replica| (0..60).map(move |seq| dot(replica, seq)));
    all.filter(|dot| context.contains(*dot)).collect()
}

fn joined(mut a: CausalContext, b: &CausalContext) -> CausalContext {
    a.join(b);
    a
}

proptest! {
    #[cfg(feature = "slow-tests")]
    #[test]
    fn a_context_is_a_set_of_dots(a in arbitrary_dots(), b in arbitrary_dots(), shuffled in Just(()).prop_perturb(|(), rng| rng)) {
        use proptest::prelude::Rng;
        let mut rng = shuffled;
        let mut order: Vec<_> = a.iter().copied().collect();
        for last in (1..order.len()).rev() {
            order.swap(last, rng.next_u32() as usize % (last + 1));
        }
        let ours: CausalContext = order.into_iter().collect();
        prop_assert_eq!(&to_dot_set(&ours), &a);
        prop_assert_eq!(&ours, &context(&a), "one set, one value, whatever the order");
        let union: DotSet = a.union(&b).copied().collect();
        let both = joined(ours.clone(), &context(&b));
        prop_assert_eq!(&both, &context(&union));
        prop_assert_eq!(ours.includes(&context(&b)), b.is_subset(&a));
        for replica in 0..4 {
            let seqs: BTreeSet<_> = union.iter().filter(|dot| dot.replica.0 == replica).map(|dot| dot.seq).collect();
            let base = (1..).find(|seq| !seqs.contains(seq)).unwrap() - 1;
            prop_assert_eq!(both.contiguous_seq(ReplicaId(replica)), base);
            let mut without = both.clone();
            without.remove_replica(ReplicaId(replica));
            prop_assert_eq!(without.contiguous_dot_count() + base, both.contiguous_dot_count());
            prop_assert_eq!(both.replicas_with_gaps().any(|gap| gap.0 == replica), seqs.iter().any(|seq| *seq > base));
        }
        let is_start = |of: &&Dot| of.seq > 1 && !union.contains(&dot(of.replica.0, of.seq - 1));
        prop_assert_eq!(both.interval_count(), both.replicas().count() + union.iter().filter(is_start).count());
        for seq in 2..60 {
            let is_near = (seq - 1..=seq + 1).any(|near| union.contains(&dot(1, near)));
            prop_assert_eq!(both.needs_new_interval(dot(1, seq)), !is_near, "{}", seq);
        }
        let everywhere = both.replicas().fold(0_u64, |sum, replica| sum.wrapping_add(context(&union).replica_hash(replica)));
        prop_assert_eq!(both.hash_where(|_| true), everywhere);
    }

    #[test]
    fn the_differences_of_added_writes_sum_up_to_the_hash(added in prop::collection::vec((0_u64..3, 0_u64..12), 0..60)) {
        let (mut context, mut sum) = (CausalContext::new(), 0_u64);
        for dot in added.into_iter().map(|(replica, seq)| dot(replica, seq)) {
            let (mut plain, change) = (context.clone(), context.add_with_hash_delta(dot));
            prop_assert_eq!((plain.add(dot), &plain), (change.is_some(), &context));
            sum = sum.wrapping_add(change.unwrap_or(0));
            prop_assert_eq!(sum, context.hash_where(|_| true));
        }
    }

    #[test]
    fn is_known_to_ignores_the_excluded_author(a in arbitrary_dots(), b in arbitrary_dots(), aside in 0_u64..4) {
        let known = |ours: &DotSet, theirs: &DotSet, aside: &[ReplicaId]| context(ours).is_subset_ignoring(&context(theirs), aside);
        let rest = |dots: &DotSet| dots.iter().filter(|dot| dot.replica.0 != aside).copied().collect::<DotSet>();
        let union: DotSet = a.union(&b).copied().collect();
        let mut less = union.clone();
        less.pop_last();
        for (ours, theirs) in [(&a, &b), (&a, &union), (&union, &less), (&less, &union)] {
            prop_assert_eq!(known(ours, theirs, &[]), ours.is_subset(theirs));
            prop_assert_eq!(known(ours, theirs, &[ReplicaId(aside)]), rest(ours).is_subset(&rest(theirs)));
        }
    }

    #[test]
    fn adding_a_range_equals_adding_its_dots(a in arbitrary_dots(), replica in 0_u64..4, first in 0_u64..50, more in 0_u64..9) {
        let mut by_range = context(&a);
        let mut by_dots = context(&a);
        let news = by_range.add_range(ReplicaId(replica), first, first + more);
        let each = (first..=first + more).map(|seq| by_dots.add(dot(replica, seq)));
        prop_assert_eq!(news, each.fold(false, |any, news| any | news));
        prop_assert_eq!(by_range, by_dots);
    }

    #[test]
    fn joining_is_commutative_associative_and_idempotent(a in arbitrary_dots(), b in arbitrary_dots(), c in arbitrary_dots()) {
        let a = context(&a);
        let b = context(&b);
        let c = context(&c);
        prop_assert_eq!(joined(a.clone(), &b), joined(b.clone(), &a));
        prop_assert_eq!(joined(joined(a.clone(), &b), &c), joined(a.clone(), &joined(b, &c)));
        prop_assert_eq!(joined(a.clone(), &a), a);
    }

    #[test]
    fn contiguous_contexts_are_vector_clocks(a in prop::collection::vec(0_u64..30, 4), b in prop::collection::vec(0_u64..30, 4)) {
        let clock = |seqs: &[u64]| -> crdts::VClock<usize> {
            seqs.iter().enumerate().filter(|(_, seq)| **seq > 0).map(|(actor, seq)| crdts::Dot::new(actor, *seq)).collect()
        };
        let context = |seqs: &[u64]| {
            let mut context = CausalContext::new();
            for (replica, seq) in seqs.iter().enumerate() {
                context.add_range(ReplicaId(replica as u64), 1, *seq);
            }
            context
        };
        let (mut ours, mut oracle) = (context(&a), clock(&a));
        prop_assert!(ours.validate_merge(&context(&b)).is_ok());
        CvRDT::merge(&mut ours, context(&b));
        oracle.merge(clock(&b));
        prop_assert!((0..4).all(|actor| ours.contiguous_seq(ReplicaId(actor as u64)) == oracle.get(&actor)));
        prop_assert_eq!(ours.includes(&context(&a)), oracle >= clock(&a));
    }

    #[test]
    fn a_context_survives_encoding(a in arbitrary_dots()) {
        let context = context(&a);
        let bytes = postcard::to_stdvec(&context).unwrap();
        prop_assert_eq!(postcard::from_bytes::<CausalContext>(&bytes).unwrap(), context);
    }

    #[test]
    fn only_the_normal_form_is_decoded(bytes in prop::collection::vec(0_u8..6, 0..30)) {
        if let Ok((context, rest)) = postcard::take_from_bytes::<CausalContext>(&bytes) {
            let again = postcard::to_stdvec(&context).unwrap();
            prop_assert_eq!(&bytes[..bytes.len() - rest.len()], &again[..]);
        }
    }
}

#[test]
fn the_highest_sequence_number_does_not_overflow() {
    let mut context = CausalContext::new();
    assert!(!context.add(dot(1, 0)), "there is no write 0");
    assert!(context.add(dot(1, u64::MAX)) && !context.add(dot(1, u64::MAX)));
    assert!(context.add_range(ReplicaId(1), 1, u64::MAX - 1));
    assert_eq!((context.contiguous_seq(ReplicaId(1)), context.interval_count()), (u64::MAX, 1));
    assert!(!context.add_range(ReplicaId(1), 5, u64::MAX) && context.contains(dot(1, u64::MAX)));
}

#[cfg(feature = "slow-tests")]
#[test]
fn too_many_intervals_are_neither_sent_nor_accepted() {
    let dots = (0..CausalContext::MAX_INTERVALS as u64 + 100).map(|n| dot(n % 3, 2 + 2 * (n / 3)));
    let fragmented: CausalContext = dots.collect();
    assert!(fragmented.interval_count() > CausalContext::MAX_INTERVALS);
    let sent: CausalContext = postcard::from_bytes(&postcard::to_stdvec(&fragmented).unwrap()).unwrap();
    assert!(sent.interval_count() <= CausalContext::MAX_INTERVALS && fragmented.includes(&sent));
    let extra = vec![(2_u64, 0_u64); CausalContext::MAX_INTERVALS];
    let forged = postcard::to_stdvec(&vec![(ReplicaId(1), 0_u64, extra)]).unwrap();
    assert!(postcard::from_bytes::<CausalContext>(&forged).is_err());
}

/// Otherwise, a session could not send it, and would fail each time.
#[cfg(feature = "slow-tests")]
#[test]
fn an_encoded_context_fits_into_a_frame() {
    let mut holes = CausalContext::new();
    for first in (1..60_000_u64).map(|n| n << 48) {
        holes.add_range(ReplicaId(1), first, first + (1 << 47));
    }
    let replicas = (0..70_000_u64).map(|n| dot(u64::MAX - n, 1));
    for context in [holes, replicas.collect()] {
        let bytes = postcard::to_stdvec(&context).unwrap();
        assert!(bytes.len() <= CausalContext::MAX_BYTES + 3, "{} bytes", bytes.len());
        let sent: CausalContext = postcard::from_bytes(&bytes).unwrap();
        assert!(sent.interval_count() > 30_000 && context.includes(&sent), "{} intervals", sent.interval_count());
        assert_eq!(postcard::to_stdvec(&sent).unwrap(), bytes);
    }
}

#[test]
fn only_the_bases_of_chosen_replicas_are_kept() {
    let mut context: CausalContext = [dot(1, 1), dot(1, 3), dot(2, 1), dot(3, 2)].into_iter().collect();
    context.retain_contiguous(|replica| replica != ReplicaId(2));
    assert_eq!(context, [dot(1, 1)].into_iter().collect());
    assert_eq!((context.interval_count(), context.replicas_with_gaps().count()), (1, 0));
}

#[test]
fn hashes_are_stable() {
    // Golden values: if they change, replicas of different versions repair endlessly.
    let context: CausalContext = [dot(1, 1), dot(1, 2), dot(2, 1), dot(2, 5), dot(2, 6)].into_iter().collect();
    let hashes = [1, 2, 3].map(|replica| context.replica_hash(ReplicaId(replica)));
    assert_eq!(hashes, [13_917_986_115_785_351_914, 7_525_870_729_860_409_596, 0]);
}
