//! Decides which files of a folder travel.
//!
//! `.tomboloignore` comes first. `.gitignore` has no effect: it lists data and weights that programs need.

use std::{
    collections::{BTreeMap, BTreeSet},
    ffi::OsStr,
    os::unix::{ffi::OsStrExt as _, fs::MetadataExt as _},
    path::{Path, PathBuf},
    process::Command,
    sync::LazyLock,
};

use anyhow::{Context as _, bail};
use ignore::{
    Match,
    gitignore::{Gitignore, GitignoreBuilder},
};
use system::text;

use super::{
    patterns,
    secrets::{self, Secret},
};

/// The file with the user's rules, written like `.gitignore`.
pub const RULES: &str = ".tomboloignore";
const MAX_RULES: usize = 1 << 20;
const NODE_MODULES: &str = "node_modules";
/// The file that marks a folder as a cache.
const CACHE_TAG: &str = "CACHEDIR.TAG";
/// The bit in the mode of a folder that all users share.
const STICKY: u32 = 0o1000;
const WHOLE: Verdict = Verdict::Travels(Scope::Whole);

/// The folders of version control, whose history may hold any secret.
const HISTORIES: &str = ".git .hg .svn .jj .bzr";

/// Hidden names that no program's result depends on.
static CLUTTER: LazyLock<Gitignore> = LazyLock::new(|| {
    patterns(&[
        HISTORIES,
        ".cache .*_cache .eslintcache .coverage .hypothesis .gradle .locks .snakemake .nextflow .nextflow.log* .quarto",
        ".venv .tox .nox .pixi .direnv",
        ".idea .vscode .vs .ipynb_checkpoints .Rproj.user .Rhistory .*.sw[a-p] .#* .~lock.*",
        ".DS_Store ._* .Trash .Trashes .Trash-* .Spotlight-V100 .fseventsd .directory .nfs[0-9a-f]*",
        ".tomboloignore .tombolo-* .earlier .*.untrusted-??????",
    ])
});
/// Hidden names that belong to a data format, or only describe a project.
static HARMLESS: LazyLock<Gitignore> = LazyLock::new(|| {
    patterns(&[
        ".zarray .zattrs .zgroup .zmetadata .bidsignore .*.crc .no_exist .snakemake_timestamp",
        ".gitignore .gitattributes .gitkeep .keep .dockerignore .python-version",
    ])
});
/// Hidden names that often hold secrets even if Git tracks them.
static SECRETS: LazyLock<Gitignore> = LazyLock::new(|| {
    patterns(&[
        ".env .env[._-]* .Renviron .secret .secrets .netrc .pgpass .pypirc .git-credentials .ssh .aws .gnupg",
        "!*example !*sample !*template !*.dist",
    ])
});

/// What the files are for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// A job's working folder.
    Input,
    /// A job's mount, or a revision in the library.
    Mount,
    /// A mount that is written as for Docker. Its program may be in a visible environment or build folder.
    Container,
    /// A folder that this program has filled, and that travels whole.
    Packages,
}

/// What a folder means for the entries that no line of `.tomboloignore` matches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    Visible,
    /// It is part of a cache that the user has named, so the caches in it are wanted too.
    Cache,
    /// Each entry counts as hidden.
    Hidden,
    /// The user has included a folder that wouldn't travel otherwise.
    Whole,
    /// It has installed packages, whose hidden files belong to them.
    Installed,
    /// A workflow has declared it as an input, and expects all of it.
    Declared,
    /// It stays at home, but a line with `!` may name something in it.
    Excluded,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    /// With the scope of its contents, if it is a folder.
    Travels(Scope),
    Stays,
    /// The user has to decide.
    Undecided,
}

/// A file, a link or a folder to decide on.
pub(super) struct Entry<'a> {
    /// Its absolute path, through any links that are followed.
    pub(super) path: &'a Path,
    /// The same, with no links in its parent.
    pub(super) real: &'a Path,
    pub(super) is_folder: bool,
}

/// One `.tomboloignore`.
struct Lines {
    all: Gitignore,
    /// Without the `!` lines that are only a name, since `!*.csv` must not reach into an excluded folder.
    paths: Gitignore,
    /// The folders that those paths lead through.
    parents: Gitignore,
}

