//! Tests of invalid messages to a catalogue, and from a catalogue to its readers.
#![allow(clippy::indexing_slicing)]

use crate::net::{Net, domain, list, offer};
use discovery::Config;
use kernel::{DomainKey, FlavourId, Span, Time};
use rear_proto::{
    Code, Flavour, Request, Response, Signed, Signer,
    membership::Role,
    message::{Advertise, FeedAck, FeedOffer, PublishedFlavours, Refresh, Withdraw, Withdrawn},
    published::Published,
};

const SECOND: Span = Span::secs(1);

fn published(answer: Response) -> PublishedFlavours {
    match answer {
        Response::Published(published) => published,
        other => panic!("{other:?}"),
    }
}

fn changes(listed: &[Published]) -> Vec<u64> {
    let mut changes: Vec<u64> = listed.iter().map(|offer| offer.flavour.epoch.changes).collect();
    changes.sort_unstable();
    changes
}

/// Creates a catalogue (0) and two supernodes of unknown domains, beta (1) and gamma (2).
fn bare(config: Config) -> Net {
    let mut net = Net::new();
    net.node(domain(1), Role::Catalogue, config);
    net.node(domain(2), Role::Supernode, Config::default());
    net.node(domain(3), Role::Supernode, Config::default());
    net
}

fn signed(net: &Net, n: usize, signer: &Signer, viewer: DomainKey, at: Time, flavour: Flavour) -> Signed<Published> {
    let by = net.nodes[n].id;
    Signed::new(Published { by, viewer, at, flavour }, signer)
}

fn good(net: &Net, n: usize, id: u16, viewer: u8, changes: u64, at: Time) -> Signed<Published> {
    let node = &net.nodes[n];
    signed(net, n, &node.signer, domain(viewer), at, offer(node, id, 8, changes))
}

fn tell(net: &mut Net, n: usize, feed: u64, offers: Vec<Signed<Published>>) -> Response {
    let offers = offers.into_iter().map(|offer| FeedOffer::Signed(Box::new(offer))).collect();
    net.send_request(n, 0, Request::Advertise(Advertise { feed, number: 0, offers, more: false }))
}

fn more(net: &mut Net, n: usize, feed: u64, number: u64, offers: Vec<Signed<Published>>) -> Response {
    let offers = offers.into_iter().map(|offer| FeedOffer::Signed(Box::new(offer))).collect();
    net.send_request(n, 0, Request::Refresh(Refresh { feed, number, offers }))
}

fn seen(net: &mut Net, n: usize) -> Vec<u64> {
    let answer = net.send_request(n, 0, Request::List(list(9, "", 256)));
    let offers: Vec<Published> =
        published(answer).offers.iter().map(|offer| offer.claimed().cloned().unwrap()).collect();
    changes(&offers)
}

#[test]
fn forged_and_copied_offers_are_not_stored() {
    let mut net = bare(Config::default());
    let now = net.now;
    let mine = net.nodes[1].signer.clone();
    let other = net.nodes[2].signer.clone();
    let genuine = good(&net, 2, 1, 3, 1, now);
    let flavour = offer(&net.nodes[1], 2, 8, 1);
    let wrong = vec![
        // Another supernode's signed offer, forwarded as the sender's own.
        genuine,
        // Signed with another key than the offer claims.
        signed(&net, 1, &other, domain(3), now, flavour.clone()),
        // Another supernode's offer under the sender's signature.
        signed(&net, 1, &mine, domain(3), now, offer(&net.nodes[2], 3, 8, 1)),
        // An offer of another domain than the sender's.
        signed(
            &net,
            1,
            &mine,
            domain(3),
            now,
            Flavour { domain: offer(&net.nodes[2], 4, 8, 1).domain, ..flavour.clone() },
        ),
        // Owner and provider differ.
        signed(&net, 1, &mine, domain(3), now, Flavour { owner: net.nodes[2].id, ..flavour }),
    ];
    for (n, offer) in wrong.into_iter().enumerate() {
        let answer = tell(&mut net, 1, n as u64 + 1, vec![offer]);
        assert_eq!(answer, Response::Taken(FeedAck { next: 1 }), "number {n}");
        assert_eq!(seen(&mut net, 2), [0; 0], "number {n}");
        assert!(net.nodes[0].failed.is_empty(), "number {n}: a visitor must not be rated, since new keys cost nothing");
    }
    let direct = FeedOffer::Direct(Box::new(offer(&net.nodes[1], 2, 8, 1)));
    let message = Advertise { feed: 9, number: 0, offers: vec![direct], more: false };
    net.send_request(1, 0, Request::Advertise(message));
    assert_eq!(seen(&mut net, 2), [0; 0]);
}

