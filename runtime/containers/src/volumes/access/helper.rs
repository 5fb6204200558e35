//! A container without a network, in which this program serves a pod's volumes. It has the same user ids as the pod, and no files of
//! the host that a link could lead to.

use std::collections::BTreeSet;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};

use bollard::models::MountType;
use driver::logs::Clock;
use volume_sync::protocol::Request;
use volume_sync::{Folders, VolumeId, provider};

use crate::container::settings;
use crate::engine::Engine;
use crate::engine::parts::HELPER;
use crate::namespace::program::Program;
use crate::namespace::sockets::{self, Command};
use crate::namespace::{folder_of, pod_folder};
use crate::pod::setup;
use crate::volumes::notes::{Note, record_in_helper};

/// Far longer than the granularity of timestamps, and than a single write.
const SETTLING_SECONDS: u64 = 60;
/// Keeps glibc from returning the buffers of each request to the kernel, which would then clear new pages for the next one.
const KEEP_HEAP: &str = "MALLOC_TOP_PAD_=16777216";

static NEXT_NUMBER: AtomicU64 = AtomicU64::new(0);

pub(super) struct Helper {
    pub(super) name: String,
    pub(super) mounted: BTreeSet<VolumeId>,
    pub(super) stream: provider::Helper,
}

pub(super) struct HelperPlan<'a> {
    pub(super) id: &'a str,
    pub(super) program: &'a Program,
    pub(super) args: &'a [String],
    pub(super) clock: Option<&'a Clock>,
    /// They must exist, or the engine would create them.
    pub(super) volumes: BTreeSet<VolumeId>,
    pub(super) write_limit: Option<u64>,
}

impl Engine {
    pub(super) async fn start_helper(&self, plan: HelperPlan<'_>) -> io::Result<Helper> {
        let name = format!("{}-{HELPER}{}", self.name(plan.id), NEXT_NUMBER.fetch_add(1, Ordering::Relaxed));
        let folder = self.folder.join(&name);
        let volumes: Vec<_> = plan.volumes.iter().map(|volume| self.volume_by_id(plan.id, *volume)).collect();
        let mut settings = settings::server(plan.program, plan.args, &folder, &volumes);
        settings.env = Some(vec![KEEP_HEAP.to_owned()]);
        settings.labels = Some(self.labels(plan.id, ""));
        settings.network_disabled = self.skips_network().then_some(true);
        let host = settings.host_config.get_or_insert_default();
        // Otherwise files of other groups lose their set-group-ID bit.
        host.cap_add.get_or_insert_default().push("FSETID".to_owned());
        for mount in host.mounts.iter_mut().flatten().filter(|mount| mount.typ == Some(MountType::VOLUME)) {
            mount.read_only = Some(plan.write_limit.is_none());
        }
        host.mounts.get_or_insert_default().push(settings::notes_at(&self.notes_folder(plan.id)));
        let folders = Folders {
            roots: plan.volumes.iter().copied().zip((0..).map(folder_of)).collect(),
            records: plan.volumes.iter().copied().zip(volumes.iter().map(|name| record_in_helper(name))).collect(),
            write_limit: plan.write_limit,
            settled_before: plan.clock.map(|clock| (clock() / 1000).saturating_sub(SETTLING_SECONDS).cast_signed()),
        };
        let starting = async {
            pod_folder::create(&folder)?;
            self.share_notes(plan.id)?;
            self.create_empty(&name, settings).await.map_err(io::Error::other)?;
            self.start(&name, false).await.map_err(io::Error::other)?;
            setup::send_first(self, &name, &folder, Command::Greet).await?;
            sockets::serve_volumes(&folder, folders).await
        };
        let stream = starting.await;
        if stream.is_err() {
            let _ = self.remove_helper(&name).await;
        }
        Ok(Helper { name, mounted: plan.volumes, stream: provider::Helper::new(stream?) })
    }

    /// Removes what unfinished copies have left beside the files of a pod's volumes. The caller holds the lock on the volumes.
    pub(crate) async fn discard_staged(&self, id: &str, program: &Program, args: &[String]) -> io::Result<()> {
        let parts = self.parts(id).await.map_err(io::Error::other)?;
        // A copy that is still running would write new files.
        for name in &parts.helpers {
            self.remove_helper(name).await.map_err(io::Error::other)?;
        }
        for name in parts.persistent.iter().filter(|name| self.has_note(id, name, Note::Staged)) {
            let Some(volume) = self.volume_id(id, name) else { continue };
            let plan = HelperPlan { id, program, args, clock: None, volumes: [volume].into(), write_limit: Some(0) };
            let mut helper = Box::pin(self.start_helper(plan)).await?;
            let discarded = helper.stream.call(&Request::Discard(volume)).await;
            self.remove_helper(&helper.name).await.map_err(io::Error::other)?;
            discarded.map_err(io::Error::other)?;
            self.store_note(id, name, Note::Staged, None).await?;
        }
        Ok(())
    }

    pub(crate) async fn remove_helper(&self, name: &str) -> Result<(), bollard::errors::Error> {
        self.remove(name).await?;
        let _ = tokio::fs::remove_dir_all(self.folder.join(name)).await;
        Ok(())
    }

    /// Cleans up after the streams that were open when the node last stopped.
    pub(crate) async fn end_earlier_access(&self) -> Result<(), bollard::errors::Error> {
        let mut result = Ok(());
        for (id, parts) in self.pods().await? {
            result = result.and(self.resume(&id).await);
            for name in &parts.helpers {
                result = result.and(self.remove_helper(name).await);
            }
        }
        result
    }
}
