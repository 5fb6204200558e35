//! The workloads and placeholders that have lost their room in the cluster. The caller decides what becomes of their contracts.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

/// How long sold capacity may lack its room: enough to preempt a pod that has the usual grace period, or to provision a volume.
const ROOM_TIMEOUT: Duration = Duration::from_secs(60);

/// The state of sold capacity that has no room.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Displacement {
    /// It may still find some.
    Waiting,
    /// It has found none for a minute. It keeps looking.
    Overdue,
    /// The scheduler has preempted a pod that has a notice. The driver doesn't replace it.
    Preempted,
}

/// The displacements, by the id of a workload, or by the contract of placeholders.
#[derive(Default)]
pub(crate) struct Displacements {
    states: watch::Sender<BTreeMap<String, Displacement>>,
    timers: Mutex<BTreeMap<String, AbortOnDropHandle<()>>>,
}

impl Displacements {
    pub(crate) fn follow(&self) -> watch::Receiver<BTreeMap<String, Displacement>> {
        self.states.subscribe()
    }

    /// Notes that something has no room. A repetition doesn't extend its time.
    pub(crate) fn note_waiting(&self, id: &str) {
        let mut timers = self.timers.lock();
        if self.states.borrow().contains_key(id) {
            return;
        }
        self.states.send_modify(|all| all.extend([(id.to_owned(), Displacement::Waiting)]));
        let states = self.states.clone();
        let key = id.to_owned();
        let timer = driver::tasks::spawn(async move {
            tokio::time::sleep(ROOM_TIMEOUT).await;
            states.send_modify(|all| {
                if let Some(state @ Displacement::Waiting) = all.get_mut(&key) {
                    *state = Displacement::Overdue;
                }
            });
        });
        timers.insert(id.to_owned(), AbortOnDropHandle::new(timer));
    }

    pub(crate) fn note_preempted(&self, id: &str) {
        self.states.send_modify(|all| all.extend([(id.to_owned(), Displacement::Preempted)]));
    }

    /// Forgets those that have found room, or have ended.
    pub(crate) fn forget(&self, is_over: impl Fn(&str) -> bool) {
        let mut timers = self.timers.lock();
        timers.retain(|id, _| !is_over(id));
        self.states.send_if_modified(|all| {
            let before = all.len();
            all.retain(|id, _| !is_over(id));
            all.len() < before
        });
    }
}
