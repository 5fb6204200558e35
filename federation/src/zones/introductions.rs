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
    limits::MAX_EXTENSION,
    wire::codec,
};

use super::Zones;
use crate::{env::Env, interconnect::PartnerLink, messages::Context, view::DomainView};

impl Zones {
    /// Returns the partners that allow this domain to name them, each with a supernode; `None` if it makes no introductions.
    pub(crate) fn introducible(&self, view: DomainView<'_>) -> Option<impl Iterator<Item = (Domain, Party)>> {
        let willing =
            view.partners.live().filter(|(domain, _)| self.interconnect.link(domain).is_some_and(may_be_named));
        self.config.introductions.then_some(willing.filter_map(|(domain, partner)| {
            let at = view
                .partners
                .supernodes_of(view.own_domain, domain, partner)
                .into_iter()
                .find(|party| !party.addresses.is_empty())?;
            Some((partner.trust.domain().clone(), at))
        }))
    }

    /// Returns the extensions that name other partners to a partner.
    pub(super) fn introductions(&self, view: DomainView<'_>, to: &DomainKey) -> Extensions {
        let mut extensions = Extensions::new();
        view.federations.introduce_pool_members(view.peers, view.own_domain, view.partners, to, &mut extensions);
        if !self.config.introductions {
            return extensions;
        }
        let may_learn = self.interconnect.link(to).is_some_and(may_be_named);
        let others = may_learn.then(|| self.introducible(view)).flatten().into_iter().flatten();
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
    pub(super) fn update_introductions(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        but: &DomainKey,
    ) {
        if self.config.introductions {
            self.introduce_anew(cx, env, view, |domain| domain != but);
        }
    }

    /// Sends those of some partners a statement whose introductions have changed.
    pub(crate) fn introduce_anew(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        view: DomainView<'_>,
        is_meant: impl Fn(&DomainKey) -> bool,
    ) {
        let partners = self.interconnect.links().map(|(domain, _)| *domain);
        for domain in partners.filter(|domain| is_meant(domain)).collect::<Vec<_>>() {
            let introductions = self.introductions(view, &domain);
            if self.interconnect.link(&domain).is_some_and(|link| !link.has_introductions(&introductions)) {
                self.link_changed(cx, env, view, domain);
            }
        }
    }
}

/// Returns whether a partner may be named to others.
pub(super) fn may_be_named(link: &PartnerLink) -> bool {
    link.partner_statement().is_some_and(|theirs| theirs.has(MAY_BE_NAMED))
}
