//! A registry for the container runtimes of the cluster's machines: it only answers requests for the images of running pods.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io::{self, SeekFrom};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use driver::image::Manifest;
use driver::library::StoredImage;
use futures::TryStreamExt as _;
use http_body_util::combinators::BoxBody;
use http_body_util::{BodyExt as _, Empty, Full, StreamBody};
use hyper::body::{Bytes, Frame, Incoming};
use hyper::header::{CONTENT_LENGTH, CONTENT_RANGE, CONTENT_TYPE, HeaderValue, RANGE};
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use places::{ListenerPlaces, Patience, Seated};
use sha2::{Digest as _, Sha256};
use tokio::io::{AsyncReadExt as _, AsyncSeekExt as _};
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio_util::io::ReaderStream;

use super::Images;

/// The most open connections.
const MAX_CONNECTIONS: usize = 256;
/// When one of them gives way to another from its own address, if all places are taken. A layer may take long to arrive.
const PATIENCE: Patience = Patience { first: Duration::from_secs(1), later: Duration::from_secs(300) };
/// Bytes that are read from a file at once.
const BLOCK: usize = 64 << 10;

type Answer = Response<BoxBody<Bytes, io::Error>>;

/// An image as the registry serves it.
pub(super) struct Image {
    digest: String,
    manifest: Bytes,
    /// The files of the configuration and the layers, by their digests.
    blobs: BTreeMap<String, PathBuf>,
}

/// Returns the name of an image for one workload.
pub(super) fn secret_name(id: &str, reference: &str) -> String {
    hex::encode(Sha256::digest(format!("image {id} {reference}")))
}

impl Image {
    /// Writes the manifest of an image.
    pub(super) fn open(stored: StoredImage) -> io::Result<Self> {
        let Manifest { digest, text, blobs } = Manifest::of(stored)?;
        Ok(Self { digest, manifest: text.into(), blobs })
    }

    pub(super) fn digest(&self) -> &str {
        &self.digest
    }
}

/// Answers requests for ever.
pub(super) async fn serve(listener: TcpListener, images: Arc<Images>) {
    let places = ListenerPlaces::new(MAX_CONNECTIONS, PATIENCE);
    driver::connections::serve(listener, Arc::new(Semaphore::new(Semaphore::MAX_PERMITS)), move |stream| {
        let place = stream.peer_addr().ok().and_then(|from| places.try_enter(from.ip()));
        let images = Arc::clone(&images);
        let answering = service_fn(move |request| {
            let images = Arc::clone(&images);
            async move { Ok::<_, Infallible>(answer(&images, &request).await) }
        });
        async move {
            let stream = Seated::new(stream, place.ok_or_else(|| io::Error::other("too many connections are open"))?);
            let serving = hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(stream), answering);
            serving.await.map_err(io::Error::other)
        }
    })
    .await;
}

async fn answer(images: &Images, request: &Request<Incoming>) -> Answer {
    let missing = || empty(StatusCode::NOT_FOUND);
    if request.method() != Method::GET && request.method() != Method::HEAD {
        return empty(StatusCode::METHOD_NOT_ALLOWED);
    }
    let mut answer = match request.uri().path().split('/').collect::<Vec<_>>()[..] {
        ["", "v2"] | ["", "v2", ""] => empty(StatusCode::OK),
        ["", "v2", name, "manifests", digest] => match images.find(name) {
            Some(image) if image.digest == digest => {
                let mut answer =
                    Response::new(Full::new(image.manifest.clone()).map_err(|never| match never {}).boxed());
                let headers = answer.headers_mut();
                headers.insert(CONTENT_TYPE, HeaderValue::from_static(Manifest::MEDIA_TYPE));
                headers.insert(CONTENT_LENGTH, image.manifest.len().into());
                if let Ok(digest) = digest.parse() {
                    headers.insert("docker-content-digest", digest);
                }
                answer
            }
            _ => missing(),
        },
        ["", "v2", name, "blobs", digest] => match images.find(name).and_then(|image| image.blobs.get(digest).cloned())
        {
            Some(path) => {
                let range = request.headers().get(RANGE).and_then(|range| range.to_str().ok());
                blob(&path, range).await.unwrap_or_else(|error| {
                    tracing::warn!(%error, "cannot read a Tombolo library file that a cluster machine is pulling");
                    empty(StatusCode::INTERNAL_SERVER_ERROR)
                })
            }
            None => missing(),
        },
        _ => missing(),
    };
    if request.method() == Method::HEAD {
        *answer.body_mut() = Empty::new().map_err(|never| match never {}).boxed();
    }
    answer
}

