//! Waits while the volumes of an intent are copied, which can take hours.

use std::{cell::RefCell, pin::pin, time::Duration};

use anyhow::{anyhow, bail};
use daemon::api::schema::Intent;
use kernel::{IntentId, Span};

use crate::{
    cells::{Cell as _, full_name},
    cli::{
        client::{patient::PatientClient, response::read},
        workloads::{intents, volume::meter},
    },
};

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// After this long without a response, the last status is no longer shown. A restart of the daemon is usually quicker.
const STATUS_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) async fn follow(client: &mut PatientClient<'_>, id: IntentId, timeout: Option<Span>) -> anyhow::Result<()> {
    let mut fetch = async || -> anyhow::Result<Intent> { read(&client.get(intents::path(&id.to_string())?).await?) };
    let mut intent = fetch().await?;
    let name = full_name(&intent);
    let status = RefCell::default();
    let moved = meter::showing(|| String::clone(&status.borrow()), async {
        while intent.moving {
            status.replace(intent.problem.unwrap_or_default());
            tokio::time::sleep(POLL_INTERVAL).await;
            let mut next = pin!(fetch());
            intent = if let Ok(next) = tokio::time::timeout(STATUS_TIMEOUT, &mut next).await {
                next?
            } else {
                status.replace("waiting for the daemon; if it has stopped, run `tombolo node start`".to_owned());
                next.await?
            };
            if let Some(failure) = &intent.move_failure {
                bail!("{name}: {}", failure.cell());
            }
        }
        Ok(())
    });
    let Some(timeout) = timeout else { return moved.await };
    tokio::time::timeout(timeout.to_std(), moved).await.map_err(|_| {
        let status = status.take().cell();
        anyhow!("the volumes of {name} haven't arrived after {timeout}: {status}. Check the progress with `tombolo intents show \
            {name}`")
    })?
}
