//! Claims for volumes: their sizes.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::PersistentVolumeClaimSpec;

use crate::{kinds::Kind, objects::Object, report::At, resources::bytes, workloads::spec};

/// Sizes of claims, by namespace and name.
#[derive(Debug, Default)]
pub(crate) struct Claims(BTreeMap<(String, String), u64>);

impl Claims {
    /// Reads all claims.
    pub(crate) fn read(objects: &[Object], namespace: &str) -> Self {
        let claims = objects.iter().filter(|object| object.kind == Kind::Claim).filter_map(|object| {
            let size = size(&spec(&object.at)?, &object.at.field("spec"))?;
            let own = object.namespace.as_deref().unwrap_or(namespace);
            Some(((own.to_owned(), object.name.clone()), size))
        });
        Self(claims.collect())
    }

    /// Returns the size of a claim.
    pub(crate) fn size(&self, namespace: &str, name: &str) -> Option<u64> {
        self.0.get(&(namespace.to_owned(), name.to_owned())).copied()
    }
}

/// Returns the size of a claim.
pub(crate) fn size(claim: &PersistentVolumeClaimSpec, at: &At) -> Option<u64> {
    let PersistentVolumeClaimSpec {
        data_source,
        data_source_ref,
        resources,
        volume_mode,
        // Ways to find a volume in a cluster.
        access_modes: _,
        selector: _,
        storage_class_name: _,
        volume_attributes_class_name: _,
        volume_name: _,
    } = claim;
    at.refuse_if(
        volume_mode.as_deref() == Some("Block"),
        "volumeMode",
        "block devices are not supported: use Filesystem",
    );
    let has_source = data_source.is_some() || data_source_ref.is_some();
    at.refuse_if(
        has_source,
        "dataSource",
        "volumes always start empty: use an init container to copy the files into the volume",
    );
    let requests = resources.as_ref().and_then(|resources| resources.requests.as_ref());
    let at = at.field("resources.requests.storage");
    match requests.and_then(|requests| requests.get("storage")) {
        Some(size) => bytes(size, &at),
        None => {
            at.refuse("the size is missing");
            None
        }
    }
}
