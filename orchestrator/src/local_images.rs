//! Decides whether an image on the user's machine reaches its providers through the library.

use kernel::{IntentId, Resources, Time};
use rear_proto::{
    Selector,
    flavour::Kind,
    library::{IMAGES, REGISTRY},
    selector::Filter,
};

pub use crate::intent::image_source::*;
use crate::{
    Manager,
    intent::{Intent, LocalBuild, selector::selector},
    survey::{Offer, Provider},
};

/// How a workload gets an image that the user's engine has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Route {
    /// Providers look up the name themselves.
    Name,
    /// Only this node can use the image, so the workload is pinned to the [`LocalBuild`] in its engine.
    OwnEngine,
    /// The image is imported into the library, from which providers get it.
    Library,
}

/// Returns the route that the user's `image` took when an intent was submitted.
fn route_of(intent: &Intent, image: &str) -> Option<Route> {
    let (repository, _) = library_name(image);
    let imported = format!("{REGISTRY}/{IMPORTED}{repository}@");
    let references: Vec<_> = intent.all_workloads().flat_map(|workload| workload.image.references()).collect();

    let mut local_builds = references.iter().copied().filter_map(LocalBuild::parse);
    if local_builds.any(|build| library_name(&build.name) == library_name(image)) {
        Some(Route::OwnEngine)
    } else if references.contains(&image) {
        Some(Route::Name)
    } else if references.iter().any(|name| name.starts_with(&imported)) {
        Some(Route::Library)
    } else {
        None
    }
}

/// Returns the number of replicas and the resources of each of an intent's workloads.
fn sizes(intent: &Intent) -> impl Iterator<Item = (u16, Resources)> {
    intent.workloads.iter().map(|component| (component.replicas, component.workload.resources))
}

impl Manager {
    /// Returns the route by which a live intent gets an image.
    pub fn current_route(&self, id: &IntentId, image: &str) -> Option<Route> {
        route_of(self.known_intent(id)?.intent(), image)
    }

    /// Returns the route for an update, given the `fresh` route that a new intent would get. The current route usually
    /// stays, so that providers that come and go don't change a running application. But a provider's image of the same
    /// name doesn't stand in for the user's.
    pub fn updated_route(&self, id: &IntentId, update: &Intent, image: &str, fresh: Route, now: Time) -> Route {
        let Some(state) = self.known_intent(id) else { return fresh };
        let live = state.intent();
        let Some(current) = route_of(live, image) else { return fresh };

        // An image in this node's engine is of no use to the replicas that a larger application places elsewhere.
        let may_outgrow = current == Route::OwnEngine && !sizes(live).eq(sizes(update));
        // If the intent has never been placed, its route may be the reason.
        let is_unplaced = state.placer.queue.remaining_wait(&state.set, now).is_some();

        match fresh {
            _ if current == Route::Name => fresh,
            Route::Library if is_unplaced || may_outgrow || live.place != update.place => fresh,
            Route::Library | Route::OwnEngine | Route::Name => current,
        }
    }
}

/// Chooses the route for a new use of an image. `others` are all providers except this node.
pub fn route(intent: &Intent, image: &str, all: &[Provider], others: &[Provider]) -> Route {
    let users = intent.users_of_image(|name| name == image);
    let selectors: Vec<_> = users.map(|workload| selector(&workload.clone().into(), &intent.place, &[])).collect();
    let all = suitable_offers(all, &selectors);
    let others = suitable_offers(others, &selectors);

    if all.is_empty() || others.into_iter().any(takes_images) {
        Route::Library
    } else if all.into_iter().any(takes_images) {
        Route::OwnEngine
    } else {
        Route::Name
    }
}

/// Returns the offers that match any of the selectors, regardless of how much capacity they have.
pub(crate) fn suitable_offers<'a>(providers: &'a [Provider], selectors: &[Selector]) -> Vec<&'a Offer> {
    let offers = providers.iter().flat_map(|provider| &provider.offers);
    offers.filter(|offer| selectors.iter().any(|selector| suits_apart_from_amounts(offer, selector))).collect()
}

fn suits_apart_from_amounts(offer: &Offer, selector: &Selector) -> bool {
    let failed = selector.failed(&offer.flavour, offer.round_trip_ms);
    failed.iter().all(|filter| matches!(filter, Filter::Amount(..)))
}

/// Returns whether the provider of an offer accepts images from the library.
pub(crate) fn takes_images(offer: &Offer) -> bool {
    let Kind::K8Slice(slice) = &offer.flavour.kind else { return false };
    slice.runtimes.iter().any(|runtime| runtime == IMAGES)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn archives_may_have_any_path() {
        for (written, name) in [("Ü b@20.tar", "@c3@9c@20b@4020.tar"), ("app@sha256:00", "app@sha256:00")] {
            assert_eq!([escaped(written), unescaped(name)], [name, written]);
        }
    }

    #[test]
    fn names_tell_the_kind_of_source() {
        for name in ["app", "app:1.tar", "localhost/app:1"] {
            assert_eq!(Source::of(name), Source::Short(name));
        }
        for name in ["me/app", "localhost:5000/app", "app@sha256:00", "library.internal/app"] {
            assert_eq!(Source::of(name), Source::Registry);
        }
        assert_eq!(Source::of("docker-daemon:me/app"), Source::Engine("me/app"));
        assert_eq!(["a/b.tgz", "./b", "oci-archive:b"].map(Source::of), ["a/b.tgz", "./b", "b"].map(Source::Archive));
        assert_eq!(library_name("LAN:5000/app"), ("lan-5000/app".to_owned(), "latest"));
        assert_eq!(library_name("localhost/app:V1"), ("app".to_owned(), "V1"));
    }
}
