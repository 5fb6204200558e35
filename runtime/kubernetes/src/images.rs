//! Images from the libraries of borrowers: the machines of the cluster get them from this node, through a pod on each machine.
//!
//! ```text
//! kubelet ── port on the loopback address of its machine ── pod of a DaemonSet ── Service without selector ── this node
//! ```
//! Container runtimes accept registries without TLS on the loopback address only.
//!
//! | file | contents |
//! |---|---|
//! | `registry.rs` | that registry |
//! | `image_config.rs` | reads the configuration of an image from the library or its registry |
//! | `inspection.rs`, `users.rs` | a short-lived pod that looks into an image; the ids of its users |

pub(crate) mod image_config;
pub(crate) mod inspection;
mod registry;
pub(crate) mod users;

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use driver::library::{Library, not_copied};
use driver::lifecycle::Ended;
use driver::pod::PodSpec;
use futures::future::BoxFuture;
use k8s_openapi::api::apps::v1::{DaemonSet, DaemonSetSpec};
use k8s_openapi::api::core::v1::{
    Container, ContainerPort, EndpointPort, Pod, PodSpec as PodObjectSpec, PodTemplateSpec, ResourceRequirements,
    Service, ServicePort, ServiceSpec, Toleration,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta};
use parking_lot::Mutex;
use rear_proto::library::Reference;
use rear_proto::{Code, Refusal};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use self::registry::Image;
use crate::capacity::placement::on_machines;
use crate::cluster::Cluster;
use crate::cluster::errors::message;
use crate::cluster::namespaces::{Security, helper_spec, open_policy};
use crate::network::node_endpoint::PROGRAM;
use crate::network::relay::{Protocol, on_all_addresses};

/// Purpose of the namespace.
const PURPOSE: &str = "images";
/// Name of the objects.
const NAME: &str = "images";
/// Port of the pods, and of the Service.
const PORT: u16 = 7405;
/// The command with which this program calls [`serve_images`].
const COMMAND: &str = "serve-images";
/// Pause after a failure.
const RETRY_PAUSE: Duration = Duration::from_secs(2);

/// The images that the cluster's machines can get, by their names in this registry.
pub(super) struct Images {
    /// The port on the loopback address of each machine.
    port: u16,
    served: Mutex<BTreeMap<String, Arc<Image>>>,
}

/// The images of one pod, which machines can get until this is dropped. Their names are by the references in the pod.
pub(super) struct PodImages {
    images: Option<Arc<Images>>,
    names: BTreeMap<String, String>,
}

impl Images {
    pub(super) fn new(port: u16) -> Self {
        Self { port, served: Mutex::default() }
    }

