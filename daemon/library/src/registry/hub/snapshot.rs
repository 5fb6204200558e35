//! The files of a revision, in the JSON of the Hugging Face hub.
//!
//! All files look like those of Git LFS, since clients check only those by their SHA-256.

use std::collections::{BTreeMap, BTreeSet};

use blob_store::manifest::Manifest;
use kernel::Digest;
use library::COMMIT_DIGITS;
use rear_proto::library::{Blob, ItemName};
use serde_json::{Value, json};

/// Bytes of a pointer of Git LFS without the digits of its size. Clients insist on the field.
const POINTER: usize = 125;
/// Clients insist on the time of a commit, and a manifest has none.
const NO_TIME: &str = "1970-01-01T00:00:00.000Z";
/// The fields of a model's description by which clients choose a pipeline.
const CARD_FIELDS: [&str; 2] = ["pipeline_tag", "library_name"];

/// A revision with its files.
pub(super) struct Snapshot {
    pub(super) item: ItemName,
    /// The name of the revision's folder in a client's cache.
    pub(super) commit: String,
    files: BTreeMap<String, Blob>,
}

/// Returns the commit of a manifest. Earlier clients recognise only the length of Git's.
pub(super) fn commit(manifest: Digest) -> String {
    manifest.to_string().chars().take(COMMIT_DIGITS).collect()
}

impl Snapshot {
    /// Lists the files of a manifest, which the client has named as `revision`.
    ///
    /// # Errors
    /// The reason why clients can't use the revision.
    pub(super) fn new(item: ItemName, revision: &str, digest: Digest, manifest: &Manifest) -> Result<Self, String> {
        let named = manifest.layers.iter().filter_map(|layer| {
            Some((layer.file.as_ref()?.to_string(), Blob { digest: layer.digest, size: layer.size }))
        });
        let files: BTreeMap<_, _> = named.collect();
        if files.is_empty() || manifest.layers.iter().any(|layer| layer.is_archive) {
            return Err(format!(
                "{item}:{revision} is an image or has folders packed as tar archives: read it with a container tool, \
                 or publish it again as plain files"
            ));
        }
        // Later clients take a whole digest for a commit, and look for a folder of that name.
        let commit = if revision == digest.to_string() { revision.to_owned() } else { commit(digest) };
        Ok(Self { item, commit, files })
    }

    pub(super) fn file(&self, name: &str) -> Option<Blob> {
        self.files.get(name).copied()
    }

    /// Describes the model; `card` is the beginning of its `README.md`.
    pub(super) fn info(&self, id: &str, card: &str) -> Value {
        let sibling = |(name, blob): (&String, &Blob)| {
            let lfs = pointer(*blob);
            json!({"rfilename": name, "size": blob.size, "blobId": blob.digest, "lfs": lfs})
        };
        let siblings: Vec<_> = self.files.iter().map(sibling).collect();
        let [pipeline, library] = CARD_FIELDS.map(|field| card_field(card, field));
        json!({
            "id": id, "modelId": id, "sha": self.commit, "siblings": siblings, "pipeline_tag": pipeline, "library_name": library,
            "private": true, "gated": false, "disabled": false, "tags": [], "downloads": 0, "likes": 0,
        })
    }

    /// Returns the history, in which a revision has no predecessors.
    pub(super) fn commits(&self) -> Value {
        json!([{"id": self.commit, "title": self.item, "message": "", "authors": [], "date": NO_TIME}])
    }

    /// Lists the contents of a folder; `None` if there is no such folder.
    pub(super) fn tree(&self, folder: &str, is_recursive: bool) -> Option<Value> {
        let start = if folder.is_empty() { String::new() } else { format!("{folder}/") };
        let entries =
            self.entries(|path| path.strip_prefix(&start).is_some_and(|rest| is_recursive || !rest.contains('/')));
        (!entries.is_empty()).then(|| entries.into())
    }

    /// Lists the files and folders with these paths.
    pub(super) fn entries_at(&self, paths: &BTreeSet<String>) -> Value {
        self.entries(|path| paths.contains(path)).into()
    }

    fn entries(&self, is_wanted: impl Fn(&str) -> bool) -> Vec<Value> {
        let above = self.files.keys().flat_map(|name| name.match_indices('/').map(|(at, _)| &name[..at]));
        let folders: BTreeSet<_> = above.filter(|path| is_wanted(path)).collect();
        let folders =
            folders.into_iter().map(|path| json!({"type": "directory", "path": path, "size": 0, "oid": self.commit}));
        let files = self.files.iter().filter(|(path, _)| is_wanted(path)).map(|(path, blob)| {
            json!({"type": "file", "path": path, "size": blob.size, "oid": blob.digest, "lfs": pointer(*blob)})
        });
        folders.chain(files).collect()
    }
}

/// Describes a file of Git LFS. Trees and models have different names for its hash.
fn pointer(Blob { digest, size }: Blob) -> Value {
    json!({"oid": digest, "sha256": digest, "size": size, "pointerSize": POINTER + size.to_string().len()})
}

/// Returns a single word of the YAML between two lines `---` at the beginning of a description.
fn card_field<'a>(card: &'a str, field: &str) -> Option<&'a str> {
    let mut lines = card.trim_start().lines().map(str::trim_end);
    lines.next().filter(|line| *line == "---")?;
    let value = lines.take_while(|line| *line != "---").find_map(|line| line.strip_prefix(field)?.strip_prefix(':'))?;
    Some(value.split_whitespace().next()?.trim_matches(['"', '\'']))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_head_of_a_description_has_fields() {
        let field = |card| card_field(card, "pipeline_tag");
        assert_eq!(
            field("---\r\ntags:\r\n  pipeline_tag: no\r\npipeline_tag: 'fill-mask' # a\r\n---"),
            Some("fill-mask")
        );
        assert_eq!(field("---\nlicense: mit\n---\npipeline_tag: no"), None);
        assert_eq!(field("# Heart\npipeline_tag: no"), None);
    }
}
