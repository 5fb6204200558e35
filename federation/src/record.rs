//! Stored rows: membership, domain description and secret, members, tokens, partners, zones, relationships, and
//! governance messages.

use kernel::{Digest, DomainKey, FederationId, NodeId, Resources, Time};
use manager_messages::Roster;
use rear_proto::{
    Record, RecordError, Row, Signed, Table,
    flavour::Party,
    governance::GovernanceMessage,
    local::DomainSecret,
    membership::{Certificate, Credentials, Descriptor, Role},
    operator::{Federator, ManagedState, RelationshipState, Zone, ZoneId},
    partner::{DomainNames, PartnerRecord},
    record::{decode, encode},
    user::UserName,
};
use serde::{Deserialize, Serialize};

use crate::{
    governance::EndedFederation,
    interconnect::{FederationShares, Relationship},
    quota_use::QuotaUse,
};

// Keys in the table `membership`.

/// Key of this node's proof of membership.
pub(crate) const OWN: &[u8] = b"own";
/// Key of the domain's newest description.
pub(crate) const DESCRIPTOR: &[u8] = b"descriptor";
/// Key of the members to connect to first.
pub(crate) const PEERS: &[u8] = b"peers";
/// Key of the secret that the domain's supernodes share.
pub(crate) const SECRET: &[u8] = b"secret";
/// Prefix for the id of a removed node.
pub(crate) const REVOKED: &[u8] = b"revoked/";
/// Prefix for the id of a member whose name a supernode knows.
pub(crate) const NAME: &[u8] = b"name/";
/// Prefix for the name of a user who has a limit.
pub(crate) const USER_LIMIT: &[u8] = b"user-limit/";
/// Prefix for the id of a member that had a user when its certificate expired.
pub(crate) const LAPSED: &[u8] = b"lapsed/";
/// Prefix for the id of an issuer that has a roster.
pub(crate) const ROSTER: &[u8] = b"roster/";

// Keys in the table `partners`.

/// Prefix for the key of a partner's domain.
pub(crate) const PARTNER: &[u8] = b"partner/";
/// Prefix for the digest of an invitation's secret.
pub(crate) const INVITATION: &[u8] = b"invite/";
/// Prefix for the id of a partner's supernode.
pub(crate) const FOREIGN: &[u8] = b"node/";
/// Key of the reports of this domain's supernodes.
pub(crate) const REPORTS: &[u8] = b"reports";

// Keys in the table `interconnect`.

/// Key of this domain's description as an operator.
pub(crate) const FEDERATOR: &[u8] = b"self";
/// Prefix for the id of a zone.
pub(crate) const ZONE: &[u8] = b"zone/";
/// Prefix for the key of a relationship's partner.
pub(crate) const RELATIONSHIP: &[u8] = b"edge/";
/// Prefix for the id of the allocation that an order asked for.
pub(crate) const QUOTA_USE: &[u8] = b"stake/";
/// Key of the zones that are shared with federations.
pub(crate) const FEDERATION_SHARES: &[u8] = b"federation-shares";
/// Key of the zones that are no longer shared with federations, with their limits.
pub(crate) const FORMER_SHARES: &[u8] = b"former-shares";
/// Key of the admissions to pools that aren't decided yet.
pub(crate) const ADMISSIONS: &[u8] = b"admissions";
/// Prefix for the first domain key of a borrower whose loan has moved to another key.
pub(crate) const SUCCESSION: &[u8] = b"succession/";
/// Prefix for the id of a partner's supernode and a month, under which the receipts for that month are stored.
pub(crate) const RECEIPTS: &[u8] = b"receipts/";

/// Prefix for the id of a forgotten federation.
pub(crate) const FORGOTTEN: &[u8] = b"forgotten/";

