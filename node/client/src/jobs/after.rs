//! Finds the jobs that a new job waits for, and refuses what wouldn't work as if the jobs ran one after another here.

use std::{
    collections::BTreeMap,
    path::{self, Path, PathBuf},
};

use daemon_schema::{ApiError, Intent, Tasks};
use kernel::IntentId;
use layout::Destinations;
use orchestrator::intent::Out;
use rear_proto::Code;

use crate::{
    Client,
    handover::{Keeper, Obstacle},
    intents::is_deleted,
    routes,
    text::full_name,
};

/// The jobs whose results a new job gets.
#[derive(Default)]
pub struct EarlierJobs {
    /// The jobs that the user has named.
    pub named: Vec<IntentId>,
    /// Those jobs, and their earlier jobs in turn.
    all: Vec<Intent>,
}

/// Why a job can't wait for another one.
#[derive(Debug, thiserror::Error)]
pub enum CannotWait {
    #[error("--after {0}: it is not a job, or has been deleted; `tombolo job list` shows your jobs")]
    NoJob(String),
    #[error(
        "your lab's node manages {0}, but this job has to stay on this node, so it can't wait for {0}: start all \
         of these jobs with --here, or fetch the results of {0} and leave it out of --after"
    )]
    AtLab(String),
    #[error(
        "the results of {job} go to {folder}, which isn't a path in the working folder: run {job} with a relative \
         folder in --out, or fetch its results and leave out --after"
    )]
    Outside { job: String, folder: String },
    #[error(
        "{path} would be read now, without the results of {job}: let your program read it from the working folder, or \
         fetch those results and leave out --after"
    )]
    ReadTooEarly { job: String, path: String },
    #[error(
        "{0} and {1} both write their tasks' folders to {2}, so one would replace the other's: give them different \
         folders in --out"
    )]
    SameFolder(String, String, String),
}

impl EarlierJobs {
    /// Finds the jobs that these names refer to now.
    pub async fn find(client: &Client, names: &[String]) -> anyhow::Result<Self> {
        let mut found = Self::default();
        let mut indirect = Vec::new();
        for name in names {
            let job: Intent = client.read(routes::intent(name)).await?;
            let Some(tasks) = job.tasks.as_ref().filter(|_| !is_deleted(&job)) else {
                return Err(CannotWait::NoJob(full_name(&job)).into());
            };
            indirect.extend_from_slice(&tasks.after);
            found.named.push(job.id);
            found.all.push(job);
        }
        while let Some(id) = indirect.pop() {
            if found.all.iter().any(|job| job.id == id) {
                continue;
            }
            match client.read(routes::intent(id)).await {
                Ok(job) if is_deleted(&job) => {}
                Ok(job) => {
                    indirect.extend(job.tasks.iter().flat_map(|tasks| &tasks.after));
                    found.all.push(job);
                }
                Err(error) if error.downcast_ref().and_then(ApiError::code) == Some(Code::NotFound) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(found)
    }

    /// Returns the names of all these jobs.
    pub fn names(&self) -> Vec<String> {
        self.all.iter().map(full_name).collect()
    }

    /// Returns what they bring home.
    pub fn outs(&self) -> Vec<Out> {
        self.all.iter().filter_map(|job| job.tasks.as_ref()).flat_map(outs).collect()
    }

    /// Checks that the new job will find all results. `read_now` has the local paths that it takes other than as input.
    pub fn check(&self, read_now: &[&Path]) -> anyhow::Result<()> {
        self.check_sweeps()?;
        for job in &self.all {
            let Some(tasks) = job.tasks.as_ref().filter(|tasks| !tasks.is_shell) else { continue };
            for results in named_results(tasks) {
                if archive::inside(&results).is_none() {
                    return Err(
                        CannotWait::Outside { job: full_name(job), folder: results.display().to_string() }.into()
                    );
                }
                let results = path::absolute(results)?;
                for written in read_now {
                    let path = path::absolute(Path::new(".").join(written))?;
                    if path.starts_with(&results) || results.starts_with(&path) {
                        return Err(CannotWait::ReadTooEarly {
                            job: full_name(job),
                            path: written.display().to_string(),
                        }
                        .into());
                    }
                }
            }
        }
        Ok(())
    }

    /// Refuses two named sweeps whose task folders have the same place.
    fn check_sweeps(&self) -> Result<(), CannotWait> {
        let mut writers = BTreeMap::new();
        for job in self.all.iter().filter(|job| self.named.contains(&job.id)) {
            let Some(tasks) = job.tasks.as_ref().filter(|tasks| tasks.is_sweep) else { continue };
            for (folder, _) in destinations(tasks).roots().into_iter().filter(|(_, has_numbered)| *has_numbered) {
                if let Some(other) = writers.insert(folder.clone(), job).filter(|other| other.id != job.id) {
                    return Err(CannotWait::SameFolder(full_name(other), full_name(job), folder.display().to_string()));
                }
            }
        }
        Ok(())
    }

    /// Returns the node that has the earlier jobs. Without them, the new job would go to the `usual` one.
    pub fn keeper(&self, usual: Keeper) -> Result<Keeper, CannotWait> {
        let keeper = match (usual, self.all.iter().find(|job| job.lab.is_none())) {
            (Keeper::Lab(_), Some(here)) => Keeper::Laptop(Obstacle::EarlierJob(full_name(here))),
            (usual, _) => usual,
        };
        match (&keeper, self.all.iter().find(|job| job.lab.is_some())) {
            (Keeper::Here | Keeper::Laptop(_), Some(at_lab)) => Err(CannotWait::AtLab(full_name(at_lab))),
            _ => Ok(keeper),
        }
    }
}

/// Returns the local files and folders that a job has named for its results.
fn named_results(tasks: &Tasks) -> Vec<PathBuf> {
    let destinations = destinations(tasks);
    let paths = destinations.roots().into_keys().chain(destinations.merged());
    paths.filter(|path| path != Path::new(".")).collect()
}

fn destinations(tasks: &Tasks) -> Destinations {
    Destinations::new(outs(tasks), tasks.is_sweep)
}

pub(super) fn outs(tasks: &Tasks) -> Vec<Out> {
    let files = tasks.out_files.iter().map(|name| Out::file(name));
    tasks.out.iter().map(|out| out.parse()).chain(files).flatten().collect()
}

/// Returns the paths and patterns in the current folder that a job reads for its values and its `mounted` folders.
pub(crate) fn read_early(each: &[String], mounted: &[&Path]) -> Vec<String> {
    let pattern =
        |text: &'_ str| text.split_once('=').map(|(_, rest)| rest.to_owned()).filter(|rest| worker::is_pattern(rest));
    let each = each.iter().map(|text| pattern(text).unwrap_or_else(|| text.clone()));
    let paths = each.chain(mounted.iter().map(|path| path.display().to_string()));
    let inside = paths.filter_map(|path| archive::inside(super::record::portable(path.as_ref()).as_ref()));
    inside.map(|path| path.display().to_string()).collect()
}
