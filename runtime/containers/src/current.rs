//! The planned containers of the pods whose namespace is ready, for the requests of their owners.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use super::member::Member;
use super::planning::Members;
use super::workload::Workload;

/// The runs, by the ids of their pods.
#[derive(Default)]
pub(super) struct CurrentRuns(Mutex<BTreeMap<String, Arc<Run>>>);

/// One run of a pod in its namespace. Its containers may be waiting for a restart.
pub(super) struct Run {
    pub(super) workload: Arc<Workload>,
    pub(super) members: Vec<Arc<Member>>,
    /// Names of the pod's volumes in the engine.
    pub(super) volumes: Vec<String>,
    /// Held while it has a one-off container.
    pub(super) one_off: Arc<tokio::sync::Mutex<()>>,
    pub(super) ended: CancellationToken,
}

/// Ends a run when it is dropped.
pub(super) struct Published<'a> {
    runs: &'a CurrentRuns,
    id: &'a str,
}

impl CurrentRuns {
    pub(super) fn publish<'a>(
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

    pub(super) fn all(&self) -> Vec<Arc<Run>> {
        self.0.lock().values().cloned().collect()
    }

    pub(super) fn get(&self, id: &str) -> Option<Arc<Run>> {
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
