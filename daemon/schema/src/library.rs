//! `/v1/library`: models, images and other files.

use std::collections::BTreeMap;

use kernel::{Digest, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::EnumValue;

/// One version of an item in the library, such as an image or a data set.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Revision {
    /// The item's name. If the item was copied from a partner, its name begins with the partner's name.
    pub item: String,
    /// The revision's name.
    pub revision: String,
    /// `Draft`, `Released` or `Withdrawn`.
    pub state: EnumValue,
    /// Why the revision was withdrawn.
    pub reason: Option<String>,
    /// The revision's total size in bytes.
    pub bytes: u64,
    /// Number of the revision's bytes that are stored on this machine.
    pub present_bytes: u64,
    /// The SHA-256 of the revision's manifest.
    pub digest: Option<Digest>,
    /// The partner that the revision was copied from; `null` if it was published in this domain.
    pub from: Option<String>,
    /// The licence, as an SPDX expression; `null` for a draft.
    pub licence: Option<String>,
    /// A human-readable description.
    pub description: Option<String>,
    /// The partners that may copy the item.
    pub shared_with: Vec<String>,
}

/// A file in a revision.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct LibraryFile {
    /// The file's name, with `/` between folders.
    pub name: String,
    /// The SHA-256 of the file's bytes.
    pub digest: Digest,
}

/// The body of `POST /v1/library/revisions`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PublishBody {
    /// The item's name.
    pub item: String,
    /// The revision's name.
    pub revision: String,
    /// The revision's files, which must already have been uploaded.
    pub files: Vec<LibraryFile>,
    /// The digests of uploaded tar archives with further files. Providers unpack them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub archives: Vec<Digest>,
    /// The times and permissions of `files`, by name. Registry clients can't read a revision that has any.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub attributes: BTreeMap<String, FileAttributes>,
}

/// The time and the permissions that a file has in a mount.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FileAttributes {
    /// When the file was last modified, in seconds since 1970.
    pub modified: u32,
    /// The file's permissions. In a mount, everybody may read it, and only its owner may write to it.
    pub mode: u32,
}

/// The body of `POST /v1/library/uploads`, which begins or resumes the upload of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct UploadBody {
    /// The SHA-256 of the whole file.
    pub digest: Digest,
    /// Its size in bytes.
    pub size: u64,
}

/// The state of an upload.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct UploadProgress {
    /// The number of bytes that have arrived. Send the rest with `PUT /v1/library/uploads/{digest}`.
    pub received: u64,
    /// Whether the library has the whole file.
    pub complete: bool,
}

/// The body of `POST /v1/library/room`, which checks whether an upload would fit in the library.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RoomBody {
    /// The total size of the files, in bytes.
    pub bytes: u64,
    /// The digests of the files, as far as they are known. Those that the library has already need no further space.
    #[serde(default)]
    pub digests: Vec<Digest>,
}

/// The response to `POST /v1/library/room`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LibraryRoom {
    /// The most bytes that the library can hold: `library.size`, or less if its disk is too full for that.
    pub size: u64,
    /// The bytes that the files can have now. If the free space isn't enough, this includes what would be deleted for them.
    pub available: u64,
    /// The bytes that they can have once the workloads of this node's borrowers have ended.
    pub later: u64,
    /// Whether these numbers describe the share of the caller's user, rather than the whole library.
    #[serde(default)]
    pub is_share: bool,
    /// Whether the disk is too full for the library to reach `library.size`.
    #[serde(default)]
    pub is_disk_limited: bool,
}

/// The contents of a folder, as files of the library. This is also the response to `POST /v1/library/parts`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FolderParts {
    /// The files that are stored on their own.
    pub files: Vec<LibraryFile>,
    /// The digests of tar archives with all other files, links and folders.
    pub archives: Vec<Digest>,
    /// The times and permissions of `files`, by name. Left out in responses.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub attributes: BTreeMap<String, FileAttributes>,
}

/// The body of `POST /v1/library/folders`, which stores a local folder so that workloads can mount it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FolderBody {
    /// The folder's name. A folder replaces the same user's earlier one with that name, here and at providers.
    pub name: String,
    /// Its contents, which must already have been uploaded.
    pub parts: FolderParts,
}

/// The body of `POST /v1/library/trees/base`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TreeBaseBody {
    /// The folder's name.
    pub name: String,
    /// For the working folder of a job: the manifest of the last input that had it.
    pub last_input: Option<Digest>,
}

