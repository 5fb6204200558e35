//! The planned containers of the pods whose namespace is ready, for the requests of their owners.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use super::Workload;
use super::planning::Members;
use crate::container::Member;

/// The runs, by the ids of their pods.
#[derive(Default)]
pub(crate) struct CurrentRuns(Mutex<BTreeMap<String, Arc<Run>>>);

/// One run of a pod in its namespace. Its containers may be waiting for a restart.
pub(crate) struct Run {
    pub(crate) workload: Arc<Workload>,
    pub(crate) members: Vec<Arc<Member>>,
    /// Names of the pod's volumes in the engine.
    pub(crate) volumes: Vec<String>,
    /// Held while it has a one-off container.
    pub(crate) one_off: Arc<tokio::sync::Mutex<()>>,
    pub(crate) ended: CancellationToken,
}

/// Ends a run when it is dropped.
pub(crate) struct Published<'a> {
    runs: &'a CurrentRuns,
    id: &'a str,
}

impl CurrentRuns {
    pub(crate) fn publish<'a>(
        &'a self,
        workload: &'a Arc<Workload>,
        members: &Members,
        volumes: &[String],
    ) -> Published<'a> {
        let run = Run {
            workload: Arc::clone(workload),
            members: members.all().into_iter().cloned().collect(),
            volumes: volumes.to_vec(),
            one_off: Arc::default(),
            ended: CancellationToken::new(),
        };
        self.0.lock().insert(workload.spec.id.clone(), Arc::new(run));
        Published { runs: self, id: &workload.spec.id }
    }

    pub(crate) fn all(&self) -> Vec<Arc<Run>> {
        self.0.lock().values().cloned().collect()
    }

    pub(crate) fn get(&self, id: &str) -> Option<Arc<Run>> {
        self.0.lock().get(id).cloned()
    }
}

impl Drop for Published<'_> {
    fn drop(&mut self) {
        if let Some(run) = self.runs.0.lock().remove(self.id) {
            run.ended.cancel();
        }
    }
}
