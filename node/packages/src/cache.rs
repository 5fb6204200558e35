//! Keeps one installation for each source and target in the user's cache, and uses it for as long as it is what the tool would install.
//!
//! A changed source is installed afresh at the same path. Its files then equal the earlier ones, so most parts of the packed folder
//! stay the same, and aren't sent again. Two clones of a project share an installation.
//!
//! Recorded versions are installed in a slot of their own, and under a key that only the same record finds.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io,
    os::unix::ffi::OsStrExt as _,
    path::{Path, PathBuf},
    time::SystemTime,
};

use kernel::Digest;
use serde::{Deserialize, Serialize};

use crate::{
    error::Error,
    gpu::GpuNeeds,
    local::LocalPackage,
    relocation::Relocation,
    source::Source,
    target::Target,
    tool::{Installed, Installer},
    usage::{self, RECORD},
    used::UsedFiles,
    versions::Versions,
};

/// The file in an installation that keeps its programs on the `PATH` of a login shell.
pub const PROFILE: &str = ".profile.sh";
/// Raise this to discard the installations of earlier versions.
const LAYOUT: u32 = 4;

/// The place of an installation, which no other command uses meanwhile.
pub(crate) struct Slot {
    /// Holds the installation, its record, and the installers' other files.
    home: PathBuf,
    /// The parts of the target that an installation depends on.
    variant: String,
    _lock: File,
}

/// What is known about a complete installation.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Record {
    inputs: Digest,
    /// The file that it was made for.
    source: PathBuf,
    /// The folder that is mounted.
    pub folder: PathBuf,
    /// The variables that activate it in a container.
    pub variables: BTreeMap<String, String>,
    /// The version of Python that the image must have; `None` if the packages bring their own interpreter.
    pub python: Option<String>,
    pub gpu: GpuNeeds,
    pub(crate) local: Vec<LocalPackage>,
    pub(crate) used: UsedFiles,
    pub(crate) versions: Versions,
}

impl Slot {
    /// Waits until no other command is using the slot of a source.
    pub(crate) fn open(root: &Path, source: &Source, target: &Target) -> Result<Self, Error> {
        fs::create_dir_all(root).map_err(Error::file("create", root))?;
        let root = root.canonicalize()?;

        let installer = source.format.installer();
        let has_gpu = target.has_gpu && installer != Installer::Uv;
        let python = target.python.as_ref().filter(|_| installer == Installer::Uv);
        let variant = format!("{LAYOUT} {} {} {has_gpu}", target.architecture, target.place);
        let is_pinned = target.recorded.is_some();
        let name = format!("{variant} {python:?} {is_pinned} {}", source.folder().display());
        let id = digest_of([source.file.as_os_str().as_bytes(), name.as_bytes()]).to_string();
        let home = root.join(&id[..16]);

        let lock = File::create(home.with_extension("lock"))?;
        lock.lock()?;
        // Writing shows that it is in use.
        lock.set_len(1)?;
        usage::remove_old(&root, lock.metadata()?.modified()?);
        Ok(Self { home, variant, _lock: lock })
    }

    /// Returns the digest of everything that decides what gets installed.
    pub(crate) fn key(&self, inputs: &[Vec<u8>]) -> Digest {
        digest_of(inputs.iter().map(Vec::as_slice).chain([self.variant.as_bytes()]))
    }

    /// Returns an installation of these inputs, and a lock on it if it is another project's.
    pub(crate) fn find(&self, inputs: Digest, target: &Target) -> Option<(Record, Option<File>)> {
        let Some(recorded) = &target.recorded else { return self.find_key(inputs, target) };
        let usual = self.find_key(inputs, target).filter(|(record, _)| recorded.include(&record.versions));
        usual.or_else(|| self.find_key(with_pins(inputs, target), target))
    }

    fn find_key(&self, key: Digest, target: &Target) -> Option<(Record, Option<File>)> {
        let is_current = |record: &Record| record.inputs == key && record.folder.is_dir() && record.used.are_current();
        let read = |home: &Path| read_record(home).filter(is_current);
        if let Some(own) = read(&self.home) {
            return own.local.iter().all(|package| package.is_current(target)).then_some((own, None));
        }
        for entry in fs::read_dir(self.home.parent()?).ok()?.flatten() {
            let home = entry.path();
            // Waiting for another project's lock could end in a deadlock.
            if read(&home).is_some_and(|record| record.local.is_empty())
                && let Ok(lock) = File::create(home.with_extension("lock"))
                && lock.try_lock().is_ok()
                && lock.set_len(1).is_ok()
                && let Some(record) = read(&home)
            {
                return Some((record, Some(lock)));
            }
        }
        None
    }

