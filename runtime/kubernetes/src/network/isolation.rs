//! Tests with a pod of this program whether the network of the cluster enforces NetworkPolicies: many ignore them.
//!
//! ```text
//! this node ──► pod     must fail, and must succeed as soon as a policy permits it
//! pod ──► this node     must fail
//! ```

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use driver::connections::serve;
use driver::outgoing::MAX_CONNECTIONS;
use futures::future::BoxFuture;
use k8s_openapi::api::core::v1::{Container, Pod, PodSpec, Probe, TCPSocketAction};
use k8s_openapi::api::networking::v1::{NetworkPolicy, NetworkPolicyIngressRule, NetworkPolicySpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

use super::node_endpoint::OwnPod;
use super::relay::{Protocol, on_all_addresses};
use crate::cluster::Cluster;
use crate::cluster::errors::message;
use crate::cluster::namespaces::{Security, helper_spec};
use crate::pod::status;

/// Purpose of the namespace for the test.
const PURPOSE: &str = "network test";
/// Name of the pod.
const NAME: &str = "network-test";
/// Its label that differs between tests.
const TEST: &str = "tombolo.io/test";
/// Port of the pod.
const PORT: u16 = 7403;
/// Time limit for the whole test.
const TEST_TIMEOUT: Duration = Duration::from_secs(120);
/// Time limit for one connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Attempts before a connection counts as possible: networks may apply a policy a moment after the pod has started.
const ATTEMPTS: usize = 10;
/// Pause between two attempts.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// The pod's answers to the question whether it can open connections.
const OPEN: u8 = b'o';
const CLOSED: u8 = b'c';

/// Returns whether the network enforces policies. `command` makes this program call [`serve_network_test`].
///
/// # Errors
/// One sentence, if the test has no result.
pub(crate) async fn test(cluster: &Cluster, command: &str) -> Result<bool, String> {
    let endpoint = cluster.endpoint().await;
    let own_pod = endpoint
        .pod
        .ok_or("this test only works if the daemon runs inside the cluster, or if runtime.kube-image is set")?;
    let own = TcpListener::bind((cluster.listen_address().await, 0)).await.map_err(|error| error.to_string())?;
    let port = own.local_addr().map_err(|error| error.to_string())?.port();
    let _open = cluster.open_port(Protocol::Tcp, port).await;
    let target = SocketAddr::new(endpoint.address, port);
    let namespace = cluster.create_own(PURPOSE, Security::Baseline).await.map_err(|error| message(&error))?;
    let tested = timeout(TEST_TIMEOUT, Box::pin(run(cluster, &namespace, pod(&own_pod, command, target)))).await;
    if let Err(error) = cluster.remove_namespace(&namespace).await {
        tracing::warn!(namespace, error = message(&error), "cannot remove the namespace of the network isolation test");
    }
    cluster.pods.forget(&(namespace, NAME.to_owned()));
    tested.unwrap_or_else(|_| Err("the test pod did not start in time".to_owned()))
}

async fn run(cluster: &Cluster, namespace: &str, pod: Pod) -> Result<bool, String> {
    // An interrupted test may have left its pod, and the policy that admits this node to it.
    let selector = LabelSelector { match_labels: pod.metadata.labels.clone(), match_expressions: None };
    let created = cluster.replace(namespace, pod).await.map_err(|error| message(&error))?;
    let mut seen = cluster.pods.follow(&(namespace.to_owned(), NAME.to_owned()));
    let ready = seen
        .wait_for(|pod| ready_at(pod.as_ref().filter(|pod| pod.metadata.uid == created.metadata.uid)).is_some())
        .await;
    let address =
        ready.ok().and_then(|pod| ready_at(pod.as_ref())).ok_or("the API server stopped sending updates about pods")?;
    let mut attempts = 0;
    while request(cluster, address).await.is_ok() {
        attempts += 1;
        if attempts == ATTEMPTS {
            return Ok(false);
        }
        sleep(RETRY_PAUSE).await;
    }
    let rule = NetworkPolicyIngressRule { from: Some(cluster.own_peers().await), ports: None };
    let policy = NetworkPolicy {
        metadata: ObjectMeta { name: Some(NAME.to_owned()), ..ObjectMeta::default() },
        spec: Some(NetworkPolicySpec {
            pod_selector: Some(selector),
            ingress: Some(vec![rule]),
            policy_types: Some(vec!["Ingress".to_owned()]),
            egress: None,
        }),
    };
    cluster.apply(namespace, policy).await.map_err(|error| message(&error))?;
    let mut attempts = 0;
    loop {
        match request(cluster, address).await {
            Ok(CLOSED) => return Ok(true),
            Ok(_) if attempts == ATTEMPTS => return Ok(false),
            Ok(_) => attempts += 1,
            Err(_) => {}
        }
        sleep(RETRY_PAUSE).await;
    }
}

/// Returns the address of a pod that accepts connections, as its machine sees it.
fn ready_at(pod: Option<&Arc<Pod>>) -> Option<IpAddr> {
    let pod = pod.filter(|pod| status::is_ready(pod))?;
    pod.status.as_ref()?.pod_ip.as_ref()?.parse().ok()
}

/// Asks the pod whether it can open connections.
async fn request(cluster: &Cluster, address: IpAddr) -> io::Result<u8> {
    let asking = async { cluster.connect_to::<TcpStream>(address, PORT).await?.read_u8().await };
    // The pod itself tries to connect for up to `CONNECT_TIMEOUT` before it answers.
    timeout(CONNECT_TIMEOUT * 2, asking).await?
}

/// Returns the pod for the test. It runs on the same machine as this node's own pod, because that machine has the image.
fn pod(own: &OwnPod, command: &str, target: SocketAddr) -> Pod {
    let port = TCPSocketAction { port: IntOrString::Int(PORT.into()), host: None };
    let container = Container {
        name: "test".to_owned(),
        image: Some(own.image.clone()),
        args: Some(vec![command.to_owned(), target.to_string()]),
        readiness_probe: Some(Probe { tcp_socket: Some(port), period_seconds: Some(1), ..Probe::default() }),
        ..Container::default()
    };
    let spec = PodSpec { node_name: Some(own.machine.clone()), ..helper_spec(container) };
    let labels = Some([(TEST.to_owned(), target.port().to_string())].into());
    let metadata = ObjectMeta { name: Some(NAME.to_owned()), labels, ..ObjectMeta::default() };
    Pod { metadata, spec: Some(spec), status: None }
}

/// Tells each client whether this program can connect to `target`, for ever.
///
/// # Errors
/// If the port is in use.
pub fn serve_network_test(target: SocketAddr) -> BoxFuture<'static, io::Result<()>> {
    Box::pin(async move {
        let listener = on_all_addresses(PORT, TcpListener::bind).await?;
        answer_clients(listener, move || async move { TcpStream::connect(target).await.is_ok() }).await;
        Ok(())
    })
}

/// Answers all clients at once. Most networks drop forbidden packets, so an answer takes longer than the pause between the
/// kubelet's probes.
async fn answer_clients<F: Future<Output = bool> + Send + 'static>(listener: TcpListener, connects: impl Fn() -> F) {
    serve(listener, Arc::new(Semaphore::new(MAX_CONNECTIONS)), |mut client| {
        let connecting = timeout(CONNECT_TIMEOUT, connects());
        async move { client.write_u8(if connecting.await == Ok(true) { OPEN } else { CLOSED }).await }
    })
    .await;
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use tokio::sync::Barrier;

    use super::*;

    #[tokio::test]
    async fn a_slow_answer_does_not_delay_the_next_client() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let mut clients = [TcpStream::connect(address).await.unwrap(), TcpStream::connect(address).await.unwrap()];
        let both = Arc::new(Barrier::new(2));
        tokio::spawn(answer_clients(listener, move || {
            let both = Arc::clone(&both);
            async move {
                both.wait().await;
                true
            }
        }));
        for client in &mut clients {
            assert_eq!(client.read_u8().await.unwrap(), OPEN);
        }
    }
}
