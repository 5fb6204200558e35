//! Runs workloads on this machine: the trait [`Driver`] and its implementations, each a crate of its own.
//!
//! | crate | contents |
//! |---|---|
//! | `driver` | the trait, the smaller inner one on which it is implemented, their types, and the code that the implementations share |
//! | `wasm` | [`Wasm`] needs no installed software: it runs WebAssembly components for WASI 0.2, and limits each one to the memory, processor time, files and network of its [`Spec`]. [`Cache`] stores modules by digest. |
//! | `containers` | [`Containers`] runs pods with Docker or Podman |
//! | `gpus` | finds the GPUs of this machine, for `containers` |
//! | `kubernetes` | [`Kubernetes`] runs pods in a cluster; all access to clusters |
//!
//! Callers choose the workloads, and decide when to stop them; these crates read no contracts and know no peers.
#![warn(missing_docs)]

mod drivers;

pub use containers::{
    COPIED, Containers, ContainersConfig, DiskFloor, DiskSpace, EngineError, EngineFacts, EngineProblem, Footprint,
    Isolation, OutsideMeter, OutsideReading, TRIAL_ARGS, TrialFailure, TrialStep, Verdict, check_engine,
    command_client, create_image, describe_engine, find_engine, find_gpus, image_ids, judge_engine, native_hosts,
    open_engine, remove_containers, remove_image, serve_sockets, serve_trial, start_remedy, try_engine,
};
pub use driver::data::{
    BackendError, ContainerFiles, DataOptions, DataReport, Deletion, Halted, Lifetimes, PodOptions, VolumeAccess,
};
pub use driver::datagrams::Senders;
pub use driver::image::registry_of;
pub use driver::library::{ArrivingImage, FileBytes, ImageCopy, Library, NoLibrary, RegistryAccess, StoredImage};
pub use driver::logs::{Clock, LogChunk, LogLine, LogStream};
pub use driver::network::{Isolated, MorePorts, Name, NamedPort, Names, Neighbours, Network, Replicas, Route};
pub use driver::pod::{GpuKind, Place, PodSpec, Pull};
pub use driver::spec::{Allow, Digest, Limits, Restart, Spec};
pub use driver::{CallError, Cause, ConnectError, Driver, Event, Reason, StartError, Status, Stream, Usage};
pub use drivers::Drivers;
pub use gpus::{Problem as GpuProblem, Survey as MachineGpus};
pub use kubernetes::{
    ClusterAccess, ClusterError, Displacement, Gpu, GpuObstacle, GpuPool, GpuSurvey, Kubernetes, KubernetesConfig,
    Machine, POD_FILES, Placeholder, PriorityClasses, RelayConfig, Right, UnusableGpus, VolumeLimits, find_user,
    forward_names, install_program, liqo, receive_files, requested, serve_images, serve_network_test, serve_pod_files,
    serve_relay,
};
pub use wasm_driver::{
    Cache, CacheError, CacheLimits, CompilerProcess, Config, Customers, InUse, Kind, NotAComponent, OpenError, Wasm,
    common_hosts, compile_component, inspect,
};
