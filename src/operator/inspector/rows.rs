//! The routes that read and change rows. They run the application's serde code, so they work on blocking threads.

use std::sync::Arc;

use axum::extract::Query;
use axum::extract::rejection::{QueryRejection, StringRejection};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use serde::Deserialize;
use serde_json::{Value, json};

use super::sse::spawn_sse_stream;
use super::state::{InspectorApiError, InspectorState, InspectorStateExtractor};
use crate::cluster::table::{
    JsonEditError, JsonTable, PageCursor, QueuedChange, ReadableRow, WriteError, escape_bytes,
};
use crate::store::{Origin, Record};
use crate::util::text::Escaped;

/// The default and the maximum of the parameter `limit`.
const DEFAULT_API_ROW_LIMIT: usize = 100;
const MAX_API_ROW_LIMIT: usize = 10_000;

/// How many changes of a watch are decoded at a time.
const CHANGES_PER_DECODE: usize = 32;

/// The parameters of all routes of this file.
#[derive(Deserialize)]
pub(super) struct RowParameters {
    table: Option<String>,
    key: Option<String>,
    limit: Option<usize>,
    from: Option<String>,
    #[serde(default)]
    search: String,
    /// Keys and values come as JSON within a string, because a browser rounds numbers beyond 53 bits.
    #[serde(default)]
    text: bool,
    #[serde(default)]
    readable: bool,
}

type RowQuery = Result<Query<RowParameters>, QueryRejection>;
type RowResult<T = Response> = Result<T, InspectorApiError>;

impl RowParameters {
    fn parse(query: RowQuery) -> RowResult<Self> {
        query.map(|Query(parameters)| parameters).map_err(InspectorApiError::bad_request)
    }

    fn limit(&self) -> usize {
        self.limit.unwrap_or(DEFAULT_API_ROW_LIMIT).min(MAX_API_ROW_LIMIT)
    }

    fn table(&self, shared: &InspectorState) -> RowResult<JsonTable> {
        let name = self.table.as_deref().ok_or_else(|| InspectorApiError::missing_parameter("table"))?;
        Ok(shared.table_named(name)?.for_paging())
    }

    /// The key as it was given, and encoded.
    fn key(&self, table: &JsonTable) -> RowResult<(&str, Vec<u8>)> {
        let text = self.key.as_deref().ok_or_else(|| InspectorApiError::missing_parameter("key"))?;
        Ok((text, table.encode_key(text).map_err(InspectorApiError::bad_request)?))
    }

    fn row_json(&self, row: &ReadableRow) -> Value {
        let mut json = json!(row);
        if self.text {
            (json["key"], json["value"]) = (row.key_text().into(), row.value_text().into());
        }
        json
    }

    /// The answer to a change, with the value from before it.
    fn edit_json(&self, text: String, former: Option<&ReadableRow>) -> Value {
        json!({ "text": text, "former": former.map(|row| self.row_json(row)) })
    }
}

/// Runs `work` on a blocking thread, when one of the few places for that is free.
async fn run_blocking<T: Send + 'static>(
    shared: &Arc<InspectorState>,
    work: impl FnOnce(&InspectorState) -> RowResult<T> + Send + 'static,
) -> RowResult<T> {
    let place = Arc::clone(&shared.row_slots).acquire_owned().await.map_err(InspectorApiError::unavailable)?;
    let shared = Arc::clone(shared);
    let done = tokio::task::spawn_blocking(move || {
        let _place = place;
        work(&shared)
    });
    done.await.map_err(InspectorApiError::unavailable)?
}

/// Answers a request about one table. The JSON is also written on the blocking thread.
async fn answer(
    shared: &Arc<InspectorState>,
    query: RowQuery,
    work: impl FnOnce(&InspectorState, &RowParameters, JsonTable) -> RowResult<Value> + Send + 'static,
) -> RowResult {
    let parameters = RowParameters::parse(query)?;
    let body = move |shared: &InspectorState| Ok(work(shared, &parameters, parameters.table(shared)?)?.to_string());
    Ok(([(header::CONTENT_TYPE, "application/json")], run_blocking(shared, body).await?).into_response())
}

/// The rows of the store, as escaped bytes.
pub(super) async fn get_encoded_rows(shared: InspectorStateExtractor, query: RowQuery) -> RowResult {
    shared.check_shows_rows()?;
    answer(&shared, query, |_, parameters, table| {
        let all = table.snapshot();
        let row = |record: &Record| Some((escape_bytes(record.key()), escape_bytes(record.value()?)));
        let total = all.len();
        let mut rows: Vec<_> = all.into_filter_map(row).take(parameters.limit()).collect();
        rows.sort();
        let rows: Value = rows.iter().map(|(key, value)| json!({ "key": key, "value": value })).collect();
        Ok(json!({ "total": total, "rows": rows }))
    })
    .await
}

pub(super) async fn get_entries(shared: InspectorStateExtractor, query: RowQuery) -> RowResult {
    shared.check_shows_rows()?;
    answer(&shared, query, |_, parameters, table| {
        let from = parameters.from.as_deref().map(str::parse::<PageCursor>).transpose();
        let page = table.page(from.map_err(InspectorApiError::bad_request)?, &parameters.search, parameters.limit());
        Ok(json!({
            "form": table.form(),
            "keys": table.key_count(),
            "entries": page.rows.iter().map(|row| parameters.row_json(row)).collect::<Value>(),
            "exact": page.has_exact_key,
            "searched": page.searched,
            "next": page.next.map(|cursor| cursor.to_string()),
            "hint": table.hint(),
        }))
    })
    .await
}

