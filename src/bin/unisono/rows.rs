//! The commands that read, change and watch rows.

use serde_json::{Value, json};

use super::client::InspectorClient;
use super::output::{CliError, CliOutputPrinter, CliResult, json_for_terminal};
use super::views::{self, TextTable, format_cell, json_array_items};

/// A list shows this many characters of a value, so that one long value does not widen every line.
const MAX_LISTED_VALUE_CHARS: usize = 100;

/// The inspector returns no more rows for one request.
const MAX_LISTED_ROWS: usize = 10_000;

pub(crate) struct RowListRequest {
    pub(crate) table: String,
    pub(crate) limit: usize,
    pub(crate) search: Option<String>,
    pub(crate) from: Option<String>,
}

pub(crate) async fn run_list(request: RowListRequest, client: &InspectorClient, out: CliOutputPrinter) -> CliResult {
    let mut list = read_pages(&request, client).await?;
    if out.json && request.search.is_none() && request.from.is_none() {
        let mut encoded =
            client.get("rows", &[("table", &request.table), ("limit", &request.limit.to_string())]).await?;
        (list["total"], list["rows"]) = (encoded["total"].take(), encoded["rows"].take());
    }
    out.print(&list, format_list)
}

/// Follows the pages until there are enough rows, and joins them.
async fn read_pages(request: &RowListRequest, client: &InspectorClient) -> Result<Value, CliError> {
    let (mut entries, mut from, limit) = (Vec::new(), request.from.clone(), request.limit.min(MAX_LISTED_ROWS));
    let mut pinned = 0;
    loop {
        let rest = (limit - entries.len()).to_string();
        let mut query = vec![("table", request.table.as_str()), ("limit", &rest)];
        query.extend(request.search.as_deref().map(|text| ("search", text)));
        query.extend(from.as_deref().map(|cursor| ("from", cursor)));
        let page = client.get("entries", &query).await?;
        let is_joined = !entries.is_empty();
        entries.extend(json_array_items(&page["entries"]).take(limit - entries.len()).cloned());
        pinned += usize::from(page["exact"] == true);
        // The node sorts each page. The key that equals the search stays first.
        if is_joined {
            let order = |key: &Value| (key.as_number().and_then(serde_json::Number::as_i128), key.to_string());
            if let Some(rest) = entries.get_mut(pinned..) {
                rest.sort_by_cached_key(|entry| order(&entry["key"]));
            }
        }
        from = page["next"].as_str().map(str::to_owned);
        if from.is_none() || entries.len() >= limit {
            let next = from.filter(|_| limit > 0);
            let (form, keys, hint) = (&page["form"], &page["keys"], &page["hint"]);
            return Ok(json!({ "form": form, "keys": keys, "entries": entries, "next": next, "hint": hint }));
        }
    }
}

/// The field `key` or `value` as JSON, or as escaped bytes.
fn format_part(entry: &Value, part: &str) -> String {
    let is_encoded = entry[format!("is_{part}_encoded")] == true;
    if is_encoded { format_cell(&entry[part]) } else { json_for_terminal(&entry[part]) }
}

/// What a reader must know about a value, if anything.
fn format_note(entry: &Value) -> Option<String> {
    let left_out = entry["left_out"].as_u64().filter(|count| *count > 0);
    let left_out = left_out.map(|count| format!("{count} more elements are not shown"));
    left_out.or_else(|| entry["problem"].is_string().then(|| format_cell(&entry["problem"])))
}

fn format_time(at_ms: &Value) -> String {
    if at_ms.is_null() { "never".to_owned() } else { views::format_timestamp(&json!({ "at_ms": at_ms })) }
}

fn format_list(list: &Value) -> String {
    let row = |entry: &Value| {
        let mut value = format_part(entry, "value");
        if let Some((end, _)) = value.char_indices().nth(MAX_LISTED_VALUE_CHARS) {
            value.replace_range(end.., "…");
        }
        value.extend(format_note(entry).map(|note| format!(" ({note})")));
        let (written, expires) = (format_time(&entry["at_ms"]), format_time(&entry["expires_at_ms"]));
        [format_part(entry, "key"), value, format_cell(&entry["author"]), written, expires]
    };
    let table = TextTable::new(["key", "value", "author", "written", "expires"], &list["entries"], row);
    let mut text = format!("{table}\n{} of {} rows", table.rows.len(), list["keys"]);
    text.extend((list["entries"][0]["durable"] == true).then_some(", durable"));
    text.extend(list["next"].as_str().map(|next| format!("; for more, add --from {next}")));
    text.extend(list["hint"].as_str().map(|hint| format!("\n{hint}")));
    text
}

pub(crate) fn format_row(entry: &Value) -> String {
    let mut lines = vec![
        ("key", format_part(entry, "key")),
        ("value", format_part(entry, "value")),
        ("author", format_cell(&entry["author"])),
        ("written", format_time(&entry["at_ms"])),
        ("expires", format_time(&entry["expires_at_ms"])),
        ("durable", format_cell(&entry["durable"])),
    ];
    lines.extend(format_note(entry).map(|note| ("note", note)));
    lines.extend(entry["hint"].is_string().then(|| ("hint", format_cell(&entry["hint"]))));
    lines.iter().map(|(name, text)| format!("{name:9}{text}\n")).collect()
}

/// The answer to `set` or `remove`. The former value is written as `set` takes it.
pub(crate) fn format_edit(answer: &Value) -> String {
    let mut text = views::json_text_field(answer);
    if let Some(former) = answer.get("former").filter(|former| !former.is_null()) {
        text += &format!("\nformer value: {}", format_part(former, "value"));
        text.extend(format_note(former).map(|note| format!("\nnote: {note}")));
    }
    text
}

pub(crate) fn format_change(change: &Value) -> String {
    let entry = &change["entry"];
    let mut text =
        format!("{}  {}  {}", format_time(&change["at_ms"]), format_cell(&change["by"]), format_part(entry, "key"));
    text += &match entry.get("value") {
        Some(_) => format!(" = {}", format_part(entry, "value")),
        None if change["expired"] == true => " expired".to_owned(),
        None => " removed".to_owned(),
    };
    text.extend(format_note(entry).map(|note| format!("  ({note})")));
    text.extend((change["missed"] != 0).then(|| format!("  ({} changes were missed)", change["missed"])));
    text
}
