//! One sample of every message, each with a name that never changes.

use std::collections::BTreeMap;

use kernel::{ContractId, Digest, FlavourId, Key, QueryId, Span};
use rear_proto::{
    CapacityDigest, Epoch,
    capacity::{DigestBuilder, Group, Words},
    contract::{Endorsement, Mode},
    data::{DataOptions, DataStatus, DataTerms, Keep, StopOrder, VolumeState},
    fabric::{
        FabricRequest, FabricRequestMessage, FabricResponse, FabricResponseMessage, Report, ResourceOffer,
        StatusUpdate, Undeploy, Undeployed,
    },
    lending::NoticeCause,
    liqo::Obstacle,
    membership::Role,
    message::{
        Accept, Accepted, Access, Advertise, EndReason, FeedAck, FeedOffer, Flavours, Hello, Join, Joined, Keepalive,
        KnownMember, List, Partners, PoolReport, PublishedFlavours, PurchaseRequest, Received, Refresh, Release, Renew,
        Request, RequestMessage, Reserve, Response, ResponseMessage, Scope, Subscribe, Withdraw, Withdrawn,
    },
    partner::{DomainNames, PartnerState},
    refusal::{Code, Refusal},
    signed::Signed,
    story::{Action, Step, StepManager, StepNode},
    usage::{Month, UsageStatement},
    user::Roster,
    workload::{Cause, Deployment, LogLine, Port, Program, Reason, Restart, Status},
};

use super::*;

