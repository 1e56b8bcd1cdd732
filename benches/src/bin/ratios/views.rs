//! `Ordered` and `Index`: many rows in a view, and many views of a table.

use crate::lab::many;
use crate::meter::{each, once};
use crate::suite::Suite;

pub fn cases(suite: &mut Suite) {
    ordered(suite);
    indexes(suite);
}

fn ordered(suite: &mut Suite) {
    suite.case("Table::ordered", 600).run(async |lab, n| {
        let table = lab.rows(n);
        once(|| table.ordered());
    });
    suite.case("Ordered: insert", 600).run(async |lab, n| {
        let ordered = lab.rows(0).ordered();
        each(n, |i| ordered.table().insert(&i, &i).unwrap());
    });
    suite.case("Ordered: remove", 600).run(async |lab, n| {
        let ordered = lab.rows(n).ordered();
        each(n, |i| ordered.table().remove(&i).unwrap());
    });
    suite.case("Ordered::first, last", 600).run(async |lab, n| {
        let ordered = lab.rows(n).ordered();
        each(n, |_| (ordered.first(), ordered.last()));
    });
    suite.case("Ordered::range", 600).run(async |lab, n| {
        let ordered = lab.rows(n).ordered();
        each(n, |i| ordered.range(i..i + 3).count());
    });
    suite.case("Ordered::iter", 600).run(async |lab, n| {
        let ordered = lab.rows(n).ordered();
        once(|| ordered.iter().count());
    });
    suite.case("Ordered: take the first, as a queue does", 600).run(async |lab, n| {
        let ordered = lab.rows(n).ordered();
        each(n, |_| ordered.table().remove(&ordered.first().unwrap().0).unwrap());
    });
}

fn indexes(suite: &mut Suite) {
    suite.case("Table::index", 600).documented("Table::index").run(async |lab, n| {
        let table = lab.rows(n);
        once(|| table.index(|_, value| *value));
    });
    suite.case("Index: insert and remove, all with one index key", 600).run(async |lab, n| {
        let table = lab.rows(0);
        let _index = table.index(|_, _| 0);
        once(|| {
            (0..n).for_each(|i| table.insert(&i, &i).unwrap());
            (0..n).for_each(|i| _ = table.remove(&i).unwrap());
        });
    });
    suite.case("Index::get", 600).run(async |lab, n| {
        let index = lab.rows(n).index(|_, value| *value);
        each(n, |i| index.get(&i).count());
    });
    suite.case("Index::range", 600).run(async |lab, n| {
        let index = lab.rows(n).index(|_, value| *value);
        each(n, |i| index.range(&i..&(i + 3)).count());
    });
    suite.case("Index::keys", 600).documented("Index::keys").run(async |lab, n| {
        let index = lab.rows(n).index(|_, value| *value);
        once(|| index.keys());
    });
    suite.case("Index::len, is_empty, left_out", 600).run(async |lab, n| {
        let index = lab.rows(n).index(|_, value| *value);
        each(n, |_| (index.len(), index.is_empty(), index.left_out()));
    });
    suite.case("many indexes: create and drop", 80).run(async |lab, n| {
        let table = lab.rows(1);
        once(|| drop(many(n, |_| table.index(|_, value| *value))));
    });
    suite.case("many indexes: one insert", 80).run(async |lab, n| {
        let table = lab.rows(1);
        let _indexes = many(n, |_| table.index(|_, value| *value));
        once(|| table.insert(&1, &1).unwrap());
    });
}
