//! Tests of signed values that other versions have made: the releases up to 0.6, and later ones with further fields.
//!
//! The files in `golden/v1` and `golden/v2` are as the releases wrote them, and must never be written again.

use std::{collections::BTreeMap, fs, path::Path};

use kernel::{Digest, Span};
use rear_proto::{
    contract::{self, Contract, Mode, Order, Purchase, Renewal, RenewalRequest, Reserved, TunnelKey},
    governance::{Change, Decision, FederationRules, Policy, Proposal, Vote},
    library::Release,
    limits::MAX_SMALL_VALUE,
    membership::{Certificate, Descriptor, IssuerList, TemporaryMember},
    published::Published,
    signed::{Signable, Signed, Signer},
    wire::codec::{decode, encode},
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::samples::*;

fn released_bytes(name: &str) -> Vec<u8> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/golden/v1/{name}.hex"));
    hex::decode(fs::read_to_string(path).unwrap().split_whitespace().collect::<String>()).unwrap()
}

/// Opens a released value, and checks that it travels on unchanged.
#[track_caller]
fn released<T: Signable>(name: &str, by: &Signer) -> Signed<T> {
    let bytes = released_bytes(name);
    let signed: Signed<T> = decode(&bytes).unwrap();
    signed.open(&by.id()).unwrap();
    assert_eq!(encode(&signed), bytes);
    signed
}

#[test]
fn released_values_open() {
    released::<Certificate>("certificate", &issuer());
    released::<Descriptor>("descriptor", &issuer());
    released::<IssuerList>("issuer-list", &domain_signer());
    released::<Order>("order", &buyer());
    released::<Purchase>("purchase", &buyer());
    released::<Renewal>("renewal", &seller());
    released::<RenewalRequest>("renewal-ask", &buyer());
    released::<Reserved>("reserved", &seller());
    released::<TunnelKey>("tunnel-key", &supernode());
    released::<Vote>("vote", &issuer());
    for name in ["network-create", "network-dissolve", "network-leave"] {
        released::<Proposal>(name, &issuer());
    }
    Release::verify(&released("release", &supernode())).unwrap();
    let decision = released::<Decision>("decision", &issuer());
    decision.claimed().unwrap().proposal.open(&issuer().id()).unwrap();
}

#[test]
fn released_contracts_verify_and_keep_their_ids() {
    for name in ["contract-direct", "contract-hold", "contract-vouched"] {
        let signed = released::<Contract>(name, &seller());
        Contract::verify(&signed, &buyer().id(), &seller().id()).unwrap();
        let (bytes, _): (Vec<u8>, Vec<u8>) = decode(&released_bytes(name)).unwrap();
        assert_eq!(contract::id(&signed), Digest::of(&bytes).into());
    }
}

#[test]
fn an_offer_that_was_signed_without_hosts_verifies() {
    let bytes = hex::decode(include_str!("golden/v2/published.hex").split_whitespace().collect::<String>()).unwrap();
    let signed: Signed<Published> = decode(&bytes).unwrap();
    assert_eq!(signed.open(&supernode().id()).unwrap(), &published());
    assert_eq!(encode(&signed), bytes);
}

const TAGS: [&str; 5] =
    ["tombolo order 1", "tombolo reserved 1", "tombolo contract 1", "tombolo certificate 1", "tombolo proposal 1"];

/// Any fields, to be signed under one of [`TAGS`].
#[derive(Serialize, Deserialize)]
struct Old<const TAG: usize, F>(F);

impl<const TAG: usize, F: Serialize + DeserializeOwned + Send + Sync + 'static> Signable for Old<TAG, F> {
    const TAG: &'static str = TAGS[TAG];
}

/// Signs a value, and opens it as another type.
fn opened<T: Signable + Clone>(value: impl Signable) -> Option<T> {
    let signed: Signed<T> = decode(&encode(&Signed::new(value, &buyer()))).unwrap();
    signed.open(&buyer().id()).ok().cloned()
}

fn numbered<const N: usize>(fields: [(u16, Vec<u8>); N]) -> BTreeMap<u16, Vec<u8>> {
    fields.into()
}

fn millis(millis: u64) -> Vec<u8> {
    millis.to_le_bytes().to_vec()
}

