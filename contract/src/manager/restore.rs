//! Restart: restores the rows, restarts live contracts and holds, and ends those that have expired.
//!
//! Pending requests are not stored. A seller's grants for them lapse there, or end when this node names them as dead in
//! response to the seller's first KEEPALIVE.

use kernel::{
    AllocationId, ContractId, Manager as _, Time,
    planted::{self, Bug},
};
use manager_messages::{ToRear, ToVfabric};
use rear_proto::{
    Contract, Mode, RecordError, Reserved, Table, Trace, local::Side, message::EndReason, record::decode,
};

use super::Manager;
use crate::{
    allocation::forwarding,
    contract_entry::ContractEntry,
    labels::LABEL_PREFIX,
    messages::{Context, Effect},
    own_orders::{OwnOrder, Stage},
    pending_releases::{Notify, ReleaseSubject},
    record::{ContractRecord, End, HoldRecord, KeyRecord, OrderName, RenewalRecord, is_own_start_row},
    relay::BackOrder,
    sales::{Phase, Sale},
    timers::Expiry,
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
                if let Some(backfill) = &mut self.backfill {
                    backfill.add_contract(id, &record);
                }
                // Decoding and hashing the past ones would take half of a long start.
                if record.end.is_some_and(|end| self.contracts.is_past(end.at, id, self.config.ended_shown)) {
                    return Ok(());
                }
                let entry = ContractEntry::new(record).ok_or_else(empty)?;
                if entry.id != id {
                    return Err(damaged("its key belongs to another contract"));
                }
                self.contracts.restore(entry, self.config.ended_shown);
            }
            Table::Renewals => {
                let RenewalRecord { renewal } = decode(table, value)?;
                let wrong = || damaged("its key is not a contract id followed by a renewal number");
                let (id, n) = key.split_first_chunk::<16>().ok_or_else(wrong)?;
                let n = u32::from_be_bytes(n.try_into().map_err(|_| wrong())?);
                if let Some(backfill) = &mut self.backfill {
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
                self.keys.restore(name()?, record);
            }
            Table::Starts if is_usage_row(key) => self.restore_usage(key, value)?,
            Table::Starts if key.starts_with(LABEL_PREFIX) => {
                let id = key.last_chunk().ok_or_else(|| damaged("its key contains no allocation id"))?;
                self.labels.restore(AllocationId(*id), value)?;
            }
            Table::Starts if is_own_start_row(key) => self.retention.restore_record(decode(table, value)?),
            _ => return Err(damaged("the Contract Manager does not use this table")),
        }
        Ok(())
    }

    /// Restores the name of an allocation's data, before [`start`](Self::start).
    pub fn restore_data_name(&mut self, name: AllocationId, allocation: AllocationId) {
        self.data_names.note(name, Some(allocation));
    }

    /// Starts the manager. Each live contract gets one fresh lease for its other party to respond and its peering to
    /// reopen.
    pub fn start(&mut self, now: Time, _starts: u32, out: &mut Vec<Effect>) {
        let cx = &mut Context::new(now, out);
        self.started = now;
        let upgraded = self.retention.start(now, |id| self.contracts.restored_renewals(id), &self.config);
        cx.emit_all(upgraded.map(Effect::Keep));
        let restored = self.contracts.restored();
        self.resume_meters(cx);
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
        let allocation = entry.allocation(&self.data_names);
        match side {
            Side::Provider => {
                let relay = self.restored_relay(&entry);
                let is_for_others = !entry.order.is_for_itself();
                let sale = Sale { order: order.digest(), allocation, phase: Phase::Live(id), relay, is_for_others };
                if entry.record.was_active {
                    self.sales.add(name, sale);
                } else {
                    self.sales.add_pending(name, sale);
                    let firm_for = entry.record.contract.claimed().and_then(Contract::firm_for);
                    self.note_unused(cx, name, entry.order.flavour, firm_for.map(|firm| entry.record.since + firm));
                }
            }
            Side::Consumer => {
                let own_order = OwnOrder::restored(peer, order, entry.order.mode, entry.record.renew, Stage::Live(id));
                self.own_orders.add(name.key, own_order);
            }
        }
        let lease_end = now + entry.lease(self.config.lease);
        let first = entry.record.since + entry.activate_within;
        let activate_by = if entry.record.was_active { lease_end } else { first.max(lease_end) };
        let (ends, router, bought) = (entry.ends(), entry.deploy_router(Trace::None), entry.bought());
        let relayed = entry.record.link.is_some();
        self.start_contract(entry, now, activate_by, now);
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
            self.restore_ending(cx.now, front, BackOrder::restored(name.key, &link, false));
        }
        self.start_release(cx, name, peer, end.reason, end.awaited, ReleaseSubject::Contract(*id));
        self.prolong_release(name, cx.now + self.config.lease, term);
    }

    fn restore_hold(&mut self, cx: &mut Context<'_>, name: OrderName) {
        let Some(hold) = self.holds.get(&name).filter(|_| !planted::is(Bug::ForgetHolds)) else { return };
        let (peer, lapses, side) = (hold.peer.clone(), hold.lapses, hold.side);
        match hold.end {
            Some(End { reason, untold: true, awaited, .. }) => {
                if let Some(link) = hold.link.filter(|_| side == Side::Consumer) {
                    self.restore_ending(cx.now, link.other, BackOrder::restored(name.key, &link, false));
                }
                return self.start_release(cx, name, peer, reason, awaited, ReleaseSubject::Hold);
            }
            Some(_) => return,
            None if hold.purchased.is_some() => return,
            None => {}
        }
        let Some(signed) = hold.reserved.claimed().map(|reserved| reserved.order.clone()) else { return };
        let Some(order) = signed.claimed().cloned() else { return };
        let away = hold.reserved.claimed().and_then(Reserved::away);
        match side {
            Side::Provider => {
                let relay = hold.link.map(|link| BackOrder::restored(link.other.key, &link, true));
                let allocation =
                    if relay.is_some() { forwarding(&name) } else { self.data_names.allocation(&order, away) };
                let firm_until =
                    hold.reserved.claimed().and_then(|it| Some(lapses - it.purchase_within + it.firm_for()?));
                let is_for_others = !order.is_for_itself();
                let sale = Sale { order: signed.digest(), allocation, phase: Phase::Held, relay, is_for_others };
                self.sales.add_pending(name, sale);
                self.note_unused(cx, name, order.flavour, firm_until);
            }
            Side::Consumer => {
                self.own_orders.add(name.key, OwnOrder::restored(peer, signed, Mode::Hold, hold.renew, Stage::Held));
            }
        }
        self.expiries.set(Expiry::Hold(name), lapses);
    }
}
