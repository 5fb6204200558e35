//! The states of an intent and its replicas in the words that users see, each with a sentence about its problem.
//!
//! The parameter `works` says whether the intent's job has begun to run tasks.

use kernel::{Resource, Resources, Span, Time};
use manager_messages::Outlook;
use rear_proto::{
    Code, Refusal,
    workload::{Cause, Reason, Status},
};

use crate::{
    home::Home,
    intent::Constraints,
    replica::{
        list::Replicas,
        placer::Placer,
        reasons::{DATA_GONE, EMPTY_START, PAYING_REMEDY},
        set::{ReplicaSet, TargetState},
        state::{Replica, State, Trouble},
    },
    survey::{Diagnosis, amount, special_abilities},
    view::{Change, Condition, Standing},
};

/// Maximum number of bytes of a provider's text in a sentence. The text is limited because each event keeps a sentence.
const MAX_TEXT: usize = 240;

impl Replica {
    /// Returns whether the provider of the replica's present request has stopped responding.
    pub(in crate::replica) fn is_unreachable(&self) -> bool {
        self.request().is_some_and(|request| self.course.unreachable == Some(request))
    }

    /// Returns the replica's name or, for a slot, the name of its job, because users don't know the slots.
    fn name_for_people(&self) -> &str {
        if self.is_slot() { &self.component } else { &self.workload.name }
    }

    /// Returns a sentence about the end of the replica's program. `next` is the time until the next try, if
    /// there is one.
    pub(in crate::replica) fn ending(&self, reason: &Reason, next: Option<Span>) -> String {
        let name = self.name_for_people();
        let text = cut(reason.text());
        let cause = match reason.cause {
            Some(Cause::NotStarted | Cause::TooLarge | Cause::NoRoom) => format!("{text}; {name} can't start"),
            _ if self.is_slot() => format!("{name} failed: {text}"),
            Some(Cause::Exited(code)) => format!("{name} exited with code {code}"),
            Some(Cause::OutOfMemory) => {
                format!("{name} ran out of its {} of memory", self.workload.resources.memory)
            }
            Some(Cause::Crashed) => format!("{name} crashed: {text}"),
            Some(Cause::TimeLimit | Cause::DiskLimit | Cause::Unhealthy | Cause::Lost | Cause::CutOff) | None => {
                format!("{name} ended: {text}")
            }
        };

        match next {
            Some(next) => format!("{cause}; retrying in {}", spoken(next)),
            None => cause,
        }
    }
}

impl Replicas {
    pub(crate) fn restarts(&self) -> u32 {
        self.iter().fold(0, |sum, replica| replica.course.restarts.saturating_add(sum))
    }
}

