//! Access control: every request by every kind of caller.

use crate::common;
use crate::common::*;
use federation::{
    CatalogueAddress, Config,
    commands::{FederationAction, OperatorCommand},
    interconnect::PartnerContact,
};
use kernel::{ContractId, FlavourId, Key, QueryId, Resources, Span};
use rear_proto::{
    CapacityDigest, Endorsement, Mode, Order, Purchase, Refusal, RenewalRequest, Request, Selector, Signed,
    flavour::{Domain, Flavour, K8Slice, Kind},
    governance::{Change, FederationRules, Policy},
    local::Caller,
    membership::{Credentials, Role},
    message::{
        Accept, Advertise, EndReason, FeedOffer, GovernanceSync, Hello, Join, Keepalive, List, Partners,
        PurchaseRequest, Refresh, Release, Renew, Reserve, Scope, Subscribe, Withdraw, Withdrawn,
    },
    price::Price,
    published::Published,
};

/// Returns one request of each kind. A missing kind is first a compile error in `Request::name`, and then a wrong count
/// in the test below.
fn verbs(credentials: &Credentials) -> Vec<Request> {
    let now = START;
    let deadline = Span::secs(2);
    let key = Key([1; 16]);
    let ceiling: rear_proto::price::Rate = "1EUR/h".parse().unwrap();
    let order = Order {
        key,
        buyer: id(2),
        seller: id(1),
        placed: now,
        flavour: FlavourId([1; 16]),
        epoch: rear_proto::Epoch::default(),
        partition: Resources { cpu: kernel::Quantity::units(1), ..Resources::default() },
        mode: Mode::Direct,
        term: Span::secs(60),
        activate_within: Span::secs(10),
        ceiling,
        tunnel_key: [1; 32],
        options: Default::default(),
    };
    let request = RenewalRequest { contract: kernel::Digest([1; 32]), n: 1, term: deadline, ceiling };
    let purchase = Purchase { key, reserved: kernel::Digest([1; 32]) };
    vec![
        Request::Hello(Hello { now, ..Hello::default() }),
        Request::Join(Join { secret: [1; 16], node: id(2), role: Role::Node }),
        Request::List(List {
            query: QueryId([1; 16]),
            selector: Selector::default(),
            limit: 1,
            scope: Scope::Own,
            exclude: vec![],
            hops_left: 0,
            trail: vec![],
            deadline,
            only: None,
            with_data: None,
            with_busy: false,
        }),
        Request::Reserve(Reserve {
            now,
            deadline,
            endorsement: Endorsement::Member(credentials.clone()),
            order: Signed::new(order, &signer(2)),
            age: None,
        }),
        Request::Purchase(PurchaseRequest { now, deadline, purchase: Signed::new(purchase, &signer(2)), age: None }),
        Request::Renew(Renew { now, deadline, request: Signed::new(request, &signer(2)) }),
        Request::Release(Release {
            key,
            buyer: id(2),
            reason: EndReason::Released,
            vacate: false,
            withdraw_standby: false,
        }),
        Request::Keepalive(Keepalive { contracts: vec![ContractId([1; 16])], shares: Vec::new() }),
        Request::Accept(Accept {
            secret: [1; 16],
            credentials: credentials.clone(),
            descriptor: None,
            addresses: vec![],
            message: String::new(),
            pool: None,
        }),
        Request::Partners(Partners { partners: vec![], report: None }),
        Request::Subscribe(Subscribe { selector: Selector::default(), within: deadline }),
        Request::CapacityDigest(CapacityDigest {
            number: rear_proto::Epoch::default(),
            domain: Domain { key: common::key("beta"), name: "beta".to_owned() },
            groups: vec![],
            everything: true,
            expires_in: deadline,
        }),
        Request::Statement(Box::default()),
        Request::Keeping(Box::default()),
        Request::DeleteFolder(rear_proto::message::DeleteFolder { secret: kernel::Digest([1; 32]), hops: 0 }),
        Request::Minutes(GovernanceSync {
            federation: kernel::FederationId([1; 32]),
            summary: kernel::Digest([1; 32]),
            have: vec![],
            minutes: vec![],
            is_deleted: false,
        }),
    ]
    .into_iter()
    .chain(tellings(true))
    .chain(tellings(false))
    .collect()
}