#[test]
fn an_old_order_keeps_all_its_options() {
    let order = order(Mode::Direct);
    let excess = resources("1", "1Gi", 0);
    let options = numbered([
        (1, millis(1000)),
        (2, vec![2; 16]),
        (3, millis(3000)),
        (4, Vec::new()),
        (5, Vec::new()),
        (6, [&[26; 32][..], b"\x0aturin-edge\x06\x01"].concat()),
        (7, Vec::new()),
        (8, vec![8; 16]),
        (9, b"\x03ada".to_vec()),
        (10, [[10; 16], [11; 16]].concat()),
        (11, encode(&excess)),
        (12, vec![12; 16]),
        (13, [&[13; 16][..], &[1]].concat()),
        (14, vec![14]),
    ]);
    let parties = (order.key, order.buyer, order.seller, order.placed);
    let terms = (order.mode, order.term, order.activate_within, order.ceiling);
    let old = Old::<0, _>((parties, order.flavour, order.epoch, order.partition, terms, order.tunnel_key, options));

    assert_eq!(opened(old), Some(Order { options: order_options(), ..order }));
}

#[test]
fn old_holds_and_contracts_keep_their_times() {
    let times = || numbered([(1, millis(1000)), (2, millis(2000)), (3, millis(3000))]);
    let away = Span::secs(1);
    let firm_for = Some(Span::secs(2));
    let notice = Some(Span::secs(3));

    let hold = reserved(order(Mode::Hold));
    let old = Old::<1, _>((hold.order.clone(), hold.price, hold.term, hold.purchase_within, hold.at, times()));
    assert_eq!(opened(old), Some(Reserved { away, firm_for, notice, ..hold }));

    let new = Contract { away, firm_for, notice, ..contract(Mode::Hold) };
    let Contract { order, held, price, start, term, activate_within, backed_by, tunnel_key, endorsement, .. } =
        new.clone();
    let old = (order, held, price, start, term, activate_within, backed_by, tunnel_key, endorsement, times());
    assert_eq!(opened(Old::<2, _>(old)), Some(new));
}

#[test]
fn an_old_certificate_stays_temporary() {
    let temporary = Some(TemporaryMember { invitation: Digest([9; 32]), user: Some("ada".parse().unwrap()) });
    let new = Certificate { temporary, ..certificate(buyer().id()) };
    let mark = numbered([(1, [&[9; 32][..], b"\x01\x03ada"].concat())]);
    let old = Old::<3, _>((new.domain, new.node, new.role, new.issuer, new.issued, new.expires, mark));
    assert_eq!(opened(old), Some(new));
}

#[test]
fn an_old_proposal_keeps_its_flags() {
    let flag = || numbered([(1, Vec::new())]);
    let rules = (Policy::Majority, false, Span::ZERO, flag());
    let creation = (0u8, "labs".to_owned(), String::new(), rules, vec![domain()]);
    let rest = (domain_key(), buyer().id(), NOW, NOW + Span::secs(60), [6u8; 16], flag());
    let old = Old::<4, _>((None::<Digest>, Vec::<Digest>::new(), creation, rest));

    let proposal: Proposal = opened(old).unwrap();
    let statute = FederationRules { policy: Policy::Majority, closed: false, least_term: Span::ZERO, pool: true };
    let members = vec![domain()];
    assert_eq!(
        proposal.purpose,
        Change::CreateFederation { name: "labs".into(), description: String::new(), statute, members }
    );
    assert!(proposal.absent);
}

#[test]
fn a_changed_mark_of_the_format_is_noticed() {
    fn opens_with_other_mark<T: Signable>(bytes: &[u8]) -> bool {
        let (value, mut signature): (Vec<u8>, Vec<u8>) = decode(bytes).unwrap();
        if signature.len() == 64 {
            signature.insert(0, 2);
        } else {
            signature.remove(0);
        }
        decode::<Signed<T>>(&encode(&(value, signature))).unwrap().open(&buyer().id()).is_ok()
    }
    assert!(!opens_with_other_mark::<Order>(&released_bytes("order")));
    assert!(!opens_with_other_mark::<Order>(&encode(&Signed::new(order(Mode::Direct), &buyer()))));
    assert!(!opens_with_other_mark::<Purchase>(&released_bytes("purchase")));
}

#[test]
fn a_later_field_is_skipped_within_the_limit() {
    #[derive(Serialize, Deserialize)]
    struct Later(Order, Vec<u8>);

    impl Signable for Later {
        const TAG: &'static str = Order::TAG;
    }

    let opens = |size| {
        let signed = Signed::new(Later(order(Mode::Direct), vec![7; size]), &buyer());
        let (value, signature): (Vec<u8>, Vec<u8>) = decode(&encode(&signed)).unwrap();
        let marked = encode(&(value, [&[2], &signature[..]].concat()));
        decode::<Signed<Order>>(&marked).unwrap().open(&buyer().id()).ok().cloned()
    };
    assert_eq!(opens(100), Some(order(Mode::Direct)));
    assert_eq!(opens(MAX_SMALL_VALUE), None);
}