/// Prefix for the id of another supernode of the domain, whose zones are replicated here.
pub(crate) const REPLICA: &[u8] = b"kept/";
/// Prefix for the id of another supernode of the domain, followed by the key of a partner that it manages.
pub(crate) const REPLICATED_RELATIONSHIP: &[u8] = b"keptdealing/";
/// Prefix for the id of a supernode that this node has replaced.
pub(crate) const FENCE: &[u8] = b"fence/";

/// The zones and partners that another supernode manages, without the relationships.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct ReplicaRecord {
    pub(crate) state: ManagedState,
}

/// Another supernode's relationship with one partner.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct ReplicatedRelationshipRecord {
    pub(crate) dealing: RelationshipState,
}

/// Marks a supernode that this node has replaced.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct FenceRecord {}

impl Record for ReplicaRecord {
    const VERSION: u16 = 2;
}
impl Record for ReplicatedRelationshipRecord {
    const VERSION: u16 = 2;
}
impl Record for FenceRecord {}

/// Creates or deletes the row of another supernode's zones and partners.
pub(crate) fn replica(supernode: &NodeId, record: Option<&ReplicaRecord>) -> Row {
    interconnect(REPLICA, supernode.as_bytes(), record)
}

/// Creates or deletes the row of another supernode's relationship.
pub(crate) fn replicated_relationship(
    supernode: &NodeId,
    partner: &DomainKey,
    relationship: Option<&RelationshipState>,
) -> Row {
    let record = relationship.map(|relationship| ReplicatedRelationshipRecord { dealing: relationship.clone() });
    interconnect(REPLICATED_RELATIONSHIP, &[supernode.0, partner.0].concat(), record.as_ref())
}

/// Creates or deletes the row of a replaced supernode.
pub(crate) fn fence(supernode: &NodeId, record: Option<&FenceRecord>) -> Row {
    interconnect(FENCE, supernode.as_bytes(), record)
}

pub(crate) fn relationship(partner: &DomainKey, relationship: Option<&Relationship>) -> Row {
    interconnect(RELATIONSHIP, partner.as_bytes(), relationship)
}

pub(crate) fn zone(id: &ZoneId, zone: Option<&Zone>) -> Row {
    interconnect(ZONE, id.as_str().as_bytes(), zone.map(|zone| ZoneRecord { zone: zone.clone() }).as_ref())
}

/// This domain's description as an operator, and the digest of the secret with which others can connect to it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FederatorRecord {
    pub(crate) federator: Federator,
    pub(crate) secret: Option<Digest>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct ZoneRecord {
    pub(crate) zone: Zone,
}

/// The zones that are shared with federations.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct FederationSharesRecord {
    pub(crate) shares: FederationShares,
}

impl Record for FederationSharesRecord {}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct UserLimitRecord {
    pub(crate) user: UserName,
    pub(crate) limit: Resources,
}

impl Record for UserLimitRecord {}

