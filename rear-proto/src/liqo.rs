//! The agreement of a contract's two ends to use Liqo. It travels in ResourceRequest and ResourceOffer.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Liqo uses ids as values of labels.
const MAX_ID: usize = 63;

/// Liqo's id of a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct ClusterId(String);

/// The provider's answer to a buyer that wants to use Liqo: its own cluster, or why it declines.
pub type Answer = Result<ClusterId, Obstacle>;

/// Why a provider doesn't use Liqo for a contract.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Obstacle {
    /// It has not switched Liqo on.
    #[error("the provider doesn't sell through Liqo: its operator must enable runtime.liqo")]
    Off,
    /// Liqo has no active Tenant for the buyer there.
    #[error("the provider's Liqo has no active tenant for this cluster: peer the two clusters with `liqoctl peer`")]
    NotPeered,
    /// The buyer has bought from a relay.
    #[error(
        "Liqo can't use a contract that is relayed through another node: buy directly from a node in the \
         provider's cluster"
    )]
    Relay,
    /// The buyer has named another cluster before.
    #[error("the contract belongs to another Liqo cluster")]
    OtherCluster,
    /// It can't read Liqo's objects, or can't store the agreement.
    #[error("the provider cannot use Liqo: see the provider's log for the reason")]
    Unusable,
}

impl TryFrom<String> for ClusterId {
    type Error = String;

    fn try_from(id: String) -> Result<Self, String> {
        let is_plain = id.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
        let is_valid = is_plain && (1..=MAX_ID).contains(&id.len());
        is_valid.then_some(Self(id)).ok_or_else(|| format!("a cluster id must have 1 to {MAX_ID} letters or digits"))
    }
}

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl ClusterId {
    /// Returns the id as Liqo writes it.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::codec;

    #[test]
    fn id_that_no_label_can_hold_is_refused() {
        let is_accepted = |id: &str| codec::decode::<ClusterId>(&codec::encode(&id)).is_ok();
        assert!(is_accepted("wispy-firefly"));
        for id in ["", "a,b=c", "../x", "é", &"a".repeat(64)] {
            assert!(!is_accepted(id), "{id}");
        }
    }
}
