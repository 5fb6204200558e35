//! Decides which paths stay inside a folder, from their text alone. Whoever writes to them must not follow links on the way.

use std::path::{Component, Path, PathBuf};

/// Returns a path without its `.` parts; `None` if it is absolute or has `..`. The empty path is the folder itself.
pub fn inside(path: &Path) -> Option<PathBuf> {
    let parts = path.components().filter(|part| *part != Component::CurDir);
    parts.map(|part| matches!(part, Component::Normal(_)).then_some(part)).collect()
}

/// Returns where a symbolic link leads, relative to the same folder as `symlink`; `None` if it may lead out of that folder.
pub fn symlink_target(symlink: &Path, target: &Path) -> Option<PathBuf> {
    let mut parts = target.components().filter(|part| *part != Component::CurDir).peekable();
    let mut folder = symlink.parent()?;
    // Only at the start: after a name, which may be another link, `..` could lead anywhere.
    while parts.next_if_eq(&Component::ParentDir).is_some() {
        folder = folder.parent()?;
    }
    inside(&folder.components().chain(parts).collect::<PathBuf>())
}
