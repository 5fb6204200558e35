//! `GET /v1/ps`: adds measurements to the list of running workloads.

use std::{collections::BTreeMap, time::Duration};

use agent::Managers;
use daemon_channels::tunnel::{PodPlace, Tunnels};
use daemon_library::Library;
use futures::{StreamExt as _, future::join_all, stream};
use kernel::{Span, Time};
use parking_lot::Mutex;
use system::clock::Stopwatch;
use vfabric::messages::Instance;

use super::history::Reading;
use crate::{
    State,
    answer::Answer,
    schema::{Row as _, RunState, RunningWorkload, StoredWorkload},
};

/// The time for one round of questions. Older engines take up to two seconds to answer.
const ROUND_TIMEOUT: Duration = Duration::from_secs(3);
/// CPU usage is the difference between two readings. They must be several of the kernel's 100 ms throttling periods apart.
const MIN_INTERVAL: Duration = Duration::from_millis(700);
/// An older reading would turn the current CPU usage into an average.
const MAX_INTERVAL: Duration = Duration::from_secs(5);
/// The most questions at once for one provider: each takes one of the connections of a contract.
const AT_ONCE: usize = 32;

/// The latest readings by row, which all clients share.
#[derive(Default)]
pub(crate) struct Meter(Mutex<BTreeMap<String, (Reading, Stopwatch)>>);

pub(crate) async fn list(state: State) -> Answer<Vec<RunningWorkload>> {
    let library = state.0.library.clone();
    let cluster = state.0.surroundings.as_ref().and_then(|here| here.cluster.clone());
    let read = move |managers: &Managers, now| {
        let mut rows = with_tags(managers, now, library.as_ref());
        for row in &mut rows {
            let flavour = || managers.rear.allocation(&row.allocation?)?.role.flavour();
            row.machine = cluster.as_ref().and_then(|cluster| cluster.machine(&flavour()?));
        }
        rows
    };
    let mut rows = state.0.agent.read(read).await?;
    if let Some(here) = &state.0.surroundings {
        // An unreachable provider must not use up the time of the others.
        let mut by_provider = BTreeMap::<_, Vec<_>>::new();
        for row in rows.iter().filter(|row| row.state != RunState::Silent) {
            by_provider.entry(row.provider.clone()).or_default().push(row.clone());
        }
        let meter = &state.0.meter;
        meter.0.lock().retain(|_, (_, age)| age.elapsed() < MAX_INTERVAL);
        let measured = join_all(by_provider.into_values().map(|rows| meter.measure(&here.tunnels, rows))).await;
        let readings: BTreeMap<_, _> = measured.into_iter().flatten().collect();
        for row in &mut rows {
            let reading = readings.get(&row.key());
            row.millicores = reading.and_then(|reading| reading.millicores);
            row.memory_bytes = reading.map(|reading| reading.memory_bytes);
            if reading.is_some() && row.state == RunState::Unknown {
                row.state = RunState::Running;
            }
        }
    }
    rows.extend(crate::lab::intents::running(&state).await);
    Ok(axum::Json(rows))
}

pub(crate) async fn stored(state: State) -> Answer<Vec<StoredWorkload>> {
    Ok(axum::Json(state.0.agent.read(daemon_views::ps::stored).await?))
}

fn with_tags(managers: &Managers, now: Time, library: Option<&Library>) -> Vec<RunningWorkload> {
    let mut rows = daemon_views::ps::all(managers, now);
    for row in &mut rows {
        let guest = row.allocation.filter(|_| !row.own);
        let guest = guest.map(|allocation| Instance { allocation, workload: row.workload.clone() });
        for image in &mut row.images {
            if let Some(tagged) = library.and_then(|library| library.tagged(managers, guest.clone(), image)) {
                *image = tagged;
            }
        }
    }
    rows
}

impl Meter {
    /// Measures the workloads of one provider: twice, unless there is a recent reading to compare with.
    async fn measure(&self, tunnels: &Tunnels, mut rows: Vec<RunningWorkload>) -> BTreeMap<String, Reading> {
        let mut readings = self.round(tunnels, rows.clone()).await;
        rows.retain(|row| readings.get(&row.key()).is_some_and(|reading| reading.millicores.is_none()));
        if !rows.is_empty() {
            tokio::time::sleep(MIN_INTERVAL).await;
            readings.extend(self.round(tunnels, rows).await);
        }
        readings
    }

    async fn round(&self, tunnels: &Tunnels, rows: Vec<RunningWorkload>) -> BTreeMap<String, Reading> {
        let answers = stream::iter(rows).map(|row| self.read(tunnels, row)).buffer_unordered(AT_ONCE);
        let answers: Vec<_> = answers.take_until(tokio::time::sleep(ROUND_TIMEOUT)).collect().await;
        answers.into_iter().flatten().collect()
    }

    async fn read(&self, tunnels: &Tunnels, row: RunningWorkload) -> Option<(String, Reading)> {
        let key = row.key();
        let before = self.0.lock().get(&key).copied();
        if let Some((reading, _)) = before.filter(|(_, age)| age.elapsed() < MIN_INTERVAL) {
            return Some((key, reading));
        }
        let place = row.allocation.map(PodPlace::Here).or(row.contract.map(PodPlace::There))?;
        let usage = tunnels.pod_usage(place, &row.workload).await?;
        let reading = Reading::new(&usage, before.map(|(reading, age)| (reading, Span::from_std(age.elapsed()))))?;
        self.0.lock().insert(key.clone(), (reading, Stopwatch::start()));
        Some((key, reading))
    }
}
