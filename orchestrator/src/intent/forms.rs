//! Converts intents to and from rows, and to messages for providers.
//!
//! ```text
//!  YAML, JSON ─► Intent ─┬─► StoredIntent and Added ─► a row of table `intents`
//!                        └─► message::Workload ──────► a Deploy for each replica
//! ```
//! Each conversion destructures its type field by field, so a new field doesn't compile until every form handles it.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{IntentId, Quantity, Span};
use rear_proto::{data::Lifetimes, record::stored, workload as message};

use super::{
    CAPACITY, Component, Condition, Constraints, DataRules, Image, ImageNeeds, Intent, Overlap, Port, Priority,
    Protocol, Run, Schedule, Service, ServicePort, UsedService, Workload,
};
use crate::record::{
    Added, Gpus, Jobs, Names, Networks, Program, Programs, Protocols, Relations, Scheduled, StoredComponent,
    StoredCondition, StoredImageNeeds, StoredIntent, StoredOverlap, StoredPlace, StoredPriority, StoredProtocol,
    StoredRules, StoredSchedule, StoredService, StoredUse, Unready, Uses, WorkloadPorts,
};

impl Intent {
    /// Converts the intent to its row: the fields of version 1, and those added since, except for `within`, `away`,
    /// [`Programs`], [`Protocols`], [`Networks`], [`Gpus`], [`Jobs`] and [`Relations`].
    pub(crate) fn to_stored(&self) -> (StoredIntent, Added, Names, Unready, Scheduled, Uses) {
        let Self {
            name,
            workloads,
            place,
            ceiling,
            gpu_ceiling: _,
            term,
            wait,
            priority: _,
            away: _,
            services,
            namespace,
            capacity,
            within: _,
            schedules,
            run,
            uses,
        } = self.clone();
        let mut added = Added { wait, ..Added::default() };
        let component =
            |Component { workload, replicas, tasks: _, local, networks: _, shared: _, after: _, aliases: _ }| {
                added.chosen_ports.push(local);
                StoredComponent { workload: workload.into(), replicas }
            };
        let capacity = capacity.map(|resources| StoredComponent {
            workload: stored::Workload {
                image: stored::Image::Capacity,
                ..Workload::new(CAPACITY, Image::Oci(String::new()), resources).into()
            },
            replicas: 1,
        });
        let workloads = workloads.into_iter().map(component).chain(capacity).collect();
        let stored = StoredIntent { name, workloads, place: place.into(), ceiling: ceiling.map(Into::into), term };
        let unready = services.iter().filter(|service| service.unready).map(|service| service.name.clone()).collect();
        let names = Names { services: services.into_iter().map(Into::into).collect(), namespace };
        let scheduled = Scheduled {
            schedules: schedules.into_iter().map(Into::into).collect(),
            latest: BTreeMap::new(),
            run: run.map(|Run { of, schedule, at }| (of, schedule, at)),
        };
        let uses = Uses { services: uses.into_iter().map(Into::into).collect(), accounts: Vec::new() };
        (stored, added, names, Unready { services: unready }, scheduled, uses)
    }

    /// Converts a row back to the intent.
    ///
    /// # Errors
    /// If the image of a workload is unreadable.
    #[allow(clippy::too_many_arguments, reason = "each argument is a different part of the row")]
    pub(crate) fn from_stored(
        stored: StoredIntent,
        added: &Added,
        names: Names,
        within: Option<IntentId>,
        away: Option<Span>,
        unready: &Unready,
        scheduled: Scheduled,
        uses: Vec<StoredUse>,
    ) -> Result<Self, String> {
        let StoredIntent { name, mut workloads, place, ceiling, term } = stored;
        let capacity = workloads.pop_if(|component| component.workload.image == stored::Image::Capacity);
        let component = |(at, StoredComponent { workload, replicas })| {
            let local = added.chosen_ports.get(at).cloned().unwrap_or_default();
            Ok(Component { local, ..Component::new(Workload::try_from(workload)?, replicas) })
        };
        let workloads = workloads.into_iter().enumerate().map(component).collect::<Result<_, String>>()?;
        Ok(Self {
            name,
            workloads,
            place: place.into(),
            ceiling: ceiling.map(Into::into),
            gpu_ceiling: None,
            term,
            wait: added.wait,
            priority: Priority::default(),
            away,
            services: names.services.into_iter().map(|service| restored_service(service, unready)).collect(),
            namespace: names.namespace,
            capacity: capacity.map(|component| component.workload.resources.into()),
            within,
            schedules: scheduled.schedules.into_iter().map(Schedule::try_from).collect::<Result<_, _>>()?,
            run: scheduled.run.map(|(of, schedule, at)| Run { of, schedule, at }),
            uses: uses.into_iter().map(Into::into).collect(),
        })
    }
}

