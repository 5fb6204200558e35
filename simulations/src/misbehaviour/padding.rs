//! Fills messages and offers up to the limits that a receiver still accepts, without changing their meaning.

use agent::Output;
use kernel::{ContractId, FlavourId, Rng};
use rear::offer::Offer;
use rear_proto::{
    Refusal, Request, Response,
    limits::{MAX_DEADLINE, MAX_EXCLUDED, MAX_KEEPALIVE, MAX_LIST, MAX_TEXT, MAX_WITHDRAWN, MAX_WORD, MAX_WORDS},
    message::Withdrawn,
};

/// Gives an offer the most and longest tags.
pub(super) fn pad_offer(offer: &mut Offer) {
    offer.properties.tags = (0..MAX_WORDS).map(|number| format!("{number:x<MAX_WORD$}")).collect();
}

/// Pads an output, if it is a message.
pub(super) fn pad(output: &mut Output, rng: &mut Rng) {
    match output {
        Output::SendRequest { body, .. } => pad_request(&mut body.request, rng),
        Output::Reply { response, .. } => pad_response(&mut response.answer, rng),
        _ => {}
    }
}

fn pad_request(request: &mut Request, rng: &mut Rng) {
    match request {
        Request::List(list) => {
            list.exclude.resize_with(MAX_EXCLUDED, || FlavourId(rng.bytes()));
            (list.limit, list.deadline) = (MAX_LIST, MAX_DEADLINE);
        }
        Request::Reserve(reserve) => reserve.deadline = MAX_DEADLINE,
        Request::Purchase(purchase) => purchase.deadline = MAX_DEADLINE,
        Request::Renew(renew) => renew.deadline = MAX_DEADLINE,
        Request::Keepalive(keepalive) => {
            keepalive.contracts.resize_with(MAX_KEEPALIVE, || ContractId(rng.bytes()));
        }
        Request::Withdraw(withdraw) => {
            withdraw.offers.resize_with(MAX_WITHDRAWN, || Withdrawn { viewer: None, flavour: FlavourId(rng.bytes()) });
        }
        _ => {}
    }
}

fn pad_response(response: &mut Response, rng: &mut Rng) {
    match response {
        Response::Dead(contracts) => contracts.resize_with(MAX_KEEPALIVE, || ContractId(rng.bytes())),
        Response::Refused(refusal) => {
            let retry_after = refusal.retry_after;
            *refusal = Refusal::new(refusal.code(), "x".repeat(MAX_TEXT));
            refusal.retry_after = retry_after;
        }
        _ => {}
    }
}
