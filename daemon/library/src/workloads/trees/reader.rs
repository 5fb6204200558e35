//! Reads a tree from its borrower, or from this node's own library.

use std::{io, ops::Range, sync::Arc};

use blob_store::{StoreError, manifest::TreeLayers};
use driver::Stream;
use kernel::Digest;
use rear_proto::{
    Code, Refusal,
    folders::MAX_FILES,
    library::{LibraryAnswer, LibraryRequest, MAX_PIECE, TreePart},
};
use tokio::{io::AsyncReadExt as _, time::timeout};
use tree::{Batch, Index, Outline};

use crate::{
    Library,
    client::{ask, broken},
    copy::{SILENCE_TIMEOUT, Source},
    on_disk,
    workloads::Revision,
};

/// So many bytes in each range of a request always fit into its answer.
const INDEX_RANGE: u64 = MAX_PIECE / Batch::MAX_RANGES as u64;

pub(super) struct TreeReader<'a> {
    library: &'a Library,
    revision: &'a Revision<'a>,
    /// The stream of the last request, if that has succeeded.
    stream: Option<Box<dyn Stream>>,
}

impl<'a> TreeReader<'a> {
    pub(super) fn new(library: &'a Library, revision: &'a Revision<'a>) -> Self {
        Self { library, revision, stream: None }
    }

    /// Returns the index that the manifest names. Only fetches the pages that `base` lacks.
    pub(super) async fn index(&mut self, layers: &TreeLayers, base: Arc<Index>) -> Result<Arc<Index>, Refusal> {
        let mismatch = || Refusal::new(Code::Malformed, "the folder doesn't match its manifest");
        // The borrower's limits have only been checked for the space that the manifest states.
        let space = layers.space;
        if layers.outline.size > Outline::MAX_BYTES {
            return Err(mismatch());
        }
        let bytes = self.read(TreePart::Outline, std::slice::from_ref(&(0..layers.outline.size))).await?;
        let outline = Outline::decode(&bytes).ok().filter(|outline| outline.index_bytes() <= space);
        let outline = outline.filter(|_| Digest::of(&bytes) == layers.outline.digest).ok_or_else(mismatch)?;

        let known = Arc::clone(&base);
        let (missing, outline) = on_disk(move || Ok((outline.missing(&known), outline))).await?;
        let mut ranges = Vec::new();
        for Range { start, end } in missing {
            ranges.extend((start..end).step_by(INDEX_RANGE as usize).map(|from| from..end.min(from + INDEX_RANGE)));
        }
        let mut pages = Vec::new();
        for ranges in ranges.chunks(Batch::MAX_RANGES) {
            pages.extend(self.read(TreePart::Index, ranges).await?);
        }
        let assembling =
            move || outline.assemble(&base, pages).map_err(|error| StoreError::Unpackable(error.to_string()));
        let index = on_disk(assembling).await?;
        if index.entry_count() > MAX_FILES {
            return Err(Refusal::new(Code::TooLarge, format!("the folder has more than {MAX_FILES} files")));
        }
        if index.space() > space { Err(mismatch()) } else { Ok(Arc::new(index)) }
    }

    pub(super) async fn read(&mut self, part: TreePart, ranges: &[Range<u64>]) -> Result<Vec<u8>, Refusal> {
        let Revision { borrower, item, digest: manifest, .. } = self.revision;
        let Some(borrower) = borrower else { return self.library.read_tree(*manifest, part, ranges.to_vec()).await };
        let request = LibraryRequest::Tree { item: item.clone(), manifest: *manifest, part, ranges: ranges.to_vec() };
        let length = ranges.iter().map(|range| range.end - range.start).sum();
        let _turn = borrower.turn().await;
        match self.fetch(borrower, &request, length).await {
            // The borrower may have restarted, or closed an idle stream.
            Err(refusal) if matches!(refusal.code(), Code::Unavailable | Code::Timeout) => {
                self.fetch(borrower, &request, length).await
            }
            fetched => fetched,
        }
    }

    async fn fetch(&mut self, source: &dyn Source, request: &LibraryRequest, length: u64) -> Result<Vec<u8>, Refusal> {
        let mut stream = match self.stream.take() {
            Some(stream) => stream,
            None => source.open().await?,
        };
        if ask(&mut stream, request).await? != LibraryAnswer::Blob(length) {
            return Err(Refusal::new(Code::Malformed, "the borrower's library sent an unexpected number of bytes"));
        }
        let mut bytes = vec![0; length as usize];
        let mut filled = 0;
        while filled < bytes.len() {
            match timeout(SILENCE_TIMEOUT, stream.read(&mut bytes[filled..])).await {
                Ok(Ok(0)) => return Err(broken(&io::ErrorKind::UnexpectedEof.into())),
                Ok(read) => filled += read.map_err(|error| broken(&error))?,
                Err(_) => return Err(Code::Timeout.into()),
            }
        }
        self.stream = Some(stream);
        Ok(bytes)
    }
}
