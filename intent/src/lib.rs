//! Intents: the workloads that a user wants to run, with their place, price and duration.
//!
//! The JSON of these types is the body of `POST /v1/intents`, and is also how intents are stored. New fields are optional and
//! omitted when empty, so programs of different versions can read each other's intents.
//!
//! | file | contents |
//! |---|---|
//! | `kind.rs`, `policy.rs` | the kinds of replicas; how each waits, fails over, is updated and ends |
//! | `defaults.rs`, `check.rs` | all default values; limits and validation |
//! | `parse.rs`, `yaml.rs`, `table.rs` | intent files; reading YAML within limits; reading CSV and TSV |
//! | `forms.rs`, `selector.rs` | the message that a provider gets; the offers that suit a replica |
//! | `ports.rs`, `services.rs`, `aliases.rs`, `segments.rs`, `networks.rs`, `uses.rs` | how workloads reach each other, and services of other nodes |
//! | `full_name.rs` | tells apart the intents of different users |
//! | `service_names.rs` | finds the workload and the container of a compose file's service |
//! | `tasks.rs`, `out.rs`, `notify.rs` | jobs with tasks; the files that they return; when their end is announced |
//! | `schedule.rs`, `calendar.rs`, `order.rs`, `stopping.rs` | when workloads start; what is left to run after a stop |
//! | `data.rs`, `volumes.rs`, `gpus.rs` | rules for files; persistent volumes; conditions on GPUs |
//! | `image_source.rs`, `local_build.rs`, `image_needs.rs` | where images come from; their architectures and logins |
//! | `local_folder.rs` | the names of mounted folders of the user's machine |
//! | `resubmission.rs` | keeps an unchanged file from restarting what an earlier version has started |
//!
//! The crates `compose` and `manifests`, in this folder, translate other formats into intents.

mod aliases;
mod burst;
mod calendar;
mod check;
mod data;
mod defaults;
mod forms;
mod full_name;
mod gpus;
mod image_needs;
pub mod image_source;
mod kind;
mod local_build;
pub mod local_folder;
mod networks;
mod notify;
mod order;
mod out;
pub mod parse;
mod policy;
mod ports;
mod resubmission;
mod schedule;
mod segments;
pub mod selector;
mod service_names;
mod services;
mod stopping;
pub mod table;
mod tasks;
mod uses;
mod volumes;
pub mod yaml;

use std::collections::BTreeMap;

use kernel::{Digest, IntentId, Resources, Span};
use rear_proto::{
    library::Reference,
    pod::{Container, Pod, Value, Variable},
    price::Rate,
    user::UserName,
    workload::{self as message, Restart},
};
use serde::{Deserialize, Serialize};

pub use aliases::{MAX_ALIASES, is_alias};
pub use calendar::Calendar;
pub use check::InvalidIntent;
pub use data::DataRules;
pub use defaults::*;
pub use full_name::{full_name, split_name};
pub use gpus::GpuFilters;
pub use image_needs::{ImageNeeds, PACKAGES_FOLDER, rebuild_remedy};
pub use kind::Kind;
pub use local_build::LocalBuild;
pub use manager_messages::{Ability, Deployment};
pub use networks::MAX_SHARED_PORTS;
pub use notify::NotifyOn;
pub use order::Condition;
pub use out::{Out, OutKind};
pub use parse::{ParseError, Parsed, parse, parse_many};
pub use policy::Policy;
pub use ports::{Port, PortSource, Protocol};
pub use resubmission::{NO_HOSTS, PERMITTED_HOSTS};
pub use schedule::{Overlap, Run, Schedule};
pub use segments::DEFAULT_SEGMENT;
pub use service_names::{ServicePlace, current_name, label};
pub use services::{Service, ServicePort};
pub use tasks::{INDEX_VARIABLE, MAX_EARLIER_JOBS, MAX_RETRIES, MAX_SLOTS, OwnInput, Priority, Tasks, Worker};
pub use uses::UsedService;
pub use volumes::DeclaredVolume;

/// Maximum number of workloads of one intent.
pub const MAX_WORKLOADS: usize = 64;
/// Maximum number of replicas of one workload.
pub const MAX_REPLICAS: u16 = 64;
/// Maximum number of replicas of one intent, over all workloads: each needs a contract, and REAR must hold all of them
/// at once.
pub const MAX_REQUESTS: usize = 256;
/// Maximum number of entries in each list of [`Constraints`].
pub const MAX_WORDS: usize = 16;
/// Shortest term: a shorter contract can't be renewed in time.
pub const MIN_TERM: Span = Span::secs(1);
/// Longest term: sellers don't sell for longer at once.
pub const MAX_TERM: Span = Span::secs(30 * 86_400);
/// Longest wait that an intent can set: the longest term.
pub const MAX_WAIT: Span = MAX_TERM;

