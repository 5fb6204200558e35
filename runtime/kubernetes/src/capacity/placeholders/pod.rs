//! The pod of a placeholder.

use driver::pod::Place;
use k8s_openapi::api::core::v1::{Container, Pod, ResourceRequirements};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use kernel::Resources;
use kube::ResourceExt as _;
use sha2::{Digest as _, Sha256};

use super::plan::Part;
use crate::capacity::machine::Machine;
use crate::capacity::placement::Placement;
use crate::cluster::Cluster;
use crate::cluster::namespaces::helper_spec;

/// An image that does nothing. Placeholders reserve their capacity even if the cluster can't get it.
const IMAGE: &str = "registry.k8s.io/pause:3.10";
/// Annotation of a placeholder with its size: the cluster's admission may change its requests.
const AMOUNTS: &str = "tombolo.io/amounts";
/// Annotation of a placeholder with the uid of the one whose room it takes.
pub(super) const REPLACES: &str = "tombolo.io/replaces";
/// The digits of a contract's digest in the names of its placeholders.
const DIGITS: usize = 16;

/// Returns the name of a contract's first placeholder. The names of the others append a number.
pub(super) fn room_of(contract: &str) -> String {
    format!("room-{}", &hex::encode(Sha256::digest(contract))[..DIGITS])
}

/// Returns the same for the contract of a placeholder.
pub(super) fn room_of_pod(pod: &Pod) -> String {
    pod.name_any().chars().take("room-".len() + DIGITS).collect()
}

/// Returns a placeholder with this size.
pub(super) fn new(amounts: &Resources, place: &Place, machines: &[Machine]) -> Pod {
    let requests = [
        ("cpu", format!("{}m", amounts.cpu.to_millis())),
        ("memory", amounts.memory.to_units().to_string()),
        ("ephemeral-storage", amounts.storage.to_units().to_string()),
    ];
    let requests = Some(requests.map(|(name, amount)| (name.to_owned(), Quantity(amount))).into());
    let mut spec = helper_spec(Container {
        name: "room".to_owned(),
        image: Some(IMAGE.to_owned()),
        resources: Some(ResourceRequirements { requests, ..ResourceRequirements::default() }),
        ..Container::default()
    });
    let place = Place { gpus: amounts.gpu.to_units(), ..place.clone() };
    if let Some(placement) = Placement::find(&place, machines) {
        placement.restrict(&mut spec);
        spec.containers.iter_mut().for_each(|container| placement.request(container, place.gpus));
    }
    let mut pod = Pod { spec: Some(spec), ..Pod::default() };
    let size = (AMOUNTS.to_owned(), serde_json::json!(amounts).to_string());
    pod.annotations_mut().extend(Cluster::sold_by(&place).into_iter().chain([size]));
    pod
}

/// Reads a placeholder. `sold` is the machine of its contract, unless that accepts no pods.
pub(super) fn part(pod: &Pod, sold: Option<&String>) -> Part {
    let amounts = pod.annotations().get(AMOUNTS).and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default();
    let bound = pod.spec.as_ref().and_then(|spec| spec.node_name.clone());
    let machine = bound.or_else(|| pod.status.as_ref()?.nominated_node_name.clone());
    Part {
        name: pod.name_any(),
        uid: pod.uid().unwrap_or_default(),
        amounts: size(amounts),
        machine: machine.filter(|machine| sold.is_none_or(|sold| sold == machine)),
    }
}

/// Returns the amounts that a placeholder requests for these resources.
pub(super) fn size(resources: Resources) -> Resources {
    Resources { pods: kernel::Quantity::ZERO, ..resources }
}
