//! The objects of an API server in memory, with the rules for their changes on which tests rely.

use std::collections::BTreeMap;

use k8s_openapi::jiff::Timestamp;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::sync::watch;

use crate::{
    clock::{Clock, timestamp},
    selectors::{Query, is_selected},
};

/// The collection of all nodes.
pub const NODES: &str = "/api/v1/nodes";
/// The collection of all namespaces.
pub const NAMESPACES: &str = "/api/v1/namespaces";
/// The collection of the pods in all namespaces.
pub const PODS: &str = "/api/v1/pods";

/// The HTTP status of a refusal.
pub(crate) type Refused = u16;

/// All objects by their paths, such as `/api/v1/namespaces/shop/pods/web`.
pub struct Objects {
    state: Mutex<State>,
    changes: watch::Sender<u64>,
    clock: Clock,
}

#[derive(Default)]
struct State {
    objects: BTreeMap<String, Value>,
    /// All changes; the number of those before an object's last one is its version.
    history: Vec<Change>,
    /// The fields that managers have applied, by the object's uid and the manager.
    applied: BTreeMap<(String, String), Value>,
}

/// A change of one object.
#[derive(Debug, Clone)]
pub(crate) struct Change {
    path: String,
    before: Option<Value>,
    after: Option<Value>,
}

impl Objects {
    pub(crate) fn new(clock: Clock) -> Self {
        Self { state: Mutex::default(), changes: watch::Sender::new(0), clock }
    }

    pub(crate) fn now(&self) -> Timestamp {
        timestamp((self.clock)())
    }

    /// Returns a channel that changes with each object.
    pub fn changes(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }

    /// Returns the number of changes so far, which is the version of a list.
    pub(crate) fn version(&self) -> usize {
        self.state.lock().history.len()
    }

    pub(crate) fn change(&self, number: usize) -> Option<Change> {
        self.state.lock().history.get(number).cloned()
    }

    /// Returns an object.
    pub fn find(&self, path: &str) -> Option<Value> {
        self.state.lock().objects.get(path).cloned()
    }

    /// Returns the objects of a collection, such as `/api/v1/pods`.
    pub fn list(&self, collection: &str) -> Vec<Value> {
        self.paths(collection).iter().filter_map(|path| self.find(path)).collect()
    }

    /// Returns the paths of the objects of a collection.
    pub fn paths(&self, collection: &str) -> Vec<String> {
        self.state.lock().objects.keys().filter(|path| is_in(path, collection)).cloned().collect()
    }

    /// Returns all objects with their paths.
    pub fn all(&self) -> BTreeMap<String, Value> {
        self.state.lock().objects.clone()
    }

    /// Returns all versions of an object, the first one first.
    pub fn versions(&self, path: &str) -> Vec<Value> {
        let state = self.state.lock();
        state.history.iter().filter(|change| change.path == path).filter_map(|change| change.after.clone()).collect()
    }

    /// Creates an object.
    pub fn create(&self, path: &str, mut object: Value) -> Result<Value, Refused> {
        if self.find(path).is_some() {
            return Err(409);
        }
        let metadata = &mut object["metadata"];
        let (namespace, name) = names(path);
        (metadata["namespace"], metadata["name"]) = (json!(namespace), json!(name));
        metadata["uid"] = json!(format!("00000000-0000-4000-8000-{:012x}", self.version()));
        metadata["creationTimestamp"] = json!(self.now());
        self.store(path, object);
        self.find(path).ok_or(500)
    }

    /// Changes an object that exists.
    pub fn edit(&self, path: &str, change: impl FnOnce(&mut Value)) {
        let mut object = self.find(path).unwrap();
        change(&mut object);
        self.store(path, object);
    }

    /// Merges a patch into an object; `part` is `status` for that subresource, which changes nothing else. A strategic patch
    /// changes only the conditions that it names.
    pub(crate) fn patch(
        &self,
        path: &str,
        part: Option<&str>,
        mut patch: Value,
        is_strategic: bool,
    ) -> Result<Value, Refused> {
        let mut object = self.find(path).ok_or(404_u16)?;
        if patch["metadata"]["uid"].is_string() && patch["metadata"]["uid"] != object["metadata"]["uid"] {
            return Err(409);
        }
        // Indexing would add the field as `null`, which removes the object's conditions.
        if let Some(changed) =
            patch.pointer_mut("/status/conditions").and_then(Value::as_array_mut).filter(|_| is_strategic)
        {
            let known = object["status"]["conditions"].as_array().cloned().unwrap_or_default();
            let stays = |known: &Value| !changed.iter().any(|condition| condition["type"] == known["type"]);
            let staying: Vec<_> = known.into_iter().filter(stays).collect();
            changed.extend(staying);
        }
        match part {
            Some(_) => merge(&mut object["status"], patch["status"].take()),
            None => merge(&mut object, patch),
        }
        self.store(path, object.clone());
        Ok(self.find(path).unwrap_or(object))
    }

    /// Records the fields that a manager applies to an object. Returns those of its last time.
    pub(crate) fn record_applied(&self, object: &Value, manager: &str, fields: Value) -> Option<Value> {
        self.state.lock().applied.insert((object["metadata"]["uid"].to_string(), manager.to_owned()), fields)
    }

