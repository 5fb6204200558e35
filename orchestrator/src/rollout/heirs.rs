//! Lets data follow the names of volumes when services are renamed or regrouped, or mount the volumes elsewhere.
//!
//! A volume has a *name* in the whole application, which stays the same from one version to the next, and a *key* under
//! which its provider stores it. The *heir* of a volume is the workload that gets it in the new version.

use std::collections::BTreeMap;

use rear_proto::{Code, Refusal};

use crate::{
    intent::{Component, Intent},
    replica::{
        data::volumes::mounts,
        inventory::{Contents, Holding, Volume},
        set::ReplicaSet,
    },
};

/// The workloads that get the latest volumes of each replica in a new version of the intent.
#[derive(Default)]
pub(crate) struct Heirs<'a> {
    /// The places that pass to one workload as they are, each with the name of that workload.
    pub(crate) whole: Vec<(Holding<'a>, String)>,
    /// The workloads that need a copy, because volumes are joined or separated. Each has a list of places, with the
    /// keys of the volumes that it gets from there.
    pub(crate) regrouped: BTreeMap<String, Vec<(Holding<'a>, Vec<&'a str>)>>,
}

/// Finds the heirs of the intent's volumes in its `new` version.
pub(crate) fn heirs<'a>(set: &'a ReplicaSet, new: &Intent) -> Heirs<'a> {
    let mut holdings = set.holdings();
    holdings.retain(|holding| holding.is_latest);
    let divided: Vec<_> =
        holdings.iter().map(|holding| (*holding, shares(&holdings, holding, set.full_intent(), new))).collect();

    let mut heirs = Heirs::default();
    for (holding, shares) in &divided {
        let is_separated = shares.len() > 1;
        for (heir, keys) in shares {
            let sources = divided
                .iter()
                .filter(|(other, its_shares)| other.number == holding.number && its_shares.contains_key(heir));
            let is_joined = sources.count() > 1;
            // To take over the place, the heir would have to run under the name by which the provider knows the data.
            // Another workload must not have that name, because commands find replicas by their names.
            let is_name_taken =
                heir != holding.name && new.component(heir).is_some() && new.component(holding.name).is_some();

            if is_separated || is_joined || is_name_taken {
                heirs.regrouped.entry(heir.clone()).or_default().push((*holding, keys.clone()));
            } else {
                heirs.whole.push((*holding, heir.clone()));
            }
        }
    }

    // Files that a replica may yet save pass to the same workload, unless that gets other volumes.
    for holding in set.places_with_files() {
        let name = holding.component;
        let has_volumes = heirs.regrouped.contains_key(name) || heirs.whole.iter().any(|(_, heir)| heir == name);
        if !has_volumes && holding.replica.is_some_and(|index| set.may_save_files(index, new)) {
            heirs.whole.push((holding, name.to_owned()));
        }
    }
    heirs
}

/// Divides the volumes of `holding` among the workloads of the `new` version. Returns the keys for each workload.
fn shares<'a>(
    all: &[Holding<'_>],
    holding: &Holding<'a>,
    old: &Intent,
    new: &Intent,
) -> BTreeMap<String, Vec<&'a str>> {
    let mut shares = BTreeMap::<String, Vec<&str>>::new();
    let mut unexpected = Vec::new();

    // Only the volumes of a first replica can pass to another workload.
    if holding.number == 1 {
        for (key, volume) in holding.contents.existing() {
            let users = StoredVolume { key, volume, owner: holding.component, old }.users(all, new);
            if users.is_empty() {
                unexpected.push(key.as_str());
            }
            for user in users {
                shares.entry(user.workload.name.clone()).or_default().push(key);
            }
        }

        // Without the provider's list, as in rows of earlier versions, the volumes of images are unknown. Follow the
        // service instead.
        if holding.data.began_in_image
            && !holding.contents.is_reported
            && let Some(group) =
                new.workloads.iter().find(|component| component.service_names().contains(&holding.component))
        {
            shares.entry(group.workload.name.clone()).or_default();
        }
    }

    // The volumes that no workload expects go along with the others, if possible staying with their own workload.
    let keeper = match shares.keys().next() {
        Some(first) if !shares.contains_key(holding.component) => first.clone(),
        Some(_) | None => holding.component.to_owned(),
    };
    shares.entry(keeper).or_default().extend(unexpected);
    shares
}

/// Returns the key under which a workload expects a volume that has `key` in another place.
pub(super) fn key_in(component: &Component, key: &str, volume: &Volume) -> String {
    let Some(name_in_pod) = names_in_pod(component, volume).next() else { return key.to_owned() };
    // Keep a sub-path, or the suffix of a single file.
    let ending = key.find(['/', '.']).map_or("", |at| &key[at..]);
    format!("{name_in_pod}{ending}")
}

