//! [`RoundTripCache`]: tells whether a value is built like one that has come back equal, so that it needs no check.
//!
//! The *shape* of a value is a hash of its type, and of the fields, variants and options that it has. Each element of a
//! list or map has a shape of its own, so the length does not matter. Of a number or a text, only the type counts.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;

/// A thread forgets all shapes when it knows more. That only repeats checks.
const MAX_KNOWN_SHAPES: usize = 4_096;

thread_local! {
    static KNOWN_SHAPES: RefCell<BTreeSet<u64>> = const { RefCell::new(BTreeSet::new()) };
}

/// The parts of a shape that have no name.
#[derive(Clone, Copy)]
pub(super) enum ShapeToken {
    WithNames = 1,
    None,
    Some,
    Collection,
    Element,
    TwoForms,
    WideInteger,
    Bytes,
    ByteList,
}

/// The shapes of one value, while it is serialized.
#[derive(Default)]
pub(super) struct RoundTripCache {
    is_tracked: bool,
    current: Cell<u64>,
    new: RefCell<Vec<u64>>,
    /// Whether the hashes leave out something that matters.
    is_incomplete: Cell<bool>,
}

/// The state of a list or a map.
#[derive(Clone, Copy)]
pub(super) struct CollectionShape {
    /// Of the value up to the collection.
    outer: u64,
    last_element: u64,
}

impl RoundTripCache {
    /// With `Default`, nothing is looked up.
    #[inline]
    pub(super) fn tracked(type_name: &'static str) -> Self {
        Self { is_tracked: true, current: Cell::new(mix(0, address_of(type_name))), ..Self::default() }
    }

    #[inline]
    pub(super) fn current(&self) -> u64 {
        self.current.get()
    }

    /// Goes back to an earlier result of `current`.
    pub(super) fn rewind(&self, shape: u64) {
        self.current.set(shape);
    }

    #[inline]
    pub(super) fn add(&self, token: ShapeToken) {
        self.current.set(mix(self.current(), token as u64));
    }

    #[inline]
    pub(super) fn add_name(&self, name: &'static str) {
        self.current.set(mix(self.current(), address_of(name)));
    }

    pub(super) fn mark_incomplete(&self) {
        self.is_incomplete.set(true);
    }

    #[inline]
    pub(super) fn begin_collection(&self) -> CollectionShape {
        self.add(ShapeToken::Collection);
        CollectionShape { outer: self.current(), last_element: self.current() }
    }

    #[inline]
    pub(super) fn begin_element(&self, collection: CollectionShape) {
        self.current.set(mix(collection.outer, ShapeToken::Element as u64));
    }

    #[inline]
    pub(super) fn end_element(&self, collection: &mut CollectionShape) {
        let element = self.current.replace(collection.outer);
        if element != collection.last_element {
            collection.last_element = element;
            self.look_up(element);
        }
    }

    /// Call this once, after the value is serialized.
    #[inline]
    pub(super) fn are_all_known(&self) -> bool {
        self.look_up(self.current());
        self.new.borrow().is_empty() && !self.is_incomplete.get()
    }

    /// The value has come back equal.
    pub(super) fn remember(&self) {
        // An error means that the thread is ending.
        let _ = KNOWN_SHAPES.try_with(|known| {
            let mut known = known.borrow_mut();
            known.extend(self.new.take());
            if known.len() > MAX_KNOWN_SHAPES {
                known.clear();
            }
        });
    }

    fn look_up(&self, shape: u64) {
        if self.is_tracked && KNOWN_SHAPES.try_with(|known| known.borrow().contains(&shape)) != Ok(true) {
            self.new.borrow_mut().push(shape);
        }
    }
}

/// Equal names may have different addresses. That only repeats a check.
#[inline]
fn address_of(name: &'static str) -> u64 {
    (name.as_ptr().addr() as u64) ^ (name.len() as u64).rotate_right(12)
}

#[inline]
fn mix(shape: u64, part: u64) -> u64 {
    (shape.rotate_left(26) ^ part).wrapping_mul(0x9e37_79b9_7f4a_7c15)
}
