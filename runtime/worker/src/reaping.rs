//! Waits for the worker's children. The first process of a container also inherits all orphans.

use std::{
    cell::Cell,
    io,
    sync::mpsc::{self, Receiver, RecvTimeoutError, SyncSender},
    thread,
};

use rustix::{
    io::Errno,
    process::{Pid, WaitOptions, WaitStatus, getpid, wait, waitpid},
};

use crate::family::KILL_TIMEOUT;

/// A thread that waits for children, so that the caller can time out, which `waitpid` can't.
struct Waiter {
    children: SyncSender<Pid>,
    exits: Receiver<io::Result<WaitStatus>>,
}

thread_local! {
    /// Kept for the next task, since starting a thread takes a noticeable part of a short one.
    static IDLE: Cell<Option<Waiter>> = const { Cell::new(None) };
}

impl Waiter {
    fn start() -> io::Result<Self> {
        let (children, wanted) = mpsc::sync_channel(1);
        let (ended, exits) = mpsc::sync_channel(1);
        thread::Builder::new().spawn(move || wanted.into_iter().try_for_each(|child| ended.send(wait_for(child))))?;
        Ok(Self { children, exits })
    }
}

/// Removes the zombies of earlier tasks, which `pidof` and `kill -0` would take for running processes.
pub(crate) fn reap_orphans() {
    while getpid().is_init() && matches!(wait(WaitOptions::NOHANG), Ok(Some(_))) {}
}

/// Waits for a child to exit. Gives up and returns `None` once `hope` returns false.
pub(crate) fn wait_while(child: Pid, hope: impl Fn() -> bool) -> io::Result<Option<WaitStatus>> {
    let waiter = IDLE.take().or_else(|| Waiter::start().ok());
    let Some(waiter) = waiter.filter(|waiter| waiter.children.send(child).is_ok()) else {
        // The task has used up the container's threads.
        return wait_for(child).map(Some);
    };
    while hope() {
        match waiter.exits.recv_timeout(KILL_TIMEOUT) {
            Ok(status) => {
                IDLE.set(Some(waiter));
                return status.map(Some);
            }
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => break,
        }
    }
    Ok(None)
}

/// Waits for a child, and removes the orphans that end meanwhile.
fn wait_for(child: Pid) -> io::Result<WaitStatus> {
    loop {
        let ended =
            if getpid().is_init() { wait(WaitOptions::empty()) } else { waitpid(Some(child), WaitOptions::empty()) };
        match ended {
            Ok(Some((pid, status))) if pid == child => return Ok(status),
            Ok(_) | Err(Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
    }
}
