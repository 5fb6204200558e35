//! Decides whether an image on the user's machine reaches its providers through the library.

use kernel::{IntentId, Time};
use rear_proto::{
    flavour::Kind,
    library::{IMAGES, REGISTRY},
    selector::Filter,
};

pub use crate::intent::image_source::*;
use crate::{
    Manager,
    intent::{Component, Intent, LocalBuild, selector::selector},
    survey::{Offer, Provider},
};

/// How a workload gets an image that the user's engine has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Route {
    /// Providers look up the name themselves.
    Name,
    /// Only this node can use the image, so the workload is pinned to the [`LocalBuild`] in its engine.
    OwnEngine,
    Library,
}

/// Returns the route that the user's `image` took when an intent was submitted.
fn route_of(intent: &Intent, image: &str) -> Option<Route> {
    let imported = format!("{REGISTRY}/{IMPORTED}{}@", library_name(image).0);
    let references: Vec<_> = intent.all_workloads().flat_map(|it| it.image.references()).collect();
    if references.iter().copied().filter_map(LocalBuild::parse).any(|it| library_name(&it.name) == library_name(image))
    {
        Some(Route::OwnEngine)
    } else if references.contains(&image) {
        Some(Route::Name)
    } else {
        references.iter().any(|name| name.starts_with(&imported)).then_some(Route::Library)
    }
}

impl Manager {
    /// Returns the route by which a live intent gets an image.
    pub fn current_route(&self, id: &IntentId, image: &str) -> Option<Route> {
        route_of(self.known_intent(id)?.intent(), image)
    }

    /// Returns the route for an update, given the `fresh` one that a new intent would get. Providers that come and go don't change a
    /// running application.
    pub fn updated_route(&self, id: &IntentId, update: &Intent, image: &str, fresh: Route, now: Time) -> Route {
        let Some((state, current)) = self.known_intent(id).zip(self.current_route(id, image)) else { return fresh };
        let live = state.intent();
        // An image in this node's engine is of no use to the replicas that a larger application places elsewhere.
        let size = |it: &Component| (it.replicas, it.workload.resources);
        let is_in_engine =
            current == Route::OwnEngine || live.users_of_image(|name| name == image).any(|it| it.images.is_some());
        let may_outgrow = is_in_engine && !live.workloads.iter().map(size).eq(update.workloads.iter().map(size));
        // If it has never been placed, the missing image may be the reason.
        let is_unplaced = state.placer.queue.remaining_wait(&state.set, now).is_some();
        match fresh {
            Route::Library if is_unplaced || may_outgrow || live.place != update.place => fresh,
            Route::OwnEngine if is_unplaced && current == Route::Name => fresh,
            Route::Library | Route::OwnEngine | Route::Name => current,
        }
    }
}

/// Chooses the route for a new use of an image. `others` are all providers except this node.
pub fn route(intent: &Intent, image: &str, all: &[Provider], others: &[Provider]) -> Route {
    let users = intent.users_of_image(|name| name == image);
    let selectors: Vec<_> = users.map(|it| selector(&it.clone().into(), &intent.place, &[])).collect();
    let suits = |offer: &&Offer| {
        let mut failed = selectors.iter().map(|selector| selector.failed(&offer.flavour, offer.round_trip_ms));
        failed.any(|filters| filters.iter().all(|filter| matches!(filter, Filter::Amount(..))))
    };
    let takes_images = |offer: &Offer| matches!(&offer.flavour.kind, Kind::K8Slice(slice) if slice.runtimes.iter().any(|it| it == IMAGES));
    let [all, others] = [all, others].map(|it| it.iter().flat_map(|it| &it.offers).filter(suits).collect::<Vec<_>>());
    if all.is_empty() || others.into_iter().any(takes_images) {
        Route::Library
    } else if all.into_iter().any(takes_images) {
        Route::OwnEngine
    } else {
        Route::Name
    }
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
    fn only_names_that_cannot_be_pushed_may_mean_a_local_image() {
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
