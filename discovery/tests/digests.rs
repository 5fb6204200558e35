//! Tests of capacity digests: their receivers, their content and their timing.

use crate::net::{three::*, *};
use discovery::{Config, Input, PartnerQueryCounts, config::Expose};
use kernel::Span;
use manager_messages::ToDiscovery;
use rear_proto::{CapacityDigest, Code, Kind, Money, Request, Response, membership::Role};

/// The delays for growth and for a decrease, and the heartbeat.
pub(super) const GROWTH: Span = Span::millis(100);
pub(super) const SHRINK: Span = Span::secs(10);
pub(super) const HEARTBEAT: Span = Span::secs(180);

pub(super) fn world() -> Net {
    world_with(everything())
}

pub(super) fn settle(net: &mut Net) {
    net.pass(Span::secs(30));
    (net.log, net.digests) = Default::default();
}

/// Sets beta's offer to this capacity.
pub(super) fn offers(net: &mut Net, cpu: u64, changes: u64) {
    let flavour = offer(&net.nodes[SP], 1, cpu, changes);
    net.own(SP, flavour);
}

/// Returns the digests sent since the log was cleared.
pub(super) fn digests_sent(net: &Net, from: usize, to: usize) -> Vec<&CapacityDigest> {
    net.digests
        .iter()
        .filter(|(sender, receiver, _)| (*sender, *receiver) == (from, to))
        .map(|(.., digest)| digest)
        .collect()
}

pub(super) fn may_have(digest: &CapacityDigest, text: &str) -> bool {
    digest.may_have(&text.parse().unwrap())
}

/// Returns whether alpha's supernode queries beta's for these offers at first, not only after all others have failed.
pub(super) fn queries_first(net: &mut Net, text: &str) -> bool {
    let before = query_counts(net);
    net.log.clear();
    net.discover(SC, text);
    let after = query_counts(net);
    let first = (after.sent - before.sent) - (after.after_all - before.after_all);
    let is_list = |request: &Request| matches!(request, Request::List(_));
    let asked = net.log.iter().filter(|(from, _, request)| *from == SC && is_list(request)).map(|(_, to, _)| *to);
    let queries_first = asked.take(first as usize).any(|to| to == SP);
    net.pass(Span::ZERO);
    queries_first
}

pub(super) const fn is_digest(packet: &Packet) -> bool {
    matches!(packet.request, Request::CapacityDigest(_))
}

/// Advances time while all digests are lost.
pub(super) fn pass_without_digests(net: &mut Net, span: Span) {
    net.pass_over(span, |packet| if is_digest(packet) { Delivery::Lose } else { Delivery::Arrive });
}

pub(super) fn query_counts(net: &Net) -> PartnerQueryCounts {
    net.nodes[SC].manager.partner_lists()
}

#[test]
fn partner_gets_a_digest_on_connect_and_at_each_heartbeat() {
    let mut net = world();
    offers(&mut net, 4, 1);
    net.pass(Span::ZERO);
    let first = digests_sent(&net, SP, SC);
    assert!(first.len() == 1, "{first:#?}");
    assert!(may_have(first[0], "cpu>=4"), "{first:#?}");
    assert!(!may_have(first[0], "cpu>=5"), "{first:#?}");
    assert!(rear_proto::wire::codec::encode(first[0]).len() < 200);
    settle(&mut net);
    net.pass(Span::secs(3600));
    assert_eq!(
        (digests_sent(&net, SP, SC).len(), digests_sent(&net, SC, SP).len(), digests_sent(&net, SP, P).len()),
        (20, 20, 0)
    );
    let numbers: Vec<_> = digests_sent(&net, SP, SC).iter().map(|digest| digest.number).collect();
    assert!(numbers.is_sorted_by(|a, b| a < b));
}

#[test]
fn growth_is_sent_after_a_short_delay_in_one_digest() {
    let mut net = world();
    offers(&mut net, 2, 1);
    settle(&mut net);
    for (cpu, changes) in [(3, 2), (4, 3), (6, 4)] {
        offers(&mut net, cpu, changes);
        net.pass(Span::millis(30));
    }
    assert!(digests_sent(&net, SP, SC).is_empty());
    assert!(!queries_first(&mut net, "cpu>=6"));
    net.pass(Span::millis(10));
    assert_eq!(digests_sent(&net, SP, SC).len(), 1);
    assert!(queries_first(&mut net, "cpu>=6"));
}

