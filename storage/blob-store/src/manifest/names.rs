//! Names of files in manifests, which become paths below a folder.

use std::{collections::BTreeSet, fmt, path::Path, str::FromStr};

use super::{MAX_FILES, ManifestError};

/// The longest name, in bytes: far below the 4096 that Linux permits for a whole path.
const MAX_LENGTH: usize = 1024;
/// The longest part of a name, in bytes: the limit of Linux' file systems.
const MAX_PART: usize = 255;

/// The name of a file, such as `weights/part-1.gguf`: a relative path that never leaves its folder.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct FileName(String);

/// The error for an invalid name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid file name '{name}': {rule}")]
pub struct InvalidName {
    /// The start of the name.
    pub name: String,
    /// The violated rule.
    pub rule: &'static str,
}

impl FileName {
    /// Returns the name as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the names of the folders above the file.
    fn folders(&self) -> impl Iterator<Item = &str> {
        self.0.match_indices('/').map(|(at, _)| &self.0[..at])
    }
}

impl FromStr for FileName {
    type Err = InvalidName;

    /// Parses a name. A leading `./` is left out: people type it.
    fn from_str(text: &str) -> Result<Self, InvalidName> {
        let name = text.trim_prefix("./");
        let rule = if name.starts_with('/') {
            Some("it must be relative")
        } else if name.len() > MAX_LENGTH || name.split('/').any(|part| part.len() > MAX_PART) {
            Some("it is too long")
        } else if name.chars().any(char::is_control) {
            Some("it has control characters")
        } else if name.split('/').any(|part| part.is_empty()) {
            Some("it has an empty path segment")
        } else if name.split('/').any(|part| matches!(part, "." | "..")) {
            Some("it must not contain '.' or '..' as a path segment")
        } else {
            None
        };
        // Control characters could change the terminal that shows the message.
        let shown = || text.chars().take(80).flat_map(char::escape_debug).collect();
        rule.map_or_else(|| Ok(Self(name.to_owned())), |rule| Err(InvalidName { name: shown(), rule }))
    }
}

impl fmt::Display for FileName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl AsRef<Path> for FileName {
    fn as_ref(&self) -> &Path {
        Path::new(&self.0)
    }
}

/// Checks that files can lie in one folder: there are not too many, and no two need the same place.
pub(super) fn check<'a>(names: impl Iterator<Item = &'a FileName>) -> Result<(), ManifestError> {
    let names: Vec<_> = names.collect();
    if names.len() > MAX_FILES {
        return Err(ManifestError::TooManyFiles(names.len()));
    }
    let mut seen = BTreeSet::new();
    let twice = names.iter().find(|name| !seen.insert(name.as_str()));
    let inside = || names.iter().find(|name| name.folders().any(|folder| seen.contains(folder)));
    twice.or_else(inside).map_or(Ok(()), |name| Err(ManifestError::SameName((*name).clone())))
}