    /// Replaces the slot's installation by the one that `install` makes in a folder.
    pub(crate) fn fill(
        &self,
        source: &Source,
        target: &Target,
        inputs: Digest,
        install: impl FnOnce(&Path) -> Result<Installed, Error>,
    ) -> Result<Record, Error> {
        let inputs = with_pins(inputs, target);
        remove(&self.home).map_err(Error::file("remove", &self.home))?;
        fs::create_dir(&self.home)?;
        let project = source.folder().file_name().unwrap_or_default().to_string_lossy();
        let project: String = project.chars().filter(|c| c.is_ascii_alphanumeric() || *c == '-').take(24).collect();
        let folder = self.home.join(format!("{project}-packages"));

        let is_python = source.format.installer() == Installer::Uv;
        let began = if is_python { SystemTime::UNIX_EPOCH } else { self.home.metadata()?.modified()? };
        let record = finish(install(&folder)?, folder, source, target, inputs, began)?;

        let file = self.home.join(RECORD);
        fs::write(&file, serde_json::to_vec(&record).map_err(io::Error::from)?).map_err(Error::file("write", &file))?;
        Ok(record)
    }
}

/// Makes what an installer has left in a folder work in the container.
fn finish(
    installed: Installed,
    folder: PathBuf,
    source: &Source,
    target: &Target,
    inputs: Digest,
    began: SystemTime,
) -> Result<Record, Error> {
    let Installed { prefix, mut variables, python, paths: further_paths, used } = installed;
    let local = LocalPackage::take_all(&folder, source.folder(), target)?;
    let gpu = GpuNeeds::of(&folder);
    let versions = Versions::of(&folder);
    // The addresses of conda's packages may contain tokens.
    let metadata = folder.join("conda-meta");
    if metadata.exists() {
        remove(&metadata)?;
        fs::create_dir(metadata)?;
    }

    // The other folders of `PATH` belong to this machine.
    if let Some(path) = variables.get_mut("PATH") {
        *path = path.split(':').filter(|folder| Path::new(folder).starts_with(&prefix)).collect::<Vec<_>>().join(":");
    }
    let programs = variables.get("PATH").map_or("", String::as_str);
    fs::write(folder.join(PROFILE), format!("export PATH='{programs}':\"$PATH\"\n"))?;

    let mut paths = vec![(prefix, PathBuf::from(&target.place))];
    paths.extend(further_paths);
    let relocation = Relocation::new(paths, LocalPackage::places(&local), began);
    relocation.apply(&folder)?;

    for value in variables.values_mut() {
        *value = relocation.in_text(value);
    }
    if python.is_none() {
        // Plain images have no locale, in which R and others garble text.
        variables.entry("LANG".to_owned()).or_insert_with(|| "C.UTF-8".to_owned());
    }
    Ok(Record { inputs, source: source.file.clone(), folder, variables, python, gpu, local, used, versions })
}

/// Returns the key under which an installation of these inputs is stored.
fn with_pins(inputs: Digest, target: &Target) -> Digest {
    let Some(recorded) = &target.recorded else { return inputs };
    let [python, conda] = [recorded.python_pins(), recorded.conda_pins()].map(|pins| pins.join(" "));
    digest_of([&inputs.0[..], python.as_bytes(), conda.as_bytes()])
}

fn read_record(home: &Path) -> Option<Record> {
    let record: Record = serde_json::from_slice(&fs::read(home.join(RECORD)).ok()?).ok()?;
    // The cache may have been moved.
    record.folder.starts_with(home).then_some(record)
}

fn digest_of<'a>(inputs: impl IntoIterator<Item = &'a [u8]>) -> Digest {
    let digests: Vec<_> = inputs.into_iter().map(|input| Digest::of(input).0).collect();
    Digest::of(digests.as_flattened())
}

fn remove(folder: &Path) -> io::Result<()> {
    match fs::remove_dir_all(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}
