//! EndpointSlices, which lead the connections of a Service to addresses and ports.

use std::net::IpAddr;

use k8s_openapi::api::core::v1::EndpointPort;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::api::{ApiResource, DynamicObject, Patch, PatchParams};
use kube::{Api, Error};
use serde_json::{Value, json};

use crate::cluster::version::ClusterVersion;
use crate::cluster::{Cluster, MANAGER};

/// The first version that has `discovery.k8s.io/v1`.
const STABLE: ClusterVersion = ClusterVersion { minor: 21 };

/// Returns the kind in the version that a cluster has.
pub fn endpoint_slices(cluster: ClusterVersion) -> ApiResource {
    let version = if cluster >= STABLE { "v1" } else { "v1beta1" };
    ApiResource {
        group: "discovery.k8s.io".to_owned(),
        version: version.to_owned(),
        api_version: format!("discovery.k8s.io/{version}"),
        kind: "EndpointSlice".to_owned(),
        plural: "endpointslices".to_owned(),
    }
}

/// Returns the labels of a Service's slice. The controllers of the cluster leave it alone.
pub fn slice_labels(service: &str) -> Value {
    json!({"kubernetes.io/service-name": service, "endpointslice.kubernetes.io/managed-by": "tombolo.io"})
}

/// Returns the type of an address in a slice.
pub const fn address_type(address: IpAddr) -> &'static str {
    if address.is_ipv4() { "IPv4" } else { "IPv6" }
}

impl Cluster {
    /// Leads a Service without a selector to ports of an address; without ports, the cluster refuses its connections.
    pub(crate) async fn publish_endpoints(
        &self,
        namespace: &str,
        metadata: ObjectMeta,
        address: IpAddr,
        ports: Vec<EndpointPort>,
    ) -> Result<(), Error> {
        let name = metadata.name.clone().unwrap_or_default();
        let resource = endpoint_slices(self.version);
        let endpoint = json!({"addresses": [address.to_string()], "conditions": {"ready": true}});
        let mut slice = json!({
            "apiVersion": resource.api_version, "kind": resource.kind, "metadata": metadata,
            "addressType": address_type(address), "ports": ports,
            "endpoints": if ports.is_empty() { json!([]) } else { json!([endpoint]) },
        });
        slice["metadata"]["labels"] = slice_labels(&name);
        for (label, value) in self.labels() {
            slice["metadata"]["labels"][label] = json!(value);
        }
        let slices = Api::<DynamicObject>::namespaced_with(self.client.clone(), namespace, &resource);
        slices.patch(&name, &PatchParams::apply(MANAGER).force(), &Patch::Apply(slice)).await.map(drop)
    }
}