/// Creates or deletes the row of a user's limit.
pub(crate) fn user_limit(user: UserName, limit: Option<Resources>) -> Row {
    let record = limit.map(|limit| UserLimitRecord { user, limit });
    row(Table::Membership, USER_LIMIT, user.as_str().as_bytes(), record.as_ref())
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct RosterRecord {
    pub(crate) roster: Roster,
}

impl Record for RosterRecord {}

pub(crate) fn roster(issuer: &NodeId, roster: Roster) -> Row {
    row(Table::Membership, ROSTER, issuer.as_bytes(), Some(&RosterRecord { roster }))
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct LapsedRecord {
    pub(crate) user: UserName,
}

impl Record for LapsedRecord {}

pub(crate) fn lapsed(node: &NodeId, user: Option<UserName>) -> Row {
    row(Table::Membership, LAPSED, node.as_bytes(), user.map(|user| LapsedRecord { user }).as_ref())
}

/// A governance message: a proposal, a vote, a decision or a contradiction.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct GovernanceRecord {
    pub(crate) minute: GovernanceMessage,
}

impl Record for FederatorRecord {
    const VERSION: u16 = 2;
}
impl Record for ZoneRecord {
    const VERSION: u16 = 2;
}
impl Record for Relationship {
    const VERSION: u16 = 4;
}
impl Record for QuotaUse {}
impl Record for GovernanceRecord {}
impl Record for EndedFederation {}

/// Creates a row that stores the record, or deletes the key if there is none.
fn row<R: Record>(table: Table, prefix: &[u8], name: &[u8], record: Option<&R>) -> Row {
    Row { table, key: [prefix, name].concat(), value: record.map(encode) }
}

/// Creates or deletes a row of table `interconnect`.
pub(crate) fn interconnect<R: Record>(kind: &[u8], name: &[u8], record: Option<&R>) -> Row {
    row(Table::Interconnect, kind, name, record)
}

/// Creates or deletes the row of a governance message.
pub(crate) fn governance_message(federation: &FederationId, id: &Digest, message: Option<&GovernanceMessage>) -> Row {
    let record = message.map(|message| GovernanceRecord { minute: message.clone() });
    row(Table::Governance, federation.as_bytes(), id.as_bytes(), record.as_ref())
}

/// This node's proof of membership.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct OwnRecord {
    pub(crate) credentials: Credentials,
}

/// Returns the node that the rows belong to, by its proof of membership. If there are several proofs, the last one
/// counts.
pub fn owner<'a>(rows: impl IntoIterator<Item = &'a Row>) -> Option<NodeId> {
    certified(rows, |certificate| certificate.node)
}

/// Returns the certified role of the node that the rows belong to.
pub fn owner_role<'a>(rows: impl IntoIterator<Item = &'a Row>) -> Option<Role> {
    certified(rows, |certificate| certificate.role)
}

/// Finds the last proof of membership among the rows, and reads a value from its certificate, without verifying it.
fn certified<'a, T>(rows: impl IntoIterator<Item = &'a Row>, read: impl FnOnce(&Certificate) -> T) -> Option<T> {
    let own = rows.into_iter().filter(|row| row.table == Table::Membership && row.key == OWN).last()?;
    let record: OwnRecord = decode(Table::Membership, own.value.as_deref()?).ok()?;
    record.credentials.certificate.claimed().map(read)
}

/// The newest description of the domain.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct DescriptorRecord {
    pub(crate) descriptor: Signed<Descriptor>,
}

/// The members to connect to first, as the issuer named them.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct PeersRecord {
    pub(crate) peers: Vec<Party>,
}

/// The name of a member.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct NameRecord {
    pub(crate) name: String,
}

/// A node that was removed, with the time until which the removal is remembered.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct RevokedRecord {
    pub(crate) until: Time,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct MemberRecord {
    pub(crate) certificate: Signed<Certificate>,
    pub(crate) addresses: Vec<String>,
}

/// A token, by the digest of its secret.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct TokenRecord {
    pub(crate) role: Role,
    pub(crate) expires: Time,
    /// The node that has used it, with its certificate.
    pub(crate) used: Option<(NodeId, Signed<Certificate>)>,
    pub(crate) user: Option<UserName>,
    /// Whether it admits any number of temporary members, instead of one lasting member.
    pub(crate) is_temporary: bool,
}

/// The secret that the domain's supernodes share. Has no `Debug`, to keep it out of logs.
#[derive(Serialize, Deserialize)]
pub(crate) struct SecretRecord {
    pub(crate) secret: [u8; 32],
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct StoredPartnerRecord {
    pub(crate) partner: PartnerRecord,
}

/// The latest report of each of this domain's supernodes.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct ReportsRecord {
    pub(crate) reports: Vec<(NodeId, DomainNames)>,
}

impl Record for ReportsRecord {}

pub(crate) fn reports(reports: Vec<(NodeId, DomainNames)>) -> Row {
    Row::put(Table::Partners, REPORTS, &ReportsRecord { reports })
}

