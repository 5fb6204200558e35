//! Settings for running workloads.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
};

use kernel::Span;
use rear_proto::{hosts::AllowedHosts, library::Reference};
use serde::{Deserialize, Serialize};

kernel::settings! {
    /// Limits and permissions of workloads.
    #[derive(Debug, Clone, Serialize, Deserialize)]
    #[serde(deny_unknown_fields, default, rename_all = "kebab-case")]
    pub struct Runtime {
        /// Whether other domains may run WebAssembly components here although this node runs containers or has virtual
        /// nodes. Components run inside the daemon, so a bug in their sandbox could give a borrower control of the
        /// container engine or the cluster. A node that has neither ignores this setting, and runs all components.
        pub lend_wasm: bool,
        /// Maximum size of a WebAssembly component, in MiB.
        pub max_module_mib: u64,
        /// Disk space for stored WebAssembly components, in MiB; when it is full, the least recently used ones are
        /// removed. The workloads of one borrower may use up to half of this space.
        pub modules_mib: u64,
        /// Disk space for the compiled code of WebAssembly components, in MiB; when it is full, the least recently used
        /// code is removed.
        pub compiled_mib: u64,
        /// Memory limit for compiling a WebAssembly component, in MiB.
        ///
        /// The compiler needs about 15 times the size of an ordinary component.
        pub compile_memory_mib: u64,
        /// CPU time limit for compiling a WebAssembly component.
        ///
        /// The compiler needs about 2 s for each MiB.
        pub compile_time: Span,
        /// Hosts that workloads may connect to if they request network access, which pods from manifests do by default.
        /// Each entry is "host", "host:port" or a pattern such as "*.hf.co". The entry "*" allows ports 80 and 443 on
        /// any host name that resolves to a public address. None by default, and at most 256 together with `own-reach`.
        pub reach: Vec<String>,
        /// Further hosts that only workloads of your own domain may connect to, written as in `reach`. A workload that
        /// names no hosts gets all of them. None unless you set it, but `tombolo init` writes `["*:*"]`, which is the
        /// whole internet, into new configurations outside of Kubernetes.
        pub own_reach: Vec<String>,
        /// Whether a WebAssembly component that requests storage gets an empty directory of its own for temporary
        /// files.
        pub scratch: bool,
        /// Registries from which workloads of other domains may pull images. Without this restriction, a borrower could
        /// reach a service on your network by using its address in an image name.
        pub registries: Vec<String>,
        /// Local images that workloads of other domains may also use, as "name:tag". On a member that was invited for
        /// a user, this applies to the domain's other users too. None by default, since an image may be private.
        pub shared_images: Vec<String>,
        /// Folders of this machine that any workload may mount read-only, each written as "NAME=/absolute/path". A
        /// workload can copy whatever it can read. None by default.
        pub data_sets: Vec<String>,
        /// The OCI runtime for other domains' containers, as Docker or Podman names it, such as "runsc" for gVisor. If
        /// empty, the container engine's default is used. On Kubernetes, give the name of a RuntimeClass.
        pub oci_runtime: String,
        /// Whether `sudo` and other set-user-ID programs work in new containers. These programs
        /// grant no more privileges than starting the container as root would. It is off unless you set it, but
        /// `tombolo init` writes `sudo = true` into new configurations.
        pub sudo: bool,
        /// The program that runs containers: "docker" (for Docker or Podman), "kubernetes", or "apptainer", which only
        /// runs jobs and shells.
        pub containers: ContainerEngine,
        /// Whether Apptainer puts this domain's workloads on the machine's network even if they ask for no hosts. Only a node
        /// that serves a single user may do so, since strangers on the machine can then reach the workloads' ports.
        #[serde(skip)]
        pub host_network: bool,
        /// The folder on a cluster's shared disk in which results wait that an allocation couldn't hand over. The node
        /// delivers those that it finds there.
        #[serde(skip)]
        pub undelivered: Option<PathBuf>,
        /// Maximum size of a container image that Docker or Podman pulls for a workload, compressed, in GiB.
        ///
        /// Images for CUDA and servers of models have up to 20.
        pub max_image_gib: u64,
        /// Minimum free space on the disk that Docker or Podman uses, in MiB. Below this level, this node stops selling
        /// capacity for containers, removes unused images, and stops pods that fill the disk. If set to 0, the minimum
        /// is a tenth of that disk, but at most 1024 MiB and at least storage.floor-mib.
        pub engine_floor_mib: u64,
        /// Whether `docker stats` should work for pods on Docker versions before 28. Each pod then starts up to 0.2 s
        /// later.
        pub docker_stats: bool,
        /// Whether to stop lending the cores, memory and GPUs that programs outside Tombolo are using. This only
        /// affects borrowers whose contracts allow preemption.
        pub count_outside_use: bool,
        /// Number of cores that stay available to borrowers, at a low priority, even when programs outside Tombolo are
        /// using them.
        ///
        /// Without these, a small machine would turn borrowers away after every build or update.
        pub always_lent_cores: u64,
        /// Folders with the Container Device Interface (CDI) files that describe this machine's GPUs. They must match
        /// the container engine's folders. Docker reports its folders automatically.
        pub cdi_dirs: Vec<PathBuf>,
        /// Interval between GPU health checks. If a GPU is missing or overheated in four consecutive checks, its
        /// workloads are stopped.
        pub check_gpus_every: Span,
        /// The kubeconfig context to use. If empty, the node uses the cluster that it runs in, or else the current
        /// context.
        pub kube_context: String,
        /// Whether this machine can connect directly to the cluster's pods, as the cluster's own machines can.
        /// Otherwise the API server forwards connections to them, which takes longer.
        pub reaches_pods: bool,
        /// Whether the network of the cluster enforces NetworkPolicies, as Calico and Cilium do. If you leave this
        /// `false`, the daemon runs a test to find out, provided that it runs in the cluster or has a relay pod (see
        /// `kube-image`). If the policies aren't enforced, containers of other domains could reach your network, so
        /// this node offers the cluster to its own domain only.
        pub isolates_pods: bool,
        /// The Tombolo image (built by `just release`), in a registry that the cluster can pull from. Set it if the
        /// cluster's pods can't reach this machine. The node then uses the image to start a relay pod, through which
        /// the other pods connect to this machine.
        pub kube_image: String,
        /// The loopback port from which each machine in the cluster pulls images that are in borrowers' libraries. The
        /// node starts a pod on each machine to serve this port. With 0, workloads in this cluster can't use such
        /// images.
        pub kube_image_port: u16,
        /// The ClusterRole that the daemon grants itself in each namespace that it creates, so that it needs few
        /// permissions outside those namespaces. Only set this if the daemon runs in the cluster.
        ///
        /// Empty if the node's account needs none.
        pub kube_role: String,
        /// The Kubernetes Service through which other networks reach this node, if the daemon runs in the cluster. The
        /// node announces the addresses of the Service's load balancer or node ports.
        pub kube_service: String,
        /// Maximum number of Kubernetes Services created for borrowers. Each pod needs one. Each service name that a
        /// borrower defines in a contract needs another Service, which takes up a cluster IP address.
        pub kube_services: u32,
        /// The PriorityClass for guest pods: borrowers' pods whose contracts let you take the capacity back after a
        /// notice period. Give the class a lower priority than the cluster's own pods, so that those pods can preempt
        /// guest pods. The class's preemption policy should be Never. If this setting is empty, guest pods get no
        /// PriorityClass.
        pub kube_guest_class: String,
        /// The PriorityClass for the pods of firm contracts, which don't let you take the capacity back by giving
        /// notice. The class's preemption policy should be Never. If this setting is empty, these pods get no
        /// PriorityClass.
        pub kube_firm_class: String,
        /// The PriorityClass that a firm contract's pod gets when other pods have taken its capacity. This class lets
        /// it preempt pods with a lower priority. The class should have the same priority as the class in
        /// runtime.kube-firm-class. If this setting is empty, the node doesn't preempt pods to get that capacity back.
        pub kube_reclaim_class: String,
        /// The storage class of borrowers' new volumes. If this setting is empty, they get the cluster's default class.
        pub kube_storage_class: String,
        /// The RuntimeClass of pods with NVIDIA GPUs. On k3s, this must be `nvidia`. The pods of partners keep the class
        /// in runtime.oci-runtime, if that is set.
        pub kube_gpu_class: String,
        /// Percentage of each cluster machine's capacity that is kept for your own use and never offered. The rest is
        /// offered, using the first `[[offer]]` that runs containers as a template. That offer's price is scaled to the
        /// size of each machine.
        pub keep_percent: u8,
        /// Whether partners may buy the time-sliced GPUs of the cluster. Workloads on a time-sliced GPU share its
        /// memory, and a crash affects all of them. By default, these GPUs are therefore only offered within this
        /// domain.
        pub time_sliced_for_partners: bool,
        /// Whether to let Liqo run a buyer's pods if the buyer's cluster is peered with this one through Liqo. The node
        /// then handles all of Liqo's ResourceSlice objects with the class "tombolo", so only enable this on one
        /// Tombolo node per cluster.
        pub liqo: bool,
        /// The namespace in which Liqo is installed, used by runtime.liqo and virtual-nodes.liqo.
        pub liqo_namespace: String,
    }
}