/// Returns ADVERTISE, REFRESH and WITHDRAW of signed or unsigned offers.
fn tellings(signed: bool) -> Vec<Request> {
    let feed = 1;
    let number = 0;
    let offer = || if signed { published() } else { FeedOffer::Direct(Box::new(flavour())) };
    let viewer = signed.then(|| key("gamma"));
    vec![
        Request::Advertise(Advertise { feed, number, offers: vec![published(), offer()], more: false }),
        Request::Refresh(Refresh { feed, number, offers: vec![offer()] }),
        Request::Withdraw(Withdraw { feed, number, offers: vec![Withdrawn { viewer, flavour: FlavourId([1; 16]) }] }),
    ]
}

fn published() -> FeedOffer {
    let published = Published { by: id(2), viewer: key("gamma"), at: START, flavour: flavour() };
    FeedOffer::Signed(Box::new(Signed::new(published, &signer(2))))
}

fn flavour() -> Flavour {
    let base = Resources { cpu: kernel::Quantity::units(1), ..Resources::default() };
    let slice = K8Slice { architecture: "amd64".to_owned(), ..K8Slice::default() };
    Flavour {
        id: FlavourId([1; 16]),
        epoch: rear_proto::Epoch::default(),
        owner: id(2),
        domain: Domain { key: key("alpha"), name: "alpha".to_owned() },
        provider: party(2),
        kind: Kind::K8Slice(slice),
        base,
        available: base,
        properties: Default::default(),
        policies: Default::default(),
        price: Price {
            amount: "1".parse().unwrap(),
            currency: "EUR".parse().unwrap(),
            period: "h".parse().unwrap(),
            priced: vec![],
        },
        location: None,
        origin: FlavourId([1; 16]),
        expires_in: Span::secs(60),
        lending: Default::default(),
        gpu_price_part: None,
        stub: None,
        hosts: Default::default(),
    }
}

/// Returns the letter of a request in the table below; a missing kind does not compile.
fn kind(request: &Request) -> char {
    let signed = |offers: &[FeedOffer]| offers.iter().all(|offer| matches!(offer, FeedOffer::Signed(_)));
    let is_signed = match request {
        Request::Hello(_) | Request::Join(_) | Request::Accept(_) => return 'g',
        Request::List(_) => return 'l',
        Request::Reserve(_) | Request::Purchase(_) | Request::Renew(_) | Request::DeleteFolder(_) => return 'b',
        Request::Release(_) | Request::Keepalive(_) => return 'e',
        Request::Subscribe(_) => return 's',
        Request::Partners(_) => return 'p',
        Request::CapacityDigest(_) => return 'c',
        Request::Statement(_) => return 'z',
        Request::Minutes(_) => return 'm',
        Request::Keeping(_) => return 'k',
        Request::Advertise(Advertise { offers, .. }) | Request::Refresh(Refresh { offers, .. }) => signed(offers),
        Request::Withdraw(Withdraw { offers, .. }) => offers.iter().all(|offer| offer.viewer.is_some()),
    };
    if is_signed { 't' } else { 'd' }
}

const ME: u8 = 1;
const NODE: u8 = 2;
const SUPERNODE: u8 = 3;
const CATALOGUE: u8 = 4;
const EXPIRED: u8 = 5;
const REVOKED: u8 = 6;
const BLOCKED: u8 = 7;
/// A supernode of beta, which is a partner.
const PARTNER: u8 = 11;
const PARTNERS_NODE: u8 = 12;
const PARTNERS_CATALOGUE: u8 = 13;
const SUSPENDED: u8 = 21;
const REMOVED: u8 = 31;
/// The catalogue in this node's configuration; its domain is no partner.
const CONFIGURED: u8 = 41;
/// A supernode of a domain that is unknown here.
const FOREIGN: u8 = 51;
const FOREIGN_NODE: u8 = 52;
const STRANGER: u8 = 60;
/// A supernode of a planned domain that has not connected yet.
const PLANNED: u8 = 61;
/// A supernode of a partner that was removed from a common federation.
const EXPELLED: u8 = 71;