/// An invitation to become a partner, by the digest of its secret.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct InvitationRecord {
    /// Local name for the domain.
    pub(crate) name: String,
    pub(crate) expires: Time,
    /// The domain that has accepted it.
    pub(crate) used: Option<DomainKey>,
    pub(crate) grant: Grant,
}

/// What a domain gets when it accepts an invitation, besides the partnership. Add new variants at the end.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Grant {
    Nothing,
    Loan(LoanTerms),
    /// The domain's admission to this pool.
    Pool(FederationId),
    /// The invitation is this domain's reply to an invitation of the given domain, which couldn't be reached. When that
    /// domain accepts, this domain borrows from it or joins its pool.
    Reply(DomainKey),
}

/// The share that a domain gets when it accepts an invitation.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct LoanTerms {
    pub(crate) zone: ZoneId,
    pub(crate) limit: Resources,
    /// Whether the operator has chosen the invitation's name. Otherwise the domain's own name replaces it.
    pub(crate) is_named: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ForeignRecord {
    pub(crate) certificate: Signed<Certificate>,
    pub(crate) addresses: Vec<String>,
}

impl Record for SecretRecord {}
impl Record for StoredPartnerRecord {}
impl Record for InvitationRecord {
    const VERSION: u16 = 3;
}
impl Record for ForeignRecord {}
impl Record for OwnRecord {}
impl Record for DescriptorRecord {}
impl Record for PeersRecord {}
impl Record for NameRecord {}
impl Record for RevokedRecord {}
impl Record for MemberRecord {}
impl Record for TokenRecord {
    const VERSION: u16 = 3;
}

/// Creates the row of this node's proof of membership.
pub(crate) fn own(credentials: &Credentials) -> Row {
    Row::put(Table::Membership, OWN, &OwnRecord { credentials: credentials.clone() })
}

/// Creates the row of the domain's description.
pub(crate) fn descriptor(descriptor: &Signed<Descriptor>) -> Row {
    Row::put(Table::Membership, DESCRIPTOR, &DescriptorRecord { descriptor: descriptor.clone() })
}

/// Creates the row of the members to connect to first.
pub(crate) fn peers(peers: Vec<Party>) -> Row {
    Row::put(Table::Membership, PEERS, &PeersRecord { peers })
}

/// Creates or deletes the row of a member's name.
pub(crate) fn member_name(node: &NodeId, name: Option<&str>) -> Row {
    row(Table::Membership, NAME, node.as_bytes(), name.map(|name| NameRecord { name: name.to_owned() }).as_ref())
}

/// Creates or deletes the row of a removal.
pub(crate) fn revoked(node: &NodeId, until: Option<Time>) -> Row {
    row(Table::Membership, REVOKED, node.as_bytes(), until.map(|until| RevokedRecord { until }).as_ref())
}

/// Creates the row of a member.
pub(crate) fn member(node: &NodeId, certificate: &Signed<Certificate>, addresses: &[String]) -> Row {
    let record = MemberRecord { certificate: certificate.clone(), addresses: addresses.to_vec() };
    Row::put(Table::Members, node.as_bytes(), &record)
}

/// Creates the row of a token.
pub(crate) fn token(digest: &Digest, record: &TokenRecord) -> Row {
    Row::put(Table::Tokens, digest.as_bytes(), record)
}

/// Creates the row of the domain's secret.
pub(crate) fn secret(secret: &DomainSecret) -> Row {
    Row::put(Table::Membership, SECRET, &SecretRecord { secret: secret.0 })
}

/// Creates or deletes the row of a partner.
pub(crate) fn partner(domain: &DomainKey, record: Option<PartnerRecord>) -> Row {
    row(Table::Partners, PARTNER, domain.as_bytes(), record.map(|partner| StoredPartnerRecord { partner }).as_ref())
}

