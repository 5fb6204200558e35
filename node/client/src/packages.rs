//! Stores the packages that the crate `packages` installs in the library, and mounts them in a workload.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, anyhow, bail};
use daemon_schema::{Architectures, JobOrigin, RecordedPackages, SubmitBody};
use orchestrator::intent::{GpuFilters, Intent, PACKAGES_FOLDER, Workload, local_folder};
use packages::{Error, Event, Installation, Installer, PROFILE, Record, SentFolder, Source, Target, Versions};
use rear_proto::pod::{Mount, Value, Variable, Volume, VolumeSource};
use tokio::task::block_in_place;

use crate::{
    Client,
    events::Silent,
    jobs::record::portable,
    packing::{
        self,
        decisions::with_decisions,
        listing::{File, Purpose, Walk},
        mount::LocalMount,
        trees,
    },
    read, routes,
    text::Cell as _,
};

/// The file beside an installation with the digest of its index, once it has been uploaded.
const INDEX: &str = "index-digest";
/// Login shells read this after their system's profile has replaced the `PATH`.
const PROFILE_PLACE: &str = "/etc/profile.d/tombolo-packages.sh";

/// The packages that a workload should get.
pub struct Packages {
    pub source: Source,
    /// The image that the user has chosen.
    pub image: Option<String>,
    /// Whether the user has asked for them, so that the workload can't do without.
    pub is_required: bool,
    /// Whether Tombolo has written their file, so that the tool's messages would mean nothing to the user.
    pub is_built_in: bool,
    pub sent: Vec<SentFolder>,
    /// Their path in the container. Only those at [`PACKAGES_FOLDER`] are activated.
    pub place: String,
    /// The versions that a repeated job had.
    pub recorded: Option<Versions>,
}

/// Packages that are in the library.
pub struct Environment {
    reference: String,
    target: Target,
    /// The user's conditions, with those that the packages add.
    gpu_filters: GpuFilters,
    record: Record,
    folder: PathBuf,
    recorded: RecordedPackages,
}

impl Packages {
    /// Returns the packages of a file that the user has named.
    pub fn named(file: &Path, place: &str, image: Option<&str>, sent: Vec<SentFolder>) -> anyhow::Result<Self> {
        let image = image.map(str::to_owned);
        Ok(Self {
            source: Source::named(file)?,
            image,
            is_required: true,
            is_built_in: false,
            sent,
            place: place.to_owned(),
            recorded: None,
        })
    }

    /// Returns the conda packages of a file that Tombolo has written. Their only note is that they are being installed.
    pub fn built_in(file: &Path, place: &str) -> anyhow::Result<Self> {
        anyhow::ensure!(Installer::Conda.find().is_some(), "to bring them, {}", Installer::Conda.advice());
        let mut packages = Self::named(file, place, None, Vec::new())?;
        packages.is_built_in = true;
        Ok(packages)
    }

    /// Asks for the versions that an earlier job had in the same place.
    pub(crate) fn repeat(&mut self, earlier: &JobOrigin) {
        if let Some(RecordedPackages { versions, conda, .. }) = earlier.packages.get(&self.place) {
            self.recorded = Some(Versions { python: versions.clone(), conda: conda.clone() });
        }
    }

