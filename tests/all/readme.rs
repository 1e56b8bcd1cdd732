//! The test of the README's program. A doctest would not run it.

use unisono::{Builder, Lww, RoleContext, RoleSpec};

fn set_up(builder: Builder) -> Builder {
    let gate = |context: RoleContext| async move {
        println!("the gate is open here");
        context.stopped().await; // until the cluster moves the role
        Ok(())
    };
    builder
        .name("car-park") // the cluster; .node("larry") names this node
        .role_kind("gate", gate) // this node can run roles of the kind "gate"
        .role(RoleSpec::new("gate")) // the cluster keeps one running; its kind is its name
}

#[test]
fn a_split_loses_no_car() -> Result<(), Box<dyn std::error::Error>> {
    unisono::testkit::TestCluster::run(1, |cluster| async move {
        let [larry, gary] = cluster.start_all(["larry", "gary"], set_up).await?;
        let split = cluster.partition(&[&["larry"], &["gary"]]);
        cluster.settle().await?; // each side opens a gate
        larry.table::<String, Lww<u32>>("cars")?.readable().insert("ABC 1", &1)?;
        gary.table::<String, Lww<u32>>("cars")?.insert("XYZ 2", &2)?;
        split.heal();

        let state = cluster.converged_state().await?; // fails if the gate panicked, or runs nowhere
        assert_eq!(state.instances()["gate"], 1);
        assert_eq!(state.rows_as_text("cars")?, [r#""ABC 1" = 1"#, r#""XYZ 2" = 2"#]);
        Ok(())
    })
}

#[test]
fn the_readme_has_this_code() {
    let readme = include_str!("../../README.md").replace('\r', "");
    let this_file = include_str!("readme.rs").replace('\r', "");
    for paragraph in this_file.split("\n\n").skip(2).take(3) {
        assert!(readme.contains(paragraph), "{paragraph}");
    }
}
