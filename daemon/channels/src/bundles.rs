//! Storage for bundles: the contents of ConfigMaps and Secrets of pods, which no ledger contains.
//!
//! The node of the intent keeps its bundles on the disk for as long as it has the intent. A provider keeps the received ones in memory until their pods
//! have started.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    fs, io,
    path::PathBuf,
    sync::Arc,
    time::Duration,
};

use daemon_files::data_dir::write_private_file;
use daemon_files::measure::free_space;
use daemon_host::host::AgentHandle;
use kernel::Digest;
use orchestrator::intent::{Component, Image, Intent};
use parking_lot::Mutex;
use rear_proto::{Code, Refusal, pod::Bundle};

use crate::modules::Modules;

/// Memory for received bundles; the oldest ones give way.
const MAX_RECEIVED: usize = 64 << 20;
/// Time between an upload and the submission of its intent.
const UNUSED_FOR: Duration = Duration::from_secs(3600);
/// Longest pause between two searches for unused bundles, which a change of an intent ends.
const CLEAN_INTERVAL: Duration = Duration::from_secs(600);
/// Shortest such pause. A running job changes all the time, and a search reads all intents.
const CLEAN_PAUSE: Duration = Duration::from_secs(1);

/// The bundles of a node.
pub struct Bundles {
    folder: PathBuf,
    /// Bytes of the disk that must stay free.
    floor: u64,
    received: Mutex<VecDeque<(Digest, Arc<Vec<u8>>)>>,
    /// The stored bundles whose intents have been submitted, so that they can go as soon as no intent uses them.
    submitted: Mutex<BTreeSet<Digest>>,
}

impl Bundles {
    /// Creates the store in a folder that only this user can read.
    pub fn new(folder: PathBuf) -> Self {
        Self { folder, floor: 0, received: Mutex::default(), submitted: Mutex::default() }
    }

    /// Keeps this number of bytes of the disk free.
    #[must_use]
    pub fn with_floor(self, floor: u64) -> Self {
        Self { floor, ..self }
    }

    /// Stores the bundle of an intent, and returns its digest.
    ///
    /// # Errors
    /// When it is no bundle, or the disk fails or is nearly full.
    pub fn put(&self, bytes: &[u8]) -> Result<Digest, Refusal> {
        Bundle::decode(bytes)?;
        let digest = Digest::of(bytes);
        // The folder is made with the first bundle.
        let free = self.folder.parent().and_then(|data| free_space(data).ok());
        if free.is_some_and(|free| free.saturating_sub(bytes.len() as u64) < self.floor) {
            let text =
                "the disk has no room for ConfigMaps and Secrets: free some disk space, or lower storage.floor-mib";
            return Err(Refusal::new(Code::Storage, text));
        }
        self.submitted.lock().remove(&digest);
        write_private_file(&self.path(&digest), bytes).map_err(|error| {
            tracing::warn!(error = format!("{error:#}"), "cannot store a pod's ConfigMaps and Secrets");
            Refusal::new(Code::Storage, "this node cannot store the contents of ConfigMaps and Secrets")
        })?;
        Ok(digest)
    }

    /// Returns a bundle's bytes, if it is here.
    pub fn load(&self, digest: &Digest) -> Option<Arc<Vec<u8>>> {
        let received = self.received.lock();
        let found = received.iter().find(|(known, _)| known == digest).map(|(_, bytes)| Arc::clone(bytes));
        found.or_else(|| fs::read(self.path(digest)).ok().filter(|bytes| Digest::of(bytes) == *digest).map(Arc::new))
    }

    /// Lets pods of a changed intent use their former bundles, by workload, if the values are the same. Otherwise each change
    /// would replace them all, since every bundle has its own digest. Returns the bundles that the intent came with.
    pub fn reuse(&self, before: &BTreeMap<String, Digest>, intent: &mut Intent) -> Vec<Digest> {
        let uploaded = intent.bundles().map(|(_, bundle)| bundle).collect();
        let read = |digest: &Digest| Bundle::decode(&self.load(digest)?).ok();
        let scheduled = intent.schedules.iter_mut().flat_map(|schedule| &mut schedule.workloads);
        for Component { workload, .. } in intent.workloads.iter_mut().chain(scheduled) {
            let Image::Pod(pod) = &mut workload.image else { continue };
            let Some((old, new)) = before.get(&workload.name).zip(pod.bundle.as_mut()) else { continue };
            if read(old).zip(read(new)).is_some_and(|(old, new)| old.is_equivalent_to(&new)) {
                *new = *old;
            }
        }
        uploaded
    }

