//! What all writers of archives need.

use std::{
    fs::File,
    io::{self, Read as _, Take, Write},
};

/// Contents are padded to a multiple of this many bytes.
pub const BLOCK: u64 = 512;

/// Copies the announced bytes of a file, and returns their number. Fails if the file doesn't have them.
pub fn copy_contents(mut contents: Take<File>, to: &mut impl Write) -> io::Result<u64> {
    let size = contents.limit();
    let is_short = io::copy(&mut contents, to)? < size;
    let mut file = contents.into_inner();
    let is_long = file.read(&mut [0]).is_ok_and(|bytes| bytes > 0);
    if (is_short || is_long) && file.metadata()?.len() == size {
        return Err(io::Error::other(
            "the file's contents don't match its size, as is usual in /proc and /sys: save them in a regular file first",
        ));
    }
    if is_short {
        return Err(io::Error::other(
            "the file became shorter while it was being sent: try again when no program is writing to it",
        ));
    }
    Ok(size)
}

/// Writes the marker that ends an archive.
pub fn write_end(to: &mut impl Write) -> io::Result<()> {
    to.write_all(&[0; 2 * BLOCK as usize])?;
    to.flush()
}
