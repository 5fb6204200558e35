//! Jobs with more completions than run at the same time: their pods become the tasks of one workload.
//!
//! Such a Job that cannot have tasks is refused, because its pods would all run at once.

use intent::{MAX_REPLICAS, MAX_SLOTS};
use k8s_openapi::api::core::v1::{DownwardAPIVolumeFile, Volume};
use kernel::Span;
use rear_proto::{
    tasks::{MAX_TASKS, NUMBER_PLACEHOLDER},
    workload::Restart,
};

use crate::{
    batch::Batch,
    variables::is_index,
    volumes::all_mounts,
    workloads::{Template, equal},
};

/// The longest name of a workload with tasks that an intent accepts.
const MAX_JOB_NAME: usize = 50;

impl Batch {
    /// Makes the pods of a template tasks.
    fn apply(self, template: &mut Template) {
        let Self { at, tasks, parallelism, retries } = self;
        let text = format!("too many completions ({}): use at most {MAX_TASKS}", tasks.count);
        at.refuse_if(tasks.count > MAX_TASKS, "completions", &text);
        let wanted = parallelism.min(tasks.count);
        let slots = u16::try_from(wanted).unwrap_or(MAX_SLOTS).clamp(1, MAX_SLOTS);
        let text = format!("at most {slots} pods run at the same time, not {wanted}");
        at.note_if(wanted > slots.into(), "parallelism", &text);
        if tasks.indexed {
            // Kubernetes, too, names the machine after the index.
            template.spec.hostname = None;
        }
        let seconds = template.spec.active_deadline_seconds.and_then(|seconds| u64::try_from(seconds).ok());
        template.wall = seconds.map(Span::secs);
        template.restart = if retries == 0 { Restart::Never } else { Restart::OnFailure };
        template.instances = vec![equal(&template.name, slots)];
        (template.retries, template.tasks) = (Some(retries), Some(tasks));
    }

    /// Refuses a Job that cannot have tasks.
    fn refuse(&self, Obstacle { why, remedy }: Obstacle) {
        let count = self.tasks.count;
        if self.needs_tasks() {
            let text = format!(
                "{count} completions are too many to run at once, and this Job can't run its pods in turn because \
                 {why}: {remedy}, or use at most {MAX_REPLICAS} completions"
            );
            self.at.field("completions").refuse(text);
        } else {
            let text = format!(
                "this Job can't run its pods in turn because {why}: {remedy}, or set parallelism to {count} if they \
                 may all run at once"
            );
            self.at.field("parallelism").refuse(text);
        }
    }
}

/// The reason for which a Job cannot have tasks.
#[derive(Debug, Clone, Copy)]
struct Obstacle {
    why: &'static str,
    remedy: &'static str,
}

/// Gives tasks to one Job of an application: the first of those that need them, or else the first that can have them.
pub(crate) fn choose_tasks(templates: &mut [Template]) {
    let mut batches: Vec<_> = templates
        .iter_mut()
        .enumerate()
        .filter_map(|(index, template)| Some((index, template.batch.take()?)))
        .collect();
    batches.sort_by_key(|(_, batch)| !batch.needs_tasks());
    for (index, batch) in batches {
        match obstacle(&templates[index], templates) {
            Some(obstacle) => batch.refuse(obstacle),
            None => batch.apply(&mut templates[index]),
        }
    }
}

fn obstacle(job: &Template, all: &[Template]) -> Option<Obstacle> {
    let is_mounted = |volume: &&Volume| all_mounts(job).any(|mount| mount.name == volume.name);
    let volumes = || job.spec.volumes.iter().flatten().filter(is_mounted);
    let containers = job.spec.containers.iter().chain(job.spec.init_containers.iter().flatten());
    let mut words = containers.flat_map(|container| container.command.iter().chain(&container.args).flatten());
    // Slots and tasks add numbers to the name.
    let is_namesake = |other: &Template| {
        let is_number = |rest: &str| rest.strip_prefix('-').is_some_and(|rest| rest.parse::<u32>().is_ok());
        !std::ptr::eq(other, job)
            && other.name.strip_prefix(&job.name).is_some_and(|suffix| suffix.is_empty() || is_number(suffix))
    };
    let (why, remedy) = if job.schedule.is_some() {
        ("it has a schedule", "submit it as a Job")
    } else if volumes().any(|volume| volume.persistent_volume_claim.is_some()) {
        ("its pods have persistent volumes", "use emptyDir")
    } else if volumes().flat_map(facts).filter_map(|file| file.field_ref.as_ref()).any(is_index) {
        ("its pods read their index from a file", "use the variable JOB_COMPLETION_INDEX")
    } else if job.subdomain.is_some() {
        ("its pods reach each other by name", "remove the subdomain")
    } else if words.any(|word| word.contains(NUMBER_PLACEHOLDER)) {
        ("its command contains '{#}', which stands for the number of a task", "move that text into a script")
    } else if job.name.len() > MAX_JOB_NAME {
        ("its name is too long to append task numbers to", "shorten it")
    } else if all.iter().any(is_namesake) {
        ("another workload has the same name as this Job or one of its pods", "rename one of them")
    } else if all.iter().any(|other| other.tasks.is_some()) {
        ("only one Job in a workload can do so", "submit this Job as a workload of its own")
    } else {
        return None;
    };
    Some(Obstacle { why, remedy })
}

/// Returns the files of a volume that contain facts about the pod.
fn facts(volume: &Volume) -> impl Iterator<Item = &DownwardAPIVolumeFile> {
    let sources = volume.projected.iter().flat_map(|projected| projected.sources.iter().flatten());
    let projected = sources.filter_map(|source| source.downward_api.as_ref()?.items.as_ref());
    volume.downward_api.iter().filter_map(|source| source.items.as_ref()).chain(projected).flatten()
}
