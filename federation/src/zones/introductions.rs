//! Introductions: names this domain's partners to each other, so that they can ask each other to become partners.
//!
//! This domain and both partners must allow it. The introductions are extensions of the statements that the partners
//! receive anyway.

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
    /// Returns the partners that allow this domain to introduce them to others, each with one of its supernodes.
    ///
    /// Returns `None` if this domain makes no introductions.
    pub(crate) fn introducible(&self, view: DomainView<'_>) -> Option<impl Iterator<Item = (Domain, Party)>> {
        if !self.config.introductions {
            return None;
        }

        let willing =
            view.partners.live().filter(|(domain, _)| self.interconnect.link(domain).is_some_and(may_be_named));
        Some(willing.filter_map(|(domain, partner)| {
            let supernodes = view.partners.supernodes_of(view.own_domain, domain, partner);
            let dialable = supernodes.into_iter().find(|party| !party.addresses.is_empty())?;
            Some((partner.trust.domain().clone(), dialable))
        }))
    }

    /// Returns the extensions that introduce other domains to the partner `to`.
    pub(super) fn introductions(&self, view: DomainView<'_>, to: &DomainKey) -> Extensions {
        let mut extensions = Extensions::new();
        // The members of a pool are introduced whatever the configuration says.
        view.federations.introduce_pool_members(view.peers, view.own_domain, view.partners, to, &mut extensions);
        if !self.config.introductions {
            return extensions;
        }

        // A partner only learns of the others if it allows them to learn of it.
        let mut named = Vec::new();
        if self.interconnect.link(to).is_some_and(may_be_named)
            && let Some(others) = self.introducible(view)
        {
            // The size starts with room for the encoded length of the list.
            let mut bytes = 3;
            for introduction in others.filter(|(domain, _)| domain.key != *to) {
                bytes += codec::size(&introduction);
                if bytes > MAX_EXTENSION {
                    break;
                }
                named.push(introduction);
            }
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
            self.interconnect.links().map(|(domain, _)| *domain).filter(is_concerned).collect();
        for domain in partners {
            let introductions = self.introductions(view, &domain);
            if self.interconnect.link(&domain).is_some_and(|link| !link.has_introductions(&introductions)) {
                self.link_changed(cx, env, view, domain);
            }
        }
    }
}

/// Returns whether a partner allows this domain to introduce it to others.
pub(super) fn may_be_named(link: &PartnerLink) -> bool {
    link.partner_statement().is_some_and(|theirs| theirs.has(MAY_BE_NAMED))
}
