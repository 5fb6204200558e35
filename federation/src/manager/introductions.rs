//! Introductions: names this domain's partners to each other, so that they can ask each other to become partners. Both
//! sides must allow it.
//!
//! The names are part of the statements that partners receive anyway.

use kernel::DomainKey;
use rear_proto::{
    Extensions,
    extensions::{
        Extended as _,
        statement::{MAY_BE_NAMED, NAMED},
    },
    flavour::{Domain, Party},
    limits::{MAX_ADDRESSES, MAX_EXTENSION},
    wire::codec,
};

use super::Manager;
use crate::{interconnect::PartnerLink, messages::Context};

/// A domain that a partner has named.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IntroducedDomain {
    pub domain: Domain,
    /// One of its supernodes.
    pub at: Party,
    /// Local name of the partner that named it.
    pub via: String,
}

impl Manager {
    /// Returns the domains that partners have named and that are not partners of this domain.
    pub fn introduced_domains(&self) -> Vec<IntroducedDomain> {
        let own = self.own_domain();
        let named = self.interconnect().links().flat_map(|(_, link)| {
            let named = link.partner_statement().and_then(|theirs| theirs.get(NAMED)).unwrap_or_default();
            named.into_iter().map(|(domain, at)| IntroducedDomain { domain, at, via: link.name().to_owned() })
        });
        let is_new = |it: &IntroducedDomain| {
            Some(it.domain.key) != own
                && self.partners.get_live(&it.domain.key).is_none()
                && it.at.addresses.len() <= MAX_ADDRESSES
        };
        named.filter(is_new).collect()
    }

    /// Returns the partners that allow this domain to name them, each with a supernode; `None` if it makes no introductions.
    pub fn introducible(&self) -> Option<impl Iterator<Item = (Domain, Party)>> {
        let willing =
            self.partners.live().filter(|(domain, _)| self.interconnect().link(domain).is_some_and(may_be_named));
        self.config.introductions.then_some(willing.filter_map(|(domain, partner)| {
            let at = self.supernodes_of(domain, partner).into_iter().find(|party| !party.addresses.is_empty())?;
            Some((partner.trust.domain().clone(), at))
        }))
    }

    /// Returns the extensions that name other partners to a partner.
    pub(super) fn introductions(&self, to: &DomainKey) -> Extensions {
        let mut extensions = Extensions::new();
        self.introduce_pool_members(to, &mut extensions);
        if !self.config.introductions {
            return extensions;
        }
        let may_learn = self.interconnect().link(to).is_some_and(may_be_named);
        let others = may_learn.then(|| self.introducible()).flatten().into_iter().flatten();
        let others = others.filter(|(domain, _)| domain.key != *to);
        let (mut named, mut bytes) = (Vec::new(), 3);
        for one in others {
            bytes += codec::size(&one);
            if bytes > MAX_EXTENSION {
                break;
            }
            named.push(one);
        }
        MAY_BE_NAMED.write(&mut extensions, &());
        if !named.is_empty() {
            NAMED.write(&mut extensions, &named);
        }
        extensions
    }

    /// Updates the introductions to all other partners after one partner has changed.
    pub(super) fn update_introductions(&mut self, cx: &mut Context<'_>, but: &DomainKey) {
        if self.config.introductions {
            self.introduce_anew(cx, |_, domain| domain != but);
        }
    }

    /// Sends those of some partners a statement whose introductions have changed.
    pub(super) fn introduce_anew(&mut self, cx: &mut Context<'_>, is_meant: impl Fn(&Self, &DomainKey) -> bool) {
        let partners = self.interconnect().links().map(|(domain, _)| *domain);
        for domain in partners.filter(|domain| is_meant(self, domain)).collect::<Vec<_>>() {
            let introductions = self.introductions(&domain);
            if self.interconnect().link(&domain).is_some_and(|link| !link.has_introductions(&introductions)) {
                self.link_changed(cx, domain);
            }
        }
    }
}

/// Returns whether a partner may be named to others.
pub(super) fn may_be_named(link: &PartnerLink) -> bool {
    link.partner_statement().is_some_and(|theirs| theirs.has(MAY_BE_NAMED))
}
