//! Replaces the local images in an intent with copies in the node's library, or pins them to the node's engine.
//!
//! | file | purpose |
//! |---|---|
//! | `engine.rs` | calls the user's `docker` or `podman` |
//! | `import.rs` | stores an image as a revision |
//! | `archive.rs` | reads the output of `docker save` |
//! | `oci.rs` | the JSON documents of an image |

mod archive;
mod engine;
mod import;
mod oci;
mod watched;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use anyhow::{Context as _, bail, ensure};
use compose::Build;
use daemon_schema::{LocalImages, LocalImagesBody};
use futures::future::join_all;
use kernel::Digest;
use orchestrator::{
    intent::Intent,
    local_images::{IMPORTED, Source, library_name, unescaped},
};
use rear_proto::library::REGISTRY;

use self::engine::Engine;
use crate::{
    Client, Reporter, read, routes,
    text::{Cell as _, size},
};

pub use self::import::{Input, import};

/// Whether images may come from this machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Sending {
    #[default]
    Allowed,
    Forbidden,
}

/// Returns whether this machine has a program that builds images.
pub fn has_engine() -> bool {
    !Engine::installed().is_empty()
}

/// The images of an intent that may come from this machine.
#[derive(Default)]
pub struct Plan {
    /// By their names in the intent.
    images: BTreeMap<String, Local>,
    builds: Vec<Build>,
}

enum Local {
    Archive(PathBuf),
    /// An image that the user has explicitly taken from the engine.
    Requested(engine::Image),
    /// An image that the engine has, but hasn't pulled.
    Present(engine::Image),
    /// The result of the build with this image name.
    Built(String),
    /// A name that no engine has now.
    Missing,
}

/// The live intent that a submission changes, if there is one.
pub enum Replaces {
    Nothing,
    SameName,
    OneOf(Vec<String>),
}

impl Plan {
    /// Finds the local images without changing anything. The paths of archives are relative to `folder`.
    pub async fn of(
        intent: &Intent,
        builds: &[Build],
        folder: &Path,
        sending: Sending,
        reporter: &dyn Reporter,
    ) -> anyhow::Result<Self> {
        let mut images = BTreeMap::new();
        let mut ambiguous = BTreeSet::new();
        for (name, is_always_pulled) in intent.clone().image_names_mut() {
            let build = builds.iter().find(|build| library_name(&build.image) == library_name(name));
            let local = match (build, Source::of(name)) {
                _ if images.contains_key(name) => continue,
                (Some(build), _) => Local::Built(build.image.clone()),
                (None, Source::Archive(path)) => {
                    let path = folder.join(unescaped(path));
                    path.metadata().with_context(|| format!("cannot read {}", path.display()))?;
                    Local::Archive(path)
                }
                (None, Source::Engine(name)) => Local::Requested(engine::require(name).await?),
                (None, Source::Short(_) | Source::Registry) => {
                    if sending == Sending::Allowed && !is_always_pulled && may_be_built(name) {
                        ambiguous.insert(name.clone());
                    }
                    continue;
                }
            };
            ensure!(
                sending == Sending::Allowed,
                "the image {} can only come from this machine: remove --no-local-images",
                name.cell()
            );
            images.insert(name.clone(), local);
        }
        let found = join_all(ambiguous.iter().map(|name| engine::find(name, reporter))).await;
        for (name, image) in ambiguous.into_iter().zip(found) {
            match image {
                Some(image) if image.is_unpublished => images.insert(name, Local::Present(image)),
                Some(_) => continue,
                None => images.insert(name, Local::Missing),
            };
        }
        Ok(Self { images, builds: builds.to_vec() })
    }

    /// Returns the notes for a dry run.
    pub fn preview(&self) -> Vec<String> {
        let builds = self
            .builds
            .iter()
            .map(|build| format!("would build {} from {}, and send it to providers", build.image, build.context));
        let others = self.images.iter().filter_map(|(name, local)| match local {
            Local::Archive(_) | Local::Requested(_) => {
                Some(format!("would send the local image {} to providers", unescaped(name)))
            }
            Local::Present(_) => Some(format!("would send the local image {name} to providers that need it")),
            Local::Built(_) | Local::Missing => None,
        });
        builds.chain(others).collect()
    }

    /// Builds and imports the images that providers need, and makes the intent refer to the copies.
    pub async fn apply(self, client: &Client, intent: &mut Intent, replaces: Replaces) -> anyhow::Result<()> {
        let LocalImages { import: needed, pinned, architectures } = self.ask(client, intent, replaces).await?;
        self.ensure_current(client, |name| needed.contains(name) || pinned.contains_key(name)).await?;
        let built = self.build(client, &needed, &architectures).await?;
        let mut references = BTreeMap::new();
        let mut imported = BTreeMap::new();
        for (name, local) in self.images {
            let input = match local {
                Local::Present(_) | Local::Missing if !needed.contains(&name) => continue,
                Local::Archive(path) => Input::File(path),
                Local::Requested(image) | Local::Present(image) => Input::Engine(image),
                Local::Built(image) => match built.get(&image) {
                    Some(image) => Input::Engine(image.clone()),
                    None => continue,
                },
                Local::Missing => bail!(
                    "'{}' runs the local image {name}, which can't be found now: check that the container engine is \
                     running and has the image; to pull the image instead, pass --no-local-images",
                    intent.name
                ),
            };
            let target = match &input {
                Input::Engine(image) => {
                    let (item, tag) = library_name(&image.name);
                    (format!("{IMPORTED}{item}"), tag.to_owned())
                }
                Input::File(path) => (format!("{IMPORTED}archive"), revision_of(path)),
            };
            let digest = match imported.get(&target) {
                Some(digest) => *digest,
                None => send(client, &name, input, &target).await?,
            };
            references.insert(name, format!("{REGISTRY}/{}@sha256:{digest}", target.0));
            imported.insert(target, digest);
        }
        for name in pinned.keys() {
            client.note(&format!(
                "this build of your local image {0} will only run on this node; to run it on other nodes too, \
                 specify the image as docker-daemon:{0}",
                name.cell()
            ));
        }
        for (name, is_always_pulled) in intent.image_names_mut() {
            let pinned = pinned.get(name).filter(|_| !is_always_pulled);
            references.get(name).or(pinned).inspect(|reference| name.clone_from(reference));
        }
        Ok(())
    }

