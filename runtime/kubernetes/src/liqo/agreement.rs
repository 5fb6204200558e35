//! The agreement of a contract's two ends to use Liqo. It travels as an extension of ResourceRequest and ResourceOffer.

use std::fmt;

use rear_proto::{
    Extensions,
    extensions::{fabric_request, resource_offer},
};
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
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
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

    /// Returns the extensions of a ResourceRequest with which this cluster asks for Liqo.
    pub fn ask(&self) -> Extensions {
        let mut request = Extensions::new();
        fabric_request::LIQO.write(&mut request, &self.0);
        request
    }

    /// Returns the cluster that asks for Liqo in a ResourceRequest.
    pub fn asking(request: &Extensions) -> Option<Self> {
        fabric_request::LIQO.read(request)?.try_into().ok()
    }

    /// Adds an answer to the extensions of a ResourceOffer.
    pub fn answer(answer: &Answer, offer: &mut Extensions) {
        let bytes = match answer {
            Ok(cluster) => [&[0], cluster.0.as_bytes()].concat(),
            Err(Obstacle::Off) => return,
            Err(Obstacle::NotPeered) => vec![1],
            Err(Obstacle::Relay) => vec![2],
            Err(Obstacle::OtherCluster) => vec![3],
            Err(Obstacle::Unusable) => vec![4],
        };
        resource_offer::LIQO.write(offer, &bytes);
    }

    /// Reads the answer in a ResourceOffer.
    ///
    /// # Errors
    /// If the provider declines.
    pub fn answered(offer: &Extensions) -> Answer {
        match resource_offer::LIQO.read(offer).unwrap_or_default().split_first() {
            None => Err(Obstacle::Off),
            Some((0, id)) => Self::read(id).ok_or(Obstacle::Unusable),
            Some((1, _)) => Err(Obstacle::NotPeered),
            Some((2, _)) => Err(Obstacle::Relay),
            Some((3, _)) => Err(Obstacle::OtherCluster),
            Some(_) => Err(Obstacle::Unusable),
        }
    }

    fn read(bytes: &[u8]) -> Option<Self> {
        String::from_utf8(bytes.to_vec()).ok()?.try_into().ok()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn each_answer_arrives_as_it_was_sent() {
        let cluster = ClusterId::try_from("wispy-firefly".to_owned()).unwrap();
        assert_eq!(ClusterId::asking(&cluster.ask()), Some(cluster.clone()));
        let obstacles =
            [Obstacle::Off, Obstacle::NotPeered, Obstacle::Relay, Obstacle::OtherCluster, Obstacle::Unusable];
        for answer in obstacles.map(Err).into_iter().chain([Ok(cluster)]) {
            let mut offer = Extensions::new();
            ClusterId::answer(&answer, &mut offer);
            assert_eq!(ClusterId::answered(&offer), answer);
        }
    }

    #[test]
    fn answers_keep_their_bytes() {
        let answered = |bytes: &[u8]| ClusterId::answered(&[(6, bytes.to_vec())].into());
        assert_eq!(answered(b"\0ab").unwrap().as_str(), "ab");
        let obstacles = [Obstacle::NotPeered, Obstacle::Relay, Obstacle::OtherCluster, Obstacle::Unusable];
        assert_eq!([1, 2, 3, 4].map(|code| answered(&[code])), obstacles.map(Err));
    }

    #[test]
    fn id_that_no_label_can_hold_is_refused() {
        for id in [&b""[..], b"a,b=c", b"../x", b"\xff", &[b'a'; 64]] {
            assert_eq!(ClusterId::asking(&Extensions::from([(fabric_request::LIQO.number(), id.to_vec())])), None);
            let offer = Extensions::from([(resource_offer::LIQO.number(), [&[0], id].concat())]);
            assert_eq!(ClusterId::answered(&offer), Err(Obstacle::Unusable));
        }
    }
}
