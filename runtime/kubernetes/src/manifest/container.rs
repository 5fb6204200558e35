//! One container of a pod.

use std::collections::BTreeMap;

use driver::image::{ImageConfig, full_name, search_path};
use driver::pod::{PodSpec, Pull, capabilities, limits};
use k8s_openapi::api::core::v1::{
    Capabilities, Container as ContainerObject, EnvVar, EnvVarSource, ExecAction, GRPCAction, HTTPGetAction,
    HTTPHeader, Lifecycle, LifecycleHandler, ObjectFieldSelector, Probe as ProbeObject, ResourceRequirements,
    SecretKeySelector, SecurityContext, SleepAction, TCPSocketAction,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use rear_proto::library::Reference;
use rear_proto::pod::{Check, Container, PreStop, Probe, Value};

use super::volumes::mount;
use super::{bundled, literal, quantity, restart_policy, worker};
use crate::cluster::version::ClusterVersion;

const LIBRARY_PATH: &str = "LD_LIBRARY_PATH";
/// GKE mounts NVIDIA's driver here, where only some images look for it.
const GPU_LIBRARIES: &str = "/usr/local/nvidia/lib64";

/// Refuses the settings that a cluster has only for whole pods, or for images.
fn check_own_settings(spec: &PodSpec, container: &Container) -> Result<(), String> {
    let name = &container.name;
    let own = container.restart.unwrap_or(spec.restart);
    let is_init = !container.sidecar && spec.pod.init_containers.iter().any(|init| init.name == *name);
    let fits = if is_init {
        own.after_failure() == spec.restart.after_failure()
    } else {
        restart_policy(own) == restart_policy(spec.restart)
    };
    if !fits {
        return Err(format!(
            "in a Kubernetes cluster, services that share a workload can't have different restart policies: give \
             '{name}' the same 'restart' as the others, or choose another provider"
        ));
    }
    if container.stop_signal.is_some() {
        return Err(format!(
            "a Kubernetes cluster can't change the stop signal of '{name}': set STOPSIGNAL in the image instead, or \
             choose another provider"
        ));
    }
    Ok(())
}

/// Returns a container; `values` collects those that only a Secret may hold.
pub(super) fn container(
    spec: &PodSpec,
    (container, image): (&Container, Option<&ImageConfig>),
    name: &str,
    version: ClusterVersion,
    values: &mut BTreeMap<String, Vec<u8>>,
) -> Result<ContainerObject, String> {
    check_own_settings(spec, container)?;
    let mut env = Vec::new();
    for variable in &search_path::resolve(container, image.and_then(|image| image.path.as_deref())) {
        let mut made = EnvVar { name: variable.name.clone(), ..EnvVar::default() };
        match &variable.value {
            Value::Text(text) => made.value = Some(text.clone()),
            Value::PodName => made.value = Some(literal(&spec.name)),
            Value::NodeName => made.value = Some(literal(&spec.node_name)),
            Value::PodIp => {
                let field = ObjectFieldSelector { field_path: "status.podIP".to_owned(), api_version: None };
                made.value_from = Some(EnvVarSource { field_ref: Some(field), ..EnvVarSource::default() });
            }
            Value::Bundled(number) => {
                let key = number.to_string();
                values.insert(key.clone(), bundled(spec, *number)?);
                let key = SecretKeySelector { name: format!("{name}-values"), key, optional: None };
                made.value_from = Some(EnvVarSource { secret_key_ref: Some(key), ..EnvVarSource::default() });
            }
        }
        env.push(made);
    }
    // Without the image's configuration, a value in the pod could hide the image's own.
    if let Some(image) = image.filter(|_| spec.place.gpus > 0) {
        add_gpu_libraries(&mut env, image);
    }
    let limits = limits(spec, container);
    let resources = BTreeMap::from([
        ("cpu".to_owned(), Quantity(format!("{}m", limits.cpu_millis))),
        ("memory".to_owned(), quantity(limits.memory_bytes)),
    ]);
    let always = container.always_pull || (spec.pull == Pull::Always && !spec.is_local_image(&container.image));
    let list = |texts: &[String]| Some(texts.to_vec()).filter(|texts| !texts.is_empty());
    let of_image = || image.and_then(|image| image.check.as_ref()).filter(|_| container.image_check).map(literal_probe);
    let mut made = ContainerObject {
        name: container.name.clone(),
        image: Some(image_name(spec, &container.image)),
        image_pull_policy: Some(if always { "Always" } else { "IfNotPresent" }.to_owned()),
        command: list(&container.command),
        args: list(&container.args),
        env: Some(env),
        working_dir: container.working_dir.clone(),
        volume_mounts: Some(container.mounts.iter().map(|asked| mount(spec, asked)).collect()),
        resources: Some(ResourceRequirements {
            limits: Some(resources.clone()),
            requests: Some(resources),
            ..ResourceRequirements::default()
        }),
        startup_probe: container.startup_probe.as_ref().map(probe),
        readiness_probe: container.readiness_probe.as_ref().map(probe).or_else(of_image),
        liveness_probe: container.liveness_probe.as_ref().map(probe),
        lifecycle: container
            .pre_stop
            .as_ref()
            .map(|action| Lifecycle { pre_stop: Some(before_stop(action, version)), ..Lifecycle::default() }),
        stdin: container.stdin.then_some(true),
        restart_policy: container.sidecar.then(|| "Always".to_owned()),
        security_context: Some(SecurityContext {
            allow_privilege_escalation: Some(false),
            capabilities: Some(Capabilities { add: Some(capabilities(container)), drop: Some(vec!["ALL".to_owned()]) }),
            privileged: Some(false),
            read_only_root_filesystem: Some(container.read_only),
            run_as_user: container.user.map(i64::from),
            run_as_group: container.group.map(i64::from),
            run_as_non_root: container.non_root.then_some(true),
            ..SecurityContext::default()
        }),
        ..ContainerObject::default()
    };
    if container.worker {
        worker::start(&mut made, container, image)?;
    }
    Ok(made)
}

fn add_gpu_libraries(env: &mut Vec<EnvVar>, image: &ImageConfig) {
    if env.iter().all(|variable| variable.name != LIBRARY_PATH) {
        let value = Some(literal(image.library_path.as_deref().unwrap_or_default()));
        env.push(EnvVar { name: LIBRARY_PATH.to_owned(), value, value_from: None });
    }
    let last = env.iter_mut().rfind(|variable| variable.name == LIBRARY_PATH);
    if let Some(folders) = last.and_then(|variable| variable.value.as_mut()) {
        // An empty entry would stand for the current folder.
        if !folders.is_empty() {
            folders.push(':');
        }
        folders.push_str(GPU_LIBRARIES);
    }
}

/// CRI-O refuses short names. But the machines may know an image that was loaded into them under no other name.
fn image_name(spec: &PodSpec, image: &str) -> String {
    if Reference::is_one(image) || spec.is_local_image(image) { image.to_owned() } else { full_name(image) }
}

/// Returns a probe whose command refers to no variables of the pod.
fn literal_probe(of_image: &Probe) -> ProbeObject {
    let mut made = probe(of_image);
    made.exec.iter_mut().flat_map(|exec| exec.command.iter_mut().flatten()).for_each(|word| *word = literal(word));
    made
}

fn probe(probe: &Probe) -> ProbeObject {
    let seconds = |value: u32| Some(i32::try_from(value).unwrap_or(i32::MAX));
    let mut made = ProbeObject {
        initial_delay_seconds: seconds(probe.delay),
        period_seconds: seconds(probe.period),
        timeout_seconds: seconds(probe.timeout),
        failure_threshold: seconds(probe.failures),
        success_threshold: seconds(probe.successes),
        ..ProbeObject::default()
    };
    let number = |port: u16| IntOrString::Int(port.into());
    match &probe.check {
        Check::Http { port, path, tls, headers } => {
            let header = |(name, value): &(String, String)| HTTPHeader { name: name.clone(), value: value.clone() };
            made.http_get = Some(HTTPGetAction {
                port: number(*port),
                path: Some(path.clone()),
                scheme: Some(if *tls { "HTTPS" } else { "HTTP" }.to_owned()),
                http_headers: Some(headers.iter().map(header).collect()),
                host: None,
            });
        }
        Check::Tcp { port } => made.tcp_socket = Some(TCPSocketAction { port: number(*port), host: None }),
        Check::Grpc { port, service } => {
            let service = Some(service.clone()).filter(|service| !service.is_empty());
            made.grpc = Some(GRPCAction { port: (*port).into(), service });
        }
        Check::Command(command) => made.exec = Some(exec(command)),
    }
    made
}

fn exec(command: &[String]) -> ExecAction {
    ExecAction { command: Some(command.to_vec()) }
}

/// Returns the action before a stop. Older clusters can only run the program `sleep`, which some images don't have.
fn before_stop(action: &PreStop, version: ClusterVersion) -> LifecycleHandler {
    let command = |command: &[String]| LifecycleHandler { exec: Some(exec(command)), ..LifecycleHandler::default() };
    match action {
        PreStop::Command(words) => command(words),
        PreStop::Sleep(seconds) if version >= ClusterVersion::SLEEP => LifecycleHandler {
            sleep: Some(SleepAction { seconds: i64::from(*seconds) }),
            ..LifecycleHandler::default()
        },
        PreStop::Sleep(seconds) => command(&["sleep".to_owned(), seconds.to_string()]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_driver_of_gke_follows_the_libraries_of_the_pod_or_else_the_image() {
        let with_folder = br#"{"config": {"Env": ["LD_LIBRARY_PATH=/image"]}}"#.as_slice();
        for (own, image, expected) in [
            (None, b"{}".as_slice(), "/usr/local/nvidia/lib64"),
            (None, with_folder, "/image:/usr/local/nvidia/lib64"),
            (Some("/own"), with_folder, "/own:/usr/local/nvidia/lib64"),
        ] {
            let variable =
                |text: &str| EnvVar { name: LIBRARY_PATH.to_owned(), value: Some(text.to_owned()), value_from: None };
            let mut env = Vec::from_iter(own.map(variable));
            add_gpu_libraries(&mut env, &ImageConfig::parse(image).unwrap());
            assert_eq!(env, [variable(expected)]);
        }
    }
}
