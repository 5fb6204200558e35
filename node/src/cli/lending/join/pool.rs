//! The rest of `tombolo join` for a pool: lends the machine if asked to, waits for the other members, and describes the result.

use std::time::Duration;

use client::{Client, routes, wait};
use daemon::api::schema::{Partner, Pool, Registration};
use kernel::FederationId;
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::{
    cells::Cell as _,
    cli::{
        Global,
        lending::{
            lend::{self, pool},
            setup::{ReadyNode, print_fact},
        },
        output::facts::fact,
    },
    terminal,
};

/// Longest wait for the votes and for the other members. Those that are offline become partners when they return.
const MEMBERS_TIMEOUT: Duration = Duration::from_secs(10);

/// `founder` is the daemon's response to the invitation.
pub(super) async fn joined(
    global: &Global,
    node: &mut ReadyNode<'_>,
    founder: &Value,
    id: FederationId,
    lends: bool,
) -> anyhow::Result<()> {
    let id = id.to_string();
    let loan = if lends { Some(Box::pin(lend::to_joined_pool(global, node, id.clone())).await?) } else { None };
    let (pool, providers) = settled(&node.client()?, &id).await?;
    if global.json() {
        return terminal::print_json(&json!({ "lender": founder, "offers": [], "pool": pool, "loan": loan }));
    }
    if pool.zones.is_empty() {
        print_fact("lends", &pool::lends_nothing(global, &pool));
    }
    if !pool.is_member && !node.status.issuer {
        terminal::eprint_line(
            "note: only the node that created your domain can approve joining the pool: run `tombolo federation show` \
             there to see the pending vote",
        );
    }
    let borrows = match &providers[..] {
        [] => "nothing yet, since no other member is lending a machine".to_owned(),
        _ => format!("from {}, whose operators can read the data of your workloads", providers.join(", ").cell()),
    };
    terminal::print_line(&fact("pool", &pool::describe(&pool, false)))?;
    terminal::print_line(&fact("borrows", &borrows))?;
    super::print_retention(&node.client()?).await?;
    Ok(terminal::print_line(&fact("next", &global.command("tombolo machines")))?)
}

/// Waits until this domain is admitted and has access at all members. Returns the pool, and the members that lend.
async fn settled(client: &Client, id: &str) -> anyhow::Result<(Pool, Vec<String>)> {
    let has_access = |partner: &Partner| {
        partner.dealings.registered == Some(Registration::Registered)
            && partner.dealings.registered_zones == partner.dealings.their_zones
    };
    let is_settled = |(pool, partners): (Pool, Vec<Partner>)| {
        pool.is_member && pool.unmet.is_empty() && partners.iter().all(has_access)
    };
    let waiting = wait::until_true(async || partners_in(client, id).await.map(is_settled));
    let _ = timeout(MEMBERS_TIMEOUT, waiting).await;
    let (pool, partners) = partners_in(client, id).await?;
    let providers = partners.into_iter().filter(|partner| partner.dealings.their_zones.is_some_and(|zones| zones > 0));
    let mut providers: Vec<String> = providers.map(|provider| provider.name).collect();
    providers.sort();
    Ok((pool, providers))
}

async fn partners_in(client: &Client, id: &str) -> anyhow::Result<(Pool, Vec<Partner>)> {
    let pool = pool::find(client, id).await?;
    let mut partners: Vec<Partner> =
        client.read(routes::partners()).await?.into_iter().map(|listed| listed.partner).collect();
    partners.retain(|partner| pool.members.contains(&partner.name) || pool.founder.as_ref() == Some(&partner.name));
    Ok((pool, partners))
}
