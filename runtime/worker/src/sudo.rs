//! Reaches the processes and files that a task has left as another user, if the image allows `sudo` without a password.

use std::{
    collections::BTreeSet,
    ffi::OsStr,
    io,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use rustix::process::{Pid, Signal, geteuid, getpid};

/// The most operands of one command. Even the longest paths then stay within Linux's limit.
const MAX_OPERANDS: usize = 256;

pub(crate) fn signal(processes: &[Pid], signal: Signal) {
    // Small images have `kill` only as part of their shell.
    let script = format!(r#"kill -{} "$@""#, signal.as_raw());
    run(
        &["sh", "-c", &script, "sh"],
        &Vec::from_iter(processes.iter().map(|process| process.as_raw_pid().to_string())),
    );
}

/// Returns whether a file belongs to another user, and the worker isn't root.
pub(crate) fn is_foreign(path: &Path) -> bool {
    !geteuid().is_root() && path.symlink_metadata().is_ok_and(|metadata| metadata.uid() != geteuid().as_raw())
}

/// Makes the worker the owner of a file or a folder.
pub(crate) fn take(path: &Path) {
    if is_foreign(path) {
        run(&["chown", "-h", &geteuid().as_raw().to_string()], &[path]);
    }
}

/// Takes over the foreign ones of these paths, with their contents. Returns whether it has done so.
pub(crate) fn take_trees(paths: impl Iterator<Item = PathBuf>) -> bool {
    let foreign: BTreeSet<_> = paths.filter(|path| is_foreign(path)).collect();
    let tops =
        Vec::from_iter(foreign.iter().filter(|path| path.parent().is_none_or(|parent| !foreign.contains(parent))));
    !tops.is_empty() && run(&["chown", "-hR", &geteuid().as_raw().to_string()], &tops)
}

pub(crate) fn give(paths: &[impl AsRef<OsStr>], (user, group): (u32, u32)) {
    run(&["chown", "-h", &format!("{user}:{group}")], paths);
}

/// Repeats a removal that has failed for lack of permission. Returns the original error unless that works.
pub(crate) fn remove_if_denied(path: &Path, error: io::Error) -> io::Result<()> {
    let is_removed = error.kind() == io::ErrorKind::PermissionDenied && run(&["rm", "-rf"], &[path]);
    if is_removed { Ok(()) } else { Err(error) }
}

/// Runs a command as root, and returns whether it has succeeded. It never does so outside of a container.
pub(crate) fn run(command: &[&str], operands: &[impl AsRef<OsStr>]) -> bool {
    getpid().is_init()
        && operands.chunks(MAX_OPERANDS).all(|operands| {
            let mut sudo = Command::new("sudo");
            sudo.arg("-n").args(command).args(operands).current_dir("/");
            sudo.stdin(Stdio::null())
                .stdout(Stdio::null())
                .stderr(Stdio::null())
                .status()
                .is_ok_and(|status| status.success())
        })
}