#[test]
fn lower_price_counts_as_growth() {
    let mut net = world();
    offers(&mut net, 8, 1);
    settle(&mut net);
    assert!(!queries_first(&mut net, "cpu>=8, price<=0.50EUR/h"));
    let mut cheap = offer(&net.nodes[SP], 1, 8, 2);
    cheap.price.amount = Money(500_000);
    net.own(SP, cheap);
    net.pass(GROWTH);
    assert!(queries_first(&mut net, "cpu>=8, price<=0.50EUR/h"));
}

#[test]
fn decrease_is_sent_late_and_growth_soon() {
    let mut net = world();
    offers(&mut net, 8, 1);
    settle(&mut net);
    offers(&mut net, 2, 2);
    net.pass(Span::secs(5));
    // Until the decrease is announced, such queries get empty responses.
    assert!(digests_sent(&net, SP, SC).is_empty());
    assert!(queries_first(&mut net, "cpu>=8"));
    let mut other = offer(&net.nodes[P], 7, 1, 3);
    let Kind::K8Slice(slice) = &mut other.kind else { panic!("expected a slice") };
    slice.architecture = "arm64".to_owned();
    net.own(P, other);
    // The offer is advertised to the supernode within one second.
    net.pass(Span::secs(1).plus(GROWTH));
    assert_eq!(digests_sent(&net, SP, SC).len(), 1);
    assert!(queries_first(&mut net, "arch=arm64, cpu>=1"));
    assert!(queries_first(&mut net, "cpu>=8"));
    net.pass(Span::secs(4));
    assert_eq!(digests_sent(&net, SP, SC).len(), 2);
    assert!(queries_first(&mut net, "arch=arm64, cpu>=1"));
    assert!(!queries_first(&mut net, "cpu>=8"));
    assert!(queries_first(&mut net, "cpu>=2"));
}

#[test]
fn irrelevant_changes_send_no_digest() {
    let mut net = world();
    offers(&mut net, 8, 1);
    let small = |net: &Net, cpu, changes| offer(&net.nodes[SP], 2, cpu, changes);
    settle(&mut net);
    for changes in 2..50 {
        let flavour = small(&net, changes % 8, changes);
        net.own(SP, flavour);
        net.pass(Span::millis(500));
    }
    assert!(digests_sent(&net, SP, SC).len() <= 1, "{:?}", digests_sent(&net, SP, SC).len());
}

#[test]
fn constant_growth_claims_that_any_offer_may_exist() {
    let mut net = world();
    offers(&mut net, 1, 1);
    settle(&mut net);
    for changes in 2..8 {
        offers(&mut net, changes, changes);
        net.pass(Span::millis(200));
    }
    let digests = digests_sent(&net, SP, SC);
    assert!(digests.len() == 4, "{digests:#?}");
    assert!(digests[3].everything, "{digests:#?}");
    assert!(digests[3].groups.is_empty(), "{digests:#?}");
    assert!(queries_first(&mut net, "cpu>=100"));
    net.pass(SHRINK);
    assert_eq!(digests_sent(&net, SP, SC).len(), 5);
    assert!(!queries_first(&mut net, "cpu>=100"));
    assert!(queries_first(&mut net, "cpu>=7"));
}

#[test]
fn lost_digest_is_sent_again() {
    let mut net = world();
    offers(&mut net, 2, 1);
    settle(&mut net);
    offers(&mut net, 8, 2);
    pass_without_digests(&mut net, Span::secs(2));
    assert!(!queries_first(&mut net, "cpu>=8"), "the lost digest must not be known yet");
    // Two seconds until the timeout, and one more for the retry.
    net.pass(Span::secs(1).plus(GROWTH));
    assert!(queries_first(&mut net, "cpu>=8"));
}

#[test]
fn late_digest_does_not_replace_a_newer_one() {
    let mut net = world();
    offers(&mut net, 2, 1);
    settle(&mut net);
    offers(&mut net, 4, 2);
    net.pass_over(GROWTH, |packet| if is_digest(packet) { Delivery::Delay } else { Delivery::Arrive });
    offers(&mut net, 8, 3);
    net.pass(GROWTH);
    net.release();
    assert!(queries_first(&mut net, "cpu>=8"));
}

