//! Creates and deletes single volumes for their owner. The caller holds the lock on the workload's claims.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use driver::pod::LEAST_DISK;
use k8s_openapi::api::core::v1::Pod;
use rear_proto::limits::MAX_LABEL;
use volume_sync::{Error, STAGING_FOLDER, VolumeId};

use super::claims::{Claim, Claims};
use super::first_files::is_preparer;
use super::helper::{failed, path_in};
use super::inside::REMOVE;
use super::quota::once_permitted;
use crate::cluster::own_pods::Key;
use crate::cluster::{Cluster, contract_of};

/// A file system takes some of a claim for itself, so a new one exceeds its data by at least one part in this many.
const HEADROOM: u64 = 4;

/// The key and the size of each volume, as its owner has declared them.
pub(super) type Declared = BTreeMap<VolumeId, (String, u64)>;

/// Returns whether a pod mounts a volume of a claim, or a folder above or below it.
pub(super) fn is_mounted(pod: &Pod, claim: &Claim, id: VolumeId) -> bool {
    let Some(spec) = &pod.spec else { return false };
    let volumes = spec.volumes.iter().flatten();
    let is_claim = |name: &str| {
        let mut sources = volumes
            .clone()
            .filter(|volume| volume.name == name)
            .filter_map(|volume| volume.persistent_volume_claim.as_ref());
        sources.any(|source| source.claim_name == claim.name)
    };
    let containers =
        spec.init_containers.iter().flatten().chain(&spec.containers).filter(|container| !is_preparer(&container.name));
    let mut mounts =
        containers.flat_map(|container| container.volume_mounts.iter().flatten()).filter(|mount| is_claim(&mount.name));
    mounts.any(|mount| overlap(mount.sub_path.as_deref().unwrap_or_default(), &claim.folder(id)))
}

fn overlap(one: &str, other: &str) -> bool {
    Path::new(one).starts_with(other) || Path::new(other).starts_with(one)
}

/// Returns the claims that get these volumes, with the volumes marked as incomplete. New claims have no uid.
///
/// # Errors
/// If the data doesn't fit.
pub(super) fn claims_for(
    pod: &str,
    stored: &[Claim],
    incoming: &[(VolumeId, u64)],
    declared: &Declared,
    limit: u64,
) -> Result<Vec<Claim>, Error> {
    let mut claims = stored.to_vec();
    for (id, bytes) in incoming {
        let index = match claims.iter().position(|claim| claim.get(*id).is_some()) {
            Some(index) => index,
            None => {
                let (key, size) = declared.get(id).cloned().unzip();
                let name = key.as_deref().and_then(declared_name).map_or_else(|| id.to_string(), str::to_owned);
                let index = claims.iter().position(|claim| claim.volume.as_ref() == Some(&name)).unwrap_or_else(|| {
                    claims.push(Claim::new(pod, &name, size.filter(|size| *size > 0).unwrap_or(LEAST_DISK), true));
                    claims.len() - 1
                });
                claims[index].entry(*id).key = key;
                index
            }
        };
        let volume = claims[index].entry(*id);
        (volume.bytes, volume.is_incomplete, volume.is_unwritten) = (*bytes, true, false);
    }
    let mut left = stored.iter().fold(limit, |left, claim| left.saturating_sub(claim.size));
    claims.retain(|claim| incoming.iter().any(|(id, _)| claim.get(*id).is_some()));
    for claim in &mut claims {
        let arriving = incoming.iter().filter(|(id, _)| claim.get(*id).is_some());
        let needed = arriving.map(|(_, bytes)| *bytes).fold(0, u64::saturating_add);
        if claim.uid.is_empty() {
            claim.size = claim.size.max(needed.saturating_add(needed / HEADROOM)).min(left);
            claim.capacity = claim.size;
            left -= claim.size;
        }
        if claim.capacity == 0 {
            return Err(Error::NoStorage);
        }
        if needed > claim.capacity {
            return Err(Error::TooLarge { needed, limit: claim.capacity });
        }
    }
    Ok(claims)
}

/// Returns the name of the pod's volume that a key belongs to, unless the pod doesn't declare it.
fn declared_name(key: &str) -> Option<&str> {
    let name = key.split('/').next()?;
    let is_label = name.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-');
    (is_label && name.trim_matches('-') == name && (1..=MAX_LABEL).contains(&name.len())).then_some(name)
}

