//! `tombolo job hand-over`, and what users are told about the node that manages their jobs.

use anyhow::{Context as _, ensure};
use clap::ValueEnum;
use client::{
    handover::{Keeper, Obstacle},
    routes,
};
use daemon::api::schema::{HandoverState, Lab};

use crate::{
    cells::Cell as _,
    cli::{
        Global,
        process::{background, settings::Settings},
    },
    terminal,
};

const WHILE_OFFLINE: &str = "while this machine is offline, the job gets no new providers, and no task is retried";

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Choice {
    /// Your lab's node manages your new jobs and shells
    On,
    /// This node does, so that their files only go to providers
    Off,
}

/// Tells a member what handing over means, and how to decline.
pub(crate) fn notice(global: &Global) -> String {
    let decline = global.command("tombolo job hand-over off");
    format!(
        "your lab's node will manage your jobs, so they continue while this machine is off. Its operator can read \
         their files and the registry logins that they use: to decline, run `{decline}`"
    )
}

/// Says whether the user may turn the machine off, now that a job has been submitted.
pub(crate) fn advice(keeper: &Keeper) -> Option<String> {
    let obstacle = match keeper {
        Keeper::Lab(name) => {
            return Some(format!(
                "your lab's node, {}, has the job and its files, so you can close your laptop",
                name.cell()
            ));
        }
        Keeper::Here => return None,
        Keeper::Laptop(obstacle) => obstacle,
    };
    let cause = match obstacle {
        Obstacle::NoLab => return Some(WHILE_OFFLINE.to_owned()),
        Obstacle::Unreachable => "your lab's node can't be reached, so the job stays here".to_owned(),
        Obstacle::Refused => "your lab's node refuses your jobs, so this one stays here".to_owned(),
        Obstacle::OwnItem(item) => format!("your lab's node lacks your {}, so the job stays here", item.cell()),
        Obstacle::EarlierJob(name) => format!("this machine manages {name}, so the job stays here too"),
        Obstacle::PortsOfTasks => "several tasks have ports, so the job stays here".to_owned(),
        Obstacle::NotOnlyTasks => "the job has servers, volumes, schedules or networks, so it stays here".to_owned(),
    };
    Some(format!("{cause}: {WHILE_OFFLINE}"))
}

/// Returns whether a job stays here although the user expects her lab's node to take it, which she must learn at once.
pub(super) fn is_unexpected(keeper: &Keeper) -> bool {
    matches!(keeper, Keeper::Laptop(obstacle) if *obstacle != Obstacle::NoLab)
}

/// Returns the advice that an attached job only gives once it has run for a while.
pub(super) fn later_advice(keeper: &Keeper) -> Option<String> {
    advice(keeper).filter(|_| !is_unexpected(keeper))
}

/// Warns if a list may lack the jobs of the lab's node.
pub(crate) async fn warn_of_absence(global: &Global) -> anyhow::Result<()> {
    let Lab { state, reason, .. } = global.client()?.read(routes::lab()).await?;
    if let Some(reason) = reason.filter(|_| state != HandoverState::Refused) {
        terminal::eprint_line(&format!("warning: this list may be out of date or incomplete: {}", reason.cell()));
    }
    Ok(())
}

/// Changes who manages new jobs, and restarts the daemon for that.
pub(super) async fn choose(global: &Global, choice: Choice) -> anyhow::Result<()> {
    ensure!(global.has_local_daemon(), "this command changes a setting of your own node: run it there, without --api");
    let data = global.files("job hand-over")?;
    let mut settings = Settings::read(&data)?;
    background::ensure_running(global, &data).await?;
    let client = global.client()?;
    let Lab { node, state, .. } = client.read(routes::lab()).await?;
    let is_on = choice == Choice::On;
    ensure!(
        node.is_some() || !is_on,
        "no lab's node has invited this node for a user: ask its operator for an invitation from `tombolo domain invite \
         --user NAME`, and join with another --data-dir"
    );
    if is_on || settings.config.lab.hand_over_jobs.is_some() {
        settings.set("lab", "hand-over-jobs", is_on)?;
    }
    if !settings.changes.is_empty() {
        settings.write(&data)?;
    }
    if node.is_some() && is_on == (state == HandoverState::Off) {
        let status = client.read(routes::status()).await?.pop().context("the daemon did not report its status")?;
        background::restart(global, &data, status.starts).await?;
    }
    let text = if is_on {
        notice(global)
    } else {
        "this node manages your new jobs; earlier ones stay where they are".to_owned()
    };
    Ok(terminal::print_line(&text)?)
}
