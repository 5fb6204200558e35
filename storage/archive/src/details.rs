//! What only an exact copy of an entry needs, such as its owner.

use std::io::{self, BufRead, Read};

use kernel::Digest;
use tar::{EntryType, Header};

/// The type that `tar --listed-incremental` gives to folders. Their content is a list of their files.
pub(crate) const LISTED_FOLDER: u8 = b'D';
/// The key of the PAX record for [`Details::replaces`].
pub const REPLACES: &str = "TOMBOLO.replaces";
/// Starts the unused end of a GNU header if the nine digits of its time's fraction follow. A PAX record would double the size of a
/// small file.
pub const FRACTION: &str = "nanosec=";

#[derive(Debug, Default)]
pub struct Details {
    pub user: u64,
    pub group: u64,
    /// The setuid, setgid and sticky bits.
    pub special_bits: u32,
    /// Seconds since 1970 and nanoseconds, if the archive has an exact time.
    pub modified: Option<(i64, u32)>,
    /// The names and values of extended attributes.
    pub extended: Vec<(Vec<u8>, Vec<u8>)>,
    /// Whether some attributes can't be read. `tar` fails on values that contain a line break.
    pub is_partial: bool,
    pub special: Option<Special>,
    /// Whether it is a folder of an incremental archive that leaves out some of its files.
    pub lacks_files: bool,
    /// The digest of the version that the archive's author had received under this name. For a link, that of its target's text.
    pub replaces: Option<Digest>,
}

/// An entry whose content can't be read as a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Special {
    DeviceOrPipe,
    /// A sparse file, unless [`read_exactly`](crate::read_exactly) knows its format.
    Sparse,
    /// A global header, as `git archive` writes.
    Comment,
    Unknown,
}

impl Details {
    pub(crate) fn read(entry: &mut tar::Entry<'_, impl Read>) -> io::Result<Self> {
        let header = entry.header();
        let mut details = Self {
            user: header.uid().unwrap_or_default(),
            group: header.gid().unwrap_or_default(),
            special_bits: header.mode().unwrap_or_default() & 0o7000,
            modified: exact_time(header),
            special: match header.entry_type() {
                EntryType::Regular | EntryType::Directory | EntryType::Symlink | EntryType::Link => None,
                EntryType::Char | EntryType::Block | EntryType::Fifo => Some(Special::DeviceOrPipe),
                EntryType::GNUSparse => Some(Special::Sparse),
                EntryType::XGlobalHeader => Some(Special::Comment),
                other if other.as_byte() == LISTED_FOLDER => None,
                _ => Some(Special::Unknown),
            },
            ..Self::default()
        };
        if details.special.is_some() {
            return Ok(details);
        }
        for record in entry.pax_extensions()?.into_iter().flatten() {
            let Ok(record) = record else {
                details.is_partial = true;
                continue;
            };
            let key = record.key_bytes();
            if let Some(name) = key.strip_prefix(b"SCHILY.xattr.") {
                details.extended.push((name.to_vec(), record.value_bytes().to_vec()));
            } else if key.starts_with(b"GNU.sparse.") {
                details.special = Some(Special::Sparse);
            } else if key == b"GNU.dumpdir" {
                details.lacks_files = lacks_files(record.value_bytes())?;
            } else if key == b"mtime" {
                details.modified = record.value().ok().and_then(time);
            } else if key == REPLACES.as_bytes() {
                details.replaces = record.value().ok().and_then(|text| text.parse().ok());
            }
        }
        Ok(details)
    }
}

/// Reads the list of a [`LISTED_FOLDER`]. Each name ends with a zero byte, and starts with `N` if the archive doesn't have that file.
pub(crate) fn lacks_files(list: impl BufRead) -> io::Result<bool> {
    let mut previous = 0;
    for byte in list.bytes() {
        let byte = byte?;
        if previous == 0 && byte == b'N' {
            return Ok(true);
        }
        previous = byte;
    }
    Ok(false)
}

fn exact_time(header: &Header) -> Option<(i64, u32)> {
    let digits = header.as_gnu()?.pad.strip_prefix(FRACTION.as_bytes())?;
    Some((header.mtime().ok()?.cast_signed(), str::from_utf8(digits).ok()?.parse().ok()?))
}

fn time(text: &str) -> Option<(i64, u32)> {
    let (seconds, fraction) = text.split_once('.').unwrap_or((text, ""));
    Some((seconds.parse().ok()?, format!("{fraction:0<9.9}").parse().ok()?))
}
