//! An old copy of a replica, which runs until its replacement does.

use std::collections::BTreeMap;

use kernel::{Key, RequestId, Resources};
use rear_proto::local::Placement;

use super::state::{Assignment, Replica, ReplicaData, Run};
use crate::{
    intent::{Port, Protocol},
    view::Endpoint,
};

/// An old replica that runs until its replacement does.
#[derive(Debug)]
pub(crate) struct Replaced {
    pub(crate) request: RequestId,
    pub(crate) on: Placement,
    /// Its name.
    pub(crate) workload: String,
    pub(crate) origin: Key,
    /// Index of the replacement; `usize::MAX` if it has none.
    pub(crate) by: usize,
    pub(crate) is_slot: bool,
    /// Whether its provider is taking the capacity back, so that stopping it makes no room.
    pub(crate) has_notice: bool,
    pub(crate) resources: Resources,
    /// The open question whether its larger replacement would fit in its place.
    pub(crate) probe: Option<RequestId>,
    /// Its provider has one of these architectures; empty if unknown.
    pub(crate) architectures: Vec<String>,
    /// Its ports, by service and port of the service.
    pub(crate) targets: BTreeMap<(String, (Protocol, u16)), u16>,
    /// The ports at which it gets connections to the addresses of its workload.
    pub(crate) ports: Vec<Port>,
    pub(crate) endpoints: Vec<Endpoint>,
    /// Set if its provider is silent.
    pub(crate) left: Option<SilentPlace>,
}

/// The state to which a replica returns if its silent provider responds before another copy runs.
#[derive(Debug)]
pub(crate) struct SilentPlace {
    pub(super) place: Assignment,
    pub(super) run: Run,
    pub(super) data: Option<ReplicaData>,
}

impl Replaced {
    /// Makes an entry for a replica whose provider is silent.
    pub(crate) fn silent(request: RequestId, place: Assignment, run: Run, replica: &Replica, index: usize) -> Self {
        Self {
            request,
            on: place.on,
            workload: replica.workload.name.clone(),
            origin: replica.origin,
            by: index,
            is_slot: replica.is_slot(),
            resources: replica.workload.resources,
            has_notice: false,
            probe: None,
            architectures: Vec::new(),
            targets: BTreeMap::new(),
            ports: Vec::new(),
            endpoints: run.endpoints.clone(),
            left: Some(SilentPlace { place, run, data: replica.data }),
        }
    }
}
