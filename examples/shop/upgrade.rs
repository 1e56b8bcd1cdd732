//! A rolling upgrade of a released shop to the same source with this library, and a rolling downgrade back. Chat,
//! presence, carts, the report and the settings must work at each step, and each build must start from the disks of the
//! other. No node is killed or paused.

use std::path::Path;

use crate::Result;
use crate::fleet::NAMES;
use crate::script::Script;
use crate::shoppers::Shoppers;

pub(crate) async fn run(other: &Path, rebuilt: &Path) -> Result {
    let changes = [("upgraded", rebuilt), ("downgraded", other)];
    let mut script = Script::new()?;
    script.fleet.program = other.to_owned();
    script.start().await?;
    let mut settings = script.save_settings("Before the upgrade", u32::MAX, 60).await?;

    let mut shoppers = Shoppers::start(script.fleet.nodes());
    for (change, program) in changes {
        script.fleet.program = program.to_owned();
        for name in NAMES {
            let banner = format!("{name} is {change}");
            script.step(&banner);
            restart(&mut script, name, &mut shoppers).await?;
            settings = script.save_settings(&banner, u32::MAX, 60).await?;
        }
    }
    let counts = script.stop_shoppers(shoppers).await?;

    // A node that restarts alone can get its rows from the others. After a stop of all, only the disks have them.
    for (change, program) in changes {
        script.step(&format!("all nodes are {change} at once"));
        script.fleet.program = program.to_owned();
        script.stop_all(&settings, &counts).await?;
    }
    println!("all checks passed");
    Ok(())
}

/// Lets a node leave and starts it again from its disk, while the carts are called. Then uses it beside the others.
async fn restart(script: &mut Script, name: &'static str, shoppers: &mut Shoppers) -> Result {
    script.drain(name, shoppers).await?;
    let restarted = script.fleet.start(name, 0)?;
    script.check_directory().await?;
    *shoppers.nodes.write().await = script.fleet.nodes();
    shoppers.wait_for_calls().await?;
    script.join_missing_users().await?;
    script.talk(3, 100).await?;
    script.passed("chat: every user received all 100 messages from each user, in order");
    script.check_reports(restarted).await?;
    Ok(())
}
