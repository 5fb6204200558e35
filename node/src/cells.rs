//! Formats values for people, in table cells and in sentences.

use client::names;
use daemon::api::schema::{
    Condition, FederationPhase, FederationState, Intent, Limits, OwnZone, Phase, Position, Schedule, Silent, Workload,
    ZoneUser,
};
use jiff::{Timestamp, Zoned, tz::TimeZone};
use kernel::Time;
use system::clock;

use crate::terminal::{self, BAD, DIM, GOOD, UNSETTLED};

pub(crate) use client::{
    names::short_node_id,
    text::{Cell, count, full_name, listed, none, size},
};

/// Returns a number of bytes for a narrow column, in the form that options accept, such as `1.5Gi` or `300Mi`.
pub(crate) fn short_size(bytes: u64) -> String {
    let units = [("Ti", 1 << 40), ("Gi", 1 << 30), ("Mi", 1 << 20), ("Ki", 1_u64 << 10)];
    let (name, unit) = units.into_iter().find(|(_, unit)| bytes >= *unit).unwrap_or(("", 1));
    let precision = if bytes / unit < 100 { 10.0 } else { 1.0 };
    format!("{}{name}", (bytes as f64 / unit as f64 * precision).round() / precision)
}

/// Returns a number of seconds in the largest unit that it reaches twice, such as `90s` or `3d`.
pub(crate) fn duration(seconds: u64) -> String {
    let units = [("d", 86_400), ("h", 3600), ("m", 60)];
    let (name, unit) = units.into_iter().find(|(_, unit)| seconds >= 2 * unit).unwrap_or(("s", 1));
    format!("{}{name}", seconds.saturating_add(unit / 2) / unit)
}

/// Returns a time in the user's time zone.
pub(crate) fn local(time: Time) -> Zoned {
    let time = i64::try_from(time.0).ok().and_then(|millis| Timestamp::from_millisecond(millis).ok());
    time.unwrap_or(Timestamp::MAX).to_zoned(TimeZone::system())
}

/// Returns a local time such as `19:00`, or `Mon 2026-06-08 08:00` if it is on another day.
pub(crate) fn time_of_day(time: Time) -> String {
    let time = local(time);
    let is_today = time.date() == local(clock::wall()).date();
    // Pods and many servers use UTC, wherever their operators are.
    let zone = if time.offset().is_zero() { " UTC" } else { "" };
    format!("{}{zone}", time.strftime(if is_today { "%R" } else { "%a %F %R" }))
}

/// Returns a time in the past, such as `5m ago`.
pub(crate) fn ago(seconds: impl Into<Option<u64>>) -> String {
    seconds.into().map_or_else(none, |seconds| format!("{} ago", duration(seconds)))
}

/// Returns the first characters of an id.
pub(crate) fn short_id(id: &impl Cell) -> String {
    id.cell().chars().take(terminal::SHORT_ID).collect()
}

/// Lists federations by name, with the state of those that are not active.
pub(crate) fn federation_names(federations: &[FederationState]) -> String {
    let name = |federation: &FederationState| match &federation.state {
        _ if federation.has_left => format!("{} (left)", federation.name.cell()),
        FederationPhase::Activated => federation.name.cell(),
        state => format!("{} ({state})", federation.name.cell()),
    };
    let names: Vec<String> = federations.iter().map(name).collect();
    names.cell()
}

/// Returns how many of the nodes are connected, such as `2 of 3`.
pub(crate) fn connected_count(connected: impl ExactSizeIterator<Item = bool>) -> String {
    let all = connected.len();
    format!("{} of {all}", connected.filter(|is_up| *is_up).count())
}

/// Lists the limits of a quota.
pub(crate) fn limits(limits: &Limits) -> String {
    if limits.is_empty() {
        return "all".to_owned();
    }
    let parts: Vec<_> = limits.iter().map(|(name, most)| format!("{} {most}", name.cell())).collect();
    parts.join(", ")
}

/// Returns the federations and the partners with which a zone is shared.
pub(crate) fn shared_with(zone: &OwnZone) -> String {
    let federations = zone.federations.iter().map(|federation| format!("federation {}", federation.name.cell()));
    let partners = (zone.federations.is_empty() || !zone.partners.is_empty()).then(|| users(&zone.partners));
    federations.chain(partners).collect::<Vec<_>>().join(", ")
}

