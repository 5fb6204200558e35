//! Passes registry logins from the node of an intent to the provider that is about to pull an image.
//!
//! The provider asks each time, so it needn't store logins, and always gets the latest ones.

use std::time::Duration;

use rear_proto::{
    Code, Refusal,
    library::{LibraryAnswer, LibraryRequest, RegistryGrant},
    limits::MAX_LOGINS,
    local::Placement,
    pod::Bundle,
};
use tokio::time::timeout;

use super::{Library, client::ask, copy::Source};

/// How long a pull waits for a borrower, which may be offline.
const GRANT_TIMEOUT: Duration = Duration::from_secs(10);

impl Library {
    /// Returns the grant for a replica of this node.
    pub(super) async fn grant(&self, on: Placement, workload: String) -> Result<RegistryGrant, Refusal> {
        let access = self.0.agent.read(move |managers, _| {
            managers.orchestrator.registry_access(managers.vfabric.borrower().request_at(on, &workload)?, on)
        });
        // After a restart, this node may not have claimed the replica yet.
        let (submission, bundle) = access.await.ok().flatten().ok_or(Code::Unavailable)?;
        let bundle = bundle.and_then(|digest| Bundle::decode(&(self.0.bundles)(&digest)?).ok());
        let values = bundle.into_iter().flat_map(|bundle| bundle.values);
        let logins = values.filter_map(|value| String::from_utf8(value.into_vec()).ok()).collect();
        Ok(RegistryGrant { submission: Some(submission), logins })
    }
}

/// Asks a borrower for its grant.
pub(super) async fn request(borrower: &dyn Source) -> Result<RegistryGrant, Refusal> {
    let exchange = async { ask(&mut borrower.open().await?, &LibraryRequest::RegistryAccess).await };
    match timeout(GRANT_TIMEOUT, exchange).await.map_err(|_| Code::Timeout)? {
        Ok(LibraryAnswer::Grant(grant)) if grant.logins.iter().map(String::len).sum::<usize>() <= MAX_LOGINS => {
            Ok(grant)
        }
        Ok(_) => Err(Code::Malformed.into()),
        // The borrower has no library.
        Err(refusal) if refusal.code() == Code::NotFound => Ok(RegistryGrant::default()),
        Err(refusal) => Err(refusal),
    }
}