#[test]
fn reconnect_invalidates_old_digests() {
    let restarts: [fn(&mut Net); 3] = [|net| net.restart(SP), |net| net.restart(SC), |net| net.reconnect(SC, SP)];
    for restart in restarts {
        let mut net = world();
        offers(&mut net, 2, 1);
        settle(&mut net);
        restart(&mut net);
        net.partners();
        offers(&mut net, 2, 2);
        pass_without_digests(&mut net, Span::secs(5));
        assert!(queries_first(&mut net, "cpu>=8"), "an old digest must not count after a restart");
        net.pass(HEARTBEAT);
        assert!(!queries_first(&mut net, "cpu>=8"));
        assert!(queries_first(&mut net, "cpu>=2"));
    }
}

#[test]
fn restarted_supernode_rules_nothing_out_until_its_nodes_return() {
    let mut net = world();
    offers(&mut net, 8, 1);
    settle(&mut net);
    assert!(!queries_first(&mut net, "cpu>=9"));
    net.restart(SP);
    net.partners();
    net.pass(Span::secs(9));
    assert!(
        queries_first(&mut net, "cpu>=9"),
        "a restarted supernode must not rule out offers before its nodes reconnect"
    );
    net.pass(Span::secs(60));
    assert!(!queries_first(&mut net, "cpu>=9"));
}

#[test]
fn restart_does_not_rule_out_unchanged_offers() {
    for keeps in [true, false] {
        let mut net = world();
        let flavour = offer(&net.nodes[P], 1, 8, 1);
        net.own(P, flavour);
        settle(&mut net);
        assert!(queries_first(&mut net, "cpu>=8"));
        assert!(!queries_first(&mut net, "cpu>=9"));
        if keeps {
            net.restart_with_rows(SP)
        } else {
            net.restart(SP)
        }
        net.partners();
        for _ in 0..12 {
            net.pass(Span::secs(5));
            assert!(queries_first(&mut net, "cpu>=8"), "keeps: {keeps}");
        }
        assert!(!queries_first(&mut net, "cpu>=9"));
    }
}

#[test]
fn reseller_claims_that_any_offer_may_exist() {
    let rule = Expose { partners: vec!["alpha".to_owned()], what: "tags=none".parse().unwrap(), resale: true };
    let mut net = world_with(Config { expose: vec![rule], digests: true, ..Config::default() });
    settle(&mut net);
    net.pass(HEARTBEAT);
    assert!(digests_sent(&net, SP, SC).iter().all(|digest| digest.everything));
    assert!(!digests_sent(&net, SP, SC).is_empty());
    assert!(digests_sent(&net, SP, SG).iter().all(|digest| !digest.everything && digest.groups.is_empty()));
    assert!(queries_first(&mut net, "cpu>=100"));
}

#[test]
fn domain_with_too_many_offers_claims_that_any_may_exist() {
    let mut net = Net::new();
    for n in 1..=2 {
        net.node(domain(n), Role::Supernode, everything());
    }
    net.partners();
    for id in 0..8193 {
        let small = offer(&net.nodes[SP], id, 1, 1);
        net.own(SP, small);
    }
    net.connect(SC, SP);
    settle(&mut net);
    assert!(queries_first(&mut net, "cpu>=100"));
    net.handle(SP, Input::Manager(ToDiscovery::OwnGone(offer(&net.nodes[SP], 0, 1, 1).id)));
    net.pass(SHRINK);
    assert!(!queries_first(&mut net, "cpu>=100"));
    assert!(queries_first(&mut net, "cpu>=1"));
}

#[test]
fn digest_contains_only_visible_offers_and_prices() {
    let rule = Expose { partners: vec!["alpha".to_owned()], what: "arch=amd64".parse().unwrap(), resale: false };
    let config = Config { expose: vec![rule], digests: true, margin: "10%".parse().unwrap(), ..Config::default() };
    let mut net = world_with(config);
    let seen = offer(&net.nodes[P], 1, 4, 1);
    let mut hidden = offer(&net.nodes[P], 2, 8, 1);
    let Kind::K8Slice(slice) = &mut hidden.kind else { panic!("expected a slice") };
    slice.architecture = "arm64".to_owned();
    net.own(P, seen);
    net.own(P, hidden);
    let last = |net: &Net, to| digests_sent(net, SP, to).last().copied().cloned().unwrap();
    // After the growth, and after the next check of all offers.
    for span in [Span::secs(2), SHRINK] {
        net.pass(span);
        let digest = last(&net, SC);
        assert!(may_have(&digest, "cpu>=4, price<=0.55EUR/h"));
        assert!(!may_have(&digest, "cpu>=4, price<=0.54EUR/h"));
        assert!(!may_have(&digest, "cpu>=5"));
        assert!(!may_have(&digest, "arch=arm64"));
        assert!(!may_have(&last(&net, SG), ""));
    }
}

