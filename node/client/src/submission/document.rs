//! A workload from an intent file, a compose file or Kubernetes manifests.

use std::path::{Path, PathBuf};

use documents::{Described, Origin};
use system::home;

use super::draft::{Draft, JobDraft, TaskValues};
use crate::{
    jobs::{input::Sources, record},
    packages::Packages,
};

pub struct Document {
    pub described: Described,
    /// The folder to which its paths are relative.
    pub folder: PathBuf,
    /// The WebAssembly components that it runs.
    pub components: Vec<Vec<u8>>,
    pub packages: Option<Packages>,
}

impl Document {
    pub(super) fn draft(self) -> Draft {
        let Self { described, folder, components, packages } = self;
        let Described { intent, bundles, origin, sent, .. } = described;
        let job = match &origin {
            Origin::Job { files, .. } => {
                let paths = files.sources.iter().map(|source| home::expand(Path::new(source))).collect();
                let job = JobDraft {
                    sources: Sources { paths, follow_links: files.follows_links },
                    record: record::new_origin(String::new(), files.each.clone(), record::variables(&intent)),
                    ..JobDraft::default()
                };
                Some((job, TaskValues::Each { needs_storage: files.needs_storage }))
            }
            Origin::Intent | Origin::Application { .. } => None,
        };
        Draft { origin, folder, packages, components, bundles, sent, job, ..Draft::new(intent) }
    }
}
