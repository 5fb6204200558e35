//! Reads the objects of dynamic resource allocation (DRA), if the cluster has them and this node may read them.

use std::sync::Arc;
use std::time::Duration;

use kube::api::{ApiResource, DynamicObject, ListParams};
use kube::runtime::watcher;
use kube::{Api, Client};
use tokio::sync::{Notify, watch};

use super::resource_claims::Devices;
use crate::cluster::errors::{message, unless_missing, with_timeout};
use crate::{ClusterAccess, ClusterVersion, Right, Watched};

const GROUP: &str = "resource.k8s.io";
/// The kinds that [`Devices::read`] takes, in its order.
const KINDS: [(&str, &str); 3] =
    [("DeviceClass", "deviceclasses"), ("ResourceSlice", "resourceslices"), ("ResourceClaim", "resourceclaims")];
/// Pause before this node looks again whether it may read the objects: operators add rights while it runs.
const RETRY_PAUSE: Duration = Duration::from_secs(60);

/// The result of a look at the objects.
pub(super) enum Found {
    /// The cluster has no such objects.
    NoApi,
    /// This node's account lacks rights.
    Denied,
    Devices(Devices),
}

/// Reads all objects once.
pub(super) async fn read(access: &ClusterAccess) -> Result<Found, String> {
    if access.version < ClusterVersion::DYNAMIC_RESOURCES {
        return Ok(Found::NoApi);
    }
    let right = |plural: &str, verb: &str| Right {
        group: GROUP.to_owned(),
        resource: plural.to_owned(),
        verb: verb.to_owned(),
    };
    let rights = KINDS.iter().flat_map(|(_, plural)| [right(plural, "list"), right(plural, "watch")]);
    if !access.missing_rights(rights.collect()).await?.is_empty() {
        return Ok(Found::Denied);
    }
    let mut lists = [const { Vec::new() }; 3];
    for (list, kind) in lists.iter_mut().zip(KINDS) {
        let listed = with_timeout(api(&access.client, kind).0.list(&ListParams::default())).await;
        let Some(listed) = unless_missing(listed).map_err(|error| message(&error))? else { return Ok(Found::NoApi) };
        *list = listed.items.into_iter().map(Arc::new).collect();
    }
    Ok(Found::Devices(Devices::read(&lists)))
}

/// Keeps the devices up to date, for ever. A cluster whose objects this node can't read has none.
pub(crate) async fn follow(access: ClusterAccess, devices: watch::Sender<Option<Devices>>) {
    let publish = |found: Devices| {
        devices.send_if_modified(|known| known.replace(found.clone()) != Some(found));
    };
    loop {
        match read(&access).await {
            Ok(Found::Devices(found)) => break publish(found),
            Ok(Found::NoApi | Found::Denied) => {}
            Err(error) => tracing::debug!(error, "couldn't read the cluster's devices; will try again"),
        }
        publish(Devices::default());
        tokio::time::sleep(RETRY_PAUSE).await;
    }
    let changed = Arc::new(Notify::new());
    let watched = KINDS.map(|kind| {
        let (api, resource) = api(&access.client, kind);
        Watched::of(api, watcher::Config::default(), Arc::clone(&changed), resource)
    });
    for objects in &watched {
        objects.ready().await;
    }
    loop {
        publish(Devices::read(&watched.each_ref().map(Watched::all)));
        changed.notified().await;
    }
}

fn api(client: &Client, (kind, plural): (&str, &str)) -> (Api<DynamicObject>, ApiResource) {
    let resource = ApiResource {
        group: GROUP.to_owned(),
        version: "v1".to_owned(),
        api_version: format!("{GROUP}/v1"),
        kind: kind.to_owned(),
        plural: plural.to_owned(),
    };
    (Api::all_with(client.clone(), &resource), resource)
}
