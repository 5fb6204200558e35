//! Federations of domains: handlers for proposals, votes and decisions, and their JSON.

use std::collections::BTreeMap;

use agent::{Command, CommandResponse, Managers};
use axum::extract::State as Extract;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use federation::{
    commands::FederationAction,
    governance::{GovernanceState, Membership, State as Standing},
};
use kernel::{Digest, DomainKey, FederationId, Span, Time};
use rear_proto::{
    Code, Extensions, Refusal,
    flavour::Domain,
    governance::{Change, Decision, FederationRules, Policy},
    membership::Role,
    wire::codec,
};

use super::{
    State,
    answer::{Answer, unexpected},
    body::{Json, Path, parsed},
    page::{Page, small},
    problem::Problem,
    resolve::{self, NamedObject},
    schema::{
        CreateFederationBody, Federation, FederationDeleted, FederationMember, FederationState, FormerMember, Proposal,
        ProposeBody, Proposed, SignedDecision, Status, StatuteBody, VoteBody,
    },
};

/// How long a supernode may take to answer.
const SUPERNODE_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(5);
/// The same for `status`, which users call when something hangs.
const STATUS_TIMEOUT: std::time::Duration = std::time::Duration::from_millis(500);
/// Default duration of a vote.
const LASTS: Span = Span::secs(86_400);

/// Lists all known federations.
pub(crate) async fn list(Extract(state): Extract<State>) -> Result<Page<Vec<Federation>>, Problem> {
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
            "the supernodes of this domain, which know its federations, don't answer",
        )
        .into());
    };
    // Without a supernode, and with one of an earlier version, this node knows none.
    Ok(Some(federations.unwrap_or_else(|refusal| {
        tracing::debug!(%refusal, "cannot read the federations of this domain");
        Vec::new()
    })))
}

/// Returns the names and states of all known federations.
pub(crate) fn states(managers: &Managers) -> Vec<FederationState> {
    let Some(governance) = managers.federation.governance() else { return Vec::new() };
    let state = |(id, state): (FederationId, Standing)| FederationState {
        name: name_of(governance, &id),
        state: state.name().into(),
    };
    governance.federations().map(state).collect()
}

/// Adds the federations to the status of a node that is no supernode, if one tells them at once.
pub(crate) async fn added_to_status(state: &State, page: Page<[Status; 1]>) -> Page<[Status; 1]> {
    let Ok([mut status]) = serde_json::from_slice::<[Status; 1]>(&page.clone().into_bytes()) else { return page };
    let can_ask =
        status.role.as_deref() != Some(Role::Supernode.name()) && status.supernodes.iter().any(|it| it.connected);
    // The members of a federation are partners.
    if !can_ask || status.partners == 0 {
        return page;
    }
    let Ok(Ok(Some(known))) = tokio::time::timeout(STATUS_TIMEOUT, of_supernode(state, None)).await else {
        return page;
    };
    status.federations = known.into_iter().map(|it| FederationState { name: it.name, state: it.state }).collect();
    Page::of(&[status])
}

/// Returns one federation with its signed decisions, so that anybody can verify them.
pub(crate) async fn show(Extract(state): Extract<State>, Path(which): Path<String>) -> Answer<Federation> {
    let unknown = || Problem::not_found(format!("there is no federation '{which}' here"));
    if let Some(known) = of_supernode(&state, None).await? {
        let known: Vec<_> = known
            .into_iter()
            .map(|it| NamedObject {
                name: it.name,
                liveness: liveness(&it.state),
                ..NamedObject::new(it.id, &it.state)
            })
            .collect();
        let id = resolve::resolve("federation", &which, &known)?;
        let shown = of_supernode(&state, Some(id)).await?.unwrap_or_default();
        return shown.into_iter().next().map(axum::Json).ok_or_else(unknown);
    }
    let id = find(&state, &which).await?;
    let shown = state.0.agent.read(move |managers, now| with_record(managers, now, &id)).await?;
    shown.map(axum::Json).ok_or_else(unknown)
}

