//! Replaces the names of revisions in intents by their digests. So later replicas run the same programs, even if a draft has changed
//! since.

use std::{collections::BTreeMap, sync::Arc};

use agent::Managers;
use blob_store::manifest::{Kind, Manifest};
use futures::future::BoxFuture;
use kernel::Digest;
use library::{Folder, State};
use orchestrator::intent::{Image, Intent, Workload};
use rear_proto::{
    Code, Refusal,
    library::{Blob, ItemName, JOB_INPUT, Reference, Target},
    pod::{Container, Mount, Pod, Value, Variable, VolumeSource},
};
use wasm_driver::Cache;

use super::{Library, workloads::check_mountable};

/// The most revisions that an error names.
const MAX_NAMES: usize = 8;
/// The most offers that a workload prefers because of its folders.
const MAX_NEAR: usize = 8;

/// The use of a revision by a workload.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Use {
    Program,
    Files,
}

impl Library {
    /// Replaces the names of revisions in an intent by their digests. Components are stored with the others, in `components`.
    ///
    /// # Errors
    /// If the library has no such revision, or its files are not here.
    pub fn pin<'a>(&'a self, intent: &'a mut Intent, components: &'a Arc<Cache>) -> BoxFuture<'a, Result<(), Refusal>> {
        Box::pin(async move {
            let scheduled = intent.schedules.iter_mut().flat_map(|schedule| &mut schedule.workloads);
            for component in intent.workloads.iter_mut().chain(scheduled) {
                self.pin_workload(&mut component.workload, components).await?;
                component.workload.image_needs.architectures = self.architectures(&component.workload.image).await;
                self.note_folder_needs(&mut component.workload).await;
            }
            if let Some(input) = intent.worker_mut().and_then(|worker| worker.input.as_deref()) {
                self.check_input(input)?;
            }
            // Its uploads are complete, so their files may give way as soon as it has been deleted.
            let references: Vec<_> = intent.library_references().chain(intent.inputs()).collect();
            let named = references.iter().filter_map(Folder::of);
            let uploaded = named.filter(|folder| folder.is_local() || folder.item.is_imported());
            self.note_replaceable(uploaded.map(|folder| folder.manifest).collect()).await;
            Ok(())
        })
    }

    /// Checks that a reference leads to the input of a job.
    pub fn check_input(&self, reference: &str) -> Result<(), Refusal> {
        let parsed: Reference = reference.parse()?;
        if parsed.item.as_ref() == JOB_INPUT && parsed.manifest().and_then(|manifest| self.touch(manifest)).is_some() {
            return Ok(());
        }
        let text = format!(
            "{reference} is not a job input stored on this node: use 'in' for a local folder, and 'mounts' for a \
             revision in the library"
        );
        Err(Refusal::new(Code::NotFound, text))
    }

    /// Notes which providers have a workload's folders already.
    async fn note_folder_needs(&self, workload: &mut Workload) {
        let references = workload.image.folders().into_iter().filter_map(|reference| reference.parse().ok());
        let folders: Vec<_> = references.filter_map(|reference| Folder::of(&reference)).collect();
        let near = self.read_folders(move |known| known.offers_near(&folders)).await;
        workload.image_needs.near_files = near.into_iter().take(MAX_NEAR).collect();
    }

    async fn pin_workload(&self, workload: &mut Workload, components: &Arc<Cache>) -> Result<(), Refusal> {
        match &mut workload.image {
            Image::Wasm { mounts, .. } => self.pin_files(mounts.values_mut()).await?,
            Image::Oci(image) => {
                if let Some((reference, manifest)) = self.find(image, Use::Program).await? {
                    workload.image = match component(&manifest) {
                        Some(component) => {
                            let (digest, size) = self.component(&reference.item, component, components).await?;
                            Image::Wasm { digest, size, mounts: BTreeMap::new() }
                        }
                        None => Image::Oci(reference.to_string()),
                    };
                }
            }
            Image::Pod(pod) => {
                self.pin_files(pod.volumes.iter_mut().filter_map(|volume| match &mut volume.source {
                    VolumeSource::Library { reference } => Some(reference),
                    _ => None,
                }))
                .await?;
                let mut program = None;
                for container in pod.init_containers.iter_mut().chain(&mut pod.containers) {
                    if let Some((reference, manifest)) = self.find(&container.image, Use::Program).await? {
                        let name = std::mem::replace(&mut container.image, reference.to_string());
                        if let Some(component) = component(&manifest) {
                            program = Some((name, reference.item, component));
                        }
                    }
                }
                if let Some((name, item, component)) = program {
                    let Some(parts) = component_parts(pod) else {
                        let text = format!(
                            "{name} is a WebAssembly component: it supports arguments, variables and library \
                             mounts, but no other pod settings"
                        );
                        return Err(Refusal::new(Code::Malformed, text));
                    };
                    let (digest, size) = self.component(&item, component, components).await?;
                    (workload.args, workload.env) = (parts.args, parts.env);
                    workload.image = Image::Wasm { digest, size, mounts: parts.mounts };
                }
            }
        }
        Ok(())
    }

    async fn pin_files(&self, references: impl Iterator<Item = &mut String>) -> Result<(), Refusal> {
        for reference in references {
            if let Some((pinned, _)) = self.find(reference, Use::Files).await? {
                *reference = pinned.to_string();
            }
        }
        Ok(())
    }

    /// Returns the reference with a digest, and the manifest; `None` if the reference leads to another registry, or to a
    /// provider's data set.
    async fn find(&self, reference: &str, purpose: Use) -> Result<Option<(Reference, Manifest)>, Refusal> {
        if !Reference::is_one(reference) {
            return Ok(None);
        }
        let wanted: Reference = reference.parse()?;
        if wanted.data_set().is_some() && purpose == Use::Files {
            return Ok(None);
        }
        let digest = self.digest_of(&wanted).await?;
        let item = wanted.item;
        let manifest = self.manifest_of(&item, digest).await?;
        let malformed = |text: String| Refusal::new(Code::Malformed, format!("{reference}: {text}"));
        match purpose {
            Use::Files => check_mountable(&manifest).map_err(|refusal| malformed(refusal.text()))?,
            Use::Program if component(&manifest).is_some() => {}
            Use::Program if matches!(manifest.kind, Kind::Image | Kind::Index) => {}
            Use::Program => {
                return Err(malformed(
                    "this revision contains files rather than a program: mount it with 'mounts'".to_owned(),
                ));
            }
        }
        Ok(Some((Reference { item, target: Target::Manifest(digest) }, manifest)))
    }

    async fn digest_of(&self, wanted: &Reference) -> Result<Digest, Refusal> {
        if let Some(name) = wanted.item.local_folder() {
            let text = format!("the folder {name} is no longer stored on this node: run the command again");
            let stored = wanted.manifest().filter(|manifest| self.touch(*manifest).is_some());
            return stored.ok_or_else(|| Refusal::new(Code::NotFound, text));
        }
        match self.locate(wanted).await {
            Err(refusal) if refusal.code() == Code::NotFound => self.replaced_import(wanted).await.ok_or(refusal),
            found => found,
        }
    }

    /// Stores a component with those that users upload. Returns its digest and size.
    async fn component(
        &self,
        item: &ItemName,
        component: Blob,
        components: &Arc<Cache>,
    ) -> Result<(Digest, u64), Refusal> {
        self.bring(item, component).await?;
        let digest = component.digest;
        let store = self.0.store.clone();
        let components = Arc::clone(components);
        let storing = move || {
            let refused = |error: &dyn std::fmt::Display| Refusal::new(Code::Storage, error.to_string());
            let mut bytes = Vec::new();
            let mut file = store.open_blob(digest).map_err(|error| refused(&error))?;
            std::io::Read::read_to_end(&mut file, &mut bytes).map_err(|error| refused(&error))?;
            let stored = components.put(&bytes).map_err(|error| refused(&error))?;
            Ok((Digest(stored.0), bytes.len() as u64))
        };
        tokio::task::spawn_blocking(storing).await.map_err(|_| Refusal::from(Code::Unavailable))?
    }
}

