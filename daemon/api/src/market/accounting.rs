//! The calls about past contracts: usage, the monthly sums that partners sign, and archives.

use std::collections::BTreeSet;

use agent::{Command, Managers};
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
    schema::{ArchiveBody, Deal, Receipt, ReceiptQuery, UsageQuery, UsageSigned, UsageSum},
};

pub(crate) async fn report(state: State, UrlQuery(query): UrlQuery<UsageQuery>) -> Answer<Vec<UsageSum>> {
    let report = Report::new(query, state.user()).map_err(Problem::malformed)?;
    Ok(axum::Json(state.0.agent.read(move |managers, now| report.rows(managers, now)).await?))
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
