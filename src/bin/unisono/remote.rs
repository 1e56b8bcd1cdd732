//! The commands that ask a node.

use serde_json::{Value, json};
use unisono::recorder::Story;

use super::arguments::{ChangeArgs, RemoteVerb, SettingsArgs};
use super::client::{Client, Live};
use super::output::{Done, Printer};
use super::views::{self, Listing};
use super::{local, top};

pub(crate) async fn run(verb: RemoteVerb, client: &Client, out: Printer) -> Done {
    let list = async |route, view: fn(&Value) -> Listing| out.print(&client.get(route, &[]).await?, view);
    match verb {
        RemoteVerb::Top if out.json => follow(client.live("live", &[]).await?, "state", out, views::cell).await,
        RemoteVerb::Top => top::run(client).await,
        RemoteVerb::Members => list("members", views::members).await,
        RemoteVerb::Roles => list("roles", views::roles).await,
        RemoteVerb::Moves => list("moves", views::moves).await,
        RemoteVerb::Load => list("load", views::load).await,
        RemoteVerb::Tables { name: None, .. } => list("tables", views::tables).await,
        RemoteVerb::Tables { name: Some(name), limit } => {
            out.print(&client.get("rows", &[("table", &name), ("limit", &limit.to_string())]).await?, views::rows)
        }
        RemoteVerb::Events { follow: false } => list("events", views::events).await,
        RemoteVerb::Events { .. } => follow(client.live("events/live", &[]).await?, "event", out, views::event).await,
        RemoteVerb::Watch { table } => {
            follow(client.live("watch", &[("table", &table)]).await?, "change", out, views::change).await
        }
        RemoteVerb::Explain { role } => out.print(&client.get("explain", &[("role", &role)]).await?, views::text),
        RemoteVerb::WhatIf(changes) => what_if(&changes, client, out).await,
        RemoteVerb::Doctor(settings) => doctor(settings, client, out).await,
        RemoteVerb::Rtt { from, to } => {
            out.print(&client.get("rtt", &[("from", &from), ("to", &to)]).await?, views::text)
        }
        RemoteVerb::Record => {
            let answer = client.get("story", &[]).await?;
            let story: Story = serde_json::from_value(answer.clone())?;
            out.print(&answer, |_| story)
        }
        RemoteVerb::Drain => out.print(&client.post("drain", &[]).await?, views::text),
        RemoteVerb::Forget { node } => out.print(&client.post("forget", &[("node", &node)]).await?, views::text),
    }
}

/// Prints the events of one name until the stream ends.
async fn follow(mut live: Live<'_>, wanted: &str, out: Printer, view: fn(&Value) -> String) -> Done {
    loop {
        let (name, data) = live.next().await?;
        if name == wanted {
            out.print(&data, view)?;
        }
    }
}

async fn what_if(ChangeArgs { without, with, count }: &ChangeArgs, client: &Client, out: Printer) -> Done {
    let lists = [("without", without), ("with", with), ("count", count)].into_iter();
    let query: Vec<_> = lists.flat_map(|(name, values)| values.iter().map(move |it| (name, it.as_str()))).collect();
    out.print(&client.get("what-if", &query).await?, |moves| match Listing::of(["role", "from", "to"], moves) {
        none if none.rows.is_empty() => "no role would move".to_owned(),
        some => some.to_string(),
    })
}

async fn doctor(settings: SettingsArgs, client: &Client, out: Printer) -> Done {
    let findings = if settings == SettingsArgs::default() {
        client.get("doctor", &[]).await?
    } else {
        json!(local::config(settings)?.doctor().await)
    };
    out.print(&findings, views::findings)?;
    match views::items(&findings).filter(|finding| finding["severity"] != "note").count() {
        0 => Ok(()),
        count => Err(format!("problems found: {count}").into()),
    }
}
