//! Environment variables, and the facts about a pod that variables and files can contain.

use std::collections::BTreeMap;

use intent::INDEX_VARIABLE;
use k8s_openapi::api::core::v1::{
    ConfigMapEnvSource, ConfigMapKeySelector, Container, EnvFromSource, EnvVar, EnvVarSource, ObjectFieldSelector,
    ResourceFieldSelector, SecretEnvSource, SecretKeySelector,
};
use kernel::Quantity;
use rear_proto::{
    limits::MAX_ARGUMENTS,
    pod::{Value, Variable},
};

use crate::{kinds::Kind, report::At, resources::quantity, scope::Scope};

/// The most variables of a container.
const MAX_VARIABLES: usize = 4 * MAX_ARGUMENTS;

/// Returns the variables of a container: those of Services, then those of whole objects, then its own.
pub(crate) fn read(container: &Container, at: &At, scope: &mut Scope<'_>) -> Vec<Variable> {
    let mut variables = scope.service_links.to_vec();
    for (index, source) in container.env_from.iter().flatten().enumerate() {
        let EnvFromSource { config_map_ref, prefix, secret_ref } = source;
        let at = at.field("envFrom").item(index);
        let maps = config_map_ref.iter().map(|ConfigMapEnvSource { name, optional }| (Kind::ConfigMap, name, optional));
        let secrets = secret_ref.iter().map(|SecretEnvSource { name, optional }| (Kind::Secret, name, optional));
        for (kind, name, optional) in maps.chain(secrets) {
            let Some(data) = scope.data(kind, name, None, *optional, &at) else { continue };
            if data.len() > MAX_VARIABLES {
                at.refuse(format!("'{name}' has {} keys, more than the limit of {MAX_VARIABLES}", data.len()));
                continue;
            }
            for (key, bytes) in data {
                if !is_text(bytes) {
                    at.refuse(format!(
                        "the value of '{key}' is not text: mount it as a file, and list the other keys under env"
                    ));
                    continue;
                }
                let name = format!("{}{key}", prefix.as_deref().unwrap_or_default());
                variables.push(Variable { name, value: scope.contents.add(bytes) });
            }
        }
    }
    for (index, EnvVar { name, value, value_from }) in container.env.iter().flatten().enumerate() {
        let at = at.field("env").item(index);
        let value = match value_from {
            Some(source) => from(source, &container.name, &at.field("valueFrom"), scope),
            None => Some(Value::Text(value.clone().unwrap_or_default())),
        };
        variables.extend(value.map(|value| Variable { name: name.clone(), value }));
    }
    if let Some(index) = scope.instance.index.filter(|_| scope.template.object.kind() == "Job") {
        variables.push(Variable { name: INDEX_VARIABLE.to_owned(), value: Value::Text(index.to_string()) });
    }
    variables
}

fn from(source: &EnvVarSource, container: &str, at: &At, scope: &mut Scope<'_>) -> Option<Value> {
    let EnvVarSource { config_map_key_ref, field_ref, file_key_ref, resource_field_ref, secret_key_ref } = source;
    at.refuse_if(file_key_ref.is_some(), "fileKeyRef", "variables from files are not supported: use a ConfigMap");
    if let Some(ConfigMapKeySelector { key, name, optional }) = config_map_key_ref {
        return key_of(Kind::ConfigMap, name, key, *optional, &at.field("configMapKeyRef"), scope);
    }
    if let Some(SecretKeySelector { key, name, optional }) = secret_key_ref {
        return key_of(Kind::Secret, name, key, *optional, &at.field("secretKeyRef"), scope);
    }
    if let Some(field) = field_ref {
        return fact(field, &at.field("fieldRef"), scope);
    }
    resource_field_ref.as_ref().and_then(|field| amount(field, container, &at.field("resourceFieldRef"), scope))
}

fn key_of(kind: Kind, name: &str, key: &str, optional: Option<bool>, at: &At, scope: &mut Scope<'_>) -> Option<Value> {
    let data = scope.data(kind, name, Some(key), optional, at)?;
    match data.get(key) {
        Some(bytes) if is_text(bytes) => Some(scope.contents.add(bytes)),
        Some(_) => {
            at.field("key").refuse(format!("the value of '{key}' is not text: mount it as a file"));
            None
        }
        None => {
            at.refuse_if(optional != Some(true), "key", &format!("'{name}' has no key '{key}': add it there"));
            None
        }
    }
}

fn is_text(bytes: &[u8]) -> bool {
    std::str::from_utf8(bytes).is_ok() && !bytes.contains(&0)
}

