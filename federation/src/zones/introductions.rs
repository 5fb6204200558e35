//! Introductions: names this domain's partners to each other, so that they can ask each other to become partners.
//!
//! This domain and both partners must allow it. The introductions are part of the statements that the partners
//! receive anyway.

use kernel::DomainKey;
use rear_proto::{
    flavour::{Domain, Party},
    operator::Introductions,
};

use super::Zones;
use crate::{
    env::Env, federations::with_best_addresses, interconnect::Relationship, messages::Context, view::DomainView,
};

impl Zones {
    /// Returns the partners that allow this domain to introduce them to others, each with one of its supernodes.
    ///
    /// Returns `None` if this domain makes no introductions.
    pub(crate) fn introducible(&self, view: DomainView<'_>) -> Option<impl Iterator<Item = (Domain, Party)>> {
        if !self.config.introductions {
            return None;
        }

        let willing =
            view.partners.live().filter(|(domain, _)| self.interconnect.relationship(domain).is_some_and(may_be_named));
        Some(willing.filter_map(|(domain, partner)| {
            let supernodes = view.partners.supernodes_of(view.own_domain, domain, partner);
            let dialable = supernodes.into_iter().find(|party| !party.addresses.is_empty())?;
            Some((partner.trust.domain().clone(), dialable))
        }))
    }

    /// Returns the introductions of other domains to the partner `to`.
    pub(super) fn introductions(&self, view: DomainView<'_>, to: &DomainKey) -> Introductions {
        // A partner only learns of the others if it allows them to learn of it.
        let mut named = Vec::new();
        if self.interconnect.relationship(to).is_some_and(may_be_named)
            && let Some(others) = self.introducible(view)
        {
            named = with_best_addresses(others.filter(|(domain, _)| domain.key != *to).collect());
        }
        // The members of a pool are introduced whatever the configuration says.
        let pool_members = view.federations.introduce_pool_members(view.peers, view.own_domain, view.partners, to);
        Introductions { may_be_named: self.config.introductions, named, pool_members }
    }

    /// Updates the introductions to all other partners after one partner has changed.
    pub(super) fn update_introductions(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        changed: &DomainKey,
    ) {
        if self.config.introductions {
            self.introduce_anew(cx, env, view, |domain| domain != changed);
        }
    }

    /// Sends a new statement to each partner that `is_concerned` accepts, if the introductions for it have changed.
    pub(crate) fn introduce_anew(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        is_concerned: impl Fn(&DomainKey) -> bool,
    ) {
        let partners: Vec<DomainKey> =
            self.interconnect.relationships().map(|(domain, _)| *domain).filter(is_concerned).collect();
        for domain in partners {
            let introductions = self.introductions(view, &domain);
            if self
                .interconnect
                .relationship(&domain)
                .is_some_and(|relationship| relationship.statement().introductions != introductions)
            {
                self.relationship_changed(cx, env, view, domain);
            }
        }
    }
}

/// Returns whether a partner allows this domain to introduce it to others.
pub(super) fn may_be_named(relationship: &Relationship) -> bool {
    relationship.partner_statement().is_some_and(|theirs| theirs.introductions.may_be_named)
}
