//! Pauses the containers of a pod, so that its volumes are as after a power cut.

use std::collections::BTreeMap;

use bollard::errors::Error;
use bollard::models::ContainerState;

use crate::engine::Engine;
use crate::namespace::pod_folder;

/// A file in the pod's folder. It tells the node's next run that the pause was its own, and not the administrator's.
const PAUSED: &str = "paused";

/// The time of the latest start of each container, and whether it is paused. Equal values show that none has run in between.
pub(super) type Starts = BTreeMap<String, (Option<String>, Option<bool>)>;

impl Engine {
    pub(super) async fn pause(&self, id: &str) -> Result<(), Error> {
        for (name, _) in self.writers(id).await?.iter().filter(|(_, state)| is_active(state)) {
            pod_folder::create(&self.pod_folder(id))?;
            tokio::fs::write(self.pod_folder(id).join(PAUSED), "").await?;
            if let Err(error) = self.docker.pause_container(name).await
                && self.runs(name).await
            {
                return Err(error);
            }
        }
        Ok(())
    }

    /// Does nothing unless this node has paused the pod.
    pub(crate) async fn resume(&self, id: &str) -> Result<(), Error> {
        let mark = self.pod_folder(id).join(PAUSED);
        if mark.exists() {
            for (name, _) in self.writers(id).await?.iter().filter(|(_, state)| state.paused == Some(true)) {
                self.docker.unpause_container(name).await?;
            }
            durable::atomic::remove(&mark)?;
        }
        Ok(())
    }

    /// Returns `None` if a container is running.
    pub(super) async fn standstill(&self, id: &str) -> Result<Option<Starts>, Error> {
        let writers = self.writers(id).await?.into_iter();
        let starts =
            writers.map(|(name, state)| (!is_active(&state)).then_some((name, (state.started_at, state.paused))));
        Ok(starts.collect())
    }

    /// Returns the containers that run the owner's programs.
    async fn writers(&self, id: &str) -> Result<BTreeMap<String, ContainerState>, Error> {
        let mut states = BTreeMap::new();
        for name in self.marked_parts(id).await?.members.into_iter().chain([self.one_off(id)]) {
            states.extend(self.find(&name).await?.and_then(|found| found.state).map(|state| (name, state)));
        }
        Ok(states)
    }
}

fn is_active(state: &ContainerState) -> bool {
    state.running == Some(true) && state.paused != Some(true)
}
