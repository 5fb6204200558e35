//! Images from the libraries of borrowers: the engine gets them as archives, because no registry has them.
//!
//! An image has the same name in the engine for all borrowers, and ends with its digest. So nobody loads it twice; the
//! library makes sure that each borrower has it.

use std::borrow::Cow;
use std::io;
use std::time::Duration;

use bollard::Docker;
use bollard::errors::Error;
use bollard::query_parameters::ImportImageOptions;
use bytes::Bytes;
use driver::library::ArrivingImage;
use futures::{StreamExt as _, TryStreamExt as _};
use rear_proto::library::Reference;
use tokio::sync::mpsc;

use crate::engine::errors::BROKEN_COPY;

/// The entries of an archive are padded to a multiple of this many bytes.
const BLOCK: u64 = 512;
/// Time limit for the engine to unpack an image. Podman doesn't respond earlier.
const LOAD_TIMEOUT: Duration = Duration::from_secs(3600);
/// Effectively unlimited, because the request stays open during the transfer. The library detects stalled copies.
const REQUEST_TIMEOUT: Duration = Duration::from_hours(30 * 24);

/// Returns the name of an image in the engine.
pub(super) fn name_in_engine(reference: &str) -> Cow<'_, str> {
    match reference.split_once("@sha256:") {
        Some((item, digest)) if Reference::is_one(reference) => format!("{item}:{digest}").into(),
        _ => reference.into(),
    }
}

/// Sends an image's files to the engine as they arrive. The engine only unpacks them if `approval` succeeds afterwards.
pub(crate) async fn load(
    docker: &Docker,
    name: &str,
    image: ArrivingImage,
    approval: impl Future<Output = Result<(), Error>>,
) -> Result<(), Error> {
    let (pieces, mut packed) = mpsc::channel(1);
    let archive = futures::stream::poll_fn(move |context| packed.poll_recv(context)).map(Ok::<Bytes, io::Error>);
    let docker = docker.clone().with_timeout(REQUEST_TIMEOUT);
    let loading = docker.import_image_stream(ImportImageOptions::default(), archive, None);
    let packing = async {
        pack(Archive(pieces), name, image, approval).await?;
        tokio::time::sleep(LOAD_TIMEOUT).await;
        Err(Error::RequestTimeoutError)
    };
    tokio::select! {
        loaded = loading.try_for_each(|_| async { Ok(()) }) => loaded,
        failure = packing => failure,
    }
}

/// Writes an archive in the format of `docker save`. Its manifest comes last, because no engine loads an archive without one.
async fn pack(
    archive: Archive,
    name: &str,
    ArrivingImage { config, layers, files, .. }: ArrivingImage,
    approval: impl Future<Output = Result<(), Error>>,
) -> Result<(), Error> {
    for (name, (size, mut bytes)) in files {
        archive.begin(&name, size).await?;
        while let Some(piece) = bytes.try_next().await.map_err(|error| broken_copy(&error))? {
            archive.write(piece).await;
        }
        archive.pad(size).await;
    }
    approval.await?;
    let manifest = serde_json::json!([{ "Config": config, "RepoTags": [name], "Layers": layers }]).to_string();
    let size = manifest.len() as u64;
    archive.begin("manifest.json", size).await?;
    archive.write(manifest.into()).await;
    archive.pad(size).await;
    // Two empty blocks mark the end.
    archive.write(zeros(2 * BLOCK)).await;
    Ok(())
}

/// The cause may name this machine's files, so only the log gets it.
fn broken_copy(cause: &io::Error) -> io::Error {
    tracing::warn!(%cause, "cannot read a file of an image that is being copied to this node");
    io::Error::other(BROKEN_COPY)
}

/// A tar archive on its way to the engine.
struct Archive(mpsc::Sender<Bytes>);

impl Archive {
    async fn begin(&self, name: &str, size: u64) -> io::Result<()> {
        let mut header = tar::Header::new_gnu();
        header.set_path(name)?;
        header.set_size(size);
        header.set_mode(0o644);
        header.set_cksum();
        self.write(Bytes::copy_from_slice(header.as_bytes())).await;
        Ok(())
    }

    async fn write(&self, bytes: Bytes) {
        // An engine that refuses an archive closes the connection, and its response gives the reason.
        let _ = self.0.send(bytes).await;
    }

    async fn pad(&self, size: u64) {
        self.write(zeros(size.wrapping_neg() % BLOCK)).await;
    }
}

fn zeros(count: u64) -> Bytes {
    vec![0; usize::try_from(count).unwrap_or_default()].into()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn images_of_libraries_have_their_digest_as_the_tag() {
        assert_eq!(name_in_engine("library.internal/a/b@sha256:00ff"), "library.internal/a/b:00ff");
        assert_eq!(name_in_engine("ghcr.io/a/web@sha256:00ff"), "ghcr.io/a/web@sha256:00ff");
    }

    /// Returns the name and text of each entry that the engine gets.
    async fn entries(image: ArrivingImage, approval: Result<(), Error>) -> Vec<(String, String)> {
        let (pieces, mut packed) = mpsc::channel(100);
        let is_approved = approval.is_ok();
        let result = pack(Archive(pieces), "library.internal/a:c0", image, async { approval }).await;
        assert_eq!(result.is_ok(), is_approved);
        let bytes = std::iter::from_fn(|| packed.try_recv().ok()).collect::<Vec<_>>().concat();
        let read = |mut entry: tar::Entry<'_, &[u8]>| {
            (entry.path().unwrap().display().to_string(), io::read_to_string(&mut entry).unwrap())
        };
        tar::Archive::new(bytes.as_slice()).entries().unwrap().map(Result::unwrap).map(read).collect()
    }

    /// Each file contains its name.
    fn image() -> ArrivingImage {
        let file = |name: &'static str| (name.to_owned(), (2, futures::stream::iter([Ok(name.into())]).boxed()));
        ArrivingImage::new("c0".into(), ["f1", "e2", "f1"].map(Into::into).into(), ["c0", "e2", "f1"].map(file).into())
    }

    #[tokio::test]
    async fn archive_has_each_file_once_and_lists_all_layers() {
        let list = r#"[{"Config":"c0","Layers":["f1","e2","f1"],"RepoTags":["library.internal/a:c0"]}]"#;
        let expected = [("c0", "c0"), ("e2", "e2"), ("f1", "f1"), ("manifest.json", list)];
        assert_eq!(entries(image(), Ok(())).await, expected.map(|(name, text)| (name.into(), text.into())));
    }

    #[tokio::test]
    async fn broken_copy_is_not_blamed_on_the_engine() {
        let mut image = image();
        image.files.insert("e2".into(), (2, futures::stream::iter([Err(io::Error::other("/private"))]).boxed()));
        let (pieces, _packed) = mpsc::channel(100);
        let error = pack(Archive(pieces), "library.internal/a:c0", image, async { Ok(()) }).await.unwrap_err();
        assert_eq!(crate::engine::errors::public_message(&error), BROKEN_COPY);
    }

    #[tokio::test]
    async fn files_are_sent_before_the_approval_but_the_manifest_is_not() {
        let sent = entries(image(), Err(Error::RequestTimeoutError)).await;
        assert_eq!(Vec::from_iter(sent.iter().map(|(name, _)| name)), ["c0", "e2", "f1"]);
    }
}