/// Returns a file from the start of a range on: container runtimes continue interrupted downloads there.
async fn blob(path: &Path, range: Option<&str>) -> io::Result<Answer> {
    let mut file = tokio::fs::File::open(path).await?;
    let size = file.metadata().await?.len();
    let range = range.and_then(|range| range.strip_prefix("bytes=")?.split_once('-'));
    let from = range.and_then(|(from, _)| from.parse().ok()).filter(|from| *from < size);
    let last = range.and_then(|(_, last)| last.parse().ok()).map_or(size, |last: u64| last.saturating_add(1).min(size));
    let (start, end) = from.map_or((0, size), |from| (from, last.max(from)));
    file.seek(SeekFrom::Start(start)).await?;
    let bytes = ReaderStream::with_capacity(file.take(end - start), BLOCK).map_ok(Frame::data);
    let mut answer = Response::new(StreamBody::new(bytes).boxed());
    answer.headers_mut().insert(CONTENT_LENGTH, (end - start).into());
    if from.is_some() {
        *answer.status_mut() = StatusCode::PARTIAL_CONTENT;
        let range = format!("bytes {start}-{}/{size}", end.saturating_sub(1));
        answer.headers_mut().insert(CONTENT_RANGE, range.parse().map_err(io::Error::other)?);
    }
    Ok(answer)
}

fn empty(status: StatusCode) -> Answer {
    let mut answer = Response::new(Empty::new().map_err(|never| match never {}).boxed());
    *answer.status_mut() = status;
    answer
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[tokio::test]
    async fn a_continued_download_gets_the_rest_of_a_file() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("layer");
        std::fs::write(&path, "0123456789").unwrap();
        for (range, status, expected) in [
            (None, 200, "0123456789"),
            (Some("bytes=4-"), 206, "456789"),
            (Some("bytes=4-6"), 206, "456"),
            (Some("bytes=10-"), 200, "0123456789"),
        ] {
            let answer = blob(&path, range).await.unwrap();
            assert_eq!(
                (answer.status().as_u16(), answer.headers()[CONTENT_LENGTH].to_str().unwrap()),
                (status, &*expected.len().to_string())
            );
            assert_eq!(answer.into_body().collect().await.unwrap().to_bytes(), expected);
        }
    }

    #[test]
    fn manifests_name_the_compression_of_each_layer() {
        let folder = tempfile::tempdir().unwrap();
        let file = |name: &str, bytes: &[u8]| {
            let path = folder.path().join(name);
            std::fs::write(&path, bytes).unwrap();
            path
        };
        let layers = vec![file("1", &[0x1f, 0x8b, 8]), file("2", &[0x28, 0xb5, 0x2f, 0xfd, 0]), file("3", b"tar")];
        let image = Image::open(StoredImage { config: file("0", b"{}"), layers }).unwrap();
        let manifest: serde_json::Value = serde_json::from_slice(&image.manifest).unwrap();
        let kinds: Vec<_> =
            manifest["layers"].as_array().unwrap().iter().map(|layer| layer["mediaType"].as_str()).collect();
        let kind = "application/vnd.oci.image.layer.v1.tar";
        assert_eq!(
            kinds,
            ["+gzip", "+zstd", ""].map(|end| format!("{kind}{end}")).each_ref().map(|media_type| Some(&**media_type))
        );
        assert_eq!(manifest["layers"][0]["digest"], "sha256:1");
    }
}
