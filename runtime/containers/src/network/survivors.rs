//! The network of *survivors*: pods that have outlived an earlier run of the node, and whose owner hasn't returned yet.
//!
//! Nothing supervises such a pod. The driver only carries its connections, so that its application keeps working.

use std::{path::PathBuf, sync::Arc};

use driver::{logs::Logs, pod::PodSpec};
use tokio_util::sync::CancellationToken;

use super::{names::PodNames, neighbours::Routes};
use crate::{Containers, engine::Admission};

pub(crate) struct Survivor {
    pub(crate) spec: Arc<PodSpec>,
    pub(crate) folder: PathBuf,
    /// Cancelled to end the pod's connections.
    dismissed: CancellationToken,
    /// Cancelled once they have ended.
    gone: CancellationToken,
}

impl Containers {
    pub(crate) fn connect_survivor(&self, spec: PodSpec) {
        let id = spec.id.clone();
        let survivor = Arc::new(Survivor {
            spec: Arc::new(spec),
            folder: self.engine.pod_folder(&id),
            dismissed: self.reports.closing.child_token(),
            gone: CancellationToken::new(),
        });
        if self.workloads.get(&id).is_some() || self.survivors.insert(&id, &survivor).is_err() {
            return;
        }

        let mut admission = self.engine.admission.subscribe();
        let network = Arc::clone(&self.config.network);
        let neighbours = Box::new(Routes::new(id.clone(), Arc::clone(&self.current)));
        // Nobody reads this log: the owner's next Deploy begins a new one.
        let logs = Arc::new(Logs::new(self.config.log_bytes, self.config.clock.clone()));
        self.tasks.spawn(async move {
            let _gone = survivor.gone.clone().drop_guard();
            let carrying = async {
                drop(admission.wait_for(|admission| *admission > Admission::None).await);
                let spec = Arc::clone(&survivor.spec);
                let mut names = PodNames::new(spec, network, neighbours, survivor.folder.clone(), logs).await;
                if let Err(error) = names.publish().await {
                    return tracing::debug!(id, %error, "cannot restore the network of a pod");
                }
                let _connections = names.carry_on();
                std::future::pending().await
            };
            survivor.dismissed.run_until_cancelled(carrying).await;
        });
    }

    /// Ends the connections of a survivor, whose pod has ended or gets a task of its own.
    pub(crate) async fn dismiss_survivor(&self, id: &str) {
        let Some(survivor) = self.survivors.get(id) else { return };
        survivor.dismissed.cancel();
        survivor.gone.cancelled().await;
        self.survivors.remove(id);
    }
}
