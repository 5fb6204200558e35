//! The list of an intent's replicas, and the rows of those that have ended.

use std::ops::{Index, IndexMut};

use kernel::{IntentId, RequestId};
use rear_proto::{
    RecordError, Row, Table, record,
    workload::{LogLine, Status},
};

use super::{
    exit::{ExitRecord, ReplicaExit},
    state::Replica,
};
use crate::{context::Context, messages::Effect};

/// Maximum number of bytes for the logs of all ended replicas together. Beyond that, the oldest intents keep only the last lines,
/// and then none.
pub(crate) const MAX_LOG_BYTES: usize = 16 << 20;

/// The lines that they keep, and the most bytes of these: a thousand of such logs are within the maximum.
pub(crate) const SHORT_LOG: usize = 100;

const SHORT_LOG_BYTES: usize = 16 << 10;

/// Memory of a line besides its text, since many workloads print short lines.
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

    pub(super) fn iter_mut(&mut self) -> std::slice::IterMut<'_, Replica> {
        self.list.iter_mut()
    }

    /// Has all exit statuses written again, because the indexes in their keys have changed.
    pub(super) fn mark_exits_unsaved(&mut self) {
        self.unsaved_exits = (0..self.len()).filter(|index| self[*index].exit.is_some()).collect();
    }

    /// Returns the replicas that views show: of the slots of a job, those that have a place, or else one.
    pub(crate) fn shown(&self) -> impl Iterator<Item = (usize, &Replica)> {
        let open = self.slots().find(|index| !self.list[*index].is_closed_slot());
        let single = open.or_else(|| self.slots().next()).filter(|_| self.placed_slots() == 0);
        let replicas = self.list.iter().enumerate();
        replicas.filter(move |(index, it)| !it.is_slot() || it.on().is_some() || single == Some(*index))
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

    /// Returns the memory that the logs of its ended replicas use.
    pub(crate) fn log_bytes(&self) -> usize {
        let exits = self.list.iter().filter_map(|replica| replica.exit.as_ref());
        exits.flat_map(|exit| &exit.lines).map(|line| line.text.len() + LINE_BYTES).sum()
    }

    /// Keeps only the last lines of its replicas' logs, to make space for other intents.
    pub(crate) fn shorten_logs(&mut self, cx: &mut Context<'_>, lines: usize) {
        for (index, replica) in self.list.iter_mut().enumerate() {
            let Some(exit) = replica.exit.as_mut() else { continue };
            let size = |lines: &[LogLine]| (lines.len(), lines.first().map_or(0, |line| line.text.len()));
            let before = size(&exit.lines);
            LogLine::keep_last(&mut exit.lines, lines, SHORT_LOG_BYTES);
            if size(&exit.lines) != before {
                self.unsaved_exits.push(index);
                cx.mark_changed();
            }
        }
    }

    /// Writes the exit statuses that are new or changed.
    pub(crate) fn save_exits(&mut self, cx: &mut Context<'_>) {
        for index in std::mem::take(&mut self.unsaved_exits) {
            // The row of a job has the end of its slots.
            if let (Some(exit), None) = (&self.list[index].exit, &self.list[index].slot) {
                cx.emit(Effect::Keep(Row::put(
                    Table::Ended,
                    exit_key(&cx.intent, index),
                    &ExitRecord::from(exit.clone()),
                )));
            }
        }
    }

    /// Deletes the rows of the replicas that have ended.
    pub(crate) fn drop_exits(&self, cx: &mut Context<'_>) {
        for (index, _) in self.list.iter().enumerate().filter(|(_, it)| it.exit.is_some() && !it.is_slot()) {
            cx.emit(Effect::Keep(Row::drop(Table::Ended, exit_key(&cx.intent, index))));
        }
    }

    /// Restores a replica's exit status from its row.
    ///
    /// # Errors
    /// If the record can't be read.
    pub(crate) fn restore_exit(&mut self, index: usize, bytes: &[u8]) -> Result<(), RecordError> {
        let exit: ExitRecord = record::decode(Table::Ended, bytes)?;
        if let Some(replica) = self.list.get_mut(index) {
            replica.exit = Some(exit.into());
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

/// Parses the key of such a row.
///
/// # Errors
/// If it names no replica.
pub(crate) fn replica_of(key: &[u8]) -> Result<(IntentId, usize), RecordError> {
    let names = key.split_first_chunk().and_then(|(id, number)| {
        let number = <[u8; 2]>::try_from(number).ok()?;
        Some((IntentId(*id), usize::from(u16::from_le_bytes(number))))
    });
    let why = || format!("a database key of {} bytes is not valid for a replica", key.len());
    names.ok_or_else(|| RecordError { table: Table::Ended.name(), why: why() })
}
