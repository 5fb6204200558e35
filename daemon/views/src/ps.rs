//! The workloads on this machine and those that this node runs elsewhere, without their measured usage.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use agent::Managers;
use daemon_schema::{Amounts, RunState, RunningWorkload, StoredWorkload};
use kernel::{AllocationId, IntentId, Time};
use orchestrator::view::Condition;
use rear_proto::{application::ApplicationName, local::Placement};
use vfabric::{Deployment, HostedProgram, Occupant, Program, ProgramState, messages::Instance};

use crate::providers::Names;

/// The owner of a workload from a domain that has no name on this node.
const OTHER_DOMAIN: &str = "other-domain";

/// Returns all workloads: first those of other owners, then this node's own.
pub fn all(managers: &Managers, now: Time) -> Vec<RunningWorkload> {
    let names = Names::new(managers, now);
    let me = managers.federation.own_domain().display_name();
    let mut rows = here(managers, now);
    let forgotten = forgotten(managers, &names, &rows);
    rows.extend(forgotten);
    rows.extend(managers.orchestrator.ids().flat_map(|id| elsewhere(managers, &names, &me, id)));
    // The length puts replica 10 after replica 9.
    rows.sort_by_cached_key(|row| {
        let stem = row.name.trim_end_matches(|letter: char| letter.is_ascii_digit()).to_owned();
        (row.own, row.owner.clone(), stem, row.name.len(), row.name.clone())
    });
    rows
}

/// Returns the workloads on this machine, in no order.
pub fn here(managers: &Managers, now: Time) -> Vec<RunningWorkload> {
    let names = Names::new(managers, now);
    let rows = managers.vfabric.provider().programs().filter_map(
        |HostedProgram { instance, application, workload, state, since }| {
            let allocation = managers.rear.allocation(&instance.allocation)?;
            // Its workloads were stopped before it got this status.
            if state == ProgramState::Unknown && allocation.status == rear::Status::Kept {
                return None;
            }
            let user = user(managers, &instance);
            Some(RunningWorkload {
                owner: user.clone().or_else(|| owner(managers, &names, allocation.id))?,
                user,
                own: matches!(allocation.role, rear::Role::Local { .. }),
                intent: intent(managers, &instance),
                allocation: Some(allocation.id),
                contract: allocation.contract,
                state: state.into(),
                since,
                ..described(application.map(String::from), &workload)
            })
        },
    );
    rows.collect()
}

/// Returns the workloads that run on this machine or have left data here: by owner, the largest first.
pub fn stored(managers: &Managers, now: Time) -> Vec<StoredWorkload> {
    let names = Names::new(managers, now);
    let rows = managers.vfabric.provider().occupants().filter_map(|Occupant { instance, application, bytes }| {
        let allocation = managers.rear.allocation(&instance.allocation)?;
        let kept =
            allocation.kept.filter(|_| allocation.status == rear::Status::Kept || allocation.resources.is_zero());
        let is_known = !matches!(allocation.role, rear::Role::Found { .. });
        Some(StoredWorkload {
            id: allocation.id,
            name: name(application.as_ref().map(ApplicationName::as_str), &instance.workload),
            owner: user(managers, &instance).or_else(|| owner(managers, &names, allocation.id)).filter(|_| is_known),
            own: allocation.is_local(),
            state: kept.map_or("active", |kept| if kept.is_overdue() { "overdue" } else { "kept" }).into(),
            bytes,
            expires_in_s: kept.filter(|kept| kept.expiry == rear::Expiry::Deletion).map(|kept| kept.left.as_secs()),
        })
    });
    let mut rows: Vec<_> = rows.collect();
    rows.sort_by_cached_key(|row| (row.own, row.owner.clone(), Reverse(row.bytes), row.name.clone()));
    rows
}

/// Returns a row without a name for each contract whose borrower hasn't connected since this node started. It may have containers
/// of which nothing was stored.
fn forgotten(managers: &Managers, names: &Names<'_>, known: &[RunningWorkload]) -> Vec<RunningWorkload> {
    let peered = managers.vfabric.peerings().map(|peering| peering.allocation);
    let known: BTreeSet<_> = known.iter().filter_map(|row| row.allocation).chain(peered).collect();
    let sold = managers.rear.living().filter(|sale| {
        matches!(sale.role, rear::Role::Node { .. }) && sale.status == rear::Status::Inactive && sale.contract.is_some()
    });
    let rows =
        sold.filter(|sale| !known.contains(&sale.id) && !sale.resources.cpu.is_zero()).map(|sale| RunningWorkload {
            owner: owner(managers, names, sale.id).unwrap_or_default(),
            allocation: Some(sale.id),
            contract: sale.contract,
            state: RunState::Unknown,
            reserved: Amounts(sale.resources),
            ..RunningWorkload::default()
        });
    rows.collect()
}

