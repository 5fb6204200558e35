//! Plans the copy for a workload whose volumes are in several places, or in a place that it can't take over.

use std::collections::BTreeMap;

use rear_proto::{Code, Refusal};

use super::{
    heirs::key_in,
    parting::{NO_COPIES, misfit_of_volumes},
};
use crate::{
    intent::Intent,
    replica::{
        data::volume_move::{Part, Source},
        inventory::{Contents, Holding},
    },
};

/// Plans to gather volumes in a new place for the workload `heir`. Each source has the keys of the volumes to take.
///
/// # Errors
/// If the volumes can't be copied.
pub(super) fn gather(
    old: &Intent,
    new: &Intent,
    heir: &str,
    sources: &[(Holding<'_>, Vec<&str>)],
) -> Result<Part, Refusal> {
    let Some(component) = new.component(heir).filter(|component| component.replicas == 1) else {
        let why = "that only works with exactly one replica. Change the number of replicas in a separate update";
        return Err(cannot_copy(heir, why));
    };
    if old.place != new.place {
        return Err(cannot_copy(heir, "`where` has changed too. Submit one change at a time"));
    }

    // The volumes that the new place will have, under their new keys.
    let mut contents = Contents { is_reported: true, ..Contents::default() };
    let mut copies = Vec::new();
    for (holding, keys) in sources {
        if !holding.can_be_copied() {
            let why = format!(
                "'{}' hasn't started yet, or {NO_COPIES}. Use a volume with a new name, and \
                 copy the files with `tombolo cp`",
                holding.component
            );
            return Err(cannot_copy(heir, &why));
        }

        let mut new_keys = BTreeMap::new();
        for (key, volume) in holding.contents.existing().filter(|(key, _)| keys.contains(&key.as_str())) {
            let new_key = key_in(component, key, volume);
            // A volume that the heir doesn't mount keeps its key, which the heir may use for another volume.
            let is_key_of_another = match (component.volume_names.get(&new_key), &volume.name) {
                (Some(expected), Some(name)) => expected != name,
                _ => false,
            };
            if is_key_of_another || contents.volumes.contains_key(&new_key) {
                let why = format!(
                    "two of the volumes are called '{new_key}'. Remove the unused one with `tombolo volume delete`"
                );
                return Err(cannot_copy(heir, &why));
            }
            contents.volumes.insert(new_key.clone(), volume.clone());
            new_keys.insert(key.clone(), new_key);
        }

        if let Some(why) = misfit_of_volumes(&Holding { contents: &contents, ..*holding }, component) {
            return Err(cannot_change(heir, &why));
        }
        copies.push(Source::new(holding.data.place, Some(new_keys)));
    }
    Ok(Part::new(copies, heir, 1, heir))
}

fn cannot_change(heir: &str, why: &str) -> Refusal {
    Refusal::new(Code::Malformed, format!("cannot change '{heir}': {why}"))
}

fn cannot_copy(heir: &str, why: &str) -> Refusal {
    cannot_change(heir, &format!("sharing its volumes in a different way requires copying them, but {why}"))
}
