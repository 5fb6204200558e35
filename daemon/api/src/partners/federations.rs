//! Federations of domains: handlers for proposals, votes and decisions.

use std::collections::BTreeSet;

use agent::{Command, CommandResponse, Managers};
use daemon_http::{
    body::{Json, Path, parsed},
    problem::Problem,
};
use daemon_views::{
    federations::{all_proposals, membership, name_of, table, with_record},
    page::{Page, small},
    report::Report,
};
use federation::{commands::FederationAction, governance::State as Standing};
use kernel::{Digest, DomainKey, FederationId, Span, Time};
use rear_proto::{
    Code, Refusal,
    flavour::Domain,
    governance::{Change, FederationRules, Policy},
};
use serde::Deserialize as _;

use super::network_names;
use crate::{
    State,
    answer::{Answer, unexpected},
    schema::{
        CreateFederationBody, Federation, FederationDeleted, FederationPhase, ProposeBody, Proposed, Status,
        StatuteBody, VoteBody,
    },
    supernode,
    tables::resolve::{self, NamedObject},
};

/// How long a supernode may take to answer.
const SUPERNODE_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(5);
/// Default duration of a vote.
const LASTS: Span = Span::secs(86_400);

/// Lists all known federations.
pub(crate) async fn list(state: State) -> Result<Page<Vec<Federation>>, Problem> {
    if let Some(federations) = of_supernode(&state, None).await? {
        return Ok(Page::of(&federations));
    }
    Ok(state.0.reader.table("federations", |managers, now| small(table(managers, now))).await?)
}

/// Returns the federations that a supernode of this domain knows; `None` if this node is one. With an id, returns only that one with its
/// decisions.
async fn of_supernode(state: &State, which: Option<FederationId>) -> Result<Option<Vec<Federation>>, Problem> {
    let is_supernode = state.0.agent.read(|managers, _| managers.federation.governance().is_some()).await?;
    let Some(library) = state.0.library.as_ref().filter(|_| !is_supernode) else { return Ok(None) };
    let Ok(federations) = tokio::time::timeout(SUPERNODE_TIMEOUT, library.federations(which)).await else {
        return Err(Refusal::new(
            Code::Timeout,
            "cannot look up federations, because none of this domain's supernodes is responding",
        )
        .into());
    };
    // Without a supernode, this node knows none.
    Ok(Some(federations.unwrap_or_else(|refusal| {
        tracing::debug!(%refusal, "cannot read the federations of this domain");
        Vec::new()
    })))
}

/// Adds the federations and pools in its supernode's report to the status of a node.
pub(crate) fn added_to_status(page: Page<[Status; 1]>, report: Option<Report>) -> Page<[Status; 1]> {
    let Some(Report { federations, pools, .. }) = report else { return page };
    let Ok(status) = Status::deserialize(&page.to_value()[0]) else { return page };
    Page::of(&[Status { federations, pools, ..status }])
}

/// Returns one federation with its signed decisions, so that anybody can verify them.
pub(crate) async fn show(state: State, Path(which): Path<String>) -> Answer<Federation> {
    let unknown = || Problem::not_found(format!("there is no federation '{which}' here"));
    if let Some(known) = of_supernode(&state, None).await? {
        let known: Vec<_> = known
            .into_iter()
            .map(|federation| NamedObject {
                name: federation.name,
                liveness: liveness(&federation.state),
                ..NamedObject::new(federation.id, federation.state.name())
            })
            .collect();
        let id = resolve::resolve("federation", &which, &known)?;
        let shown = of_supernode(&state, Some(id)).await?.unwrap_or_default();
        let shown = shown.into_iter().next().ok_or_else(unknown)?;
        return Ok(axum::Json(network_names::with_names(&state, shown).await));
    }
    let id = find(&state, &which).await?;
    let shown = state.0.agent.read(move |managers, now| with_record(managers, now, &id)).await?;
    Ok(axum::Json(network_names::with_names(&state, shown.ok_or_else(unknown)?).await))
}

/// Returns the statute that a body specifies; missing fields come from `before`.
fn statute(changes: &StatuteBody, before: &FederationRules) -> Result<FederationRules, Problem> {
    Ok(FederationRules {
        policy: changes.policy.as_deref().map(parsed).transpose()?.unwrap_or(before.policy),
        closed: changes.closed.unwrap_or(before.closed),
        least_term: changes.least_term.unwrap_or(before.least_term),
        pool: false,
    })
}