#[test]
fn altered_offer_is_not_stored() {
    use rear_proto::wire::codec;
    let mut net = bare(Config::default());
    let offer = good(&net, 1, 1, 3, 1, net.now);
    let bytes = codec::encode(&offer);
    for at in (3..bytes.len()).step_by(7) {
        let mut bytes = bytes.clone();
        bytes[at] ^= 1;
        let Ok(altered) = codec::decode::<Signed<Published>>(&bytes) else { continue };
        tell(&mut net, 1, at as u64, vec![altered]);
        assert_eq!(net.nodes[0].manager.catalogued(), 0, "with byte {at} changed");
    }
    tell(&mut net, 1, u64::MAX, vec![offer]);
    assert_eq!(seen(&mut net, 2), [1]);
}

#[test]
fn newest_signature_is_kept_in_any_order_of_arrival() {
    let mut net = bare(Config::default());
    let early = net.now;
    let late = net.now + SECOND;
    let old = good(&net, 1, 1, 3, 1, early);
    let new = good(&net, 1, 1, 3, 2, late);
    net.pass(Span::secs(2));
    tell(&mut net, 1, 1, vec![new]);
    more(&mut net, 1, 1, 1, vec![old.clone()]);
    assert_eq!(seen(&mut net, 2), [2]);
    tell(&mut net, 1, 2, vec![old]);
    assert_ne!(seen(&mut net, 2), [1], "an old signature must not be accepted again");
}

#[test]
fn expired_and_future_signatures_are_rejected() {
    let mut net = bare(Config::default());
    net.pass(Span::secs(1000));
    let now = net.now;
    let ago = |span: u64| Time(now.0 - span * 1000);
    for (at, kept) in [(ago(95), false), (ago(50), true), (now + Span::secs(20), true), (now + Span::secs(40), false)] {
        let mut net = bare(Config::default());
        net.pass(Span::secs(1000));
        let offer = good(&net, 1, 1, 3, 1, at);
        tell(&mut net, 1, 1, vec![offer]);
        assert_eq!(seen(&mut net, 2).len(), usize::from(kept), "signed at {at:?}, at {now:?}");
    }
}

#[test]
fn confirmations_do_not_extend_a_signature() {
    let mut net = bare(Config::default());
    let offer = good(&net, 1, 1, 3, 1, net.now);
    tell(&mut net, 1, 1, vec![offer]);
    for number in 1..12 {
        net.pass(Span::secs(10));
        more(&mut net, 1, 1, number, vec![]);
        let expected = usize::from(number < 9);
        assert_eq!(seen(&mut net, 2).len(), expected, "after {} s", number * 10);
    }
}

#[test]
fn unconfirmed_offers_expire_at_the_catalogue() {
    let mut net = bare(Config { longest_life: Span::secs(30), ..Config::default() });
    let offer = good(&net, 1, 1, 3, 1, net.now);
    tell(&mut net, 1, 1, vec![offer]);
    net.pass(Span::secs(25));
    more(&mut net, 1, 1, 1, vec![]);
    net.pass(Span::secs(25));
    assert_eq!(seen(&mut net, 2), [1]);
    net.pass(Span::secs(10));
    assert_eq!(seen(&mut net, 2), [0; 0]);
}

#[test]
fn catalogue_limits_apply_per_publisher_and_domain() {
    let limits = Config {
        catalogue_offers: 10,
        catalogue_offers_per_domain: 6,
        catalogue_offers_per_publisher: 4,
        ..Config::default()
    };
    let mut net = bare(limits);
    net.node(domain(2), Role::Supernode, Config::default());
    net.node(domain(3), Role::Supernode, Config::default());
    let kept = |net: &Net| net.nodes[0].manager.catalogued();
    let all = |net: &Net, n: usize| (0..9).map(|id| good(net, n, id, 1, 1, net.now)).collect::<Vec<_>>();
    for (n, expected) in [(1, 4), (3, 6), (2, 10), (4, 10)] {
        let offers = all(&net, n);
        tell(&mut net, n, 1, offers);
        assert_eq!(kept(&net), expected, "after node {n}");
    }
    // A newer version of a stored offer takes no additional room.
    let again = good(&net, 1, 0, 1, 2, net.now + Span(1));
    more(&mut net, 1, 1, 1, vec![again]);
    assert_eq!(kept(&net), 10);
    // Withdrawn offers make room for others.
    tell(&mut net, 1, 2, vec![]);
    let offers = all(&net, 4);
    tell(&mut net, 4, 2, offers);
    assert_eq!(kept(&net), 8);
}

#[test]
fn too_large_offer_is_not_stored() {
    let mut net = bare(Config { offer_bytes: 1000, ..Config::default() });
    let mut large = offer(&net.nodes[1], 1, 8, 1);
    large.properties.additional.extend((0..10).map(|n| (format!("word-{n}"), "x".repeat(100))));
    let signed = signed(&net, 1, &net.nodes[1].signer, domain(3), net.now, large);
    tell(&mut net, 1, 1, vec![signed]);
    assert_eq!(net.nodes[0].manager.catalogued(), 0);
}

