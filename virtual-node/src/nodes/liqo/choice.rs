//! Finds out whether Liqo can run the pods of a claim, in this cluster and at the provider.

use std::sync::Arc;

use k8s_openapi::api::core::v1::Pod;
use kube::{Error, api::DynamicObject};
use kubernetes::{
    liqo::{ClusterId, Obstacle, new_slice, own_cluster, tenant_namespace},
    with_timeout,
};

use crate::{
    Context,
    offloading::{Unfit, check},
    pool::NodeClaim,
};

/// Why a claim gets a virtual node of this program.
#[derive(Debug, thiserror::Error)]
pub(super) enum Reason {
    #[error("no pod is waiting for this capacity")]
    NoPods,
    #[error(transparent)]
    Pod(#[from] Unfit),
    #[error("this node can't find Liqo in its cluster: run `tombolo doctor`")]
    NoLiqo,
    #[error("Liqo has not peered this cluster with the provider's cluster {0}: run `liqoctl peer`")]
    NotPeered(ClusterId),
    #[error(
        "Liqo did not create a node for the last contract with this provider, did not start one of its pods, or somebody \
         deleted its slice, so it isn't used there for ten minutes: run `liqoctl info peer`"
    )]
    HasFailed,
    #[error(transparent)]
    Provider(#[from] Obstacle),
    /// Another attempt may succeed.
    #[error("{0}")]
    NoAnswer(String),
}

/// Returns the slice for a claim that was bought for these pods. `namespace` is that of Liqo itself, and `has_slices` tells whether
/// this program can list slices.
pub(super) async fn choose(
    context: &Context,
    namespace: &str,
    has_slices: bool,
    claim: &NodeClaim,
    pods: &[&Arc<Pod>],
) -> Result<DynamicObject, Reason> {
    let contract = claim.contract.filter(|_| !pods.is_empty()).ok_or(Reason::NoPods)?;
    pods.iter().try_for_each(|pod| check(pod))?;
    if !claim.resources.gpu.is_zero() {
        return Err(Unfit::Gpus.into());
    }
    let failed = |error: Error| match error {
        Error::Api(status) if matches!(status.code, 403 | 404) => Reason::NoLiqo,
        error => Reason::NoAnswer(format!("cannot read Liqo's objects: {error}")),
    };
    let own = with_timeout(own_cluster(&context.client, namespace)).await.map_err(failed)?;
    let own = own.filter(|_| has_slices).ok_or(Reason::NoLiqo)?;
    let answer = context.pool.ask_for_liqo(contract, &own).await;
    let provider =
        answer.map_err(|refusal| Reason::NoAnswer(format!("the provider isn't responding: {refusal}")))??;
    match with_timeout(tenant_namespace(&context.client, &provider)).await.map_err(failed)? {
        Some(tenant) => Ok(new_slice(&contract, &claim.resources, &own, &provider, &tenant)),
        None => Err(Reason::NotPeered(provider)),
    }
}
