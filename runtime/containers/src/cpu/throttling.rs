//! Changes the CPU quota of a running container. It may have too much from its start, or from a time when it was burstable.

use std::sync::Arc;
use std::time::Duration;

use bollard::errors::Error;
use bollard::models::ContainerUpdateBody;
use driver::spec::Limits;
use hyper::Method;
use serde_json::json;

use super::limit::billionths;
use crate::engine::Engine;
use crate::engine::errors::is_missing;

/// Attempts to lower the limit before a container is stopped, and the pause in between. The engine refuses while a container is ending.
const ATTEMPTS: u64 = 20;
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// The kernel's default period for quotas.
const PERIOD_MICROS: u64 = 100_000;

impl Engine {
    /// Gives a started container its own limit, in the background. Stops the container if the engine keeps refusing that.
    pub(crate) fn end_start(self: &Arc<Self>, name: &str, limits: Limits, runtime: Option<&str>) {
        let processors = self.profile().processors;
        let engine = Arc::clone(self);
        let name = name.to_owned();
        let limit = processors.limit(limits);
        if limit == processors.limit_at_start(limits, runtime) && !self.can_reweigh(runtime) {
            return;
        }
        driver::tasks::spawn(async move {
            for attempt in 1_u64.. {
                let error = match engine.lower_limit(&name, limit).await {
                    Err(error) if !is_missing(&error) => error,
                    _ => return engine.bursts.note_start(&name),
                };
                if attempt >= ATTEMPTS && engine.runs(&name).await && engine.stop(&name, Duration::ZERO).await.is_ok() {
                    return tracing::warn!(name, %error, "stopped a container whose CPU usage cannot be limited");
                }
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        });
    }

    async fn lower_limit(&self, name: &str, limit: u64) -> Result<(), Error> {
        let present = self.inspect(name).await?.host_config.and_then(|host| host.nano_cpus);
        if present.is_none_or(|present| present <= billionths(limit)) {
            return Ok(());
        }
        self.set_quota(name, limit).await
    }

    /// Sets the quota, in thousandths of a core.
    pub(super) async fn set_quota(&self, name: &str, quota: u64) -> Result<(), Error> {
        if self.profile().is_docker {
            let change = ContainerUpdateBody { nano_cpus: Some(billionths(quota)), ..ContainerUpdateBody::default() };
            return self.docker.update_container(name, change).await;
        }
        let change = json!({ "cpu": { "quota": quota * PERIOD_MICROS / 1000, "period": PERIOD_MICROS } });
        self.call_podman(Method::POST, &format!("containers/{name}/update"), change.to_string()).await.map(drop)
    }
}
