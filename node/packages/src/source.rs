//! Finds the file that lists a project's packages. The tools that are installed have no say in which one that is.

use std::{
    fs,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

use crate::{
    error::Error,
    local::path_of_url,
    project::{PYPROJECT, Project, SETUP, read},
    tool::{Installer, Tool},
};

/// The most files that a list of requirements may include, so that a circle of them ends.
const MAX_INCLUDED: usize = 64;
/// The permission of folders such as `/tmp`, into which anybody can put a file.
const STICKY: u32 = 0o1000;

/// The files that are found in a project's folder, starting with the most exact ones.
const USUAL_FILES: [&str; 11] = [
    "pixi.lock",
    UV_LOCK,
    POETRY_LOCK,
    "environment.yml",
    "environment.yaml",
    "requirements.txt",
    "Pipfile.lock",
    "pdm.lock",
    "pixi.toml",
    PYPROJECT,
    SETUP,
];
/// Those that their tools also find from a subfolder.
const INHERITED_FILES: [&str; 4] = ["pixi.lock", UV_LOCK, POETRY_LOCK, PYPROJECT];
const UV_LOCK: &str = "uv.lock";
const POETRY_LOCK: &str = "poetry.lock";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Format {
    /// A Python script with inline metadata.
    Script,
    UvLock,
    PoetryLock,
    /// A `pyproject.toml` or a `setup.py`.
    Project,
    Requirements,
    /// An `environment.yml`.
    Conda,
    /// The addresses of conda packages, as `conda list --explicit` prints them.
    CondaPins,
    Pixi,
}

/// A file that lists packages, with the tool that installs them.
#[derive(Debug, Clone)]
pub struct Source {
    /// An absolute path.
    pub(crate) file: PathBuf,
    /// The file's folder, or that of the member of its workspace.
    folder: PathBuf,
    /// Its path as the user knows it.
    pub shown: String,
    pub(crate) format: Format,
    pub tool: Tool,
}

/// Where to look for a source.
pub struct Search<'a> {
    /// The likeliest comes first. An empty path is the current folder.
    pub folders: &'a [PathBuf],
    /// The script that the job runs, relative to the folders.
    pub script: Option<&'a Path>,
    /// Whether the job runs another language than Python, so that only conda's packages can be meant.
    pub is_other_language: bool,
}

impl Format {
    fn of(file: &Path) -> Result<Self, Error> {
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        Ok(match (&*name, name.rsplit('.').next()) {
            ("pixi.toml", _) if !file.with_extension("lock").exists() => {
                return Err(Error::Unusable("run `pixi lock`"));
            }
            ("Pipfile.lock", _) => return Err(Error::Unusable("run `pipenv requirements >requirements.txt`")),
            ("pdm.lock", _) => return Err(Error::Unusable("run `pdm export --output requirements.txt`")),
            ("pixi.lock" | "pixi.toml", _) => Self::Pixi,
            (UV_LOCK, _) => Self::UvLock,
            (POETRY_LOCK, _) => Self::PoetryLock,
            (PYPROJECT, _) => match Project::read(&file.with_file_name("")) {
                Some(project) if project.uses_pixi => Self::of(&file.with_file_name("pixi.toml"))?,
                Some(project) if project.needs_poetry => {
                    return Err(Error::Unusable("run `poetry lock`, and use the lock file instead"));
                }
                Some(_) | None => Self::Project,
            },
            (SETUP, _) => Self::Project,
            (_, Some("py")) => Self::Script,
            (_, Some("yml" | "yaml")) => Self::Conda,
            _ if read(file)?.lines().any(|line| line.trim() == "@EXPLICIT") => Self::CondaPins,
            _ => Self::Requirements,
        })
    }

    /// Returns whether the file itself decides every version.
    pub(crate) const fn is_lock(self) -> bool {
        match self {
            Self::UvLock | Self::PoetryLock | Self::CondaPins | Self::Pixi => true,
            Self::Script | Self::Project | Self::Requirements | Self::Conda => false,
        }
    }

    pub(crate) const fn installer(self) -> Installer {
        match self {
            Self::Script | Self::UvLock | Self::PoetryLock | Self::Project | Self::Requirements => Installer::Uv,
            Self::Conda | Self::CondaPins => Installer::Conda,
            Self::Pixi => Installer::Pixi,
        }
    }
}

