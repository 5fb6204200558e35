//! Recognises an application that is submitted again.

use std::collections::BTreeSet;

use kernel::IntentId;

use super::Manager;
use crate::{
    intent::{Component, DataRules, Image, Intent, split_name},
    intent_state::IntentState,
};

/// The most characters of a name that are kept when a number is appended, so that the result is still a valid name.
const MAX_STEM: usize = 56;

/// Where a submitted application goes: into a live intent, or into a new intent beside the others.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Destination {
    /// The application changes this intent, which keeps its name.
    Live(IntentId, String),
    /// The application runs as a new intent with this name.
    New(String),
}

impl Manager {
    /// Finds the live intent that a submitted application replaces: an intent of the same name that has a workload in
    /// common with the application. If there is none, the application gets the first of `names` that is free, or else
    /// the last of `names` with a number.
    ///
    /// Files of different applications often have the same name, so a name alone doesn't show which application is
    /// meant.
    pub fn destination(&self, application: &Intent, names: &[String]) -> Destination {
        let stem: String = names.last().unwrap_or(&application.name).chars().take(MAX_STEM).collect();

        let mut taken = BTreeSet::new();
        for (id, known) in self.live().filter(|(_, known)| known.user == application.user) {
            let has_matching_name = names.contains(&known.name) || is_numbered(&known.name, &stem);
            if has_matching_name && is_same(known, application) {
                return Destination::Live(id, known.name.clone());
            }
            taken.insert(known.name.as_str());
        }

        // This range has more numbers than there are taken names, so one of the numbered names is free.
        let numbered = (2..taken.len() + 3).map(|number| format!("{stem}-{number}"));
        let free = names.iter().cloned().chain(numbered).find(|name| !taken.contains(name.as_str()));
        Destination::New(free.unwrap_or_else(|| application.name.clone()))
    }

    /// Finds the newest live intent with this full name.
    pub fn named(&self, name: &str) -> Destination {
        let newest = self
            .known()
            .filter(|(_, state)| state.intent().is_named(name) && state.intent().run.is_none() && is_live(state))
            .max_by_key(|(_, state)| state.set.timeline.arrived());
        let (name, _) = split_name(name);
        match newest {
            Some((id, _)) => Destination::Live(id, name.to_owned()),
            None => Destination::New(name.to_owned()),
        }
    }

    /// Returns whether a live intent with this full name has containers.
    pub fn has_containers(&self, name: &str) -> bool {
        self.live()
            .filter(|(_, intent)| intent.is_named(name))
            .flat_map(|(_, intent)| &intent.workloads)
            .any(|component| matches!(component.workload.image, Image::Oci(_) | Image::Pod(_)))
    }

    /// Returns whether the live intents of the same name already have all the images of `intent`.
    pub fn has_images(&self, intent: &Intent) -> bool {
        let known: Vec<_> = self
            .live()
            .filter(|(_, live)| live.is_namesake(intent))
            .flat_map(|(_, live)| live.all_workloads())
            .flat_map(|workload| workload.image.references())
            .collect();
        intent.all_workloads().flat_map(|workload| workload.image.references()).all(|image| known.contains(&image))
    }

    /// Returns whether `intent` equals the stored version of intent `id`, and no part of that intent has failed or is
    /// stopped.
    pub fn is_submitted(&self, id: &IntentId, intent: &Intent) -> bool {
        let Some(state) = self.intents.get(id) else { return false };
        if state.set.replicas.failure().is_some() || state.set.has_stopped_parts() {
            return false;
        }

        // Remove the differences that don't count from a copy of the submission, and then compare the rest.
        let mut intent = state.submissions.as_stored(&state.set, intent.clone());
        for workload in intent.workloads.iter_mut().map(|component| &mut component.workload) {
            // An image can only be compared if it was on this machine at both submissions.
            let known_images = state.intent().images(&workload.name);
            if known_images.is_none() || workload.images.is_none() {
                workload.images = known_images;
            }

            // A new kind applies without a restart.
            let stored = state.intent().component(&workload.name);
            workload.kind = stored.and_then(|component| component.workload.kind);

            // Intents that earlier releases have stored have no data rules.
            let has_no_rules = stored.is_some_and(|component| component.workload.data.is_default());
            if has_no_rules && [DataRules::COMPOSE, DataRules::DOCKER].contains(&workload.data) {
                workload.data = DataRules::default();
            }
        }
        for (new, stored) in intent.workloads.iter_mut().zip(&state.intent().workloads) {
            // These fields don't affect what runs, and earlier releases didn't store them.
            new.depends_on.clone_from(&stored.depends_on);
            new.port_sources.clone_from(&stored.port_sources);
            new.volume_names.clone_from(&stored.volume_names);
            if stored.burstable.is_empty() {
                new.burstable.clear();
            }
        }

        *state.intent() == intent
    }

    /// Returns the intents that run or will run, without the runs of schedules.
    pub(crate) fn live(&self) -> impl Iterator<Item = (IntentId, &Intent)> {
        let live = self.known().filter(|(_, state)| state.intent().run.is_none() && is_live(state));
        live.map(|(id, state)| (id, state.set.full_intent()))
    }
}

/// Returns whether an intent runs or will run.
pub(crate) fn is_live(state: &IntentState) -> bool {
    !state.phase().has_ended()
}

/// Returns whether `name` consists of `stem`, a hyphen and a number.
fn is_numbered(name: &str, stem: &str) -> bool {
    let number = name.strip_prefix(stem).and_then(|rest| rest.strip_prefix('-'));
    number.is_some_and(|number| number.parse::<usize>().is_ok())
}

/// Returns whether two intents are versions of the same application, because they have a service in common.
fn is_same(one: &Intent, other: &Intent) -> bool {
    if one.namespace() != other.namespace() {
        return false;
    }
    let pods: BTreeSet<_> = one.pods().collect();
    if other.pods().any(|pod| pods.contains(&pod)) {
        return true;
    }
    one.workloads.iter().any(|ours| other.workloads.iter().any(|theirs| is_related(ours, theirs)))
}

/// Returns whether two workloads run the same service. A service that has been renamed is recognised by its image and
/// one of its volumes.
fn is_related(one: &Component, other: &Component) -> bool {
    if !one.workload.data.resumes || !other.workload.data.resumes {
        return false;
    }

    let shares_service = one.service_names().iter().any(|name| other.service_names().contains(name));
    let shares_image = one
        .workload
        .image
        .references()
        .into_iter()
        .any(|image| other.workload.image.references().into_iter().any(|other_image| other_image == image));
    let shares_named_volume = one
        .volume_names
        .values()
        .any(|name| !name.starts_with('.') && other.volume_names.values().any(|other_name| other_name == name));
    // Many unrelated applications have a folder such as `./data`, so folders only count if all of them match.
    let has_same_folders = one.workload.declares_volumes()
        && !one.volume_names.is_empty()
        && one.volume_names.values().eq(other.volume_names.values())
        && one.local == other.local;

    shares_service || (shares_image && (shares_named_volume || has_same_folders))
}
