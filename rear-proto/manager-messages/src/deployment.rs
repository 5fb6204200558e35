//! A replica's workload as the managers and executors of a node use it.
//!
//! Nodes send and store a [`Workload`], in which a pod is JSON and a job's slot is only marked by environment variables. This
//! file decodes that once. It keeps the original beside the result, so that a workload is stored and compared with the bytes that
//! its owner has sent.

use std::{collections::BTreeMap, fmt, sync::Arc};

use kernel::{Digest, Key, Resources, Span};
use rear_proto::{
    Refusal,
    library::Reference,
    pod::{Pod, Value, VolumeSource},
    tasks::{KEY_VARIABLE, TASK_VARIABLE},
    workload::{Image, Port, Restart, Workload},
};

use crate::Ability;

/// One replica of a workload. Two deployments that differ can't share a running instance.
#[derive(Clone, PartialEq, Eq)]
pub struct Deployment {
    /// The name from the intent, with the replica's number if there are several (`web`, `web-1`).
    pub name: String,
    pub resources: Resources,
    pub ports: Vec<Port>,
    /// The arguments and variables of a component or a single container. A pod has its own.
    pub args: Vec<String>,
    pub env: BTreeMap<String, String>,
    pub restart: Restart,
    /// The longest time that it may run.
    pub wall: Option<Span>,
    /// The outside hosts that it wants to reach.
    pub reach: Vec<String>,
    program: Program,
    purpose: Purpose,
    original: Arc<Image>,
}

/// What a replica runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Program {
    /// A WebAssembly component, with the library files that it reads, by folder.
    Component {
        digest: Digest,
        mounts: BTreeMap<String, String>,
    },
    /// A single container, by the reference of its image.
    Container(String),
    Pod(Arc<Pod>),
    /// A pod that fails the checks of this version. An earlier version may have stored it.
    InvalidPod(Refusal),
    /// No program, but an account at a service that the provider offers.
    Account {
        service: String,
    },
}

/// Whether a replica belongs to a batch job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// It runs tasks one after another. It only accepts connections that know its key.
    Worker {
        key: Option<Key>,
    },
    /// It is a single task.
    Task,
    Other,
}

impl Deployment {
    pub const fn program(&self) -> &Program {
        &self.program
    }

    pub const fn purpose(&self) -> Purpose {
        self.purpose
    }

    /// Returns the program as its owner has sent it.
    pub fn original(&self) -> &Image {
        &self.original
    }

    pub fn pod(&self) -> Option<&Pod> {
        match &self.program {
            Program::Pod(pod) => Some(pod),
            Program::Component { .. } | Program::Container(_) | Program::InvalidPod(_) | Program::Account { .. } => {
                None
            }
        }
    }

    pub const fn has_containers(&self) -> bool {
        matches!(self.program, Program::Container(_) | Program::Pod(_) | Program::InvalidPod(_))
    }

    pub const fn is_account(&self) -> bool {
        matches!(self.program, Program::Account { .. })
    }

    pub const fn has_worker(&self) -> bool {
        matches!(self.purpose, Purpose::Worker { .. })
    }

    /// Returns whether it declares persistent volumes.
    pub fn keeps_data(&self) -> bool {
        self.pod().is_some_and(Pod::keeps_data)
    }

    pub fn needs_compose(&self) -> bool {
        self.pod().is_some_and(Pod::needs_compose)
    }

    /// Returns whether its ports are open while it is not ready, too.
    pub fn is_open_unready(&self) -> bool {
        self.pod().is_some_and(|pod| pod.open_unready)
    }

    /// Returns what its program needs of a provider besides the [driver](Self::runtime).
    pub fn abilities(&self) -> Vec<Ability> {
        let (has_images, has_files) = match &self.program {
            Program::Component { .. } => (false, matches!(*self.original, Image::Component { .. })),
            Program::Container(image) => (Reference::is_one(image), false),
            Program::Pod(pod) => (
                pod.all_containers().any(|container| Reference::is_one(&container.image)),
                pod.volumes.iter().any(|volume| matches!(volume.source, VolumeSource::Library { .. })),
            ),
            Program::InvalidPod(_) | Program::Account { .. } => (false, false),
        };
        let needs = [
            has_images.then_some(Ability::LibraryImages),
            has_files.then_some(Ability::LibraryFiles),
            self.has_worker().then_some(Ability::Workers),
            self.needs_compose().then_some(Ability::Compose),
        ];
        needs.into_iter().flatten().collect()
    }

