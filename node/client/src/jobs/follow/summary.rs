//! The end of following a job: the last notes, and its removal.

use anyhow::Context as _;
use daemon_schema::Results;

use super::{Follower, View};
use crate::{
    jobs::stored,
    routes,
    text::{Cell as _, count, full_name, size},
};

impl<V: View> Follower<V> {
    pub fn note_files(&mut self) {
        let has_all = self.tasks().ended && self.plan.selection.ranges.is_empty() && self.ensure_complete().is_ok();
        let has_other_files = self.has_checkpoints && stored::unique_files(&self.checkpoints).files > 0;
        let may_be_empty = self.unreadable.is_empty() && !has_other_files;
        let notes = match (&self.unpacker.writer, self.unpacker.unfetched) {
            (Some(writer), _) if writer.table.is_empty() && !self.plan.waits && may_be_empty => {
                let advice =
                    if self.tasks().running.is_empty() { "" } else { "; --follow gets the outputs of running tasks" };
                [format!("there are no results to write{advice}")].into_iter().chain(writer.notes(has_all)).collect()
            }
            (Some(writer), _) => writer.notes(has_all),
            (None, (0, _)) => Vec::new(),
            (None, (files, bytes)) => {
                let files = count(files, "new file");
                let name = full_name(&self.job);
                vec![format!(
                    "{files}, {}: run `tombolo job fetch {name}` to download the results to this folder",
                    size(bytes)
                )]
            }
        };
        notes.iter().for_each(|note| self.view.note(&self.job, note));
        if !self.plan.removes {
            self.note_kept();
        }
    }

    /// Names the files that only the node has.
    fn note_kept(&mut self) {
        let unique = stored::unique_files(&self.checkpoints);
        let tasks = self.tasks();
        if unique.files == 0 || !tasks.unfetched || !self.plan.has_summary && !self.plan.writes {
            return;
        }
        let files = stored::describe(&unique);
        if self.has_checkpoints {
            self.view.inform(&self.job, &format!("also wrote {files}"));
        } else {
            let name = full_name(&self.job);
            let note =
                format!("left {files} besides its outputs: run `tombolo job fetch {name} --all` to download them");
            self.view.note(&self.job, &note);
        }
    }

    /// Says how the unfinished tasks can run again.
    pub fn retry_advice(&self) -> String {
        stored::retry_advice(&full_name(&self.job), &self.checkpoints)
    }

    /// Fails if the command would wait for a job that only starts once the user has retried an earlier one.
    pub(super) fn ensure_unblocked(&self) -> anyhow::Result<()> {
        let blocked = self.job.tasks.as_ref().and_then(|tasks| tasks.blocked.as_ref());
        let Some(reason) = blocked.filter(|_| self.plan.waits) else { return Ok(()) };
        let name = full_name(&self.job);
        anyhow::bail!(
            "{name} can't start yet: {}. Then follow it with `tombolo job attach {name}`, or remove it now with \
             `tombolo delete {name}`",
            reason.cell()
        )
    }

    /// Fails unless the result of every selected task that has ended was delivered.
    pub fn ensure_complete(&self) -> anyhow::Result<()> {
        let name = full_name(&self.job);
        stored::ensure_complete(&name, &self.missing)?;
        let absent = self.unreadable.len() + self.expected.saturating_sub(self.succeeded.len());
        anyhow::ensure!(
            absent == 0,
            "could not fetch {}: run `tombolo job fetch {name}` to try again, here or in another folder",
            count(absent, "result")
        );
        Ok(())
    }

    /// Returns whether the latest result has all that a checkpoint could have. That of a later run that was lost or couldn't start
    /// doesn't.
    async fn supersedes_checkpoint(&mut self) -> anyhow::Result<bool> {
        let Results { results, more, .. } =
            self.client.read(routes::results(self.job.id).with_query("after", 0)).await?;
        let Some((last, earlier)) = results.split_last().filter(|_| !more) else { return Ok(false) };
        let has_exited = last.failure.as_ref().is_none_or(|failure| failure.exit_code.is_some());
        // A run whose worker was killed has lost its output along with its files.
        Ok(last.whole_output && !last.incomplete && (earlier.is_empty() || has_exited))
    }

    /// Deletes the job, unless that would lose something. Returns whether it has.
    pub async fn remove(&mut self) -> anyhow::Result<bool> {
        let tasks = self.tasks();
        let name = full_name(&self.job);
        let stored = stored::parse(self.client.get(stored::route(self.job.id, None)).await)?;
        let has_checkpoint = stored.checkpoints.iter().any(|checkpoint| checkpoint.resumes);
        // Nobody resumes a shell whose files have been written.
        let reason = if tasks.succeeded + tasks.failed < tasks.count && !tasks.is_shell {
            "it has unfinished tasks"
        } else if let Some(later) = &tasks.awaited_by {
            &format!("{} is waiting for its results", later.cell())
        } else if tasks.uncollected {
            &format!("a provider still has some of its files, which `tombolo job retry {name}` collects")
        } else if self.unpacker.unfetched.0 > 0 {
            "its files haven't been fetched"
        } else if self.unpacker.writer.as_ref().is_some_and(|writer| !writer.remarks.left_out.is_empty()) {
            "some of its files were left out"
        } else if self.has_stale_output {
            "you may still need the output of its task's last run"
        } else if has_checkpoint && !tasks.is_shell {
            "a task has a checkpoint"
        } else if has_checkpoint && !self.supersedes_checkpoint().await? {
            &format!("its checkpoint may have more files, which `tombolo job fetch {name} --checkpoint` downloads")
        } else {
            let deleted = self.client.now().delete(routes::delete_intent(self.job.id)).await;
            deleted.with_context(|| format!("wrote the results of {name}, but cannot remove the job"))?;
            let unique = stored::unique_files(&stored.checkpoints);
            if unique.files > 0 && !tasks.is_shell {
                self.view.note(&self.job, &format!("removed, with {} besides its outputs", stored::describe(&unique)));
            }
            return Ok(true);
        };
        self.note_kept();
        self.view.note(
            &self.job,
            &format!("not removed, because {reason}; run `tombolo delete {name} --delete-data` to remove it"),
        );
        Ok(false)
    }
}
