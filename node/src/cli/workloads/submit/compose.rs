//! `tombolo submit` with compose files: gives their reader the files and variables of this machine.

use std::{
    cell::RefCell,
    fs, io,
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    time::SystemTime,
};

use anyhow::bail;
use clap::Args;
use client::{
    packing::{
        decisions::{Undecided, with_decisions},
        listing::File,
        mount::LocalMount,
        secrets,
    },
    volumes::fetch,
};
use compose::{Building, Found, Kind, LargeMount, Machine, Member, Permitted, Project, Sent};
use documents::{Described, Source};
use system::text;

use super::MAX_FILE;
use crate::{
    cells::{self, Cell},
    cli::{paths, workloads::options::LocalImageArgs},
    terminal::{self, Console, DIM},
};

#[derive(Debug, Args)]
#[command(next_help_heading = "Compose files")]
pub(super) struct ComposeArgs {
    /// Also run the services in this compose profile [default: the profiles in COMPOSE_PROFILES]
    #[arg(long, value_name = "NAME", value_delimiter = ',', conflicts_with = "image")]
    profile: Vec<String>,
    /// Leave out a service
    #[arg(long, value_name = "SERVICE", value_delimiter = ',', conflicts_with = "image")]
    without: Vec<String>,
    /// Send the files at this path to providers, even if they are outside the compose file's folder. With --image, this
    /// applies to the paths of --volume outside the current folder
    #[arg(long, value_name = "PATH", value_parser = paths())]
    allow: Vec<PathBuf>,
    /// Build every service that has `build`, even if its `image` names a registry
    #[arg(long, conflicts_with_all = ["image", "no_local_images"])]
    build: bool,
}

/// The machine on which the command runs.
struct Local<'a>(RefCell<&'a mut Undecided>);

impl ComposeArgs {
    /// Returns the absolute paths of `--allow`.
    pub(super) fn allowed(&self) -> io::Result<Vec<PathBuf>> {
        self.allow.iter().map(std::path::absolute).collect()
    }

    /// Converts the sources if they are compose files. `named` has the files and folders as the user has named them.
    pub(super) fn read(
        &self,
        name: Option<&str>,
        named: &[PathBuf],
        files: &[PathBuf],
        sources: &[Source],
        local: LocalImageArgs,
    ) -> anyhow::Result<Option<Described>> {
        if !sources.iter().any(|source| compose::is_compose(&source.text)) {
            if self.build || !(self.profile.is_empty() && self.without.is_empty() && self.allow.is_empty()) {
                bail!("--build, --profile, --without and --allow only apply to compose files: leave them out");
            }
            return Ok(None);
        }
        let is_other = |text: &str| !compose::is_compose(text) && text.contains("apiVersion");
        if let Some(other) = sources.iter().find(|source| is_other(&source.text)) {
            bail!("{} is not a compose file: submit it separately from the compose files", other.name);
        }
        check_folders(named)?;
        let located: Vec<_> = files.iter().map(|file| located(file)).collect();
        let folder = located.first().and_then(|file| Some(file.as_ref()?.parent()?.to_owned()));
        let file = |(path, source): (Option<PathBuf>, &Source)| {
            (path.unwrap_or_else(|| source.name.clone().into()), source.text.clone())
        };
        let project = Project {
            name: name.map(str::to_owned),
            profiles: self.profile.clone(),
            without: self.without.clone(),
            allowed: self.allowed()?,
            building: match (self.build, local.can_build()) {
                (true, _) => Building::Always,
                (false, false) => Building::Never,
                (false, true) => Building::Unpublished,
            },
            ..Project::new(located.into_iter().zip(sources).map(file).collect(), folder)
        };
        convert(&project).map(Some)
    }
}

/// Converts a project with the files and variables of this machine.
pub(super) fn convert(project: &Project) -> anyhow::Result<Described> {
    with_decisions(&Console, |undecided| documents::read_compose(project.clone(), &Local(RefCell::new(undecided))))
}

/// Returns the compose files of a folder; none if it holds other documents.
pub(super) fn files_in(folder: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let folder = folder.canonicalize().unwrap_or_else(|_| folder.to_owned());
    let files = with_decisions(&Console, |undecided| {
        compose::files_in(&folder, &Local(RefCell::new(undecided))).map_err(anyhow::Error::msg)
    })?;
    let first = files.first().and_then(|file| text::read(file, MAX_FILE).ok());
    Ok(if first.is_some_and(|text| !compose::is_compose(&text)) { Vec::new() } else { files })
}

/// Refuses folders whose compose files don't belong together, such as two projects, or variants for tests and for production.
fn check_folders(named: &[PathBuf]) -> anyhow::Result<()> {
    for (at, folder) in named.iter().enumerate().filter(|(_, path)| path.is_dir()) {
        if at > 0 {
            bail!(
                "{} would be merged into the compose project listed before it: submit it separately",
                folder.display()
            );
        }
        if files_in(folder)?.is_empty() {
            bail!("{} has no compose.yaml: name the compose file to submit", folder.display());
        }
    }
    Ok(())
}

