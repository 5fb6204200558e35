//! Computes the first sums of a ledger that has no usage rows, because an earlier version wrote it.
//!
//! The ledger doesn't say when a contract became active, so these contracts count from their signing.

use std::collections::BTreeMap;

use kernel::{ContractId, Span, Time};
use rear_proto::{Renewal, Row, Signed, Table, record::decode};

use super::{
    meters::{Meter, Meters},
    row::Subject,
};
use crate::record::{ContractRecord, RenewalRecord};

/// Collects a ledger's contracts that were ever active, and the time that their renewals add.
#[derive(Debug, Default)]
pub(crate) struct Backfill {
    contracts: BTreeMap<ContractId, Used>,
    renewed: BTreeMap<ContractId, Span>,
}

/// A contract that was active, and so has usage to add to the sums.
#[derive(Debug)]
struct Used {
    meter: Meter,
    term: Span,
    ended: Option<Time>,
    is_abroad: bool,
    joined: Option<ContractId>,
}

/// Returns the usage rows for a ledger that has none, given its contracts and renewals. Skips rows that it can't read.
pub fn rows_for_upgrade<'a>(now: Time, rows: impl IntoIterator<Item = (Table, &'a [u8], &'a [u8])>) -> Vec<Row> {
    let mut backfill = Backfill::default();
    for (table, key, value) in rows {
        let Some(id) = key.first_chunk().copied().map(ContractId) else { continue };
        if table == Table::Contracts
            && let Ok(record) = decode(table, value)
        {
            backfill.add_contract(id, &record);
        } else if table == Table::Renewals
            && let Ok(RenewalRecord { renewal }) = decode(table, value)
        {
            backfill.add_renewal(id, &renewal);
        }
    }

    let mut meters = Meters::default();
    backfill.fill(now, &mut meters);
    meters.take_rows().collect()
}

impl Backfill {
    pub(crate) fn add_contract(&mut self, id: ContractId, record: &ContractRecord) {
        if record.was_active
            && let Some(contract) = record.contract.claimed()
            && let Some(meter) = Meter::of(record, record.since)
        {
            let ended = record.end.map(|end| end.at);
            let joined = record.pairing.map(|pairing| pairing.other);
            self.contracts.insert(id, Used { meter, term: contract.term, ended, is_abroad: record.abroad, joined });
        }
    }

    pub(crate) fn add_renewal(&mut self, id: ContractId, renewal: &Signed<Renewal>) {
        let total = self.renewed.entry(id).or_default();
        *total = total.plus(renewal.claimed().map_or(Span::ZERO, |renewal| renewal.term));
    }

    /// Adds the contracts' past use to the sums, and starts the meters of the live contracts.
    pub(crate) fn fill(self, now: Time, meters: &mut Meters) {
        for (id, used) in &self.contracts {
            let mut meter = used.meter;
            if let Some(joined) = used.joined.and_then(|other| self.contracts.get(&other)) {
                let Some(account) = meter.account.at_relay(used.is_abroad, joined.meter.account) else { continue };
                meter.account = account;
            }

            // A contract never counts beyond its term, even if this node only noticed the end later.
            let term_end = meter.since + used.term + self.renewed.get(id).copied().unwrap_or_default();
            if let Some(ended) = used.ended {
                meters.add_ended(meter, ended.min(term_end));
            } else {
                meters.add(meter, now.min(term_end));
                meters.start(Subject::Contract(*id), Meter { since: now, ..meter });
            }
        }
    }
}
