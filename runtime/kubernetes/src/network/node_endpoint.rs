//! The endpoint at which pods reach this node: its own pod, a relay, or its machine.

use std::io;
use std::net::IpAddr;

use k8s_openapi::api::core::v1::Pod;
use kube::{Api, Client, Error, ResourceExt as _};

/// Label of the pods of this program.
pub(crate) const PROGRAM: &str = "app.kubernetes.io/name";

/// The address at which pods reach this node.
#[derive(Debug, Clone)]
pub(crate) struct Endpoint {
    pub(crate) address: IpAddr,
    /// The pod that has the address; `None` for a machine beside the cluster.
    pub(crate) pod: Option<OwnPod>,
}

/// A pod that runs this program.
#[derive(Debug, Clone)]
pub(crate) struct OwnPod {
    pub(crate) namespace: String,
    /// The machine that runs it.
    pub(crate) machine: String,
    /// Its image.
    pub(crate) image: String,
    /// Its service account.
    pub(crate) account: String,
    /// Its label [`PROGRAM`].
    pub(crate) program: Option<String>,
}

impl OwnPod {
    /// Reads the pod in which this program runs.
    pub(crate) async fn read(client: &Client, name: &str) -> Result<Self, Error> {
        let pod = Api::<Pod>::default_namespaced(client.clone()).get(name).await?;
        Self::of(&pod).ok_or_else(|| {
            Error::Service(
                io::Error::other(format!("the API server's description of this daemon's pod '{name}' is incomplete"))
                    .into(),
            )
        })
    }

    /// Returns the pod if it has a machine.
    pub(crate) fn of(pod: &Pod) -> Option<Self> {
        let spec = pod.spec.as_ref()?;
        Some(Self {
            namespace: pod.namespace()?,
            machine: spec.node_name.clone()?,
            image: spec.containers.first()?.image.clone()?,
            account: spec.service_account_name.clone()?,
            program: pod.labels().get(PROGRAM).cloned(),
        })
    }
}