pub(super) struct Rules {
    pub(super) purpose: Purpose,
    /// Whether named folders are [declared](Scope::Declared).
    pub(super) whole_folders: bool,
    /// By their folders.
    files: BTreeMap<PathBuf, Lines>,
    /// The hidden paths and `*.env` files that Git tracks, by the folders of their repositories.
    tracked: BTreeMap<PathBuf, BTreeSet<PathBuf>>,
}

impl Purpose {
    pub(super) const fn max_files(self) -> usize {
        match self {
            Self::Input => worker::archive::MAX_FILES,
            Self::Mount | Self::Container | Self::Packages => rear_proto::folders::MAX_FILES,
        }
    }
}

impl Rules {
    pub(super) const fn new(purpose: Purpose) -> Self {
        Self { purpose, whole_folders: false, files: BTreeMap::new(), tracked: BTreeMap::new() }
    }

    /// Reads the rules of a folder and of its parents, and returns its scope as a folder that the user has named.
    pub(super) fn start_at(&mut self, root: &Path) -> anyhow::Result<Scope> {
        // Anybody can put a file into a folder such as /tmp.
        let is_public = |folder: &Path| folder.metadata().is_ok_and(|metadata| metadata.mode() & STICKY != 0);
        root.ancestors().skip(1).filter(|folder| !is_public(folder)).try_for_each(|folder| self.enter(folder))?;
        self.enter(root)?;
        if self.whole_folders {
            return Ok(Scope::Declared);
        }
        if root.ends_with(NODE_MODULES) {
            return Ok(Scope::Installed);
        }
        Ok(if is_named_cache(root) { Scope::Cache } else { Scope::Visible })
    }

    /// Reads the rules of a folder, before its entries are decided.
    pub(super) fn enter(&mut self, folder: &Path) -> anyhow::Result<()> {
        if self.purpose != Purpose::Packages
            && !self.files.contains_key(folder)
            && let Some(lines) = Lines::read(folder)?
        {
            self.files.insert(folder.to_owned(), lines);
        }
        Ok(())
    }

    pub(super) fn decide(&mut self, entry: &Entry<'_>, scope: Scope) -> anyhow::Result<Verdict> {
        if self.purpose == Purpose::Packages {
            return Ok(Verdict::Travels(Scope::Whole));
        }
        if entry.is_folder && (secrets::is_data_directory(entry.real) || is_own_cache(entry.real)) {
            return Ok(Verdict::Stays);
        }
        let is_excluded = scope == Scope::Excluded;
        let line = self.matched(entry, |lines| if is_excluded { &lines.paths } else { &lines.all });
        if line.is_ignore() || line.is_none() && is_excluded {
            let has_exception = entry.is_folder && !self.matched(entry, |lines| &lines.parents).is_none();
            return Ok(if has_exception { Verdict::Travels(Scope::Excluded) } else { Verdict::Stays });
        }
        let verdict = self.by_default(entry, scope);
        if matches!(verdict, Verdict::Travels(_)) {
            return Ok(if line.is_whitelist() && verdict == Verdict::Travels(Scope::Hidden) { WHOLE } else { verdict });
        }
        let line = if line.is_none() && verdict == Verdict::Undecided { by_absolute_path(entry)? } else { line };
        Ok(match line {
            Match::Whitelist(()) => WHOLE,
            Match::None if entry.is_folder && !self.matched(entry, |lines| &lines.parents).is_none() => {
                Verdict::Travels(if verdict == Verdict::Stays { Scope::Excluded } else { Scope::Hidden })
            }
            Match::None => verdict,
            Match::Ignore(()) => Verdict::Stays,
        })
    }

