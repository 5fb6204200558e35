//! The usage of a pod, from the cluster's metrics server if it has one.

use driver::{CallError, Stream, text_answer};
use hyper::Request;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity as Amount;
use kernel::Quantity;
use rear_proto::pod::{ContainerUsage, PodAnswer, PodUsage};
use serde::Deserialize;

use crate::cluster::Cluster;
use crate::cluster::errors::message;
use crate::cluster::own_pods::Key;

/// An object of the kind PodMetrics.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct PodMetrics {
    containers: Vec<ContainerMetrics>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct ContainerMetrics {
    name: String,
    usage: std::collections::BTreeMap<String, Amount>,
}

impl Cluster {
    /// Returns the usage of a pod as JSON.
    pub(crate) async fn usage(&self, (namespace, name): &Key) -> Result<(PodAnswer, Box<dyn Stream>), CallError> {
        let path = format!("/apis/metrics.k8s.io/v1beta1/namespaces/{namespace}/pods/{name}");
        let request = Request::get(path).body(Vec::new()).map_err(|_| CallError::Invalid)?;
        let metrics = self.client.request::<PodMetrics>(request).await.map_err(|error| {
            tracing::debug!(
                name,
                error = message(&error),
                "cannot get a pod's resource usage from the cluster's metrics API"
            );
            CallError::Unavailable
        })?;
        let usage = serde_json::to_vec(&of(metrics)).map_err(|_| CallError::Invalid)?;
        Ok(text_answer(200, usage))
    }
}

fn of(metrics: PodMetrics) -> PodUsage {
    let container = |ContainerMetrics { name, usage }: ContainerMetrics| {
        let amount = |name: &str| usage.get(name).and_then(|amount| amount.0.parse::<Quantity>().ok());
        let nanos = |amount: Quantity| u64::try_from(amount.nanos()).unwrap_or(u64::MAX);
        ContainerUsage {
            name,
            cpu_time: None,
            cpu_rate: amount("cpu").map(nanos).unwrap_or_default(),
            gpus: Vec::new(),
            memory: amount("memory").map(Quantity::to_units).unwrap_or_default(),
        }
    };
    PodUsage { containers: metrics.containers.into_iter().map(container).collect() }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn usage_is_read_as_the_metrics_server_writes_it() {
        let text = r#"{"kind": "PodMetrics", "window": "15s", "containers": [
            {"name": "main", "usage": {"cpu": "12345678n", "memory": "2048Ki"}}]}"#;
        let usage = of(serde_json::from_str(text).unwrap());
        let expected = ContainerUsage {
            name: "main".to_owned(),
            cpu_time: None,
            cpu_rate: 12_345_678,
            memory: 2 << 20,
            gpus: Vec::new(),
        };
        assert_eq!(usage.containers, [expected]);
    }
}
