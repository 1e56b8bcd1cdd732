//! The JSON of an inspector as lines and columns, for the commands and for `top`.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use ratatui::text::Span;
use serde_json::Value;
use unisono::internal::text::{format_duration, format_rfc3339_millis};

use super::output::{json_for_terminal, sanitize_for_terminal};

/// A heading, and rows with as many cells.
pub(crate) struct TextTable {
    pub(crate) heading: Vec<String>,
    pub(crate) rows: Vec<Vec<String>>,
}

impl TextTable {
    pub(crate) fn new<const N: usize>(heading: [&str; N], list: &Value, row: impl Fn(&Value) -> [String; N]) -> Self {
        Self {
            heading: heading.map(str::to_uppercase).into(),
            rows: json_array_items(list).map(|item| row(item).into()).collect(),
        }
    }

    /// A table with one column for each of these JSON fields.
    pub(crate) fn from_json_fields<const N: usize>(fields: [&str; N], list: &Value) -> Self {
        Self::new(fields, list, |item| fields.map(|field| format_cell(&item[field])))
    }

    /// The heading and the rows, with aligned columns.
    pub(crate) fn lines(&self) -> Vec<String> {
        let (all, width) = (|| [&self.heading].into_iter().chain(&self.rows), |cell: &String| Span::raw(cell).width());
        let widest = |column: usize| all().map(|row| width(&row[column])).max().unwrap_or(0);
        let widths: Vec<usize> = (0..self.heading.len()).map(widest).collect();
        let pad = |(cell, widest): (&String, &usize)| cell.clone() + &" ".repeat(widest - width(cell) + 2);
        all().map(|row| row.iter().zip(&widths).map(pad).collect::<String>().trim_end().to_owned()).collect()
    }
}

impl fmt::Display for TextTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.rows.is_empty() { f.write_str("none") } else { f.write_str(&self.lines().join("\n")) }
    }
}

pub(crate) fn json_array_items(list: &Value) -> impl DoubleEndedIterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn join_or_dash(parts: impl Iterator<Item = String>) -> String {
    Some(parts.collect::<Vec<_>>().join(", ")).filter(|text| !text.is_empty()).unwrap_or_else(|| "-".to_owned())
}

/// Each text once, in order, and how often it occurs if that is more than once. A node hosts many shards of an entity
/// type.
fn count_repeats(texts: impl Iterator<Item = String>) -> impl Iterator<Item = String> {
    let mut counts = BTreeMap::<String, usize>::new();
    texts.for_each(|text| *counts.entry(text).or_default() += 1);
    counts.into_iter().map(|(text, count)| if count == 1 { text } else { format!("{text} ({count})") })
}

/// Any value on one line.
pub(crate) fn format_cell(value: &Value) -> String {
    match value {
        Value::Null => "-".to_owned(),
        Value::Bool(yes) => if *yes { "yes" } else { "no" }.to_owned(),
        Value::Number(number) if number.is_f64() => format!("{:.2}", number.as_f64().unwrap_or_default()),
        Value::Number(number) => number.to_string(),
        Value::String(text) => sanitize_for_terminal(text),
        Value::Array(list) => join_or_dash(list.iter().map(format_cell)),
        Value::Object(map) => join_or_dash(
            map.iter().map(|(name, value)| format!("{}={}", sanitize_for_terminal(name), format_cell(value))),
        ),
    }
}

/// The field `text` of a response, which the inspector has formatted already.
pub(crate) fn json_text_field(answer: &Value) -> String {
    answer["text"].as_str().unwrap_or_default().to_owned()
}

pub(crate) fn format_timestamp(item: &Value) -> String {
    // The format ends with the year 9999.
    let at_ms = item["at_ms"].as_u64().filter(|at_ms| *at_ms < 250_000_000_000_000).unwrap_or(0);
    format_rfc3339_millis(at_ms)
}

pub(crate) fn members_table(list: &Value) -> TextTable {
    TextTable::new(
        ["node", "address", "state", "health", "rtt ms", "sealed by", "holds keys", "labels", "note"],
        list,
        |it| {
            let field = |name: &str| format_cell(&it[name]);
            let key = format_cell(it["protection"].get("sealed").unwrap_or(&it["protection"]));
            let note = match (it["why"].is_null(), it["is_self"] == true, it["in_view"] == true) {
                (true, true, _) => "this node".to_owned(),
                (true, _, false) => "not in the view".to_owned(),
                _ => field("why"),
            };
            [
                field("node"),
                field("address"),
                if it["cordoned"] == true { format!("{}, cordoned", field("liveness")) } else { field("liveness") },
                field("health"),
                field("round_trip_ms"),
                key,
                field("keys"),
                field("labels"),
                note,
            ]
        },
    )
}

pub(crate) fn roles_table(list: &Value) -> TextTable {
    TextTable::new(["role", "kind", "running", "on", "note"], list, |it| {
        let others = json_array_items(&it["hosts"]).filter(|host| host["state"] != "running");
        let others = others.map(|host| format!("{} on {}", format_cell(&host["state"]), format_cell(&host["node"])));
        let note =
            join_or_dash(it["unplaced"].as_str().map(sanitize_for_terminal).into_iter().chain(count_repeats(others)));
        let running = format!("{}/{}", json_array_items(&it["running"]).count(), it["wanted"]);
        let nodes = join_or_dash(count_repeats(json_array_items(&it["running"]).map(format_cell)));
        [format_cell(&it["name"]), format_cell(&it["kind"]), running, nodes, note]
    })
}

