//! The objects of one pod, as its cluster takes them.

mod container;
mod volumes;
mod worker;

use std::collections::BTreeMap;

use driver::pod::{LEAST_DISK, PodSpec, content};
use driver::spec::Restart;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::{
    LocalObjectReference, Pod as PodObject, PodDNSConfig, PodDNSConfigOption, PodSecurityContext,
    PodSpec as PodObjectSpec, SeccompProfile, Secret,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use rear_proto::pod::{Container, Value};

use self::container::container;
pub(super) use self::volumes::changed_files;
use self::volumes::{mount_claims, receiver};
use crate::cluster::version::ClusterVersion;
use crate::images::image_config::ImageConfigs;
use crate::network::docker_resolver;
use crate::network::names::Resolution;
use crate::pod::program;
use crate::volumes::first_files;
use crate::volumes::layout::{Layout, MAX_SECRET};

/// Resolvers wait for a minute with these options. The C library permits no more attempts.
const PATIENT_RESOLVER: [(&str, &str); 2] = [("attempts", "5"), ("timeout", "12")];
/// The objects of a pod, without owner and labels.
#[derive(Debug, Default)]
pub(super) struct Objects {
    pub(super) pod: PodObject,
    pub(super) secrets: Vec<Secret>,
}

impl Objects {
    /// Creates the objects of a pod, whose names start with `name`.
    ///
    /// # Errors
    /// A sentence for the borrower, if the pod's values can't be read, or the cluster would refuse them.
    pub(super) fn of(
        spec: &PodSpec,
        name: &str,
        resolution: Resolution,
        version: ClusterVersion,
        program: Option<&str>,
        (images, layout): (&ImageConfigs, &Layout),
    ) -> Result<Self, String> {
        let mut objects = Self::default();
        let mut values = BTreeMap::new();
        let mut containers = |list: &[Container]| {
            let made = list.iter().map(|asked| container(spec, (asked, images.of(asked)), name, version, &mut values));
            made.collect::<Result<Vec<_>, _>>()
        };
        let mut init = containers(&spec.pod.init_containers)?;
        let main = containers(&spec.pod.containers)?;
        if let Some(first) = main.first().cloned()
            && let Some(receiver) = receiver(spec, first, program)?
        {
            init.insert(0, receiver);
        }
        let volumes = objects.volumes(spec, name, layout)?;
        if !values.is_empty() {
            objects.secrets.push(secret(format!("{name}-values"), values, None)?);
        }
        let group = |id: &u32| i64::from(*id);
        let worker_group = (spec.pod.has_worker() && spec.pod.fs_group.is_none()).then_some(worker::VOLUME_GROUP);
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
                termination_grace_period_seconds: spec
                    .pod
                    .grace()
                    .and_then(|grace| grace.to_std().as_secs().try_into().ok()),
                hostname: Some(spec.hostname()),
                share_process_namespace: spec.pod.share_processes.then_some(true),
                host_aliases: Some(resolution.hosts).filter(|hosts| !hosts.is_empty()),
                dns_policy: Some("None".to_owned()),
                dns_config: Some(PodDNSConfig {
                    nameservers: Some(vec![resolution.name_server.clone()]),
                    // The name server doesn't answer while the pod behind a name is starting.
                    options: spec.pod.all_ports.then(|| PATIENT_RESOLVER.map(option).into()),
                    searches: None,
                }),
                automount_service_account_token: Some(false),
                enable_service_links: Some(false),
                runtime_class_name: spec.oci_runtime.clone(),
                security_context: Some(PodSecurityContext {
                    fs_group: spec.pod.fs_group.or(worker_group).as_ref().map(group),
                    // Otherwise each start would change the modes of the files in waiting results.
                    fs_group_change_policy: worker_group.map(|_| "OnRootMismatch".to_owned()),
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
        let pod = objects.pod.spec.get_or_insert_default();
        mount_claims(pod, spec, layout);
        for (name, key, part) in first_files::add(pod, (spec, name), layout, images)? {
            objects.secrets.push(secret(name, [(key, part)].into(), None)?);
        }
        if let Some(image) = program.filter(|_| layout.is_prepared && version >= ClusterVersion::SIDECARS) {
            docker_resolver::add(pod, spec, image, &resolution.name_server);
        }
        let disk = spec.storage_share().max(LEAST_DISK).saturating_add(program::install(pod, program)?);
        if let Some(first) = pod.containers.first_mut().and_then(|container| container.resources.as_mut()) {
            // The kubelet adds the limits of all containers up to that of the pod.
            first.limits.get_or_insert_default().insert("ephemeral-storage".to_owned(), quantity(disk));
        }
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
}

/// Gives a pod less time to stop. API servers refuse a longer wait before the stop, and older ones also a wait of no time.
pub(super) fn shorten_grace(pod: &mut PodObjectSpec, seconds: i64) {
    pod.termination_grace_period_seconds = Some(seconds);
    for container in pod.init_containers.iter_mut().flatten().chain(&mut pod.containers) {
        if seconds == 0 {
            container.lifecycle = None;
        }
        if let Some(sleep) =
            container.lifecycle.as_mut().and_then(|lifecycle| lifecycle.pre_stop.as_mut()?.sleep.as_mut())
        {
            sleep.seconds = sleep.seconds.min(seconds);
        }
    }
}

const fn restart_policy(restart: Restart) -> &'static str {
    match restart {
        Restart::Always => "Always",
        Restart::OnFailure => "OnFailure",
        Restart::Never | Restart::OnInterruption => "Never",
    }
}

/// Returns a text in which nothing is a reference to a variable.
fn literal(text: &str) -> String {
    text.replace('$', "$$")
}

fn option((name, value): (&str, &str)) -> PodDNSConfigOption {
    PodDNSConfigOption { name: Some(name.to_owned()), value: Some(value.to_owned()) }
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
