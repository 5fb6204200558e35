//! The priorities of sold capacity in the cluster.
//!
//! A pod is pending for a moment while it takes the room of its placeholder, and would then preempt others for nothing. So only
//! a pod that has really lost its room gets a class that may preempt.

use k8s_openapi::api::core::v1::Pod;
use kube::Error;

use crate::cluster::Cluster;
use crate::cluster::errors::{code, message};

/// The claim of a pod to its room.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Priority {
    Guest,
    Firm,
    Reclaim,
}

impl Cluster {
    pub(super) fn priority_class(&self, priority: Priority) -> Option<&String> {
        let classes = &self.priority_classes;
        match priority {
            Priority::Guest => classes.guest.as_ref(),
            Priority::Firm => classes.firm.as_ref(),
            Priority::Reclaim => classes.reclaim.as_ref(),
        }
    }

    /// Returns whether a firm contract may preempt pods on the machine whose capacity it has bought. Elsewhere it has no claim.
    pub(crate) fn may_reclaim(&self, machine: Option<&String>) -> bool {
        self.priority_class(Priority::Reclaim).is_some()
            && self.machines.borrow().iter().flatten().any(|candidate| Some(&candidate.name) == machine)
    }

    /// Creates a pod with a priority, or with the default one if the cluster lacks the class.
    pub(crate) async fn create_pod(&self, namespace: &str, pod: Pod, priority: Priority) -> Result<Pod, Error> {
        if let Some(class) = self.priority_class(priority) {
            let mut classed = pod.clone();
            classed.spec.get_or_insert_default().priority_class_name = Some(class.clone());
            match Box::pin(self.create(namespace, classed)).await {
                Err(error) if code(&error) == 403 && message(&error).contains("no PriorityClass") => tracing::warn!(
                    class,
                    "the cluster has no such PriorityClass, so a customer's pod gets the default priority: create the \
                     class, or upgrade the Helm release"
                ),
                result => return result,
            }
        }
        Box::pin(self.create(namespace, pod)).await
    }
}