/// Returns the names that a volume has in the pod of a workload.
fn names_in_pod<'a>(component: &'a Component, volume: &'a Volume) -> impl Iterator<Item = &'a String> {
    let entries = component.volume_names.iter().filter(|(_, name)| Some(*name) == volume.name.as_ref());
    entries.map(|(name_in_pod, _)| name_in_pod)
}

/// A volume that a provider has, in search of the workloads that use it in a new version.
struct StoredVolume<'a> {
    key: &'a str,
    volume: &'a Volume,
    /// The name of the workload that has the volume in the old version.
    owner: &'a str,
    old: &'a Intent,
}

impl StoredVolume<'_> {
    /// Returns the workloads of the `new` version that should get the volume. `all` are the intent's latest holdings.
    fn users<'n>(&self, all: &[Holding<'_>], new: &'n Intent) -> Vec<&'n Component> {
        let mut users: Vec<_> = new
            .workloads
            .iter()
            .filter(|component| component.tasks.is_none() && self.is_expected_by(component))
            .collect();

        // A workload without replicas only gets the volume if no other workload needs it.
        if users.iter().any(|user| user.replicas > 0) {
            users.retain(|user| user.replicas > 0);
        }

        if users.iter().any(|user| self.is_owned_by(user)) {
            users.retain(|user| self.is_owned_by(user));
        } else {
            users.retain(|user| !self.has_other_copy_for(all, user));
        }
        users
    }

    fn is_owned_by(&self, component: &Component) -> bool {
        component.workload.name == self.owner
    }

    /// Returns whether a workload may take the owner's place: it is new, and the owner was part of the old version.
    fn may_pass_to(&self, component: &Component) -> bool {
        self.old.component(self.owner).is_some() && self.old.component(&component.workload.name).is_none()
    }

    /// Returns whether a workload of the new version expects to find the volume.
    fn is_expected_by(&self, component: &Component) -> bool {
        let is_owner_or_successor = self.is_owned_by(component) || self.may_pass_to(component);
        match (&self.volume.name, self.volume.size) {
            // A single file. Unrelated services have their own copies of it.
            (Some(name), None) => {
                let owners_services = self.old.component(self.owner).map(Component::service_names).unwrap_or_default();
                let shares_service = component.service_names().iter().any(|service| owners_services.contains(service));
                (is_owner_or_successor || shares_service) && component.volume_names.values().any(|other| other == name)
            }
            (Some(name), Some(_)) => declares(component, name),
            // A declared volume without a name. Unrelated workloads often use the same key, so the key only counts if
            // one workload takes the place of the other.
            (None, Some(_)) => is_owner_or_successor && component.declared_volumes().contains_key(self.key),
            // The volume of an image.
            (None, None) => {
                self.key.contains(':')
                    && (self.is_owned_by(component) || component.workload.data.resumes)
                    && !mounts(component, self.key).is_empty()
            }
        }
    }

    /// Returns whether a workload already has its own copy of the volume, which it should keep.
    fn has_other_copy_for(&self, all: &[Holding<'_>], component: &Component) -> bool {
        // A workload that returns to the intent may have left a copy earlier. That is no substitute for the volume that
        // is in use.
        if self.volume.name.is_some() && self.volume.size.is_some() && self.may_pass_to(component) {
            return false;
        }

        let its_holdings = all.iter().filter(|holding| holding.component == component.workload.name);
        let mut its_volumes = its_holdings.flat_map(|holding| holding.contents.existing());
        its_volumes.any(|(key, other)| other.name == self.volume.name && (other.name.is_some() || key == self.key))
    }
}

/// Returns whether a workload declares the persistent volume that the whole application calls `name`.
fn declares(component: &Component, name: &str) -> bool {
    let declared = component.declared_volumes();
    declared.values().filter_map(|volume| component.volume_names.get(volume.name)).any(|other| other == name)
}

/// Returns the number of pods that would each have a copy of the named volume.
fn pods_with(intent: &Intent, name: &str) -> usize {
    // If the name is a path, further replicas don't count: they get their own anonymous volumes, or the submitted
    // files of a folder.
    let most = if name.contains('/') { 1 } else { u16::MAX };
    let users = intent.workloads.iter().filter(|component| declares(component, name));
    users.map(|component| usize::from(component.replicas.min(most))).sum()
}

/// Refuses to spread the mounts of an existing volume over more pods, since each would have its own copy.
pub(crate) fn check_undivided(set: &ReplicaSet, new: &Intent) -> Result<(), Refusal> {
    let volumes =
        set.holdings().into_iter().filter(|holding| holding.is_latest).flat_map(|holding| holding.contents.existing());
    for name in volumes.filter_map(|(_, volume)| volume.name.as_ref()) {
        if pods_with(new, name) > pods_with(set.full_intent(), name).max(1) {
            let text = format!(
                "after this change, the containers that mount '{name}' would run separately, in different pods, and \
                 only one pod would have the volume's files. To keep sharing the volume, give each of these compose \
                 services one replica, and let at least one mount it without ':ro'"
            );
            return Err(Refusal::new(Code::Malformed, text));
        }
    }
    Ok(())
}

