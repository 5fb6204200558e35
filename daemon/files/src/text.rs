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

use encoding_rs::{Encoding, UTF_8};

/// Maximum size of a file that holds a token, in bytes.
pub const SECRET: usize = 4 << 10;
/// Maximum size of a configuration, an offer or a scenario, in bytes.
pub const DOCUMENT: usize = 1 << 20;
const NO_BREAK_SPACE: char = '\u{a0}';
/// The mark around a block of code in Markdown.
const FENCE: &str = "```";

/// Why a file can't be read as text.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TextError {
    /// The file is over the size limit.
    #[error("it exceeds the limit of {0} bytes")]
    TooLong(usize),
    /// The text is not valid UTF-8, and has no byte-order mark for another encoding.
    #[error("line {line} is not valid UTF-8 (it contains the byte 0x{byte:02X}): save the file as UTF-8")]
    NotUtf8 {
        /// The line, from 1.
        line: usize,
        /// The first byte that does not fit.
        byte: u8,
    },
    /// The file is a WebAssembly component.
    #[error(
        "it is a WebAssembly component: to run it, create an intent with `tombolo intent new`, and set `wasm` \
         to this file"
    )]
    Component,
    /// The text looks like UTF-16, but has no byte-order mark to tell the byte order.
    #[error("it looks like UTF-16 without a byte-order mark: save the file as UTF-8")]
    NoMark,
    /// The text is invalid in the encoding that its byte-order mark indicates.
    #[error("the file has a {0} byte-order mark, but is not valid in that encoding: save the file as UTF-8")]
    Broken(&'static str),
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
    Ok(normalised(text.into_owned()))
}

/// Returns the text with line ends and indentation as on this machine, so that it is the same wherever it was saved.
pub fn normalised(mut text: String) -> String {
    if text.contains('\r') {
        text = text.replace("\r\n", "\n");
        // The line ends of early Macs.
        if !text.contains('\n') {
            text = text.replace('\r', "\n");
        }
    }
    // Text that was copied from a web page can have them in the place of spaces: before a line, or after a key.
    let is_indented = |line: &str| line.trim_start_matches([' ', '\t']).starts_with(NO_BREAK_SPACE);
    let is_space = |line: &str| {
        is_indented(line) || [":\u{a0}", "-\u{a0}", "=\u{a0}"].iter().any(|pattern| line.contains(pattern))
    };
    if text.contains(NO_BREAK_SPACE) && text.lines().any(is_space) {
        text = text.replace(NO_BREAK_SPACE, " ");
    }
    without_fence(&text).unwrap_or(text)
}

/// Removes the lines with which Markdown marks a block of code, and keeps the numbers of the others.
fn without_fence(text: &str) -> Option<String> {
    let is_filled = |line: &&str| !line.trim().is_empty();
    let first = text.lines().find(is_filled)?;
    let last = text.lines().rfind(is_filled)?;
    (first.starts_with(FENCE) && last.trim() == FENCE).then(|| {
        let line = |line: &str| if line.starts_with(FENCE) { "\n".to_owned() } else { format!("{line}\n") };
        text.lines().map(line).collect()
    })
}

/// Decodes text in the encoding that its byte-order mark indicates, or else as UTF-8, and removes the mark.
///
/// # Errors
/// When the bytes are not text in that encoding.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, TextError> {
    let (encoding, mark) = Encoding::for_bom(bytes).unwrap_or((UTF_8, 0));
    let rest = &bytes[mark..];
    if encoding != UTF_8 {
        let text = encoding.decode_without_bom_handling_and_without_replacement(rest);
        return text.ok_or_else(|| TextError::Broken(encoding.name()));
    }
    if rest.starts_with(b"\0asm") {
        return Err(TextError::Component);
    }
    // In UTF-16 every ASCII character comes with a zero byte; UTF-8 text contains none.
    if mark == 0 && matches!(rest, [0, other, ..] | [other, 0, ..] if *other != 0) {
        return Err(TextError::NoMark);
    }
    std::str::from_utf8(rest).map(Cow::Borrowed).map_err(|error| {
        let (good, bad) = rest.split_at(error.valid_up_to());
        let line = good.iter().filter(|byte| **byte == b'\n').count() + 1;
        TextError::NotUtf8 { line, byte: bad.first().copied().unwrap_or_default() }
    })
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
    fn no_break_spaces_are_spaces_where_they_indent_lines() {
        let read = |text: &str| read_bytes(text.as_bytes(), 100).unwrap();
        assert_eq!(read("a:\n\u{a0}\u{a0}b:\u{a0}1\n"), "a:\n  b: 1\n");
        assert_eq!(read("price: 10\u{a0}€\n"), "price: 10\u{a0}€\n");
        assert_eq!(read("name:\u{a0}web\n"), "name: web\n");
    }

    #[test]
    fn the_marks_of_a_block_of_code_are_no_part_of_it() {
        let read = |text: &str| read_bytes(text.as_bytes(), 100).unwrap();
        assert_eq!(read("```yaml\na: 1\n```\n"), "\na: 1\n\n");
        assert_eq!(read("a: |\n  ```\n  b\n  ```\n"), "a: |\n  ```\n  b\n  ```\n");
        let component = read_bytes(b"\0asm\x0d\0\x01\0", 100).unwrap_err();
        assert!(component.contains("WebAssembly component"), "{component}");
    }

    #[test]
    fn invalid_text_is_reported_with_a_remedy() {
        let latin = read_bytes(b"a: b\nwhere: K\xFCste\n", 100).unwrap_err();
        assert_eq!(latin, "line 2 is not valid UTF-8 (it contains the byte 0xFC): save the file as UTF-8");
        for order in [u16::to_le_bytes, u16::to_be_bytes] {
            let unmarked = read_bytes(&utf16(TEXT, &[], order), 100).unwrap_err();
            assert_eq!(unmarked, "it looks like UTF-16 without a byte-order mark: save the file as UTF-8");
        }
        let broken = read_bytes(&[0xFF, 0xFE, b'a', 0, b'b'], 100).unwrap_err();
        assert_eq!(
            broken,
            "the file has a UTF-16LE byte-order mark, but is not valid in that encoding: save the file as UTF-8"
        );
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