/// Creates a node with this role that is connected to all callers.
fn met(role: Role) -> Net {
    let mut net = net();
    let at: CatalogueAddress =
        format!("/ip4/10.0.0.{CONFIGURED}/udp/4001/quic-v1/p2p/{}", id(CONFIGURED)).parse().unwrap();
    let config = Config { blocked: vec![id(BLOCKED)], catalogues: vec![at], ..Config::default() };
    net.found_as(ME, "alpha", role, config);
    net.join(EXPIRED, ME, Role::Supernode, Config::default());
    net.connect(ME, EXPIRED);
    net.disconnect(ME, EXPIRED);
    net.advance(DAY.times(20));
    for (n, role) in
        [(NODE, Role::Node), (SUPERNODE, Role::Supernode), (CATALOGUE, Role::Catalogue), (REVOKED, Role::Supernode)]
    {
        net.join(n, ME, role, Config::default());
        net.connect(ME, n);
    }
    net.remove(ME, REVOKED).unwrap();
    for (first, domain) in
        [(PARTNER, "beta"), (SUSPENDED, "gamma"), (REMOVED, "delta"), (EXPELLED, "theta"), (FOREIGN, "zeta")]
    {
        net.found_as(first, domain, Role::Supernode, Config::default());
        if first != FOREIGN {
            let token = net.partner_invite(SUPERNODE, domain, DAY).unwrap();
            net.connect(SUPERNODE, first);
            net.partner_accept(first, &token, "alpha").unwrap();
        }
    }
    net.partner_switch(SUPERNODE, "gamma", false).unwrap();
    net.partner_remove(SUPERNODE, "delta").unwrap();
    net.found_as(CONFIGURED, "kappa", Role::Catalogue, Config::default());
    net.found_as(PLANNED, "eta", Role::Supernode, Config::default());
    net.join(PARTNERS_NODE, PARTNER, Role::Node, Config::default());
    net.join(PARTNERS_CATALOGUE, PARTNER, Role::Catalogue, Config::default());
    net.join(FOREIGN_NODE, FOREIGN, Role::Node, Config::default());
    net.advance(Span::secs(2));
    for n in [PARTNER, PARTNERS_NODE, PARTNERS_CATALOGUE, SUSPENDED, REMOVED, CONFIGURED, FOREIGN, FOREIGN_NODE] {
        net.connect(ME, n);
    }
    for n in [PLANNED, EXPELLED] {
        net.connect(ME, n);
    }
    net.advance(Span::secs(2));
    if role == Role::Supernode {
        let dial = PartnerContact { at: party(PLANNED), secret: [1; 16], message: String::new() };
        net.operate(ME, OperatorCommand::Plan { name: "eta".to_owned(), domain: key("eta"), dial }).unwrap();
        expel(&mut net);
    }
    // A certificate that ends exactly now has expired, even before the timer runs.
    net.now = START + DAY.times(30);
    net
}

/// Creates a federation of this domain and theta, then removes theta from it.
fn expel(net: &mut Net) {
    let statute = FederationRules { policy: Policy::Majority, closed: false, least_term: Span::ZERO, pool: false };
    let mut members: Vec<Domain> =
        ["alpha", "theta"].map(|name| Domain { key: key(name), name: name.to_owned() }).into();
    members.sort_by_key(|member| member.key);
    let purpose = Change::CreateFederation { name: "islands".to_owned(), description: String::new(), statute, members };
    let lasts = Span::secs(3600);
    let proposal = net.govern(ME, FederationAction::Propose { federation: None, purpose, lasts }).unwrap();
    net.advance(Span::secs(2));
    net.govern(EXPELLED, FederationAction::Vote { proposal, decision: true, remark: String::new() }).unwrap();
    net.advance(Span::secs(2));
    let federation = Some(kernel::FederationId(proposal.0));
    let purpose = Change::RemoveMember { member: key("theta"), at_once: false };
    net.govern(ME, FederationAction::Propose { federation, purpose, lasts }).unwrap();
    net.advance(Span::secs(2));
}

