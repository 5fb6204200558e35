//! Tests of the validation of untrusted messages: a validated value is within its limits.

use crate::samples::{messages::*, *};
use kernel::{ContractId, Digest, FlavourId, NodeId, Quantity, Resource, Resources, Span, Time};
use rear_proto::{
    account::{Account, NamedAccount},
    contract::Mode,
    data::{DataStatus, Keep},
    fabric::{
        Deploy, FabricRequest, FabricRequestMessage, FabricResponse, FabricResponseMessage, Report, ResourceOffer,
        Undeploy,
    },
    flavour::{Aggregatable, Flavour, Party, Stub},
    gpu::GpuFilter,
    limits::*,
    membership::{Descriptor, IssuerList, Revocation, Token},
    message::{
        Accept, Advertise, FeedOffer, Hello, Join, Keepalive, List, Partners, PublishedFlavours, Refresh, Request,
        RequestMessage, Response, ResponseMessage, Subscribe, Withdraw, Withdrawn,
    },
    partner::PartnerState,
    price::Money,
    refusal::{Code, Refusal},
    selector::{Bounds, Field, Filter, Selector, WordTest},
    signed::{Signable, Signed},
    wire::{codec, frame},
    workload::{Deployment, LogLine, Port, Program, Status},
};

/// Checks the outcome of a validation by the name of its code.
#[track_caller]
fn check(result: Result<(), Refusal>, outcome: &str) {
    assert_eq!(result.as_ref().map_or_else(|refusal| refusal.code().name(), |()| "ok"), outcome, "{result:?}");
}

fn long(bytes: usize) -> String {
    "x".repeat(bytes)
}

#[test]
fn partner_secrets_are_never_printed() {
    let accept = named(request_messages(), "accept");
    let shown = format!("{accept:?}");
    assert!(shown.contains("Accept"), "{shown}");
    assert!(!shown.contains("secret"), "{shown}");
    assert!(!shown.contains("23, 23"), "{shown}");
}

#[test]
fn token_secrets_are_never_printed() {
    let Token { secret, role, issuer, .. } = token();
    let join = Join { secret, node: issuer.node, role };
    for shown in [format!("{:?}", token()), format!("{join:?}"), format!("{:?}", Request::Join(join.clone()))] {
        assert!(shown.contains("Supernode"), "{shown}");
        assert!(!shown.contains("secret"), "{shown}");
        assert!(!shown.contains("5, 5"), "{shown}");
    }
}

fn many(count: usize) -> Vec<String> {
    vec!["x".to_owned(); count]
}

#[test]
fn sample_messages_are_valid() {
    request_messages().iter().for_each(|(_, message)| check(message.validate(), "ok"));
    response_messages().iter().for_each(|(_, response)| check(response.validate(), "ok"));
    fabric_request_messages().iter().for_each(|(_, message)| check(message.validate(), "ok"));
    fabric_response_messages().iter().for_each(|(_, response)| check(response.validate(), "ok"));
}

