//! The problems of a node that its operator should solve, for `status`, the log, `doctor` and the metrics.

use agent::Managers;
use daemon_schema::{self as schema, VolumeState};
use federation::{Warning, WarningKind};
use kernel::{IntentId, NodeId, Span, Time};
use orchestrator::{
    view::{DataRisk, Obstacle},
    volumes::{VolumeUse, VolumeView},
};
use rear_proto::{Code, membership::Role, partner::PartnerState};

/// Time after which a lost connection and an intent without capacity are problems.
pub(crate) const PATIENCE: Span = Span::secs(60);
/// Time after which a silent provider is a problem: by then, most machines have restarted.
const SILENCE: Span = Span::secs(600);
/// Time after which a job whose results nobody has fetched has probably been forgotten.
const FORGOTTEN: Span = Span::secs(7 * 86_400);
/// A volume that is this full gets a warning, which leaves time to resize it.
const FULL_VOLUME_PERCENT: u64 = 80;
/// Maximum number of names in one warning.
const MAX_NAMES: usize = 3;

/// Returns the warnings; `membership` are those about the node's membership.
pub fn warnings(managers: &Managers, now: Time, membership: impl Iterator<Item = Warning>) -> Vec<Warning> {
    warnings_besides(managers, now, membership, &[])
}

/// Returns the warnings, without those that would advise starting a node whose version is the real problem.
pub(crate) fn warnings_besides(
    managers: &Managers,
    now: Time,
    membership: impl Iterator<Item = Warning>,
    incompatible: &[schema::IncompatiblePeer],
) -> Vec<Warning> {
    let is_incompatible = |node: &NodeId| incompatible.iter().any(|peer| peer.node == *node);
    let disk = || {
        let text = "this node's disk is nearly full, so the node is refusing new contracts, and commands will wait until \
             there is space";
        Warning::new(WarningKind::Disk, text, "free some disk space, or lower storage.floor-mib")
    };
    let engine = || {
        let text = "the container engine's disk is nearly full, so this node has stopped offering containers, and will stop \
             pods that keep filling the disk";
        Warning::new(
            WarningKind::Disk,
            text,
            "free some space on that disk (`docker system df` shows what uses it), or lower runtime.engine-floor-mib",
        )
    };
    let drain = || {
        let text =
            "this node is being drained: it won't offer any capacity until you end the drain, even after a restart";
        Warning::new(WarningKind::Draining, text, "run `tombolo node drain --end` to stop draining")
    };
    let full = || {
        let text = "a contract has reached the limit of open connections (see `tombolo routers`)";
        Warning::new(WarningKind::Connections, text, "raise network.streams-per-contract on both nodes")
    };
    let is_full = managers.network.routers().any(|router| router.streams >= router.max_streams);
    let warnings = membership.chain((!managers.contract.has_disk_space()).then(disk));
    let warnings = warnings.chain(managers.rear.is_engine_full().then(engine)).chain(unusable_engine(managers));
    let warnings = warnings.chain(managers.rear.is_draining().then(drain)).chain(is_full.then(full));
    let warnings = warnings
        .chain(crate::kept::warnings(managers, now))
        .chain(full_volume(managers))
        .chain(unfetched_mounts(managers))
        .chain(crate::ports::warning(managers));
    let lost_servers = crate::servers::lost(managers, now).into_iter().filter(|server| !is_incompatible(&server.node));
    let warnings = warnings
        .chain(supernode(managers, now, is_incompatible))
        .chain(crate::servers::warning(lost_servers))
        .chain(partners(managers, now, is_incompatible))
        .chain(crate::lost_access::warnings(managers, now))
        .chain(crate::gpus::warnings(managers));
    let of_intents = intents(managers, now).into_iter().chain(schedules(managers)).chain(silence(managers, now));
    let of_data =
        ended_loans(managers, now).into_iter().chain(data_at_risk(managers, now)).chain(expiring_data(managers));
    warnings.chain(of_intents).chain(of_data).chain(unfetched_jobs(managers, now)).collect()
}

