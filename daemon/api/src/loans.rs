//! `/v1/loans`: lends a machine by one invitation, ends such a loan, and accepts one.

use agent::{Command, CommandResponse, Managers};
use daemon_http::{
    body::{Json, UrlQuery, parsed},
    problem::Problem,
};
use federation::{
    commands::{CommandResult, OperatorCommand},
    interconnect::Obstacle,
};
use futures::future::{join_all, try_join_all};
use kernel::{AllocationId, NodeId, Resource, Time};
use rear_proto::{
    Code, Extensions, Refusal, limits,
    operator::{Nodes, Quota, Zone, ZoneId, ZoneInfo},
    partner::PartnerToken,
};
use schemars::JsonSchema;
use serde::Deserialize;

use super::{
    State,
    answer::{Answer, operate, unexpected, unexpected_result},
    invitations, partners, resolve,
    schema::{BorrowBody, EndLoanBody, Flavour, Lent, Loan, LoanBody, LoanEnded, LoanLimit, Partner},
    zones,
};

/// Lends a machine, changes the limit of a loan, or replaces its invitation.
pub(crate) async fn lend(state: State, Json(body): Json<LoanBody>) -> Answer<Lent> {
    body.to.as_deref().map(limits::partner_name).transpose()?;
    let (node, id) = machine(&state, body.node.as_deref()).await?;
    let nodes = Nodes::Listed([node].into());
    zones::check_members(&state, [node].into()).await?;
    let (geo, city, region, locality, country) = (None, None, None, None, None);
    let extensions = Extensions::new();
    let info = ZoneInfo { id: id.clone(), geo, city, state: region, locality, country, nodes: 1, extensions };
    let whole = body.limit.map(|limit| limit.or(Quota::UNLIMITED));
    let replaced = whole.into_iter().flat_map(|limit| Resource::ALL.map(|resource| (resource, limit.of(resource))));
    let limit = replaced.chain(body.change.unwrap_or_default().given()).collect();
    let (before, _) = find(&state, &id, body.to.as_deref()).await?;
    let command = OperatorCommand::Lend { zone: Zone { info, nodes }, to: body.to.clone(), limit, ttl: body.ttl() };
    let mut token = match state.0.agent.command(Command::Operate(command)).await? {
        CommandResponse::PartnerInvited(token) => Some(*token),
        CommandResponse::Operated(_) => None,
        other => return Err(unexpected(&other)),
    };
    let me = state.0.id;
    let query = move |managers: &Managers, _: Time| {
        let offers = offers_of(managers, node, me).iter().map(Flavour::from).collect();
        (managers.federation.name(&me).map(str::to_owned), offers)
    };
    let (name, offers) = state.0.agent.read(query).await?;
    if let (Some(token), Some(name)) = (&mut token, name) {
        invitations::replace_default_name(token, name);
    }
    let (loan, others) = find(&state, &id, body.to.as_deref()).await?;
    let loan = loan.ok_or_else(unexpected_result)?;
    let mut other_zones = shared_zones(&state, node, loan.to.clone()).await?;
    other_zones.retain(|zone| zone != id.as_str());
    Ok(axum::Json(Lent {
        loan,
        other_zones,
        warning: token.as_ref().and_then(|token| invitations::warning(&token.inviter.addresses)),
        token: token.map(|token| token.to_string()),
        was_invited: before.is_some_and(|loan| loan.invited_until.is_some()),
        zone: id.to_string(),
        offers,
        others,
    }))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct LimitQuery {
    /// The member whose machine is lent; by default this node.
    node: Option<String>,
    /// Your name for the borrower; by default the machine's only borrower.
    to: Option<String>,
}

pub(crate) async fn limit(state: State, UrlQuery(LimitQuery { node, to }): UrlQuery<LimitQuery>) -> Answer<LoanLimit> {
    let (_, zone) = machine(&state, node.as_deref()).await?;
    let limit = state.0.agent.read(move |managers, _| managers.federation.loan_limit(&zone, to.as_deref())).await??;
    Ok(axum::Json(LoanLimit { limit: zones::limits(&limit) }))
}

/// Ends a loan, and the borrower's contracts on the machine.
pub(crate) async fn end(state: State, Json(body): Json<EndLoanBody>) -> Answer<LoanEnded> {
    let (node, zone) = machine(&state, body.node.as_deref()).await?;
    let doomed = match (body.delete_data, &body.to) {
        (false, _) => Vec::new(),
        (true, Some(to)) if node == state.0.id => sales(&state, to, &zone).await?,
        (true, _) => {
            return Err(Problem::malformed(
                "deleteData requires the borrower's name in `to`, and can only delete data on this node's own \
                 machine",
            ));
        }
    };
    let (loan, _) = find(&state, &zone, body.to.as_deref()).await?;
    let ended = OperatorCommand::EndLoan { zone: zone.clone(), to: body.to.clone() };
    let left = match state.0.agent.command(Command::Operate(ended)).await {
        Ok(CommandResponse::Operated(CommandResult::Plan(left))) => left,
        Ok(other) => return Err(unexpected(&other)),
        // Only the data of an earlier loan is left.
        Err(refusal) if refusal.code() == Code::NotFound && !doomed.is_empty() => Vec::new(),
        Err(refusal) => return Err(refusal.into()),
    };
    let left = left.into_iter().filter_map(|obstacle| {
        let Obstacle::Contract { partner, contract, .. } = obstacle else { return None };
        Some((partner, contract))
    });
    let (mut users, left): (Vec<_>, Vec<_>) = left.unzip();
    // An interrupted call has left only contracts.
    let to = users.pop().or(loan.map(|loan| loan.to)).or(body.to).ok_or_else(unexpected_result)?;
    let mut contracts = 0;
    // All at once: each release waits for the end of its workloads.
    for released in join_all(left.iter().map(|contract| state.0.agent.command(Command::Release(contract.0)))).await {
        match released {
            Ok(_) => contracts += 1,
            // It has ended meanwhile.
            Err(refusal) if refusal.code() == Code::NotFound => {}
            Err(refusal) => return Err(refusal.into()),
        }
    }
    let doomed = if body.delete_data { sales(&state, &to, &zone).await? } else { Vec::new() };
    try_join_all(doomed.iter().map(|id| delete_data(&state, *id))).await?;
    let borrower = to.clone();
    let count = move |managers: &Managers, _: Time| {
        let partner = managers.federation.interconnect().named(&borrower);
        managers.rear.kept().filter(|it| it.share().is_some_and(|share| Some(share.partner) == partner)).count()
    };
    let kept = if node == state.0.id { Some(state.0.agent.read(count).await?) } else { None };
    let other_zones = shared_zones(&state, node, to.clone()).await?;
    Ok(axum::Json(LoanEnded { to, contracts, kept, deleted: doomed.len(), other_zones }))
}

/// Returns what a borrower occupies on this machine under a loan, including kept data.
async fn sales(state: &State, borrower: &str, zone: &ZoneId) -> Result<Vec<AllocationId>, Problem> {
    let (borrower, zone) = (borrower.to_owned(), zone.clone());
    let query = move |managers: &Managers, _: Time| {
        let partner = managers.federation.interconnect().named(&borrower);
        let is_meant =
            |it: &&rear::Allocation| it.share().is_some_and(|it| Some(it.partner) == partner && it.zone == zone);
        managers.rear.living().filter(is_meant).map(|it| it.id).collect()
    };
    Ok(state.0.agent.read(query).await?)
}

/// Ends a sale of this machine's capacity, and deletes its data.
pub(crate) async fn delete_data(state: &State, id: AllocationId) -> Result<(), Problem> {
    // The first release only stops workloads that are still there.
    for _ in 0..2 {
        match state.0.agent.command(Command::ReleaseWithData(id.0)).await {
            Err(refusal) if refusal.code() != Code::NotFound => return Err(refusal.into()),
            Ok(_) | Err(_) => {}
        }
    }
    if state.0.agent.read(move |managers, _| managers.rear.allocation(&id).is_some()).await? {
        let text = "the data wasn't deleted, because its owner is using it again: repeat this command";
        return Err(Refusal::new(Code::Unavailable, text).into());
    }
    Ok(())
}

/// Accepts an invitation, and registers all zones that its domain shares, also later ones.
pub(crate) async fn accept(state: State, Json(body): Json<BorrowBody>) -> Answer<Partner> {
    let token: PartnerToken = parsed(&body.token)?;
    body.name.as_deref().map(limits::partner_name).transpose()?;
    let lender = token.domain.clone();
    let propose = move |managers: &Managers, now: Time| {
        let own = managers.federation.status(now).map(|status| status.domain.name);
        let partners: Vec<_> = managers.federation.partners(now).collect();
        let known = partners.iter().find(|partner| partner.domain.key == lender.key);
        let is_taken = |name: &str| own.as_deref() == Some(name) || partners.iter().any(|partner| partner.name == name);
        known.map_or_else(|| invitations::partner_name(&lender, is_taken), |partner| partner.name.clone())
    };
    let name = match body.name {
        Some(name) => name,
        None => state.0.agent.read(propose).await?,
    };
    let partner = partners::changed(&state, Command::PartnerAccept { token: Box::new(token), name }).await?;
    operate(&state, OperatorCommand::Borrow(partner.name.clone())).await?;
    Ok(partner)
}

/// Returns a member, by default this node, with the zone in which it is lent.
async fn machine(state: &State, node: Option<&str>) -> Result<(NodeId, ZoneId), Problem> {
    let node = match node {
        Some(name) => resolve::node(state, name).await?,
        None => state.0.id,
    };
    Ok((node, parsed(&federation::loan_zone(&node))?))
}

/// Returns the loan to a borrower, or else the first one, and the zone's other loans.
async fn find(state: &State, zone: &ZoneId, to: Option<&str>) -> Result<(Option<Loan>, Vec<Loan>), Problem> {
    let zone = zone.clone();
    let loans = state.0.agent.read(move |managers, _| managers.federation.loans(&zone)).await?;
    let shown = loans.into_iter().map(|loan| Loan {
        to: loan.borrower,
        limit: zones::limits(&loan.limit),
        partner: loan.is_partner,
        joined: loan.has_joined,
        invited_until: loan.invited_until,
    });
    let mut others: Vec<Loan> = shown.collect();
    let place = others.iter().position(|loan| to.is_none_or(|name| loan.to == name));
    Ok((place.map(|place| others.remove(place)), others))
}

/// Returns the zones with a member's machine that this supernode shares with a partner.
async fn shared_zones(state: &State, node: NodeId, partner: String) -> Result<Vec<String>, Problem> {
    let me = state.0.id;
    let query = move |managers: &Managers, _: Time| {
        let (interconnect, offers) = (managers.federation.interconnect(), offers_of(managers, node, me));
        let link = interconnect.named(&partner).and_then(|partner| interconnect.link(&partner));
        let shared = interconnect.zones().filter(|(id, _)| link.is_some_and(|link| link.shared().any(|it| it == *id)));
        let with_machine = shared.filter(|(_, zone)| offers.iter().any(|offer| zone.nodes.contain(offer)));
        with_machine.map(|(id, _)| id.to_string()).collect()
    };
    Ok(state.0.agent.read(query).await?)
}

/// Returns the offers of a member that partners may see.
fn offers_of(managers: &Managers, node: NodeId, me: NodeId) -> Vec<rear_proto::Flavour> {
    let shown = |flavour: &rear_proto::Flavour| (!flavour.properties.is_domain_only()).then(|| flavour.clone());
    if node == me {
        return managers.rear.flavours().filter_map(|flavour| shown(&flavour)).collect();
    }
    let of_node = managers.discovery.offers_of_domain().filter(|flavour| flavour.owner == node);
    of_node.filter_map(|flavour| shown(flavour)).collect()
}
