//! The volumes of an intent, whether a replica has them or they are idle.

use std::collections::BTreeMap;

use kernel::{RequestId, Time};
use rear_proto::{Code, Refusal, data::VolumeState, pod::Mount};

use super::keep::Stop;
use crate::{
    context::Context,
    intent::{Component, label},
    replica::{
        idle::Notice,
        inventory::{Holding, Inventory},
        set::ReplicaSet,
        state::{ReplicaData, Volumes},
    },
    volumes::{PlaceId, VolumeMount, VolumeOrigin, VolumeUse, VolumeView},
};

impl ReplicaSet {
    /// Returns the places with volumes, the latest ones first.
    pub(crate) fn holdings(&self) -> Vec<Holding<'_>> {
        self.places(|data| data.volumes != Volumes::None)
    }

    /// Returns the places with [files](super::writable_files) that may become volumes.
    pub(crate) fn places_with_files(&self) -> Vec<Holding<'_>> {
        self.places(|data| data.has_writable_files)
    }

    fn places(&self, is_meant: fn(&ReplicaData) -> bool) -> Vec<Holding<'_>> {
        let inventory = &self.inventory;
        let mut all = Vec::new();
        for (index, replica) in self.replicas.iter().enumerate() {
            let declares =
                || self.intent.component(&replica.component).is_some_and(|it| it.workload.declares_volumes());
            let has_some = |data: &&ReplicaData| is_meant(data) || self.may_have_run(replica) && declares();
            all.extend(replica.data.as_ref().filter(|_| !replica.is_slot()).filter(has_some).map(|data| Holding {
                component: &replica.component,
                number: replica.number,
                name: &replica.workload.name,
                data,
                contents: inventory.at(data.place),
                replica: Some(index),
                is_latest: true,
            }));
        }
        for idle in self.custody.idle().iter().rev().filter(|it| is_meant(&it.data) && !it.is_given_up()) {
            let is_latest = !idle.is_stale
                && !all.iter().any(|it: &Holding<'_>| it.component == idle.component && it.number == idle.number);
            all.push(Holding {
                component: &idle.component,
                number: idle.number,
                name: &idle.name,
                data: &idle.data,
                contents: inventory.at(idle.data.place),
                replica: None,
                is_latest,
            });
        }
        all
    }

    pub(crate) fn holding(&self, place: PlaceId) -> Result<Holding<'_>, Refusal> {
        let found =
            self.holdings().into_iter().chain(self.places_with_files()).find(|it| place == it.data.place.into());
        found.ok_or_else(|| Refusal::new(Code::NotFound, format!("'{}' no longer has this volume", self.intent.name)))
    }

    /// Returns the workload that mounts the volumes of a place when it runs.
    pub(crate) fn user_of(&self, holding: &Holding<'_>) -> Option<&Component> {
        let component = self.full_intent().component(holding.component);
        component.filter(|it| holding.is_latest && holding.number <= it.replicas.max(1))
    }

    /// Adds the volumes that the workloads declare to the inventory, and drops the places that are gone.
    pub(crate) fn update_inventory(&mut self, now: Time) {
        let mut inventory = Inventory::default();
        let mut unmounted = Vec::new();
        for holding in self.holdings() {
            let mut contents = holding.contents.clone();
            if let Some(component) = self.user_of(&holding) {
                contents.declare(component, now);
                if component.replicas > 0 {
                    contents.constraints = Some(self.intent.place.clone());
                }
            }
            if let Some((index, component)) = holding.replica.zip(self.intent.component(holding.component)) {
                let declared = component.declared_volumes();
                let left = contents.existing().filter(|(key, it)| it.size.is_some() && !declared.contains_key(*key));
                unmounted.push((index, left.filter_map(|(_, it)| it.used.or(it.size)).fold(0, u64::saturating_add)));
            }
            inventory.put(holding.data.place, contents);
        }
        self.inventory = inventory;
        unmounted.into_iter().for_each(|(index, bytes)| self.replicas[index].course.unmounted_bytes = bytes);
    }

    /// Handles a provider's report on a replica's volumes. If some are missing, a list of any others follows.
    pub(crate) fn volumes_reported(&mut self, cx: &mut Context<'_>, index: usize, state: VolumeState) {
        self[index].volumes_reported(cx, state);
        if let Some(data) = self[index].data {
            cx.is_dirty |= self.inventory.mark_missing(data.place, state == VolumeState::Missing);
        }
    }

    pub(crate) fn note_use(&mut self, cx: &mut Context<'_>, place: PlaceId, used: BTreeMap<String, u64>) {
        let Ok(Holding { data: &data, contents: old, .. }) = self.holding(place) else { return };
        let mut new = old.clone();
        new.report(used.clone(), cx.now);
        // New amounts alone are not worth a write.
        let [before, after] = [old, &new].map(|it| it.existing().map(|(key, volume)| (key, volume.is_missing)));
        cx.is_dirty |= before.ne(after) || !old.is_reported;
        cx.changed = true;
        self.note_saved_files(cx, data.place, &used);
        self.inventory.put(data.place, new);
    }

    /// Stores the amounts that a stopped replica has left in its volumes.
    pub(crate) fn note_last_use(&mut self, cx: &mut Context<'_>, request: RequestId, used: &BTreeMap<String, u64>) {
        let Some(release) = self.releases.iter().find(|it| it.request == request) else { return };
        let idle = self
            .custody
            .idle()
            .iter()
            .find(|it| matches!(it.notice, Notice::Stopping(on, _) if Some(on) == release.on));
        let heir = self
            .replicas
            .get(release.replica)
            .filter(|_| self.releases.awaits_stop(release.replica, &self[release.replica]));
        let Some(ReplicaData { place, .. }) = idle.map(|it| it.data).or_else(|| heir?.data) else { return };
        self.note_saved_files(cx, place, used);
        let Ok(mut contents) = self.holding(place.into()).map(|it| it.contents.clone()) else { return };
        for (key, volume) in &mut contents.volumes {
            volume.used = used.get(key).copied().or(volume.used);
        }
        self.inventory.put(place, contents);
        cx.mark_changed();
    }

    /// Notes the deletion of a volume. After the last one, nothing ties its workload to the provider.
    pub(crate) fn forget_volume(&mut self, cx: &mut Context<'_>, place: PlaceId, key: &str) -> Result<(), Refusal> {
        let holding = self.holding(place)?;
        let may_return = self.is_live() && self.user_of(&holding).is_some();
        let Holding { data: &data, replica, .. } = holding;
        let mut contents = holding.contents.clone();
        if let Some(volume) = contents.volumes.get_mut(key) {
            volume.is_deleted = true;
            volume.created = cx.now;
        }
        let is_empty = (contents.is_reported || data.is_gone) && contents.existing().next().is_none();
        self.inventory.put(data.place, contents);
        cx.mark_changed();
        if !is_empty {
            return Ok(());
        }
        if let Some(index) = replica.filter(|index| self[*index].on().is_none()) {
            self[index].forget_written();
        }
        let keep = self.keep(usize::MAX, if may_return { Stop::Pause } else { Stop::Removal });
        self.custody.forget_volumes(data.place);
        self.custody.lower_at(data.place, keep);
        Ok(())
    }

    pub(crate) fn volume_views(&self) -> Vec<VolumeView> {
        let mut views = Vec::new();
        for holding @ Holding { data, contents, .. } in self.holdings() {
            let replica = holding.replica.map(|index| &self[index]);
            let is_placed = replica.is_some_and(|it| it.on().is_some());
            let idle = self.custody.at(data.place);
            for (key, volume) in contents.existing() {
                let mounts = self.user_of(&holding).map(|it| mounts(it, key)).unwrap_or_default();
                let state = if data.is_gone || volume.is_missing {
                    VolumeUse::Missing
                } else if mounts.is_empty() {
                    VolumeUse::Unused
                } else if is_placed {
                    VolumeUse::InUse
                } else {
                    VolumeUse::Idle
                };
                let name = volume.name.clone().filter(|name| !name.contains('/') && !name.starts_with('.'));
                let name = name.unwrap_or_else(|| label(&key.replace(":/", "-")));
                views.push(VolumeView {
                    intent: self.id,
                    application: self.intent.full_name(),
                    is_deleted: self.is_deleting(),
                    name: if holding.is_latest { name } else { format!("{name}.old") },
                    place: data.place.into(),
                    created: volume.created,
                    key: key.clone(),
                    workload: holding.name.to_owned(),
                    component: holding.component.to_owned(),
                    mounts,
                    node: data.node,
                    size: volume.size,
                    capacity: volume.capacity,
                    used: volume.used,
                    state,
                    until: data.until.filter(|_| !is_placed),
                    becomes_overdue: idle.map_or(data.becomes_overdue, |it| it.becomes_overdue()),
                    origin: VolumeOrigin {
                        component: holding.component.to_owned(),
                        replica: holding.number,
                        key: key.clone(),
                        name: volume.name.clone(),
                        size: volume.size,
                        resized_from: volume.resized_from,
                    },
                });
            }
        }
        tell_apart(&mut views, |it| format!("{}.{}", it.workload, it.name));
        tell_apart(&mut views, |it| {
            let [first, second, ..] = kernel::Key::derive("volume", &[&it.place.0.0, it.key.as_bytes()]).0;
            format!("{}.{first:02x}{second:02x}", it.name)
        });
        views.sort_by(|one, other| one.name.cmp(&other.name));
        views
    }
}

