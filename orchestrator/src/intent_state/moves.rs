//! Applies a change that needs a copy of volumes: another `where`, or services that join or separate their volumes.
//!
//! ```text
//!  buy the new places ──► copy while it runs ──► stop ──► copy the rest ──► switch, in one write of the row ──► start
//! ```
//! Until the switch, the old version and the old places apply, and a failure returns to them.

use kernel::{RequestId, Span};
use manager_messages::ToOrchestrator;
use rear_proto::{Code, Refusal, message::EndReason};

use super::IntentState;
use crate::{
    context::{Context, TimerKind},
    replica::{
        data::volume_move::{Copied, ORDER_RETRY_PAUSE, Part, VolumeMove},
        set::ReplicaSet,
    },
    rollout::{
        plan::Rollout,
        revision::{Revision, UpdateKind},
    },
    volumes::CopyFailure,
};

/// How long a move looks for providers: as long as a new server does.
const SEARCH_TIMEOUT: Span = Span::secs(60);
/// How long it then waits for either provider to come back or to make room: enough for a reboot or the usual notice.
const OUTAGE_TIMEOUT: Span = Span::secs(300);

impl IntentState {
    /// Applies a change, or begins the move that it needs first.
    pub(crate) fn apply(&mut self, cx: &mut Context<'_>, revision: &Revision) -> Result<(), Refusal> {
        let parts = Rollout::plan(&self.set, revision)?.moves;

        self.supersede_move(cx);
        // The sender of another move would take the failure for its own.
        self.move_failure.take_if(|_| !parts.is_empty() || !revision.kind.is_submission());
        if parts.is_empty() {
            return self.update(cx, revision);
        }
        stop_of(&self.set, &parts)?;
        let Revision { intent, stopped, .. } = revision.clone();
        self.volume_move = Some(Box::new(VolumeMove {
            intent,
            stopped,
            stopped_before: self.set.stopped(),
            parts,
            blocked_since: None,
        }));
        cx.mark_changed();
        Ok(())
    }

    pub(super) fn tend_move(&mut self, cx: &mut Context<'_>) {
        if let Err(refusal) = self.advance_move(cx) {
            self.cancel_move(cx, &refusal.text());
        }
    }

    fn advance_move(&mut self, cx: &mut Context<'_>) -> Result<(), Refusal> {
        let Some(VolumeMove { intent, parts, blocked_since, .. }) = self.volume_move.as_deref_mut() else {
            return Ok(());
        };
        if !self.set.is_live() {
            return Err(Refusal::new(Code::Closed, "the workload has ended"));
        }
        for part in parts.iter() {
            if !part.sources.iter().all(|it| self.set.holding(it.place.into()).is_ok_and(|it| !it.data.is_gone)) {
                return Err(Refusal::new(Code::NotFound, "the old provider no longer has the data"));
            }
        }
        Part::tend_all(parts, cx, &mut self.set, &mut self.placer.visits, intent);
        cx.set_timer(TimerKind::Move, cx.now + ORDER_RETRY_PAUSE);
        if let Some(blocked) = parts.iter().find(|it| it.is_blocked(&self.set, &self.placer.visits)) {
            let timeout = if blocked.target.is_some() || blocked.stands_by { OUTAGE_TIMEOUT } else { SEARCH_TIMEOUT };
            let is_late = cx.now.since(*blocked_since.get_or_insert(cx.now)) >= timeout;
            let why = blocked.obstacle.as_deref().unwrap_or("a provider involved in the move is not responding");
            return if is_late { Err(Refusal::new(Code::Timeout, why)) } else { Ok(()) };
        }
        *blocked_since = None;
        match parts.iter().map(Part::progress).min().unwrap_or(Copied::All) {
            Copied::Nothing => Ok(()),
            Copied::Most => stop_of(&self.set, parts)?.map_or(Ok(()), |stop| self.update(cx, &stop)),
            Copied::All | Copied::Needless => self.finish_move(cx),
        }
    }

    fn finish_move(&mut self, cx: &mut Context<'_>) -> Result<(), Refusal> {
        let Some(VolumeMove { intent, stopped, parts, .. }) = self.volume_move.as_deref().cloned() else {
            return Ok(());
        };
        let places = |part: &Part| part.target.map(|it| it.place).or(part.sources.first().map(|it| it.place));
        let revision = Revision {
            stopped,
            settled: parts.iter().filter_map(places).collect(),
            ..Revision::submission(intent, false)
        };
        if !Rollout::plan(&self.set, &revision)?.moves.iter().all(|needed| parts.iter().any(|it| it.is_like(needed))) {
            return Err(Refusal::new(Code::Unavailable, "a workload created new volumes during the move: try again"));
        }
        self.volume_move = None;
        cx.cancel_timer(TimerKind::Move);
        parts.into_iter().for_each(|part| part.switch(cx, &mut self.set, &mut self.placer.visits));
        self.update(cx, &revision)
    }

    /// Makes way for a command that has been accepted.
    pub(crate) fn supersede_move(&mut self, cx: &mut Context<'_>) {
        cx.is_dirty |= self.move_failure.take().is_some();
        self.cancel_move(cx, "another version was submitted");
    }

