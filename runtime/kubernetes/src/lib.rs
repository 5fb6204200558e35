//! The driver for pods in a Kubernetes cluster.
//!
//! Each contract has a namespace, and each workload in it a pod with an owner, so that `kubectl drain` works. Pods survive
//! a restart of the node, which recognises them by their annotations.
//!
//! Each module with a folder lists its files.
//!
//! | module | contents |
//! |---|---|
//! | `handle` | the driver as its caller sees it, with the implementation of `Backend`: start here |
//! | `config` | the settings |
//! | `pod` | the state of one workload, and the task that runs it |
//! | `manifest` | a pod as the cluster takes it |
//! | `cluster` | access to the API server, calls to it, and this node's namespaces |
//! | `capacity` | the free capacity of machines, the machine of each pod, and placeholders for sold capacity |
//! | `gpus` | the GPUs of a machine: from device plugins and labels, or from ResourceSlices |
//! | `images` | images from the libraries of borrowers, and what an image says about itself |
//! | `volumes` | persistent volumes, and the claims that hold them |
//! | `network` | names as Services, connections with pods, and the relay |
//! | `calls` | what borrowers do with a running pod: commands, copies of files, logs, usage |
//! | `liqo` | contracts whose pods Liqo runs |

mod calls;
mod capacity;
mod cluster;
mod config;
mod gpus;
mod handle;
mod images;
pub mod liqo;
mod manifest;
mod network;
mod pod;
mod volumes;

pub use driver::Stream;

pub use self::capacity::displacement::Displacement;
pub use self::capacity::machine::{Gpu, Machine, requested};
pub use self::capacity::placeholders::Placeholder;
pub use self::cluster::access::ClusterAccess;
pub use self::cluster::errors::{unless_missing, with_timeout};
pub use self::cluster::namespaces::role_binding;
pub use self::cluster::rights::Right;
pub use self::cluster::table_copies::{CopiedRows, Copies};
pub use self::cluster::version::ClusterVersion;
pub use self::cluster::watched::Watched;
pub use self::config::{ClusterError, KubernetesConfig, PriorityClasses, RelayConfig};
pub use self::gpus::{GpuObstacle, GpuPool, GpuSurvey, UnusableGpus};
pub use self::handle::Kubernetes;
pub use self::images::serve_images;
pub use self::images::users::find_user;
pub use self::network::docker_resolver::forward_names;
pub use self::network::endpoint_slices::{address_type, endpoint_slices, slice_labels};
pub use self::network::isolation::serve_network_test;
pub use self::network::relay::serve_relay;
pub use self::pod::library_files::receive_files;
pub use self::pod::program::install_program;
pub use self::volumes::abilities::VolumeLimits;
pub use self::volumes::inside::{COMMAND as POD_FILES, serve_pod_files};