/// Returns the sample with this name.
fn named<T>(samples: Vec<(&'static str, T)>, name: &str) -> T {
    samples.into_iter().find(|(own, _)| *own == name).unwrap().1
}

#[track_caller]
fn check_list(outcome: &str, change: impl FnOnce(&mut List)) {
    let mut message = named(request_messages(), "list");
    let Request::List(list) = &mut message.request else { panic!("the sample has another type") };
    change(list);
    check(message.validate(), outcome);
}

#[test]
fn a_list_is_bounded() {
    check_list("ok", |list| list.limit = 256);
    check_list("TooLarge", |list| list.limit = 257);
    check_list("Malformed", |list| list.limit = 0);
    check_list("ok", |list| list.exclude = vec![FlavourId([0; 16]); 256]);
    check_list("TooLarge", |list| list.exclude = vec![FlavourId([0; 16]); 257]);
    check_list("ok", |list| list.trail = vec![[0; 16]; 16]);
    check_list("TooLarge", |list| list.trail = vec![[0; 16]; 17]);
    check_list("TooLarge", |list| list.hops_left = 17);
    check_list("ok", |list| list.deadline = MAX_DEADLINE);
    check_list("TooLarge", |list| list.deadline = Span(u64::MAX));
}

#[test]
fn the_hosts_of_an_offer_are_bounded() {
    for (outcome, reach, own_reach) in [
        ("ok", many(255), many(1)),
        ("TooLarge", many(256), many(1)),
        ("TooLarge", vec![long(257)], Vec::new()),
        ("Malformed", Vec::new(), vec!["\u{1b}[2J".to_owned()]),
    ] {
        let mut offer = flavour();
        offer.hosts = rear_proto::hosts::AllowedHosts { reach, own_reach };
        check(offer.validate(), outcome);
    }
}

#[track_caller]
fn check_filter(outcome: &str, filter: Filter) {
    check(Selector { filters: vec![filter] }.validate(), outcome);
}

#[test]
fn a_selector_is_bounded_and_could_hold() {
    let one = Quantity::units(1);
    let two = Quantity::units(2);
    let word = |test| Filter::Word(Field::Tags, test);
    check_filter("ok", Filter::Amount(Resource::Cpu, Bounds::Between(one, one)));
    check_filter("Malformed", Filter::Amount(Resource::Cpu, Bounds::Between(two, one)));
    check_filter("Malformed", Filter::Latency(Bounds::Between(2, 1)));
    check_filter("Malformed", Filter::Price(Bounds::Between(rate("2EUR/h"), rate("1EUR/h"))));
    check_filter("Malformed", Filter::Price(Bounds::Between(rate("1EUR/h"), rate("2USD/h"))));
    check_filter("ok", word(WordTest::Is(long(256))));
    check_filter("TooLarge", word(WordTest::Is(long(257))));
    check_filter("Malformed", word(WordTest::Is("\u{1b}[2J".to_owned())));
    check_filter("ok", word(WordTest::In(many(64))));
    check_filter("TooLarge", word(WordTest::In(many(65))));
    check_filter("Malformed", word(WordTest::NotIn(Vec::new())));
    check_filter("Malformed", Filter::Word(Field::Property(String::new()), WordTest::Is("x".to_owned())));
    check_filter("Malformed", Filter::Gpu(GpuFilter::Memory(Bounds::Between(two, one))));
    check_filter("TooLarge", Filter::Gpu(GpuFilter::Model(WordTest::In(many(65)))));
    check_filter("ok", Filter::Reach(long(256)));
    check_filter("TooLarge", Filter::Reach(long(257)));
    let filters = |count| Selector { filters: vec![Filter::Latency(Bounds::AtMost(1)); count] };
    check(filters(64).validate(), "ok");
    check(filters(65).validate(), "TooLarge");
}

#[test]
fn addresses_contracts_and_deadlines_are_bounded() {
    let hello = |addresses| {
        let mut message = named(request_messages(), "hello");
        let Request::Hello(hello) = &mut message.request else { panic!("the sample has another type") };
        hello.addresses = addresses;
        message.validate()
    };
    check(hello(many(16)), "ok");
    check(hello(many(17)), "TooLarge");
    check(hello(vec![long(256)]), "ok");
    check(hello(vec![long(257)]), "TooLarge");
    check(hello(vec![String::new()]), "Malformed");
    let keepalive = |count| {
        let mut message = named(request_messages(), "keepalive");
        let Request::Keepalive(keepalive) = &mut message.request else { panic!("the sample has another type") };
        keepalive.contracts = vec![ContractId([0; 16]); count];
        message.validate()
    };
    check(keepalive(4096), "ok");
    check(keepalive(4097), "TooLarge");
    for name in ["reserve", "purchase", "renew"] {
        let mut message = named(request_messages(), name);
        match &mut message.request {
            Request::Reserve(reserve) => reserve.deadline = MAX_DEADLINE.plus(Span(1)),
            Request::Purchase(buy) => buy.deadline = MAX_DEADLINE.plus(Span(1)),
            Request::Renew(renew) => renew.deadline = MAX_DEADLINE.plus(Span(1)),
            other => panic!("{other:?}"),
        }
        check(message.validate(), "TooLarge");
    }
}

#[track_caller]
fn check_flavour(outcome: &str, change: impl FnOnce(&mut Flavour)) {
    let mut flavour = flavour();
    change(&mut flavour);
    check(flavour.validate(), outcome);
}

#[test]
fn a_flavour_is_bounded_and_does_not_contradict_itself() {
    flavours().iter().for_each(|flavour| check(flavour.validate(), "ok"));
    check_flavour("ok", |flavour| flavour.available = flavour.base);
    check_flavour("Malformed", |flavour| flavour.available.cpu = Quantity::units(5));
    check_flavour("Malformed", |flavour| flavour.base = Resources::default());
    check_flavour("Malformed", |flavour| flavour.policies.partitionable.as_mut().unwrap().min.gpu = Quantity::units(1));
    check_flavour("Malformed", |flavour| {
        flavour.policies.aggregatable = Some(Aggregatable { min_count: 0, max_count: 1 })
    });
    check_flavour("Malformed", |flavour| {
        flavour.policies.aggregatable = Some(Aggregatable { min_count: 2, max_count: 1 })
    });
    check_flavour("ok", |flavour| flavour.price.amount = Money(MAX_MONEY));
    check_flavour("Malformed", |flavour| flavour.price.amount = Money(MAX_MONEY + 1));
    check_flavour("TooLarge", |flavour| flavour.price.priced = vec![Resource::Cpu; 6]);
    check_flavour("Malformed", |flavour| flavour.domain.name = String::new());
    check_flavour("Malformed", |flavour| flavour.domain.name = "a\nb".to_owned());
    check_flavour("TooLarge", |flavour| flavour.domain.name = long(257));
    check_flavour("TooLarge", |flavour| flavour.provider.addresses = many(17));
    check_flavour("TooLarge", |flavour| flavour.properties.tags = many(65));
    check_flavour("TooLarge", |flavour| flavour.properties.tags = vec![long(257)]);
    check_flavour("TooLarge", |flavour| flavour.properties.security_standards = many(65));
    check_flavour("TooLarge", |flavour| flavour.properties.carbon.as_mut().unwrap().operational = vec![0; 169]);
    check_flavour("TooLarge", |flavour| {
        flavour.properties.network.denied = vec![flavour.properties.network.denied[0].clone(); 65]
    });
    check_flavour("TooLarge", |flavour| flavour.properties.network.denied[0].source = long(257));
    check_flavour("TooLarge", |flavour| {
        flavour.properties.additional = (0..65).map(|n| (n.to_string(), String::new())).collect()
    });
    check_flavour("Malformed", |flavour| flavour.stub = Some(Stub::Withdrawn));
    check_flavour("Malformed", |flavour| flavour.properties.additional = [(String::new(), String::new())].into());
    check_flavour("TooLarge", |flavour| flavour.location.as_mut().unwrap().notes = Some(long(257)));
    check_flavour("TooLarge", |flavour| flavour.expires_in = Span(u64::MAX));
}

#[test]
fn a_response_with_an_invalid_flavour_is_refused() {
    let response = |flavours| {
        let mut response = named(response_messages(), "flavours");
        let Response::Flavours(answer) = &mut response.answer else { panic!("the sample has another type") };
        answer.flavours = flavours;
        response
    };
    check(response(vec![flavour(); 256]).validate(), "ok");
    check(response(vec![flavour(); 257]).validate(), "TooLarge");
    let bad = Flavour { base: Resources::default(), ..flavour() };
    check(response(vec![flavour(), bad]).validate(), "Malformed");
    // The longest response with ordinary flavours takes less than half of its frame.
    let bytes = codec::encode(&response(vec![flavour(); MAX_LIST as usize])).len();
    assert!(bytes < frame::MAX_ANSWER as usize / 2, "{bytes}");
}

/// Changes the sample request with this name, and checks the outcome of its validation.
macro_rules! check_request {
    ($name:literal, $kind:ident, $outcome:literal, $change:expr) => {{
        let mut message = named(request_messages(), $name);
        let Request::$kind(content) = &mut message.request else { panic!("the sample has another type") };
        let change: fn(&mut $kind) = $change;
        change(content);
        check(message.validate(), $outcome);
    }};
}

fn offers(count: usize) -> Vec<FeedOffer> {
    vec![FeedOffer::Direct(Box::new(flavour())); count]
}

#[test]
fn the_parts_of_a_hello_are_bounded_and_fit_one_frame() {
    fn fill(hello: &mut Hello, members: usize, users: usize) {
        hello.known_members[0].addresses = vec![long(MAX_WORD); MAX_ADDRESSES];
        hello.known_members = vec![hello.known_members[0].clone(); members];
        let mut roster = rear_proto::user::Roster::default();
        for number in 0..users {
            let user = format!("{number:032}").parse().unwrap();
            roster.users.insert(kernel::NodeId(kernel::Digest::of(&number.to_le_bytes()).0), user);
            roster.limits.insert(user, rear_proto::operator::Quota::whole().limit);
        }
        hello.roster = Some(Box::new(roster));
        // The domain's description may take the other half.
        assert!(rear_proto::wire::codec::size(hello) < frame::MAX_REQUEST as usize / 2);
    }
    check_request!("hello", Hello, "ok", |hello| fill(hello, MAX_KNOWN_MEMBERS, MAX_ROSTER));
    check_request!("hello", Hello, "TooLarge", |hello| fill(hello, MAX_KNOWN_MEMBERS + 1, 0));
    check_request!("hello", Hello, "TooLarge", |hello| fill(hello, 0, MAX_ROSTER + 1));
    check_request!("hello", Hello, "TooLarge", |hello| hello.outer_addresses = many(17));
    check_request!("hello", Hello, "TooLarge", |hello| hello.usage =
        vec![hello.usage[0].clone(); MAX_SIGNED_MONTHS + 1]);
    check_request!("hello", Hello, "Malformed", |hello| hello.name = Some("\u{1b}[2J".to_owned()));
}

#[test]
fn partner_messages_are_bounded() {
    check_request!("accept", Accept, "ok", |accept| accept.addresses = many(16));
    check_request!("accept", Accept, "TooLarge", |accept| accept.addresses = many(17));
    check_request!("accept", Accept, "Malformed", |accept| accept.addresses = vec![String::new()]);
    check_request!("accept", Accept, "ok", |accept| accept.message = "m".repeat(MAX_REQUEST_MESSAGE));
    check_request!("accept", Accept, "TooLarge", |accept| accept.message = "m".repeat(MAX_REQUEST_MESSAGE + 1));
    check_request!("accept", Accept, "Malformed", |accept| accept.pool.as_mut().unwrap().1 = "../pool".to_owned());
    check_request!("keepalive", Keepalive, "ok", |keepalive| keepalive.shares = vec![share_terms(); MAX_SHARES]);
    check_request!("keepalive", Keepalive, "TooLarge", |keepalive| keepalive.shares =
        vec![share_terms(); MAX_SHARES + 1]);
    check_request!("partners", Partners, "ok", |content| content.partners = vec![partner(PartnerState::On); 64]);
    check_request!("partners", Partners, "TooLarge", |content| content.partners = vec![partner(PartnerState::On); 65]);
    for name in ["", "Beta", "be ta", "-beta", "../beta", "\u{1b}[2J"] {
        let mut message = named(request_messages(), "partners");
        let Request::Partners(content) = &mut message.request else { panic!("the sample has another type") };
        content.partners[0].name = name.to_owned();
        check(message.validate(), "Malformed");
    }
    check_request!("partners", Partners, "TooLarge", |content| content.partners[0].name = long(64));
    check_request!("partners", Partners, "TooLarge", |content| {
        content.report.as_mut().unwrap().names.own = vec![long(63); 2048];
    });
    check_request!("partners", Partners, "Malformed", |content| {
        content.report.as_mut().unwrap().names.former.insert("\u{1b}[2J".to_owned());
    });
    check_request!("subscribe", Subscribe, "ok", |subscribe| subscribe.within = MAX_LIFETIME);
    check_request!("subscribe", Subscribe, "TooLarge", |subscribe| subscribe.within = Span(u64::MAX));
    check_request!("subscribe", Subscribe, "TooLarge", |subscribe| {
        subscribe.selector.filters = vec![Filter::Latency(Bounds::AtMost(1)); 65];
    });
    let accepted = |addresses| {
        let mut response = named(response_messages(), "accepted");
        let Response::Accepted(accepted) = &mut response.answer else { panic!("the sample has another type") };
        accepted.addresses = addresses;
        response.validate()
    };
    check(accepted(many(16)), "ok");
    check(accepted(many(17)), "TooLarge");
}

#[test]
fn advertisements_are_limited() {
    check_request!("advertise", Advertise, "ok", |content| content.offers = offers(256));
    check_request!("advertise", Advertise, "TooLarge", |content| content.offers = offers(257));
    check_request!("advertise", Advertise, "Malformed", |content| {
        content.offers = vec![FeedOffer::Direct(Box::new(Flavour { base: Resources::default(), ..flavour() }))];
    });
    check_request!("advertise", Advertise, "ok", |content| (content.feed, content.number) = (u64::MAX, u64::MAX));
    check_request!("refresh", Refresh, "ok", |content| content.offers = Vec::new());
    check_request!("refresh", Refresh, "TooLarge", |content| content.offers = offers(257));
    let withdrawn = Withdrawn { viewer: Some(viewer()), flavour: FlavourId([0; 16]) };
    let withdraw = |count| {
        let mut message = named(request_messages(), "withdraw");
        let Request::Withdraw(Withdraw { offers, .. }) = &mut message.request else {
            panic!("the sample has another type")
        };
        *offers = vec![withdrawn; count];
        message
    };
    check(withdraw(4096).validate(), "ok");
    check(withdraw(4097).validate(), "TooLarge");
    // The largest WITHDRAW fits a frame.
    let bytes = codec::encode(&withdraw(4096)).len();
    assert!(bytes < frame::MAX_REQUEST as usize, "{bytes}");
    let snapshot = |count| {
        let answer = Response::Snapshot(Advertise { offers: offers(count), ..advertise() });
        ResponseMessage { answer, steps: Vec::new() }.validate()
    };
    check(snapshot(256), "ok");
    check(snapshot(257), "TooLarge");
    let answer = |count| {
        let offers = vec![Signed::new(published(), &supernode()); count];
        let answer = PublishedFlavours { offers, partial: false };
        ResponseMessage { answer: Response::Published(answer), steps: Vec::new() }
    };
    check(answer(256).validate(), "ok");
    check(answer(257).validate(), "TooLarge");
    let bytes = codec::encode(&answer(256)).len();
    assert!(bytes < frame::MAX_ANSWER as usize / 2, "{bytes}");
}

#[test]
fn as_many_ordinary_offers_as_one_message_may_have_fit_its_frame() {
    // Nodes send more offers in several messages, with `more` set in all but the last.
    let signed = FeedOffer::Signed(Box::new(Signed::new(published(), &supernode())));
    for offer in [FeedOffer::Direct(Box::new(flavour())), signed] {
        let offers = vec![offer; MAX_LIST as usize];
        let request = Request::Advertise(Advertise { offers, ..advertise() });
        let bytes = codec::encode(&RequestMessage { request, tell: true }).len();
        assert!(bytes < frame::MAX_REQUEST as usize, "{bytes}");
    }
}

#[test]
fn the_partners_of_a_whole_message_fit_its_frame() {
    let request = Request::Partners(Partners { partners: vec![partner(PartnerState::On); MAX_PARTNERS], report: None });
    let bytes = codec::encode(&RequestMessage { request, tell: false }).len();
    assert!(bytes < frame::MAX_REQUEST as usize, "{bytes}");
}

#[test]
fn answers_are_bounded() {
    let answer = |answer| ResponseMessage { answer, steps: Vec::new() }.validate();
    check(answer(Response::Dead(vec![ContractId([0; 16]); 4096])), "ok");
    check(answer(Response::Dead(vec![ContractId([0; 16]); 4097])), "TooLarge");
    check(answer(Response::Refused(Refusal::new(Code::Closed, long(4096)))), "ok");
    check(answer(Response::Refused(Refusal::new(Code::Closed, long(4097)))), "TooLarge");
    let Response::Joined(joined) = named(response_messages(), "joined").answer else {
        panic!("the sample has another type")
    };
    let peers = |count| vec![Party { node: NodeId([0; 32]), addresses: Vec::new() }; count];
    check(answer(Response::Joined(rear_proto::message::Joined { peers: peers(256), ..joined.clone() })), "ok");
    check(answer(Response::Joined(rear_proto::message::Joined { peers: peers(257), ..joined })), "TooLarge");
    let response = |count| ResponseMessage { answer: Response::Released, steps: vec![steps().remove(0); count] };
    check(response(64).validate(), "ok");
    check(response(65).validate(), "TooLarge");
}

#[track_caller]
fn check_workload(outcome: &str, change: impl FnOnce(&mut Deployment)) {
    let mut workload = workload();
    change(&mut workload);
    let message = FabricRequestMessage {
        request: FabricRequest::deploy(workload, Default::default()),
        tell: false,
        version: None,
    };
    check(message.validate(), outcome);
}

#[test]
fn a_workload_is_bounded_and_can_be_run() {
    let port = |name: &str, port| Port { name: name.to_owned(), port };
    check_workload("ok", |workload| workload.name = long(63));
    check_workload("TooLarge", |workload| workload.name = long(64));
    for name in ["", "Web", "-web", "web-", "we b", "../web", "wéb"] {
        check_workload("Malformed", |workload| workload.name = name.to_owned());
    }
    check_workload("Malformed", |workload| workload.program = Program::Container(String::new()));
    check_workload("TooLarge", |workload| workload.program = Program::Container(long(257)));
    check_workload("Malformed", |workload| workload.ports = vec![port("http", 0)]);
    check_workload("Malformed", |workload| workload.ports = vec![port("http", 80), port("http", 81)]);
    check_workload("Malformed", |workload| workload.ports = vec![port("http", 80), port("https", 80)]);
    check_workload("TooLarge", |workload| workload.ports = (1..=17).map(|n| port(&format!("p{n}"), n)).collect());
    check_workload("ok", |workload| workload.args = many(128));
    check_workload("TooLarge", |workload| workload.args = many(129));
    check_workload("TooLarge", |workload| workload.args = vec![long(MAX_ARGUMENT + 1)]);
    check_workload("TooLarge", |workload| workload.args = vec![long(MAX_ARGUMENT); 5]);
    check_workload("Malformed", |workload| workload.args = vec!["a\0b".to_owned()]);
    check_workload("TooLarge", |workload| workload.env = (0..129).map(|n| (n.to_string(), String::new())).collect());
    check_workload("Malformed", |workload| workload.env = [("A=B".to_owned(), String::new())].into());
    check_workload("Malformed", |workload| workload.env = [(String::new(), String::new())].into());
    check_workload("TooLarge", |workload| workload.reach = many(65));
}

#[test]
fn a_report_on_many_volumes_fits_a_request_or_says_that_it_is_incomplete() {
    let data = |count: usize| {
        let sizes = (0..count).map(|number| (format!("{number:080}"), u64::MAX));
        let warnings = vec![long(200); count / 5];
        DataStatus { state: None, used: sizes.clone().collect(), capacities: sizes.collect(), warnings }
    };
    let message = |data| {
        let status = Status::Failed { reason: long(4096).into() };
        FabricRequestMessage::from(status_request(Report { status, data }))
    };
    assert_eq!(data(1000).within_limits(), data(1000));
    check(message(data(2000)).validate(), "TooLarge");

    let shortened = data(2000).within_limits();
    assert!(shortened.warnings.last().unwrap().contains("too many volumes or warnings"));
    let message = message(shortened);
    check(message.validate(), "ok");
    assert!(rear_proto::wire::codec::size(&message) < rear_proto::wire::frame::MAX_REQUEST as usize);
}

#[test]
fn the_accounts_of_a_workload_are_bounded() {
    let deploy = |name: &str, count| {
        let values = [("CERTIFICATE".to_owned(), long(7800))].into();
        let account = Account { id: kernel::Key([1; 16]), service: "postgres".to_owned(), ports: Vec::new(), values };
        let accounts = vec![NamedAccount { name: name.to_owned(), account }; count];
        Deploy { workload: workload(), options: Default::default(), accounts }.validate()
    };
    check(deploy("db", 6), "ok");
    check(deploy("db", 7), "TooLarge");
    check(deploy("../db", 1), "Malformed");
}

#[test]
fn fabric_messages_are_bounded() {
    let message = |request| FabricRequestMessage { request, tell: false, version: None }.validate();
    let name = || "web".to_owned();
    check(
        message(FabricRequest::Undeploy(Undeploy { workload: "../x".to_owned(), keep: Keep::Data, wants_log: false })),
        "Malformed",
    );
    check(message(FabricRequest::Logs { workload: name(), from: 0, wait: Span(u64::MAX) }), "TooLarge");
    let failed = |bytes| Status::Failed { reason: long(bytes).into() };
    check(message(status_request(status_report(failed(4096)))), "ok");
    check(message(status_request(status_report(failed(4097)))), "TooLarge");
    let response = |answer| FabricResponseMessage { answer, steps: Vec::new(), version: None }.validate();
    let lines = |count, bytes| {
        let line = LogLine { seq: 0, stderr: false, text: long(bytes) };
        FabricResponse::Logs { lines: vec![line; count], next: 0 }
    };
    check(response(lines(4096, 1)), "ok");
    check(response(lines(4097, 1)), "TooLarge");
    check(response(lines(1, MAX_LINE + 1)), "TooLarge");
    check(
        response(FabricResponse::ResourceOffer(Box::new(ResourceOffer { runtimes: many(65), ..Default::default() }))),
        "TooLarge",
    );
    check(response(FabricResponse::Missing(Digest([0; 32]))), "ok");
}

#[test]
fn signed_values_over_their_limits_do_not_open() {
    let signer = buyer();
    #[track_caller]
    fn opens<T: Signable>(value: T, signer: &rear_proto::Signer) -> bool {
        let signed: Signed<T> = codec::decode(&codec::encode(&Signed::new(value, signer))).unwrap();
        signed.open(&signer.id()).is_ok()
    }
    let order = |change: fn(&mut rear_proto::Order)| {
        let mut order = order(Mode::Direct);
        change(&mut order);
        opens(order, &buyer())
    };
    assert!(order(|_| {}));
    assert!(!order(|order| order.term = Span::ZERO));
    assert!(!order(|order| order.term = Span(u64::MAX)));
    assert!(!order(|order| order.activate_within = Span(u64::MAX)));
    assert!(!order(|order| order.partition = Resources::default()));
    assert!(!order(|order| order.seller = order.buyer));
    assert!(!order(|order| order.ceiling.amount = Money(u64::MAX)));

    let list = |count| IssuerList { issuers: vec![NodeId([0; 32]); count], ..issuer_list() };
    assert!(opens(list(64), &signer));
    assert!(!opens(list(65), &signer));
    let revoked = |count| {
        let revocation = Revocation { node: NodeId([0; 32]), until: Time(0) };
        Descriptor { revoked: vec![revocation; count], ..descriptor().claimed().cloned().unwrap() }
    };
    assert!(opens(revoked(2048), &signer));
    assert!(!opens(revoked(2049), &signer));
    // The largest description fits a HELLO.
    assert!(Signed::new(revoked(2048), &signer).bytes().len() < frame::MAX_REQUEST as usize / 2);
}
