//! `tombolo library fetch`: copies a revision to this machine, and writes its files to a folder.

use std::{
    fs,
    io::BufReader,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, ensure};
use archive::{Destination, Kind};
use daemon::api::schema::{ApiError, Done, Fetched, FolderParts, LibraryFile};
use kernel::Digest;

use super::RevisionArg;
use crate::cli::{
    Global,
    cells::size,
    client::{
        Client,
        api_path::ApiPath,
        response::{print_confirmation, read},
    },
};

pub(super) async fn fetch(
    global: &Global,
    client: &Client,
    revision: &RevisionArg,
    to: Option<&Path>,
) -> anyhow::Result<()> {
    loop {
        let Fetched { bytes, present_bytes } = read(&client.post("/v1/library/fetch", &revision.body()).await?)?;
        if present_bytes >= bytes {
            break;
        }
        eprintln!("copying {revision}: {} of {}", size(present_bytes), size(bytes));
    }
    let done = serde_json::to_value(Done { done: true, reason: None, note: None })?;
    let Some(to) = to else {
        return print_confirmation(global, &done, &format!("copied {revision} to this machine"));
    };

    let FolderParts { files, archives, .. } = read(&client.post("/v1/library/parts", &revision.body()).await?)?;
    for LibraryFile { name, digest } in &files {
        // The daemon has checked the names: they have neither `..` nor empty parts.
        let path = to.join(name);
        if let Some(folder) = path.parent() {
            fs::create_dir_all(folder).with_context(|| format!("cannot create {}", folder.display()))?;
        }
        client.download(blob_path(*digest)?, &path).await?;
    }
    let mut written = files.len();
    for digest in archives {
        written += unpack(client, digest, to.to_owned()).await?;
    }
    print_confirmation(global, &done, &format!("wrote {written} files of {revision} to {}", to.display()))
}

/// Writes the files of an archive, and returns their number.
async fn unpack(client: &Client, archive: Digest, to: PathBuf) -> anyhow::Result<usize> {
    let bytes = BufReader::with_capacity(256 << 10, client.reader(blob_path(archive)?).await?);
    let unpacking = move || {
        fs::create_dir_all(&to).with_context(|| format!("cannot create {}", to.display()))?;
        let mut destination = Destination::open(&to)?;
        let mut files = 0;
        archive::read(bytes, |entry| {
            let path = to.join(&entry.path);
            // `library publish` stores no links, and those of a partner could lead anywhere.
            ensure!(matches!(entry.kind, Kind::File | Kind::Folder), "{} is not a regular file", path.display());
            files += usize::from(entry.kind == Kind::File);
            destination.write(entry).with_context(|| format!("cannot write {}", path.display()))
        })?;
        Ok(files)
    };
    tokio::task::spawn_blocking(unpacking).await?
}

fn blob_path(digest: Digest) -> Result<ApiPath, ApiError> {
    ApiPath::from("/v1/library/blobs").push_name("DIGEST", &digest.to_string())
}
