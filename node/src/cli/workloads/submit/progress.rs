//! `tombolo submit --wait`: follows an intent until it runs, and says where, at which price, and under which address.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use client::{Client, intents::next_change, read};
use daemon::api::schema::{Condition, Intent, Phase, ReplicaStatus, Step, Workload};
use kernel::{IntentId, Span};
use system::clock::{self, Stopwatch};

use crate::{
    cells::{self, Cell, count},
    cli::{
        Global,
        workloads::intents::{print_addresses, print_step},
    },
    terminal::{self, BAD, DIM, GOOD, ReportedTransfer},
};

/// Time for which a started server has to run before it counts as running: most that can't run end at once.
const SETTLING: Duration = Duration::from_millis(500);
/// The same for a server that has just crashed, and may merely be on its way to the next crash.
const SETTLING_AFTER_CRASH: Duration = Duration::from_secs(5);

/// How often the command looks at a starting workload. The progress of its files doesn't count as a change.
const SENDING_INTERVAL: Duration = Duration::from_millis(500);

/// How long a workload is queued before the command says how to stop waiting. Many are only queued for a moment.
const HINT_DELAY: Duration = Duration::from_secs(3);

/// The limits at which the command waits no longer. The intent itself goes on.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Patience {
    pub(crate) timeout: Span,
    /// The longest time after its first failure, if it is restarting then.
    pub(crate) restarting: Option<Span>,
    /// Whether the timeout only begins when the capacity that the intent expects has arrived, and its files have been sent.
    pub(crate) awaits_capacity: bool,
    pub(crate) queued: Queued,
}

/// What the command does while the intent waits in the queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Queued {
    /// It waits until its timeout.
    UntilTimeout,
    /// It returns once it has waited this long in all, or at its timeout if that comes first.
    ReturnsAfter(Duration),
    /// It waits for as long as the intent does, and its timeout only begins afterwards.
    KeepsWaiting,
}

impl Patience {
    pub(crate) const fn exactly(timeout: Span) -> Self {
        Self { timeout, restarting: None, awaits_capacity: false, queued: Queued::UntilTimeout }
    }
}

/// The news that have been printed.
#[derive(Default)]
struct Printed {
    steps: BTreeSet<Step>,
    places: BTreeSet<String>,
    notes: BTreeSet<String>,
    /// The last reason, and the number of restarts at that time.
    trouble: (Option<String>, u32),
    /// The last sentence about it; several reasons have the same one.
    problem: String,
    has_queue_hint: bool,
}

/// Waits until an intent runs or has ended. Returns whether it runs or has succeeded.
pub(crate) async fn wait_until_running(
    global: &Global,
    client: &Client,
    id: IntentId,
    patience: Patience,
) -> anyhow::Result<bool> {
    let watch = Stopwatch::start();
    client.learn_names().await;
    let mut printed = Printed::default();
    let mut version = 0;
    let mut running: Option<Duration> = None;
    let mut first_failure: Option<Duration> = None;
    let mut deadline = patience.timeout.to_std();
    let mut was_excused = false;
    // A shorter limit than `deadline`, which only applies while the intent is queued.
    let mut queue_limit: Option<Duration> = None;
    let mut sending = ReportedTransfer::default();
    loop {
        let limit = queue_limit.map_or(deadline, |limit| limit.min(deadline));
        let remaining = limit.saturating_sub(watch.elapsed());
        let settling = if first_failure.is_some() { SETTLING_AFTER_CRASH } else { SETTLING };
        let wait =
            running.map_or(remaining.min(SENDING_INTERVAL), |since| (since + settling).saturating_sub(watch.elapsed()));
        let response = client.get(next_change(id, version, wait)).await?;
        let intent: Intent = read(&response)?;
        if intent.sending.is_none() || intent.version != Some(version) {
            sending.clear();
        }
        version = intent.version.unwrap_or(0);
        printed.add(global, &intent)?;
        if let Some(progress) = intent.sending {
            sending.show("sending files", progress.done_bytes, progress.total_bytes);
        }

        let is_queued = intent.position.is_some() && intent.queue_deadline.is_some();
        let is_excused = (patience.awaits_capacity && (intent.expects_capacity || intent.sending.is_some()))
            || (patience.queued == Queued::KeepsWaiting && is_queued);
        let is_extended = was_excused || is_excused;
        was_excused = is_excused;
        if is_extended {
            deadline = watch.elapsed() + patience.timeout.to_std();
        }
        queue_limit = match patience.queued {
            Queued::ReturnsAfter(limit) if is_queued && !is_extended => Some(limit),
            Queued::ReturnsAfter(_) | Queued::UntilTimeout | Queued::KeepsWaiting => None,
        };
        if patience.queued == Queued::KeepsWaiting && is_queued && watch.elapsed() >= HINT_DELAY {
            printed.add_queue_hint(&intent);
        }

        let phase = &intent.phase;
        if *phase != Phase::Running {
            running = None;
        } else if *running.get_or_insert_with(|| watch.elapsed()) + settling > watch.elapsed() {
            // Other changes, such as a further step, don't shorten that time.
            continue;
        }
        let has_ended = *phase == Phase::Running || phase.has_ended();
        if has_ended && global.json() {
            terminal::print_line(&response.to_string())?;
        }
        let is_restarting = intent.state == Condition::Restarting;
        let failing = is_restarting
            .then(|| watch.elapsed().saturating_sub(*first_failure.get_or_insert_with(|| watch.elapsed())));
        let keeps_restarting = failing.zip(patience.restarting).is_some_and(|(time, most)| time >= most.to_std());
        let outcome = match phase {
            Phase::Running | Phase::Succeeded => {
                return report_success(global, &intent, running.unwrap_or_else(|| watch.elapsed()));
            }
            Phase::Failed => format!("{BAD}failed{BAD:#}"),
            Phase::Deleted => "was deleted".to_owned(),
            _ if keeps_restarting => format!("{BAD}keeps failing{BAD:#}"),
            _ if !remaining.is_zero() || is_extended => continue,
            _ if is_queued => "is queued".to_owned(),
            _ if watch.elapsed() >= deadline => {
                format!("is still {} after {}", cells::state(&intent.state), patience.timeout)
            }
            _ => continue,
        };
        report_failure(global, &intent, &outcome);
        return Ok(false);
    }
}

