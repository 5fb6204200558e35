//! Copies the volumes of applications to this node, on demand or on a schedule.
//!
//! Backups belong to an application's name, so they outlive its intent. Their index is a file next to them: a ledger that
//! was restored from elsewhere would list backups that aren't there.

mod history;
mod reading;
pub(crate) mod schedules;

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use daemon_schema::{self as schema, ApplicationBackups, BackupBody};
use durable::SmallFile;
use federation::{Warning, WarningKind};
use futures::future::BoxFuture;
use kernel::Span;
use orchestrator::volumes::{VolumeUse, VolumeView};
use parking_lot::Mutex;
use rear_proto::{Code, Refusal};
use system::clock::{self, Stopwatch};
use tokio::task::spawn_blocking;
use volume_sync::{Progress, Store, Transfer, VolumeId, Volumes};

use crate::access::{Providers, failed, progress, refusal};
use history::{Backup, History, Trigger};

/// The shortest schedule, since every backup pauses the application for a moment.
const MIN_INTERVAL: Span = Span::secs(60);
/// How late a scheduled backup may start.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// A broken connection, or another command that is just ending, doesn't count as a failure until after these pauses.
const QUICK_RETRY_PAUSES: [Duration; 3] = [Duration::from_secs(2), Duration::from_secs(5), Duration::from_secs(20)];
/// Most providers have restarted after this time.
const RETRY_PAUSE: Duration = Duration::from_secs(120);

type Index = BTreeMap<String, History>;

/// The backups of all applications.
pub struct Backups {
    providers: Providers,
    folder: PathBuf,
    /// The bytes to leave free on the disk.
    floor: u64,
    /// Two copies of the index, since all backups depend on it. Locked while they are being changed.
    files: Mutex<[SmallFile; 2]>,
    index: Mutex<Index>,
    attempts: Mutex<BTreeMap<String, Attempt>>,
}

enum Attempt {
    Running(Arc<Progress>),
    Failed(String, Stopwatch),
}

impl Backups {
    pub fn open(providers: Providers, folder: PathBuf, floor: u64) -> Arc<Self> {
        let files = index_files(&folder);
        let index = Mutex::new(read_index(&files));
        Arc::new(Self { providers, folder, floor, files: Mutex::new(files), index, attempts: Mutex::default() })
    }

    pub fn list(&self) -> Vec<ApplicationBackups> {
        let attempts = self.attempts.lock();
        let row = |(application, history): (&String, &History)| {
            let (running, failure) = match attempts.get(application) {
                Some(Attempt::Running(counters)) => (Some(progress(counters)), None),
                Some(Attempt::Failed(reason, _)) => (None, Some(reason.clone())),
                None => (None, None),
            };
            let backups = history.backups.iter().map(|backup| schema::Backup {
                number: backup.number,
                at: backup.at,
                volumes: backup.volumes.keys().cloned().collect(),
                bytes: backup.bytes,
                scheduled: history.trigger_of(backup) == Trigger::Schedule,
            });
            let History { every, keep, .. } = *history;
            ApplicationBackups {
                application: application.clone(),
                every,
                keep,
                backups: backups.collect(),
                running,
                failure,
            }
        };
        self.index.lock().iter().map(row).collect()
    }

    /// Returns a warning for each schedule whose last backup has failed.
    pub fn warnings(&self) -> Vec<Warning> {
        let scheduled = self.list().into_iter().filter(|entry| entry.every.is_some());
        let warning = |ApplicationBackups { application, failure, .. }| {
            let text = format!("the scheduled backup of {application} has failed ({})", failure?);
            let remedy = format!("this node keeps trying; to retry now, run `tombolo volume backup {application}`");
            Some(Warning::new(WarningKind::Data, text, remedy))
        };
        scheduled.filter_map(warning).collect()
    }

