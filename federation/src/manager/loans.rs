//! Loans: a zone and a limit for one borrower, which an invitation carries until the borrower accepts it.
//!
//! ```text
//! provider  Lend ──► zone, invitation{zone, limit} ──── ACCEPT ──► partner, share ──► grant
//! borrower                        PartnerAccept, Borrow ──┘         follows the shares ──┘
//! ```
//! After that, a loan is an ordinary shared zone. A borrower that *follows* the provider registers the provider's zones
//! automatically. If the operator replaces a borrower's key, the next key that joins under the borrower's name is its
//! *heir*, and gets its loans (see `zones/successions.rs`).

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use kernel::{DomainKey, Quantity, Resource, Resources, Span, Time};
use rear_proto::{
    Code, Flavour, Refusal,
    flavour::Domain,
    operator::{Quota, ZoneId},
    partner::PartnerToken,
};

use super::{Manager, views::PoolView};
use crate::{
    genesis::DEFAULT_DOMAIN,
    interconnect::{Obstacle, Phase, Role, local_name},
    messages::Context,
    record::{Grant, LoanTerms},
    view::view,
};

/// The name of a borrower until it joins, unless the provider chooses one.
const GUEST: &str = "guest";

/// The loan of a zone to a partner, or to a domain that has been invited to borrow the zone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Loan {
    /// The borrower's local name.
    pub borrower: String,
    /// The most that the borrower may use.
    pub limit: Resources,
    /// Whether the zone is already shared with the borrower, which then only has to register it.
    pub is_partner: bool,
    /// Whether the borrower no longer needs an invitation: it has registered the zone, or does so automatically.
    pub has_joined: bool,
    /// When the borrower's unused invitation expires, if there is one.
    pub invited_until: Option<Time>,
    /// The pool through which the borrower has the zone, unless the zone is also lent to the borrower by name.
    pub pool: Option<String>,
}

/// What the operator asks for a loan. `OperatorCommand::Lend` describes the fields.
pub(super) struct LoanOrder {
    pub(super) to: Option<String>,
    pub(super) limit_changes: Vec<(Resource, Quantity)>,
    pub(super) ttl: Span,
    pub(super) keeps_invitations: bool,
    pub(super) is_separate: bool,
}

impl Manager {
    /// Returns the loans of a zone, one for each borrower.
    pub fn loans(&self, zone: &ZoneId) -> Vec<Loan> {
        let mut loans = Vec::new();
        for (partner, relationship) in self.interconnect().relationships() {
            if relationship.is_shared(zone) {
                loans.push(Loan {
                    borrower: relationship.name().to_owned(),
                    limit: relationship.quota(zone).limit,
                    is_partner: true,
                    has_joined: relationship.is_followed()
                        || relationship.registration(Role::Provider, zone) == Phase::Registered,
                    invited_until: None,
                    pool: self.zones.pool_behind(&self.federations, partner, zone),
                });
            }
        }

        for (invitation, terms) in self.invitations.loans().filter(|(_, terms)| terms.zone == *zone) {
            let borrower = invitation.name.clone();
            let invited_until = Some(invitation.expires);
            match loans.iter_mut().find(|loan| loan.borrower == borrower) {
                // A partner that hasn't joined the loan yet has both the share and an invitation.
                Some(loan) => loan.invited_until = loan.invited_until.max(invited_until),
                None => loans.push(Loan {
                    borrower,
                    limit: terms.limit,
                    is_partner: false,
                    has_joined: false,
                    invited_until,
                    pool: None,
                }),
            }
        }
        loans
    }

    /// Returns the names of the borrowers that a zone is lent to by name, rather than through a pool.
    fn direct_borrowers(&self, zone: &ZoneId) -> Vec<String> {
        self.loans(zone).into_iter().filter(|loan| loan.pool.is_none()).map(|loan| loan.borrower).collect()
    }

    /// Returns the buyer of each contract that members of pools have in a zone.
    pub fn pool_buyers(&self, zone: &ZoneId) -> Vec<DomainKey> {
        let members =
            self.interconnect().relationships().map(|(key, _)| *key).filter(|key| self.federations.is_of_pool(key));
        let uses = members.flat_map(|key| self.zones.quota_uses().of(key, zone));
        uses.filter(|(_, used)| used.contract.is_some()).map(|(_, used)| used.partner).collect()
    }

