//! Learns from a pod's images what Kubernetes doesn't tell: the ids of their users, and their `VOLUME`s.

use driver::data::Lifetimes;
use driver::lifecycle::Ended;
use driver::{Cause, Reason};
use k8s_openapi::api::core::v1::{Container, Pod};

use super::PodTask;
use crate::images::image_config::ImageConfigs;
use crate::images::inspection::{Probe, Report};
use crate::images::users::Ids;
use crate::pod::Workload;
use crate::volumes::inside::{COMMAND, IMAGE_VOLUMES, mounts};
use crate::volumes::layout::Layout;

impl PodTask {
    /// Looks for `VOLUME`s in the images whose configurations are unknown. Returns whether it has inspected any, so that the pod
    /// must be planned again. Their registry may be back by then, too.
    ///
    /// # Errors
    /// If the inspection can't tell for a compose service, which then tries again or goes to another provider. `submit --image`
    /// only gets a warning, because it must keep working in such clusters.
    pub(super) async fn find_image_volumes(
        &self,
        pod: &mut Pod,
        images: &ImageConfigs,
        layout: &Layout,
    ) -> Result<bool, Ended> {
        let Workload { spec, cluster, key, data, .. } = &*self.workload;
        if data.options().lifetimes != Lifetimes::Docker {
            return Ok(false);
        }
        let is_compose_service = data.options().resumes;
        for container in spec.pod.all_containers().filter(|container| images.of(container).is_none()) {
            let is_new = !self.image_volumes.lock().contains_key(&container.image);
            let Some(made) = find(pod, &container.name).filter(|_| is_new).cloned() else { continue };
            let probe = if cluster.has_own_image() {
                Probe::Program(&[COMMAND, IMAGE_VOLUMES])
            } else {
                Probe::Script(mounts::SCRIPT)
            };
            let findings = match cluster.inspect(key, pod, &made, probe).await {
                Ok(Report { findings: Ok(text), hides_volumes: true }) if text.is_empty() => {
                    Err("the cluster uses CRI-O".to_owned())
                }
                Ok(report) => report.findings,
                // The pod itself may still run, or will fail with a better reason.
                Err(Ended::Final(why)) if !is_compose_service => Err(why),
                Err(ended) => return Err(ended),
            };
            let report = match findings {
                // A service whose earlier run has found the volumes keeps using those.
                Err(why) if is_compose_service && !layout.has_image_volumes(&container.name) => {
                    return Err(unknown_volumes(&container.image, &why));
                }
                findings => findings.unwrap_or_default(),
            };
            let paths = match probe {
                Probe::Program(_) => report.lines().map(str::to_owned).collect(),
                Probe::Script(_) => mounts::image_volumes(&report),
            };
            self.image_volumes.lock().insert(container.image.clone(), paths);
        }
        Ok(*self.image_volumes.lock() != images.inspected)
    }

    /// Completes a pod that doesn't exist yet. The ids are remembered, because the quota may refuse the pod for a moment.
    pub(super) async fn set_users(&self, pod: &mut Pod) -> Result<(), Ended> {
        let Workload { spec, cluster, key, .. } = &*self.workload;
        for container in spec.pod.all_containers() {
            let Some(user) = &container.user_name else { continue };
            let Some(made) = find(pod, &container.name).cloned() else { continue };
            let known = self.users.lock().get(&container.name).copied();
            let ids @ Ids(user, group) = match known {
                Some(ids) => ids,
                None => cluster.find_user(key, pod, &made, user).await?,
            };
            self.users.lock().insert(container.name.clone(), ids);
            if let Some(security) = find(pod, &container.name).and_then(|container| container.security_context.as_mut())
            {
                (security.run_as_user, security.run_as_group) = (Some(user.into()), Some(group.into()));
            }
        }
        Ok(())
    }
}

fn unknown_volumes(image: &str, why: &str) -> Ended {
    let text = format!(
        "the provider's cluster can't check image '{image}' for VOLUMEs: put docker-daemon: before its name, choose another \
         provider, or if their files are disposable, set 'x-tombolo: {{ ephemeral: true }}' ({why})"
    );
    Ended::Failure(Reason::new(Cause::NotStarted, text))
}

fn find<'a>(pod: &'a mut Pod, name: &str) -> Option<&'a mut Container> {
    let spec = pod.spec.as_mut()?;
    spec.init_containers.iter_mut().flatten().chain(&mut spec.containers).find(|container| container.name == name)
}