    /// Starts scheduled backups, including those that were missed while the node was off.
    pub fn follow_schedules(self: Arc<Self>) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            loop {
                tokio::time::sleep(CHECK_INTERVAL).await;
                let index = self.index.lock().clone();
                for (application, _) in index.into_iter().filter(|(_, history)| history.is_due(clock::wall())) {
                    let is_ready = match self.attempts.lock().get(&application) {
                        Some(Attempt::Failed(_, since)) => since.elapsed() >= RETRY_PAUSE,
                        Some(Attempt::Running(_)) => false,
                        None => true,
                    };
                    match self.volumes_of(&application).await {
                        // The schedule of a deleted application rests until it is submitted again.
                        Err(refusal) if refusal.code() == Code::NotFound => {
                            self.attempts
                                .lock()
                                .retain(|name, attempt| *name != application || matches!(attempt, Attempt::Running(_)));
                        }
                        _ if is_ready => self.spawn(application, Trigger::Schedule),
                        _ => {}
                    }
                }
            }
        })
    }

    /// Stores an application's settings, and starts a backup unless one is running.
    pub async fn start(self: &Arc<Self>, application: &str, settings: BackupBody) -> Result<(), Refusal> {
        if settings.every.is_some_and(|every| every < MIN_INTERVAL) {
            return Err(Refusal::new(Code::Malformed, format!("backups must be at least {MIN_INTERVAL} apart")));
        }
        self.volumes_of(application).await?;
        self.change(application, move |history| {
            history.every = settings.every.or(history.every);
            history.keep = settings.keep.map_or(history.keep, u16::from);
        })
        .await?;
        // The backup that comes with a new schedule is its first one.
        let trigger = if settings.every.is_some() { Trigger::Schedule } else { Trigger::User };
        self.spawn(application.to_owned(), trigger);
        Ok(())
    }

    pub async fn end_schedule(self: &Arc<Self>, application: &str) -> Result<(), Refusal> {
        self.history(application)?;
        self.change(application, |history| history.every = None).await
    }

    pub async fn delete(self: &Arc<Self>, application: &str, number: u64) -> Result<(), Refusal> {
        self.find(application, number)?;
        let store = self.store(application)?;
        self.change(application, move |history| history.backups.retain(|backup| backup.number != number)).await?;
        self.prune(application, store).await
    }

    fn spawn(self: &Arc<Self>, application: String, trigger: Trigger) {
        let mut attempts = self.attempts.lock();
        if matches!(attempts.get(&application), Some(Attempt::Running(_))) {
            return;
        }
        let counters = Arc::default();
        attempts.insert(application.clone(), Attempt::Running(Arc::clone(&counters)));
        let this = Arc::clone(self);
        tokio::spawn(async move {
            let mut result = this.back_up(&application, trigger, &counters).await;
            for pause in QUICK_RETRY_PAUSES {
                if result.as_ref().is_err_and(|refusal| refusal.code() == Code::Unavailable) {
                    tokio::time::sleep(pause).await;
                    result = this.back_up(&application, trigger, &counters).await;
                }
            }
            match result {
                Ok(()) => this.attempts.lock().remove(&application),
                Err(refusal) => {
                    tracing::warn!(application, reason = refusal.text(), "a backup has failed");
                    this.attempts.lock().insert(application, Attempt::Failed(refusal.text(), Stopwatch::start()))
                }
            };
        });
    }

    async fn back_up(
        self: &Arc<Self>,
        application: &str,
        trigger: Trigger,
        progress: &Progress,
    ) -> Result<(), Refusal> {
        let mut all = self.volumes_of(application).await?;
        all.sort_by_key(|volume| volume.place.0);
        let store = self.store(application)?;
        let mut backup = Backup {
            number: self.history(application)?.last_number + 1,
            at: clock::wall(),
            trigger: Some(trigger),
            created: all.iter().map(|volume| (volume.name.clone(), volume.created)).collect(),
            volumes: all.iter().map(|volume| (volume.name.clone(), volume.place.0)).collect(),
            origins: all.iter().map(|volume| (volume.name.clone(), volume.origin.clone())).collect(),
            bytes: 0,
        };
        // All volumes are checked first, so that hopeless attempts neither pause services nor fill the store.
        let mut places = Vec::new();
        for together in all.chunk_by(|one, other| one.place == other.place) {
            let (access, stream) =
                self.providers.open(&together[0], false).await.map_err(|error| about(&together[0], &error))?;
            let source = Volumes::connect(stream);
            let listing = source.list().await.map_err(refusal)?;
            for volume in together {
                listing.readable(VolumeId::of(&volume.key)).map_err(|error| about(volume, &refusal(error)))?;
            }
            places.push((together, access, source, listing));
        }
        for (together, _access, ref source, listing) in places {
            let sink = &store.sink(&backup.snapshot(together[0].place.0));
            let mut ids: Vec<_> =
                together.iter().map(|volume| (VolumeId::of(&volume.key), VolumeId::of(&volume.name))).collect();
            // A volume that the provider hasn't reported yet is saved under its id.
            let known = self.providers.keys_beside(&together[0], &listing).await?;
            for id in listing.volumes.iter().map(|volume| volume.id).filter(|id| !known.contains_key(id)) {
                backup.volumes.insert(id.to_string(), together[0].place.0);
                backup.origins.insert(id.to_string(), together[0].origin.beside(id.to_string()));
                ids.push((id, VolumeId::of(&id.to_string())));
            }
            backup.bytes += Transfer { source, sink, volumes: &ids, progress }.run().await.map_err(refusal)?.bytes;
        }
        self.change(application, |history| history.add(backup)).await?;
        self.prune(application, store).await
    }

    /// Returns the volumes that the services of an application mount.
    async fn volumes_of(&self, application: &str) -> Result<Vec<VolumeView>, Refusal> {
        let mut all = self.providers.agent.read(|managers, _| managers.orchestrator.volumes()).await.map_err(failed)?;
        all.retain(|volume| {
            volume.application == application && !volume.is_deleted && volume.state != VolumeUse::Unused
        });
        let Some(first) = all.first() else {
            let text = format!("no workload named '{application}' uses a volume: see `tombolo volume list`");
            return Err(Refusal::new(Code::NotFound, text));
        };
        if all.iter().any(|volume| volume.intent != first.intent) {
            let text = format!(
                "several workloads are named '{application}': save each volume with `tombolo volume export` instead"
            );
            return Err(Refusal::new(Code::Closed, text));
        }
        Ok(all)
    }

    fn history(&self, application: &str) -> Result<History, Refusal> {
        self.index.lock().get(application).cloned().ok_or_else(|| not_found(format!("'{application}' has no backups")))
    }

    fn find(&self, application: &str, number: u64) -> Result<Backup, Refusal> {
        let found = self.history(application)?.backups.into_iter().find(|backup| backup.number == number);
        found.ok_or_else(|| not_found(format!("'{application}' has no backup {number}")))
    }

    /// Opens an application's store, which excludes all other writers.
    fn store(&self, application: &str) -> Result<Store, Refusal> {
        Store::open(&self.folder_of(application)?, self.floor).map_err(refusal)
    }

    fn folder_of(&self, application: &str) -> Result<PathBuf, Refusal> {
        Ok(self.folder.join(format!("{:016x}", self.history(application)?.store)))
    }

    /// Frees the space of all snapshots that the index doesn't list.
    async fn prune(&self, application: &str, store: Store) -> Result<(), Refusal> {
        let listed = self.history(application)?.snapshots();
        spawn_blocking(move || store.retain(|name| listed.contains(name))).await.map_err(failed)?.map_err(refusal)
    }

    /// Changes an application's history, first on the disk.
    async fn change(
        self: &Arc<Self>,
        application: &str,
        change: impl FnOnce(&mut History) + Send + 'static,
    ) -> Result<(), Refusal> {
        let this = Arc::clone(self);
        let application = application.to_owned();
        let writing = spawn_blocking(move || {
            let files = this.files.lock();
            let mut index: Index = files[0].read_json()?.unwrap_or_else(|| this.index.lock().clone());
            change(index.entry(application).or_insert_with(|| History::new(rand::random())));
            files.iter().try_for_each(|file| file.write_json(&index)).map(|()| *this.index.lock() = index)
        });
        writing.await.map_err(failed)?.map_err(|error| failed(format!("cannot save the list of backups: {error}")))
    }
}

fn index_files(folder: &Path) -> [SmallFile; 2] {
    ["index.json", "index.copy"].map(|name| SmallFile::new(folder.join(name)))
}

fn read_index(files: &[SmallFile; 2]) -> Index {
    files.iter().find_map(SmallFile::json_or_default::<Option<Index>>).unwrap_or_default()
}

fn about(volume: &VolumeView, refusal: &Refusal) -> Refusal {
    Refusal::new(refusal.code(), format!("cannot copy '{}': {}", volume.name, refusal.text()))
}

fn not_found(text: String) -> Refusal {
    Refusal::new(Code::NotFound, format!("{text}: see `tombolo volume backups`"))
}
