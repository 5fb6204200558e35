//! The commands for a container that doesn't have this program.

/// Writes an archive of the entry `name` in a folder.
pub(super) const fn pack<'a>(folder: &'a str, name: &'a str) -> [&'a str; 6] {
    ["tar", "-cf", "-", "-C", folder, name]
}

/// Reads an archive with files for `folder`, whose names are relative to its mount.
pub(super) const fn unpack<'a>(mount: &'a str, folder: &'a str) -> [&'a str; 6] {
    ["sh", "-c", include_str!("unpack.sh"), "tombolo", mount, folder]
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::fs::{self, File};
    use std::io::{Seek as _, Write as _};
    use std::os::unix::fs::symlink;
    use std::path::Path;
    use std::process::Command;

    use tempfile::TempDir;

    use super::*;

    fn folder(files: &[(&str, &str)]) -> TempDir {
        let folder = tempfile::tempdir().unwrap();
        for (name, text) in files {
            fs::create_dir_all(folder.path().join(name).parent().unwrap()).unwrap();
            fs::write(folder.path().join(name), text).unwrap();
        }
        folder
    }

    /// Copies the entry `site`, but at most this many bytes of its archive. Returns whether that has succeeded.
    fn copy(from: &Path, to: &Path, bytes: usize) -> bool {
        let run =
            |words: [&str; 6], input: File| Command::new(words[0]).args(&words[1..]).stdin(input).output().unwrap();
        let (to, mut file) = (to.to_str().unwrap(), tempfile::tempfile().unwrap());
        let mut archive = run(pack(from.to_str().unwrap(), "site"), file.try_clone().unwrap()).stdout;
        archive.truncate(bytes);
        file.write_all(&archive).unwrap();
        file.rewind().unwrap();
        let has_succeeded = run(unpack(to, to), file).status.success();
        assert_eq!(fs::read_dir(to).unwrap().count(), 1, "nothing temporary stays");
        has_succeeded
    }

    #[test]
    fn interrupted_copy_leaves_the_old_file() {
        let (from, to) = (folder(&[("site", &"new".repeat(9000))]), folder(&[("site", "old")]));
        assert!(!copy(from.path(), to.path(), 20_480));
        assert_eq!(fs::read_to_string(to.path().join("site")).unwrap(), "old");
    }

    #[test]
    fn folders_are_merged_whatever_their_files_are_called() {
        let new = ["site/a/page", "site/.env", "site/..x", "site/-r *\n$(id)", "site/b/page"].map(|name| (name, "new"));
        let (from, to) = (folder(&new), folder(&[("site/a/page", "old"), ("site/a/other", "old")]));
        symlink("b", from.path().join("site/current")).unwrap();
        symlink("a", to.path().join("site/current")).unwrap();
        assert!(copy(from.path(), to.path(), usize::MAX));
        for (name, text) in new.into_iter().chain([("site/a/other", "old")]) {
            assert_eq!(fs::read_to_string(to.path().join(name)).unwrap(), text);
        }
        assert_eq!(fs::read_link(to.path().join("site/current")).unwrap(), Path::new("b"));
    }

    #[test]
    fn file_and_folder_do_not_replace_each_other() {
        let (file, tree) = (folder(&[("site", "")]), folder(&[("site/page", "")]));
        assert!(!copy(file.path(), tree.path(), usize::MAX) && !copy(tree.path(), file.path(), usize::MAX));
        assert!(file.path().join("site").is_file() && tree.path().join("site/page").is_file());
    }
}
