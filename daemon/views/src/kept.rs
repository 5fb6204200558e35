//! Warnings about the data that this node keeps, and the date on which a provider deletes the data of an intent.

use agent::Managers;
use daemon_schema::{self as schema, DataExpiry};
use federation::{Warning, WarningKind};
use kernel::Time;
use orchestrator::view;
use rear::{Allocation, Excess, Expiry, KeptData};

use crate::providers::{Names, partner_names};

const LIST: &str = "`tombolo ps --disk`";

/// Returns the warnings about overdue data, data that the ledger doesn't explain, and too much data.
pub(crate) fn warnings(managers: &Managers, now: Time) -> impl Iterator<Item = Warning> {
    let about = |is_meant: fn(&KeptData) -> bool, awaits_upgrade: bool, problem: &str| {
        let mut all = managers.rear.kept().filter(|allocation| {
            allocation.kept.as_ref().is_some_and(is_meant) && allocation.awaits_upgrade == awaits_upgrade
        });
        let first = all.next()?;
        let (more, list) = match all.count() {
            0 => (String::new(), String::new()),
            more => (format!(", and {more} more"), format!("; {LIST} lists them all")),
        };
        let text = format!("{problem}: {}{more}", described(managers, now, first));
        let remedy = if awaits_upgrade {
            format!("ask the data's owner to upgrade too, since older versions can't reach this node{list}")
        } else {
            format!(
                "wait for the data's owner to return, or delete the data with `tombolo release {} --delete-data`{list}",
                first.id
            )
        };
        Some(Warning::new(WarningKind::Data, text, remedy))
    };
    let is_unknown = |kept: &KeptData| kept.expiry == Expiry::Never;
    let unknown = "this node is storing data in volumes that its ledger has no record of";
    let all = [
        about(KeptData::is_overdue, false, "this node is storing data whose retention period has ended"),
        about(KeptData::is_overdue, true, "this node is storing data whose owner hasn't been back since the upgrade"),
        about(is_unknown, false, unknown),
        about(is_unknown, true, unknown),
    ];
    all.into_iter().flatten().chain(managers.rear.excesses().map(excess))
}

/// Names the workloads of an allocation, and their borrower.
fn described(managers: &Managers, now: Time, allocation: &Allocation) -> String {
    let workloads = managers.vfabric.provider().kept_on(allocation.id).collect::<Vec<_>>().join(", ");
    match borrower(managers, now, allocation) {
        Some(borrower) => format!("workload {workloads} of {borrower}"),
        None => format!("workload {workloads}"),
    }
}

pub(crate) fn borrower(managers: &Managers, now: Time, allocation: &Allocation) -> Option<String> {
    match allocation.share() {
        Some(share) => partner_names(managers, now).remove(&share.partner),
        None => allocation.role.buyer().and_then(|buyer| Names::new(managers, now).of(&buyer)),
    }
}

fn excess(excess: Excess) -> Warning {
    let delete = format!("run {LIST}, and delete some of the data with `tombolo release ID --delete-data`");
    let (text, remedy) = match excess {
        Excess::Storage(offer) => (
            format!(
                "data kept from ended contracts is using too much of the storage in this node's offer {offer}, so \
                 the borrowers with the most data can't create new volumes"
            ),
            format!("offer more storage, raise rear.kept-storage, or {delete}"),
        ),
        Excess::Number(most) => (
            format!(
                "this node is keeping {most} sets of data from ended contracts, which is the limit, so it refuses new \
                 workloads from the borrowers that own the most sets"
            ),
            delete,
        ),
    };
    Warning::new(WarningKind::Data, text, remedy)
}

/// Returns data that a provider keeps, as JSON.
pub(crate) fn row(data: &view::KeptData) -> schema::KeptData {
    let text = sentence(data, &format!("until {}", date(data.until).unwrap_or_default()));
    let view::KeptData { workload, node, until, becomes_overdue } = data.clone();
    schema::KeptData { workload, node, until, becomes_overdue, text }
}

/// Says where a replica's data stays, and what follows the `period`, such as "for 7d".
pub(crate) fn sentence(data: &view::KeptData, period: &str) -> String {
    let end = if data.becomes_overdue { "after which its provider may delete it" } else { "and is then deleted" };
    // Clients replace this form of an id with the node's name.
    format!("the data of {} stays on {} {period}, {end}", data.workload, data.node.short())
}

/// Describes the time at which a provider deletes data that its owner still wants.
pub(crate) fn expiry(at: Time) -> Option<DataExpiry> {
    Some(DataExpiry { at, text: format!("its provider only keeps the data until {}", date(at)?) })
}

/// Writes a time with its zone, since the reader may be in another one.
pub(crate) fn date(at: Time) -> Option<String> {
    Some(jiff::Timestamp::from_millisecond(at.0.try_into().ok()?).ok()?.strftime("%-d %B, %H:%M UTC").to_string())
}
