//! The queries about the [ends of jobs](crate::job_ends) that are still to be announced.

use super::Manager;
use crate::job_ends::Announcement;

impl Manager {
    /// Returns whether this node has a command for notifications.
    pub const fn announces_jobs(&self) -> bool {
        self.config.notify.is_some()
    }

    /// Returns the ends that the daemon has yet to confirm, oldest first.
    pub fn announcements(&self) -> Vec<Announcement> {
        let mut all: Vec<_> =
            self.intents.values().flat_map(|state| state.job_ends.announcements(&state.set)).collect();
        all.sort_by_key(|announcement| announcement.end.ended);
        all
    }
}
