//! Decides for all services together which mounts are written data, and turns mounts into the volumes of a pod.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use intent::COMPOSE_VOLUME;
use kernel::Quantity;
use manifests::shared::Contents;
use rear_proto::pod::{File, MAX_VOLUMES, Mount, Pod, Seed, SeedSource, Volume, VolumeSource};

use crate::{
    field::Field,
    mounts::{Mounted, Source, Start, Store, image_subpath},
    names,
    service::Service,
    travel::{Content, SINGLE_FILE},
};

/// Completes the mounts of nested folders, and turns the folders that no service writes into plain files.
pub(crate) fn resolve(services: &mut [Service<'_>]) {
    for service in services.iter_mut() {
        service.mounts = by_target(std::mem::take(&mut service.mounts));
        add_nested(&mut service.mounts, &BTreeSet::new());
    }
    let all = services.iter().flat_map(|service| &service.mounts);
    let written: BTreeSet<_> = all.filter(|mount| !mount.read_only).filter_map(store).cloned().collect();
    // Only now is it known which folders change below read-only parents.
    services.iter_mut().for_each(|service| add_nested(&mut service.mounts, &written));
    check_subpaths(services);
    check_subfolders(services, &written);
    for Mounted { field, source, .. } in services.iter_mut().flat_map(|service| &mut service.mounts) {
        let Source::Kept { store: store @ Store::Folder(_), start, .. } = source else { continue };
        let Store::Folder(path) = &*store else { continue };
        let shown = shown(field, path);
        match (written.contains(store), start) {
            (true, _) => drop(field.cx.sent.borrow_mut().writable.insert(shown, path.clone())),
            (false, Start::Files(files)) => *source = Source::Folder(path.clone(), std::mem::take(files)),
            (false, Start::Packed(reference)) => *source = Source::Library(std::mem::take(reference)),
            (false, Start::Missing) => field.refuse(format!("{shown} doesn't exist: create it")),
            (false, Start::Empty | Start::Image) => *source = Source::Folder(path.clone(), Vec::new()),
        }
    }
    resolve_files(services);
    services.iter_mut().for_each(|service| add_mount_points(&mut service.mounts));
}

/// Refuses a subpath whose files another mount should see too: each subpath is a separate volume.
fn check_subpaths(services: &[Service<'_>]) {
    let mounts = || services.iter().flat_map(|service| &service.mounts);
    for mount in mounts() {
        let Some(Store::Named(name, Some(inner))) = store(mount) else { continue };
        let is_around = |other: &Store| {
            matches!(other, Store::Named(same, outer) if same == name
                && outer.as_ref().is_none_or(|outer| outer != inner && Path::new(inner).starts_with(outer)))
        };
        if mounts().filter_map(store).any(is_around) {
            mount.field.refuse(format!(
                "a subpath can't share files with a larger mount of '{name}': remove 'subpath', or make that folder a \
                 volume of its own, and mount it in both services"
            ));
        }
    }
}

/// Sorts mounts by their paths. The last mount of each path counts.
fn by_target<'a>(mounts: impl IntoIterator<Item = Mounted<'a>>) -> Vec<Mounted<'a>> {
    let sorted: BTreeMap<_, _> = mounts.into_iter().map(|mount| (mount.target.clone(), mount)).collect();
    sorted.into_values().collect()
}

/// Returns the paths at which a service sees a folder through mounts of its parents, each with whether it is read-only. The copy
/// in a read-only parent is sufficient unless the folder is among the `written` ones.
fn places_in_parents(mount: &Mounted<'_>, mounts: &[Mounted<'_>], written: &BTreeSet<Store>) -> Vec<(String, bool)> {
    let mut places = Vec::new();
    let Some(own @ Store::Folder(folder)) = store(mount) else { return places };
    for outer in mounts.iter().filter(|outer| !outer.read_only || written.contains(own)) {
        let Some(Store::Folder(parent)) = store(outer) else { continue };
        let Some(inner) = folder.strip_prefix(parent).ok().filter(|_| folder != parent) else { continue };
        let place = Path::new(&outer.target).join(inner);
        let covers = |other: &Mounted<'_>| place.starts_with(&other.target) && other.target.len() > outer.target.len();
        if !mounts.iter().any(covers) {
            places.push((place.display().to_string(), outer.read_only));
        }
    }
    places
}

