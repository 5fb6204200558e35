//! Tells the owner of a lent machine who is using it, and until when.

use std::collections::BTreeSet;

use daemon::api::schema::{Guest, LendingStatus};
use kernel::Resources;

use super::facts::capacity;
use crate::cells::{Cell as _, count, local, time_of_day};

/// Returns the lines for `status`.
pub(crate) fn summary(lending: &LendingStatus) -> impl Iterator<Item = String> {
    let preemptible = || lending.guests.iter().filter(|guest| guest.notice.is_some() && guest.deadline.is_none());
    let running =
        named(preemptible()).zip(preemptible().filter_map(|guest| guest.notice).max()).map(|(names, notice)| {
            format!("hosting {names}: run `tombolo lend --pause` to get the machine back within {notice}")
        });
    let hours = lending.hours.as_deref().map(|text| format!("the machine is lent {}", hours(text)));
    let withheld = Some(lending.withheld.0).filter(|amounts| *amounts != Resources::default());
    let withheld = withheld
        .map(|resources| format!("capacity reserved for programs outside Tombolo: {}", capacity(&resources, &[])));
    [closure(lending), hours, running, leaving(lending), staying(lending), withheld].into_iter().flatten()
}

/// Spells out lending hours. It keeps the daemon's text if this machine doesn't know their time zone.
pub(crate) fn hours(text: &str) -> String {
    text.parse::<rear::Hours>().map_or_else(|_| text.to_owned(), |hours| hours.meaning()).cell()
}

/// Says why the machine takes no guests, and until when.
pub(crate) fn closure(lending: &LendingStatus) -> Option<String> {
    if lending.paused {
        return Some(format!("lending is paused {}", end_of_pause(lending)));
    }
    lending.closed.then(|| match lending.resumes_at {
        Some(time) => format!("the machine is outside its lending hours until {}", time_of_day(time)),
        None => {
            "the machine is never lent, because the notice that borrowers get before a lending period ends would take \
             up the whole period: extend the hours with `tombolo lend --hours`, or shorten the notice with `--notice`"
                .to_owned()
        }
    })
}

pub(crate) fn end_of_pause(lending: &LendingStatus) -> String {
    let time = lending.paused_until.map(|time| format!("until {}, or ", time_of_day(time)));
    let later = lending.resumes_at.filter(|time| Some(*time) != lending.paused_until);
    let hours = later
        .map(|time| format!("; after the pause, the machine is outside its lending hours until {}", time_of_day(time)));
    format!("{}until you run `tombolo lend --resume`{}", time.unwrap_or_default(), hours.unwrap_or_default())
}

/// Names the guests that have been given notice.
pub(crate) fn leaving(lending: &LendingStatus) -> Option<String> {
    let names = named(lending.guests.iter().filter(|guest| guest.deadline.is_some()))?;
    let deadline = lending.guests.iter().filter_map(|guest| guest.deadline).max()?;
    Some(format!("{names} must leave by {}", local(deadline).strftime("%T")))
}

/// Names the guests that stay although the machine takes no new ones.
pub(crate) fn staying(lending: &LendingStatus) -> Option<String> {
    let names = named(lending.guests.iter().filter(|guest| lending.closed && guest.notice.is_none()))?;
    Some(format!(
        "{names} will keep running, because contracts without a notice period can't be preempted: run `tombolo node \
         drain` to stop all workloads"
    ))
}

/// Returns a phrase such as `2 workloads of mira`, if there are any guests.
fn named<'a>(guests: impl Iterator<Item = &'a Guest>) -> Option<String> {
    let names: Vec<_> = guests.map(|guest| guest.borrower.as_deref().unwrap_or("a borrower").cell()).collect();
    let workloads = count(names.len(), "workload");
    let names = BTreeSet::from_iter(names).into_iter().reduce(|list, name| format!("{list} and {name}"))?;
    Some(format!("{workloads} of {names}"))
}