/// Renames all volumes that share their name, so that no command picks one of them by chance.
fn tell_apart(views: &mut [VolumeView], rename: fn(&VolumeView) -> String) {
    let mut counts = BTreeMap::<String, usize>::new();
    views.iter().for_each(|view| *counts.entry(view.name.clone()).or_default() += 1);
    views.iter_mut().filter(|view| counts[&view.name] > 1).for_each(|view| view.name = rename(view));
}

/// Returns where a workload mounts a volume. The key of an image's volume is `CONTAINER:PATH`, and that of a single file
/// `NAME.file`.
pub(crate) fn mounts(component: &Component, key: &str) -> Vec<VolumeMount> {
    let containers = || component.pod().into_iter().flat_map(|pod| pod.all_containers());
    let at = |container: &str, path: &str, sub_path| {
        let service = if component.workload.data.resumes { container } else { &component.workload.name };
        VolumeMount { service: service.to_owned(), path: path.to_owned(), sub_path }
    };
    if let Some((name, path)) = key.split_once(':').filter(|(name, _)| !name.contains('/')) {
        let hides = |mount: &Mount| mount.path.trim_end_matches('/') == path.trim_end_matches('/');
        let is_mounted =
            component.pod().is_none() || containers().any(|it| it.name == name && !it.mounts.iter().any(hides));
        return Vec::from_iter(is_mounted.then(|| at(name, path, None)));
    }
    let is_declared = component.declared_volumes().contains_key(key);
    let is_meant = |mount: &Mount| match key.strip_prefix(&mount.volume) {
        Some(".file") => !mount.read_only,
        Some("") => is_declared && mount.sub_path.is_none(),
        Some(rest) => is_declared && mount.sub_path.is_some() && rest.strip_prefix('/') == mount.sub_path.as_deref(),
        None => false,
    };
    let all = containers().flat_map(|it| it.mounts.iter().map(move |mount| (&it.name, mount)));
    all.filter(|(_, mount)| is_meant(mount)).map(|(name, it)| at(name, &it.path, it.sub_path.clone())).collect()
}
