//! Tests of the queries that capacity digests save: which partners are skipped, and when they are queried after all.

use crate::{
    digests::*,
    net::{three::*, *},
};
use discovery::{Config, Effect, Input, PartnerQueryCounts};
use kernel::{FlavourId, Manager as _, RequestId, Span, Ticket};
use manager_messages::{OfferQuery, ToDiscovery};
use rear_proto::{
    Code, Kind, Money, Request, Response, Selector, Trace,
    local::Caller,
    membership::Role,
    message::{List, Scope},
    price::Rate,
};

/// Returns REAR's request to search other nodes.
const fn discover(request: RequestId, selector: Selector, ceiling: Option<Rate>, exclude: Vec<FlavourId>) -> Input {
    Input::Manager(ToDiscovery::Discover {
        request,
        selector,
        ceiling,
        k: 4,
        exclude,
        with_data: None,
        standby: false,
        trace: Trace::None,
    })
}

#[test]
fn partner_without_a_match_is_not_queried() {
    let mut net = world();
    offers(&mut net, 4, 1);
    settle(&mut net);
    let mut other = offer(&net.nodes[SG], 2, 2, 1);
    let Kind::K8Slice(slice) = &mut other.kind else { panic!("expected a slice") };
    slice.architecture = "arm64".to_owned();
    net.own(SG, other);
    settle(&mut net);
    assert!(queries_first(&mut net, "cpu>=4"));
    assert!(!queries_first(&mut net, "arch=arm64"));
    assert_eq!((net.sent(SC, SP), net.sent(SC, SG)), (vec![], vec!["LIST_FLAVOURS"]));
    assert_eq!(query_counts(&net), PartnerQueryCounts { sent: 2, saved: 2, after_all: 0 });
}

#[test]
fn skipped_partners_are_queried_if_no_other_has_a_match() {
    let mut net = world();
    offers(&mut net, 2, 1);
    net.own(SG, offer(&net.nodes[SG], 2, 4, 1));
    settle(&mut net);
    // The new offer has not been announced yet when the query starts.
    offers(&mut net, 5, 2);
    assert!(!queries_first(&mut net, "cpu>=5"));
    assert_eq!(query_counts(&net), PartnerQueryCounts { sent: 2, saved: 0, after_all: 2 });
    let seen = |net: &Net| net.view(SC).into_iter().map(|(via, _, changes)| (via, changes)).collect::<Vec<_>>();
    assert_eq!(seen(&net), [(net.nodes[SP].id, 2)]);
    // Gamma's digest promises capacity that is gone, and beta's digest does not show its new capacity yet.
    net.own(SG, offer(&net.nodes[SG], 2, 7, 2));
    net.pass(GROWTH);
    net.own(SG, offer(&net.nodes[SG], 2, 1, 3));
    offers(&mut net, 7, 3);
    net.log.clear();
    net.discover(SC, "cpu>=7");
    assert_eq!((net.sent(SC, SP).len(), net.sent(SC, SG).len()), (1, 1));
    assert_eq!(seen(&net), [(net.nodes[SP].id, 3)]);
}

#[test]
fn member_sees_new_offers_of_skipped_partners() {
    let mut net = world();
    let member = net.node(domain(1), Role::Node, everything());
    net.connect(member, SC);
    offers(&mut net, 4, 1);
    settle(&mut net);
    // Alpha's candidate of beta is outdated: beta's last digest ruled it out, but beta has grown since.
    assert!(queries_first(&mut net, "cpu>=4"));
    offers(&mut net, 2, 2);
    net.pass(SHRINK);
    offers(&mut net, 8, 3);
    net.discover(member, "cpu>=4");
    let found: Vec<_> = net.view(member).into_iter().map(|(.., changes)| changes).collect();
    assert_eq!((found, query_counts(&net).after_all), (vec![3], 2));
}

#[test]
fn query_sent_after_all_does_not_count_as_saved() {
    let mut net = world();
    let member = net.node(domain(1), Role::Node, everything());
    net.connect(member, SC);
    offers(&mut net, 4, 1);
    settle(&mut net);
    net.discover(member, "cpu>=8");
    assert_eq!(query_counts(&net), PartnerQueryCounts { sent: 2, saved: 0, after_all: 2 });
}

#[test]
fn silent_partner_leaves_time_for_skipped_ones() {
    let mut net = world();
    offers(&mut net, 2, 1);
    net.own(SG, offer(&net.nodes[SG], 2, 8, 1));
    settle(&mut net);
    offers(&mut net, 8, 2);
    let is_gammas = |packet: &Packet| packet.to == SG;
    let selector = "cpu>=8".parse().unwrap();
    let discover = Input::Discover { ticket: Ticket(0), selector, k: 4, explain: false };
    net.handle_over(SC, discover, |packet| if is_gammas(packet) { Delivery::Lose } else { Delivery::Arrive });
    assert_eq!(net.view(SC), []);
    net.pass(Config::default().list_deadline.divided(2));
    assert_eq!(net.view(SC).len(), 1);
}

#[test]
fn too_old_candidates_do_not_prevent_querying_skipped_partners() {
    let mut net = world();
    offers(&mut net, 2, 1);
    net.own(SG, offer(&net.nodes[SG], 2, 8, 1));
    settle(&mut net);
    net.discover(SC, "cpu>=8");
    net.pass(Span::secs(40));
    offers(&mut net, 8, 2);
    let request = RequestId(1);
    let selector: Selector = "cpu>=8".parse().unwrap();
    let is_gammas = |packet: &Packet| packet.to == SG;
    let find = Input::Manager(ToDiscovery::Find {
        request,
        pick: OfferQuery::Matching(selector.clone()),
        k: 4,
        max_age: Span::secs(30),
    });
    net.handle(SC, find);
    let discover = discover(request, selector, None, Vec::new());
    net.handle_over(SC, discover, |packet| if is_gammas(packet) { Delivery::Lose } else { Delivery::Arrive });
    // Gamma's offer is known and still valid, but it was reported too long ago to be tried.
    assert_eq!(net.view(SC).len(), 1);
    net.pass(Config::default().list_deadline.divided(2));
    assert_eq!(net.view(SC).len(), 2);
}

