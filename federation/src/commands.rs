//! Operator commands for zones, partner domains and federations.
//!
//! A *zone* is a set of this domain's nodes that it can share with partners, and a partner *registers* a shared zone in
//! order to use it. A *planned* partner is a domain that the operator has named, but that needn't have been contacted.

use std::sync::Arc;

use kernel::{ContractId, Digest, DomainKey, FederationId, NodeId, Quantity, Resource, Resources, Span};
use rear_proto::{
    Flavour,
    flavour::Party,
    governance::Change,
    membership::Token,
    operator::{Description, Federator, Quota, Zone, ZoneId},
    partner::PartnerToken,
    user::UserName,
};

use crate::interconnect::{HttpPartner, Obstacle, PartnerContact};

/// An operator command for zones or partner domains. Partners are given by their local names.
#[derive(Debug, Clone)]
pub enum OperatorCommand {
    /// Replace a user's limit. This doesn't need a supernode.
    LimitUser(UserName, Resources),
    /// Make a token, valid for this long, for a user's new node. This needs an issuer instead of a supernode.
    InviteUser(UserName, Span),
    /// Make a token, valid for this long, for any number of temporary nodes, which may belong to a user. This needs an issuer.
    InviteTemporary(Option<UserName>, Span),
    /// Withdraw all such tokens, or those of one user, and remove the nodes that have used them.
    RevokeTemporary(Option<UserName>),
    /// Remove a user's nodes, invitations and limit. This needs an issuer if the user has nodes.
    RemoveUser(UserName),
    /// Set this domain's description; partners receive it.
    Describe(Federator),
    /// Create a secret with which domains that are planned here can connect to this one. It replaces the previous
    /// secret.
    MakeSecret,
    /// Delete this domain's description.
    DeleteDescription,
    /// Take over the zones and partners of a supernode that was removed from the domain.
    TakeOver(NodeId),
    /// Create a zone.
    CreateZone(Zone),
    /// Delete a zone.
    DeleteZone(ZoneId),
    /// Plan a partnership with a domain, without contacting it.
    Plan {
        /// Name for the domain. The local name has small letters and hyphens instead of capitals and underscores.
        name: String,
        domain: DomainKey,
        /// Its address and secret.
        dial: PartnerContact,
    },
    /// Plan a partnership with a domain that speaks HTTP.
    PlanHttp {
        /// Name for the domain, as for `Plan`.
        name: String,
        /// Its federation id as a key, or a key derived from that id.
        domain: DomainKey,
        /// Its address and API key.
        web: HttpPartner,
    },
    /// Plan a partnership with the inner command, a `Plan` or a `PlanHttp`, and register with the domain. If the domain
    /// is planned already, its contact details are replaced.
    Add(Box<Self>),
    /// Replace the API key that this domain presents to an HTTP partner.
    SetKey {
        /// Local name of the partner.
        partner: String,
        key: String,
    },
    /// Store the operator's own description of a planned partner, which is shown until the partner describes itself.
    SetPlannedDescription {
        /// Local name of the partner.
        partner: String,
        description: Box<Description>,
    },
    /// Accept another certificate of an HTTP partner, by its SHA-256 fingerprint.
    SetCertificate {
        /// Local name of the partner.
        partner: String,
        fingerprint: [u8; 32],
    },
    /// Replace the secret of a planned domain, after its operator has created a new one.
    SetSecret {
        /// Local name of the domain.
        partner: String,
        secret: [u8; 16],
    },
    /// Ask a domain to become a partner; its operator approves or rejects the request.
    Request {
        /// Local name for the domain.
        name: String,
        domain: DomainKey,
        /// One of its supernodes.
        at: Party,
        /// Message for its operator.
        message: String,
    },
    /// Approve a domain's request to become a partner.
    Approve {
        /// The domain, by its own name or the start of its key.
        domain: String,
        /// Local name for the domain.
        name: String,
    },
    /// Reject a domain's request to become a partner.
    Reject(String),
    /// Check that a partner responds.
    Ping(String),
    /// Request access to a partner's zones.
    Register(String),
    /// Give up access to a partner's zones.
    Deregister(String),
    /// Remove a partner, if nothing is left between the two domains.
    Delete(String),
    /// List everything that blocks the removal of a partner.
    ListBlockers(String),
    /// Share a zone with a partner.
    Share {
        zone: ZoneId,
        partner: String,
        /// The partner's quota; by default the previous one, or else the whole zone.
        quota: Option<Quota>,
    },
    /// Share all zones with a partner, also those that are created later.
    ShareAll {
        partner: String,
        /// The partner's limit in each zone; by default the previous one, or else the whole zone. Guarantees stay.
        limit: Option<Resources>,
    },
    /// Stop sharing all zones with a partner.
    UnshareAll(String),
    /// Stop sharing a zone with a partner.
    Unshare { zone: ZoneId, partner: String },
    /// Share a zone with all present and future members of a federation that are partners. They register the zone
    /// automatically.
    ShareWithFederation {
        zone: ZoneId,
        federation: FederationId,
        /// The limit of each member; by default the previous one, or else the whole zone.
        limit: Option<Resources>,
    },
    /// Stop sharing a zone with the members of a federation, even if they use it.
    UnshareFromFederation { zone: ZoneId, federation: FederationId },
    /// Request the use of a partner's zone.
    RegisterZone { zone: ZoneId, partner: String },
    /// Give up the use of a partner's zone.
    DeregisterZone { zone: ZoneId, partner: String },
    /// Create a zone unless it exists, and lend it. The response is an invitation, unless the borrower has joined.
    Lend {
        zone: Zone,
        /// The borrower's local name; by default the zone's only borrower, or else a new one.
        to: Option<String>,
        /// Changes to the borrower's limit, which are applied in order. Other resources keep their limits, and are
        /// unlimited in a new loan.
        limit: Vec<(Resource, Quantity)>,
        /// The lifetime of the invitation.
        ttl: Span,
        /// Whether the borrower's unused invitations stay valid, with the new limit. Otherwise the new one replaces them.
        keeps_invitations: bool,
        /// Whether a borrower that has the zone through a pool keeps it after its membership has ended.
        is_separate: bool,
    },
    /// End a loan, even if the borrower uses the zone. The result lists the borrower's contracts in the zone.
    EndLoan {
        zone: ZoneId,
        /// The borrower's local name; by default the zone's only borrower.
        to: Option<String>,
    },
    /// Register all zones that a partner shares, including the zones that it shares later.
    Borrow(String),
    /// Remove a borrower of this zone as a partner, and keep its loans for the next key that borrows under its name.
    ReplaceBorrower { zone: ZoneId, name: String },
    /// Create the reply to the token of a domain that can't be reached, with the local name for that domain.
    Reply(Box<PartnerToken>, String),
    /// Get a new certificate with a token. This doesn't need a supernode.
    Rejoin(Box<Token>),
    /// Create a pool with this name.
    FoundPool(String),
    /// Invite a domain to a pool. The response is an invitation, unless the domain has joined.
    InviteToPool { pool: FederationId, name: String, ttl: Span },
    /// Free the name of a lab that has lost its key, so that it can be invited again, and propose to remove the old
    /// key.
    ReplaceInPool { pool: FederationId, name: String },
    /// Withdraw an unused invitation to a pool.
    UninviteFromPool { pool: FederationId, name: String },
    /// Create a zone unless it exists, and share it with a pool. The amounts change as for `Lend`.
    LendToPool { zone: Zone, pool: FederationId, limit: Vec<(Resource, Quantity)> },
    /// Exchange signed sums with the connected partners now.
    SignUsage,
}

