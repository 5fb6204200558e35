//! Files in the volumes of a remote pod, which follow changes of its ConfigMaps and Secrets.

use kernel::Digest;
use orchestrator::intent::Image;
use rear_proto::pod::{Bundle, ContainerState, PodReport, Value, Volume, VolumeSource};

use crate::application::Application;

/// The volumes of a pod with files.
#[derive(Debug, Clone)]
pub(crate) struct Files {
    pub(crate) volumes: Vec<Volume>,
    /// The encoded bundle with their contents.
    pub(crate) bundle: Option<Vec<u8>>,
    /// Changes with each name and content.
    pub(crate) digest: Digest,
}

impl Files {
    /// Returns the files of a pod; `None` if it has none.
    pub(crate) fn of(application: &Application) -> Option<Self> {
        let component = application.intent.workloads.first()?;
        let Image::Pod(pod) = &component.workload.image else { return None };
        let bytes = application.bundles.first();
        let bundle = bytes.and_then(|bytes| Bundle::decode(bytes).ok());
        let mut parts: Vec<Vec<u8>> = Vec::new();
        for volume in &pod.volumes {
            let VolumeSource::Files { files } = &volume.source else { continue };
            for file in files {
                parts.push(format!("{}/{}", volume.name, file.path).into_bytes());
                parts.push(match &file.content {
                    // The numbers and the bytes of a bundle differ from one conversion to the next.
                    Value::Bundled(number) => {
                        bundle.as_ref().and_then(|bundle| bundle.get(*number)).unwrap_or_default().to_vec()
                    }
                    Value::Text(text) => text.clone().into_bytes(),
                    // These stay the same while the pod exists.
                    Value::PodName | Value::PodIp | Value::NodeName => Vec::new(),
                });
            }
        }
        let parts: Vec<_> = parts.iter().map(Vec::as_slice).collect();
        let digest = Digest::derive("files of a pod", &parts);
        (!parts.is_empty()).then(|| Self { volumes: pod.volumes.clone(), bundle: bytes.cloned(), digest })
    }
}

/// The files that a provider has of a pod.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FileState {
    /// Not known after a restart: compare at the next refresh.
    Unknown,
    /// The pod has no volumes with files.
    NoFiles,
    /// Those with this digest, since the start of its first container.
    Known(Digest, Option<i64>),
}

impl FileState {
    /// Returns whether the provider needs the files with this digest, for a pod whose first container has run since `started`.
    pub(crate) fn needs_refresh(self, digest: Digest, started: Option<i64>) -> bool {
        let is_known = match self {
            Self::Known(known, None) => known == digest,
            // A container that has started again has the first files.
            Self::Known(known, since) => known == digest && since == started,
            Self::Unknown | Self::NoFiles => false,
        };
        started.is_some() && !is_known
    }
}

/// Returns the time at which the first container of a pod has started, if it runs.
pub(crate) fn first_start(report: &PodReport) -> Option<i64> {
    match &report.containers.first()?.state {
        ContainerState::Running { since } => Some(*since),
        ContainerState::Waiting { .. } | ContainerState::Ended(_) => None,
    }
}