/// The most data sets of a node. Each takes one of the 64 words among an offer's runtimes.
const MAX_DATA_SETS: usize = 32;

impl Runtime {
    /// Returns the hosts that this node's offers state.
    ///
    /// # Errors
    /// A sentence about a list that doesn't fit an offer.
    pub fn allowed_hosts(&self) -> Result<AllowedHosts, String> {
        let hosts = AllowedHosts { reach: distinct(&self.reach), own_reach: distinct(&self.own_reach) };
        hosts.validate().map_err(|refusal| {
            format!(
                "runtime.reach and runtime.own-reach: {}. Remove entries, or replace several with a pattern such as \
                 \"*.example.org\"",
                refusal.text()
            )
        })?;
        Ok(hosts)
    }

    /// Returns the folders of the data sets by name.
    ///
    /// # Errors
    /// A sentence about an invalid entry.
    pub fn data_set_folders(&self) -> Result<BTreeMap<String, PathBuf>, String> {
        if self.data_sets.len() > MAX_DATA_SETS {
            return Err(format!(
                "runtime.data-sets has more than {MAX_DATA_SETS} entries: offer a common parent folder"
            ));
        }
        if !self.data_sets.is_empty() && self.containers == ContainerEngine::Kubernetes {
            return Err(
                "runtime.data-sets: a cluster's pods can't mount folders of this machine, so publish the files \
                        with `tombolo library publish` instead"
                    .to_owned(),
            );
        }
        let mut folders = BTreeMap::new();
        for entry in &self.data_sets {
            let Some((name, folder)) = entry.split_once('=').filter(|(_, folder)| folder.starts_with('/')) else {
                return Err(format!("runtime.data-sets: write '{entry}' as NAME=/absolute/path"));
            };
            Reference::of_data_set(name).map_err(|refusal| format!("runtime.data-sets: {}", refusal.text()))?;
            folders.insert(name.to_owned(), PathBuf::from(folder));
        }
        Ok(folders)
    }
}

