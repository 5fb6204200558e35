//! Federations at this supernode: the decisions that it knows, and their effects on business with partners.
//!
//! The rules of proposals, votes and decisions are in `governance`. This part stores and exchanges their messages.

mod admission;
mod decisions;
mod introductions;
mod pools;
mod sync;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use kernel::{Digest, DomainKey, FederationId, NodeId, Span, Time};
use rear_proto::{Table, governance::GovernanceMessage, membership::Role, record::decode};

use crate::{
    config::Config,
    governance::{EndedFederation, FederationStatus, FormerMember, GovernanceChanges, GovernanceState, Membership},
    membership::OwnDomain,
    messages::{Context, Effect},
    partners::Partners,
    record::{self, GovernanceRecord},
    timers::RoundLimit,
    warning::{Warning, WarningKind},
};

pub(crate) use admission::Undecided;
pub(crate) use decisions::ActionOutcome;
pub use pools::MAX_POOL_MEMBERS;
use sync::SyncExchange;

/// The federations and pools that this node knows, and the progress of syncing them.
#[derive(Debug, Default)]
pub(crate) struct Federations {
    config: Arc<Config>,
    /// This node's domain, from the start on.
    domain: Option<DomainKey>,
    /// `None` at nodes that are not supernodes.
    governance: Option<GovernanceState>,
    undecided: Undecided,
    /// Records from disk, until they can be checked at the start.
    restored: Vec<(FederationId, Digest, GovernanceMessage)>,
    restored_forgotten: Vec<(FederationId, EndedFederation)>,
    /// Running exchanges.
    exchanges: BTreeMap<(NodeId, FederationId), SyncExchange>,
    /// New messages that have not been sent yet.
    unsent: BTreeMap<FederationId, BTreeSet<Digest>>,
    sync_rounds: RoundLimit,
    /// Peers to sync with again after a failure.
    retry: BTreeSet<NodeId>,
}

kernel::rebase!(Federations: sync_rounds);

/// A deleted federation, and the domains that took part in it.
type Deletion = (FederationId, BTreeSet<DomainKey>);

impl Federations {
    pub(crate) fn new(config: Arc<Config>) -> Self {
        Self { config, ..Self::default() }
    }

    pub(crate) const fn undecided(&self) -> &Undecided {
        &self.undecided
    }

    /// Returns the governance state; `None` at nodes that are not supernodes.
    pub(crate) const fn governance(&self) -> Option<&GovernanceState> {
        self.governance.as_ref()
    }

    /// Returns the active federations that this domain belongs to or has left, each with whether it is still a member.
    fn memberships(&self) -> impl Iterator<Item = (&Membership, bool)> {
        let me = self.domain;
        let all = self.governance.iter().flat_map(GovernanceState::memberships);
        all.filter(|membership| membership.standing == FederationStatus::Activated).filter_map(move |membership| {
            let me = me?;
            let is_member = membership.members.contains_key(&me);
            (is_member || membership.former_members.contains_key(&me)).then_some((membership, is_member))
        })
    }

    /// Returns why a federation forbids new business between this domain and a partner, if one does.
    pub(crate) fn business_ban(&self, partners: &Partners, partner: &DomainKey) -> Option<&'static str> {
        let is_fellow_member =
            |(membership, is_member): (&Membership, bool)| is_member && membership.members.contains_key(partner);
        if self.memberships().next().is_none() || self.memberships().any(is_fellow_member) {
            return None;
        }
        // If the operator has decided about the partner after one of the two left, that decision takes precedence.
        let since = partners.get_live(partner).filter(|partner| partner.is_on()).map(|partner| partner.decided.0);
        let is_valid =
            |former: Option<&FormerMember>| former.is_some_and(|former| since.is_none_or(|since| since <= former.at));
        let me = self.domain?;
        self.memberships().find_map(|(membership, is_member)| {
            // A former member of a pool only loses the shared zones and can still fetch its data, unless it was removed at once.
            let is_valid =
                |former: Option<&FormerMember>| is_valid(former.filter(|former| former.at_once || !membership.is_pool));
            if is_member && is_valid(membership.former_members.get(partner)) {
                Some("the partner is no longer a member of this domain's federation")
            } else if !is_member
                && membership.members.contains_key(partner)
                && is_valid(membership.former_members.get(&me))
            {
                Some("this domain is no longer a member of the partner's federation")
            } else if is_member && membership.statute.closed {
                Some("this domain's federation allows new contracts only between its members")
            } else {
                None
            }
        })
    }

    /// Returns the minimum term of contracts with a partner, by the federations that both domains belong to.
    pub(crate) fn least_term(&self, partner: &DomainKey) -> Span {
        let common =
            self.memberships().filter(|(joined, is_member)| *is_member && joined.members.contains_key(partner));
        common.map(|(membership, _)| membership.statute.least_term).max().unwrap_or_default()
    }

    /// Returns a warning for each proposal of this domain that waits for the votes of former members.
    pub(crate) fn proposal_warnings(&self, now: Time) -> impl Iterator<Item = Warning> {
        let stalled = self.governance().into_iter().flat_map(move |governance| governance.proposals_to_repeat(now));
        stalled.map(|(proposal, Membership { name, .. })| {
            let id = proposal.to_string();
            let text = format!("proposal {id:.12} can no longer pass, because too many of its voters have left {name}");
            let remedy = format!(
                "look up the proposal with `tombolo federation show {name}`, and propose the same change again"
            );
            Warning::new(WarningKind::Proposals, text, remedy)
        })
    }

    pub(crate) fn restore_message(&mut self, key: &[u8], value: &[u8]) -> Result<(), rear_proto::RecordError> {
        let table = Table::Governance;
        let GovernanceRecord { minute: message } = decode(table, value)?;
        let damaged = || record::damaged(table, "the record's key contains no federation id");
        let (federation, id) = key.split_at_checked(32).ok_or_else(damaged)?;
        let federation = FederationId(record::key32(table, federation)?);
        self.restored.push((federation, Digest(record::key32(table, id)?), message));
        Ok(())
    }

    pub(crate) fn restore_forgotten(&mut self, federation: FederationId, forgotten: EndedFederation) {
        self.restored_forgotten.push((federation, forgotten));
    }

    /// Restores the federations at the start.
    pub(crate) fn resume(&mut self, cx: &mut Context<'_>, own_domain: &OwnDomain) {
        let restored = std::mem::take(&mut self.restored);
        let forgotten = std::mem::take(&mut self.restored_forgotten);
        self.domain = own_domain.key();
        let Some(domain) = self.domain else { return };
        if own_domain.role() != Role::Supernode {
            return;
        }
        let mut governance = GovernanceState::new(domain);
        forgotten.into_iter().for_each(|(federation, ended)| governance.restore_ended(federation, ended));
        let ids: Vec<(FederationId, Digest)> = restored.iter().map(|(federation, id, _)| (*federation, *id)).collect();
        let messages = restored.into_iter().map(|(.., message)| message).collect();
        governance.add_messages(cx.now, messages, &mut GovernanceChanges::default());
        governance.mark_timely();
        let known = governance.all_message_ids();
        let obsolete = ids.into_iter().filter(|id| !known.contains(id));
        cx.emit_all(obsolete.map(|(federation, id)| Effect::Keep(record::governance_message(&federation, &id, None))));
        self.governance = Some(governance);
    }

    pub(crate) fn belongs_to(&self, federation: &FederationId, domain: &DomainKey) -> bool {
        self.governance()
            .and_then(|governance| governance.chronicle(federation).ok())
            .is_some_and(|log| log.is_member(domain))
    }
}
