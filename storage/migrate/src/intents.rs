//! Rewrites the binary rows of intents, which reached version 15, as JSON.
//!
//! These rows are stored without field names, so the types in this file must never change. Those that are written as
//! they are must also keep their names for fields and variants.

use std::collections::{BTreeMap, BTreeSet};

use intent::{
    Component, Condition, Constraints, DataRules, Image, ImageNeeds, Intent, Overlap, Port, Priority, Protocol, Run,
    Schedule, Service, ServicePort, UsedService, Workload,
};
use kernel::{AllocationId, ContractId, Digest, FlavourId, IntentId, Key, NodeId, Quantity, Span, Time};
use rear_proto::{Action, data::Lifetimes, local::Placement, price::Rate, wire::codec};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::{
    decode,
    workloads::{self, OldImage, OldWorkload},
};

/// The JSON in a row of version 16.
#[derive(Serialize, Deserialize)]
struct Record {
    intent: Intent,
    progress: Value,
}

/// Turns version 15 into version 16.
pub(crate) fn to_json(bytes: &[u8]) -> Result<Vec<u8>, String> {
    let row: LegacyRecord = decode(bytes)?;
    let record = Record { intent: row.clone().intent()?, progress: row.progress() };
    let json = serde_json::to_string(&record).map_err(|error| error.to_string())?;
    Ok(codec::encode(&(json, row.steps)))
}

impl LegacyRecord {
    fn intent(self) -> Result<Intent, String> {
        let StoredIntent { name, mut workloads, place, ceiling, term } = self.intent;
        let capacity = workloads.pop_if(|component| component.workload.image == OldImage::Capacity);
        let schedules = self.scheduled.schedules.into_iter().map(Schedule::try_from).collect::<Result<_, _>>()?;
        let mut components = Vec::new();
        for (index, stored) in workloads.into_iter().enumerate() {
            let local = self.added.chosen_ports.get(index).cloned().unwrap_or_default();
            components.push(Component { local, ..restored_component(stored)? });
        }

        let mut intent = Intent {
            place: place.into(),
            ceiling,
            term,
            wait: self.added.wait,
            away: self.contact.away,
            services: self.names.services.into_iter().map(|service| restored_service(service, &self.unready)).collect(),
            namespace: self.names.namespace,
            capacity: capacity.map(|component| component.workload.resources),
            within: self.capacity.within,
            schedules,
            run: self.scheduled.run.map(|(of, schedule, at)| Run { of, schedule, at }),
            uses: self.uses.services.into_iter().map(Into::into).collect(),
            user: None,
            ..Intent::new(name, components)
        };

        self.programs.add_to(&mut intent);
        self.protocols.add_to(&mut intent);
        self.networks.add_to(&mut intent);
        self.relations.add_to(&mut intent);
        self.gpus.add_to(&mut intent)?;
        self.jobs.add_to(&mut intent)?;
        StoredImageNeeds::add_to(self.image_needs, &mut intent);
        match &self.custody {
            Some(custody) => StoredRules::add_to(&custody.rules, &mut intent),
            None => intent.infer_data_rules(),
        }
        Ok(intent)
    }