/// Returns a fact about the pod (`metadata.name`).
pub(crate) fn fact(field: &ObjectFieldSelector, at: &At, scope: &mut Scope<'_>) -> Option<Value> {
    let ObjectFieldSelector { api_version: _, field_path } = field;
    let template = scope.template;
    if is_index(field) {
        // Each task gets the variable before all others.
        if template.tasks.as_ref().is_some_and(|tasks| tasks.indexed) {
            return Some(Value::Text(format!("$({INDEX_VARIABLE})")));
        }
        if let Some(index) = scope.instance.index.filter(|_| matches!(template.object.kind(), "Job" | "CronJob")) {
            return Some(Value::Text(index.to_string()));
        }
    }
    let keyed = |map: &str| {
        let key = field_path.strip_prefix(map)?.strip_circumfix("['", "']")?;
        Some(key.trim_matches('"').to_owned())
    };
    let labels = template.labels.iter().chain(&scope.instance.labels);
    let labels: BTreeMap<_, _> = labels.map(|(key, value)| (key.clone(), value.clone())).collect();
    // Bundled, because `$(NAME)` would be expanded in a text.
    let value_of = |map: &BTreeMap<String, String>, key: &str| map.get(key).cloned().unwrap_or_default();
    let value = match field_path.as_str() {
        "metadata.name" => Value::PodName,
        "metadata.uid" => {
            at.note("the replica's name is used as its uid");
            Value::PodName
        }
        "metadata.namespace" => Value::Text(template.namespace.clone()),
        "metadata.labels" => scope.contents.add(lines(&labels).as_bytes()),
        "metadata.annotations" => scope.contents.add(lines(&template.annotations).as_bytes()),
        "spec.nodeName" => Value::NodeName,
        "spec.serviceAccountName" => {
            let account = template.spec.service_account_name.as_ref().or(template.spec.service_account.as_ref());
            Value::Text(account.cloned().unwrap_or_else(|| "default".to_owned()))
        }
        "status.podIP" | "status.podIPs" => Value::PodIp,
        "status.hostIP" | "status.hostIPs" => {
            at.refuse("the host's address is not available: use status.podIP, or remove the variable");
            return None;
        }
        _ => match (keyed("metadata.labels"), keyed("metadata.annotations")) {
            (Some(key), _) => scope.contents.add(value_of(&labels, &key).as_bytes()),
            (None, Some(key)) => scope.contents.add(value_of(&template.annotations, &key).as_bytes()),
            (None, None) => {
                at.refuse("pods have no such field: use metadata.name, metadata.namespace or status.podIP");
                return None;
            }
        },
    };
    Some(value)
}

/// Returns labels or annotations in the format of Kubernetes' files.
fn lines(map: &BTreeMap<String, String>) -> String {
    map.iter().map(|(key, value)| format!("{key}={value:?}\n")).collect()
}

/// Returns an amount of resources, in units of its divisor.
pub(crate) fn amount(field: &ResourceFieldSelector, container: &str, at: &At, scope: &Scope<'_>) -> Option<Value> {
    let ResourceFieldSelector { container_name, divisor, resource } = field;
    let container = container_name.as_deref().filter(|name| !name.is_empty()).unwrap_or(container);
    let share = scope.shares.of(container);
    let Some((which, name)) = resource.split_once('.') else {
        at.field("resource").refuse("expected a resource such as limits.cpu");
        return None;
    };
    let amounts = if which == "requests" { [share.requests, share.limits] } else { [share.limits, scope.shares.total] };
    let pick = |resources: &kernel::Resources| match name {
        "cpu" => Some(resources.cpu),
        "memory" => Some(resources.memory),
        "ephemeral-storage" => Some(resources.storage),
        _ => None,
    };
    let Some([first, second]) = pick(&amounts[0]).zip(pick(&amounts[1])).map(|(first, second)| [first, second]) else {
        at.field("resource")
            .refuse("expected a request or limit for cpu, memory or ephemeral-storage, such as limits.cpu");
        return None;
    };
    let amount = if first.is_zero() { second } else { first };
    let divisor = match divisor {
        Some(divisor) => quantity(divisor, &at.field("divisor"))?,
        None => Quantity::ZERO,
    };
    let divisor = if divisor.is_zero() { Quantity::units(1) } else { divisor };
    Some(Value::Text(amount.nanos().div_ceil(divisor.nanos()).to_string()))
}

/// The annotation and the label with the index of a pod.
const INDEX_KEY: &str = "batch.kubernetes.io/job-completion-index";

/// Returns whether a field is the index of a pod in its Job.
pub(crate) fn is_index(field: &ObjectFieldSelector) -> bool {
    ["annotations", "labels"].iter().any(|map| field.field_path == format!("metadata.{map}['{INDEX_KEY}']"))
}
