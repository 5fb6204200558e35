//! Makes room in the namespace of a contract for what the contract doesn't reserve: helpers, and claims. The start of each
//! borrower's pod resets the limits first, so that pod gains nothing from this.

use std::collections::BTreeMap;
use std::time::Duration;

use k8s_openapi::api::core::v1::{LimitRange, ResourceQuota};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity as Amount;
use kernel::Quantity;
use kube::Error;
use kube::api::{Patch, PatchParams};
use serde_json::json;

use crate::cluster::Cluster;
use crate::cluster::amount::quantity;
use crate::cluster::errors::{code, message};
use crate::cluster::namespaces::{RULES, repeat_while};

/// The limits of a helper. Its memory suffices for the most files that a copy may have.
pub(super) const HELPER: [(&str, Quantity); 3] = [
    ("cpu", Quantity::millis(1000)),
    ("memory", Quantity::bytes(512 << 20)),
    ("ephemeral-storage", Quantity::bytes(16 << 20)),
];
/// Parts of the refusals that end by themselves. A new namespace gets its service account after a moment.
const PASSING: [&str; 3] = ["quota", "maximum", "service account"];
/// Pause while the API server applies the old limits.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

impl Cluster {
    /// Lets the claims of a namespace ask for this many bytes together.
    pub(crate) async fn permit_claims(&self, namespace: &str, bytes: u64) -> Result<(), Error> {
        self.raise(namespace, |name, _, _| (name == "requests.storage").then_some(Quantity::bytes(bytes))).await
    }

    /// Adds the helpers that exist to limits that have just been reset.
    pub(crate) async fn permit_beside_helpers(&self, namespace: &str, helpers: u64) -> Result<(), Error> {
        self.raise(namespace, |name, hard, _| Some(hard.saturating_add(of_helper(name)?.checked_mul(helpers)?))).await
    }

    /// Makes room for another helper.
    pub(super) async fn permit_helper(&self, namespace: &str) -> Result<(), Error> {
        self.raise(namespace, |name, _, used| Some(used.saturating_add(of_helper(name)?))).await?;
        let ranges = self.api::<LimitRange>(namespace);
        let range = ranges.get_opt(RULES).await?.and_then(|range| range.spec?.limits.into_iter().next()?.max);
        let Some(mut most) = range else { return Ok(()) };
        let low = |(name, needed): &(&str, Quantity)| most.get(*name).is_some_and(|most| quantity(most) < *needed);
        let raised: Vec<_> =
            HELPER.into_iter().filter(low).map(|(name, quantity)| (name.to_owned(), amount(quantity))).collect();
        if raised.is_empty() {
            return Ok(());
        }
        most.extend(raised);
        let patch = Patch::Merge(json!({ "spec": { "limits": [{ "type": "Container", "max": most }] } }));
        ranges.patch(RULES, &PatchParams::default(), &patch).await.map(drop)
    }

    /// Raises limits of the quota. `least` gets the name of each one, its value and its use.
    async fn raise(
        &self,
        namespace: &str,
        least: impl Fn(&str, Quantity, Quantity) -> Option<Quantity>,
    ) -> Result<(), Error> {
        let quotas = self.api::<ResourceQuota>(namespace);
        let Some(ResourceQuota { spec, status, .. }) = quotas.get_opt(RULES).await? else { return Ok(()) };
        let used = status.and_then(|status| status.used).unwrap_or_default();
        let raised = spec.and_then(|spec| spec.hard).into_iter().flatten().filter_map(|(name, hard)| {
            let hard = quantity(&hard);
            let least = least(&name, hard, used.get(&name).map_or(hard, quantity)).filter(|least| *least > hard)?;
            Some((name, amount(least)))
        });
        let raised: BTreeMap<_, _> = raised.collect();
        if !raised.is_empty() {
            quotas.patch(RULES, &PatchParams::default(), &Patch::Merge(json!({ "spec": { "hard": raised } }))).await?;
        }
        Ok(())
    }
}

/// Repeats a call until the API server has noticed the room that was made for it.
pub(crate) async fn once_permitted<T, F: Future<Output = Result<T, Error>>>(call: impl Fn() -> F) -> Result<T, Error> {
    repeat_while(is_passing, RETRY_PAUSE, call).await
}

pub(super) fn is_passing(error: &Error) -> bool {
    code(error) == 403 && PASSING.iter().any(|words| message(error).contains(words))
}

fn of_helper(limit: &str) -> Option<Quantity> {
    HELPER.into_iter().find(|(name, _)| limit.strip_prefix("limits.") == Some(name)).map(|(_, amount)| amount)
}

pub(crate) fn amount(quantity: Quantity) -> Amount {
    let millis = quantity.to_millis();
    Amount(if millis.is_multiple_of(1000) || millis == u64::MAX {
        quantity.to_units().to_string()
    } else {
        format!("{millis}m")
    })
}
