//! Takes back the extra processor time that a small container gets for its start.

use std::sync::Arc;
use std::time::Duration;

use bollard::errors::Error;
use bollard::models::ContainerUpdateBody;
use driver::spec::Limits;

use super::engine::Engine;
use super::errors::is_missing;
use super::processors::billionths;

/// Attempts to lower the limit before a container is stopped, and the pause in between. The engine refuses while a container is ending.
const ATTEMPTS: u64 = 20;
const RETRY_PAUSE: Duration = Duration::from_millis(500);

impl Engine {
    /// Gives a started container its own limit, in the background. Stops the container if the engine keeps refusing that.
    pub(super) fn end_start(self: &Arc<Self>, name: &str, limits: Limits, runtime: Option<&str>) {
        let processors = self.profile().processors;
        let (engine, name, limit) = (Arc::clone(self), name.to_owned(), processors.limit(limits));
        if limit == processors.limit_at_start(limits, runtime) {
            return;
        }
        tokio::spawn(async move {
            for attempt in 1_u64.. {
                let error = match engine.lower_limit(&name, billionths(limit)).await {
                    Err(error) if !is_missing(&error) => error,
                    _ => return,
                };
                if attempt >= ATTEMPTS && engine.runs(&name).await && engine.stop(&name, Duration::ZERO).await.is_ok() {
                    return tracing::warn!(name, %error, "stopped a container whose CPU usage cannot be limited");
                }
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        });
    }

    async fn lower_limit(&self, name: &str, limit: i64) -> Result<(), Error> {
        let present = self.inspect(name).await?.host_config.and_then(|host| host.nano_cpus);
        if present.is_none_or(|present| present <= limit) {
            return Ok(());
        }
        let change = ContainerUpdateBody { nano_cpus: Some(limit), ..ContainerUpdateBody::default() };
        self.docker.update_container(name, change).await
    }
}
