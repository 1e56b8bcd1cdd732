//! Hurts the cluster, and checks each promise from outside. It prints a line for each, and ends at the first failure.

use std::collections::BTreeMap;
use std::time::UNIX_EPOCH;

use futures_util::future::try_join_all;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::client::{Visitor, ensure, post, until};
use crate::fleet::{Fleet, NAMES, Node};
use crate::requests::{
    add_apple, count_apples, expect_equal_counters, expect_view, is_refused, reports, role, state, wait_for_settings,
};
use crate::shoppers::{CARTS, Shoppers, shopper};
use crate::{REPORT_PERIOD, Result};

/// The nodes that replace the first three. Their disks begin empty.
const SUCCESSORS: [&str; 3] = ["mary", "barry", "carrie"];
/// The users of the chat, in the order of the alphabet. Each is on a node of its own.
const USERS: [&str; 3] = ["ann", "bob", "cleo"];
const BURST: usize = 5_000;

pub(crate) async fn run() -> Result {
    let mut script = Script::new()?;
    script.start().await?;
    script.chat().await?;
    script.limit_rate().await?;
    let settings = script.save_settings("Cheese week", u32::MAX, 60).await?;
    script.kill_one().await?;
    if cfg!(unix) {
        script.pause_one().await?;
    } else {
        script.step("no process is frozen: this system has no signal for that");
    }
    let counts = script.replace_all().await?;
    script.stop_all(&settings, &counts).await?;
    println!("all checks passed");
    Ok(())
}

pub(crate) struct Script {
    pub(crate) fleet: Fleet,
    visitors: Vec<Visitor>,
    began: Instant,
}

/// The steps.
impl Script {
    pub(crate) fn new() -> Result<Self> {
        Ok(Self { fleet: Fleet::new()?, visitors: Vec::new(), began: Instant::now() })
    }

    pub(crate) async fn start(&mut self) -> Result {
        self.step("larry, gary and harry start");
        for name in NAMES {
            self.fleet.start(name, 0)?;
        }
        self.check_directory().await?;
        self.join_missing_users().await
    }

    async fn chat(&mut self) -> Result {
        self.step("all three users talk at once; then ann sends a burst");
        let elsewhere = Visitor::join("dan", "kitchen", self.fleet.nodes()[0]).await?;
        self.talk(3, 100).await?;
        self.passed("chat: every user received all 100 messages from each user, in order");
        self.talk(1, BURST).await?;
        self.passed(&format!("chat: every user received all {BURST} messages of the burst, in order"));
        ensure!(elsewhere.received.borrow().lines.is_empty(), "messages reached another room");
        Ok(())
    }

    /// The limit can be exceeded by changes in flight, so each change waits until all nodes have counted the last.
    async fn limit_rate(&self) -> Result {
        self.step("eve changes her cart on one node after the other");
        let nodes = self.fleet.nodes();
        self.save_settings("Slowly", 5, 3_600).await?;
        for (before, node) in (0..8).zip(nodes.iter().cycle()) {
            let refused = is_refused(*node, "eve").await?;
            ensure!(refused == (before >= 5), "change {} of 5 allowed: refused is {refused}", before + 1);
            until(async || expect_equal_counters(&nodes).await).await?;
        }
        self.passed("rate limit: the three nodes allow 5 changes together, and each refuses the next");

        self.save_settings("Slowly", 1, 2).await?;
        for wanted in [true, false] {
            until(async || {
                ensure!(is_refused(nodes[0], "fay").await? == wanted, "refused is never {wanted}");
                Ok(())
            })
            .await?;
        }
        self.passed("rate limit: a user who was refused is allowed again once the window expires");
        Ok(())
    }

    async fn kill_one(&mut self) -> Result {
        let victim = self.report_host().await?;
        let survivor = self.fleet.nodes().into_iter().find(|node| node.name != victim.name).ok_or("no other node")?;
        let users: Vec<_> = (0..CARTS).map(|cart| format!("early-{cart}")).collect();
        for user in &users {
            add_apple(victim, user).await?;
        }
        self.step(&format!("{}, which runs the report, is killed", victim.name));
        self.fleet.kill(victim.name)?;
        self.visitors.retain(|visitor| visitor.node != victim.name);
        self.check_online(None).await?;
        for user in &users {
            let apples = until(async || count_apples(survivor, user).await).await?;
            ensure!(apples == 1, "{user} has {apples} apples, and added one");
        }
        self.passed(&format!("carts: all {CARTS} answer again, and none has lost its apple"));
        self.check_reports(survivor).await?;

        self.step(&format!("{} restarts, and its user reconnects", victim.name));
        self.fleet.start(victim.name, 0)?;
        self.check_directory().await?;
        self.join_missing_users().await
    }