    /// Applies the fields of a manager to an object that exists, as server-side apply does with `force`. Lists are atomic.
    pub(crate) fn apply(&self, path: &str, manager: &str, fields: Value) -> Result<Value, Refused> {
        let mut object = self.find(path).ok_or(404_u16)?;
        if fields["metadata"]["uid"].is_string() && fields["metadata"]["uid"] != object["metadata"]["uid"] {
            return Err(409);
        }
        if let Some(before) = self.record_applied(&object, manager, fields.clone()) {
            prune(&mut object, &before, &fields);
        }
        merge(&mut object, fields);
        self.store(path, object.clone());
        Ok(self.find(path).unwrap_or(object))
    }

    /// Deletes an object as `kubectl delete` does: finalizers keep it, and pods that run stay for their grace period.
    pub fn delete(&self, path: &str, options: &Value) -> Result<Value, Refused> {
        let mut object = self.find(path).ok_or(404_u16)?;
        let uid = &options["preconditions"]["uid"];
        if uid.is_string() && *uid != object["metadata"]["uid"] {
            return Err(409);
        }
        let has_grace = object["spec"]["nodeName"].is_string() && path.contains("/pods/") && !has_ended(&object);
        let own = object["spec"]["terminationGracePeriodSeconds"].as_u64().unwrap_or(30);
        let grace = if has_grace { options["gracePeriodSeconds"].as_u64().unwrap_or(own) } else { 0 };
        let metadata = &mut object["metadata"];
        if metadata["deletionTimestamp"].is_null() {
            metadata["deletionTimestamp"] = json!(self.now());
        }
        let before = metadata["deletionGracePeriodSeconds"].as_u64().unwrap_or(grace);
        metadata["deletionGracePeriodSeconds"] = json!(grace.min(before));
        self.store(path, object.clone());
        Ok(object)
    }

    /// Stores a version of an object, or removes it once nothing keeps it any more.
    fn store(&self, path: &str, mut object: Value) {
        let mut state = self.state.lock();
        let before = state.objects.get(path).cloned();
        if before.as_ref() == Some(&object) {
            return;
        }
        // Namespaces have finalizers in two places.
        let has_finalizers = ["metadata", "spec"].iter().any(|part| items(&object[part]["finalizers"]).count() > 0);
        let metadata = &mut object["metadata"];
        metadata["resourceVersion"] = json!((state.history.len() + 1).to_string());
        let is_kept = has_finalizers || metadata["deletionGracePeriodSeconds"].as_u64().is_some_and(|grace| grace > 0);
        let after = (metadata["deletionTimestamp"].is_null() || is_kept).then(|| object.clone());
        match &after {
            Some(object) => state.objects.insert(path.to_owned(), object.clone()),
            None => state.objects.remove(path),
        };
        // A watch reports the removed object with its last version.
        let before = if after.is_none() { Some(object) } else { before };
        state.history.push(Change { path: path.to_owned(), before, after });
        drop(state);
        self.changes.send_modify(|count| *count += 1);
    }
}

impl Change {
    /// Returns the event for a watch; `None` if the watch doesn't select the object.
    pub(crate) fn event(&self, collection: &str, query: &Query) -> Option<Value> {
        let selected = |object: &Option<Value>| object.clone().filter(|object| is_selected(object, query));
        let event = match (selected(&self.before), selected(&self.after)) {
            _ if !is_in(&self.path, collection) => return None,
            (None, Some(object)) => json!({"type": "ADDED", "object": object}),
            (Some(_), Some(object)) => json!({"type": "MODIFIED", "object": object}),
            (Some(object), None) => json!({"type": "DELETED", "object": object}),
            (None, None) => return None,
        };
        Some(event)
    }
}

/// Returns whether a pod or a node is ready.
pub fn is_ready(object: &Value) -> bool {
    items(&object["status"]["conditions"]).any(|item| item["type"] == "Ready" && item["status"] == "True")
}

/// Returns whether a pod has ended for good.
pub(crate) fn has_ended(pod: &Value) -> bool {
    pod["status"]["phase"] == "Succeeded" || pod["status"]["phase"] == "Failed"
}

/// Returns the items of a list that may be missing.
pub(crate) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Returns whether an object belongs to a collection, which may span all namespaces.
fn is_in(path: &str, collection: &str) -> bool {
    let (parent, _) = path.rsplit_once('/').unwrap();
    let across = parent.split_once("/namespaces/").and_then(|(group, rest)| Some((group, rest.split_once('/')?.1)));
    parent == collection || across.is_some_and(|(group, plural)| format!("{group}/{plural}") == collection)
}

/// Returns the namespace, if any, and the name of the object with a path.
pub(crate) fn names(path: &str) -> (Option<&str>, Option<&str>) {
    let namespace = path.split_once("/namespaces/").and_then(|(_, rest)| Some(rest.split_once('/')?.0));
    (namespace, path.rsplit('/').next())
}

/// Merges a patch as RFC 7396 describes it.
fn merge(object: &mut Value, patch: Value) {
    let Value::Object(patch) = patch else {
        *object = patch;
        return;
    };
    if !object.is_object() {
        *object = json!({});
    }
    for (field, value) in patch {
        match value {
            Value::Null => drop(object.as_object_mut().unwrap().remove(&field)),
            value => merge(&mut object[field], value),
        }
    }
}

/// Removes the fields that a manager has applied before, and no longer applies.
fn prune(object: &mut Value, before: &Value, now: &Value) {
    let Some(object) = object.as_object_mut() else { return };
    for (field, before) in before.as_object().into_iter().flatten() {
        if let Some(inner) = object.get_mut(field) {
            prune(inner, before, &now[field]);
            // Fields of others keep a map.
            if now[field].is_null() && inner.as_object().is_none_or(serde_json::Map::is_empty) {
                object.remove(field);
            }
        }
    }
}
