//! Decides for which processors a client should build the images of an intent.

use kernel::{IntentId, Time};

use crate::{
    Manager,
    intent::{Intent, Workload, selector::selector},
    local_images::{suitable_offers, takes_images},
    survey::Provider,
};

/// Returns the architectures on which every workload with one of these images has a provider. The most common one comes first.
pub fn offered(intent: &Intent, images: &[String], providers: &[Provider]) -> Vec<String> {
    if let Some(chosen) = &intent.place.architecture {
        return vec![chosen.clone()];
    }
    let users = intent.users_of_image(|name| images.iter().any(|image| image == name));
    let lists: Vec<_> = users.map(|workload| of_offers(intent, workload, providers)).collect();
    let Some(first) = lists.first() else { return Vec::new() };

    let mut common = first.clone();
    common.retain(|architecture| lists.iter().all(|list| list.contains(architecture)));
    common.sort_unstable();
    common.dedup();
    common.sort_by_key(|architecture| first.iter().filter(|other| *other != architecture).count());
    common.into_iter().map(str::to_owned).collect()
}

/// Returns the architecture of each offer that could run a workload with an image from the library.
fn of_offers<'a>(intent: &Intent, workload: &Workload, providers: &'a [Provider]) -> Vec<&'a str> {
    let selector = selector(&workload.clone().into(), &intent.place, &[]);
    let offers = suitable_offers(providers, &[selector]).into_iter().filter(|offer| takes_images(offer));
    offers.filter_map(|offer| offer.flavour.kind.architecture()).collect()
}

impl Manager {
    /// Returns the architectures of a running intent's own images, unless the update has other placement conditions. Providers
    /// that come and go must not make a rebuild move the application to another machine.
    pub fn kept_architectures(&self, id: &IntentId, update: &Intent, now: Time) -> Option<Vec<String>> {
        let state = self.known_intent(id)?;
        let live = state.intent();
        let is_unplaced = state.placer.queue.remaining_wait(&state.set, now).is_some();
        if is_unplaced || live.place != update.place {
            return None;
        }
        let mut needs = live.workloads.iter().map(|component| live.architectures(&component.workload.name));
        needs.find(|architectures| !architectures.is_empty()).map(<[String]>::to_vec)
    }
}