/// The response to `POST /v1/library/trees/base`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TreeBase {
    /// The bytes with which each pack of this folder starts.
    pub salt: Digest,
    /// The version that the next one may refer to, if there is one.
    pub manifest: Option<Digest>,
    /// The file of the library with the index of that version.
    pub index: Option<Digest>,
}

/// The body of `POST /v1/library/trees`. The formats of its files are internal, so other programs use `POST /v1/library/folders`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TreeBody {
    /// The folder's name. A folder replaces the same user's earlier one with that name, here and at providers.
    pub name: String,
    /// The manifest of the version that it refers to.
    pub base: Option<Digest>,
    /// The uploaded file with its differences from that version. Left out if there are none.
    pub changes: Option<Digest>,
    /// The uploaded files with its new content.
    pub packs: Vec<Digest>,
}

/// The response to `POST /v1/library/folders` and `POST /v1/library/trees`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct StoredFolder {
    /// The reference with which a workload mounts it.
    pub reference: String,
}

/// A mounted folder that is kept for later workloads.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct KeptFolder {
    /// The name of a published item, or that of a local folder followed by a short hash of its path. `tombolo.job-input`
    /// stands for the inputs of all of this node's jobs.
    pub name: String,
    /// The digest of the folder's manifest.
    pub digest: Digest,
    /// The partner or node that has sent it; `null` for this node's own folders.
    pub borrower: Option<String>,
    /// The name of the lab's node that keeps it; left out if this node does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lab: Option<String>,
    /// The disk space that it takes on this machine, in bytes, including earlier versions that jobs still refer to.
    pub bytes: u64,
    /// The number of providers to which this node has sent it. They may have dropped it since.
    pub copies: usize,
    /// When it was last mounted, in milliseconds since 1970.
    pub used_at: Time,
    /// Whether a workload on this machine uses it, or one of this node's workloads or finished jobs refers to it.
    pub in_use: bool,
    /// The names of this node's workloads and jobs that refer to it; left out if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub used_by: Vec<String>,
    /// Whether it has been deleted, but is still in use or hasn't been deleted by all providers.
    pub deleted: bool,
}

/// The body of `POST /v1/library/folders/delete`. It must have `names`, `borrower` or `all`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct DeleteFoldersBody {
    /// Selects folders by name.
    pub names: Vec<String>,
    /// Selects the folders of one borrower.
    pub borrower: Option<String>,
    /// Selects all folders. For a user, this also deletes local images and unfinished uploads.
    pub all: bool,
    /// Leaves out the folders at the lab's node.
    pub here: bool,
}

/// The response to `POST /v1/library/folders/delete`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FoldersDeleted {
    /// The number of deleted folders.
    pub folders: usize,
    /// How many of them stay on this machine until the workloads that use them are gone.
    pub in_use: usize,
    /// The number of copies that providers have deleted.
    pub deleted_copies: usize,
    /// The number of copies whose providers haven't confirmed the deletion. This node asks again for 30 days.
    pub pending_copies: usize,
}

/// The body of `POST /v1/library/images`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ImportBody {
    /// The item's name.
    pub item: String,
    /// The revision's name.
    pub revision: String,
    /// The digest of the image's OCI manifest or index. Upload that file and all the image's blobs first.
    pub manifest: Digest,
}

/// The body of `POST /v1/local-images`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct LocalImagesBody {
    /// The intent that the client is about to submit.
    pub intent: serde_json::Value,
    /// Whether the intent replaces the live intent of the same name.
    pub replace: bool,
    /// The names that the intent may have, as in `POST /v1/applications`.
    pub names: Option<Vec<String>>,
    /// The intent's images that the client's Docker or Podman has built, with their ids.
    pub present: BTreeMap<String, String>,
    /// The intent's images that the client can build.
    pub buildable: Vec<String>,
    /// The intent's images that the client has looked for, but not found.
    pub missing: Vec<String>,
}

/// The response to `POST /v1/architectures`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Architectures {
    /// The architectures of the suitable providers that can mount packages, starting with the one that has the most cores.
    pub architectures: Vec<String>,
    /// Always `false`.
    pub has_older_providers: bool,
}

