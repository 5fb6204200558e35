//! The configuration with which the node has last started, which takes the place of a missing or damaged `config.toml`.
//!
//! Defaults would be no substitute: they may allow more than the operator has. A file that the operator may have written is never
//! replaced, however wrong it is.

use std::{fs, io, path::PathBuf};

use durable::{SmallFile, inventory::LAST_CONFIG};
use kernel::Digest;
use system::text;

use crate::data_dir::DataDir;

/// The start of the copy's first line; the digest of the other lines follows.
const HEADING: &str = "# The settings of the last start; edit config.toml instead. SHA-256: ";
/// A disk loses whole sectors.
const SECTOR: usize = 512;

/// The copy of a data directory's configuration.
pub struct LastConfig {
    config: SmallFile,
    copy: SmallFile,
}

/// The state of `config.toml` after [`LastConfig::restore`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Restored {
    /// It exists.
    Present,
    /// It is missing, and there has never been a copy.
    Unknown,
}

/// Why a node has no configuration to start with.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The configuration and its copy are unusable.
    #[error(
        "{} is missing or damaged, and so is its copy {LAST_CONFIG}: restore the file from a backup, or remove both \
         files to start with default settings, which may be less restrictive than yours",
        .0.display()
    )]
    BothLost(PathBuf),
    /// The system refused.
    #[error("cannot restore {} from {LAST_CONFIG}", .0.display())]
    Io(PathBuf, #[source] io::Error),
}

impl LastConfig {
    /// Refers to the copy, without accessing it.
    pub fn of(data: &DataDir) -> Self {
        Self { config: SmallFile::new(data.config()), copy: SmallFile::new(data.path().join(LAST_CONFIG)) }
    }

    /// Stores the text with which the node has started.
    pub fn keep(&self, text: &str) {
        let copy = format!("{HEADING}{}\n{text}", Digest::of(text.as_bytes()));
        if let Err(error) = self.copy.update(copy.as_bytes()) {
            tracing::warn!(%error, "cannot write {}", self.copy.path().display());
            // Earlier settings may allow more than the present ones. An empty copy counts as damaged.
            let _ = fs::File::options().write(true).truncate(true).open(self.copy.path());
        }
    }

    /// Replaces a missing or damaged configuration with the copy.
    ///
    /// # Errors
    /// If the copy is damaged too, or the system refuses.
    pub fn restore(&self) -> Result<Restored, RestoreError> {
        let path = self.config.path();
        let io = |source| RestoreError::Io(path.to_owned(), source);
        let copy = fs::read(self.copy.path()).ok().and_then(|bytes| verified(&bytes));
        let has_copy = self.copy.path().exists();
        let is_missing = path.try_exists().is_ok_and(|exists| !exists);
        let damage = match fs::read(path) {
            // Without a copy, only the parser judges, and it names the line.
            _ if !has_copy => None,
            Ok(bytes) if bytes.is_empty() && copy.is_none() => Some("it is empty"),
            Ok(bytes) => damage(&bytes, copy.as_deref().unwrap_or_default()),
            Err(error) => (error.kind() == io::ErrorKind::IsADirectory).then_some("it is a folder"),
        };
        if !is_missing && damage.is_none() {
            if copy.is_none() && has_copy {
                self.copy.set_aside("its content doesn't match its checksum");
            }
            return Ok(Restored::Present);
        }
        let Some(copy) = copy else {
            return if has_copy { Err(RestoreError::BothLost(path.to_owned())) } else { Ok(Restored::Unknown) };
        };
        damage.into_iter().for_each(|damage| self.config.set_aside(damage));
        self.config.write(copy.as_bytes()).map_err(io)?;
        tracing::info!("restored {} with the settings from the last time the node started", path.display());
        Ok(Restored::Present)
    }
}

/// Returns the configuration in a copy, if it is whole.
fn verified(copy: &[u8]) -> Option<String> {
    let (digest, text) = str::from_utf8(copy).ok()?.strip_prefix(HEADING)?.split_once('\n')?;
    (digest == Digest::of(text.as_bytes()).to_string()).then(|| text.to_owned())
}

