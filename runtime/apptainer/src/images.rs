//! Images, which Apptainer unpacks into folders. A SIF file would be smaller, but mounting one needs FUSE or root.

use std::{
    collections::BTreeMap,
    fs, io,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};

use driver::{
    Cause, Reason,
    clock::now,
    image::{Manifest, logins},
    library::{RegistryAccess, StoredImage, not_copied},
    lifecycle::Ended,
    pod::{PodSpec, Pull},
};
use kernel::{Digest, Key};
use parking_lot::Mutex;
use rear_proto::{library::Reference, pod::Container};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::process::Command;

use crate::{
    Machine,
    program::{Program, configure, succeeded},
    tree::{self, blocking},
};

/// How long an image stays after its last use, at least. The next new image then removes it.
const KEPT_FOR: Duration = Duration::from_hours(1);
/// The file with an image's configuration. It is written last, so it marks the image as complete.
const CONFIG: &str = "config.json";

/// The images on this machine, by the names of their folders.
pub(crate) struct Images {
    folder: PathBuf,
    known: Mutex<BTreeMap<String, Known>>,
}

struct Known {
    /// Held while the image is unpacked. Each slot that uses the image has a reference.
    turn: Arc<tokio::sync::Mutex<()>>,
    last_used: Instant,
}

/// An image that stays for as long as this value does.
pub(crate) struct Image {
    pub(crate) root: PathBuf,
    pub(crate) settings: Settings,
    /// The digest of its configuration, which covers its layers.
    pub(crate) id: Digest,
    _in_use: Arc<tokio::sync::Mutex<()>>,
}

/// How an image wants to be run. Builders write `null` for missing lists.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Settings {
    pub(crate) entrypoint: Option<Vec<String>>,
    pub(crate) cmd: Option<Vec<String>>,
    pub(crate) env: Option<Vec<String>>,
    pub(crate) working_dir: Option<String>,
}

enum Source {
    Library(StoredImage),
    Registry(RegistryAccess),
}

impl Images {
    pub(crate) fn open(folder: PathBuf) -> io::Result<Self> {
        fs::create_dir_all(&folder)?;
        let mut known = BTreeMap::new();
        for entry in fs::read_dir(&folder)? {
            known.insert(entry?.file_name().to_string_lossy().into_owned(), Known::new());
        }
        Ok(Self { folder, known: Mutex::new(known) })
    }

    /// Returns the image of a container, and unpacks it first if this machine lacks it.
    pub(crate) async fn get(&self, machine: &Machine, spec: &PodSpec, container: &Container) -> Result<Image, Ended> {
        let reference = &container.image;
        let mut scope = Vec::new();
        let source = if Reference::is_one(reference) {
            // This also checks that the borrower has the image.
            let stored = machine.library.image(&spec.id, reference).await;
            Source::Library(stored.map_err(|refusal| not_copied(reference, &refusal))?)
        } else {
            let access = machine.library.registry_access(&spec.id).await;
            // Such an image must be current, and may be private, so only the slots of one job share it.
            if spec.pull == Pull::Always || container.always_pull {
                let job = access.submission.map_or_else(|| spec.id.clone(), |key| key.to_string());
                scope = format!("{:?} {job}", access.borrower).into_bytes();
            }
            Source::Registry(access)
        };

        let name = Key::derive("image folder", &[reference.as_bytes(), &scope]).to_string();
        let folder = self.folder.join(&name);
        let turn = self.take(name);
        let getting = async {
            let _turn = turn.lock().await;
            if !folder.join(CONFIG).exists() {
                self.remove_unused().await;
                unpack(machine, spec, reference, source, &folder).await?;
            }
            let bytes = fs::read(folder.join(CONFIG))?;
            let mut config: Value = serde_json::from_slice(&bytes)?;
            let settings: Option<Settings> = serde_json::from_value(config["config"].take())?;
            io::Result::Ok((settings.unwrap_or_default(), Digest::of(&bytes)))
        };
        match getting.await {
            Ok((settings, id)) => Ok(Image { root: folder.join("root"), settings, id, _in_use: turn }),
            Err(error) => {
                Err(Ended::Failure(Reason::new(Cause::NotStarted, format!("cannot get image '{reference}': {error}"))))
            }
        }
    }

    fn take(&self, name: String) -> Arc<tokio::sync::Mutex<()>> {
        let mut all = self.known.lock();
        let known = all.entry(name).or_insert_with(Known::new);
        known.last_used = now();
        Arc::clone(&known.turn)
    }

