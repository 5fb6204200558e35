//! Decodes messages from other nodes, checks their limits and verifies their signatures before the agent sees them.
//! This runs in the callers' tasks, so on many cores at once. A [`DecodePool`] reads large messages, since they may
//! hold hundreds of signatures.

mod pool;

use kernel::NodeId;
use rear_proto::{
    Code, Contract, Endorsement, Mode, Order, Refusal, Request, RequestMessage, Response, ResponseMessage, Signed,
    governance::{GovernanceMessage, Proposal, Vote},
    membership::{Credentials, Descriptor, IssuerList},
    message::FeedOffer,
    partner::PartnerRecord,
    published::Published,
    signed::VerifiedCache,
    wire::codec,
};

pub use pool::DecodePool;
use transport::Protocol;

/// Decodes a request and checks that it may go to the agent.
///
/// # Errors
/// `Malformed` or `TooLarge`; never `UnsupportedVersion`, since the stream's protocol name carries the version.
pub fn read_ask(
    from: &NodeId,
    protocol: Protocol,
    bytes: &[u8],
    known: &VerifiedCache,
) -> Result<RequestMessage, Refusal> {
    let message: RequestMessage =
        codec::decode(bytes).map_err(|error| Refusal::new(Code::Malformed, error.to_string()))?;
    if protocol_of(&message.request) != protocol {
        return Err(Refusal::new(Code::Malformed, format!("{} is not part of this protocol", message.request.name())));
    }
    message.validate()?;
    verify_request(from, &message.request, known)?;
    Ok(message)
}

/// Decodes a response.
///
/// # Errors
/// `Malformed` or `TooLarge`, as if the peer had refused the request.
pub fn read_reply(me: &NodeId, from: &NodeId, bytes: &[u8], known: &VerifiedCache) -> Result<ResponseMessage, Refusal> {
    let response: ResponseMessage =
        codec::decode(bytes).map_err(|error| Refusal::new(Code::Malformed, error.to_string()))?;
    response.validate()?;
    match &response.answer {
        Response::Contract(contract) => verify_contract(contract, me, from, known)?,
        Response::Reserved(reserved) => {
            if let Ok(reserved) = reserved.open(from) {
                open(&reserved.order, me);
            }
        }
        Response::Renewed(renewal) => {
            if let Ok(renewal) = renewal.open(from) {
                open(&renewal.request, me);
            }
        }
        Response::Hello(hello) => verify_who(hello.credentials.as_ref(), hello.descriptor.as_ref(), known)?,
        Response::Joined(joined) => verify_who(Some(&joined.credentials), joined.descriptor.as_ref(), known)?,
        Response::Accepted(accepted) => verify_who(Some(&accepted.credentials), accepted.descriptor.as_ref(), known)?,
        Response::Snapshot(advertise) => verify_offered(&advertise.offers)?,
        Response::Published(published) => verify_published(&published.offers)?,
        Response::Minutes(message) => verify_minutes(&message.minutes, known)?,
        Response::Flavours(_)
        | Response::Released
        | Response::Dead(_)
        | Response::Deleted(_)
        | Response::Refused(_)
        | Response::Noted
        | Response::Taken(_) => {}
    }
    Ok(response)
}

/// Returns the protocol of a request.
pub const fn protocol_of(request: &Request) -> Protocol {
    match request {
        Request::Hello(_)
        | Request::Join(_)
        | Request::Accept(_)
        | Request::Partners(_)
        | Request::Statement(_)
        | Request::Minutes(_)
        | Request::Keeping(_) => Protocol::Federation,
        Request::List(_)
        | Request::Reserve(_)
        | Request::Purchase(_)
        | Request::Renew(_)
        | Request::Release(_)
        | Request::Keepalive(_)
        | Request::DeleteFolder(_)
        | Request::Advertise(_)
        | Request::Refresh(_)
        | Request::Withdraw(_)
        | Request::Subscribe(_)
        | Request::CapacityDigest(_) => Protocol::Rear,
    }
}

/// Verifies every signature of a request once, outside of the agent; [`Signed`] caches the result. An invalid signature
/// is no error here: the manager that relies on it refuses the request with a specific reason.
///
/// # Errors
/// `Malformed` when a value doesn't name its signer, so that its signature can't be checked.
fn verify_request(from: &NodeId, request: &Request, known: &VerifiedCache) -> Result<(), Refusal> {
    match request {
        Request::Hello(hello) => verify_who(hello.credentials.as_ref(), hello.descriptor.as_ref(), known)?,
        Request::Reserve(reserve) => {
            open(&reserve.order, from);
            verify_endorsement(&reserve.endorsement, known)?;
        }
        Request::Purchase(buy) => open(&buy.purchase, from),
        Request::Renew(renew) => open(&renew.request, from),
        Request::Accept(accept) => verify_who(Some(&accept.credentials), accept.descriptor.as_ref(), known)?,
        Request::Partners(message) => message.partners.iter().try_for_each(|partner| verify_partner(partner, known))?,
        Request::Advertise(advertise) => verify_offered(&advertise.offers)?,
        Request::Refresh(refresh) => verify_offered(&refresh.offers)?,
        Request::Minutes(message) => verify_minutes(&message.minutes, known)?,
        Request::Join(_)
        | Request::List(_)
        | Request::Release(_)
        | Request::Keepalive(_)
        | Request::DeleteFolder(_)
        | Request::Withdraw(_)
        | Request::Subscribe(_)
        | Request::CapacityDigest(_)
        | Request::Statement(_)
        | Request::Keeping(_) => {}
    }
    Ok(())
}

