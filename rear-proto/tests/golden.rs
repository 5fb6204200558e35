//! Checks that the bytes of messages and signed values only change on purpose.
//!
//! Each file in `tests/golden` holds one message, in hexadecimal. After an intended change, such as a new message or
//! field, write the files again:
//!
//! ```text
//! TOMBOLO_WRITE_GOLDEN=1 cargo test -p rear-proto --test golden
//! ```
//! Read the diff before committing it: apart from lengths, a message may only gain bytes at the end of a struct. Signed
//! values are also stored, and can't be signed again, so their bytes must always stay readable.
#![allow(clippy::unwrap_used, clippy::panic)]

mod samples;

use std::{fmt::Debug, fs, path::Path};

use rear_proto::{
    contract::{Endorsement, Mode, Order},
    fabric::{FabricRequestMessage, FabricResponseMessage},
    governance::GovernanceMessage,
    library::{Blob, Release},
    membership::Token,
    message::{Request, RequestMessage, Response, ResponseMessage},
    partner::{PartnerState, PartnerToken},
    refusal::Code,
    signed::{Signable, Signed, Signer},
    wire::codec,
};
use samples::{messages::*, *};
use serde::{Serialize, de::DeserializeOwned};

/// Compares a value's bytes with its file, or writes the file; then decodes the file's bytes and compares the values.
#[track_caller]
fn check<T: Serialize + DeserializeOwned + PartialEq + Debug>(name: &str, value: &T) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden").join(name).with_extension("hex");
    let bytes = codec::encode(value);
    if std::env::var_os("TOMBOLO_WRITE_GOLDEN").is_some() {
        let lines: Vec<_> = bytes.chunks(48).map(hex::encode).collect();
        fs::write(&path, lines.join("\n") + "\n").unwrap();
    }
    let text = fs::read_to_string(&path)
        .unwrap_or_else(|error| panic!("{name}: {error}; the top of this test file shows how to write it"));
    let golden = hex::decode(text.split_whitespace().collect::<String>()).unwrap();
    assert_eq!(hex::encode(&bytes), hex::encode(&golden), "{name}: the bytes have changed");
    assert_eq!(&codec::decode::<T>(&golden).unwrap(), value, "{name}");
}

#[test]
fn requests_have_their_golden_bytes() {
    request_messages().iter().for_each(|(name, message)| check::<RequestMessage>(&format!("ask-{name}"), message));
}

#[test]
fn responses_have_their_golden_bytes() {
    response_messages()
        .iter()
        .for_each(|(name, response)| check::<ResponseMessage>(&format!("reply-{name}"), response));
}

#[test]
fn fabric_messages_have_their_golden_bytes() {
    fabric_request_messages()
        .iter()
        .for_each(|(name, message)| check::<FabricRequestMessage>(&format!("fabric-ask-{name}"), message));
    fabric_response_messages()
        .iter()
        .for_each(|(name, response)| check::<FabricResponseMessage>(&format!("fabric-reply-{name}"), response));
}

fn library_release() -> Release {
    Release {
        domain: domain_key(),
        by: supernode().id(),
        credentials: supernode_credentials(),
        at: NOW,
        item: "tools".parse().unwrap(),
        revision: "v1".parse().unwrap(),
        blobs: vec![Blob { digest: kernel::Digest([7; 32]), size: 300 }],
        licence: "MIT".to_owned(),
        description: "small tools".to_owned(),
    }
}

#[test]
fn signed_values_have_their_golden_bytes() {
    fn signed<T: Signable + Debug>(name: &str, value: T, by: &Signer) {
        check(&format!("signed-{name}"), &Signed::new(value, by));
    }
    signed("order", order(Mode::Direct), &buyer());
    signed("order-options", Order { options: order_options(), ..order(Mode::Direct) }, &buyer());
    signed("reserved", reserved(order(Mode::Hold)), &seller());
    signed("purchase", purchase(&held().reserved), &buyer());
    signed("contract-direct", contract(Mode::Direct), &seller());
    signed("contract-hold", contract(Mode::Hold), &seller());
    signed("renewal-ask", renewal_request(), &buyer());
    signed("renewal", renewal(), &seller());
    signed("issuer-list", issuer_list(), &domain_signer());
    signed("certificate", certificate(buyer().id()), &issuer());
    check("signed-descriptor", &descriptor());
    check("token", &token());
    for (name, proposal) in federating::network_proposals() {
        check(&format!("signed-network-{name}"), &proposal);
    }
    signed("release", library_release(), &supernode());
    for message in federating::minutes().minutes {
        match message {
            GovernanceMessage::Voted { vote, .. } => check("signed-vote", &vote),
            GovernanceMessage::Decided(decision) => check("signed-decision", &decision),
            GovernanceMessage::Proposed { .. } | GovernanceMessage::Contradicted(_) => {}
        }
    }
    signed("contract-vouched", contract_abroad(), &seller());
    signed("tunnel-key", tunnel_key([11; 32]), &supernode());
    signed("published", published(), &supernode());
    check("partner-token", &partner_token());
    check("partner-record", &partner(PartnerState::Suspended));
    check("endorsement-member", &Endorsement::Member(credentials(buyer().id())));
    check("endorsement-supernode", &vouched([11; 32]));
}

