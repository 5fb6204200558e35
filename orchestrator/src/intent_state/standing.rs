//! The states of an intent and its replicas as people say them, each with a sentence about its problem.

use kernel::{NodeId, Resource, Resources, Span};
use rear_proto::{
    Code, Refusal,
    workload::{Cause, Image, Reason, Status},
};

use super::{
    IntentState, TargetState,
    replica::{Replica, State},
};
use crate::{
    intent::Constraints,
    survey::amount,
    view::{Condition, Phase, Standing},
};

/// The most bytes of a provider's text in a sentence, since each event keeps one.
const MAX_TEXT: usize = 240;
/// Follows the name of a replica whose data is missing.
pub(super) const DATA_GONE: &str = "can't start, because its provider no longer has its data";
/// Tells how to give up the data of a replica that waits.
pub(super) const EMPTY_START: &str = "To start empty, submit it again with --delete-data";

/// The past of a replica, as far as people ask for it. It is in memory only.
#[derive(Debug, Default)]
pub(crate) struct Course {
    pub(super) restarts: u32,
    /// The latest cause that has kept it from running.
    pub(super) trouble: Option<Trouble>,
    /// The node of its latest place.
    pub(super) node: Option<NodeId>,
    /// Whether it has given up the last place that it has found, to ask for the data that it has left.
    pub(super) has_gone_back: bool,
}

/// A cause that keeps a replica from running.
#[derive(Debug)]
pub(super) enum Trouble {
    /// Its program has ended, or its provider could not start it.
    Ended(Reason),
    /// It has found no place.
    Refused(Refusal),
    /// It has lost its place, for this reason.
    Lost(String),
    /// Its data is out of reach; the text follows its name.
    Data(String),
    /// This machine can't open its port with this name, as the text says.
    Port(String, String),
}

impl Course {
    /// Notes that the replica has found capacity.
    pub(super) fn end_search(&mut self) {
        self.trouble.take_if(|trouble| !matches!(trouble, Trouble::Ended(_)));
    }
}

impl IntentState {
    /// Returns the state of the intent, without the cost of a sentence.
    pub(crate) fn condition(&self) -> Condition {
        match self.target {
            TargetState::Live if self.replicas.iter().all(Replica::is_service) && self.intent.schedules.is_empty() => {
                Condition::Stopped
            }
            TargetState::Live => {
                let works = self.has_working_job();
                // An intent with schedules waits for their times.
                let schedules = (!self.intent.schedules.is_empty()).then_some(Condition::Running);
                let address = self.address_trouble().map(|_| Condition::Starting);
                let replicas = self.shown().map(|(_, replica)| self.condition_of(replica, works));
                replicas.chain(schedules).chain(address).max().unwrap_or_default()
            }
            TargetState::Failed => Condition::Failed,
            TargetState::Deleting { .. } if self.phase() == Phase::Deleted => Condition::Deleted,
            TargetState::Deleting { .. } => Condition::Stopped,
        }
    }

    /// Returns the state of the intent, with the most urgent problem of its replicas.
    pub(crate) fn standing(&self) -> Standing {
        let (condition, works) = (self.condition(), self.has_working_job());
        // One that has failed by itself explains more than one that was stopped for it.
        let is_cause = |it: &Replica| it.exit.as_ref().is_none_or(|exit| exit.status.cause() != Some(Cause::Lost));
        let problems = self.replicas.iter().rev().filter_map(|replica| {
            let condition = self.condition_of(replica, works);
            let is_spare = replica.slot.is_some() && works && condition == Condition::Waiting;
            let rank = (condition, replica.exit.is_some(), is_cause(replica));
            Some((rank, self.problem_of(replica, condition).filter(|_| !is_spare)?))
        });
        let problem = problems.max_by_key(|(rank, _)| *rank).map(|(_, problem)| problem).or_else(|| match condition {
            // After a start of this node, only the stored reason is left.
            Condition::Failed | Condition::Waiting => self.reason().map(str::to_owned),
            Condition::Running => self.schedule_trouble.clone(),
            Condition::Starting => self.address_trouble().map(str::to_owned),
            Condition::Deleted => (self.idle.iter().any(|idle| idle.keep.deletion().is_some())).then(|| {
                "its data will be deleted as soon as its provider is available. If a loan has ended, ask the lender to \
                     delete it with `tombolo release --delete-data`"
                    .to_owned()
            }),
            Condition::Stopped | Condition::Done | Condition::Restarting | Condition::Silent => None,
        });
        let restarts = self.replicas.iter().fold(0, |sum, it| it.course.restarts.saturating_add(sum));
        let problem = self.job_wait().map(str::to_owned).or(problem);
        Standing { condition, restarts, problem, deadline: self.queue_deadline() }
    }

