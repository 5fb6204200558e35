//! Requests and responses between nodes.

use kernel::{ContractId, Digest, FederationId, FlavourId, Key, NodeId, QueryId, Span, Time};
use serde::{Deserialize, Serialize};

use crate::{
    capacity::CapacityDigest,
    contract::{Contract, Endorsement, Order, Purchase, Renewal, RenewalRequest, Reserved, ShareTerms},
    flavour::{Epoch, Flavour, Party},
    governance::GovernanceMessage,
    membership::{Certificate, Credentials, Descriptor, Role},
    operator::{ManagedState, Statement},
    partner::{DomainNames, PartnerRecord},
    published::Published,
    refusal::Refusal,
    selector::Selector,
    signed::Signed,
    story::Step,
    usage::UsageStatement,
    user::Roster,
};

crate::growing!(
    RequestMessage,
    ResponseMessage,
    Hello,
    KnownMember,
    Join,
    Joined,
    Accept,
    Accepted,
    GovernanceSync,
    Flavours,
    Renew,
    Partners,
    Advertise,
    Refresh,
    Withdraw,
    Subscribe,
    PublishedFlavours,
    List,
    Reserve,
    PurchaseRequest,
    Release,
    Keepalive,
    DeleteFolder,
    FeedAck
);

/// A request to another node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct RequestMessage {
    /// The request itself.
    pub request: Request,
    /// Whether the response should include the steps of a story.
    pub tell: bool,
}

/// The requests.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    /// HELLO: the sender's identity; first on each connection.
    Hello(Hello),
    /// JOIN: become a member of the receiver's domain.
    Join(Join),
    /// LIST_FLAVOURS: find flavours.
    List(List),
    /// RESERVE_FLAVOUR: hold a flavour, or agree on a contract at once.
    Reserve(Reserve),
    /// PURCHASE_FLAVOUR: turn a hold into a contract.
    Purchase(PurchaseRequest),
    /// RENEW: extend a contract.
    Renew(Renew),
    /// RELEASE: end a contract or a hold.
    Release(Release),
    /// KEEPALIVE: compare which contracts are live.
    Keepalive(Keepalive),
    /// ACCEPT: accept an invitation to become partners.
    Accept(Accept),
    /// PARTNERS: a supernode sends its domain's partners to members of the domain.
    Partners(Partners),
    /// ADVERTISE: all offers of the sender.
    Advertise(Advertise),
    /// REFRESH: changed offers; all others stay valid.
    Refresh(Refresh),
    /// WITHDRAW: offers that the sender no longer makes.
    Withdraw(Withdraw),
    /// SUBSCRIBE: get the receiver's offers, and every change to them.
    Subscribe(Subscribe),
    /// CAPACITY_DIGEST: a supernode sends a partner's supernode a summary of the flavours that it can offer.
    CapacityDigest(CapacityDigest),
    /// STATEMENT: a domain sends a partner all that it shares with it and requests from it.
    Statement(Box<Statement>),
    /// MINUTES: governance messages of a federation that concerns both domains.
    Minutes(GovernanceSync),
    /// KEEPING: a supernode sends the other supernodes of its domain the zones and partners that it manages.
    Keeping(Box<ManagedState>),
    /// DELETE_FOLDER: delete the kept copies of a mounted folder.
    DeleteFolder(DeleteFolder),
}

/// A response, with the steps that the responder recorded.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct ResponseMessage {
    /// The response itself.
    pub answer: Response,
    /// At most [`MAX_STEPS`](crate::story::MAX_STEPS), and only if the request asked for them.
    pub steps: Vec<Step>,
}