pub(crate) fn role_moves_table(list: &Value) -> TextTable {
    let row = |it: &Value| {
        [
            format_timestamp(it),
            format_cell(&it["role"]) + &it["shards"].as_u64().map(|count| format!(" ({count})")).unwrap_or_default(),
            format_cell(&it["from"]),
            format_cell(&it["to"]),
            format_cell(&it["why"]),
        ]
    };
    TextTable::new(["time", "role", "from", "to", "why"], list, row)
}

pub(crate) fn table_summaries_table(list: &Value) -> TextTable {
    TextTable::from_json_fields(["name", "form", "rows", "bytes", "tombstones", "local"], list)
}

pub(crate) fn queues_table(list: &Value) -> TextTable {
    TextTable::new(["queue", "waiting", "running", "failed", "oldest due for", "workers"], list, |it| {
        let field = |name: &str| format_cell(&it[name]);
        let wait = Duration::from_secs(it["longest_wait_ms"].as_u64().unwrap_or(0) / 1_000);
        [
            field("name"),
            field("waiting"),
            field("running"),
            field("failed"),
            format_duration(wait),
            field("workers") + if it["is_paused"] == true { ", paused" } else { "" },
        ]
    })
}

pub(crate) fn format_job_state(job: &Value) -> String {
    let field = |name: &str| format_cell(&job[name]);
    match job["state"].as_str() {
        Some("waiting") => format!("waiting; due at {}; attempts so far: {}", format_timestamp(job), field("attempts")),
        Some("running") => format!("running on {} (attempt {})", field("node"), field("attempts")),
        Some("failed") => {
            format!("failed permanently (dead-lettered) in attempt {}: {}", field("attempts"), field("error"))
        }
        _ => "unknown: the job has finished, was discarded, or is not in the queue yet".to_owned(),
    }
}

/// As JSON, if the bare text would hide something. `page/lists.js` of the inspector has the same rule.
fn format_job_id(id: &Value) -> String {
    let text = id.as_str().unwrap_or_default();
    let json = json_for_terminal(id);
    let is_plain = !text.is_empty() && json.len() == text.len() + 2 && !text.contains(char::is_whitespace);
    if is_plain { text.to_owned() } else { json }
}

pub(crate) fn failed_jobs_table(list: &Value) -> TextTable {
    TextTable::new(["id", "failed", "attempts", "error", "job"], list, |it| {
        let field = |name: &str| format_cell(&it[name]);
        [
            format_job_id(&it["id"]),
            format_timestamp(it),
            field("attempts"),
            field("error"),
            json_for_terminal(&it["job"]),
        ]
    })
}

pub(crate) fn node_loads_table(list: &Value) -> TextTable {
    TextTable::new(["node", "score", "parts"], list, |it| {
        let parts = json_array_items(&it["parts"])
            .map(|part| format!("{} {}", format_cell(&part["name"]), format_cell(&part["value"])));
        [format_cell(&it["node"]), format_cell(&it["score"]), join_or_dash(parts)]
    })
}

pub(crate) fn events_table(list: &Value) -> TextTable {
    TextTable::new(["time", "level", "event"], list, |it| {
        [format_timestamp(it), format_cell(&it["level"]), format_cell(&it["text"])]
    })
}

pub(crate) fn format_event(it: &Value) -> String {
    format!("{}  {:5}  {}", format_timestamp(it), format_cell(&it["level"]), format_cell(&it["text"]))
}

pub(crate) fn format_doctor_findings(list: &Value) -> String {
    let finding = |it: &Value| {
        format!(
            "{}: {}\n  remedy: {}\n",
            format_cell(&it["severity"]),
            format_cell(&it["problem"]),
            format_cell(&it["remedy"])
        )
    };
    if json_array_items(list).next().is_none() {
        "no problem was found".to_owned()
    } else {
        json_array_items(list).map(finding).collect()
    }
}

/// The state of the cluster in one sentence, and whether all is well.
pub(crate) fn cluster_summary(state: &Value) -> (String, bool) {
    let alive = json_array_items(&state["members"]).filter(|member| member["liveness"] == "alive").count();
    let lacks =
        |role: &&Value| role["wanted"] != json_array_items(&role["running"]).count() || !role["unplaced"].is_null();
    let (all, short) =
        (json_array_items(&state["members"]).count(), json_array_items(&state["roles"]).filter(lacks).count());
    let problem = [
        state["ended"].as_str().map(|why| format!("this node is not running: {why}")),
        state["split"]
            .get("silent")
            .map(|silent| format!("network partition or failed hosts: no response from {}", format_cell(silent))),
        state["blocker"].as_str().map(|why| format!("not agreed: {why}")),
        (short > 0).then(|| format!("roles with missing or extra instances: {short}")),
    ];
    let problem = problem.into_iter().flatten().next();
    let (node, cluster, verdict) =
        (format_cell(&state["node"]), format_cell(&state["cluster"]), problem.as_deref().unwrap_or("agreed"));
    (
        sanitize_for_terminal(&format!("{node} in {cluster}: {alive} of {all} alive; {verdict}")),
        problem.is_none() && alive == all,
    )
}