/// Returns the statute of a new federation if the body specifies nothing.
const fn default_statute() -> FederationRules {
    FederationRules { policy: Policy::Majority, closed: false, least_term: Span::ZERO, pool: false }
}

/// Proposes a new federation, with this domain and the given partners as members.
pub(crate) async fn create(state: State, Json(body): Json<CreateFederationBody>) -> Answer<Proposed> {
    check_supernode(&state).await?;
    let mut members = vec![own(&state).await?];
    for name in &body.members {
        members.push(domain(&state, name).await?);
    }
    members.sort_by_key(|member| member.key);
    let CreateFederationBody { name, description, members: _, policy, closed, least_term, lasts } = body;
    let statute = statute(&StatuteBody { policy, closed, least_term }, &default_statute())?;
    let purpose = Change::CreateFederation { name, description, statute, members };
    govern(&state, FederationAction::Propose { federation: None, purpose, lasts: lasts.unwrap_or(LASTS) }).await
}

/// Submits a proposal to a federation.
pub(crate) async fn propose(
    state: State,
    Path(which): Path<String>,
    Json(body): Json<ProposeBody>,
) -> Answer<Proposed> {
    check_supernode(&state).await?;
    let id = find(&state, &which).await?;
    let (purpose, lasts) = match body {
        ProposeBody::AddMember { member, lasts } => {
            (Change::AddMember { member: domain(&state, &member).await? }, lasts)
        }
        ProposeBody::RemoveMember { absent: true, at_once: true, .. } => {
            return Err(Problem::malformed(
                "the contracts of an absent member can't end at once: leave out one of the two options",
            ));
        }
        ProposeBody::RemoveMember { member, absent: true, lasts, .. } => {
            let member = member_of(&state, &id, &member).await?;
            let lasts = lasts.unwrap_or_default().max(federation::governance::ABSENCE_PERIOD);
            return govern(&state, FederationAction::RemoveAbsent { pool: id, member, lasts }).await;
        }
        ProposeBody::RemoveMember { member, at_once, absent: false, lasts } => {
            let member = member_of(&state, &id, &member).await?;
            (Change::RemoveMember { member, at_once }, lasts)
        }
        ProposeBody::DissolveFederation { lasts } => (Change::DissolveFederation, lasts),
        ProposeBody::ChangePolicy { statute: changes, lasts } => {
            let query = move |managers: &Managers, _: Time| Some(membership(managers, &id)?.statute.clone());
            let before = state.0.agent.read(query).await?.unwrap_or_else(default_statute);
            (Change::ChangePolicy { statute: statute(&changes, &before)? }, lasts)
        }
        ProposeBody::CreateNetwork { name, members: names, lasts } => {
            let mut members = BTreeSet::from([own(&state).await?.key]);
            for name in &names {
                members.insert(member_of(&state, &id, name).await?);
            }
            if members.len() < 2 {
                return Err(Problem::malformed("a network needs at least one member besides this domain"));
            }
            (Change::CreateNetwork { name, members: members.into_iter().collect() }, lasts)
        }
        ProposeBody::DissolveNetwork { name, lasts } => {
            (Change::DissolveNetwork { network: network(&state, id, &name).await? }, lasts)
        }
        ProposeBody::LeaveNetwork { name } => {
            (Change::LeaveNetwork { network: network(&state, id, &name).await? }, None)
        }
    };
    govern(&state, FederationAction::Propose { federation: Some(id), purpose, lasts: lasts.unwrap_or(LASTS) }).await
}

/// Votes on a proposal, identified by its id or the beginning of it.
pub(crate) async fn vote(state: State, Path(proposal): Path<String>, Json(body): Json<VoteBody>) -> Answer<Proposed> {
    check_supernode(&state).await?;
    let open = state.0.agent.read(|managers, _| all_proposals(managers)).await?;
    let open: Vec<_> = open.into_iter().map(|id| NamedObject::new(id, "proposed")).collect();
    let id = match proposal.parse() {
        Ok(id) => id,
        Err(_) => resolve::resolve("proposal", &proposal, &open)?,
    };
    govern(&state, FederationAction::Vote { proposal: id, decision: body.decision, remark: body.remark }).await
}

