//! Tests of the decoder: which signatures it verifies, and which messages it rejects.
#![allow(clippy::unwrap_used, clippy::panic)]

use kernel::{DomainKey, FlavourId, Key, Quantity, Resources, Span, Time};
use rear_proto::{
    Signable, Signer,
    contract::{EndorsedKey, TunnelKey},
    flavour::{Domain, Epoch, Flavour, K8Slice, Kind, Party, Policies, Properties},
    membership::{Certificate, Role},
    message::{Accept, Accepted, Advertise, Hello, Partners, PublishedFlavours, Refresh, Reserve},
    partner::PartnerState,
    price::{Money, Period, Price},
};

use super::*;

const FROM: NodeId = NodeId([3; 32]);

fn domain() -> Signer {
    Signer::from_secret(&[1; 32])
}

fn issuer() -> Signer {
    Signer::from_secret(&[2; 32])
}

/// Returns a signed value as received: neither decoded nor verified.
fn travelled<T: Signable>(bytes: &[u8], signature: &[u8; 64]) -> Signed<T> {
    codec::decode(&codec::encode(&(bytes, &signature[..]))).unwrap()
}

/// Returns a signed value whose bytes can't be decoded.
fn garbage<T: Signable>() -> Signed<T> {
    travelled(&[7; 10], &[0; 64])
}

/// Returns the same value with an invalid signature.
fn forged<T: Signable>(signed: &Signed<T>) -> Signed<T> {
    travelled(signed.bytes(), &[0; 64])
}

fn credentials() -> Credentials {
    let key = DomainKey(domain().id().0);
    let issued = Time(0);
    let expires = Time(9);
    let list = IssuerList {
        domain: Domain { key, name: "alpha".to_owned() },
        number: 1,
        issuers: vec![issuer().id()],
        expires,
    };
    let certificate = Certificate {
        domain: key,
        node: FROM,
        role: Role::Supernode,
        issuer: issuer().id(),
        issued,
        expires,
        temporary: None,
    };
    Credentials { list: Signed::new(list, &domain()), certificate: Signed::new(certificate, &issuer()) }
}

fn descriptor() -> Signed<Descriptor> {
    let descriptor = Descriptor {
        domain: DomainKey(domain().id().0),
        list: 1,
        sequence: 1,
        issuer: issuer().id(),
        supernodes: Vec::new(),
        revoked: Vec::new(),
        expires: Time(9),
    };
    Signed::new(descriptor, &issuer())
}

fn published() -> Signed<Published> {
    let base = Resources { cpu: Quantity::units(1), pods: Quantity::units(1), ..Resources::default() };
    let by = issuer().id();
    let flavour = Flavour {
        id: FlavourId([6; 16]),
        epoch: Epoch { starts: 1, changes: 1 },
        owner: by,
        domain: Domain { key: DomainKey(domain().id().0), name: "alpha".to_owned() },
        provider: Party { node: by, addresses: Vec::new() },
        kind: Kind::K8Slice(K8Slice { architecture: "amd64".to_owned(), gpu_model: None, runtimes: Vec::new() }),
        base,
        available: base,
        properties: Properties::default(),
        policies: Policies::default(),
        price: Price { amount: Money(1), currency: "EUR".parse().unwrap(), period: Period::Hour, priced: Vec::new() },
        location: None,
        origin: FlavourId([8; 16]),
        expires_in: Span::secs(60),
        lending: Default::default(),
        gpu_price_part: None,
        stub: None,
        hosts: Default::default(),
    };
    let viewer = DomainKey([5; 32]);
    let at = Time(1);
    Signed::new(Published { by, viewer, at, flavour }, &issuer())
}

fn record(list: Signed<IssuerList>, descriptor: Option<Signed<Descriptor>>) -> PartnerRecord {
    PartnerRecord {
        name: "beta".to_owned(),
        list,
        descriptor,
        state: PartnerState::On,
        decided: (Time(1), issuer().id()),
    }
}

fn hello(credentials: Option<Credentials>, descriptor: Option<Signed<Descriptor>>) -> Hello {
    Hello { credentials, descriptor, now: Time(1), ..Hello::default() }
}

fn accept(credentials: Credentials, descriptor: Option<Signed<Descriptor>>) -> Request {
    let secret = [1; 16];
    let addresses = Vec::new();
    Request::Accept(Accept { secret, credentials, descriptor, addresses, message: String::new(), pool: None })
}

fn partners(partners: Vec<PartnerRecord>) -> Request {
    Request::Partners(Partners { partners, report: None })
}

fn advertise(offers: Vec<Signed<Published>>) -> Advertise {
    let offers = offers.into_iter().map(|offer| FeedOffer::Signed(Box::new(offer))).collect();
    Advertise { feed: 1, number: 0, offers, more: false }
}

fn reserve(endorsement: Endorsement) -> Request {
    let order = Order {
        key: Key([1; 16]),
        buyer: issuer().id(),
        seller: FROM,
        placed: Time(1),
        flavour: FlavourId([6; 16]),
        epoch: Epoch { starts: 1, changes: 1 },
        partition: Resources { cpu: Quantity::units(1), ..Resources::default() },
        mode: Mode::Direct,
        term: Span::secs(1),
        activate_within: Span::secs(1),
        ceiling: "1EUR/h".parse().unwrap(),
        tunnel_key: [1; 32],
        options: Default::default(),
    };
    let now = Time(1);
    let deadline = Span::secs(1);
    Request::Reserve(Reserve { now, deadline, endorsement, order: Signed::new(order, &issuer()), age: None })
}

