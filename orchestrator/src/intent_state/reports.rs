//! Passes the reports of executors to the parts of an intent that they concern.

use rear_proto::Refusal;

use super::IntentState;
use crate::{context::Context, messages::ExecutorReport, rollout::submissions::learn_images};

impl IntentState {
    pub(crate) fn handle_report(&mut self, cx: &mut Context<'_>, report: ExecutorReport) -> Result<(), Refusal> {
        match report {
            ExecutorReport::Copying { attempt, bytes } => self.copying(cx, attempt, bytes),
            ExecutorReport::Copied { attempt, result } => self.copied(cx, attempt, result),
            ExecutorReport::SendingFiles(request) => self.set.restart_start_checks(request),
            ExecutorReport::OpenData { access, place, writes } => {
                self.placer.visits.open(cx, &self.set, access, place, writes)?
            }
            ExecutorReport::CloseData { access } => self.placer.visits.close(cx, &mut self.set, access),
            ExecutorReport::VolumeUse { place, used } => self.set.note_use(cx, place, used),
            ExecutorReport::VolumeFetched { place, key } => self.set.note_home(cx, place, &key)?,
            ExecutorReport::ForgetVolume { place, key } => self.set.forget_volume(cx, place, &key)?,
            ExecutorReport::Address { workload, port, opened } => {
                self.endpoints.address_opened(cx, &mut self.set, &workload, &port, opened)
            }
            ExecutorReport::LearnImages(intent) => learn_images(cx, &mut self.set, &intent),
            ExecutorReport::Announced(ended) => self.job_ends.confirm(cx, ended),
            ExecutorReport::LoseResults(tasks) => {
                let (batch, set, placer) = self.job_parts()?;
                batch.lose_results(cx, set, placer, &tasks);
            }
            ExecutorReport::Gathered { original, result } => {
                let (batch, set, placer) = self.job_parts()?;
                batch.gathered(cx, set, placer, original.as_deref(), result);
            }
            ExecutorReport::Workers(all_news) => {
                let Some(batch) = &mut self.batch else { return Ok(()) };
                for (request, news) in all_news {
                    batch.slot_news(cx, &mut self.set, request, news);
                }
            }
            // A survey concerns the whole queue, so the manager handles it.
            ExecutorReport::Survey(_) => {}
        }
        Ok(())
    }
}
