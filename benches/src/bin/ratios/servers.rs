//! Many servers on a node, and many calls to one server.

use std::time::Duration;

use unisono::Cluster;
use unisono::server::{LocalServer, ServerState};

use crate::lab::{Echo, LONG, concurrently, many, name};
use crate::meter::{awaited, each, each_awaited};
use crate::suite::Suite;

pub fn cases(suite: &mut Suite) {
    suite.case("serve, with one table", 40).run(async |lab, n| {
        awaited(serve(lab, n, |_| name(0))).await;
    });
    suite.case("serve, with a table each", 20).documented("Cluster::serve").run(async |lab, n| {
        awaited(serve(lab, n, name)).await;
    });
    suite.case("serve, with a table each, on two nodes", 20).documented("Cluster::serve").run(async |lab, n| {
        let gary = lab.join("gary").await;
        awaited(async { tokio::join!(serve(lab, n, name), serve(&gary, n, name)) }).await;
    });
    suite.case("call, state, starts: each server", 20).run(async |lab, n| {
        let servers = serve(lab, n, name).await;
        each_awaited(n, async |i| {
            let server = &servers[i as usize];
            (server.call(i).await.unwrap(), server.state(), server.starts())
        })
        .await;
    });
    suite.case("stop", 20).run(async |lab, n| {
        let servers = serve(lab, n, name).await;
        each_awaited(n, async |i| servers[i as usize].stop().await.unwrap()).await;
    });
    suite.case("leave", 20).run(async |lab, n| {
        let _servers = serve(lab, n, name).await;
        awaited(lab.leave()).await.unwrap();
    });
    suite.case("call, in flight", 80).run(async |lab, n| {
        let server = serve(lab, 1, name).await.remove(0);
        let call = |i| {
            let server = server.clone();
            async move { _ = server.call(i).await.unwrap() }
        };
        awaited(concurrently(n, call)).await;
    });
    suite.case("cast, cast_within", 40).run(async |lab, n| {
        let server = serve(lab, 1, name).await.remove(0);
        awaited(async {
            for i in 0..n {
                server.cast(i).unwrap();
                server.cast_within(i, LONG).await.unwrap();
            }
            // The server handles all casts within the measurement.
            lab.cluster.advance(Duration::from_millis(1)).await;
        })
        .await;
    });
    suite.case("start as roles", 20).run(async |lab, n| {
        awaited(lab.run_roles(n, "server")).await;
    });
    suite.case("Cluster::server", 20).run(async |lab, n| {
        lab.run_roles(n, "server").await;
        each(n, |i| lab.server::<Echo>(&name(i)).unwrap());
    });
}

/// Starts servers all at once, and waits until they run.
async fn serve(node: &Cluster, count: u32, table: fn(u32) -> String) -> Vec<LocalServer<Echo>> {
    let servers = many(count, |i| node.serve(move || Echo(table(i))).unwrap());
    for server in &servers {
        server.wait_until(|state| *state == ServerState::Running, LONG).await.unwrap();
    }
    servers
}