fn vouched(key: Signed<TunnelKey>, credentials: Credentials) -> Endorsement {
    Endorsement::Supernode(Box::new(EndorsedKey { credentials, key }))
}

fn tunnel_key() -> Signed<TunnelKey> {
    Signed::new(TunnelKey { key: [1; 32], supernode: FROM }, &issuer())
}

/// Encodes a request, and passes it to the decoder.
fn read(request: Request) -> Result<RequestMessage, Refusal> {
    let protocol = protocol_of(&request);
    let message = RequestMessage { request, tell: false };
    read_ask(&FROM, protocol, &codec::encode(&message), &VerifiedCache::default())
}

fn answered(answer: Response) -> Result<ResponseMessage, Refusal> {
    let response = ResponseMessage { answer, steps: Vec::new() };
    read_reply(&FROM, &issuer().id(), &codec::encode(&response), &VerifiedCache::default())
}

#[track_caller]
fn check<T: std::fmt::Debug>(read: Result<T, Refusal>, outcome: &str) {
    assert_eq!(read.as_ref().map_or_else(|refusal| refusal.code().name(), |_| "ok"), outcome, "{read:?}");
}

#[test]
fn requests_without_readable_signers_are_malformed() {
    let of = |list, certificate| Credentials { list, certificate };
    let Credentials { list, certificate } = credentials();
    let say = |credentials: Credentials| read(Request::Hello(hello(Some(credentials), Some(descriptor()))));
    check(say(credentials()), "ok");
    check(say(of(garbage(), certificate.clone())), "Malformed");
    check(say(of(list.clone(), garbage())), "Malformed");
    check(read(Request::Hello(hello(Some(credentials()), Some(garbage())))), "Malformed");
    check(read(accept(credentials(), Some(descriptor()))), "ok");
    check(read(accept(credentials(), Some(garbage()))), "Malformed");
    check(read(accept(of(garbage(), certificate), None)), "Malformed");
    check(read(partners(vec![record(list.clone(), Some(descriptor()))])), "ok");
    check(read(partners(vec![record(list.clone(), None), record(garbage(), None)])), "Malformed");
    check(read(partners(vec![record(list, Some(garbage()))])), "Malformed");
    check(read(Request::Advertise(advertise(vec![published()]))), "ok");
    check(read(Request::Advertise(advertise(vec![published(), garbage()]))), "Malformed");
    let refresh = |offers| Refresh { feed: 1, number: 1, offers };
    check(read(Request::Refresh(refresh(advertise(vec![garbage()]).offers))), "Malformed");
    check(read(reserve(vouched(tunnel_key(), credentials()))), "ok");
    check(read(reserve(vouched(garbage(), credentials()))), "Malformed");
    check(read(reserve(vouched(tunnel_key(), of(garbage(), garbage())))), "Malformed");
}

#[test]
fn responses_without_readable_signers_are_malformed() {
    let accepted = |credentials, descriptor| {
        let addresses = Vec::new();
        Response::Accepted(Accepted { credentials, descriptor, addresses, pool: None })
    };
    check(answered(accepted(credentials(), Some(descriptor()))), "ok");
    check(answered(accepted(credentials(), Some(garbage()))), "Malformed");
    check(answered(accepted(Credentials { list: garbage(), ..credentials() }, None)), "Malformed");
    check(answered(Response::Hello(hello(None, Some(garbage())))), "Malformed");
    check(answered(Response::Snapshot(advertise(vec![published()]))), "ok");
    check(answered(Response::Snapshot(advertise(vec![garbage()]))), "Malformed");
    let published_flavours = |offers| Response::Published(PublishedFlavours { offers, partial: false });
    check(answered(published_flavours(vec![published()])), "ok");
    check(answered(published_flavours(vec![published(), garbage()])), "Malformed");
}

#[test]
fn forged_signatures_are_left_to_the_agent() {
    let Credentials { list, certificate } = credentials();
    let forged_list = Credentials { list: forged(&list), certificate };
    check(read(Request::Hello(hello(Some(forged_list), Some(forged(&descriptor()))))), "ok");
    check(read(partners(vec![record(forged(&list), Some(forged(&descriptor())))])), "ok");
    check(read(Request::Advertise(advertise(vec![forged(&published())]))), "ok");
    check(read(reserve(vouched(forged(&tunnel_key()), credentials()))), "ok");
}

#[test]
fn decoded_messages_have_verified_signatures() {
    let Credentials { list, .. } = credentials();
    let message = read(partners(vec![record(list, Some(descriptor()))])).unwrap();
    let Request::Partners(said) = message.request else { panic!("unexpected request") };
    // The debug output of a verified value shows its contents, that of others only a digest.
    assert!(!format!("{said:?}").contains("unopened"), "{said:?}");
    let message = read(Request::Advertise(advertise(vec![published(); 3]))).unwrap();
    assert!(!format!("{:?}", message.request).contains("unopened"));
    let response = answered(Response::Hello(hello(Some(credentials()), Some(descriptor())))).unwrap();
    assert!(!format!("{:?}", response.answer).contains("unopened"));
}

#[test]
fn each_message_comes_over_its_own_protocol() {
    for (request, other) in [
        (accept(credentials(), None), Protocol::Rear),
        (partners(Vec::new()), Protocol::Rear),
        (Request::Advertise(advertise(Vec::new())), Protocol::Federation),
    ] {
        let bytes = codec::encode(&RequestMessage { request, tell: false });
        check(read_ask(&FROM, other, &bytes, &VerifiedCache::default()), "Malformed");
    }
}