#[test]
fn visitor_over_the_rate_limit_gets_a_retry_time() {
    let mut net = bare(Config { told_per_minute: 5, ..Config::default() });
    let refused = |answer: &Response| matches!(answer, Response::Refused(refusal) if refusal.code() == Code::Overloaded && refusal.retry_after.is_some());
    for feed in 0..5 {
        assert!(!refused(&tell(&mut net, 1, feed, vec![])));
    }
    assert!(refused(&tell(&mut net, 1, 9, vec![])));
    assert!(!refused(&tell(&mut net, 2, 9, vec![])), "the limit must apply to each sender separately");
    net.pass(Span::secs(61));
    assert!(!refused(&tell(&mut net, 1, 10, vec![])));
}

#[test]
fn publisher_can_withdraw_only_its_own_offers() {
    let mut net = bare(Config::default());
    for n in [1, 2] {
        let offer = good(&net, n, 1, 1, n as u64, net.now);
        tell(&mut net, n, 1, vec![offer]);
    }
    let name = Withdrawn { viewer: Some(domain(1)), flavour: FlavourId(offer(&net.nodes[1], 1, 8, 1).id.0) };
    let message = Withdraw { feed: 1, number: 1, offers: vec![name] };
    net.send_request(1, 0, Request::Withdraw(message));
    net.node(domain(1), Role::Supernode, Config::default());
    assert_eq!(seen(&mut net, 3), [2]);
}

#[test]
fn reader_checks_signer_viewer_partner_and_time() {
    // Node 0 is a catalogue that invents responses; alpha's supernode (1) reads them, those of beta (2) and gamma (3)
    // sign.
    let mut net = Net::new();
    net.node(domain(3), Role::Catalogue, Config::default());
    net.node(domain(1), Role::Supernode, wishing_of_catalogues());
    net.node(domain(2), Role::Supernode, Config::default());
    net.node(domain(3), Role::Supernode, Config::default());
    net.off.insert((domain(1), domain(3)));
    net.partners();
    net.connect(0, 1);
    net.pass(Span::secs(1000));
    let now = net.now;
    let ago = |span: u64| Time(now.0 - span * 1000);
    let member = Signer::from_secret(&[77; 32]);
    let of_member = Flavour {
        owner: member.id(),
        provider: rear_proto::Party { node: member.id(), addresses: Vec::new() },
        ..offer(&net.nodes[2], 1, 8, 1)
    };
    let by_member = Published { by: member.id(), viewer: domain(1), at: now, flavour: of_member };
    let borrowed = Flavour { domain: offer(&net.nodes[3], 1, 8, 1).domain, ..offer(&net.nodes[2], 1, 8, 1) };
    let rows = [
        ("valid", good(&net, 2, 1, 1, 1, now), true),
        ("some time ago", good(&net, 2, 1, 1, 1, ago(50)), true),
        ("by a clock that is ahead", good(&net, 2, 1, 1, 1, now + Span::secs(20)), true),
        ("too long ago", good(&net, 2, 1, 1, 1, ago(60)), false),
        ("in the future", good(&net, 2, 1, 1, 1, now + Span::secs(60)), false),
        ("for another domain", good(&net, 2, 1, 3, 1, now), false),
        ("of a suspended partner", good(&net, 3, 1, 1, 1, now), false),
        ("by a plain node", Signed::new(by_member, &member), false),
        ("by another's key", signed(&net, 2, &member, domain(1), now, offer(&net.nodes[2], 1, 8, 1)), false),
        ("in another domain's name", signed(&net, 2, &net.nodes[2].signer, domain(1), now, borrowed), false),
    ];
    for (feed, (what, offer, accepted)) in rows.into_iter().enumerate() {
        let before = net.nodes[1].failed.len();
        let offers = vec![FeedOffer::Signed(Box::new(offer))];
        let feed = u64::MAX - 20 + feed as u64;
        let message = Advertise { feed, number: 0, offers, more: false };
        net.send_request(0, 1, Request::Advertise(message));
        assert_eq!(net.view(1).len(), usize::from(accepted), "{what}");
        assert_eq!(net.nodes[1].failed.len() - before, usize::from(!accepted), "{what}");
    }
}

fn wishing_of_catalogues() -> Config {
    let subscription =
        discovery::subscriptions::Subscribe { to: "catalogues".to_owned(), selector: "".parse().unwrap() };
    Config { subscribe: vec![subscription], ..Config::default() }
}

#[test]
fn restored_publisher_with_lower_feed_ids_is_accepted_after_expiry() {
    let mut net = bare(Config::default());
    let offer = good(&net, 1, 1, 3, 1, net.now);
    tell(&mut net, 1, 1000, vec![offer]);
    let offer = good(&net, 1, 2, 3, 2, net.now);
    tell(&mut net, 1, 7, vec![offer]);
    assert_eq!(seen(&mut net, 2), [1]);
    net.pass(Span::secs(100));
    let offer = good(&net, 1, 2, 3, 2, net.now);
    tell(&mut net, 1, 8, vec![offer]);
    assert_eq!(seen(&mut net, 2), [2]);
}