#[test]
fn suspended_partner_gets_no_digest() {
    let mut net = world();
    offers(&mut net, 2, 1);
    settle(&mut net);
    net.off.insert((domain(2), domain(1)));
    net.partners();
    offers(&mut net, 8, 2);
    net.pass(HEARTBEAT.times(2));
    assert!(digests_sent(&net, SP, SC).is_empty());
    net.off.clear();
    net.partners();
    net.pass(GROWTH);
    assert!(queries_first(&mut net, "cpu>=8"));
}

#[test]
fn suspending_a_partner_does_not_affect_others_with_equal_rules() {
    for off in [1, 3] {
        let mut net = world();
        let other = if off == 1 { SG } else { SC };
        offers(&mut net, 4, 1);
        settle(&mut net);
        net.off.insert((domain(2), domain(off)));
        net.partners();
        offers(&mut net, 8, 2);
        net.pass(SHRINK.times(2));
        let last = digests_sent(&net, SP, other).last().copied().cloned();
        assert!(last.is_some_and(|digest| may_have(&digest, "cpu>=8")), "domain {off} is suspended");
    }
}

#[test]
fn growth_does_not_wait_for_a_back_off() {
    let mut net = world();
    offers(&mut net, 2, 1);
    settle(&mut net);
    offers(&mut net, 4, 2);
    pass_without_digests(&mut net, GROWTH);
    // The timeout expires after two seconds, just before the next growth is due to be sent.
    pass_without_digests(&mut net, Span::millis(1950));
    offers(&mut net, 8, 3);
    net.pass(GROWTH);
    assert!(queries_first(&mut net, "cpu>=8"));
}

#[test]
fn digest_numbers_do_not_reveal_other_receivers() {
    let mut net = world();
    offers(&mut net, 4, 1);
    settle(&mut net);
    let mut alone = Net::new();
    for n in 1..=2 {
        alone.node(domain(n), Role::Supernode, everything());
    }
    alone.partners();
    alone.connect(SC, SP);
    offers(&mut alone, 4, 1);
    settle(&mut alone);
    for net in [&mut net, &mut alone] {
        net.pass(HEARTBEAT.times(3));
    }
    let numbers = |net: &Net| digests_sent(net, SP, SC).iter().map(|digest| digest.number).collect::<Vec<_>>();
    let gaps = |net: &Net| numbers(net).windows(2).map(|two| two[1].changes - two[0].changes).collect::<Vec<_>>();
    assert_eq!(gaps(&net), gaps(&alone));
}

#[test]
fn disabled_digests_are_neither_sent_nor_used() {
    let mut net = Net::new();
    for n in 1..=2 {
        net.node(domain(n), Role::Supernode, Config { digests: n == 1, ..everything() });
    }
    net.partners();
    net.connect(SC, SP);
    net.pass(HEARTBEAT.times(3));
    assert!(digests_sent(&net, SP, SC).is_empty());
    assert!(!digests_sent(&net, SC, SP).is_empty());
    assert!(queries_first(&mut net, "cpu>=1"));
    net.log.clear();
    net.discover(SP, "cpu>=1");
    assert_eq!(net.sent(SP, SC), ["LIST_FLAVOURS"], "received digests must not be used");
}

#[test]
fn digest_about_another_domain_is_refused() {
    let mut net = world();
    offers(&mut net, 2, 1);
    net.pass(Span::ZERO);
    let digest = digests_sent(&net, SP, SC)[0].clone();
    let say = |net: &mut Net, from, digest: &CapacityDigest| match net.send_request(
        from,
        SC,
        Request::CapacityDigest(digest.clone()),
    ) {
        Response::Taken(_) => None,
        Response::Refused(refusal) => Some(refusal.code()),
        other => panic!("{other:?}"),
    };
    assert_eq!(say(&mut net, SG, &digest), Some(Code::Malformed));
    let stranger = net.node(domain(1), Role::Node, Config::default());
    assert_eq!(say(&mut net, stranger, &digest), Some(Code::NotShared));
    assert_eq!(say(&mut net, SP, &digest), None, "a repeated digest must be accepted");
    // After 240 messages in a minute, the sender is refused.
    let outcomes: Vec<_> = (0..250).map(|_| say(&mut net, SP, &digest)).collect();
    assert_eq!(outcomes.iter().filter(|outcome| **outcome == Some(Code::Overloaded)).count(), 250 - 238);
}
