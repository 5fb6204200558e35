//! The capacity of contracts that Liqo's pods use. It is sold already, so neither the cluster's own use nor a placeholder has it.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use k8s_openapi::api::core::v1::Pod;
use kernel::Resources;
use kube::ResourceExt as _;

use super::objects::slice_of_pod;
use super::verdict::Bound;
use crate::capacity::machine::{overhead, requested};
use crate::capacity::resizing::as_scheduled;
use crate::cluster::own_pods::Key;
use crate::pod::status::{has_ended, is_unschedulable};

/// The capacity of contracts that Liqo's pods use.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Usage {
    /// The requests under each contract, by its name in its placeholder.
    pub(crate) requests: BTreeMap<String, Resources>,
    /// The uids of the pods that their contracts cover, unless they run on another machine than the sold one.
    pub(crate) sold: BTreeSet<String>,
    /// The pods that wait for the room of each contract's placeholder.
    pub(crate) waiting: BTreeMap<String, Vec<Key>>,
}

/// Returns the usage of these contracts.
pub(super) fn measure(pods: &[Arc<Pod>], bound: &[Bound<'_>]) -> Usage {
    let mut usage = Usage::default();
    // The placeholder stays until the scheduler has tried a pod: that attempt would end the pod's nomination.
    let was_tried = |pod: &Pod| is_unschedulable(pod) || pod.spec.as_ref().is_some_and(|spec| spec.node_name.is_some());
    let mut pods: Vec<_> = pods.iter().filter(|pod| !has_ended(pod) && was_tried(pod)).collect();
    pods.sort_by_key(|pod| (pod.creation_timestamp(), pod.uid()));
    for pod in pods {
        let contract = slice_of_pod(pod.labels()).and_then(|slice| bound.iter().find(|binding| binding.covers(slice)));
        let (Some(Bound { sale, .. }), Some(spec)) = (contract, &as_scheduled(pod)) else { continue };
        let used = usage.requests.entry(sale.placeholder.clone()).or_default();
        let with_pod = used.saturating_add(&requested(spec).saturating_sub(&overhead(spec)));
        // Liqo admits such a pod only if it enforces no quotas. It takes capacity that nobody has bought.
        if sale.resources.holds(&with_pod).is_err() {
            continue;
        }
        *used = with_pod;
        if spec.node_name.as_ref().is_none_or(|machine| *machine == sale.machine) {
            usage.sold.extend(pod.uid());
        }
        if spec.node_name.is_none() {
            let key = (pod.namespace().unwrap_or_default(), pod.name_any());
            usage.waiting.entry(sale.placeholder.clone()).or_default().push(key);
        }
    }
    usage
}
