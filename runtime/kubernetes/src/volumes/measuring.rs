//! Looks at the volumes of a running pod through one of its containers. The API server knows nothing about their contents.

use driver::pod::{PodSpec, content};
use k8s_openapi::api::core::v1::Pod;
use kernel::Digest;
use rear_proto::pod::VolumeSource;

use super::inside::{DIGEST, MEASURE};
use super::layout::{Origin, PlannedVolume};
use crate::cluster::Cluster;
use crate::cluster::exec::{is_running, own_command};
use crate::cluster::own_pods::Key;

impl Cluster {
    /// Returns the bytes in a volume, by this program or by the image's `du`. This program also tells the free bytes.
    pub(crate) async fn measure(&self, key: &Key, pod: &Pod, volume: &PlannedVolume) -> Option<(u64, Option<u64>)> {
        let (container, path) = volume.paths.iter().find(|(container, _)| is_running(pod, container))?;
        let du = || ["du", "-skx", path].map(str::to_owned).into();
        // `du` fails if a file disappears, but still prints the sum.
        let (text, _) =
            self.output_of(key, container, own_command(pod, container, &[MEASURE, path]).unwrap_or_else(du)).await?;
        let mut amounts = text.split_whitespace().map_while(|word| word.parse::<u64>().ok()?.checked_mul(1 << 10));
        Some((amounts.next()?, amounts.next()))
    }

    /// Returns whether a mounted file differs from the submitted one.
    pub(crate) async fn is_written(
        &self,
        key: &Key,
        pod: &Pod,
        spec: &PodSpec,
        volume: &PlannedVolume,
    ) -> Option<bool> {
        let declared =
            spec.pod.volumes.iter().find(|candidate| volume.origin == Origin::File(candidate.name.clone()))?;
        let VolumeSource::Files { files } = &declared.source else { return None };
        let submitted = Digest::of(&content(spec, &files.first()?.content).ok()?);
        let (container, path) = volume.paths.iter().find(|(container, _)| is_running(pod, container))?;
        let (text, is_read) = self.output_of(key, container, own_command(pod, container, &[DIGEST, path])?).await?;
        is_read.then(|| text.trim() != submitted.to_string())
    }
}
