//! Documents in YAML or JSON that describe workloads: intents, compose files and Kubernetes manifests.

use std::{
    io::ErrorKind,
    net::{Ipv4Addr, TcpListener},
};

use anyhow::{Context as _, bail};
use compose::{Machine, Memory, Project, Sent};
use intent::{
    Intent,
    parse::{self, JobFiles},
};
use kernel::Digest;
use manifests::{Application, Note};

/// An intent with comments, which runs as it is.
pub const EXAMPLE: &str = include_str!("example.yaml");
/// The component of the first example, so that it runs from any folder.
const HELLO: &[u8] = include_bytes!("../../../examples/hello.wasm");
/// Linux reserves the ports below this one for root, unless it is set up otherwise.
const FIRST_FREE_PORT: u16 = 1024;

/// An intent from documents, with the data that its workloads need.
#[derive(Debug)]
pub struct Described {
    /// The intent.
    pub intent: Intent,
    /// Encoded bundles with the contents of ConfigMaps and Secrets.
    pub bundles: Vec<Vec<u8>>,
    /// Objects and fields that are left out or changed.
    pub notes: Vec<Note>,
    /// The kind of document from which it comes.
    pub origin: Origin,
    /// The files and variables of the user's machine that it takes along.
    pub sent: Sent,
}

impl Described {
    /// Creates one without bundles and notes.
    pub fn new(intent: Intent, origin: Origin) -> Self {
        Self { intent, bundles: Vec::new(), notes: Vec::new(), origin, sent: Sent::default() }
    }
}

/// The kind of document from which an intent comes.
#[derive(Debug)]
pub enum Origin {
    /// An intent.
    Intent,
    /// An intent whose job needs files, which the caller has yet to upload.
    Job {
        /// The number of its text.
        source: usize,
        /// The files, relative to that text.
        files: JobFiles,
    },
    /// Compose files or Kubernetes manifests.
    Application {
        /// The names that it may have, unless the user has chosen one.
        names: Option<Vec<String>>,
    },
}

/// A text with documents.
#[derive(Debug)]
pub struct Source {
    /// Its name for messages.
    pub name: String,
    /// The text.
    pub text: String,
}

/// Returns the intents of all texts. Kubernetes manifests become one application, since their objects refer to each other.
///
/// `name` is the application's name; without one, it gets `default_name` or that of its first workload. `component` returns the digest
/// and the size of a component that the text with this number names.
///
/// # Errors
/// The first mistake in an intent, or all in manifests ([`InvalidManifests`](manifests::InvalidManifests)).
pub fn read(
    sources: Vec<Source>,
    name: Option<String>,
    default_name: &str,
    mut component: impl FnMut(usize, &str) -> anyhow::Result<(Digest, u64)>,
) -> anyhow::Result<Vec<Described>> {
    if let [source] = &sources[..]
        && compose::is_compose(&source.text)
    {
        // The files and variables of the daemon are not those of the caller.
        let project = Project::new(vec![(source.name.clone().into(), source.text.clone())], None);
        return Ok(vec![read_compose(Project { name, ..project }, &Memory::default())?]);
    }
    let mut described = Vec::new();
    let mut objects = Vec::new();
    for (number, Source { name, text }) in sources.into_iter().enumerate() {
        if manifests::is_kubernetes(&text) {
            objects.push((name, text));
            continue;
        }
        for parsed in parse::parse_many(&text).with_context(|| format!("{name} is not a valid intent"))? {
            let files = parsed.job_files().clone();
            let origin = if files.is_empty() { Origin::Intent } else { Origin::Job { source: number, files } };
            let intent = parsed.resolve(|path| component(number, path))?;
            described.push(Described::new(intent, origin));
        }
    }
    if objects.is_empty() {
        if name.is_some() {
            bail!("a name can only be given for Kubernetes manifests and compose files: an intent has its own name");
        }
        return Ok(described);
    }
    let chosen = name.as_deref().unwrap_or(default_name);
    let Application { intent, own_name, bundles, notes } = manifests::convert(chosen, &objects, rand::random)?;
    let names = name.is_none().then(|| vec![default_name.to_owned(), own_name]);
    described.push(Described { bundles, notes, ..Described::new(intent, Origin::Application { names }) });
    Ok(described)
}

/// Returns the application of a compose project.
///
/// # Errors
/// All mistakes in it ([`InvalidManifests`](manifests::InvalidManifests)).
pub fn read_compose(project: Project, machine: &dyn Machine) -> anyhow::Result<Described> {
    let project = Project { may_listen, ..project };
    let compose::Application { intent, bundles, notes, sent } = compose::convert(&project, machine, rand::random)?;
    // The last name also stands for those with a number, and `shop-2` is more likely the project of another folder.
    let names = project.name.is_none().then(|| vec![intent.name.clone(), format!("{}-app", intent.name)]);
    Ok(Described { intent, bundles, notes, origin: Origin::Application { names }, sent })
}

/// Returns whether this user has the right to listen on a port, even if it is in use.
fn may_listen(port: u16) -> bool {
    port >= FIRST_FREE_PORT
        || !TcpListener::bind((Ipv4Addr::LOCALHOST, port))
            .is_err_and(|error| error.kind() == ErrorKind::PermissionDenied)
}

/// Returns the bytes of a component that is part of this program, such as `example:hello`.
pub fn example(component: &str) -> Option<&'static [u8]> {
    (component == "example:hello").then_some(HELLO)
}