    /// Returns the state of a replica; `works` says whether the intent's job has begun.
    pub(super) fn standing_of(&self, replica: &Replica, works: bool) -> Standing {
        let condition = self.condition_of(replica, works);
        let problem = self.problem_of(replica, condition);
        Standing { condition, restarts: replica.course.restarts, problem, deadline: None }
    }

    fn condition_of(&self, replica: &Replica, works: bool) -> Condition {
        let trouble = replica.course.trouble.as_ref();
        match (self.target, &replica.exit) {
            (TargetState::Deleting { .. }, _) if self.releases.is_empty() => return Condition::Deleted,
            (TargetState::Deleting { .. }, _) => return Condition::Stopped,
            (_, Some(exit)) if exit.status == Status::Succeeded => return Condition::Done,
            (_, Some(_)) => return Condition::Failed,
            (TargetState::Failed, None) if trouble.is_some() => return Condition::Failed,
            (TargetState::Failed, None) => return Condition::Stopped,
            (TargetState::Live, None) => {}
        }
        if replica.silence.is_some() {
            return Condition::Silent;
        }
        if replica.lacks_data() {
            return Condition::Waiting;
        }
        // A slot goes on after the end of each task.
        if replica.slot.is_some() && works {
            return if replica.on().is_some() { Condition::Running } else { Condition::Waiting };
        }
        let on_its_way = match trouble {
            Some(Trouble::Ended(_)) => Condition::Restarting,
            Some(Trouble::Refused(_) | Trouble::Data(_)) => Condition::Waiting,
            None | Some(Trouble::Lost(_)) if matches!(replica.state, State::Waiting { .. }) => Condition::Waiting,
            None | Some(Trouble::Lost(_) | Trouble::Port(..)) => Condition::Starting,
        };
        let State::Deployed { run, .. } = &replica.state else { return on_its_way };
        match run.status {
            Status::Running if replica.is_running() => Condition::Running,
            Status::Succeeded => Condition::Done,
            Status::Failed { .. } if !replica.is_trial && !replica.is_changing => Condition::Failed,
            Status::BackingOff { .. } => Condition::Restarting,
            Status::Stopped => Condition::Stopped,
            Status::Running | Status::Starting | Status::Failed { .. } => on_its_way,
        }
    }

    fn problem_of(&self, replica: &Replica, condition: Condition) -> Option<String> {
        match condition {
            Condition::Deleted | Condition::Stopped | Condition::Done | Condition::Running => return None,
            Condition::Silent => return Some(format!("the provider of {} does not respond", replica.workload.name)),
            Condition::Starting | Condition::Waiting | Condition::Restarting | Condition::Failed => {}
        }
        let run = if let State::Deployed { run, .. } = &replica.state { Some(&run.status) } else { None };
        match (replica.exit.as_ref().map(|exit| &exit.status).or(run), replica.course.trouble.as_ref()) {
            _ if replica.lacks_data() => Some(format!("{} {DATA_GONE}. {EMPTY_START}", replica.workload.name)),
            (Some(Status::Failed { reason }), _) => Some(replica.ending(reason, None)),
            (Some(Status::BackingOff { reason, delay }), _) => Some(replica.ending(reason, Some(*delay))),
            (_, Some(trouble @ Trouble::Refused(_))) if condition == Condition::Failed => {
                let limit = Some(self.wait_limit()).filter(|limit| *limit > Span::ZERO && self.contract.is_none());
                let end = limit.map_or_else(String::new, |limit| format!("; gave up after {}", spoken(limit)));
                Some(self.sentence(replica, trouble) + &end)
            }
            (_, Some(trouble)) => Some(self.sentence(replica, trouble)),
            (_, None) => self.order_wait(replica).map(|wait| format!("{} {wait}", replica.workload.name)),
        }
    }

