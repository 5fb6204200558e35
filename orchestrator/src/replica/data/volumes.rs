//! The volumes of an intent, whether a replica uses them or they are idle.
//!
//! A *holding* is the set of volumes in one place. A volume's *key* is the provider's name for it.

use std::collections::BTreeMap;

use kernel::{Key, RequestId, Time};
use manager_messages::DataPlace;
use rear_proto::{Code, Refusal, data::VolumeState};

use super::keep::Stop;
use crate::{
    context::Context,
    intent::{Component, label},
    replica::{
        idle::Notice,
        inventory::{Contents, Holding, Inventory, Volume},
        set::ReplicaSet,
        state::{Replica, ReplicaData, Volumes},
    },
    volumes::{PlaceId, VolumeMount, VolumeOrigin, VolumeUse, VolumeView},
};

impl ReplicaSet {
    /// Returns the places with volumes: first those of the replicas, and then the idle ones, starting with the latest.
    pub(crate) fn holdings(&self) -> Vec<Holding<'_>> {
        self.places(|data| data.volumes != Volumes::None)
    }

    /// Returns the places with [files](super::writable_files) that may become volumes.
    pub(crate) fn places_with_files(&self) -> Vec<Holding<'_>> {
        self.places(|data| data.has_writable_files)
    }

    /// Returns the places with the latest containers of replicas whose files outlast a stop, running or not.
    pub(crate) fn places_with_containers(&self) -> Vec<Holding<'_>> {
        let mut places = self.places(|data| data.cluster.is_none() && !data.is_gone);
        places.retain(|holding| {
            let keeps_files = self.user_of(holding).is_some_and(|component| component.workload.data.keeps_files());
            keeps_files && holding.data.cluster.is_none()
        });
        places
    }

    /// Returns the places whose data `is_meant` selects, and those in which a replica may have created declared
    /// volumes.
    fn places(&self, is_meant: fn(&ReplicaData) -> bool) -> Vec<Holding<'_>> {
        let mut holdings = Vec::new();
        for (index, replica) in self.replicas.iter().enumerate() {
            let Some(data) = &replica.data else { continue };
            if replica.is_slot() {
                continue;
            }
            if is_meant(data) || self.may_have_created_volumes(replica) {
                holdings.push(Holding {
                    component: &replica.component,
                    number: replica.number,
                    name: &replica.workload.name,
                    data,
                    contents: self.inventory.at(data.place),
                    replica: Some(index),
                    is_latest: true,
                });
            }
        }

        for idle in self.custody.idle().iter().rev() {
            if !is_meant(&idle.data) || idle.is_given_up() {
                continue;
            }
            let has_newer_data =
                holdings.iter().any(|newer| newer.component == idle.component && newer.number == idle.number);
            holdings.push(Holding {
                component: &idle.component,
                number: idle.number,
                name: &idle.name,
                data: &idle.data,
                contents: self.inventory.at(idle.data.place),
                replica: None,
                is_latest: !idle.is_stale && !has_newer_data,
            });
        }
        holdings
    }

    /// Returns whether a replica declares volumes and may have started, even if its provider hasn't reported any yet.
    fn may_have_created_volumes(&self, replica: &Replica) -> bool {
        self.may_have_run(replica)
            && self.intent.component(&replica.component).is_some_and(|component| component.workload.declares_volumes())
    }

    /// Returns the volumes or the writable files in a place.
    ///
    /// # Errors
    /// If the intent has neither there.
    pub(crate) fn holding(&self, place: PlaceId) -> Result<Holding<'_>, Refusal> {
        let mut holdings = self.holdings().into_iter().chain(self.places_with_files());
        holdings
            .find(|holding| place == holding.data.place.into())
            .ok_or_else(|| Refusal::new(Code::NotFound, format!("'{}' no longer has this volume", self.intent.name)))
    }

    /// Like [`Self::holding`], but also finds a place that only has containers.
    pub(crate) fn visitable(&self, place: PlaceId) -> Result<Holding<'_>, Refusal> {
        self.holding(place).or_else(|refusal| {
            self.places_with_containers().into_iter().find(|holding| place == holding.data.place.into()).ok_or(refusal)
        })
    }

    /// Returns the workload that mounts the volumes of a place when it runs.
    pub(crate) fn user_of(&self, holding: &Holding<'_>) -> Option<&Component> {
        let component = self.full_intent().component(holding.component);
        component.filter(|component| holding.is_latest && holding.number <= component.replicas.max(1))
    }

    /// Adds the volumes that the workloads declare to the inventory, and drops the places that are gone.
    pub(crate) fn update_inventory(&mut self, now: Time) {
        let mut inventory = Inventory::default();
        let mut unmounted = Vec::new();
        for holding in self.holdings() {
            let mut contents = holding.contents.clone();
            if self.may_be_written(&holding) {
                contents.volumes.values_mut().for_each(|volume| volume.is_home = false);
            }
            if let Some(component) = self.user_of(&holding) {
                contents.declare(component, now);
                if component.replicas > 0 {
                    contents.constraints = Some(self.intent.place.clone());
                }
            }

            if let Some(index) = holding.replica
                && let Some(component) = self.intent.component(holding.component)
            {
                unmounted.push((index, unmounted_bytes(&contents, component)));
            }
            inventory.put(holding.data.place, contents);
        }

        self.inventory = inventory;
        for (index, bytes) in unmounted {
            self.replicas[index].course.unmounted_bytes = bytes;
        }
    }

    /// Handles a provider's report on a replica's volumes.
    ///
    /// A report of missing data marks all volumes as missing. The provider then lists the volumes that it still has.
    pub(crate) fn volumes_reported(&mut self, cx: &mut Context<'_>, index: usize, state: VolumeState) {
        self[index].volumes_reported(cx, state);
        if let Some(data) = self[index].data {
            cx.is_dirty |= self.inventory.mark_missing(data.place, state == VolumeState::Missing);
        }
    }

    /// Handles a provider's list of the volumes in a place. `used` has the bytes in each volume, by key.
    pub(crate) fn note_use(&mut self, cx: &mut Context<'_>, place: PlaceId, used: BTreeMap<String, u64>) {
        let Ok(Holding { data: &data, contents: old, .. }) = self.holding(place) else { return };
        let mut new = old.clone();
        new.report(used.clone(), cx.now);

        // New amounts alone are not worth writing the row.
        let volumes_before = old.existing().map(|(key, volume)| (key, volume.is_missing));
        let volumes_after = new.existing().map(|(key, volume)| (key, volume.is_missing));
        // The first list is stored in any case, since it shows that the provider can copy volumes.
        if volumes_before.ne(volumes_after) || !old.is_reported {
            cx.is_dirty = true;
        }
        cx.changed = true;

        self.note_saved_files(cx, data.place, &used);
        self.inventory.put(data.place, new);
    }

    /// Stores the amounts that a stopped replica has left in its volumes.
    pub(crate) fn note_last_use(&mut self, cx: &mut Context<'_>, request: RequestId, used: &BTreeMap<String, u64>) {
        let Some(place) = self.place_of_stopped(request) else { return };
        self.note_saved_files(cx, place, used);

        let Ok(holding) = self.holding(place.into()) else { return };
        let mut contents = holding.contents.clone();
        for (key, volume) in &mut contents.volumes {
            if let Some(&bytes) = used.get(key) {
                volume.used = Some(bytes);
            }
        }
        self.inventory.put(place, contents);
        cx.mark_changed();
    }

    /// Returns the place of the data that the stopped workload of a request has left.
    fn place_of_stopped(&self, request: RequestId) -> Option<DataPlace> {
        let release = self.releases.iter().find(|release| release.request == request)?;
        for idle in self.custody.idle() {
            if matches!(idle.notice, Notice::Stopping(on, _) if Some(on) == release.on) {
                return Some(idle.data.place);
            }
        }

        // The data isn't idle if a successor has already claimed it.
        let successor = self.replicas.get(release.replica)?;
        if !self.releases.awaits_stop(release.replica, successor) {
            return None;
        }
        successor.data.map(|data| data.place)
    }

    /// Returns whether a replica that hasn't ended has a place at these volumes.
    fn may_be_written(&self, holding: &Holding<'_>) -> bool {
        holding.replica.is_some_and(|index| self[index].on().is_some() && self[index].exit().is_none())
    }

    /// Notes that the owner has fetched a volume's files.
    pub(crate) fn note_home(&mut self, cx: &mut Context<'_>, place: PlaceId, key: &str) -> Result<(), Refusal> {
        let holding = self.holding(place)?;
        let (place, mut contents) = (holding.data.place, holding.contents.clone());
        if let Some(volume) = contents.volumes.get_mut(key) {
            volume.is_home = !self.may_be_written(&holding);
        }
        self.inventory.put(place, contents);
        cx.mark_changed();
        Ok(())
    }

    /// Notes the deletion of a volume. Once the last volume is deleted, nothing ties its workload to the provider.
    pub(crate) fn forget_volume(&mut self, cx: &mut Context<'_>, place: PlaceId, key: &str) -> Result<(), Refusal> {
        let holding = self.holding(place)?;
        let may_return = self.is_live() && self.user_of(&holding).is_some();
        let Holding { data: &data, replica, .. } = holding;

        let mut contents = holding.contents.clone();
        if let Some(volume) = contents.volumes.get_mut(key) {
            volume.is_deleted = true;
            volume.created = cx.now;
        }
        // Without the provider's list, the place may have volumes that this node doesn't know of.
        let is_empty = (contents.is_reported || data.is_gone) && contents.existing().next().is_none();
        self.inventory.put(data.place, contents);
        cx.mark_changed();
        if !is_empty {
            return Ok(());
        }

        if let Some(index) = replica
            && self[index].on().is_none()
        {
            self[index].forget_written();
        }
        let keep = self.keep(usize::MAX, if may_return { Stop::Pause } else { Stop::Removal });
        self.custody.forget_volumes(data.place);
        self.custody.lower_at(data.place, keep);
        Ok(())
    }

    /// Returns the intent's volumes as users see them, sorted by name.
    pub(crate) fn volume_views(&self) -> Vec<VolumeView> {
        let mut views = Vec::new();
        for holding in self.holdings() {
            for (key, volume) in holding.contents.existing() {
                views.push(self.volume_view(&holding, key, volume));
            }
        }

        // Add the replica's name to ambiguous names and, if that isn't enough, a digest of the volume's place and key.
        tell_apart(&mut views, |view| format!("{}.{}", view.workload, view.name));
        tell_apart(&mut views, |view| {
            let PlaceId(Key(place)) = view.place;
            let Key([first, second, ..]) = Key::derive("volume", &[&place, view.key.as_bytes()]);
            format!("{}.{first:02x}{second:02x}", view.name)
        });
        views.sort_by(|one, other| one.name.cmp(&other.name));
        views
    }

    /// Returns the view of one volume, under a name that may not be unique yet.
    fn volume_view(&self, holding: &Holding<'_>, key: &str, volume: &Volume) -> VolumeView {
        let data = holding.data;
        let is_placed = holding.replica.is_some_and(|index| self[index].on().is_some());
        let mounts = self.user_of(holding).map(|component| mounts(component, key)).unwrap_or_default();
        let state = if data.is_gone || volume.is_missing {
            VolumeUse::Missing
        } else if mounts.is_empty() {
            VolumeUse::Unused
        } else if is_placed {
            VolumeUse::InUse
        } else {
            VolumeUse::Idle
        };

        let name = match &volume.name {
            Some(name) if !name.contains('/') && !name.starts_with('.') => name.clone(),
            // The volume has no name, or its name is a path.
            Some(_) | None => label(&key.replace(":/", "-")),
        };

        // A confirmed stop has stored the final amounts.
        let may_have_changed = holding.replica.is_some() || self.custody.is_stop_unconfirmed(data.place);

        VolumeView {
            intent: self.id,
            application: self.intent.full_name(),
            is_deleted: self.is_deleting(),
            name: if holding.is_latest { name } else { format!("{name}.old") },
            place: data.place.into(),
            created: volume.created,
            key: key.to_owned(),
            workload: holding.name.to_owned(),
            component: holding.component.to_owned(),
            mounts,
            node: data.node,
            size: volume.size,
            capacity: volume.capacity,
            used: volume.used,
            is_use_outdated: may_have_changed && !holding.contents.is_current,
            state,
            until: if is_placed { None } else { data.until },
            becomes_overdue: self.custody.at(data.place).map_or(data.becomes_overdue, |idle| idle.becomes_overdue()),
            is_home: volume.is_home && !self.may_be_written(holding),
            origin: VolumeOrigin {
                component: holding.component.to_owned(),
                replica: holding.number,
                key: key.to_owned(),
                name: volume.name.clone(),
                size: volume.size,
                resized_from: volume.resized_from,
            },
        }
    }
}

