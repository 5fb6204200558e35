//! Turns an untrusted tar archive into a snapshot.

use std::{
    io::{BufRead as _, BufReader, Read},
    os::unix::ffi::OsStrExt as _,
    path::PathBuf,
};

use archive::{Entry, Special, Unreadable};
use flate2::read::MultiGzDecoder;
use serde_bytes::ByteBuf;

use super::sink::StoreSink;
use crate::{
    Error, Summary, VolumeId,
    blocks::{Blocks, CHUNK, Digests, padded},
    outline::Outline,
    piece::{Attributes, Kind, Piece, RelativePath, Span},
    server::Sink as _,
};

const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];
/// The mode of folders that the archive only implies.
const FOLDER_MODE: u32 = 0o755;

struct Import {
    sink: StoreSink,
    outline: Outline,
}

pub(super) fn read(mut sink: StoreSink, input: &mut dyn Read, strip: usize) -> Result<Summary, Error> {
    let mut magic = Vec::new();
    input.take(2).read_to_end(&mut magic).map_err(Unreadable::Input)?;
    let input = magic.as_slice().chain(input);
    let input: Box<dyn Read> = if magic == GZIP_MAGIC { Box::new(MultiGzDecoder::new(input)) } else { Box::new(input) };
    let mut input = BufReader::new(input);
    sink.prepare(vec![(VolumeId::ONLY, 0)])?;
    sink.start_pass(VolumeId::ONLY)?;
    let mut import = Import { sink, outline: Outline::default() };
    let mut common: Option<PathBuf> = None;
    archive::read(&mut input, |mut entry| {
        if strip > 0 && !shorten(&mut entry, strip)? {
            return Ok(());
        }
        let top: PathBuf = entry.path.components().take(1).collect();
        common = Some(if common.as_ref().is_none_or(|it| *it == top) { top } else { PathBuf::new() });
        match import.add(&mut entry) {
            Err(Error::Protocol) => Err(refusal(&entry, "is invalid, or conflicts with an earlier entry")),
            result => result,
        }
    })?;
    // A header that was overwritten with zeros looks like the end marker. The checksum of gzip also comes last.
    while let rest @ [_, ..] = input.fill_buf().map_err(Unreadable::Input)? {
        if rest.iter().any(|byte| *byte != 0) {
            return Err(Unreadable::Invalid.into());
        }
        let length = rest.len();
        input.consume(length);
    }
    let common = common.ok_or_else(|| Error::Archive("the archive is empty".to_owned()))?;
    if common.parent().is_some() && import.outline.is_folder(&common) == Some(true) {
        import.outline.summary.top_folder = Some(common.display().to_string());
    }
    import.sink.end_pass()?;
    import.sink.commit()?;
    import.outline.finish()
}

impl Import {
    fn add(&mut self, entry: &mut Entry<'_>) -> Result<(), Error> {
        let kind = match (&entry.kind, entry.details.special) {
            (_, Some(Special::Comment)) => return Ok(()),
            (_, Some(Special::Sparse)) => return Err(refusal(entry, "is sparse: create the archive without --sparse")),
            (_, Some(Special::Unknown)) => return Err(refusal(entry, "has an unknown type")),
            (archive::Kind::Outside, _) => return Err(refusal(entry, "points outside the volume")),
            (archive::Kind::File, _) => None,
            (archive::Kind::Folder, _) => Some(Kind::Folder),
            (archive::Kind::Symlink(target), _) => Some(Kind::Symlink(ByteBuf::from(target.as_os_str().as_bytes()))),
            (archive::Kind::HardLink(target), _) => Some(Kind::HardLink(RelativePath::new(target)?)),
            (archive::Kind::Special, _) => Some(Kind::Special),
        };
        let path = RelativePath::new(&entry.path)?;
        let attributes = attributes(entry).ok_or(Error::Protocol)?;
        let implied: Vec<_> = path.ancestors().skip(1).take_while(|it| self.outline.is_folder(it).is_none()).collect();
        for folder in implied.into_iter().rev() {
            let attributes = Attributes { mode: FOLDER_MODE, extended: Vec::new(), is_partial: false, ..attributes };
            self.store(&Piece { path: RelativePath::new(folder)?, attributes, kind: Kind::Folder }, &[])?;
        }
        if let Some(kind) = kind {
            return self.store(&Piece { path, attributes, kind }, &[]);
        }
        for start in (0..entry.size.max(1)).step_by(CHUNK as usize) {
            let length = CHUNK.min(entry.size - start);
            let mut chunk = padded(length);
            let read = entry.content.read_exact(&mut chunk[..length as usize]);
            read.map_err(|error| error.downcast().unwrap_or(Unreadable::Truncated))?;
            let span = Span { file_size: entry.size, start, end: start + length, digests: Digests::of(&chunk) };
            self.store(&Piece { path: path.clone(), attributes: attributes.clone(), kind: Kind::File(span) }, &chunk)?;
        }
        Ok(())
    }

    fn store(&mut self, piece: &Piece, chunk: &[u8]) -> Result<(), Error> {
        self.outline.add(piece)?;
        let missing = self.sink.offer(piece)?;
        let Some(span) = piece.span().filter(|_| missing.count() > 0) else { return Ok(()) };
        self.sink.write(piece, span, Blocks::select(span.digests.clone(), missing, chunk)?)
    }
}

/// Removes the first parts of an entry's paths; returns `false` for a folder above the new root.
fn shorten(entry: &mut Entry<'_>, parts: usize) -> Result<bool, Error> {
    let shorten = |path: &mut PathBuf| *path = path.components().skip(parts).collect();
    let depth = entry.path.components().count();
    match &mut entry.kind {
        archive::Kind::Folder if depth < parts => return Ok(false),
        archive::Kind::Folder | archive::Kind::Special => {}
        _ if depth <= parts => return Err(refusal(entry, "has fewer leading folders than --strip-components removes")),
        archive::Kind::HardLink(target) => shorten(target),
        archive::Kind::File | archive::Kind::Symlink(_) | archive::Kind::Outside => {}
    }
    shorten(&mut entry.path);
    Ok(true)
}

fn attributes(entry: &Entry<'_>) -> Option<Attributes> {
    let details = &entry.details;
    let mut attributes = Attributes {
        user: details.user.try_into().ok()?,
        group: details.group.try_into().ok()?,
        mode: entry.mode? | details.special_bits,
        modified: details.modified.unwrap_or((entry.modified.unwrap_or_default(), 0)),
        extended: Vec::new(),
        is_partial: details.is_partial,
    };
    for (name, value) in &details.extended {
        attributes.extend(name, Some(value));
    }
    Some(attributes)
}

fn refusal(entry: &Entry<'_>, problem: &str) -> Error {
    Error::Archive(format!("'{}' in the archive {problem}", entry.path.display()))
}
