//! The commands that ask a node.

use std::net::SocketAddr;

use serde_json::{Value, json};
use unisono::discovery::Nets;
use unisono::doctor::Check;
use unisono::recorder::Story;

use super::arguments::{InspectorCliCommand, NodeSettingsArgs, WhatIfArgs};
use super::client::{InspectorClient, SseStream};
use super::output::{CliError, CliOutputPrinter, CliResult};
use super::views::{self, TextTable};
use super::{backup, entities, local, rows, top};

pub(crate) async fn run_inspector_command(
    verb: InspectorCliCommand,
    client: &InspectorClient,
    out: CliOutputPrinter,
) -> CliResult {
    let list = async |route, view: fn(&Value) -> TextTable| out.print(&client.get(route, &[]).await?, view);
    let change =
        async |route, query: &[(&str, &str)]| out.print(&client.post(route, query).await?, views::json_text_field);
    match verb {
        InspectorCliCommand::Top if out.json => {
            print_event_stream(client.open_event_stream("live", &[]).await?, "state", out, views::format_cell).await
        }
        InspectorCliCommand::Top => top::run_dashboard(client).await,
        InspectorCliCommand::Members => list("members", views::members_table).await,
        InspectorCliCommand::Roles => list("roles", views::roles_table).await,
        InspectorCliCommand::Moves => list("moves", views::role_moves_table).await,
        InspectorCliCommand::Load => list("load", views::node_loads_table).await,
        InspectorCliCommand::Tables { name: None, .. } => list("tables", views::table_summaries_table).await,
        InspectorCliCommand::Tables { name: Some(table), limit, search, from } => {
            rows::run_list(rows::RowListRequest { table, limit, search, from }, client, out).await
        }
        InspectorCliCommand::Get(row) => out.print(&client.get("get", &row.query()).await?, rows::format_row),
        InspectorCliCommand::Set { row, value } => {
            let value = if value.is_empty() { json!("").to_string() } else { value };
            out.print(&client.post_text("set", &row.query(), value).await?, rows::format_edit)
        }
        InspectorCliCommand::Remove(row) => out.print(&client.post("remove", &row.query()).await?, rows::format_edit),
        InspectorCliCommand::Entity { name: None, .. } => list("entities", entities::types_table).await,
        InspectorCliCommand::Entity { name: Some(name), key: None } => {
            out.print(&client.get("entity-type", &[("type", &name)]).await?, entities::format_type)
        }
        InspectorCliCommand::Entity { name: Some(name), key: Some(key) } => {
            out.print(&client.get("entity", &[("type", &name), ("key", &key)]).await?, entities::format_entity)
        }
        InspectorCliCommand::EndEntity { name, key } => change("end-entity", &[("type", &name), ("key", &key)]).await,
        InspectorCliCommand::Jobs { queue: None, .. } => list("queues", views::queues_table).await,
        InspectorCliCommand::Jobs { queue: Some(queue), limit } => {
            let failed = client.get("failed-jobs", &[("queue", &queue), ("limit", &limit.to_string())]).await?;
            out.print(&failed, views::failed_jobs_table)
        }
        InspectorCliCommand::Job { queue, id } => {
            out.print(&client.get("job", &[("queue", &queue), ("id", &id)]).await?, views::format_job_state)
        }
        InspectorCliCommand::Pause { queue } => change("pause-queue", &[("queue", &queue)]).await,
        InspectorCliCommand::Resume { queue } => change("resume-queue", &[("queue", &queue)]).await,
        InspectorCliCommand::Retry(job) => change(job.route("retry-job", "retry-failed-jobs"), &job.query()).await,
        InspectorCliCommand::Discard(job) => {
            change(job.route("discard-job", "discard-failed-jobs"), &job.query()).await
        }
        InspectorCliCommand::RemoveRole { name } => change("remove-role", &[("role", &name)]).await,
        InspectorCliCommand::ResetRole { name } => change("reset-role", &[("role", &name)]).await,
        InspectorCliCommand::RemoveEntityType { name } => change("remove-entity-type", &[("type", &name)]).await,
        InspectorCliCommand::Events { follow: false } => list("events", views::events_table).await,
        InspectorCliCommand::Events { .. } => {
            print_event_stream(client.open_event_stream("events/live", &[]).await?, "event", out, views::format_event)
                .await
        }
        InspectorCliCommand::Watch { table, key } => run_watch(&table, key.as_deref(), client, out).await,
        InspectorCliCommand::Explain { role } => {
            out.print(&client.get("explain", &[("role", &role)]).await?, views::json_text_field)
        }
        InspectorCliCommand::WhatIf(changes) => run_what_if(&changes, client, out).await,
        InspectorCliCommand::Doctor(settings) => run_doctor(settings, client, out).await,
        InspectorCliCommand::Rtt { from, to } => {
            out.print(&client.get("rtt", &[("from", &from), ("to", &to)]).await?, views::json_text_field)
        }
        InspectorCliCommand::Record => {
            let answer = client.get("story", &[]).await?;
            let story: Story = serde_json::from_value(answer.clone())?;
            out.print(&answer, |_| story)
        }
        InspectorCliCommand::Cordon => change("cordon", &[]).await,
        InspectorCliCommand::Uncordon => change("uncordon", &[]).await,
        InspectorCliCommand::Drain => change("drain", &[]).await,
        InspectorCliCommand::Forget { node } => change("forget", &[("node", &node)]).await,
        InspectorCliCommand::Export { file, table } => backup::run_export(file, &table, client, out).await,
        InspectorCliCommand::Import { file } => backup::run_import(&file, client, out).await,
        InspectorCliCommand::Restore { file, table, dry_run } => {
            backup::run_restore(&file, &table, dry_run, client, out).await
        }
    }
}