/// Returns the statute that a body specifies; missing fields come from `before`.
fn statute(changes: &StatuteBody, before: &FederationRules) -> Result<FederationRules, Problem> {
    Ok(FederationRules {
        policy: changes.policy.as_deref().map(parsed).transpose()?.unwrap_or(before.policy),
        closed: changes.closed.unwrap_or(before.closed),
        least_term: changes.least_term.unwrap_or(before.least_term),
        extensions: Extensions::new(),
    })
}

/// Returns the statute of a new federation if the body specifies nothing.
const fn default_statute() -> FederationRules {
    FederationRules { policy: Policy::Majority, closed: false, least_term: Span::ZERO, extensions: Extensions::new() }
}

/// Proposes a new federation, with this domain and the given partners as members.
pub(crate) async fn create(Extract(state): Extract<State>, Json(body): Json<CreateFederationBody>) -> Answer<Proposed> {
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
    Extract(state): Extract<State>,
    Path(which): Path<String>,
    Json(body): Json<ProposeBody>,
) -> Answer<Proposed> {
    check_supernode(&state).await?;
    let id = find(&state, &which).await?;
    let (purpose, lasts) = match body {
        ProposeBody::AddMember { member, lasts } => {
            (Change::AddMember { member: domain(&state, &member).await? }, lasts)
        }
        ProposeBody::RemoveMember { member, at_once, lasts } => {
            let member = member_of(&state, &id, &member).await?;
            (Change::RemoveMember { member, at_once }, lasts)
        }
        ProposeBody::DissolveFederation { lasts } => (Change::DissolveFederation, lasts),
        ProposeBody::ChangePolicy { statute: changes, lasts } => {
            let query = move |managers: &Managers, _: Time| Some(membership(managers, &id)?.statute.clone());
            let before = state.0.agent.read(query).await?.unwrap_or_else(default_statute);
            (Change::ChangePolicy { statute: statute(&changes, &before)? }, lasts)
        }
    };
    govern(&state, FederationAction::Propose { federation: Some(id), purpose, lasts: lasts.unwrap_or(LASTS) }).await
}

