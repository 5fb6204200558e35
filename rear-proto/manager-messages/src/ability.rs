//! What a provider can do. Offers and selectors carry each ability as a word among the runtimes.

use rear_proto::{
    Flavour, Kind,
    library::{self, Reference},
    pod::{COMPOSE, Pod, VolumeSource},
    selector::{Field, Filter, WordTest},
    tasks::WORKERS,
    workload::{CONTAINERS, Deployment, Program},
};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ability {
    Containers,
    /// It runs WebAssembly components.
    Components,
    /// It pulls images from its borrower's library.
    LibraryImages,
    /// It fetches files from its borrower's library, and unpacks folders.
    LibraryFiles,
    /// Its containers reach all TCP ports of each other.
    AllPorts,
    /// It is a cluster, whose containers reach all ports of each other only if they all run there.
    ClusterPorts,
    /// Its containers serve and reach UDP ports.
    Udp,
    /// It starts the workers of jobs and shells.
    Workers,
    /// It knows the parts of pods that compose files need.
    Compose,
    /// Several of its containers can use the same GPU.
    SharedGpus,
    /// It is a cluster without storage for persistent volumes.
    NoVolumes,
    /// It is a cluster that refuses the containers that give volumes their first files, which run as root.
    NoRoot,
    /// Its containers can only be the workers of jobs.
    NoServers,
    /// It is a cluster that isn't known to enforce NetworkPolicies.
    NoIsolation,
    /// It runs WebAssembly components only for its own domain.
    NoForeignComponents,
}

impl Ability {
    const ALL: [Self; 15] = [
        Self::Containers,
        Self::Components,
        Self::LibraryImages,
        Self::LibraryFiles,
        Self::AllPorts,
        Self::ClusterPorts,
        Self::Udp,
        Self::Workers,
        Self::Compose,
        Self::SharedGpus,
        Self::NoVolumes,
        Self::NoRoot,
        Self::NoServers,
        Self::NoIsolation,
        Self::NoForeignComponents,
    ];

    /// What a machine with Apptainer can do, and what it lacks.
    pub const OF_APPTAINER: [Self; 5] =
        [Self::LibraryImages, Self::LibraryFiles, Self::Workers, Self::SharedGpus, Self::NoServers];

    /// What a machine with Docker or Podman can do besides running containers.
    pub const OF_ENGINES: [Self; 7] = [
        Self::LibraryImages,
        Self::LibraryFiles,
        Self::AllPorts,
        Self::Udp,
        Self::Workers,
        Self::Compose,
        Self::SharedGpus,
    ];

    /// Returns what a workload's program needs of a provider besides the [driver](Deployment::runtime).
    pub fn needed_by(workload: &Deployment) -> Vec<Self> {
        let (has_images, has_files) = match &workload.program {
            Program::Component { mounts, .. } => (false, !mounts.is_empty()),
            Program::Container(image) => (Reference::is_one(image), false),
            Program::Pod(pod) => (
                pod.all_containers().any(|container| Reference::is_one(&container.image)),
                pod.volumes.iter().any(|volume| matches!(volume.source, VolumeSource::Library { .. })),
            ),
            Program::Account { .. } => (false, false),
        };
        let needs = [
            has_images.then_some(Self::LibraryImages),
            has_files.then_some(Self::LibraryFiles),
            workload.has_worker().then_some(Self::Workers),
            workload.needs_compose().then_some(Self::Compose),
            workload.pod().is_some_and(Pod::shares_gpus).then_some(Self::SharedGpus),
        ];
        needs.into_iter().flatten().collect()
    }

    pub const fn word(self) -> &'static str {
        match self {
            Self::Containers => CONTAINERS,
            Self::Components => "wasm",
            Self::LibraryImages => library::IMAGES,
            Self::LibraryFiles => library::FILES,
            Self::AllPorts => "all-ports",
            Self::ClusterPorts => "all-ports-in-cluster",
            Self::Udp => "udp",
            Self::Workers => WORKERS,
            Self::Compose => COMPOSE,
            Self::SharedGpus => "shared-gpus",
            Self::NoVolumes => "no-volumes",
            Self::NoRoot => "no-root",
            Self::NoServers => "no-servers",
            Self::NoIsolation => "no-isolation",
            Self::NoForeignComponents => "no-foreign-wasm",
        }
    }

    /// Returns whether WebAssembly components benefit from it too.
    pub const fn concerns_components(self) -> bool {
        matches!(self, Self::Components | Self::LibraryFiles)
    }

    pub fn from_word(word: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|ability| ability.word() == word)
    }

    pub fn is_in(self, offer: &Flavour) -> bool {
        matches!(&offer.kind, Kind::K8Slice(slice) if slice.runtimes.iter().any(|word| word == self.word()))
    }

    /// Removes the abilities that only the offer's own domain may use.
    pub fn show_abroad(offer: &mut Flavour) {
        if Self::NoForeignComponents.is_in(offer)
            && let Kind::K8Slice(slice) = &mut offer.kind
        {
            slice.runtimes.retain(|word| word != Self::Components.word());
        }
    }

    /// Returns the filter for the offers that have it.
    pub fn required(self) -> Filter {
        Filter::Word(Field::Runtime, WordTest::Is(self.word().to_owned()))
    }

    /// Returns the filter for the offers that don't have it.
    pub fn excluded(self) -> Filter {
        Filter::Word(Field::Runtime, WordTest::NotIn(vec![self.word().to_owned()]))
    }
}
