//! Partners that use HTTP: when the gateway is told to send them news, their certificates, and their requests.

use crate::common::*;
use federation::{
    Config, Input,
    commands::{CommandContext, OperatorCommand},
    interconnect::{CertificateFacts, GatewayReport, HttpPartner, HttpRequest, PresentedCertificate, RenewalProof},
};
use kernel::{DomainKey, Span, Ticket, Time};
use rear_proto::{
    governance::Policy,
    membership::Role,
    operator::{Description, Federator, Nodes, Zone},
};

const PLATFORM: DomainKey = DomainKey([7; 32]);

fn plan(address: &str) -> OperatorCommand {
    let address = address.to_owned();
    let id = "platform".to_owned();
    let web = HttpPartner::new(address, [7; 32], id, String::new());
    OperatorCommand::PlanHttp { name: "platform".to_owned(), domain: PLATFORM, web }
}

/// Returns a supernode that has planned the partner.
fn planned() -> Net {
    let mut net = Net::two();
    let description = Federator {
        id: key("alpha").to_string().parse().unwrap(),
        operator: "alpha".to_owned(),
        country: "IT".parse().unwrap(),
        mcc: None,
        mnc: Vec::new(),
        locator: None,
    };
    net.done(1, OperatorCommand::Describe(description));
    net.done(1, plan("https://192.0.2.1"));
    net
}

/// Registers with the partner, without waiting for it.
fn add(net: &mut Net, address: &str) {
    let verb = Box::new(OperatorCommand::Add(Box::new(plan(address))));
    net.input(1, Input::OperatorCommand { ticket: Ticket(u64::MAX), verb, known: CommandContext::default() });
}

/// Returns the number of milliseconds until the only notification of the next ten minutes.
fn next(net: &mut Net) -> Option<u64> {
    let began = net.now;
    net.notifications.clear();
    net.advance(Span::secs(600));
    assert!(net.notifications.len() <= 1, "one notification at a time");
    net.notifications.first().map(|(at, _)| at.since(began).0)
}

fn report(net: &mut Net, report: GatewayReport) {
    net.input(1, Input::Gateway { ticket: Ticket(u64::MAX), partner: PLATFORM, report });
}

fn fail(net: &mut Net) {
    let number = net.notifications[0].1.ours.number;
    report(net, GatewayReport::Notified(number, Err("no answer".to_owned())));
}

#[test]
fn news_is_repeated_with_growing_pauses_until_the_partner_has_it() {
    let mut net = planned();
    assert_eq!(next(&mut net), None, "a partner that is only planned gets nothing");
    add(&mut net, "https://192.0.2.1");
    assert_eq!(next(&mut net), Some(250));
    for seconds in [1, 2, 4, 8, 16, 32, 60, 60] {
        fail(&mut net);
        assert_eq!(next(&mut net), Some(seconds * 1000));
    }
    let number = net.notifications[0].1.ours.number;
    report(&mut net, GatewayReport::Notified(number, Ok(())));
    assert_eq!(next(&mut net), None);
    net.restart(1);
    assert_eq!(next(&mut net), None);
}

#[test]
fn no_command_waits_for_a_partner_that_is_only_planned() {
    let mut net = planned();
    let OperatorCommand::CreateZone(zone) = crate::relationships::zone(1) else { unreachable!() };
    net.done(1, OperatorCommand::CreateZone(Zone { nodes: Nodes::Listed([id(1)].into()), ..zone }));
    let before = net.now;
    assert!(net.operate(1, crate::relationships::share(1, "platform", None)).is_ok());
    assert_eq!(net.now, before);
}

#[test]
fn another_address_is_tried_at_once_and_after_a_restart() {
    let mut net = planned();
    add(&mut net, "https://192.0.2.1");
    next(&mut net);
    fail(&mut net);
    add(&mut net, "https://192.0.2.2");
    assert_eq!(next(&mut net), Some(250));
    net.restart(1);
    assert_eq!(next(&mut net), Some(250));
    assert_eq!(net.notifications[0].1.web.address, "https://192.0.2.2");
}

/// Returns a certificate whose chain has the greatest size.
fn certificate(number: u8) -> PresentedCertificate {
    let content = [number; 32];
    let key = [number; 32];
    let facts = CertificateFacts { content, names: [0; 32], key, starts: Time(0), expires: Time(u64::MAX) };
    PresentedCertificate { fingerprint: [number; 32], facts, chain: vec![vec![number; 12 << 10]] }
}

#[test]
fn a_renewal_reaches_the_supernode_that_takes_over_but_the_api_key_does_not() {
    let mut net = Net::two();
    net.join(2, 1, Role::Supernode, Config::default());
    net.connect(1, 2);
    net.done(2, plan("https://192.0.2.1"));
    net.done(2, OperatorCommand::SetKey { partner: "platform".to_owned(), key: "k3y".to_owned() });
    let renewed =
        GatewayReport::Renewed { replaces: [7; 32], next: Box::new(certificate(8)), proof: RenewalProof::Authority };
    for report in [GatewayReport::Presented(Box::new(certificate(7))), renewed] {
        net.input(2, Input::Gateway { ticket: Ticket(u64::MAX), partner: PLATFORM, report });
        net.advance(Span::secs(5));
    }
    let web =
        |net: &Net, n| net.nodes[&n].manager.interconnect().relationship(&PLATFORM).unwrap().web().unwrap().clone();
    let before = web(&net, 2);
    net.restart(1);
    net.remove(1, 2).unwrap();
    net.done(1, OperatorCommand::TakeOver(id(2)));
    net.restart(1);
    assert_eq!(web(&net, 1), HttpPartner { key: String::new(), ..before });
    let accepted = |net: &Net| [7, 8].map(|number| web(net, 1).accepts(&[number; 32], net.now));
    assert_eq!(accepted(&net), [true, true]);
    net.advance(Span::secs(7 * 86_400));
    assert_eq!(accepted(&net), [false, true]);
}

