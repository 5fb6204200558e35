//! When the gateway is told to send news to a partner that uses HTTP.

use crate::common::*;
use federation::{
    Input,
    commands::{CommandContext, OperatorCommand},
    interconnect::{GatewayReport, HttpPartner},
};
use kernel::{DomainKey, Span, Ticket};
use rear_proto::operator::Federator;

const PLATFORM: DomainKey = DomainKey([7; 32]);

fn plan(address: &str) -> OperatorCommand {
    let (address, id) = (address.to_owned(), "platform".to_owned());
    let web = HttpPartner { address, fingerprint: [7; 32], id, key: String::new(), unshared: Default::default() };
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
        extensions: Default::default(),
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
