//! Copies of this program's tables as objects of the cluster, for `kubectl get`. Changes to them have no effect.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use kube::api::{ApiResource, DeleteParams, DynamicObject, Patch, PatchParams};
use kube::runtime::watcher;
use kube::{Api, Client, Error, ResourceExt as _};
use serde_json::{Value, json};
use tokio::sync::{Notify, watch};
use tokio::time::sleep;

use super::errors::unless_missing;
use super::watched::Watched;

const GROUP: &str = "tombolo.io";
const VERSION: &str = "v1";

/// Pause after a failed call, and between two updates.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// The fields of each object, such as `spec`, by its name.
pub type CopiedRows = BTreeMap<String, Value>;

/// Copies of one kind.
pub struct Copies {
    api: Api<DynamicObject>,
    resource: ApiResource,
    /// The label of these copies, with its value. Others are left alone.
    label: (&'static str, String),
    objects: Watched<DynamicObject>,
}

impl Copies {
    /// Returns whether the cluster has the definition of a kind, by its plural, once the API server tells.
    pub async fn is_defined(client: &Client, plural: &str) -> bool {
        loop {
            match unless_missing(client.list_api_group_resources(&format!("{GROUP}/{VERSION}")).await) {
                Ok(known) => {
                    return known.is_some_and(|known| known.resources.iter().any(|resource| resource.name == plural));
                }
                Err(error) => {
                    tracing::debug!(%error, plural, "couldn't list the cluster's resource kinds; will try again");
                }
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Follows the copies with a label; notifies `changed` of each change.
    pub async fn follow(
        client: Client,
        kind: &str,
        plural: &str,
        label: (&'static str, String),
        changed: Arc<Notify>,
    ) -> Self {
        let resource = ApiResource {
            group: GROUP.to_owned(),
            version: VERSION.to_owned(),
            api_version: format!("{GROUP}/{VERSION}"),
            kind: kind.to_owned(),
            plural: plural.to_owned(),
        };
        let api = Api::<DynamicObject>::all_with(client, &resource);
        let own = watcher::Config::default().labels(&format!("{}={}", label.0, label.1));
        let objects = Watched::of(api.clone(), own, changed, resource.clone());
        objects.ready().await;
        Self { api, resource, label, objects }
    }

    /// Writes changed copies, and deletes those without a row. With a finalizer, an object that somebody deletes stays
    /// until its row is gone. Returns the names of such objects.
    ///
    /// # Errors
    /// The first failed call; the next update repeats it.
    pub async fn update(&self, rows: &CopiedRows, finalizer: Option<&str>) -> Result<Vec<String>, Error> {
        let known: BTreeMap<_, _> = self.objects.all().into_iter().map(|object| (object.name_any(), object)).collect();
        let mut deleted = Vec::new();
        for (name, row) in rows {
            let object = known.get(name);
            if object.is_some_and(|object| object.metadata.deletion_timestamp.is_some()) {
                deleted.push(name.clone());
                continue;
            }
            let fields = row.as_object().into_iter().flatten();
            if object.is_some_and(|object| fields.clone().all(|(field, value)| object.data[field] == *value)) {
                continue;
            }
            let finalizers: Vec<_> = finalizer.into_iter().collect();
            let mut written = json!({
                "apiVersion": self.resource.api_version, "kind": self.resource.kind,
                "metadata": {"name": name, "finalizers": finalizers, "labels": {(self.label.0): self.label.1}},
            });
            for (field, value) in fields {
                written[field] = value.clone();
            }
            self.api.patch(name, &PatchParams::apply(GROUP).force(), &Patch::Apply(written)).await?;
        }
        for (name, object) in known.iter().filter(|(name, _)| !rows.contains_key(*name)) {
            if !object.finalizers().is_empty() {
                let without: Value = json!({"metadata": {"finalizers": []}});
                let patched = self.api.patch(name, &PatchParams::default(), &Patch::Merge(without)).await;
                unless_missing(patched.map(drop))?;
            }
            if object.metadata.deletion_timestamp.is_none() {
                unless_missing(self.api.delete(name, &DeleteParams::default()).await.map(drop))?;
            }
        }
        Ok(deleted)
    }
}

/// Keeps copies up to date until the sender of the rows is gone, if the cluster has the definition of their kind.
pub(crate) async fn run(
    client: Client,
    kind: &str,
    plural: &str,
    label: (&'static str, String),
    mut rows: watch::Receiver<CopiedRows>,
) {
    if !Copies::is_defined(&client, plural).await {
        tracing::info!(
            kind,
            "the cluster does not define this kind of resource: apply its definition from deploy/kubernetes"
        );
        return;
    }
    let changed = Arc::new(Notify::new());
    let copies = Copies::follow(client, kind, plural, label, Arc::clone(&changed)).await;
    loop {
        let wanted = rows.borrow_and_update().clone();
        let result = copies.update(&wanted, None).await;
        sleep(RETRY_PAUSE).await;
        if let Err(error) = result {
            tracing::debug!(%error, kind, "couldn't update the Kubernetes objects; will try again");
            continue;
        }
        tokio::select! {
            () = changed.notified() => {}
            changed = rows.changed() => if changed.is_err() { return },
        }
    }
}
