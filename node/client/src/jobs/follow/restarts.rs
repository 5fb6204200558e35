//! Marks the places in a task's output where it was interrupted, and where it started again.

use daemon_schema::TaskResult;

use super::{Follower, View};
use crate::text::full_name;

impl<V: View> Follower<V> {
    /// Notes that the single task's output continues with that of a run.
    pub(super) fn mark_start(&mut self, run: u64) {
        let is_new = self.runs.insert(run);
        if is_new && self.runs.len() > 1 {
            self.view.inform(&self.job, "the task starts again here; output that repeats the lines above is left out");
        }
    }

    pub(super) fn mark_result(&mut self, result: &TaskResult) {
        // The node gives a run that was lost with its provider a new id.
        if result.archive.is_none() && result.failure.is_some() && !self.runs.is_empty() {
            return;
        }
        self.mark_start(result.run);
    }

    pub(super) fn note_interruption(&mut self, result: &TaskResult) {
        if self.single.is_some() {
            self.view.note(&self.job, "the task was interrupted here");
        }
        if result.resumable || self.tasks().ended || !self.plan.has_summary {
            return;
        }
        let name = full_name(&self.job);
        let is_kept = result.archive.is_some() && result.node.is_some();
        let remedy = if is_kept {
            format!(
                "its files are kept: to continue from them, run `tombolo job stop {name}` and `tombolo job retry {name} --resume`"
            )
        } else {
            "with --resume, it would continue in its working folder".to_owned()
        };
        let note = format!("an interrupted task starts over when it runs again; {remedy}");
        let is_new = self.notes.insert(note.clone());
        if is_new {
            self.view.note(&self.job, &note);
        }
    }
}