/// Longest time that an intent can ask to go on without contact: the longest term.
pub const MAX_AWAY: Span = MAX_TERM;

/// Name of the only replica of an intent that buys capacity, as rows have it.
pub const CAPACITY: &str = "room";

/// Workloads that a user wants to run, and the conditions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Intent {
    /// Name given by the user.
    pub name: String,
    /// The user whose token submitted it. The API sets this, and it never changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<UserName>,
    /// Workloads to run; at least one, unless the intent buys `capacity`.
    pub workloads: Vec<Component>,
    /// Constraints on the place.
    #[serde(rename = "where")]
    pub place: Constraints,
    /// Highest price of each replica; `None` accepts any price.
    pub ceiling: Option<Rate>,
    /// Highest price of a replica with GPUs, for each of them; its other resources are included.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gpu_ceiling: Option<Rate>,
    /// Term of each contract; REAR renews contracts while the intent lives.
    pub term: Span,
    /// How long to wait for capacity before the first start: [`DEFAULT_WAIT`] or [`JOB_WAIT`] if `None`, a single try if
    /// zero. Once an intent has run, the orchestrator looks for new places as long as the intent lives.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wait: Option<Span>,
    /// Its priority among the waiting intents of this node.
    #[serde(default, skip_serializing_if = "Priority::is_normal")]
    pub priority: Priority,
    /// How long its replicas keep running out of contact with this node, such as `12h` while that sleeps. By default, a server
    /// goes on for 12 hours, and a job for 3 days; with `0s`, for one lease.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub away: Option<Span>,
    /// When its job causes a notification. The default is the setting `notify.jobs` of the node that manages the job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub notify: Option<NotifyOn>,
    /// Names under which its workloads reach each other. If empty, each workload with ports has its own name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub services: Vec<Service>,
    /// Namespace in the full names of services; [`DEFAULT_NAMESPACE`] if `None`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    /// Capacity to buy for other intents, instead of running workloads.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub capacity: Option<Resources>,
    /// Intent whose `capacity` it uses instead of its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub within: Option<IntentId>,
    /// Jobs that run at certain times.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub schedules: Vec<Schedule>,
    /// The schedule that has started this intent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run: Option<Run>,
    /// Services of other nodes that its workloads use.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub uses: Vec<UsedService>,
    /// Whether its ports open at the member that has submitted it, and not on this machine. The API sets this.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub forwards_ports: bool,
}

/// One workload of an intent, with its number of replicas.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Component {
    /// The workload, under its name in the intent.
    pub workload: Workload,
    /// Number of replicas; with `tasks`, the most that run at once.
    pub replicas: u16,
    /// Set if the workload runs once for each of many tasks, or has files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tasks: Option<Tasks>,
    /// Local ports of the borrower's machine, by the name of the workload's port. Ports without an entry get a free
    /// one.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub local: BTreeMap<String, u16>,
    /// The networks of federations whose names the workload can open.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub networks: Vec<String>,
    /// The networks in which its ports are shared, by the name of the port.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub shared: BTreeMap<String, String>,
    /// The workloads that must reach a state before its first start, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub after: BTreeMap<String, Condition>,
    /// The services that `start` also starts, by the name of the service that depends on them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub depends_on: BTreeMap<String, Vec<String>>,
    /// Further names under which the workloads of the intent reach all its ports.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub aliases: Vec<String>,
    /// The segments whose workloads it reaches, each with its further names there; only [`DEFAULT_SEGMENT`] if `None`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub segments: Option<BTreeMap<String, Vec<String>>>,
    /// The containers that may use more CPU than they reserve, by name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub burstable: Vec<String>,
    /// The containers that ask for all GPUs of their machine, by name. The node replaces this by a number when it gets the intent.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub all_gpus: Vec<String>,
    /// How a compose file publishes its ports, by the name of the port.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub port_sources: BTreeMap<String, PortSource>,
    /// What the whole application calls each volume, by its name in the pod. Data follows this name from one version to the next.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub volume_names: BTreeMap<String, String>,
    /// The submitted sizes of the volumes that a command has resized since, by their names in the pod.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub resized_from: BTreeMap<String, u64>,
}