/// Votes on a proposal, identified by its id or the beginning of it.
pub(crate) async fn vote(
    Extract(state): Extract<State>,
    Path(proposal): Path<String>,
    Json(body): Json<VoteBody>,
) -> Answer<Proposed> {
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
pub(crate) async fn delete(Extract(state): Extract<State>, Path(which): Path<String>) -> Answer<FederationDeleted> {
    check_supernode(&state).await?;
    let id = find(&state, &which).await?;
    drop(govern(&state, FederationAction::Delete(id)).await?);
    Ok(axum::Json(FederationDeleted { id, deleted: true }))
}

/// Plain nodes only read the federations of their domain.
async fn check_supernode(state: &State) -> Result<(), Problem> {
    if state.0.agent.read(|managers, _| managers.federation.role() == Role::Supernode).await? {
        return Ok(());
    }
    let text = "only a supernode proposes and votes for its domain: run this command there (`tombolo peers` lists the supernodes)";
    Err(Problem::not_found(text))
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
    let (id, wanted) = (*id, name.to_owned());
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

/// Returns the federation with this name, or whose id begins with this text. If several share a name, active ones and
/// those being voted on come before ended ones.
async fn find(state: &State, which: &str) -> Result<FederationId, Problem> {
    let query = |managers: &Managers, _: Time| {
        let Some(governance) = managers.federation.governance() else { return Vec::new() };
        let known = |(id, state): (FederationId, Standing)| NamedObject {
            name: name_of(governance, &id),
            liveness: liveness(state.name()),
            ..NamedObject::new(id, state.name())
        };
        governance.federations().map(known).collect()
    };
    let all: Vec<_> = state.0.agent.read(query).await?;
    Ok(resolve::resolve("federation", which, &all)?)
}

/// Returns whether a federation with this state exists still.
fn liveness(state: &str) -> resolve::Liveness {
    let is_live = [Standing::Pending, Standing::Activated].iter().any(|live| live.name() == state);
    if is_live { resolve::Liveness::Live } else { resolve::Liveness::Ended }
}

fn name_of(governance: &GovernanceState, id: &FederationId) -> Option<String> {
    if let Ok(chronicle) = governance.chronicle(id) {
        return Some(chronicle.membership().name.clone());
    }
    founding(governance, id).map(|(name, ..)| name)
}

/// Returns name, description and statute from the proposal that was to create a federation.
fn founding(governance: &GovernanceState, id: &FederationId) -> Option<(String, String, FederationRules)> {
    let failed = governance.record(id).into_iter().filter_map(|it| it.claimed()?.proposal.claimed());
    let mut all = governance.open(id).map(|(_, proposal, ..)| proposal).chain(failed);
    all.find_map(|proposal| match &proposal.purpose {
        Change::CreateFederation { name, description, statute, .. } => {
            Some((name.clone(), description.clone(), statute.clone()))
        }
        Change::AddMember { .. }
        | Change::RemoveMember { .. }
        | Change::DissolveFederation
        | Change::ChangePolicy { .. } => None,
    })
}

/// Returns the names of all past and present members of a federation, from its proposals and decisions.
fn names(governance: &GovernanceState, id: &FederationId) -> BTreeMap<DomainKey, String> {
    let decided = governance.record(id).into_iter().filter_map(|it| it.claimed()?.proposal.claimed());
    let all = governance.open(id).map(|(_, proposal, ..)| proposal).chain(decided);
    let domains = all.flat_map(|proposal| match &proposal.purpose {
        Change::CreateFederation { members, .. } => members.as_slice(),
        Change::AddMember { member } => std::slice::from_ref(member),
        Change::RemoveMember { .. } | Change::DissolveFederation | Change::ChangePolicy { .. } => &[],
    });
    domains.map(|domain| (domain.key, domain.name.clone())).collect()
}

fn membership<'a>(managers: &'a Managers, id: &FederationId) -> Option<&'a Membership> {
    managers.federation.governance()?.chronicle(id).ok().map(|chronicle| chronicle.membership())
}

fn all_proposals(managers: &Managers) -> Vec<Digest> {
    let Some(governance) = managers.federation.governance() else { return Vec::new() };
    let of = |id: FederationId| -> Vec<Digest> {
        let decided = governance.record(&id).into_iter().filter_map(|it| Some(it.claimed()?.proposal.digest()));
        governance.open(&id).map(|(digest, ..)| digest).chain(decided).collect()
    };
    governance.federations().flat_map(|(id, _)| of(id)).collect()
}

// -- JSON -------------------------------------------------------------------------------------------------

/// Returns all federations; with an id, only that one with its decisions.
pub(crate) fn table_or_one(managers: &Managers, now: Time, which: Option<&FederationId>) -> Vec<Federation> {
    which.map_or_else(|| table(managers, now), |id| with_record(managers, now, id).into_iter().collect())
}

/// Returns the rows of the table of federations.
pub(crate) fn table(managers: &Managers, now: Time) -> Vec<Federation> {
    let governance = managers.federation.governance().into_iter();
    governance
        .flat_map(|governance| governance.federations().map(move |(id, state)| federation(governance, now, &id, state)))
        .collect()
}

