//! Settings of the REAR Manager.

use kernel::{Key, Span};
use manager_messages::EngineState;
use rear_proto::{gpu::Device, hosts::AllowedHosts};
use serde::{Deserialize, Serialize};

use crate::{
    lending::Lending,
    offer::{BadOffer, Offer},
};

/// A week is enough to notice that an application was deleted by mistake.
const KEEP_DATA: Span = Span::secs(7 * 86_400);

kernel::settings! {
    /// Settings of the REAR Manager, which tracks this node's capacity and chooses between candidates (offers from
    /// other nodes).
    #[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields, default, rename_all = "kebab-case")]
    pub struct Config {
        /// Number of offers from other nodes that are requested and ranked at a time.
        ///
        /// A refusal costs one round trip, so a dozen attempts already take longer than a user is willing to wait.
        pub candidates: usize,
        /// Maximum age of a cached offer that this node uses without searching again.
        ///
        /// RESERVE checks again, so an outdated candidate costs a round trip; half of the usual lifetime keeps that
        /// rare.
        pub max_age: Span,
        /// Maximum number of searches for each request for capacity. If all the providers found by one search refuse, a
        /// wider search follows.
        pub rounds: u32,
        /// Percentage by which an offer's price may rise between finding the offer and ordering it.
        pub tolerance_percent: u64,
        /// The highest price of any contract that this node buys, such as "2EUR/h", even if a workload allows more. With
        /// "0EUR/h", it only uses free offers.
        ///
        /// Without a limit, the workloads decide, and the commands that start them name each price.
        pub max_price: crate::MaxPrice,
        /// Weights for ranking candidates.
        pub ranking: Weights,
        /// How long after a restart the node waits for workloads and contracts to reclaim the capacity that they had
        /// before. Any capacity that is still unclaimed is then freed.
        ///
        /// Contracts and intents claim their allocations right after the start, so this is only a safety margin.
        pub settle: Span,
        /// How long to keep a workload's data after its contract ends, or after one of this node's own intents ends. 0s
        /// deletes it immediately. If you set any value, even "7d", new data is deleted after that time, and your offers
        /// say so. If you leave this unset, the data is only marked as overdue after 7 days, and stays until you or its
        /// owner delete it. The data of deleted workloads always expires.
        ///
        /// The time in which this node is off doesn't count.
        pub keep_data: Span,
        /// Percentage of an offer's storage that may be used for data that is retained after contracts end. Above this
        /// level, the borrowers with the most retained data can't create new volumes.
        pub kept_storage: u64,
        /// Number of released allocations that `tombolo allocations` still lists.
        ///
        /// The default is about as many as a person scrolls through.
        pub released_shown: usize,
        /// Maximum number of peers whose ratings are stored. At the limit, the peer that has been inactive longest is
        /// dropped.
        pub peers_rated: usize,
        /// Minimum interval between writes of a peer's rating to the disk.
        ///
        /// Nothing depends on the rating, and losing a minute of it does no harm.
        pub rating_kept_every: Span,
        /// The offers of this node.
        #[serde(skip)]
        pub offers: Vec<Offer>,
        /// The internet hosts that workloads may reach, which every offer for workloads states.
        #[serde(skip)]
        pub hosts: AllowedHosts,
        /// The GPUs of this machine at the start; `None` to believe the offers, as simulations do.
        #[serde(skip)]
        pub gpus: Option<Vec<Device>>,
        /// The state of the container engine at the start; `None` if the node doesn't use Docker or Podman.
        #[serde(skip)]
        pub engine: Option<EngineState>,
        /// Whether the offers say that this node refuses the WebAssembly components of other domains.
        #[serde(skip)]
        pub refuses_foreign_components: bool,
        /// Whether data may become overdue; by default, only while the time for keeping it is the usual one.
        #[serde(skip)]
        pub overdue: Option<bool>,
        /// Identifies the latest restore of this node from a backup.
        #[serde(skip)]
        pub restore: Option<Key>,
        /// The terms for guests, until the owner changes them.
        #[serde(skip)]
        pub lending: Lending,
    }

    /// How much each criterion counts when offers are ranked. Only the ratios between the weights matter.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields, default, rename_all = "kebab-case")]
    pub struct Weights {
        /// The weight of an offer's fit: the less unneeded capacity has to be bought, the better.
        pub fit: u32,
        /// The weight of an offer's price, compared with the other offers.
        pub price: u32,
        /// The weight of an offer's latency.
        pub latency: u32,
        /// The weight of the provider's reliability rating.
        pub rating: u32,
    }
}

impl Default for Config {
    fn default() -> Self {
        Self {
            candidates: 16,
            max_age: Span::secs(30),
            rounds: 2,
            tolerance_percent: 1,
            max_price: crate::MaxPrice(None),
            ranking: Weights::default(),
            settle: Span::secs(5),
            keep_data: KEEP_DATA,
            kept_storage: 50,
            released_shown: 256,
            peers_rated: 4096,
            rating_kept_every: Span::secs(60),
            offers: Vec::new(),
            hosts: AllowedHosts::default(),
            gpus: None,
            engine: None,
            refuses_foreign_components: false,
            overdue: None,
            restore: None,
            lending: Lending::default(),
        }
    }
}

impl Default for Weights {
    /// Fit and price come first, since waste costs money; latency and rating decide between similar candidates.
    fn default() -> Self {
        Self { fit: 3, price: 3, latency: 2, rating: 2 }
    }
}

impl Config {
    /// Returns whether data that its owner has not deleted becomes overdue instead of expiring.
    pub fn becomes_overdue(&self) -> bool {
        self.keep_data > Span::ZERO && self.overdue.unwrap_or(self.keep_data == KEEP_DATA)
    }

    /// Checks every offer, and that all names are unique.
    ///
    /// # Errors
    /// The first invalid offer or repeated name.
    pub fn check(&self) -> Result<(), BadOffer> {
        for (index, offer) in self.offers.iter().enumerate() {
            offer.check()?;
            if self.offers[..index].iter().any(|other| other.name == offer.name) {
                return Err(BadOffer { name: offer.name.clone(), why: "is defined twice".to_owned() });
            }
        }
        Ok(())
    }
}
