//! Compose: turns the files of Docker Compose, as people write and publish them, into an [`Intent`] of Tombolo.
//!
//! ```text
//!   texts ─ interpolate ─► trees ─ extend, include, merge ─► one tree ─ read ─► services ─ group ─► workloads
//! ```
//!
//! Each service becomes a workload with a pod, except that services with a common volume or network share one. Small mounts
//! and the values of variables travel in bundles, and large mounts through the library. Keys that only one's own machine can honour are left out with a [`Note`]. If
//! an application would not work without a key, the conversion fails, and names all such keys at once.
//!
//! This crate has no file system: it asks a [`Machine`] for files and variables.
//!
//! | files | subject |
//! |---|---|
//! | `choice.rs`, `load.rs`, `merge.rs`, `tree.rs` | from files to one tree |
//! | `variables.rs`, `env_file.rs`, `interpolation.rs` | variables |
//! | `field.rs`, `amounts.rs`, `words.rs`, `names.rs` | single values |
//! | `service.rs`, `container.rs`, `environment.rs`, `ports.rs`, `resources.rs`, `gpus.rs`, `ulimits.rs` | one service |
//! | `keys.rs`, `settings.rs` | unsupported keys; `x-tombolo` |
//! | `images.rs`, `build.rs` | images |
//! | `mounts.rs`, `secrets.rs`, `travel.rs`, `volumes.rs` | files and data |
//! | `application.rs`, `groups.rs`, `workload.rs`, `order.rs`, `kinds.rs`, `aliases.rs`, `networks.rs` | from services to workloads |
//! | `context.rs`, `machine.rs` | the state of a conversion; the user's machine |

mod aliases;
mod amounts;
mod application;
mod build;
mod choice;
mod container;
mod context;
pub mod env_file;
mod environment;
mod field;
mod gpus;
mod groups;
mod images;
mod interpolation;
mod keys;
mod kinds;
mod load;
mod machine;
mod merge;
mod mounts;
mod names;
mod networks;
mod order;
mod ports;
mod resources;
mod secrets;
mod service;
mod settings;
mod travel;
mod tree;
mod ulimits;
mod variables;
mod volumes;
mod words;
mod workload;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    path::{Path, PathBuf},
    rc::Rc,
};

use intent::Intent;
use manifests::{InvalidManifests, Note};

use crate::{
    context::{Context, Small},
    field::Field,
    load::Loader,
    tree::Origin,
    variables::{Filled, Variables},
};

pub use crate::build::Build;
pub use crate::choice::{files_in, is_compose};
pub use crate::images::Building;
pub use crate::machine::{Found, Kind, Machine, Member, Memory, Permitted};
pub use crate::travel::SINGLE_FILE;

/// The variable with the name of a project.
const NAME: &str = "COMPOSE_PROJECT_NAME";

/// The compose files of an application, and the choices of its user.
#[derive(Debug, Clone)]
pub struct Project {
    /// Paths and texts, in the order in which they merge.
    pub files: Vec<(PathBuf, String)>,
    /// The absolute path of the first file's folder. Without one, the texts can use no files.
    pub folder: Option<PathBuf>,
    /// The application's name; by default that of the project.
    pub name: Option<String>,
    /// The active profiles; by default those of `COMPOSE_PROFILES`.
    pub profiles: Vec<String>,
    /// Services to leave out.
    pub without: Vec<String>,
    /// Absolute paths outside of the folder whose files may go to providers.
    pub allowed: Vec<PathBuf>,
    pub building: Building,
    /// Whether a command has made the text from its options. Then `.env` isn't read, and errors name no file and line.
    pub is_from_options: bool,
    /// Returns whether the node has the right to listen on a local port.
    pub may_listen: fn(u16) -> bool,
}

/// An application, converted from its compose files.
#[derive(Clone, PartialEq, Eq)]
pub struct Application {
    pub intent: Intent,
    /// Encoded bundles with files and private values; pods name theirs by digest.
    pub bundles: Vec<Vec<u8>>,
    /// Keys that are left out or changed.
    pub notes: Vec<Note>,
    pub sent: Sent,
}

/// The data of the user's machine that goes to providers, besides the compose files.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Sent {
    /// Sizes by paths. Of a file with variables, only the used values go.
    pub files: BTreeMap<String, u64>,
    /// The names of the shell's variables.
    pub variables: BTreeSet<String>,
    /// The images that the caller must build, in this order.
    pub builds: Vec<Build>,
    /// The mounts that the caller must store in the library, by the references that stand for them in the intent.
    pub large_mounts: BTreeMap<String, LargeMount>,
    /// The absolute paths of the mounts that containers can write to, by their names in `volume_names`.
    pub writable: BTreeMap<String, PathBuf>,
}