    /// Returns the number of contracts that members of pools still have in a zone that is no longer shared with them.
    pub fn unshared_contracts(&self, zone: &ZoneId) -> usize {
        self.zones.count_unshared(&self.pool_buyers(zone), zone)
    }

    /// Returns the pool that a command about a zone's loan refers to, or `None` if the command refers to a borrower.
    ///
    /// `pool` and `to` are the pool and the borrower that the command names. If it names neither, it refers to the only
    /// pool that the zone is lent to, if there is one.
    ///
    /// # Errors
    /// If the pool is unknown, if both are named, or if neither is named and the zone is lent to a pool and to somebody
    /// else.
    pub fn meant_pool(&self, zone: &ZoneId, pool: Option<&str>, to: Option<&str>) -> Result<Option<PoolView>, Refusal> {
        let mut pools = match (pool, to) {
            (Some(_), Some(_)) => return Err(Refusal::new(Code::Malformed, "name either a borrower or a pool")),
            (Some(name), None) => return self.find_pool(name).map(Some),
            (None, Some(_)) => return Ok(None),
            (None, None) => self.pools(),
        };
        pools.retain(|pool| pool.zones.contains_key(zone));

        let mut names: Vec<String> = pools.iter().map(|pool| format!("pool {}", pool.name)).collect();
        names.extend(self.direct_borrowers(zone));
        if pools.is_empty() || names.len() == 1 {
            return Ok(pools.pop());
        }
        let text = format!("this machine is lent to {}: choose one with --pool or --to", names.join(", "));
        Err(Refusal::new(Code::Malformed, text))
    }

    /// Returns the limit of the borrower `to`, or of the zone's only borrower if none is named.
    ///
    /// If the borrower's loan has ended, returns the limit that the loan had, which applies again to a new loan.
    ///
    /// # Errors
    /// If there are several borrowers, and none is named.
    pub fn loan_limit(&self, zone: &ZoneId, to: Option<&str>) -> Result<Resources, Refusal> {
        if let Some(loan) = self.find_loan(zone, to)? {
            return Ok(loan.limit);
        }
        let earlier = to.and_then(|borrower| self.earlier_limit(zone, borrower));
        Ok(earlier.unwrap_or(Quota::whole().limit))
    }

    /// Returns the limit that is remembered for a borrower without a loan: in its relationship, or for the heir of its old key.
    fn earlier_limit(&self, zone: &ZoneId, borrower: &str) -> Option<Resources> {
        if let Some(partner) = self.interconnect().named(borrower)
            && let Some(relationship) = self.interconnect().relationship(&partner)
        {
            return Some(relationship.quota(zone).limit);
        }
        self.successions.awaited_heir(borrower)?.limits.get(zone).copied()
    }

    /// Lends a zone, or changes the limit of a loan. Returns an invitation, unless the borrower has already joined.
    ///
    /// The resources that `limit_changes` doesn't mention keep their limit.
    pub(super) fn lend(
        &mut self,
        cx: &mut Context<'_>,
        zone: &ZoneId,
        LoanOrder { to, limit_changes, ttl, keeps_invitations, is_separate }: LoanOrder,
        offers: &[Arc<Flavour>],
    ) -> Result<Option<PartnerToken>, Refusal> {
        let existing = self.find_loan(zone, to.as_deref())?;
        let was_named = self.invitations.loans().any(|(_, terms)| terms.zone == *zone && terms.is_named);
        let mut limit = self.loan_limit(zone, to.as_deref())?;
        for (resource, amount) in limit_changes {
            *limit.of_mut(resource) = amount;
        }

        let name = match (&to, existing) {
            (Some(name), _) => name.clone(),
            (None, Some(loan)) => loan.borrower,
            (None, None) => self.free_guest_name(),
        };
        let is_partner = self.interconnect().named(&name).is_some() || self.partners.is_taken(&name, None);
        let partner = if is_partner { Some(self.zones.managed_partner(view!(self), &name)?) } else { None };
        // A new invitation for this name would replace the invitation to the other machine.
        if !is_partner && self.invitations.lent_zone(&name).is_some_and(|other| other != zone) {
            let text = format!(
                "{name} has an unused invitation to borrow another machine: repeat this command after the borrower \
             has joined, or end the loan of that other machine"
            );
            return Err(Refusal::new(Code::Closed, text));
        }

        let terms = LoanTerms { zone: zone.clone(), limit, is_named: to.is_some() || was_named || is_partner };
        // A partner gets the zone at once. It only needs an invitation if it hasn't joined the loan yet.
        if let Some(partner) = partner {
            if is_separate {
                self.zones.share_zones(view!(self), &[(zone.clone(), None)], &partner, offers)?;
            }
            self.zones.share_loan(cx, &mut self.env, view!(self), partner, &terms, offers)?;
            if self.find_loan(zone, Some(&name))?.is_some_and(|loan| loan.has_joined) {
                self.invitations.withdraw(cx, &mut self.env, &name, &Grant::Nothing);
                return Ok(None);
            }
        }

        self.partners.check_name(&self.own_domain, self.zones.interconnect(), &name, partner.as_ref())?;
        let token = if keeps_invitations && self.invitations.lent_zone(&name) == Some(zone) {
            self.invitations.issue_another(cx, &mut self.env, &self.own_domain, &name, ttl, &terms)?
        } else {
            self.invitations.issue(cx, &mut self.env, &self.own_domain, name, ttl, Grant::Loan(terms))?
        };
        Ok(Some(token))
    }