    async fn pause_one(&mut self) -> Result {
        let victim = self.report_host().await?;
        let others: Vec<_> = self.fleet.nodes().into_iter().filter(|node| node.name != victim.name).collect();
        // The freeze begins between two reports.
        let before = self.check_reports(others[0]).await?;
        self.step(&format!("{}, which runs the report, is frozen until it is declared Down", victim.name));
        self.fleet.signal(victim.name, "-STOP")?;
        until(async || expect_view(&others).await).await?;
        self.check_online(Some(victim.name)).await?;
        self.check_reports(others[0]).await?;

        self.step(&format!("{} resumes; its user has kept the connection", victim.name));
        self.fleet.signal(victim.name, "-CONT")?;
        self.check_online(None).await?;
        self.check_directory().await?;
        let (reports, period) = (self.check_reports(victim).await?, period_millis()?);
        for (earlier, (slot, missed)) in reports.keys().zip(reports.iter().skip(1)).skip(before.len() - 1) {
            ensure!(*missed < (slot - earlier) / period, "{slot} counts reported slots as missed: {reports:?}");
        }
        self.passed("report: no slot that has a report is counted as missed");
        Ok(())
    }

    /// Returns the number of apples in each cart.
    async fn replace_all(&mut self) -> Result<Vec<u64>> {
        self.step(&format!("all nodes are replaced in turn, while {CARTS} carts are called"));
        let mut shoppers = Shoppers::start(self.fleet.nodes());
        for (old, new) in NAMES.into_iter().zip(SUCCESSORS) {
            shoppers.wait_for_calls().await?;
            self.fleet.start(new, 0)?;
            until(async || expect_view(&self.fleet.nodes()).await).await?;
            self.drain(old, &shoppers).await?;
            self.step(&format!("{new} has replaced {old}"));
            self.join_missing_users().await?;
        }
        let counts = self.stop_shoppers(shoppers).await?;
        self.check_directory().await?;
        self.talk(3, 100).await?;
        self.passed("chat: on the new nodes, every user received all 100 messages from each user, in order");
        self.check_reports(self.fleet.nodes()[0]).await?;
        Ok(counts)
    }

    pub(crate) async fn stop_all(&mut self, settings: &Value, counts: &[u64]) -> Result {
        self.step("full-cluster restart: all nodes stay down for two report intervals");
        self.visitors.clear();
        let stopped = self.fleet.nodes();
        for node in &stopped {
            self.fleet.stop(node.name).await?;
        }
        let outage = now_millis()? + period_millis()?;
        sleep(2 * REPORT_PERIOD).await;
        // The node that stopped last needs no other disk, so it comes first.
        for node in stopped.iter().rev() {
            self.fleet.start(node.name, 0)?;
        }
        self.check_directory().await?;
        let nodes = self.fleet.nodes();
        for node in &nodes {
            wait_for_settings(*node, settings).await?;
        }
        self.passed("settings: every node has the settings saved before the first fault");
        for (cart, added) in counts.iter().enumerate() {
            let apples = count_apples(nodes[0], &shopper(cart)).await?;
            ensure!(apples == *added, "cart {cart} has {apples} of {added} apples");
        }
        self.passed("carts: every cart has all its items");

        let reports = self.check_reports(nodes[0]).await?;
        let (last, _) = reports.range(..outage).next_back().ok_or("the earlier reports are lost")?;
        let (first, missed) = reports.range(outage..).next().ok_or("there is no later report")?;
        let skipped = (first - last) / period_millis()? - 1;
        ensure!(skipped > 0 && *missed == skipped, "the outage skipped {skipped} slots; the report counts {missed}");
        self.passed(&format!("report: the last slot was persisted; the next report counts the {missed} missed since"));
        self.join_missing_users().await
    }
}

/// What the steps share.
impl Script {
    pub(crate) fn step(&self, what: &str) {
        println!("{:5.1} s  {what}", self.began.elapsed().as_secs_f32());
    }

    pub(crate) fn passed(&self, promise: &str) {
        self.step(&format!("  ok  {promise}"));
    }

    /// Sends no more calls to a node, and lets it leave.
    pub(crate) async fn drain(&mut self, name: &str, shoppers: &Shoppers) -> Result {
        *shoppers.nodes.write().await = self.fleet.nodes().into_iter().filter(|node| node.name != name).collect();
        self.fleet.stop(name).await?;
        self.visitors.retain(|visitor| visitor.node != name);
        Ok(())
    }

    /// Returns the number of apples in each cart.
    pub(crate) async fn stop_shoppers(&self, mut shoppers: Shoppers) -> Result<Vec<u64>> {
        shoppers.wait_for_calls().await?;
        let counts = shoppers.stop().await?;
        let calls: u64 = counts.iter().sum();
        self.passed(&format!("carts: of {calls} calls none failed, none ran twice, and none saw a stale cart"));
        Ok(counts)
    }

    /// Connects each user who has no connection to a node that has no user.
    pub(crate) async fn join_missing_users(&mut self) -> Result {
        for user in USERS {
            if self.visitors.iter().all(|visitor| visitor.user != user) {
                let is_free = |node: &Node| self.visitors.iter().all(|visitor| visitor.node != node.name);
                let node = self.fleet.nodes().into_iter().find(is_free).ok_or("no node is free")?;
                self.visitors.push(Visitor::join(user, "lobby", node).await?);
            }
        }
        self.visitors.sort_by_key(|visitor| visitor.user);
        self.check_online(None).await
    }

