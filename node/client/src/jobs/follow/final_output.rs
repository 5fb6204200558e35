//! Makes sure that the output of abandoned runs doesn't pass for the result of a single task.

use super::{Follower, MAX_NOTES, View};
use crate::{
    jobs::unpacking::Uses,
    text::{Cell as _, full_name},
};

impl<V: View> Follower<V> {
    /// Rewrites a file that differs from the task's final output, or else warns about the difference.
    pub(super) async fn correct_output(&mut self) -> anyhow::Result<()> {
        let Some(result) = self.last.take().filter(|_| self.unreadable.is_empty()) else { return Ok(()) };
        // The output of earlier runs is all that is left of a task that was cut short.
        let is_final = result.failure.is_none() || self.tasks().ended && !result.interrupted && result.whole_output;
        let mut printer = std::mem::take(&mut self.unpacker.printer);
        printer.begin(result.run);
        if !is_final || printer.runs < 2 || !self.view.is_kept() {
            return Ok(());
        }
        let is_exact = printer.transcripts.map_or(Ok(true), |[output, _]| output.finish())?;
        if result.whole_output
            && let Some(streams) = self.view.rewind(is_exact)?
        {
            self.read(&result, Uses { streams, files: false }).await?;
            let notes = result.notes.iter().take(MAX_NOTES).filter(|_| streams[1] && self.plan.has_summary);
            notes.for_each(|note| self.view.note(&self.job, &note.cell()));
        } else if !is_exact {
            let remedy = if result.whole_output {
                format!(
                    "`tombolo job logs {}/{} > FILE` saves only the output of the last run",
                    full_name(&self.job),
                    result.task
                )
            } else {
                "an older version of Tombolo ran the task, so check the output for repeated or missing lines".to_owned()
            };
            self.view.note(
                &self.job,
                &format!(
                    "the task ran more than once, and the output printed so far differs from that of its last run; \
                     {remedy}"
                ),
            );
            self.has_stale_output = true;
        }
        Ok(())
    }
}