/// Returns the replicas of an intent that run on other nodes.
fn elsewhere(managers: &Managers, names: &Names<'_>, me: &str, id: IntentId) -> Vec<RunningWorkload> {
    let orchestrator = &managers.orchestrator;
    let deployed: BTreeMap<_, _> =
        orchestrator.deployed(&id).map(|deployment| (deployment.0.name.as_str(), deployment)).collect();
    if deployed.is_empty() {
        return Vec::new();
    }
    let user = orchestrator
        .definition(&id)
        .and_then(|intent| intent.user)
        .or(managers.federation.rosters().node_user())
        .map(|user| user.to_string());
    let rows = orchestrator.workloads(&id).into_iter().filter_map(|replica| {
        let (workload, _) = *deployed.get(replica.name.as_str())?;
        let node = replica.contract.and(replica.node).or(replica.silence.map(|silence| silence.node))?;
        let contract = replica.contract.and_then(|contract| managers.contract.contract(&contract));
        let state = match replica.standing.condition {
            Condition::Done | Condition::Failed => return None,
            Condition::Deleted | Condition::Stopped => RunState::Stopping,
            Condition::Running => RunState::Running,
            Condition::Starting => RunState::Starting,
            Condition::Waiting => RunState::Waiting,
            Condition::Restarting => RunState::Restarting,
            Condition::Silent => RunState::Silent,
        };
        Some(RunningWorkload {
            owner: user.as_deref().unwrap_or(me).to_owned(),
            user: user.clone(),
            own: true,
            intent: Some(id),
            provider: Some(names.or_id(&node)),
            contract: replica.contract,
            state,
            // The contract of a virtual node is older than its pods.
            since: contract.zip(orchestrator.arrived(&id)).map(|(contract, arrived)| contract.start.max(arrived)),
            ..described(orchestrator.name(&id).map(str::to_owned), workload)
        })
    });
    rows.collect()
}

/// Returns a row with the fields that don't depend on where the workload runs.
pub fn described(application: Option<String>, workload: &Deployment) -> RunningWorkload {
    RunningWorkload {
        name: name(application.as_deref(), &workload.name),
        application,
        workload: workload.name.clone(),
        images: images(&workload.program),
        has_containers: workload.has_containers(),
        reserved: Amounts(workload.resources),
        ..RunningWorkload::default()
    }
}

/// Returns the name by which the machine's owner knows a workload.
pub fn name(application: Option<&str>, workload: &str) -> String {
    match application {
        Some(application) if application != workload => format!("{application}/{workload}"),
        Some(_) | None => workload.to_owned(),
    }
}

/// Returns the name of the partner or node whose workloads run in an allocation of this machine.
pub fn owner(managers: &Managers, names: &Names<'_>, allocation: AllocationId) -> Option<String> {
    let allocation = managers.rear.allocation(&allocation)?;
    let Some(buyer) = allocation.role.buyer() else { return Some(managers.federation.own_domain().display_name()) };
    let is_abroad = allocation.contract.is_some_and(|contract| managers.contract.is_abroad(&contract));
    let partner = match allocation.share() {
        Some(share) => {
            let replaced = || managers.federation.replaced_borrower(&share.partner).map(str::to_owned);
            names.of_partner(&share.partner).or_else(replaced)
        }
        // The buyer may be a supernode of this domain that only relays.
        None if is_abroad => names.of(&buyer).filter(|_| managers.federation.own_domain().name(&buyer).is_none()),
        None => return Some(names.or_id(&buyer)),
    };
    Some(partner.unwrap_or_else(|| OTHER_DOMAIN.to_owned()))
}

/// Returns the user who has submitted a workload on this machine, if that is one of this domain.
pub fn user(managers: &Managers, instance: &Instance) -> Option<String> {
    let user = match managers.rear.allocation(&instance.allocation)?.contract {
        Some(contract) => managers.contract.named_user(&contract),
        None => managers
            .orchestrator
            .definition(&intent(managers, instance)?)?
            .user
            .or(managers.federation.rosters().node_user()),
    };
    user.map(|user| user.to_string())
}

fn intent(managers: &Managers, Instance { allocation, workload }: &Instance) -> Option<IntentId> {
    managers.orchestrator.requester(managers.vfabric.borrower().request_at(Placement::Local(*allocation), workload)?)
}

/// Returns each image once, those of the main containers first.
fn images(program: &Program) -> Vec<String> {
    match program {
        Program::Component { digest, .. } => vec![format!("wasm@{digest}")],
        Program::Container(reference) => vec![reference.clone()],
        Program::Account { .. } => Vec::new(),
        Program::Pod(pod) => {
            let mut images = Vec::new();
            for container in pod.containers.iter().chain(&pod.init_containers) {
                if !images.contains(&container.image) {
                    images.push(container.image.clone());
                }
            }
            images
        }
    }
}