    fn progress(&self) -> Value {
        let custody = self.custody.clone().unwrap_or_default();
        let replicas = self.replicas.iter().enumerate().map(|(index, replica)| {
            let details = custody.details.get(index).copied().unwrap_or_default();
            json!({
                "attempt": replica.round,
                "on": replica.on,
                "is_unstarted": self.relations.unstarted.iter().any(|unstarted| usize::from(*unstarted) == index),
                "last_ports": self.added.last_ports.get(index).cloned().unwrap_or_default(),
                "data": self.contact.data.get(index).and_then(Option::as_ref).map(|data| data.to_json(details)),
            })
        });
        let idle = custody.idle.iter().map(|idle| {
            let (data, details) = &idle.data;
            let mut json = json!(idle);
            json["data"] = data.to_json(*details);
            json
        });

        // After the entries of the replicas, `last_ports` has one more entry. Its keys are `WORKLOAD/PORT` for each
        // address, and `WORKLOAD=NAME` for each first replica that has kept an earlier name.
        let mut addresses = Vec::new();
        let mut kept_names = BTreeMap::new();
        for (key, number) in self.added.last_ports.get(self.replicas.len()).into_iter().flatten() {
            if let Some((workload, port)) = key.split_once('/') {
                addresses.push((workload, port, number));
            } else if let Some((workload, name)) = key.split_once('=') {
                kept_names.insert(workload, name);
            }
        }

        json!({
            "arrived": self.arrived,
            "number": self.jobs.number,
            "contract": self.contract,
            "target": self.going,
            "reason": self.reason,
            "has_run": self.ran,
            "was_placed": self.established,
            "times": self.times,
            "replicas": Vec::from_iter(replicas),
            "releases": self.leaving,
            "kept_names": kept_names,
            "addresses": addresses,
            "scheduled": self.scheduled.latest,
            "accounts": self.uses.accounts,
            "idle": Vec::from_iter(idle),
            "deletes_data": self.contact.deletes_data,
            "implied_restarts": custody.implied_restarts,
            "lacks_data_details": self.custody.is_none(),
        })
    }
}

impl StoredData {
    fn to_json(&self, details: DataDetails) -> Value {
        let mut json = json!(self);
        json["volumes"] = json!(match details.volumes {
            Some(true) => "Certain",
            Some(false) => "Likely",
            None => "None",
        });
        json["becomes_overdue"] = json!(details.becomes_overdue);
        json["is_claimed"] = json!(details.is_claimed);
        json["is_in_engine"] = json!(details.is_in_engine);
        json["began_in_image"] = json!(details.began_in_image);
        json
    }
}

/// Row of an intent.
#[derive(Clone, Serialize, Deserialize)]
struct LegacyRecord {
    intent: StoredIntent,
    arrived: Time,
    /// Contract made by hand that the intent must run on, while the contract lives.
    contract: Option<ContractId>,
    going: StoredTargetState,
    reason: Option<String>,
    /// Whether all replicas have run at the same time.
    ran: bool,
    /// Whether all replicas have had a place at the same time.
    established: bool,
    times: StoredTimes,
    replicas: Vec<StoredReplica>,
    leaving: Vec<StoredRelease>,
    steps: Vec<StoredStep>,
    added: Added,
    names: Names,
    capacity: CapacityUse,
    unready: Unready,
    scheduled: Scheduled,
    uses: Uses,
    contact: Contact,
    programs: Programs,
    protocols: Protocols,
    networks: Networks,
    gpus: Gpus,
    jobs: Jobs,
    relations: Relations,
    /// `None` in a row of an earlier version.
    custody: Option<Custody>,
    /// The workloads, and then those of each schedule.
    image_needs: Vec<StoredImageNeeds>,
}

/// Fields added in version 2.
#[derive(Clone, Serialize, Deserialize)]
struct Added {
    /// How long the intent waits for capacity.
    wait: Option<Span>,
    /// For each workload: local ports that the user chose, by the names of the workload's ports.
    chosen_ports: Vec<BTreeMap<String, u16>>,
    /// For each replica: local ports on which its ports were last reachable.
    last_ports: Vec<BTreeMap<String, u16>>,
}

/// Fields added in version 3.
#[derive(Clone, Serialize, Deserialize)]
struct Names {
    services: Vec<StoredService>,
    namespace: Option<String>,
}

/// Fields added in version 4.
#[derive(Clone, Serialize, Deserialize)]
struct CapacityUse {
    /// The intent whose capacity this one uses.
    within: Option<IntentId>,
}

/// Fields added in version 5.
#[derive(Clone, Serialize, Deserialize)]
struct Unready {
    /// Names of the services that also lead to replicas that are not ready.
    services: BTreeSet<String>,
}

