//! Federations, their proposals and their decisions, as JSON.

use std::collections::BTreeMap;

use agent::Managers;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use daemon_schema::{
    Federation, FederationMember, FederationNetwork, FederationState, FormerMember, Proposal, ProposalKind,
    SignedDecision,
};
use federation::governance::{GovernanceState, Membership, State as Standing};
use kernel::{Digest, DomainKey, FederationId, Time};
use rear_proto::{
    governance::{self, Change, Decision, FederationRules},
    wire::codec,
};

/// Returns the names and states of all known federations.
pub(crate) fn states(managers: &Managers, now: Time) -> Vec<FederationState> {
    let Some(governance) = managers.federation.governance() else { return Vec::new() };
    let own = managers.federation.status(now).map(|status| status.domain.key);
    let mut states = Vec::new();
    for (id, state) in governance.federations() {
        let has_left = match (membership(managers, &id), own) {
            (Some(known), Some(own)) => known.former_members.contains_key(&own) && !known.members.contains_key(&own),
            _ => false,
        };
        states.push(FederationState { name: name_of(governance, &id), state: state.into(), has_left });
    }
    states
}

/// Returns the name of a federation, also of a proposed one.
pub fn name_of(governance: &GovernanceState, id: &FederationId) -> Option<String> {
    if let Ok(chronicle) = governance.chronicle(id) {
        return Some(chronicle.membership().name.clone());
    }
    founding(governance, id).map(|(name, ..)| name)
}

/// Returns name, description and statute from the proposal that was to create a federation.
fn founding(governance: &GovernanceState, id: &FederationId) -> Option<(String, String, FederationRules)> {
    let failed = governance.record(id).into_iter().filter_map(|decision| decision.claimed()?.proposal.claimed());
    let mut all = governance.open(id).map(|(_, proposal, ..)| proposal).chain(failed);
    all.find_map(|proposal| match &proposal.purpose {
        Change::CreateFederation { name, description, statute, .. } => {
            Some((name.clone(), description.clone(), statute.clone()))
        }
        Change::AddMember { .. }
        | Change::RemoveMember { .. }
        | Change::DissolveFederation
        | Change::ChangePolicy { .. }
        | Change::CreateNetwork { .. }
        | Change::DissolveNetwork { .. }
        | Change::LeaveNetwork { .. } => None,
    })
}

/// Returns the names of all past and present members of a federation, from its proposals and decisions.
pub fn names(governance: &GovernanceState, id: &FederationId) -> BTreeMap<DomainKey, String> {
    let decided = governance.record(id).into_iter().filter_map(|decision| decision.claimed()?.proposal.claimed());
    let all = decided.chain(governance.open(id).map(|(_, proposal, ..)| proposal));
    let domains = all.flat_map(|proposal| match &proposal.purpose {
        Change::CreateFederation { members, .. } => members.as_slice(),
        Change::AddMember { member } => std::slice::from_ref(member),
        Change::RemoveMember { .. }
        | Change::DissolveFederation
        | Change::ChangePolicy { .. }
        | Change::CreateNetwork { .. }
        | Change::DissolveNetwork { .. }
        | Change::LeaveNetwork { .. } => &[],
    });
    let domains: Vec<_> = domains.collect();
    let is_pool = governance.chronicle(id).is_ok_and(|log| log.membership().is_pool);
    let latest_keys: BTreeMap<_, _> = domains.iter().map(|domain| (&domain.name, domain.key)).collect();
    let mut names = BTreeMap::new();
    for domain in &domains {
        // A lab can return to a pool with a new key.
        let is_replaced = is_pool && latest_keys.get(&domain.name) != Some(&domain.key);
        let name = if is_replaced {
            federation::governance::replaced_name(&domain.name, domain.key)
        } else {
            domain.name.clone()
        };
        names.insert(domain.key, name);
    }
    names
}

/// Returns the members and rules of a federation.
pub fn membership<'a>(managers: &'a Managers, id: &FederationId) -> Option<&'a Membership> {
    managers.federation.governance()?.chronicle(id).ok().map(|chronicle| chronicle.membership())
}

/// Returns the ids of the proposals of all federations.
pub fn all_proposals(managers: &Managers) -> Vec<Digest> {
    let Some(governance) = managers.federation.governance() else { return Vec::new() };
    let of = |id: FederationId| -> Vec<Digest> {
        let decided =
            governance.record(&id).into_iter().filter_map(|decision| Some(decision.claimed()?.proposal.digest()));
        governance.open(&id).map(|(digest, ..)| digest).chain(decided).collect()
    };
    governance.federations().flat_map(|(id, _)| of(id)).collect()
}

/// Returns all federations; with an id, only that one with its decisions.
pub fn table_or_one(managers: &Managers, now: Time, which: Option<&FederationId>) -> Vec<Federation> {
    which.map_or_else(|| table(managers, now), |id| with_record(managers, now, id).into_iter().collect())
}

/// Returns the rows of the table of federations.
pub fn table(managers: &Managers, now: Time) -> Vec<Federation> {
    let governance = managers.federation.governance().into_iter();
    governance
        .flat_map(|governance| governance.federations().map(move |(id, state)| federation(governance, now, &id, state)))
        .collect()
}