    /// Ends a loan, and withdraws its invitation.
    ///
    /// Returns the borrower's contracts in the zone, which continue after the zone is unshared. While any are left, the
    /// operator can repeat the command to get them again.
    pub(super) fn end_loan(
        &mut self,
        cx: &mut Context<'_>,
        zone: &ZoneId,
        to: Option<&str>,
    ) -> Result<Vec<Obstacle>, Refusal> {
        if let Some(Loan { borrower, pool: Some(pool), .. }) = self.find_loan(zone, to)? {
            let text = format!(
                "{borrower} uses this machine as a member of pool {pool}: stop lending to all members with `tombolo \
                 lend --stop --pool {pool}`, or block just this member with `tombolo partner suspend {borrower}`"
            );
            return Err(Refusal::new(Code::Closed, text));
        }

        // A partner whose loan has already ended is a candidate too, for as long as it has contracts in the zone.
        let mut candidates = self.direct_borrowers(zone);
        for (partner, relationship) in self.interconnect().relationships() {
            let uses_zone = self.zones.quota_uses().of(*partner, zone).next().is_some();
            if uses_zone && self.zones.pool_behind(&self.federations, partner, zone).is_none() {
                candidates.push(relationship.name().to_owned());
            }
        }
        let mut borrower = choose_borrower(candidates.into_iter(), to)?;

        // The loan may be waiting for the heir of a replaced key. The heir must not get it then.
        if let Some(name) = borrower.as_deref().or(to) {
            let awaited_heir = self.successions.disinherit(cx, name, zone);
            if awaited_heir {
                borrower = Some(name.to_owned());
            }
        }

        let Some(borrower) = borrower else {
            let text = format!("this machine is not lent to {}", to.unwrap_or("anybody"));
            return Err(Refusal::new(Code::NotFound, text));
        };
        self.invitations.withdraw(cx, &mut self.env, &borrower, &Grant::Nothing);
        self.zones.withdraw_loan(cx, &mut self.env, view!(self), zone, borrower)
    }

    /// Returns the local name for a borrower that the provider has not named.
    ///
    /// A partner keeps its name. Any other domain gets the name that it has given itself. Returns `None` if that name
    /// is the default one, or isn't free.
    pub(super) fn name_of_borrower(&self, domain: &Domain) -> Option<String> {
        if let Some(partner) = self.partners.get_live(&domain.key) {
            return Some(partner.name.clone());
        }

        let name = local_name(&domain.name);
        let is_usable = name != DEFAULT_DOMAIN
            && self.partners.check_name(&self.own_domain, self.zones.interconnect(), &name, Some(&domain.key)).is_ok()
            && !self.invitations.has_name(&name)
            && self.successions.awaited_heir(&name).is_none();
        if is_usable { Some(name) } else { None }
    }

    /// Returns the loan of a zone to the borrower `to`. Without a name, returns the only loan that is not through a
    /// pool.
    fn find_loan(&self, zone: &ZoneId, to: Option<&str>) -> Result<Option<Loan>, Refusal> {
        let mut loans = self.loans(zone);
        if to.is_none() {
            loans.retain(|loan| loan.pool.is_none());
        }
        let Some(borrower) = choose_borrower(loans.iter().map(|loan| loan.borrower.clone()), to)? else {
            return Ok(None);
        };
        Ok(loans.into_iter().find(|loan| loan.borrower == borrower))
    }