/// Renames all volumes that share their name, so that no command picks one of them by chance.
fn tell_apart(views: &mut [VolumeView], rename: fn(&VolumeView) -> String) {
    let mut counts = BTreeMap::<String, usize>::new();
    for view in views.iter() {
        *counts.entry(view.name.clone()).or_default() += 1;
    }

    for view in views {
        if counts[&view.name] > 1 {
            view.name = rename(view);
        }
    }
}

/// Returns the bytes in the volumes that `component` used to declare, and no longer does. A volume whose use is unknown
/// counts with its full size.
fn unmounted_bytes(contents: &Contents, component: &Component) -> u64 {
    let declared = component.declared_volumes();
    contents
        .existing()
        .filter(|(key, volume)| volume.size.is_some() && !declared.contains_key(*key))
        .filter_map(|(_, volume)| volume.used.or(volume.size))
        .fold(0, u64::saturating_add)
}

/// Returns where a workload mounts the volume with this key.
///
/// The key of an image's volume is `CONTAINER:PATH`, and that of a single file is `NAME.file`. A declared volume has
/// the key `NAME`, or `NAME/SUB_PATH`.
pub(crate) fn mounts(component: &Component, key: &str) -> Vec<VolumeMount> {
    if let Some((container, path)) = key.split_once(':')
        && !container.contains('/')
    {
        if !mounts_image_volume(component, container, path) {
            return Vec::new();
        }
        return vec![volume_mount(component, container, path, None)];
    }

    let Some(pod) = component.pod() else { return Vec::new() };
    let is_declared = component.declared_volumes().contains_key(key);
    let mut found = Vec::new();
    for container in pod.all_containers() {
        for mount in &container.mounts {
            let is_meant = match key.strip_prefix(&mount.volume) {
                Some(".file") => !mount.read_only,
                Some("") => is_declared && mount.sub_path.is_none(),
                Some(rest) => {
                    is_declared && mount.sub_path.is_some() && rest.strip_prefix('/') == mount.sub_path.as_deref()
                }
                None => false,
            };
            if is_meant {
                found.push(volume_mount(component, &container.name, &mount.path, mount.sub_path.clone()));
            }
        }
    }
    found
}

/// Returns whether a workload has the named container, and no mount hides the volume that its image has at `path`.
fn mounts_image_volume(component: &Component, name: &str, path: &str) -> bool {
    let Some(pod) = component.pod() else { return true };
    let path = path.trim_end_matches('/');
    pod.all_containers().any(|container| {
        container.name == name && !container.mounts.iter().any(|mount| mount.path.trim_end_matches('/') == path)
    })
}

fn volume_mount(component: &Component, container: &str, path: &str, sub_path: Option<String>) -> VolumeMount {
    // In a pod from a compose file, each container is a service of its own.
    let service = if component.workload.data.resumes { container } else { &component.workload.name };
    VolumeMount { service: service.to_owned(), path: path.to_owned(), sub_path }
}
