//! Has a running daemon end its business with other nodes, before it is removed.

use std::time::Duration;

use anyhow::Context as _;
use client::{Client, routes, wait};
use daemon::api::schema::{
    Deal, DrainBody, Intent, Member, Partner, Partnership, Phase, Pool, ProposeBody, ReleaseBody,
};
use tokio::time::{sleep, timeout};

use crate::{
    cells::{Cell as _, listed},
    cli::output::response,
    terminal,
};

/// The default of `node drain`.
const DEPARTURE_TIMEOUT: Duration = Duration::from_secs(300);
/// Enough for the usual grace periods. A provider that takes longer is probably offline.
const DELETION_TIMEOUT: Duration = Duration::from_secs(45);
/// Time for the last message to reach the partners, who don't confirm it.
const FAREWELL_GRACE: Duration = Duration::from_secs(1);

/// Deletes the node's applications, optionally clears its machine, and leaves the pools and partnerships of a domain that has no
/// other node.
pub(super) async fn depart(client: &Client, clears_machine: bool) -> anyhow::Result<()> {
    let steps = async {
        delete_applications(client).await?;
        if clears_machine {
            clear_machine(client).await?;
        }
        end_partnerships(client).await
    };
    timeout(DEPARTURE_TIMEOUT, steps).await.ok().context("the daemon did not finish in time")?
}

async fn delete_applications(client: &Client) -> anyhow::Result<()> {
    let remaining = async || {
        let mut all: Vec<Intent> = client.read(routes::intents()).await?;
        // The only problem of a deleted intent is data that has yet to be deleted.
        all.retain(|intent| intent.phase != Phase::Deleted || !intent.kept.is_empty() || intent.problem.is_some());
        anyhow::Ok(all)
    };
    for intent in remaining().await? {
        // It may have gone with another one. If it hasn't, it is named below.
        let _ = client.delete(routes::delete_intent(intent.id).with_query("deleteData", "true")).await;
    }
    let deleted = wait::until_true(async || Ok(remaining().await.map_or(true, |left| left.is_empty())));
    if timeout(DELETION_TIMEOUT, deleted).await.is_err() {
        let names: Vec<_> = remaining().await?.into_iter().map(|intent| intent.name).collect();
        terminal::eprint_line(&format!(
            "note: other machines may still be storing data for {}: ask their owners to delete it",
            listed(&names)
        ));
    }
    Ok(())
}

/// Only the daemon can delete volumes in a cluster, and accounts at services.
async fn clear_machine(client: &Client) -> anyhow::Result<()> {
    let drain = DrainBody { on: true, delete_data: true };
    wait::until_true(async || {
        let deal = response::read(&client.post(routes::drain(), &drain).await?)?;
        Ok(!matches!(deal, Deal::Draining { left: 1.., .. }))
    })
    .await?;
    for kept in client.read(routes::allocations()).await?.iter().filter(|allocation| allocation.kept.is_some()) {
        client
            .post(routes::release(), &ReleaseBody { id: kept.id.to_string(), delete_data: true, allow_return: false })
            .await?;
    }
    Ok(())
}

async fn end_partnerships(client: &Client) -> anyhow::Result<()> {
    let members: Vec<Member> = client.read(routes::members()).await?;
    let partners: Vec<Partner> =
        client.read(routes::partners()).await?.into_iter().map(|listed| listed.partner).collect();
    if partners.is_empty() || members.iter().any(|member| !member.is_self && !member.revoked) {
        return Ok(());
    }
    // First, because the news only reaches the other members while they are partners.
    leave_pools(client, &partners).await?;
    for partner in partners {
        client.delete(routes::partner(&partner.name).with_query("force", "local")).await?;
    }
    sleep(FAREWELL_GRACE).await;
    Ok(())
}

/// Leaves all pools. Otherwise, this domain would count as a voter for ever.
async fn leave_pools(client: &Client, partners: &[Partner]) -> anyhow::Result<()> {
    let mut pools: Vec<Pool> = client.read(routes::pools()).await?;
    pools.retain(|pool| pool.is_member);
    let status = client.read(routes::status()).await?.pop();
    let Some(domain) = status.map(|status| status.domain).filter(|_| !pools.is_empty()) else { return Ok(()) };
    for pool in pools {
        let proposals = routes::proposals(pool.id);
        let member = domain.key.to_string();
        client
            .post(proposals, &ProposeBody::RemoveMember { member, at_once: false, absent: false, lasts: None })
            .await?;
        let name = pool.name.cell();
        let is_heard =
            partners.iter().any(|partner| partner.state == Partnership::Active && pool.members.contains(&partner.name));
        if is_heard || pool.members.is_empty() {
            terminal::eprint_line(&format!("leaving pool {name}"));
        } else {
            terminal::eprint_line(&format!(
                "note: no other member of pool {name} is online, so ask one of them to run `tombolo pool remove NAME \
                 --absent` with your lab's name"
            ));
        }
    }
    sleep(FAREWELL_GRACE).await;
    Ok(())
}