    /// Returns the first of the names `guest`, `guest-2`, `guest-3`, … that no partner or invitation has.
    fn free_guest_name(&self) -> String {
        let max_names = self.config.partners.saturating_add(self.config.invitations);
        let numbered = (2..max_names).map(|number| format!("{GUEST}-{number}"));
        for name in std::iter::once(GUEST.to_owned()).chain(numbered) {
            let is_free = self.partners.check_name(&self.own_domain, self.zones.interconnect(), &name, None).is_ok();
            if is_free && !self.invitations.has_name(&name) {
                return name;
            }
        }
        GUEST.to_owned()
    }

    /// Removes a borrower as a partner, and keeps its loans for a new key. Repeating this changes nothing.
    pub(super) fn replace_borrower(&mut self, cx: &mut Context<'_>, name: &str, zone: &ZoneId) -> Result<(), Refusal> {
        if self.successions.awaited_heir(name).is_some() && self.interconnect().named(name).is_none() {
            return Ok(());
        }

        let old_key = self.zones.managed_partner(view!(self), name)?;
        let is_partner = self.partners.get_live(&old_key).is_some();
        // A relationship keeps its quota after a loan has ended, so a borrower can be replaced even then.
        let relationship = self
            .interconnect()
            .relationship(&old_key)
            .filter(|relationship| is_partner && relationship.quotas().contains_key(zone));
        let Some(relationship) = relationship else {
            let text = format!(
                "this machine was never lent to {name}, so there is no loan to move: if `tombolo loans` shows the \
                 loan on another machine, add --node with that machine's name"
            );
            return Err(Refusal::new(Code::NotFound, text));
        };
        // The heir gets the command's zone, and every zone that is shared with the borrower by name.
        let zones = relationship.shared().filter(|zone| !relationship.has_only_as_member(zone)).chain([zone]);
        let limits: BTreeMap<_, _> = zones.map(|zone| (zone.clone(), relationship.quota(zone).limit)).collect();
        let name = relationship.name().to_owned();

        // Force the removal, even if the old key still uses a zone. A forced removal doesn't look at the contracts in
        // use, so none are passed.
        self.remove_partner(cx, &name, true, &[])?;
        // Whoever has the old key may also have seen an invitation that is still unused.
        self.invitations.withdraw(cx, &mut self.env, &name, &Grant::Nothing);
        self.successions.await_heir(cx, old_key, name, limits);
        Ok(())
    }

    /// Gives a new borrower the loans of a replaced key, if any are waiting under the name in the borrower's
    /// invitation.
    ///
    /// `name` is the borrower's name as a partner. It can differ from `invited_name` if the borrower was a partner
    /// before.
    pub(super) fn pass_loans_to_heir(
        &mut self,
        cx: &mut Context<'_>,
        heir: DomainKey,
        invited_name: &str,
        name: String,
    ) {
        let Some(succession) = self.successions.awaited_heir(invited_name) else { return };
        for (zone, limit) in succession.inherited() {
            // `is_named` only matters in an invitation, and `share_loan` ignores it.
            let terms = LoanTerms { zone, limit, is_named: true };
            // No offers are passed: they only serve to check a guarantee, and a loan only sets a limit. An error is
            // ignored, because the operator may have deleted the zone meanwhile.
            let _ = self.zones.share_loan(cx, &mut self.env, view!(self), heir, &terms, &[]);
        }
        self.successions.name_heir(cx, heir, invited_name, name);
    }
}

/// Returns the borrower named `to`, or the only borrower if `to` is `None`. Fails if that leaves several to choose
/// from.
fn choose_borrower(borrowers: impl Iterator<Item = String>, to: Option<&str>) -> Result<Option<String>, Refusal> {
    let mut names: BTreeSet<String> = borrowers.filter(|borrower| to.is_none_or(|name| borrower == name)).collect();
    if names.len() > 1 {
        let names = Vec::from_iter(names).join(", ");
        let text = format!(
            "this machine is lent to {names}: run `tombolo loans` to see these loans, or name an existing or new borrower with --to"
        );
        return Err(Refusal::new(Code::Malformed, text));
    }
    Ok(names.pop_first())
}
