//! The capacity that a cluster doesn't use itself, by machine.
//!
//! | file | contents |
//! |---|---|
//! | `machine.rs`, `placement.rs` | a machine, and the requests of a pod; the machines on which a pod may run |
//! | `resizing.rs` | the requests of a pod that was resized in place |
//! | `placeholders.rs` | reserves the capacity of contracts that no pod uses yet |
//! | `priority.rs`, `displacement.rs` | who preempts whom; sold capacity that has lost its room |
//! | `disk_allowances.rs` | the disk space that pods may use beyond their contracts |

pub(crate) mod disk_allowances;
pub(crate) mod displacement;
pub(crate) mod machine;
pub(crate) mod placeholders;
pub(crate) mod placement;
pub(crate) mod priority;
pub(crate) mod resizing;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::TryStreamExt as _;
use k8s_openapi::api::core::v1::{Node, Pod};
use kernel::Resources;
use kube::runtime::WatchStreamExt as _;
use kube::runtime::watcher::{self, Event};
use kube::{Api, ResourceExt as _};
use tokio::sync::watch;

use self::machine::{Machine, machine, overhead, requested, requested_gpus};
use crate::cluster::Cluster;
use crate::gpus::resource_claims::Devices;
use crate::liqo::ORIGIN;
use crate::pod::status::nomination;

/// Selects the pods that use capacity: finished ones may stay by thousands.
pub(super) const UNFINISHED: &str = "status.phase!=Succeeded,status.phase!=Failed";

/// Everything that matters of a pod.
pub(super) struct Request {
    machine: String,
    /// The amounts that no contract has bought.
    unsold: Resources,
    /// The GPUs among them, by their resource.
    gpus: BTreeMap<String, u64>,
    /// Its uid, if it uses sold capacity.
    sold: Option<String>,
    /// For a pod of Liqo: its requests if a contract covers it. That may change while the pod stays the same.
    if_sold: Option<Box<Self>>,
}

impl Request {
    /// Returns the requests that count, given the uids of Liqo's pods that contracts cover.
    fn beside(&self, sold: &BTreeSet<String>) -> &Self {
        self.if_sold
            .as_deref()
            .filter(|machine| machine.sold.as_ref().is_some_and(|uid| sold.contains(uid)))
            .unwrap_or(self)
    }
}

/// The requests of pods, by namespace and name.
type Requests = BTreeMap<(String, String), Request>;

/// Follows the machines of the cluster, and all requests on them.
pub(super) async fn follow(cluster: Arc<Cluster>, mut devices: watch::Receiver<Option<Devices>>) {
    let unfinished = watcher::Config::default().fields(UNFINISHED);
    let pods = watcher::watcher(Api::<Pod>::all(cluster.client.clone()), unfinished).default_backoff();
    let nodes =
        watcher::watcher(Api::<Node>::all(cluster.client.clone()), watcher::Config::default()).default_backoff();
    let mut pods = std::pin::pin!(pods);
    let mut nodes = std::pin::pin!(nodes);
    let mut requests = Requests::new();
    let mut listed_requests = Requests::new();
    let mut known = BTreeMap::new();
    let mut listed = BTreeMap::new();
    let mut has_pods = false;
    let mut has_nodes = false;
    let mut liqo = cluster.liqo.subscribe();
    let key = |pod: &Pod| (pod.namespace().unwrap_or_default(), pod.name_any());
    loop {
        tokio::select! {
            event = pods.try_next() => match event {
                Ok(Some(Event::Init)) => listed_requests.clear(),
                Ok(Some(Event::InitApply(pod))) => {
                    listed_requests.extend(requests_of(&pod, cluster.is_sold(&pod)).map(|requests| (key(&pod), requests)));
                }
                Ok(Some(Event::InitDone)) => {
                    (requests, has_pods) = (std::mem::take(&mut listed_requests), true);
                }
                Ok(Some(Event::Apply(pod))) => match requests_of(&pod, cluster.is_sold(&pod)) {
                    Some(found) => drop(requests.insert(key(&pod), found)),
                    None => drop(requests.remove(&key(&pod))),
                },
                Ok(Some(Event::Delete(pod))) => drop(requests.remove(&key(&pod))),
                Ok(None) => return,
                Err(error) => tracing::debug!(%error, "the cluster's updates about pods' resource requests were interrupted"),
            },
            event = nodes.try_next() => match event {
                Ok(Some(Event::Init)) => listed.clear(),
                Ok(Some(Event::InitApply(node))) => listed.extend(machine(&node)),
                Ok(Some(Event::InitDone)) => (known, has_nodes) = (std::mem::take(&mut listed), true),
                Ok(Some(Event::Apply(node))) => {
                    known.remove(&node.name_any());
                    known.extend(machine(&node));
                }
                Ok(Some(Event::Delete(node))) => drop(known.remove(&node.name_any())),
                Ok(None) => return,
                Err(error) => tracing::debug!(%error, "the cluster's updates about its machines were interrupted"),
            },
            Ok(()) = devices.changed() => {}
            Ok(()) = liqo.changed() => {}
        }
        if let Some(devices) = devices.borrow().as_ref().filter(|_| has_pods && has_nodes) {
            let liqo = liqo.borrow();
            let free =
                free(&known, requests.values().map(|request| request.beside(&liqo.sold)), &cluster.overhead, devices);
            cluster.machines.send_if_modified(|last| {
                let is_new = last.as_ref() != Some(&free);
                *last = Some(free);
                is_new
            });
        }
    }
}

