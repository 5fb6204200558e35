//! Turns the commands that change a live intent into its next version.

use std::collections::{BTreeMap, BTreeSet};

use manager_messages::DataPlace;
use rear_proto::{Code, Refusal};

use crate::{
    intent::{Component, Intent, label},
    replica::set::ReplicaSet,
    volumes::PlaceId,
};

/// The kind of a change of an intent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum UpdateKind {
    /// The user has submitted another version.
    Submission { deletes_data: bool },
    /// A command has changed amounts, or started services.
    Adjustment,
    /// A command has stopped services.
    Stop,
}

impl UpdateKind {
    pub(crate) const fn is_submission(self) -> bool {
        matches!(self, Self::Submission { .. })
    }
}

/// The next version of an intent, before it has been checked against the replicas and their data.
#[derive(Debug, Clone)]
pub(crate) struct Revision {
    /// The intent, including its stopped parts.
    pub(crate) intent: Intent,
    /// The names of the stopped services and schedules.
    pub(crate) stopped: BTreeSet<String>,
    pub(crate) kind: UpdateKind,
    /// The places of volumes that are known to suit the intent's `where`.
    pub(crate) settled: Vec<DataPlace>,
}

impl Revision {
    pub(crate) const fn submission(intent: Intent, deletes_data: bool) -> Self {
        Self { intent, stopped: BTreeSet::new(), kind: UpdateKind::Submission { deletes_data }, settled: Vec::new() }
    }

    /// Returns a revision that doesn't change anything yet.
    pub(crate) fn of(set: &ReplicaSet, kind: UpdateKind) -> Self {
        Self { intent: set.full_intent().clone(), stopped: set.stopped(), kind, settled: Vec::new() }
    }

    pub(crate) fn changes(&self, set: &ReplicaSet) -> bool {
        self.intent != *set.full_intent() || self.stopped != set.stopped()
    }

    /// Sets the numbers of replicas of the named workloads, and starts these workloads if they are stopped.
    pub(crate) fn scale(set: &ReplicaSet, replicas: &BTreeMap<String, u16>) -> Result<Self, Refusal> {
        let mut next = Self::of(set, UpdateKind::Adjustment);
        for (name, number) in replicas {
            let Some(component) = next.intent.workloads.iter_mut().find(|component| component.workload.name == *name)
            else {
                let known = set.intent().workloads.iter().map(|component| component.workload.name.as_str());
                return Err(unknown(set, "workload", name, known));
            };
            if component.replicas != *number {
                check_scalable(component)?;
                component.replicas = *number;
            }
            next.stopped.retain(|service| !component.service_names().contains(&service.as_str()));
        }
        Ok(next)
    }

    pub(crate) fn move_to(set: &ReplicaSet, domain: String) -> Self {
        let mut next = Self::of(set, UpdateKind::Adjustment);
        next.intent.place.domains = vec![domain];
        next
    }

    pub(crate) fn resize(set: &ReplicaSet, place: PlaceId, key: &str, size: u64) -> Result<Self, Refusal> {
        let holding = set.holding(place)?;
        let Some(declared) = set.user_of(&holding).and_then(|component| component.declared_volumes().remove(key))
        else {
            let text = "only a volume that a service declares can be resized. Other files count towards the service's disk limit: \
                raise that limit with 'x-tombolo: { disk: 20Gi }' or --disk, and in a Kubernetes cluster, restart the service";
            return Err(Refusal::new(Code::Malformed, text));
        };

        let mut next = Self::of(set, UpdateKind::Adjustment);
        for component in &mut next.intent.workloads {
            if component.workload.name == holding.component {
                component.resize_volume(declared.name, size);
            }
        }
        Ok(next)
    }

    /// Stops the named services and schedules, or all of them if there are no names.
    pub(crate) fn stop(set: &ReplicaSet, names: &[String]) -> Result<Self, Refusal> {
        let mut names = resolve(set, names)?;
        for component in &set.intent().workloads {
            let workload = &component.workload;
            let services = component.service_names();
            let named = services.iter().filter(|service| names.contains(**service)).count();
            if named == 0 || component.replicas == 0 {
                continue;
            }

            // A finished job stays finished. Only a workload from a compose file, with all its services named, counts
            // as stopped, so that it runs again when it is started.
            let mut replicas = set.replicas.iter().filter(|replica| replica.component() == workload.name);
            let has_ended = replicas.all(|replica| replica.exit().is_some());
            let may_resume = workload.data.resumes && named == services.len();
            if has_ended && !may_resume {
                names.retain(|name| !services.contains(&name.as_str()));
            } else {
                check_stoppable(set.intent(), component)?;
            }
        }

        let mut next = Self::of(set, UpdateKind::Stop);
        next.stopped.extend(names);
        Ok(next)
    }

