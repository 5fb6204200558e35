//! Packages that are installed from files or folders of this machine, such as the project's own.
//!
//! An *editable* one only points to its folder, so the job must have that folder too. Any other is a copy.

use std::{
    fs, io,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

use kernel::Digest;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use system::files::Stamp;
use url::Url;

use crate::{
    project::{PYPROJECT, SETUP, read},
    target::Target,
};

/// The name of the stand-in for a project that pixi gets, beside the installation.
pub(crate) const WORKSPACE: &str = "workspace";

/// A folder that is built afresh for each job.
#[derive(Debug, Clone)]
pub(crate) struct LocalProject {
    pub(crate) name: String,
    pub(crate) folder: PathBuf,
    pub(crate) is_editable: bool,
    /// The condition under which it is needed.
    pub(crate) marker: Option<String>,
}

/// A local package in a finished installation.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct LocalPackage {
    pub(crate) path: PathBuf,
    pub(crate) is_editable: bool,
    /// Its path in the container, if the job has it.
    pub(crate) place: Option<PathBuf>,
    /// What it was built from; `None` if only another build can tell whether it has changed.
    state: Option<Digest>,
}

impl LocalProject {
    /// Returns its line in a list of requirements. If the job lacks its folder, it has to be a copy.
    pub(crate) fn requirement(&self, target: &Target) -> io::Result<String> {
        let folder = self.folder.canonicalize()?;
        let option = if self.is_editable && target.place_of(&folder).is_some() { "--editable " } else { "" };
        let url = Url::from_file_path(&folder).map_err(|()| io::ErrorKind::InvalidFilename)?;
        let marker = self.marker.as_ref().map(|marker| format!(" ; {marker}")).unwrap_or_default();
        Ok(format!("{option}{url}{marker}\n"))
    }
}

impl LocalPackage {
    /// Finds the local packages of an environment. Removes the files that say where packages came from, since an address may
    /// contain a login.
    pub(crate) fn take_all(environment: &Path, project: &Path, target: &Target) -> io::Result<Vec<Self>> {
        let mut origins = Vec::new();
        for entry in installed_entries(environment) {
            // `setup.py develop` leaves only this file, with the folder of the code and the way from there to the project.
            if entry.extension().is_some_and(|extension| extension == "egg-link") {
                origins.push((fs::read_to_string(&entry)?.lines().collect::<PathBuf>(), true));
            }
            let file = entry.join("direct_url.json");
            let Ok(origin) = fs::read(&file) else { continue };
            fs::remove_file(file)?;
            let origin: Value = serde_json::from_slice(&origin).unwrap_or_default();
            let path = origin["url"].as_str().and_then(path_of_url).filter(|_| origin.get("vcs_info").is_none());
            origins.extend(path.map(|path| (path, origin["dir_info"]["editable"] == true)));
        }

        // pixi sees the project through a stand-in.
        let stand_in = environment.with_file_name(WORKSPACE);
        let mut packages = Vec::new();
        for (path, is_editable) in origins {
            let path = path.strip_prefix(&stand_in).map_or_else(|_| path.clone(), |inner| project.join(inner));
            // conda's packages name the folders in which they were built.
            let Ok(path) = path.canonicalize() else { continue };
            let mut package = Self { is_editable, place: target.place_of(&path), state: None, path };
            package.state = package.read_state();
            packages.push(package);
        }
        Ok(packages)
    }

    /// Returns the folders of the editable ones, each with its path in the container.
    pub(crate) fn places(packages: &[Self]) -> Vec<(PathBuf, PathBuf)> {
        let editable = packages.iter().filter(|package| package.is_editable);
        editable.filter_map(|package| Some((package.path.clone(), package.place.clone()?))).collect()
    }

    pub(crate) fn is_current(&self, target: &Target) -> bool {
        let has_same_place = !self.is_editable || self.place == target.place_of(&self.path);
        has_same_place && self.state.is_some() && self.state == self.read_state()
    }

    fn read_state(&self) -> Option<Digest> {
        if !self.is_editable {
            return stamp(&self.path).map(|stamp| Digest::of(stamp.as_bytes()));
        }
        // The job reads the code from the folder, so only the metadata counts. It is in these files, and in those that they name.
        // A new clone has another inode, and lacks the files that the build writes.
        let own = [PYPROJECT, SETUP, "setup.cfg"].map(|name| read(&self.path.join(name)).unwrap_or_default()).concat();
        let folder = self.path.metadata().ok()?;
        let mut state = format!("{} {:?} {own}", folder.ino(), folder.created().ok());
        for word in own.split(|letter: char| letter.is_whitespace() || "\"',".contains(letter)) {
            let file = self.path.join(word);
            let is_text = file.extension().is_some_and(|extension| extension == "md" || extension == "rst");
            if file.starts_with(&self.path) && file.is_file() && !is_text {
                state += &read(&file).ok()?;
            }
        }
        Some(Digest::of(state.as_bytes()))
    }
}

