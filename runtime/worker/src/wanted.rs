//! The paths of `out`: which parts of the working folder a task's results have.

use std::{
    ffi::OsStr,
    path::{Path, PathBuf},
};

use globset::{Glob, GlobMatcher};

/// Returns whether a path of `out` stands for several names.
pub fn is_pattern(path: &str) -> bool {
    path.contains(['*', '?', '[', '{'])
}

/// A path of `out` that stands for several names.
#[derive(Debug, Clone)]
pub struct Pattern {
    whole: GlobMatcher,
    /// Its parts that can match a hidden name.
    dotted: Vec<GlobMatcher>,
}

impl Pattern {
    /// Returns `None` for a literal path.
    pub fn new(text: &str) -> Option<Self> {
        let compile = |text| Glob::new(text).ok().map(|glob| glob.compile_matcher());
        let is_dotted = |part: &&str| match part.strip_prefix('{') {
            Some(choices) => choices.split(',').any(|choice| choice.starts_with('.')),
            None => part.starts_with('.'),
        };
        let whole = is_pattern(text).then_some(text).and_then(compile)?;
        Some(Self { whole, dotted: text.split('/').filter(is_dotted).filter_map(compile).collect() })
    }

    /// Returns whether a path matches, or is in a folder that does.
    pub fn is_match(&self, path: &Path) -> bool {
        let mut named = path.ancestors().filter(|above| above.file_name().is_some());
        named.any(|above| self.whole.is_match(above) && self.is_visible(above))
    }

    /// Returns whether it can match each part of a path. As in a shell, only a dot matches the start of a hidden name.
    pub fn is_visible(&self, path: &Path) -> bool {
        path.iter().all(|name: &OsStr| {
            !name.as_encoded_bytes().starts_with(b".") || self.dotted.iter().any(|part| part.is_match(name))
        })
    }
}

/// Returns whether a folder has only files that programs make again: a cache, or an environment of Python or conda.
pub fn is_cache(folder: &Path) -> bool {
    let marks = ["CACHEDIR.TAG", "pyvenv.cfg", "conda-meta"];
    folder.ends_with("__pycache__") || marks.iter().any(|mark| folder.join(mark).exists())
}

/// A part of the working folder that comes back.
#[derive(Clone)]
pub(crate) enum Wanted {
    All,
    Pattern(Pattern),
    Path(PathBuf),
}

impl Wanted {
    /// Reads a path of `out`, and returns the folder that must exist for it. `./NAME` is a file, and `NAME/` a folder.
    pub(crate) fn read(text: &str, command: &[String]) -> (Self, Option<PathBuf>) {
        match (text.strip_prefix("./"), text.strip_suffix('/')) {
            _ if text == "." => (Self::All, None),
            (Some(file), _) => (Self::Path(file.into()), Path::new(file).parent().map(Path::to_owned)),
            (None, Some(folder)) => (Self::Path(folder.into()), Some(folder.into())),
            (None, None) if is_pattern(text) => {
                (Pattern::new(text).map_or_else(|| Self::Path(text.into()), Self::Pattern), None)
            }
            (None, None) => (Self::Path(text.into()), Some(folder_for(text, command))),
        }
    }

    pub(crate) fn path(&self) -> Option<&Path> {
        match self {
            Self::Path(path) => Some(path),
            Self::All | Self::Pattern(_) => None,
        }
    }
}

/// Returns the folder that a task needs for a wanted path: that itself, unless it has an ending or the command creates it.
fn folder_for(wanted: &str, command: &[String]) -> PathBuf {
    let words: Vec<_> =
        command.iter().flat_map(|word| word.split([' ', '\n', ';'])).filter(|word| !word.is_empty()).collect();
    let creates = |words: &[&str]| matches!(words, ["-o" | ">" | ">>" | "mkdir", name] if *name == wanted);
    let is_created = words.windows(2).any(creates) || words.iter().any(|word| word.strip_prefix('>') == Some(wanted));
    let path = Path::new(wanted);
    if is_created || path.extension().is_some() { path.parent().unwrap_or(path) } else { path }.to_owned()
}
