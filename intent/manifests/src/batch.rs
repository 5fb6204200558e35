//! Reads the tasks that a Job asks for.

use intent::{MAX_REPLICAS, MAX_RETRIES, Tasks};
use k8s_openapi::api::batch::v1::JobSpec;
use kernel::Span;

use crate::report::At;

/// How often Kubernetes starts a failed job again, if the job doesn't say it.
pub(crate) const RETRIES: u32 = 6;

/// The tasks that a Job asks for.
#[derive(Debug)]
pub(crate) struct Batch {
    /// The Job's specification.
    pub(crate) at: At,
    pub(crate) tasks: Tasks,
    pub(crate) parallelism: u32,
    /// The retries of each task.
    pub(crate) retries: u32,
}

impl Batch {
    /// Returns the tasks of a Job; `None` if all its pods can run at once.
    pub(crate) fn of(spec: &JobSpec, at: At) -> Option<Self> {
        let number = |number: Option<i32>| number.map(|number| u32::try_from(number).unwrap_or(0));
        let count = number(spec.completions)?;
        let parallelism = number(spec.parallelism).unwrap_or(1);
        if count <= parallelism.clamp(1, MAX_REPLICAS.into()) {
            return None;
        }
        let each = number(spec.backoff_limit_per_index);
        let backoff_limit = number(spec.backoff_limit).or_else(|| each.is_none().then_some(RETRIES));
        let tasks = Tasks {
            default_cpu: false,
            default_memory: false,
            count,
            // Without a limit, the other indexes run on after any number of failures.
            max_failures: each.map(|_| number(spec.max_failed_indexes).unwrap_or(count)),
            backoff_limit,
            deadline: spec.active_deadline_seconds.and_then(|seconds| u64::try_from(seconds).ok()).map(Span::secs),
            indexed: spec.completion_mode.as_deref() == Some("Indexed"),
            worker: None,
            sweep_of_one: false,
        };
        Some(Self { at, tasks, parallelism, retries: each.or(backoff_limit).unwrap_or(0).min(MAX_RETRIES) })
    }

    /// Returns whether it has too many pods to run them as replicas.
    pub(crate) fn needs_tasks(&self) -> bool {
        self.tasks.count > MAX_REPLICAS.into()
    }
}