/// Removes what differs between two builds of the same code, so that providers needn't unpack the packages again.
pub(crate) fn remove_traces_of_build(environment: &Path) -> io::Result<()> {
    for metadata in installed_entries(environment) {
        let Ok(record) = fs::read_to_string(metadata.join("RECORD")) else { continue };
        let _ = fs::remove_file(metadata.join("uv_cache.json"));
        // The digests are those of the files with this machine's paths in them.
        let names = record.lines().filter_map(|line| line.rsplitn(3, ',').last());
        fs::write(metadata.join("RECORD"), names.map(|name| format!("{name},,\n")).collect::<String>())?;
    }
    Ok(())
}

/// Returns a text that changes with a regular file.
pub(crate) fn stamp(file: &Path) -> Option<String> {
    // The number of the device differs between machines that share the cache.
    let Stamp { size, changed: (seconds, nanoseconds), .. } = Stamp::of_file(&file.metadata().ok()?)?;
    Some(format!("{size} {seconds} {nanoseconds}"))
}

pub(crate) fn path_of_url(url: &str) -> Option<PathBuf> {
    Url::parse(url).ok().filter(|url| url.scheme() == "file")?.to_file_path().ok()
}

/// Returns the entries of an environment's `site-packages`.
pub(crate) fn installed_entries(environment: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    entries(&environment.join("lib")).flat_map(|python| entries(&python.join("site-packages")))
}

pub(crate) fn entries(folder: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path())
}

/// Returns `null` if the file is missing or invalid.
pub(crate) fn read_json(file: &Path) -> Value {
    serde_json::from_slice(&fs::read(file).unwrap_or_default()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::target::SentFolder;

    /// Returns the local packages of an environment with one file, beside the project `my project`.
    fn take(root: &Path, name: &str, text: &str) -> (Vec<LocalPackage>, Target) {
        let project = root.join("my project");
        fs::create_dir_all(project.join("src")).unwrap();
        fs::write(project.join(SETUP), "setup(install_requires=open('needs.txt').readlines())").unwrap();
        fs::write(project.join("needs.txt"), "six").unwrap();
        let file = root.join("environment/lib/python3.8/site-packages").join(name);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        let url = Url::from_file_path(&project).unwrap();
        fs::write(file, text.replace("URL", url.as_str()).replace("PATH", project.to_str().unwrap())).unwrap();

        let sent = vec![SentFolder { root: root.canonicalize().unwrap(), name: "code".into() }];
        let target = Target { sent, ..Target::default() };
        (LocalPackage::take_all(&root.join("environment"), &project, &target).unwrap(), target)
    }

    #[test]
    fn an_editable_package_is_outdated_by_its_place_and_its_metadata() {
        for (name, text) in [
            ("own-1.dist-info/direct_url.json", r#"{"url": "URL", "dir_info": {"editable": true}}"#),
            ("own.egg-link", "PATH/src\n../"),
        ] {
            let folder = tempfile::tempdir().unwrap();
            let (packages, target) = take(folder.path(), name, text);
            let [own] = &packages[..] else { panic!("{packages:?}") };
            assert_eq!(own.place.as_deref(), Some(Path::new("/job/work/code/my project")));
            fs::write(own.path.join("model.py"), "").unwrap();
            assert!(own.is_current(&target));
            assert!(!own.is_current(&Target::default()));
            fs::write(own.path.join("needs.txt"), "six<2").unwrap();
            assert!(!own.is_current(&target));
        }
    }

    #[test]
    fn a_copy_of_a_folder_is_never_current_and_one_of_a_wheel_until_that_changes() {
        let folder = tempfile::tempdir().unwrap();
        let origin = "own-1.dist-info/direct_url.json";
        let (copies, target) = take(folder.path(), origin, r#"{"url": "URL", "dir_info": {}}"#);
        assert!(!copies[0].is_current(&target));

        let (wheels, target) = take(folder.path(), origin, r#"{"url": "URL/needs.txt", "archive_info": {}}"#);
        assert!(wheels[0].is_current(&target));
        fs::write(&wheels[0].path, "rebuilt").unwrap();
        assert!(!wheels[0].is_current(&target));
    }

    #[test]
    fn an_address_with_a_login_stays_on_this_machine() {
        let folder = tempfile::tempdir().unwrap();
        let origin = "private-1.dist-info/direct_url.json";
        let (packages, _) = take(folder.path(), origin, r#"{"url": "https://example.org/a.whl?token=secret"}"#);
        assert!(packages.is_empty());
        assert!(!folder.path().join("environment/lib/python3.8/site-packages").join(origin).exists());
    }
}
