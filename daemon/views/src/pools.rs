//! Pools as JSON, with their labs. Only supernodes know them.

use std::{cmp::Reverse, collections::BTreeMap};

use agent::Managers;
use daemon_schema::{FormerLab, LabState, Pool, PoolLab, PoolRemoval};
use federation::PoolView;
use kernel::{DomainKey, FederationId, Time};
use rear_proto::governance::Change;

use crate::{federations, providers::partner_names};

/// Returns the pools that this domain belongs to or is joining.
pub fn table(managers: &Managers, now: Time) -> Vec<Pool> {
    managers.federation.pools().into_iter().map(|view| one(managers, now, view)).collect()
}

pub fn one(managers: &Managers, now: Time, view: PoolView) -> Pool {
    let names = LabNames::new(managers, now, view.id);
    Pool {
        labs: labs(managers, now, &view),
        former_labs: former_labs(managers, &view.id, &names),
        removals: removals(managers, now, &view.id, &names),
        unmet: view.members.iter().filter(|(_, is_partner)| !is_partner).map(|(name, _)| name.clone()).collect(),
        members: view.members.into_iter().map(|(name, _)| name).collect(),
        zones: view.zones.keys().map(ToString::to_string).collect(),
        id: view.id,
        name: view.name,
        own_name: view.own_name,
        founder: view.founder,
        is_founder: view.is_founder,
        is_member: view.is_member,
        joining: view.joining,
        invited: view.invited,
    }
}

/// The names of a pool's past and present members. This domain's name for a partner comes before the pool's.
struct LabNames(BTreeMap<DomainKey, String>);

impl LabNames {
    fn new(managers: &Managers, now: Time, pool: FederationId) -> Self {
        let in_pool = managers.federation.governance().map(|governance| federations::names(governance, &pool));
        let mut names = in_pool.unwrap_or_default();
        names.extend(partner_names(managers, now));
        Self(names)
    }

    fn of(&self, key: &DomainKey) -> String {
        self.0.get(key).cloned().unwrap_or_else(|| key.to_string())
    }
}

fn labs(managers: &Managers, now: Time, pool: &PoolView) -> Vec<PoolLab> {
    let federation = &managers.federation;
    let own_name = pool.own_name.clone().or_else(|| Some(federation.status(now)?.domain.name));
    let mut labs = vec![PoolLab {
        name: own_name.unwrap_or_default(),
        is_own: true,
        is_founder: pool.is_founder,
        state: if pool.is_member { LabState::Online } else { LabState::Joining },
        lends: !pool.zones.is_empty(),
        has_separate_loan: false,
    }];

    let partners: Vec<_> = federation.partners(now).collect();
    let other = |name: &String, state: Option<LabState>| {
        let partner = partners.iter().find(|partner| partner.name == *name);
        let relationship = partner.and_then(|partner| federation.interconnect().relationship(&partner.domain.key));
        let is_online = partner.is_some_and(|partner| partner.supernodes.iter().any(|(_, is_connected)| *is_connected));
        PoolLab {
            name: name.clone(),
            is_own: false,
            is_founder: pool.founder.as_ref() == Some(name),
            state: state.unwrap_or(if is_online { LabState::Online } else { LabState::Offline }),
            lends: relationship.is_some_and(|relationship| relationship.offered().next().is_some()),
            has_separate_loan: relationship.is_some_and(|relationship| relationship.has_separate_share()),
        }
    };
    labs.extend(pool.members.iter().map(|(name, _)| other(name, None)));
    // Until it is admitted, a domain may only know the founder.
    if pool.members.is_empty() && !pool.is_founder {
        labs.extend(pool.founder.iter().map(|name| other(name, None)));
    }
    labs.extend(pool.joining.iter().map(|name| other(name, Some(LabState::Joining))));
    labs.extend(pool.invited.iter().map(|name| other(name, Some(LabState::Invited))));
    labs
}

fn former_labs(managers: &Managers, pool: &FederationId, names: &LabNames) -> Vec<FormerLab> {
    let Some(membership) = federations::membership(managers, pool) else { return Vec::new() };
    let gone = membership.former_members.iter().filter(|(key, _)| !membership.members.contains_key(key));
    let mut labs: Vec<_> = gone.map(|(key, former)| FormerLab { name: names.of(key), left_at: former.at }).collect();
    labs.sort_by_key(|lab| Reverse(lab.left_at));
    labs
}

fn removals(managers: &Managers, now: Time, pool: &FederationId, names: &LabNames) -> Vec<PoolRemoval> {
    let Some(governance) = managers.federation.governance() else { return Vec::new() };
    let own = managers.federation.status(now).map(|status| status.domain.key);
    let mut removals = Vec::new();
    for (id, proposal, ballot, votes) in governance.open(pool) {
        let Change::RemoveMember { member, .. } = &proposal.purpose else { continue };
        let silent: Vec<_> = ballot.electorate.iter().filter(|elector| !votes.contains_key(elector)).collect();
        removals.push(PoolRemoval {
            lab: names.of(member),
            proposal: id,
            can_vote: silent.iter().any(|elector| Some(**elector) == own),
            waits_for: silent.into_iter().map(|elector| names.of(elector)).collect(),
        });
    }
    removals
}
