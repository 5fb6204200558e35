//! Connects the usage meters with contracts, local workloads and the names of other nodes.

use std::{collections::BTreeSet, ops::Range};

use kernel::{AllocationId, ClockCorrection, ContractId, NodeId, Resources, Time};
use manager_messages::{PartnerUsage, ToFederation};
use rear_proto::{RecordError, Table, membership::Role, record::decode, user::UserName};

use super::{
    account::{Account, Direction},
    backfill::Backfill,
    meters::{Meter, Meters},
    monthly,
    peers::{Peer, Peers},
    row::{RowKey, Subject},
    sums::{Amounts, Day, Sum},
};
use crate::{
    contracts::{ContractEntry, Contracts},
    messages::{Context, Effect},
    this_node::ThisNode,
};

/// The usage that a node has counted.
#[derive(Debug)]
pub struct Usage {
    meters: Meters,
    peers: Peers,
    /// Collects the restored contracts until the manager starts. `None` as soon as a usage row is restored, because the
    /// first sums then exist already.
    backfill: Option<Backfill>,
}

impl Usage {
    pub(crate) fn new() -> Self {
        Self { meters: Meters::default(), peers: Peers::default(), backfill: Some(Backfill::default()) }
    }

    /// Returns the usage on these days, up to now. A day and account can occur several times.
    pub fn sums(&self, now: Time, days: Range<Day>) -> impl Iterator<Item = (Day, Account, Sum)> {
        self.meters.usage(now, days)
    }

    /// Returns the account of each use that has not ended.
    pub fn accounts_in_use(&self) -> impl Iterator<Item = Account> {
        self.meters.running()
    }

    /// Returns what was last known about a node that occurs in an account.
    pub fn peer(&self, node: &NodeId) -> Option<&Peer> {
        self.peers.get(node)
    }

    /// Returns all named nodes that occur in accounts.
    pub fn peers(&self) -> impl Iterator<Item = (&NodeId, &Peer)> {
        self.peers.iter()
    }

    /// Notes the user of a bought contract that is not active yet.
    pub(crate) fn note_user(&mut self, contract: ContractId, user: UserName) {
        self.meters.note_user(contract, user);
    }

    /// Starts the meter of a contract that has become active for the first time.
    pub(crate) fn meter_contract(
        &mut self,
        cx: &mut Context<'_>,
        me: &ThisNode,
        contracts: &Contracts,
        id: ContractId,
    ) {
        let Some(meter) = meter_for(cx.now, me, contracts, &id) else { return };
        self.meters.start(Subject::Contract(id), meter);

        for node in meter.account.nodes() {
            self.find_name(cx, me, node);
        }
        if self.partner_node(&meter.account).is_some() {
            cx.emit(Effect::Federation(ToFederation::UsageChanged));
        }
    }

    pub(crate) fn meter_local(&mut self, now: Time, id: AllocationId, resources: &Resources, user: Option<UserName>) {
        let rate = Amounts::per_millisecond(resources, None);
        self.meters.start(Subject::Local(id), Meter { account: Account::own(user), rate, since: now });
    }

    pub(crate) fn stop(&mut self, now: Time, subject: Subject) {
        self.meters.stop(now, subject);
    }

    pub(crate) fn next_heartbeat(&self) -> Option<Time> {
        self.meters.next_heartbeat()
    }

    pub(crate) fn wake(&mut self, now: Time, contracts: &Contracts) {
        self.meters.wake(now, |id| contracts.get(id).map(ContractEntry::ends));
    }

    pub(crate) fn clock_jumped(&mut self, now: Time, contracts: &Contracts) {
        self.meters.cross_gap(now, |id| contracts.get(id).map(ContractEntry::ends));
    }

    pub(crate) fn clock_set(&mut self, set: &ClockCorrection) {
        self.meters.clock_set(set);
    }

    /// Emits the rows that have changed. The manager calls this at the end of each input, so that usage is stored in
    /// the same batch as its cause.
    pub(crate) fn store(&mut self, cx: &mut Context<'_>) {
        cx.emit_all(self.meters.take_rows().map(Effect::Keep));
    }

