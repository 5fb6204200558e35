//! Volumes: empty and kept folders, and the claims for them.

use std::collections::{BTreeMap, BTreeSet};

use intent::MEMORY_VOLUME;
use k8s_openapi::api::core::v1::{
    EmptyDirVolumeSource, ImageVolumeSource, PersistentVolumeClaimVolumeSource, Volume as Written, VolumeMount,
};
use kernel::Quantity;
use rear_proto::{
    library::Reference,
    pod::{Mount, Volume, VolumeSource},
};

use crate::{claims::size, files, report::At, resources::bytes, scope::Scope, workloads::Template};

/// The folder in which clusters mount the tokens of accounts.
const ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
const KEPT: &str = "the volume's content stays at the provider until you delete it";
/// The fields of a volume that `source` reads. It refuses all others, including those of later versions of Kubernetes.
const KNOWN: &[&str] = &[
    "configMap",
    "downwardAPI",
    "emptyDir",
    "ephemeral",
    "gitRepo",
    "hostPath",
    "image",
    "name",
    "persistentVolumeClaim",
    "projected",
    "secret",
];

/// Reports claims that several replicas mount: each replica has its own volumes.
pub(crate) fn check_shared(templates: &[Template]) {
    let mut first = BTreeMap::new();
    for template in templates {
        for (index, volume) in template.spec.volumes.iter().flatten().enumerate() {
            let Some(claim) = &volume.persistent_volume_claim else { continue };
            let is_mounted = all_mounts(template).any(|mount| mount.name == volume.name);
            if !is_mounted || own_claims(template).any(|name| *name == volume.name) {
                continue;
            }
            let at = template.at.field("volumes").item(index).field("persistentVolumeClaim");
            let replicas: u32 = template.instances.iter().map(|instance| u32::from(instance.replicas)).sum();
            if replicas > 1 {
                at.refuse(format!(
                    "{replicas} replicas cannot share the claim '{}', since each has its own volumes: use one replica",
                    claim.claim_name
                ));
            }
            match first.insert((&template.namespace, &claim.claim_name), &template.name) {
                Some(other) if *other != template.name => at.refuse(format!(
                    "'{other}' mounts the claim '{}' too, but each workload has its own volumes: put the containers \
                     into one pod",
                    claim.claim_name
                )),
                _ => {}
            }
        }
    }
}

/// Returns the names of the claims that each instance gets for itself; they replace volumes of the same name.
fn own_claims(template: &Template) -> impl Iterator<Item = &String> {
    template.claims.iter().filter_map(|claim| claim.metadata.name.as_ref())
}

pub(crate) fn all_mounts(template: &Template) -> impl Iterator<Item = &VolumeMount> {
    let containers = template.spec.containers.iter().chain(template.spec.init_containers.iter().flatten());
    containers.flat_map(|container| container.volume_mounts.iter().flatten())
}

/// Returns the names of volumes that a pod can do without: tokens of accounts, and the machine's time zone.
pub(crate) fn dispensable(template: &Template) -> BTreeSet<String> {
    let tokens = all_mounts(template).filter(|mount| mount.mount_path.trim_end_matches('/') == ACCOUNT);
    let clocks = template.spec.volumes.iter().flatten().filter(|volume| is_time_zone(volume));
    tokens.map(|mount| mount.name.clone()).chain(clocks.map(|volume| volume.name.clone())).collect()
}

fn is_time_zone(volume: &Written) -> bool {
    let path = volume.host_path.as_ref().map(|source| source.path.trim_end_matches('/'));
    path.is_some_and(|path| ["/etc/localtime", "/etc/timezone"].contains(&path))
}

/// Returns the volumes of a pod.
pub(crate) fn read(scope: &mut Scope<'_>) -> Vec<Volume> {
    let template = scope.template;
    let mut volumes = Vec::new();
    for (index, claim) in template.claims.iter().enumerate() {
        let at = template.object.field("spec.volumeClaimTemplates").item(index);
        let size = claim.spec.as_ref().and_then(|spec| size(spec, &at.field("spec")));
        let name = claim.metadata.name.clone().unwrap_or_default();
        at.note(KEPT);
        volumes.extend(size.map(|size| Volume { name, source: VolumeSource::Kept { size } }));
    }
    for (index, volume) in template.spec.volumes.iter().flatten().enumerate() {
        let at = template.at.field("volumes").item(index);
        if is_time_zone(volume) {
            at.note(
                "left out: containers keep the time zone of their image; set the variable TZ to use another time zone",
            );
            continue;
        }
        if scope.dispensable.contains(&volume.name) {
            at.note("left out: pods have no access to a cluster's API, so they get no token");
            continue;
        }
        if own_claims(template).any(|name| *name == volume.name) {
            continue;
        }
        // Kubernetes ignores such a volume, too, even if its content is missing.
        if !all_mounts(template).any(|mount| mount.name == volume.name) {
            at.note("left out: no container mounts it");
            continue;
        }
        volumes.extend(source(volume, &at, scope).map(|source| Volume { name: volume.name.clone(), source }));
    }
    volumes
}

