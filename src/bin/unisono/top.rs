//! `unisono top`: a live view in the terminal.

use std::io::{self, IsTerminal};
use std::time::Duration;

use ratatui::Frame;
use ratatui::crossterm::event::{self, KeyCode, KeyEvent, KeyModifiers};
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::{Color, Style, Stylize};
use ratatui::text::Line;
use ratatui::widgets::{Block, Borders, Paragraph, Tabs, Wrap};
use serde_json::Value;
use tokio::sync::mpsc;

use super::client::InspectorClient;
use super::output::{CliError, CliResult, sanitize_for_terminal};
use super::views::{self, TextTable};

const DASHBOARD_TAB_TITLES: [&str; 7] = ["Overview", "Members", "Roles", "Moves", "Load", "Tables", "Events"];
const KEYBOARD_SHORTCUTS_HELP: &str = "q quit   Tab or 1-7 view   arrows scroll";

/// Maximum number of events that are kept.
const MAX_DASHBOARD_EVENTS: usize = 1_000;

/// The pause between two polls of the keyboard, and the pause between two attempts to connect.
const KEYBOARD_POLL_INTERVAL: Duration = Duration::from_millis(50);
const INSPECTOR_RECONNECT_DELAY: Duration = Duration::from_secs(1);

/// An event of the inspector, or why there are none.
type InspectorUpdate = Result<(String, Value), CliError>;

#[derive(Default)]
struct TerminalDashboard {
    state: Value,
    /// The newest is first.
    events: Vec<Value>,
    connection_error: Option<String>,
    tab: usize,
    scroll_down: usize,
    scroll_right: u16,
}

pub(crate) async fn run_dashboard(client: &InspectorClient) -> CliResult {
    let screen = TerminalDashboard { state: client.get("state", &[]).await?, ..TerminalDashboard::default() };
    if !io::stdout().is_terminal() {
        return Err("top needs a terminal; in a script, use `unisono top --json`".into());
    }
    let (sender, news) = mpsc::channel(MAX_DASHBOARD_EVENTS);
    let done = tokio::select! {
        done = screen.run_ui_loop(news) => done,
        () = forward_inspector_updates(client, sender) => Ok(()),
    };
    ratatui::restore();
    done
}

async fn forward_inspector_updates(client: &InspectorClient, news: mpsc::Sender<InspectorUpdate>) {
    let forward = async || -> InspectorUpdate {
        let mut live = client.open_event_stream("live", &[]).await?;
        loop {
            news.send(Ok(live.next().await?)).await?;
        }
    };
    while news.send(forward().await).await.is_ok() {
        tokio::time::sleep(INSPECTOR_RECONNECT_DELAY).await;
    }
}

impl TerminalDashboard {
    async fn run_ui_loop(mut self, mut news: mpsc::Receiver<InspectorUpdate>) -> CliResult {
        let (mut terminal, mut has_changed) = (ratatui::try_init()?, true);
        loop {
            while let Ok(news) = news.try_recv() {
                has_changed = true;
                self.on_update(news);
            }
            while event::poll(Duration::ZERO)? {
                has_changed = true;
                if event::read()?.as_key_press_event().is_some_and(|key| !self.on_key_press(key)) {
                    return Ok(());
                }
            }
            if std::mem::take(&mut has_changed) {
                terminal.draw(|frame| self.draw(frame))?;
            }
            tokio::time::sleep(KEYBOARD_POLL_INTERVAL).await;
        }
    }

    fn on_update(&mut self, news: InspectorUpdate) {
        // After a new connection, all events come again.
        if news.is_ok() && self.connection_error.take().is_some() {
            self.events.clear();
        }
        match news {
            Ok((name, state)) if name == "state" => self.state = state,
            Ok((_, event)) => {
                self.events.insert(0, event);
                self.events.truncate(MAX_DASHBOARD_EVENTS);
            }
            Err(why) => {
                self.connection_error = Some(sanitize_for_terminal(&format!("showing the last known state: {why}")));
            }
        }
    }

    /// Returns `false` if the key quits the program.
    fn on_key_press(&mut self, key: KeyEvent) -> bool {
        let before = self.tab;
        match key.code {
            KeyCode::Char('q') | KeyCode::Esc => return false,
            KeyCode::Char('c') if key.modifiers.contains(KeyModifiers::CONTROL) => return false,
            KeyCode::Char(digit @ '1'..='7') => self.tab = digit as usize - '1' as usize,
            KeyCode::Tab => self.tab = (self.tab + 1) % DASHBOARD_TAB_TITLES.len(),
            KeyCode::BackTab => self.tab = (self.tab + DASHBOARD_TAB_TITLES.len() - 1) % DASHBOARD_TAB_TITLES.len(),
            KeyCode::Down => self.scroll_down += 1,
            KeyCode::PageDown => self.scroll_down += 20,
            KeyCode::Up => self.scroll_down = self.scroll_down.saturating_sub(1),
            KeyCode::PageUp => self.scroll_down = self.scroll_down.saturating_sub(20),
            KeyCode::Right => self.scroll_right = self.scroll_right.saturating_add(16),
            KeyCode::Left => self.scroll_right = self.scroll_right.saturating_sub(16),
            _ => {}
        }
        if self.tab != before {
            (self.scroll_down, self.scroll_right) = (0, 0);
        }
        true
    }