impl Program {
    /// Returns the parts of a workload that earlier versions of the row lack.
    fn of(component: &Component) -> Self {
        Self { retries: component.workload.retries, images: component.workload.images }
    }
}

impl Programs {
    /// Returns these parts of all workloads of an intent.
    pub(crate) fn of(intent: &Intent) -> Self {
        let all = |components: &[Component]| components.iter().map(Program::of).collect();
        Self {
            workloads: all(&intent.workloads),
            scheduled: intent.schedules.iter().map(|it| all(&it.workloads)).collect(),
        }
    }

    /// Adds them to the intent.
    pub(crate) fn add_to(self, intent: &mut Intent) {
        let scheduled = intent.schedules.iter_mut().map(|schedule| &mut schedule.workloads);
        let all = std::iter::once(&mut intent.workloads).chain(scheduled);
        for (components, programs) in all.zip(std::iter::once(self.workloads).chain(self.scheduled)) {
            for (component, Program { retries, images }) in components.iter_mut().zip(programs) {
                (component.workload.retries, component.workload.images) = (retries, images);
            }
        }
    }
}

impl Protocols {
    /// Returns these parts of all ports of an intent.
    pub(crate) fn of(intent: &Intent) -> Self {
        let scheduled = intent.schedules.iter().flat_map(|schedule| &schedule.workloads);
        let ports = |Component { workload, .. }: &Component| WorkloadPorts {
            all: workload.all_ports,
            listed: workload.ports.iter().map(|port| (port.protocol.into(), port.optional)).collect(),
        };
        let protocols = |service: &Service| service.ports.iter().map(|port| port.protocol.into()).collect();
        Self {
            workloads: intent.workloads.iter().chain(scheduled).map(ports).collect(),
            services: intent.services.iter().map(protocols).collect(),
        }
    }

    /// Adds them to the intent.
    pub(crate) fn add_to(self, intent: &mut Intent) {
        let scheduled = intent.schedules.iter_mut().flat_map(|schedule| &mut schedule.workloads);
        for (Component { workload, .. }, stored) in intent.workloads.iter_mut().chain(scheduled).zip(self.workloads) {
            workload.all_ports = stored.all;
            for (port, (protocol, optional)) in workload.ports.iter_mut().zip(stored.listed) {
                (port.protocol, port.optional) = (protocol.into(), optional);
            }
        }
        for (service, protocols) in intent.services.iter_mut().zip(self.services) {
            service.ports.iter_mut().zip(protocols).for_each(|(port, protocol)| port.protocol = protocol.into());
        }
    }
}

impl Networks {
    /// Returns the networks of all workloads of an intent.
    pub(crate) fn of(intent: &Intent) -> Self {
        Self { workloads: intent.workloads.iter().map(|it| (it.networks.clone(), it.shared.clone())).collect() }
    }

    /// Adds them to the intent.
    pub(crate) fn add_to(self, intent: &mut Intent) {
        for (component, stored) in intent.workloads.iter_mut().zip(self.workloads) {
            (component.networks, component.shared) = stored;
        }
    }
}

