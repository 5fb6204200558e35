//! What the administrators of providers do about their borrowers' data: they restore backups, and in the end delete what would
//! stay forever.

use agent::Command;
use kernel::{Key, Span};
use rear_proto::Table;

use super::{ScheduledEvent, World};
use crate::{
    plan::{FaultAct, NodeNo},
    scenario::{Program, Range},
};

/// The age of a backup when it is needed: some know all volumes of their node, others none.
const BACKUP_AGE: Range<Span> = Range { least: Span::secs(1), most: Span::secs(120) };
/// The time between two looks at the kept data, once all faults have ended.
pub(super) const CLEAN_INTERVAL: Span = Span::secs(60);

impl World {
    /// Schedules a backup before each lost disk of a provider in a world with databases. A node with users has none: it would
    /// bring back the intents that they have deleted.
    pub(super) fn plan_backups(&mut self, from: Span) {
        if !self.plan.arrivals.iter().any(|arrival| arrival.program == Program::Database) {
            return;
        }
        for planned in self.plan.acts.clone() {
            if let FaultAct::LostDisk { node, .. } = planned.act
                && !self.plan.nodes[node as usize].offers.is_empty()
                && !self.plan.arrivals.iter().any(|arrival| arrival.node == node)
            {
                let at = from.plus(planned.at.minus(BACKUP_AGE.draw(&mut self.rng)));
                self.schedule_after(at, ScheduledEvent::Backup { node });
            }
        }
    }

    /// Copies a node's rows, from which the fault `LostDisk` then restores it.
    pub fn back_up(&mut self, node: NodeNo) {
        self.note(|world| format!("{} is backed up", world.name(node)));
        let disk = &mut self.node_mut(node).disk;
        disk.backup = Some(disk.rows.clone());
    }

    /// Replaces the lost disk of a node that is down, from its backup if it has one.
    pub(super) fn replace_disk(&mut self, node: NodeNo) {
        let state = &mut self.nodes[node as usize];
        let Some(backup) = &state.disk.backup else {
            // The key and the proof of membership are stored elsewhere.
            state.disk.rows.delete_all_except(Table::Membership);
            return state.volumes.clear();
        };
        state.disk.rows = backup.clone();
        state.disk.restore = Some(Key(u128::from(self.rng.number()).to_le_bytes()));
        // A backup has no volumes, but they are usually on another disk.
        if self.rng.below(4) == 0 {
            state.volumes.clear();
        }
        self.note(|world| format!("{} is restored, with {} volumes", world.name(node), world.volumes(node).count()));
    }

    /// Returns whether a node was ever restored from a backup.
    pub(crate) fn is_restored(&self, node: NodeNo) -> bool {
        self.node(node).disk.restore.is_some()
    }

    /// Deletes the data that never expires, because it is overdue or unknown.
    pub(super) fn clean_up(&mut self) {
        for node in 0..self.count() {
            let kept = self.managers(node).into_iter().flat_map(|managers| managers.rear.kept());
            let stays = |allocation: &&rear::Allocation| {
                allocation.kept.is_some_and(|kept| kept.expiry == rear::Expiry::Never || kept.is_overdue())
            };
            for id in kept.filter(stays).map(|allocation| allocation.id).collect::<Vec<_>>() {
                self.command(node, Command::ReleaseWithData(id.0), None);
            }
        }
        self.schedule_after(CLEAN_INTERVAL, ScheduledEvent::CleanUp);
    }
}