/// The responses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Response {
    /// To `Hello`: the responder's identity.
    Hello(Hello),
    /// To `Join`: the sender is a member now.
    Joined(Joined),
    /// To `List`: matching flavours.
    Flavours(Flavours),
    /// To `Reserve` in mode hold.
    Reserved(Signed<Reserved>),
    /// To `Reserve` in mode direct, and to `Purchase`.
    Contract(Signed<Contract>),
    /// To `Renew`.
    Renewed(Signed<Renewal>),
    /// To `Release`: nothing is left of it here.
    Released,
    /// To `Keepalive`: the contracts that are not live here.
    Dead(Vec<ContractId>),
    /// To any request: refused.
    Refused(Refusal),
    /// To `Accept`: the domains are partners now; the inviter's identity.
    Accepted(Accepted),
    /// To `Partners`, `Statement` and `Keeping`: received.
    Noted,
    /// To `Advertise`, `Refresh` and `Withdraw`: applied, if it had the number that was due. To `CapacityDigest`:
    /// stored, unless a later one has come.
    Taken(FeedAck),
    /// To `Subscribe`: the present offers; `Refresh` and `Withdraw` of the same feed follow.
    Snapshot(Advertise),
    /// To `List` at a catalogue: other nodes' offers, each signed by the party to reserve with.
    Published(PublishedFlavours),
    /// To `Minutes`: messages that the sender lacks, and a summary of those that the responder has.
    Minutes(GovernanceSync),
    /// To `DeleteFolder`: the receipts of the copies that are gone, here and at the nodes to which it was passed on.
    Deleted(Vec<FlavourId>),
}

/// A node's identity.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Hello {
    /// Its proof of membership, if it has one.
    pub credentials: Option<Credentials>,
    /// The newest description of its domain that it has.
    pub descriptor: Option<Signed<Descriptor>>,
    /// Its addresses, sent to members of its domain.
    pub addresses: Vec<String>,
    /// The time on its clock.
    pub now: Time,
    /// The sender's run, and the number of this HELLO in that run; not sent to strangers. A new run means that the sender
    /// may have forgotten earlier messages. Of a HELLO that a later one has overtaken, the receiver only reads the signed
    /// values, `known_members` and `is_unanswered`.
    pub number: Option<Epoch>,
    /// Whether the sender's previous HELLO got no response, so that the sender may lack `known_members`.
    pub is_unanswered: bool,
    /// To a member, once per connection: some other members to connect to.
    pub known_members: Vec<KnownMember>,
    /// To a member: the sender's name.
    pub name: Option<String>,
    /// To a member: the sender's addresses that other domains may get. If it is empty, they get all addresses.
    pub outer_addresses: Vec<String>,
    /// From an issuer to a member: the nodes that it has invited for users.
    pub roster: Option<Box<Roster>>,
    /// To a partner's supernode: whether the partner may use the offers that it is shown.
    pub access: Option<Access>,
    /// To a partner's supernode, from the supernode that manages the partnership: which STATEMENT it has.
    pub received: Option<Received>,
    /// To a partner's supernode: signed sums of what the two nodes have lent to each other, one for each month. The
    /// response has the receiver's sums for the same months.
    pub usage: Vec<Signed<UsageStatement>>,
}

/// A member that another member names in its HELLO.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct KnownMember {
    /// Its certificate.
    pub certificate: Signed<Certificate>,
    /// Its addresses, which are only hints until it reports them itself.
    pub addresses: Vec<String>,
    /// Its name, if the sender knows it.
    pub name: Option<String>,
}

/// A domain's access to the offers of another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Access {
    /// It may use them.
    Granted,
    /// It may not use them at present.
    Denied,
    /// It is no longer a partner.
    Ended,
}

/// A supernode's report of the statements that it has received from a partner.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Received {
    /// The number of the last one, if there was any.
    pub last: Option<Epoch>,
}

/// A request to become a member.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Join {
    /// The join token's secret.
    pub secret: [u8; 16],
    /// The new node's key, which must be the one that the connection proves.
    pub node: NodeId,
    /// The role to join in.
    pub role: Role,
}

