//! Former names of public items, by module, so that programs that use them go on compiling.

pub(crate) mod root {
    /// Former name of [`Response`](crate::Response).
    #[deprecated(note = "renamed to `Response`")]
    pub type Answer = crate::Response;
    /// Former name of [`RequestMessage`](crate::RequestMessage).
    #[deprecated(note = "renamed to `RequestMessage`")]
    pub type Ask = crate::RequestMessage;
    /// Former name of [`SignatureError`](crate::SignatureError).
    #[deprecated(note = "renamed to `SignatureError`")]
    pub type BadSignature = crate::SignatureError;
    /// Former name of [`RecordError`](crate::RecordError).
    #[deprecated(note = "renamed to `RecordError`")]
    pub type DamagedRecord = crate::RecordError;
    /// Former name of [`Action`](crate::Action).
    #[deprecated(note = "renamed to `Action`")]
    pub type Deed = crate::Action;
    /// Former name of [`RenewalRequest`](crate::RenewalRequest).
    #[deprecated(note = "renamed to `RenewalRequest`")]
    pub type RenewalAsk = crate::RenewalRequest;
    /// Former name of [`ResponseMessage`](crate::ResponseMessage).
    #[deprecated(note = "renamed to `ResponseMessage`")]
    pub type Reply = crate::ResponseMessage;
}

pub(crate) mod limits {
    /// Former name of [`MAX_GOVERNANCE_IDS`](crate::limits::MAX_GOVERNANCE_IDS).
    #[deprecated(note = "renamed to `MAX_GOVERNANCE_IDS`")]
    pub const MAX_HAVE: usize = crate::limits::MAX_GOVERNANCE_IDS;
    /// Former name of [`MAX_GOVERNANCE_MESSAGES`](crate::limits::MAX_GOVERNANCE_MESSAGES).
    #[deprecated(note = "renamed to `MAX_GOVERNANCE_MESSAGES`")]
    pub const MAX_MINUTES: usize = crate::limits::MAX_GOVERNANCE_MESSAGES;
}

pub(crate) mod operator {
    /// Former name of [`PartnerLinkState`](crate::operator::PartnerLinkState).
    #[deprecated(note = "renamed to `PartnerLinkState`")]
    pub type Dealing = crate::operator::PartnerLinkState;
    /// Former name of [`ZoneRequestNumber`](crate::operator::ZoneRequestNumber).
    pub use crate::operator::ZoneRequestNumber as RequestNo;
    /// Former name of [`ZoneGrant`](crate::operator::ZoneGrant).
    #[deprecated(note = "renamed to `ZoneGrant`")]
    pub type Grant = crate::operator::ZoneGrant;
    /// Former name of [`ZoneResponse`](crate::operator::ZoneResponse).
    #[deprecated(note = "renamed to `ZoneResponse`")]
    pub type Given = crate::operator::ZoneResponse;
    /// Former name of [`ManagedState`](crate::operator::ManagedState).
    #[deprecated(note = "renamed to `ManagedState`")]
    pub type Keeping = crate::operator::ManagedState;
}

pub(crate) mod governance {
    /// Former name of [`ConflictingVotes`](crate::governance::ConflictingVotes).
    #[deprecated(note = "renamed to `ConflictingVotes`")]
    pub type Contradiction = crate::governance::ConflictingVotes;
    /// Former name of [`Change`](crate::governance::Change).
    #[deprecated(note = "renamed to `Change`")]
    pub type Purpose = crate::governance::Change;
    /// Former name of [`FederationRules`](crate::governance::FederationRules).
    #[deprecated(note = "renamed to `FederationRules`")]
    pub type Statute = crate::governance::FederationRules;
    /// Former name of [`GovernanceMessage`](crate::governance::GovernanceMessage).
    #[deprecated(note = "renamed to `GovernanceMessage`")]
    pub type Minute = crate::governance::GovernanceMessage;
}

pub(crate) mod fabric {
    /// Former name of [`FabricRequestMessage`](crate::fabric::FabricRequestMessage).
    #[deprecated(note = "renamed to `FabricRequestMessage`")]
    pub type FabricAsk = crate::fabric::FabricRequestMessage;
    /// Former name of [`FabricResponse`](crate::fabric::FabricResponse).
    #[deprecated(note = "renamed to `FabricResponse`")]
    pub type FabricAnswer = crate::fabric::FabricResponse;
    /// Former name of [`FabricResponseMessage`](crate::fabric::FabricResponseMessage).
    #[deprecated(note = "renamed to `FabricResponseMessage`")]
    pub type FabricReply = crate::fabric::FabricResponseMessage;
}

pub(crate) mod story {
    /// Former name of [`Action`](crate::story::Action).
    #[deprecated(note = "renamed to `Action`")]
    pub type Deed = crate::story::Action;
    /// Former name of [`StepNode`](crate::story::StepNode).
    #[deprecated(note = "renamed to `StepNode`")]
    pub type Place = crate::story::StepNode;
}

pub(crate) mod contract {
    /// Former name of [`EndorsedKey`](crate::contract::EndorsedKey).
    #[deprecated(note = "renamed to `EndorsedKey`")]
    pub type Vouched = crate::contract::EndorsedKey;
    /// Former name of [`ContractError`](crate::contract::ContractError).
    #[deprecated(note = "renamed to `ContractError`")]
    pub type InvalidContract = crate::contract::ContractError;
    /// Former name of [`RenewalRequest`](crate::contract::RenewalRequest).
    #[deprecated(note = "renamed to `RenewalRequest`")]
    pub type RenewalAsk = crate::contract::RenewalRequest;
    /// Former name of [`PurchasedHold`](crate::contract::PurchasedHold).
    #[deprecated(note = "renamed to `PurchasedHold`")]
    pub type Held = crate::contract::PurchasedHold;
    /// Former name of [`EndorsementError`](crate::contract::EndorsementError).
    #[deprecated(note = "renamed to `EndorsementError`")]
    pub type BadEndorsement = crate::contract::EndorsementError;
}

