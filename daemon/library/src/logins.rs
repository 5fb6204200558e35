//! Passes registry logins from the node of an intent to the provider that is about to pull an image.
//!
//! The provider asks each time, so it needn't store logins, and always gets the latest ones.

use std::time::Duration;

use kernel::{Digest, Key};
use rear_proto::{Code, Refusal, library::LibraryRequest, local::Placement, pod::Bundle};
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use super::{Library, client::ask_for_json, copy::Source};

/// The item whose blob a provider requests to get a [`Grant`].
pub(super) const ITEM: &str = "tombolo.registry-access";
/// The most bytes of a grant. Each container has at most one login, and the longest tokens have a few kilobytes.
const MAX_BYTES: u64 = 256 << 10;
/// How long a pull waits for a customer, which may be offline.
const GRANT_TIMEOUT: Duration = Duration::from_secs(10);

/// The customer's part of a [`driver::library::RegistryAccess`].
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Grant {
    pub(super) submission: Option<Key>,
    pub(super) logins: Vec<String>,
}

impl Library {
    /// Returns the grant for a replica of this node.
    pub(super) async fn grant(&self, on: Placement, workload: String) -> Result<Grant, Refusal> {
        let access = self.0.agent.read(move |managers, _| {
            managers.orchestrator.registry_access(managers.vfabric.consumer().request_at(on, &workload)?, on)
        });
        // After a restart, this node may not have claimed the replica yet.
        let (submission, bundle) = access.await.ok().flatten().ok_or(Code::Unavailable)?;
        let bundle = bundle.and_then(|digest| Bundle::decode(&(self.0.bundles)(&digest)?).ok());
        let values = bundle.into_iter().flat_map(|bundle| bundle.values);
        let logins = values.filter_map(|value| String::from_utf8(value.into_vec()).ok()).collect();
        Ok(Grant { submission: Some(submission), logins })
    }
}

/// Asks a customer for its grant.
pub(super) async fn request(customer: &dyn Source) -> Result<Grant, Refusal> {
    let exchange = async {
        let mut stream = customer.open().await?;
        let request = LibraryRequest::Blob { item: ITEM.parse()?, digest: Digest([0; 32]), from: 0, length: MAX_BYTES };
        ask_for_json(&mut stream, &request, MAX_BYTES).await
    };
    match timeout(GRANT_TIMEOUT, exchange).await.map_err(|_| Code::Timeout)? {
        // The customer has no library.
        Err(refusal) if refusal.code() == Code::NotFound => Ok(Grant::default()),
        result => result,
    }
}