/// A mounted folder or file that is too large to travel inside its pod.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LargeMount {
    /// Its absolute path, without links.
    pub path: PathBuf,
    /// Its path as messages show it.
    pub shown: String,
    /// The size of the volume that its files are copied to, if containers can write to it.
    pub volume_size: Option<u64>,
    /// Where its links may lead.
    pub permitted: Permitted,
}

impl fmt::Debug for Application {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Bundles contain secrets.
        f.debug_struct("Application").field("intent", &self.intent).field("notes", &self.notes).finish_non_exhaustive()
    }
}

impl Project {
    /// Creates a project without choices.
    pub fn new(files: Vec<(PathBuf, String)>, folder: Option<PathBuf>) -> Self {
        let (profiles, without, allowed, building) = Default::default();
        Self {
            files,
            folder,
            name: None,
            profiles,
            without,
            allowed,
            building,
            is_from_options: false,
            may_listen: |_| true,
        }
    }
}

/// Converts a project to an intent. `random` returns secret random bytes for each bundle.
///
/// # Errors
/// Everything that cannot run, with the reason and a remedy.
pub fn convert(
    project: &Project,
    machine: &dyn Machine,
    mut random: impl FnMut() -> [u8; 32],
) -> Result<Application, InvalidManifests> {
    let mut cx = context(project, machine, Small::USUAL);
    let mut converted = read(project, &cx, &mut random);
    if cx.is_crowded.get() {
        cx = context(project, machine, Small::CROWDED);
        converted = read(project, &cx, &mut random);
    }
    match converted {
        Some((intent, bundles)) if !cx.report.has_errors() => {
            Ok(Application { intent, bundles, notes: cx.report.notes(), sent: cx.sent.take() })
        }
        Some(_) | None => Err(cx.report.errors()),
    }
}

fn context<'a>(project: &Project, machine: &'a dyn Machine, small: Small) -> Context<'a> {
    let mut cx = Context::new(machine, project.folder.as_deref(), &project.allowed);
    cx.is_from_options = project.is_from_options;
    cx.small = small;
    cx
}

fn read(project: &Project, cx: &Context<'_>, random: &mut dyn FnMut() -> [u8; 32]) -> Option<(Intent, Vec<Vec<u8>>)> {
    let Some((first, _)) = project.files.first() else {
        cx.refuse("application", "there is no compose file: specify one");
        return None;
    };
    let mut variables = Variables::default();
    if let Some(folder) = &cx.folder
        && !project.is_from_options
    {
        // Without its values, most other errors would mislead.
        let read = Variables::default().read(&folder.join(".env"), false, &mut variables, cx);
        read.map_err(|why| cx.refuse(".env", why)).ok()?;
        note_override(project, first, cx);
    }
    let name = name(project, &variables, cx);
    variables.own.entry(NAME.to_owned()).or_insert_with(|| name.clone().unwrap_or_default());
    let variables = Rc::new(variables);
    let file = |(path, text): &(PathBuf, String)| {
        let origin = Origin { name: cx.shown(path), folder: cx.folder.clone(), variables: Rc::clone(&variables) };
        (origin, text.clone())
    };
    let tree = Loader::new(cx).project(project.files.iter().map(file).collect(), 0)?;
    application::read(&Field::new(cx, "application", &tree), name.map(|name| name.text), project, random)
}

/// Returns the application's name, unless the project has none that can be one.
fn name(project: &Project, variables: &Variables, cx: &Context<'_>) -> Option<Filled> {
    // The files may use the name as a variable, so it is needed before their interpolation.
    let written = project.files.iter().rev().filter_map(|(_, text)| {
        let documents = tree::parse(text).ok()?;
        variables.fill(documents.iter().rev().find_map(|node| node.text("name"))?, cx).ok()
    });
    let of_folder = project.folder.as_deref().and_then(Path::file_name).map(|name| {
        name.to_string_lossy().replace(|letter: char| !letter.is_ascii_alphanumeric() && !"_-".contains(letter), "")
    });
    let names = variables.get(NAME, cx).into_iter().chain(written).chain(of_folder.as_deref().map(Filled::from));
    let mut valid = names.map(|name| Filled { text: names::label(&name.text), ..name });
    project.name.as_deref().map(Filled::from).or_else(|| valid.find(|name| !name.text.is_empty()))
}

fn note_override(project: &Project, first: &Path, cx: &Context<'_>) {
    let unused = choice::override_of(first, cx.machine).filter(|_| project.files.len() == 1);
    if let Some(unused) = unused {
        cx.note(
            &cx.shown(&unused),
            "left out: to use this file, list it after the main compose file, or submit the folder",
        );
    }
}