/// The parts of a pod that a component can have.
struct ComponentParts {
    args: Vec<String>,
    env: BTreeMap<String, String>,
    mounts: BTreeMap<String, String>,
}

/// Returns the parts of a pod with a single program; `None` if it has others than a component can have.
fn component_parts(pod: &Pod) -> Option<ComponentParts> {
    let [container] = &*pod.containers else { return None };
    let Container { name, image, args, env, mounts, .. } = container;
    let least = Container { name: name.clone(), image: image.clone(), ..Container::default() };
    let least = Container { args: args.clone(), env: env.clone(), mounts: mounts.clone(), ..least };
    let plain = Pod { containers: vec![container.clone().without_privilege_requests()], ..pod.clone() };
    if plain != (Pod { volumes: pod.volumes.clone(), ..Pod::single(least) }) {
        return None;
    }
    let variable = |Variable { name, value }: &Variable| match value {
        Value::Text(text) => Some((name.clone(), text.clone())),
        _ => None,
    };
    let mounted = |mount: &Mount| {
        let volume = pod.volumes.iter().find(|volume| volume.name == mount.volume)?;
        match &volume.source {
            VolumeSource::Library { reference } if mount.sub_path.is_none() => {
                Some((mount.path.clone(), reference.clone()))
            }
            _ => None,
        }
    };
    Some(ComponentParts {
        args: args.clone(),
        env: env.iter().map(variable).collect::<Option<_>>()?,
        mounts: mounts.iter().map(mounted).collect::<Option<_>>()?,
    })
}

