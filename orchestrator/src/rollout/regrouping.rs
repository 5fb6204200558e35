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

/// Plans to gather the volumes with these keys in a new place.
///
/// # Errors
/// If they can't be copied.
pub(super) fn gather(
    old: &Intent,
    new: &Intent,
    heir: &str,
    sources: &[(Holding<'_>, Vec<&str>)],
) -> Result<Part, Refusal> {
    let refusal = |why: &str| Refusal::new(Code::Malformed, format!("cannot change '{heir}': {why}"));
    let cannot_copy =
        |why: &str| refusal(&format!("sharing its volumes in a different way requires copying them, but {why}"));
    let component = new.component(heir).filter(|it| it.replicas == 1);
    let component = component.ok_or_else(|| {
        cannot_copy("that only works with exactly one replica. Change the number of replicas in a separate update")
    })?;
    if old.place != new.place {
        return Err(cannot_copy("`where` has changed too. Submit one change at a time"));
    }
    let mut contents = Contents { is_reported: true, ..Contents::default() };
    let mut copies = Vec::new();
    for (holding, keys) in sources {
        if !holding.can_be_copied() {
            return Err(cannot_copy(&format!(
                "'{}' hasn't started yet, or {NO_COPIES}. Use a volume with a new name, and \
                 copy the files with `tombolo cp`",
                holding.component
            )));
        }
        let mut pairs = BTreeMap::new();
        for (key, volume) in holding.contents.existing().filter(|(key, _)| keys.contains(&key.as_str())) {
            let new_key = key_in(component, key, volume);
            let is_of_another =
                component.volume_names.get(&new_key).zip(volume.name.as_ref()).is_some_and(|(new, old)| new != old);
            if is_of_another || contents.volumes.insert(new_key.clone(), volume.clone()).is_some() {
                return Err(cannot_copy(&format!(
                    "two of the volumes are called '{new_key}'. Remove the unused one with `tombolo volume delete`"
                )));
            }
            pairs.insert(key.clone(), new_key);
        }
        if let Some(why) = misfit_of_volumes(&Holding { contents: &contents, ..*holding }, component) {
            return Err(refusal(&why));
        }
        copies.push(Source::new(holding.data.place, Some(pairs)));
    }
    Ok(Part::new(copies, heir, 1, heir))
}
