//! `/v1/loans`: lends a machine to a borrower or a pool, and ends such a loan.

use std::{collections::BTreeSet, time::Duration};

use agent::{Command, CommandResponse, Managers};
use daemon_http::{
    body::{Json, UrlQuery, parsed},
    problem::Problem,
};
use federation::{
    PoolView,
    commands::{CommandResult, OperatorCommand},
    interconnect::Obstacle,
};
use futures::future::{join_all, try_join_all};
use kernel::{AllocationId, DomainKey, NodeId, Resource, Time};
use rear_proto::{
    Code, Refusal, limits,
    operator::{Nodes, Quota, Zone, ZoneId, ZoneInfo},
};
use schemars::JsonSchema;
use serde::Deserialize;
use tokio::time::{sleep, timeout};

use crate::{
    State,
    answer::{Answer, operate, unexpected, unexpected_result},
    library::folders,
    partners::{invitations, zones},
    schema::{EndLoanBody, Flavour, Lent, Loan, LoanBody, LoanEnded, LoanLimit, Reconnection},
    tables::resolve,
};

/// Jobs get up to a minute to save their work when a loan ends.
const END_TIMEOUT: Duration = Duration::from_secs(75);
/// The time between two checks whether they have ended.
const END_INTERVAL: Duration = Duration::from_millis(200);

/// Lends a machine, changes the limit of a loan, or replaces its invitation.
pub(crate) async fn lend(state: State, Json(body): Json<LoanBody>) -> Answer<Lent> {
    body.to.as_deref().map(limits::partner_name).transpose()?;
    let (node, id) = machine(&state, body.node.as_deref()).await?;
    let nodes = Nodes::Listed([node].into());
    zones::check_members(&state, [node].into()).await?;
    let geo = None;
    let city = None;
    let region = None;
    let locality = None;
    let country = None;
    let info = ZoneInfo { id: id.clone(), geo, city, state: region, locality, country, nodes: 1 };
    let whole = body.limit.map(|limit| limit.or(Quota::UNLIMITED));
    let replaced = whole.into_iter().flat_map(|limit| Resource::ALL.map(|resource| (resource, limit.of(resource))));
    let limit = replaced.chain(body.change.unwrap_or_default().given()).collect();
    let zone = Zone { info, nodes };
    let me = state.0.id;
    let offers = move |managers: &Managers, _: Time| offers_of(managers, node, me).iter().map(Flavour::from).collect();
    let offers = state.0.agent.read(offers).await?;
    let pool = meant_pool(&state, &id, body.pool.clone(), body.to.clone()).await?;
    if body.replace {
        let name = body.to.clone().ok_or_else(|| Problem::malformed("`replace` needs the borrower's name in `to`"))?;
        operate(&state, OperatorCommand::ReplaceBorrower { zone: id.clone(), name }).await?;
    }
    let borrower = pool.as_ref().map_or(Borrower::Named(body.to.as_deref()), |pool| Borrower::Pool(&pool.name));
    let (before, _) = find(&state, &id, borrower).await?;
    let was_invited = before.is_some_and(|loan| loan.invited_until.is_some());
    let keeps_invitations = (body.limit.is_some() || body.change.is_some()) && !body.replace;
    let command = match &pool {
        Some(pool) => OperatorCommand::LendToPool { zone, pool: pool.id, limit },
        None => OperatorCommand::Lend {
            zone,
            to: body.to.clone(),
            limit,
            ttl: body.ttl(),
            keeps_invitations,
            is_separate: body.separate,
        },
    };
    let is_first_loan = node == me
        && !state.0.agent.read(move |managers, now| daemon_views::lending::status(managers, now, me).lent).await?;
    let token = invitations::issue(&state, command).await?;
    if is_first_loan {
        let notice = rear::LendingChange::Notice(Some(rear::DEFAULT_NOTICE));
        state.0.agent.command(Command::Lending(notice)).await?;
    }
    let (loan, others) = find(&state, &id, borrower).await?;
    let loan = loan.ok_or_else(unexpected_result)?;
    let mut other_zones = Vec::new();
    let mut reconnection = None;
    let mut inherits = false;
    if !loan.is_pool {
        other_zones = shared_zones(&state, node, loan.to.clone()).await?;
        other_zones.retain(|zone| zone != id.as_str());
        reconnection = invitations::reconnection(&state, loan.to.clone(), body.ttl()).await?.filter(|_| loan.joined);
        let name = loan.to.clone();
        inherits = !loan.partner
            && state.0.agent.read(move |managers, _| !managers.federation.predecessors(&name).is_empty()).await?;
    }
    let addresses =
        token.as_ref().or(reconnection.as_ref().map(|(token, _)| token)).map(|token| &token.inviter.addresses);
    let kept_invitation = was_invited && keeps_invitations && token.is_some();
    Ok(axum::Json(Lent {
        loan,
        other_zones,
        warning: addresses.and_then(|addresses| invitations::partner_warning(addresses)),
        token: token.map(|token| token.to_string()),
        reconnection: reconnection.map(|(token, connected)| Reconnection { token: token.to_string(), connected }),
        inherits,
        was_invited: was_invited && !kept_invitation,
        kept_invitation,
        zone: id.to_string(),
        offers,
        others,
    }))
}