    async fn remove_unused(&self) {
        let mut unused = Vec::new();
        for (name, known) in self.known.lock().iter_mut() {
            if Arc::strong_count(&known.turn) > 1 {
                known.last_used = now();
            } else if now() - known.last_used > KEPT_FOR
                && let Ok(turn) = Arc::clone(&known.turn).try_lock_owned()
            {
                unused.push((self.folder.join(name), turn));
            }
        }
        for (folder, _turn) in unused {
            let _ = fs::remove_file(folder.join(CONFIG));
            if let Err(error) = blocking(move || tree::remove(&folder)).await {
                tracing::warn!(%error, "cannot remove an unused image");
            }
        }
    }
}

impl Known {
    fn new() -> Self {
        Self { turn: Arc::default(), last_used: now() }
    }
}

async fn unpack(machine: &Machine, spec: &PodSpec, reference: &str, source: Source, folder: &Path) -> io::Result<()> {
    let remains = folder.to_owned();
    blocking(move || tree::remove(&remains)).await?;
    let work = folder.join("work");
    fs::create_dir_all(&work)?;

    let mut command = machine.program.command();
    configure(&mut command, "_CACHEDIR", &work);
    configure(&mut command, "_TMPDIR", &work);
    command.current_dir(&work).args(["build", "--sandbox", "--fix-perms"]);
    let config = match source {
        Source::Library(stored) => {
            let config = fs::read(&stored.config)?;
            write_layout(stored, &work.join("layout"))?;
            succeeded(&command.arg(folder.join("root")).arg("oci:layout").output().await?)?;
            config
        }
        Source::Registry(access) => {
            if spec.pull == Pull::Always {
                hide_own_logins(&machine.program, &mut command, &work).await?;
            }
            add_login(&mut command, reference, &access);
            succeeded(&command.arg(folder.join("root")).arg(format!("docker://{reference}")).output().await?)?;
            // The unpacked image has lost its entry point and working folder, but the cache has the original.
            read_config(&work.join("cache/blob"))?
        }
    };

    blocking(move || tree::remove(&work)).await?;
    fs::write(folder.join("config.new"), config)?;
    fs::rename(folder.join("config.new"), folder.join(CONFIG))
}

/// Keeps the logins of this machine's user from a borrower.
async fn hide_own_logins(program: &Program, command: &mut Command, work: &Path) -> io::Result<()> {
    let has_option = program.command().args(["build", "--authfile=none", "--help"]).output().await?.status.success();
    if !has_option {
        return Err(io::Error::other(
            "this provider needs Apptainer 1.4 or SingularityCE 4.1 to pull images for others: pull the \
             image yourself, and put `docker-daemon:` in front of its name",
        ));
    }
    let none = work.join("no-logins.json");
    fs::write(&none, "{}")?;
    command.arg("--authfile").arg(none);
    Ok(())
}

/// Passes the borrower's login for a registry.
fn add_login(command: &mut Command, reference: &str, access: &RegistryAccess) {
    if let Some(login) = logins(reference, &access.logins).into_iter().next()
        && let (Some(name), Some(password)) = (login.username, login.password)
    {
        configure(command, "_DOCKER_USERNAME", name);
        configure(command, "_DOCKER_PASSWORD", password);
    }
}

/// Writes an OCI layout that links to the files of an image.
fn write_layout(stored: StoredImage, layout: &Path) -> io::Result<()> {
    let Manifest { digest, text, blobs } = Manifest::of(stored)?;
    fs::create_dir_all(layout.join("blobs/sha256"))?;
    for (digest, path) in blobs {
        symlink(std::path::absolute(path)?, blob(layout, &digest))?;
    }
    let entry = json!({ "mediaType": Manifest::MEDIA_TYPE, "digest": digest, "size": text.len() });
    fs::write(blob(layout, &digest), text)?;
    fs::write(layout.join("oci-layout"), r#"{"imageLayoutVersion":"1.0.0"}"#)?;
    fs::write(layout.join("index.json"), json!({ "schemaVersion": 2, "manifests": [entry] }).to_string())
}

/// Returns the configuration of the only image in an OCI layout.
fn read_config(layout: &Path) -> io::Result<Vec<u8>> {
    let index: Value = serde_json::from_slice(&fs::read(layout.join("index.json"))?)?;
    let manifest = fs::read(blob(layout, index["manifests"][0]["digest"].as_str().unwrap_or_default()))?;
    let manifest: Value = serde_json::from_slice(&manifest)?;
    fs::read(blob(layout, manifest["config"]["digest"].as_str().unwrap_or_default()))
}

fn blob(layout: &Path, digest: &str) -> PathBuf {
    // The digest may come from a registry, and must not lead out of the layout.
    let hex: String = digest.trim_start_matches("sha256:").chars().filter(char::is_ascii_hexdigit).collect();
    layout.join("blobs/sha256").join(hex)
}
