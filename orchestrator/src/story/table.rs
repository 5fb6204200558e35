//! Tables of the stories: the number of each step, by action and role (`docs/reference/steps.md`).
//!
//! ```text
//!             1 … 6 │ discovery 7 … 13          │ agreement 14 … 31             two nodes (1); with a supernode (2)
//!                   │ discovery 7 … 19          │ agreement 20 … 41             over a border (3)
//!                   │  … 10, a catalogue 11–13  │                               through a catalogue (4)
//! ```
//! Both the numbering and the check (`check.rs`) use these tables.

use rear_proto::Action;

/// Role of a node in a story.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    /// Borrower.
    C,
    /// Provider.
    P,
    /// Supernode of the borrower's domain.
    S,
    /// Supernode of the provider's domain, behind the border.
    SP,
    /// Catalogue.
    K,
}

impl Role {
    /// Returns the role's name for error messages.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::C => "consumer",
            Self::P => "provider",
            Self::S => "supernode",
            Self::SP => "partner's supernode",
            Self::K => "catalogue",
        }
    }
}

/// Entry of a table: the number, the role, and the actions that make up the step, in any order.
pub(crate) type TableEntry = (u8, Role, &'static [Action]);

use self::Role::{C, K, P, S, SP};

/// Story 0: the workload runs on the node where the intent arrived.
const LOCAL: &[TableEntry] = &[
    (1, C, &[Action::IntentArrived]),
    (2, C, &[Action::IntentTranslated]),
    (3, C, &[Action::ResourcesLookedUp]),
    (31, C, &[Action::WorkloadDeployed]),
];

/// Start of all other stories.
const OPENING: &[TableEntry] = &[
    (1, C, &[Action::IntentArrived]),
    (2, C, &[Action::IntentTranslated]),
    (3, C, &[Action::ResourcesLookedUp]),
    (4, C, &[Action::PassedToRear]),
    (5, C, &[Action::CandidatesLookedUp]),
    (6, C, &[Action::SelectorBuilt]),
    (7, C, &[Action::ListSent]),
];

/// Story 1: the borrower asks nodes of the domain.
const NODES_ASKED: &[TableEntry] = &[
    (8, P, &[Action::OffersLookedUp]),
    (9, P, &[Action::ListAnswered]),
    (10, C, &[Action::CandidatesPopulated]),
    (11, C, &[Action::DiscoveryOver]),
    (12, C, &[Action::CandidateFound]),
    (13, C, &[Action::ReservationStarted]),
];

/// Story 2: the borrower asks a supernode of the domain.
const SUPERNODE_ASKED: &[TableEntry] = &[
    (8, S, &[Action::OffersLookedUp]),
    (9, S, &[Action::AdvertisedLookedUp]),
    (10, S, &[Action::ListAnswered]),
    (11, C, &[Action::CandidatesPopulated]),
    (12, C, &[Action::DiscoveryOver]),
    (13, C, &[Action::CandidateFound, Action::ReservationStarted]),
];

/// Story 1, and story 2 including the variant in which the supernode passes the order on (15c).
const AGREED_WITHIN: &[TableEntry] = &[
    (14, C, &[Action::ReserveSent]),
    (15, S, &[Action::ReserveSent]),
    (15, P, &[Action::ContractDrawn]),
    (16, P, &[Action::FlavourReduced]),
    (17, P, &[Action::ReservedAtSeller]),
    (18, P, &[Action::ContractAnswered, Action::SellerRouterDeployed]),
    (18, S, &[Action::ContractAnswered, Action::SellerRouterDeployed]),
    (19, C, &[Action::ContractStored, Action::BuyerRouterDeployed]),
    (20, C, &[Action::VirtualNodeAllocated]),
    (21, C, &[Action::PeeringStarted]),
    (22, C, &[Action::ResourceRequestSent]),
    (23, P, &[Action::ContractFound]),
    (24, P, &[Action::ProviderTold]),
    (25, P, &[Action::ProviderActivated]),
    (26, P, &[Action::ResourceOfferSent]),
    (27, C, &[Action::ConsumerTold]),
    (28, C, &[Action::ConsumerActivated]),
    (29, C, &[Action::PhasesOver]),
    (30, C, &[Action::ManagementResumed]),
    (31, C, &[Action::WorkloadDeployed]),
];

/// Stories 3 and 4: the supernode asks others in turn.
const PASSED_ON: &[TableEntry] =
    &[(8, S, &[Action::OffersLookedUp]), (9, S, &[Action::AdvertisedLookedUp]), (10, S, &[Action::PartnersAsked])];

/// Story 3: the supernode asks a partner's supernode.
const PARTNER_ASKED: &[TableEntry] =
    &[(11, SP, &[Action::OffersLookedUp]), (12, SP, &[Action::AdvertisedLookedUp]), (13, SP, &[Action::ListAnswered])];

/// Story 4: the supernode asks a catalogue.
const CATALOGUE_ASKED: &[TableEntry] =
    &[(11, K, &[Action::PublishedLookedUp]), (12, K, &[Action::ListAnswered]), (13, S, &[Action::SignaturesChecked])];

/// Stories 3 and 4: the agreement over the border.
const AGREED_OVER_BORDER: &[TableEntry] = &[
    (14, S, &[Action::CandidatesPopulated]),
    (15, S, &[Action::ListAnswered]),
    (16, C, &[Action::CandidatesPopulated]),
    (17, C, &[Action::DiscoveryOver]),
    (18, C, &[Action::CandidateFound]),
    (19, C, &[Action::ReservationStarted]),
    (20, C, &[Action::ReserveSent]),
    (21, S, &[Action::ReserveSent]),
    (22, SP, &[Action::ReserveSent]),
    (23, P, &[Action::ContractDrawn]),
    (24, P, &[Action::FlavourReduced]),
    (25, P, &[Action::ReservedAtSeller]),
    (26, P, &[Action::ContractAnswered, Action::SellerRouterDeployed]),
    (27, SP, &[Action::ContractAnswered, Action::SellerRouterDeployed]),
    (28, S, &[Action::ContractAnswered, Action::SellerRouterDeployed]),
    (29, C, &[Action::ContractStored, Action::BuyerRouterDeployed]),
    (30, C, &[Action::VirtualNodeAllocated]),
    (31, C, &[Action::PeeringStarted]),
    (32, C, &[Action::ResourceRequestSent]),
    (33, P, &[Action::ContractFound]),
    (34, P, &[Action::ProviderTold]),
    (35, P, &[Action::ProviderActivated]),
    (36, P, &[Action::ResourceOfferSent]),
    (37, C, &[Action::ConsumerTold]),
    (38, C, &[Action::ConsumerActivated]),
    (39, C, &[Action::PhasesOver]),
    (40, C, &[Action::ManagementResumed]),
    (41, C, &[Action::WorkloadDeployed]),
];

/// Returns the table of a story; empty if there is no such story. In story 2, the supernode's entries from 14 on apply
/// to the variant 15c only.
pub(crate) fn table(story: u8) -> impl Iterator<Item = &'static TableEntry> {
    let parts: [&[TableEntry]; 5] = match story {
        0 => [LOCAL, &[], &[], &[], &[]],
        1 => [OPENING, NODES_ASKED, AGREED_WITHIN, &[], &[]],
        2 => [OPENING, SUPERNODE_ASKED, AGREED_WITHIN, &[], &[]],
        3 => [OPENING, PASSED_ON, PARTNER_ASKED, AGREED_OVER_BORDER, &[]],
        4 => [OPENING, PASSED_ON, CATALOGUE_ASKED, AGREED_OVER_BORDER, &[]],
        _ => [&[]; 5],
    };
    // Story 1 shares its agreement with story 2, but has no supernode.
    parts.into_iter().flatten().filter(move |(_, role, _)| story != 1 || *role != S)
}

/// Returns the number of an action in a story, if the story has it.
pub(crate) fn number(story: u8, action: Action, role: Role) -> Option<u8> {
    table(story).find(|(_, who, actions)| *who == role && actions.contains(&action)).map(|(number, ..)| *number)
}
