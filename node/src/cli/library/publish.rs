//! `tombolo library publish`: stores local files as a revision.

use std::path::{Component, Path, PathBuf};

use anyhow::{Context as _, anyhow, bail, ensure};
use daemon::api::schema::{CheckRevisionBody, FolderParts, LibraryFile, PublishBody, Revision, Uploaded};
use kernel::Digest;
use rear_proto::{folders::MAX_FILES, library::MAX_BLOBS};

use super::{PublishArgs, release_body};
use crate::cli::{
    Global,
    cells::{count, listed_paths, size},
    client::{
        Client,
        api_path::ApiPath,
        response::{print_confirmation, read},
        stamps::{Links, Stamps},
    },
    packing::{
        listing::File,
        parts::{self, MAX_PLAIN_FILES},
        upload,
    },
    terminal,
};

/// The most parts of a revision, which also has a manifest and its configuration.
const MAX_PARTS: usize = MAX_BLOBS - 2;

pub(super) async fn publish(global: &Global, client: &Client, args: PublishArgs) -> anyhow::Result<()> {
    let PublishArgs { revision, paths, release, about } = args;
    let mut found = Vec::new();
    let mut hidden = Vec::new();
    for path in &paths {
        let name = path.file_name().map(Path::new).unwrap_or(Path::new(""));
        find_files(&snapshot(path)?, name, path.is_dir(), &mut found, &mut hidden)?;
    }
    if found.is_empty() {
        bail!("there are no files in {}", paths[0].display());
    }
    if let [first, others @ ..] = &hidden[..] {
        let others = if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
        terminal::eprint_line(&format!(
            "note: left out {}{others}: hidden files are only published if you name them explicitly",
            first.display()
        ));
    }
    let files = count(found.len(), "file");
    let is_packed = found.len() > MAX_PLAIN_FILES;
    // The names in archives needn't follow the rules of manifests.
    let names = found.iter().take(if is_packed { 1 } else { MAX_PLAIN_FILES }).map(|(_, name)| name.clone()).collect();
    let body = CheckRevisionBody { item: revision.item.clone(), revision: revision.revision.clone(), files: names };
    client.post("/v1/library/check", &body).await?;

    // A release can't be corrected, so nothing is published if a file changes meanwhile.
    let stamps = Stamps::take(found.iter().map(|(path, _)| path), Links::Followed);
    let stored = if is_packed { store_packed(client, found).await } else { store_each(client, found).await };
    // A change of size also fails the upload, but with a less helpful reason.
    let changed = stamps.changed();
    ensure!(changed.is_empty(), changed_meanwhile(&changed));
    let FolderParts { files: singles, archives } = stored?;
    let body =
        PublishBody { item: revision.item.clone(), revision: revision.revision.clone(), files: singles, archives };
    let mut response = client.post("/v1/library/revisions", &body).await?;
    if release {
        response = client.post("/v1/library/release", &release_body(&revision, about)).await?;
    }
    let state = if release { "released" } else { "stored as a draft" };
    // The size in the list includes the manifest, and counts equal files once.
    let listed: Vec<Revision> = client.read("/v1/library").await?;
    let stored = listed.iter().find(|other| other.item == revision.item && other.revision == revision.revision);
    let size = stored.map(|stored| format!(", {}", size(stored.bytes))).unwrap_or_default();
    print_confirmation(global, &response, &format!("{revision} {state}: {files}{size}"))
}

/// Stores each file as a blob of its own, as container tools and Hugging Face's clients expect.
async fn store_each(client: &Client, found: Vec<(PathBuf, String)>) -> anyhow::Result<FolderParts> {
    let mut parts = FolderParts::default();
    for (path, name) in found {
        parts.files.push(LibraryFile { name, digest: store(client, &path).await? });
    }
    Ok(parts)
}

