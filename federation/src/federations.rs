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
    governance::{EndedFederation, FederationStatus, GovernanceChanges, GovernanceState, Membership},
    membership::OwnDomain,
    messages::{Context, Effect},
    partners::Partners,
    record::{self, GovernanceRecord},
    timers::RoundLimit,
    warning::{Warning, WarningKind},
};

pub(crate) use admission::Undecided;
pub(crate) use decisions::ActionOutcome;
pub(crate) use introductions::with_best_addresses;
pub use pools::MAX_POOL_MEMBERS;
use sync::SyncExchange;

/// The federations and pools that this node knows, and the progress of syncing them.
#[derive(Debug, Default)]
pub(crate) struct Federations {
    config: Arc<Config>,
    /// This node's domain. It is set when the node starts.
    domain: Option<DomainKey>,
    /// `None` at nodes that are not supernodes.
    governance: Option<GovernanceState>,
    undecided: Undecided,
    /// Messages from disk, each with its federation and id. They wait here until `resume` can verify them.
    restored: Vec<(FederationId, Digest, GovernanceMessage)>,
    restored_forgotten: Vec<(FederationId, EndedFederation)>,
    /// The running exchanges of governance messages: at most one for each peer and federation.
    exchanges: BTreeMap<(NodeId, FederationId), SyncExchange>,
    /// The ids of new messages that have not been sent yet.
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
        let all = self.governance.iter().flat_map(GovernanceState::memberships);
        let active = all.filter(|membership| membership.standing == FederationStatus::Activated);
        active.filter_map(|membership| {
            let me = self.domain?;
            if membership.members.contains_key(&me) {
                Some((membership, true))
            } else if membership.former_members.contains_key(&me) {
                Some((membership, false))
            } else {
                None
            }
        })
    }

    /// Returns the active federations of which both this domain and a partner are members.
    fn common_federations(&self, partner: &DomainKey) -> impl Iterator<Item = &Membership> {
        self.memberships()
            .filter(|(membership, is_member)| *is_member && membership.members.contains_key(partner))
            .map(|(membership, _)| membership)
    }

    /// Returns the membership of a federation, if this node knows that it was created.
    fn known_membership(&self, federation: &FederationId) -> Option<&Membership> {
        let log = self.governance()?.chronicle(federation).ok()?;
        Some(log.membership())
    }

    /// Returns why a federation forbids new contracts between this domain and a partner, or `None` if none does.
    pub(crate) fn business_ban(&self, partners: &Partners, partner: &DomainKey) -> Option<&'static str> {
        // Two members of one federation can always make contracts, whatever their other federations say.
        if self.memberships().next().is_none() || self.common_federations(partner).next().is_some() {
            return None;
        }

        let enabled_at = partners.get_live(partner).filter(|partner| partner.is_on()).map(|partner| {
            let (decided_at, _) = partner.decided;
            decided_at
        });
        let me = self.domain?;
        for (membership, is_member) in self.memberships() {
            if is_member {
                if departure_bans_business(membership, partner, enabled_at) {
                    return Some("the partner is no longer a member of this domain's federation");
                }
                if membership.statute.closed {
                    return Some("this domain's federation allows new contracts only between its members");
                }
            } else if membership.members.contains_key(partner) && departure_bans_business(membership, &me, enabled_at) {
                return Some("this domain is no longer a member of the partner's federation");
            }
        }
        None
    }

    /// Returns the minimum term of contracts with a partner: the longest that any federation of both domains demands.
    pub(crate) fn least_term(&self, partner: &DomainKey) -> Span {
        self.common_federations(partner).map(|membership| membership.statute.least_term).max().unwrap_or_default()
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

    /// Reads a governance message from disk. Its key is the federation's id, followed by the message's id.
    pub(crate) fn restore_message(&mut self, key: &[u8], value: &[u8]) -> Result<(), rear_proto::RecordError> {
        let table = Table::Governance;
        let GovernanceRecord { minute: message } = decode(table, value)?;
        let Some((federation, id)) = key.split_at_checked(32) else {
            return Err(record::damaged(table, "the record's key contains no federation id"));
        };
        let federation = FederationId(record::key32(table, federation)?);
        self.restored.push((federation, Digest(record::key32(table, id)?), message));
        Ok(())
    }

    pub(crate) fn restore_forgotten(&mut self, federation: FederationId, forgotten: EndedFederation) {
        self.restored_forgotten.push((federation, forgotten));
    }

    /// Rebuilds the governance state from the stored messages when the node starts. Only supernodes have such a state.
    pub(crate) fn resume(&mut self, cx: &mut Context<'_>, own_domain: &OwnDomain) {
        let restored = std::mem::take(&mut self.restored);
        let forgotten = std::mem::take(&mut self.restored_forgotten);
        self.domain = own_domain.key();
        let Some(domain) = self.domain else { return };
        if own_domain.role() != Role::Supernode {
            return;
        }

        let mut governance = GovernanceState::new(domain);
        for (federation, ended) in forgotten {
            governance.restore_ended(federation, ended);
        }
        let stored_ids: Vec<(FederationId, Digest)> =
            restored.iter().map(|(federation, id, _)| (*federation, *id)).collect();
        let messages = restored.into_iter().map(|(.., message)| message).collect();
        // The changes are discarded, because these messages are on disk already.
        governance.add_messages(cx.now, messages, &mut GovernanceChanges::default());
        governance.mark_timely();

        // Delete the rows of the messages that the state hasn't kept.
        let kept = governance.all_message_ids();
        for (federation, id) in stored_ids {
            if !kept.contains(&(federation, id)) {
                cx.emit(Effect::Keep(record::governance_message(&federation, &id, None)));
            }
        }
        self.governance = Some(governance);
    }

    /// Returns whether a federation is active and a domain is one of its members.
    pub(crate) fn belongs_to(&self, federation: &FederationId, domain: &DomainKey) -> bool {
        self.governance()
            .and_then(|governance| governance.chronicle(federation).ok())
            .is_some_and(|log| log.is_member(domain))
    }
}

/// Returns whether `domain` has left a federation in a way that forbids new contracts between it and the members.
///
/// `enabled_at` is the time of the operator's last decision about the partner in question, if that partner is enabled.
fn departure_bans_business(membership: &Membership, domain: &DomainKey, enabled_at: Option<Time>) -> bool {
    let Some(former) = membership.former_members.get(domain) else { return false };
    // A former member of a pool only loses the shared zones, and can still fetch its data, unless it was removed with
    // immediate effect.
    if membership.is_pool && !former.at_once {
        return false;
    }
    // If the operator has decided about the partner since the departure, that decision takes precedence.
    enabled_at.is_none_or(|enabled_at| enabled_at <= former.at)
}
