//! Finds out whether Liqo can run the pods of a claim, in this cluster and at the provider.

use std::sync::Arc;

use k8s_openapi::api::core::v1::Pod;
use kube::{Error, ResourceExt as _, api::DynamicObject};
use kubernetes::{
    liqo::{ClusterId, Obstacle, TAINT, new_slice, own_cluster, refused_container, tenant_namespace},
    with_timeout,
};

use crate::{Context, pool::NodeClaim};

/// Why a claim gets a virtual node of this program.
#[derive(Debug, thiserror::Error)]
pub(super) enum Reason {
    #[error("no pod is waiting for this capacity")]
    NoPods,
    #[error("Liqo doesn't offload the pod {0}: run `liqoctl offload namespace`, and create the pod again")]
    NotOffloaded(String),
    #[error("the pod {0} runs to completion, and a finished pod would keep using Liqo's quota until it is deleted")]
    Completes(String),
    #[error(
        "Liqo's quota would refuse the pod {0}: to use Liqo, give its container '{1}' requests for cpu and memory, and \
         limits that equal its requests"
    )]
    Refused(String, String),
    #[error("contracts with GPUs don't use Liqo")]
    Gpus,
    #[error("this node can't find Liqo in its cluster: run `tombolo doctor`")]
    NoLiqo,
    #[error("Liqo has not peered this cluster with the provider's cluster {0}: run `liqoctl peer`")]
    NotPeered(ClusterId),
    #[error(
        "Liqo did not create a node for the last contract with this provider, or did not start one of its pods: run \
         `liqoctl info peer`"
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
        return Err(Reason::Gpus);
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

/// Checks that Liqo would run a pod, and give its room to the next one.
fn check(pod: &Pod) -> Result<(), Reason> {
    let name = format!("{}/{}", pod.namespace().unwrap_or_default(), pod.name_any());
    let Some(spec) = pod.spec.as_ref().filter(|_| is_offloaded(pod)) else { return Err(Reason::NotOffloaded(name)) };
    if spec.restart_policy.as_deref().is_some_and(|policy| policy != "Always") {
        return Err(Reason::Completes(name));
    }
    refused_container(spec).map_or(Ok(()), |container| Err(Reason::Refused(name, container.name.clone())))
}

/// Returns whether the scheduler may bind a pod to Liqo's nodes.
pub(super) fn is_offloaded(pod: &Pod) -> bool {
    let mut tolerations = pod.spec.iter().flat_map(|spec| spec.tolerations.iter().flatten());
    tolerations.any(|toleration| toleration.key.as_deref() == Some(TAINT))
}