impl ReplicaSet {
    pub(crate) fn condition_of(&self, replica: &Replica, works: bool) -> Condition {
        let trouble = replica.course.trouble.as_ref();
        match (self.target, &replica.exit) {
            (TargetState::Deleting { .. }, _) if !self.is_releasing() => return Condition::Deleted,
            (TargetState::Deleting { .. }, _) => return Condition::Stopped,
            (_, Some(exit)) if exit.status == Status::Succeeded => return Condition::Done,
            (_, Some(_)) => return Condition::Failed,
            (TargetState::Failed, None) if trouble.is_some() => return Condition::Failed,
            (TargetState::Failed, None) => return Condition::Stopped,
            (TargetState::Live, None) => {}
        }

        if replica.silence.is_some() || replica.is_unreachable() {
            return Condition::Silent;
        }
        if replica.lacks_data() || self.intent.awaits_jobs() {
            return Condition::Waiting;
        }
        // Ignore the status of a slot, which only describes its latest task. The slot goes on after each task.
        if replica.is_slot() && works {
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
}

impl Placer {
    /// Returns the condition of a replica, together with its problem and its number of restarts.
    pub(crate) fn standing_of(&self, set: &ReplicaSet, replica: &Replica, works: bool) -> Standing {
        let condition = set.condition_of(replica, works);
        let problem = self.problem_of(set, replica, condition);
        Standing { condition, restarts: replica.course.restarts, problem, ..Standing::default() }
    }

    /// Returns a sentence about what keeps a replica in this condition from running, if anything does.
    fn problem_of(&self, set: &ReplicaSet, replica: &Replica, condition: Condition) -> Option<String> {
        match condition {
            Condition::Deleted | Condition::Stopped | Condition::Done | Condition::Running => return None,
            Condition::Silent => return Some(format!("the provider of {} is not responding", replica.workload.name)),
            Condition::Starting | Condition::Waiting | Condition::Restarting | Condition::Failed => {}
        }
        if replica.lacks_data() {
            return Some(format!("{} {DATA_GONE}. {EMPTY_START}", replica.workload.name));
        }

        match replica.latest_status() {
            Some(Status::Failed { reason }) => return Some(replica.ending(reason, None)),
            Some(Status::BackingOff { reason, delay }) => return Some(replica.ending(reason, Some(*delay))),
            Some(Status::Starting | Status::Running | Status::Succeeded | Status::Stopped) | None => {}
        }

        let Some(trouble) = &replica.course.trouble else {
            let wait = set.replicas.order_wait(&set.intent, replica)?;
            return Some(format!("{} {wait}", replica.workload.name));
        };
        let sentence = self.sentence(set, replica, trouble);
        if !matches!(trouble, Trouble::Refused(_)) {
            return Some(sentence);
        }

        // The replica has found no place. Add how long it has waited, or what runs in the meantime.
        if condition == Condition::Failed {
            let limit = self.queue.wait_limit(set);
            if limit > Span::ZERO && set.contract.is_none() {
                return Some(format!("{sentence}; gave up after {}", spoken(limit)));
            }
        } else if let Some(old) =
            set.old_copies.iter().find(|copy| copy.origin == replica.origin && copy.left.is_none())
        {
            let meanwhile = if old.notice.is_some() {
                "it is still running at the provider that has given notice"
            } else {
                "its previous version is still running"
            };
            return Some(format!("{sentence}; {meanwhile}"));
        }
        Some(sentence)
    }

    /// Returns a sentence about a replica's trouble.
    pub(crate) fn sentence(&self, set: &ReplicaSet, replica: &Replica, trouble: &Trouble) -> String {
        let name = replica.name_for_people();
        if let Some(eviction) = replica.eviction_behind_closure() {
            return format!("{name} was {eviction}; it needs another machine, unless the owner lets it return");
        }
        match trouble {
            Trouble::Ended(reason) => replica.ending(reason, None),
            Trouble::Lost(why) => format!("{name} lost its provider: {}", cut(why)),
            Trouble::Data(text) => format!("{name} {text}"),
            Trouble::Port(_, text) => text.clone(),
            Trouble::Refused(refusal) => self.refusal_sentence(set, replica, refusal),
        }
    }

    /// Returns a sentence about why a replica has found no place.
    fn refusal_sentence(&self, set: &ReplicaSet, replica: &Replica, refusal: &Refusal) -> String {
        let name = replica.name_for_people();
        if let Some(limit) = &replica.course.exceeded_limit {
            return format!("{name} would exceed {limit}");
        }
        if refusal.code() == Code::Evicted {
            return format!("{name} was {}; it is waiting for another machine", refusal.text());
        }

        // For a slot, a survey of all providers says more than a single refusal, unless a provider is already
        // making room.
        if replica.slot.is_some()
            && let Some(survey) = self.queue.survey()
            && !replica.stands_by()
        {
            match survey {
                Some(diagnosis) => return diagnosis.to_string(),
                None if replica.is_held() => return "other workloads are ahead of it in the queue".to_owned(),
                None => {}
            }
        }

        if replica.course.outlook.is_some() {
            return format!("no room for {name} yet: {}", cut(&refusal.text()));
        }
        if replica.is_service() || set.contract.is_some() {
            return cut(&refusal.text());
        }

        match refusal.code() {
            Code::Unavailable => match self.unsuitable(set, replica) {
                Some(diagnosis) if diagnosis.is_busy() => format!("no room for {name} yet: {diagnosis}"),
                Some(diagnosis) => format!("no provider can run {name}: {diagnosis}"),
                None => shortage(set, replica),
            },
            Code::PriceTooLow if set.replicas.loan_ceiling(&set.intent, replica).is_some() => {
                format!("{name} was running free of charge, but only paid offers are left: {PAYING_REMEDY}")
            }
            Code::PriceTooLow => {
                format!("the offers for {name} cost more than its maximum price: {}", cut(&refusal.text()))
            }
            // Keep this short, because a survey is about to name the provider and the resource.
            Code::QuotaExceeded
                if replica.is_slot() && self.queue.is_queued_job(set) && self.queue.survey().is_none() =>
            {
                format!("the quota at the provider doesn't have {} left", amounts(&replica.workload.resources))
            }
            Code::QuotaExceeded => {
                format!("the quota at the provider is used up, so {name} can't be placed: {}", cut(&refusal.text()))
            }
            // Only the refusal's own text says whose disk is full.
            Code::Storage => {
                format!("{name} can't be placed: {} ({})", Code::Storage.sentence(), cut(&refusal.text()))
            }
            Code::Timeout => format!("the providers that have room for {name} are not responding"),
            code => format!("{name} can't be placed: {}", code.sentence()),
        }
    }

    /// Returns why a replica gets no place, if the latest survey has found more than a lack of free capacity.
    pub(in crate::replica) fn unsuitable(&self, set: &ReplicaSet, replica: &Replica) -> Option<&Diagnosis> {
        let found = self.queue.unsuitable().filter(|found| !found.is_empty())?;
        let selector = set.intent.selector(&replica.component, &replica.workload);
        found.iter().find(|(need, _)| *need == selector).map(|(_, diagnosis)| diagnosis)
    }

    /// Returns the most urgent problem of the replicas. Of equally urgent problems, that of the first replica wins.
    pub(crate) fn problem(&self, set: &ReplicaSet, works: bool) -> Option<String> {
        let mut problems = Vec::new();
        // `max_by_key` takes the last of several equal elements, so go backwards.
        for replica in set.replicas.iter().rev() {
            let condition = set.condition_of(replica, works);
            // A job that already runs tasks has no problem if a further slot has to wait.
            if replica.is_slot() && works && condition == Condition::Waiting {
                continue;
            }
            let Some(problem) = self.problem_of(set, replica, condition) else { continue };

            // A replica that only suffers from the preemption of a dependency ranks last.
            let is_symptom = matches!(condition, Condition::Starting | Condition::Restarting)
                && set.replicas.lacks_dependency(&set.intent, replica);
            // A replica that has failed by itself explains more than a replica that was stopped because of that
            // failure.
            let urgency = (!is_symptom, condition, replica.exit.is_some(), !replica.has_ended_as_lost());
            problems.push((urgency, problem));
        }
        problems.into_iter().max_by_key(|(urgency, _)| *urgency).map(|(_, problem)| problem)
    }

    /// Notes the cause for which a replica has no place.
    pub(in crate::replica) fn note_trouble(&self, set: &mut ReplicaSet, now: Time, index: usize, trouble: Trouble) {
        let replica = &set[index];
        // If the replica has left a provider that could not start it, keep that cause. It explains more than the
        // search for another provider does.
        if replica.unprepared > 0 && matches!(replica.course.trouble, Some(Trouble::Ended(_))) {
            return;
        }

        let text = self.sentence(set, replica, &trouble);
        let change = if matches!(trouble, Trouble::Lost(_)) { Change::Lost(text) } else { Change::Waiting(text) };
        if replica.course.outlook.is_some_and(|(_, outlook)| matches!(outlook, Outlook::Closed { .. })) {
            // The text counts down the minutes until the provider opens. Replace the previous wait, or the changing
            // texts would displace all other events.
            set.events.drop_wait(&set.replicas[index].workload.name);
        }
        set[index].course.trouble = Some(trouble);
        set.events.note(now, &set.replicas[index], change);
    }
}

/// Returns a sentence which says that a search has found no offer. It names everything that the replica needs, since
/// any of that may be the cause.
fn shortage(set: &ReplicaSet, replica: &Replica) -> String {
    let name = replica.name_for_people();
    let need = amounts(&replica.workload.resources);
    if let Some(build) = set.intent.local_build(&replica.component) {
        return build.explain(format!("this node has no suitable offer with {need} free for {name}"));
    }

    let mut conditions = Vec::new();
    let abilities = special_abilities(&set.intent.selector(&replica.component, &replica.workload));
    if !abilities.is_empty() {
        conditions.push(format!("can {}", abilities.join(" and ")));
    }
    if set.intent.place != Constraints::default() {
        conditions.push("fits `where`".to_owned());
    }
    if let Some(home) = set.home() {
        conditions.push(match home {
            Home::Machines => "has Docker or Podman, like the nodes that run the other services,".to_owned(),
            Home::Cluster(_) => "is in the same cluster as the other services".to_owned(),
        });
    }
    let conditions = conditions.join(" and ");
    let conditions = if conditions.is_empty() { conditions } else { format!(" that {conditions}") };

    let kind = if replica.workload.has_containers() { " for containers" } else { "" };
    let image = match set.intent.architectures(&replica.component) {
        [] => String::new(),
        needed => format!(", whose image needs {}", needed.join(" or ")),
    };
    format!("no node{kind}{conditions} has {need} free for {name}{image}")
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
    let mut parts = Vec::new();
    for resource in [Resource::Gpu, Resource::Cpu, Resource::Memory, Resource::Storage] {
        if !need.of(resource).is_zero() {
            parts.push(amount(resource, need.of(resource)));
        }
    }

    match parts.split_last() {
        None => "a place".to_owned(),
        Some((last, [])) => last.clone(),
        Some((last, others)) => format!("{} and {last}", others.join(", ")),
    }
}
