//! Volumes with files: the contents of ConfigMaps and Secrets, and facts about the pod.

use k8s_openapi::api::core::v1::{
    ConfigMapProjection, ConfigMapVolumeSource, DownwardAPIProjection, DownwardAPIVolumeFile, DownwardAPIVolumeSource,
    KeyToPath, ProjectedVolumeSource, SecretProjection, SecretVolumeSource, VolumeProjection,
};
use rear_proto::pod::{File, MAX_FILES};

use crate::{
    kinds::Kind,
    report::At,
    scope::Scope,
    variables::{amount, fact},
};

/// Permissions of files, unless the manifest sets others.
const MODE: i32 = 0o644;

/// An object whose contents become files.
struct Source<'a> {
    kind: Kind,
    name: &'a str,
    items: Option<&'a Vec<KeyToPath>>,
    optional: Option<bool>,
}

pub(crate) fn config_map(source: &ConfigMapVolumeSource, at: &At, scope: &mut Scope<'_>) -> Vec<File> {
    let ConfigMapVolumeSource { default_mode, items, name, optional } = source;
    let source = Source { kind: Kind::ConfigMap, name, items: items.as_ref(), optional: *optional };
    source.files(default_mode.unwrap_or(MODE), at, scope)
}

pub(crate) fn secret(source: &SecretVolumeSource, at: &At, scope: &mut Scope<'_>) -> Vec<File> {
    let SecretVolumeSource { default_mode, items, optional, secret_name } = source;
    let name = secret_name.as_deref().unwrap_or_default();
    let source = Source { kind: Kind::Secret, name, items: items.as_ref(), optional: *optional };
    source.files(default_mode.unwrap_or(MODE), at, scope)
}

pub(crate) fn downward(source: &DownwardAPIVolumeSource, at: &At, scope: &mut Scope<'_>) -> Vec<File> {
    let DownwardAPIVolumeSource { default_mode, items } = source;
    facts(items.as_deref().unwrap_or_default(), default_mode.unwrap_or(MODE), at, scope)
}

pub(crate) fn projected(source: &ProjectedVolumeSource, at: &At, scope: &mut Scope<'_>) -> Vec<File> {
    let ProjectedVolumeSource { default_mode, sources } = source;
    let mode = default_mode.unwrap_or(MODE);
    let mut files = Vec::new();
    for (index, source) in sources.iter().flatten().enumerate() {
        let at = at.field("sources").item(index);
        let VolumeProjection {
            cluster_trust_bundle,
            config_map,
            downward_api,
            pod_certificate,
            secret,
            service_account_token,
        } = source;
        at.refuse_if(
            cluster_trust_bundle.is_some(),
            "clusterTrustBundle",
            "cluster trust bundles are not supported: use a ConfigMap",
        );
        at.refuse_if(pod_certificate.is_some(), "podCertificate", "pod certificates are not supported: use a Secret");
        at.note_if(
            service_account_token.is_some(),
            "serviceAccountToken",
            "left out: pods have no access to a cluster's API, so they get no token",
        );
        if let Some(ConfigMapProjection { items, name, optional }) = config_map {
            let source = Source { kind: Kind::ConfigMap, name, items: items.as_ref(), optional: *optional };
            files.extend(source.files(mode, &at.field("configMap"), scope));
        }
        if let Some(SecretProjection { items, name, optional }) = secret {
            let source = Source { kind: Kind::Secret, name, items: items.as_ref(), optional: *optional };
            files.extend(source.files(mode, &at.field("secret"), scope));
        }
        if let Some(DownwardAPIProjection { items }) = downward_api {
            files.extend(facts(items.as_deref().unwrap_or_default(), mode, &at.field("downwardAPI"), scope));
        }
    }
    files
}

impl Source<'_> {
    fn files(&self, mode: i32, at: &At, scope: &mut Scope<'_>) -> Vec<File> {
        let key = self.items.and_then(|items| items.first()).map(|item| item.key.as_str());
        let Some(data) = scope.data(self.kind, self.name, key, self.optional, at) else { return Vec::new() };
        if data.len() > MAX_FILES {
            at.refuse(format!("'{}' has {} keys, more than the limit of {MAX_FILES} files", self.name, data.len()));
            return Vec::new();
        }
        let Some(items) = self.items.filter(|items| !items.is_empty()) else {
            let file = |(path, bytes): (&String, &Vec<u8>)| File {
                path: path.clone(),
                content: scope.contents.add(bytes),
                mode: permissions(mode),
            };
            return data.iter().map(file).collect();
        };
        let mut files = Vec::new();
        for (index, KeyToPath { key, mode: own, path }) in items.iter().enumerate() {
            match data.get(key) {
                Some(bytes) => files.push(File {
                    path: path.clone(),
                    content: scope.contents.add(bytes),
                    mode: permissions(own.unwrap_or(mode)),
                }),
                None if self.optional == Some(true) => {}
                None => {
                    at.field("items").item(index).refuse(format!("'{}' has no key '{key}': add it there", self.name))
                }
            }
        }
        files
    }
}

fn facts(items: &[DownwardAPIVolumeFile], default: i32, at: &At, scope: &mut Scope<'_>) -> Vec<File> {
    let mut files = Vec::new();
    for (index, item) in items.iter().enumerate() {
        let DownwardAPIVolumeFile { field_ref, mode, path, resource_field_ref } = item;
        let at = at.field("items").item(index);
        let content = match (field_ref, resource_field_ref) {
            (Some(field), _) => fact(field, &at.field("fieldRef"), scope),
            (None, Some(field)) => amount(field, "", &at.field("resourceFieldRef"), scope),
            (None, None) => None,
        };
        let mode = permissions(mode.unwrap_or(default));
        files.extend(content.map(|content| File { path: path.clone(), content, mode }));
    }
    files
}

/// Returns the bits of a mode that files can have.
fn permissions(mode: i32) -> u32 {
    mode.unsigned_abs() & 0o777
}
