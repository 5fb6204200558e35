//! Names the files that a pod's containers have written outside volumes, which a move to another provider would lose.

use std::collections::BTreeSet;
use std::path::Path;

use bollard::errors::Error;
use bollard::models::{ChangeType, FilesystemChange};
use bollard::query_parameters::ContainerArchiveInfoOptionsBuilder;
use driver::text_answer;

use super::Answer;
use super::files::FOLDER;
use crate::engine::Engine;
use crate::engine::errors::public_message;

/// Enough examples for the owner to see what the files are.
const MAX_NAMED: usize = 5;
/// The most changes that are looked at to tell files from folders. Any further ones count as files.
const MAX_EXAMINED: usize = 256;
/// What the engine writes, and the folders that a program expects to be empty after a reboot, or can fill again.
const DISPOSABLE: [&str; 8] =
    ["/.dockerenv", "/etc/mtab", "/dev", "/run", "/var/run", "/var/lock", "/var/cache", driver::program::FOLDER];
const CACHES: [&str; 2] = [".cache", "__pycache__"];
/// Stands for the files of a container that the engine had to create again, since nothing tells them from the image's.
const SAVED: &str = "files from before its last start";

impl Engine {
    pub(crate) async fn own_files(&self, id: &str) -> Answer {
        Ok(match self.find_own_files(id).await {
            Ok(names) => text_answer(200, serde_json::to_vec(&names).unwrap_or_default()),
            Err(error) => text_answer(503, public_message(&error)),
        })
    }

    async fn find_own_files(&self, id: &str) -> Result<Vec<String>, Error> {
        let mut names = Vec::new();
        for container in self.parts(id).await?.members {
            if self.saved(&container).is_some_and(|saved| saved.bytes > 0) {
                names.push(SAVED.to_owned());
            }
            let Some(found) = self.find(&container).await? else { continue };
            let mounts: Vec<_> = found.mounts.into_iter().flatten().filter_map(|mount| mount.destination).collect();
            let changes = self.docker.container_changes(&container).await?.unwrap_or_default();
            for (number, path) in lasting(&changes, &mounts).into_iter().enumerate() {
                if names.len() >= MAX_NAMED {
                    return Ok(names);
                }
                if number >= MAX_EXAMINED || !self.is_folder(&container, path).await {
                    names.push(path.to_owned());
                }
            }
        }
        Ok(names)
    }

    async fn is_folder(&self, container: &str, path: &str) -> bool {
        let options = ContainerArchiveInfoOptionsBuilder::default().path(path).build();
        let found = self.docker.get_container_archive_info(container, Some(options)).await;
        found.is_ok_and(|found| found.file_mode & FOLDER != 0)
    }
}

/// Returns the new and changed paths that may hold data. An engine also lists the folders above them, and creates mount points.
fn lasting<'a>(changes: &'a [FilesystemChange], mounts: &[String]) -> Vec<&'a str> {
    let parents: BTreeSet<_> = changes.iter().filter_map(|change| Path::new(&change.path).parent()).collect();
    let is_lasting = |path: &Path| {
        !parents.contains(path)
            && !DISPOSABLE.into_iter().chain(mounts.iter().map(String::as_str)).any(|folder| path.starts_with(folder))
            && !path.iter().any(|name| CACHES.iter().any(|cache| name == *cache))
    };
    let written = changes.iter().filter(|change| change.kind != ChangeType::_2);
    written.map(|change| change.path.as_str()).filter(|path| is_lasting(Path::new(path))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_written_files_outside_mounts_and_caches_count() {
        let added =
            ["/app", "/app/__pycache__", "/app/rows", "/etc", "/etc/app.conf", "/run/app.pid", "/running", "/tmp/a"];
        let change = |path: &str, kind| FilesystemChange { path: path.to_owned(), kind };
        let mut changes = Vec::from(added.map(|path| change(path, ChangeType::_1)));
        changes.push(change("/deleted", ChangeType::_2));
        assert_eq!(lasting(&changes, &["/etc/app.conf".to_owned()]), ["/app/rows", "/running", "/tmp/a"]);
    }
}
