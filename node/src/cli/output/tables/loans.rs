//! The tables of loans and of evicted workloads.

use client::routes;
use daemon::api::schema::{Eviction, LoanDirection, LoanState, LoanStatus};
use kernel::{Quantity, Resource};
use system::clock;

use super::{
    NOTHING, Table,
    empty::{EmptyTable, EntriesAt},
};
use crate::{
    cells::{Cell, ago, short_size, time_of_day},
    terminal::Narrowing::{Cut, Hide, HideUsual},
};

pub(crate) const LOANS: Table<LoanStatus> = Table {
    route: Some(|| routes::loans().into()),
    empty: EmptyTable {
        text: "this domain isn't lending to anyone, and has no open invitations",
        remedy: Some("tombolo lend"),
        kept: EntriesAt::AddedBySupernodes("has no known loans, and only a supernode can lend or borrow"),
    },
    columns: &[
        ("LOAN", name),
        ("MACHINE", |loan| loan.machine.as_ref().unwrap_or(&loan.zone).cell()),
        ("STATE", |loan| loan.state.cell()),
        ("CPU", |loan| usage(loan, Resource::Cpu, number)),
        ("MEMORY", |loan| usage(loan, Resource::Memory, bytes)),
        ("GPU", |loan| usage(loan, Resource::Gpu, number)),
        ("STORAGE", |loan| usage(loan, Resource::Storage, bytes)),
    ],
    narrowings: &[Cut("MACHINE", 11), HideUsual("GPU", "0/all"), Cut("LOAN", 14), Hide("MACHINE")],
    note,
    ..Table::PLAIN
};

fn name(loan: &LoanStatus) -> String {
    format!("{} {}", if loan.direction == LoanDirection::Lent { "to" } else { "from" }, loan.partner.cell())
}

/// Returns the used amount of a resource and its limit, such as `0.5/4`.
fn usage(loan: &LoanStatus, resource: Resource, show: fn(Quantity) -> String) -> String {
    let limit = loan.limit.get(resource.name()).copied().map(show);
    format!("{}/{}", show(loan.used.0.of(resource)), limit.as_deref().unwrap_or("all"))
}

fn number(amount: Quantity) -> String {
    (amount.to_millis() as f64 / 1000.0).to_string()
}

fn bytes(amount: Quantity) -> String {
    short_size(amount.to_units())
}

fn note(loan: &LoanStatus) -> Option<String> {
    [deadline(loan), price(loan), storage(loan)]
        .into_iter()
        .flatten()
        .reduce(|first, second| format!("{first}\n{second}"))
}

fn price(loan: &LoanStatus) -> Option<String> {
    if loan.prices.is_empty() {
        return None;
    }
    let prices: Vec<_> = loan.prices.iter().map(Cell::cell).collect();
    Some(format!(
        "the loan {} costs {} for a whole offer; a workload pays for its share",
        name(loan),
        prices.join(" or ")
    ))
}

/// Reserved storage counts in full, so the column may show far more than is on the disk.
fn storage(loan: &LoanStatus) -> Option<String> {
    let counted = loan.used.0.storage;
    let stored =
        loan.stored_bytes.filter(|stored| *stored < counted.to_units() && short_size(*stored) != bytes(counted))?;
    Some(format!(
        "{} is only using {} of storage; the rest of the {} is reserved but unused",
        loan.partner.cell(),
        short_size(stored),
        bytes(counted)
    ))
}

fn deadline(loan: &LoanStatus) -> Option<String> {
    match loan.invited_until {
        Some(until) => Some(format!("the invitation {} is valid until {}", name(loan), time_of_day(until))),
        None if loan.state != LoanState::Paused => None,
        None => Some(format!("the loan {} is paused until {}", name(loan), time_of_day(loan.resumes_at?))),
    }
}

pub(crate) const EVICTIONS: Table<Eviction> = Table {
    route: Some(|| routes::evictions().into()),
    empty: EmptyTable { text: "no workloads have been evicted from this machine", ..NOTHING },
    columns: &[
        ("OWNER", |eviction| eviction.owner.cell()),
        ("NAME", |eviction| eviction.name.cell()),
        ("EVICTED", |eviction| ago(clock::wall().since(eviction.since).as_secs())),
        ("REASON", |eviction| eviction.reason.cell()),
    ],
    narrowings: &[Cut("REASON", 12)],
    ..Table::PLAIN
};

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn every_amount_of_a_large_loan_fits_80_columns() {
        let amounts = json!({ "cpu": "127500m", "memory": "1000Gi", "gpu": "16", "storage": "1536Gi" });
        let loan = json!({
            "direction": "borrowed", "partner": "p".repeat(63), "zone": "z".repeat(63), "state": "suspended",
            "limit": amounts, "used": amounts, "prices": [], "isPool": false,
        });
        let lines = LOANS.lines(&[serde_json::from_value(loan).unwrap()], 80);
        assert!(lines[1].ends_with("suspended  127.5/127.5  1000Gi/1000Gi  16/16  1.5Ti/1.5Ti"), "{lines:?}");
    }
}
