//! Restarts: restores the rows, restarts live contracts and holds, and ends those that have expired in the meantime.
//!
//! Pending requests are not stored. If a seller has granted such a request, its hold or contract either expires there,
//! or ends when this node lists the contract as dead in response to the seller's first KEEPALIVE.

use kernel::{AllocationId, ContractId, Manager as _, Time, planted::Bug};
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
        match table {
            Table::Contracts => self.restore_contract_row(key, value)?,
            Table::Renewals => self.restore_renewal_row(key, value)?,
            Table::Reservations => {
                let hold: HoldRecord = decode(table, value)?;
                self.holds.restore(order_name(table, key)?, hold);
            }
            Table::Keys => {
                let record: KeyRecord = decode(table, value)?;
                self.seller.restore_key(order_name(table, key)?, record);
            }
            Table::Starts if is_usage_row(key) => self.usage.restore(key, value)?,
            Table::Starts if key.starts_with(LABEL_PREFIX) => {
                let id = key.last_chunk().ok_or_else(|| damaged(table, "its key contains no allocation id"))?;
                self.seller.restore_label(AllocationId(*id), value)?;
            }
            Table::Starts if is_own_start_row(key) => self.retention.restore_record(decode(table, value)?),
            _ => return Err(damaged(table, "the Contract Manager does not use this table")),
        }
        Ok(())
    }

    fn restore_contract_row(&mut self, key: &[u8], value: &[u8]) -> Result<(), RecordError> {
        const NO_CONTRACT: &str = "it contains no contract";

        let table = Table::Contracts;
        let record: ContractRecord = decode(table, value)?;
        let id = ContractId(key.try_into().map_err(|_| damaged(table, "its key is not a contract id"))?);

        if !self.retention.restore(id, &record) {
            return Err(damaged(table, NO_CONTRACT));
        }
        if let Some(backfill) = self.usage.backfill() {
            backfill.add_contract(id, &record);
        }

        // Skip a contract that ended too long ago to be listed. Decoding and hashing all of those would take half the
        // time of a long start.
        if record.end.is_some_and(|end| self.contracts.is_past(end.at, id, self.me.config.ended_shown)) {
            return Ok(());
        }

        let entry = ContractEntry::new(record).ok_or_else(|| damaged(table, NO_CONTRACT))?;
        if entry.id != id {
            return Err(damaged(table, "its key belongs to another contract"));
        }
        self.contracts.restore(entry, self.me.config.ended_shown);
        Ok(())
    }

    fn restore_renewal_row(&mut self, key: &[u8], value: &[u8]) -> Result<(), RecordError> {
        const WRONG_KEY: &str = "its key is not a contract id followed by a renewal number";

        let table = Table::Renewals;
        let RenewalRecord { renewal } = decode(table, value)?;
        let (id, number) = key.split_first_chunk::<16>().ok_or_else(|| damaged(table, WRONG_KEY))?;
        let number = u32::from_be_bytes(number.try_into().map_err(|_| damaged(table, WRONG_KEY))?);

        if let Some(backfill) = self.usage.backfill() {
            backfill.add_renewal(ContractId(*id), &renewal);
        }
        self.contracts.restore_renewal(ContractId(*id), number, renewal);
        Ok(())
    }

    /// Restores the name by which orders find an allocation's data. Call this before [`start`](Self::start).
    pub fn restore_data_name(&mut self, name: AllocationId, allocation: AllocationId) {
        self.seller.note_data(name, Some(allocation));
    }

    /// Starts the manager. Each live contract gets one fresh lease, in which its other party can respond and its
    /// peering can reopen.
    pub fn start(&mut self, now: Time, _starts: u32, out: &mut Vec<Effect>) {
        let cx = &mut Context::new(now, out);
        self.me.started = now;

        // Retention must count the renewals before `Contracts::restored` attaches them to their contracts.
        if let Some(row) = self.retention.start(now, |id| self.contracts.restored_renewals(id), &self.me.config) {
            cx.emit(Effect::Keep(row));
        }
        let restored = self.contracts.restored();
        self.usage.resume(cx, &self.me, &self.contracts);

        for id in restored {
            self.restore_contract(cx, id);
        }
        let names: Vec<OrderName> = self.holds.iter().map(|(name, _)| *name).collect();
        for name in names {
            self.restore_hold(cx, name);
        }
        self.restore_pairings(cx);

        // End everything that expired while the node was down.
        self.wake(now, cx.out);
    }

    /// Restarts a live contract and tells the other managers about it, or resumes the RELEASE of an ended contract.
    fn restore_contract(&mut self, cx: &mut Context<'_>, id: ContractId) {
        let now = cx.now;
        if let Some(end) = self.contracts.get(&id).and_then(|entry| entry.record.end) {
            if end.untold {
                self.resume_release(cx, &id, end);
            }
            return;
        }

        let Some(entry) = self.contracts.take(&id) else { return };
        let name = entry.name();
        let side = entry.record.side;
        let peer = entry.record.peer.clone();
        let Some(contract) = entry.record.contract.claimed() else { return };
        let order = contract.order.clone();
        let allocation = entry.allocation(self.seller.data_names());
        match side {
            Side::Provider => self.seller.restore_contract(cx, &mut self.agenda, &self.contracts, &entry),
            Side::Consumer => {
                let own_order = OwnOrder::restored(peer, order, entry.order.mode, entry.record.renew, Stage::Live(id));
                self.buyer.restore(name.key, own_order);
            }
        }

        let lease_end = now + entry.lease(self.me.config.lease);
        let first_activation_by = entry.record.since + entry.activate_within;
        let activate_by = if entry.record.was_active { lease_end } else { first_activation_by.max(lease_end) };
        let term_end = entry.ends();
        let router = entry.deploy_router(Trace::None);
        let bought = entry.bought(self.me.domain);
        let is_relayed = entry.record.pairing.is_some();

        // `start` counts the time limits from the contract's beginning, so replace two of them with the fresh lease.
        self.contracts.start(now, &self.me, &mut self.agenda, entry);
        self.agenda.expiries.set(Expiry::Lease(id), lease_end);
        self.agenda.expiries.set(Expiry::Activation(id), activate_by);

        // A relay's contract needs the contract that is joined with it, so `restore_pairings` does the rest.
        if is_relayed {
            return;
        }
        if term_end <= now {
            self.close_contract(cx, id, EndReason::Expired, Notify::Yes);
            return;
        }

        cx.emit(Effect::Network(router));
        match side {
            Side::Provider => {
                cx.emit(Effect::Rear(ToRear::Bind { allocation, contract: id }));
                cx.emit(Effect::Vfabric(ToVfabric::Restored { contract: id, borrower: name.buyer }));
            }
            Side::Consumer => cx.emit(Effect::Rear(ToRear::Restored { key: name.key, contract: bought })),
        }
    }

    /// Resumes the RELEASE of a contract that has ended.
    fn resume_release(&mut self, cx: &mut Context<'_>, id: &ContractId, end: End) {
        let Some(entry) = self.contracts.get(id) else { return };
        let name = entry.name();
        let peer = entry.record.peer.clone();
        let release_until = entry.release_until();

        // If this is a relay's back contract, the front sale still waits for the next hop's response.
        if entry.record.side == Side::Consumer
            && let Some(pairing) = entry.record.pairing
            && let Some(front) = self.contracts.get(&pairing.other)
        {
            // The sale has ended, so it counts as having no allocation at REAR (`at_rear`).
            let back = BackOrder::restored(name.key, &pairing, false);
            self.seller.restore_ending(cx.now, &self.me, &mut self.agenda, front.name(), back);
        }

        self.start_release(cx, name, peer, end, ReleaseSubject::Contract(*id));
        self.releases.prolong(&mut self.agenda, name, cx.now + self.me.config.lease, release_until);
    }

    /// Restarts a hold that can still be purchased, or resumes the RELEASE of an ended hold.
    fn restore_hold(&mut self, cx: &mut Context<'_>, name: OrderName) {
        let Some(hold) = self.holds.get(&name) else { return };
        if Bug::ForgetHolds.is_active() {
            return;
        }

        let peer = hold.peer.clone();
        if let Some(end) = hold.end
            && end.untold
        {
            // If this is a relay's back hold, the front sale still waits for the next hop's response.
            if hold.side == Side::Consumer
                && let Some(pairing) = hold.pairing
            {
                let back = BackOrder::restored(name.key, &pairing, false);
                self.seller.restore_ending(cx.now, &self.me, &mut self.agenda, pairing.other, back);
            }
            self.start_release(cx, name, peer, end, ReleaseSubject::Hold);
            return;
        }
        if !hold.is_open() {
            return;
        }

        let Some(reserved) = hold.reserved.claimed() else { return };
        let order = &reserved.order;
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

    /// At a relay: joins the front and back contracts again, and ends each contract or hold that has lost its other
    /// half. All contracts and holds must have been restored first.
    fn restore_pairings(&mut self, cx: &mut Context<'_>) {
        let paired = self.contracts.iter().filter(|entry| entry.is_live() && entry.record.pairing.is_some());
        let ids: Vec<ContractId> = paired.map(|entry| entry.id).collect();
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
        let Some(entry) = self.contracts.live(&id) else { return };
        let Some(pairing) = entry.record.pairing else { return };
        let Some(other) = self.contracts.live(&pairing.other) else {
            self.close_contract(cx, id, EndReason::Lost, Notify::Yes);
            return;
        };

        // This function is called for both contracts of a pair. Join them only once, starting from the front one.
        if entry.record.side != Side::Provider {
            return;
        }
        if entry.ends() <= cx.now || other.ends() <= cx.now {
            self.close_contract(cx, id, EndReason::Expired, Notify::Yes);
            return;
        }

        let join = join_message(entry, other, Trace::None);
        cx.emit(Effect::Rear(ToRear::Bind { allocation: forwarding(&entry.name()), contract: id }));
        cx.emit(Effect::Network(join));
    }
}

/// Parses the key of a row that is stored under the name of an order.
fn order_name(table: Table, key: &[u8]) -> Result<OrderName, RecordError> {
    OrderName::from_bytes(key).ok_or_else(|| damaged(table, "its key does not identify an order"))
}

fn damaged(table: Table, why: &str) -> RecordError {
    RecordError { table: table.name(), why: why.to_owned() }
}
