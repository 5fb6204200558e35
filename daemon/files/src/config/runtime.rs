//! Settings for running workloads.

use std::path::PathBuf;

use kernel::Span;
use serde::{Deserialize, Serialize};

kernel::settings! {
    /// Limits and permissions of workloads.
    #[derive(Debug, Clone, Serialize, Deserialize)]
    #[serde(deny_unknown_fields, default, rename_all = "kebab-case")]
    pub struct Runtime {
        /// Maximum size of a component, in MiB.
        pub max_module_mib: u64,
        /// Space for all stored components, in MiB; when it is full, the least recently used ones are removed. The workloads
        /// of one customer may use half of it.
        pub modules_mib: u64,
        /// Space for the compiled code of components, in MiB; when it is full, the least recently used code is removed.
        pub compiled_mib: u64,
        /// Memory for compiling one component, in MiB; one that needs more fails.
        ///
        /// The compiler needs about 15 times the size of an ordinary component.
        pub compile_memory_mib: u64,
        /// CPU time for compiling one component; one that needs more fails.
        ///
        /// The compiler needs about 2 s for each MiB.
        pub compile_time: Span,
        /// Hosts that workloads may reach, if they ask for them, as pods of manifests do: "host", "host:port", "*.hf.co",
        /// or "*" for ports 80 and 443 of all names with a public address. None by default.
        pub reach: Vec<String>,
        /// Whether a workload that asks for storage gets an empty directory of its own.
        pub scratch: bool,
        /// Registries from which this node gets container images of other domains. Others may be services of your
        /// network.
        pub registries: Vec<String>,
        /// Images of this machine that workloads of other domains may use, too: "name:tag". None by default, since an
        /// image may be private.
        pub shared_images: Vec<String>,
        /// The OCI runtime for containers of other domains, by its name in the engine, such as "runsc" for gVisor.
        /// Without it, they use the engine's default. In a cluster, it is the name of a RuntimeClass.
        pub oci_runtime: String,
        /// Whether `sudo` and other set-user-ID programs work in new containers of Docker or Podman. They give no more rights than
        /// a container that starts as root has. `tombolo init` turns this on.
        pub sudo: bool,
        /// The program that runs containers: "docker", also for Podman, or "kubernetes".
        pub containers: ContainerEngine,
        /// Maximum size of a container image that Docker or Podman pulls for a workload, compressed, in GiB.
        ///
        /// Images for CUDA and servers of models have up to 20.
        pub max_image_gib: u64,
        /// Free space in MiB on the disk of Docker or Podman below which this node sells no containers, removes unused images,
        /// and stops pods that fill the disk. 0 means a tenth of that disk, at most 1024, and at least storage.floor-mib.
        pub engine_floor_mib: u64,
        /// Whether `docker stats` shows figures for pods also with a Docker before version 28. Each pod then starts up to 0.2 s later.
        pub docker_stats: bool,
        /// Folders with the CDI files that name this machine's GPUs; the same as the container engine's. Docker names its own.
        pub cdi_dirs: Vec<PathBuf>,
        /// Time between two checks of the GPUs. A GPU that is gone or overheated in four checks in a row loses its workloads.
        pub check_gpus_every: Span,
        /// Context of the kubeconfig. Without it, the node uses the cluster that it runs in, or else the current
        /// context.
        pub kube_context: String,
        /// Whether this machine reaches the addresses of the cluster's pods, as a machine of the cluster does.
        /// Otherwise the API server forwards connections to them, which takes longer.
        pub reaches_pods: bool,
        /// Whether the network of the cluster enforces NetworkPolicies, as Calico and Cilium do. A node that runs in
        /// the cluster tests this itself. Without it, containers of other domains could reach your network, so this
        /// node offers the cluster to its own domain only.
        pub isolates_pods: bool,
        /// The image of this program (`just release` builds it) in a registry of the cluster, for a node whose
        /// machine the cluster's pods can't reach. The node starts a pod with it, which connects them.
        pub kube_image: String,
        /// The port on the loopback address of each machine in the cluster at which it gets images from customers'
        /// libraries. The node starts a pod on each machine for it. 0 for none: then workloads in this
        /// cluster can't use such images.
        pub kube_image_port: u16,
        /// The ClusterRole that a node in the cluster takes in the namespaces that it creates, so that it needs few
        /// rights elsewhere.
        ///
        /// Empty if the node's account needs none.
        pub kube_role: String,
        /// The Service through which other networks reach a node in the cluster. The node announces the addresses of
        /// its load balancer, or those of its node ports.
        pub kube_service: String,
        /// The most Services of the cluster that pods of customers may use: each pod takes one, and each name in a
        /// contract, with an address.
        pub kube_services: u32,
        /// Percentage of each machine of the cluster that this node never offers. The price and the rules are those of
        /// the first `[[offer]]` that runs containers; its price is for its amounts, and a larger machine costs more.
        pub keep_percent: u8,
        /// Whether partners may buy the time-sliced GPUs of the cluster. All users of such a card share its memory and
        /// its crashes, so this node otherwise offers them to its own domain only.
        pub time_sliced_for_partners: bool,
        /// Whether Liqo runs the pods of buyers whose clusters it has peered with this one. The node then answers all
        /// ResourceSlices of the class tombolo, so only one node of a cluster may have this setting.
        pub liqo: bool,
        /// The namespace in which Liqo is installed, for this setting and for virtual-nodes.liqo.
        pub liqo_namespace: String,
    }
}

/// A program that runs containers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ContainerEngine {
    /// Docker or Podman, on this machine.
    #[default]
    Docker,
    /// A Kubernetes cluster.
    Kubernetes,
}

impl Default for Runtime {
    fn default() -> Self {
        // The public registries that most images come from.
        let registries = ["docker.io", "ghcr.io", "quay.io", "registry.k8s.io", "public.ecr.aws"];
        Self {
            max_module_mib: 64,
            modules_mib: 1024,
            compiled_mib: 1024,
            compile_memory_mib: 2048,
            compile_time: Span::secs(600),
            reach: Vec::new(),
            scratch: false,
            registries: registries.map(str::to_owned).into(),
            shared_images: Vec::new(),
            oci_runtime: String::new(),
            sudo: false,
            containers: ContainerEngine::default(),
            max_image_gib: 64,
            docker_stats: false,
            engine_floor_mib: 0,
            cdi_dirs: ["/etc/cdi", "/var/run/cdi"].map(PathBuf::from).into(),
            check_gpus_every: Span::secs(30),
            kube_context: String::new(),
            reaches_pods: false,
            isolates_pods: false,
            kube_image: String::new(),
            kube_image_port: 0,
            kube_role: String::new(),
            kube_service: String::new(),
            // Half of those that new clusters of Google have.
            kube_services: 2048,
            keep_percent: 20,
            time_sliced_for_partners: false,
            liqo: false,
            liqo_namespace: "liqo".to_owned(),
        }
    }
}
