//! Converts a Kubernetes pod to an intent.

use std::{collections::BTreeSet, fmt::Debug, time::Duration};

use k8s_openapi::api::{
    core::v1::{ConfigMap, Pod, PodSpec, Secret, Service, Volume},
    rbac::v1::RoleBinding,
};
use kernel::IntentId;
use kube::{
    Api, Error, ResourceExt as _,
    api::{ListParams, PostParams},
};
use orchestrator::intent::{Constraints, Image, Intent, MAX_WAIT};
use rear_proto::pod::{Value as PodValue, Variable, VolumeSource};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::{
    Context, Role,
    capacity_request::{capacity_request, object, reason},
    cluster_services,
    pod_id::PodId,
    services::is_headless,
};

/// Attempts to use a new right.
const GRANTED_WITHIN: u32 = 40;
/// The folder in which clusters mount the tokens of accounts, which are only valid there.
const ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
/// Longest name of an intent.
const MAX_NAME: usize = 63;
/// The most variables with Services in a container: they count towards the size of the pod.
const MAX_SERVICE_LINKS: usize = 256;

/// The variables through which programs find the API server.
const API_SERVER: [(&str, &str); 2] =
    [("KUBERNETES_SERVICE_HOST", cluster_services::API_SERVER), ("KUBERNETES_SERVICE_PORT", "443")];

/// An intent, with the bundles that it needs.
pub(crate) struct Application {
    pub(crate) intent: Intent,
    pub(crate) bundles: Vec<Vec<u8>>,
}

/// Converts a pod to an intent that runs it on a virtual node.
///
/// # Errors
/// A sentence for the pod's owner.
pub(crate) async fn application(context: &Context, pod: &Pod, claim: IntentId) -> Result<Application, String> {
    let client = &context.client;
    let namespace = pod.namespace().unwrap_or_default();
    let spec = pod.spec.clone().unwrap_or_default();
    let (maps, secrets) = references(&spec);
    let services = match spec.enable_service_links {
        Some(false) => Vec::new(),
        _ => {
            Api::<Service>::namespaced(client.clone(), &namespace)
                .list(&ListParams::default())
                .await
                .map_err(|error| format!("cannot list Services: {error}"))?
                .items
        }
    };
    let mut variables = service_links(&services);
    variables.extend(API_SERVER.map(|(name, value)| (name.to_owned(), value.to_owned())));
    if !(maps.is_empty() && secrets.is_empty()) {
        take_role(context, &namespace).await.map_err(|error| format!("cannot read ConfigMaps and Secrets: {error}"))?;
    }
    let mut written = object(pod, spec, &context.settings.address.to_string());
    if let Some(hosts) = pod.annotations().get(manifests::REACH) {
        written["metadata"]["annotations"] = json!({manifests::REACH: hosts});
    }
    let mut objects = vec![written];
    let maps_api = Api::<ConfigMap>::namespaced(client.clone(), &namespace);
    for name in maps {
        let found = read(&maps_api, &name).await.map_err(|error| unreadable("ConfigMap", &name, &error))?;
        let content = |config_map: ConfigMap| json!({"data": config_map.data, "binaryData": config_map.binary_data});
        objects.extend(found.map(|map| with_content("ConfigMap", &name, content(map))));
    }
    let secrets_api = Api::<Secret>::namespaced(client.clone(), &namespace);
    for name in secrets {
        let found = read(&secrets_api, &name).await.map_err(|error| unreadable("Secret", &name, &error))?;
        let content = |secret: Secret| json!({"data": secret.data, "type": secret.type_});
        objects.extend(found.map(|secret| with_content("Secret", &name, content(secret))));
    }
    let converted = manifests::convert_values("pod", objects, rand::random).map_err(|error| reason(&error))?;
    let mut intent = converted.intent;
    // An annotation can ask for GPUs, too.
    let bought_gpus = capacity_request(pod).map(|request| request.resources.gpu).unwrap_or_default();
    let id = PodId::of(pod);
    let machine = pod.spec.as_ref().and_then(|spec| spec.node_name.clone()).unwrap_or_default();
    for component in &mut intent.workloads {
        // Its own name may exist in several namespaces.
        component.workload.name = id.workload();
        component.workload.ports = Vec::new();
        component.workload.resources.gpu = component.workload.resources.gpu.max(bought_gpus);
        let Image::Pod(converted) = &mut component.workload.image else { continue };
        converted.all_ports = true;
        // Kubelets set them to the API server of their own cluster.
        for container in converted.init_containers.iter_mut().chain(&mut converted.containers) {
            let own = variables.iter().cloned().map(|(name, value)| Variable { name, value: PodValue::Text(value) });
            container.prepend_variables(own);
        }
        converted.hostname.get_or_insert_with(|| name_of(&pod.name_any()));
        let containers = converted.init_containers.iter_mut().chain(&mut converted.containers);
        let variables = containers.flat_map(|container| &mut container.env).map(|variable| &mut variable.value);
        let files = converted.volumes.iter_mut().filter_map(|volume| match &mut volume.source {
            VolumeSource::Files { files } => Some(files.iter_mut().map(|file| &mut file.content)),
            VolumeSource::Empty { .. } | VolumeSource::Kept { .. } | VolumeSource::Library { .. } => None,
        });
        for value in variables.chain(files.flatten()) {
            match value {
                PodValue::PodName => *value = PodValue::Text(pod.name_any()),
                PodValue::NodeName => *value = PodValue::Text(machine.clone()),
                PodValue::Text(_) | PodValue::Bundled(_) | PodValue::PodIp => {}
            }
        }
    }
    // Its node has the place and the price.
    let intent = Intent {
        name: name_of(&pod.name_any()),
        place: Constraints::default(),
        ceiling: None,
        gpu_ceiling: None,
        wait: Some(MAX_WAIT),
        priority: Default::default(),
        services: Vec::new(),
        namespace: Some(namespace),
        within: Some(claim),
        ..intent
    };
    Ok(Application { intent, bundles: converted.bundles })
}