    /// Installs the packages unless that has been done, and stores them in the library.
    pub async fn prepare(self, client: &Client, intent: &Intent, note: impl Fn(&str)) -> anyhow::Result<Environment> {
        let Self { mut source, image, is_required, is_built_in, sent, place, recorded } = self;
        source.tool.shows_progress = !is_built_in && client.reporter.is_watched();
        let architecture = choose_architecture(client, intent).await?;
        let has_gpu = intent.workloads.iter().any(|component| !component.workload.resources.gpu.is_zero());
        let is_native = system::IS_LINUX && architecture == system::architecture();
        let python = image.as_deref().and_then(python_of_image);
        let target = Target { architecture, is_native, has_gpu, python, sent, place, recorded };

        let cache = packing::cache_folder().context("cannot find your cache folder: set HOME")?.join("packages");
        let hint = if is_required { "" } else { "; pass --no-packages to run without them" };
        let Source { shown, tool, .. } = &source;
        let report = |event: Event<'_>| match event {
            Event::Reusing if is_built_in => {}
            Event::Reusing => note(&format!("using the packages of {shown}{hint}")),
            Event::Installing => note(&format!("installing the packages of {shown} with {}{hint}", tool.name)),
            Event::InstallingRecorded => {
                note(&format!("installing the packages of {shown} with {}, in their recorded versions", tool.name));
            }
            Event::NotAsRecorded(None) => {
                note(&format!(
                    "{shown} needs packages or versions that the record lacks, or some are no longer available"
                ));
            }
            Event::NotAsRecorded(Some(error)) => {
                report_output(client, error);
                note(&format!("the recorded versions don't fit {shown} or can't be installed, so it has current ones"));
            }
            Event::ProjectLeftOut(error) => {
                report_output(client, error);
                note(&format!("cannot build the package in pyproject.toml, so the job only has those of {shown}"));
            }
            Event::Copied(folder) => {
                let folder = folder.display();
                note(&format!(
                    "the package in {folder} is a built copy; to read it from there, send that whole folder"
                ));
            }
            Event::Unsent(folder) => {
                let name = folder.file_name().unwrap_or_default().display();
                let folder = folder.display();
                note(&format!("a package is read from {folder}, which isn't sent: add `--in {folder}:{name}-source`"));
            }
        };
        let installation = match block_in_place(|| Installation::prepare(&cache, &source, &target, &report)) {
            Ok(installation) => installation,
            Err(_) if is_built_in => bail!("{} cannot install them; check that it reaches conda-forge", tool.name),
            Err(error) => return Err(failure(client, &source, &target, error)),
        };
        let mut gpu_filters = intent.place.gpu.clone();
        if has_gpu {
            let added = GpuFilters(installation.record.gpu.narrow(&mut gpu_filters.0));
            if !added.is_empty() {
                note(&format!("the packages need a GPU with {added}; pass --where to replace one of these conditions"));
            }
        }
        let reference = store(client, &installation).await?;
        let Versions { python, conda } = installation.versions();
        let from_unsent_files = installation.has_unsent_sources(&target);
        Ok(Environment {
            reference,
            target,
            gpu_filters,
            recorded: RecordedPackages { file: portable(Path::new(shown)), versions: python, conda, from_unsent_files },
            folder: installation.record.folder.clone(),
            record: installation.record,
        })
    }
}

impl Environment {
    /// Returns the version of Python that the image must have; `None` if the packages bring their own interpreter.
    pub fn python(&self) -> Option<&str> {
        self.record.python.as_deref()
    }

    pub const fn needs_compiler(&self) -> bool {
        self.target.has_gpu && self.record.gpu.needs_compiler
    }

    pub fn has_program(&self, name: &str) -> bool {
        self.folder.join("bin").join(name).symlink_metadata().is_ok()
    }

    /// Adds the versions of the packages to the record of a job.
    pub fn describe(&self, origin: &mut JobOrigin) {
        origin.packages.insert(self.target.place.clone(), self.recorded.clone());
    }

    /// Mounts and activates the packages in the containers of an intent.
    pub fn add_to(&self, intent: &mut Intent) -> anyhow::Result<()> {
        intent.place.architecture = Some(self.target.architecture.clone());
        intent.place.gpu.clone_from(&self.gpu_filters);
        for component in &mut intent.workloads {
            self.add_to_workload(&mut component.workload)?;
        }
        Ok(())
    }

    fn add_to_workload(&self, workload: &mut Workload) -> anyhow::Result<()> {
        let pod = workload.make_pod().context("--packages needs a container image")?;
        let place = &self.target.place;
        let volume = format!("packages-{}", pod.volumes.len() + 1);
        let source = VolumeSource::Library { reference: self.reference.clone() };
        pod.volumes.push(Volume { name: volume.clone(), source });
        for container in &mut pod.containers {
            container.mounts.push(Mount {
                volume: volume.clone(),
                path: place.clone(),
                sub_path: None,
                read_only: true,
            });
            if place != PACKAGES_FOLDER {
                continue;
            }
            container.mounts.push(Mount {
                volume: volume.clone(),
                path: PROFILE_PLACE.to_owned(),
                sub_path: Some(PROFILE.to_owned()),
                read_only: true,
            });
            for (name, text) in pod_variables(&self.record.variables) {
                if container.env.iter().all(|own| own.name != name) {
                    container.env.push(Variable { name, value: Value::Text(text) });
                }
            }
        }
        Ok(())
    }
}