impl Printed {
    /// Tells the user once that she needn't wait for a queued intent.
    fn add_queue_hint(&mut self, intent: &Intent) {
        if !self.has_queue_hint {
            self.has_queue_hint = true;
            let name = intent.name.cell();
            terminal::eprint_line(&format!("{DIM}{name} is queued, and stays queued if you press Ctrl-C{DIM:#}"));
        }
    }

    /// Prints the news of an intent.
    fn add(&mut self, global: &Global, intent: &Intent) -> anyhow::Result<()> {
        // Until the node has agreed with a provider, places may change and steps may be renumbered.
        if !global.json() && !intent.phase.is_searching() {
            // Steps of different replicas arrive in any order, so print each when it is first seen.
            let steps = intent.steps.iter().flatten().filter(|_| global.is_verbose());
            steps.filter(|step| self.steps.insert((*step).clone())).try_for_each(|step| print_step(global, step))?;
            let places = places(&intent.workloads);
            if let Some(offers) = intent.offers.filter(|_| self.places.is_empty() && !places.is_empty()) {
                terminal::print_line(&format!("found {}", count(offers as usize, "offer")))?;
            }
            for place in places.into_iter().filter(|place| self.places.insert(place.clone())) {
                terminal::print_line(&place)?;
            }
        }
        for replica in intent.workloads.iter().filter(|_| !global.json()) {
            let notes = replica.notes.iter().map(|note| format!("note: {}: {}", replica.workload.cell(), note.cell()));
            notes.filter(|note| self.notes.insert(note.clone())).for_each(|note| terminal::eprint_line(&note));
        }
        let has_ended = intent.phase == Phase::Running || intent.phase.has_ended();
        let trouble = (intent.reason.clone(), intent.restarts);
        // A survey explains a wait without changing its reason. Other sentences change by themselves, as they count down.
        let may_be_explained = intent.state == Condition::Waiting && !intent.expects_capacity;
        let is_new = |problem: &String| (may_be_explained || trouble != self.trouble) && *problem != self.problem;
        if let Some(problem) = cells::problem(intent).filter(|problem| !has_ended && is_new(problem)) {
            terminal::eprint_line(&format!("{}: {problem}", cells::state(&intent.state)));
            (self.trouble, self.problem) = (trouble, problem);
        }
        Ok(())
    }
}

/// Returns a line for each workload whose replicas all have a place: the providers, and the prices.
fn places(replicas: &[Workload]) -> Vec<String> {
    let mut workloads: BTreeMap<&str, Vec<&Workload>> = BTreeMap::new();
    for replica in replicas {
        let name = if replica.workload.is_empty() { &replica.name } else { &replica.workload };
        workloads.entry(name).or_default().push(replica);
    }
    // One that has ended no longer shows whether it had a contract.
    let has_place = |workload: &&Workload| {
        workload.contract.is_some()
            || workload.node.is_some() && !matches!(workload.status, ReplicaStatus::Succeeded | ReplicaStatus::Failed)
    };
    workloads.retain(|_, replicas| replicas.iter().all(has_place));
    workloads.into_iter().map(|(name, replicas)| format!("{}: {}", name.cell(), place(&replicas))).collect()
}

