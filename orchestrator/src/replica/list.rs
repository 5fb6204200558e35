//! The list of an intent's replicas, and the stored rows of the replicas that have ended.

use std::ops::{Index, IndexMut};

use kernel::{IntentId, RequestId};
use rear_proto::{
    RecordError, Row, Table, record,
    workload::{LogLine, Status},
};

use super::{exit::ReplicaExit, state::Replica};
use crate::{context::Context, messages::Effect};

/// Maximum number of bytes for the logs of all ended and stopped runs together. Beyond that, the logs of the oldest
/// intents are shortened to their last lines, and then dropped.
pub(crate) const MAX_LOG_BYTES: usize = 16 << 20;

/// Number of lines in a shortened log.
pub(crate) const SHORT_LOG: usize = 100;

/// Maximum number of bytes in a shortened log. A thousand such logs fit in `MAX_LOG_BYTES`.
pub(super) const SHORT_LOG_BYTES: usize = 16 << 10;

/// The memory that a line uses besides its text. This matters because many workloads print short lines.
const LINE_BYTES: usize = 64;

/// The replicas of an intent. Their indexes only change when an update replaces the whole list.
#[derive(Debug, Default)]
pub(crate) struct Replicas {
    list: Vec<Replica>,
    /// Replicas whose exit status must still be written to disk.
    unsaved_exits: Vec<usize>,
}

kernel::rebase!(Replicas: list);

impl Replicas {
    pub(super) const fn new(list: Vec<Replica>) -> Self {
        Self { list, unsaved_exits: Vec::new() }
    }

    pub(super) fn take(&mut self) -> Vec<Replica> {
        std::mem::take(&mut self.list)
    }

    pub(crate) const fn len(&self) -> usize {
        self.list.len()
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    pub(crate) fn get(&self, index: usize) -> Option<&Replica> {
        self.list.get(index)
    }

    pub(super) fn get_mut(&mut self, index: usize) -> Option<&mut Replica> {
        self.list.get_mut(index)
    }

    pub(crate) fn iter(&self) -> std::slice::Iter<'_, Replica> {
        self.list.iter()
    }

    pub(crate) fn iter_mut(&mut self) -> std::slice::IterMut<'_, Replica> {
        self.list.iter_mut()
    }

    /// Has all exit statuses written again, because the indexes in their keys have changed.
    pub(super) fn mark_exits_unsaved(&mut self) {
        self.unsaved_exits = (0..self.len()).filter(|index| self[*index].exit.is_some()).collect();
    }

    /// Returns the replicas that views show, with their indexes.
    ///
    /// Of a job's slots, only those with a place are shown. If no slot has a place, a single slot stands for the job.
    pub(crate) fn shown(&self) -> impl Iterator<Item = (usize, &Replica)> {
        let representative_slot = if self.placed_slots() == 0 {
            let first_open = self.slots().find(|index| !self.list[*index].is_closed_slot());
            first_open.or_else(|| self.slots().next())
        } else {
            None
        };

        self.list.iter().enumerate().filter(move |(index, replica)| {
            !replica.is_slot() || replica.on().is_some() || representative_slot == Some(*index)
        })
    }

    /// Returns whether a replica waits for or depends on this request.
    pub(crate) fn is_current(&self, index: usize, request: RequestId) -> bool {
        self.list.get(index).is_some_and(|replica| replica.request() == Some(request))
    }

    /// Records the end of a replica.
    pub(super) fn note_exit(&mut self, index: usize, status: Status, lines: Vec<LogLine>) {
        let node = self[index].place().map(|place| place.node);
        self[index].exit = Some(ReplicaExit { status, node, lines });
        self.unsaved_exits.push(index);
    }

    /// Returns the memory that the logs of the ended replicas use.
    pub(crate) fn log_bytes(&self) -> usize {
        let exits = self.list.iter().filter_map(|replica| replica.exit.as_ref());
        exits.map(|exit| memory_of(&exit.lines)).sum()
    }

    /// Keeps only the last `lines` of each ended replica's log, to make space for other intents.
    pub(crate) fn shorten_logs(&mut self, cx: &mut Context<'_>, lines: usize) {
        for (index, replica) in self.list.iter_mut().enumerate() {
            let Some(exit) = replica.exit.as_mut() else { continue };
            let size_before = log_size(&exit.lines);
            LogLine::keep_last(&mut exit.lines, lines, SHORT_LOG_BYTES);
            if log_size(&exit.lines) != size_before {
                self.unsaved_exits.push(index);
                cx.mark_changed();
            }
        }
    }

    /// Writes the exit statuses that are new or changed.
    pub(crate) fn save_exits(&mut self, cx: &mut Context<'_>) {
        for index in std::mem::take(&mut self.unsaved_exits) {
            let replica = &self.list[index];
            // A slot needs no row of its own, because the job's row says how its slots have ended.
            if let Some(exit) = &replica.exit
                && replica.slot.is_none()
            {
                cx.emit(Effect::Keep(Row::put(Table::Ended, exit_key(&cx.intent, index), exit)));
            }
        }
    }

    /// Deletes the rows of the replicas that have ended.
    pub(crate) fn drop_exits(&self, cx: &mut Context<'_>) {
        for (index, replica) in self.list.iter().enumerate() {
            if replica.exit.is_some() && !replica.is_slot() {
                cx.emit(Effect::Keep(Row::drop(Table::Ended, exit_key(&cx.intent, index))));
            }
        }
    }

    /// Restores a replica's exit status from its row.
    ///
    /// # Errors
    /// If the record can't be read.
    pub(crate) fn restore_exit(&mut self, index: usize, bytes: &[u8]) -> Result<(), RecordError> {
        let exit: ReplicaExit = record::decode(Table::Ended, bytes)?;
        if let Some(replica) = self.list.get_mut(index) {
            replica.exit = Some(exit);
        }
        Ok(())
    }
}

impl Index<usize> for Replicas {
    type Output = Replica;

    fn index(&self, index: usize) -> &Replica {
        &self.list[index]
    }
}

impl IndexMut<usize> for Replicas {
    fn index_mut(&mut self, index: usize) -> &mut Replica {
        &mut self.list[index]
    }
}

/// Returns the key of the row with a replica's exit status.
pub(super) fn exit_key(intent: &IntentId, replica: usize) -> Vec<u8> {
    let number = u16::try_from(replica).unwrap_or(u16::MAX);
    [intent.as_bytes(), &number.to_le_bytes()].concat()
}

/// Parses the key of a row with an exit status into the intent and the replica's index.
///
/// # Errors
/// If the key names no replica.
pub(crate) fn replica_of(key: &[u8]) -> Result<(IntentId, usize), RecordError> {
    if let Some((id, index)) = key.split_first_chunk()
        && let Ok(index) = <[u8; 2]>::try_from(index)
    {
        return Ok((IntentId(*id), usize::from(u16::from_le_bytes(index))));
    }

    let why = format!("a database key of {} bytes is not valid for a replica", key.len());
    Err(RecordError { table: Table::Ended.name(), why })
}

/// Returns the bytes of memory that the lines use.
pub(super) fn memory_of(lines: &[LogLine]) -> usize {
    lines.iter().map(|line| line.text.len() + LINE_BYTES).sum()
}

/// Returns the number of lines and the length of the first line, which together show whether a log was shortened.
pub(super) fn log_size(lines: &[LogLine]) -> (usize, usize) {
    (lines.len(), lines.first().map_or(0, |line| line.text.len()))
}
