//! Lets data follow the names of volumes when services are renamed or regrouped, or mount them elsewhere.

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
    /// The places that pass to one workload as they are.
    pub(crate) whole: Vec<(Holding<'a>, String)>,
    /// The workloads that need a copy, because volumes are joined or separated. Each has its sources, with the keys in them.
    pub(crate) regrouped: BTreeMap<String, Vec<(Holding<'a>, Vec<&'a str>)>>,
}

pub(crate) fn heirs<'a>(set: &'a ReplicaSet, new: &Intent) -> Heirs<'a> {
    let mut holdings = set.holdings();
    holdings.retain(|it| it.is_latest);
    let shares: Vec<_> =
        holdings.iter().map(|holding| (holding, shares(&holdings, holding, set.full_intent(), new))).collect();
    let mut heirs = Heirs::default();
    for (holding, own) in &shares {
        for (heir, keys) in own {
            let sources = shares.iter().filter(|(other, its)| other.number == holding.number && its.contains_key(heir));
            // The heir would run under the provider's name for the data, and commands find replicas by their names.
            let is_name_taken = heir != holding.name && new.component(heir).and(new.component(holding.name)).is_some();
            if own.len() > 1 || sources.count() > 1 || is_name_taken {
                heirs.regrouped.entry(heir.clone()).or_default().push((**holding, keys.clone()));
            } else {
                heirs.whole.push((**holding, heir.clone()));
            }
        }
    }
    for holding in set.places_with_files() {
        let name = holding.component;
        let has_volumes = heirs.regrouped.contains_key(name) || heirs.whole.iter().any(|(_, heir)| heir == name);
        if !has_volumes && holding.replica.is_some_and(|index| set.may_save_files(index, new)) {
            heirs.whole.push((holding, name.to_owned()));
        }
    }
    heirs
}

/// Divides the keys of a place among the workloads of a new version. Those that none expects go along with the others.
fn shares<'a>(
    all: &[Holding<'_>],
    holding: &Holding<'a>,
    old: &Intent,
    new: &Intent,
) -> BTreeMap<String, Vec<&'a str>> {
    let mut shares = BTreeMap::<String, Vec<&str>>::new();
    let mut rest = Vec::new();
    for (key, volume) in holding.contents.existing().filter(|_| holding.number == 1) {
        let users = users(all, holding, (key, volume), old, new);
        rest.extend(users.is_empty().then_some(&**key));
        users.into_iter().for_each(|user| shares.entry(user.to_owned()).or_default().push(key));
    }
    // Earlier providers don't list the volumes of images.
    if holding.data.began_in_image
        && !holding.contents.is_reported
        && holding.number == 1
        && let Some(group) = new.workloads.iter().find(|it| it.service_names().contains(&holding.component))
    {
        shares.entry(group.workload.name.clone()).or_default();
    }
    let other = shares.keys().next().filter(|_| !shares.contains_key(holding.component)).cloned();
    shares.entry(other.unwrap_or_else(|| holding.component.to_owned())).or_default().extend(rest);
    shares
}

/// Returns the key under which a workload expects a volume of another place.
pub(super) fn key_in(component: &Component, key: &str, volume: &Volume) -> String {
    let named = component.volume_names.iter().find(|(_, name)| Some(*name) == volume.name.as_ref());
    let ending = key.find(['/', '.']).map_or("", |at| &key[at..]);
    named.map_or_else(|| key.to_owned(), |(name, _)| format!("{name}{ending}"))
}

/// Returns the workloads of a new version that expect to find a volume.
fn users<'a>(
    all: &[Holding<'_>],
    holding: &Holding<'_>,
    (key, volume): (&str, &Volume),
    old: &Intent,
    new: &'a Intent,
) -> Vec<&'a str> {
    let is_own = |it: &Component| it.workload.name == holding.component;
    // Unrelated workloads often use the same key, so it only counts if one takes the place of the other.
    let replaces =
        |it: &Component| old.component(holding.component).is_some() && old.component(&it.workload.name).is_none();
    let expects = |it: &&Component| match (&volume.name, volume.size) {
        // Unrelated services have their own copies of a single file.
        (Some(name), None) => {
            let services = old.component(holding.component).map(Component::service_names).unwrap_or_default();
            let has_service = it.service_names().iter().any(|service| services.contains(service));
            (is_own(it) || replaces(it) || has_service) && it.volume_names.values().any(|other| other == name)
        }
        (Some(name), Some(_)) => declares(it, name),
        (None, Some(_)) => (is_own(it) || replaces(it)) && it.declared_volumes().contains_key(key),
        (None, None) => key.contains(':') && (is_own(it) || it.workload.data.resumes) && !mounts(it, key).is_empty(),
    };
    let is_same = |(other_key, other): (&String, &Volume)| {
        other.name == volume.name && (other.name.is_some() || other_key == key)
    };
    // A copy that a workload has left earlier is no substitute for the one in use.
    let has_its_own = |it: &Component| {
        !(volume.name.is_some() && volume.size.is_some() && replaces(it))
            && all.iter().any(|other| other.component == it.workload.name && other.contents.existing().any(is_same))
    };
    let users = || new.workloads.iter().filter(|it| it.tasks.is_none()).filter(expects);
    let is_needed = users().any(|it| it.replicas > 0);
    let users = || users().filter(|it| it.replicas > 0 || !is_needed);
    let stays = users().any(is_own);
    users().filter(|it| if stays { is_own(it) } else { !has_its_own(it) }).map(|it| &*it.workload.name).collect()
}