    /// The connected users see exactly each other, except for the user of a paused node.
    async fn check_online(&self, paused: Option<&str>) -> Result {
        let present: Vec<_> = self.visitors.iter().filter(|visitor| Some(visitor.node) != paused).collect();
        let users: Vec<_> = present.iter().map(|visitor| visitor.user).collect();
        until(async || {
            for Visitor { user, received, .. } in &present {
                let online = received.borrow().online.clone().unwrap_or_default();
                ensure!(online == users, "{user} sees {online:?} online, and not {users:?}");
            }
            Ok(())
        })
        .await?;
        self.passed(&format!("online: {}", users.join(", ")));
        Ok(())
    }

    /// The first `speakers` users send `count` lines each. All users get all of them, in the order of each speaker.
    pub(crate) async fn talk(&mut self, speakers: usize, count: usize) -> Result {
        let before: Vec<_> = self.visitors.iter().map(|visitor| visitor.received.borrow().lines.len()).collect();
        let numbers = || (0..count).map(|number| number.to_string());
        let sends = self.visitors[..speakers].iter_mut().map(|visitor| visitor.say(numbers()));
        try_join_all(sends).await?;
        for (Visitor { user, received, .. }, before) in self.visitors.iter().zip(before) {
            let lines = until(async || {
                let received = received.borrow();
                let (lines, sent, gaps) = (&received.lines[before..], speakers * count, received.gaps);
                ensure!(lines.len() == sent, "{user} has {} of {sent} messages, and {gaps} reported gaps", lines.len());
                Ok(lines.to_vec())
            })
            .await?;
            for speaker in &USERS[..speakers] {
                let texts = lines.iter().filter(|(author, _)| author == speaker).map(|(_, text)| text.clone());
                ensure!(texts.eq(numbers()), "{user} has the messages from {speaker} out of order");
            }
        }
        Ok(())
    }

    /// Saves settings on one node, and waits until all nodes have them.
    pub(crate) async fn save_settings(&self, banner: &str, limit: u32, window_seconds: u32) -> Result<Value> {
        let settings = json!({ "banner": banner, "limit": limit, "window_seconds": window_seconds });
        post(self.fleet.nodes()[0].web, "/api/settings", &settings).await?;
        for node in self.fleet.nodes() {
            wait_for_settings(node, &settings).await?;
        }
        Ok(settings)
    }

    /// The nodes agree, and the registrar runs on each of them and is wanted on no more.
    pub(crate) async fn check_directory(&self) -> Result {
        let mut nodes = self.fleet.nodes();
        nodes.sort_by_key(|node| node.name);
        until(async || {
            expect_view(&nodes).await?;
            let (role, state) = (role(nodes[0], "registrar").await?, state(nodes[0]).await?);
            let running = role["running"].as_array().map(Vec::len);
            ensure!(role["wanted"] == nodes.len() && running == Some(nodes.len()), "the registrar is {role}");
            let ports = state["nodes"].as_array().into_iter().flatten().map(|listing| listing["port"].clone());
            ensure!(ports.eq(nodes.iter().map(|node| node.web.port())), "the directory is {}", state["nodes"]);
            Ok(())
        })
        .await?;
        self.passed(&format!("directory: its role runs on {0} of {0} nodes, and lists them", nodes.len()));
        Ok(())
    }

    /// The node that runs the report. It has made one, so the timer has a last slot.
    async fn report_host(&self) -> Result<Node> {
        let nodes = self.fleet.nodes();
        until(async || {
            ensure!(!reports(nodes[0]).await?.is_empty(), "there is no report");
            let report = role(nodes[0], "report").await?;
            let host = nodes.iter().find(|node| report["running"] == json!([node.name]));
            Ok(*host.ok_or_else(|| format!("the report is {report}"))?)
        })
        .await
    }

    /// Waits for a new report. Each slot since the first has a report, or a later report counts it as missed.
    pub(crate) async fn check_reports(&self, node: Node) -> Result<BTreeMap<u64, u64>> {
        let (now, period) = (now_millis()?, period_millis()?);
        let reports = until(async || {
            let reports = reports(node).await?;
            ensure!(reports.range(now..).next().is_some(), "{} has no new report", node.name);
            for (earlier, (slot, missed)) in reports.keys().zip(reports.iter().skip(1)) {
                ensure!((slot - earlier) / period <= missed + 1, "slots before {slot} are not counted: {reports:?}");
            }
            Ok(reports)
        })
        .await?;
        let (made, missed) = (reports.len(), reports.values().sum::<u64>());
        self.passed(&format!("report: every slot is accounted for ({made} reported, {missed} counted as missed)"));
        Ok(reports)
    }
}

fn now_millis() -> Result<u64> {
    Ok(UNIX_EPOCH.elapsed()?.as_millis().try_into()?)
}

fn period_millis() -> Result<u64> {
    Ok(REPORT_PERIOD.as_millis().try_into()?)
}