impl std::fmt::Debug for Join {
    /// Prints all fields except the secret, which must not appear in logs.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { secret: _, node, role } = self;
        f.debug_struct("Join").field("node", node).field("role", role).finish_non_exhaustive()
    }
}

/// The response to a new member.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Joined {
    /// The new member's credentials.
    pub credentials: Credentials,
    /// The domain's description.
    pub descriptor: Option<Signed<Descriptor>>,
    /// Some members to connect to first.
    pub peers: Vec<Party>,
    /// The secret that the domain's supernodes share. Only a supernode gets it.
    pub secret: Option<[u8; 32]>,
    /// Whether the issuer has invited the node for a user, as a lasting member.
    #[serde(default)]
    pub has_user: bool,
}

impl std::fmt::Debug for Joined {
    /// Prints all fields except the secret, which must not appear in logs.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { credentials, descriptor, peers, secret: _, has_user } = self;
        let mut shown = f.debug_struct("Joined");
        shown.field("credentials", credentials).field("descriptor", descriptor).field("peers", peers);
        shown.field("has_user", has_user).finish_non_exhaustive()
    }
}

/// A query for flavours.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct List {
    /// The query's id; nodes that forward the query keep it.
    pub query: QueryId,
    /// The selector that flavours must match.
    pub selector: Selector,
    /// The most flavours that the response may have.
    pub limit: u32,
    /// How far to forward the query.
    pub scope: Scope,
    /// Flavours to leave out, because they have refused already.
    pub exclude: Vec<FlavourId>,
    /// How many more hops the query may take.
    pub hops_left: u8,
    /// For each node that the query has passed: a digest of the query and the node.
    pub trail: Vec<[u8; 16]>,
    /// Time within which the sender needs the response.
    pub deadline: Span,
    /// The only flavour that the receiver should return.
    pub only: Option<FlavourId>,
    /// The offer under which the sender's data is stored; for a resold offer, the original. The receiver returns it first,
    /// even if it doesn't match, or returns a stub if the sender may no longer see it.
    pub with_data: Option<FlavourId>,
    /// Whether the receiver should fill up to the limit with offers that only fail to match because guests occupy them,
    /// or because they are closed to guests.
    pub with_busy: bool,
}

/// How far to forward a query.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Scope {
    /// Not at all: the receiver's own offers.
    Own,
    /// Within the receiver's domain.
    Domain,
    /// To the domain's partners too.
    Partners,
}

/// The flavours found for a query.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Flavours {
    /// The flavours.
    pub flavours: Vec<Flavour>,
    /// Whether there may be more.
    pub partial: bool,
    /// How many nodes on the way did not respond.
    pub silent: u32,
}

/// A request to reserve a flavour.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Reserve {
    /// The time on the sender's clock.
    pub now: Time,
    /// Time within which the sender needs the response.
    pub deadline: Span,
    /// The endorsement of the buyer's tunnel key.
    pub endorsement: Endorsement,
    /// The order, signed by the buyer.
    pub order: Signed<Order>,
    /// In a retry, the time since the first attempt. A relay that has restarted works out from it when the request
    /// began, so that the relay and the next node measure time limits from the same moment.
    pub age: Option<Span>,
}

/// A request to purchase a held flavour.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct PurchaseRequest {
    /// The time on the sender's clock.
    pub now: Time,
    /// Time within which the sender needs the response.
    pub deadline: Span,
    /// The purchase, signed by the buyer.
    pub purchase: Signed<Purchase>,
    /// In a retry, the time since the first attempt.
    pub age: Option<Span>,
}

/// A request to renew a contract.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Renew {
    /// The time on the sender's clock.
    pub now: Time,
    /// Time within which the sender needs the response.
    pub deadline: Span,
    /// The renewal request, signed by the buyer.
    pub request: Signed<RenewalRequest>,
}