async fn meant_pool(
    state: &State,
    zone: &ZoneId,
    pool: Option<String>,
    to: Option<String>,
) -> Result<Option<PoolView>, Problem> {
    let zone = zone.clone();
    let query = move |managers: &Managers, _| managers.federation.meant_pool(&zone, pool.as_deref(), to.as_deref());
    Ok(state.0.agent.read(query).await??)
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct LimitQuery {
    /// The member whose machine is lent; by default this node.
    node: Option<String>,
    /// Your name for the borrower; by default the machine's only borrower.
    to: Option<String>,
    /// A pool, instead of a borrower.
    pool: Option<String>,
}

pub(crate) async fn limit(
    state: State,
    UrlQuery(LimitQuery { node, to, pool }): UrlQuery<LimitQuery>,
) -> Answer<LoanLimit> {
    let (_, zone) = machine(&state, node.as_deref()).await?;
    let limit = match meant_pool(&state, &zone, pool, to.clone()).await? {
        Some(pool) => {
            state.0.agent.read(move |managers, _| managers.federation.zones().pool_limit(&zone, pool.id)).await?
        }
        None => state.0.agent.read(move |managers, _| managers.federation.loan_limit(&zone, to.as_deref())).await??,
    };
    Ok(axum::Json(LoanLimit { limit: daemon_views::loans::limits(&limit) }))
}

/// Ends a loan, and the borrower's contracts on the machine.
pub(crate) async fn end(state: State, Json(body): Json<EndLoanBody>) -> Answer<LoanEnded> {
    let (node, zone) = machine(&state, body.node.as_deref()).await?;
    let mut doomed_keys = BTreeSet::new();
    let has_data = match (body.delete_data, &body.to) {
        (false, _) => false,
        (true, Some(to)) if node == state.0.id => {
            let borrower = to.clone();
            doomed_keys = state.0.agent.read(move |managers, _| keys_of(managers, &borrower)).await?;
            let kept = state.library()?.folders().await;
            kept.iter().any(|folder| folders::belongs_to(folder, &doomed_keys))
                || !sales(&state, to, &zone).await?.is_empty()
        }
        (true, _) => {
            return Err(Problem::malformed(
                "`deleteData` requires the borrower's name in `to`, and only works for a loan of this node's own \
                 machine",
            ));
        }
    };
    if let Some(pool) = meant_pool(&state, &zone, body.pool, body.to.clone()).await? {
        return end_for_pool(&state, zone, pool).await;
    }
    let (loan, _) = find(&state, &zone, Borrower::Named(body.to.as_deref())).await?;
    let ended = OperatorCommand::EndLoan { zone: zone.clone(), to: body.to.clone() };
    let left = match state.0.agent.command(Command::Operate(ended)).await {
        Ok(CommandResponse::Operated(CommandResult::Plan(left))) => left,
        Ok(other) => return Err(unexpected(&other)),
        // Only the data of an earlier loan is left.
        Err(refusal) if refusal.code() == Code::NotFound && has_data => Vec::new(),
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
    let mut deleted = doomed.len();
    if body.delete_data {
        let library = state.library()?;
        deleted += library.delete_folders(|folder| folders::belongs_to(folder, &doomed_keys)).await.folders;
        library.remove_leftovers().await;
    }
    let borrower = to.clone();
    let count = move |managers: &Managers, _: Time| {
        let keys = keys_of(managers, &borrower);
        managers
            .rear
            .kept()
            .filter(|allocation| allocation.share().is_some_and(|share| keys.contains(&share.partner)))
            .count()
    };
    let kept = if node == state.0.id { Some(state.0.agent.read(count).await?) } else { None };
    let mut other_zones = shared_zones(&state, node, to.clone()).await?;
    let id = zone.clone();
    let borrower = to.clone();
    let query = move |managers: &Managers, _| {
        managers.federation.loans(&id).into_iter().find(|loan| loan.borrower == borrower)?.pool
    };
    let through_pool = state.0.agent.read(query).await?;
    other_zones.retain(|other| through_pool.is_none() || other != zone.as_str());
    Ok(axum::Json(LoanEnded {
        through_pool,
        still_lent_to: Vec::new(),
        to,
        is_pool: false,
        contracts,
        kept,
        deleted,
        other_zones,
    }))
}

/// Ends the loan to a pool, and waits until the contracts of its members have ended with it.
async fn end_for_pool(state: &State, zone: ZoneId, pool: PoolView) -> Answer<LoanEnded> {
    if !pool.zones.contains_key(&zone) {
        return Err(Problem::not_found(format!("this machine is not lent to pool {}", pool.name)));
    }
    // Listed first, because a contract can end as soon as the loan does.
    let id = zone.clone();
    let buyers = state.0.agent.read(move |managers, _| managers.federation.pool_buyers(&id)).await?;
    operate(state, OperatorCommand::UnshareFromFederation { zone: zone.clone(), federation: pool.id }).await?;
    let id = zone.clone();
    let contracts =
        state.0.agent.read(move |managers, _| managers.federation.zones().count_unshared(&buyers, &id)).await?;
    let ending = async || {
        let zone = zone.clone();
        state.0.agent.read(move |managers, _| managers.federation.unshared_contracts(&zone)).await
    };
    let ended = async {
        while ending().await.is_ok_and(|left| left > 0) {
            sleep(END_INTERVAL).await;
        }
    };
    // The loan has ended either way.
    let _ = timeout(END_TIMEOUT, ended).await;
    let (_, others) = find(state, &zone, Borrower::Pool(&pool.name)).await?;
    let still_lent_to =
        others.into_iter().filter(|other| other.partner && !other.is_pool).map(|other| other.to).collect();
    let to = pool.name;
    let other_zones = Vec::new();
    Ok(axum::Json(LoanEnded {
        through_pool: None,
        still_lent_to,
        to,
        is_pool: true,
        contracts,
        kept: None,
        deleted: 0,
        other_zones,
    }))
}

/// Returns a borrower's key, and those that its loans had before.
fn keys_of(managers: &Managers, borrower: &str) -> BTreeSet<DomainKey> {
    let mut keys = managers.federation.predecessors(borrower);
    keys.extend(managers.federation.interconnect().named(borrower));
    keys
}

/// Returns what a borrower occupies on this machine under a loan, including kept data.
async fn sales(state: &State, borrower: &str, zone: &ZoneId) -> Result<Vec<AllocationId>, Problem> {
    let borrower = borrower.to_owned();
    let zone = zone.clone();
    let query = move |managers: &Managers, _: Time| {
        let keys = keys_of(managers, &borrower);
        let is_meant = |allocation: &&rear::Allocation| {
            allocation.share().is_some_and(|share| keys.contains(&share.partner) && share.zone == zone)
        };
        managers.rear.living().filter(is_meant).map(|allocation| allocation.id).collect()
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
        let text = "the data wasn't deleted, because its owner is using it again: to delete the data anyway, repeat \
             this command";
        return Err(Refusal::new(Code::Unavailable, text).into());
    }
    Ok(())
}

/// Returns a member, by default this node, with the zone in which it is lent.
async fn machine(state: &State, node: Option<&str>) -> Result<(NodeId, ZoneId), Problem> {
    let node = match node {
        Some(name) => resolve::node(state, name).await?,
        None => state.0.id,
    };
    Ok((node, parsed(&federation::loan_zone(&node))?))
}

#[derive(Clone, Copy)]
enum Borrower<'a> {
    /// Without a name, the first one that is no pool.
    Named(Option<&'a str>),
    Pool(&'a str),
}

/// Returns the loan to a borrower, and the zone's other loans. A pool stands for all of its members.
async fn find(state: &State, zone: &ZoneId, borrower: Borrower<'_>) -> Result<(Option<Loan>, Vec<Loan>), Problem> {
    let id = zone.clone();
    let (loans, pools) =
        state.0.agent.read(move |managers, _| (managers.federation.loans(&id), managers.federation.pools())).await?;
    let is_named = |name: &str| matches!(borrower, Borrower::Named(Some(to)) if to == name);
    let named = loans.into_iter().filter(|loan| loan.pool.is_none() || is_named(&loan.borrower)).map(|loan| Loan {
        to: loan.borrower,
        limit: daemon_views::loans::limits(&loan.limit),
        partner: loan.is_partner,
        joined: loan.has_joined,
        invited_until: loan.invited_until,
        is_pool: false,
    });
    let pools = pools.into_iter().filter_map(|pool| {
        let limit = daemon_views::loans::limits(pool.zones.get(zone)?);
        Some(Loan { to: pool.name, limit, partner: true, joined: true, invited_until: None, is_pool: true })
    });
    let mut others: Vec<Loan> = named.chain(pools).collect();
    let place = others.iter().position(|loan| match borrower {
        Borrower::Named(to) => !loan.is_pool && to.is_none_or(|name| loan.to == name),
        Borrower::Pool(name) => loan.is_pool && loan.to == name,
    });
    Ok((place.map(|place| others.remove(place)), others))
}

/// Returns the zones with a member's machine that this supernode shares with a partner.
async fn shared_zones(state: &State, node: NodeId, partner: String) -> Result<Vec<String>, Problem> {
    let me = state.0.id;
    let query = move |managers: &Managers, _: Time| {
        let interconnect = managers.federation.interconnect();
        let offers = offers_of(managers, node, me);
        let relationship = interconnect.named(&partner).and_then(|partner| interconnect.relationship(&partner));
        let shared = interconnect.zones().filter(|(id, _)| {
            relationship.is_some_and(|relationship| relationship.shared().any(|shared| shared == *id))
        });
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
