//! Waits while the volumes of an intent are copied, which can take hours.

use std::{cell::RefCell, pin::pin, time::Duration};

use anyhow::{anyhow, bail};
use client::{PatientClient, routes, volumes::meter, wait};
use kernel::{IntentId, Span};

use crate::cells::{Cell as _, full_name};

/// After this long without a response, the last status is no longer shown. A restart of the daemon is usually quicker.
const STATUS_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) async fn follow(client: &mut PatientClient, id: IntentId, timeout: Option<Span>) -> anyhow::Result<()> {
    let intent = client.read(routes::intent(id)).await?;
    if !intent.moving {
        return Ok(());
    }
    let name = full_name(&intent);
    let status = RefCell::new(intent.problem.unwrap_or_default());
    let reporting = client.now().clone();
    let moved = wait::until_true(async || {
        let mut next = pin!(client.read(routes::intent(id)));
        let intent = if let Ok(next) = tokio::time::timeout(STATUS_TIMEOUT, &mut next).await {
            next?
        } else {
            status.replace("waiting for the daemon; if it has stopped, run `tombolo node start`".to_owned());
            next.await?
        };
        if let Some(failure) = &intent.move_failure {
            bail!("{name}: {}", failure.cell());
        }
        status.replace(intent.problem.unwrap_or_default());
        Ok(!intent.moving)
    });
    let moved = meter::showing(&reporting, || String::clone(&status.borrow()), moved);
    let Some(timeout) = timeout else { return moved.await };
    tokio::time::timeout(timeout.to_std(), moved).await.map_err(|_| {
        let status = status.take().cell();
        anyhow!("the volumes of {name} haven't arrived after {timeout}: {status}. Check the progress with `tombolo intents show \
            {name}`")
    })?
}
