//! Documents in YAML or JSON that describe workloads: intents, and Kubernetes manifests.

use anyhow::{Context as _, bail};
use kernel::Digest;
use manifests::{Application, Note};
use orchestrator::{
    intent::Intent,
    parse::{self, JobFiles},
};

/// An intent with comments, which runs as it is.
pub const EXAMPLE: &str = include_str!("../ui/example.yaml");
/// The component of the first example, so that it runs from any folder.
const HELLO: &[u8] = include_bytes!("../../../examples/hello.wasm");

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
    /// Kubernetes manifests.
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
    let (mut described, mut objects) = (Vec::new(), Vec::new());
    for (number, Source { name, text }) in sources.into_iter().enumerate() {
        if manifests::is_kubernetes(&text) {
            objects.push((name, text));
            continue;
        }
        if manifests::is_compose(&text) {
            bail!(
                "{name} is a compose file: convert it with `kompose convert`, and submit the manifests that it writes"
            );
        }
        for parsed in parse::parse_many(&text).with_context(|| format!("{name} is not a valid intent"))? {
            let files = parsed.job_files().clone();
            let origin = if files.is_empty() { Origin::Intent } else { Origin::Job { source: number, files } };
            let intent = parsed.resolve(|path| component(number, path))?;
            described.push(Described { intent, bundles: Vec::new(), notes: Vec::new(), origin });
        }
    }
    if objects.is_empty() {
        if name.is_some() {
            bail!("a name is for Kubernetes manifests: an intent has its own name");
        }
        return Ok(described);
    }
    let chosen = name.as_deref().unwrap_or(default_name);
    let Application { intent, own_name, bundles, notes } = manifests::convert(chosen, &objects, rand::random)?;
    let names = name.is_none().then(|| vec![default_name.to_owned(), own_name]);
    described.push(Described { intent, bundles, notes, origin: Origin::Application { names } });
    Ok(described)
}

/// Returns the bytes of a component that is part of this program, such as `example:hello`.
pub fn example(component: &str) -> Option<&'static [u8]> {
    (component == "example:hello").then_some(HELLO)
}
