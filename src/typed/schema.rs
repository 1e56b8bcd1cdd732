//! Describes the types of a table as text, which nodes compare.

use super::bounded_decode::MAX_DECODE_NESTING_DEPTH;
use super::value::TableValue;

/// Describes the types of a table by their names without paths: `String -> Lww<Car>`. Two programs that use the same
/// names are assumed to mean the same types.
pub fn describe_schema<K, T: TableValue>() -> String {
    format!("{} -> {}", strip_module_paths(std::any::type_name::<K>()), strip_module_paths(std::any::type_name::<T>()))
}

/// Whether a type consists only of standard types that can always be decoded. A name that is not known here gives
/// `false`, so a compiler that names types differently only causes checks that are not needed.
pub(crate) fn is_always_decodable<K>() -> bool {
    const PRIMITIVE_TYPE_NAMES: &str = "bool char str u8 u16 u32 u64 u128 usize i8 i16 i32 i64 i128 isize f32 f64";
    const STD_TYPE_NAMES: [&str; 4] =
        ["alloc::string::String", "alloc::vec::Vec", "alloc::boxed::Box", "core::option::Option"];
    let is_length = |word: &str| word.bytes().all(|byte| byte.is_ascii_digit());
    let is_known = |word: &str| {
        is_length(word) || STD_TYPE_NAMES.contains(&word) || PRIMITIVE_TYPE_NAMES.split(' ').any(|known| known == word)
    };
    let name = std::any::type_name::<K>();
    // The decoder limits the depth, and the number of parts that take no bytes.
    let is_bounded = name.matches(['<', '(', '[']).count() < MAX_DECODE_NESTING_DEPTH / 2
        && !name.contains("()")
        && !name.contains("; 0]");
    is_bounded && name.split(['<', '>', '(', ')', '[', ']', ',', ';', ' ']).all(is_known)
}

/// The name of a type without paths: of names joined by `::`, only the last one remains.
fn strip_module_paths(name: &str) -> String {
    let is_name = |c: char| c.is_alphanumeric() || c == '_' || c == ':';
    let mut out = String::with_capacity(name.len());
    let mut rest = name;
    while let Some(c) = rest.chars().next() {
        let end = rest.find(|c| !is_name(c)).unwrap_or(rest.len());
        if end == 0 {
            out.push(c);
            rest = &rest[c.len_utf8()..];
        } else {
            out.push_str(rest[..end].rsplit("::").next().unwrap_or_default());
            rest = &rest[end..];
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::typed::{Counter, Lww, Set};

    struct Car;

    #[test]
    fn only_standard_types_are_always_readable() {
        assert!(is_always_decodable::<String>() && is_always_decodable::<(u64, Option<Vec<[u8; 16]>>)>());
        assert!(!is_always_decodable::<Car>() && !is_always_decodable::<(u8, Vec<serde_json::Value>)>());
    }

    #[test]
    fn types_are_named_without_their_paths() {
        assert_eq!(describe_schema::<String, Counter>(), "String -> Counter");
        assert_eq!(describe_schema::<(String, u8), Lww<Vec<Option<u32>>>>(), "(String, u8) -> Lww<Vec<Option<u32>>>");
        assert_eq!(describe_schema::<[u8; 16], Set<std::net::IpAddr>>(), "[u8; 16] -> Set<IpAddr>");
        assert_eq!(strip_module_paths(std::any::type_name::<&'static Car>()), "&Car");
    }
}