    /// Starts the named services and everything that they depend on, or all services if there are no names.
    pub(crate) fn start(set: &ReplicaSet, names: &[String]) -> Result<Self, Refusal> {
        let mut next = Self::of(set, UpdateKind::Adjustment);
        let named = resolve(set, names)?;

        let mut due = named.clone();
        let mut seen = BTreeSet::new();
        while let Some(name) = due.pop_first() {
            next.stopped.remove(&name);
            let is_new = seen.insert(name.clone());
            let component = next.intent.workloads.iter().find(|component| component.service_names().contains(&&*name));
            if is_new && let Some(component) = component {
                due.extend(needed_services(&next.intent, component, &name));
            }
        }

        // Refuse if a named service still wouldn't run, because another service of its workload stays stopped.
        let running = next.intent.clone().without_services(&next.stopped);
        for component in running.workloads.iter().filter(|component| component.replicas == 0) {
            if let Some(name) = last_service_among(component, &named)
                && let Some(other) = last_service_among(component, &next.stopped)
            {
                let text =
                    format!("cannot start '{name}' alone, because it shares a workload with '{other}': start both");
                return Err(Refusal::new(Code::Closed, text));
            }
        }
        Ok(next)
    }
}

/// Returns the services and schedules that a user means; all of them if there are no names.
fn resolve(set: &ReplicaSet, names: &[String]) -> Result<BTreeSet<String>, Refusal> {
    let Intent { workloads, schedules, .. } = set.full_intent();
    let services = workloads.iter().flat_map(Component::service_names);
    let known: Vec<&str> = services.chain(schedules.iter().map(|schedule| &*schedule.name)).collect();
    if names.is_empty() {
        return Ok(known.into_iter().map(str::to_owned).collect());
    }

    let mut resolved = BTreeSet::new();
    for name in names {
        // The user may give the name as it was submitted, before it was turned into a label.
        let meant = if known.contains(&name.as_str()) { name.clone() } else { label(name) };
        if !known.contains(&meant.as_str()) {
            return Err(unknown(set, "service", name, known.into_iter()));
        }
        resolved.insert(meant);
    }
    Ok(resolved)
}

/// Returns the services that must start if the service `name` of `component` does.
fn needed_services(intent: &Intent, component: &Component, name: &str) -> Vec<String> {
    let mut needed = Vec::new();
    if let Some(dependencies) = component.depends_on.get(name) {
        needed.extend(dependencies.iter().cloned());
    }

    // In a pod from a compose file, the init containers are services too, and run before the containers after them.
    if component.workload.data.resumes
        && let Some(pod) = component.pod()
    {
        let earlier = pod.init_containers.iter().take_while(|container| container.name != name);
        needed.extend(earlier.map(|container| container.name.clone()));
    }

    for awaited in component.after.keys().filter_map(|workload| intent.component(workload)) {
        needed.extend(awaited.service_names().into_iter().map(str::to_owned));
    }
    needed
}

fn last_service_among<'a>(component: &'a Component, names: &BTreeSet<String>) -> Option<&'a str> {
    component.service_names().into_iter().rfind(|service| names.contains(*service))
}

/// Checks that a workload which is stopped could start again without losing anything.
fn check_stoppable(intent: &Intent, Component { workload, tasks, .. }: &Component) -> Result<(), Refusal> {
    let why = if tasks.is_some() {
        "it is a job with tasks. Use `tombolo job stop`, which keeps the tasks' results"
    } else if intent.policy(&workload.name).runs_once() {
        "it has 'restart: never', so it couldn't start again. Wait for it to finish, or use `tombolo delete`"
    } else {
        return Ok(());
    };
    Err(Refusal::new(Code::Closed, format!("cannot stop '{}': {why}", workload.name)))
}

/// Returns the refusal for a name that the intent doesn't have, which lists the `known` names of that kind.
fn unknown<'a>(set: &ReplicaSet, kind: &str, name: &str, known: impl Iterator<Item = &'a str>) -> Refusal {
    let known: Vec<_> = known.collect();
    let known = if known.is_empty() { "none".to_owned() } else { known.join(", ") };
    let text = format!("'{}' has no {kind} '{}'; it has {known}", set.intent().name, name.escape_debug());
    Refusal::new(Code::NotFound, text)
}

/// Checks that another number of replicas costs a workload neither data nor results.
fn check_scalable(Component { workload, replicas, tasks, .. }: &Component) -> Result<(), Refusal> {
    let why = if tasks.is_some() {
        "it is a job with tasks, so its number of replicas is managed automatically"
    } else if *replicas > 0 && workload.declares_volumes() {
        "each replica has its own volumes, so a new one would start without the existing data. If you only want to \
         turn the workload off, use `tombolo stop`"
    } else {
        return Ok(());
    };
    Err(Refusal::new(Code::Malformed, format!("cannot scale workload '{}': {why}", workload.name)))
}