impl Gpus {
    /// Returns an intent's conditions on GPUs.
    pub(crate) fn of(intent: &Intent) -> Self {
        Self { filters: intent.place.gpu.to_string(), ceiling: intent.gpu_ceiling.map(Into::into) }
    }

    /// Adds them to the intent.
    ///
    /// # Errors
    /// If this version doesn't know one of the filters.
    pub(crate) fn add_to(self, intent: &mut Intent) -> Result<(), String> {
        (intent.place.gpu, intent.gpu_ceiling) = (self.filters.parse()?, self.ceiling.map(Into::into));
        Ok(())
    }
}

impl Jobs {
    /// Returns the priority and the tasks of the intent with this number.
    pub(crate) fn of(intent: &Intent, number: u64) -> Self {
        let priority = match intent.priority {
            Priority::Low => StoredPriority::Low,
            Priority::Normal => StoredPriority::Normal,
            Priority::High => StoredPriority::High,
        };
        let tasks = intent
            .job()
            .map(|(it, tasks)| (it.workload.name.clone(), serde_json::to_string(tasks).unwrap_or_default()));
        Self { priority, number, tasks }
    }

    /// Adds them to the intent.
    ///
    /// # Errors
    /// If the tasks are unreadable.
    pub(crate) fn add_to(&self, intent: &mut Intent) -> Result<(), String> {
        intent.priority = match self.priority {
            StoredPriority::Low => Priority::Low,
            StoredPriority::Normal => Priority::Normal,
            StoredPriority::High => Priority::High,
        };
        let Some((name, text)) = &self.tasks else { return Ok(()) };
        let tasks =
            serde_json::from_str(text).map_err(|error| format!("the tasks of '{name}' are unreadable: {error}"))?;
        let component = intent.workloads.iter_mut().find(|component| component.workload.name == *name);
        component.ok_or_else(|| format!("there is no workload '{name}' for the tasks"))?.tasks = Some(tasks);
        Ok(())
    }
}

impl Relations {
    /// Returns the order and the aliases of an intent whose replicas with the indexes `unstarted` still wait for others.
    pub(crate) fn of(intent: &Intent, unstarted: BTreeSet<u16>) -> Self {
        let entry = |(name, condition): (&String, &Condition)| match condition {
            Condition::Ready => (name.clone(), StoredCondition::Ready),
            Condition::Succeeded => (name.clone(), StoredCondition::Succeeded),
        };
        let related = intent.workloads.iter().filter(|it| !it.after.is_empty() || !it.aliases.is_empty());
        let stored =
            |it: &Component| (it.workload.name.clone(), (it.after.iter().map(entry).collect(), it.aliases.clone()));
        Self { workloads: related.map(stored).collect(), unstarted }
    }

    /// Adds them to the intent.
    pub(crate) fn add_to(&self, intent: &mut Intent) {
        let entry = |(name, condition): (&String, &StoredCondition)| match condition {
            StoredCondition::Ready => (name.clone(), Condition::Ready),
            StoredCondition::Succeeded => (name.clone(), Condition::Succeeded),
        };
        for component in &mut intent.workloads {
            if let Some((after, aliases)) = self.workloads.get(&component.workload.name) {
                (component.after, component.aliases) = (after.iter().map(entry).collect(), aliases.clone());
            }
        }
    }
}

impl StoredRules {
    /// Returns the rules of an intent's workloads, and then those of each schedule.
    pub(crate) fn of(intent: &Intent) -> Vec<Self> {
        let scheduled = intent.schedules.iter().flat_map(|schedule| &schedule.workloads);
        let stored = |rules @ DataRules { lifetimes: _, disk, resumes }| Self {
            keeps_files: DataRules::keeps_files(rules),
            disk_millis: disk.to_millis(),
            resumes,
        };
        intent.workloads.iter().chain(scheduled).map(|it| it.workload.data).map(stored).collect()
    }

