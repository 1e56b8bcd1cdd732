//! The command `entity`: types, their notable entities, and one entity.

use std::time::Duration;

use serde_json::{Value, json};
use unisono::internal::text::format_duration;

use super::views::{TextTable, format_cell, format_timestamp, json_array_items};

pub(crate) fn types_table(list: &Value) -> TextTable {
    TextTable::new(["type", "shards running", "entities here", "failures here", "saved states"], list, |it| {
        let shards = format!("{}/{}", it["shards_running"], it["shards"]);
        let [name, active, failures] = ["name", "active", "failures"].map(|field| format_cell(&it[field]));
        [name, shards, active, failures, format_cell(&it["saved"]["states"])]
    })
}

pub(crate) fn format_type(report: &Value) -> String {
    let table = |list: &Value| {
        TextTable::new(["key", "node", "state", "waiting", "calls a minute"], list, |it| {
            let [key, node, waiting, calls] =
                ["key", "node", "waiting", "calls_per_minute"].map(|field| format_cell(&it[field]));
            [key, node, format_activity(it), waiting, calls]
        })
    };
    let mut text = format!("{} entities are running\n", report["entities"]);
    for host in json_array_items(&report["silent"]) {
        text += &format!("{} does not answer: {}\n", format_cell(&host["node"]), format_cell(&host["error"]));
    }
    if !report["failing"][0].is_null() {
        let columns = ["key", "error"];
        let failing = TextTable::new(columns, &report["failing"], |it| columns.map(|field| format_cell(&it[field])));
        text += &format!("\nfailing alarms and outboxes\n{failing}\n");
    }
    text + &format!("\nstuck\n{}\n\nbusiest\n{}", table(&report["stuck"]), table(&report["busiest"]))
}

pub(crate) fn format_entity(report: &Value) -> String {
    let mut lines = vec![
        ("key", format_cell(&report["key"])),
        ("shard", format_cell(&report["shard"])),
        ("node", format_cell(&report["node"])),
    ];
    let activity = &report["activity"];
    if report["problem"].is_string() {
        lines.push(("problem", format_cell(&report["problem"])));
    } else if activity.is_null() {
        lines.push(("state", "not running; the next call starts it".to_owned()));
    } else {
        lines.push(("state", format_activity(activity)));
        lines.push(("waiting", format!("{} messages", activity["waiting"])));
        lines.push(("calls", format!("{} in the last minute", activity["calls_per_minute"])));
    }
    let saved = &report["saved"];
    if !saved.is_null() {
        let state =
            if saved["is_hidden"] == true { "not shown without `show_rows`".into() } else { saved["state"].clone() };
        lines.push(("saved", format_cell(&state)));
        lines.push(("alarm", format_alarm(saved)));
        lines.push(("outbox", format!("{} jobs", saved["outbox"])));
        lines.extend(saved["error"].is_string().then(|| ("error", format_cell(&saved["error"]))));
        let conflicts = format!(
            "{} unresolved; retained conflicting versions: {}",
            saved["conflicts"],
            format_cell(&saved["kept"])
        );
        lines.push(("conflicts", conflicts));
    }
    lines.iter().map(|(name, text)| format!("{name:11}{text}\n")).collect()
}

fn format_alarm(saved: &Value) -> String {
    if saved["alarm_at_ms"].is_null() {
        return "-".to_owned();
    }
    format_timestamp(&json!({ "at_ms": saved["alarm_at_ms"] }))
}

fn format_activity(activity: &Value) -> String {
    let state = format_cell(&activity["state"]).replace('_', " ");
    let Some(millis) = activity["busy_ms"].as_u64() else { return state };
    let lasted = Duration::from_millis(if millis < 1_000 { millis } else { millis - millis % 1_000 });
    format!("{state} for {}", format_duration(lasted))
}
