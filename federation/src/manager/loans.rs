//! Loans: a zone and a limit for one borrower, which an invitation carries until the borrower accepts it.
//!
//! ```text
//! lender    Lend ──► zone, invitation{zone, limit} ──── ACCEPT ──► partner, share ──► grant
//! borrower                        PartnerAccept, Borrow ──┘         follows the shares ──┘
//! ```
//! After that, a loan is an ordinary share.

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

/// The name of a borrower until it joins, unless the lender chooses one.
const GUEST: &str = "guest";

/// A partner that has a zone, or a domain that is invited to it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Loan {
    /// The borrower's local name.
    pub borrower: String,
    /// The most that it may use.
    pub limit: Resources,
    /// Whether it has the share already, and needs only to register it.
    pub is_partner: bool,
    /// Whether it needs no invitation any more.
    pub has_joined: bool,
    /// The end of its unused invitation.
    pub invited_until: Option<Time>,
    /// The pool through which it has the zone, unless the zone is also lent to it by name.
    pub pool: Option<String>,
}

impl Manager {
    /// Returns the loans of a zone, one for each borrower.
    pub fn loans(&self, zone: &ZoneId) -> Vec<Loan> {
        let links = self.interconnect().links().filter(|(_, link)| link.shared().any(|shared| shared == zone));
        let shares = links.map(|(partner, link)| Loan {
            borrower: link.name().to_owned(),
            limit: link.quota(zone).limit,
            is_partner: true,
            has_joined: link.is_followed() || link.registration(Role::Provider, zone) == Phase::Registered,
            invited_until: None,
            pool: self.zones.pool_behind(&self.federations, partner, zone),
        });
        let mut loans: Vec<Loan> = shares.collect();
        for (invitation, terms) in self.invitations.loans().filter(|(_, terms)| terms.zone == *zone) {
            let (borrower, invited_until) = (invitation.name.clone(), Some(invitation.expires));
            match loans.iter_mut().find(|loan| loan.borrower == borrower) {
                Some(loan) => loan.invited_until = invited_until,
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

    /// Returns the buyer of each contract that members of pools have in a zone.
    pub fn pool_buyers(&self, zone: &ZoneId) -> Vec<DomainKey> {
        let members = self.interconnect().links().map(|(key, _)| *key).filter(|key| self.federations.is_of_pool(key));
        let uses = members.flat_map(|key| self.zones.quota_uses().of(key, zone));
        uses.filter(|(_, used)| used.contract.is_some()).map(|(_, used)| used.partner).collect()
    }

    /// Returns the number of contracts that members of pools still have in a zone that they have lost.
    pub fn unshared_contracts(&self, zone: &ZoneId) -> usize {
        self.zones.count_unshared(&self.pool_buyers(zone), zone)
    }

    /// Returns the pool that a command about a zone's loan is for: the one that it names, or else, if it names no borrower
    /// either, the only pool that the zone is lent to.
    ///
    /// # Errors
    /// If the pool is unknown, or the zone is lent to a pool and to somebody else.
    pub fn meant_pool(&self, zone: &ZoneId, pool: Option<&str>, to: Option<&str>) -> Result<Option<PoolView>, Refusal> {
        let mut pools = match (pool, to) {
            (Some(_), Some(_)) => return Err(Refusal::new(Code::Malformed, "name either a borrower or a pool")),
            (Some(name), None) => return self.find_pool(name).map(Some),
            (None, Some(_)) => return Ok(None),
            (None, None) => self.pools(),
        };
        pools.retain(|pool| pool.zones.contains_key(zone));
        let borrowers = self.loans(zone).into_iter().filter(|loan| loan.pool.is_none()).map(|loan| loan.borrower);
        let names: Vec<_> = pools.iter().map(|pool| format!("pool {}", pool.name)).chain(borrowers).collect();
        if pools.is_empty() || names.len() == 1 {
            return Ok(pools.pop());
        }
        let text = format!("this machine is lent to {}: choose one with --pool or --to", names.join(", "));
        Err(Refusal::new(Code::Malformed, text))
    }

    /// Returns the limit of a borrower, or of the zone's only one. The limit of an ended loan applies again.
    ///
    /// # Errors
    /// If there are several borrowers, and none is named.
    pub fn loan_limit(&self, zone: &ZoneId, to: Option<&str>) -> Result<Resources, Refusal> {
        let link = to.and_then(|name| self.interconnect().link(&self.interconnect().named(name)?));
        let inherited = || self.successions.awaited_heir(to?)?.limits.get(zone).copied();
        let earlier = link.map(|link| link.quota(zone).limit).or_else(inherited).unwrap_or(Quota::whole().limit);
        Ok(self.find_loan(zone, to)?.map_or(earlier, |loan| loan.limit))
    }

    /// Lends a zone, or changes the limit of a loan. Returns an invitation, unless the borrower has joined.
    pub(super) fn lend(
        &mut self,
        cx: &mut Context<'_>,
        zone: &ZoneId,
        to: Option<String>,
        (changes, ttl): (Vec<(Resource, Quantity)>, Span),
        offers: &[Arc<Flavour>],
    ) -> Result<Option<PartnerToken>, Refusal> {
        let known = self.find_loan(zone, to.as_deref())?;
        let was_named = self.invitations.loans().any(|(_, terms)| terms.zone == *zone && terms.is_named);
        let mut limit = self.loan_limit(zone, to.as_deref())?;
        for (resource, amount) in changes {
            *limit.of_mut(resource) = amount;
        }
        let chosen = to.clone().or(known.map(|loan| loan.borrower));
        let name = chosen.unwrap_or_else(|| self.free_guest_name());
        let is_known = self.interconnect().named(&name).is_some() || self.partners.is_taken(&name, None);
        let partner = is_known.then(|| self.zones.managed_partner(view!(self), &name)).transpose()?;
        if !is_known && self.invitations.lent_zone(&name).is_some_and(|other| other != zone) {
            let text = format!(
                "{name} has an unused invitation to borrow another machine: repeat this command after the borrower \
                 has joined, or end the loan of that other machine"
            );
            return Err(Refusal::new(Code::Closed, text));
        }
        let terms = LoanTerms { zone: zone.clone(), limit, is_named: to.is_some() || was_named || is_known };
        if let Some(partner) = partner {
            self.zones.share_loan(cx, &mut self.env, view!(self), partner, &terms, offers)?;
            if self.find_loan(zone, Some(&name))?.is_some_and(|loan| loan.has_joined) {
                self.invitations.withdraw(cx, &mut self.env, &name, &Grant::Nothing);
                return Ok(None);
            }
        }
        self.partners.check_name(&self.own_domain, self.zones.interconnect(), &name, partner.as_ref())?;
        self.invitations.issue(cx, &mut self.env, &self.own_domain, name, ttl, Grant::Loan(terms)).map(Some)
    }

    /// Ends a loan, and withdraws its invitation. Returns the borrower's contracts in the zone, which outlast the share. While
    /// any are left, a repetition returns them again.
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
        let is_user = |partner: &DomainKey| {
            self.zones.quota_uses().of(*partner, zone).next().is_some()
                && self.zones.pool_behind(&self.federations, partner, zone).is_none()
        };
        let users = self.interconnect().links().filter(|(partner, _)| is_user(partner));
        let borrowers = self.loans(zone).into_iter().filter(|loan| loan.pool.is_none()).map(|loan| loan.borrower);
        let chosen = choose(borrowers.chain(users.map(|(_, link)| link.name().to_owned())), to)?;
        let awaited =
            chosen.as_deref().or(to).filter(|name| self.successions.disinherit(cx, name, zone)).map(str::to_owned);
        let Some(borrower) = chosen.or(awaited) else {
            let text = format!("this machine is not lent to {}", to.unwrap_or("anybody"));
            return Err(Refusal::new(Code::NotFound, text));
        };
        self.invitations.withdraw(cx, &mut self.env, &borrower, &Grant::Nothing);
        self.zones.withdraw_loan(cx, &mut self.env, view!(self), zone, borrower)
    }

    /// Returns the name for a borrower that the lender has not named: its name as a partner, or else its own, if that is free.
    pub(super) fn name_of_borrower(&self, domain: &Domain) -> Option<String> {
        let known = self.partners.get_live(&domain.key).map(|partner| partner.name.clone());
        let is_free = |name: &String| {
            self.partners.check_name(&self.own_domain, self.zones.interconnect(), name, Some(&domain.key)).is_ok()
                && !self.invitations.has_name(name)
                && self.successions.awaited_heir(name).is_none()
        };
        known.or_else(|| Some(local_name(&domain.name)).filter(|name| name != DEFAULT_DOMAIN).filter(is_free))
    }

    /// Returns the loan to a borrower; without a name, the only loan of the zone that is not through a pool.
    fn find_loan(&self, zone: &ZoneId, to: Option<&str>) -> Result<Option<Loan>, Refusal> {
        let mut loans = self.loans(zone);
        loans.retain(|loan| to.is_some() || loan.pool.is_none());
        let chosen = choose(loans.iter().map(|loan| loan.borrower.clone()), to)?;
        Ok(loans.into_iter().find(|loan| Some(&loan.borrower) == chosen.as_ref()))
    }

    fn free_guest_name(&self) -> String {
        let most = self.config.partners.saturating_add(self.config.invitations);
        let mut names = std::iter::once(GUEST.to_owned()).chain((2..most).map(|number| format!("{GUEST}-{number}")));
        let is_free = |name: &String| {
            self.partners.check_name(&self.own_domain, self.zones.interconnect(), name, None).is_ok()
                && !self.invitations.has_name(name)
        };
        names.find(is_free).unwrap_or_else(|| GUEST.to_owned())
    }

    /// Removes a borrower as a partner, and keeps its loans for a new key. Repeating this changes nothing.
    pub(super) fn replace_borrower(&mut self, cx: &mut Context<'_>, name: &str, zone: &ZoneId) -> Result<(), Refusal> {
        if self.successions.awaited_heir(name).is_some() && self.interconnect().named(name).is_none() {
            return Ok(());
        }
        let old = self.zones.managed_partner(view!(self), name)?;
        let link = self.interconnect().link(&old).filter(|_| self.partners.get_live(&old).is_some());
        let Some(link) = link.filter(|link| link.quotas().contains_key(zone)) else {
            let text = format!(
                "this machine was never lent to {name}, so there is no loan to move: if `tombolo loans` shows the \
                 loan on another machine, add --node with that machine's name"
            );
            return Err(Refusal::new(Code::NotFound, text));
        };
        let zones = link.shared().filter(|zone| !link.has_only_as_member(zone)).chain([zone]);
        let limits: BTreeMap<_, _> = zones.map(|zone| (zone.clone(), link.quota(zone).limit)).collect();
        let name = link.name().to_owned();
        self.remove_partner(cx, &name, true, &[])?;
        // The old key may have seen an invitation that is still unused.
        self.invitations.withdraw(cx, &mut self.env, &name, &Grant::Nothing);
        self.successions.await_heir(cx, old, name, limits);
        Ok(())
    }

    /// Gives a new borrower the loans that wait under the name in its invitation. As a partner, it may have another name already.
    pub(super) fn succeed(&mut self, cx: &mut Context<'_>, heir: DomainKey, invited: &str, name: String) {
        let Some(succession) = self.successions.awaited_heir(invited) else { return };
        for (zone, limit) in succession.inherited() {
            // The operator may have deleted the zone meanwhile.
            let _ = self.zones.share_loan(
                cx,
                &mut self.env,
                view!(self),
                heir,
                &LoanTerms { zone, limit, is_named: true },
                &[],
            );
        }
        self.successions.name_heir(cx, heir, invited, name);
    }
}

/// Returns the borrower with a name; without a name, the only one.
fn choose(borrowers: impl Iterator<Item = String>, to: Option<&str>) -> Result<Option<String>, Refusal> {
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