/// Further fields added in version 5.
#[derive(Clone, Serialize, Deserialize)]
struct Scheduled {
    schedules: Vec<StoredSchedule>,
    /// For each schedule, the time of its latest run. If there has been none, the time from which the schedule applies.
    latest: BTreeMap<String, Time>,
    /// The intent, the schedule and the time of a run.
    run: Option<(IntentId, String, Time)>,
}

/// Fields added in version 6.
#[derive(Clone, Serialize, Deserialize)]
struct Uses {
    /// The offered services that the workloads use.
    services: Vec<StoredUse>,
    /// The places of the services whose accounts the workloads have, in the same order.
    accounts: Vec<Placement>,
}

/// Fields added in version 7.
#[derive(Clone, Serialize, Deserialize)]
struct Contact {
    /// How long the replicas keep running out of contact with this node.
    away: Option<Span>,
    /// For each replica: its data.
    data: Vec<Option<StoredData>>,
    /// Whether the owner has deleted the data, too.
    deletes_data: bool,
}

/// Fields added in version 8.
#[derive(Clone, Serialize, Deserialize)]
struct Programs {
    workloads: Vec<Program>,
    /// The workloads of each schedule.
    scheduled: Vec<Vec<Program>>,
}

/// Further parts of a workload.
#[derive(Clone, Copy, Serialize, Deserialize)]
struct Program {
    /// How often a replica starts again after a failure.
    retries: Option<u32>,
    /// The images that its references meant.
    images: Option<Digest>,
}

/// Fields added in version 9. Ports without an entry use TCP.
#[derive(Clone, Serialize, Deserialize)]
struct Protocols {
    /// The workloads, and then those of each schedule.
    workloads: Vec<WorkloadPorts>,
    /// For each service: the protocols of its ports.
    services: Vec<Vec<StoredProtocol>>,
}

/// Further parts of a workload's ports.
#[derive(Clone, Serialize, Deserialize)]
struct WorkloadPorts {
    all: bool,
    /// For each listed port: its protocol, and whether it is optional.
    listed: Vec<(StoredProtocol, bool)>,
}

/// The protocol of a port.
#[derive(Clone, Copy, Serialize, Deserialize)]
enum StoredProtocol {
    Tcp,
    Udp,
}

/// Fields added in version 10.
#[derive(Clone, Serialize, Deserialize)]
struct Networks {
    /// For each workload: the networks that it uses, and those of its shared ports by the name of the port.
    workloads: Vec<(Vec<String>, BTreeMap<String, String>)>,
}

/// Fields added in version 11.
#[derive(Clone, Serialize, Deserialize)]
struct Gpus {
    /// The conditions on GPUs, as a selector.
    filters: String,
    /// The highest price for each GPU.
    ceiling: Option<Rate>,
}

/// Fields added in version 12.
#[derive(Clone, Serialize, Deserialize)]
struct Jobs {
    priority: StoredPriority,
    /// The number of the intent's submission.
    number: u64,
    /// The name of the workload that has tasks, and its tasks as JSON.
    tasks: Option<(String, String)>,
}

/// Fields added in version 13.
#[derive(Clone, Serialize, Deserialize)]
struct Relations {
    /// By the name of a workload: the workloads that start before it, and its aliases.
    workloads: BTreeMap<String, (BTreeMap<String, StoredCondition>, Vec<String>)>,
    /// The indexes of the replicas that still wait for other workloads.
    unstarted: BTreeSet<u16>,
}

/// Fields added in version 14.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Custody {
    /// The workloads, and then those of each schedule.
    rules: Vec<StoredRules>,
    /// For each replica: more about its data.
    details: Vec<DataDetails>,
    idle: Vec<StoredIdleData>,
    /// The workloads whose `restart: always` may not be in their compose file.
    implied_restarts: BTreeSet<String>,
}

/// Fields added in version 15.
#[derive(Clone, Serialize, Deserialize)]
struct StoredImageNeeds {
    architectures: Vec<String>,
    logins: Option<Digest>,
    shares_logins: bool,
}

/// The rules for the files of a workload.
#[derive(Clone, Copy, Serialize, Deserialize)]
struct StoredRules {
    keeps_files: bool,
    disk_millis: u64,
    resumes: bool,
}