fn declares(component: &Component, name: &str) -> bool {
    component.declared_volumes().values().filter_map(|it| component.volume_names.get(it.name)).any(|it| it == name)
}

/// Refuses to spread the mounts of an existing volume over more pods, since each would have its own copy.
pub(crate) fn check_undivided(set: &ReplicaSet, new: &Intent) -> Result<(), Refusal> {
    let volumes = set.holdings().into_iter().filter(|it| it.is_latest).flat_map(|it| it.contents.existing());
    for name in volumes.filter_map(|(_, volume)| volume.name.as_ref()) {
        // Further replicas get their own anonymous volumes, and the submitted files of a folder.
        let most = if name.contains('/') { 1 } else { u16::MAX };
        let pods = |intent: &Intent| -> usize {
            intent.workloads.iter().filter(|it| declares(it, name)).map(|it| usize::from(it.replicas.min(most))).sum()
        };
        if pods(new) > pods(set.full_intent()).max(1) {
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

/// Gives the volumes of a submitted intent the keys under which their data is stored, and the sizes that commands have set.
pub(crate) fn inherit_volumes(set: &ReplicaSet, new: &mut Intent) {
    for holding in set.holdings().iter().filter(|it| it.is_latest && it.can_be_copied()) {
        for (_, volume) in holding.contents.existing() {
            keep_for_reader(new, volume);
        }
    }
    let Heirs { whole, regrouped } = heirs(set, new);
    for component in &mut new.workloads {
        for (holding, keys) in regrouped.get(&component.workload.name).into_iter().flatten() {
            for (key, volume) in holding.contents.existing().filter(|(key, _)| keys.contains(&key.as_str())) {
                keep_size(component, &key_in(component, key, volume), volume);
            }
        }
    }
    for (holding, heir) in whole.into_iter().filter(|(it, _)| it.number == 1) {
        let Some(component) = new.workloads.iter_mut().find(|it| it.workload.name == heir) else { continue };
        keep_keys(component, holding.contents);
        keep_folders(component, holding.contents);
        holding.contents.volumes.iter().for_each(|(key, volume)| keep_size(component, key, volume));
    }
}

pub(super) fn keep_size(component: &mut Component, key: &str, volume: &Volume) {
    let unchanged = component.declared_volumes().remove(key).filter(|it| Some(it.size) == volume.resized_from);
    if let Some((name, size)) = unchanged.map(|it| it.name.to_owned()).zip(volume.size) {
        component.resize_volume(&name, size);
    }
}

/// Keeps the volumes of folders that have become read-only. Earlier providers wouldn't update the files in them.
fn keep_folders(component: &mut Component, contents: &Contents) {
    for (key, volume) in contents.existing().filter(|_| contents.is_reported) {
        let is_same = |name: &String| volume.name.as_ref().is_none_or(|stored| stored == name);
        if component.volume_names.get(key).is_some_and(is_same)
            && let Some(size) = volume.resized_from.or(volume.size)
        {
            component.keep_folder(key, size);
        }
    }
}

/// Lets the last service that mounts a folder see what others have written to it.
fn keep_for_reader(new: &mut Intent, volume: &Volume) {
    let mut mounts = new.workloads.iter().enumerate().flat_map(|(index, it)| {
        let same = it.volume_names.iter().filter(|(_, name)| Some(*name) == volume.name.as_ref());
        same.map(move |(key, _)| (index, key.clone()))
    });
    if let (Some((index, key)), None, Some(size)) = (mounts.next(), mounts.next(), volume.resized_from.or(volume.size))
        && new.workloads[index].replicas == 1
    {
        new.workloads[index].keep_folder(&key, size);
    }
}

fn keep_keys(component: &mut Component, contents: &Contents) {
    for (key, volume) in contents.existing() {
        let stored = key.split(['/', '.']).next().unwrap_or(key);
        let mut names = component.volume_names.iter().filter(|(_, name)| Some(*name) == volume.name.as_ref());
        let is_right = names.clone().any(|(submitted, _)| submitted == stored);
        let submitted = names.next().map(|(name, _)| name.clone());
        // Another source at the same path must not get this data.
        let is_contested = volume.name.is_some() && component.volume_names.contains_key(stored);
        if is_right || submitted.is_none() && !is_contested {
            continue;
        }
        let is_taken = |name: &String| {
            contents.volumes.keys().any(|key| key.split(['/', '.']).next() == Some(name))
                || component.pod().is_some_and(|pod| pod.volumes.iter().any(|it| it.name == *name))
        };
        if let Some(free) = (2..u16::MAX).map(|number| format!("{stored}-{number}")).find(|name| !is_taken(name)) {
            component.rename_volume(stored, &free);
            submitted.iter().for_each(|name| component.rename_volume(name, stored));
        }
    }
}
