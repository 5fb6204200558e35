//! Checks received offers: whether their sender may make them, and whether they are consistent.
//!
//! An offer's *owner* is the node that has the capacity, and its *provider* is the node that takes the orders. They
//! differ if a supernode passes the offer on.

use kernel::{DomainKey, NodeId, Span, Time};
use manager_messages::Partner;
use rear_proto::{Flavour, Signed, local::Realm, membership::Role, published::Published, wire::codec};

use crate::{peers::Endpoint, publishing};

/// The kind of node that has sent an offer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OfferSource {
    /// A plain node of this domain, which may only send its own offers.
    Neighbour,
    /// A supernode of this domain, which may send its own offers, those of the domain's nodes, and those that it
    /// resells.
    Supernode,
    /// A supernode of a partner.
    Partner(DomainKey),
    /// A party that has no offers, such as a catalogue.
    Nobody,
}

impl OfferSource {
    /// Returns the kind of an endpoint. An unknown node counts as a neighbour, which may only send its own offers.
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
    let provider = &flavour.provider.node;
    let owner = &flavour.owner;
    let domain = &flavour.domain.key;
    let belongs_to_sender = provider == from && owner == from;

    match source {
        OfferSource::Neighbour => {
            if !belongs_to_sender {
                return Some(format!(
                    "it belongs to {owner} and is sold by {provider}: {from} may not advertise this offer"
                ));
            }
            if domain != own_domain {
                return Some(format!("{from} is not a node of domain {domain}"));
            }
        }
        OfferSource::Partner(partner) => {
            // Any supernode of a partner may show a zone that another of the partner's supernodes serves.
            let may_advertise = belongs_to_sender || (provider == owner && is_supernode(&partner, provider));
            if !may_advertise {
                return Some(format!(
                    "it belongs to {owner} and is sold by {provider}: {from} may not advertise this offer"
                ));
            }
            if *domain != partner {
                return Some(format!("{from} is not a supernode of {domain}"));
            }
        }
        OfferSource::Supernode => {
            if domain != own_domain && !belongs_to_sender {
                return Some(format!(
                    "supernode {from} may only advertise offers of another domain ({domain}) if it resells them itself, \
                     but this offer is sold by {provider}"
                ));
            }
        }
        OfferSource::Nobody => return Some(format!("{from} cannot sell offers")),
    }
    inconsistency(flavour, most_bytes)
}

/// Returns how an offer contradicts itself or exceeds the size limit; `None` if it does neither.
fn inconsistency(flavour: &Flavour, most_bytes: usize) -> Option<String> {
    if flavour.expires_in == Span::ZERO {
        return Some("its lifetime is zero".to_owned());
    }
    if let Err(short) = flavour.base.holds(&flavour.available) {
        return Some(format!("the available amount exceeds the offer's total: {short}"));
    }
    let bytes = codec::size(flavour);
    if bytes > most_bytes {
        return Some(format!("it has {bytes} bytes, the limit is {most_bytes}"));
    }
    None
}

/// Verifies a signed offer that came through a catalogue, and returns it with its remaining lifetime.
///
/// The signer of an offer of this domain isn't checked against a list of members. Such offers only come from the
/// domain's own catalogues, which know its nodes as well as its supernodes do.
///
/// # Errors
/// The reason to reject the offer.
pub(crate) fn open<'a>(
    now: Time,
    signed: &Signed<Published>,
    own_domain: &DomainKey,
    find_partner: impl Fn(&DomainKey) -> Option<&'a Partner>,
    most_bytes: usize,
) -> Result<Flavour, String> {
    // The signature check is expensive, so it comes last. All other checks use what the offer claims.
    let Some(Published { by, viewer, at, flavour, .. }) = signed.claimed() else {
        return Err("it cannot be decoded".to_owned());
    };
    if viewer != own_domain {
        return Err(format!("it was published for domain {viewer}, not for this domain"));
    }

    let domain = &flavour.domain.key;
    let rejection = if domain == own_domain {
        rejection_reason(flavour, by, OfferSource::Neighbour, own_domain, |_, _| false, most_bytes)
    } else {
        let Some(partner) = find_partner(domain) else { return Err(format!("{domain} is not a partner")) };
        if !partner.on {
            return Err(format!("the partner {} is suspended", partner.name));
        }
        if !partner.supernodes.contains(by) {
            return Err(format!("{by} is not a supernode of {domain}"));
        }
        let source = OfferSource::Partner(*domain);
        rejection_reason(flavour, by, source, own_domain, |_, node| partner.supernodes.contains(node), most_bytes)
    };
    if let Some(reason) = rejection {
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

    signed.open(by).map_err(|error| error.to_string())?;
    Ok(Flavour { expires_in: left, ..flavour.clone() })
}