fn unfetched_jobs(managers: &Managers, now: Time) -> Option<Warning> {
    let jobs = managers.orchestrator.unfetched_jobs();
    let mut old: Vec<_> = jobs.filter(|(ended, _)| now.since(*ended) >= FORGOTTEN).collect();
    old.sort_unstable();
    // A newer job may have the same name.
    let (_, id) = old.first()?;
    let names: Vec<_> = old.iter().map(|(_, id)| name(managers, id)).collect();
    let text = format!("the results of {} have been waiting to be fetched for over a week", listed(&names));
    let remedy = format!(
        "run `tombolo job fetch {id}` to get those of {}, and `tombolo delete {id}` once you no longer need the job; \
         `tombolo job list` shows all jobs",
        names[0]
    );
    Some(Warning::new(WarningKind::Data, text, remedy))
}

fn unusable_engine(managers: &Managers) -> Option<Warning> {
    let rear::EngineState::Unusable { cause, remedy } = managers.rear.engine()? else { return None };
    Some(Warning::new(WarningKind::Engine, format!("this node can't offer containers: {cause}"), remedy))
}

/// Returns the warnings about the data that this node's intents have at providers.
fn data_at_risk(managers: &Managers, now: Time) -> impl Iterator<Item = Warning> {
    let risks = [
        (
            DataRisk::Overdue,
            "is past its retention period, so its provider may delete it",
            "run the workload again, or save the data with `tombolo volume export`",
        ),
        (
            DataRisk::NotKept,
            "will be deleted when its contract ends",
            "save the files with `tombolo cp`; to have the data kept instead, ask the provider to set \
             rear.keep-data above 0s",
        ),
    ];
    risks.into_iter().filter_map(move |(risk, text, remedy)| {
        let intents = managers.orchestrator.data_at_risk(now).filter(|(_, found)| *found == risk);
        let names: Vec<_> = intents.map(|(id, _)| name(managers, &id)).collect();
        (!names.is_empty())
            .then(|| Warning::new(WarningKind::Data, format!("the data of {} {text}", listed(&names)), remedy))
    })
}

/// Returns a warning about the data that providers will delete by themselves, with the earliest date.
fn expiring_data(managers: &Managers) -> Option<Warning> {
    let mut all: Vec<_> = managers.orchestrator.data_expiries().collect();
    all.sort_unstable();
    let names: Vec<_> = all.iter().map(|(_, id)| name(managers, id)).collect();
    let (first, others) = names.split_first()?;
    let more =
        if others.is_empty() { String::new() } else { format!(". The data of {} expires later", listed(others)) };
    let text = format!("{first} isn't running, and {}{more}", crate::kept::expiry(all[0].0)?.text);
    let remedy = "run the workload again before then, or save its volumes with `tombolo volume export`";
    Some(Warning::new(WarningKind::Data, text, remedy))
}

/// A node without a supernode finds no offers of partners, and can't renew its certificate.
fn supernode(managers: &Managers, now: Time, is_incompatible: impl Fn(&NodeId) -> bool) -> Option<Warning> {
    let members = managers.federation.members().filter(|member| !member.revoked && member.role == Role::Supernode);
    let supernodes: Vec<_> = members.collect();
    let is_lost = managers.federation.own_domain().role() == Role::Node
        && supernodes.iter().any(|supernode| !is_incompatible(&supernode.node))
        && supernodes
            .iter()
            .all(|supernode| !supernode.connected && supernode.last_heard.is_some_and(|at| now.since(at) >= PATIENCE));
    let text = "this node is not connected to any of its domain's supernodes";
    is_lost.then(|| {
        Warning::new(WarningKind::Supernodes, text, "start one of them; `tombolo peers` lists their addresses")
    })
}