/// Returns the absolute path of a file; `None` for standard input or a pipe, which have no folder.
fn located(file: &Path) -> Option<PathBuf> {
    let path = std::path::absolute(file).ok().filter(|path| file != "-" && path.is_file())?;
    // `/dev/stdin` and `/dev/fd/0` lead to a file elsewhere.
    let folder = path.parent()?.canonicalize().ok().filter(|folder| {
        folder != Path::new("/dev") && !folder.starts_with("/dev/fd") && !folder.starts_with("/proc")
    })?;
    Some(folder.join(path.file_name()?))
}

/// Prints each file and each variable of the shell that would go to providers.
pub(super) fn print_sent(Sent { files, variables, .. }: &Sent) -> anyhow::Result<()> {
    for (path, size) in files {
        terminal::print_line(&format!("  sends {} {DIM}({}){DIM:#}", path.cell(), cells::size(*size)))?;
    }
    variables
        .iter()
        .try_for_each(|name| Ok(terminal::print_line(&format!("  sends the shell's variable {}", name.cell()))?))
}

/// Prints one line on the files and variables that go to providers, if any do.
pub(super) fn note_sent(Sent { files, variables, large_mounts, .. }: &Sent) {
    let mut parts = Vec::new();
    for LargeMount { shown, .. } in large_mounts.values() {
        parts.push(format!("{shown} ({})", cells::size(files.get(shown).copied().unwrap_or(0))));
    }
    let small = files.len().saturating_sub(large_mounts.len());
    if small > 0 {
        parts.push(cells::count(small, "file"));
    }
    parts.extend(variables.iter().map(|name| format!("${name}")));
    if !parts.is_empty() {
        terminal::eprint_line(&format!(
            "note: providers will receive {}; `--dry-run` lists what is sent",
            parts.join(", ").cell()
        ));
    }
}

impl Local<'_> {
    fn mount(&self, path: &Path, permitted: &Permitted) -> Result<LocalMount, String> {
        let shown = path.display().to_string();
        fetch::list(path, shown, permitted, &mut self.0.borrow_mut()).map_err(|error| format!("{error:#}"))
    }
}

impl Machine for Local<'_> {
    fn variable(&self, name: &str) -> Option<String> {
        std::env::var_os(name).map(|value| value.to_string_lossy().into_owned())
    }

    fn time_zone(&self) -> Option<String> {
        crate::time_zone::local().ok()?.iana_name().map(str::to_owned)
    }

    fn find(&self, path: &Path) -> Result<Option<Found>, String> {
        let path = match path.canonicalize() {
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
                return Ok(None);
            }
            found => found.map_err(reason)?,
        };
        let metadata = fs::metadata(&path).map_err(reason)?;
        let kind = if metadata.is_file() {
            Kind::File { size: metadata.len(), mode: metadata.permissions().mode() }
        } else if metadata.is_dir() {
            Kind::Folder
        } else {
            Kind::Special
        };
        Ok(Some(Found { path, kind }))
    }

    fn list(&self, folder: &Path) -> Result<Vec<String>, String> {
        let name =
            |entry: io::Result<fs::DirEntry>| Ok(entry.map_err(reason)?.file_name().to_string_lossy().into_owned());
        fs::read_dir(folder).map_err(reason)?.map(name).collect()
    }

    fn mounted(&self, folder: &Path, permitted: &Permitted) -> Result<Vec<(PathBuf, Member)>, String> {
        let mount = self.mount(folder, permitted)?;
        let member = |file: File| {
            let member = if file.is_folder {
                Member::EmptyFolder
            } else if file.is_symlink() {
                match self.find(&file.path) {
                    Ok(Some(Found { path, kind: Kind::File { size, mode } })) if path.starts_with(folder) => {
                        Member::File { path, size, mode }
                    }
                    _ => Member::Symlink,
                }
            } else {
                Member::File { path: file.path, size: file.size, mode: file.mode }
            };
            (file.name, member)
        };
        let mut files = mount.listing.files;
        // The contents of a folder follow it.
        files.reverse();
        files.dedup_by(|outer, inner| inner.name.starts_with(&outer.name));
        Ok(files.into_iter().rev().map(member).collect())
    }

    fn access_list(&self, path: &Path, permitted: &Permitted) -> Result<Option<(&'static str, Vec<u8>)>, String> {
        let list = self.mount(path, permitted)?.access_list().map_err(|error| format!("{error:#}"))?;
        Ok(list.encode().map(|bytes| (fetch::ACCESS_LIST, bytes)))
    }

    fn has_come_home(&self, path: &Path) -> bool {
        fetch::has_come_home(path)
    }

    fn modified(&self, file: &Path) -> Option<SystemTime> {
        fs::metadata(file).ok()?.modified().ok()
    }

    fn bytes(&self, file: &Path) -> Result<Vec<u8>, String> {
        secrets::ensure_not_own(file).map_err(|error| error.to_string())?;
        fs::read(file).map_err(reason)
    }

    fn text(&self, file: &Path) -> Result<String, String> {
        text::read(file, MAX_FILE).map_err(reason)
    }
}

fn reason(error: io::Error) -> String {
    error.to_string()
}