    /// Returns the name of the driver that runs it.
    pub fn runtime(&self) -> &'static str {
        self.original.runtime()
    }

    /// Returns the digest of what the provider needs besides the deployment: a component, or the bundle of a pod.
    pub fn needs(&self) -> Option<Digest> {
        match &self.program {
            Program::Component { digest, .. } => Some(*digest),
            Program::Pod(pod) => pod.bundle,
            Program::Container(_) | Program::InvalidPod(_) | Program::Account { .. } => None,
        }
    }

    /// Returns the references of its images and files to its owner's library.
    pub fn library_references(&self) -> Vec<Reference> {
        let Some(pod) = self.pod() else { return self.original.library_references() };
        let mut references: Vec<&str> = pod.all_containers().map(|container| container.image.as_str()).collect();
        for volume in &pod.volumes {
            if let VolumeSource::Library { reference } = &volume.source {
                references.push(reference);
            }
        }
        references.retain(|reference| Reference::is_one(reference));
        references.into_iter().filter_map(|reference| reference.parse().ok()).collect()
    }

    /// Returns the deployment without the field `stdin` of containers, which the pods in old rows lack.
    #[must_use]
    pub fn without_stdin(mut self) -> Self {
        if let Program::Pod(pod) = &mut self.program {
            let pod = Arc::make_mut(pod);
            for container in pod.init_containers.iter_mut().chain(&mut pod.containers) {
                container.stdin = false;
            }
            self.original = Arc::new(Image::Pod(pod.to_json()));
        }
        self
    }
}

impl From<Workload> for Deployment {
    fn from(workload: Workload) -> Self {
        let Workload { name, image, resources, ports, args, env, restart, wall, reach } = workload;
        let program = program_of(&image);
        let purpose = purpose_of(&program, &env);
        Self { name, resources, ports, args, env, restart, wall, reach, program, purpose, original: Arc::new(image) }
    }
}

impl From<Deployment> for Workload {
    fn from(deployment: Deployment) -> Self {
        let Deployment { name, resources, ports, args, env, restart, wall, reach, original, .. } = deployment;
        Self { name, image: Arc::unwrap_or_clone(original), resources, ports, args, env, restart, wall, reach }
    }
}

/// Prints the program once.
impl fmt::Debug for Deployment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Workload::from(self.clone()).fmt(f)
    }
}

fn program_of(image: &Image) -> Program {
    match image {
        Image::Wasm { digest, .. } => Program::Component { digest: *digest, mounts: BTreeMap::new() },
        Image::Component { digest, mounts, .. } => Program::Component { digest: *digest, mounts: mounts.clone() },
        Image::Oci(reference) => Program::Container(reference.clone()),
        Image::Pod(json) => match Pod::from_json(json) {
            Ok(pod) => Program::Pod(Arc::new(pod)),
            Err(refusal) => Program::InvalidPod(refusal),
        },
        Image::Service { name, .. } => Program::Account { service: name.clone() },
    }
}

fn purpose_of(program: &Program, env: &BTreeMap<String, String>) -> Purpose {
    match program {
        Program::Pod(pod) if pod.has_worker() => {
            Purpose::Worker { key: variable(pod, KEY_VARIABLE).and_then(|key| key.parse().ok()) }
        }
        Program::Pod(pod) if variable(pod, TASK_VARIABLE).is_some() => Purpose::Task,
        Program::Component { .. } | Program::Container(_) if env.contains_key(TASK_VARIABLE) => Purpose::Task,
        _ => Purpose::Other,
    }
}

/// Returns the text of the last variable with this name in a pod's containers.
fn variable<'a>(pod: &'a Pod, name: &str) -> Option<&'a str> {
    let mut variables = pod.containers.iter().flat_map(|container| &container.env);
    match &variables.rfind(|variable| variable.name == name)?.value {
        Value::Text(text) => Some(text),
        Value::Bundled(_) | Value::PodName | Value::PodIp | Value::NodeName => None,
    }
}