fn partners(managers: &Managers, now: Time, is_incompatible: impl Fn(&NodeId) -> bool) -> Option<Warning> {
    // Only supernodes connect to partners.
    let partners =
        managers.federation.partners(now).filter(|_| managers.federation.own_domain().role() == Role::Supernode);
    let is_silent = |at: Option<Time>| at.is_some_and(|at| now.since(at) >= PATIENCE);
    let lost = partners.filter(|partner| partner.state == PartnerState::On && is_silent(partner.last_heard));
    let lost = lost.filter(|partner| {
        partner.supernodes.iter().all(|(party, is_connected)| !is_connected && !is_incompatible(&party.node))
    });
    let names: Vec<_> = lost.map(|partner| partner.name).collect();
    let text = match &names[..] {
        [] => return None,
        [name] => format!("no supernode of partner {name} is connected"),
        _ => format!("no supernodes of partners {} are connected", listed(&names)),
    };
    Some(Warning::new(
        WarningKind::Partners,
        text,
        format!(
            "ask the partner's operator to check that its supernode is running, then run `tombolo partner ping {}` to try again",
            names[0]
        ),
    ))
}

/// Returns a warning for the API, with the intents or the servers that it names.
pub fn with_intents(managers: &Managers, now: Time, warning: Warning) -> schema::Warning {
    let ids: Vec<_> = match warning.kind {
        WarningKind::Intents => long_waiting(managers, now).map(|(id, _)| id).collect(),
        WarningKind::Schedules => managers.orchestrator.failed_schedules().into_iter().map(|(_, run)| run).collect(),
        WarningKind::Silence => long_silent(managers, now).collect(),
        _ => Vec::new(),
    };
    let named = ids.into_iter().take(MAX_NAMES).map(|id| schema::NamedIntent { id, name: name(managers, &id) });
    let lost = if warning.kind == WarningKind::Members { crate::servers::lost(managers, now) } else { Vec::new() };
    let nodes = lost.into_iter().map(|server| server.node).collect();
    schema::Warning { intents: named.collect(), nodes, ..warning.into() }
}

fn name(managers: &Managers, intent: &IntentId) -> String {
    managers.orchestrator.full_name(intent).unwrap_or_default()
}

/// Returns the intents that should run by now, each with whether it lacks a place.
fn long_waiting(managers: &Managers, now: Time) -> impl Iterator<Item = (IntentId, bool)> {
    let waiting = managers
        .orchestrator
        .waiting(now)
        .filter(|(id, waited, _)| *waited >= PATIENCE && !has_lost_loan(managers, id));
    waiting.map(|(id, _, seeks_place)| (id, seeks_place))
}

fn long_silent(managers: &Managers, now: Time) -> impl Iterator<Item = IntentId> {
    managers.orchestrator.silent(now).filter(|(_, lasts)| *lasts >= SILENCE).map(|(id, _)| id)
}

fn intents(managers: &Managers, now: Time) -> Option<Warning> {
    let waiting: Vec<_> = long_waiting(managers, now).collect();
    let names: Vec<_> = waiting.iter().map(|(id, _)| name(managers, id)).collect();
    let seeks_place = waiting.iter().all(|(.., seeks_place)| *seeks_place);
    let text = match (&names[..], seeks_place) {
        ([], _) => return None,
        ([name], true) => format!("workload {name} is waiting for capacity"),
        ([name], false) => format!("workload {name} isn't running"),
        (_, true) => format!("{} workloads are waiting for capacity: {}", names.len(), listed(&names)),
        (_, false) => format!("{} workloads aren't running: {}", names.len(), listed(&names)),
    };
    Some(Warning::new(WarningKind::Intents, text, format!("run `tombolo explain {}` to see why", names[0])))
}

fn has_lost_loan(managers: &Managers, intent: &IntentId) -> bool {
    managers.orchestrator.obstacle(intent) == Some(Obstacle::Refused(Code::NotShared))
        && managers.orchestrator.awaits_data(intent)
}