/// Lists the partners that use a zone, each with its state and its use of each limited resource.
fn users(users: &[ZoneUser]) -> String {
    let shown = |user: &ZoneUser| {
        let used = |name: &str| {
            kernel::Resource::ALL
                .into_iter()
                .find(|resource| resource.name() == name)
                .map(|resource| user.used.0.of(resource))
        };
        let limits = user.limit.iter();
        let quota =
            limits.map(|(name, most)| format!("; {} {} of {most}", name.cell(), used(name).unwrap_or_default()));
        format!("{} ({}{})", user.name.cell(), user.state.cell(), quota.collect::<String>())
    };
    if users.is_empty() { none() } else { users.iter().map(shown).collect::<Vec<_>>().join(", ") }
}

/// Says since when a provider has been silent, and when its workload moves.
pub(crate) fn silence(Silent { node, since, until }: &Silent) -> String {
    let now = clock::wall();
    let node = short_node_id(node);
    let lasts = now.since(*since).rounded();
    let until = until.map(|until| format!("; the workload moves in {}", now.until(until).rounded()));
    format!("unreachable: {node} has not responded for {lasts}{}", until.unwrap_or_default())
}

/// Says where an intent is in the queue, and when it may start.
pub(crate) fn position(Position { number, starts_at }: &Position) -> String {
    let left = starts_at.map(|time| clock::wall().until(time).rounded()).filter(|left| left.as_secs() > 0);
    format!("number {number} in the queue{}", left.map(|left| format!(", starts in about {left}")).unwrap_or_default())
}

/// Says where a waiting intent is in the queue, why it waits, and for how long.
pub(crate) fn waiting(intent: &Intent) -> Option<String> {
    let reason = problem(intent).map(|problem| format!(": {problem}"));
    let left = intent.queue_deadline.map(|deadline| duration(clock::wall().until(deadline).as_secs()));
    let has_started =
        intent.tasks.as_ref().is_some_and(|tasks| [tasks.interruptions, tasks.succeeded, tasks.failed] != [0; 3]);
    let remark = if has_started {
        " (a job that was interrupted after starting waits at least a week for capacity)"
    } else {
        ""
    };
    let deadline = left.map(|left| format!("; times out in {left}{remark}"));
    Some(position(intent.position.as_ref()?) + &reason.unwrap_or_default() + &deadline.unwrap_or_default())
}

/// Returns the times of a schedule, and its next run.
pub(crate) fn schedule(Schedule { name, times, time_zone, suspended, next_run }: &Schedule) -> String {
    let next = match next_run {
        Some(at) => format!("the next run is in {}", duration(clock::wall().until(*at).as_secs())),
        None if *suspended => "it is suspended".to_owned(),
        None => "there is no next run".to_owned(),
    };
    format!("{} runs at '{}' ({}); {next}", name.cell(), times.cell(), time_zone.cell())
}

/// Returns the state of an intent or a replica in its colour.
pub(crate) fn state(state: &Condition) -> String {
    let style = match state {
        Condition::Running | Condition::Done => GOOD,
        Condition::Failed | Condition::Restarting | Condition::Silent => BAD,
        Condition::Stopped | Condition::Deleted => DIM,
        Condition::Waiting | Condition::Starting | Condition::Other(_) => UNSETTLED,
    };
    format!("{style}{}{style:#}", state.to_string().cell())
}

/// Returns whether an intent is a job that its user has stopped. The API calls such a job failed, because some of its
/// tasks haven't succeeded, but people don't.
pub(crate) fn is_stopped_job(intent: &Intent) -> bool {
    intent.phase == Phase::Failed && intent.tasks.as_ref().is_some_and(|tasks| tasks.stopped)
}

/// Returns the phase of an intent, for people.
pub(crate) fn phase(intent: &Intent) -> String {
    if is_stopped_job(intent) { "Stopped".to_owned() } else { intent.phase.cell() }
}

/// Returns the state of an intent in its colour.
pub(crate) fn intent_state(intent: &Intent) -> String {
    if intent.deleting {
        return format!("{DIM}deleting{DIM:#}");
    }
    let condition = if is_stopped_job(intent) { &Condition::Stopped } else { &intent.state };
    state(condition)
}

/// Returns the sentence about the trouble of an intent, if it has any.
pub(crate) fn problem(intent: &Intent) -> Option<String> {
    if is_stopped_job(intent) {
        return None;
    }
    intent.problem.as_ref().or(intent.reason.as_ref()).map(|text| names::in_text(&text.cell()))
}

/// Returns the name of the node or the partner that runs a replica.
pub(crate) fn provider(replica: &Workload) -> Option<String> {
    replica.provider.as_ref().map(Cell::cell).or_else(|| replica.node.as_ref().map(short_node_id))
}

/// Says where the data of ended and removed replicas is.
pub(crate) fn places_of_kept(intent: &Intent) -> Vec<String> {
    intent.kept.iter().map(|kept| names::in_text(&kept.text.cell())).collect()
}