/// The result of an operator command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CommandResult {
    /// Done, and confirmed by the partner where that is necessary.
    Done,
    /// Decided here, but not confirmed by the partner yet; this node keeps telling it.
    Pending,
    /// Everything that blocks the removal, in the order in which it must be removed.
    Plan(Vec<Obstacle>),
    /// The new secret with which other domains can connect to this one.
    Secret([u8; 16]),
    /// The partner's response time.
    Pong(Span),
    /// Decided here, but sending it to the partner failed, for this reason. Sending is retried until it succeeds.
    SendFailed(String),
}

/// A contract that this node has as a buyer, as Contract and Discovery report it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UsedContract {
    pub seller: NodeId,
    /// The zone it runs in, if known.
    pub zone: Option<ZoneId>,
    pub contract: ContractId,
}

/// Facts from other managers that an operator command depends on.
#[derive(Debug, Clone, Default)]
pub struct CommandContext {
    /// This node's contracts as a buyer.
    pub uses: Vec<UsedContract>,
    /// Offers of the domain's nodes; filled when a zone is to be shared.
    pub offers: Vec<Arc<Flavour>>,
}

/// An action of this domain in a federation.
#[derive(Debug, Clone)]
pub enum FederationAction {
    /// Make a proposal.
    Propose {
        /// The federation; `None` to create one.
        federation: Option<FederationId>,
        /// The proposed change.
        purpose: Change,
        /// How long members can vote.
        lasts: Span,
    },
    /// Propose to remove a member of a pool whose node has vanished. The proposal passes unless somebody objects within
    /// `lasts`.
    RemoveAbsent { pool: FederationId, member: DomainKey, lasts: Span },
    /// Vote on a proposal.
    Vote {
        proposal: Digest,
        /// Yes or no.
        decision: bool,
        /// A reason, for people.
        remark: String,
    },
    /// Delete a federation that has ended and that this domain initiated.
    Delete(FederationId),
}
