//! Finds the file of the running program.

use std::{
    env, io,
    path::{Path, PathBuf},
};

/// Returns where this program is installed, without symbolic links. After an upgrade, that is the new version.
///
/// # Errors
/// If it has been removed.
pub fn path() -> io::Result<PathBuf> {
    env::current_exe().and_then(|path| installed(&path)).or_else(|error| {
        let name = env::args_os().next().unwrap_or_default();
        which::which(name).map_err(|_| error)?.canonicalize()
    })
}

/// Returns the path with which this process can start a helper of its own version. Without `/proc`, an upgrade may have
/// replaced that file.
pub fn running() -> PathBuf {
    let symlink = PathBuf::from("/proc/self/exe");
    if symlink.exists() { symlink } else { path().unwrap_or(symlink) }
}

fn installed(reported: &Path) -> io::Result<PathBuf> {
    // Linux marks the path of a file that has been replaced.
    let replaced = reported.to_str().and_then(|path| path.strip_suffix(" (deleted)"));
    replaced.map_or(reported, Path::new).canonicalize()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replaced_program_is_found_at_its_path() {
        let own = path().unwrap();
        assert_eq!(installed(format!("{} (deleted)", own.display()).as_ref()).unwrap(), own);
    }
}