/// Adds further mounts of the folders that a service also sees through a parent, so that both paths have the same files.
fn add_nested(mounts: &mut Vec<Mounted<'_>>, written: &BTreeSet<Store>) {
    let mut added = Vec::new();
    for mount in mounts.iter().take(MAX_VOLUMES) {
        let size = size_of::<Mounted<'_>>() + files(mount).iter().map(|file| file.bytes.len()).sum::<usize>();
        for (target, read_only) in places_in_parents(mount, mounts, written) {
            if mount.field.ok(mount.field.cx.grow(size)).is_none() {
                return;
            }
            added.push(Mounted { target, read_only, ..mount.clone() });
        }
    }
    *mounts = by_target(std::mem::take(mounts).into_iter().chain(added));
}

/// Refuses a folder that another service can only reach through a mount of its parent: each mount is a separate copy.
fn check_subfolders(services: &[Service<'_>], written: &BTreeSet<Store>) {
    for mount in services.iter().flat_map(|service| &service.mounts) {
        let Some(Store::Folder(path)) = store(mount) else { continue };
        for Service { name, mounts, .. } in services {
            for (place, read_only) in places_in_parents(mount, mounts, written) {
                let shown = shown(&mount.field, path);
                let options = if read_only { ":ro" } else { "" };
                mount.field.refuse(format!(
                    "{name} mounts a parent of {shown}, and neither service would see what the other writes there: to \
                     share the folder, add '{shown}:{place}{options}' to the volumes of {name}. If {name} doesn't use it, \
                     add '{place}' instead"
                ));
            }
        }
    }
}

/// Decides which single files are written data. They don't join services to a pod, since most of them are only ever read.
fn resolve_files(services: &mut [Service<'_>]) {
    let writable = services.iter().flat_map(|service| &service.mounts).filter(|mount| !mount.read_only);
    let written: BTreeSet<_> = writable.filter_map(identity).collect();
    for mount in services.iter_mut().flat_map(|service| &mut service.mounts) {
        let name = identity(mount).filter(|name| written.contains(name));
        let (Source::File(path, _) | Source::PackedFile(path, _)) = &mut mount.source else { continue };
        match name.zip(path.clone()) {
            Some((name, file)) => drop(mount.field.cx.sent.borrow_mut().writable.insert(name, file)),
            None => *path = None,
        }
    }
}

/// Returns the name of a mount's data in the whole application. Other mounts and ':ro' have no effect on it.
fn identity(Mounted { field, source, .. }: &Mounted<'_>) -> Option<String> {
    Some(match source {
        Source::Kept { store: Store::Named(name, None), .. } => name.clone(),
        Source::Kept { store: Store::Named(name, Some(folder)), .. } => format!("{name}/{folder}"),
        Source::Kept { store: Store::Unnamed(service, path), .. } => format!("{service}:{path}"),
        Source::Kept { store: Store::Folder(path), .. }
        | Source::Folder(path, _)
        | Source::File(Some(path), _)
        | Source::PackedFile(Some(path), _) => shown(field, path),
        Source::File(None, _) | Source::PackedFile(None, _) | Source::Memory(_) | Source::Library(_) => return None,
    })
}

fn shown(field: &Field<'_>, path: &Path) -> String {
    Path::new(".").join(field.cx.shown(path)).display().to_string()
}

/// Adds the paths of inner mounts to read-only folders: an engine cannot create them there, and a pod only holds files.
fn add_mount_points(mounts: &mut [Mounted<'_>]) {
    let is_file = |mount: &Mounted<'_>| matches!(mount.source, Source::File(..) | Source::PackedFile(..));
    let points: Vec<_> = mounts.iter().take(MAX_VOLUMES).map(|mount| (mount.target.clone(), is_file(mount))).collect();
    for Mounted { target, source, .. } in mounts {
        let Source::Folder(_, files) = source else { continue };
        for (point, is_file) in &points {
            let Some(inner) = point.strip_prefix(&*target).and_then(|rest| rest.strip_prefix('/')) else { continue };
            if !files
                .iter()
                .any(|file| Path::new(&file.path).starts_with(inner) || Path::new(inner).starts_with(&file.path))
            {
                let path = if *is_file { inner.to_owned() } else { format!("{inner}/.keep") };
                files.push(Content { path, bytes: Vec::new(), mode: 0o444, modified: None });
            }
        }
    }
}

pub(crate) const fn store<'a>(mount: &'a Mounted<'_>) -> Option<&'a Store> {
    match &mount.source {
        Source::Kept { store, .. } => Some(store),
        Source::Folder(..) | Source::File(..) | Source::PackedFile(..) | Source::Memory(_) | Source::Library(_) => None,
    }
}

/// The volumes of one pod.
#[derive(Default)]
pub(crate) struct Volumes {
    volumes: Vec<Volume>,
    seeds: Vec<Seed>,
    /// The [`identity`] of volumes, by their names.
    identities: BTreeMap<String, String>,
}

impl Volumes {
    /// Adds the volume of a mount, unless another container has added it.
    pub(crate) fn mount(&mut self, mounted: &Mounted<'_>, contents: &mut Contents) -> Mount {
        let Mounted { field, target, read_only, source } = mounted;
        let mut mount = Mount { path: target.clone(), read_only: *read_only, ..Mount::default() };
        mount.sub_path = match source {
            Source::File(..) | Source::PackedFile(..) => Some(SINGLE_FILE.to_owned()),
            Source::Library(_) => image_subpath(field),
            Source::Kept { .. } | Source::Folder(..) | Source::Memory(_) => None,
        };
        let identity = identity(mounted);
        // Each mount of a read-only folder has its own places for inner mounts.
        let shared = identity.as_ref().filter(|_| !matches!(source, Source::Folder(..)));
        if let Some((known, _)) = self.identities.iter().find(|(_, identity)| Some(*identity) == shared) {
            return Mount { volume: known.clone(), ..mount };
        }
        if self.volumes.len() >= MAX_VOLUMES {
            let text = format!(
                "a workload can have at most {MAX_VOLUMES} volumes and mounted files: mount whole folders instead"
            );
            field.cx.refuse("volumes", text);
            return mount;
        }
        // Volumes from before there were identities are recognised by this name.
        let wanted = match store(mounted) {
            Some(Store::Named(name, None)) => name,
            Some(Store::Named(_, Some(_)) | Store::Unnamed(..) | Store::Folder(_)) | None => target,
        };
        mount.volume = names::unused(wanted, |name| self.volumes.iter().any(|volume| volume.name == name));
        self.identities.extend(identity.map(|identity| (mount.volume.clone(), identity)));
        let source = match source {
            Source::Kept { size, start, store } => {
                let from = match start {
                    Start::Missing => None,
                    Start::Image => Some(SeedSource::Image),
                    Start::Empty | Start::Files(_) => {
                        let mut first = bundled(files(mounted), &mount, contents);
                        if let Store::Folder(path) = store {
                            first.extend(access_list(field, path, contents));
                        }
                        (!first.is_empty()).then_some(SeedSource::Files(first))
                    }
                    Start::Packed(reference) => {
                        if let Some(large) = field.cx.sent.borrow_mut().large_mounts.get_mut(reference) {
                            large.volume_size = Some(size.unwrap_or(COMPOSE_VOLUME));
                        }
                        Some(SeedSource::Files(vec![self.copy_of(reference, &mount.volume)]))
                    }
                };
                self.seeds.extend(from.map(|from| Seed { volume: mount.volume.clone(), from }));
                if size.is_none() {
                    let size = Quantity::bytes(COMPOSE_VOLUME);
                    field.cx.note(
                        "volumes",
                        format!("each volume holds up to {size}: set 'x-tombolo: {{ size: 20Gi }}' to change this"),
                    );
                }
                VolumeSource::Kept { size: size.unwrap_or(COMPOSE_VOLUME) }
            }
            Source::Folder(_, all) => {
                mount.read_only = true;
                VolumeSource::Files { files: bundled(all, &mount, contents) }
            }
            Source::File(path, file) => {
                let mut files = bundled(std::slice::from_ref(file), &mount, contents);
                if let Some(path) = path {
                    files.extend(access_list(field, path, contents));
                }
                VolumeSource::Files { files }
            }
            Source::PackedFile(Some(_), reference) => {
                VolumeSource::Files { files: vec![self.copy_of(reference, &mount.volume)] }
            }
            Source::Memory(size) => VolumeSource::Empty { memory: true, size: *size },
            Source::Library(reference) | Source::PackedFile(None, reference) => {
                mount.read_only = true;
                VolumeSource::Library { reference: reference.clone() }
            }
        };
        self.volumes.push(Volume { name: mount.volume.clone(), source });
        mount
    }

    /// Adds a volume for a packed folder that no container mounts, and returns the file with which another volume asks for a copy.
    fn copy_of(&mut self, reference: &str, volume: &str) -> File {
        let name =
            names::unused("original", |name| name == volume || self.volumes.iter().any(|other| other.name == name));
        self.volumes.push(Volume { name, source: VolumeSource::Library { reference: reference.to_owned() } });
        File::for_folder(SINGLE_FILE.to_owned(), reference.to_owned())
    }

    /// Adds the volumes to their pod, and returns their identities.
    pub(crate) fn add_to(self, pod: &mut Pod) -> BTreeMap<String, String> {
        pod.volumes = self.volumes;
        pod.seeds = self.seeds;
        self.identities
    }
}

/// Adds the contents and times of a mount's files to the bundle, and returns the files for the pod.
fn bundled(files: &[Content], mount: &Mount, contents: &mut Contents) -> Vec<File> {
    let mut added = Vec::new();
    for Content { path, bytes, mode, modified } in files {
        let file = File { path: path.clone(), content: contents.add(bytes), mode: *mode };
        if let Some(time) = modified {
            contents.add_time(mount, &file, *time);
        }
        added.push(file);
    }
    added
}

/// Returns the file with the owners and permissions of a writable mount, unless it needs none.
fn access_list(field: &Field<'_>, path: &Path, contents: &mut Contents) -> Option<File> {
    let (name, bytes) = field.ok(field.cx.machine.access_list(path, &field.cx.permitted()))??;
    Some(File { path: name.to_owned(), content: contents.add(&bytes), mode: 0o644 })
}

/// Returns whether a service gets a file that names Docker's name server.
pub(crate) fn names_resolver(service: &Service<'_>) -> bool {
    const RESOLVER: &[u8] = b"127.0.0.11";
    let mut all = service.mounts.iter().flat_map(files);
    all.any(|file| file.bytes.windows(RESOLVER.len()).any(|bytes| bytes == RESOLVER))
}

/// Returns the files that a mount takes along.
fn files<'a>(mount: &'a Mounted<'_>) -> &'a [Content] {
    match &mount.source {
        Source::Kept { start: Start::Files(files), .. } | Source::Folder(_, files) => files,
        Source::File(_, file) => std::slice::from_ref(file),
        Source::Kept { .. } | Source::PackedFile(..) | Source::Memory(_) | Source::Library(_) => &[],
    }
}