fn federation(governance: &GovernanceState, now: Time, id: &FederationId, state: Standing) -> Federation {
    let known = governance.chronicle(id).ok().map(|chronicle| chronicle.membership());
    let founding = founding(governance, id);
    let names = names(governance, id);
    let named = |key: &DomainKey| names.get(key).cloned().unwrap_or_else(|| key.to_string());
    let (purpose, statute) = match (known, founding) {
        (Some(known), _) => (Some(known.description.clone()), Some(known.statute.clone())),
        (None, Some((_, purpose, statute))) => (Some(purpose), Some(statute)),
        (None, None) => (None, None),
    };
    let members = known.into_iter().flat_map(|known| known.members.values()).map(|member| FederationMember {
        domain: named(&member.domain.key),
        key: member.domain.key,
        initiator: member.initiator,
        joined_by: member.joined_by,
        joined_at: member.joined_at,
    });
    let former_members = known.into_iter().flat_map(|known| &known.former_members);
    let former_members = former_members.map(|(key, member)| FormerMember {
        domain: named(key),
        key: *key,
        by: member.by,
        at: member.at,
    });
    let former_members: Vec<_> = former_members.collect();
    let networks = known.into_iter().flat_map(|known| &known.networks).map(|(id, network)| {
        let mut members: Vec<String> = network.members.iter().map(named).collect();
        members.sort();
        FederationNetwork { id: *id, name: network.name.clone(), members, created_at: network.created_at, names: None }
    });
    let mut networks: Vec<_> = networks.collect();
    networks.sort_by(|a, b| a.name.cmp(&b.name));
    let proposals = governance.open(id).map(|(digest, proposal, ballot, votes)| {
        let cast = |yes: bool| votes.values().filter(|vote| **vote == yes).count();
        Proposal {
            id: digest,
            purpose: ProposalKind::from(&proposal.purpose),
            about: about(governance, proposal, &names),
            initiator: proposal.initiator,
            by: named(&proposal.initiator),
            ends_in_s: now.until(proposal.ends).as_secs(),
            ends_at: Some(proposal.ends),
            yes: cast(true),
            no: cast(false),
            electorate: ballot.electorate.len(),
            waits_for: ballot.electorate.iter().filter(|elector| !votes.contains_key(elector)).map(named).collect(),
            stalled: governance.is_stalled(&digest),
        }
    });
    Federation {
        id: *id,
        name: name_of(governance, id),
        description: purpose,
        state: state.into(),
        policy: statute.as_ref().map(|statute| statute.policy.name().into()),
        closed: statute.as_ref().map(|statute| statute.closed),
        is_pool: known.is_some_and(|federation| federation.is_pool),
        least_term: statute.as_ref().map(|statute| statute.least_term),
        members: members.collect(),
        former_members,
        networks,
        proposals: proposals.collect(),
        epoch: known.map(|known| known.epoch),
        decisions: known.map_or(0, |known| known.count),
        contradictions: governance.conflicting_votes(id).count(),
        record: None,
    }
}

/// Returns the name of a network, also of one that has ended.
fn network_name(governance: &GovernanceState, proposal: &governance::Proposal, network: &Digest) -> Option<String> {
    let creation =
        governance.chronicle(&proposal.federation?).ok()?.decision(network)?.claimed()?.proposal.claimed()?;
    if let Change::CreateNetwork { name, .. } = &creation.purpose { Some(name.clone()) } else { None }
}

fn about(governance: &GovernanceState, proposal: &governance::Proposal, names: &BTreeMap<DomainKey, String>) -> String {
    let named = |member: &DomainKey| names.get(member).cloned().unwrap_or_else(|| member.to_string());
    let network_named = |id: &Digest| network_name(governance, proposal, id).unwrap_or_else(|| id.to_string());
    match &proposal.purpose {
        Change::CreateNetwork { name, members } => {
            format!("{name}: {}", members.iter().map(named).collect::<Vec<_>>().join(", "))
        }
        Change::DissolveNetwork { network } => network_named(network),
        Change::LeaveNetwork { network } => format!("{}: {}", network_named(network), named(&proposal.initiator)),
        Change::CreateFederation { members, .. } => {
            members.iter().map(|member| member.name.clone()).collect::<Vec<_>>().join(", ")
        }
        Change::AddMember { member } => member.name.clone(),
        Change::RemoveMember { member, at_once } => {
            let name = named(member);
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
pub fn with_record(managers: &Managers, now: Time, id: &FederationId) -> Option<Federation> {
    let governance = managers.federation.governance()?;
    let (_, state) = governance.federations().find(|(known, _)| known == id)?;
    let names = names(governance, id);
    let record = governance.record(id).into_iter().map(|signed| {
        let decision: Option<&Decision> = signed.claimed();
        let proposal = decision.and_then(|decision| decision.proposal.claimed());
        SignedDecision {
            proposal: decision.map(|decision| decision.proposal.digest()),
            purpose: proposal.map(|proposal| proposal.purpose.name().into()),
            about: proposal.map(|proposal| about(governance, proposal, &names)),
            outcome: decision.map(|decision| decision.outcome.name().into()),
            at: decision.map(|decision| decision.at),
            signed: STANDARD.encode(codec::encode(signed)),
        }
    });
    Some(Federation { record: Some(record.collect()), ..federation(governance, now, id, state) })
}
