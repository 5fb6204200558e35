//! `tombolo job stop`.

use client::{PatientClient, jobs::stored, names, read, routes, wait};
use daemon::api::schema::{Intent, Submitted};
use rear_proto::tasks::STOP_GRACE;

use crate::{
    cells::{Cell as _, count},
    cli::Global,
    terminal,
};

/// Stops a job. Unless it `detaches`, it returns once the results of the interrupted tasks can be fetched.
pub(super) async fn stop(global: &Global, name: &str, detaches: bool) -> anyhow::Result<()> {
    let mut client = PatientClient::new(global.client()?);
    let response = client.now().post_empty(routes::stop_job(name)).await?;
    let Submitted { id } = read(&response)?;
    let name = name.cell();
    let mut told = None;
    let text = wait::until(async || {
        let job: Intent = client.read(routes::intent(id)).await?;
        let Some(waiting) = waiting(&job) else {
            let checkpoints = stored::parse(client.get(stored::route(id, None)).await)?.checkpoints;
            return Ok(Some(format!(
                "stopped {name}: {}",
                next_steps(&name, &stored::retry_advice(&name, &checkpoints))
            )));
        };
        if detaches {
            return Ok(Some(format!("stopping {name}: run `tombolo job wait {name}` to wait for its results")));
        }
        // A new reason may be a full disk.
        match (told.replace(job.reason.clone()), &job.reason) {
            (None, _) => terminal::eprint_line(&format!("{name}: {waiting}")),
            (Some(before), Some(reason)) if before != job.reason => {
                terminal::eprint_line(&format!("{name}: {}", names::in_text(&reason.cell())))
            }
            (Some(_), _) => {}
        }
        Ok(None)
    })
    .await?;
    Ok(terminal::print_line(&if global.json() { response.to_string() } else { text })?)
}

/// Says what a stopped job is waiting for; `None` once it has ended.
pub(super) fn waiting(job: &Intent) -> Option<String> {
    let what = match job.tasks.as_ref().filter(|tasks| !tasks.ended)?.running.len() {
        0 => "for the remaining results".to_owned(),
        running => format!("up to {STOP_GRACE} for {} to exit, then for the output and files", count(running, "task")),
    };
    Some(format!("waiting {what} (press Ctrl-C to stop waiting)"))
}

pub(super) fn next_steps(name: &str, retry: &str) -> String {
    format!("run `tombolo job fetch {name}` to get its files, or {retry}")
}
