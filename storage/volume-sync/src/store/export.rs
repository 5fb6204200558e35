//! Writes a volume of a snapshot as a tar archive. Holes become zeros, which every reader understands.

use std::{
    io::{self, BufWriter, Read as _, Write},
    os::unix::ffi::OsStrExt as _,
};

use tar::{Builder, EntryType, Header};

use super::source::StoreSource;
use crate::{
    Error, VolumeId,
    piece::{Kind, Piece, RelativePath},
    server::Source as _,
};

/// The unit of a tar archive. Two empty ones mark its end.
const RECORD: u64 = 512;

pub(super) fn write(mut source: StoreSource, volume: VolumeId, output: &mut dyn Write) -> Result<(), Error> {
    let mut output = BufWriter::new(output);
    source.start_scan(volume, RelativePath::default())?;
    while let Some(piece) = source.scan()? {
        if piece.span().is_none_or(|span| span.start == 0) {
            output.write_all(&headers(&piece)?)?;
        }
        let Some(span) = piece.span() else { continue };
        let chunk = if span.is_zero() { Vec::new() } else { source.chunks.load(span.digests.id())? };
        io::copy(&mut chunk.as_slice().chain(io::repeat(0)).take(span.length().next_multiple_of(RECORD)), &mut output)?;
    }
    output.write_all(&[0; 2 * RECORD as usize])?;
    Ok(output.flush()?)
}

fn headers(piece @ Piece { path, attributes, kind }: &Piece) -> io::Result<Vec<u8>> {
    let (entry_type, target) = match kind {
        Kind::Folder => (EntryType::Directory, &[][..]),
        Kind::File(_) => (EntryType::Regular, &[][..]),
        Kind::Symlink(target) => (EntryType::Symlink, target.as_slice()),
        Kind::HardLink(target) => (EntryType::Link, target.as_os_str().as_bytes()),
        Kind::Special => return Ok(Vec::new()),
    };
    let (seconds, nanoseconds) = attributes.modified;
    let mut header = Header::new_ustar();
    header.set_entry_type(entry_type);
    header.set_size(piece.span().map_or(0, |span| span.file_size));
    header.set_uid(attributes.user.into());
    header.set_gid(attributes.group.into());
    header.set_mode(attributes.mode);
    header.set_mtime(seconds.try_into().unwrap_or(0));

    let mut builder = Builder::new(Vec::new());
    let time = if seconds < 0 { seconds.to_string() } else { format!("{seconds}.{nanoseconds:09}") };
    let mut records = vec![("mtime".to_owned(), time.as_bytes())];
    records.extend(attributes.extended.iter().map(|(name, value)| (format!("SCHILY.xattr.{name}"), value.as_slice())));
    builder.append_pax_extensions(records.iter().map(|(key, value)| (key.as_str(), *value)))?;
    let name = if path.parent().is_none() { b"." } else { path.as_os_str().as_bytes() };
    set_name(&mut builder, &mut header.as_old_mut().name, name, EntryType::GNULongName)?;
    set_name(&mut builder, &mut header.as_old_mut().linkname, target, EntryType::GNULongLink)?;
    header.set_cksum();
    Ok([builder.get_ref().as_slice(), header.as_bytes()].concat())
}

/// Stores a name byte for byte: `tar` itself would normalise it, and refuses some that are not UTF-8.
fn set_name(builder: &mut Builder<Vec<u8>>, field: &mut [u8], name: &[u8], extension: EntryType) -> io::Result<()> {
    let length = name.len().min(field.len());
    field[..length].copy_from_slice(&name[..length]);
    if length == name.len() {
        return Ok(());
    }
    let mut header = Header::new_gnu();
    header.set_entry_type(extension);
    header.set_size(name.len() as u64 + 1);
    builder.append_data(&mut header, "@LongLink", name.chain(&[0][..]))
}