#[test]
fn access_table_for_all_requests_callers_and_roles() {
    // g: HELLO, JOIN, ACCEPT. l: LIST. b: RESERVE, PURCHASE, RENEW, DELETE_FOLDER. e: RELEASE, KEEPALIVE. s: SUBSCRIBE.
    // t: ADVERTISE, REFRESH, WITHDRAW of signed offers; d: of others. p: PARTNERS. c: CAPACITY_DIGEST.
    // z: STATEMENT. m: MINUTES. k: KEEPING.
    let rows = [
        // caller               at a node  supernode   catalogue
        (NODE, ["gbel", "gbelstd", "gbelstd"]),
        (SUPERNODE, ["gbeltdp", "gbelstdpmk", "gbelstdp"]),
        (CATALOGUE, ["gbeltd", "gbelstd", "gbelstd"]),
        (EXPIRED, ["g", "g", "g"]),
        (REVOKED, ["g", "g", "g"]),
        (BLOCKED, ["", "", ""]),
        (PARTNER, ["g", "gbelstdczm", "glst"]),
        (PARTNERS_NODE, ["g", "g", "gls"]),
        (PARTNERS_CATALOGUE, ["g", "g", "gls"]),
        (SUSPENDED, ["g", "getdczm", "glst"]),
        (REMOVED, ["g", "g", "glst"]),
        (CONFIGURED, ["g", "gt", "gls"]),
        (FOREIGN, ["g", "g", "glst"]),
        (FOREIGN_NODE, ["g", "g", "gls"]),
        (STRANGER, ["g", "g", "g"]),
        (PLANNED, ["g", "g", "glst"]),
        (EXPELLED, ["g", "getdczm", "glst"]),
    ];
    for (column, role) in [Role::Node, Role::Supernode, Role::Catalogue].into_iter().enumerate() {
        let net = met(role);
        let manager = &net.nodes[&ME].manager;
        let verbs = verbs(&manager.own_domain().credentials().unwrap());
        assert_eq!(verbs.iter().map(Request::name).collect::<std::collections::BTreeSet<_>>().len(), 19);
        for (caller, may) in &rows {
            for request in &verbs {
                let result = manager.authorise(net.now, &id(*caller), request);
                let is_allowed = may[column].contains(kind(request));
                let verb = request.name();
                let at = role.name();
                assert_eq!(result.is_ok(), is_allowed, "{verb} ({}) by {caller} at a {at}", kind(request));
                if let Err(refusal) = result {
                    assert_eq!(refusal, Refusal::from(rear_proto::Code::NotAMember), "all refusals must be identical");
                }
            }
        }
    }
}

#[test]
fn authorise_returns_the_callers_identity() {
    let hello = |net: &Net| Request::Hello(net.hello_of(2));
    let who = |net: &Net, caller: u8| net.nodes[&ME].manager.authorise(net.now, &id(caller), &hello(net)).unwrap();
    let net = met(Role::Supernode);
    for (caller, expected) in [
        (NODE, Caller::Member(Role::Node)),
        (SUPERNODE, Caller::Member(Role::Supernode)),
        (CATALOGUE, Caller::Member(Role::Catalogue)),
        (EXPIRED, Caller::Stranger),
        (PARTNER, Caller::Partner { domain: key("beta"), on: true }),
        (SUSPENDED, Caller::Partner { domain: key("gamma"), on: false }),
        (REMOVED, Caller::Stranger),
        (PARTNERS_NODE, Caller::Stranger),
        (CONFIGURED, Caller::Visitor { domain: key("kappa") }),
        (FOREIGN, Caller::Stranger),
    ] {
        assert_eq!(who(&net, caller), expected, "{caller}");
    }
    let net = met(Role::Catalogue);
    for (caller, domain) in [(PARTNER, "beta"), (REMOVED, "delta"), (FOREIGN_NODE, "zeta"), (CONFIGURED, "kappa")] {
        assert_eq!(who(&net, caller), Caller::Visitor { domain: key(domain) }, "{caller}");
    }
}