impl Cluster {
    /// Creates or changes the claims from [`claims_for`].
    pub(super) async fn begin_writing(
        &self,
        id: &str,
        key: &Key,
        stored: &Claims,
        claims: &[Claim],
    ) -> Result<(), Error> {
        let (new, old): (Vec<_>, Vec<_>) = claims.iter().partition(|claim| claim.uid.is_empty());
        if new.iter().any(|claim| stored.ending.contains(&claim.name)) {
            return Err(Error::Busy);
        }
        let writing = async {
            if !new.is_empty() {
                self.create_for_contract(&key.0, contract_of(id)).await?;
                let requested = new.iter().map(|claim| claim.size).fold(stored.requested, u64::saturating_add);
                self.permit_claims(&key.0, requested).await?;
            }
            for claim in new {
                once_permitted(|| self.create_claim(id, &key.0, claim)).await?;
            }
            for claim in old {
                self.store_claim(id, claim).await?;
            }
            let ids: Vec<_> = claims.iter().flat_map(Claim::volumes).map(|(id, _)| id).collect();
            self.forget_deletions(key, &ids).await
        };
        writing.await.map_err(failed)
    }

    /// Removes what unfinished copies have left beside the files of a claim's volumes.
    pub(crate) async fn discard_staged(self: &Arc<Self>, id: &str, key: &Key, claim: &mut Claim) -> Result<(), Error> {
        let staged: Vec<_> = claim.volumes().filter(|(_, stored)| stored.is_staged).map(|(volume, _)| volume).collect();
        for volume in staged {
            // A copy that is still running would write new files.
            self.end_helpers(key, None).await.map_err(failed)?;
            let folder = format!("{}/{STAGING_FOLDER}", path_in(claim, &claim.folder(volume)));
            self.create_helper((id, key), &[claim], &[REMOVE, &folder]).await?.finish().await?;
            claim.entry(volume).is_staged = false;
            self.store_claim(id, claim).await.map_err(failed)?;
        }
        Ok(())
    }

    /// Deletes a volume that no pod mounts. If its claim is lost, this lets it start empty.
    pub(super) async fn delete_volume(
        self: &Arc<Self>,
        id: &str,
        key: &Key,
        stored: Claims,
        volume: VolumeId,
    ) -> Result<(), Error> {
        tracing::info!(id, %volume, "deleting a volume at its owner's request");
        let noting = async {
            self.create_for_contract(&key.0, contract_of(id)).await?;
            let mut deleted = self.deleted_volumes(key).await?;
            deleted.insert(volume);
            self.store_deleted_volumes(key, &deleted).await?;
            // Without its successor, a superseded claim would count again.
            for claim in &stored.superseded {
                self.delete_claim(claim).await?;
            }
            Ok(())
        };
        noting.await.map_err(failed)?;
        let Some(mut claim) = stored.current.into_iter().find(|claim| claim.get(volume).is_some()) else {
            return Ok(());
        };
        if claim.volumes().count() == 1 {
            return self.delete_claim(&claim).await.map_err(failed);
        }
        let folder = claim.folder(volume);
        if claim.is_bound
            && !claim.volumes().any(|(other, _)| other != volume && overlap(&claim.folder(other), &folder))
        {
            claim.entry(volume).is_incomplete = true;
            self.store_claim(id, &claim).await.map_err(failed)?;
            self.create_helper((id, key), &[&claim], &[REMOVE, &path_in(&claim, &folder)]).await?.finish().await?;
        }
        claim.contents.volumes.remove(&volume.to_string());
        self.store_claim(id, &claim).await.map_err(failed)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    fn sizes(volumes: &[(&str, u64, u64)], limit: u64) -> Result<Vec<(String, u64)>, Error> {
        let declared = volumes.iter().map(|(key, size, _)| (VolumeId::of(key), ((*key).to_owned(), *size))).collect();
        let incoming: Vec<_> = volumes.iter().map(|(key, _, bytes)| (VolumeId::of(key), *bytes)).collect();
        let claims = claims_for("db", &[], &incoming, &declared, limit)?;
        Ok(claims.into_iter().map(|claim| (claim.name, claim.size)).collect())
    }

    #[test]
    fn folders_of_one_volume_share_a_claim_that_fits_their_data_and_the_limit() {
        let claim = |size| Ok(vec![("db.data".to_owned(), size)]);
        assert_eq!(sizes(&[("data/a", 100, 10), ("data/b", 100, 10)], 999), claim(100));
        assert_eq!(sizes(&[("data/a", 100, 80), ("data/b", 100, 80)], 999), claim(200));
        assert_eq!(sizes(&[("data", 100, 10)], 50), claim(50));
        assert_eq!(sizes(&[("data", 100, 60)], 50), Err(Error::TooLarge { needed: 60, limit: 50 }));
    }

    #[test]
    fn other_keys_never_become_names() {
        for key in ["db:/var/lib", "site.file", "-a", "A", ""] {
            assert_eq!(sizes(&[(key, 9, 0)], 99), Ok(vec![(format!("db.{}", VolumeId::of(key)), 9)]));
        }
    }
}
