//! The calls about past contracts: usage, the monthly sums that partners sign, and archives.

use std::collections::{BTreeMap, BTreeSet};

use agent::{Command, Managers};
use axum::{Extension, http::Uri};
use daemon_http::{
    body::{Json, UrlQuery},
    problem::Problem,
};
use daemon_views::accounting::{Report, month_of};
use federation::commands::OperatorCommand;
use kernel::{NodeId, Time};
use rear_proto::{Code, Refusal};

use crate::{
    State,
    answer::{Answer, operate},
    callers::caller::Caller,
    lab::figures,
    schema::{ArchiveBody, Deal, Receipt, ReceiptQuery, Row as _, UsageQuery, UsageSigned, UsageSum},
};

/// The parameters of a report that a member passes on to its lab's node. Pages are cut from the combined report.
const FORWARDED: [&str; 5] = ["from=", "to=", "by=", "partner=", "user="];

pub(crate) async fn report(
    state: State,
    Extension(caller): Extension<Caller>,
    uri: Uri,
    UrlQuery(query): UrlQuery<UsageQuery>,
) -> Answer<Vec<UsageSum>> {
    let here = query.here;
    let report = Report::new(query, caller.user, caller.member).map_err(Problem::malformed)?;
    let at_lab = figures::list_unless_refused(&state, &path_at_lab(&uri), here).await?;
    let own = state.0.agent.read(move |managers, now| report.rows(managers, now)).await?;
    Ok(axum::Json(add_up(own, at_lab)))
}

fn path_at_lab(uri: &Uri) -> String {
    let parameters = uri.query().unwrap_or_default().split('&');
    let forwarded: Vec<_> = parameters.filter(|pair| FORWARDED.iter().any(|name| pair.starts_with(name))).collect();
    format!("{}?{}", uri.path(), forwarded.join("&"))
}

/// Combines two reports with the same groups, oldest first.
fn add_up(own: Vec<UsageSum>, at_lab: Vec<UsageSum>) -> Vec<UsageSum> {
    if at_lab.is_empty() {
        return own;
    }
    let mut groups: BTreeMap<_, _> = at_lab.into_iter().map(|row| (row.key(), row)).collect();
    for mut row in own {
        if let Some(other) = groups.get(&row.key()) {
            row.core_hours = sum_of_hours(row.core_hours, other.core_hours);
            row.gib_hours = sum_of_hours(row.gib_hours, other.gib_hours);
            row.gpu_hours = sum_of_hours(row.gpu_hours, other.gpu_hours);
            row.amount.0 = row.amount.0.saturating_add(other.amount.0);
        }
        groups.insert(row.key(), row);
    }
    groups.into_values().collect()
}

/// Keeps to the six decimal places of all reports.
fn sum_of_hours(one: f64, other: f64) -> f64 {
    ((one + other) * 1e6).round() / 1e6
}

/// Removes contracts from the ledger, after `tombolo archive` has stored them in a file.
pub(crate) async fn archive(state: State, Json(body): Json<ArchiveBody>) -> Answer<Deal> {
    let malformed = |_| Refusal::new(Code::Malformed, "the manifest must consist of hexadecimal digits");
    let manifest = hex::decode(body.manifest).map_err(malformed)?;
    state.0.agent.command(Command::RemoveArchived(manifest)).await?;
    Ok(axum::Json(Deal::Released { released: true, evicted: Vec::new() }))
}

pub(crate) async fn receipts(state: State, UrlQuery(query): UrlQuery<ReceiptQuery>) -> Answer<Vec<Receipt>> {
    let [from, to] = [query.from, query.to].map(|text| text.as_deref().map(month_of).transpose());
    let from = from.map_err(Problem::malformed)?;
    let to = to.map_err(Problem::malformed)?;
    let read = move |managers: &Managers, now: Time| {
        let is_meant = |statement: &federation::receipt::UsageStatement| {
            from.is_none_or(|from| from <= statement.month)
                && to.is_none_or(|to| statement.month <= to)
                && (query.partner.is_none() || query.partner == partner_name(managers, now, &statement.with.1))
        };
        managers
            .federation
            .receipts()
            .latest()
            .filter(|pair| pair.own().is_some_and(is_meant))
            .cloned()
            .collect::<Vec<_>>()
    };
    let mut receipts = state.0.agent.read(read).await?;
    receipts.sort_by_key(|receipt| receipt.own().map(|own| own.month));
    let shown = receipts.iter().map(Receipt::try_from).collect::<Result<_, _>>();
    Ok(axum::Json(shown.map_err(|error| Problem::internal(format!("a stored receipt is invalid: {error}")))?))
}

pub(crate) async fn sign(state: State) -> Answer<UsageSigned> {
    operate(&state, OperatorCommand::SignUsage).await?;
    let read = |managers: &Managers, now: Time| {
        let names =
            managers.federation.receipts().unsigned_nodes().filter_map(|node| partner_name(managers, now, node));
        names.collect::<BTreeSet<_>>().into_iter().collect()
    };
    Ok(axum::Json(UsageSigned { unsigned: state.0.agent.read(read).await? }))
}

/// Returns the name of the partner that a supernode belongs or belonged to.
fn partner_name(managers: &Managers, now: Time, node: &NodeId) -> Option<String> {
    let present = || {
        managers
            .federation
            .partners(now)
            .find(|partner| partner.supernodes.iter().any(|(party, _)| party.node == *node))
    };
    managers.contract.usage().peer(node).map(|peer| peer.name.clone()).or_else(|| Some(present()?.name))
}

#[cfg(test)]
mod tests {
    use rear_proto::price::Money;

    use super::*;

    fn row(month: &str, core_hours: f64) -> UsageSum {
        UsageSum {
            month: Some(month.to_owned()),
            day: None,
            direction: "borrowed".into(),
            partner: None,
            user: None,
            core_hours,
            gib_hours: 0.0,
            gpu_hours: 0.0,
            amount: Money(0),
            currency: None,
        }
    }

    #[test]
    fn a_members_report_has_each_group_once_and_in_order() {
        let own = vec![row("2026-12", 1.0), row("2027-01", 0.1)];
        let at_lab = vec![row("2027-01", 0.2), row("2027-02", 2.0)];
        assert_eq!(add_up(own, at_lab), [row("2026-12", 1.0), row("2027-01", 0.3), row("2027-02", 2.0)]);
    }

    #[test]
    fn the_lab_gets_the_filters_but_not_the_page() {
        let uri = Uri::from_static("/v1/usage?limit=1&by=day%2Cuser&after=x&partner=a%26b");
        assert_eq!(path_at_lab(&uri), "/v1/usage?by=day%2Cuser&partner=a%26b");
    }
}