    /// Decides on a file that has a secret, and that would travel with this scope otherwise.
    pub(super) fn decide_secret(&mut self, entry: &Entry<'_>, scope: Scope, secret: Secret) -> anyhow::Result<Verdict> {
        // Packages come with keys for their tests.
        let is_installed = entry.path.iter().any(|part| part == NODE_MODULES || part == "site-packages");
        let is_included = scope == Scope::Whole || self.matched(entry, |lines| &lines.all).is_whitelist();
        let line = by_absolute_path(entry)?;
        Ok(match secret {
            // Without the file, the program might silently do something else.
            Secret::Embedded if !line.is_ignore() => bail!(
                "{} contains a key, token or invitation of Tombolo, which is never uploaded: remove that, or list the \
                 file in {RULES}",
                entry.path.display()
            ),
            Secret::Variables | Secret::Credential if is_included || is_installed || line.is_whitelist() => WHOLE,
            Secret::Variables if line.is_none() && self.is_tracked(entry.real) => WHOLE,
            Secret::Variables | Secret::Credential if line.is_none() => Verdict::Undecided,
            Secret::Variables | Secret::Credential | Secret::Own | Secret::Embedded => Verdict::Stays,
        })
    }

    /// Returns whether a path without links would travel with the folder `root`, unless its content is a secret.
    pub(super) fn travels_with(&mut self, root: &Path, path: &Path) -> anyhow::Result<bool> {
        let Ok(below) = path.strip_prefix(root) else { return Ok(false) };
        let mut scope = self.start_at(root)?;
        let mut path = root.to_owned();
        for name in below {
            self.enter(&path)?;
            path.push(name);
            let entry = Entry { path: &path, real: &path, is_folder: path.is_dir() };
            let Verdict::Travels(inner) = self.decide(&entry, scope)? else { return Ok(false) };
            scope = inner;
        }
        Ok(scope != Scope::Excluded)
    }

    /// Returns whether a line with `!` matches a path.
    pub(super) fn includes(&self, path: &Path) -> bool {
        self.matched(&Entry { path, real: path, is_folder: path.is_dir() }, |lines| &lines.all).is_whitelist()
    }