/// Returns the variables through which programs find the Services of their namespace, as kubelets set them. Their values are names:
/// the addresses are only valid in the cluster. The Service `kubernetes` has [`API_SERVER`].
fn service_links(services: &[Service]) -> Vec<(String, String)> {
    let mut variables = Vec::new();
    for service in services.iter().filter(|service| !is_headless(service)) {
        let name = service.name_any();
        if name == "kubernetes" {
            continue;
        }
        let ports = service.spec.iter().flat_map(|spec| spec.ports.iter().flatten());
        let ports: Vec<_> =
            ports.filter(|port| port.protocol.as_deref().is_none_or(|protocol| protocol == "TCP")).collect();
        let Some(first) = ports.first() else { continue };
        let variable = |text: &str| text.to_uppercase().replace('-', "_");
        let prefix = format!("{}_SERVICE", variable(&name));
        variables.push((format!("{prefix}_HOST"), name));
        variables.push((format!("{prefix}_PORT"), first.port.to_string()));
        for port in &ports {
            let named = port.name.iter().filter(|name| !name.is_empty());
            variables.extend(named.map(|name| (format!("{prefix}_PORT_{}", variable(name)), port.port.to_string())));
        }
    }
    if variables.len() > MAX_SERVICE_LINKS { Vec::new() } else { variables }
}

/// Gives this program the right to read ConfigMaps and Secrets in a namespace.
async fn take_role(context: &Context, namespace: &str) -> Result<(), Error> {
    let Some(Role { name, namespace: own, account }) = &context.settings.role else { return Ok(()) };
    let binding = kubernetes::role_binding(name, own, account);
    let bindings = Api::<RoleBinding>::namespaced(context.client.clone(), namespace);
    match bindings.create(&PostParams::default(), &binding).await {
        Err(Error::Api(status)) if status.code == 409 => Ok(()),
        result => result.map(drop),
    }
}

/// Reads an object. The API server grants the rights of a new role binding after a moment.
async fn read<K: Clone + Debug + DeserializeOwned>(api: &Api<K>, name: &str) -> Result<Option<K>, Error> {
    for _ in 0..GRANTED_WITHIN {
        match api.get_opt(name).await {
            Err(Error::Api(status)) if status.code == 403 => tokio::time::sleep(Duration::from_millis(50)).await,
            result => return result,
        }
    }
    api.get_opt(name).await
}

/// Returns a ConfigMap or Secret with the fields of `content`.
fn with_content(kind: &str, name: &str, mut content: Value) -> Value {
    content["apiVersion"] = json!("v1");
    content["kind"] = json!(kind);
    content["metadata"] = json!({"name": name});
    content
}

fn unreadable(kind: &str, name: &str, error: &Error) -> String {
    format!("cannot read {kind} '{name}': {error}")
}

/// Returns the names of the ConfigMaps and Secrets that a pod uses.
fn references(spec: &PodSpec) -> (BTreeSet<String>, BTreeSet<String>) {
    let mut maps = BTreeSet::new();
    let mut secrets = BTreeSet::new();
    for container in spec.containers.iter().chain(spec.init_containers.iter().flatten()) {
        for source in container.env.iter().flatten().filter_map(|variable| variable.value_from.as_ref()) {
            maps.extend(source.config_map_key_ref.iter().map(|reference| reference.name.clone()));
            secrets.extend(source.secret_key_ref.iter().map(|reference| reference.name.clone()));
        }
        for source in container.env_from.iter().flatten() {
            maps.extend(source.config_map_ref.iter().map(|reference| reference.name.clone()));
            secrets.extend(source.secret_ref.iter().map(|reference| reference.name.clone()));
        }
    }
    let containers = || spec.containers.iter().chain(spec.init_containers.iter().flatten());
    let mounts = || containers().flat_map(|container| container.volume_mounts.iter().flatten());
    let is_token = |volume: &&Volume| mounts().any(|mount| mount.name == volume.name && mount.mount_path == ACCOUNT);
    for volume in spec.volumes.iter().flatten().filter(|volume| !is_token(volume)) {
        maps.extend(volume.config_map.iter().map(|reference| reference.name.clone()));
        secrets.extend(volume.secret.iter().filter_map(|reference| reference.secret_name.clone()));
        for source in volume.projected.iter().flat_map(|projected| projected.sources.iter().flatten()) {
            maps.extend(source.config_map.iter().map(|reference| reference.name.clone()));
            secrets.extend(source.secret.iter().map(|reference| reference.name.clone()));
        }
    }
    secrets.extend(spec.image_pull_secrets.iter().flatten().map(|secret| secret.name.clone()));
    (maps, secrets)
}

/// Returns a valid name for an intent or a machine.
fn name_of(pod: &str) -> String {
    let name: String = pod.chars().map(|c| if c == '.' { '-' } else { c }).take(MAX_NAME).collect();
    name.trim_end_matches('-').to_owned()
}