/// Gives the volumes of a submitted intent the keys under which their data is stored, and the sizes that commands have
/// set.
pub(crate) fn inherit_volumes(set: &ReplicaSet, new: &mut Intent) {
    for holding in set.holdings().iter().filter(|holding| holding.is_latest && holding.can_be_copied()) {
        for (_, volume) in holding.contents.existing() {
            keep_for_reader(new, volume);
        }
    }

    // Regrouped volumes are copied to their new keys, so they only need their sizes.
    let Heirs { whole, regrouped } = heirs(set, new);
    for component in &mut new.workloads {
        let Some(sources) = regrouped.get(&component.workload.name) else { continue };
        for (holding, keys) in sources {
            for (key, volume) in holding.contents.existing().filter(|(key, _)| keys.contains(&key.as_str())) {
                keep_size(component, &key_in(component, key, volume), volume);
            }
        }
    }

    for (holding, heir) in whole.into_iter().filter(|(holding, _)| holding.number == 1) {
        let Some(component) = new.workloads.iter_mut().find(|component| component.workload.name == heir) else {
            continue;
        };
        keep_keys(component, holding.contents);
        keep_folders(component, holding.contents);
        for (key, volume) in &holding.contents.volumes {
            keep_size(component, key, volume);
        }
    }
}

/// Keeps the size that a command has given a volume, unless the submission has itself changed the volume's size.
pub(super) fn keep_size(component: &mut Component, key: &str, volume: &Volume) {
    let Some(declared) = component.declared_volumes().remove(key) else { return };
    if Some(declared.size) == volume.resized_from
        && let Some(size) = volume.size
    {
        let name = declared.name.to_owned();
        component.resize_volume(&name, size);
    }
}

/// Keeps the volumes of folders that have become read-only.
fn keep_folders(component: &mut Component, contents: &Contents) {
    for (key, volume) in contents.existing() {
        let Some(name) = component.volume_names.get(key) else { continue };
        let is_same_folder = volume.name.as_ref().is_none_or(|stored| stored == name);
        if is_same_folder && let Some(size) = volume.resized_from.or(volume.size) {
            component.keep_folder(key, size);
        }
    }
}

/// Keeps the volume of a folder that only one replica still mounts, so that this replica sees what others have written.
fn keep_for_reader(new: &mut Intent, volume: &Volume) {
    let mut readers = Vec::new();
    for (index, component) in new.workloads.iter().enumerate() {
        for name_in_pod in names_in_pod(component, volume) {
            readers.push((index, name_in_pod.clone()));
        }
    }

    if let [(index, name_in_pod)] = &readers[..]
        && let Some(size) = volume.resized_from.or(volume.size)
        && new.workloads[*index].replicas == 1
    {
        new.workloads[*index].keep_folder(name_in_pod, size);
    }
}

/// Renames the volumes in a workload's pod, so that each gets the key under which its data is stored.
fn keep_keys(component: &mut Component, contents: &Contents) {
    for (key, volume) in contents.existing() {
        let stored = name_in_key(key);
        if names_in_pod(component, volume).any(|submitted| submitted == stored) {
            continue;
        }

        let submitted = names_in_pod(component, volume).next().cloned();
        // Even if the workload no longer mounts this volume, another source at the same path must not get its data.
        let is_contested = volume.name.is_some() && component.volume_names.contains_key(stored);
        if submitted.is_none() && !is_contested {
            continue;
        }

        // First move any other volume with the stored name out of the way.
        let mut candidates = (2..u16::MAX).map(|number| format!("{stored}-{number}"));
        let Some(free) = candidates.find(|name| !is_name_in_use(component, contents, name)) else { continue };
        component.rename_volume(stored, &free);
        if let Some(submitted) = submitted {
            component.rename_volume(&submitted, stored);
        }
    }
}

/// Returns the volume's name in the pod with which a key begins, without a sub-path or the suffix of a single file.
fn name_in_key(key: &str) -> &str {
    key.split(['/', '.']).next().unwrap_or(key)
}

/// Returns whether a stored volume, or a volume of the workload's pod, has this name.
fn is_name_in_use(component: &Component, contents: &Contents, name: &str) -> bool {
    contents.volumes.keys().any(|key| name_in_key(key) == name)
        || component.pod().is_some_and(|pod| pod.volumes.iter().any(|volume| volume.name == name))
}