    /// Gives up a move, and starts the services that it has stopped.
    fn cancel_move(&mut self, cx: &mut Context<'_>, why: &str) {
        let Some(volume_move) = self.volume_move.take() else { return };
        let backup = volume_move.backup();
        let VolumeMove { parts, stopped_before, .. } = *volume_move;
        cx.cancel_timer(TimerKind::Move);
        cx.mark_changed();
        let has_found_no_room = parts.iter().any(|part| part.target.is_none() && part.obstacle.is_some());
        parts.into_iter().for_each(|part| part.discard(cx, &mut self.set, &mut self.placer.visits));
        if let Some(number) = backup {
            return self.placer.fail(cx, &mut self.set, format!("cannot restore backup {number}: {why}"));
        }
        let mut failure = format!("its volumes could not be moved, so they stay where they were: {why}");
        if has_found_no_room && let Some(advice) = advice_on_old_copies(&self.set) {
            failure = format!("{failure}. {advice}");
        }
        self.move_failure = Some(failure);
        let back = Revision { stopped: stopped_before, ..Revision::of(&self.set, UpdateKind::Adjustment) };
        if self.set.is_live()
            && back.changes(&self.set)
            && let Err(refusal) = self.update(cx, &back)
        {
            self.move_failure = Some(refusal.text());
        }
    }

    pub(super) fn order_copies(&mut self, cx: &mut Context<'_>) {
        let parts = self.volume_move.iter().flat_map(|volume_move| &volume_move.parts);
        let needed = parts.filter_map(|part| part.next_copy(&self.set, &self.placer.visits)).collect();
        self.copies.follow(cx, &self.set, needed);
    }

    pub(super) fn copying(&mut self, cx: &mut Context<'_>, attempt: u64, bytes: (u64, u64)) {
        let (Some(copy), Some(volume_move)) = (self.copies.copy_of(attempt), &mut self.volume_move) else { return };
        if let Some(part) = volume_move.part_of(copy) {
            cx.changed |= std::mem::replace(&mut part.bytes, bytes) != bytes;
        }
    }

    pub(super) fn copied(&mut self, cx: &mut Context<'_>, attempt: u64, result: Result<(), CopyFailure>) {
        let (Some(copy), Some(volume_move)) = (self.copies.copy_of(attempt), &mut self.volume_move) else { return };
        if let Err(failure) = result {
            if let Err(why) = self.copies.failed(cx.now, &self.set, attempt, failure) {
                self.cancel_move(cx, &why);
            }
        } else if let Some(part) = volume_move.part_of(copy) {
            part.note_copy(&self.set);
            self.copies.succeeded(attempt);
            cx.changed = true;
        }
    }

    pub(crate) fn orders_target(&self, request: RequestId) -> bool {
        self.volume_move.iter().flat_map(|it| &it.parts).any(|it| it.has_ordered(request))
    }

    pub(crate) fn target_news(&mut self, cx: &mut Context<'_>, request: RequestId, message: &ToOrchestrator) {
        let Some(VolumeMove { intent, parts, stopped_before, .. }) = self.volume_move.as_deref_mut() else { return };
        parts
            .iter_mut()
            .filter(|it| it.has_ordered(request))
            .for_each(|it| it.order_news(cx, &self.set, intent, message));
        // Unlike a provider that reboots, this one won't be back soon.
        let is_taken_back = matches!(message, ToOrchestrator::Ended { reason: EndReason::Released, .. });
        if is_taken_back && self.set.stopped() != *stopped_before && parts.iter().all(|it| it.backup.is_none()) {
            self.cancel_move(cx, "the new provider has taken its machine back: try again later");
        }
    }

    /// Returns the status of a move, with the amounts of its running copies.
    pub(super) fn move_progress(&self) -> Option<String> {
        let status = self.move_status()?;
        let parts = self
            .volume_move
            .iter()
            .flat_map(|it| &it.parts)
            .filter(|it| it.next_copy(&self.set, &self.placer.visits).is_some());
        let done: u64 = parts.clone().map(|it| it.bytes.0 >> 20).sum();
        let total: u64 = parts.map(|it| it.bytes.1 >> 20).sum();
        Some(if total == 0 { status.to_owned() } else { format!("{status} ({} of {total} MiB)", done.min(total)) })
    }

    /// Returns the present step of a move, or why the latest one has failed.
    pub(super) fn move_status(&self) -> Option<&str> {
        let Some(volume_move) = &self.volume_move else {
            return self.move_failure.as_deref().filter(|_| self.set.is_live());
        };
        let obstacle = volume_move.blocked_since.and(volume_move.parts.iter().find_map(|it| it.obstacle.as_deref()));
        obstacle.or(Some(if volume_move.parts.iter().all(|it| it.target.is_none()) {
            "reserving room for a copy of the volumes"
        } else if self.set.stopped() == volume_move.stopped_before {
            "copying the volumes"
        } else {
            "stopped until the last changes to its volumes have been copied"
        }))
    }
}

/// Names the copies that earlier moves have left behind, since they take room on the way back.
fn advice_on_old_copies(set: &ReplicaSet) -> Option<String> {
    let mut commands = Vec::new();
    for volume in set.volume_views() {
        if set.holding(volume.place).is_ok_and(|holding| !holding.is_latest) {
            commands.push(format!("`tombolo volume delete {}/{}`", volume.application, volume.name));
        }
    }
    if commands.is_empty() {
        return None;
    }
    Some(format!(
        "An old copy of the data still counts towards the storage limit of its provider. To make room there, run {}",
        commands.join(" or ")
    ))
}

/// Returns the stop of the services that still use the volumes, if any do.
fn stop_of(set: &ReplicaSet, parts: &[Part]) -> Result<Option<Revision>, Refusal> {
    let sources = parts.iter().filter(|it| it.progress() < Copied::All).flat_map(|it| &it.sources);
    let sources = sources.filter_map(|it| set.holding(it.place.into()).ok());
    let users = sources.filter(|it| it.replica.is_some()).filter_map(|it| set.user_of(&it));
    let names: Vec<_> = users.flat_map(|it| it.service_names()).map(str::to_owned).collect();
    (!names.is_empty()).then(|| Revision::stop(set, &names)).transpose()
}
