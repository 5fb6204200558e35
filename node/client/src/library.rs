//! Stores local files as a revision of the library, and writes a revision's files to a folder.

use std::{
    fs,
    io::BufReader,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, anyhow, bail, ensure};
use archive::Kind;
use daemon_schema::{CheckRevisionBody, Done, Fetched, FolderParts, LibraryFile, PublishBody, RevisionBody, Uploaded};
use kernel::Digest;
use rear_proto::library::MAX_BLOBS;

use crate::{
    Client, Reply,
    packing::{
        decisions::{Undecided, with_decisions},
        listing::{File, Listing, Purpose, RULES, Source, Walk},
        parts::{self, MAX_PLAIN_FILES},
        upload,
    },
    read, routes,
    stamps::{Stamps, Symlinks},
    text::{listed_paths, size},
};

/// The most parts of a revision, which also has a manifest and its configuration.
const MAX_PARTS: usize = MAX_BLOBS - 2;

/// Stores the files at some paths as a draft. Returns the daemon's response, and the number of files.
pub async fn publish(
    client: &Client,
    revision: &RevisionBody,
    paths: &[PathBuf],
) -> anyhow::Result<(Reply<Done>, usize)> {
    let mut found = Vec::new();
    let mut left_out = Vec::new();
    for listing in with_decisions(&*client.reporter, |undecided| {
        paths.iter().map(|path| list(path, undecided)).collect::<anyhow::Result<Vec<_>>>()
    })? {
        for file in listing.files.into_iter().filter(|file| !file.is_folder) {
            ensure!(
                !file.is_symlink(),
                "cannot follow the link {}: repair it, or list it in {RULES}",
                file.path.display()
            );
            let name = file.name.to_str().with_context(|| format!("{} is not UTF-8", file.path.display()))?;
            found.push((file.path.clone(), name.to_owned()));
        }
        left_out.extend(listing.left_out);
    }
    if found.is_empty() {
        bail!("there are no files in {}", paths[0].display());
    }
    if !left_out.is_empty() {
        client.note(&format!("left out {}", listed_paths(&left_out)));
    }
    let files = found.len();
    let is_packed = found.len() > MAX_PLAIN_FILES;
    // The names in archives needn't follow the rules of manifests.
    let names = found.iter().take(if is_packed { 1 } else { MAX_PLAIN_FILES }).map(|(_, name)| name.clone()).collect();
    let body = CheckRevisionBody { item: revision.item.clone(), revision: revision.revision.clone(), files: names };
    client.post(routes::check_revision(), &body).await?;

    // A release can't be corrected, so nothing is published if a file changes meanwhile.
    let stamps = Stamps::take(found.iter().map(|(path, _)| path), Symlinks::Followed);
    let stored = if is_packed { store_packed(client, found).await } else { store_each(client, found).await };
    // A change of size also fails the upload, but with a less helpful reason.
    let changed = stamps.changed();
    ensure!(changed.is_empty(), changed_meanwhile(&changed));
    let FolderParts { files: singles, archives, attributes } = stored?;
    let body = PublishBody {
        item: revision.item.clone(),
        revision: revision.revision.clone(),
        files: singles,
        archives,
        attributes,
    };
    Ok((client.post(routes::publish_revision(), &body).await?, files))
}

/// Stores each file as a blob of its own, as container tools and Hugging Face's clients expect.
async fn store_each(client: &Client, found: Vec<(PathBuf, String)>) -> anyhow::Result<FolderParts> {
    let mut files = Vec::new();
    for (path, name) in &found {
        let metadata = path.metadata().with_context(|| format!("cannot read {}", path.display()))?;
        files.push(File::new(path.clone(), name.into(), &metadata));
    }
    upload::wait_for_room(client, &Vec::from_iter(files.iter().map(parts::Part::Single))).await?;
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
    if client.has(routes::blob(digest)).await? {
        return Ok(digest);
    }
    let uploaded: Uploaded = read(&client.upload_file(routes::blobs(), path).await?)?;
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

/// Lists the files at a path, with their names in the revision.
fn list(path: &Path, undecided: &mut Undecided) -> anyhow::Result<Listing> {
    let root = snapshot(path)?.canonicalize().with_context(|| format!("cannot read {}", path.display()))?;
    ensure!(
        root.is_dir() || root.is_file(),
        "{} is a special file, such as a pipe, socket or device: save its data in a regular file, or leave it out",
        path.display()
    );
    let name = path.file_name().filter(|_| root.is_file()).unwrap_or_default();
    let mut walk = Walk::new(Purpose::Mount, true, undecided);
    walk.add_source(&Source::new(root, name.into()))?;
    walk.finish()
}

/// Copies a revision to the node.
pub async fn fetch(client: &Client, revision: &RevisionBody) -> anyhow::Result<()> {
    loop {
        let Fetched { bytes, present_bytes } = read(&client.post(routes::fetch_revision(), revision).await?)?;
        if present_bytes >= bytes {
            return Ok(());
        }
        let RevisionBody { item, revision, .. } = revision;
        client.step(&format!("copying {item}:{revision}: {} of {}", size(present_bytes), size(bytes)));
    }
}

/// Writes the files of a revision that the node has, and returns their number.
pub async fn write(client: &Client, revision: &RevisionBody, to: &Path) -> anyhow::Result<usize> {
    let FolderParts { files, archives, .. } = read(&client.post(routes::revision_parts(), revision).await?)?;
    for LibraryFile { name, digest } in &files {
        // The daemon has checked the names: they have neither `..` nor empty parts.
        let path = to.join(name);
        if let Some(folder) = path.parent() {
            fs::create_dir_all(folder).with_context(|| format!("cannot create {}", folder.display()))?;
        }
        client.download(routes::blob(digest), &path).await?;
    }
    let mut written = files.len();
    for digest in archives {
        written += unpack(client, digest, to.to_owned()).await?;
    }
    Ok(written)
}

/// Writes the files of an archive, and returns their number.
async fn unpack(client: &Client, archive: Digest, to: PathBuf) -> anyhow::Result<usize> {
    let bytes = BufReader::with_capacity(256 << 10, client.reader(routes::blob(archive)).await?);
    let unpacking = move || {
        fs::create_dir_all(&to).with_context(|| format!("cannot create {}", to.display()))?;
        let mut destination = tree::Sink::readable(&to)?;
        let mut files = 0;
        archive::read(bytes, |entry| {
            let path = to.join(&entry.path);
            // `library publish` stores no symbolic links, and those of a partner could lead anywhere.
            ensure!(
                matches!(entry.kind, Kind::File | Kind::HardLink(_) | Kind::Folder),
                "{} is not a regular file",
                path.display()
            );
            files += usize::from(entry.kind != Kind::Folder);
            destination.write(entry).with_context(|| format!("cannot write {}", path.display()))
        })?;
        Ok(files)
    };
    tokio::task::spawn_blocking(unpacking).await?
}
