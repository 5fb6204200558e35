//! The driver for pods in a Kubernetes cluster.
//!
//! Each contract has a namespace, and each workload in it a pod with an owner, so that `kubectl drain` works. Pods survive
//! a restart of the node, which recognises them by their annotations.
//!
//! | file | contents |
//! |---|---|
//! | `config.rs`, `handle.rs`, `handle/` | the settings; the driver as its caller sees it |
//! | `workload.rs`, `task.rs`, `task/` | the state of one workload; its task |
//! | `manifest.rs`, `manifest/`, `status.rs` | a pod as the cluster takes it; the meaning of its status |
//! | `access.rs`, `cluster.rs`, `errors.rs`, `watching.rs` | access to the API server; calls to it and their errors; the states of all pods |
//! | `watched.rs`, `copies.rs` | objects of one kind with all changes; copies of this node's tables, for `kubectl get` |
//! | `claims.rs`, `volumes.rs`, `volumes/` | the claims of workloads; the persistent volumes in them |
//! | `allowances.rs` | the disk space that pods may use beyond their contracts |
//! | `copying.rs`, `exec.rs` | copies files from and into containers; this node's commands there |
//! | `namespaces.rs`, `isolation.rs` | the namespaces of contracts; a test whether the cluster isolates their pods |
//! | `machine.rs`, `capacity.rs` | a machine and the requests of a pod; the free capacity of all machines |
//! | `gpus.rs`, `gpus/` | the GPUs of a machine: from device plugins and labels, or from ResourceSlices |
//! | `placement.rs`, `placeholders.rs` | the machine of a pod; the capacity of contracts without one |
//! | `priority.rs`, `displacement.rs` | who preempts whom; sold capacity that has lost its room |
//! | `liqo.rs`, `liqo/` | contracts whose pods Liqo runs |
//! | `names.rs`, `output.rs` | names of other workloads as Services; output of containers |
//! | `name_service.rs`, `service_slots.rs` | one of these Services; their number |
//! | `name_server.rs`, `docker_resolver.rs`, `neighbours.rs` | the name server of a pod; Docker's address for it; the pods that it reaches on all ports |
//! | `report.rs`, `calls.rs`, `usage.rs` | for customers: the state of their containers; commands, logs and ports; their usage |
//! | `endpoint.rs`, `connections.rs` | the address at which pods reach this node; connections with them |
//! | `relay.rs`, `relay_pod.rs` | connections through a pod of this program, for a node outside the cluster; that pod |
//! | `files.rs`, `images.rs`, `images/` | files and images from the libraries of customers |
//! | `program.rs`, `image_config.rs`, `users.rs` | this program in a container of any image; the configuration of an image; its users |
//! | `inspection.rs` | a short-lived pod that looks into an image |
//! | `endpoint_slices.rs`, `version.rs` | the endpoints of Services; the version of the cluster |
//! | `addresses.rs` | the addresses of this node's Service |
//! | `rights.rs` | the rights of this program's account, and autoscalers beside it, for `tombolo doctor` |

mod access;
mod addresses;
mod allowances;
mod amount;
mod calls;
mod capacity;
mod claims;
mod cluster;
mod config;
mod connections;
mod copies;
mod copying;
mod displacement;
mod docker_resolver;
mod endpoint;
mod endpoint_slices;
mod errors;
mod exec;
mod files;
mod gpus;
mod handle;
mod image_config;
mod images;
mod inspection;
mod isolation;
pub mod liqo;
mod machine;
mod manifest;
mod name_server;
mod name_service;
mod names;
mod namespaces;
mod neighbours;
mod output;
mod placeholders;
mod placement;
mod priority;
mod program;
mod relay;
mod relay_pod;
mod report;
mod rights;
mod service_slots;
mod status;
mod task;
mod usage;
mod users;
mod version;
mod volumes;
mod watched;
mod watching;
mod workload;

pub use driver::Stream;

pub use self::access::ClusterAccess;
pub use self::config::{ClusterError, KubernetesConfig, PriorityClasses, RelayConfig};
pub use self::copies::{CopiedRows, Copies};
pub use self::displacement::Displacement;
pub use self::docker_resolver::forward_names;
pub use self::endpoint_slices::{address_type, endpoint_slices, slice_labels};
pub use self::errors::{unless_missing, with_timeout};
pub use self::files::receive_files;
pub use self::gpus::{GpuObstacle, GpuPool, GpuSurvey, UnusableGpus};
pub use self::handle::Kubernetes;
pub use self::images::serve_images;
pub use self::isolation::serve_network_test;
pub use self::machine::{Gpu, Machine, requested};
pub use self::namespaces::role_binding;
pub use self::placeholders::Placeholder;
pub use self::program::install_program;
pub use self::relay::serve_relay;
pub use self::rights::Right;
pub use self::users::find_user;
pub use self::version::ClusterVersion;
pub use self::volumes::abilities::VolumeLimits;
pub use self::volumes::inside::{COMMAND as POD_FILES, serve_pod_files};
pub use self::watched::Watched;
