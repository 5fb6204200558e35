//! Ends a command together with the programs that it has started.

use rustix::process::{Pid, Signal, kill_process_group};

/// The processes of a command that was started in a group of its own. They are killed when this value is dropped.
#[derive(Debug)]
pub struct ProcessGroup(Option<u32>);

impl ProcessGroup {
    /// Takes the id of the command's process, or `None` if that has been waited for.
    pub const fn of(leader: Option<u32>) -> Self {
        Self(leader)
    }

    /// Leaves the processes running.
    pub fn release(mut self) {
        self.0 = None;
    }
}

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        let leader = self.0.and_then(|id| i32::try_from(id).ok()).and_then(Pid::from_raw);
        if let Some(leader) = leader {
            // Fails if all of them have ended.
            let _ = kill_process_group(leader, Signal::KILL);
        }
    }
}