fn ended_loans(managers: &Managers, now: Time) -> Option<Warning> {
    let intents = managers.orchestrator.waiting(now).filter(|(id, ..)| has_lost_loan(managers, id));
    let names: Vec<_> = intents.map(|(id, ..)| name(managers, &id)).collect();
    let remedy = format!(
        "you can recover the data if the provider hasn't deleted it: ask for a new loan, or find the volumes with \
         `tombolo volume list` and download each one with `tombolo volume export {}/VOLUME FILE`",
        names.first()?
    );
    Some(Warning::new(
        WarningKind::Data,
        format!("the data of {} is on a machine whose loan has ended", listed(&names)),
        remedy,
    ))
}

fn schedules(managers: &Managers) -> Option<Warning> {
    let failed = managers.orchestrator.failed_schedules();
    let names: Vec<_> = failed.iter().map(|(schedule, _)| (*schedule).to_owned()).collect();
    let text = match &names[..] {
        [] => return None,
        [name] => format!("the latest run of the schedule {name} has failed"),
        _ => format!("the latest runs of {} schedules have failed: {}", names.len(), listed(&names)),
    };
    let run = name(managers, &failed[0].1);
    Some(Warning::new(WarningKind::Schedules, text, format!("run `tombolo logs {run}` to see its output")))
}

fn silence(managers: &Managers, now: Time) -> Option<Warning> {
    let names: Vec<_> = long_silent(managers, now).map(|id| name(managers, &id)).collect();
    let text = match &names[..] {
        [] => return None,
        [name] => format!("a provider of workload {name} has been unreachable for a long time"),
        _ => {
            format!("providers of {} workloads have been unreachable for a long time: {}", names.len(), listed(&names))
        }
    };
    Some(Warning::new(
        WarningKind::Silence,
        text,
        format!("start the provider's machine; `tombolo intents show {}` shows which one it is", names[0]),
    ))
}

/// Returns a warning about the mounts of services that no longer run, whose files haven't come home.
fn unfetched_mounts(managers: &Managers) -> Option<Warning> {
    let mut views = managers.orchestrator.volumes();
    views.retain(|view| view.state != VolumeUse::InUse && view.unfetched_path().is_some());
    let first = &views.first()?.application;
    let name = |view: &VolumeView| Some(format!("{} of {}", view.mounted_path()?, view.application));
    let mut names: Vec<_> = views.iter().filter_map(name).collect();
    names.dedup();
    let text = format!("what containers wrote to {} is still at the provider", listed(&names));
    Some(Warning::new(WarningKind::Data, text, format!("run `tombolo volume fetch {first}`")))
}

/// Returns a warning about the fullest volume, if it is nearly full.
fn full_volume(managers: &Managers) -> Option<Warning> {
    let mut full = crate::volumes::own(&managers.orchestrator.volumes());
    full.retain(|volume| {
        matches!(volume.state, VolumeState::InUse | VolumeState::Idle)
            && volume.used_percent() >= Some(FULL_VOLUME_PERCENT)
    });
    // The volume of an image can't be resized, so its provider warns about it with another remedy.
    full.retain(|volume| volume.size_bytes.is_some());
    let fullest = full.iter().max_by_key(|volume| volume.used_percent())?;
    let more = match full.len() {
        1 => String::new(),
        count => format!(", and a total of {count} volumes are nearly full (`tombolo volume list`)"),
    };
    let text = format!("the volume {} is {} % full{more}", fullest.name, fullest.used_percent()?);
    let size = match fullest.size_bytes.max(fullest.used_bytes)?.div_ceil(1 << 20) * 2 {
        mib @ ..1024 => format!("{mib}Mi"),
        mib => format!("{}Gi", mib.div_ceil(1024)),
    };
    let remedy = format!("enlarge it with `tombolo volume resize {} {size}`", fullest.name);
    Some(Warning::new(WarningKind::Data, text, remedy))
}

pub(crate) fn listed(names: &[String]) -> String {
    let more = names.len().saturating_sub(MAX_NAMES);
    let shown = names[..names.len().min(MAX_NAMES)].join(", ");
    if more == 0 { shown } else { format!("{shown} and {more} more") }
}
