//! Reserves the capacity of contracts that no pod uses yet, by placeholder pods.
//!
//! A pod that needs the capacity of its contract is nominated for the placeholder's machine before that is removed, and so is a
//! smaller placeholder for the rest. So the scheduler gives the capacity to no other pod of the same priority meanwhile. If a pod
//! ends, the placeholders stay, and a further one asks for its room.
//!
//! | file | contents |
//! |---|---|
//! | `plan.rs` | the decision which placeholders change |
//! | `pod.rs` | the pod of a placeholder |

mod plan;
mod pod;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use driver::pod::{Place, PodSpec};
use futures::future::try_join_all;
use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use kernel::{Quantity, Resources};
use kube::api::{DeleteParams, ListParams, Patch, PatchParams};
use kube::{Error, ResourceExt as _};
use serde_json::json;

use self::plan::{Part, Plan, plan, total};
use self::pod::{REPLACES, room_of, room_of_pod};
use super::machine::requested;
use super::placement::Placement;
use super::priority::Priority;
use crate::cluster::errors::{code, unless_missing};
use crate::cluster::namespaces::Security;
use crate::cluster::own_pods::Key;
use crate::cluster::{Cluster, contract_of};
use crate::pod::status::{self, is_bound};

/// Purpose of the namespace for placeholders.
const PURPOSE: &str = "rooms";
/// How long the scheduler may take for its first attempt at a placeholder.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);

/// Capacity of the cluster that a contract has bought.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Placeholder {
    /// The contract: the part before `/` in the ids of its workloads.
    pub contract: String,
    /// The amount.
    pub resources: Resources,
    /// The place whose capacity was sold.
    pub place: Place,
}

/// The contracts whose placeholders need special treatment.
#[derive(Clone, Copy)]
pub(crate) struct Contracts<'a> {
    /// Those with a pod that has no machine yet. They keep the placeholders that they have.
    pub(crate) starting: &'a [String],
    /// Those with a notice.
    pub(crate) guests: &'a BTreeSet<String>,
    /// Those that can't start another pod, and so don't miss the room for their rest.
    pub(crate) full: &'a BTreeSet<String>,
    /// The pods of Liqo that wait for the room of each contract.
    pub(crate) waiting: &'a BTreeMap<String, Vec<Key>>,
}

/// The placeholders of one contract.
#[derive(Clone, Copy)]
struct Room<'a> {
    name: &'a str,
    place: &'a Place,
    priority: Priority,
}

impl Cluster {
    /// Creates and removes placeholders, so that these contracts have theirs, and notes the contracts that lack room.
    pub(crate) async fn hold(&self, placeholders: &[Placeholder], contracts: Contracts<'_>) -> Result<(), Error> {
        let Contracts { starting, guests, full, waiting } = contracts;
        let mut holding = self.holding.lock().await;
        let mut displaced: BTreeSet<_> = waiting.keys().map(String::as_str).collect();
        if placeholders.is_empty() && holding.is_empty {
            self.note_displaced(&displaced);
            return Ok(());
        }
        holding.is_empty = false;
        let mut rooms = self.rooms().await?;
        let starting: Vec<_> = starting.iter().filter_map(|contract| rooms.remove(&room_of(contract))).collect();
        if placeholders.iter().any(|placeholder| !rooms.contains_key(&room_of(&placeholder.contract))) {
            self.create_own(PURPOSE, Security::Baseline).await?;
        }
        let waiting: BTreeMap<_, _> = waiting.iter().map(|(contract, pods)| (room_of(contract), &pods[..])).collect();
        let waiting = |room: &str| waiting.get(room).copied().unwrap_or_default();
        let lacked_room = std::mem::take(&mut holding.without_room);
        let mut result = Ok(());
        for Placeholder { contract, resources, place } in placeholders {
            let priority = if guests.contains(contract) { Priority::Guest } else { Priority::Firm };
            let room = Room { name: &room_of(contract), place, priority };
            let pods = rooms.remove(room.name).unwrap_or_default();
            let parts = self.parts(&pods, place);
            let wanted = Resources { gpu: Quantity::units(place.gpus), ..*resources };
            let possible = self.possible(wanted, place);
            let is_needed = !full.contains(contract);
            if is_needed && (possible.gpu < wanted.gpu || pods.iter().any(status::is_unschedulable)) {
                displaced.insert(contract);
            }
            if total(&parts) != pod::size(wanted) && total(&parts) != possible {
                result = result.and(self.resize(room, &parts, wanted, waiting(room.name)).await);
                continue;
            }
            let lacking =
                parts.iter().zip(&pods).filter(|(part, pod)| part.machine.is_none() && status::is_unschedulable(pod));
            for (part @ Part { uid, amounts, name, .. }, pod) in lacking.filter(|_| is_needed) {
                holding.without_room.insert(uid.clone());
                if !lacked_room.contains(uid) {
                    tracing::warn!(name, %amounts, "this node has sold capacity on a cluster machine that is now too \
                        full to provide it: the contract will end within a minute, unless other pods on that machine \
                        stop");
                } else if priority == Priority::Firm {
                    result = result.and(self.reclaim(room, &parts, part, pod).await);
                }
            }
        }
        self.note_displaced(&displaced);
        for (name, pods) in rooms {
            let room = Room { name: &name, place: &Place::default(), priority: Priority::Firm };
            let parts = self.parts(&pods, room.place);
            result = result.and(self.resize(room, &parts, Resources::default(), waiting(&name)).await);
        }
        if placeholders.is_empty() && starting.is_empty() && result.is_ok() {
            self.remove_namespace(&self.namespace_of(PURPOSE)).await?;
            holding.is_empty = true;
        }
        result
    }