    /// Finds the name of a node that occurs in an account. A partner's supernode is named at once. For any other node,
    /// Federation's answer arrives in [`Self::name_member`].
    fn find_name(&mut self, cx: &mut Context<'_>, me: &ThisNode, node: NodeId) {
        self.peers.add(node);
        match me.partners.iter().find(|partner| partner.supernodes.contains(&node)) {
            Some(partner) => cx.emit_all(self.peers.name_supernodes(partner).into_iter().map(Effect::Keep)),
            None => cx.emit(Effect::Federation(ToFederation::LookUpName { node })),
        }
    }

    pub(crate) fn name_partners(&mut self, cx: &mut Context<'_>, me: &ThisNode) {
        for partner in me.partners.iter() {
            cx.emit_all(self.peers.name_supernodes(partner).into_iter().map(Effect::Keep));
        }
    }

    pub(crate) fn name_member(&mut self, cx: &mut Context<'_>, node: NodeId, name: &str) {
        if let Some(row) = self.peers.name(node, name, None) {
            cx.emit(Effect::Keep(row));
        }
    }

    /// Returns the collector of restored contracts, while no usage row has been found.
    pub(crate) const fn backfill(&mut self) -> Option<&mut Backfill> {
        self.backfill.as_mut()
    }

    pub(crate) fn restore(&mut self, key: &[u8], value: &[u8]) -> Result<(), RecordError> {
        self.backfill = None;
        let key = RowKey::read(key)?;
        if let RowKey::Peer(node) = key {
            self.peers.restore(node, decode(Table::Starts, value)?);
        }
        self.meters.restore(key, value)
    }

    /// Resumes the accounting after a restart, and counts the downtime.
    ///
    /// The contracts must have their renewals by now, and those that expired meanwhile must not have been closed yet.
    pub(crate) fn resume(&mut self, cx: &mut Context<'_>, me: &ThisNode, contracts: &Contracts) {
        if let Some(backfill) = self.backfill.take() {
            backfill.fill(cx.now, &mut self.meters);
        }
        self.wake(cx.now, contracts);

        let nodes = self.sums(cx.now, Day::ALL).flat_map(|(_, account, _)| account.nodes());
        let unnamed: BTreeSet<_> = nodes.filter(|node| self.peers.get(node).is_none()).collect();
        for node in unnamed {
            self.find_name(cx, me, node);
        }
        if self.peers.iter().any(|(_, peer)| peer.partner.is_some()) {
            cx.emit(Effect::Federation(ToFederation::UsageChanged));
        }
    }

    /// Returns the other party of an account, if that is a partner's supernode.
    fn partner_node(&self, account: &Account) -> Option<NodeId> {
        account.peer.filter(|node| self.peers.get(node).is_some_and(|peer| peer.partner.is_some()))
    }

    /// Sends Federation the monthly sums of each partner, for the months that it may still sign receipts for.
    pub(crate) fn report_partner_sums(&self, cx: &mut Context<'_>) {
        let first = monthly::first_day(cx.now);
        let of_partners = self
            .sums(cx.now, first..Day::ALL.end)
            .filter_map(|(day, account, sum)| self.partner_node(&account).map(|node| (node, day, account, sum)));

        let usage = PartnerUsage {
            months: monthly::month_of(first)..=monthly::month_of(Day::of(cx.now)),
            sums: monthly::add_up(of_partners),
            is_growing: self.accounts_in_use().any(|account| self.partner_node(&account).is_some()),
        };
        cx.emit(Effect::Federation(ToFederation::Usage(Box::new(usage))));
    }
}

/// Returns a meter for a contract that starts now. `None` if the contract isn't counted, which can happen at a relay.
fn meter_for(now: Time, me: &ThisNode, contracts: &Contracts, id: &ContractId) -> Option<Meter> {
    let entry = contracts.get(id)?;
    let record = &entry.record;
    let mut meter = Meter::of(record, now)?;
    // A supernode signs receipts for its sums, so these must name the other party of its own contracts.
    if meter.account.direction == Direction::Borrowed && me.role != Role::Supernode {
        meter.account.peer = Some(entry.provider(me.domain));
    }
    if let Some(pairing) = record.pairing {
        let joined = Meter::of(&contracts.get(&pairing.other)?.record, now)?;
        meter.account = meter.account.at_relay(record.abroad, joined.account)?;
    }

    // The user that a member was invited for takes precedence over the user that the order names.
    let invited = meter.account.member.and_then(|member| me.roster.users.get(&member).copied());
    meter.account.user = invited.or(meter.account.user);
    Some(meter)
}
