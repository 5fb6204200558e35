//! The commands for a container that doesn't have this program.

use pod_files::uploads::Destination;

/// Writes an archive of the entry `name` in a folder.
pub(super) fn pack(folder: &str, name: &str) -> Vec<String> {
    ["tar", "-cf", "-", "-C", folder, name].map(str::to_owned).into()
}

/// Reads an archive whose names are relative to the destination's mount, and confirms that on standard output.
pub(super) fn unpack(to: &Destination) -> Vec<String> {
    let paths = [to.mount()].into_iter().chain(to.places()).map(|path| path.to_string_lossy().into_owned());
    ["sh", "-c", include_str!("unpack.sh"), "tombolo"].map(str::to_owned).into_iter().chain(paths).collect()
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
            |words: Vec<String>, input: File| Command::new(&words[0]).args(&words[1..]).stdin(input).output().unwrap();
        let mounts =
            [to.to_owned(), to.join("site/mount")].into_iter().filter(|path| path.exists()).map(|path| (path, true));
        let destination = Destination::new(to.to_owned(), false, mounts, pod_files::Owner::default());
        let mut file = tempfile::tempfile().unwrap();
        let mut archive = run(pack(from.to_str().unwrap(), "site"), file.try_clone().unwrap()).stdout;
        archive.truncate(bytes);
        file.write_all(&archive).unwrap();
        file.rewind().unwrap();
        let output = run(unpack(&destination), file);
        let has_succeeded = output.stdout.starts_with(pod_files::copies::COPIED.as_bytes());
        assert_eq!(output.status.success(), has_succeeded);
        assert_eq!(fs::read_dir(to).unwrap().count(), 1, "nothing temporary stays");
        has_succeeded
    }

    #[test]
    fn interrupted_copy_leaves_the_old_file() {
        let from = folder(&[("site", &"new".repeat(9000))]);
        let to = folder(&[("site", "old")]);
        assert!(!copy(from.path(), to.path(), 20_480));
        assert_eq!(fs::read_to_string(to.path().join("site")).unwrap(), "old");
    }

    #[test]
    fn folders_are_merged_whatever_their_files_are_called() {
        let new = ["site/a/page", "site/.env", "site/..x", "site/-r *\n$(id)", "site/b/page"].map(|name| (name, "new"));
        let from = folder(&new);
        let to = folder(&[("site/a/page", "old"), ("site/a/other", "old")]);
        symlink("b", from.path().join("site/current")).unwrap();
        symlink("a", to.path().join("site/current")).unwrap();
        assert!(copy(from.path(), to.path(), usize::MAX));
        for (name, text) in new.into_iter().chain([("site/a/other", "old")]) {
            assert_eq!(fs::read_to_string(to.path().join(name)).unwrap(), text);
        }
        assert_eq!(fs::read_link(to.path().join("site/current")).unwrap(), Path::new("b"));
    }

    #[test]
    fn many_files_reach_a_mount_below_the_folder_and_stale_uploads_are_removed() {
        let names: Vec<_> = (0..250).map(|number| format!("site/mount/{number}")).collect();
        let from = folder(&names.iter().map(|name| (name.as_str(), "new")).collect::<Vec<_>>());
        let to = folder(&[("site/mount/7", "old"), (".tombolo-upload-0/files/half", "")]);
        assert!(copy(from.path(), to.path(), usize::MAX));
        assert!(names.iter().all(|name| fs::read_to_string(to.path().join(name)).unwrap() == "new"));
        assert_eq!(fs::read_dir(to.path().join("site/mount")).unwrap().count(), 250);
    }

    #[test]
    fn file_and_folder_do_not_replace_each_other() {
        let file = folder(&[("site", "")]);
        let tree = folder(&[("site/page", "")]);
        assert!(!copy(file.path(), tree.path(), usize::MAX));
        assert!(!copy(tree.path(), file.path(), usize::MAX));
        assert!(file.path().join("site").is_file());
        assert!(tree.path().join("site/page").is_file());
    }
}