/// Returns the problem of a configuration that no person has written in this way. `last` is the text of the last start.
fn damage(bytes: &[u8], last: &str) -> Option<&'static str> {
    let decoded = text::decode(bytes).unwrap_or_else(|_| String::from_utf8_lossy(bytes));
    let text = text::with_unix_line_ends(&decoded);
    // UTF-16 has single zeros.
    if text.contains("\0\0\0\0") || bytes.starts_with(b"\0asm") {
        return Some("it is not text");
    }
    if let Some(lost) = last.strip_prefix(text.as_str()).filter(|lost| !lost.trim().is_empty()) {
        // The operator may have removed the last lines, such as an offer, or shortened the very last one.
        let ends_line = text.ends_with('\n') || lost.starts_with('\n') || !lost.trim_end().contains('\n');
        return (bytes.len().is_multiple_of(SECTOR) || !ends_line).then_some("it is truncated");
    }
    let is_known = |line: &str| line.len() > 1 && last.lines().any(|known| known == line);
    let first = text.lines().map(str::trim).find(|line| !line.is_empty());
    // Some binary files start with words.
    let is_binary = text.contains(char::REPLACEMENT_CHARACTER) && !text.contains(['=', '#']);
    let is_foreign = (is_binary || first.is_some_and(|first| !is_like_toml(first))) && !text.lines().any(is_known);
    is_foreign.then_some("it has the content of another file")
}

/// Returns whether a line may be meant as a comment, the name of a table or a setting.
fn is_like_toml(line: &str) -> bool {
    let name = line.trim_start_matches(['[', '"', '\'', ' ']);
    let rest = name.trim_start_matches(|letter: char| letter.is_ascii_alphanumeric() || "-_.\0".contains(letter));
    let is_named = name.starts_with(|letter: char| letter.is_ascii_alphabetic());
    let goes_on = rest.starts_with([' ', '\t', '=', ']', '"', '\'']) || rest.starts_with(": ") || rest == ":";
    line.starts_with('#') || (is_named && (goes_on || line.starts_with('[')))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    const LAST: &str = "name = \"a\"\n# Only these.\n[runtime]\nreach = []\n\n[[offer]]\nmost = 100\n";

    #[test]
    fn edits_are_no_damage_however_wrong_they_are() {
        let utf16: Vec<_> = "\u{feff}surprise = 1".encode_utf16().flat_map(u16::to_le_bytes).collect();
        let without_offer = &LAST[..LAST.find("[[offer").unwrap()];
        let texts =
            [LAST, without_offer, without_offer.trim_end(), &LAST[..LAST.len() - 2], "surprise = 1", "role: node"];
        let wrong = [&b"[contract\n"[..], b"}\n[runtime]\n", b"# K\xfcste\n", b"this is no TOML", &utf16, &utf16[2..]];
        for bytes in texts.map(str::as_bytes).into_iter().chain(wrong) {
            assert_eq!(damage(bytes, LAST), None, "{}", String::from_utf8_lossy(bytes));
        }
    }

    #[test]
    fn cuts_zeros_and_other_files_of_the_node_are_damage() {
        let zeroed = LAST.replace("reach", "\0\0\0\0\0");
        let token = "a1".repeat(32);
        let others =
            ["7401\n", "[]", "[\n  {\n", "{\"open\":{}}", "/ip4/0.0.0.0/tcp/1\n", "http://[::1]:1", "-----BEGIN X"];
        for text in ["", &LAST[..15], &zeroed, &token].into_iter().chain(others) {
            assert!(damage(text.as_bytes(), LAST).is_some(), "{text}");
        }
    }

    #[test]
    fn only_a_whole_copy_takes_the_place_of_the_configuration() {
        let dir = tempfile::tempdir().unwrap();
        let data = DataDir::new(dir.path());
        let last = LastConfig::of(&data);
        assert_eq!(last.restore().unwrap(), Restored::Unknown);
        last.keep(LAST);
        fs::write(data.config(), "").unwrap();
        assert_eq!(last.restore().unwrap(), Restored::Present);
        assert_eq!(fs::read_to_string(data.config()).unwrap(), LAST);

        let copy = fs::read_to_string(last.copy.path()).unwrap();
        fs::write(last.copy.path(), copy.replace("reach = []\n", "")).unwrap();
        fs::write(data.config(), "").unwrap();
        assert!(matches!(last.restore(), Err(RestoreError::BothLost(_))));
        fs::remove_file(data.config()).unwrap();
        assert!(matches!(last.restore(), Err(RestoreError::BothLost(_))));
    }
}
