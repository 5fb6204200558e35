//! Decides whether an image on the user's machine reaches its providers through the library.

use kernel::{IntentId, Time};
use rear_proto::{
    flavour::Kind,
    library::{IMAGES, REGISTRY},
    selector::Filter,
};

use crate::{
    Manager,
    intent::{Component, Image, Intent, LocalBuild, Workload},
    selector::selector,
    survey::{Offer, Provider},
};

/// The prefixes with which Podman and skopeo name an image in an engine, or in a file.
pub const ENGINE_PREFIX: &str = "docker-daemon:";
pub const ARCHIVE_PREFIX: &str = "docker-archive:";
/// The start of the items that hold local images, so that they never replace a user's own drafts.
pub const IMPORTED: &str = "imported/";

/// Where an image comes from, judging by its name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Source<'a> {
    /// A file written by `docker save`.
    Archive(&'a str),
    /// The user's engine.
    Engine(&'a str),
    /// The user's engine if it has built the image, and otherwise a registry. Users can't push to such names.
    Short(&'a str),
    /// A registry or the library.
    Registry,
}

/// How a workload gets an image that the user's engine has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Route {
    /// Providers look up the name themselves.
    Name,
    /// Only this node can use the image, so the workload is pinned to the [`LocalBuild`] in its engine.
    OwnEngine,
    Library,
}

impl<'a> Source<'a> {
    pub fn of(image: &'a str) -> Self {
        let is_file = [".tar", ".tar.gz", ".tgz"].iter().any(|ending| image.ends_with(ending)) && !image.contains(':');
        if let Some(path) = image.strip_prefix(ARCHIVE_PREFIX).or_else(|| image.strip_prefix("oci-archive:")) {
            Self::Archive(path)
        } else if let Some(name) = image.strip_prefix(ENGINE_PREFIX) {
            Self::Engine(name)
        } else if is_file || image.starts_with(['.', '/']) {
            Self::Archive(image)
        } else if without_localhost(image).contains(['/', '@']) {
            Self::Registry
        } else {
            Self::Short(image)
        }
    }
}

/// Makes the path of an archive a valid image name, by writing each other byte as `@` and two hex digits. Other names are unchanged.
pub fn escaped(image: &str) -> String {
    let is_archive = matches!(Source::of(image), Source::Archive(_));
    let escape = |byte: u8| match char::from(byte) {
        plain if plain.is_ascii_alphanumeric() || "._-/:".contains(plain) => plain.to_string(),
        _ => format!("@{byte:02x}"),
    };
    if is_archive { image.bytes().map(escape).collect() } else { image.to_owned() }
}

/// Reverses [`escaped`].
pub fn unescaped(name: &str) -> String {
    let decode = || {
        let mut parts = name.split('@');
        let mut bytes = parts.next()?.as_bytes().to_vec();
        for part in parts {
            let (digits, rest) = part.split_at_checked(2)?;
            bytes.push(u8::from_str_radix(digits, 16).ok()?);
            bytes.extend(rest.bytes());
        }
        String::from_utf8(bytes).ok()
    };
    decode().unwrap_or_else(|| name.to_owned())
}

/// Podman adds this host to the names of the images that it builds.
fn without_localhost(image: &str) -> &str {
    image.strip_prefix("localhost/").unwrap_or(image)
}

/// Returns the library item and revision that correspond to an image's repository and tag.
pub fn library_name(image: &str) -> (String, &str) {
    let image = without_localhost(image);
    let (repository, tag) = image.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')).unwrap_or((image, "latest"));
    (repository.to_lowercase().replace([':', '@'], "-"), tag)
}

impl Intent {
    /// Returns the image of each container, and whether it must be pulled at every start.
    pub fn image_names_mut(&mut self) -> impl Iterator<Item = (&mut String, bool)> {
        self.all_workloads_mut().flat_map(|workload| match &mut workload.image {
            Image::Wasm { .. } => Vec::new(),
            Image::Oci(name) => vec![(name, false)],
            Image::Pod(pod) => {
                let containers = pod.init_containers.iter_mut().chain(&mut pod.containers);
                containers.map(|container| (&mut container.image, container.always_pull)).collect()
            }
        })
    }

    pub(crate) fn has_imported_image(&self) -> bool {
        self.users_of_image(|name| name.starts_with(&format!("{REGISTRY}/{IMPORTED}"))).next().is_some()
    }

    /// Returns the route that the user's `image` took when this intent was submitted.
    fn route_of(&self, image: &str) -> Option<Route> {
        let imported = format!("{REGISTRY}/{IMPORTED}{}@", library_name(image).0);
        let references: Vec<_> = self.all_workloads().flat_map(|it| it.image.references()).collect();
        if references
            .iter()
            .copied()
            .filter_map(LocalBuild::parse)
            .any(|it| library_name(&it.name) == library_name(image))
        {
            Some(Route::OwnEngine)
        } else if references.contains(&image) {
            Some(Route::Name)
        } else {
            references.iter().any(|name| name.starts_with(&imported)).then_some(Route::Library)
        }
    }

    fn users_of_image(&self, is_it: impl Fn(&str) -> bool) -> impl Iterator<Item = &Workload> {
        self.all_workloads().filter(move |workload| workload.image.references().into_iter().any(&is_it))
    }
}

impl Manager {
    /// Returns the route by which a live intent gets an image.
    pub fn current_route(&self, id: &IntentId, image: &str) -> Option<Route> {
        self.known_intent(id)?.intent().route_of(image)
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
        let is_unplaced = state.remaining_wait(now).is_some();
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
