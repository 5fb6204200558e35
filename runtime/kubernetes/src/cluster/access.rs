//! Access to a cluster: the one that this program runs in, or that of a kubeconfig.

use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::path::Path;
use std::{env, io};

use futures::future::BoxFuture;
use hyper::Uri;
use k8s_openapi::api::core::v1::Endpoints;
use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::{Api, Client, Config};

use super::errors::message;
use super::version::ClusterVersion;
use crate::network::node_endpoint::OwnPod;

/// A cluster that responds.
#[derive(Clone)]
pub struct ClusterAccess {
    /// Calls the API server.
    pub client: Client,
    /// The version of the cluster.
    pub version: ClusterVersion,
    /// The pod of this program; `None` outside of the cluster.
    pub(crate) own_pod: Option<OwnPod>,
    server: Uri,
}

impl ClusterAccess {
    /// Connects to a cluster.
    ///
    /// # Errors
    /// One sentence with the cause.
    pub fn open<'a>(kubeconfig: Option<&'a Path>, context: Option<&'a str>) -> BoxFuture<'a, Result<Self, String>> {
        Box::pin(async move {
            let is_named = kubeconfig.is_some() || context.is_some() || env::var_os("KUBECONFIG").is_some();
            let inside = Config::incluster().ok().filter(|_| !is_named);
            let is_inside = inside.is_some();
            let config = match inside {
                Some(config) => config,
                None => {
                    let options =
                        KubeConfigOptions { context: context.map(str::to_owned), ..KubeConfigOptions::default() };
                    let file = kubeconfig.map_or_else(Kubeconfig::read, Kubeconfig::read_from);
                    let file = file.map_err(|error| error.to_string())?;
                    Config::from_custom_kubeconfig(file, &options).await.map_err(|error| error.to_string())?
                }
            };
            let server = config.cluster_url.clone();
            let client = Client::try_from(config).map_err(|error| error.to_string())?;
            // A pod has the name of its host, unless it uses the machine's network.
            let own_pod = is_inside.then(|| env::var("HOSTNAME").unwrap_or_default());
            Self::with_client(client, server, own_pod).await
        })
    }

    /// Connects to the cluster at `server` through a client. `own_pod` names the pod of this program in the client's
    /// namespace, if it runs in the cluster.
    ///
    /// # Errors
    /// One sentence with the cause.
    pub fn with_client(
        client: Client,
        server: Uri,
        own_pod: Option<String>,
    ) -> BoxFuture<'static, Result<Self, String>> {
        Box::pin(async move {
            let version = client.apiserver_version().await;
            let version = version.map_err(|error| format!("{server} does not respond: {}", message(&error)))?;
            let own_pod = match own_pod {
                Some(name) => Some(OwnPod::read(&client, &name).await.map_err(|error| message(&error))?),
                None => None,
            };
            Ok(Self { client, version: ClusterVersion::of(&version), own_pod, server })
        })
    }

    /// Returns the service account of this program, after its namespace; `None` outside of the cluster.
    pub fn account(&self) -> Option<(String, String)> {
        self.own_pod.as_ref().map(|own| (own.namespace.clone(), own.account.clone()))
    }

    /// Returns the machine of the cluster that runs this program; `None` outside of the cluster.
    pub fn machine(&self) -> Option<String> {
        self.own_pod.as_ref().map(|own| own.machine.clone())
    }

    /// Returns the address at which the cluster reaches this program, unless a firewall is between them.
    ///
    /// # Errors
    /// One sentence with the cause.
    pub fn address(&self) -> BoxFuture<'_, Result<IpAddr, String>> {
        Box::pin(async move { own_address(&self.client, &self.server).await })
    }
}

/// Returns the address of the API server for pods.
async fn inner_address(client: &Client) -> Result<String, String> {
    let endpoints = Api::<Endpoints>::namespaced(client.clone(), "default").get("kubernetes").await;
    let endpoints = endpoints.map_err(|error| message(&error))?;
    let address = endpoints.subsets.iter().flatten().find_map(|subset| subset.addresses.as_ref()?.first());
    address.map(|address| address.ip.clone()).ok_or_else(|| {
        "cannot find an address at which pods can reach the API server: none is listed in the endpoints of the \
         cluster's 'kubernetes' Service"
            .to_owned()
    })
}

/// Returns the address from which this machine reaches the API server, and at which pods should reach it. Nothing is sent.
async fn own_address(client: &Client, server: &Uri) -> Result<IpAddr, String> {
    let port = server.port_u16().unwrap_or(443);
    let host = server.host().unwrap_or_default().trim_matches(['[', ']']).to_owned();
    // Pods can't reach a loopback address, as in the kubeconfig of a cluster on this machine.
    let is_here = host == "localhost" || host.parse().is_ok_and(|address: IpAddr| address.is_loopback());
    let host = if is_here { inner_address(client).await? } else { host };
    let address = async {
        let target = tokio::net::lookup_host((host.as_str(), port)).await?.next().ok_or(io::ErrorKind::NotFound)?;
        let any: SocketAddr = if target.is_ipv4() { ([0; 4], 0).into() } else { ([0; 16], 0).into() };
        let socket = UdpSocket::bind(any)?;
        socket.connect(target)?;
        Ok(socket.local_addr()?.ip())
    };
    address.await.map_err(|error: io::Error| format!("cannot find a route to {host}: {error}"))
}