async fn run_watch(table: &str, key: Option<&str>, client: &InspectorClient, out: CliOutputPrinter) -> CliResult {
    let mut query = vec![("table", table)];
    if let Some(key) = key {
        query.push(("key", key));
    } else if !out.json || !has_shares(table, client).await? {
        query.push(("readable", "true"));
    }
    print_event_stream(client.open_event_stream("watch", &query).await?, "change", out, rows::format_change).await
}

/// Scripts that watch such a table get an event for each share.
async fn has_shares(table: &str, client: &InspectorClient) -> Result<bool, CliError> {
    let tables = client.get("tables", &[]).await?;
    Ok(tables.as_array().into_iter().flatten().any(|it| it["name"] == table && it["form"] != "lww"))
}

/// Prints the events of one name until the stream ends.
async fn print_event_stream(
    mut live: SseStream<'_>,
    wanted: &str,
    out: CliOutputPrinter,
    view: fn(&Value) -> String,
) -> CliResult {
    loop {
        let (name, data) = live.next().await?;
        if name == wanted {
            out.print(&data, view)?;
        }
    }
}

async fn run_what_if(
    WhatIfArgs { without, with, count }: &WhatIfArgs,
    client: &InspectorClient,
    out: CliOutputPrinter,
) -> CliResult {
    let lists = [("without", without), ("with", with), ("count", count)].into_iter();
    let query: Vec<_> = lists.flat_map(|(name, values)| values.iter().map(move |it| (name, it.as_str()))).collect();
    out.print(&client.get("what-if", &query).await?, |moves| {
        match TextTable::from_json_fields(["role", "from", "to"], moves) {
            none if none.rows.is_empty() => "no role would move".to_owned(),
            some => some.to_string(),
        }
    })
}

async fn run_doctor(settings: NodeSettingsArgs, client: &InspectorClient, out: CliOutputPrinter) -> CliResult {
    let (findings, is_alone_on_loopback) = if settings == NodeSettingsArgs::default() {
        let findings = client.get("doctor", &[]).await?;
        let members = client.get("members", &[]).await.unwrap_or_default();
        let address = members[0]["address"].as_str().and_then(|text| text.parse::<SocketAddr>().ok());
        (findings, members[1].is_null() && address.is_some_and(|address| address.ip().is_loopback()))
    } else {
        let settings = local::load_settings(settings)?;
        let findings = settings.doctor().await;
        let is_alone = findings.iter().any(|finding| finding.check == Check::Incomplete);
        (json!(findings), is_alone && settings.config.net.parse().is_ok_and(|nets: Nets| nets.is_loopback()))
    };
    out.print(&findings, views::format_doctor_findings)?;
    if is_alone_on_loopback {
        out.print_hint(
            "this node is alone on loopback; to reach nodes on other hosts or containers, set `net` to their subnet",
        );
    }
    match views::json_array_items(&findings).filter(|finding| finding["severity"] != "note").count() {
        0 => Ok(()),
        count => Err(format!("problems found: {count}").into()),
    }
}