    /// Returns whether a line leaves out a path below the folder `root`, or a folder on the way to it.
    pub(super) fn excludes(&mut self, root: &Path, below: &Path) -> anyhow::Result<bool> {
        let mut path = root.to_owned();
        for name in below {
            self.enter(&path)?;
            path.push(name);
            if self
                .matched(&Entry { path: &path, real: &path, is_folder: path.is_dir() }, |lines| &lines.all)
                .is_ignore()
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the last matching line of the nearest file that has one.
    fn matched(&self, entry: &Entry<'_>, choose: impl Fn(&Lines) -> &Gitignore) -> Match<()> {
        let paths = [entry.path].into_iter().chain((entry.real != entry.path).then_some(entry.real));
        let mut matches = paths.flat_map(|path| {
            let files = self.files.iter().rev();
            files.filter_map(move |(folder, lines)| Some((path.strip_prefix(folder).ok()?, lines)))
        });
        let found = matches.find_map(|(below, lines)| {
            let line = choose(lines).matched(below, entry.is_folder).map(drop);
            (!line.is_none() && below.file_name().is_some()).then_some(line)
        });
        found.unwrap_or(Match::None)
    }

    fn by_default(&mut self, entry: &Entry<'_>, scope: Scope) -> Verdict {
        let name = entry.path.file_name().unwrap_or_default();
        let is_hidden = name.as_bytes().starts_with(b".");
        let is_in = |list: &LazyLock<Gitignore>| is_hidden && list.matched(name, false).is_ignore();
        let visible = if scope == Scope::Cache { scope } else { Scope::Visible };
        match scope {
            // `python -m venv .` makes an environment of the project itself.
            Scope::Installed if is_in(&SECRETS) && !entry.path.iter().any(|part| part == NODE_MODULES) => {
                Verdict::Undecided
            }
            Scope::Declared if is_in(&SECRETS) || HISTORIES.split(' ').any(|history| name == history) => {
                Verdict::Undecided
            }
            Scope::Whole | Scope::Installed | Scope::Declared => Verdict::Travels(scope),
            _ if is_in(&CLUTTER) => Verdict::Stays,
            _ if entry.is_folder && worker::is_cache(entry.real) => {
                if is_hidden || scope == Scope::Hidden || name == "__pycache__" {
                    Verdict::Stays
                } else if self.purpose == Purpose::Container {
                    Verdict::Travels(Scope::Installed)
                } else if scope == Scope::Cache {
                    Verdict::Travels(scope)
                } else {
                    Verdict::Stays
                }
            }
            _ if is_in(&SECRETS) => Verdict::Undecided,
            _ if is_in(&HARMLESS) => Verdict::Travels(visible),
            _ if is_hidden || scope == Scope::Hidden => {
                if self.is_tracked(entry.real) {
                    Verdict::Travels(Scope::Hidden)
                } else {
                    Verdict::Undecided
                }
            }
            _ => Verdict::Travels(if name == NODE_MODULES { Scope::Installed } else { visible }),
        }
    }

    /// Returns whether the nearest repository tracks a hidden file, a `*.env` file, or something in a hidden folder.
    fn is_tracked(&mut self, path: &Path) -> bool {
        let Some(top) = path.ancestors().skip(1).find(|folder| folder.join(".git").exists()) else { return false };
        let tracked = self.tracked.entry(top.to_owned()).or_insert_with(|| {
            let mut git = Command::new("git");
            // A repository's settings can name any program as its monitor.
            git.args(["-c", "core.fsmonitor=", "--git-dir=.git", "ls-files", "-z", "--", ".*", "*/.*", "*.env"]);
            let listed = git.current_dir(top).env_remove("GIT_INDEX_FILE").output().map(|output| output.stdout);
            listed.unwrap_or_default().split(|byte| *byte == 0).map(|name| top.join(OsStr::from_bytes(name))).collect()
        });
        tracked.range(path.to_owned()..).next().is_some_and(|first| first.starts_with(path))
    }
}

/// Returns whether a folder that the user has named is a cache, rather than a project that happens to have some.
fn is_named_cache(root: &Path) -> bool {
    let chosen = std::env::var_os("XDG_CACHE_HOME").and_then(|path| Path::new(&path).canonicalize().ok());
    let has_all_caches = |folder: &Path| {
        folder.ends_with(".cache") || folder.ends_with("Library/Caches") || chosen.as_deref() == Some(folder)
    };
    // `HF_HOME` can put Hugging Face's folder anywhere, and only its `hub` is marked.
    let is_marked = root.join(CACHE_TAG).exists() || root.join("hub").join(CACHE_TAG).exists();
    is_marked || root.ancestors().take(2).any(has_all_caches)
}

/// Returns whether a folder is this program's cache, which has the keys and commands of shells.
fn is_own_cache(folder: &Path) -> bool {
    folder.ends_with("tombolo")
        && super::cache_folder().is_some_and(|own| own.canonicalize().is_ok_and(|own| own == folder))
}

/// Looks for the entry's absolute path in the current folder's rules, which decide for folders that the user can't write to.
fn by_absolute_path(entry: &Entry<'_>) -> anyhow::Result<Match<()>> {
    let Some(lines) = Lines::read(Path::new(""))? else { return Ok(Match::None) };
    Ok(lines.paths.matched(entry.path.strip_prefix("/")?, entry.is_folder).map(drop))
}

impl Lines {
    fn read(folder: &Path) -> anyhow::Result<Option<Self>> {
        let file = folder.join(RULES);
        if !file.is_file() {
            return Ok(None);
        }
        let text = text::read(&file, MAX_RULES).with_context(|| format!("cannot read {}", file.display()))?;
        let [mut all, mut paths, mut parents] = [(); 3].map(|()| GitignoreBuilder::new("."));
        for (line, number) in text.lines().zip(1_u32..) {
            all.add_line(None, line).with_context(|| format!("{}, line {number}", file.display()))?;
            let included = line.strip_prefix('!').map(|path| path.trim_end().trim_end_matches('/'));
            if included.is_none_or(|path| path.contains('/')) {
                paths.add_line(None, line)?;
            }
            let path = included.unwrap_or_default().trim_start_matches('/');
            for (end, _) in path.match_indices('/') {
                // A slash between braces doesn't end a pattern.
                let _ = parents.add_line(None, &format!("/{}", &path[..end]));
            }
        }
        Ok(Some(Self { all: all.build()?, paths: paths.build()?, parents: parents.build()? }))
    }
}