type Named<T> = Vec<(&'static str, T)>;

fn report() -> PoolReport {
    let names = DomainNames {
        own: vec!["chem".to_owned()],
        others: ["astro".to_owned(), "bio".to_owned()].into(),
        former: ["astro".to_owned()].into(),
        is_partial: false,
    };
    PoolReport { number: (2, 7), names }
}

pub fn requests() -> Named<Request> {
    let now = NOW;
    let deadline = Span::secs(5);
    let list = List {
        query: QueryId([20; 16]),
        selector:
            "cpu>=2, memory in 1Gi..4Gi, cpu<=64, gpu=0, price<=0.10EUR/h, latency<=50, arch=amd64, kind=K8Slice, \
                   location=IT, domain in (beta, gamma), tags not in (slow), property.rack=\"r 12\""
                .parse()
                .unwrap(),
        limit: 32,
        scope: Scope::Domain,
        exclude: vec![FlavourId([21; 16])],
        hops_left: 3,
        trail: vec![[22; 16]],
        deadline,
        only: None,
        with_data: Some(FlavourId([8; 16])),
        with_busy: false,
    };
    vec![
        ("hello", Request::Hello(hello())),
        ("hello-stranger", Request::Hello(non_member())),
        ("join", Request::Join(Join { secret: [23; 16], node: buyer().id(), role: Role::Node })),
        ("list", Request::List(list.clone())),
        ("list-partners", Request::List(List { scope: Scope::Partners, trail: Vec::new(), ..list.clone() })),
        ("list-own", Request::List(List { scope: Scope::Own, selector: "".parse().unwrap(), ..list })),
        (
            "reserve",
            Request::Reserve(Reserve {
                now,
                deadline,
                endorsement: Endorsement::Member(credentials(buyer().id())),
                order: Signed::new(order(Mode::Direct), &buyer()),
                age: None,
            }),
        ),
        (
            "purchase",
            Request::Purchase(PurchaseRequest { now, deadline, purchase: held().purchase, age: Some(Span::secs(1)) }),
        ),
        ("renew", Request::Renew(Renew { now, deadline, request: Signed::new(renewal_request(), &buyer()) })),
        (
            "release",
            Request::Release(Release {
                key: Key([10; 16]),
                buyer: buyer().id(),
                reason: EndReason::Lost,
                vacate: true,
                withdraw_standby: false,
            }),
        ),
        (
            "keepalive",
            Request::Keepalive(Keepalive { contracts: vec![ContractId([24; 16])], shares: vec![share_terms()] }),
        ),
    ]
    .into_iter()
    .chain(border_requests())
    .collect()
}

/// Requests that supernodes, partners and catalogues send.
fn border_requests() -> Named<Request> {
    let endorsement = vouched([11; 32]);
    let order = Signed::new(order(Mode::Direct), &buyer());
    let states = [PartnerState::On, PartnerState::Suspended, PartnerState::Removed];
    vec![
        (
            "reserve-vouched",
            Request::Reserve(Reserve { now: NOW, deadline: Span::secs(5), endorsement, order, age: None }),
        ),
        (
            "accept",
            Request::Accept(Accept {
                secret: [23; 16],
                credentials: supernode_credentials(),
                descriptor: Some(descriptor()),
                addresses: party(supernode().id()).addresses,
                message: "hello".to_owned(),
                pool: Some((kernel::FederationId([5; 32]), "campus".to_owned())),
            }),
        ),
        ("partners", Request::Partners(Partners { partners: states.map(partner).to_vec(), report: Some(report()) })),
        ("advertise", Request::Advertise(advertise())),
        (
            "refresh",
            Request::Refresh(Refresh { feed: 300, number: 8, offers: vec![FeedOffer::Direct(Box::new(flavour()))] }),
        ),
        ("withdraw", Request::Withdraw(Withdraw { feed: 300, number: 9, offers: withdrawn() })),
        (
            "subscribe",
            Request::Subscribe(Subscribe { selector: "cpu>=2, location=IT".parse().unwrap(), within: Span::secs(60) }),
        ),
        ("capacity-digest", Request::CapacityDigest(capacity_digest())),
        ("statement", Request::Statement(Box::new(federating::statement()))),
        ("minutes", Request::Minutes(federating::minutes())),
        ("keeping", Request::Keeping(Box::new(federating::keeping()))),
        (
            "delete-folder",
            Request::DeleteFolder(rear_proto::message::DeleteFolder { secret: kernel::Digest([7; 32]), hops: 3 }),
        ),
    ]
}

/// A digest of two offers in different places, and of a group about which little is known.
pub fn capacity_digest() -> CapacityDigest {
    let elsewhere = Location { country: Some("FR".to_owned()), ..Location::default() };
    let mut gathering = DigestBuilder::default();
    gathering.add(Group::of(&flavour()));
    gathering.add(Group::of(&Flavour { location: Some(elsewhere), ..flavour() }));
    gathering.fit();
    let nothing = Group { kinds: Words::Any, properties: None, price: None, ..gathering.groups()[0].clone() };
    CapacityDigest {
        number: Epoch { starts: 3, changes: 300 },
        domain: flavour().domain,
        groups: gathering.groups().iter().cloned().chain([nothing]).collect(),
        everything: false,
        expires_in: Span::secs(180),
    }
}

pub fn advertise() -> Advertise {
    let signed = FeedOffer::Signed(Box::new(Signed::new(published(), &supernode())));
    Advertise { feed: 300, number: 7, offers: vec![FeedOffer::Direct(Box::new(flavour())), signed], more: true }
}

fn withdrawn() -> Vec<Withdrawn> {
    [None, Some(viewer())].map(|viewer| Withdrawn { viewer, flavour: FlavourId([27; 16]) }).to_vec()
}

pub fn request_messages() -> Named<RequestMessage> {
    let message = |request| RequestMessage { request, tell: true };
    requests().into_iter().map(|(name, request)| (name, message(request))).collect()
}

fn hello() -> Hello {
    let member = KnownMember {
        certificate: credentials(seller().id()).certificate,
        addresses: party(seller().id()).addresses,
        name: Some("server".to_owned()),
    };
    let user = "mira".parse().unwrap();
    let roster = Roster { users: [(seller().id(), user)].into(), limits: [(user, resources("8", "16Gi", 100))].into() };
    let usage = UsageStatement {
        month: Month { year: 2026, number: 3 },
        at: NOW,
        by: (domain_key(), buyer().id()),
        with: (kernel::DomainKey([9; 32]), supernode().id()),
        used: Default::default(),
    };
    Hello {
        credentials: Some(credentials(buyer().id())),
        descriptor: Some(descriptor()),
        addresses: party(buyer().id()).addresses,
        now: NOW,
        number: Some(Epoch { starts: 3, changes: 7 }),
        is_unanswered: true,
        known_members: vec![member],
        name: Some("laptop".to_owned()),
        outer_addresses: vec!["/dns/edge.example.org/tcp/7401".to_owned()],
        roster: Some(Box::new(roster)),
        access: Some(Access::Denied),
        received: Some(Received { last: Some(Epoch { starts: 300, changes: 7 }) }),
        usage: vec![Signed::new(usage, &buyer())],
    }
}

fn non_member() -> Hello {
    Hello { now: NOW, ..Hello::default() }
}

pub fn steps() -> Vec<Step> {
    vec![
        Step {
            action: Action::ListSent,
            node: StepNode::Node(buyer().id()),
            manager: StepManager::DM,
            at: Span::millis(3),
        },
        Step {
            action: Action::WorkloadDeployed,
            node: StepNode::Behind("P".to_owned()),
            manager: StepManager::VFM,
            at: Span::millis(300),
        },
    ]
}

pub fn answers() -> Named<Response> {
    let joined = Joined {
        credentials: credentials(buyer().id()),
        descriptor: Some(descriptor()),
        peers: vec![party(seller().id())],
        secret: Some([9; 32]),
        has_user: true,
    };
    let flavours = Flavours { flavours: flavours(), partial: true, silent: 2 };
    vec![
        ("hello", Response::Hello(hello())),
        ("joined", Response::Joined(joined)),
        ("flavours", Response::Flavours(flavours)),
        ("reserved", Response::Reserved(held().reserved)),
        ("contract-direct", Response::Contract(Signed::new(contract(Mode::Direct), &seller()))),
        ("contract-hold", Response::Contract(Signed::new(contract(Mode::Hold), &seller()))),
        ("renewed", Response::Renewed(Signed::new(renewal(), &seller()))),
        ("released", Response::Released),
        ("dead", Response::Dead(vec![ContractId([24; 16])])),
        ("refused", Response::Refused(Refusal::new(Code::Overloaded, "too much").retry_after(Span::secs(2)))),
        ("refused-plain", Response::Refused(Refusal::new(Code::NotFound, "what was asked for is not here"))),
        ("contract-vouched", Response::Contract(Signed::new(contract_abroad(), &seller()))),
        (
            "accepted",
            Response::Accepted(Accepted {
                credentials: supernode_credentials(),
                descriptor: Some(descriptor()),
                addresses: party(supernode().id()).addresses,
                pool: Some((kernel::FederationId([5; 32]), "campus".to_owned())),
            }),
        ),
        ("noted", Response::Noted),
        ("taken", Response::Taken(FeedAck { next: 300 })),
        ("snapshot", Response::Snapshot(advertise())),
        (
            "published",
            Response::Published(PublishedFlavours {
                offers: vec![Signed::new(published(), &supernode())],
                partial: true,
            }),
        ),
        ("minutes", Response::Minutes(federating::minutes())),
        ("deleted", Response::Deleted(vec![kernel::FlavourId([8; 16])])),
    ]
}

pub fn response_messages() -> Named<ResponseMessage> {
    let response = |answer| ResponseMessage { answer, steps: steps() };
    answers().into_iter().map(|(name, answer)| (name, response(answer))).collect()
}

pub fn workload() -> Deployment {
    Deployment {
        name: "web-1".to_owned(),
        program: Program::Component { digest: Digest([25; 32]), size: 123_456, mounts: Default::default() },
        resources: resources("500m", "64Mi", 1),
        ports: vec![Port { name: "http".to_owned(), port: 80 }],
        args: vec!["--quiet".to_owned()],
        env: BTreeMap::from([("GREETING".to_owned(), "hello".to_owned())]),
        restart: Restart::OnFailure,
        wall: Some(Span::secs(60)),
        reach: vec!["example.org:443".to_owned()],
        purpose: rear_proto::workload::Purpose::Other,
    }
}

pub fn status_report(status: Status) -> Report {
    let sizes = |bytes| BTreeMap::from([("data".to_owned(), bytes)]);
    let warnings = vec!["nearly full".to_owned()];
    Report {
        status,
        data: DataStatus { state: Some(VolumeState::Present), used: sizes(7), capacities: sizes(8), warnings },
    }
}

pub fn status_request(report: Report) -> FabricRequest {
    let notice = Some((Span::secs(30), NoticeCause::Pause));
    let eviction = Some("too loud".to_owned());
    FabricRequest::Status(Box::new(StatusUpdate { workload: "web-1".to_owned(), report, notice, eviction }))
}

pub fn fabric_request_messages() -> Named<FabricRequestMessage> {
    let name = || "web-1".to_owned();
    let status = |status| status_request(status_report(status));
    let options = DataOptions {
        allowance: 1 << 30,
        resumes: true,
        stop_order: Some(StopOrder::new(Key([2; 16]), 2)),
        application: "shop".parse().ok(),
        burstable: [true, false, true].into_iter().collect(),
        ..DataOptions::default()
    };
    let oci = Deployment {
        program: Program::Container("docker.io/library/nginx:1.27".to_owned()),
        restart: Restart::Always,
        wall: None,
        ..workload()
    };
    let service = Deployment { program: Program::Account { service: "postgres".to_owned() }, ..workload() };
    let requests = vec![
        ("resource-request", FabricRequest::open(ContractId([24; 16]))),
        ("deploy-wasm", FabricRequest::deploy(workload(), Default::default())),
        ("deploy-oci", FabricRequest::deploy(oci, options)),
        ("deploy-service", FabricRequest::deploy(service, Default::default())),
        ("undeploy", FabricRequest::Undeploy(Undeploy { workload: name(), keep: Keep::Data, wants_log: false })),
        ("status-starting", status(Status::Starting)),
        ("status-running", status(Status::Running)),
        ("status-succeeded", status(Status::Succeeded)),
        ("status-failed", status(Status::Failed { reason: Reason::new(Cause::Exited(1), "exit 1") })),
        ("status-backing-off", status(Status::BackingOff { reason: "exit 1".into(), delay: Span::secs(1) })),
        ("status-stopped", status(Status::Stopped)),
        ("logs", FabricRequest::Logs { workload: name(), from: 7, wait: Span::secs(10) }),
        ("close", FabricRequest::Close),
        ("returned", FabricRequest::Returned),
    ];
    let message =
        |request| FabricRequestMessage { request, tell: true, version: Some(Epoch { starts: 1, changes: 2 }) };
    requests.into_iter().map(|(name, request)| (name, message(request))).collect()
}

pub fn fabric_response_messages() -> Named<FabricResponseMessage> {
    let line = |seq, stderr| LogLine { seq, stderr, text: "ready".to_owned() };
    let answers = vec![
        (
            "resource-offer",
            FabricResponse::ResourceOffer(Box::new(ResourceOffer {
                resources: resources("1", "1Gi", 1),
                runtimes: vec!["wasm".to_owned()],
                data: Some(DataTerms { kept_for: Span::secs(60), is_there: true, becomes_overdue: true }),
                longest_grace: Span::secs(30),
                notice: None,
                liqo: Some(Err(Obstacle::Relay)),
            })),
        ),
        ("deployed", FabricResponse::Deployed(status_report(Status::Starting))),
        ("missing", FabricResponse::Missing(Digest([25; 32]))),
        ("logs", FabricResponse::Logs { lines: vec![line(7, false), line(8, true)], next: 9 }),
        ("done", FabricResponse::Done),
        (
            "undeployed",
            FabricResponse::Undeployed(Undeployed {
                used: [("data".to_owned(), 7)].into(),
                lines: vec![line(7, false)],
            }),
        ),
        ("refused", FabricResponse::Refused(Refusal::new(Code::Closed, "the contract is over"))),
    ];
    let response =
        |answer| FabricResponseMessage { answer, steps: steps(), version: Some(Epoch { starts: 1, changes: 2 }) };
    answers.into_iter().map(|(name, answer)| (name, response(answer))).collect()
}