impl Search<'_> {
    /// Returns the project's source.
    ///
    /// # Errors
    /// If that can't be used. A less exact one would give the job other packages than the user has.
    pub fn find(&self) -> Result<Option<Source>, Error> {
        self.find_file().map(|(folder, file)| Source::of_member(&file, &folder)).transpose()
    }

    /// Returns the project's folder and the file.
    fn find_file(&self) -> Option<(PathBuf, PathBuf)> {
        for folder in self.folders {
            if let Some(script) = self.script.map(|script| folder.join(script))
                && read(&script).is_ok_and(|text| inline_metadata(&text).is_some())
                && !self.is_other_language
            {
                return Some((script.with_file_name(""), script));
            }
            if let Some(file) = self.file_in(folder, &USUAL_FILES) {
                return Some((folder.clone(), file));
            }
        }
        let above = folders_above(self.folders.first()?);
        above.into_iter().find_map(|folder| self.file_in(&folder, &INHERITED_FILES).map(|file| (folder, file)))
    }

    fn file_in(&self, folder: &Path, names: &[&str]) -> Option<PathBuf> {
        for name in names {
            let mut file = folder.join(name);
            if *name == UV_LOCK && !file.is_file() {
                file = workspace_lock(folder).unwrap_or(file);
            }
            let lists_packages = file.is_file() && (*name != PYPROJECT || Project::read(folder).is_some());
            let is_for_conda = || Format::of(&file).is_ok_and(|format| format.installer() != Installer::Uv);
            if lists_packages && (!self.is_other_language || is_for_conda()) {
                return Some(file);
            }
        }
        None
    }
}

impl Source {
    /// Returns the source that the user has named.
    ///
    /// # Errors
    /// If it can't be used, for example because its tool is missing.
    pub fn named(file: &Path) -> Result<Self, Error> {
        if file.metadata().map_err(Error::file("read", file))?.is_dir() {
            return Err(Error::Folder(file.to_owned()));
        }
        Self::of_member(file, &file.with_file_name(""))
    }

    fn of_member(file: &Path, folder: &Path) -> Result<Self, Error> {
        let shown = file.trim_prefix(".").display().to_string();
        let refusal = |error| Error::Source { shown: shown.clone(), source: Box::new(error) };
        let format = Format::of(file).map_err(refusal)?;
        let installer = format.installer();
        let tool = installer.find().ok_or(Error::MissingTool(installer.advice())).map_err(refusal)?;
        // Only the folder is resolved, so that a linked file belongs to the project that links to it.
        let file = resolved(&file.with_file_name(""))?.join(file.file_name().unwrap_or_default());
        Ok(Self { file, folder: resolved(folder)?, shown, format, tool })
    }

    pub(crate) fn folder(&self) -> &Path {
        &self.folder
    }

    /// Returns the top of its repository, or else the current folder if it is in that, or else its own folder.
    pub(crate) fn project(&self) -> PathBuf {
        let mut folders = [self.folder.clone()].into_iter().chain(folders_above(&self.folder));
        let repository = folders.find(|folder| folder.join(".git").exists());
        let current = resolved(Path::new("")).ok().filter(|current| self.folder.starts_with(current));
        repository.or(current).unwrap_or_else(|| self.folder.clone())
    }

    /// Returns the place of the script that runs in a new conda environment, as in Snakemake.
    pub(crate) fn post_deploy_script(&self) -> PathBuf {
        self.file.with_extension("post-deploy.sh")
    }
}

/// Returns the version, such as `3.12`, in the `.python-version` that applies to a folder.
pub fn pinned_python(folder: &Path) -> Option<String> {
    let mut folders = [folder.to_owned()].into_iter().chain(folders_above(folder));
    let text = folders.find_map(|folder| read(&folder.join(".python-version")).ok())?;
    let line = text.lines().map(str::trim).find(|line| !line.is_empty() && !line.starts_with('#'))?;
    let version = line.trim_start_matches("cpython").trim_start_matches(['-', '@']);
    let minor: u8 = version.strip_prefix("3.")?.split(['.', '-', '/']).next()?.parse().ok()?;
    Some(format!("3.{minor}"))
}

fn resolved(folder: &Path) -> Result<PathBuf, Error> {
    Path::new(".").join(folder).canonicalize().map_err(Error::file("read", folder))
}

/// Returns the parents of a folder within its repository. Those of other users are left out, since a project's build runs its code.
fn folders_above(folder: &Path) -> Vec<PathBuf> {
    let Ok(mut folder) = resolved(folder) else { return Vec::new() };
    let Ok(start) = folder.metadata() else { return Vec::new() };
    let is_own = |found: fs::Metadata| found.uid() == start.uid() && found.mode() & STICKY == 0;
    let mut above = Vec::new();
    while !folder.join(".git").exists() && folder.pop() && folder.metadata().is_ok_and(is_own) {
        above.push(folder.clone());
    }
    above
}

