//! The headers of a piece in a tar archive.

use std::{
    io::{self, Read as _},
    os::unix::ffi::OsStrExt as _,
};

use tar::{Builder, EntryType, Header};

use crate::piece::{Kind, Piece};

/// The unit of a tar archive.
pub(crate) const RECORD: u64 = 512;

/// Returns the headers of an entry with `size` bytes of content.
pub(crate) fn headers(piece: &Piece, size: u64, more_records: &[(&str, &str)]) -> io::Result<Vec<u8>> {
    let Piece { path, attributes, kind } = piece;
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
    header.set_size(size);
    header.set_uid(attributes.user.into());
    header.set_gid(attributes.group.into());
    header.set_mode(attributes.mode);
    header.set_mtime(seconds.try_into().unwrap_or(0));

    let mut builder = Builder::new(Vec::new());
    let time = if seconds < 0 { seconds.to_string() } else { format!("{seconds}.{nanoseconds:09}") };
    let mut records = vec![("mtime".to_owned(), time.as_bytes())];
    records.extend(more_records.iter().map(|(key, value)| ((*key).to_owned(), value.as_bytes())));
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
