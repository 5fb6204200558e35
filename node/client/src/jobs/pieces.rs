//! Downloads only the chunks of some files that the user's own copies lack, and puts both together again.

use std::{
    collections::VecDeque,
    fs::File,
    io::{self, Read},
    ops::Range,
    os::unix::fs::FileExt as _,
    path::{Path, PathBuf},
};

use tokio::runtime::Handle;
use tree::{ChunkDigest, chunk_ranges, digest_of};

use crate::{
    Client,
    connection::BlockingBody,
    routes::{Bytes, Get, Route},
};

/// So many ranges fit into the address of a request.
const MAX_RANGES: usize = 200;

/// A sequence of bytes from a node and from local files. Reading it blocks.
pub(super) struct Pieces {
    client: Client,
    /// It takes the query `ranges`.
    route: Route<Get, Bytes>,
    pieces: VecDeque<Piece>,
    local: Option<(PathBuf, File)>,
    /// The response with the next remote bytes.
    response: Option<io::Take<BlockingBody>>,
    has_failed: bool,
}

struct Piece {
    /// `None` if the node has it.
    file: Option<PathBuf>,
    range: Range<u64>,
}

impl Pieces {
    pub(super) const fn new(client: Client, route: Route<Get, Bytes>) -> Self {
        Self { client, route, pieces: VecDeque::new(), local: None, response: None, has_failed: false }
    }

    pub(super) fn add_remote(&mut self, range: Range<u64>) {
        self.add(None, range);
    }

    /// Adds a file that the node has at `offset`, and of which `copy` may be another version.
    pub(super) fn add_file(&mut self, offset: u64, size: u64, digests: &[ChunkDigest], copy: &Path) {
        let file = copy.symlink_metadata().ok().filter(std::fs::Metadata::is_file).and_then(|_| File::open(copy).ok());
        let mut chunk = Vec::new();
        for (range, digest) in chunk_ranges(size).zip(digests) {
            let mut has_chunk = |file: &File| {
                chunk.resize((range.end - range.start) as usize, 0);
                file.read_exact_at(&mut chunk, range.start).is_ok() && digest_of(&chunk) == *digest
            };
            if file.as_ref().is_some_and(&mut has_chunk) {
                self.add(Some(copy), range);
            } else {
                self.add(None, offset + range.start..offset + range.end);
            }
        }
    }

    pub(super) const fn has_failed(&self) -> bool {
        self.has_failed
    }

    fn add(&mut self, file: Option<&Path>, range: Range<u64>) {
        match self.pieces.back_mut() {
            _ if range.is_empty() => {}
            Some(last) if last.file.as_deref() == file && last.range.end == range.start => last.range.end = range.end,
            Some(_) | None => self.pieces.push_back(Piece { file: file.map(Path::to_owned), range }),
        }
    }

    fn read_next(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let Some(Piece { file, range }) = self.pieces.front() else { return Ok(0) };
        let length = usize::try_from(range.end - range.start).unwrap_or(usize::MAX).min(buffer.len());
        let buffer = &mut buffer[..length];
        let count = if let Some(path) = file {
            let (path, opened) = match self.local.take() {
                Some(last) if last.0 == *path => last,
                Some(_) | None => (path.clone(), File::open(path)?),
            };
            self.local.insert((path, opened)).1.read_at(buffer, range.start)?
        } else {
            let response = match self.response.take() {
                Some(response) if response.limit() > 0 => response,
                Some(_) | None => self.request()?,
            };
            self.response.insert(response).read(buffer)?
        };
        if count == 0 && length > 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        self.pieces[0].range.start += count as u64;
        self.pieces.pop_front_if(|piece| piece.range.is_empty());
        Ok(count)
    }

    fn request(&self) -> io::Result<io::Take<BlockingBody>> {
        let remote = self.pieces.iter().filter(|piece| piece.file.is_none());
        let ranges = Vec::from_iter(remote.map(|piece| &piece.range).take(MAX_RANGES));
        let text = Vec::from_iter(ranges.iter().map(|range| format!("{}-{}", range.start, range.end))).join(",");
        let response = Handle::current().block_on(self.client.reader(self.route.clone().with_query("ranges", text)));
        Ok(response.map_err(io::Error::other)?.take(ranges.iter().map(|range| range.end - range.start).sum()))
    }
}

impl Read for Pieces {
    /// After a failure, the position is unknown, so all further reads fail too.
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.has_failed {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        self.read_next(buffer).inspect_err(|_| self.has_failed = true)
    }
}
