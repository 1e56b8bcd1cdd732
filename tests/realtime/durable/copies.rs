//! A copy of a data directory, started without peers and without broadcast while its original runs.

use unisono::error::WaitError;
use unisono::member::Ended;

use super::*;

#[tokio::test]
async fn a_copy_is_refused_unless_it_is_detached() {
    let directory = ScratchDir::new("durable-copy");
    let builder = |name| node("durable-copy", &directory, name);
    let larry = ready(builder("larry")).await;
    let gary = ready(builder("gary").peer(larry.address().to_string())).await;
    settings(&gary).insert("limit", &1).unwrap();
    gary.leave().await.unwrap();
    fs::create_dir(directory.join("drill")).unwrap();
    for (name, content) in files(&directory.join("gary")) {
        fs::write(directory.join("drill").join(name), content).unwrap();
    }
    let gary = ready(builder("gary")).await;
    gary.converged().await.unwrap();

    let drill = builder("drill").start().await.unwrap();
    let refused = drill.wait_ready(TIMEOUT).await;
    assert!(matches!(refused, Err(WaitError::Stopped { why: Ended::DirectoryCopied, .. })), "{refused:?}");
    drop(drill);

    let drill = ready(builder("drill").detach(true)).await;
    assert_eq!(settings(&drill).remove("limit").unwrap(), Some(1));
    assert_eq!(drill.members().len(), 1);
    drill.leave().await.unwrap();
    larry.converged().await.unwrap();
    assert_eq!(settings(&larry).get("limit"), Some(1));
}
