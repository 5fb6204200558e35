//! Offers, contracts and intents as objects of the cluster, for `kubectl get`.
//!
//! The objects are copies: changes have no effect. Only the deletion of an Intent releases it.

use std::{sync::Arc, time::Duration};

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kernel::IntentId;
use kube::{Api, Error};
use kubernetes::Copies;
use serde_json::json;
use tokio::{sync::Notify, time::sleep};

use crate::{Context, nodes, objects::OWNER, pool::Table};

/// The definition of the kind Intent.
const INTENTS: &str = "intents.tombolo.io";
/// Keeps a deleted Intent until its capacity is released.
const FINALIZER: &str = "tombolo.io/release";
/// Shortest time between two comparisons.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// Longest time between two comparisons: offers change without an event.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// The kinds, each with its plural.
const KINDS: [(Table, &str, &str); 3] = [
    (Table::Flavours, "Flavour", "flavours"),
    (Table::Contracts, "Contract", "contracts"),
    (Table::Intents, "Intent", "intents"),
];

/// Returns whether the cluster keeps the kind Intent. Its removal deletes all copies, which is no order to release the intents.
async fn has_kind(context: &Context) -> Result<bool, Error> {
    let kinds = Api::<CustomResourceDefinition>::all(context.client.clone());
    Ok(kinds.get(INTENTS).await?.metadata.deletion_timestamp.is_none())
}

/// Keeps the objects up to date for ever, if the cluster has their kinds.
pub(crate) async fn run(context: Arc<Context>) {
    let changed = Arc::new(Notify::new());
    let mut mirrors = Vec::new();
    for (table, kind, plural) in KINDS {
        if !Copies::is_defined(&context.client, plural).await {
            tracing::info!(
                "the cluster doesn't define the resources Flavours, Contracts and Intents: apply their \
                 definitions from deploy/kubernetes"
            );
            return;
        }
        let label = (OWNER, context.settings.owner.clone());
        let copies = Copies::follow(context.client.clone(), kind, plural, label, Arc::clone(&changed)).await;
        mirrors.push((table, copies));
    }
    let mut intents = context.pool.changes();
    loop {
        intents.mark_unchanged();
        for (table, copies) in &mirrors {
            if let Err(error) = update(&context, *table, copies).await {
                tracing::debug!(%error, ?table, "couldn't update the Kubernetes objects; will try again");
            }
        }
        sleep(RETRY_PAUSE).await;
        tokio::select! {
            () = changed.notified() => {}
            Ok(()) = intents.changed() => {}
            () = sleep(CHECK_INTERVAL) => {}
        }
    }
}

async fn update(context: &Context, table: Table, copies: &Copies) -> Result<(), Error> {
    let rows = context.pool.table(table).await.into_iter().map(|(name, row)| (name, json!({"spec": row}))).collect();
    let finalizer = (table == Table::Intents).then_some(FINALIZER);
    for name in copies.update(&rows, finalizer).await? {
        if let (Table::Intents, Ok(id)) = (table, name.parse::<IntentId>())
            && has_kind(context).await?
        {
            let claims = context.pool.claims().await.unwrap_or_default();
            if claims.iter().any(|claim| claim.id == id && claim.contract.is_some()) {
                // Its pods end before its capacity is released.
                nodes::delete(&context.client, &id).await?;
            } else {
                let _ = context.pool.delete(id).await;
            }
        }
    }
    Ok(())
}
