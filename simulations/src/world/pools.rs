//! The operators of a pool's domains, who join it, lend their machines, vote members out, and leave.
//!
//! ```text
//!  Outside ──► Invited ──► Joined ──► Leaving ──► Former
//!                 ▲                                 │
//!                 └──────── `return-after` ─────────┘
//! ```
//! An operator repeats a command until its node confirms it, and never afterwards. The first domain is the founder, and stays.

use std::collections::BTreeSet;

use agent::{Command, CommandResponse};
use federation::{
    commands::{FederationAction, OperatorCommand},
    governance::Membership,
};
use kernel::{FederationId, Key, Rng, Span};
use rear_proto::{flavour::Party, governance::Change, operator::ZoneId, partner::PartnerToken};

use super::{
    ScheduledEvent, World,
    operators::{pick, zone_of},
    retries::{INVITED, PendingStep, PoolStep},
};
use crate::{
    plan::{DomainNo, NodeNo},
    scenario::{PoolSpec, Range},
};

pub(crate) const FOUNDER: DomainNo = 0;
const NAME: &str = "pool";
/// The time between two looks of an operator at its node.
const ATTEND_INTERVAL: Range<Span> = Range { least: Span::millis(500), most: Span::secs(3) };
/// The time between two attempts of a former member to get back in.
const INTRUDE_INTERVAL: Span = Span::secs(20);
/// The downtime after a crash during a join: shorter or longer than the timeout of an ACCEPT.
const DOWNTIME: Range<Span> = Range { least: Span::millis(200), most: Span::secs(20) };
/// The operators sign for the last time this long before the end of the run, which leaves time for the responses.
const LAST_SIGNING: Span = Span::secs(45);

#[derive(Debug)]
pub(crate) struct Pool {
    spec: PoolSpec,
    rng: Rng,
    /// Known once the founder has stored the pool.
    pub(crate) id: Option<FederationId>,
    /// By domain.
    pub(crate) labs: Vec<Lab>,
}