/// The end of a contract or a hold.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Release {
    /// The key of the order.
    pub key: Key,
    /// The node that placed the order: the sender or the receiver.
    pub buyer: NodeId,
    /// The reason.
    pub reason: EndReason,
    /// Whether a relay asks the seller to let running tasks save their state first. The seller answers `Unavailable`,
    /// and sends its own RELEASE once they have.
    pub vacate: bool,
    /// Whether the buyer withdraws a standby order, whose id is then in `key`.
    pub withdraw_standby: bool,
}

/// The reason why a contract or a hold ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum EndReason {
    /// One of the parties released it.
    Released,
    /// Its term ended, or nobody purchased the hold in time.
    Expired,
    /// The lease ran out without a message from the other party.
    Lost,
    /// No peering opened in time.
    NotActivated,
    /// The other party no longer knew it.
    Forgotten,
    /// The other party is no longer a member.
    Removed,
}

impl EndReason {
    /// Returns the reason's name, as in JSON.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Released => "Released",
            Self::Expired => "Expired",
            Self::Lost => "Lost",
            Self::NotActivated => "NotActivated",
            Self::Forgotten => "Forgotten",
            Self::Removed => "Removed",
        }
    }
}

/// The contracts that the sender believes are live.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Keepalive {
    /// The contracts.
    pub contracts: Vec<ContractId>,
    /// From a supernode to a member: the current terms of the partners behind these contracts.
    pub shares: Vec<ShareTerms>,
}

/// A request to delete the copies of a folder.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct DeleteFolder {
    /// The secret whose SHA-256 is the [lock](crate::library::FolderTerms::lock) of the copies.
    pub secret: Digest,
    /// How often supernodes may still pass it on.
    pub hops: u8,
}

/// The acceptance of an invitation.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Accept {
    /// The secret from the partner token.
    pub secret: [u8; 16],
    /// Proof that the sender is a supernode, and may act for its domain.
    pub credentials: Credentials,
    /// The newest description of that domain.
    pub descriptor: Option<Signed<Descriptor>>,
    /// The sender's addresses.
    pub addresses: Vec<String>,
    /// A message for the operator who must approve a request without a secret; may be empty.
    pub message: String,
    /// The id and name of a pool. Without a secret, the sender asks to become a partner as a member of this pool. With the
    /// secret of the receiver's reply to an invitation, the sender admits the receiver to it.
    pub pool: Option<(FederationId, String)>,
}

impl std::fmt::Debug for Accept {
    /// Prints all fields except the secret, which must not appear in logs.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { secret: _, credentials, descriptor, addresses, message, pool } = self;
        let mut shown = f.debug_struct("Accept");
        shown.field("credentials", credentials).field("descriptor", descriptor);
        shown.field("addresses", addresses).field("message", message).field("pool", pool);
        shown.finish_non_exhaustive()
    }
}

/// The inviter's response to a new partner.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Accepted {
    /// Proof that the inviter may act for its domain.
    pub credentials: Credentials,
    /// The newest description of that domain.
    pub descriptor: Option<Signed<Descriptor>>,
    /// The inviter's addresses.
    pub addresses: Vec<String>,
    /// The id and name of the pool that the invitation admits the receiver to.
    pub pool: Option<(FederationId, String)>,
}

/// Partners of the domain, as one of its supernodes knows them. Partners that are missing here are not removed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Partners {
    /// The partners' records; for each partner, the latest record counts.
    pub partners: Vec<PartnerRecord>,
    /// The sender's report, which replaces its earlier ones.
    pub report: Option<PoolReport>,
}

/// A supernode's report of its domain's pools and partners, for the members that aren't supernodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolReport {
    /// The sender's run, and the report's number in that run. The receiver ignores a report that was overtaken.
    pub number: (u32, u64),
    /// The names of the domains.
    pub names: DomainNames,
}

