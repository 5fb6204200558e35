//! The seller: orders that other nodes have placed here, from the first RESERVE until their capacity is free again.
//! The state of one such order is a *sale*.
//!
//! | file | contents |
//! |---|---|
//! | `admit.rs`, `rates.rs` | the checks of a RESERVE, and the hourly limits |
//! | `reserve.rs`, `sign.rs` | requests capacity from REAR, and signs holds and contracts |
//! | `repeats.rs` | responds to a repeated RESERVE or PURCHASE |
//! | `forward.rs`, `front.rs` | at a relay: the order for the next hop, and the promise to the requester |
//! | `unused.rs`, `lapses.rs` | capacity that buyers reserve without using it, and the penalties for that |
//! | `end.rs`, `restore.rs` | the end of a sale; restarts |
//! | `sales.rs`, `labels.rs` | the sales with their progress, and the labels of partners' data |

mod admit;
mod end;
mod forward;
mod front;
mod labels;
mod lapses;
mod rates;
mod repeats;
mod reserve;
mod restore;
mod sales;
mod sign;
mod unused;

use std::collections::BTreeMap;

use kernel::{AllocationId, ClockCorrection, DomainKey, Rebase as _, Time};
use manager_messages::ToFederation;
use rear_proto::{Refusal, Row, membership::Role};

use self::{labels::Labels, lapses::Lapses, rates::Rates, sales::Sales};
pub(crate) use self::{
    sales::{Draft, Phase, Sale},
    sign::Grant,
};
use crate::{
    allocation::DataNames,
    keys::Keys,
    messages::{Context, Effect, Incoming},
    record::OrderName,
    this_node::ThisNode,
};

#[derive(Debug, Default)]
pub(crate) struct Seller {
    sales: Sales,
    /// The keys of closed and refused orders.
    keys: Keys,
    data_names: DataNames,
    labels: Labels,
    rates: Rates,
    lapses: Lapses,
    /// The sales that are still unused after their guaranteed (firm) time, with their allocations.
    past_firm_time: BTreeMap<OrderName, AllocationId>,
}

impl Seller {
    pub(crate) const fn sales(&self) -> &Sales {
        &self.sales
    }

    pub(crate) const fn keys(&self) -> &Keys {
        &self.keys
    }

    pub(crate) const fn data_names(&self) -> &DataNames {
        &self.data_names
    }

    /// Notes which allocation has the data with this name, or with `None` that the data is gone. In that case, this
    /// returns the row that deletes the data's label, if it had one.
    pub(crate) fn note_data(&mut self, name: AllocationId, allocation: Option<AllocationId>) -> Option<Row> {
        let gone = self.data_names.note(name, allocation)?;
        self.labels.remove(&gone)
    }

    pub(crate) fn set_lineages(&mut self, lineages: BTreeMap<DomainKey, DomainKey>) {
        self.labels.lineages = lineages;
    }

    /// Counts a renewal towards its buyer's hourly limit.
    pub(crate) fn count_renewal(&mut self, now: Time, me: &ThisNode, incoming: &Incoming) -> Result<(), Refusal> {
        self.rates.count_promise(now, me, &incoming.from, &incoming.caller)
    }

    /// Forgets the keys that are due; returns the rows that delete them.
    pub(crate) fn forget_due_keys(&mut self, now: Time) -> Vec<Row> {
        self.keys.forget_due(now)
    }

    /// Adjusts all stored times to the new clock; returns the changed rows.
    pub(crate) fn rebase_times(&mut self, set: &ClockCorrection) -> Vec<Row> {
        self.sales.rebase(set);
        self.rates.rebase(set);
        self.lapses.rebase(set);
        self.keys.rebase_times(set)
    }
}

/// Tells Federation what has become of an order, so that a supernode can count the partners' use of their quotas.
fn report_quota(cx: &mut Context<'_>, me: &ThisNode, news: ToFederation) {
    if me.role == Role::Supernode {
        cx.emit(Effect::Federation(news));
    }
}