/// Returns the lock file of the uv workspace that a folder is a member of.
fn workspace_lock(folder: &Path) -> Option<PathBuf> {
    Project::read(folder)?;
    let folder = resolved(folder).ok()?;
    let is_root = |root: &&Path| folder.strip_prefix(root).is_ok_and(|member| Project::has_member(root, member));
    Some(folder.ancestors().skip(1).find(is_root)?.join(UV_LOCK))
}

/// Returns the TOML of a script's `# /// script` block.
pub(crate) fn inline_metadata(script: &str) -> Option<String> {
    let mut metadata = String::new();
    for line in script.lines().map(str::trim_end).skip_while(|line| *line != "# /// script").skip(1) {
        if line == "# ///" {
            return Some(metadata);
        }
        metadata.push_str(line.strip_prefix('#')?);
        metadata.push('\n');
    }
    None
}

/// Returns the contents of a file, and of those that it names with pip's `-r` and `-c`.
pub(crate) fn with_included_files(file: &Path) -> Result<Vec<Vec<u8>>, Error> {
    let mut contents = vec![fs::read(file).map_err(Error::file("read", file))?];
    // The installer reports a file that is missing or unreadable.
    contents.extend(included_files(file).iter().map(|included| fs::read(included).unwrap_or_default()));
    Ok(contents)
}

/// Returns the folders of this machine in which a file, or one that it includes, tells pip to look for packages.
pub(crate) fn local_indexes(file: &Path) -> Vec<PathBuf> {
    let options = ["--find-links", "--index-url", "--extra-index-url", "-f", "-i"];
    let mut folders = Vec::new();
    for list in [file.to_owned()].into_iter().chain(included_files(file)) {
        for value in read(&list).unwrap_or_default().lines().filter_map(|line| value_of(line, &options)) {
            // pip looks beside the list, and then in its working folder.
            let places = [list.with_file_name("").join(value), file.with_file_name("").join(value)];
            folders.extend(path_of_url(&format!("file:{value}")).filter(|_| value.starts_with("//")));
            folders.extend(places);
        }
    }
    folders.retain(|folder| folder.is_dir());
    folders
}

fn included_files(file: &Path) -> Vec<PathBuf> {
    let options = ["--requirement", "--constraint", "-r", "-c"];
    let mut found = Vec::new();
    let mut unread = vec![file.to_owned()];
    while let Some(file) = unread.pop() {
        for name in read(&file).unwrap_or_default().lines().filter_map(|line| value_of(line, &options)) {
            let included = file.parent().unwrap_or(&file).join(name);
            if found.len() + 1 < MAX_INCLUDED {
                found.push(included.clone());
                unread.push(included);
            }
        }
    }
    found
}

