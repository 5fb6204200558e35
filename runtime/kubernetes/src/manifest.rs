//! The objects of one pod, as its cluster takes them.

use std::collections::BTreeMap;
use std::sync::Arc;

use driver::pod::{LEAST_DISK, PodSpec, Pull, capabilities, content, limits, memory_of};
use driver::spec::Restart;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::{
    Capabilities, Container as ContainerObject, EmptyDirVolumeSource, EnvVar, EnvVarSource, ExecAction, GRPCAction,
    HTTPGetAction, HTTPHeader, KeyToPath, Lifecycle, LifecycleHandler, LocalObjectReference, ObjectFieldSelector,
    PersistentVolumeClaim, PersistentVolumeClaimSpec, PersistentVolumeClaimVolumeSource, Pod as PodObject,
    PodDNSConfig, PodSecurityContext, PodSpec as PodObjectSpec, Probe as ProbeObject, ResourceRequirements,
    SeccompProfile, Secret, SecretKeySelector, SecretVolumeSource, SecurityContext, SleepAction, TCPSocketAction,
    Volume as VolumeObject, VolumeMount, VolumeResourceRequirements,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use rear_proto::pod::{Bundle, Check, Container, Mount, PreStop, Probe, Value, Volume, VolumeSource};

use super::files;
use super::names::Resolution;
use super::version::ClusterVersion;

/// Most bytes of all values in one Secret, as API servers accept them.
const MAX_SECRET: usize = 1 << 20;

/// The objects of a pod, without owner and labels.
#[derive(Debug, Default)]
pub(super) struct Objects {
    pub(super) pod: PodObject,
    pub(super) secrets: Vec<Secret>,
    pub(super) claims: Vec<PersistentVolumeClaim>,
}

impl Objects {
    /// Creates the objects of a pod, whose names start with `name`.
    ///
    /// # Errors
    /// A sentence for the customer, if the pod's values can't be read, or the cluster would refuse them.
    pub(super) fn of(
        spec: &PodSpec,
        name: &str,
        resolution: Resolution,
        version: ClusterVersion,
        program: Option<&str>,
    ) -> Result<Self, String> {
        let mut objects = Self::default();
        let mut values = BTreeMap::new();
        let mut containers = |list: &[Container]| {
            let made = list.iter().map(|it| container(spec, it, name, version, &mut values));
            made.collect::<Result<Vec<_>, _>>()
        };
        let (mut init, mut main) = (containers(&spec.pod.init_containers)?, containers(&spec.pod.containers)?);
        if let Some(first) = main.first().cloned()
            && let Some(receiver) = receiver(spec, first, program)?
        {
            init.insert(0, receiver);
        }
        if let Some(first) = main.first_mut().and_then(|it| it.resources.as_mut()) {
            // The kubelet adds the limits of all containers up to that of the pod.
            let disk = quantity(spec.storage_share().max(LEAST_DISK));
            first.limits.get_or_insert_default().insert("ephemeral-storage".to_owned(), disk);
        }
        let volumes = spec.pod.volumes.iter().enumerate();
        let volumes: Vec<_> = volumes
            .map(|(number, volume)| objects.volume(spec, volume, &claim_name(name, number)))
            .collect::<Result<_, _>>()?;
        if !values.is_empty() {
            objects.secrets.push(secret(format!("{name}-values"), values, None)?);
        }
        let group = |id: &u32| i64::from(*id);
        objects.pod = PodObject {
            metadata: ObjectMeta { name: Some(name.to_owned()), ..ObjectMeta::default() },
            spec: Some(PodObjectSpec {
                containers: main,
                init_containers: Some(init).filter(|init| !init.is_empty()),
                volumes: Some(volumes).filter(|volumes| !volumes.is_empty()),
                restart_policy: Some(restart_policy(spec.restart).to_owned()),
                active_deadline_seconds: spec
                    .limits
                    .wall
                    .map(|wall| i64::try_from(wall.as_secs()).unwrap_or(i64::MAX).max(1)),
                termination_grace_period_seconds: spec.pod.grace_seconds.map(i64::from),
                hostname: Some(spec.hostname()),
                share_process_namespace: spec.pod.share_processes.then_some(true),
                host_aliases: Some(resolution.hosts).filter(|hosts| !hosts.is_empty()),
                dns_policy: Some("None".to_owned()),
                dns_config: Some(PodDNSConfig {
                    nameservers: Some(vec![resolution.name_server]),
                    ..PodDNSConfig::default()
                }),
                automount_service_account_token: Some(false),
                enable_service_links: Some(false),
                runtime_class_name: spec.oci_runtime.clone(),
                security_context: Some(PodSecurityContext {
                    fs_group: spec.pod.fs_group.as_ref().map(group),
                    supplemental_groups: Some(spec.pod.groups.iter().map(group).collect()),
                    seccomp_profile: Some(SeccompProfile {
                        type_: "RuntimeDefault".to_owned(),
                        localhost_profile: None,
                    }),
                    ..PodSecurityContext::default()
                }),
                ..PodObjectSpec::default()
            }),
            status: None,
        };
        for value in &spec.pod.pull_secrets {
            objects.add_login(name, bundled(spec, *value)?)?;
        }
        Ok(objects)
    }

    /// Gives the pod with this name another pull secret.
    pub(super) fn add_login(&mut self, name: &str, config: Vec<u8>) -> Result<(), String> {
        let pulls = self.pod.spec.get_or_insert_default().image_pull_secrets.get_or_insert_default();
        let name = format!("{name}-pull-{}", pulls.len());
        pulls.push(LocalObjectReference { name: name.clone() });
        let credentials = BTreeMap::from([(".dockerconfigjson".to_owned(), config)]);
        self.secrets.push(secret(name, credentials, Some("kubernetes.io/dockerconfigjson"))?);
        Ok(())
    }

    /// Returns one volume of the pod, and adds the object that it needs.
    fn volume(&mut self, spec: &PodSpec, volume: &Volume, name: &str) -> Result<VolumeObject, String> {
        let mut made = VolumeObject { name: volume.name.clone(), ..VolumeObject::default() };
        match &volume.source {
            VolumeSource::Empty { memory, size } => {
                let size = if *memory { memory_of(spec, *size).max(1) } else { *size };
                made.empty_dir = Some(EmptyDirVolumeSource {
                    medium: memory.then(|| "Memory".to_owned()),
                    size_limit: Some(size).filter(|size| *size > 0).map(quantity),
                });
            }
            VolumeSource::Files { files } => {
                let (mut data, mut items) = (BTreeMap::new(), Vec::new());
                for (number, file) in files.iter().enumerate() {
                    let key = number.to_string();
                    data.insert(key.clone(), content(spec, &file.content)?);
                    items.push(KeyToPath {
                        key,
                        path: file.path.clone(),
                        mode: Some(i32::try_from(file.mode).unwrap_or(0o644)),
                    });
                }
                self.secrets.push(secret(name.to_owned(), data, None)?);
                made.secret = Some(SecretVolumeSource {
                    secret_name: Some(name.to_owned()),
                    items: Some(items),
                    ..SecretVolumeSource::default()
                });
            }
            VolumeSource::Library { .. } => made.empty_dir = Some(EmptyDirVolumeSource::default()),
            VolumeSource::Kept { size } => {
                let request = BTreeMap::from([("storage".to_owned(), quantity((*size).max(1)))]);
                self.claims.push(PersistentVolumeClaim {
                    metadata: ObjectMeta { name: Some(name.to_owned()), ..ObjectMeta::default() },
                    spec: Some(PersistentVolumeClaimSpec {
                        access_modes: Some(vec!["ReadWriteOnce".to_owned()]),
                        resources: Some(VolumeResourceRequirements { requests: Some(request), limits: None }),
                        ..PersistentVolumeClaimSpec::default()
                    }),
                    status: None,
                });
                made.persistent_volume_claim =
                    Some(PersistentVolumeClaimVolumeSource { claim_name: name.to_owned(), read_only: None });
            }
        }
        Ok(made)
    }
}

/// Returns the Secrets that replace those of a running pod, with the new contents of its files. A running pod keeps the files
/// that it started with: new ones have no place in its volumes, and missing ones keep their last contents.
pub(super) fn changed_files(
    spec: &PodSpec,
    name: &str,
    volumes: &[Volume],
    bundle: Option<Bundle>,
) -> Result<Vec<Secret>, String> {
    let changed = PodSpec { bundle: bundle.map(Arc::new), ..spec.clone() };
    let mut secrets = Vec::new();
    for (number, volume) in spec.pod.volumes.iter().enumerate() {
        let VolumeSource::Files { files } = &volume.source else { continue };
        let new = volumes.iter().find(|new| new.name == volume.name).map(|new| &new.source);
        let mut data = BTreeMap::new();
        for (number, file) in files.iter().enumerate() {
            let new = match new {
                Some(VolumeSource::Files { files }) => files.iter().find(|new| new.path == file.path),
                _ => None,
            };
            let bytes = match new {
                Some(new) => content(&changed, &new.content)?,
                None => content(spec, &file.content)?,
            };
            data.insert(number.to_string(), bytes);
        }
        secrets.push(secret(format!("{name}-{number}"), data, None)?);
    }
    Ok(secrets)
}

/// Returns the name of the object with the data of a pod's volume.
fn claim_name(pod: &str, number: usize) -> String {
    format!("{pod}-{number}")
}

/// Returns a container; `values` collects those that only a Secret may hold.
fn container(
    spec: &PodSpec,
    container: &Container,
    name: &str,
    version: ClusterVersion,
    values: &mut BTreeMap<String, Vec<u8>>,
) -> Result<ContainerObject, String> {
    let mut env = Vec::new();
    for variable in &container.env {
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
    let limits = limits(spec, container);
    let resources = BTreeMap::from([
        ("cpu".to_owned(), Quantity(format!("{}m", limits.cpu_millis))),
        ("memory".to_owned(), quantity(limits.memory_bytes)),
    ]);
    let always = container.always_pull || (spec.pull == Pull::Always && !spec.local_images.contains(&container.image));
    let list = |texts: &[String]| Some(texts.to_vec()).filter(|texts| !texts.is_empty());
    Ok(ContainerObject {
        name: container.name.clone(),
        image: Some(container.image.clone()),
        image_pull_policy: Some(if always { "Always" } else { "IfNotPresent" }.to_owned()),
        command: list(&container.command),
        args: list(&container.args),
        env: Some(env),
        working_dir: container.working_dir.clone(),
        volume_mounts: Some(container.mounts.iter().map(|it| mount(spec, it)).collect()),
        resources: Some(ResourceRequirements {
            limits: Some(resources.clone()),
            requests: Some(resources),
            ..ResourceRequirements::default()
        }),
        startup_probe: container.startup_probe.as_ref().map(probe),
        readiness_probe: container.readiness_probe.as_ref().map(probe),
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
    })
}

/// Returns the container that receives the files of libraries, if a volume has some. `program` is an image of this program.
fn receiver(spec: &PodSpec, like: ContainerObject, program: Option<&str>) -> Result<Option<ContainerObject>, String> {
    let volumes = spec.pod.volumes.iter().filter(|volume| is_library(volume));
    let mounts: Vec<_> = volumes
        .map(|volume| VolumeMount {
            name: volume.name.clone(),
            mount_path: format!("{}/{}", files::FOLDER, volume.name),
            ..VolumeMount::default()
        })
        .collect();
    if mounts.is_empty() {
        return Ok(None);
    }
    let program = program
        .ok_or("this provider's cluster can't mount files from libraries: its operator must set runtime.kube-image")?;
    Ok(Some(files::receiver(program, like, mounts)))
}

const fn is_library(volume: &Volume) -> bool {
    matches!(volume.source, VolumeSource::Library { .. })
}

fn mount(spec: &PodSpec, mount: &Mount) -> VolumeMount {
    let is_fixed = spec.pod.volumes.iter().any(|volume| volume.name == mount.volume && is_library(volume));
    VolumeMount {
        name: mount.volume.clone(),
        mount_path: mount.path.clone(),
        sub_path: mount.sub_path.clone(),
        read_only: Some(mount.read_only || is_fixed),
        ..VolumeMount::default()
    }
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

/// Gives a pod less time to stop. API servers refuse a longer wait before the stop, and older ones also a wait of no time.
pub(super) fn shorten_grace(pod: &mut PodObjectSpec, seconds: i64) {
    pod.termination_grace_period_seconds = Some(seconds);
    for container in pod.init_containers.iter_mut().flatten().chain(&mut pod.containers) {
        if seconds == 0 {
            container.lifecycle = None;
        }
        if let Some(sleep) = container.lifecycle.as_mut().and_then(|it| it.pre_stop.as_mut()?.sleep.as_mut()) {
            sleep.seconds = sleep.seconds.min(seconds);
        }
    }
}

const fn restart_policy(restart: Restart) -> &'static str {
    match restart {
        Restart::Always => "Always",
        Restart::OnFailure => "OnFailure",
        Restart::Never => "Never",
    }
}

/// Returns a text in which nothing is a reference to a variable.
fn literal(text: &str) -> String {
    text.replace('$', "$$")
}

fn bundled(spec: &PodSpec, number: u32) -> Result<Vec<u8>, String> {
    content(spec, &Value::Bundled(number))
}

fn secret(name: String, data: BTreeMap<String, Vec<u8>>, kind: Option<&str>) -> Result<Secret, String> {
    if data.values().map(Vec::len).sum::<usize>() > MAX_SECRET {
        return Err(format!(
            "the ConfigMap and Secret values for one volume, or for all environment variables together, exceed the \
             cluster's limit of {MAX_SECRET} bytes"
        ));
    }
    Ok(Secret {
        metadata: ObjectMeta { name: Some(name), ..ObjectMeta::default() },
        data: Some(data.into_iter().map(|(key, value)| (key, ByteString(value))).collect()),
        type_: kind.map(str::to_owned),
        ..Secret::default()
    })
}

fn quantity(bytes: u64) -> Quantity {
    Quantity(bytes.to_string())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use driver::pod::sample;
    use rear_proto::pod::{File, Pod};

    use super::*;

    fn volume(files: &[(&str, &str)]) -> Volume {
        let file = |(path, content): &(&str, &str)| File {
            path: (*path).to_owned(),
            content: Value::Text((*content).to_owned()),
            mode: 0o644,
        };
        let files = files.iter().map(file).collect();
        Volume { name: "settings".to_owned(), source: VolumeSource::Files { files } }
    }

    #[test]
    fn running_pod_gets_the_new_contents_of_its_own_files() {
        let first = volume(&[("colour", "red"), ("size", "1")]);
        let spec = sample(Pod { volumes: vec![first], ..Pod::single(Container::default()) });
        let new = volume(&[("added", "yes"), ("size", "2")]);
        let secrets = changed_files(&spec, "web", &[new], None).unwrap();
        let data = secrets[0].data.as_ref().unwrap();
        let text = |key: &str| String::from_utf8(data[key].0.clone()).unwrap();
        assert_eq!((secrets.len(), data.len(), text("0"), text("1")), (1, 2, "red".to_owned(), "2".to_owned()));
    }
}
