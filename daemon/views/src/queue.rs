//! Everybody's running and waiting work at this node, without anything that is private to its user.

use std::collections::{BTreeMap, BTreeSet};

use agent::Managers;
use contract::ContractView;
use daemon_schema::{Amounts, Position, QueueEntry};
use kernel::{IntentId, NodeId, Resources, Time};
use orchestrator::{intent::Intent, view::Condition};
use rear_proto::{local::Side, user::UserName};

use crate::providers::Names;

/// Returns the workloads that this node manages. `caller` is the user who asks, or `None` for the node's owner.
pub fn submitted(managers: &Managers, now: Time, caller: Option<UserName>) -> Vec<QueueEntry> {
    let orchestrator = &managers.orchestrator;
    let names = Names::new(managers, now);
    let positions = orchestrator.positions();
    // The pods of a virtual node are listed instead of its capacity.
    let capacities: BTreeSet<_> = orchestrator.capacity_intents().map(|(id, ..)| id).collect();

    let mut entries = Vec::new();
    for id in orchestrator.ids() {
        let has_ended = orchestrator.phase(&id).is_none_or(|phase| phase.has_ended());
        if has_ended || capacities.contains(&id) {
            continue;
        }
        if let Some(entry) = of_intent(managers, &names, id, caller) {
            let position = positions.get(&id).map(|place| Position { number: place.number, starts_at: place.starts });
            entries.push(QueueEntry { position, ..entry });
        }
    }
    entries
}

/// Returns the capacity that other nodes hold at or through this one, with one entry for each node and user.
///
/// It leaves out the contracts of `asking_member`, which knows its own workloads better.
pub fn sold(
    managers: &Managers,
    now: Time,
    caller: Option<UserName>,
    asking_member: Option<NodeId>,
) -> Vec<QueueEntry> {
    let names = Names::new(managers, now);
    let mut entries = BTreeMap::new();
    // A contract without cores is for an account at a service, or for stored data.
    for sale in sales(managers).filter(|sale| Some(sale.buyer) != asking_member && !sale.partition.cpu.is_zero()) {
        let user = managers.contract.named_user(&sale.id);
        let entry = entries.entry((sale.buyer, user)).or_insert_with(|| QueueEntry {
            id: sale.id.to_string(),
            name: None,
            user,
            own: user.is_some() && user == caller,
            managed_by: Some(names.or_id(&sale.buyer)),
            state: Condition::Running.into(),
            position: None,
            running_tasks: None,
            waiting_tasks: None,
            reserved: Amounts::default(),
            requested: Amounts::default(),
            machines: Vec::new(),
            since: sale.start,
        });
        entry.reserved = Amounts(entry.reserved.0.saturating_add(&sale.partition));
        entry.requested = entry.reserved;
        entry.since = entry.since.min(sale.start);

        let backing = managers.contract.joined_with(&sale.id);
        let provider = backing.and_then(|bought| managers.contract.provider(&bought));
        let machine = names.or_id(&provider.unwrap_or(sale.seller));
        if !entry.machines.contains(&machine) {
            entry.machines.push(machine);
        }
    }
    entries.into_values().collect()
}

/// Returns the resources that a member holds at or through this node.
pub fn held_by_member(managers: &Managers, member: NodeId) -> Resources {
    let of_member = sales(managers).filter(|sale| sale.buyer == member);
    of_member.fold(Resources::default(), |sum, sale| sum.saturating_add(&sale.partition))
}

fn sales(managers: &Managers) -> impl Iterator<Item = ContractView> {
    managers.contract.contracts().filter(|contract| contract.role == Side::Provider && contract.state.is_live())
}

/// Returns the entry of a live intent without its position, or `None` if the intent is stopped or being deleted.
fn of_intent(managers: &Managers, names: &Names<'_>, id: IntentId, caller: Option<UserName>) -> Option<QueueEntry> {
    let orchestrator = &managers.orchestrator;
    let intent = orchestrator.definition(&id)?;
    let condition = orchestrator.standing(&id)?.condition;
    if condition == Condition::Stopped {
        return None;
    }

    let deployed: BTreeMap<_, _> =
        orchestrator.deployed(&id).map(|(workload, _)| (workload.name.as_str(), workload.resources)).collect();
    let mut reserved = Resources::default();
    let mut machines = BTreeSet::new();
    for replica in orchestrator.workloads(&id) {
        let has_ended = matches!(replica.standing.condition, Condition::Done | Condition::Failed);
        if !has_ended && let Some(resources) = deployed.get(replica.name.as_str()) {
            reserved = reserved.saturating_add(resources);
            let node = replica.node.or(replica.silence.map(|silence| silence.node));
            machines.extend(node.map(|node| names.or_id(&node)));
        }
    }

    let tasks = orchestrator.tasks(&id);
    let running_tasks = tasks.as_ref().map(|tasks| u32::try_from(tasks.running.len()).unwrap_or(u32::MAX));
    let unfinished_tasks = tasks.as_ref().map(|tasks| tasks.count.saturating_sub(tasks.succeeded + tasks.failed));
    // An intent has the condition of its most urgent replica, and a sweep usually has a slot that waits.
    let only_wants_more = running_tasks > Some(0) && matches!(condition, Condition::Waiting | Condition::Starting);
    let condition = if only_wants_more { Condition::Running } else { condition };
    let is_blocked = tasks.as_ref().is_some_and(|tasks| tasks.blocked.is_some());
    // A job's default name comes from its command.
    let may_see_name = caller.is_none() || caller == intent.user;
    Some(QueueEntry {
        id: id.to_string(),
        name: may_see_name.then(|| intent.name.clone()),
        user: intent.user.or(managers.federation.rosters().node_user()),
        own: caller == intent.user,
        managed_by: None,
        state: if is_blocked { daemon_schema::Condition::from_name("blocked") } else { condition.into() },
        position: None,
        running_tasks,
        waiting_tasks: unfinished_tasks.zip(running_tasks).map(|(all, running)| all.saturating_sub(running)),
        reserved: Amounts(reserved),
        requested: Amounts(tasks.map_or_else(|| of_all_replicas(intent), |tasks| tasks.resources)),
        machines: machines.into_iter().collect(),
        since: orchestrator.arrived(&id)?,
    })
}

fn of_all_replicas(intent: &Intent) -> Resources {
    let mut sum = Resources::default();
    for component in &intent.workloads {
        for _ in 0..component.replicas {
            sum = sum.saturating_add(&component.workload.resources);
        }
    }
    sum
}