pub(super) async fn get_key(shared: InspectorStateExtractor, query: RowQuery) -> RowResult {
    shared.check_shows_rows()?;
    answer(&shared, query, |_, parameters, table| {
        let (text, key) = parameters.key(&table)?;
        let row = table.get(&key).ok_or_else(|| InspectorApiError(StatusCode::NOT_FOUND, no_such_key(&table, text)))?;
        let mut row = parameters.row_json(&row);
        row["hint"] = table.hint().into();
        Ok(row)
    })
    .await
}

pub(super) async fn post_set(
    shared: InspectorStateExtractor,
    query: RowQuery,
    body: Result<String, StringRejection>,
) -> RowResult {
    let value = body.map_err(|why| InspectorApiError(why.status(), why.body_text()))?;
    if value.is_empty() {
        return Err(InspectorApiError::bad_request("the value is missing; write an empty string as `\"\"`"));
    }
    answer(&shared, query, move |shared, parameters, table| {
        let (text, key) = parameters.key(&table)?;
        let former = table.get(&key).filter(|_| shared.options.shows_rows);
        table.set(&key, &value).map_err(edit_error)?;
        log_edit(shared, "set", &table, text);
        let row = table.get(&key).filter(|_| shared.options.shows_rows);
        let text = row.as_ref().map_or_else(|| format!("{} is set", Escaped(text)), ToString::to_string);
        let mut answer = parameters.edit_json(text, former.as_ref());
        answer["entry"] = row.map(|row| parameters.row_json(&row)).into();
        Ok(answer)
    })
    .await
}

pub(super) async fn post_remove(shared: InspectorStateExtractor, query: RowQuery) -> RowResult {
    answer(&shared, query, |shared, parameters, table| {
        let (text, key) = parameters.key(&table)?;
        let former = table.get(&key).filter(|_| shared.options.shows_rows);
        let removed = table.remove(&key).map_err(edit_error)?;
        if removed {
            log_edit(shared, "remove", &table, text);
        }
        let text = if removed { format!("{} is removed", Escaped(text)) } else { no_such_key(&table, text) };
        let mut answer = parameters.edit_json(text, former.as_ref());
        answer["removed"] = removed.into();
        Ok(answer)
    })
    .await
}

fn no_such_key(table: &JsonTable, key: &str) -> String {
    format!("the table {:?} has no key {}", table.name(), Escaped(key))
}

fn edit_error(error: JsonEditError) -> InspectorApiError {
    match error {
        JsonEditError::Write(WriteError::NotReady | WriteError::Gone(_)) => InspectorApiError::unavailable(error),
        _ => InspectorApiError::bad_request(error),
    }
}

fn log_edit(shared: &InspectorState, verb: &str, table: &JsonTable, key: &str) {
    shared.log_request(&format!("{verb} a row of the table {:?}", table.name()), Some(("key", key)));
}

/// Sends `change` for each change of a row of the store. With `key` or `readable`, it is for each change of a value.
pub(super) async fn watch_table(shared: InspectorStateExtractor, query: RowQuery) -> RowResult {
    shared.check_shows_rows()?;
    let parameters = RowParameters::parse(query)?;
    let is_readable = parameters.readable || parameters.key.is_some();
    let (table, mut feed) = run_blocking(&shared, move |shared| {
        let table = parameters.table(shared)?;
        let key = parameters.key.is_some().then(|| parameters.key(&table)).transpose()?;
        let table = if is_readable { table } else { table.without_types() };
        let feed = table.watch(key.map(|(_, key)| key));
        Ok((table, feed))
    })
    .await?;
    let (own, gone) = (Arc::clone(&shared), shared.cluster.node.context.node_gone_signal());
    spawn_sse_stream(&shared, |reader| async move {
        loop {
            let mut waiting = tokio::select! {
                batch = feed.next_batch() => batch.into_iter(),
                _ = gone.wait_for(|gone| *gone) => return,
            };
            while waiting.len() > 0 {
                let (table, some) = (table.clone(), waiting.by_ref().take(CHANGES_PER_DECODE).collect::<Vec<_>>());
                let decode = move |shared: &InspectorState| {
                    Ok(some.iter().map(|change| change_json(shared, &table, change, is_readable)).collect::<Vec<_>>())
                };
                let Ok(changes) = run_blocking(&own, decode).await else { return };
                for change in &changes {
                    reader.send("change", change).await;
                }
            }
        }
    })
}

/// `key` and `value` are always strings, or null for a removal. `entry` has them as JSON.
fn change_json(shared: &InspectorState, table: &JsonTable, change: &QueuedChange, is_readable: bool) -> Value {
    let status = shared.cluster.status();
    let by = match change.origin {
        Origin::Local => Some(&status.node),
        Origin::Remote(author) => status.members.iter().find(|it| it.replica == author).map(|it| &it.node),
        Origin::Expired => None,
    };
    let (row, has_value) = table.decode_change(change);
    let mut json = json!({
        "at_ms": shared.cluster.node.context.wall_ms(),
        "key": escape_bytes(&change.key),
        "value": has_value.then(|| change.row().map_or_else(|| row.value_text(), escape_bytes)),
        "by": by,
        "missed": change.missed,
    });
    if is_readable {
        json["expired"] = (change.origin == Origin::Expired).into();
        json["entry"] = json!({ "key": row.key, "is_key_encoded": row.is_key_encoded });
        if has_value {
            let entry = &mut json["entry"];
            (entry["value"], entry["is_value_encoded"]) = (row.value, row.is_value_encoded.into());
            (entry["problem"], entry["left_out"]) = (row.problem.into(), row.left_out.into());
        }
    }
    json
}