fn source(volume: &Written, at: &At, scope: &mut Scope<'_>) -> Option<VolumeSource> {
    let written = serde_json::to_value(volume).unwrap_or_default();
    let mut fields = written.as_object().into_iter().flat_map(serde_json::Map::keys);
    if let Some(field) = fields.find(|field| !KNOWN.contains(&field.as_str())) {
        at.field(field).refuse("external volumes are not supported: use a persistentVolumeClaim or emptyDir");
        return None;
    }
    if let Some(ImageVolumeSource { reference, pull_policy: _ }) = &volume.image {
        let reference = reference.clone().unwrap_or_default();
        if Reference::is_one(&reference) {
            return Some(VolumeSource::Library { reference });
        }
        let text = "only Tombolo library items, such as library.internal/heart:3, can be mounted as images: publish \
                    the files to the library";
        at.field("image.reference").refuse(text);
        return None;
    }
    let Written { host_path, git_repo, .. } = volume;
    if host_path.is_some() || git_repo.is_some() {
        at.refuse_if(
            host_path.is_some(),
            "hostPath",
            "host folders are not available: use emptyDir, a ConfigMap for files, or the variable TZ for a time zone",
        );
        at.refuse_if(git_repo.is_some(), "gitRepo", "not supported: clone the repository in an init container");
        return None;
    }
    if let Some(PersistentVolumeClaimVolumeSource { claim_name, read_only: _ }) = &volume.persistent_volume_claim {
        let at = at.field("persistentVolumeClaim");
        let size = scope.claims.size(&scope.template.namespace, claim_name);
        match size {
            Some(_) => at.note(KEPT),
            None => at.refuse(format!(
                "there is no valid PersistentVolumeClaim '{claim_name}' in these manifests: add one with its size"
            )),
        }
        return size.map(|size| VolumeSource::Kept { size });
    }
    if volume.ephemeral.is_some() {
        at.field("ephemeral").refuse("this volume would outlast its pod: use emptyDir with a sizeLimit");
        return None;
    }
    let files = if let Some(source) = &volume.config_map {
        files::config_map(source, &at.field("configMap"), scope)
    } else if let Some(source) = &volume.secret {
        files::secret(source, &at.field("secret"), scope)
    } else if let Some(source) = &volume.projected {
        files::projected(source, &at.field("projected"), scope)
    } else if let Some(source) = &volume.downward_api {
        files::downward(source, &at.field("downwardAPI"), scope)
    } else {
        // Kubernetes, too, takes a volume without a source for an empty folder.
        return empty(volume.empty_dir.as_ref(), &at.field("emptyDir"));
    };
    Some(VolumeSource::Files { files })
}

fn empty(source: Option<&EmptyDirVolumeSource>, at: &At) -> Option<VolumeSource> {
    let Some(EmptyDirVolumeSource { medium, size_limit }) = source else {
        return Some(VolumeSource::Empty { memory: false, size: 0 });
    };
    let memory = match medium.as_deref() {
        None | Some("") => false,
        Some("Memory") => true,
        Some(_) => {
            at.field("medium").refuse("this medium is not available: use Memory, or remove the field");
            return None;
        }
    };
    let mut size = size_limit.as_ref().map_or(Some(0), |size| bytes(size, &at.field("sizeLimit")))?;
    if memory && size == 0 {
        size = MEMORY_VOLUME;
        at.note(format!("without a sizeLimit, the volume can use {} of memory", Quantity::bytes(size)));
    }
    Some(VolumeSource::Empty { memory, size })
}

/// Returns where a container mounts its volumes.
pub(crate) fn mounts(mounts: &[VolumeMount], at: &At, scope: &Scope<'_>) -> Vec<Mount> {
    let mut read = Vec::new();
    for (index, mount) in mounts.iter().enumerate().filter(|(_, mount)| !scope.dispensable.contains(&mount.name)) {
        let VolumeMount {
            mount_path,
            mount_propagation,
            name,
            read_only,
            recursive_read_only: _,
            sub_path,
            sub_path_expr,
        } = mount;
        let at = at.field("volumeMounts").item(index);
        let propagates = !matches!(mount_propagation.as_deref(), None | Some("" | "None"));
        at.note_if(propagates, "mountPropagation", "left out: pods cannot see the host's mounts");
        at.refuse_if(
            sub_path_expr.as_ref().is_some_and(|path| !path.is_empty()),
            "subPathExpr",
            "variables in paths are not supported: use subPath",
        );
        let known = scope.template.spec.volumes.iter().flatten().map(|volume| &volume.name);
        if !known.chain(own_claims(scope.template)).any(|known| known == name) {
            at.field("name").refuse(format!("the pod has no volume '{name}'"));
        }
        let sub_path = sub_path.as_ref().map(|path| path.trim_matches('/').trim_start_matches("./").to_owned());
        read.push(Mount {
            volume: name.clone(),
            path: format!("/{}", mount_path.trim_matches('/')),
            sub_path: sub_path.filter(|path| !path.is_empty() && path != "."),
            read_only: *read_only == Some(true),
        });
    }
    read
}
