//! What a provider needs to pull and run the images of a workload, to mount its folders, and to reach its hosts.
//! A change of these alone never replaces a replica.

use kernel::{Digest, FlavourId};
use serde::{Deserialize, Serialize};

use super::{Image, Intent, LocalBuild, Workload, image_source::IMPORTED};
use rear_proto::{
    library::{REGISTRY, Reference},
    pod::VolumeSource,
    tasks::SHELL_PROGRAM,
};

/// Where containers have the packages that the command line has installed for them.
pub const PACKAGES_FOLDER: &str = "/opt/packages";

/// What the daemon has found out about the images, folders and hosts of a workload when it was submitted.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ImageNeeds {
    /// The architectures that can run all its library images; empty if unknown.
    pub architectures: Vec<String>,
    /// A bundle whose values have the format of Docker's `config.json`.
    pub logins: Option<Digest>,
    /// Whether other nodes may get the logins.
    pub shares_logins: bool,
    /// The offers through which its folders have been sent before, starting with those that have got the most.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub near_files: Vec<FlavourId>,
    /// The entries of a job's `reach` that its provider must allow: as many as one offer allowed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub hosts: Vec<String>,
}

impl ImageNeeds {
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

impl Image {
    /// Returns the references of its container images.
    pub fn references(&self) -> Vec<&str> {
        match self {
            Self::Oci(reference) => vec![reference],
            Self::Pod(pod) => pod.all_containers().map(|container| &*container.image).collect(),
            Self::Wasm { .. } => Vec::new(),
        }
    }

    /// Returns the references of the folders that it mounts.
    pub fn folders(&self) -> Vec<&str> {
        let mut folders = Vec::new();
        match self {
            Self::Oci(_) => {}
            Self::Wasm { mounts, .. } => folders.extend(mounts.values().map(String::as_str)),
            Self::Pod(pod) => {
                for volume in &pod.volumes {
                    if let VolumeSource::Library { reference } = &volume.source {
                        folders.push(reference.as_str());
                    }
                }
            }
        }
        folders
    }
}

impl Intent {
    /// Returns its workloads, and then those of each schedule.
    pub fn all_workloads(&self) -> impl Iterator<Item = &Workload> {
        let scheduled = self.schedules.iter().flat_map(|schedule| &schedule.workloads);
        self.workloads.iter().chain(scheduled).map(|component| &component.workload)
    }

    pub fn all_workloads_mut(&mut self) -> impl Iterator<Item = &mut Workload> {
        let scheduled = self.schedules.iter_mut().flat_map(|schedule| &mut schedule.workloads);
        self.workloads.iter_mut().chain(scheduled).map(|component| &mut component.workload)
    }

    /// Returns the architectures to which the images of a workload restrict its providers; empty for any. The user's own choice
    /// takes precedence, because that provider may have an emulator.
    pub fn architectures(&self, workload: &str) -> &[String] {
        let component = self.component(workload).filter(|_| self.place.architecture.is_none());
        component.map_or(&[], |component| &component.workload.image_needs.architectures)
    }

    /// Returns an image that restricts a workload to this node.
    pub fn local_build(&self, workload: &str) -> Option<LocalBuild> {
        self.component(workload)?.workload.image.references().into_iter().find_map(LocalBuild::parse)
    }

    /// Returns the builds in this node's engine that any of its workloads or schedules runs.
    pub fn local_builds(&self) -> impl Iterator<Item = LocalBuild> {
        self.all_workloads().flat_map(|workload| workload.image.references()).filter_map(LocalBuild::parse)
    }

    /// Gives each workload with unchanged images and folders the needs that it has in `stored`, so that the two intents
    /// can be compared.
    pub fn keep_image_needs(&mut self, stored: &Self) {
        for workload in self.all_workloads_mut() {
            let is_same = |other: &&Workload| {
                other.name == workload.name
                    && other.image.references() == workload.image.references()
                    && other.image.folders() == workload.image.folders()
                    && other.reach == workload.reach
            };
            if let Some(known) = stored.all_workloads().find(is_same) {
                workload.image_needs.clone_from(&known.image_needs);
            }
        }
    }
}

/// Tells the user what to do about a provider whose architecture is `offered`, if an image needs one of `needed`.
pub fn rebuild_remedy(needed: &[String], offered: &str) -> String {
    format!(
        "rebuild the image with `docker build --platform linux/{offered}` (for a compose service with `build`, set \
         `platform: linux/{offered}`), or add a node with {}",
        needed.join(" or ")
    )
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

    /// Replaces the reference to a folder in all workloads.
    pub fn replace_folder(&mut self, old: &str, new: &str) {
        for workload in self.all_workloads_mut() {
            match &mut workload.image {
                Image::Oci(_) => {}
                Image::Pod(pod) => pod.replace_folder(old, new),
                Image::Wasm { mounts, .. } => {
                    for reference in mounts.values_mut().filter(|reference| *reference == old) {
                        new.clone_into(reference);
                    }
                }
            }
        }
    }

    /// Returns whether it mounts a copy of a folder, or of packages, from the user's machine.
    pub fn has_local_folder(&self) -> bool {
        let mut references = self.all_workloads().flat_map(|workload| workload.image.folders());
        references.any(|text| text.parse::<Reference>().is_ok_and(|reference| reference.item.local_folder().is_some()))
    }

    /// Returns whether it is a job whose task holds a terminal.
    pub fn is_shell(&self) -> bool {
        self.job().is_some_and(|(job, _)| job.command().first().is_some_and(|program| program == SHELL_PROGRAM))
    }

    pub fn has_imported_image(&self) -> bool {
        self.users_of_image(|name| name.starts_with(&format!("{REGISTRY}/{IMPORTED}"))).next().is_some()
    }

    pub fn users_of_image(&self, is_it: impl Fn(&str) -> bool) -> impl Iterator<Item = &Workload> {
        self.all_workloads().filter(move |workload| workload.image.references().into_iter().any(&is_it))
    }
}
