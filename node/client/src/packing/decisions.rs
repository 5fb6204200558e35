//! Lets the user decide on the files that may hold secrets, but that a program may also need.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::OpenOptions,
    io::{self, Read as _, Write as _},
    os::unix::ffi::OsStrExt as _,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, bail};
use rustix::fs::{Access, access};

use super::{
    rules::RULES,
    secrets::{self, Secret},
};
use crate::{
    Reporter,
    events::Event,
    text::{Cell as _, listed_paths},
};

/// The files that need a decision. Only [`with_decisions`] makes one, so no listing can go unchecked.
pub struct Undecided {
    paths: BTreeSet<PathBuf>,
    /// Their patterns, by the file that is to record them.
    patterns: BTreeMap<PathBuf, BTreeSet<String>>,
    /// The patterns of those that must not be sent by merely pasting the proposed lines.
    credentials: BTreeSet<String>,
}

/// Lists all files of a command. If some need a decision, asks the user and lists them again, or else refuses.
pub fn with_decisions<T>(
    user: &dyn Reporter,
    mut list: impl FnMut(&mut Undecided) -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    loop {
        let mut undecided = Undecided::new();
        let listed = list(&mut undecided);
        if undecided.paths.is_empty() {
            return listed;
        }
        match user.decide(&undecided.paths)? {
            Some(sends) => undecided.record(user, sends)?,
            None => undecided.refuse(user)?,
        }
    }
}

impl Undecided {
    const fn new() -> Self {
        Self { paths: BTreeSet::new(), patterns: BTreeMap::new(), credentials: BTreeSet::new() }
    }

    /// Adds a file that is below the folder `root`.
    pub(super) fn add(&mut self, root: &Path, below: &Path) -> io::Result<()> {
        let path = root.join(below);
        let own = root.join(RULES);
        let here = std::env::current_dir()?;
        let is_writable = access(if own.exists() { &own } else { root }, Access::WRITE_OK).is_ok();
        let (file, name) = match path.strip_prefix(&here) {
            _ if is_writable => (own, below),
            Ok(inner) => (here.join(RULES), inner),
            Err(_) => (here.join(RULES), path.trim_prefix("/")),
        };
        // A folder such as `.ssh` may have any.
        if path.is_dir() || secrets::at(&path) == Some(Secret::Credential) {
            self.credentials.insert(pattern(name));
        }
        self.patterns.entry(file).or_default().insert(pattern(name));
        self.paths.insert(path.strip_prefix(&here).unwrap_or(&path).to_owned());
        Ok(())
    }

    fn record(&self, user: &dyn Reporter, sends: bool) -> anyhow::Result<()> {
        for (file, patterns) in &self.patterns {
            append(file, patterns, sends).with_context(|| format!("cannot record the answer in {}", file.display()))?;
            user.report(Event::Step(&format!("recorded the answer in {}", file.display().to_string().cell())));
        }
        Ok(())
    }

    fn refuse(&self, user: &dyn Reporter) -> anyhow::Result<()> {
        for (file, patterns) in &self.patterns {
            let file = file.display().to_string().cell();
            user.report(Event::Step(&format!(
                "Add these lines to {file}. A line with a ! sends its file, and one without keeps it here:"
            )));
            for pattern in patterns {
                let mark = if self.credentials.contains(pattern) { "" } else { "!" };
                user.report(Event::Step(&format!("{mark}{pattern}")));
            }
        }
        bail!(
            "some files may hold secrets, or settings that your program needs: decide on {} by adding the lines \
             above to {RULES}",
            listed_paths(&self.paths)
        )
    }
}

fn append(path: &Path, patterns: &BTreeSet<String>, sends: bool) -> anyhow::Result<()> {
    anyhow::ensure!(path.is_file() || !path.exists(), "it is not a regular file");
    let mut file = OpenOptions::new().read(true).append(true).create(true).open(path)?;
    let mut old = String::new();
    file.read_to_string(&mut old).context("save it as UTF-8")?;
    let start = if old.is_empty() || old.ends_with('\n') { "" } else { "\n" };
    let lines: Vec<_> = patterns.iter().map(|pattern| [if sends { "!" } else { "" }, pattern, "\n"].concat()).collect();
    Ok(file.write_all([start, &lines.concat()].concat().as_bytes())?)
}

/// Returns the pattern for just this path. A `?` stands for each byte that a line can't have.
fn pattern(path: &Path) -> String {
    let mut pattern = String::from("/");
    for chunk in path.as_os_str().as_bytes().utf8_chunks() {
        for letter in chunk.valid().chars() {
            match letter {
                '\\' | '*' | '?' | '[' | ']' | '{' | '}' | ' ' => pattern.extend(['\\', letter]),
                _ if letter.is_control() || letter.is_whitespace() => pattern += &"?".repeat(letter.len_utf8()),
                _ => pattern.push(letter),
            }
        }
        pattern += &"?".repeat(chunk.invalid().len());
    }
    pattern
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::{ffi::OsStr, fs};

    use super::*;
    use crate::{
        events::Silent,
        packing::listing::{Purpose, Source, Walk},
    };

    #[test]
    fn recorded_answer_covers_exactly_the_files_that_were_named() {
        let names: [&[u8]; 8] =
            [b".a*", b".b[1]", b".c{d,e}", b".f ", b".g\nh", b".i\\", b".j\xff", ".k\u{a0}\u{fc}".as_bytes()];
        for sends in [true, false] {
            let folder = tempfile::tempdir().unwrap();
            let root = folder.path().canonicalize().unwrap();
            let write = |name: &[u8]| fs::write(root.join(OsStr::from_bytes(name)), "").unwrap();
            let list = || {
                let mut undecided = Undecided::new();
                let mut walk = Walk::new(Purpose::Input, false, &mut undecided);
                walk.add_source(&Source::new(root.clone(), PathBuf::new())).unwrap();
                (walk.finish().unwrap().files.len(), undecided)
            };
            names.into_iter().for_each(write);
            fs::write(root.join(RULES), "no line end").unwrap();
            list().1.record(&Silent, sends).unwrap();

            fs::create_dir(root.join("sub")).unwrap();
            [&b".ab"[..], b".b1", b".cd", b".f", b"sub/.a*"].into_iter().for_each(write);
            let (sent, undecided) = list();
            assert_eq!((sent, undecided.paths.len()), (if sends { 9 } else { 1 }, 5));
        }
    }
}