pub(crate) mod selector {
    /// Former name of [`Match`](crate::selector::Match).
    #[deprecated(note = "renamed to `Match`")]
    pub type Fit = crate::selector::Match;
    /// Former name of [`WordTest`](crate::selector::WordTest).
    #[deprecated(note = "renamed to `WordTest`")]
    pub type Test = crate::selector::WordTest;
}

pub(crate) mod record {
    /// Former name of [`RecordError`](crate::record::RecordError).
    #[deprecated(note = "renamed to `RecordError`")]
    pub type DamagedRecord = crate::record::RecordError;
}

pub(crate) mod signed {
    /// Former name of [`SignatureError`](crate::signed::SignatureError).
    #[deprecated(note = "renamed to `SignatureError`")]
    pub type BadSignature = crate::signed::SignatureError;
}

pub(crate) mod signed_cheap {
    /// Former name of [`SimulationScope`](crate::signed::cheap::SimulationScope).
    #[deprecated(note = "renamed to `SimulationScope`")]
    pub type Scope = crate::signed::cheap::SimulationScope;
}

pub(crate) mod message {
    /// Former name of [`FeedOffer`](crate::message::FeedOffer).
    #[deprecated(note = "renamed to `FeedOffer`")]
    pub type Offered = crate::message::FeedOffer;
    /// Former name of [`RequestMessage`](crate::message::RequestMessage).
    #[deprecated(note = "renamed to `RequestMessage`")]
    pub type Ask = crate::message::RequestMessage;
    /// Former name of [`ResponseMessage`](crate::message::ResponseMessage).
    #[deprecated(note = "renamed to `ResponseMessage`")]
    pub type Reply = crate::message::ResponseMessage;
    /// Former name of [`PurchaseRequest`](crate::message::PurchaseRequest).
    #[deprecated(note = "renamed to `PurchaseRequest`")]
    pub type Buy = crate::message::PurchaseRequest;
    /// Former name of [`Response`](crate::message::Response).
    #[deprecated(note = "renamed to `Response`")]
    pub type Answer = crate::message::Response;
    /// Former name of [`GovernanceSync`](crate::message::GovernanceSync).
    #[deprecated(note = "renamed to `GovernanceSync`")]
    pub type Minutes = crate::message::GovernanceSync;
    /// Former name of [`FeedAck`](crate::message::FeedAck).
    #[deprecated(note = "renamed to `FeedAck`")]
    pub type Taken = crate::message::FeedAck;
}

#[allow(deprecated, reason = "most of these types are deprecated under both names")]
pub(crate) mod local {
    /// Former name of [`OrderRoute`](crate::local::OrderRoute).
    #[deprecated(note = "renamed to `OrderRoute`")]
    pub type Way = crate::local::OrderRoute;
    /// Former name of [`BoughtContract`](crate::local::BoughtContract).
    #[deprecated(note = "renamed to `BoughtContract`")]
    pub type Bought = crate::local::BoughtContract;
    /// Former name of [`OfferQuery`](crate::local::OfferQuery).
    #[deprecated(note = "renamed to `OfferQuery`")]
    pub type Pick = crate::local::OfferQuery;
    /// Former name of [`FoundContract`](crate::local::FoundContract).
    #[deprecated(note = "renamed to `FoundContract`")]
    pub type SignedContract = crate::local::FoundContract;
    /// Former name of [`QuotaOrder`](crate::local::QuotaOrder).
    #[deprecated(note = "renamed to `QuotaOrder`")]
    pub type Lot = crate::local::QuotaOrder;
    /// Former name of [`NodeIdentity`](crate::local::NodeIdentity).
    #[deprecated(note = "renamed to `NodeIdentity`")]
    pub type Me = crate::local::NodeIdentity;
    /// Former name of [`ZoneTerms`](crate::local::ZoneTerms).
    #[deprecated(note = "renamed to `ZoneTerms`")]
    pub type Seat = crate::local::ZoneTerms;
    /// Former name of [`NextHop`](crate::local::NextHop).
    #[deprecated(note = "renamed to `NextHop`")]
    pub type Onward = crate::local::NextHop;
    /// Former name of [`PeerOutcome`](crate::local::PeerOutcome).
    #[deprecated(note = "renamed to `PeerOutcome`")]
    pub type Outcome = crate::local::PeerOutcome;
    /// Former name of [`OrderPlan`](crate::local::OrderPlan).
    #[deprecated(note = "renamed to `OrderPlan`")]
    pub type Wish = crate::local::OrderPlan;
}

pub(crate) mod capacity {
    /// Former name of [`ResourcePrice`](crate::capacity::ResourcePrice).
    #[deprecated(note = "renamed to `ResourcePrice`")]
    pub type Share = crate::capacity::ResourcePrice;
    /// Former name of [`PriceFloor`](crate::capacity::PriceFloor).
    #[deprecated(note = "renamed to `PriceFloor`")]
    pub type Least = crate::capacity::PriceFloor;
    /// Former name of [`DigestBuilder`](crate::capacity::DigestBuilder).
    #[deprecated(note = "renamed to `DigestBuilder`")]
    pub type Gathering = crate::capacity::DigestBuilder;
}
