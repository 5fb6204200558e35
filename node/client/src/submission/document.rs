//! A workload from an intent file, a compose file or Kubernetes manifests.

use std::path::{Path, PathBuf};

use anyhow::bail;
use documents::{Described, Origin};
use layout::hidden_names;
use orchestrator::intent::Intent;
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
    pub(super) fn draft(self) -> anyhow::Result<Draft> {
        let Self { described, folder, components, packages } = self;
        let Described { intent, bundles, origin, sent, .. } = described;
        refuse_hidden_values(&intent, &origin)?;
        let job = match &origin {
            Origin::Job { files, .. } => {
                let paths = files.sources.iter().map(|source| home::expand(Path::new(source))).collect();
                let job = JobDraft {
                    sources: Sources { paths, follow_links: files.follows_links, ..Sources::default() },
                    record: record::new_origin(String::new(), files.each.clone(), record::variables(&intent)),
                    ..JobDraft::default()
                };
                Some((job, TaskValues::Each { needs_storage: files.needs_storage }))
            }
            Origin::Intent | Origin::Application { .. } => None,
        };
        Ok(Draft { origin, folder, packages, components, bundles, sent, job, ..Draft::new(intent) })
    }
}

/// A job's record is an intent file too, but has markers in place of secrets.
fn refuse_hidden_values(intent: &Intent, origin: &Origin) -> anyhow::Result<()> {
    let text = match origin {
        Origin::Job { files, .. } => serde_json::to_string(&(intent, &files.each))?,
        Origin::Intent => serde_json::to_string(intent)?,
        Origin::Application { .. } => return Ok(()),
    };
    if let Some(name) = hidden_names(&text).next() {
        bail!(
            "the file has the marker <hidden:{name}> in place of a value: replace it, or if the file is a job's record, \
             pass it to `tombolo job rerun` with -e {name}"
        );
    }
    Ok(())
}
