//! The lines that the script of release 0.1.0 can read. It fails on any other one.
//!
//! **These lists never change.** What is added later is printed only to a script that asks for it, see
//! [`ALL_LINES_ENV`].

use serde_json::Value;
use unisono::Event;
use unisono::role::StopReason;

use crate::demo::line::{ALL_LINES_ENV, Line};

const RELEASED_LINES: &str = "ready event entered exited overfull missed done refused lot gates roll cars_at rush explained \
    moves members keys findings snapshot story help gone load inspector";

const RELEASED_EVENTS: &str = "joined suspected down left rejoined stalled resumed ready unready converged role_started \
    role_token_raised role_stopped role_aborted role_spec_differs role_removed balance_differs \
    role_unplaced role_placed role_gave_up role_exclusion_over role_overlap role_gap link_broken \
    link_restored clock_ahead islands_merged evicted looked_up machine_taken other_cluster \
    unanswered address_lost address_changed name_taken schema_differs no_common_protocol \
    replica_changed role_moves buckets_repaired not_authentic key_refused keys_changed \
    key_file_ignored rekeyed";

/// The enums within events: the event, its field, and the variants.
const RELEASED_VARIANTS: [(&str, &str, &str); 10] = [
    ("down", "cause", "no_answer refused replaced left told_by"),
    ("role_stopped", "why", "asked failed"),
    ("role_spec_differs", "origin", "configuration run_time"),
    ("balance_differs", "standing", "off sticky even"),
    ("balance_differs", "declared", "off sticky even"),
    ("role_unplaced", "why", "no_kind no_labels all_failed partition apart"),
    ("evicted", "why", "leaves left replaced forgotten down_too_long quota"),
    ("not_authentic", "why", "unknown_key bad_tag plain_here no_key_here"),
    ("keys_changed", "mode", "require prefer"),
    ("rekeyed", "why", "counter_exhausted too_many_senders restored key_removed"),
];

/// Whether the script that started this node has asked for all lines.
pub(crate) fn wants_all_lines() -> bool {
    std::env::var_os(ALL_LINES_ENV).is_some_and(|value| value == "1")
}

/// What to print for a script that has not set [`ALL_LINES_ENV`]; `None` if it could not parse the line.
pub(crate) fn for_released_script(line: Line) -> Option<Line> {
    match line {
        line if serde_json::to_value(&line).is_ok_and(|json| is_released(&json)) => Some(line),
        // The script must learn of every stop, also if it does not know the reason.
        Line::Event { event: Event::RoleStopped { role, .. } } => {
            Some(Line::Event { event: Event::RoleStopped { role, why: StopReason::Asked } })
        }
        _ => None,
    }
}

fn is_released(line: &Value) -> bool {
    let mut fields = RELEASED_VARIANTS.iter().filter(|(event, ..)| line["event"] == *event);
    is_variant_in(&line["line"], RELEASED_LINES)
        && (line["line"] != "event" || is_variant_in(&line["event"], RELEASED_EVENTS))
        && fields.all(|(_, field, variants)| is_variant_in(&line[field], variants))
}

/// A variant is its name, or an object with its name as the only key.
fn is_variant_in(variant: &Value, names: &str) -> bool {
    names.split(' ').any(|name| variant == name || variant.get(name).is_some())
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use unisono::member::CastDropReason;

    use super::*;

    #[test]
    fn a_new_event_is_kept_from_the_released_script() {
        let dropped = Event::CastsDropped { to: "gate-1".to_owned(), why: CastDropReason::Full, count: 1 };
        assert!(for_released_script(Line::Event { event: dropped }).is_none());
        let why = StopReason::Failed { message: "stuck".to_owned() };
        let stopped = Line::Event { event: Event::RoleStopped { role: "gate-1".to_owned(), why } };
        for line in [stopped, Line::Exited { plate: "ABC 123".to_owned() }] {
            assert_eq!(for_released_script(line.clone()).unwrap().json(), line.json());
        }
    }

    #[test]
    fn a_new_line_and_a_new_reason_are_not_released() {
        assert!(is_released(&json!({ "line": "event", "event": "evicted", "why": "down_too_long" })));
        assert!(!is_released(&json!({ "line": "event", "event": "evicted", "why": "towed" })));
        assert!(!is_released(&json!({ "line": "event", "event": "down", "cause": { "towed": 1 } })));
        assert!(!is_released(&json!({ "line": "towed" })));
    }
}
