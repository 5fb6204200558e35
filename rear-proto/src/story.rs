//! The recorded steps of a story: the action, the manager, the place and the time.
//!
//! A manager records only its action. The borrower, which knows the story, derives the number of the step
//! (`docs/reference/steps.md` has the tables).

use std::fmt;

use kernel::{NodeId, RequestId, Span};
use serde::{Deserialize, Serialize};

/// The most steps in one response.
pub const MAX_STEPS: usize = 64;

/// The story that an action belongs to, within one node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum Trace {
    /// No story, or one that nobody follows.
    #[default]
    None,
    /// A request from this node's own orchestrator, by its number.
    Own(u64),
    /// A request from outside that this node serves, by its ticket's number.
    Served(u64),
}

/// The managers, by their names in the stories.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum StepManager {
    /// Service Handler.
    SH,
    /// Node Orchestrator.
    NO,
    /// REAR Manager.
    REAR,
    /// Discovery Manager.
    DM,
    /// Contract Manager.
    CM,
    /// Network Manager.
    NM,
    /// Virtual Fabric Manager.
    VFM,
}

/// An action of a manager that is a step of a story.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Action {
    /// An intent arrived.
    IntentArrived,
    /// The intent was split into requests.
    IntentTranslated,
    /// Available Resources and Ratings and Metrics were looked up.
    ResourcesLookedUp,
    /// Nothing suitable was found; the request went to REAR.
    PassedToRear,
    /// Peering Candidates were looked up.
    CandidatesLookedUp,
    /// No candidate was found; Discovery received a selector.
    SelectorBuilt,
    /// LIST_FLAVOURS was sent.
    ListSent,
    /// The receiver of LIST_FLAVOURS looked up its Available Resources.
    OffersLookedUp,
    /// The receiver of LIST_FLAVOURS responded with its list.
    ListAnswered,
    /// Peering Candidates were populated.
    CandidatesPopulated,
    /// Discovery ended.
    DiscoveryOver,
    /// A candidate was found.
    CandidateFound,
    /// The reservation was started.
    ReservationStarted,
    /// RESERVE_FLAVOUR was sent.
    ReserveSent,
    /// The seller drew up the contract and asked REAR to reserve.
    ContractDrawn,
    /// The flavour was reduced, and an allocation of type Node was made.
    FlavourReduced,
    /// REAR confirmed the reservation to the seller's Contract Manager.
    ReservedAtSeller,
    /// The seller responded with the signed contract.
    ContractAnswered,
    /// The seller's virtual router was deployed.
    SellerRouterDeployed,
    /// The buyer verified and stored the contract, and notified REAR.
    ContractStored,
    /// The buyer's virtual router was deployed.
    BuyerRouterDeployed,
    /// An allocation of type VirtualNode was made.
    VirtualNodeAllocated,
    /// The peering was started.
    PeeringStarted,
    /// ResourceRequest was sent.
    ResourceRequestSent,
    /// The provider found the signed contract and completed the peering.
    ContractFound,
    /// The provider's Virtual Fabric Manager notified REAR.
    ProviderTold,
    /// The provider's allocation became active.
    ProviderActivated,
    /// ResourceOffer was sent.
    ResourceOfferSent,
    /// The borrower's Virtual Fabric Manager notified REAR.
    ConsumerTold,
    /// The borrower's allocation became active.
    ConsumerActivated,
    /// The discovery, reservation and peering phases are complete.
    PhasesOver,
    /// Intent Management resumed.
    ManagementResumed,
    /// The workload was deployed on the resources found in Available Resources.
    WorkloadDeployed,
    /// The supernode that received LIST_FLAVOURS looked up the offers that its domain's nodes have advertised.
    AdvertisedLookedUp,
    /// The supernode that received LIST_FLAVOURS sent it on to partners and catalogues.
    PartnersAsked,
    /// The catalogue that received LIST_FLAVOURS looked up the offers published for the sender's domain.
    PublishedLookedUp,
    /// The node that queried a catalogue checked the signatures on the offers.
    SignaturesChecked,
}

/// One recorded step.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    /// The action.
    pub action: Action,
    /// The place: a node's id, or only a role letter for nodes of another domain.
    pub node: StepNode,
    /// The manager.
    pub manager: StepManager,
    /// The time: in a response, since the request arrived; at the borrower, since the intent arrived.
    pub at: Span,
}

/// The place of a step.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum StepNode {
    /// This node.
    Node(NodeId),
    /// A party in another domain, by its letter.
    Behind(String),
}

/// What one of the borrower's own steps has sent or received, as text for people. It is never sent to another node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StepDetails {
    /// The orchestrator's request.
    pub request: RequestId,
    /// The action of the step, which its manager has already reported.
    pub action: Action,
    /// Names with their values.
    pub values: Vec<(String, String)>,
}

