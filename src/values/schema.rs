//! Describes the types of a table as text, which nodes compare.

use super::value::TableValue;

/// Describes the types of a table by their names without paths: `String -> Lww<Car>`. Two programs that use the same
/// names are assumed to mean the same types.
pub fn describe_schema<K, T: TableValue>() -> String {
    format!("{} -> {}", strip_module_paths(std::any::type_name::<K>()), strip_module_paths(T::type_name()))
}

/// The name of a type without paths: of names joined by `::`, only the last one remains.
pub(crate) fn strip_module_paths(name: &str) -> String {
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
    use crate::values::{Counter, Lww, Set};

    struct Car;

    #[test]
    fn types_are_named_without_their_paths() {
        assert_eq!(describe_schema::<String, Counter>(), "String -> Counter");
        assert_eq!(describe_schema::<(String, u8), Lww<Vec<Option<u32>>>>(), "(String, u8) -> Lww<Vec<Option<u32>>>");
        assert_eq!(describe_schema::<[u8; 16], Set<std::net::IpAddr>>(), "[u8; 16] -> Set<IpAddr>");
        assert_eq!(strip_module_paths(std::any::type_name::<&'static Car>()), "&Car");
    }
}
