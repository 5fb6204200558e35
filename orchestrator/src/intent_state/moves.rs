//! Applies a change that needs a copy of volumes: another `where`, or services that join or separate their volumes.
//!
//! ```text
//!  buy the new places ──► copy while it runs ──► stop ──► copy the rest ──► switch, in one write of the row ──► start
//! ```
//! Until the switch, the old version and the old places apply, and a failure returns to them.
//!
//! A move consists of *parts*. Each part copies volumes from its *sources* to one new place, its *target*. Restoring a
//! new intent from a backup is a move, too.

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

/// How long a move looks for providers. A new server waits for capacity just as long.
const SEARCH_TIMEOUT: Span = Span::secs(60);
/// How long a move that has found a provider waits for the old or the new provider to come back, or to make room. This
/// is enough for a reboot or the usual notice.
const OUTAGE_TIMEOUT: Span = Span::secs(300);

impl IntentState {
    /// Applies a change, or begins the move that it needs first.
    pub(crate) fn apply(&mut self, cx: &mut Context<'_>, revision: &Revision) -> Result<(), Refusal> {
        let parts = Rollout::plan(&self.set, revision)?.moves;

        self.supersede_move(cx);
        // Cancelling an earlier move records a failure. The user who asked for another move would take that for the
        // failure of their own move.
        if !parts.is_empty() || !revision.kind.is_submission() {
            self.move_failure = None;
        }
        if parts.is_empty() {
            return self.update(cx, revision);
        }

        // The services only stop after the first copy, but refuse the move now if they can't be stopped.
        revision_to_stop(&self.set, &parts)?;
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

    /// Takes the next step of a move, if there is one, and cancels a move that can't continue.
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
        for source in parts.iter().flat_map(|part| &part.sources) {
            let has_data = self.set.holding(source.place.into()).is_ok_and(|holding| !holding.data.is_gone);
            if !has_data {
                return Err(Refusal::new(Code::NotFound, "the old provider no longer has the data"));
            }
        }

        Part::tend_all(parts, cx, &mut self.set, &mut self.placer.visits, intent);
        cx.set_timer(TimerKind::Move, cx.now + ORDER_RETRY_PAUSE);

        if let Some(blocked) = parts.iter().find(|part| part.is_blocked(&self.set, &self.placer.visits)) {
            let has_found_provider = blocked.target.is_some() || blocked.stands_by;
            let timeout = if has_found_provider { OUTAGE_TIMEOUT } else { SEARCH_TIMEOUT };
            let since = *blocked_since.get_or_insert(cx.now);
            if cx.now.since(since) < timeout {
                return Ok(());
            }
            let why = blocked.obstacle.as_deref().unwrap_or("a provider involved in the move is not responding");
            return Err(Refusal::new(Code::Timeout, why));
        }
        *blocked_since = None;

        // The slowest part decides, so that the services only stop once every part has copied most of its data.
        match parts.iter().map(Part::progress).min().unwrap_or(Copied::All) {
            Copied::Nothing => Ok(()),
            Copied::Most => match revision_to_stop(&self.set, parts)? {
                Some(stop) => self.update(cx, &stop),
                None => Ok(()),
            },
            Copied::All | Copied::Needless => self.finish_move(cx),
        }
    }

    /// Switches to the new version and the new places, now that all volumes have been copied.
    fn finish_move(&mut self, cx: &mut Context<'_>) -> Result<(), Refusal> {
        let Some(VolumeMove { intent, stopped, parts, .. }) = self.volume_move.as_deref().cloned() else {
            return Ok(());
        };
        let settled = parts
            .iter()
            .filter_map(|part| match part.target {
                Some(target) => Some(target.place),
                None => part.sources.first().map(|source| source.place),
            })
            .collect();
        // `deletes_data` is `false`: a move takes the data along.
        let revision = Revision { stopped, settled, ..Revision::submission(intent, false) };

        let needed_parts = Rollout::plan(&self.set, &revision)?.moves;
        let has_copied_all = needed_parts.iter().all(|needed| parts.iter().any(|part| part.is_like(needed)));
        if !has_copied_all {
            return Err(Refusal::new(Code::Unavailable, "a workload created new volumes during the move: try again"));
        }

        self.volume_move = None;
        cx.cancel_timer(TimerKind::Move);
        for part in parts {
            part.switch(cx, &mut self.set, &mut self.placer.visits);
        }
        self.update(cx, &revision)
    }

    /// Cancels the move that is under way, if any, because a newer command has been accepted.
    pub(crate) fn supersede_move(&mut self, cx: &mut Context<'_>) {
        self.clear_move_failure(cx);
        self.cancel_move(cx, "another version was submitted");
    }

    /// Stops showing why the latest move has failed.
    pub(crate) fn clear_move_failure(&mut self, cx: &mut Context<'_>) {
        if self.move_failure.is_some() {
            self.move_failure = None;
            cx.is_dirty = true;
        }
    }