/// The parts of a replica's data that [`StoredData`] lacks.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
struct DataDetails {
    /// `Some(true)` if the replica certainly has volumes, and `Some(false)` if it probably has.
    volumes: Option<bool>,
    becomes_overdue: bool,
    is_claimed: bool,
    is_in_engine: bool,
    began_in_image: bool,
}

/// Data that no replica uses.
#[derive(Clone, Serialize, Deserialize)]
struct StoredIdleData {
    component: String,
    number: u16,
    name: String,
    service: Option<String>,
    data: (StoredData, DataDetails),
    keep: StoredKeep,
    /// The place in which its replica is being stopped.
    stopping: Option<Placement>,
    is_confirmed: bool,
}

/// The state that a workload must reach before another one starts.
#[derive(Clone, Copy, Serialize, Deserialize)]
enum StoredCondition {
    Ready,
    Succeeded,
}

/// The priority of an intent.
#[derive(Clone, Copy, Serialize, Deserialize)]
enum StoredPriority {
    Normal,
    Low,
    High,
}

/// The data of a replica.
#[derive(Clone, Serialize, Deserialize)]
struct StoredData {
    place: StoredDataPlace,
    node: NodeId,
    kept_for: Span,
    is_written: bool,
    until: Option<Time>,
    is_gone: bool,
}

/// Where a provider keeps data.
#[derive(Clone, Copy, Serialize, Deserialize)]
enum StoredDataPlace {
    Local(AllocationId),
    Remote { origin: FlavourId, channel: Key },
}

/// An offered service that the workloads of an intent use.
#[derive(Clone, Serialize, Deserialize)]
struct StoredUse {
    name: String,
    service: String,
    ceiling: Option<Rate>,
}

/// Jobs that run at certain times.
#[derive(Clone, Serialize, Deserialize)]
struct StoredSchedule {
    name: String,
    times: String,
    time_zone: Option<String>,
    workloads: Vec<StoredComponent>,
    overlap: StoredOverlap,
    start_within: Option<Span>,
    keep_succeeded: u16,
    keep_failed: u16,
    suspended: bool,
}

/// The policy for a time at which an earlier run is still going.
#[derive(Clone, Copy, Serialize, Deserialize)]
enum StoredOverlap {
    Allow,
    Forbid,
    Replace,
}

/// Name under which workloads of an intent reach each other.
#[derive(Clone, Serialize, Deserialize)]
struct StoredService {
    name: String,
    /// Ports of the service, each with the workloads' own port.
    ports: Vec<(u16, u16)>,
    workloads: Vec<String>,
}

/// The user's intent, with the fields of version 1.
#[derive(Clone, Serialize, Deserialize)]
struct StoredIntent {
    name: String,
    workloads: Vec<StoredComponent>,
    place: StoredPlace,
    ceiling: Option<Rate>,
    term: Span,
}

/// One workload of an intent, with its number of replicas.
#[derive(Clone, Serialize, Deserialize)]
struct StoredComponent {
    workload: OldWorkload,
    replicas: u16,
}

/// Constraints on where an intent may run.
#[derive(Clone, Serialize, Deserialize)]
struct StoredPlace {
    location: Option<String>,
    latency_ms: Option<u32>,
    domains: Vec<String>,
    not_domains: Vec<String>,
    architecture: Option<String>,
    tags: Vec<String>,
}

/// Target state of an intent.
#[derive(Clone, Copy, Serialize, Deserialize)]
enum StoredTargetState {
    Live,
    Failed,
    Deleting { was: StoredPhase },
}

/// Phase of an intent before its deletion.
#[derive(Clone, Copy, Serialize, Deserialize)]
enum StoredPhase {
    Pending,
    Discovering,
    Reserving,
    Peering,
    Deploying,
    Running,
    Failed,
    Deleted,
    Succeeded,
}