    /// Fails if providers would run their own image in place of the user's build, because that isn't used.
    async fn ensure_current(&self, client: &Client, is_used: impl Fn(&String) -> bool) -> anyhow::Result<()> {
        let present = self.images.iter().filter(|(_, local)| matches!(local, Local::Present(_)));
        let mut ignored = present.map(|(name, _)| name).find(|name| !is_used(name));
        for skipped in self.builds.iter().filter(|build| build.is_optional && !is_used(&build.image)) {
            let earlier_build = engine::find(&skipped.image, &*client.reporter).await;
            if earlier_build.is_some_and(|image| image.is_unpublished) {
                ignored = Some(&skipped.image);
            }
        }
        let Some(name) = ignored else { return Ok(()) };
        bail!(
            "{} is an image of this machine, but no suitable provider accepts images from your library: push it to a \
             registry, and pass --no-local-images to run what providers find under that name",
            name.cell()
        )
    }

    /// Asks the node which of the ambiguous names must mean local images.
    async fn ask(&self, client: &Client, intent: &Intent, replaces: Replaces) -> anyhow::Result<LocalImages> {
        let (replace, names) = match replaces {
            Replaces::Nothing => (false, None),
            Replaces::SameName => (true, None),
            Replaces::OneOf(names) => (true, Some(names)),
        };
        let id = |local: &Local| if let Local::Present(image) = local { Some(image.id.clone()) } else { None };
        let present: BTreeMap<_, _> =
            self.images.iter().filter_map(|(name, image)| Some((name.clone(), id(image)?))).collect();
        let missing = self.images.iter().filter(|(_, local)| replace && matches!(local, Local::Missing));
        let missing: Vec<_> = missing.map(|(name, _)| name.clone()).collect();
        let buildable: Vec<_> = self.builds.iter().map(|build| build.image.clone()).collect();
        if present.is_empty() && buildable.is_empty() && missing.is_empty() {
            return Ok(LocalImages::default());
        }
        let body =
            LocalImagesBody { intent: serde_json::to_value(intent)?, replace, names, present, buildable, missing };
        read(&client.post(routes::local_images(), &body).await?)
    }

    async fn build(
        &self,
        client: &Client,
        needed: &[String],
        architectures: &[String],
    ) -> anyhow::Result<BTreeMap<String, engine::Image>> {
        let (wanted, skipped): (Vec<_>, Vec<_>) =
            self.builds.iter().partition(|build| !build.is_optional || needed.contains(&build.image));
        for Build { image, .. } in skipped {
            client.note(&format!(
                "using the provider's image {}; pass --build to build the image on this machine instead",
                image.cell()
            ));
        }
        let mut built = BTreeMap::new();
        if wanted.is_empty() {
            return Ok(built);
        }
        let engine = Engine::running().await?;
        let platform = platform(architectures, system::architecture());
        for build in wanted {
            built.insert(build.image.clone(), engine.build(client, build, platform.as_deref()).await?);
        }
        Ok(built)
    }
}

/// Returns whether a name may mean a build of the user's. A digest or a name in the library means the same everywhere.
fn may_be_built(name: &str) -> bool {
    !name.contains('@') && name.split('/').next() != Some(REGISTRY)
}

/// Returns the platform to build for. This machine's `own` architecture is preferred, because it needs no emulator.
fn platform(architectures: &[String], own: &str) -> Option<String> {
    let chosen = architectures.iter().find(|architecture| *architecture == own).or(architectures.first())?;
    Some(format!("linux/{chosen}"))
}

async fn send(
    client: &Client,
    name: &str,
    input: Input,
    (item, revision): &(String, String),
) -> anyhow::Result<Digest> {
    let name = unescaped(name).cell();
    client.note(&format!(
        "providers will receive your local image {name} and can read its contents, even if they are in another \
         organisation"
    ));
    let imported = import(client, input, item, revision).await.with_context(|| format!("cannot import {name}"))?;
    if imported.new_bytes > 0 {
        client.step(&format!("imported {name} ({} of new layers)", size(imported.new_bytes)));
    }
    Ok(imported.manifest)
}

/// Returns a revision that a newer file at the same path replaces.
fn revision_of(file: &Path) -> String {
    let name = file.file_name().unwrap_or_default().to_string_lossy();
    let stem: String = name.chars().take_while(char::is_ascii_alphanumeric).take(64).collect();
    let path = std::path::absolute(file).unwrap_or_else(|_| file.to_owned());
    format!("{stem}_{:.8}", Digest::of(path.as_os_str().as_encoded_bytes()).to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn builds_only_use_an_emulator_if_no_provider_has_this_architecture() {
        let offered = ["amd64".to_owned(), "arm64".to_owned()];
        assert_eq!(platform(&offered, "arm64").as_deref(), Some("linux/arm64"));
        assert_eq!(platform(&offered[..1], "arm64").as_deref(), Some("linux/amd64"));
        assert_eq!(platform(&[], "arm64"), None);
    }
}