    /// Replaces the contracts whose placeholders lack room.
    fn note_displaced(&self, contracts: &BTreeSet<&str>) {
        self.displacements.forget(|id| contract_of(id) == id && !contracts.contains(id));
        contracts.iter().for_each(|contract| self.displacements.note_waiting(contract));
    }

    /// Replaces a part that has no room with one that may preempt others, unless it is such a one.
    async fn reclaim(&self, room: Room<'_>, parts: &[Part], part: &Part, pod: &Pod) -> Result<(), Error> {
        let class = pod.spec.as_ref().and_then(|spec| spec.priority_class_name.as_ref());
        if !self.may_reclaim(room.place.machine.as_ref()) || class == self.priority_class(Priority::Reclaim) {
            return Ok(());
        }
        self.remove_placeholder(&part.name).await?;
        let mut taken = parts.iter().filter(|other| *other != part).map(|other| other.name.clone()).collect();
        let room = Room { priority: Priority::Reclaim, ..room };
        self.create_placeholder(room, &mut taken, &part.amounts, None).await.map(drop)
    }

    /// Gives the capacity of a contract to one of its pods, and returns whether placeholders have had any.
    pub(crate) async fn make_way(&self, spec: &PodSpec, key: &Key, pod: &Pod, is_guest: bool) -> Result<bool, Error> {
        let _holding = self.holding.lock().await;
        let room = room_of(contract_of(&spec.id));
        let parts = self.parts(&self.rooms().await?.remove(&room).unwrap_or_default(), &spec.place);
        let needed = pod.spec.as_ref().map(requested).unwrap_or_default();
        let rest = total(&parts).saturating_sub(&Resources { gpu: Quantity::units(spec.place.gpus), ..needed });
        let priority = if is_guest { Priority::Guest } else { Priority::Firm };
        self.resize(Room { name: &room, place: &spec.place, priority }, &parts, rest, std::slice::from_ref(key))
            .await?;
        Ok(parts.iter().any(|part| part.machine.is_some()))
    }

    /// Returns the placeholders by their contract's room. Removes those that have ended, and those of an interrupted change.
    async fn rooms(&self) -> Result<BTreeMap<String, Vec<Pod>>, Error> {
        let existing = self.api::<Pod>(&self.namespace_of(PURPOSE)).list(&ListParams::default()).await?;
        let uids: BTreeSet<_> = existing.iter().filter_map(Pod::uid).collect();
        let mut rooms = BTreeMap::<_, Vec<_>>::new();
        for pod in existing {
            if status::has_ended(&pod) || pod.annotations().get(REPLACES).is_some_and(|uid| uids.contains(uid)) {
                self.remove_placeholder(&pod.name_any()).await?;
            } else {
                rooms.entry(room_of_pod(&pod)).or_default().push(pod);
            }
        }
        Ok(rooms)
    }

    fn parts(&self, pods: &[Pod], place: &Place) -> Vec<Part> {
        let is_there = |name: &&String| self.machines.borrow().iter().flatten().any(|machine| machine.name == **name);
        let sold = place.machine.as_ref().filter(is_there);
        pods.iter().map(|pod| pod::part(pod, sold)).collect()
    }

