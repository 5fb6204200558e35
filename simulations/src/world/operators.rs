//! The random actions of operators after their domains have become partners: they create and share zones, register
//! those of partners, and vote in federations. Each action is drawn from those that are possible at that moment;
//! refusals are ignored.

use std::collections::BTreeSet;

use agent::Command;
use federation::{
    commands::{FederationAction, OperatorCommand},
    governance::State,
    interconnect::{Interconnect, Relationship},
};
use kernel::{Digest, DomainKey, NodeId, Quantity, Resources, Rng, Span};
use rear_proto::{
    flavour::Domain,
    governance::{Change, FederationRules, Policy},
    operator::{Nodes, Quota, Zone, ZoneId, ZoneInfo},
};

use super::{ScheduledEvent, World};
use crate::plan::{self, DomainNo, NodeNo};

/// The most zones of a domain.
const MOST_ZONES: u64 = 3;
/// The time for which operators continue to vote after the end of the plan.
const AFTERWARDS: Span = Span::secs(60);

impl World {
    /// Runs a random command of a domain's operator about zones or partners; three of four commands add something.
    pub(super) fn act_on_zones(&mut self, node: NodeNo, drawn: u64) {
        let Some(managers) = self.managers(node) else { return };
        let mut rng = Rng::from_number(drawn);
        let interconnect = managers.federation.interconnect();
        let mut additions = self.zones_to_make(node, interconnect, &mut rng);
        let mut removals = Vec::new();
        for (_, relationship) in interconnect.relationships() {
            add_commands(interconnect, relationship, &mut rng, &mut additions, &mut removals);
        }
        let commands =
            if removals.is_empty() || rng.below(4) > 0 && !additions.is_empty() { additions } else { removals };
        if let Some(command) = pick(commands, &mut rng) {
            self.note(|world| format!("the operator of {} runs a command: {command:?}", world.name(node)));
            self.command(node, Command::Operate(command), None);
        }
    }

    /// Returns a command to create a zone with some of the domain's nodes that have offers, if possible.
    fn zones_to_make(&self, node: NodeNo, interconnect: &Interconnect, rng: &mut Rng) -> Vec<OperatorCommand> {
        let id = format!("zone-of-{}", 1 + rng.below(MOST_ZONES) + 100 * u64::from(self.domain(node)));
        let Ok(id) = id.parse::<ZoneId>() else { return Vec::new() };
        if interconnect.zones().any(|(known, _)| *known == id) {
            return Vec::new();
        }
        let offering = self.machines(self.domain(node));
        let some: BTreeSet<NodeId> = offering.filter(|_| rng.below(2) == 0).map(|other| self.id(other)).collect();
        if some.is_empty() {
            return Vec::new();
        }
        vec![OperatorCommand::CreateZone(zone_of(id, some))]
    }

    /// Returns the nodes of a domain that have offers.
    pub(crate) fn machines(&self, domain: DomainNo) -> impl Iterator<Item = NodeNo> {
        let all = (0..).zip(&self.plan.nodes);
        all.filter(move |(_, node)| node.domain == domain && !node.offers.is_empty()).map(|(node, _)| node)
    }

    /// Makes a random proposal of a domain's operator: to found a federation of all domains, or to change the domain's
    /// federation if it has one.
    pub(super) fn propose(&mut self, node: NodeNo, drawn: u64, lasts: Span) {
        let me = self.node(node).identity.domain;
        let Some(governance) = self.governance(node) else { return };
        let mut rng = Rng::from_number(drawn);
        let active = governance.federations().filter(|(_, state)| *state == State::Activated);
        let active = active.filter_map(|(id, _)| Some((id, governance.chronicle(&id).ok()?.membership())));
        let own_federation = active.into_iter().find(|(_, membership)| membership.members.contains_key(&me));
        let policy = Policy::ALL[rng.below(3) as usize];
        let statute = FederationRules { policy, closed: false, least_term: Span::ZERO, pool: false };
        let action = match own_federation {
            None => {
                let mut members: Vec<Domain> = self.domains().collect();
                members.sort_by_key(|member| member.key);
                let name = format!("league-{}", rng.below(100));
                let description = String::new();
                let purpose = Change::CreateFederation { name, description, statute, members };
                FederationAction::Propose { federation: None, purpose, lasts }
            }
            Some((id, membership)) => {
                let outside = self.domains().filter(|domain| !membership.members.contains_key(&domain.key));
                let mut purposes: Vec<Change> = outside.map(|member| Change::AddMember { member }).collect();
                purposes.truncate(8);
                let others: Vec<DomainKey> = membership.members.keys().copied().filter(|key| *key != me).collect();
                purposes.extend((0..2).filter_map(|_| {
                    let member = *others.get(rng.below(others.len().max(1) as u64) as usize)?;
                    Some(Change::RemoveMember { member, at_once: rng.below(2) == 0 })
                }));
                purposes.push(Change::ChangePolicy { statute });
                let Some(purpose) = pick(purposes, &mut rng) else { return };
                FederationAction::Propose { federation: Some(id), purpose, lasts }
            }
        };
        self.note(|world| format!("the operator of {} runs a command: {action:?}", world.name(node)));
        self.command(node, Command::Govern(action), None);
    }