    /// Gives up a move, and starts the services that the move has stopped.
    fn cancel_move(&mut self, cx: &mut Context<'_>, why: &str) {
        let Some(volume_move) = self.volume_move.take() else { return };
        let backup = volume_move.backup();
        let VolumeMove { parts, stopped_before, .. } = *volume_move;
        cx.cancel_timer(TimerKind::Move);
        cx.mark_changed();

        let has_found_no_room = parts.iter().any(|part| part.target.is_none() && part.obstacle.is_some());
        for part in parts {
            part.discard(cx, &mut self.set, &mut self.placer.visits);
        }

        // An intent that was created from a backup has no old version to return to.
        if let Some(number) = backup {
            return self.placer.fail(cx, &mut self.set, format!("cannot restore backup {number}: {why}"));
        }

        let mut failure = format!("its volumes could not be moved, so they stay where they were: {why}");
        if has_found_no_room && let Some(advice) = advice_on_old_copies(&self.set) {
            failure = format!("{failure}. {advice}");
        }
        self.move_failure = Some(failure);

        let rollback = Revision { stopped: stopped_before, ..Revision::of(&self.set, UpdateKind::Adjustment) };
        if self.set.is_live()
            && rollback.changes(&self.set)
            && let Err(refusal) = self.update(cx, &rollback)
        {
            self.move_failure = Some(refusal.text());
        }
    }

    pub(super) fn order_copies(&mut self, cx: &mut Context<'_>) {
        let parts = self.volume_move.iter().flat_map(|volume_move| &volume_move.parts);
        let needed = parts.filter_map(|part| part.next_copy(&self.set, &self.placer.visits)).collect();
        self.copies.follow(cx, &self.set, needed);
    }

    /// Notes the progress of an attempt to copy volumes. `bytes` has the bytes that are done, and their total.
    pub(super) fn copying(&mut self, cx: &mut Context<'_>, attempt: u64, bytes: (u64, u64)) {
        let Some(copy) = self.copies.copy_of(attempt) else { return };
        let Some(volume_move) = &mut self.volume_move else { return };
        if let Some(part) = volume_move.part_of(copy)
            && part.bytes != bytes
        {
            part.bytes = bytes;
            cx.changed = true;
        }
    }

    /// Handles the result of an attempt to copy volumes.
    pub(super) fn copied(&mut self, cx: &mut Context<'_>, attempt: u64, result: Result<(), CopyFailure>) {
        let Some(copy) = self.copies.copy_of(attempt) else { return };
        let Some(volume_move) = &mut self.volume_move else { return };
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

    /// Returns whether a request is the order for a target of the current move.
    pub(crate) fn orders_target(&self, request: RequestId) -> bool {
        let Some(volume_move) = &self.volume_move else { return false };
        volume_move.parts.iter().any(|part| part.has_ordered(request))
    }

    /// Handles a message about the order for a target of the current move.
    pub(crate) fn target_news(&mut self, cx: &mut Context<'_>, request: RequestId, message: &ToOrchestrator) {
        let Some(VolumeMove { intent, parts, stopped_before, .. }) = self.volume_move.as_deref_mut() else { return };
        for part in parts.iter_mut().filter(|part| part.has_ordered(request)) {
            part.order_news(cx, &self.set, intent, message);
        }

        // Unlike a provider that reboots, a provider that has taken its machine back won't return soon. Don't keep
        // the services stopped while waiting for it.
        let is_taken_back = matches!(message, ToOrchestrator::Ended { reason: EndReason::Released, .. });
        let is_restore = parts.iter().any(|part| part.backup.is_some());
        if is_taken_back && self.set.stopped() != *stopped_before && !is_restore {
            self.cancel_move(cx, "the new provider has taken its machine back: try again later");
        }
    }

    /// Returns the status of a move, with the progress of its running copies.
    pub(super) fn move_progress(&self) -> Option<String> {
        let status = self.move_status()?;

        let mut done = 0;
        let mut total = 0;
        for part in self.volume_move.iter().flat_map(|volume_move| &volume_move.parts) {
            if part.next_copy(&self.set, &self.placer.visits).is_some() {
                let (done_bytes, total_bytes) = part.bytes;
                done += done_bytes >> 20;
                total += total_bytes >> 20;
            }
        }

        if total == 0 {
            return Some(status.to_owned());
        }
        Some(format!("{status} ({} of {total} MiB)", done.min(total)))
    }

    /// Returns the current step of a move, or why the latest move has failed.
    pub(super) fn move_status(&self) -> Option<&str> {
        let Some(volume_move) = &self.volume_move else {
            return if self.set.is_live() { self.move_failure.as_deref() } else { None };
        };
        if volume_move.blocked_since.is_some()
            && let Some(obstacle) = volume_move.parts.iter().find_map(|part| part.obstacle.as_deref())
        {
            return Some(obstacle);
        }

        Some(if volume_move.parts.iter().all(|part| part.target.is_none()) {
            "reserving room for a copy of the volumes"
        } else if self.set.stopped() == volume_move.stopped_before {
            "copying the volumes"
        } else {
            "stopped until the last changes to its volumes have been copied"
        })
    }
}

/// Tells the user how to delete the copies that earlier moves have left behind. These copies take the room that a move
/// back to the same provider needs.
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

/// Returns the revision that stops the services that still use the volumes to be copied, or `None` if no service does.
fn revision_to_stop(set: &ReplicaSet, parts: &[Part]) -> Result<Option<Revision>, Refusal> {
    let mut names = Vec::new();
    let unfinished = parts.iter().filter(|part| part.progress() < Copied::All);
    for source in unfinished.flat_map(|part| &part.sources) {
        if let Ok(holding) = set.holding(source.place.into())
            && holding.replica.is_some()
            && let Some(component) = set.user_of(&holding)
        {
            names.extend(component.service_names().into_iter().map(str::to_owned));
        }
    }

    if names.is_empty() {
        return Ok(None);
    }
    Revision::stop(set, &names).map(Some)
}