/// Reports the tool's output, and explains why the installation has failed.
fn failure(client: &Client, source: &Source, target: &Target, error: Error) -> anyhow::Error {
    report_output(client, &error);
    let remedy = if matches!(error, Error::ToolFailed { .. }) {
        ". Correct what it reports or, if a package has to be compiled, install that at the provider with \
         `--setup` and `--reach packages`"
    } else {
        ""
    };
    let error = anyhow::Error::new(error);
    anyhow!("cannot install the packages of {} for linux/{}: {error:#}{remedy}", source.shown, target.architecture)
}

fn report_output(client: &Client, error: &Error) {
    if let Error::ToolFailed { output, .. } = error {
        for line in output.lines() {
            client.step(&line.cell());
        }
    }
}

/// Stores an installation in the library, and returns its reference.
async fn store(client: &Client, installation: &Installation) -> anyhow::Result<String> {
    let folder = &installation.record.folder;
    let name = local_folder::name(folder);
    // Listing the files would take longer than the rest of a short job.
    let note = folder.with_file_name(INDEX);
    if installation.built.is_none()
        && let Ok(index) = fs::read_to_string(&note).unwrap_or_default().parse()
        && let Some(reference) = trees::reuse(client, &name, index).await?
    {
        return Ok(reference);
    }

    let mut files = list(folder)?;
    if let Some(built) = &installation.built {
        files.extend(list(built.path())?);
        // Where both have a name, that of the installation stays.
        files.sort_by(|one, other| one.name.cmp(&other.name));
        files.dedup_by(|next, first| next.name == first.name);
    }
    let stored = trees::store(client, &name, files, trees::Role::Mount, "packing the packages").await?;
    if installation.built.is_none() {
        fs::write(&note, stored.index.to_string()).with_context(|| format!("cannot write {}", note.display()))?;
    }
    Ok(stored.reference)
}

fn list(folder: &Path) -> anyhow::Result<Vec<File>> {
    let mount = with_decisions(&Silent, |undecided| {
        LocalMount::list(folder, "the packages".to_owned(), Walk::new(Purpose::Packages, false, undecided))
    });
    Ok(mount?.listing.files)
}

/// Returns the architecture with the most capacity for an intent.
async fn choose_architecture(client: &Client, intent: &Intent) -> anyhow::Result<String> {
    let body = SubmitBody { intent: serde_json::to_value(intent)?, contract: None };
    let response = client.post(routes::architectures(), &body).await?;
    let Architectures { architectures, .. } = read(&response)?;
    // Without one, the providers are offline, and most are of this kind.
    let chosen = architectures.into_iter().next().or_else(|| intent.place.architecture.clone());
    Ok(chosen.unwrap_or_else(|| "amd64".to_owned()))
}

/// Returns the version in a name such as `python:3.12-slim`.
fn python_of_image(image: &str) -> Option<String> {
    let tag = image.rsplit('/').next()?.strip_prefix("python:3.")?;
    let minor: String = tag.chars().take_while(char::is_ascii_digit).collect();
    if minor.is_empty() { None } else { Some(format!("3.{minor}")) }
}

/// Writes variables as pods do, where `$(NAME)` stands for another variable. The image's own folders follow those in `PATH`.
fn pod_variables(variables: &BTreeMap<String, String>) -> Vec<(String, String)> {
    let mut written = Vec::new();
    for (name, value) in variables {
        let literal = value.replace('$', "$$");
        written.push((name.clone(), if name == "PATH" { format!("{literal}:$(PATH)") } else { literal }));
    }
    written
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_official_images_state_their_version_of_python() {
        assert_eq!(python_of_image("python:3.12-slim").as_deref(), Some("3.12"));
        assert_eq!(python_of_image("docker.io/library/python:3.9.18").as_deref(), Some("3.9"));
        for other in ["python", "python:3", "python:slim", "pytorch/pytorch:3.1", "mypython:3.12"] {
            assert_eq!(python_of_image(other), None, "{other}");
        }
    }

    #[test]
    fn only_the_path_refers_to_another_variable() {
        let variables = BTreeMap::from([("A".to_owned(), "$(B)".to_owned()), ("PATH".to_owned(), "/bin".to_owned())]);
        let values: Vec<_> = pod_variables(&variables).into_iter().map(|(_, value)| value).collect();
        assert_eq!(values, ["$$(B)", "/bin:$(PATH)"]);
    }
}