    fn domains(&self) -> impl Iterator<Item = Domain> {
        let firsts = (0..self.plan.domains.len() as DomainNo).filter_map(|domain| self.issuer(domain));
        firsts.map(|node| Domain { key: self.domain_key(node), name: self.plan.domain_of(node).to_owned() })
    }

    /// Schedules regular votes of all operators, if the plan has any proposals.
    pub(super) fn plan_votes(&mut self, from: Span) {
        if !self.plan.acts.iter().any(|acted| matches!(acted.act, plan::FaultAct::Propose { .. })) {
            return;
        }
        for domain in 0..self.plan.domains.len() as DomainNo {
            let at = from.plus(Span::millis(self.rng.below(8000)));
            self.schedule_after(at, ScheduledEvent::Votes { domain });
        }
    }

    /// Votes on open proposals for a domain's operator, mostly in favour; some proposals never get its vote.
    pub(super) fn vote(&mut self, domain: DomainNo) {
        if self.age() > self.plan.length.plus(AFTERWARDS) && self.now > self.plan_start {
            return;
        }
        let pause = Span::millis(2000 + self.rng.below(6000));
        self.schedule_after(pause, ScheduledEvent::Votes { domain });
        let Some(node) = self.issuer(domain) else { return };
        let me = self.node(node).identity.domain;
        let Some(governance) = self.governance(node) else { return };
        let mut votes: Vec<(Digest, bool)> = Vec::new();
        for (id, _) in governance.federations() {
            let open = governance.open(&id);
            let undecided =
                open.filter(|(_, _, ballot, cast)| ballot.electorate.contains(&me) && !cast.contains_key(&me));
            votes
                .extend(undecided.filter_map(|(proposal, content, ..)| {
                    Some((proposal, vote_of(&proposal, &content.purpose, &me)?))
                }));
        }
        for (proposal, decision) in votes {
            self.command(
                node,
                Command::Govern(FederationAction::Vote { proposal, decision, remark: String::new() }),
                None,
            );
        }
    }
}

/// Returns a domain's vote, or `None` for no vote: always in favour of founding a federation, and mostly for other
/// proposals.
fn vote_of(proposal: &Digest, purpose: &Change, me: &DomainKey) -> Option<bool> {
    match Digest::derive("vote", &[proposal.as_bytes(), me.as_bytes()]).0[0] % 8 {
        _ if matches!(purpose, Change::CreateFederation { .. }) => Some(true),
        0 => None,
        1 => Some(false),
        _ => Some(true),
    }
}

/// Adds the possible commands about one partner.
fn add_commands(
    interconnect: &Interconnect,
    relationship: &Relationship,
    rng: &mut Rng,
    additions: &mut Vec<OperatorCommand>,
    removals: &mut Vec<OperatorCommand>,
) {
    let partner = || relationship.name().to_owned();
    for (zone, _) in interconnect.zones() {
        // Sharing a shared zone again changes its quota.
        additions.push(OperatorCommand::Share { zone: zone.clone(), partner: partner(), quota: Some(quota(rng)) });
        if relationship.shared().any(|shared| shared == zone) {
            removals.push(OperatorCommand::Unshare { zone: zone.clone(), partner: partner() });
        } else {
            removals.push(OperatorCommand::DeleteZone(zone.clone()));
        }
    }
    for (zone, _) in relationship.offered() {
        if relationship.statement().wants.contains_key(zone) {
            removals.push(OperatorCommand::DeregisterZone { zone: zone.clone(), partner: partner() });
        } else {
            // Added three times, as shared zones would seldom be used otherwise.
            additions.extend((0..3).map(|_| OperatorCommand::RegisterZone { zone: zone.clone(), partner: partner() }));
        }
    }
    if relationship.statement().registers.is_none() {
        additions.push(OperatorCommand::Register(partner()));
    } else if relationship.statement().wants.is_empty() {
        removals.push(OperatorCommand::Deregister(partner()));
    }
}

/// Draws a partner's quota for a zone: up to three cores, of which half may be guaranteed.
fn quota(rng: &mut Rng) -> Quota {
    let whole = Quota::whole().limit;
    let most = 500 + rng.below(2500);
    let guaranteed = if rng.below(2) == 0 { 0 } else { most / 2 };
    Quota {
        guaranteed: Resources { cpu: Quantity::millis(guaranteed), ..Resources::default() },
        limit: Resources { cpu: Quantity::millis(most), ..whole },
    }
}

pub(super) fn zone_of(id: ZoneId, nodes: BTreeSet<NodeId>) -> Zone {
    let info =
        ZoneInfo { id, geo: None, city: None, state: None, locality: None, country: None, nodes: nodes.len() as u32 };
    Zone { info, nodes: Nodes::Listed(nodes) }
}

pub(super) fn pick<T>(mut of: Vec<T>, rng: &mut Rng) -> Option<T> {
    (!of.is_empty()).then(|| of.swap_remove(rng.below(of.len() as u64) as usize))
}