    /// Adds them to the intent.
    pub(crate) fn add_to(all: &[Self], intent: &mut Intent) {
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
    /// Returns the needs of an intent's workloads, and then those of each schedule.
    pub(crate) fn of(intent: &Intent) -> Vec<Self> {
        let stored =
            |ImageNeeds { architectures, logins, shares_logins }| Self { architectures, logins, shares_logins };
        intent.all_workloads().map(|it| stored(it.image_needs.clone())).collect()
    }

    /// Adds them to the intent.
    pub(crate) fn add_to(all: Vec<Self>, intent: &mut Intent) {
        for (workload, Self { architectures, logins, shares_logins }) in intent.all_workloads_mut().zip(all) {
            workload.image_needs = ImageNeeds { architectures, logins, shares_logins };
        }
    }
}

impl From<Protocol> for StoredProtocol {
    fn from(it: Protocol) -> Self {
        match it {
            Protocol::Tcp => Self::Tcp,
            Protocol::Udp => Self::Udp,
        }
    }
}

impl From<StoredProtocol> for Protocol {
    fn from(it: StoredProtocol) -> Self {
        match it {
            StoredProtocol::Tcp => Self::Tcp,
            StoredProtocol::Udp => Self::Udp,
        }
    }
}

impl From<UsedService> for StoredUse {
    fn from(it: UsedService) -> Self {
        let UsedService { name, service, ceiling } = it;
        Self { name, service, ceiling: ceiling.map(Into::into) }
    }
}

impl From<StoredUse> for UsedService {
    fn from(it: StoredUse) -> Self {
        let StoredUse { name, service, ceiling } = it;
        Self { name, service, ceiling: ceiling.map(Into::into) }
    }
}

impl From<Schedule> for StoredSchedule {
    fn from(it: Schedule) -> Self {
        let Schedule {
            name,
            times,
            time_zone,
            workloads,
            overlap,
            start_within,
            keep_succeeded,
            keep_failed,
            suspended,
        } = it;
        let overlap = match overlap {
            Overlap::Allow => StoredOverlap::Allow,
            Overlap::Forbid => StoredOverlap::Forbid,
            Overlap::Replace => StoredOverlap::Replace,
        };
        // Runs have no chosen ports, networks, order or aliases.
        let component =
            |Component { workload, replicas, tasks: _, local: _, networks: _, shared: _, after: _, aliases: _ }| {
                StoredComponent { workload: workload.into(), replicas }
            };
        let workloads = workloads.into_iter().map(component).collect();
        Self { name, times, time_zone, workloads, overlap, start_within, keep_succeeded, keep_failed, suspended }
    }
}

impl TryFrom<StoredSchedule> for Schedule {
    type Error = String;

    fn try_from(it: StoredSchedule) -> Result<Self, String> {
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
        } = it;
        let overlap = match overlap {
            StoredOverlap::Allow => Overlap::Allow,
            StoredOverlap::Forbid => Overlap::Forbid,
            StoredOverlap::Replace => Overlap::Replace,
        };
        let component =
            |StoredComponent { workload, replicas }| Ok(Component::new(Workload::try_from(workload)?, replicas));
        let workloads = workloads.into_iter().map(component).collect::<Result<_, String>>()?;
        Ok(Self { name, times, time_zone, workloads, overlap, start_within, keep_succeeded, keep_failed, suspended })
    }
}

impl From<Service> for StoredService {
    fn from(it: Service) -> Self {
        let Service { name, ports, workloads, unready: _ } = it;
        Self {
            name,
            ports: ports.into_iter().map(|ServicePort { port, target, protocol: _ }| (port, target)).collect(),
            workloads,
        }
    }
}

fn restored_service(it: StoredService, unready: &Unready) -> Service {
    let StoredService { name, ports, workloads } = it;
    let ports = ports.into_iter().map(|(port, target)| ServicePort::tcp(port, target)).collect();
    Service { unready: unready.services.contains(&name), name, ports, workloads }
}