fn distinct(entries: &[String]) -> Vec<String> {
    let distinct: BTreeSet<_> = entries.iter().map(|entry| entry.trim().to_owned()).collect();
    distinct.into_iter().collect()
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
    /// Apptainer, on this machine.
    Apptainer,
}

impl Default for Runtime {
    fn default() -> Self {
        // The public registries that most images come from.
        let registries = ["docker.io", "ghcr.io", "quay.io", "registry.k8s.io", "public.ecr.aws"];
        Self {
            lend_wasm: false,
            max_module_mib: 64,
            modules_mib: 1024,
            compiled_mib: 1024,
            compile_memory_mib: 2048,
            compile_time: Span::secs(600),
            reach: Vec::new(),
            own_reach: Vec::new(),
            scratch: false,
            registries: registries.map(str::to_owned).into(),
            shared_images: Vec::new(),
            data_sets: Vec::new(),
            oci_runtime: String::new(),
            sudo: false,
            containers: ContainerEngine::default(),
            host_network: false,
            undelivered: None,
            max_image_gib: 64,
            docker_stats: false,
            count_outside_use: true,
            always_lent_cores: 2,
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
            kube_guest_class: String::new(),
            kube_firm_class: String::new(),
            kube_reclaim_class: String::new(),
            kube_storage_class: String::new(),
            kube_gpu_class: String::new(),
            keep_percent: 20,
            time_sliced_for_partners: false,
            liqo: false,
            liqo_namespace: "liqo".to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn all_hosts_are_stated_up_to_the_limit_and_more_are_refused() {
        let mut runtime = Runtime { own_reach: vec!["*:*".to_owned(), " *:* ".to_owned()], ..Runtime::default() };
        runtime.reach.extend((0..255).map(|number| format!("host-{number}.test")));
        assert_eq!(runtime.allowed_hosts().unwrap().entries().count(), 256);

        runtime.reach.push("further.test".to_owned());
        let refusal = runtime.allowed_hosts().unwrap_err();
        assert!(refusal.contains("too many hosts: 257, the limit is 256"), "{refusal}");
    }
}