/// A program with its resources and settings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Workload {
    /// Name, unique within the intent.
    pub name: String,
    /// The program.
    pub image: Image,
    /// Resource limits of each replica, without pods, which are counted separately.
    pub resources: Resources,
    /// Ports that the workload serves.
    pub ports: Vec<Port>,
    /// Whether the other workloads of the intent can open all its TCP ports, and each replica by its own name.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub all_ports: bool,
    /// Command-line arguments.
    pub args: Vec<String>,
    /// Environment variables.
    pub env: BTreeMap<String, String>,
    /// Whether to restart it when it ends.
    pub restart: Restart,
    /// Longest running time.
    pub wall: Option<Span>,
    /// Hosts that the workload asks to reach; the provider must allow them too.
    pub reach: Vec<String>,
    /// How often a replica starts again after a failure, before it has failed permanently; without a limit if `None`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retries: Option<u32>,
    /// The images that its references meant on this machine when it was submitted. A tag may mean another image later; replicas
    /// with the old one are then replaced.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub images: Option<Digest>,
    /// The architectures and the registry logins for its images.
    #[serde(default, skip_serializing_if = "ImageNeeds::is_default")]
    pub image_needs: ImageNeeds,
    /// The rules for the files that it writes.
    #[serde(default, skip_serializing_if = "DataRules::is_default")]
    pub data: DataRules,
    /// Whether it is a server or a job, if its source file says more about that than its ports and its restart rule do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kind: Option<Kind>,
}

/// A program.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Image {
    /// A WebAssembly component, by digest and size.
    Wasm {
        /// SHA-256 of the bytes.
        digest: Digest,
        /// Size in bytes.
        size: u64,
        /// References to files of the library, by the folders at which the component finds them.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        mounts: BTreeMap<String, String>,
    },
    /// A container image, by reference.
    Oci(String),
    /// Containers that run together, with their own arguments and variables.
    Pod(Box<Pod>),
}

/// Constraints on where an intent may run; empty fields constrain nothing.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Constraints {
    /// Country, city, or another word for the location.
    pub location: Option<String>,
    /// Highest latency, in milliseconds.
    pub latency_ms: Option<u32>,
    /// Allowed domains, by name or key.
    pub domains: Vec<String>,
    /// Excluded domains, by name or key.
    pub not_domains: Vec<String>,
    /// Architecture, as Kubernetes names it (`amd64`).
    pub architecture: Option<String>,
    /// Tags that the node must all have.
    pub tags: Vec<String>,
    /// Conditions on the GPUs of those workloads that have some.
    #[serde(default, skip_serializing_if = "GpuFilters::is_empty")]
    pub gpu: GpuFilters,
}

impl Intent {
    /// Creates an intent with the default conditions.
    pub fn new(name: impl Into<String>, workloads: Vec<Component>) -> Self {
        Self {
            name: name.into(),
            user: None,
            workloads,
            place: Constraints::default(),
            ceiling: None,
            gpu_ceiling: None,
            term: DEFAULT_TERM,
            wait: None,
            priority: Priority::default(),
            away: None,
            notify: None,
            services: Vec::new(),
            namespace: None,
            capacity: None,
            within: None,
            schedules: Vec::new(),
            run: None,
            uses: Vec::new(),
            forwards_ports: false,
        }
    }

    /// Returns the number of replicas over all workloads, and of used services; each becomes a request.
    pub fn requests(&self) -> usize {
        let workloads: usize = self.workloads.iter().map(|component| usize::from(component.replicas)).sum();
        workloads + usize::from(self.capacity.is_some()) + self.uses.len()
    }

    /// Returns the workload with a name.
    pub fn component(&self, name: &str) -> Option<&Component> {
        self.workloads.iter().find(|component| component.workload.name == name)
    }

    /// Returns the images of a workload when it was submitted.
    pub fn images(&self, workload: &str) -> Option<Digest> {
        self.component(workload)?.workload.images
    }

    /// Returns the workload of each replica, with the name of its component and its number. Used services come last.
    pub fn replicas(&self, id: IntentId) -> impl Iterator<Item = (Deployment, String, u16)> {
        let replicas = self.workloads.iter().flat_map(move |component| {
            let replica = move |number| {
                let workload =
                    if component.tasks.is_some() { component.slot(id, number) } else { component.replica(number) };
                (workload, component.workload.name.clone(), number)
            };
            (1..=component.replicas).map(replica)
        });
        // Only containers can use bought capacity, so it needs a provider that runs them.
        let capacity = self.capacity.map(|resources| {
            let workload = Workload::new(CAPACITY, Image::Oci(String::new()), resources);
            (workload.into(), CAPACITY.to_owned(), 1)
        });
        let services = self.uses.iter().map(|service| (service.replica(), service.name.clone(), 1));
        replicas.chain(capacity).chain(services)
    }