    /// Keeps a pod on each machine that leads to this node, for ever.
    pub(super) async fn run(self: Arc<Self>, cluster: Arc<Cluster>) {
        loop {
            if let Err(error) = self.run_once(&cluster).await {
                tracing::warn!(error, "the cluster's machines can't pull images from Tombolo libraries");
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    /// Serves until this node's endpoint has another address.
    async fn run_once(self: &Arc<Self>, cluster: &Arc<Cluster>) -> Result<(), String> {
        let text = |error: io::Error| error.to_string();
        let listener = TcpListener::bind((cluster.listen_address().await, 0)).await.map_err(text)?;
        let number = listener.local_addr().map_err(text)?.port();
        let _open = cluster.open_port(Protocol::Tcp, number).await;
        let mut changes = cluster.endpoint.subscribe();
        let address = cluster.endpoint().await.address;
        changes.mark_unchanged();
        self.publish(cluster, address, number).await.map_err(|error| message(&error))?;
        tokio::select! {
            () = registry::serve(listener, Arc::clone(self)) => Ok(()),
            _ = changes.changed() => Ok(()),
        }
    }

    /// Creates or changes the Service and the DaemonSet.
    async fn publish(&self, cluster: &Cluster, address: IpAddr, number: u16) -> Result<(), kube::Error> {
        // Only such namespaces admit pods with ports of their machines.
        let namespace = cluster.create_own(PURPOSE, Security::Privileged).await?;
        cluster.apply(&namespace, open_policy(NAME)).await?;
        let metadata = || ObjectMeta { name: Some(NAME.to_owned()), ..ObjectMeta::default() };
        let name = Some(NAME.to_owned());
        let tcp = Some("TCP".to_owned());
        let port =
            ServicePort { name: name.clone(), port: PORT.into(), protocol: tcp.clone(), ..ServicePort::default() };
        let spec = ServiceSpec { ports: Some(vec![port]), ..ServiceSpec::default() };
        let service = Service { metadata: metadata(), spec: Some(spec), status: None };
        let service = cluster.apply(&namespace, service).await?;
        let end = EndpointPort { name, port: number.into(), protocol: tcp, ..EndpointPort::default() };
        cluster.publish_endpoints(&namespace, metadata(), address, vec![end]).await?;
        let target = service.spec.and_then(|spec| spec.cluster_ip).and_then(|ip| ip.parse::<IpAddr>().ok());
        let program = cluster.endpoint().await.pod.map(|pod| pod.image);
        let (Some(target), Some(program)) = (target, program) else { return Ok(()) };
        let pods = pods(program, SocketAddr::new(target, PORT), self.port);
        cluster.apply(&namespace, DaemonSet { metadata: metadata(), spec: Some(pods), status: None }).await.map(drop)
    }

    fn find(&self, name: &str) -> Option<Arc<Image>> {
        self.served.lock().get(name).cloned()
    }
}

/// Removes everything of an earlier run with images.
pub(super) async fn remove(cluster: Arc<Cluster>) {
    let namespace = cluster.namespace_of(PURPOSE);
    let pods = cluster.api::<DaemonSet>(&namespace).get_opt(NAME).await;
    if matches!(pods, Ok(Some(_)))
        && let Err(error) = cluster.remove_namespace(&namespace).await
    {
        tracing::warn!(
            namespace,
            error = message(&error),
            "cannot remove the helper pods that serve images from Tombolo libraries"
        );
    }
}

impl PodImages {
    /// Gets the images of a pod from the borrower's library.
    ///
    /// # Errors
    /// The reason, with the reference.
    pub(super) async fn new(
        spec: &PodSpec,
        library: &dyn Library,
        images: Option<&Arc<Images>>,
    ) -> Result<Self, Ended> {
        let mut this = Self { images: images.cloned(), names: BTreeMap::new() };
        for reference in spec.pod.all_containers().map(|container| &container.image) {
            if !Reference::is_one(reference) || this.names.contains_key(reference) {
                continue;
            }
            let Some(images) = images else {
                let text = "this provider's cluster can't pull images from Tombolo libraries: its operator must set \
                     runtime.kube-image-port";
                return Err(Ended::Final(text.to_owned()));
            };
            let stored = library.image(&spec.id, reference).await.map_err(|error| not_copied(reference, &error))?;
            let unreadable = |error: io::Error| Refusal::new(Code::Storage, error.to_string());
            let image = Image::open(stored).map_err(|error| not_copied(reference, &unreadable(error)))?;
            // The same after a restart of this node, but nobody else can guess it.
            let name = registry::secret_name(&spec.id, reference);
            let full = format!("127.0.0.1:{}/{name}@{}", images.port, image.digest());
            this.names.insert(reference.clone(), full);
            images.served.lock().insert(name, Arc::new(image));
        }
        Ok(this)
    }

    /// Gives the images of a pod their names in this registry.
    pub(super) fn rename(&self, pod: &mut Pod) {
        let Some(spec) = &mut pod.spec else { return };
        for container in spec.init_containers.iter_mut().flatten().chain(&mut spec.containers) {
            if let Some(name) = container.image.as_ref().and_then(|image| self.names.get(image)) {
                container.image = Some(name.clone());
                // The name has a digest, so a machine that has the image needs no other.
                container.image_pull_policy = Some("IfNotPresent".to_owned());
            }
        }
    }
}

impl Drop for PodImages {
    fn drop(&mut self) {
        let Some(images) = &self.images else { return };
        let mut served = images.served.lock();
        for name in self.names.values().filter_map(|full| full.split(['/', '@']).nth(1)) {
            served.remove(name);
        }
    }
}

/// Returns a pod on each machine, which passes connections to a port of the machine on to `target`.
fn pods(program: String, target: SocketAddr, port: u16) -> DaemonSetSpec {
    let amounts = [("cpu", "10m"), ("memory", "16Mi")];
    let requests = amounts.map(|(name, amount)| (name.to_owned(), Quantity(amount.to_owned())));
    let port = ContainerPort {
        container_port: PORT.into(),
        host_port: Some(port.into()),
        host_ip: Some("127.0.0.1".to_owned()),
        protocol: Some("TCP".to_owned()),
        ..ContainerPort::default()
    };
    let container = Container {
        name: NAME.to_owned(),
        image: Some(program),
        args: Some(vec![COMMAND.to_owned(), target.to_string()]),
        ports: Some(vec![port]),
        resources: Some(ResourceRequirements { requests: Some(requests.into()), ..ResourceRequirements::default() }),
        ..Container::default()
    };
    // Borrowers' pods may run on any machine.
    let everywhere = Toleration { operator: Some("Exists".to_owned()), ..Toleration::default() };
    let labels = BTreeMap::from([(PROGRAM.to_owned(), format!("tombolo-{NAME}"))]);
    DaemonSetSpec {
        selector: LabelSelector { match_labels: Some(labels.clone()), match_expressions: None },
        template: PodTemplateSpec {
            metadata: Some(ObjectMeta { labels: Some(labels), ..ObjectMeta::default() }),
            spec: Some(PodObjectSpec {
                affinity: Some(on_machines()),
                tolerations: Some(vec![everywhere]),
                ..helper_spec(container)
            }),
        },
        ..DaemonSetSpec::default()
    }
}

/// The program in the pods: passes connections on to `target`, for ever.
///
/// # Errors
/// If the port is in use.
pub fn serve_images(target: SocketAddr) -> BoxFuture<'static, io::Result<()>> {
    Box::pin(async move {
        let listener = on_all_addresses(PORT, TcpListener::bind).await?;
        let mut open = JoinSet::new();
        loop {
            while open.try_join_next().is_some() {}
            let Ok((mut near, _)) = listener.accept().await else {
                // Usually too many files are open, which lasts a while.
                tokio::time::sleep(RETRY_PAUSE).await;
                continue;
            };
            open.spawn(async move {
                let mut far = TcpStream::connect(target).await?;
                proxying::forward(&mut near, &mut far).await
            });
        }
    })
}
