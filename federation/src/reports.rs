//! The report in which a supernode tells the other members the names of its domain's pools and partners.
//!
//! A supernode sends its report with PARTNERS, to each member that connects, and to all of them when it has changed.
//! Members store it, so they understand these names while the supernode is slow or off.

use std::collections::BTreeMap;

use kernel::{NodeId, Time};
use rear_proto::{
    RecordError, Request, Table,
    limits::MAX_REPORT,
    message::{Partners, PoolReport},
    partner::DomainNames,
    wire::codec,
};

use crate::{
    env::{Env, PendingRequest},
    membership::OwnDomain,
    messages::{Context, Effect},
    peers::Peers,
    record,
    timers::RoundLimit,
};

/// The report that this supernode sends, or those that this member has received.
#[derive(Debug, Default)]
pub(crate) struct Reports {
    own: Option<Box<PoolReport>>,
    /// Limits how often a changed report is sent.
    pub(crate) rounds: RoundLimit,
    /// The latest report of each supernode. They can differ, because each manages its own relationships.
    received: Vec<(NodeId, DomainNames)>,
}

impl Reports {
    pub(crate) const fn has_own(&self) -> bool {
        self.own.is_some()
    }

    /// Replaces this supernode's report. Returns whether it has changed.
    pub(crate) fn update(&mut self, run: u32, mut names: DomainNames) -> bool {
        if codec::size(&names) > MAX_REPORT {
            names = DomainNames { own: names.own, is_partial: true, ..DomainNames::default() };
        }
        let number = match self.own.as_deref() {
            Some(report) if report.names == names => return false,
            Some(PoolReport { number: (_, last), .. }) => last + 1,
            None => 0,
        };
        self.own = Some(Box::new(PoolReport { number: (run, number), names }));
        true
    }

    /// Sends this supernode's report to a node, if that is a connected member and not a supernode.
    pub(crate) fn send(&self, cx: &mut Context<'_>, env: &mut Env, peers: &Peers, own_domain: &OwnDomain, to: NodeId) {
        let Some(report) = self.own.as_deref() else { return };
        if peers.is_announced(&to) && own_domain.is_live(cx.now, &to) && !own_domain.is_own_supernode(cx.now, &to) {
            let message = Partners { partners: Vec::new(), report: Some(report.clone()) };
            env.send_request(cx, PendingRequest::Partners, peers.party(to), Request::Partners(message));
        }
    }

    /// Stores a supernode's report, and forgets those of former supernodes.
    pub(crate) fn store(&mut self, cx: &mut Context<'_>, own_domain: &OwnDomain, from: NodeId, names: DomainNames) {
        let now = cx.now;
        let mut reports: BTreeMap<_, _> = self.received.iter().cloned().collect();
        reports.retain(|node, _| own_domain.is_own_supernode(now, node));
        reports.insert(from, names);
        let reports: Vec<_> = reports.into_iter().collect();
        if reports != self.received {
            cx.emit(Effect::Keep(record::reports(reports.clone())));
            self.received = reports;
        }
    }

    pub(crate) fn restore(&mut self, value: &[u8]) -> Result<(), RecordError> {
        let record::ReportsRecord { reports } = rear_proto::record::decode(Table::Partners, value)?;
        self.received = reports;
        Ok(())
    }

    /// Combines the reports of the supernodes that have reported since they connected, or else all stored ones.
    pub(crate) fn combined(&self, peers: &Peers, own_domain: &OwnDomain, now: Time) -> DomainNames {
        let mut reports: Vec<_> =
            self.received.iter().filter(|(node, _)| own_domain.is_own_supernode(now, node)).collect();
        if reports.iter().any(|(node, _)| peers.has_reported(node)) {
            reports.retain(|(node, _)| peers.has_reported(node));
        }

        let mut all = DomainNames::default();
        for (_, names) in &reports {
            all.own.extend(names.own.iter().cloned());
            all.others.extend(names.others.iter().cloned());
            all.former.extend(names.former.iter().cloned());
            all.is_partial |= names.is_partial;
        }
        // Only the supernode that manages a relationship knows of a loan that has outlasted the pool.
        for (_, names) in &reports {
            all.former.retain(|name| names.former.contains(name) || !names.others.contains(name));
        }
        all
    }
}
