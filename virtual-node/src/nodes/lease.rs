//! Renews the leases of virtual nodes: without it, the cluster considers a node lost.

use std::{sync::Arc, time::Duration};

use k8s_openapi::{
    api::{
        coordination::v1::{Lease, LeaseSpec},
        core::v1::Node,
    },
    apimachinery::pkg::apis::meta::v1::{MicroTime, ObjectMeta},
};
use kube::{
    Api, Error, Resource as _, ResourceExt as _,
    api::{Patch, PatchParams},
};
use tokio::time::{sleep, timeout};

use crate::Context;

/// Namespace of the leases of nodes.
const LEASES: &str = "kube-node-lease";
/// Seconds after which a cluster considers a silent node lost.
const LEASE_SECONDS: i32 = 40;
/// Interval of the renewals, as kubelets have it: a quarter of the lease.
const LEASE_INTERVAL: Duration = Duration::from_secs(10);

/// Renews the lease of a node for ever.
pub(super) async fn renew_regularly(context: Arc<Context>, node: Arc<Node>) {
    loop {
        match timeout(LEASE_INTERVAL, renew(&context, &node)).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => tracing::debug!(%error, "cannot renew the lease of a virtual node"),
            Err(_) => tracing::debug!("the API server doesn't respond"),
        }
        sleep(LEASE_INTERVAL).await;
    }
}
async fn renew(context: &Context, node: &Node) -> Result<(), Error> {
    let name = node.name_any();
    let owner = node.owner_ref(&());
    let lease = Lease {
        metadata: ObjectMeta {
            name: Some(name.clone()),
            owner_references: owner.map(|owner| vec![owner]),
            ..ObjectMeta::default()
        },
        spec: Some(LeaseSpec {
            holder_identity: Some(name.clone()),
            lease_duration_seconds: Some(LEASE_SECONDS),
            renew_time: Some(MicroTime(context.timestamp())),
            ..LeaseSpec::default()
        }),
    };
    let leases = Api::<Lease>::namespaced(context.client.clone(), LEASES);
    leases.patch(&name, &PatchParams::apply("tombolo").force(), &Patch::Apply(&lease)).await.map(drop)
}