    fn table_for_tab(&self, tab: &str) -> TextTable {
        match tab {
            "Members" => views::members_table(&self.state["members"]),
            "Roles" => views::roles_table(&self.state["roles"]),
            "Moves" => views::role_moves_table(&views::json_array_items(&self.state["moves"]).rev().cloned().collect()),
            "Load" => views::node_loads_table(&self.state["load"]),
            "Tables" => views::table_summaries_table(&self.state["tables"]),
            _ => views::events_table(&self.events.clone().into()),
        }
    }

    fn draw(&mut self, frame: &mut Frame<'_>) {
        let rows = [Constraint::Length(2), Constraint::Length(1), Constraint::Fill(1), Constraint::Length(1)];
        let [head, tabs, body, keys] = Layout::vertical(rows).areas(frame.area());
        let (summary, is_well) =
            self.connection_error.clone().map_or_else(|| views::cluster_summary(&self.state), |why| (why, false));
        let colour = if is_well { Color::Green } else { Color::Red };
        frame.render_widget(Paragraph::new(summary).wrap(Wrap { trim: true }).fg(colour).bold(), head);
        frame.render_widget(Tabs::new(DASHBOARD_TAB_TITLES).select(self.tab), tabs);
        frame.render_widget(Line::raw(KEYBOARD_SHORTCUTS_HELP).dim(), keys);
        let shown =
            if self.tab == 0 { &["Members", "Roles", "Events"] } else { &DASHBOARD_TAB_TITLES[self.tab..=self.tab] };
        let areas = Layout::vertical(shown.iter().map(|_| Constraint::Fill(1))).split(body);
        let hidden = shown.iter().zip(areas.iter()).map(|(tab, area)| self.draw_table(frame, tab, *area)).max();
        self.scroll_down = self.scroll_down.min(hidden.unwrap_or(0));
    }

    /// Returns the number of rows that do not fit.
    fn draw_table(&self, frame: &mut Frame<'_>, tab: &str, area: Rect) -> usize {
        let listing = self.table_for_tab(tab);
        let hidden = listing.rows.len().saturating_sub(area.height.saturating_sub(2).into());
        let mut lines = listing.lines().into_iter();
        let heading = lines.next().map(|heading| Line::raw(heading).bold());
        let rows = lines.zip(&listing.rows).skip(self.scroll_down.min(hidden)).take(area.height.into()).map(
            |(line, cells)| {
                let is_bad =
                    cells.iter().any(|cell| ["down", "suspect", "warn"].contains(&&**cell) || cell.starts_with("0/"));
                Line::styled(line, if is_bad { Style::new().red() } else { Style::new() })
            },
        );
        let block = Block::new().borders(Borders::TOP).title(format!("{tab} ({}) ", listing.rows.len()));
        let lines: Vec<_> = heading.into_iter().chain(rows).collect();
        frame.render_widget(Paragraph::new(lines).scroll((0, self.scroll_right)).block(block), area);
        hidden
    }
}

#[cfg(test)]
mod tests {
    use ratatui::Terminal;
    use ratatui::backend::TestBackend;
    use serde_json::json;

    use super::*;

    fn render_to_string(screen: &mut TerminalDashboard, width: u16, height: u16) -> String {
        let mut terminal = Terminal::new(TestBackend::new(width, height)).unwrap();
        terminal.draw(|frame| screen.draw(frame)).unwrap();
        terminal.backend().to_string()
    }

    #[test]
    fn a_long_list_scrolls_and_a_lost_connection_is_shown() {
        let roles: Value =
            (0..100).map(|number| json!({ "name": format!("gate-{number}\x1b[2J"), "wanted": 1 })).collect();
        let mut screen = TerminalDashboard::default();
        screen.on_update(Ok(("state".to_owned(), json!({ "roles": roles, "split": { "silent": ["harry"] } }))));
        let first = render_to_string(&mut screen, 80, 24);
        assert!(first.contains("no response from harry") && first.contains(r"gate-0\u{1b}"), "{first}");
        assert!(
            [KeyCode::Char('3')].into_iter().chain([KeyCode::PageDown; 9]).all(|key| screen.on_key_press(key.into()))
        );
        screen.on_update(Err("it ended".into()));
        let last = render_to_string(&mut screen, 80, 24);
        assert!(last.contains("gate-99") && last.contains("last known state: it ended"), "{last}");
        render_to_string(&mut screen, 1, 1);
        assert!(!screen.on_key_press(KeyCode::Char('q').into()));
    }
}