/// The response to `POST /v1/local-images`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LocalImages {
    /// The images to import into the library. If you are replacing an intent that uses a local image, the new intent
    /// needs a local image of that name too. That image is therefore listed even if the request reports it as
    /// `missing`.
    pub import: Vec<String>,
    /// The images that needn't be imported, because they will only run on this node. Each name maps to a reference that
    /// identifies the image's current build.
    pub pinned: BTreeMap<String, String>,
    /// The architectures for which the client can build the `buildable` images, such as `amd64`, starting with the best
    /// choice. The list is empty if no suitable provider is known.
    pub architectures: Vec<String>,
}

/// The body of `POST /v1/library/check`, which validates names before an upload to the library, the node's file store.
/// The library holds items, such as images or data sets, and each version of an item is called a revision.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CheckRevisionBody {
    /// The item's name.
    pub item: String,
    /// The revision's name.
    pub revision: String,
    /// The names of the revision's files.
    pub files: Vec<String>,
}

/// The response to `POST /v1/library/fetch`, which spends up to 20 seconds downloading a revision's missing files.
/// Repeat the call until `presentBytes` equals `bytes`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Fetched {
    /// The revision's total size in bytes.
    pub bytes: u64,
    /// Number of the revision's bytes that are stored on this machine.
    pub present_bytes: u64,
}

/// The body of `POST /v1/library/release`, `/withdraw`, `/remove`, `/files`, `/parts` and `/fetch`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RevisionBody {
    /// The item's name.
    pub item: String,
    /// The revision's name.
    pub revision: String,
    /// For a release: the licence, as an SPDX expression.
    pub licence: Option<String>,
    /// For a release: a human-readable description.
    pub description: Option<String>,
    /// For a withdrawal: the reason.
    pub reason: Option<String>,
}

/// The body of `POST /v1/library/share` and `/unshare`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct ShareItemBody {
    /// The item's name.
    pub item: String,
    /// Your name for the partner.
    pub partner: String,
    /// Whether the partner may share the item with its own partners.
    #[serde(default)]
    pub may_pass_on: bool,
}

/// A subscription to the library of a partner.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LibrarySubscription {
    /// The subscription's number.
    pub id: u64,
    /// Your name for the partner, or its key if it is no longer a partner.
    pub partner: String,
    /// Selects items by name; `*` matches any characters.
    pub pattern: String,
    /// Selects revisions with one of these licences, such as `MIT` or `BSD-*`; all if empty.
    pub licences: Vec<String>,
    /// Selects revisions of one of these kinds: `files`, `image` or `component`; all if empty.
    pub kinds: Vec<String>,
    /// Selects revisions with a file of this name; `*` matches any characters.
    pub with_file: Option<String>,
    /// Selects revisions of at most this size.
    pub max_bytes: Option<u64>,
    /// How often to check for new revisions.
    pub interval: String,
    /// Whether the files of new revisions are copied as soon as they are found.
    pub files: bool,
    /// How many revisions of an item are kept.
    pub keep: u32,
    /// Seconds since the partner was last asked for new revisions.
    #[schemars(transform = crate::volatile::mark)]
    pub asked_s_ago: Option<u64>,
    /// When the partner was last asked for new revisions, in milliseconds since 1970.
    pub asked_at: Option<Time>,
    /// Why the last check for new revisions failed.
    pub failure: Option<String>,
}

/// The body of `POST /v1/library/subscriptions`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct FollowLibraryBody {
    /// Your name for the partner.
    pub partner: String,
    /// Selects items by name; all by default.
    pub pattern: Option<String>,
    /// Selects revisions with one of these licences, such as `MIT` or `BSD-*`; all if empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub licences: Vec<String>,
    /// Selects revisions of one of these kinds: `files`, `image` or `component`; all if empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kinds: Vec<String>,
    /// Selects revisions with a file of this name; `*` matches any characters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub with_file: Option<String>,
    /// Selects revisions of at most this size.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_bytes: Option<u64>,
    /// How often to check for new revisions; an hour by default.
    pub interval: Option<String>,
    /// Whether to copy the files of new revisions as soon as they are found.
    #[serde(default)]
    pub files: bool,
    /// How many revisions of an item to keep; 2 by default.
    pub keep: Option<u32>,
}

/// Where container tools find the library, and how they log in.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LibraryLogin {
    /// The registry's address. Use it as the prefix of image names.
    pub registry: String,
    /// The user.
    pub user: String,
    /// The password.
    pub token: String,
    /// A read-only token that lets Hugging Face clients download from the library.
    pub hub_token: String,
}