/// Deletes a federation that has ended.
pub(crate) async fn delete(state: State, Path(which): Path<String>) -> Answer<FederationDeleted> {
    check_supernode(&state).await?;
    let id = find(&state, &which).await?;
    drop(govern(&state, FederationAction::Delete(id)).await?);
    Ok(axum::Json(FederationDeleted { id, deleted: true }))
}

/// Plain nodes only read the federations of their domain.
async fn check_supernode(state: &State) -> Result<(), Problem> {
    if state.0.agent.read(|managers, _| supernode::is_supernode(managers)).await? {
        return Ok(());
    }
    let place = state.0.agent.read(|managers, _| supernode::place(managers)).await?;
    Err(Problem::not_found(format!("only a supernode can propose and vote for its domain: run this command {place}")))
}

async fn govern(state: &State, act: FederationAction) -> Answer<Proposed> {
    match state.0.agent.command(Command::Govern(act)).await? {
        CommandResponse::Governed(proposal) => Ok(axum::Json(Proposed { proposal })),
        other => Err(unexpected(&other)),
    }
}

// -- names ------------------------------------------------------------------------------------------------

async fn own(state: &State) -> Result<Domain, Problem> {
    let own = state.0.agent.read(|managers, now| managers.federation.status(now).map(|status| status.domain)).await?;
    own.ok_or_else(|| Problem::not_found("this node does not belong to a domain"))
}

/// Returns the partner with this local name.
async fn domain(state: &State, name: &str) -> Result<Domain, Problem> {
    let found = resolve::partner(state, name).await?;
    found.ok_or_else(|| Problem::not_found(format!("there is no partner '{name}': only partners can become members")))
}

/// Returns a federation's member, by its local name, its domain name or its key.
async fn member_of(state: &State, id: &FederationId, name: &str) -> Result<DomainKey, Problem> {
    let own = own(state).await?;
    if own.name == name || own.key.to_string() == name {
        return Ok(own.key);
    }
    if let Ok(partner) = domain(state, name).await {
        return Ok(partner.key);
    }
    let id = *id;
    let wanted = name.to_owned();
    let query = move |managers: &Managers, _: Time| {
        let members = &membership(managers, &id)?.members;
        let is_it = |(key, member): &(&DomainKey, &federation::governance::Member)| {
            member.domain.name == wanted || key.to_string() == wanted
        };
        members.iter().find(is_it).map(|(key, _)| *key)
    };
    let found = state.0.agent.read(query).await?;
    found.ok_or_else(|| Problem::not_found(format!("the federation has no member '{name}'")))
}

/// Returns the id of a federation's network; of several with this name, the one that this domain uses.
async fn network(state: &State, id: FederationId, name: &str) -> Result<Digest, Problem> {
    let me = state.0.domain;
    let wanted = name.to_owned();
    let query = move |managers: &Managers, _: Time| {
        let federation = membership(managers, &id)?;
        let any = || federation.networks.iter().find(|(_, network)| network.name == wanted);
        federation.used_network(&me, &wanted).or_else(any).map(|(id, _)| *id)
    };
    let found = state.0.agent.read(query).await?;
    found.ok_or_else(|| Problem::not_found(format!("the federation has no network '{name}'")))
}

/// Returns the federation with this name, or whose id begins with this text. If several share a name, active ones and
/// those being voted on come before ended ones.
pub(crate) async fn find(state: &State, which: &str) -> Result<FederationId, Problem> {
    let query = |managers: &Managers, _: Time| {
        let Some(governance) = managers.federation.governance() else { return Vec::new() };
        let known = |(id, state): (FederationId, Standing)| NamedObject {
            name: name_of(governance, &id),
            liveness: liveness(&state.into()),
            ..NamedObject::new(id, state.name())
        };
        governance.federations().map(known).collect()
    };
    let all: Vec<_> = state.0.agent.read(query).await?;
    Ok(resolve::resolve("federation", which, &all)?)
}

/// Returns whether a federation with this state exists still.
fn liveness(state: &FederationPhase) -> resolve::Liveness {
    let is_live = matches!(state, FederationPhase::Pending | FederationPhase::Activated);
    if is_live { resolve::Liveness::Live } else { resolve::Liveness::Ended }
}
