//! Connections between the cluster's pods and this node, through the relay if they need one.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use driver::Stream;
use k8s_openapi::api::networking::v1::{IPBlock, NetworkPolicyPeer};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use tokio::net::{TcpStream, UdpSocket};

use super::node_endpoint::{Endpoint, PROGRAM};
use super::relay::{Listening, Protocol, Relay};
use crate::cluster::Cluster;

/// Label that each cluster gives its namespaces: their name.
const NAMESPACE: &str = "kubernetes.io/metadata.name";

impl Cluster {
    /// Returns this node's endpoint, as soon as there is one.
    pub(crate) async fn endpoint(&self) -> Endpoint {
        let mut endpoint = self.endpoint.subscribe();
        match endpoint.wait_for(Option::is_some).await.map(|endpoint| endpoint.clone()) {
            Ok(Some(endpoint)) => endpoint,
            // `self` has the sender, so this can't happen.
            _ => std::future::pending().await,
        }
    }

    /// Returns the address on which to listen for pods.
    pub(crate) async fn listen_address(&self) -> IpAddr {
        if self.relay.is_some() { Relay::LOCAL.into() } else { self.endpoint().await.address }
    }

    /// Lets pods reach a port on which this node listens, as long as the result lives.
    pub(crate) async fn open_port(&self, protocol: Protocol, port: u16) -> Option<Listening> {
        Some(Relay::listen(Arc::clone(self.relay.as_ref()?), protocol, port).await)
    }

    /// Returns the address of the pod or the machine that has opened a connection to this node.
    pub(crate) fn origin(&self, peer: SocketAddr) -> IpAddr {
        self.relay.as_ref().map_or(peer.ip(), |relay| relay.origin(&peer))
    }

    /// Connects to an address in the cluster's network. A direct connection uses a socket of type `S`.
    pub(crate) async fn connect_to<S: Stream + From<TcpStream> + 'static>(
        &self,
        address: IpAddr,
        port: u16,
    ) -> io::Result<Box<dyn Stream>> {
        match &self.relay {
            Some(relay) => Ok(Box::new(relay.connect(address, port).await?)),
            None => Ok(Box::new(S::from(TcpStream::connect((address, port)).await?))),
        }
    }

    /// Returns whether this node exchanges datagrams with pods. Neither the API server nor the relay forwards them.
    pub(crate) const fn carries_udp(&self) -> bool {
        self.reaches_pods && self.relay.is_none()
    }

    /// Opens a stream for the datagrams to an address in the cluster's network.
    pub(crate) async fn send_to(&self, address: IpAddr, port: u16) -> io::Result<Box<dyn Stream>> {
        let socket = UdpSocket::bind((self.listen_address().await, 0)).await?;
        socket.connect((address, port)).await?;
        Ok(driver::datagrams::stream_of(socket))
    }

    /// Returns this node as the peer of NetworkPolicies: by its address, and by its pod's labels, since some networks match pods
    /// by labels only.
    pub(super) async fn own_peers(&self) -> Vec<NetworkPolicyPeer> {
        let Endpoint { address, pod } = self.endpoint().await;
        let pod = pod.and_then(|pod| Some(pod_peer(pod.namespace, PROGRAM, pod.program?)));
        [address_peer(&address.to_string())].into_iter().chain(pod).collect()
    }
}

/// Returns one address as the peer of NetworkPolicies.
pub(super) fn address_peer(address: &str) -> NetworkPolicyPeer {
    let bits = if address.contains(':') { 128 } else { 32 };
    let block = IPBlock { cidr: format!("{address}/{bits}"), except: None };
    NetworkPolicyPeer { ip_block: Some(block), ..NetworkPolicyPeer::default() }
}

/// Returns the pods of a namespace that have a label as the peer of NetworkPolicies.
pub(super) fn pod_peer(namespace: String, label: &str, value: String) -> NetworkPolicyPeer {
    let labels = |name: &str, value: String| {
        let labels = BTreeMap::from([(name.to_owned(), value)]);
        Some(LabelSelector { match_labels: Some(labels), match_expressions: None })
    };
    NetworkPolicyPeer {
        namespace_selector: labels(NAMESPACE, namespace),
        pod_selector: labels(label, value),
        ip_block: None,
    }
}
