//! Connects the usage meters with contracts, local workloads and the names of other nodes.

use std::{collections::BTreeSet, ops::Range};

use kernel::{AllocationId, ContractId, NodeId, Resources, Time};
use manager_messages::{PartnerUsage, ToFederation};
use rear_proto::{RecordError, Table, record::decode, user::UserName};

use super::Manager;
use crate::{
    contract_entry::ContractEntry,
    messages::{Context, Effect},
    usage::{Account, Amounts, Day, Meter, Peer, RowKey, Subject, Sum, monthly},
};

impl Manager {
    /// Returns the usage on these days, up to now. A day and account can occur several times.
    pub fn usage(&self, now: Time, days: Range<Day>) -> impl Iterator<Item = (Day, Account, Sum)> {
        self.meters.usage(now, days)
    }

    /// Returns the account of each use that has not ended.
    pub fn accounts_in_use(&self) -> impl Iterator<Item = Account> {
        self.meters.running()
    }

    /// Returns what was last known about a node that occurs in an account.
    pub fn usage_peer(&self, node: &NodeId) -> Option<&Peer> {
        self.peers.get(node)
    }

    /// Returns all named nodes that occur in accounts.
    pub fn usage_peers(&self) -> impl Iterator<Item = (&NodeId, &Peer)> {
        self.peers.iter()
    }

    pub(super) fn meter_contract(&mut self, cx: &mut Context<'_>, id: ContractId) {
        let Some(meter) = self.meter_for(cx.now, &id) else { return };
        self.meters.start(Subject::Contract(id), meter);
        meter.account.nodes().for_each(|node| self.find_name(cx, node));
        if self.partner_node(&meter.account).is_some() {
            cx.emit(Effect::Federation(ToFederation::UsageChanged));
        }
    }

    fn meter_for(&self, now: Time, id: &ContractId) -> Option<Meter> {
        let record = &self.contracts.get(id)?.record;
        let mut meter = Meter::of(record, now)?;
        if let Some(link) = record.link {
            let joined = Meter::of(&self.contracts.get(&link.other)?.record, now)?;
            meter.account = meter.account.at_relay(record.abroad, joined.account)?;
        }
        let invited = meter.account.member.and_then(|member| self.roster.users.get(&member).copied());
        meter.account.user = invited.or(meter.account.user);
        Some(meter)
    }

    pub(super) fn meter_local(&mut self, now: Time, id: AllocationId, resources: &Resources, user: Option<UserName>) {
        let rate = Amounts::per_millisecond(resources, None);
        self.meters.start(Subject::Local(id), Meter { account: Account::own(user), rate, since: now });
    }

    pub(super) fn wake_meters(&mut self, now: Time) {
        self.meters.wake(now, |id| self.contracts.get(id).map(ContractEntry::ends));
    }

    /// Ends the handling of each input, so that usage is stored in the same batch as its cause.
    pub(super) fn store_usage(&mut self, cx: &mut Context<'_>) {
        cx.emit_all(self.meters.take_rows().map(Effect::Keep));
    }

    fn find_name(&mut self, cx: &mut Context<'_>, node: NodeId) {
        self.peers.add(node);
        match self.partners.iter().find(|partner| partner.supernodes.contains(&node)) {
            Some(partner) => cx.emit_all(self.peers.name_supernodes(partner).map(Effect::Keep)),
            None => cx.emit(Effect::Federation(ToFederation::LookUpName { node })),
        }
    }

    pub(super) fn name_partners(&mut self, cx: &mut Context<'_>) {
        for partner in self.partners.iter() {
            cx.emit_all(self.peers.name_supernodes(partner).map(Effect::Keep));
        }
    }

    pub(super) fn restore_usage(&mut self, key: &[u8], value: &[u8]) -> Result<(), RecordError> {
        self.backfill = None;
        let key = RowKey::read(key)?;
        if let RowKey::Peer(node) = key {
            self.peers.restore(node, decode(Table::Starts, value)?);
        }
        self.meters.restore(key, value)
    }

    /// Counts the downtime. Contracts must have their renewals by now, and must not have been closed yet.
    pub(super) fn resume_meters(&mut self, cx: &mut Context<'_>) {
        if let Some(backfill) = self.backfill.take() {
            backfill.fill(cx.now, &mut self.meters);
        }
        self.wake_meters(cx.now);
        let nodes = self.usage(cx.now, Day::ALL).flat_map(|(_, account, _)| account.nodes());
        let unnamed: BTreeSet<_> = nodes.filter(|node| self.peers.get(node).is_none()).collect();
        unnamed.into_iter().for_each(|node| self.find_name(cx, node));
        if self.peers.iter().any(|(_, peer)| peer.partner.is_some()) {
            cx.emit(Effect::Federation(ToFederation::UsageChanged));
        }
    }

    /// Returns the other party of an account, if that is a partner's supernode.
    fn partner_node(&self, account: &Account) -> Option<NodeId> {
        account.peer.filter(|node| self.peers.get(node).is_some_and(|peer| peer.partner.is_some()))
    }

    /// Sends Federation the sums that it may sign.
    pub(super) fn sum_partner_usage(&self, cx: &mut Context<'_>) {
        let first = monthly::first_day(cx.now);
        let usage = self.usage(cx.now, first..Day::ALL.end);
        let of_partners =
            usage.filter_map(|(day, account, sum)| Some((self.partner_node(&account)?, day, account, sum)));
        let usage = PartnerUsage {
            months: monthly::month_of(first)..=monthly::month_of(Day::of(cx.now)),
            sums: monthly::add_up(of_partners),
            is_growing: self.accounts_in_use().any(|account| self.partner_node(&account).is_some()),
        };
        cx.emit(Effect::Federation(ToFederation::Usage(Box::new(usage))));
    }
}