impl StepDetails {
    /// Returns the details of a step, or `None` if the story isn't this node's own.
    pub fn new(trace: Trace, action: Action, values: &[(&str, &dyn fmt::Display)]) -> Option<Self> {
        let Trace::Own(number) = trace else { return None };
        let values = values.iter().map(|(name, value)| ((*name).to_owned(), value.to_string())).collect();
        Some(Self { request: RequestId(number), action, values })
    }
}

impl fmt::Display for StepNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(node) => node.fmt(f),
            Self::Behind(letter) => f.write_str(letter),
        }
    }
}

impl Action {
    /// Returns the manager that performs this action.
    pub const fn manager(self) -> StepManager {
        match self {
            Self::IntentArrived => StepManager::SH,
            Self::IntentTranslated
            | Self::ResourcesLookedUp
            | Self::PassedToRear
            | Self::ManagementResumed
            | Self::WorkloadDeployed => StepManager::NO,
            Self::CandidatesLookedUp
            | Self::SelectorBuilt
            | Self::CandidateFound
            | Self::ReservationStarted
            | Self::FlavourReduced
            | Self::ReservedAtSeller
            | Self::VirtualNodeAllocated
            | Self::PeeringStarted
            | Self::ProviderActivated
            | Self::ConsumerActivated
            | Self::PhasesOver => StepManager::REAR,
            Self::ListSent
            | Self::OffersLookedUp
            | Self::ListAnswered
            | Self::CandidatesPopulated
            | Self::DiscoveryOver
            | Self::AdvertisedLookedUp
            | Self::PartnersAsked
            | Self::PublishedLookedUp
            | Self::SignaturesChecked => StepManager::DM,
            Self::ReserveSent | Self::ContractDrawn | Self::ContractAnswered | Self::ContractStored => StepManager::CM,
            Self::SellerRouterDeployed | Self::BuyerRouterDeployed => StepManager::NM,
            Self::ResourceRequestSent
            | Self::ContractFound
            | Self::ProviderTold
            | Self::ResourceOfferSent
            | Self::ConsumerTold => StepManager::VFM,
        }
    }

    /// Returns the action as a sentence for people.
    pub const fn sentence(self) -> &'static str {
        match self {
            Self::IntentArrived => "intent received",
            Self::IntentTranslated => "split the intent into requests for capacity",
            Self::ResourcesLookedUp => "looked for free capacity here (Available Resources)",
            Self::PassedToRear => "found no suitable capacity here, so asked the REAR Manager",
            Self::CandidatesLookedUp => "searched the known offers (Peering Candidates)",
            Self::SelectorBuilt => "no known offer matched, so started a search",
            Self::ListSent => "asked known nodes for offers (LIST_FLAVOURS)",
            Self::OffersLookedUp => "looked for matches among its own offers",
            Self::ListAnswered => "responded with the matching offers",
            Self::CandidatesPopulated => "stored the received offers (Peering Candidates)",
            Self::DiscoveryOver => "finished searching for offers",
            Self::CandidateFound => "ranked the offers and found a suitable one",
            Self::ReservationStarted => "started reserving the chosen offer",
            Self::ReserveSent => "asked the seller to reserve capacity (RESERVE_FLAVOUR)",
            Self::ContractDrawn => "drafted the contract and asked the REAR Manager for capacity",
            Self::FlavourReduced => "set aside part of the offer (an allocation of type Node)",
            Self::ReservedAtSeller => "confirmed that the capacity is reserved",
            Self::ContractAnswered => "responded with the signed contract",
            Self::SellerRouterDeployed => "set up a virtual router for the contract's traffic",
            Self::ContractStored => "contract verified and stored",
            Self::BuyerRouterDeployed => "set up a virtual router for the contract's traffic",
            Self::VirtualNodeAllocated => "recorded the purchase (an allocation of type VirtualNode)",
            Self::PeeringStarted => "started connecting to the provider (peering)",
            Self::ResourceRequestSent => "asked to use the purchased capacity (ResourceRequest)",
            Self::ContractFound => "found the signed contract and accepted the connection",
            Self::ProviderTold => "told the REAR Manager that the connection is open",
            Self::ProviderActivated => "marked the allocated capacity as active",
            Self::ResourceOfferSent => "told the consumer which resources it can use (ResourceOffer)",
            Self::ConsumerTold => "told the REAR Manager that the connection is open",
            Self::ConsumerActivated => "marked the allocated capacity as active",
            Self::PhasesOver => "reported that the provider's capacity is ready to use",
            Self::ManagementResumed => "resumed processing the intent",
            Self::WorkloadDeployed => "workload deployed on the virtual node",
            Self::AdvertisedLookedUp => "looked up the offers that the domain's nodes advertised",
            Self::PartnersAsked => "asked partners and catalogues for offers (LIST_FLAVOURS)",
            Self::PublishedLookedUp => "looked up the offers that the consumer's domain may see",
            Self::SignaturesChecked => "checked the signatures on the offers",
        }
    }
}