    /// Returns the references of all workloads to the library.
    pub fn library_references(&self) -> impl Iterator<Item = Reference> {
        let scheduled = self.schedules.iter().flat_map(|schedule| &schedule.workloads);
        let images = self.workloads.iter().chain(scheduled).map(|component| &component.workload.image);
        images.flat_map(|image| message::Program::from(image.clone()).library_references())
    }

    /// Returns the workloads whose pods have a bundle, by name.
    pub fn bundles(&self) -> impl Iterator<Item = (&str, Digest)> {
        let scheduled = self.schedules.iter().flat_map(|schedule| &schedule.workloads);
        self.workloads.iter().chain(scheduled).filter_map(|Component { workload, .. }| match &workload.image {
            Image::Pod(pod) => Some((workload.name.as_str(), pod.bundle?)),
            Image::Wasm { .. } | Image::Oci(_) => None,
        })
    }
}

impl Workload {
    /// Creates a workload with the required fields only.
    pub fn new(name: impl Into<String>, image: Image, resources: Resources) -> Self {
        Self {
            name: name.into(),
            image,
            resources,
            ports: Vec::new(),
            all_ports: false,
            args: Vec::new(),
            env: BTreeMap::new(),
            restart: Restart::default(),
            wall: None,
            reach: Vec::new(),
            retries: None,
            images: None,
            image_needs: ImageNeeds::default(),
            data: DataRules::default(),
            kind: None,
        }
    }

    /// Returns whether it only names an image. Such a workload wants `sudo` to work, as it does with `docker run`.
    pub const fn is_plain_image(&self) -> bool {
        matches!(self.image, Image::Oci(_))
    }

    /// Turns a single container into a pod, and returns the pod; `None` for a component.
    pub fn make_pod(&mut self) -> Option<&mut Pod> {
        let wants_sudo = self.is_plain_image();
        let pod = self.make_deployed_pod()?;
        if wants_sudo {
            pod.containers.iter_mut().for_each(|container| container.request_sudo(true));
        }
        Some(pod)
    }

    /// Like [`make_pod`](Self::make_pod), but leaves the request for `sudo` to the options of the Deploy. A provider would replace
    /// a running pod if it differed from the one that an earlier version stored.
    fn make_deployed_pod(&mut self) -> Option<&mut Pod> {
        if let Image::Oci(image) = &mut self.image {
            let variable = |(name, value)| Variable { name, value: Value::Text(value) };
            let mut container = Container {
                name: burst::SINGLE_CONTAINER.to_owned(),
                image: std::mem::take(image),
                args: std::mem::take(&mut self.args),
                env: std::mem::take(&mut self.env).into_iter().map(variable).collect(),
                ..Container::default()
            };
            container.read_ulimits();
            self.image = Image::Pod(Box::new(Pod::single(container)));
        }
        match &mut self.image {
            Image::Pod(pod) => Some(&mut **pod),
            Image::Wasm { .. } | Image::Oci(_) => None,
        }
    }
}

impl Component {
    /// Creates replicas of a workload, without chosen ports and networks.
    pub const fn new(workload: Workload, replicas: u16) -> Self {
        Self {
            workload,
            replicas,
            tasks: None,
            local: BTreeMap::new(),
            networks: Vec::new(),
            shared: BTreeMap::new(),
            after: BTreeMap::new(),
            aliases: Vec::new(),
            segments: None,
            depends_on: BTreeMap::new(),
            port_sources: BTreeMap::new(),
            burstable: Vec::new(),
            all_gpus: Vec::new(),
            volume_names: BTreeMap::new(),
            resized_from: BTreeMap::new(),
        }
    }

    /// Returns the name of replica `number`, counted from 1. A single replica has the workload's own name.
    pub fn replica_name(&self, number: u16) -> String {
        let name = &self.workload.name;
        if self.replicas == 1 { name.clone() } else { format!("{name}-{number}") }
    }
}

impl Intent {
    /// Returns the names of the workloads that come from Kubernetes manifests.
    pub fn pods(&self) -> impl Iterator<Item = &str> {
        let scheduled = self.schedules.iter().flat_map(|schedule| &schedule.workloads);
        let workloads = self.workloads.iter().chain(scheduled).map(|component| &component.workload);
        workloads.filter(|workload| matches!(workload.image, Image::Pod(_))).map(|workload| workload.name.as_str())
    }
}
