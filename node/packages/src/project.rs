//! Reads the files that describe a Python project.

use std::{fs, path::Path};

use globset::GlobBuilder;
use toml::Value;

use crate::error::Error;

pub(crate) const PYPROJECT: &str = "pyproject.toml";
pub(crate) const SETUP: &str = "setup.py";

/// What a `pyproject.toml` says about its project.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Project {
    /// Whether the project itself can be installed.
    pub(crate) is_package: bool,
    pub(crate) has_dev_group: bool,
    pub(crate) uses_pixi: bool,
    /// Whether it lists packages that only Poetry can read.
    pub(crate) needs_poetry: bool,
}

impl Project {
    /// Returns `None` if a folder has no such file, or it only holds the settings of tools.
    pub(crate) fn read(folder: &Path) -> Option<Self> {
        let file = manifest(folder)?;
        let has = |path| lookup(&file, path).is_some();
        let has_setup = [SETUP, "setup.cfg"].iter().any(|name| folder.join(name).exists());
        let is_declared = has("project") || has("tool.poetry") || has("tool.flit.metadata");
        let is_off = |path| lookup(&file, path).and_then(Value::as_bool) == Some(false);
        let is_virtual = is_off("tool.poetry.package-mode") || is_off("tool.uv.package");
        let is_package = has("build-system") && (is_declared || has_setup) && !is_virtual;
        let uses_pixi = has("tool.pixi.workspace") || has("tool.pixi.project");
        // uv learns Poetry's main dependencies by building the project, which says nothing about its groups.
        let has_groups = has("tool.poetry.group") || has("tool.poetry.dev-dependencies");
        let needs_poetry = has_groups || (has("tool.poetry.dependencies") && !is_package);
        let project = Self { is_package, has_dev_group: has("dependency-groups.dev"), uses_pixi, needs_poetry };
        (is_package || is_declared).then_some(project)
    }

    /// Returns whether a folder is the root of a uv workspace with a member at this relative path.
    pub(crate) fn has_member(root: &Path, member: &Path) -> bool {
        let Some(file) = manifest(root) else { return false };
        let is_listed = |path| {
            let patterns = lookup(&file, path).and_then(Value::as_array).into_iter().flatten();
            patterns.filter_map(Value::as_str).any(|pattern| {
                let glob = GlobBuilder::new(pattern.trim_start_matches("./").trim_end_matches('/'))
                    .literal_separator(true)
                    .build();
                glob.is_ok_and(|glob| glob.compile_matcher().is_match(member))
            })
        };
        is_listed("tool.uv.workspace.members") && !is_listed("tool.uv.workspace.exclude")
    }
}

/// Returns the contents of a folder's `pyproject.toml`.
pub(crate) fn manifest(folder: &Path) -> Option<Value> {
    toml::from_str(&read(&folder.join(PYPROJECT)).ok()?).ok()
}

/// Returns the value at a path such as `tool.uv`.
pub(crate) fn lookup<'a>(table: &'a Value, path: &str) -> Option<&'a Value> {
    path.split('.').try_fold(table, |table, key| table.get(key))
}

pub(crate) fn read(file: &Path) -> Result<String, Error> {
    let bytes = fs::read(file).map_err(Error::file("read", file))?;
    let (text, ..) = encoding_rs::UTF_8.decode(&bytes);
    Ok(text.into_owned())
}
