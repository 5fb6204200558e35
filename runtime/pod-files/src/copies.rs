//! The streams on which owners copy files from and into containers.
//!
//! The provider's stream begins with one line: [`COPIED`], or the reason of a failure. The archive of a read follows that line, and
//! the borrower sends the archive of a write before it.

use std::io;
use std::path::{Component, Path, PathBuf};

use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::runtime::Handle;

/// The line with which a provider confirms a copy.
pub const COPIED: &str = "copied";
/// The reason for a copy that needs a running container.
pub const NOT_RUNNING: &str = "the container isn't running";

/// A refusal, with its HTTP status.
pub type Refused = (u16, String);

/// Reads or writes a stream in a thread that may block.
pub struct Blocking<S>(pub S, pub Handle);

impl<S: AsyncRead + Unpin> io::Read for Blocking<S> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.1.block_on(self.0.read(buffer))
    }
}

impl<S: AsyncWrite + Unpin> io::Write for Blocking<S> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.1.block_on(self.0.write(bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.1.block_on(self.0.flush())
    }
}

/// Checks the path of a copy.
pub fn container_path(text: &str) -> Result<PathBuf, Refused> {
    let path: PathBuf = Path::new(text).components().collect();
    if !path.is_absolute() || path.components().any(|part| part == Component::ParentDir) {
        return Err((400, "a path in a container must be absolute, and must not contain '..'".to_owned()));
    }
    Ok(path)
}

/// Returns the reason for a message of an engine or of `tar`, if it is a usual one.
pub fn known_reason(message: &str) -> Option<&'static str> {
    const MISMATCH: &str = "cannot replace a folder with a file, or a file with a folder";
    const KNOWN: [(&str, &str); 5] = [
        ("read-only", "the destination is read-only"),
        ("no space left", "the destination is full"),
        ("cannot overwrite", MISMATCH),
        ("is a directory", MISMATCH),
        ("file exists", MISMATCH),
    ];
    let message = message.to_lowercase();
    KNOWN.iter().find(|(words, _)| message.contains(words)).map(|(_, reason)| *reason)
}
