//! Has the daemon make backups of volumes, and reads them.

use std::{
    io::{self, Read},
    sync::atomic::Ordering::Relaxed,
};

use anyhow::Context as _;
use daemon_schema::{ApplicationBackups, Backup, BackupBody};
use volume_sync::{Holes, Progress};

use super::remote::Patience;
use crate::{Client, connection::BlockingBody, read, routes, wait};

/// Backs up a workload. Returns the numbers of its earlier backups, and its state afterwards.
pub async fn back_up(client: &Client, name: &str, body: &BackupBody) -> anyhow::Result<(Vec<u64>, ApplicationBackups)> {
    let attempt = async |client: &Client, progress: &Progress| {
        let finish = async |mut state: ApplicationBackups| {
            if state.running.is_some() {
                wait::until_true(async || {
                    state = client.read(routes::backups_of(name)).await?;
                    let Some(running) = state.running else { return Ok(true) };
                    progress.total.store(running.total_bytes, Relaxed);
                    progress.compared.store(running.done_bytes, Relaxed);
                    Ok(false)
                })
                .await?;
            }
            anyhow::Ok(state)
        };
        // A backup that is already running may lack the latest writes.
        let all: Vec<ApplicationBackups> = client.read(routes::backups()).await?;
        let earlier: Vec<_> = match all.into_iter().find(|state| state.application == *name) {
            Some(state) => finish(state).await?.backups.iter().map(|backup| backup.number).collect(),
            None => Vec::new(),
        };
        let state = finish(read(&client.post(routes::start_backup(name), body).await?)?).await?;
        Ok((earlier, state))
    };
    Patience::FOR_RESTART.retry(client, &format!("backing up {name}"), attempt).await
}

pub async fn find(client: &Client, application: &str, number: u64) -> anyhow::Result<Backup> {
    let ApplicationBackups { backups, .. } = client.read(routes::backups_of(application)).await?;
    let found = backups.into_iter().find(|backup| backup.number == number);
    found.with_context(|| format!("{application} has no backup {number}: see `tombolo volume backups`"))
}

/// Returns a volume of a backup as a tar archive.
pub async fn archive(
    client: &Client,
    application: &str,
    number: u64,
    volume: &str,
    holes: Holes,
) -> anyhow::Result<Archive> {
    let sparse = (holes == Holes::LeftOut).then_some(true);
    let route = routes::backup(application, number).with_query("volume", volume).with_optional("sparse", sparse);
    client.reader(route).await.map(Archive)
}

/// The daemon can only report a failure by cutting the archive off.
pub struct Archive(BlockingBody);

impl Read for Archive {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let text = "the backup is damaged, or the daemon has stopped: check the daemon's log, and try another backup if this one is \
            damaged";
        self.0.read(buffer).map_err(|_| io::Error::other(text))
    }
}
