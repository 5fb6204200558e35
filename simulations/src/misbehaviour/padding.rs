//! Fills messages and offers up to the limits that a receiver still accepts, without changing their meaning.

use agent::Output;
use kernel::{ContractId, FlavourId, Rng};
use rear::offer::Offer;
use rear_proto::{
    Extensions, Refusal, Request, Response,
    limits::{
        MAX_DEADLINE, MAX_EXCLUDED, MAX_EXTENSION, MAX_EXTENSIONS, MAX_KEEPALIVE, MAX_LIST, MAX_TEXT, MAX_WITHDRAWN,
        MAX_WORD, MAX_WORDS,
    },
    message::Withdrawn,
};

/// Gives an offer the most and longest tags.
pub(super) fn pad_offer(offer: &mut Offer) {
    offer.properties.tags = (0..MAX_WORDS).map(|number| format!("{number:x<MAX_WORD$}")).collect();
}

/// Pads an output, if it is a message.
pub(super) fn pad(output: &mut Output, rng: &mut Rng) {
    match output {
        Output::SendRequest { body, .. } => {
            fill(&mut body.extensions);
            pad_request(&mut body.request, rng);
        }
        Output::Reply { response, .. } => {
            fill(&mut response.extensions);
            pad_response(&mut response.answer, rng);
        }
        Output::SendContractRequest { message, .. } => fill(&mut message.extensions),
        Output::FabricReply { response, .. } => fill(&mut response.extensions),
        _ => {}
    }
}

fn pad_request(request: &mut Request, rng: &mut Rng) {
    let extensions = match request {
        Request::List(list) => {
            list.exclude.resize_with(MAX_EXCLUDED, || FlavourId(rng.bytes()));
            (list.limit, list.deadline) = (MAX_LIST, MAX_DEADLINE);
            &mut list.extensions
        }
        Request::Reserve(reserve) => {
            reserve.deadline = MAX_DEADLINE;
            &mut reserve.extensions
        }
        Request::Purchase(purchase) => {
            purchase.deadline = MAX_DEADLINE;
            &mut purchase.extensions
        }
        Request::Renew(renew) => {
            renew.deadline = MAX_DEADLINE;
            &mut renew.extensions
        }
        Request::Keepalive(keepalive) => {
            keepalive.contracts.resize_with(MAX_KEEPALIVE, || ContractId(rng.bytes()));
            &mut keepalive.extensions
        }
        Request::Withdraw(withdraw) => {
            withdraw.offers.resize_with(MAX_WITHDRAWN, || Withdrawn { viewer: None, flavour: FlavourId(rng.bytes()) });
            &mut withdraw.extensions
        }
        Request::Hello(hello) => &mut hello.extensions,
        Request::Join(join) => &mut join.extensions,
        Request::Release(release) => &mut release.extensions,
        Request::Accept(accept) => &mut accept.extensions,
        Request::Partners(partners) => &mut partners.extensions,
        Request::Advertise(advertise) => &mut advertise.extensions,
        Request::Refresh(refresh) => &mut refresh.extensions,
        Request::Subscribe(subscribe) => &mut subscribe.extensions,
        Request::Minutes(minutes) => &mut minutes.extensions,
        // These have limits as a whole, or a signature.
        Request::CapacityDigest(_) | Request::Statement(_) | Request::Keeping(_) => return,
    };
    fill(extensions);
}

fn pad_response(response: &mut Response, rng: &mut Rng) {
    match response {
        Response::Hello(hello) => fill(&mut hello.extensions),
        Response::Flavours(flavours) => fill(&mut flavours.extensions),
        Response::Snapshot(snapshot) => fill(&mut snapshot.extensions),
        Response::Dead(contracts) => contracts.resize_with(MAX_KEEPALIVE, || ContractId(rng.bytes())),
        Response::Refused(refusal) => {
            let retry_after = refusal.retry_after;
            *refusal = Refusal::new(refusal.code(), "x".repeat(MAX_TEXT));
            refusal.retry_after = retry_after;
        }
        _ => {}
    }
}

/// Adds extensions that no version knows.
fn fill(extensions: &mut Extensions) {
    for number in (0..=u16::MAX).rev().take(MAX_EXTENSIONS.saturating_sub(extensions.len())) {
        extensions.insert(number, vec![b'x'; MAX_EXTENSION]);
    }
}
