//! Restart: restores the rows, restarts live contracts and holds, and ends those that have expired.
//!
//! Pending requests are not stored. A seller's grants for them lapse there, or end when this node names them as dead in
//! response to the seller's first KEEPALIVE.

use kernel::{
    AllocationId, ContractId, Manager as _, Time,
    planted::{self, Bug},
};
use manager_messages::{ToRear, ToVfabric};
use rear_proto::{Mode, RecordError, Table, Trace, local::Side, message::EndReason, record::decode};

use super::Manager;
use crate::{
    agenda::Expiry,
    allocation::forwarding,
    buyer::{OwnOrder, Stage},
    contracts::ContractEntry,
    messages::{Context, Effect},
    record::{ContractRecord, End, HoldRecord, KeyRecord, LABEL_PREFIX, OrderName, RenewalRecord, is_own_start_row},
    relay::{BackOrder, join_message},
    releases::{Notify, ReleaseSubject},
    usage::is_usage_row,
};

impl Manager {
    /// Restores a row of any of this manager's tables, in any order, before [`start`](Self::start).
    ///
    /// # Errors
    /// When the row is damaged, belongs to another manager's table, or was written by a later version.
    pub fn restore(&mut self, table: Table, key: &[u8], value: &[u8]) -> Result<(), RecordError> {
        let damaged = |why: &str| RecordError { table: table.name(), why: why.to_owned() };
        let name = || OrderName::from_bytes(key).ok_or_else(|| damaged("its key does not identify an order"));
        match table {
            Table::Contracts => {
                let record: ContractRecord = decode(table, value)?;
                let id = ContractId(key.try_into().map_err(|_| damaged("its key is not a contract id"))?);
                let empty = || damaged("it contains no contract");
                self.retention.restore(id, &record).ok_or_else(empty)?;
                if let Some(backfill) = self.usage.backfill() {
                    backfill.add_contract(id, &record);
                }
                // Decoding and hashing the past ones would take half of a long start.
                if record.end.is_some_and(|end| self.contracts.is_past(end.at, id, self.me.config.ended_shown)) {
                    return Ok(());
                }
                let entry = ContractEntry::new(record).ok_or_else(empty)?;
                if entry.id != id {
                    return Err(damaged("its key belongs to another contract"));
                }
                self.contracts.restore(entry, self.me.config.ended_shown);
            }
            Table::Renewals => {
                let RenewalRecord { renewal } = decode(table, value)?;
                let wrong = || damaged("its key is not a contract id followed by a renewal number");
                let (id, n) = key.split_first_chunk::<16>().ok_or_else(wrong)?;
                let n = u32::from_be_bytes(n.try_into().map_err(|_| wrong())?);
                if let Some(backfill) = self.usage.backfill() {
                    backfill.add_renewal(ContractId(*id), &renewal);
                }
                self.contracts.restore_renewal(ContractId(*id), n, renewal);
            }
            Table::Reservations => {
                let hold: HoldRecord = decode(table, value)?;
                self.holds.restore(name()?, hold);
            }
            Table::Keys => {
                let record: KeyRecord = decode(table, value)?;
                self.seller.restore_key(name()?, record);
            }
            Table::Starts if is_usage_row(key) => self.usage.restore(key, value)?,
            Table::Starts if key.starts_with(LABEL_PREFIX) => {
                let id = key.last_chunk().ok_or_else(|| damaged("its key contains no allocation id"))?;
                self.seller.restore_label(AllocationId(*id), value)?;
            }
            Table::Starts if is_own_start_row(key) => self.retention.restore_record(decode(table, value)?),
            _ => return Err(damaged("the Contract Manager does not use this table")),
        }
        Ok(())
    }

    /// Restores the name of an allocation's data, before [`start`](Self::start).
    pub fn restore_data_name(&mut self, name: AllocationId, allocation: AllocationId) {
        self.seller.note_data(name, Some(allocation));
    }

    /// Starts the manager. Each live contract gets one fresh lease for its other party to respond and its peering to
    /// reopen.
    pub fn start(&mut self, now: Time, _starts: u32, out: &mut Vec<Effect>) {
        let cx = &mut Context::new(now, out);
        self.me.started = now;
        let upgraded = self.retention.start(now, |id| self.contracts.restored_renewals(id), &self.me.config);
        cx.emit_all(upgraded.map(Effect::Keep));
        let restored = self.contracts.restored();
        self.usage.resume(cx, &self.me, &self.contracts);
        for id in restored {
            self.restore_contract(cx, id);
        }
        let names: Vec<OrderName> = self.holds.iter().map(|(name, _)| *name).collect();
        for name in names {
            self.restore_hold(cx, name);
        }
        self.restore_links(cx);
        // Ends everything that expired while the node was down.
        self.wake(now, cx.out);
    }