    pub(super) fn sentence(&self, replica: &Replica, trouble: &Trouble) -> String {
        let name = replica.name_for_people();
        if let (Trouble::Refused(_), Some(_), Some(survey)) = (trouble, &replica.slot, self.survey()) {
            match survey {
                Some(diagnosis) => return diagnosis.to_string(),
                None if replica.is_held() => return "earlier intents in the queue go first".to_owned(),
                None => {}
            }
        }
        match trouble {
            Trouble::Ended(reason) => replica.ending(reason, None),
            Trouble::Lost(why) => format!("{name} lost its provider: {}", cut(why)),
            Trouble::Data(text) => format!("{name} {text}"),
            Trouble::Port(_, text) => text.clone(),
            Trouble::Refused(refusal) if replica.is_service() || self.contract.is_some() => cut(&refusal.text()),
            Trouble::Refused(refusal) => match refusal.code() {
                Code::Unavailable => {
                    if let Some(build) = self.intent.local_build(&replica.component) {
                        let need = amounts(&replica.workload.resources);
                        return build.explain(format!("this node has no suitable offer with {need} free for {name}"));
                    }
                    let kind = match (&replica.workload.image, self.intent.place == Constraints::default()) {
                        (Image::Oci(_) | Image::Pod(_), true) => " for containers",
                        (Image::Oci(_) | Image::Pod(_), false) => " for containers that fits `where`",
                        (_, true) => "",
                        (_, false) => " that fits `where`",
                    };
                    let image = match self.intent.architectures(&replica.component) {
                        [] => String::new(),
                        needed => format!(", whose image needs {}", needed.join(" or ")),
                    };
                    format!("no node{kind} has {} free for {name}{image}", amounts(&replica.workload.resources))
                }
                Code::PriceTooLow => format!("the offers for {name} cost more than its maximum price"),
                Code::QuotaExceeded => {
                    format!("the quota at the provider is used up, so {name} can't be placed: {}", cut(&refusal.text()))
                }
                Code::Timeout => format!("the providers that have room for {name} do not respond"),
                code => format!("{name} can't be placed: {}", code.sentence()),
            },
        }
    }
}

impl Replica {
    /// Returns its name; people don't know the slots of a job.
    fn name_for_people(&self) -> &str {
        if self.slot.is_some() { &self.component } else { &self.workload.name }
    }

    /// Returns a sentence about the end of its program, with the time until the next try if there is one.
    pub(super) fn ending(&self, reason: &Reason, next: Option<Span>) -> String {
        let (name, text) = (self.name_for_people(), cut(reason.text()));
        let cause = match reason.cause {
            _ if self.slot.is_some() => format!("{name} failed: {text}"),
            Some(Cause::NotStarted | Cause::TooLarge) => format!("{text}; {name} can't start"),
            Some(Cause::Exited(code)) => format!("{name} ended with code {code}"),
            Some(Cause::OutOfMemory) => {
                format!("{name} ran out of its {} of memory", self.workload.resources.memory)
            }
            Some(Cause::Crashed) => format!("{name} crashed: {text}"),
            Some(Cause::TimeLimit | Cause::DiskLimit | Cause::Unhealthy | Cause::Lost) | None => {
                format!("{name} ended: {text}")
            }
        };
        next.map_or_else(|| cause.clone(), |next| format!("{cause}; next try in {}", spoken(next)))
    }
}

/// Returns whether nothing of a replica has run.
pub(super) const fn never_started(reason: &Reason) -> bool {
    matches!(reason.cause, Some(Cause::NotStarted | Cause::TooLarge))
}

/// Returns a provider's text as one line of limited length.
fn cut(text: &str) -> String {
    let kept = &text[..text.floor_char_boundary(MAX_TEXT)];
    kept.replace(char::is_control, " ") + if kept.len() < text.len() { "…" } else { "" }
}

/// Returns a span in whole seconds, minutes or hours, rounded up.
fn spoken(span: Span) -> String {
    match span.0.div_ceil(1000) {
        seconds @ ..120 => format!("{seconds} s"),
        seconds @ ..7200 => format!("{} min", seconds.div_ceil(60)),
        seconds => format!("{} h", seconds.div_ceil(3600)),
    }
}

/// Returns the resources of a replica as a part of a sentence.
fn amounts(need: &Resources) -> String {
    let all = [Resource::Gpu, Resource::Cpu, Resource::Memory, Resource::Storage].into_iter();
    let parts: Vec<_> = all.filter(|it| !need.of(*it).is_zero()).map(|it| amount(it, need.of(it))).collect();
    match parts.split_last() {
        None => "a place".to_owned(),
        Some((last, [])) => last.clone(),
        Some((last, others)) => format!("{} and {last}", others.join(", ")),
    }
}