/// Verifies the messages of a governance sync, each with the lists that prove its signer.
fn verify_minutes(minutes: &[GovernanceMessage], known: &VerifiedCache) -> Result<(), Refusal> {
    minutes.iter().try_for_each(|minute| match minute {
        GovernanceMessage::Proposed { proposal, list } => {
            verify_proposal(proposal)?;
            verify_list(list, known)
        }
        GovernanceMessage::Voted { vote, list } => {
            verify_vote(vote)?;
            verify_list(list, known)
        }
        GovernanceMessage::Decided(decision) => {
            let claimed = decision.claimed().ok_or_else(|| unreadable("decision"))?;
            let signer = verify_proposal(&claimed.proposal)?;
            open(decision, &signer);
            // If the decision's own signature is invalid, its parts need no check.
            let Ok(message) = decision.open(&signer) else { return Ok(()) };
            verify_proposal(&message.proposal)?;
            message.votes.iter().try_for_each(verify_vote)?;
            message.lists.iter().try_for_each(|list| verify_list(list, known))
        }
        GovernanceMessage::Contradicted(evidence) => {
            verify_proposal(&evidence.proposal)?;
            verify_vote(&evidence.first)?;
            verify_vote(&evidence.second)?;
            verify_list(&evidence.list, known)
        }
    })
}

fn verify_proposal(signed: &Signed<Proposal>) -> Result<NodeId, Refusal> {
    let signer = signed.claimed().ok_or_else(|| unreadable("proposal"))?.teller;
    open(signed, &signer);
    Ok(signer)
}

fn verify_vote(signed: &Signed<Vote>) -> Result<(), Refusal> {
    open(signed, &signed.claimed().ok_or_else(|| unreadable("vote"))?.by);
    Ok(())
}

fn verify_contract(
    contract: &Signed<Contract>,
    buyer: &NodeId,
    seller: &NodeId,
    known: &VerifiedCache,
) -> Result<(), Refusal> {
    let Ok(contract) = contract.open(seller) else { return Ok(()) };
    let order: Option<&Order> = contract.order.open(buyer).ok();
    if let (Some(held), Some(Mode::Hold)) = (&contract.held, order.map(|order| order.mode)) {
        open(&held.reserved, seller);
        open(&held.purchase, buyer);
    }
    verify_endorsement(&contract.endorsement, known)
}

fn verify_endorsement(endorsement: &Endorsement, known: &VerifiedCache) -> Result<(), Refusal> {
    match endorsement {
        Endorsement::Member(credentials) => verify_credentials(credentials, known),
        Endorsement::Supernode(vouched) => {
            let key = vouched.key.claimed().ok_or_else(|| unreadable("endorsement of the tunnel key"))?;
            open(&vouched.key, &key.supernode);
            verify_credentials(&vouched.credentials, known)
        }
    }
}

fn verify_published(offers: &[Signed<Published>]) -> Result<(), Refusal> {
    for offer in offers {
        let claimed = offer.claimed().ok_or_else(|| unreadable("published offer"))?;
        open(offer, &claimed.by);
    }
    Ok(())
}

fn verify_offered(offers: &[FeedOffer]) -> Result<(), Refusal> {
    for offer in offers {
        if let FeedOffer::Signed(offer) = offer {
            verify_published(std::slice::from_ref(offer))?;
        }
    }
    Ok(())
}

/// Verifies a node's credentials and the description of its domain.
fn verify_who(
    credentials: Option<&Credentials>,
    descriptor: Option<&Signed<Descriptor>>,
    known: &VerifiedCache,
) -> Result<(), Refusal> {
    credentials.map_or(Ok(()), |credentials| verify_credentials(credentials, known))?;
    descriptor.map_or(Ok(()), verify_descriptor)
}

fn verify_partner(partner: &PartnerRecord, known: &VerifiedCache) -> Result<(), Refusal> {
    verify_list(&partner.list, known)?;
    partner.descriptor.as_ref().map_or(Ok(()), verify_descriptor)
}

fn verify_credentials(credentials: &Credentials, known: &VerifiedCache) -> Result<(), Refusal> {
    verify_list(&credentials.list, known)?;
    let certificate = credentials.certificate.claimed().ok_or_else(|| unreadable("certificate"))?;
    open_known(&credentials.certificate, &certificate.issuer, known);
    Ok(())
}

fn verify_list(signed: &Signed<IssuerList>, known: &VerifiedCache) -> Result<(), Refusal> {
    let list = signed.claimed().ok_or_else(|| unreadable("list of issuers"))?;
    open_known(signed, &NodeId(list.domain.key.0), known);
    Ok(())
}

fn verify_descriptor(signed: &Signed<Descriptor>) -> Result<(), Refusal> {
    let descriptor = signed.claimed().ok_or_else(|| unreadable("description of the domain"))?;
    open(signed, &descriptor.issuer);
    Ok(())
}

fn unreadable(what: &str) -> Refusal {
    Refusal::new(Code::Malformed, format!("cannot read the {what}"))
}

fn open<T: rear_proto::Signable>(signed: &Signed<T>, by: &NodeId) {
    if let Err(error) = signed.open(by) {
        tracing::debug!(%error, "invalid signature");
    }
}

/// Opens a value that other messages repeat.
fn open_known<T: rear_proto::Signable>(signed: &Signed<T>, by: &NodeId, known: &VerifiedCache) {
    if let Err(error) = signed.open_cached(by, known) {
        tracing::debug!(%error, "invalid signature");
    }
}

#[cfg(test)]
mod tests;