/// A replica in an intent's row.
#[derive(Clone, Serialize, Deserialize)]
struct StoredReplica {
    /// Number of the latest attempt to find a place.
    round: u32,
    /// Place where the replica runs, or will run.
    on: Option<Placement>,
}

/// An allocation that is being released.
#[derive(Clone, Serialize, Deserialize)]
struct StoredRelease {
    replica: u16,
    origin: Key,
    on: Placement,
}

/// What should stay of idle data.
#[derive(Clone, Copy, Serialize, Deserialize)]
enum StoredKeep {
    Wanted,
    Data,
    Nothing,
}

/// When each phase ended.
#[derive(Clone, Copy, Serialize, Deserialize)]
struct StoredTimes {
    discovered: Option<Span>,
    reserved: Option<Span>,
    peered: Option<Span>,
    running: Option<Span>,
}

/// A step of the intent's story, which version 16 stores in the same way.
type StoredStep = (u16, u32, bool, Action, StoredNode, Span);

/// The node that did a step.
#[derive(Clone, Serialize, Deserialize)]
enum StoredNode {
    Node(NodeId),
    Behind(String),
}

impl Programs {
    fn add_to(self, intent: &mut Intent) {
        let scheduled = intent.schedules.iter_mut().map(|schedule| &mut schedule.workloads);
        let all = std::iter::once(&mut intent.workloads).chain(scheduled);
        for (components, programs) in all.zip(std::iter::once(self.workloads).chain(self.scheduled)) {
            for (component, Program { retries, images }) in components.iter_mut().zip(programs) {
                component.workload.retries = retries;
                component.workload.images = images;
            }
        }
    }
}

impl Protocols {
    fn add_to(self, intent: &mut Intent) {
        let scheduled = intent.schedules.iter_mut().flat_map(|schedule| &mut schedule.workloads);
        for (Component { workload, .. }, stored) in intent.workloads.iter_mut().chain(scheduled).zip(self.workloads) {
            workload.all_ports = stored.all;
            for (port, (protocol, optional)) in workload.ports.iter_mut().zip(stored.listed) {
                port.protocol = protocol.into();
                port.optional = optional;
            }
        }
        for (service, protocols) in intent.services.iter_mut().zip(self.services) {
            for (port, protocol) in service.ports.iter_mut().zip(protocols) {
                port.protocol = protocol.into();
            }
        }
    }
}

impl Networks {
    fn add_to(self, intent: &mut Intent) {
        for (component, stored) in intent.workloads.iter_mut().zip(self.workloads) {
            (component.networks, component.shared) = stored;
        }
    }
}

impl Gpus {
    fn add_to(self, intent: &mut Intent) -> Result<(), String> {
        intent.place.gpu = self.filters.parse()?;
        intent.gpu_ceiling = self.ceiling;
        Ok(())
    }
}

impl Jobs {
    fn add_to(&self, intent: &mut Intent) -> Result<(), String> {
        intent.priority = match self.priority {
            StoredPriority::Low => Priority::Low,
            StoredPriority::Normal => Priority::Normal,
            StoredPriority::High => Priority::High,
        };
        let Some((name, text)) = &self.tasks else { return Ok(()) };
        let tasks =
            serde_json::from_str(text).map_err(|error| format!("the tasks of '{name}' are unreadable: {error}"))?;
        let Some(component) = intent.workloads.iter_mut().find(|component| component.workload.name == *name) else {
            return Err(format!("there is no workload '{name}' for the stored tasks"));
        };
        component.tasks = Some(tasks);
        Ok(())
    }
}

impl Relations {
    fn add_to(&self, intent: &mut Intent) {
        for component in &mut intent.workloads {
            if let Some((after, aliases)) = self.workloads.get(&component.workload.name) {
                component.after = after.iter().map(|(name, condition)| (name.clone(), (*condition).into())).collect();
                component.aliases.clone_from(aliases);
            }
        }
    }
}

