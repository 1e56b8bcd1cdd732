//! Finds the name that a misspelled name probably meant.

/// How alike two names must be, from 0 to 1: two of five letters may be wrong.
const MIN_SUGGESTION_SIMILARITY: f64 = 0.6;

/// The similarity of a name that ends the text, as `net` in `cluster_net`. A name with one wrong letter is more alike.
const SUFFIX_SIMILARITY: f64 = 0.7;

/// The name that is spelt most like `text`, if any is similar enough. Case does not count, and `-` equals `_`.
pub(crate) fn closest_name<'a>(text: &str, names: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    closest_among(text, &mut names.into_iter())
}

fn closest_among<'a>(text: &str, names: &mut dyn Iterator<Item = &'a str>) -> Option<&'a str> {
    let normalize = |name: &str| name.to_ascii_lowercase().replace('-', "_");
    let text = normalize(text);
    let letters = text.chars().count();
    let alike = |name: &str| {
        let name = normalize(name);
        let is_last = text.strip_suffix(&name).is_some_and(|rest| rest.ends_with('_'));
        // A much longer text is not similar, and comparing it takes much time and memory.
        let spelling =
            if letters > 2 * name.len() { 0.0 } else { strsim::normalized_damerau_levenshtein(&text, &name) };
        if is_last { spelling.max(SUFFIX_SIMILARITY) } else { spelling }
    };
    let found = names.map(|name| (alike(name), name)).max_by(|one, other| one.0.total_cmp(&other.0))?;
    (found.0 >= MIN_SUGGESTION_SIMILARITY).then_some(found.1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_nearest_name_is_found_unless_all_are_far_off() {
        let keys = ["cluster", "net", "port", "own_port", "peers", "roles"];
        for (text, meant) in [
            ("cluster_net", Some("net")),
            ("prot", Some("port")),
            ("ownport", Some("own_port")),
            ("own-port", Some("own_port")),
            ("PORT", Some("port")),
            ("role", Some("roles")),
            ("colour", None),
            ("", None),
        ] {
            assert_eq!(closest_name(text, keys), meant, "{text}");
        }
        assert_eq!(closest_name("port", []), None);
    }
}
