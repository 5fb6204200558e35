//! Checks of received offers: which party may bring which offer.

use kernel::{DomainKey, NodeId, Span, Time};
use manager_messages::Partner;
use rear_proto::{Flavour, Signed, local::Realm, membership::Role, published::Published, wire::codec};

use crate::{peers::Endpoint, publishing};

/// The party that brings an offer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OfferSource {
    /// A node of the domain, which may bring its own offers.
    Neighbour,
    /// A supernode of the domain, which may bring its own offers, those of the domain's nodes and those that it passes
    /// on.
    Supernode,
    /// A supernode of a partner.
    Partner(DomainKey),
    /// A party that has no offers, such as a catalogue.
    Nobody,
}

impl OfferSource {
    /// Returns the party for an endpoint.
    pub(crate) fn of(endpoint: Option<&Endpoint>) -> Self {
        match endpoint.map(|endpoint| (endpoint.realm, endpoint.role)) {
            None | Some((Realm::Own, Role::Node)) => Self::Neighbour,
            Some((Realm::Own, Role::Supernode)) => Self::Supernode,
            Some((Realm::Partner(domain), _)) => Self::Partner(domain),
            Some((Realm::Catalogue, _) | (Realm::Own, Role::Catalogue)) => Self::Nobody,
        }
    }
}

/// Returns the reason to reject an offer; `None` if it is acceptable.
pub(crate) fn rejection_reason(
    flavour: &Flavour,
    from: &NodeId,
    source: OfferSource,
    own_domain: &DomainKey,
    is_supernode: impl Fn(&DomainKey, &NodeId) -> bool,
    most_bytes: usize,
) -> Option<String> {
    let (provider, owner, domain) = (&flavour.provider.node, &flavour.owner, &flavour.domain.key);
    let its_own = provider == from && owner == from;
    let wrong = match source {
        OfferSource::Neighbour if !its_own => {
            Some(format!("it belongs to {owner} and is sold by {provider}: {from} may not advertise this offer"))
        }
        OfferSource::Neighbour if domain != own_domain => Some(format!("{from} is not a node of domain {domain}")),
        // Any supernode of a partner may show a zone that another one of them serves.
        OfferSource::Partner(partner) if !(its_own || provider == owner && is_supernode(&partner, provider)) => {
            Some(format!("it belongs to {owner} and is sold by {provider}: {from} may not advertise this offer"))
        }
        OfferSource::Partner(partner) if *domain != partner => Some(format!("{from} is not a supernode of {domain}")),
        OfferSource::Supernode if domain != own_domain && !its_own => Some(format!(
            "supernode {from} may only advertise offers of another domain ({domain}) if it resells them itself, \
                 but this offer is sold by {provider}"
        )),
        OfferSource::Nobody => Some(format!("{from} cannot sell offers")),
        OfferSource::Neighbour | OfferSource::Partner(_) | OfferSource::Supernode => None,
    };
    wrong.or_else(|| inconsistency(flavour, most_bytes))
}

/// Returns how an offer contradicts itself; `None` if it does not.
fn inconsistency(flavour: &Flavour, most_bytes: usize) -> Option<String> {
    if flavour.expires_in == Span::ZERO {
        return Some("its lifetime is zero".to_owned());
    }
    if let Err(short) = flavour.base.holds(&flavour.available) {
        return Some(format!("the available amount exceeds the offer's total: {short}"));
    }
    let bytes = codec::size(flavour);
    (bytes > most_bytes).then(|| format!("it has {bytes} bytes, the limit is {most_bytes}"))
}

/// Opens a signed offer that came through a catalogue, and returns it with its remaining lifetime. Offers of this domain
/// come only from its own catalogues, which know its nodes as its supernodes do.
///
/// # Errors
/// The reason to reject it.
pub(crate) fn open<'a>(
    now: Time,
    signed: &Signed<Published>,
    own_domain: &DomainKey,
    partner: impl Fn(&DomainKey) -> Option<&'a Partner>,
    most_bytes: usize,
) -> Result<Flavour, String> {
    let claimed = signed.claimed().ok_or_else(|| "it cannot be decoded".to_owned())?;
    // Cheap checks come before the signature check.
    let Published { by, viewer, at, flavour, .. } = &claimed;
    if viewer != own_domain {
        return Err(format!("it was published for domain {viewer}, not for this domain"));
    }
    let domain = &flavour.domain.key;
    let is_member_offer = domain == own_domain;
    let partner = partner(domain).filter(|_| !is_member_offer);
    match partner {
        None if is_member_offer => {}
        None => return Err(format!("{domain} is not a partner")),
        Some(partner) if !partner.on => return Err(format!("the partner {} is suspended", partner.name)),
        Some(partner) if !partner.supernodes.contains(by) => {
            return Err(format!("{by} is not a supernode of {domain}"));
        }
        Some(_) => {}
    }
    let source = if is_member_offer { OfferSource::Neighbour } else { OfferSource::Partner(*domain) };
    let is_supernode = |_: &DomainKey, node: &NodeId| partner.is_some_and(|partner| partner.supernodes.contains(node));
    if let Some(reason) = rejection_reason(flavour, by, source, own_domain, is_supernode, most_bytes) {
        return Err(reason);
    }
    if *at > now + publishing::SKEW {
        let ahead = now.until(*at);
        return Err(format!("it was signed {ahead} in the future: the signer's clock or this node's is wrong"));
    }
    let left = flavour.expires_in.minus(now.since(*at));
    if left == Span::ZERO {
        return Err("it has expired".to_owned());
    }
    signed.open(by).map_err(|bad| bad.to_string())?;
    Ok(Flavour { expires_in: left, ..flavour.clone() })
}