#[test]
fn too_expensive_candidates_do_not_prevent_querying_skipped_partners() {
    for (ceiling, after_all) in [(None, 0), (Some("2EUR/h"), 0), (Some("0.5EUR/h"), 1)] {
        let mut net = world();
        offers(&mut net, 2, 1);
        net.own(SG, offer(&net.nodes[SG], 2, 8, 1));
        settle(&mut net);
        let mut cheap = offer(&net.nodes[SP], 1, 8, 2);
        cheap.price.amount = Money(500_000);
        net.own(SP, cheap);
        let ceiling = ceiling.map(|text| text.parse().unwrap());
        net.handle(SC, discover(RequestId(1), "cpu>=8".parse().unwrap(), ceiling, Vec::new()));
        assert_eq!(
            (query_counts(&net).after_all, net.view(SC).len()),
            (after_all, 1 + after_all as usize),
            "{ceiling:?}"
        );
    }
}

#[test]
fn partner_with_an_expired_digest_is_queried() {
    let mut net = world();
    offers(&mut net, 2, 1);
    settle(&mut net);
    pass_without_digests(&mut net, HEARTBEAT.times(2));
    assert!(!queries_first(&mut net, "cpu>=8"));
    pass_without_digests(&mut net, HEARTBEAT);
    assert!(queries_first(&mut net, "cpu>=8"), "a digest must expire after three heartbeats");
    net.pass(HEARTBEAT);
    assert!(!queries_first(&mut net, "cpu>=8"));
}

#[test]
fn supernode_with_a_possible_match_is_queried() {
    let mut net = world();
    let second = net.node(domain(2), Role::Supernode, everything());
    net.partners();
    net.connect(SC, second);
    net.own(second, offer(&net.nodes[second], 9, 8, 1));
    settle(&mut net);
    net.discover(SC, "cpu>=8");
    assert_eq!((net.sent(SC, SP), net.sent(SC, second)), (vec![], vec!["LIST_FLAVOURS"]));
}

#[test]
fn old_digests_are_ignored_after_refusals() {
    let mut net = world();
    offers(&mut net, 2, 1);
    settle(&mut net);
    let wider = |net: &mut Net, exclude: Vec<FlavourId>| {
        let before = query_counts(net).after_all;
        net.handle(SC, discover(RequestId(1), "cpu>=8".parse().unwrap(), None, exclude));
        query_counts(net).after_all - before
    };
    // The first query skips both partners and then queries them after all; the second queries both at once.
    assert_eq!((wider(&mut net, vec![]), wider(&mut net, vec![FlavourId([9; 16])])), (2, 0));
}

#[test]
fn candidates_ruled_out_by_a_digest_are_dropped() {
    let mut net = world();
    offers(&mut net, 8, 1);
    settle(&mut net);
    assert!(queries_first(&mut net, "cpu>=8"));
    assert_eq!(net.view(SC).len(), 1);
    offers(&mut net, 2, 2);
    net.pass(SHRINK);
    assert!(!queries_first(&mut net, "cpu>=8"));
    assert_eq!(net.view(SC), vec![]);
    // Members don't see it, either.
    let member = Input::PeerRequest {
        ticket: Ticket(1),
        from: kernel::NodeId([77; 32]),
        caller: Caller::Member(Role::Node),
        request: Box::new(Request::List(List { scope: Scope::Partners, ..list(9, "cpu>=8", 4) })),
        trace: Trace::None,
    };
    net.handle(SC, member);
    let answers: Vec<_> = net.nodes[SC].answers.iter().map(|(_, answer)| answer.clone()).collect();
    assert!(matches!(answers.as_slice(), [Response::Flavours(none)] if none.flavours.is_empty() && !none.partial));
}

#[test]
fn explanation_names_partners_without_a_match() {
    let mut net = world();
    offers(&mut net, 2, 1);
    settle(&mut net);
    let selector: Selector = "cpu>=8".parse().unwrap();
    let now = net.now;
    let mut out = Vec::new();
    let explain = Input::Discover { ticket: Ticket(1), selector, k: 9, explain: true };
    net.nodes[SC].manager.handle(now, explain, &mut out);
    // An explanation requests all offers, so a partner with any offers is queried first, and the others after all.
    let mut asked = Vec::new();
    let found = loop {
        let respond = out.iter().find_map(|effect| match effect {
            Effect::Respond { found, .. } => Some(found.remarks.clone()),
            _ => None,
        });
        if let Some(remarks) = respond {
            break remarks;
        }
        let request_id = out.iter().find_map(|effect| match effect {
            Effect::SendRequest { request_id, to, .. } => Some((*request_id, to.node)),
            _ => None,
        });
        let (request_id, from) = request_id.unwrap();
        asked.push(from);
        out.clear();
        let refused = Input::PeerResponse { request_id, from, answer: Err(Code::Unavailable.into()), took: Span::ZERO };
        net.nodes[SC].manager.handle(now, refused, &mut out);
    };
    assert_eq!(asked, [net.nodes[SP].id, net.nodes[SG].id]);
    let says = |name| format!("domain {name} reports no matching offers");
    assert_eq!(found, [says("beta"), says("gamma")]);
}