impl From<Constraints> for StoredPlace {
    fn from(it: Constraints) -> Self {
        let Constraints { location, latency_ms, domains, not_domains, architecture, tags, gpu: _ } = it;
        Self { location, latency_ms, domains, not_domains, architecture, tags }
    }
}

impl From<StoredPlace> for Constraints {
    fn from(it: StoredPlace) -> Self {
        let StoredPlace { location, latency_ms, domains, not_domains, architecture, tags } = it;
        Self { location, latency_ms, domains, not_domains, architecture, tags, ..Self::default() }
    }
}

impl From<Image> for message::Image {
    fn from(it: Image) -> Self {
        match it {
            Image::Wasm { digest, size, mounts } if mounts.is_empty() => Self::Wasm { digest, size },
            Image::Wasm { digest, size, mounts } => {
                Self::Component { digest, size, mounts, extensions: Default::default() }
            }
            Image::Oci(reference) => Self::Oci(reference),
            Image::Pod(pod) => Self::Pod(pod.to_json()),
        }
    }
}

impl From<Workload> for message::Workload {
    fn from(it: Workload) -> Self {
        // This node counts the failures, and names the protocol in each stream. `Component::replica` opens all ports.
        let Workload {
            name,
            image,
            resources,
            ports,
            all_ports: _,
            args,
            env,
            restart,
            wall,
            reach,
            retries: _,
            images: _,
            image_needs: _,
            data: _,
            kind: _,
        } = it;
        let ports = ports
            .into_iter()
            .map(|Port { name, port, protocol: _, optional: _ }| message::Port { name, port })
            .collect();
        Self { name, image: image.into(), resources, ports, args, env, restart, wall, reach }
    }
}

impl From<Workload> for stored::Workload {
    fn from(it: Workload) -> Self {
        let Workload {
            name,
            image,
            resources,
            ports,
            all_ports: _,
            args,
            env,
            restart,
            wall,
            reach,
            retries: _,
            images: _,
            image_needs: _,
            data: _,
            kind: _,
        } = it;
        let image = match image {
            Image::Wasm { digest, size, mounts } if mounts.is_empty() => stored::Image::Wasm { digest, size },
            Image::Wasm { digest, size, mounts } => stored::Image::Component { digest, size, mounts },
            Image::Oci(reference) => stored::Image::Oci(reference),
            Image::Pod(pod) => stored::Image::Pod(pod.to_json()),
        };
        let ports = ports
            .into_iter()
            .map(|Port { name, port, protocol: _, optional: _ }| stored::Port { name, port })
            .collect();
        Self { name, image, resources: resources.into(), ports, args, env, restart, wall, reach }
    }
}

impl TryFrom<stored::Workload> for Workload {
    type Error = String;

    fn try_from(it: stored::Workload) -> Result<Self, String> {
        let stored::Workload { name, image, resources, ports, args, env, restart, wall, reach } = it;
        let image = match image {
            stored::Image::Wasm { digest, size } => Image::Wasm { digest, size, mounts: BTreeMap::new() },
            stored::Image::Component { digest, size, mounts } => Image::Wasm { digest, size, mounts },
            stored::Image::Oci(reference) => Image::Oci(reference),
            // `Pod::from_json` would apply today's checks, so a pod that an earlier version accepted could keep the node from
            // starting. Its provider checks it.
            stored::Image::Pod(text) => Image::Pod(
                serde_json::from_str(&text).map_err(|error| format!("the pod '{name}' is unreadable: {error}"))?,
            ),
            stored::Image::Capacity | stored::Image::Service(_) => {
                return Err(format!("the workload '{name}' has no image"));
            }
        };
        let ports = ports.into_iter().map(|stored::Port { name, port }| Port::tcp(name, port)).collect();
        Ok(Self {
            name,
            image,
            resources: resources.into(),
            ports,
            all_ports: false,
            args,
            env,
            restart,
            wall,
            reach,
            retries: None,
            images: None,
            image_needs: ImageNeeds::default(),
            data: DataRules::default(),
            kind: None,
        })
    }
}

#[cfg(test)]
mod tests;