/// All offers that a node makes to the receiver, or a part of them.
///
/// Offers travel in *feeds*. A feed is a sequence of messages to one receiver, numbered without gaps from 0. A new
/// feed, or a message with number 0, replaces all earlier offers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Advertise {
    /// The feed's id, unique at its sender.
    pub feed: u64,
    /// The message's number in the feed.
    pub number: u64,
    /// The offers.
    pub offers: Vec<FeedOffer>,
    /// Whether the next `Advertise` continues this snapshot.
    pub more: bool,
}

/// Changes to advertised offers. All other offers stay valid for their original lifetime, counted again from now.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Refresh {
    /// The feed's id.
    pub feed: u64,
    /// The message's number in the feed.
    pub number: u64,
    /// The new and changed offers; may be empty.
    pub offers: Vec<FeedOffer>,
}

/// Offers that the sender no longer makes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Withdraw {
    /// The feed's id.
    pub feed: u64,
    /// The message's number in the feed.
    pub number: u64,
    /// The offers to remove.
    pub offers: Vec<Withdrawn>,
}

/// An offer in a feed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum FeedOffer {
    /// An offer without a signature, made by the sender.
    Direct(Box<Flavour>),
    /// An offer for one domain, signed by the party to reserve with; catalogues receive and return these.
    Signed(Box<Signed<Published>>),
}

/// Identifies a withdrawn offer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Withdrawn {
    /// The domain that it was published for; `None` for a direct offer.
    pub viewer: Option<kernel::DomainKey>,
    /// The flavour's id.
    pub flavour: FlavourId,
}

/// The response to a message of a feed, or to a capacity digest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct FeedAck {
    /// The number that the receiver expects next in the feed. If the sender's next number differs, the sender must
    /// start a new feed.
    pub next: u64,
}

/// A subscription to offers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Subscribe {
    /// The selector that offers must match.
    pub selector: Selector,
    /// How long the subscription lasts, unless it is repeated.
    pub within: Span,
}

/// The offers that a catalogue has for the sender's domain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct PublishedFlavours {
    /// The offers, as signed.
    pub offers: Vec<Signed<Published>>,
    /// Whether there may be more.
    pub partial: bool,
}

/// Governance messages of a federation, limited to those that the receiver may see.
///
/// The first request holds only a digest over all that the sender has. If the receiver has the same, the sync ends
/// there. Otherwise each side lists the ids of all its messages, and sends those that the other lacks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct GovernanceSync {
    /// The federation's id.
    pub federation: FederationId,
    /// A digest over the ids of all messages that the sender has for the receiver.
    pub summary: Digest,
    /// Those ids, if the receiver needs them.
    pub have: Vec<Digest>,
    /// Messages that the receiver lacks, or some of them.
    pub minutes: Vec<GovernanceMessage>,
    /// Whether the domain that proposed the federation has deleted it.
    pub is_deleted: bool,
}

impl Request {
    /// Returns the request's name, as in the protocol and the logs.
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Hello(_) => "HELLO",
            Self::Join(_) => "JOIN",
            Self::List(_) => "LIST_FLAVOURS",
            Self::Reserve(_) => "RESERVE_FLAVOUR",
            Self::Purchase(_) => "PURCHASE_FLAVOUR",
            Self::Renew(_) => "RENEW",
            Self::Release(_) => "RELEASE",
            Self::Keepalive(_) => "KEEPALIVE",
            Self::Accept(_) => "ACCEPT",
            Self::Partners(_) => "PARTNERS",
            Self::Advertise(_) => "ADVERTISE",
            Self::Refresh(_) => "REFRESH",
            Self::Withdraw(_) => "WITHDRAW",
            Self::Subscribe(_) => "SUBSCRIBE",
            Self::CapacityDigest(_) => "CAPACITY_DIGEST",
            Self::Statement(_) => "STATEMENT",
            Self::Minutes(_) => "MINUTES",
            Self::Keeping(_) => "KEEPING",
            Self::DeleteFolder(_) => "DELETE_FOLDER",
        }
    }
}

impl From<Refusal> for Response {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}
