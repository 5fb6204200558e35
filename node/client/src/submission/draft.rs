//! What every kind of request becomes: an intent, with the things on this machine that it names.

use std::path::PathBuf;

use compose::Sent;
use daemon_schema::JobOrigin;
use documents::Origin;
use orchestrator::intent::Intent;
use worker::values::Values;

use super::comparison::Comparison;
use crate::{
    jobs::{after::EarlierJobs, input::Sources, mounts::Mount, packages::DefaultImage},
    packages::Packages,
};

pub(super) struct Draft {
    pub(super) intent: Intent,
    pub(super) origin: Origin,
    /// Whether its name is a default, whose number the node may raise.
    pub(super) may_rename: bool,
    /// The folder to which the paths of its input, values and image archives are relative.
    pub(super) folder: PathBuf,
    /// Whether images of this machine count for the intent's references.
    pub(super) uses_local_images: bool,
    pub(super) packages: Option<Packages>,
    pub(super) components: Vec<Vec<u8>>,
    pub(super) bundles: Vec<Vec<u8>>,
    /// The builds and mounts of a compose file.
    pub(super) sent: Sent,
    /// `None` unless it is a job that gets a record.
    pub(super) job: Option<(JobDraft, TaskValues)>,
}

/// The parts that only a job has.
#[derive(Default)]
pub(super) struct JobDraft {
    pub(super) sources: Sources,
    pub(super) mounts: Vec<Mount>,
    pub(super) earlier: EarlierJobs,
    /// The start of its record. Without a `program`, that is taken from the submitted intent.
    pub(super) record: JobOrigin,
    /// `None` if the user has chosen the program's image.
    pub(super) default_image: Option<DefaultImage>,
    /// Whether it is a shell that gets the usual programs.
    pub(super) brings_tools: bool,
    /// For a repeated job.
    pub(super) comparison: Option<Comparison>,
}

/// Where the tasks' values come from.
pub(super) enum TaskValues {
    /// From the sources in the record's `each`, which are yet to be read.
    Each {
        /// Whether the storage is to grow with the input.
        needs_storage: bool,
    },
    Recorded {
        values: Values,
        has_stdin: bool,
    },
}

impl Draft {
    /// Returns the draft of an intent that names nothing on this machine.
    pub(super) fn new(intent: Intent) -> Self {
        Self {
            intent,
            origin: Origin::Intent,
            may_rename: false,
            folder: PathBuf::new(),
            uses_local_images: true,
            packages: None,
            components: Vec::new(),
            bundles: Vec::new(),
            sent: Sent::default(),
            job: None,
        }
    }
}