#[derive(Debug)]
pub(crate) struct Lab {
    /// The supernode at which its operator works.
    pub(crate) node: NodeNo,
    pub(crate) stage: Stage,
    token: Option<Box<PartnerToken>>,
    /// The zones whose loans its node has confirmed since it last joined.
    pub(crate) lent: BTreeSet<ZoneId>,
    /// Whether its operator has ever tried to lend.
    pub(crate) has_offered: bool,
    /// The domains that were still outside when it last became a former member.
    strangers: Vec<DomainNo>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stage {
    Outside,
    /// It is getting its invitation, or using it.
    Invited,
    /// Its node has confirmed the join. The vote may still be open.
    Joined,
    /// The operator of `by` proposes its removal.
    Leaving {
        by: DomainNo,
    },
    /// The founder has stored its removal.
    Former,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum PoolEvent {
    /// The next newcomers are invited.
    Grow,
    /// A random member is voted out, or leaves.
    Shrink {
        by_vote: bool,
    },
    Attend(DomainNo),
    Intrude(DomainNo),
    Return(DomainNo),
    Sign {
        lab: DomainNo,
        is_last: bool,
    },
    Crash(NodeNo),
}

impl Pool {
    /// Returns the domains that must be members when all is quiet.
    pub(crate) fn members(&self) -> impl Iterator<Item = DomainNo> + Clone {
        self.at(|stage| matches!(stage, Stage::Invited | Stage::Joined))
    }

    fn at(&self, is_meant: fn(Stage) -> bool) -> impl Iterator<Item = DomainNo> + Clone {
        (0..).zip(&self.labs).filter(move |(_, lab)| is_meant(lab.stage)).map(|(domain, _)| domain)
    }

    pub(crate) fn lab(&self, domain: DomainNo) -> &Lab {
        &self.labs[domain as usize]
    }

    fn lab_mut(&mut self, domain: DomainNo) -> &mut Lab {
        &mut self.labs[domain as usize]
    }
}

impl World {
    /// Gives the domains their operators, before the first event.
    pub(super) fn plan_pool(&mut self, spec: PoolSpec, quiet: Span, seed: u64) {
        let mut rng = Rng::from_number(u128::from_le_bytes(Key::derive("pool", &[&seed.to_le_bytes()]).0) as u64);
        let mut events = vec![(Span::ZERO, PoolEvent::Grow)];
        for (every, by_vote) in [(spec.remove_every, true), (spec.leave_every, false)] {
            events.extend(every.map(|every| (every.draw(&mut rng), PoolEvent::Shrink { by_vote })));
        }
        let mut labs = Vec::new();
        for (lab, node) in (0..).map_while(|domain| Some((domain, self.issuer(domain)?))) {
            let stage = if lab == FOUNDER { Stage::Joined } else { Stage::Outside };
            labs.push(Lab {
                node,
                stage,
                token: None,
                lent: BTreeSet::new(),
                has_offered: false,
                strangers: Vec::new(),
            });
            events.push((Span::ZERO, PoolEvent::Attend(lab)));
            events.push((self.plan.length.plus(quiet.minus(LAST_SIGNING)), PoolEvent::Sign { lab, is_last: true }));
            events.extend(spec.sign_every.map(|every| (every.draw(&mut rng), PoolEvent::Sign { lab, is_last: false })));
        }
        for (at, event) in events {
            self.queue.push(self.plan_start + at, ScheduledEvent::Pool(event));
        }
        self.pool = Some(Box::new(Pool { spec, rng, id: None, labs }));
    }

    pub(crate) fn pool(&self) -> Option<&Pool> {
        self.pool.as_deref()
    }

    /// Returns the pool's membership, as a node knows it.
    pub(crate) fn pool_membership(&self, node: NodeNo) -> Option<&Membership> {
        Some(self.governance(node)?.chronicle(&self.pool()?.id?).ok()?.membership())
    }

    /// Returns the pairs of domains that must be partners when all is quiet, the lower number first.
    pub(crate) fn partner_pairs(&self) -> Vec<(DomainNo, DomainNo)> {
        let members: Vec<_> = self.pool().into_iter().flat_map(Pool::members).collect();
        let pairs = members.iter().flat_map(|one| members.iter().map(|other| (*one, *other)));
        self.plan.partners.iter().copied().chain(pairs.filter(|(one, other)| one < other)).collect()
    }

    /// Carries out an event, and schedules its repetition. After the scenario's length, operators only finish what they have begun.
    pub(super) fn run_pool_event(&mut self, event: PoolEvent) -> Option<()> {
        let spec = self.pool()?.spec;
        let is_over = self.age() >= self.plan.length;
        let interval = match event {
            PoolEvent::Attend(lab) => {
                self.attend(lab);
                Some(ATTEND_INTERVAL)
            }
            PoolEvent::Sign { lab, is_last } if is_last || !is_over => {
                self.operate(self.pool()?.lab(lab).node, Command::Operate(OperatorCommand::SignUsage), None);
                spec.sign_every.filter(|_| !is_last)
            }
            PoolEvent::Sign { .. } => None,
            _ if is_over => None,
            PoolEvent::Grow => {
                let count = spec.join_count.draw(&mut self.pool.as_mut()?.rng);
                for _ in 0..count {
                    let pool = self.pool.as_mut()?;
                    let lab = pick(pool.at(|stage| stage == Stage::Outside).collect(), &mut pool.rng)?;
                    self.begin_join(lab);
                }
                Some(spec.join_every)
            }
            PoolEvent::Shrink { by_vote } => {
                self.begin_removal(by_vote);
                if by_vote { spec.remove_every } else { spec.leave_every }
            }
            PoolEvent::Intrude(lab) => self.intrude(lab).map(|()| Range::just(INTRUDE_INTERVAL)),
            PoolEvent::Return(lab) => self.begin_join(lab).and(None),
            PoolEvent::Crash(node) => {
                let downtime = DOWNTIME.draw(&mut self.pool.as_mut()?.rng);
                let is_noticed = self.rng.below(2) == 0;
                self.agent(node)?;
                self.crash_now(node, is_noticed, Some(downtime));
                None
            }
        };
        self.schedule_within(interval?, event)
    }

    fn schedule_within(&mut self, range: Range<Span>, event: PoolEvent) -> Option<()> {
        let pause = range.draw(&mut self.pool.as_mut()?.rng);
        self.schedule_after(pause, ScheduledEvent::Pool(event));
        Some(())
    }

    fn begin_join(&mut self, lab: DomainNo) -> Option<()> {
        let state = self.pool.as_mut()?.lab_mut(lab);
        (state.stage, state.token) = (Stage::Invited, None);
        state.lent.clear();
        self.attend(lab)
    }

    /// Chooses a member to remove. Removals happen one at a time, since two could leave each other without enough voters.
    fn begin_removal(&mut self, by_vote: bool) -> Option<()> {
        let pool =
            self.pool().filter(|pool| pool.at(|stage| matches!(stage, Stage::Leaving { .. })).next().is_none())?;
        let known = self.pool_membership(pool.lab(FOUNDER).node)?;
        let is_admitted = |lab: &DomainNo| known.members.contains_key(&self.domain_key(pool.lab(*lab).node));
        let members: Vec<_> = pool.at(|stage| stage == Stage::Joined).filter(is_admitted).collect();
        let pool = self.pool.as_mut()?;
        let mut other_than =
            |lab| pick(members.iter().copied().filter(|member| *member != lab).collect(), &mut pool.rng);
        let lab = other_than(FOUNDER)?;
        let by = if by_vote { other_than(lab)? } else { lab };
        pool.lab_mut(lab).stage = Stage::Leaving { by };
        Some(())
    }

    /// Takes the next step for a domain, if one is due.
    fn attend(&mut self, lab: DomainNo) -> Option<()> {
        let pool = self.pool()?;
        let state = pool.lab(lab);
        let founder = pool.lab(FOUNDER).node;
        let node = state.node;
        let stage = state.stage;
        let token = state.token.clone();
        let Some(id) = pool.id else { return self.found_pool(founder) };
        self.vote_for_removals(node, id);
        match (stage, token) {
            (Stage::Outside | Stage::Former, _) => None,
            (Stage::Invited, None) => {
                let name = self.plan.domain_of(node).to_owned();
                let invite = OperatorCommand::InviteToPool { pool: id, name, ttl: INVITED };
                self.operate(founder, Command::Operate(invite), Some((lab, PoolStep::Invite)))
            }
            (Stage::Invited, Some(token)) => {
                let name = self.plan.domain_of(founder).to_owned();
                self.operate(node, Command::PartnerAccept { token, name }, Some((lab, PoolStep::Join)))
            }
            (Stage::Joined, _) => self.lend_next_machine(lab, id),
            (Stage::Leaving { by }, _) => self.pursue_removal(lab, by, id),
        }
    }

    fn found_pool(&mut self, founder: NodeNo) -> Option<()> {
        let Ok(found) = self.managers(founder)?.federation.find_pool(NAME) else {
            return self.operate(founder, Command::Operate(OperatorCommand::FoundPool(NAME.to_owned())), None);
        };
        self.pool.as_mut()?.id = self.is_synced(founder).then_some(found.id);
        Some(())
    }

    fn lend_next_machine(&mut self, lab: DomainNo, id: FederationId) -> Option<()> {
        let state = self.pool()?.lab(lab);
        let node = Some(state.node).filter(|node| self.providers.contains(self.plan.domain_of(*node)))?;
        let (machine, zone) = self
            .machines(lab)
            .find_map(|machine| Some((machine, self.loan_zone(machine).filter(|zone| !state.lent.contains(zone))?)))?;
        let zone = zone_of(zone, [self.id(machine)].into());
        self.pool.as_mut()?.lab_mut(lab).has_offered = true;
        let lend = OperatorCommand::LendToPool { zone, pool: id, limit: Vec::new() };
        self.operate(node, Command::Operate(lend), Some((lab, PoolStep::Lend { machine })))
    }

    fn loan_zone(&self, machine: NodeNo) -> Option<ZoneId> {
        federation::loan_zone(&self.id(machine)).parse().ok()
    }

    /// Proposes a removal unless that is done, and notes when the founder has stored the decision.
    fn pursue_removal(&mut self, lab: DomainNo, by: DomainNo, id: FederationId) -> Option<()> {
        let [node, proposer, founder] =
            [lab, by, FOUNDER].map(|index| self.pool().map_or(0, |pool| pool.lab(index).node));
        let member = self.domain_key(node);
        let is_member = |at| self.pool_membership(at).map(|membership| membership.members.contains_key(&member));
        if is_member(founder) == Some(false) && self.is_synced(founder) {
            let pool = self.pool.as_mut()?;
            let strangers = pool.at(|stage| stage == Stage::Outside).collect();
            let return_after = pool.spec.return_after;
            let state = pool.lab_mut(lab);
            (state.stage, state.strangers) = (Stage::Former, strangers);
            self.schedule_within(ATTEND_INTERVAL, PoolEvent::Intrude(lab));
            return self.schedule_within(return_after?, PoolEvent::Return(lab));
        }
        let removes =
            |change: &Change| matches!(change, Change::RemoveMember { member: removed, .. } if *removed == member);
        if !is_member(proposer)?
            || self.governance(proposer)?.open(&id).any(|(_, proposal, ..)| removes(&proposal.purpose))
        {
            return None;
        }
        let purpose = Change::RemoveMember { member, at_once: self.pool.as_mut()?.rng.below(2) == 0 };
        let propose = FederationAction::Propose { federation: Some(id), purpose, lasts: INVITED };
        self.operate(proposer, Command::Govern(propose), None)
    }

    fn vote_for_removals(&mut self, node: NodeNo, id: FederationId) -> Option<()> {
        let me = self.domain_key(node);
        let (proposal, ..) = self.governance(node)?.open(&id).find(|(_, proposal, ballot, cast)| {
            matches!(proposal.purpose, Change::RemoveMember { .. })
                && ballot.electorate.contains(&me)
                && !cast.contains_key(&me)
        })?;
        let vote = FederationAction::Vote { proposal, decision: true, remark: String::new() };
        self.operate(node, Command::Govern(vote), None)
    }

    /// Lets a former member use its invitation again, and ask a later newcomer to become its partner. No operator approves that.
    /// Returns `None` if it has been invited again.
    fn intrude(&mut self, lab: DomainNo) -> Option<()> {
        let pool = self.pool.as_mut().filter(|pool| pool.lab(lab).stage == Stage::Former)?;
        let state = pool.lab(lab);
        let founder = pool.lab(FOUNDER).node;
        let node = state.node;
        let token = state.token.clone()?;
        let newcomers = state
            .strangers
            .iter()
            .map(|stranger| pool.lab(*stranger))
            .filter(|newcomer| newcomer.stage == Stage::Joined);
        if let Some(newcomer) = pick(newcomers.map(|newcomer| newcomer.node).collect(), &mut pool.rng) {
            let at = Party { node: self.id(newcomer), addresses: self.addresses(newcomer).to_vec() };
            let name = self.plan.domain_of(newcomer).to_owned();
            let domain = self.domain_key(newcomer);
            let request = OperatorCommand::Request { name, domain, at, message: String::new() };
            self.operate(node, Command::Operate(request), None);
        }
        let name = self.plan.domain_of(founder).to_owned();
        self.operate(node, Command::PartnerAccept { token, name }, None);
        Some(())
    }

    /// Passes a command to a node, unless the node is down or suspended, or still owes the response to the same step.
    fn operate(&mut self, node: NodeNo, command: Command, step: Option<(DomainNo, PoolStep)>) -> Option<()> {
        let is_same = |pending: &PendingStep| matches!(*pending, PendingStep::Pool { lab, step: pending } if Some((lab, pending)) == step);
        if self.is_asleep(node) || self.node(node).running.commands.values().flatten().any(is_same) {
            return None;
        }
        self.command(node, command, step.map(|(lab, step)| PendingStep::Pool { lab, step })).map(drop)
    }

    /// Handles the confirmation of a step.
    pub(super) fn pool_step_done(&mut self, lab: DomainNo, step: PoolStep, response: CommandResponse) -> Option<()> {
        match (step, response) {
            (PoolStep::Invite, CommandResponse::PartnerInvited(token)) => {
                self.pool.as_mut()?.lab_mut(lab).token = Some(token);
                self.attend(lab);
                self.plan_crash(lab)?;
            }
            (PoolStep::Invite, _) => {}
            (PoolStep::Join, _) => self.pool.as_mut()?.lab_mut(lab).stage = Stage::Joined,
            (PoolStep::Lend { machine }, _) => {
                let zone = self.loan_zone(machine)?;
                self.pool.as_mut()?.lab_mut(lab).lent.insert(zone);
            }
        }
        Some(())
    }

    /// Lets the founder or a newcomer crash during some joins.
    fn plan_crash(&mut self, lab: DomainNo) -> Option<()> {
        let pool = self.pool.as_mut()?;
        if pool.rng.below(1000) as f64 >= pool.spec.crashes * 1000.0 {
            return None;
        }
        let victim = if pool.rng.below(2) == 0 { FOUNDER } else { lab };
        let node = pool.lab(victim).node;
        // Connecting, the ACCEPT, the proposal and the votes take about this many trips.
        let most = self.links.between.latency.most.times(12);
        self.schedule_within(Range { least: Span::ZERO, most }, PoolEvent::Crash(node))
    }
}
