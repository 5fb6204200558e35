//! Removes the objects of deleted owners and namespaces, as the controllers of a cluster do.

use std::sync::Arc;

use serde_json::json;

use crate::{
    ApiServer, NAMESPACES,
    objects::{items, names},
};

/// Runs for ever. An object with a finalizer keeps its namespace.
pub async fn run(api: Arc<ApiServer>) {
    let mut changes = api.changes();
    loop {
        changes.mark_unchanged();
        let all = api.all();
        for (path, object) in &all {
            let is_deleted = !object["metadata"]["deletionTimestamp"].is_null();
            let namespace = names(path).0.and_then(|name| all.get(&format!("{NAMESPACES}/{name}")));
            let is_evicted = namespace.is_some_and(|namespace| !namespace["metadata"]["deletionTimestamp"].is_null());
            let owners: Vec<_> = items(&object["metadata"]["ownerReferences"]).map(|owner| &owner["uid"]).collect();
            let is_orphan =
                !owners.is_empty() && !all.values().any(|object| owners.contains(&&object["metadata"]["uid"]));
            if !is_deleted && (is_evicted || is_orphan) {
                api.delete(path, &json!({})).unwrap();
            }
            let name = path.strip_prefix(NAMESPACES).and_then(|name| name.strip_prefix('/'));
            let is_empty = |name: &str| !name.contains('/') && !all.keys().any(|key| names(key).0 == Some(name));
            if is_deleted && name.is_some_and(is_empty) {
                api.edit(path, |namespace| namespace["spec"]["finalizers"] = json!([]));
            }
        }
        changes.changed().await.unwrap();
    }
}
