//! Measures the data of a pod that doesn't run. A part that can't be measured counts as empty.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use bollard::models::ContainerCreateBody;

use crate::container::settings;
use crate::engine::Engine;
use crate::namespace::pod_folder;
use crate::namespace::program::Program;
use crate::namespace::sockets::{self, Command};
use crate::volumes::notes::Note;

impl Engine {
    /// Returns the bytes that containers have written outside of volumes.
    pub(crate) async fn measure_containers(&self, names: &BTreeSet<String>) -> u64 {
        let mut bytes = 0_u64;
        for name in names {
            bytes = bytes.saturating_add(self.disk_use(name).await.unwrap_or_default());
        }
        bytes
    }

    /// Returns the bytes in existing volumes. The node may not read them, so `program` does that in a container.
    pub(crate) async fn measure_volumes(
        &self,
        id: &str,
        volumes: &BTreeSet<String>,
        program: &Program,
        args: &[String],
    ) -> BTreeMap<String, u64> {
        let mut measured: BTreeMap<_, _> = volumes.iter().map(|name| (name.clone(), 0)).collect();
        if volumes.is_empty() {
            return measured;
        }
        let locks = self.locks.of(&self.pod_folder(id));
        let _turn = locks.volumes.lock().await;
        // The engine would create a volume that was deleted in the meantime.
        measured.retain(|name, _| !self.has_note(id, name, Note::Deleted));
        if let Err(error) =
            self.read_volumes(id, &mut measured, |number| Command::Measure(vec![number]), program, args).await
        {
            tracing::warn!(id, %error, "cannot measure the volumes of a pod");
        }
        measured
    }

    /// Fills in the answer to a command for each volume. The caller holds the lock on the volumes.
    pub(crate) async fn read_volumes(
        &self,
        id: &str,
        answers: &mut BTreeMap<String, u64>,
        command: fn(usize) -> Command,
        program: &Program,
        args: &[String],
    ) -> io::Result<()> {
        let name = format!("{}-meter", self.name(id));
        let folder = self.folder.join(&name);
        let reading = async {
            pod_folder::create(&folder)?;
            let server = settings::server(program, args, &folder, &Vec::from_iter(answers.keys().cloned()));
            let settings = ContainerCreateBody { labels: Some(self.labels(id, "")), ..server };
            self.create_empty(&name, settings).await.map_err(io::Error::other)?;
            self.start(&name, false).await.map_err(io::Error::other)?;
            for (number, answer) in answers.values_mut().enumerate() {
                let found = sockets::send_first(&folder, command(number)).await?;
                *answer = if found < u64::MAX { found } else { 0 };
            }
            io::Result::Ok(())
        };
        let result = reading.await;
        // Otherwise it goes with the pod's next start or deletion.
        let _ = self.remove(&name).await;
        let _ = tokio::fs::remove_dir_all(folder).await;
        result
    }
}