impl StoredRules {
    fn add_to(all: &[Self], intent: &mut Intent) {
        let scheduled = intent.schedules.iter_mut().flat_map(|schedule| &mut schedule.workloads);
        for (component, &Self { keeps_files, disk_millis, resumes }) in
            intent.workloads.iter_mut().chain(scheduled).zip(all)
        {
            let lifetimes = if keeps_files { Lifetimes::Docker } else { Lifetimes::Kubernetes };
            component.workload.data = DataRules { lifetimes, disk: Quantity::millis(disk_millis), resumes };
        }
    }
}

impl StoredImageNeeds {
    fn add_to(all: Vec<Self>, intent: &mut Intent) {
        for (workload, Self { architectures, logins, shares_logins }) in intent.all_workloads_mut().zip(all) {
            workload.image_needs = ImageNeeds { architectures, logins, shares_logins, ..ImageNeeds::default() };
        }
    }
}

impl From<StoredCondition> for Condition {
    fn from(stored: StoredCondition) -> Self {
        match stored {
            StoredCondition::Ready => Self::Ready,
            StoredCondition::Succeeded => Self::Succeeded,
        }
    }
}

impl From<StoredProtocol> for Protocol {
    fn from(stored: StoredProtocol) -> Self {
        match stored {
            StoredProtocol::Tcp => Self::Tcp,
            StoredProtocol::Udp => Self::Udp,
        }
    }
}

impl From<StoredUse> for UsedService {
    fn from(stored: StoredUse) -> Self {
        let StoredUse { name, service, ceiling } = stored;
        Self { name, service, ceiling }
    }
}

impl TryFrom<StoredSchedule> for Schedule {
    type Error = String;

    fn try_from(stored: StoredSchedule) -> Result<Self, String> {
        let StoredSchedule {
            name,
            times,
            time_zone,
            workloads,
            overlap,
            start_within,
            keep_succeeded,
            keep_failed,
            suspended,
        } = stored;
        let overlap = match overlap {
            StoredOverlap::Allow => Overlap::Allow,
            StoredOverlap::Forbid => Overlap::Forbid,
            StoredOverlap::Replace => Overlap::Replace,
        };
        let workloads = workloads.into_iter().map(restored_component).collect::<Result<_, String>>()?;
        Ok(Self { name, times, time_zone, workloads, overlap, start_within, keep_succeeded, keep_failed, suspended })
    }
}

fn restored_component(StoredComponent { workload, replicas }: StoredComponent) -> Result<Component, String> {
    Ok(Component::new(restored_workload(workload)?, replicas))
}

fn restored_service(stored: StoredService, unready: &Unready) -> Service {
    let StoredService { name, ports, workloads } = stored;
    let ports = ports.into_iter().map(|(port, target)| ServicePort::tcp(port, target)).collect();
    Service { unready: unready.services.contains(&name), name, ports, workloads }
}

impl From<StoredPlace> for Constraints {
    fn from(stored: StoredPlace) -> Self {
        let StoredPlace { location, latency_ms, domains, not_domains, architecture, tags } = stored;
        Self { location, latency_ms, domains, not_domains, architecture, tags, ..Self::default() }
    }
}

fn restored_workload(workload: OldWorkload) -> Result<Workload, String> {
    let OldWorkload { name, image, resources, ports, args, env, restart, wall, reach } = workload;
    let image = match image {
        OldImage::Wasm { digest, size } => Image::Wasm { digest, size, mounts: BTreeMap::new() },
        OldImage::Component { digest, size, mounts } => Image::Wasm { digest, size, mounts },
        OldImage::Oci(reference) => Image::Oci(reference),
        OldImage::Pod(text) => Image::Pod(Box::new(workloads::pod(&name, &text)?)),
        OldImage::Capacity | OldImage::Service(_) => {
            return Err(format!("the workload '{name}' has no image"));
        }
    };
    let ports = ports.into_iter().map(|(name, port)| Port::tcp(name, port)).collect();
    Ok(Workload { ports, args, env, restart, wall, reach, ..Workload::new(name, image, resources) })
}

#[cfg(test)]
mod image_tests;
#[cfg(test)]
mod tests;