    fn restore_contract(&mut self, cx: &mut Context<'_>, id: ContractId) {
        let now = cx.now;
        if let Some(end) = self.contracts.get(&id).and_then(|entry| entry.record.end) {
            if end.untold {
                self.resume_release(cx, &id, end);
            }
            return;
        }
        let Some(entry) = self.contracts.take(&id) else { return };
        let (name, side, peer) = (entry.name(), entry.record.side, entry.record.peer.clone());
        let order = entry.record.contract.claimed().map(|contract| contract.order.clone());
        let Some(order) = order else { return };
        let allocation = entry.allocation(self.seller.data_names());
        match side {
            Side::Provider => self.seller.restore_contract(cx, &mut self.agenda, &self.contracts, &entry),
            Side::Consumer => {
                let own_order = OwnOrder::restored(peer, order, entry.order.mode, entry.record.renew, Stage::Live(id));
                self.buyer.restore(name.key, own_order);
            }
        }
        let lease_end = now + entry.lease(self.me.config.lease);
        let first = entry.record.since + entry.activate_within;
        let activate_by = if entry.record.was_active { lease_end } else { first.max(lease_end) };
        let (ends, router, bought) = (entry.ends(), entry.deploy_router(Trace::None), entry.bought());
        let relayed = entry.record.link.is_some();
        self.contracts.start(now, &self.me, &mut self.agenda, entry);
        self.agenda.expiries.set(Expiry::Lease(id), lease_end);
        self.agenda.expiries.set(Expiry::Activation(id), activate_by);
        if relayed {
            return;
        }
        if ends <= now {
            return self.close_contract(cx, id, EndReason::Expired, Notify::Yes);
        }
        cx.emit(Effect::Network(router));
        match side {
            Side::Provider => {
                cx.emit(Effect::Rear(ToRear::Bind { allocation, contract: id }));
                cx.emit(Effect::Vfabric(ToVfabric::Restored { contract: id, customer: name.buyer }));
            }
            Side::Consumer => cx.emit(Effect::Rear(ToRear::Restored { key: name.key, contract: bought })),
        }
    }

    /// Resumes the RELEASE of a contract that has ended.
    fn resume_release(&mut self, cx: &mut Context<'_>, id: &ContractId, end: End) {
        let Some(entry) = self.contracts.get(id) else { return };
        let (name, peer) = (entry.name(), entry.record.peer.clone());
        let term = entry.away.map(|_| entry.ends());
        if let Some(link) = entry.record.link.filter(|_| entry.record.side == Side::Consumer)
            && let Some(front) = self.contracts.get(&link.other).map(ContractEntry::name)
        {
            self.seller.restore_ending(
                cx.now,
                &self.me,
                &mut self.agenda,
                front,
                BackOrder::restored(name.key, &link, false),
            );
        }
        self.start_release(cx, name, peer, end, ReleaseSubject::Contract(*id));
        self.releases.prolong(&mut self.agenda, name, cx.now + self.me.config.lease, term);
    }

    fn restore_hold(&mut self, cx: &mut Context<'_>, name: OrderName) {
        let Some(hold) = self.holds.get(&name).filter(|_| !planted::is(Bug::ForgetHolds)) else { return };
        let peer = hold.peer.clone();
        match hold.end {
            Some(end) if end.untold => {
                if let Some(link) = hold.link.filter(|_| hold.side == Side::Consumer) {
                    self.seller.restore_ending(
                        cx.now,
                        &self.me,
                        &mut self.agenda,
                        link.other,
                        BackOrder::restored(name.key, &link, false),
                    );
                }
                return self.start_release(cx, name, peer, end, ReleaseSubject::Hold);
            }
            Some(_) => return,
            None if hold.purchased.is_some() => return,
            None => {}
        }
        let Some(order) = hold.reserved.claimed().map(|reserved| &reserved.order) else { return };
        if order.claimed().is_none() {
            return;
        }
        match hold.side {
            Side::Provider => self.seller.restore_hold(cx, &mut self.agenda, name, hold),
            Side::Consumer => {
                let own_order = OwnOrder::restored(peer, order.clone(), Mode::Hold, hold.renew, Stage::Held);
                self.buyer.restore(name.key, own_order);
            }
        }
        self.agenda.expiries.set(Expiry::Hold(name), hold.lapses);
    }

    /// Joins all linked contracts and holds again, once all of them are restored.
    fn restore_links(&mut self, cx: &mut Context<'_>) {
        let linked = |entry: &&ContractEntry| entry.is_live() && entry.record.link.is_some();
        let ids: Vec<ContractId> = self.contracts.iter().filter(linked).map(|entry| entry.id).collect();
        for id in ids {
            self.rejoin_contract(cx, id);
        }
        for name in self.holds.orphans() {
            if name.buyer == self.me.id {
                self.end_order(cx, name.key, EndReason::Released, Notify::Yes);
            } else {
                self.end_sale(cx, name, EndReason::Released, Notify::Yes, None);
            }
        }
    }

    fn rejoin_contract(&mut self, cx: &mut Context<'_>, id: ContractId) {
        let Some(front) = self.contracts.live(&id) else { return };
        let Some(link) = front.record.link else { return };
        let Some(back) = self.contracts.live(&link.other) else {
            return self.close_contract(cx, id, EndReason::Lost, Notify::Yes);
        };
        if front.record.side != Side::Provider {
            return;
        }
        if front.ends() <= cx.now || back.ends() <= cx.now {
            return self.close_contract(cx, id, EndReason::Expired, Notify::Yes);
        }
        let join = join_message(front, back, Trace::None);
        cx.emit(Effect::Rear(ToRear::Bind { allocation: forwarding(&front.name()), contract: id }));
        cx.emit(Effect::Network(join));
    }
}