    /// Keeps a received bundle in memory.
    fn receive(&self, digest: Digest, bytes: Vec<u8>) -> Result<(), Refusal> {
        if Digest::of(&bytes) != digest {
            return Err(Refusal::new(Code::Malformed, "the pod's ConfigMaps and Secrets don't match their digest"));
        }
        Bundle::decode(&bytes)?;
        let mut received = self.received.lock();
        received.retain(|(known, _)| *known != digest);
        received.push_back((digest, Arc::new(bytes)));
        while received.iter().map(|(_, bytes)| bytes.len()).sum::<usize>() > MAX_RECEIVED {
            received.pop_front();
        }
        Ok(())
    }

    /// Notes that an intent with these bundles has been accepted, even if it [reuses](Self::reuse) others instead.
    pub fn mark_submitted(&self, bundles: impl IntoIterator<Item = Digest>) {
        self.submitted.lock().extend(bundles);
    }

    /// Returns the stored bundles, each with whether it may still be waiting for its intent.
    fn stored(&self) -> io::Result<Vec<(Digest, bool)>> {
        let mut stored = Vec::new();
        for entry in fs::read_dir(&self.folder)? {
            let entry = entry?;
            let Ok(digest) = entry.file_name().to_string_lossy().parse() else { continue };
            let age = entry.metadata()?.modified()?.elapsed().unwrap_or_default();
            stored.push((digest, age <= UNUSED_FOR && !self.submitted.lock().contains(&digest)));
        }
        Ok(stored)
    }

    /// Removes the `stored` bundles that are neither used nor waiting.
    fn remove_unused(&self, stored: &[(Digest, bool)], used: &BTreeSet<Digest>) -> io::Result<()> {
        for (digest, is_waiting) in stored {
            if used.contains(digest) {
                self.submitted.lock().insert(*digest);
            } else if !is_waiting {
                fs::remove_file(self.path(digest))?;
                self.submitted.lock().remove(digest);
            }
        }
        Ok(())
    }

    async fn clean(&self, agent: &AgentHandle) -> io::Result<()> {
        // In the other order, a bundle whose intent arrives in between would seem submitted and unused.
        let stored = self.stored()?;
        if stored.is_empty() {
            return Ok(());
        }
        let Ok(used) = agent.read(|managers, _| managers.orchestrator.bundles()).await else { return Ok(()) };
        // A crash must not bring back an intent whose bundle is gone.
        let Ok(()) = agent.flush().await else { return Ok(()) };
        self.remove_unused(&stored, &used)
    }

    /// Removes unused bundles whenever intents change, for ever.
    pub async fn clean_regularly(self: Arc<Self>, agent: AgentHandle) {
        loop {
            let mut changes = agent.watch();
            if let Err(error) = self.clean(&agent).await
                && error.kind() != io::ErrorKind::NotFound
            {
                tracing::warn!(%error, "cannot remove unused ConfigMaps and Secrets");
            }
            // Missed changes count as a change.
            let _ = tokio::time::timeout(CLEAN_INTERVAL, changes.recv()).await;
            tokio::time::sleep(CLEAN_PAUSE).await;
        }
    }

    fn path(&self, digest: &Digest) -> PathBuf {
        self.folder.join(digest.to_string())
    }
}

/// Components and bundles, which nodes send to each other in the same way.
pub struct Stored {
    /// The components.
    pub components: Arc<dyn Modules>,
    /// The bundles.
    pub bundles: Arc<Bundles>,
}

#[async_trait::async_trait]
impl Modules for Stored {
    fn has(&self, digest: &Digest) -> bool {
        self.components.has(digest) || self.bundles.load(digest).is_some()
    }

    async fn load(&self, digest: Digest) -> Result<Vec<u8>, Refusal> {
        match self.bundles.load(&digest) {
            Some(bytes) => Ok(bytes.to_vec()),
            None => self.components.load(digest).await,
        }
    }

