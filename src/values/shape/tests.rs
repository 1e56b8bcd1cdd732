//! Pairs of generated types. The oracle compares values, and knows nothing of shapes.

mod generated;

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use self::generated::{Kind, Type, Value};
use super::record::TableShape;
use super::{Shape, ShapeRecord, find_conflicts, read_resized};
use crate::values::codec::row_codec::decode_value;

const PAIRS: u64 = 3_000;
const VALUES_OF_ONE_PAIR: usize = 12;

fn record_of(of: &Type) -> ShapeRecord {
    let value = of.as_current(Shape::of::<Value>);
    assert!(!value.nodes.contains(&super::ShapePart::Unknown), "{of:?}");
    ShapeRecord::new(TableShape { form: "lww".to_owned(), key: Shape::of::<u8>(), value }, "", &[])
}

/// Whether `reader` may open a table of `writer`. If so, no row of it is misread, and with `reads_all` each is read.
fn opens(writer: &Type, reader: &Type, reads_all: bool, rng: &mut SmallRng) -> bool {
    let records = [record_of(writer), record_of(reader)];
    if !find_conflicts(&records[1], &records).is_empty() {
        return false;
    }
    let appended = records[1].shape.appended_fields(&records);
    for _ in 0..VALUES_OF_ONE_PAIR {
        let mut row = Vec::new();
        let written = writer.draw_value(rng, &mut row);
        let read = reader.as_current(|| decode_value(&row).ok().or_else(|| Some(read_resized(&row, appended).ok()?.0)));
        let is_right = read.as_ref().map_or(!reads_all, |read: &Value| read.agrees_with(&written));
        assert!(is_right, "{written:?} of {writer:?} is {read:?} to {reader:?}");
    }
    true
}

#[cfg(feature = "slow-tests")]
#[test]
fn no_edit_makes_a_row_read_as_another_value() {
    let mut refused = 0;
    for seed in 0..PAIRS {
        let mut rng = SmallRng::seed_from_u64(seed);
        let old = Type::draw(&mut rng);
        let mut new = old.clone();
        for _ in 0..rng.random_range(1..=3) {
            new.edit_somewhere(&mut rng);
        }
        let opens_forward = opens(&old, &new, false, &mut rng);
        assert_eq!(opens(&new, &old, false, &mut rng), opens_forward, "a rollback must be as safe: {old:?} {new:?}");
        refused += u64::from(!opens_forward);
    }
    assert!((PAIRS / 2..PAIRS * 19 / 20).contains(&refused), "{refused} pairs say too little");
}

#[cfg(feature = "slow-tests")]
#[test]
fn no_safe_edit_is_refused() {
    for seed in 0..PAIRS / 3 {
        let mut rng = SmallRng::seed_from_u64(seed);
        let old = Type::draw(&mut rng);
        let mut new = old.clone();
        new.rename_types();
        new.append_variants(&mut rng);
        if let Kind::Struct(fields) = &mut new.kind {
            fields.push(("appended", Type::leaf(&mut rng)));
        }
        assert!(opens(&old, &new, true, &mut rng) && opens(&new, &old, false, &mut rng), "{old:?} {new:?}");
    }
}

#[test]
fn the_stored_form_of_a_record_stays() {
    #[derive(serde::Deserialize)]
    #[expect(dead_code, reason = "only its shape is used")]
    enum State {
        Open,
        Paid { at: Option<u64> },
    }
    type Order = (State, Vec<bool>, std::collections::BTreeMap<u8, u8>);
    let shape = TableShape { form: "lww".to_owned(), key: Shape::default(), value: Shape::of::<Order>() };
    let record = ShapeRecord::new(shape, "Order", &["Old, shape 0000000000000007".to_owned()]);
    let stored = b"\x01\x03lww\x00\x0a\x05\x03\x01\x06\x08\x07\x02\x01\x04Open\x02\x01\x04Paid\x03\x01\x02()\x06\x01\
        \x01\x02at\x04\x02\x05\x01\x03u64\x03\x07\x01\x04bool\x04\x09\x09\x01\x02u8\x01\x07\x05Order";
    assert_eq!(record.encode().escape_ascii().to_string(), stored.escape_ascii().to_string());
    assert_eq!(ShapeRecord::decode(stored).as_ref(), Some(&record));
    assert_eq!(record.stored_types(), "Order, shape c08040c228b3b636");
}
