//! The pod of the relay: creates it, and connects with it again after each failure.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::{Container, Pod, PodSpec, ResourceRequirements, Toleration};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::api::DeleteParams;
use tokio::time::{sleep, timeout};

use super::node_endpoint::{Endpoint, OwnPod, PROGRAM};
use super::relay::{PORT, RETRY_PAUSE, Relay};
use crate::cluster::Cluster;
use crate::cluster::errors::{message, unless_missing};
use crate::cluster::namespaces::{Security, helper_spec, open_policy};
use crate::config::RelayConfig;
use crate::pod::status;

/// Purpose of the relay's namespace.
const PURPOSE: &str = "relay";
/// Name of the pod.
const NAME: &str = "relay";
/// Time for the pod to start.
const START_TIMEOUT: Duration = Duration::from_secs(120);

/// Keeps the pod and the connection to it, for ever.
pub(crate) async fn run(relay: Arc<Relay>, cluster: Arc<Cluster>, config: RelayConfig) {
    loop {
        if let Err(error) = run_once(&relay, &cluster, &config).await {
            tracing::warn!(error, "lost the connection to Tombolo's relay pod in the cluster; will try again");
        }
        sleep(RETRY_PAUSE).await;
    }
}

/// Uses one connection until it fails.
async fn run_once(relay: &Arc<Relay>, cluster: &Cluster, config: &RelayConfig) -> Result<(), String> {
    let pod = timeout(START_TIMEOUT, start(cluster, config)).await;
    let pod = pod.map_err(|_| "the relay pod did not start in time".to_owned())?.map_err(|error| message(&error))?;
    let namespace = cluster.namespace_of(PURPOSE);
    let address = pod.status.as_ref().and_then(|status| status.pod_ip.clone());
    let address: IpAddr = address.and_then(|address| address.parse().ok()).ok_or("its pod has no address")?;
    let mut forward =
        cluster.api::<Pod>(&namespace).portforward(NAME, &[PORT]).await.map_err(|error| message(&error))?;
    let wire = forward.take_stream(PORT).ok_or("its port can't be forwarded")?;
    let on_response = || {
        cluster.endpoint.send_if_modified(|known| {
            let is_new = known.as_ref().is_none_or(|known| known.address != address);
            *known = Some(Endpoint { address, pod: OwnPod::of(&pod) });
            is_new
        });
        tracing::info!(%address, "connected to Tombolo's relay pod in the cluster");
    };
    relay.serve(wire, on_response).await
}

/// Creates the pod unless it runs, and returns it when it is ready.
async fn start(cluster: &Cluster, config: &RelayConfig) -> Result<Arc<Pod>, kube::Error> {
    let namespace = cluster.namespace_of(PURPOSE);
    let pods = cluster.api::<Pod>(&namespace);
    let key = (namespace.clone(), NAME.to_owned());
    let mut seen = cluster.pods.follow(&key);
    loop {
        let found = pods.get_opt(NAME).await?;
        let image = |pod: &Pod| pod.spec.as_ref().and_then(|spec| spec.containers.first()?.image.clone());
        let is_usable = |pod: &Pod| image(pod).as_ref() == Some(&config.image) && !status::has_ended(pod);
        match found {
            Some(pod) if !is_usable(&pod) => {
                unless_missing(pods.delete(NAME, &DeleteParams::default().grace_period(0)).await.map(drop))?;
            }
            Some(pod) if status::is_ready(&pod) => return Ok(Arc::new(pod)),
            Some(_) => {}
            None => {
                cluster.create_own(PURPOSE, Security::Baseline).await?;
                // The relay reports the address of each pod, and this node refuses wrong pods.
                cluster.apply(&namespace, open_policy(NAME)).await?;
                let mut pod = pod(config);
                pod.metadata.owner_references = Some(vec![cluster.create_owner(&key).await?]);
                cluster.create(&namespace, pod).await?;
            }
        }
        // The watch may have missed a change.
        let _ = timeout(RETRY_PAUSE, seen.changed()).await;
    }
}

fn pod(config: &RelayConfig) -> Pod {
    let amounts = [("cpu", "50m"), ("memory", "64Mi")];
    let requests = amounts.map(|(name, amount)| (name.to_owned(), Quantity(amount.to_owned())));
    let container = Container {
        name: NAME.to_owned(),
        image: Some(config.image.clone()),
        args: Some(vec![config.command.clone()]),
        resources: Some(ResourceRequirements { requests: Some(requests.into()), ..ResourceRequirements::default() }),
        ..Container::default()
    };
    // All pods need the relay, so the cluster has to replace it soon after its machine has failed.
    let tolerations = Some(["not-ready", "unreachable"].map(tolerated_briefly).into());
    let spec = PodSpec { tolerations, ..helper_spec(container) };
    let labels = BTreeMap::from([(PROGRAM.to_owned(), format!("tombolo-{NAME}"))]);
    let metadata = ObjectMeta { name: Some(NAME.to_owned()), labels: Some(labels), ..ObjectMeta::default() };
    Pod { metadata, spec: Some(spec), status: None }
}

fn tolerated_briefly(state: &str) -> Toleration {
    Toleration {
        key: Some(format!("node.kubernetes.io/{state}")),
        operator: Some("Exists".to_owned()),
        effect: Some("NoExecute".to_owned()),
        toleration_seconds: Some(10),
        value: None,
    }
}