/// Stores the files as a packed folder.
async fn store_packed(client: &Client, found: Vec<(PathBuf, String)>) -> anyhow::Result<FolderParts> {
    let mut files = Vec::new();
    for (mut path, name) in found {
        let cannot = format!("cannot read {}", path.display());
        if path.is_symlink() {
            path = path.canonicalize().context(cannot.clone())?;
        }
        let metadata = path.metadata().context(cannot)?;
        files.push(File::new(path, name.into(), &metadata));
    }
    files.sort_by(|one, other| one.name.cmp(&other.name));
    if let Some([file, _]) = files.array_windows().find(|[one, next]| next.name.starts_with(&one.name)) {
        bail!("two files would be at '{}': publish a folder that contains both", file.name.display());
    }
    upload::upload_folder(client, &parts::of_folder(&files, MAX_PARTS), "packing").await
}

fn changed_meanwhile(paths: &[PathBuf]) -> anyhow::Error {
    anyhow!(
        "{} changed during the upload, so nothing was published: try again when no program is writing to the files",
        listed_paths(paths)
    )
}

/// Stores a file, unless the library has its content already. Returns its digest.
async fn store(client: &Client, path: &Path) -> anyhow::Result<Digest> {
    let cannot = || format!("cannot read {}", path.display());
    let file = path.to_owned();
    let reading = move || Digest::of_content(std::fs::File::open(file)?);
    let digest = tokio::task::spawn_blocking(reading).await?.with_context(cannot)?;
    if client.has(ApiPath::from("/v1/library/blobs").push_name("DIGEST", &digest.to_string())?).await? {
        return Ok(digest);
    }
    let uploaded: Uploaded = read(&client.upload_file("/v1/library/blobs", path).await?)?;
    // A write through a memory mapping may leave a file's times as they are.
    ensure!(uploaded.digest == digest, changed_meanwhile(&[path.to_owned()]));
    Ok(digest)
}

/// Returns the folder with the files of a model in the cache of Hugging Face's clients, which holds each file under two names. Any
/// other path stays as it is.
fn snapshot(path: &Path) -> anyhow::Result<PathBuf> {
    let is_named =
        |path: PathBuf| path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"models--"));
    let snapshots = path.join("snapshots");
    if !snapshots.is_dir() || !path.canonicalize().is_ok_and(is_named) {
        return Ok(path.to_owned());
    }
    let commit = std::fs::read_to_string(path.join("refs/main")).unwrap_or_default();
    if commit.is_empty() || !commit.bytes().all(|digit| digit.is_ascii_hexdigit()) {
        bail!("the cached model has no 'main' revision: publish one of the folders in {}", snapshots.display());
    }
    Ok(snapshots.join(commit))
}

/// Collects the files at a path, each with its name in the revision. Hidden files in folders are for the programs that have
/// made them.
fn find_files(
    path: &Path,
    name: &Path,
    is_root: bool,
    found: &mut Vec<(PathBuf, String)>,
    hidden: &mut Vec<PathBuf>,
) -> anyhow::Result<()> {
    let cannot = || format!("cannot read {}", path.display());
    let metadata = std::fs::metadata(path).with_context(cannot)?;
    if !metadata.is_dir() {
        ensure!(
            metadata.is_file(),
            "{} is a special file, such as a pipe, socket or device: save its data in a regular file, or leave it out",
            path.display()
        );
        let parts = name.components().map(|part| match part {
            Component::Normal(part) => part.to_str().with_context(|| format!("{} is not UTF-8", path.display())),
            _ => bail!("{} doesn't have a valid file name for the library", path.display()),
        });
        let name = parts.collect::<anyhow::Result<Vec<_>>>()?.join("/");
        found.push((path.to_owned(), name));
        ensure!(
            found.len() <= MAX_FILES,
            "a revision can have at most {MAX_FILES} files: publish its subfolders separately"
        );
        return Ok(());
    }
    let mut entries = std::fs::read_dir(path).with_context(cannot)?.collect::<Result<Vec<_>, _>>()?;
    entries.sort_by_key(std::fs::DirEntry::file_name);
    for entry in entries {
        if entry.file_name().as_encoded_bytes().starts_with(b".") {
            hidden.push(entry.path());
            continue;
        }
        let name = if is_root { PathBuf::from(entry.file_name()) } else { name.join(entry.file_name()) };
        find_files(&entry.path(), &name, false, found, hidden)?;
    }
    Ok(())
}
