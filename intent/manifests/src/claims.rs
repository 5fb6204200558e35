//! Claims for volumes: their sizes.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::PersistentVolumeClaimSpec;

use crate::{
    kinds::{EXISTING, Kind},
    objects::Object,
    report::At,
    resources::bytes,
    workloads::spec,
};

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
        selector,
        volume_mode,
        volume_name,
        // Ways to find a volume in a cluster.
        access_modes: _,
        storage_class_name: _,
        volume_attributes_class_name: _,
    } = claim;
    at.refuse_if(
        volume_mode.as_deref() == Some("Block"),
        "volumeMode",
        "block devices are not supported: use Filesystem",
    );
    let sources = [
        ("dataSource", data_source.is_some()),
        ("dataSourceRef", data_source_ref.is_some()),
        ("selector", selector.is_some()),
        ("volumeName", volume_name.as_ref().is_some_and(|name| !name.is_empty())),
    ];
    for (field, is_set) in sources {
        at.refuse_if(is_set, field, EXISTING);
    }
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
