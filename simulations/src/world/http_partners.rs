//! Partners that use HTTP: each one admits its domain, and remembers the news that it has got. Their calls are not simulated.

use agent::Command;
use federation::{
    commands::OperatorCommand,
    interconnect::{GatewayReport, HttpMessage, HttpPartner, Notification},
};
use kernel::{Digest, DomainKey, Span, Time};
use rear_proto::operator::{Federator, Statement};

use super::World;
use crate::plan::NodeNo;

/// A partner that uses HTTP.
#[derive(Debug, Default)]
pub(super) struct HttpPeer {
    down_until: Time,
    received: Option<Statement>,
}

impl World {
    /// Makes the partner of a supernode unreachable for a while, and adds it if the supernode doesn't know it.
    pub(super) fn start_http_outage(&mut self, node: NodeNo, lasts: Span) {
        let peer = self.http_partners.entry(node).or_default();
        peer.down_until = peer.down_until.max(self.now + lasts);
        let own = self.domain_key(node);
        let Digest(key) = Digest::derive("http partner", &[own.as_bytes()]);
        let domain = DomainKey(key);
        if self.managers(node).is_none_or(|managers| managers.federation.interconnect().relationship(&domain).is_some())
        {
            return;
        }
        let (Ok(id), Ok(country)) = (own.to_string().parse(), "IT".parse()) else { return };
        let operator = self.plan.domain_of(node).to_owned();
        let description = Federator { id, operator, country, mcc: None, mnc: Vec::new(), locator: None };
        let web = HttpPartner::new("https://192.0.2.1:7443".to_owned(), key, "platform".to_owned(), String::new());
        let plan = OperatorCommand::PlanHttp { name: "platform".to_owned(), domain, web };
        for command in [OperatorCommand::Describe(description), OperatorCommand::Add(Box::new(plan))] {
            self.command(node, Command::Operate(command), None);
        }
    }

    /// Sends news to the partner of a supernode, as the gateway does.
    pub(super) fn notify_http_partner(&mut self, node: NodeNo, news: Notification) {
        let Notification { partner, ours, .. } = news;
        let peer = self.http_partners.entry(node).or_default();
        let reports = if self.now < peer.down_until {
            vec![GatewayReport::Notified(ours.number, Err("cannot reach the partner".to_owned()))]
        } else {
            let grant = GatewayReport::Responded(vec![HttpMessage::AccessGrant(ours.registers)]);
            vec![grant, GatewayReport::Notified(peer.received.insert(ours).number, Ok(()))]
        };
        for report in reports {
            self.command(node, Command::Gateway { partner, report }, None);
        }
    }

    /// Returns the last statement that a supernode's partner with HTTP has received.
    pub(crate) fn received_by_http(&self, node: NodeNo) -> Option<&Statement> {
        self.http_partners.get(&node)?.received.as_ref()
    }
}
