//! Lets data follow the names of volumes when services are renamed or regrouped, or mount them elsewhere.

use std::collections::BTreeSet;

use rear_proto::{Code, Refusal};

use crate::{
    intent::{Component, Intent},
    replica::{
        inventory::{Contents, Volume},
        set::ReplicaSet,
        volumes::{Holding, mounts},
    },
};

/// Returns the latest volumes of each replica, with the name of the workload that gets them in a new version of the intent.
///
/// # Errors
/// If volumes that are stored together would be separated, or the other way round.
pub(crate) fn heirs<'a>(set: &'a ReplicaSet, new: &Intent) -> Result<Vec<(Holding<'a>, String)>, Refusal> {
    let mut holdings = set.holdings();
    holdings.retain(|it| it.is_latest);
    let mut heirs = Vec::<(Holding<'_>, String)>::new();
    for holding in &holdings {
        let volumes = holding.contents.existing().filter(|_| holding.number == 1);
        let mut users: BTreeSet<_> = volumes
            .flat_map(|(key, volume)| users(&holdings, holding, (key, volume), set.full_intent(), new))
            .collect();
        // Earlier providers don't list the volumes of images.
        if holding.data.began_in_image && !holding.contents.is_reported && holding.number == 1 {
            let group = new.workloads.iter().find(|it| it.service_names().contains(&holding.component));
            users.extend(group.map(|it| &*it.workload.name));
        }
        let heir = users.pop_first().unwrap_or(holding.component);
        if let Some(other) = users.first() {
            let why = format!("'{heir}' and '{other}' would run separately, but their volumes are stored together");
            return Err(needs_copy(holding.component, &why));
        }
        if let Some((other, _)) = heirs.iter().find(|(it, name)| name == heir && it.number == holding.number) {
            let why = format!(
                "it would need the volumes of both '{}' and '{}', which are stored separately",
                other.component, holding.component
            );
            return Err(needs_copy(heir, &why));
        }
        heirs.push((*holding, heir.to_owned()));
    }
    Ok(heirs)
}

fn needs_copy(workload: &str, why: &str) -> Refusal {
    let text = format!(
        "cannot change '{workload}': {why}. Run `tombolo stop`, then `tombolo volume export` and `tombolo volume delete` for the \
         volumes of one of them. Submit the change, stop it again, and use `tombolo volume import`"
    );
    Refusal::new(Code::Malformed, text)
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
        (Some(name), _) => {
            it.declared_volumes().values().any(|declared| it.volume_names.get(declared.name) == Some(name))
        }
        (None, Some(_)) => (is_own(it) || replaces(it)) && it.declared_volumes().contains_key(key),
        (None, None) => key.contains(':') && (is_own(it) || it.workload.data.resumes) && !mounts(it, key).is_empty(),
    };
    let is_same = |(other_key, other): (&String, &Volume)| {
        other.name == volume.name && (other.name.is_some() || other_key == key)
    };
    let has_its_own = |it: &Component| {
        all.iter().any(|other| other.component == it.workload.name && other.contents.existing().any(is_same))
    };
    let users = || new.workloads.iter().filter(|it| it.tasks.is_none()).filter(expects);
    let stays = users().any(is_own);
    users().filter(|it| if stays { is_own(it) } else { !has_its_own(it) }).map(|it| &*it.workload.name).collect()
}

/// Gives the volumes of a submitted intent the keys under which their data is stored, and the sizes that commands have set.
pub(crate) fn inherit_volumes(set: &ReplicaSet, new: &mut Intent) {
    for (holding, heir) in heirs(set, new).unwrap_or_default().into_iter().filter(|(it, _)| it.number == 1) {
        let Some(component) = new.workloads.iter_mut().find(|it| it.workload.name == heir) else { continue };
        keep_keys(component, holding.contents);
        keep_folders(component, holding.contents);
        for (key, volume) in &holding.contents.volumes {
            let unchanged = component.declared_volumes().remove(key).filter(|it| Some(it.size) == volume.resized_from);
            if let Some((name, size)) = unchanged.map(|it| it.name.to_owned()).zip(volume.size) {
                component.resize_volume(&name, size);
            }
        }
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