fn federation(governance: &GovernanceState, now: Time, id: &FederationId, state: Standing) -> Federation {
    let known = governance.chronicle(id).ok().map(|chronicle| chronicle.membership());
    let (founding, names) = (founding(governance, id), names(governance, id));
    let named = |key: &DomainKey| names.get(key).cloned().unwrap_or_else(|| key.to_string());
    let (purpose, statute) = match (known, founding) {
        (Some(known), _) => (Some(known.description.clone()), Some(known.statute.clone())),
        (None, Some((_, purpose, statute))) => (Some(purpose), Some(statute)),
        (None, None) => (None, None),
    };
    let members = known.into_iter().flat_map(|known| known.members.values()).map(|member| FederationMember {
        domain: member.domain.name.clone(),
        key: member.domain.key,
        initiator: member.initiator,
        joined_by: member.joined_by,
        joined_at: member.joined_at,
    });
    let former_members = known.into_iter().flat_map(|known| &known.former_members);
    let former_members =
        former_members.map(|(key, it)| FormerMember { domain: named(key), key: *key, by: it.by, at: it.at });
    let former_members: Vec<_> = former_members.collect();
    let proposals = governance.open(id).map(|(digest, proposal, ballot, votes)| {
        let cast = |yes: bool| votes.values().filter(|vote| **vote == yes).count();
        Proposal {
            id: digest,
            purpose: proposal.purpose.name().into(),
            about: about(&proposal.purpose, &names),
            initiator: proposal.initiator,
            by: named(&proposal.initiator),
            ends_in_s: now.until(proposal.ends).as_secs(),
            ends_at: Some(proposal.ends),
            yes: cast(true),
            no: cast(false),
            electorate: ballot.electorate.len(),
            waits_for: ballot.electorate.iter().filter(|it| !votes.contains_key(it)).map(named).collect(),
        }
    });
    Federation {
        id: *id,
        name: name_of(governance, id),
        description: purpose,
        state: state.name().into(),
        policy: statute.as_ref().map(|statute| statute.policy.name().into()),
        closed: statute.as_ref().map(|statute| statute.closed),
        least_term: statute.as_ref().map(|statute| statute.least_term),
        members: members.collect(),
        parted: former_members.clone(),
        former_members,
        proposals: proposals.collect(),
        epoch: known.map(|known| known.epoch),
        decisions: known.map_or(0, |known| known.count),
        contradictions: governance.conflicting_votes(id).count(),
        record: None,
    }
}

fn about(purpose: &Change, names: &BTreeMap<DomainKey, String>) -> String {
    match purpose {
        Change::CreateFederation { members, .. } => {
            members.iter().map(|member| member.name.clone()).collect::<Vec<_>>().join(", ")
        }
        Change::AddMember { member } => member.name.clone(),
        Change::RemoveMember { member, at_once } => {
            let name = names.get(member).cloned().unwrap_or_else(|| member.to_string());
            if *at_once { format!("{name}, at once") } else { name }
        }
        Change::DissolveFederation => String::new(),
        Change::ChangePolicy { statute: FederationRules { policy, closed, least_term, .. } } => {
            let closed = if *closed { ", trade only among members" } else { "" };
            let term = if least_term.0 == 0 { String::new() } else { format!(", contracts of at least {least_term}") };
            format!("{}{closed}{term}", policy.name())
        }
    }
}

/// Returns a federation with all its decisions, each with its signature.
fn with_record(managers: &Managers, now: Time, id: &FederationId) -> Option<Federation> {
    let governance = managers.federation.governance()?;
    let (_, state) = governance.federations().find(|(known, _)| known == id)?;
    let names = names(governance, id);
    let record = governance.record(id).into_iter().map(|signed| {
        let decision: Option<&Decision> = signed.claimed();
        let proposal = decision.and_then(|decision| decision.proposal.claimed());
        SignedDecision {
            proposal: decision.map(|decision| decision.proposal.digest()),
            purpose: proposal.map(|proposal| proposal.purpose.name().into()),
            about: proposal.map(|proposal| about(&proposal.purpose, &names)),
            outcome: decision.map(|decision| decision.outcome.name().into()),
            at: decision.map(|decision| decision.at),
            signed: STANDARD.encode(codec::encode(signed)),
        }
    });
    Some(Federation { record: Some(record.collect()), ..federation(governance, now, id, state) })
}
