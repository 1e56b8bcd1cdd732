//! Roles and labels in a file.

use std::time::Duration;

use super::Settings;
use crate::roles::{Handover, PartitionPolicy, Restarts, RoleSpec};

#[test]
fn a_file_can_set_every_field_of_a_role() {
    let text = r#"
        labels = { zone = "a", disk = "ssd" }

        [[roles]]
        name = "gate-1"
        kind = "gate"
        arguments = "north"
        count = 3
        revision = 2
        requires = { disk = "ssd" }
        apart_from = ["siren"]
        spread_over = "zone"
        partition = { quorum = 3 }
        handover = "make_before_break"
        stop_grace = "250ms"

        [roles.restarts]
        max_failures = 0
        exclusion = "5s"

        [[roles]]
        name = "siren"
        kind = "siren"
        partition = "majority"
    "#;
    let config = Settings::from_toml_str(text).unwrap().config;
    config.check().unwrap();
    let gate = RoleSpec::new("gate-1").kind("gate").arguments("north").count(3).revision(2);
    let gate = gate.only_on("disk", "ssd").apart_from("siren").spread_over("zone");
    let gate = gate.partition(PartitionPolicy::Quorum(3)).handover(Handover::MakeBeforeBreak);
    let restarts = Restarts { max_failures: 0, exclusion: Duration::from_secs(5), ..Restarts::default() };
    let gate = gate.restarts(restarts).stop_grace(Duration::from_millis(250));
    let siren = RoleSpec::new("siren").partition(PartitionPolicy::Majority);
    assert_eq!(config.roles, [gate, siren]);
    assert_eq!(config.labels.len(), 2);
}

#[test]
fn a_wrong_field_of_a_role_or_a_label_is_named() {
    // A value that cannot be read is shown with its line.
    for (line, key, shown) in [
        ("count = -1", "count", "count = -1"),
        ("count = \"two\"", "count", "invalid type"),
        ("revision = 1.5", "revision", "invalid type"),
        ("requires = [\"zone\"]", "requires", "invalid type"),
        ("requires = { zone = 1 }", "requires", "invalid type"),
        ("apart_from = \"siren\"", "apart_from", "invalid type"),
        ("spread_over = [\"zone\"]", "spread_over", "invalid type"),
        ("partition = \"minority\"", "partition", "minority"),
        ("partition = { quorum = -1 }", "partition", "quorum"),
        ("handover = \"make-before-break\"", "handover", "make-before-break"),
        ("restarts = { max_failurs = 1 }", "restarts", "max_failurs"),
        ("stop_grace = \"soon\"", "stop_grace", "expected a duration such as"),
        ("stop_grace = -1", "stop_grace", "expected a duration such as"),
        ("spread = \"zone\"", "spread", "unknown field"),
    ] {
        let text = format!("[[roles]]\nname = \"gate\"\nkind = \"gate\"\n{line}");
        let error = Settings::from_toml_str(&text).unwrap_err();
        assert_eq!(error.field(), key, "{error}");
        assert!(error.to_string().contains(shown) && error.to_string().contains("line 4"), "{error}");
    }
    // A value that can be read but makes no sense is refused by the check.
    for (line, shown) in [
        ("count = 0", "roles.gate: count"),
        ("requires = { zone = \"\" }", "roles.gate: requires"),
        ("apart_from = [\"\"]", "roles.gate: apart_from"),
        ("apart_from = [\"gate\"]", "roles.gate: apart_from"),
        ("spread_over = \"\"", "roles.gate: spread_over"),
        ("partition = { quorum = 0 }", "roles.gate: partition"),
        (
            "restarts = { backoff_first = \"20s\" }",
            "roles.gate: restarts: backoff_first = 20s exceeds backoff_max = 10s",
        ),
    ] {
        let text = format!("[[roles]]\nname = \"gate\"\nkind = \"gate\"\n{line}");
        let error = Settings::from_toml_str(&text).unwrap().check().unwrap_err();
        assert_eq!(error.field(), "roles", "{error}");
        assert!(error.to_string().starts_with(shown), "{error}");
    }
    let error = Settings::from_toml_str("labels = { zone = \"\" }").unwrap().check().unwrap_err();
    assert_eq!(error.field(), "labels");
    assert_eq!(Settings::from_toml_str("labels = [\"zone\"]").unwrap_err().field(), "labels");
}