/// Creates or deletes the row of an invitation.
pub(crate) fn invitation(digest: &Digest, record: Option<&InvitationRecord>) -> Row {
    row(Table::Partners, INVITATION, digest.as_bytes(), record)
}

/// Creates or deletes the row of a partner's supernode.
pub(crate) fn foreign(node: &NodeId, record: Option<&ForeignRecord>) -> Row {
    row(Table::Partners, FOREIGN, node.as_bytes(), record)
}

/// Converts the key of a row, or the rest of it, to 32 bytes.
pub(crate) fn key32(table: Table, key: &[u8]) -> Result<[u8; 32], RecordError> {
    key.try_into().map_err(|_| damaged(table, format!("its key has {} bytes, not 32", key.len())))
}

/// Creates the error for a row whose key no part knows.
pub(crate) fn unknown_key(table: Table, key: &[u8]) -> RecordError {
    damaged(table, format!("unknown key '{}'", String::from_utf8_lossy(key)))
}

/// Creates the error for a damaged row.
pub(crate) fn damaged(table: Table, why: impl Into<String>) -> RecordError {
    RecordError { table: table.name(), why: why.into() }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use rear_proto::{Signer, wire::codec};

    use super::*;
    use crate::{Config, genesis};

    fn stay<R: Record>(table: Table, rows: &str) {
        for row in rows.lines() {
            let record: R = decode(table, &hex::decode(row).unwrap()).unwrap();
            assert_eq!(hex::encode(encode(&record)), row);
        }
    }

    #[test]
    fn stored_rows_keep_their_encoding() {
        stay::<Relationship>(Table::Interconnect, include_str!("record/edges.v4.hex"));
        stay::<QuotaUse>(Table::Interconnect, include_str!("record/stakes.v1.hex"));
        stay::<EndedFederation>(Table::Governance, include_str!("record/forgotten.v1.hex"));
    }

    #[test]
    fn an_invitation_without_a_grant_keeps_its_encoding() {
        let body = codec::encode(&("beta", Time(7), Some(DomainKey([3; 32])), None::<()>));
        let read: InvitationRecord = decode(Table::Partners, &[&[3, 0], &body[..]].concat()).unwrap();
        assert_eq!((&*read.name, read.expires, read.used), ("beta", Time(7), Some(DomainKey([3; 32]))));
        assert!(matches!(read.grant, Grant::Nothing));
    }

    #[test]
    fn an_invitation_with_a_loan_keeps_its_encoding() {
        let body = codec::encode(&("beta", Time(7), None::<()>, Some(("zone0001", Resources::default(), true))));
        let read: InvitationRecord = decode(Table::Partners, &[&[3, 0], &body[..]].concat()).unwrap();
        assert!(matches!(read.grant, Grant::Loan(terms) if terms.zone.as_str() == "zone0001" && terms.is_named));
    }

    #[test]
    fn a_token_keeps_its_encoding() {
        let body = codec::encode(&(Role::Node, Time(7), None::<()>, "mira".parse::<UserName>().ok(), false));
        let read: TokenRecord = decode(Table::Tokens, &[&[3, 0], &body[..]].concat()).unwrap();
        assert_eq!((read.user.is_some(), read.is_temporary), (true, false));
    }

    #[test]
    fn owner_is_read_from_proof_of_membership() {
        let domain = Signer::from_secret(&[1; 32]);
        let node = Signer::from_secret(&[2; 32]);
        let found = |node: &Signer| {
            genesis::found("alpha", &domain, node, Role::Node, Time(1), &Config::default(), DomainSecret([3; 32]))
        };
        assert_eq!(owner(&found(&node)), Some(node.id()));
        assert_eq!(owner(found(&domain).iter().chain(&found(&node))), Some(node.id()), "the last one counts");
        assert_eq!(owner(&[]), None);
        assert_eq!(owner(&[Row::put(Table::Membership, OWN, &RevokedRecord { until: Time(1) })]), None, "damaged");
    }
}
