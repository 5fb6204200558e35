//! Splits texts into objects, and sorts out those that are no part of an application.

use std::{
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
};

use intent::yaml::{Node, Value};
use k8s_openapi::{api::networking::v1::NetworkPolicySpec, apimachinery::pkg::apis::meta::v1::ObjectMeta};

use crate::{
    MAX_TEXT,
    decode::{check_keys, decode},
    kinds::{Class, Kind, classify},
    report::{At, Report},
    tree,
};

/// The most nested `List`s; people write one.
const MAX_LISTS: usize = 8;

/// The annotation of objects that Helm creates at certain times only; `helm template` prints them all.
const HOOK: &str = "helm.sh/hook";

/// An object that is a part of the application.
#[derive(Debug)]
pub(crate) struct Object {
    pub(crate) kind: Kind,
    pub(crate) name: String,
    /// Its namespace, if the manifest has one.
    pub(crate) namespace: Option<String>,
    pub(crate) meta: ObjectMeta,
    pub(crate) at: At,
}

/// Reads objects of a cluster. Messages name no source.
pub(crate) fn read_values(values: Vec<serde_json::Value>, report: &Rc<Report>) -> Vec<Object> {
    let mut objects = Vec::new();
    values.into_iter().for_each(|value| split(tree::from_json(value), None, 0, "", report, &mut objects));
    objects
}

/// Reads the objects of all sources.
pub(crate) fn read(sources: &[(String, String)], report: &Rc<Report>) -> Vec<Object> {
    let place = |source: &str, at| At::object(report, "", source, "", Node::empty(at));
    let size: usize = sources.iter().map(|(_, text)| text.len()).sum();
    if size > MAX_TEXT {
        let names = sources.iter().take(1).map(|(name, _)| name.as_str()).collect::<String>();
        place(&names, None).refuse(format!("the manifests total {size} bytes, more than the limit of {MAX_TEXT}"));
        return Vec::new();
    }
    let mut objects = Vec::new();
    for (source, text) in sources {
        match tree::read(text) {
            Ok(documents) => {
                documents.into_iter().for_each(|node| split(node, None, 0, source, report, &mut objects));
            }
            Err(unreadable) => {
                let template = if text.contains("{{") {
                    ": this is a template, so submit the output of 'helm template' instead"
                } else {
                    ""
                };
                place(source, unreadable.at).refuse(format!("{}{template}", unreadable.why));
            }
        }
    }
    without_copies(without_owned(objects))
}

/// Adds the object in a document, or the objects of a list.
fn split(
    mut node: Node,
    parent: Option<(&str, &str)>,
    depth: usize,
    source: &str,
    report: &Rc<Report>,
    objects: &mut Vec<Object>,
) {
    let text = |key| node.text(key).map(str::to_owned);
    // The items of a list such as `PodList` may omit their kind.
    let kind = text("kind").or(parent.map(|(_, kind)| kind.to_owned()).filter(|kind| !kind.is_empty()));
    let api_version = text("apiVersion").or(parent.map(|(version, _)| version.to_owned()));
    let (Some(kind), Some(api_version)) = (kind, api_version) else {
        At::object(report, "", source, "", node)
            .refuse("this is not a Kubernetes object: 'apiVersion' and 'kind' are missing");
        return;
    };
    if let Some(item) = kind.strip_suffix("List")
        && let Some(Node { value: Value::List(items), .. }) = node.get("items")
    {
        if depth >= MAX_LISTS {
            At::object(report, source, &kind, "", node).refuse("too many nested lists");
            return;
        }
        for node in items.clone() {
            split(node, Some((&api_version, item)), depth + 1, source, report, objects);
        }
        return;
    }
    // These hold a cluster's records, not the wishes of the user.
    node.remove("status");
    let mut meta = node.get("metadata").cloned();
    if let Some(meta) = &mut meta {
        meta.remove("managedFields");
    }
    match kind.as_str() {
        "Secret" => tree::unwrap_lines(&mut node, "data"),
        "ConfigMap" => tree::unwrap_lines(&mut node, "binaryData"),
        _ => {}
    }
    let named = |key| meta.as_ref().and_then(|meta| meta.text(key)).map(str::to_owned);
    let name = named("name").or_else(|| Some(named("generateName")?.trim_end_matches('-').to_owned()));
    let at = At::object(report, source, &kind, name.as_deref().unwrap_or_default(), node);
    let kind = match classify(&api_version, &kind) {
        Class::Part(kind) => kind,
        Class::LeftOut(note) => return at.note(note),
        Class::NetworkPolicy => return check_policy(&at),
        Class::Refused(why) => return at.refuse(why),
    };
    let Some(name) = name else { return at.refuse("metadata.name is missing") };
    let has_spec = !matches!(kind, Kind::ConfigMap | Kind::Secret);
    if has_spec {
        check_keys(at.node(), &["apiVersion", "kind", "metadata", "spec"], &at);
    }
    let meta = match &meta {
        Some(meta) => decode::<ObjectMeta>(meta, &at.field("metadata")),
        None => Some(ObjectMeta::default()),
    };
    let Some(meta) = meta else { return };
    if let Some(hook) = meta.annotations.iter().flatten().find(|(name, _)| *name == HOOK).map(|(_, hook)| hook)
        && !hook.split(',').any(|hook| ["pre-install", "post-install"].contains(&hook.trim()))
    {
        return at
            .note(format!("left out: Helm uses this object only for the hook '{hook}', which Tombolo doesn't run"));
    }
    let namespace = meta.namespace.clone().filter(|namespace| !namespace.is_empty());
    objects.push(Object { kind, name, namespace, meta, at });
}