/// Returns the value in a line that has one of pip's `options`.
fn value_of<'a>(line: &'a str, options: &[&str]) -> Option<&'a str> {
    // In an `environment.yml`, the line is an item of a list.
    let line = line.split(" #").next()?.trim().trim_start_matches("- ").trim_matches(['"', '\'']);
    let value = options.iter().find_map(|option| line.strip_prefix(option))?;
    Some(value.trim_start_matches([' ', '=']).trim_start_matches("file:"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SCRIPT: &str =
        "#!/usr/bin/env python\r\n# /// script\r\n# dependencies = [\"six\"]\r\n# ///\r\nimport six\r\n";
    const PROJECT: &str = "\u{feff}[project]\nname = 'a'\n";

    fn folder_with(files: &[(&str, &str)]) -> tempfile::TempDir {
        let folder = tempfile::tempdir().unwrap();
        for (name, text) in files {
            let file = folder.path().join(name);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, text).unwrap();
        }
        folder
    }

    /// Returns the file that a Python job in a subfolder finds.
    fn found(files: &[(&str, &str)], subfolder: &str) -> Option<String> {
        let folder = folder_with(files);
        let root = folder.path().canonicalize().unwrap();
        let folders = [root.join(subfolder)];
        let search = Search { folders: &folders, script: Some(Path::new("train.py")), is_other_language: false };
        search.find_file().map(|(_, file)| file.strip_prefix(root).unwrap().display().to_string())
    }

    #[test]
    fn the_most_exact_file_comes_first() {
        let all = [
            ("train.py", SCRIPT),
            (UV_LOCK, ""),
            (POETRY_LOCK, ""),
            ("environment.yml", ""),
            ("requirements.txt", ""),
            (PYPROJECT, PROJECT),
            (SETUP, ""),
        ];
        for first in 0..all.len() {
            assert_eq!(found(&all[first..], "").as_deref(), Some(all[first].0));
        }
        let folder = folder_with(&all);
        let search = Search { folders: &[folder.path().to_owned()], script: None, is_other_language: true };
        assert!(search.find_file().unwrap().1.ends_with("environment.yml"));
    }

    #[test]
    fn files_without_packages_are_ignored() {
        let settings = "[build-system]\nrequires = []\n[tool.ruff]\n";
        assert_eq!(found(&[(PYPROJECT, settings), ("train.py", "# /// script\nprint(1)\n")], ""), None);
    }

    #[test]
    fn a_lock_file_that_cannot_be_used_is_refused() {
        let folder = folder_with(&[("pdm.lock", ""), (PYPROJECT, PROJECT)]);
        let search = Search { folders: &[folder.path().to_owned()], script: None, is_other_language: false };
        assert!(matches!(search.find(), Err(Error::Source { source, .. }) if matches!(*source, Error::Unusable(_))));
    }

    #[test]
    fn packages_that_only_poetry_reads_need_its_lock_file() {
        let package = "[build-system]\n[tool.poetry.dependencies]\nsix = '*'\n";
        let with_group = format!("{package}[tool.poetry.group.dev.dependencies]\npytest = '*'\n");
        let no_package = "[tool.poetry]\npackage-mode = false\ndependencies.six = '*'\n";
        for (text, is_usable) in [(package, true), (&with_group, false), (no_package, false)] {
            let folder = folder_with(&[(PYPROJECT, text)]);
            assert_eq!(Format::of(&folder.path().join(PYPROJECT)).is_ok(), is_usable, "{text}");
        }
    }

    #[test]
    fn members_and_subfolders_have_the_lock_file_above_them() {
        let files = [
            (PYPROJECT, "[tool.uv.workspace]\nmembers = ['./apps/*']\nexclude = ['apps/old']\n"),
            (UV_LOCK, ""),
            ("apps/new/pyproject.toml", PROJECT),
            ("apps/new/scripts/train.py", ""),
            ("apps/old/pyproject.toml", PROJECT),
            ("clone/.git/HEAD", ""),
        ];
        assert_eq!(found(&files, "apps/new").as_deref(), Some(UV_LOCK));
        assert_eq!(found(&files, "apps/new/scripts").as_deref(), Some(UV_LOCK));
        assert_eq!(found(&files, "apps/old").as_deref(), Some("apps/old/pyproject.toml"));
        assert_eq!(found(&files, "clone"), None);
    }

    #[test]
    fn the_pinned_python_has_no_patch_level() {
        for (text, expected) in [("# ours\n3.11.4\n", Some("3.11")), ("cpython@3.9", Some("3.9")), ("system", None)] {
            assert_eq!(pinned_python(folder_with(&[(".python-version", text)]).path()).as_deref(), expected);
        }
    }

    #[test]
    fn folders_of_wheels_are_found_in_included_files_too() {
        let folder = folder_with(&[
            ("environment.yml", "dependencies:\n- pip:\n  - -r more/a.txt\n  - -i https://example.org/simple\n"),
            ("more/a.txt", "--find-links=wheels # ours\n"),
            ("more/wheels/a.whl", ""),
        ]);
        assert_eq!(local_indexes(&folder.path().join("environment.yml")), [folder.path().join("more/wheels")]);
    }

    #[test]
    fn included_files_count_as_inputs_even_in_a_circle() {
        let folder = tempfile::tempdir().unwrap();
        fs::create_dir(folder.path().join("more")).unwrap();
        fs::write(folder.path().join("environment.yml"), "dependencies:\n- pip:\n  - -r more/a.txt # base\n").unwrap();
        fs::write(folder.path().join("more/a.txt"), "--constraint=b.txt\n").unwrap();
        fs::write(folder.path().join("more/b.txt"), "six<2\n-ra.txt\n").unwrap();
        let contents = with_included_files(&folder.path().join("environment.yml")).unwrap();
        assert_eq!(contents[2], b"six<2\n-ra.txt\n");
        assert_eq!(contents.len(), MAX_INCLUDED);
    }
}