    /// Leaves out GPUs that no machine has now, and storage alone.
    fn possible(&self, wanted: Resources, place: &Place) -> Resources {
        let place = Place { gpus: wanted.gpu.to_units(), ..place.clone() };
        let has_gpus = Placement::find(&place, self.machines.borrow().as_deref().unwrap_or_default()).is_some();
        let possible = pod::size(Resources { gpu: if has_gpus { wanted.gpu } else { Quantity::ZERO }, ..wanted });
        if (Resources { storage: Quantity::ZERO, ..possible }).is_zero() { Resources::default() } else { possible }
    }

    /// Lets the placeholders of a contract add up to `wanted`, and gives their other room to the `waiting` pods.
    async fn resize(&self, room: Room<'_>, parts: &[Part], wanted: Resources, waiting: &[Key]) -> Result<(), Error> {
        let Plan { dropped, replaced, successor, added } =
            plan(parts, &self.possible(wanted, room.place), !waiting.is_empty());
        let mut taken: BTreeSet<_> = parts.iter().map(|part| part.name.clone()).collect();
        for part in dropped {
            self.remove_placeholder(&part.name).await?;
            taken.remove(&part.name);
        }
        if let Some(Part { uid, machine: Some(machine), .. }) = replaced.first() {
            let mut heirs = waiting.to_vec();
            if !successor.is_zero() {
                let created = self.create_placeholder(room, &mut taken, &successor, Some(uid)).await?;
                heirs.extend(self.unless_bound(&created).await);
            }
            try_join_all(heirs.iter().map(|key| self.nominate(key, machine))).await?;
            try_join_all(replaced.iter().map(|part| self.remove_placeholder(&part.name))).await?;
        }
        if !added.is_zero() {
            self.create_placeholder(room, &mut taken, &added, None).await?;
        }
        Ok(())
    }

    /// Creates a placeholder under the first name that is not `taken`.
    async fn create_placeholder(
        &self,
        Room { name: room, place, priority }: Room<'_>,
        taken: &mut BTreeSet<String>,
        amounts: &Resources,
        replaces: Option<&String>,
    ) -> Result<Pod, Error> {
        let mut name = room.to_owned();
        let mut number = 1;
        while !taken.insert(name.clone()) {
            number += 1;
            name = format!("{room}-{number}");
        }
        let key = (self.namespace_of(PURPOSE), name);
        let mut pod = pod::new(amounts, place, self.machines.borrow().as_deref().unwrap_or_default());
        pod.annotations_mut().extend(replaces.map(|uid| (REPLACES.to_owned(), uid.clone())));
        pod.owner_references_mut().push(self.create_owner(&key).await?);
        pod.metadata.name = Some(key.1);
        Box::pin(self.create_pod(&key.0, pod, priority)).await
    }

    /// Returns the key of a new pod that has found no machine. The scheduler's first attempt would end an earlier nomination.
    async fn unless_bound(&self, created: &Pod) -> Option<Key> {
        let key = (self.namespace_of(PURPOSE), created.name_any());
        let was_tried = |seen: &Option<Arc<Pod>>| {
            seen.as_ref()
                .is_some_and(|pod| pod.uid() == created.uid() && (is_bound(pod) || status::is_unschedulable(pod)))
        };
        let mut states = self.pods.follow(&key);
        let tried = tokio::time::timeout(ATTEMPT_TIMEOUT, states.wait_for(was_tried)).await;
        let has_machine = matches!(tried, Ok(Ok(seen)) if seen.as_deref().is_some_and(is_bound));
        (!has_machine).then_some(key)
    }

    async fn nominate(&self, (namespace, name): &Key, machine: &str) -> Result<(), Error> {
        let nomination = Patch::Merge(json!({"status": {"nominatedNodeName": machine}}));
        match self.api::<Pod>(namespace).patch_status(name, &PatchParams::default(), &nomination).await {
            // The pod is gone, or the scheduler has bound it meanwhile.
            Err(error) if matches!(code(&error), 404 | 422) => Ok(()),
            result => result.map(drop),
        }
    }

    async fn remove_placeholder(&self, name: &str) -> Result<(), Error> {
        let namespace = self.namespace_of(PURPOSE);
        let now = DeleteParams::default().grace_period(0);
        unless_missing(self.api::<Pod>(&namespace).delete(name, &now).await.map(drop))?;
        unless_missing(self.api::<ConfigMap>(&namespace).delete(name, &now).await.map(drop))?;
        self.pods.forget(&(namespace, name.to_owned()));
        Ok(())
    }
}
