//! Recognises an application that is submitted again.

use std::collections::BTreeSet;

use kernel::IntentId;

use super::Manager;
use crate::{
    intent::{Component, DataRules, Image, Intent, split_name},
    intent_state::IntentState,
};

/// The most characters of a name that gets a number, so that both fit into the longest name.
const MAX_STEM: usize = 56;

/// The live intent that a submitted application replaces, or its name beside the others.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Destination {
    /// It changes this intent, which keeps its name.
    Live(IntentId, String),
    /// It runs under this name.
    New(String),
}

impl Manager {
    /// Finds the live intent that a submitted application replaces: one of the same name that has a workload in common with it.
    /// If there is none, the application gets the first of `names` that is free, or the last one with a number.
    ///
    /// Files of different applications often have the same name, so a name alone doesn't show which application is meant.
    pub fn destination(&self, application: &Intent, names: &[String]) -> Destination {
        let stem: String = names.last().unwrap_or(&application.name).chars().take(MAX_STEM).collect();
        let is_numbered = |name: &str| {
            let number = name.strip_prefix(&stem).and_then(|rest| rest.strip_prefix('-'));
            number.is_some_and(|number| number.parse::<usize>().is_ok())
        };
        let is_own = |name: &String| names.contains(name) || is_numbered(name);
        let of_user = || self.live().filter(|(_, it)| it.user == application.user);
        if let Some((id, known)) = of_user().find(|(_, it)| is_own(&it.name) && is_same(it, application)) {
            return Destination::Live(id, known.name.clone());
        }
        let taken: BTreeSet<&str> = of_user().map(|(_, intent)| intent.name.as_str()).collect();
        let numbered = (2..taken.len() + 3).map(|number| format!("{stem}-{number}"));
        let free = names.iter().cloned().chain(numbered).find(|name| !taken.contains(name.as_str()));
        Destination::New(free.unwrap_or_else(|| application.name.clone()))
    }

    /// Finds the live intent with this full name.
    pub fn named(&self, name: &str) -> Destination {
        let named =
            self.known().filter(|(_, it)| it.intent().is_named(name) && it.intent().run.is_none() && is_live(it));
        let newest = named.max_by_key(|(_, it)| it.set.timeline.arrived());
        let (name, _) = split_name(name);
        newest.map_or_else(|| Destination::New(name.to_owned()), |(id, _)| Destination::Live(id, name.to_owned()))
    }

    /// Returns whether a live intent with this full name has containers.
    pub fn has_containers(&self, name: &str) -> bool {
        let mut workloads = self.live().filter(|(_, it)| it.is_named(name)).flat_map(|(_, it)| &it.workloads);
        workloads.any(|it| matches!(it.workload.image, Image::Oci(_) | Image::Pod(_)))
    }

    /// Returns whether a live intent of the same name already has all the images of this one.
    pub fn has_images(&self, intent: &Intent) -> bool {
        let live = self.live().filter(|(_, it)| it.is_namesake(intent)).flat_map(|(_, it)| it.all_workloads());
        let known: Vec<_> = live.flat_map(|it| it.image.references()).collect();
        intent.all_workloads().flat_map(|it| it.image.references()).all(|image| known.contains(&image))
    }

    /// Returns whether an intent is the same as when it was submitted or changed last, and nothing of it has failed.
    pub fn is_submitted(&self, id: &IntentId, intent: &Intent) -> bool {
        let Some(state) = self
            .intents
            .get(id)
            .filter(|state| state.set.replicas.failure().is_none() && !state.set.has_stopped_parts())
        else {
            return false;
        };
        let mut intent = state.submissions.as_stored(&state.set, intent.clone());
        for workload in intent.workloads.iter_mut().map(|component| &mut component.workload) {
            let known = state.intent().images(&workload.name);
            // An image that was not on this machine at one of the two times says nothing.
            if known.is_none() || workload.images.is_none() {
                workload.images = known;
            }
            // A new kind applies without a restart.
            workload.kind = state.intent().component(&workload.name).and_then(|it| it.workload.kind);
            // Earlier versions have stored no rules.
            let has_none = state.intent().component(&workload.name).is_some_and(|it| it.workload.data.is_default());
            if has_none && [DataRules::COMPOSE, DataRules::DOCKER].contains(&workload.data) {
                workload.data = DataRules::default();
            }
        }
        for (new, stored) in intent.workloads.iter_mut().zip(&state.intent().workloads) {
            // These don't affect what runs, and earlier versions have stored none.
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

/// Returns whether two applications have a service in common. A renamed one still has its image and one of its volumes.
fn is_same(one: &Intent, other: &Intent) -> bool {
    let pods = |intent| Intent::pods(intent).collect::<BTreeSet<_>>();
    let is_related = |one: &Component, other: &Component| {
        let has_image = one
            .workload
            .image
            .references()
            .into_iter()
            .any(|image| other.workload.image.references().into_iter().any(|it| it == image));
        let has_volume = one
            .volume_names
            .values()
            .any(|name| !name.starts_with('.') && other.volume_names.values().any(|it| it == name));
        // Many unrelated applications have a folder such as `./data`.
        let has_folders = one.workload.declares_volumes()
            && !one.volume_names.is_empty()
            && one.volume_names.values().eq(other.volume_names.values())
            && one.local == other.local;
        let has_service = one.service_names().iter().any(|name| other.service_names().contains(name));
        one.workload.data.resumes
            && other.workload.data.resumes
            && (has_service || has_image && (has_volume || has_folders))
    };
    one.namespace() == other.namespace()
        && (!pods(one).is_disjoint(&pods(other))
            || one.workloads.iter().any(|it| other.workloads.iter().any(|other| is_related(it, other))))
}
