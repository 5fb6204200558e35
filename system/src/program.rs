//! Finds the file of the running program.

use std::{
    env,
    ffi::OsStr,
    io,
    path::{Path, PathBuf},
};

use rustix::fs::{Access, access};

/// Returns where this program is installed, without symbolic links. After an upgrade, that is the new version.
///
/// # Errors
/// If it has been removed.
pub fn path() -> io::Result<PathBuf> {
    env::current_exe().and_then(|path| installed(&path)).or_else(|error| {
        let name = env::args_os().next().unwrap_or_default();
        search(Path::new(&name), &env::var_os("PATH").unwrap_or_default()).ok_or(error)
    })
}

/// Returns the path with which this process can start a helper of its own version. Without `/proc`, an upgrade may have
/// replaced that file.
pub fn running() -> PathBuf {
    let link = PathBuf::from("/proc/self/exe");
    if link.exists() { link } else { path().unwrap_or(link) }
}

fn installed(reported: &Path) -> io::Result<PathBuf> {
    // Linux marks the path of a file that has been replaced.
    let replaced = reported.to_str().and_then(|path| path.strip_suffix(" (deleted)"));
    replaced.map_or(reported, Path::new).canonicalize()
}

/// Finds a command as a shell does.
fn search(command: &Path, folders: &OsStr) -> Option<PathBuf> {
    if command.components().count() > 1 {
        return command.canonicalize().ok();
    }
    let mut candidates = env::split_paths(folders).map(|folder| folder.join(command));
    candidates.find(|file| file.is_file() && access(file, Access::EXEC_OK).is_ok())?.canonicalize().ok()
}

#[cfg(test)]
mod tests {
    use std::{fs, os::unix::fs::symlink};

    use super::*;

    #[test]
    fn search_skips_files_that_cannot_run_and_follows_links() {
        let folders = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let [plain, link] = folders.each_ref().map(|folder| folder.path().join("tombolo"));
        fs::write(plain, "").unwrap();
        symlink(path().unwrap(), &link).unwrap();
        let listed = env::join_paths(folders.iter().map(|folder| folder.path())).unwrap();
        assert_eq!(search("tombolo".as_ref(), &listed), path().ok());
        assert_eq!(search(&link, "".as_ref()), path().ok());
        assert_eq!(search("missing".as_ref(), &listed), None);
    }

    #[test]
    fn replaced_program_is_found_at_its_path() {
        let own = path().unwrap();
        assert_eq!(installed(format!("{} (deleted)", own.display()).as_ref()).unwrap(), own);
    }
}
