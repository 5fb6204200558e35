//! Gives the containers that name their users the ids of these.

use driver::lifecycle::Ended;
use k8s_openapi::api::core::v1::{Container, Pod};

use super::PodTask;
use crate::users::Ids;
use crate::workload::Workload;

impl PodTask {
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
            if let Some(security) = find(pod, &container.name).and_then(|it| it.security_context.as_mut()) {
                (security.run_as_user, security.run_as_group) = (Some(user.into()), Some(group.into()));
            }
        }
        Ok(())
    }
}

fn find<'a>(pod: &'a mut Pod, name: &str) -> Option<&'a mut Container> {
    let spec = pod.spec.as_mut()?;
    spec.init_containers.iter_mut().flatten().chain(&mut spec.containers).find(|it| it.name == name)
}