    async fn keep(&self, digest: Digest, bytes: Vec<u8>) -> Result<(), Refusal> {
        if Bundle::is_bundle(&bytes) {
            return self.bundles.receive(digest, bytes);
        }
        self.components.keep(digest, bytes).await
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use kernel::{Resources, Span};
    use orchestrator::intent::{Constraints, Workload};
    use rear_proto::pod::Pod;

    use super::*;

    fn intent(workloads: Vec<Component>) -> Intent {
        Intent {
            name: "shop".to_owned(),
            workloads,
            place: Constraints::default(),
            ceiling: None,
            gpu_ceiling: None,
            term: Span::secs(60),
            wait: None,
            priority: Default::default(),
            away: None,
            notify: None,
            services: Vec::new(),
            namespace: None,
            capacity: None,
            within: None,
            schedules: Vec::new(),
            run: None,
            uses: Vec::new(),
            forwards_ports: false,
            user: None,
        }
    }

    #[test]
    fn stored_bundle_is_found_by_its_digest_and_an_old_unused_one_is_removed() {
        let root = tempfile::tempdir().unwrap();
        let bundles = Bundles::new(root.path().join("bundles"));
        let bytes = Bundle::new([1; 32], [b"secret".to_vec()]).encode();
        let digest = bundles.put(&bytes).unwrap();
        assert_eq!(*bundles.load(&digest).unwrap(), bytes);
        assert_eq!(bundles.put(b"noise").unwrap_err().code(), Code::Malformed);
        let old = std::time::SystemTime::UNIX_EPOCH;
        fs::File::open(bundles.path(&digest)).unwrap().set_modified(old).unwrap();
        clean(&bundles, &[]);
        assert!(bundles.load(&digest).is_none());
    }

    #[test]
    fn a_new_bundle_waits_for_its_intent_and_goes_with_it() {
        let root = tempfile::tempdir().unwrap();
        let bundles = Bundles::new(root.path().join("bundles"));
        let digest = bundles.put(&Bundle::new([1; 32], [b"secret".to_vec()]).encode()).unwrap();
        clean(&bundles, &[]);
        clean(&bundles, &[digest]);
        clean(&bundles, &[digest]);
        assert!(bundles.load(&digest).is_some());
        clean(&bundles, &[]);
        assert!(bundles.load(&digest).is_none());
    }

    fn clean(bundles: &Bundles, used: &[Digest]) {
        bundles.remove_unused(&bundles.stored().unwrap(), &used.iter().copied().collect()).unwrap();
    }

    #[test]
    fn bundles_leave_the_floor_of_the_disk_free() {
        let root = tempfile::tempdir().unwrap();
        let bundles = Bundles::new(root.path().join("bundles")).with_floor(u64::MAX);
        let bytes = Bundle::new([1; 32], [b"secret".to_vec()]).encode();
        assert_eq!(bundles.put(&bytes).unwrap_err().code(), Code::Storage);
        assert!(bundles.load(&Digest::of(&bytes)).is_none());
    }

    #[test]
    fn unchanged_values_keep_their_bundle() {
        let root = tempfile::tempdir().unwrap();
        let bundles = Bundles::new(root.path().join("bundles"));
        let bundle = |random, value: &[u8]| bundles.put(&Bundle::new([random; 32], [value.to_vec()]).encode()).unwrap();
        let old = bundle(1, b"secret");
        let same = bundle(2, b"secret");
        let other = bundle(3, b"changed");
        let reused = |new| {
            let pod = Pod { bundle: Some(new), ..Pod::default() };
            let workload = Workload::new("web", Image::Pod(Box::new(pod)), Resources::default());
            let mut intent = intent(vec![Component::new(workload, 1)]);
            bundles.reuse(&BTreeMap::from([("web".to_owned(), old)]), &mut intent);
            let Image::Pod(pod) = &intent.workloads[0].workload.image else { unreachable!() };
            pod.bundle
        };
        assert_eq!((reused(same), reused(other)), (Some(old), Some(other)));
    }

    #[test]
    fn received_bundle_must_match_its_digest_and_never_reaches_the_disk() {
        let root = tempfile::tempdir().unwrap();
        let bundles = Bundles::new(root.path().join("bundles"));
        let bytes = Bundle::new([1; 32], []).encode();
        assert!(bundles.receive(Digest([0; 32]), bytes.clone()).is_err());
        bundles.receive(Digest::of(&bytes), bytes.clone()).unwrap();
        assert!(bundles.load(&Digest::of(&bytes)).is_some());
        assert!(!root.path().join("bundles").exists());
    }
}
