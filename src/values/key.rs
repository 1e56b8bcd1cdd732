//! In which forms the key of a row can be given.

use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Allows a table key to be passed in the borrowed form `&Q`, such as `&str` for a `String`, or a slice for a `Vec`.
///
/// The owned and the borrowed form must serialize to the same bytes. [`Borrow`](std::borrow::Borrow) does not guarantee
/// that: an array borrows as a slice, but serde serializes the two differently.
///
/// # Examples
///
/// ```
/// # unisono::internal::example::with_node(async |cluster| {
/// let cars = cluster.table::<String, unisono::Lww<u32>>("cars")?;
/// cars.insert(&String::from("ABC 123"), &417)?;
/// assert_eq!(cars.get("ABC 123"), Some(417)); // `String: BorrowKey<str>`
/// # Ok(()) }).unwrap();
/// ```
pub trait BorrowKey<Q: ?Sized> {}

impl<K: ?Sized> BorrowKey<K> for K {}
impl BorrowKey<str> for String {}
impl BorrowKey<Path> for PathBuf {}
impl<T> BorrowKey<[T]> for Vec<T> {}
impl<T: ?Sized> BorrowKey<T> for Box<T> {}
impl<T: ?Sized> BorrowKey<T> for Arc<T> {}

#[cfg(test)]
mod tests {
    use serde::Serialize;

    use super::*;
    use crate::values::encode_key;

    fn assert_same_encoding<K: BorrowKey<Q> + Serialize, Q: Serialize + ?Sized>(key: &K, given: &Q) {
        assert_eq!(encode_key(key), encode_key(given));
    }

    #[test]
    fn both_forms_of_a_key_have_the_same_bytes() {
        assert_same_encoding(&7_u64, &7);
        assert_same_encoding(&"ABC 123".to_owned(), "ABC 123");
        assert_same_encoding(&PathBuf::from("/tmp"), Path::new("/tmp"));
        assert_same_encoding(&vec![1_u16, 300], &[1_u16, 300][..]);
        assert_same_encoding(&Box::<str>::from("ABC 123"), "ABC 123");
        assert_same_encoding(&Arc::<str>::from("ABC 123"), "ABC 123");
    }
}
