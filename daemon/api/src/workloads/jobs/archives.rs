//! The archives of results, or the parts of them that a caller lacks.

use std::{
    fs::File,
    io::{self, Read as _, Seek as _, SeekFrom},
    ops::Range,
};

use axum::body::Body;
use daemon_http::{
    body::{Path, UrlQuery, parsed},
    problem::Problem,
};
use daemon_jobs::{Jobs, chunks_in, stream_written};
use kernel::Digest;
use rear_proto::{Code, Refusal};
use schemars::JsonSchema;
use serde::Deserialize;
use tokio::task::spawn_blocking;

use super::jobs;
use crate::{State, answer::Answer, schema::ArchivedFiles, tables::resolve};

#[derive(Deserialize, JsonSchema)]
pub(crate) struct ArchiveQuery {
    /// The bytes of the task's standard output that the caller has already.
    #[serde(default)]
    stdout: u64,
    /// The same for its standard error.
    #[serde(default)]
    stderr: u64,
    /// Only these bytes of the archive, such as `0-512,4096-8192`. Each range excludes its end.
    ranges: Option<String>,
}

pub(crate) async fn archive(
    state: State,
    Path((id, digest)): Path<(String, String)>,
    UrlQuery(ArchiveQuery { stdout, stderr, ranges }): UrlQuery<ArchiveQuery>,
) -> Result<Body, Problem> {
    let id = resolve::intent(&state, &id).await?;
    let digest = parsed::<Digest>(&digest)?;
    let file = tokio::fs::File::open(jobs(&state)?.archive(id, digest)).await;
    let file = file.map_err(|_| Problem::not_found(format!("workload {id} has no result {digest}")))?;
    if let Some(ranges) = ranges {
        let ranges = parse_ranges(&ranges)?;
        let file = file.into_std().await;
        return Ok(Body::from_stream(stream_written(move |to| {
            ranges.into_iter().try_for_each(|range| copy(&file, range, to))
        })));
    }
    if stdout == 0 && stderr == 0 {
        return Ok(Body::from_stream(tokio_util::io::ReaderStream::with_capacity(file, 256 << 10)));
    }
    Ok(Body::from_stream(Jobs::rest_of(file.into_std().await, digest, [stdout, stderr])))
}

pub(crate) async fn files(state: State, Path((id, digest)): Path<(String, String)>) -> Answer<ArchivedFiles> {
    let id = resolve::intent(&state, &id).await?;
    let digest = parsed::<Digest>(&digest)?;
    let path = jobs(&state)?.archive(id, digest);
    match spawn_blocking(move || chunks_in(&path)).await.map_err(io::Error::other).flatten() {
        Ok(files) => Ok(axum::Json(ArchivedFiles { files })),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            Err(Problem::not_found(format!("workload {id} has no result {digest}")))
        }
        Err(error) => Err(Refusal::new(Code::Storage, format!("cannot read the result: {error}")).into()),
    }
}

pub(super) fn parse_ranges(text: &str) -> Result<Vec<Range<u64>>, Refusal> {
    let range = |text: &str| {
        let (start, end) = text.split_once('-')?;
        Some(start.parse().ok()?..end.parse().ok()?).filter(|range| !range.is_empty())
    };
    let ranges = text.split(',').map(range).collect::<Option<_>>();
    ranges.ok_or_else(|| Refusal::new(Code::Malformed, "write ranges like 0-512,4096-8192"))
}

fn copy(mut file: &File, range: Range<u64>, to: &mut dyn io::Write) -> io::Result<()> {
    file.seek(SeekFrom::Start(range.start))?;
    io::copy(&mut io::BufReader::with_capacity(256 << 10, file.take(range.end - range.start)), to).map(drop)
}
