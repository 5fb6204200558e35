//! The rules for the files that a workload writes. They are no part of its program or its contract, so they change without a restart.

use kernel::Quantity;
use rear_proto::data::{DataOptions, Lifetimes};
use serde::{Deserialize, Serialize};

use super::{
    Component, DEFAULT_DISK, Image, Intent, Kind, PERMITTED_HOSTS, Workload,
    check::{Checked, wrong},
};

/// The rules for the files of a workload. The default ones are those of Kubernetes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct DataRules {
    /// How long files outside of its declared volumes last.
    pub lifetimes: Lifetimes,
    /// How much each replica may write beyond the storage that it reserves.
    pub disk: Quantity,
    /// Whether `restart: never` applies only when it ends by itself, so that it runs again after its provider has stopped it.
    pub resumes: bool,
}

impl DataRules {
    /// Those of a container that Docker runs.
    pub const DOCKER: Self = Self { lifetimes: Lifetimes::Docker, disk: DEFAULT_DISK, resumes: false };
    /// Those of a service in a compose file.
    pub const COMPOSE: Self = Self { resumes: true, ..Self::DOCKER };

    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// Returns whether the volumes of images, and the containers' own files, outlast a restart.
    pub fn keeps_files(self) -> bool {
        self.lifetimes == Lifetimes::Docker
    }

    pub fn options(self) -> DataOptions {
        let mut options = DataOptions::default();
        (options.lifetimes, options.allowance, options.resumes) = (self.lifetimes, self.disk.to_units(), self.resumes);
        options
    }
}

impl Workload {
    /// Returns whether it asks for persistent volumes.
    pub fn declares_volumes(&self) -> bool {
        matches!(&self.image, Image::Pod(pod) if pod.keeps_data())
    }
}

impl Component {
    pub(super) fn check_rules(&self, path: &str) -> Checked {
        if matches!(self.workload.kind, Some(Kind::Tasks | Kind::UsedService | Kind::Capacity)) {
            return wrong(format!("{path}.kind"), "must be 'server' or 'job'");
        }
        if !self.workload.data.is_default()
            && (self.tasks.is_some() || matches!(self.workload.image, Image::Wasm { .. }))
        {
            return wrong(
                path,
                "WebAssembly components and workloads with tasks can't have 'lifetimes' or 'disk': remove these two \
                 fields",
            );
        }
        Ok(())
    }
}

impl Intent {
    /// Sets the rules of an intent that was stored without any, if its form shows where it came from.
    pub fn infer_data_rules(&mut self) {
        // Manifests don't open all ports, and the container of an intent file has another name.
        let is_service = |Component { workload, .. }: &Component| {
            let Image::Pod(pod) = &workload.image else { return false };
            // The only service of a file gives its name to its container and its host.
            let is_single = self.workloads.len() == 1
                && self.services.is_empty()
                && self.run.is_none()
                && pod.hostname.as_ref() == Some(&workload.name)
                && pod.all_containers().all(|container| container.name == workload.name);
            is_single
                || pod.needs_compose()
                || workload.all_ports && pod.all_containers().any(|container| container.name != "main")
        };
        let is_image = |workload: &Workload| {
            matches!(workload.image, Image::Oci(_)) && workload.name == self.name && workload.reach == [PERMITTED_HOSTS]
        };
        let rules = match &self.workloads[..] {
            _ if self.within.is_some() || self.job().is_some() => return,
            all if all.iter().any(is_service) => DataRules::COMPOSE,
            [single] if is_image(&single.workload) => DataRules::DOCKER,
            _ => return,
        };
        let containers =
            self.workloads.iter_mut().filter(|workload| !matches!(workload.workload.image, Image::Wasm { .. }));
        containers.for_each(|component| component.workload.data = rules);
    }
}