/// Returns the component, if a revision is one: as other tools publish it, or as a single file.
pub(super) fn component(manifest: &Manifest) -> Option<Blob> {
    let [layer] = &*manifest.layers else { return None };
    let is_file = || layer.file.as_ref().is_some_and(|file| file.as_str().ends_with(".wasm")) && !layer.is_archive;
    (manifest.kind == Kind::Component || is_file()).then_some(Blob { digest: layer.digest, size: layer.size })
}

/// Returns the manifest's digest of a revision that workloads may use.
///
/// # Errors
/// `NotFound` with the known revisions, or `Closed` for a withdrawn one.
pub(super) fn revision(managers: &Managers, reference: &Reference) -> Result<Digest, Refusal> {
    let Reference { item, target } = reference;
    let not_found = |text: String| Refusal::new(Code::NotFound, text);
    let known = managers.library.item(item).into_iter().flat_map(|item| &item.revisions);
    let known: Vec<_> = known.filter(|(_, revision)| revision.exists()).collect();
    let Some((name, revision)) = managers.library.item(item).and_then(|item| item.find(target)) else {
        if known.is_empty() {
            return Err(not_found(format!("the library has no item '{item}': see `tombolo library list`")));
        }
        let mut newest = known;
        newest.sort_by_key(|(_, revision)| std::cmp::Reverse(revision.change));
        let names: Vec<_> = newest.iter().take(MAX_NAMES).map(|(name, _)| name.as_ref()).collect();
        return Err(not_found(format!(
            "the library has no {reference}; the newest revisions are {}",
            names.join(", ")
        )));
    };
    if let State::Withdrawn { reason, .. } = &revision.state {
        return Err(Refusal::new(Code::Closed, format!("{item}:{name} is withdrawn: {reason}")));
    }
    revision.manifest().ok_or_else(|| not_found(format!("{item}:{name} has no manifest")))
}