/// Removes objects whose controller is there too: `kubectl get all -o yaml` prints a Deployment with its pods.
fn without_owned(mut objects: Vec<Object>) -> Vec<Object> {
    let names: BTreeSet<_> = objects.iter().map(|object| (object.at.kind().to_owned(), object.name.clone())).collect();
    objects.retain(|object| {
        let mut owners = object.meta.owner_references.iter().flatten();
        !owners.any(|owner| owner.controller == Some(true) && names.contains(&(owner.kind.clone(), owner.name.clone())))
    });
    objects
}

/// Removes repeated objects, and reports those that differ.
fn without_copies(objects: Vec<Object>) -> Vec<Object> {
    let mut kept: Vec<Object> = Vec::new();
    let mut known = BTreeMap::new();
    for object in objects {
        let key = (object.kind, object.name.clone(), object.namespace.clone());
        let is_generated = object.meta.generate_name.is_some();
        match known.get(&key).and_then(|index: &usize| kept.get(*index)).filter(|_| !is_generated) {
            Some(other) if other.at.node() == object.at.node() => {}
            Some(other) => object.at.refuse(format!(
                "another object in '{}' has the same kind and name: submit only one of them",
                other.at.source()
            )),
            None => {
                known.insert(key, kept.len());
                kept.push(object);
            }
        }
    }
    kept
}

/// Refuses a NetworkPolicy that isolates pods. Many charts have one by default that admits everybody.
fn check_policy(at: &At) {
    let Some(spec) = at.node().get("spec").and_then(|spec| decode(spec, &at.field("spec"))) else {
        return at.note("left out: it has no rules");
    };
    let NetworkPolicySpec { egress, ingress, policy_types, pod_selector: _ } = spec;
    let egress = egress.unwrap_or_default();
    let ingress = ingress.unwrap_or_default();
    let types = policy_types.unwrap_or_default();
    let has_type = |name: &str, usual| if types.is_empty() { usual } else { types.iter().any(|own| own == name) };
    let admits_all = !ingress.is_empty() && ingress.iter().all(|rule| rule.from.as_ref().is_none_or(Vec::is_empty));
    let reaches_all = egress
        .iter()
        .any(|rule| rule.to.as_ref().is_none_or(Vec::is_empty) && rule.ports.as_ref().is_none_or(Vec::is_empty));
    if has_type("Ingress", true) && !admits_all || has_type("Egress", !egress.is_empty()) && !reaches_all {
        at.refuse(
            "Tombolo doesn't enforce network policies: remove this object. Pods that you submit separately don't reach \
             each other, and the annotation tombolo.io/reach limits their internet access",
        );
    } else {
        at.note("left out: it admits connections from everywhere");
    }
}