#[test]
fn requests_are_bounded_and_replace_only_rejected_ones() {
    let mut net = net();
    net.found_as(1, "alpha", Role::Supernode, Config { requests: true, ..Config::default() });
    let ask = |net: &mut Net, number: u8| {
        let name = format!("p{number}");
        let address = "https://192.0.2.1".to_owned();
        let source = Some([192, 0, 2, number / 100].into());
        let request = HttpRequest {
            id: name.clone(),
            name,
            message: String::new(),
            address,
            certificate: certificate(number),
            source,
        };
        report(net, GatewayReport::Requested(Box::new(request)));
        net.nodes[&1]
            .manager
            .partner_requests()
            .applications()
            .any(|application| application.domain.key == DomainKey([number; 32]))
    };
    assert!((0..64).all(|number| ask(&mut net, number)));
    assert!(!ask(&mut net, 64));
    net.done(1, OperatorCommand::Reject("p9".to_owned()));
    assert!(ask(&mut net, 64));
    assert_eq!((100..200).filter(|number| ask(&mut net, *number)).count(), 32, "another address must get its half");
    assert_eq!(net.nodes[&1].manager.partner_requests().applications().count(), 64);
}

/// Plans another partner at a supernode, and lets it present certificate 9, which has the same names as all others.
fn add_namesake(net: &mut Net, at: u8) {
    let web = HttpPartner::new("https://192.0.2.9".to_owned(), [9; 32], "namesake".to_owned(), String::new());
    let partner = web.domain();
    net.done(at, OperatorCommand::PlanHttp { name: "namesake".to_owned(), domain: partner, web });
    let report = GatewayReport::Presented(Box::new(certificate(9)));
    net.input(at, Input::Gateway { ticket: Ticket(u64::MAX), partner, report });
    net.advance(Span::secs(5));
}

/// Returns whether a certificate from the partner's authority replaces its first one.
fn renews(net: &mut Net, next: PresentedCertificate) -> bool {
    let fingerprint = next.fingerprint;
    report(net, GatewayReport::Renewed { replaces: [7; 32], next: Box::new(next), proof: RenewalProof::Authority });
    net.nodes[&1].manager.interconnect().with_certificate(&fingerprint, net.now) == Some(PLATFORM)
}

#[test]
fn a_removed_namesake_cannot_become_the_partner_that_stays() {
    let mut net = planned();
    report(&mut net, GatewayReport::Presented(Box::new(certificate(7))));
    add_namesake(&mut net, 1);
    net.done(1, OperatorCommand::Delete("namesake".to_owned()));
    net.restart(1);
    assert!(!renews(&mut net, certificate(9)));
    let mut same_key = certificate(8);
    same_key.facts.key = certificate(7).facts.key;
    assert!(renews(&mut net, same_key));
}

#[test]
fn the_namesake_at_another_supernode_cannot_become_a_partner_here() {
    let mut net = planned();
    net.join(3, 1, Role::Supernode, Config::default());
    net.connect(1, 3);
    report(&mut net, GatewayReport::Presented(Box::new(certificate(7))));
    add_namesake(&mut net, 3);
    assert!(!renews(&mut net, certificate(9)));
}

#[test]
fn a_refused_caller_hides_no_trouble_and_is_shown_for_a_day() {
    let mut net = planned();
    report(&mut net, GatewayReport::Invalid("invalid".to_owned()));
    report(&mut net, GatewayReport::RefusedCaller("refused".to_owned()));
    let manager = &net.nodes[&1].manager;
    assert_eq!(manager.zones().trouble(&PLATFORM), Some("invalid"));
    assert_eq!(
        [net.now, net.now + DAY].map(|at| manager.zones().refused_caller(at, &PLATFORM)),
        [Some("refused"), None]
    );
}

#[test]
fn the_planned_description_survives_a_restart() {
    let mut net = planned();
    let description = Box::new(Description { operator: Some("Gamma".to_owned()), ..Description::default() });
    let partner = "platform".to_owned();
    let expected = description.clone();
    net.done(1, OperatorCommand::SetPlannedDescription { partner, description });
    net.restart(1);
    assert_eq!(
        net.nodes[&1].manager.interconnect().relationship(&PLATFORM).unwrap().planned_description(),
        Some(&*expected)
    );
}

#[test]
fn a_request_cannot_claim_the_id_of_a_fellow_member_of_a_federation() {
    use crate::federations::{at, founded, partners, statute};
    let mut net = net();
    for (number, name) in ["alpha", "beta", "gamma"].into_iter().enumerate() {
        net.found_as(at(number), name, Role::Supernode, Config { requests: true, ..Config::default() });
    }
    partners(&mut net, 0, 1);
    partners(&mut net, 1, 2);
    net.advance(Span::secs(2));
    founded(&mut net, 3, statute(Policy::All));
    assert!(net.nodes[&1].manager.interconnect().relationship(&key("gamma")).is_none());
    let name = "stranger".to_owned();
    let address = "https://192.0.2.1".to_owned();
    let id = key("gamma").to_string();
    let request = HttpRequest {
        id,
        name: name.clone(),
        message: String::new(),
        address,
        certificate: certificate(7),
        source: None,
    };
    report(&mut net, GatewayReport::Requested(Box::new(request)));
    let refusal = net.refused(1, OperatorCommand::Approve { domain: name.clone(), name });
    assert!(refusal.text().contains("a known domain"), "{refusal}");
}