/// Subtracts the requests from the capacity of the machines, and the overhead of one pod more.
pub(super) fn free<'a>(
    machines: &BTreeMap<String, Machine>,
    requests: impl Iterator<Item = &'a Request>,
    overhead: &Resources,
    devices: &Devices,
) -> Vec<Machine> {
    let mut taken: BTreeMap<&str, Resources> = BTreeMap::new();
    let mut gpus = BTreeMap::<(&str, &str), u64>::new();
    let mut sold = BTreeSet::new();
    for request in requests {
        let sum = taken.entry(&request.machine).or_default();
        *sum = sum.saturating_add(&request.unsold);
        for (resource, count) in &request.gpus {
            let sum = gpus.entry((&request.machine, resource)).or_default();
            *sum = sum.saturating_add(*count);
        }
        sold.extend(request.sold.as_deref());
    }
    let free = |known: &Machine| {
        let taken = taken.get(known.name.as_str()).copied().unwrap_or_default();
        let mut machine = Machine { free: known.all.saturating_sub(&taken.saturating_add(overhead)), ..known.clone() };
        for pool in &mut machine.gpus {
            let taken = gpus.get(&(known.name.as_str(), pool.resource.as_str())).copied();
            pool.free = pool.all.saturating_sub(taken.unwrap_or_default());
        }
        devices.add_to(&mut machine, &sold);
        machine.sum_up_gpus();
        machine
    };
    machines.values().map(free).collect()
}

/// Returns the requests of a pod that has a machine, or for which the scheduler is clearing one. Of a pod that uses sold capacity, only the overhead was not sold.
pub(super) fn requests_of(pod: &Pod, is_sold: bool) -> Option<Request> {
    let phase = pod.status.as_ref().and_then(|status| status.phase.as_deref());
    let spec = &resizing::as_scheduled(pod).filter(|_| !matches!(phase, Some("Succeeded" | "Failed")))?;
    // Sold capacity is only nominated for its own room.
    let may_be_sold = pod.labels().contains_key(ORIGIN) || Cluster::names_sold_machine(pod);
    let machine = spec.node_name.as_ref().or_else(|| nomination(pod).filter(|_| !may_be_sold))?.clone();
    Some(if is_sold {
        Request { machine, unsold: overhead(spec), gpus: BTreeMap::new(), sold: pod.uid(), if_sold: None }
    } else {
        let if_sold = pod.labels().contains_key(ORIGIN).then(|| requests_of(pod, true)).flatten().map(Box::new);
        Request { machine, unsold: requested(spec), gpus: requested_gpus(spec), sold: None, if_sold }
    })
}
