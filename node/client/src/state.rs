//! Finds the folder for what the user's commands must remember.

use std::{env, path::PathBuf};

use anyhow::ensure;

/// Returns the folder, which may not exist yet.
pub fn folder() -> anyhow::Result<PathBuf> {
    let chosen = env::var_os("XDG_STATE_HOME").map(PathBuf::from).filter(|path| path.is_absolute());
    let folder = chosen.or_else(|| Some(env::home_dir()?.join(".local/state"))).unwrap_or_default();
    ensure!(folder.is_absolute(), "cannot find your home folder: set HOME");
    Ok(folder.join("tombolo"))
}
