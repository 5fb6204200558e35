//! Checks and defaults for new objects: names, namespaces, quotas and RuntimeClasses. Messages are those of Kubernetes.

use kernel::Quantity;
use serde_json::{Value, json};

use crate::{
    ApiServer, NAMESPACES,
    objects::{Refused, has_ended, items, names},
};

/// Most bytes of all values in a Secret.
const MAX_SECRET: usize = 1 << 20;
/// The first version with sidecars.
const SIDECARS: u32 = 29;

/// The HTTP status and the message of a refusal.
pub(crate) struct Refusal(pub(crate) Refused, pub(crate) String);

impl From<Refused> for Refusal {
    fn from(status: Refused) -> Self {
        Self(status, format!("refused with {status}"))
    }
}

impl ApiServer {
    /// Checks a new object, and adds its defaults.
    pub(crate) fn check_new(&self, path: &str, object: &mut Value) -> Result<(), Refusal> {
        let (namespace, name) = names(path);
        let kind = path.rsplit('/').nth(1).unwrap();
        let name = name.unwrap();
        if !is_valid(kind, name) {
            return Err(Refusal(422, format!("metadata.name: Invalid value: \"{name}\"")));
        }
        if kind == "namespaces" {
            object["spec"]["finalizers"] = json!(["kubernetes"]);
        }
        let Some(namespace) = namespace else { return Ok(()) };
        let found = self.find(&format!("{NAMESPACES}/{namespace}"));
        let found = found.ok_or_else(|| Refusal(404, format!("namespaces \"{namespace}\" not found")))?;
        if !found["metadata"]["deletionTimestamp"].is_null() {
            let text = format!("unable to create new content in namespace {namespace} because it is being terminated");
            return Err(Refusal(403, text));
        }
        match kind {
            "pods" => self.complete_pod(object)?,
            // An address of the loopback network, so that it belongs to no other machine.
            "services" => {
                object["spec"]["clusterIP"] = json!(format!("127.96.{}.{}", self.version() / 256, self.version() % 256))
            }
            "secrets" if secret_bytes(object) > MAX_SECRET => return Err(Refusal(422, "data: Too long".to_owned())),
            _ => {}
        }
        self.check_quotas(namespace, kind, object)
    }

    fn complete_pod(&self, pod: &mut Value) -> Result<(), Refusal> {
        pod["status"] = json!({"phase": "Pending"});
        let spec = &mut pod["spec"];
        for (field, default) in [("serviceAccountName", "default"), ("restartPolicy", "Always")] {
            if spec[field].is_null() {
                spec[field] = json!(default);
            }
        }
        if self.minor < SIDECARS {
            for init in spec.get_mut("initContainers").and_then(Value::as_array_mut).into_iter().flatten() {
                init.as_object_mut().unwrap().remove("restartPolicy");
            }
        }
        if let Some(name) = spec["priorityClassName"].as_str() {
            let class = self.find(&format!("/apis/scheduling.k8s.io/v1/priorityclasses/{name}"));
            let class = class.ok_or_else(|| Refusal(403, format!("no PriorityClass with name {name} was found")))?;
            spec["priority"] = class["value"].clone();
        }
        if let Some(name) = spec["runtimeClassName"].as_str() {
            let class = self.find(&format!("/apis/node.k8s.io/v1/runtimeclasses/{name}"));
            let class =
                class.ok_or_else(|| Refusal(403, format!("pod rejected: RuntimeClass \"{name}\" not found")))?;
            spec["overhead"] = class["overhead"]["podFixed"].clone();
        }
        Ok(())
    }

    fn check_quotas(&self, namespace: &str, kind: &str, object: &Value) -> Result<(), Refusal> {
        let usage = |object: &Value, resource: &str| match (kind, resource.split_once('.')) {
            ("pods", Some(("limits", name))) if !has_ended(object) => total(object, "limits", name),
            ("persistentvolumeclaims", Some(("requests", "storage"))) => {
                amount(&object["spec"]["resources"]["requests"]["storage"])
            }
            _ => Quantity::ZERO,
        };
        let others = self.list(&format!("{NAMESPACES}/{namespace}/{kind}"));
        for quota in self.list(&format!("{NAMESPACES}/{namespace}/resourcequotas")) {
            for (resource, most) in quota["spec"]["hard"].as_object().into_iter().flatten() {
                let all = others.iter().chain([object]).map(|other| usage(other, resource));
                if all.fold(Quantity::ZERO, Quantity::saturating_add) > amount(most) {
                    return Err(Refusal(403, format!("exceeded quota: {namespace}, limited: {resource}={most}")));
                }
            }
        }
        Ok(())
    }
}

/// Reads an amount; a missing one is zero.
pub(crate) fn amount(text: &Value) -> Quantity {
    text.as_str().map_or(Quantity::ZERO, |text| text.parse().unwrap())
}

/// Returns the `limits` or `requests` of a pod for a resource, with its overhead. A limit stands in for a missing request.
pub(crate) fn total(pod: &Value, part: &str, resource: &str) -> Quantity {
    let of = |container: &Value| {
        let resources = &container["resources"];
        amount(resources[part].get(resource).unwrap_or(&resources["limits"][resource]))
    };
    let mut sidecars = Quantity::ZERO;
    let mut most = Quantity::ZERO;
    for init in items(&pod["spec"]["initContainers"]) {
        most = most.max(sidecars.saturating_add(of(init)));
        if init["restartPolicy"] == "Always" {
            sidecars = sidecars.saturating_add(of(init));
        }
    }
    let together = items(&pod["spec"]["containers"]).map(of).fold(sidecars, Quantity::saturating_add);
    together.max(most).saturating_add(amount(&pod["spec"]["overhead"][resource]))
}

/// Returns whether an object of a kind may have a name.
fn is_valid(kind: &str, name: &str) -> bool {
    let is_label = |text: &str| {
        let has_letters = text.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-');
        has_letters && !text.is_empty() && text.trim_matches('-') == text
    };
    match kind {
        "services" => is_label(name) && name.len() <= 63 && name.starts_with(|c: char| c.is_ascii_lowercase()),
        "namespaces" => is_label(name) && name.len() <= 63,
        _ => name.split('.').all(is_label) && name.len() <= 253,
    }
}

fn secret_bytes(secret: &Value) -> usize {
    let values = secret["data"].as_object().into_iter().flat_map(|data| data.values());
    values.map(|base64| base64.as_str().unwrap().trim_end_matches('=').len() * 3 / 4).sum()
}