fn place(replicas: &[&Workload]) -> String {
    let (remote, local): (Vec<&Workload>, Vec<_>) = replicas.iter().partition(|replica| replica.contract.is_some());
    let distinct = |texts: BTreeSet<String>, between| texts.into_iter().collect::<Vec<_>>().join(between);
    let providers = distinct(remote.iter().filter_map(|replica| cells::provider(replica)).collect(), ", ");
    let prices = distinct(remote.iter().filter_map(|replica| replica.price.as_ref().map(Cell::cell)).collect(), " or ");
    let price = if prices.is_empty() { prices } else { format!(" for {prices}") };
    let bought = match remote.len() {
        0 => None,
        1 => Some(format!("contract with {providers}{price}")),
        number => Some(format!("{number} contracts with {providers}, each{price}")),
    };
    let own = match (local.len(), replicas.len()) {
        (0, _) => None,
        (_, 1) => Some("on this node".to_owned()),
        (number, _) => Some(format!("{number} on this node")),
    };
    own.into_iter().chain(bought).collect::<Vec<_>>().join("; ")
}

/// Prints the time and the addresses. Returns whether no workload has failed.
fn report_success(global: &Global, intent: &Intent, took: Duration) -> anyhow::Result<bool> {
    if !global.json() {
        let phase = intent.phase.name().to_lowercase();
        let took = took.as_millis();
        let phase = if intent.state == Condition::Stopped { "stopped" } else { &phase };
        terminal::print_line(&format!("{GOOD}{phase}{GOOD:#} after {took} ms"))?;
        print_addresses(intent)?;
    }
    // Other workloads go on without a failed one, but a script must learn of it.
    let failed = intent.workloads.iter().find(|workload| workload.status == ReplicaStatus::Failed);
    if let Some(workload) = failed {
        let name = workload.name.cell();
        let reason = workload.reason.cell();
        terminal::eprint_line(&format!("tombolo: workload {name} {BAD}failed{BAD:#}: {reason}"));
    }
    Ok(failed.is_none())
}

/// Prints the cause, and the commands that help.
fn report_failure(global: &Global, intent: &Intent, outcome: &str) {
    let name = intent.name.cell();
    let problem = cells::problem(intent).unwrap_or_else(|| unfinished(intent));
    terminal::eprint_line(&format!("tombolo: {name} {outcome}: {problem}"));
    let command = |verb| global.command(&format!("tombolo {verb} {name}"));
    let has_started = intent.workloads.iter().any(|workload| workload.exit_code.is_some() || workload.restarts > 0);
    let help = if has_started {
        format!("run `{}` to see its log", command("logs"))
    } else {
        format!("run `{}` for more details", command("explain"))
    };
    match intent.phase {
        Phase::Deleted => {}
        Phase::Failed => terminal::eprint_line(&format!("{DIM}{help}{DIM:#}")),
        _ => {
            let until = match intent.queue_deadline {
                Some(deadline) => format!("for {}, or until", clock::wall().until(deadline).rounded()),
                None => "until".to_owned(),
            };
            let delete = command("delete");
            terminal::eprint_line(&format!("{DIM}{help}; the node keeps trying {until} you run `{delete}`{DIM:#}"));
        }
    }
}

/// Names the workloads that don't run yet.
fn unfinished(intent: &Intent) -> String {
    let waiting = intent
        .workloads
        .iter()
        .filter(|workload| !matches!(workload.status, ReplicaStatus::Running | ReplicaStatus::Succeeded));
    let states: Vec<_> = waiting.map(|workload| format!("{} is {}", workload.name, workload.status)).collect();
    if states.is_empty() { "in progress".to_owned() } else { states.join(", ").cell() }
}

#[cfg(test)]
mod tests {
    use kernel::{ContractId, NodeId};
    use serde_json::json;

    use super::*;

    /// Returns a replica on this node, or at a provider for a price.
    fn replica(workload: &str, bought: Option<(&str, &str)>) -> Workload {
        let price = bought.map(|(_, amount)| json!({ "amount": amount, "currency": "EUR", "period": "hour" }));
        let replica = json!({
            "name": "any", "workload": workload, "node": NodeId([1; 32]), "status": "Running", "endpoints": [], "price": price,
            "state": "running", "restarts": 0,
            "contract": bought.map(|_| ContractId([2; 16])), "provider": bought.map(|(provider, _)| provider),
        });
        serde_json::from_value(replica).unwrap()
    }

    #[test]
    fn each_workload_has_one_line_with_its_providers_and_prices() {
        let replicas = [
            replica("db", None),
            replica("api", Some(("ben", "0.02"))),
            replica("web", Some(("carla", "0.03"))),
            replica("web", None),
            replica("web", Some(("ben", "0.02"))),
            Workload { node: None, ..replica("later", None) },
            Workload { status: ReplicaStatus::Succeeded, ..replica("done", None) },
        ];
        let expected = [
            "api: contract with ben for 0.02 EUR/hour",
            "db: on this node",
            "web: 1 on this node; 2 contracts with ben, carla, each for 0.02 EUR/hour or 0.03 EUR/hour",
        ];
        assert_eq!(places(&replicas), expected);
    }
}
