//! The application with many roles. Its first command, `declare`, has their number.

use anyhow::{Result, ensure};
use tokio::task::JoinSet;
use unisono::role::RoleStatus;
use unisono::{Builder, Cluster, RoleSpec, Status};

use super::calls::{Echo, echo};
use super::{Commands, answer, unknown};
use crate::sides::unisono::view_size;
use crate::{TIMEOUT, now};

fn name(number: u64) -> String {
    format!("role-{number:05}")
}

pub fn declare(builder: Builder, roles: u64) -> Builder {
    (0..roles)
        .map(|number| RoleSpec::new(name(number)).kind("echo"))
        .fold(builder.role_kind("echo", echo), Builder::role)
}

pub async fn serve(mut commands: Commands) -> Result<()> {
    let (word, numbers) = commands.next().await?;
    let ("declare", &[roles]) = (word.as_str(), &numbers[..]) else { return Err(unknown(&word)) };
    answer(&[])?;
    let cluster = commands.start_node(|builder, _| declare(builder, roles)).await?;
    loop {
        let (word, numbers) = commands.next().await?;
        answer(&match (word.as_str(), &numbers[..]) {
            ("converge", &[nodes]) => {
                cluster.wait_until(|status| each_runs_once(status, nodes, roles), TIMEOUT).await?;
                cluster.wait_converged(TIMEOUT).await.map(|()| vec![])?
            }
            ("list", []) => list(&cluster, roles)?,
            ("call-each", &[nodes]) => {
                cluster.wait_until(|status| each_runs_once(status, nodes, roles), TIMEOUT).await?;
                vec![call_each(&cluster, roles).await?]
            }
            _ => return Err(unknown(&word)),
        })?;
    }
}

/// Whether `nodes` nodes are in the view, and each role runs exactly once on them.
fn each_runs_once(status: &Status, nodes: u64, roles: u64) -> bool {
    let is_in_view = |replica| status.members.iter().any(|member| member.in_view && member.replica == replica);
    let runs = |role: &RoleStatus| role.running().filter(|host| is_in_view(host.replica)).count() == 1;
    (view_size(status) as u64, status.roles.len() as u64) == (nodes, roles) && status.roles.iter().all(|it| runs(it))
}

/// The time of [`Cluster::roles`], and the number of roles that run here.
fn list(cluster: &Cluster, count: u64) -> Result<Vec<u64>> {
    let (began, roles, ended) = (now(), cluster.roles(), now());
    ensure!(roles.len() as u64 == count, "{} roles are known", roles.len());
    let here = roles.iter().filter(|role| role.running().any(|host| host.replica == cluster.replica()));
    Ok(vec![ended - began, here.count() as u64])
}

/// Returns when the last role has answered.
async fn call_each(cluster: &Cluster, roles: u64) -> Result<u64> {
    let mut calls = JoinSet::new();
    for number in 0..roles {
        let role = cluster.role::<Echo>(&name(number));
        calls.spawn(async move { role.call(number).await.map(|reply| reply == number) });
    }
    while let Some(is_right) = calls.join_next().await {
        ensure!(is_right??, "a reply is wrong");
    }
    Ok(now())
}
