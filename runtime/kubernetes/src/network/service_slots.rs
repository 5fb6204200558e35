//! The number of Services that borrowers' pods use. Each name that a pod can open has one with an address, of which clusters have
//! few: 4,096 in new ones of Google, for instance.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The reason for a pod that needs more.
pub(crate) const NO_SERVICES: &str = "the pod needs cluster IPs to reach other services, but the provider has none \
    left";

/// Services in use, and the most that may be.
#[derive(Debug)]
pub(crate) struct ServiceSlots {
    used: AtomicUsize,
    limit: usize,
}

impl ServiceSlots {
    pub(crate) const fn new(limit: usize) -> Self {
        Self { used: AtomicUsize::new(0), limit }
    }

    /// Changes the number of a pod's Services; `false` if there would be too many, unless the pod exists already.
    pub(crate) fn change(&self, known: &mut usize, wanted: usize, exists: bool) -> bool {
        let limit = if exists { usize::MAX } else { self.limit };
        let changed = |used: usize| {
            let used = used - *known + wanted;
            (used <= limit || wanted <= *known).then_some(used)
        };
        let is_changed = self.used.try_update(Ordering::Relaxed, Ordering::Relaxed, changed).is_ok();
        if is_changed {
            *known = wanted;
        }
        is_changed
    }
}

/// The Services of one pod, which are free again when this is dropped.
pub(crate) struct PodServices {
    slots: Arc<ServiceSlots>,
    count: usize,
}

impl PodServices {
    pub(crate) const fn new(slots: Arc<ServiceSlots>) -> Self {
        Self { slots, count: 0 }
    }

    /// Returns whether the pod may have this number of Services. One that exists may.
    pub(crate) fn resize(&mut self, wanted: usize, exists: bool) -> bool {
        self.slots.change(&mut self.count, wanted, exists)
    }
}

impl Drop for PodServices {
    fn drop(&mut self) {
        self.slots.change(&mut self.count, 0, true);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pods_share_the_limit() {
        let slots = ServiceSlots::new(10);
        let mut one = 0;
        let mut other = 0;
        let change = |known: &mut usize, wanted| slots.change(known, wanted, false);
        assert!(change(&mut one, 7));
        assert!(!change(&mut other, 4));
        assert!(change(&mut one, 6));
        assert!(change(&mut other, 4));
        assert!(!change(&mut one, 7));
        assert!(slots.change(&mut one, 7, true), "a pod that runs keeps all its names");
        assert!(change(&mut one, 0));
        assert!(change(&mut other, 10));
        assert_eq!((one, other), (0, 10));
    }
}
