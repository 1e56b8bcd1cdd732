//! The application that calls on busy cores, while one of its threads casts at the lowest priority.

use std::time::{Duration, Instant};

use anyhow::Result;
use unisono::RoleSpec;
use unisono::role::RoleRef;

use super::calls::{Echo, echo};
use super::{Commands, answer, unknown};
use crate::now;

pub async fn serve(mut commands: Commands) -> Result<()> {
    let cluster = commands
        .start_node(|builder, is_first| {
            let roles = builder.role(RoleSpec::new("echo")).role(RoleSpec::new("sink"));
            if is_first { roles.role_kind("echo", echo).role_kind("sink", echo) } else { roles }
        })
        .await?;
    loop {
        let (word, numbers) = commands.next().await?;
        answer(&match (word.as_str(), &numbers[..]) {
            ("longest-call", &[seconds]) => vec![longest_call(&cluster.role("echo"), seconds).await?],
            ("cast", &[]) => {
                let sink = cluster.role("sink");
                std::thread::spawn(move || cast_for_ever(&sink));
                vec![]
            }
            _ => return Err(unknown(&word)),
        })?;
    }
}

fn cast_for_ever(sink: &RoleRef<Echo>) {
    // SAFETY: the call takes no pointer. On Linux, it changes only this thread.
    unsafe { libc::nice(19) };
    loop {
        // The queue may be full.
        let _ = sink.cast(());
    }
}

async fn longest_call(role: &RoleRef<Echo>, seconds: u64) -> Result<u64> {
    role.call(0).await?;
    let end = Instant::now() + Duration::from_secs(seconds);
    for _ in 0..std::thread::available_parallelism()?.get() {
        std::thread::spawn(move || while Instant::now() < end {});
    }
    let mut longest = 0;
    while Instant::now() < end {
        let began = now();
        role.call(1).await?;
        longest = longest.max(now() - began);
    }
    Ok(longest)
}