#[test]
fn the_text_of_a_token_never_changes() {
    let text = "tombolo-join-iojj3XQJ8ZX9UtstPLpdcspnCb8dlBIb83SIAbQPb1wFYWxwaGGBOXcOqH0XX1ajVGbDTH7My42KkbTuN6Jd9g9bj8mzlAEfL2lwNC8xMjcuMC4wLjEvdWRwLzQwMDEvcXVpYy12MQUFBQUFBQUFBQUFBQUFBQUB_WBS5s-LAQAA";
    assert_eq!(token().to_string(), text);
    assert_eq!(text.parse::<Token>().unwrap(), token());
}

#[test]
fn the_text_of_a_partner_token_never_changes() {
    let text = "tombolo-partner-iojj3XQJ8ZX9UtstPLpdcspnCb8dlBIb83SIAbQPb1wFYWxwaGFuehzdKbC3j9E69MVZj-_07yqXFm48pvLk-_zNgFBb8QEfL2lwNC8xMjcuMC4wLjEvdWRwLzQwMDEvcXVpYy12MQYGBgYGBgYGBgYGBgYGBgb9YFLmz4sBAAA";
    assert_eq!(partner_token().to_string(), text);
    assert_eq!(text.parse::<PartnerToken>().unwrap(), partner_token());
}

#[test]
fn numbers_of_refusals_and_variants_never_move() {
    let codes: Vec<_> = Code::ALL.iter().map(|code| (code.number(), code.name())).collect();
    assert_eq!(codes.first(), Some(&(1, "NotFound")));
    assert_eq!(codes.last(), Some(&(22, "Evicted")));
    assert!(codes.is_sorted_by(|a, b| a.0 + 1 == b.0));
    // Each sample begins with the number of its variant.
    let first = |request: &Request| codec::encode(request)[0];
    assert_eq!(
        requests().iter().map(|(_, request)| first(request)).collect::<Vec<_>>(),
        [0, 0, 1, 2, 2, 2, 3, 4, 5, 6, 7, 3, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18]
    );
    let first = |answer: &Response| codec::encode(answer)[0];
    assert_eq!(
        answers().iter().map(|(_, answer)| first(answer)).collect::<Vec<_>>(),
        [0, 1, 2, 3, 4, 4, 5, 6, 7, 8, 8, 4, 9, 10, 11, 12, 13, 14, 15]
    );
}

#[test]
fn numbers_of_enum_variants_never_change() {
    fn numbers<T: Serialize>(values: impl IntoIterator<Item = T>) -> Vec<u8> {
        values.into_iter().map(|value| codec::encode(&value)[0]).collect()
    }
    use rear_proto::{Action, Period, StepManager, membership::Role, story::StepNode, workload::Restart};
    // Checks variants at both ends: an insertion in between would change the number of the last.
    let actions = [Action::IntentArrived, Action::ListSent, Action::ReserveSent, Action::WorkloadDeployed];
    assert_eq!(numbers(actions), [0, 6, 13, 32]);
    let border =
        [Action::AdvertisedLookedUp, Action::PartnersAsked, Action::PublishedLookedUp, Action::SignaturesChecked];
    assert_eq!(numbers(border), [33, 34, 35, 36]);
    assert_eq!(numbers([StepManager::SH, StepManager::VFM]), [0, 6]);
    assert_eq!(numbers([StepNode::Node(buyer().id()), StepNode::Behind("P".to_owned())]), [0, 1]);
    assert_eq!(numbers([Role::Node, Role::Supernode, Role::Catalogue]), [0, 1, 2]);
    assert_eq!(numbers([Restart::Always, Restart::OnFailure, Restart::Never]), [0, 1, 2]);
    assert_eq!(numbers([Period::Minute, Period::Hour, Period::Day, Period::Month]), [0, 1, 2, 3]);
    assert_eq!(numbers([PartnerState::On, PartnerState::Suspended, PartnerState::Removed]), [0, 1, 2]);
}
