//! Text files of users: reads them up to a size limit, in the encoding that their byte-order mark indicates.
//!
//! Windows PowerShell writes redirected output as UTF-16, and some editors put a byte-order mark before UTF-8. All text
//! files written by users are read here, so that they are all decoded the same way.

use std::{
    borrow::Cow,
    fs::File,
    io::{self, Read},
    path::Path,
};

use encoding_rs::UTF_8;

/// Maximum size of a file that holds a token, in bytes.
pub const SECRET: usize = 4 << 10;
/// Maximum size of a configuration, an offer or a scenario, in bytes.
pub const DOCUMENT: usize = 1 << 20;

/// Why a file can't be read as text.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TextError {
    /// The file is over the size limit.
    #[error("it exceeds the limit of {0} bytes")]
    TooLong(usize),
    /// The bytes are no text in UTF-8, or in the encoding that their byte-order mark indicates.
    #[error("line {line} is not valid {encoding}: save the file as UTF-8")]
    Invalid {
        /// The line, from 1.
        line: usize,
        /// The name of the encoding.
        encoding: &'static str,
    },
    /// The file is a WebAssembly component.
    #[error(
        "it is a WebAssembly component: to run it, create an intent with `tombolo intent new`, and set `wasm` \
         to this file"
    )]
    Component,
    /// The text has zero bytes, which are valid in UTF-8, but which no editor writes.
    #[error("it has zero bytes, so it is binary, or UTF-16 without a byte-order mark: save the file as UTF-8")]
    ZeroBytes,
}

impl From<TextError> for io::Error {
    fn from(error: TextError) -> Self {
        Self::new(io::ErrorKind::InvalidData, error)
    }
}

/// Returns the name of a file for messages; `-` is standard input, as in [`read_or_stdin`].
pub fn shown(path: &Path) -> Cow<'_, str> {
    if path.as_os_str() == "-" { Cow::Borrowed("standard input") } else { path.to_string_lossy() }
}

/// Reads a text file of at most `most` bytes; `-` is standard input.
///
/// # Errors
/// When it can't be opened or read, is longer, or is not text.
pub fn read_or_stdin(path: &Path, most: usize) -> io::Result<String> {
    if path.as_os_str() == "-" { read_from(io::stdin().lock(), most) } else { read(path, most) }
}

/// Reads a text file of at most `most` bytes.
///
/// # Errors
/// When it can't be opened or read, is longer, or is not text.
pub fn read(path: &Path, most: usize) -> io::Result<String> {
    read_from(File::open(path)?, most)
}

/// Reads only as much as the limit requires, since a device or a pipe may be endless.
fn read_from(source: impl Read, most: usize) -> io::Result<String> {
    // UTF-16 takes two bytes for most characters that take one in UTF-8; the rest is for the byte-order marks.
    let enough = 2 * most as u64 + 4;
    let mut bytes = Vec::new();
    source.take(enough).read_to_end(&mut bytes)?;
    let is_cut = bytes.len() as u64 == enough;
    let text = decode(&bytes).map_err(|error| if is_cut { TextError::TooLong(most) } else { error })?;
    if text.len() > most {
        return Err(TextError::TooLong(most).into());
    }
    Ok(with_unix_line_ends(&text))
}

/// Returns the text with `\n` for each of the three line ends that YAML knows.
pub fn with_unix_line_ends(text: &str) -> String {
    text.replace("\r\n", "\n").replace('\r', "\n")
}

/// Decodes text in the encoding that its byte-order mark indicates, or else as UTF-8, and removes the mark.
///
/// # Errors
/// When the bytes are not text in that encoding.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, TextError> {
    let (text, encoding, is_invalid) = UTF_8.decode(bytes);
    if text.contains('\0') {
        return Err(if bytes.starts_with(b"\0asm") { TextError::Component } else { TextError::ZeroBytes });
    }
    if is_invalid {
        let valid = text.split(char::REPLACEMENT_CHARACTER).next().unwrap_or_default();
        return Err(TextError::Invalid { line: valid.split('\n').count(), encoding: encoding.name() });
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    const TEXT: &str = "name: strand 🏖\nwhere: Küste\n";

    fn utf16(text: &str, mark: &[u8], order: fn(u16) -> [u8; 2]) -> Vec<u8> {
        mark.iter().copied().chain(text.encode_utf16().flat_map(order)).collect()
    }

    fn read_bytes(bytes: &[u8], most: usize) -> Result<String, String> {
        read_from(bytes, most).map_err(|error| error.to_string())
    }

    #[test]
    fn text_reads_the_same_from_any_supported_encoding() {
        let windows = TEXT.replace('\n', "\r\n");
        let saved = [
            TEXT.as_bytes().to_vec(),
            windows.as_bytes().to_vec(),
            format!("\u{feff}{windows}").into_bytes(),
            utf16(&windows, &[0xFF, 0xFE], u16::to_le_bytes),
            utf16(TEXT, &[0xFE, 0xFF], u16::to_be_bytes),
            TEXT.replace('\n', "\r").into_bytes(),
        ];
        for bytes in saved {
            assert_eq!(read_bytes(&bytes, TEXT.len() + 2).as_deref(), Ok(TEXT), "{bytes:x?}");
        }
        assert_eq!(read_bytes(b"", 10).as_deref(), Ok(""));
    }

    #[test]
    fn no_break_spaces_and_the_marks_of_markdown_stay_as_they_are() {
        for text in ["data:\n  note: \"Prix\u{a0}:\u{a0}10\u{a0}€\"\n", "A=\u{a0}1\nB=2\u{a0}3\n", "```\na\n```\n"] {
            assert_eq!(read_bytes(text.as_bytes(), 100).as_deref(), Ok(text));
        }
    }

    #[test]
    fn a_component_is_named_as_such() {
        let component = read_bytes(b"\0asm\x0d\0\x01\0", 100).unwrap_err();
        assert!(component.contains("WebAssembly component"), "{component}");
    }

    #[test]
    fn invalid_text_is_reported_with_a_remedy() {
        let latin = read_bytes(b"a: b\nwhere: K\xFCste\n", 100).unwrap_err();
        assert_eq!(latin, "line 2 is not valid UTF-8: save the file as UTF-8");
        for order in [u16::to_le_bytes, u16::to_be_bytes] {
            let unmarked = read_bytes(&utf16(TEXT, &[], order), 100).unwrap_err();
            assert!(unmarked.contains("UTF-16 without a byte-order mark"), "{unmarked}");
        }
        let broken = read_bytes(&[0xFF, 0xFE, b'a', 0, b'b'], 100).unwrap_err();
        assert_eq!(broken, "line 1 is not valid UTF-16LE: save the file as UTF-8");
    }

    #[test]
    fn a_source_without_an_end_is_refused_at_the_limit() {
        assert_eq!(read_bytes(&[b'x'; 10], 10).unwrap().len(), 10);
        for endless in [b'x', 0, 0xFC] {
            let error = read_from(io::repeat(endless), 10).unwrap_err().to_string();
            assert_eq!(error, "it exceeds the limit of 10 bytes");
        }
    }
}
