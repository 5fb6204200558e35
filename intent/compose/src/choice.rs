//! Chooses the compose files of a folder, and recognises a compose file.

use std::path::{Path, PathBuf};

use crate::{
    context::Context,
    machine::{Machine, plain},
    tree,
    variables::Variables,
};

/// The names that Compose tries, in its order.
const NAMES: [&str; 4] = ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"];
/// The same for the file that is merged into it, whichever name that has.
const OVERRIDE_NAMES: [&str; 4] =
    ["compose.override.yml", "compose.override.yaml", "docker-compose.override.yml", "docker-compose.override.yaml"];

/// Returns whether a text is a compose file, or is meant to be one.
pub fn is_compose(text: &str) -> bool {
    let has_line = |start| text.lines().any(|line| line.starts_with(start));
    // Parsing large manifests twice would take a while.
    if has_line("apiVersion") {
        return false;
    }
    let Ok(documents) = tree::parse(text) else { return has_line("services:") };
    documents.first().is_some_and(|node| {
        (node.get("services").is_some() || node.get("include").is_some()) && node.get("apiVersion").is_none()
    })
}

/// Returns the compose files of a folder in the order in which they merge; none if it is no project.
///
/// # Errors
/// If `COMPOSE_FILE` or a link leads out of the folder. The user has not named that file, whose folder could become the project's.
pub fn files_in(folder: &Path, machine: &dyn Machine) -> Result<Vec<PathBuf>, String> {
    let cx = Context::new(machine, Some(folder), &[]);
    let files = chosen(folder, machine);
    for file in &files {
        let mut found = file.ancestors().take(2).filter_map(|path| machine.find(path).ok().flatten());
        if found.any(|found| cx.check_travel(&found.path).is_err()) {
            let file = file.display();
            let folder = folder.display();
            return Err(format!(
                "{file} points outside {folder}: to use this file anyway, submit the compose files by name instead of the folder"
            ));
        }
    }
    Ok(files)
}

fn chosen(folder: &Path, machine: &dyn Machine) -> Vec<PathBuf> {
    // The conversion reads `.env` again, and reports its mistakes.
    let cx = Context::new(machine, Some(folder), &[folder.join(".env")]);
    let mut variables = Variables::default();
    drop(Variables::default().read(&folder.join(".env"), false, &mut variables, &cx));
    let value = |name| variables.get(name, &cx).map(|filled| filled.text).filter(|text| !text.is_empty());
    let usual = NAMES.iter().map(|name| folder.join(name)).find(|path| exists(path, machine));
    if let Some(listed) = value("COMPOSE_FILE") {
        let separator = value("COMPOSE_PATH_SEPARATOR").unwrap_or_else(|| ":".to_owned());
        let files: Vec<_> = listed.split(&separator).map(|name| folder.join(name)).collect();
        // The shell's variable may belong to another project, and this folder hold manifests.
        if usual.is_some() || files.iter().any(|file| plain(file).starts_with(folder) && exists(file, machine)) {
            return files;
        }
    }
    let changes = usual.as_deref().and_then(|file| override_of(file, machine));
    usual.into_iter().chain(changes).collect()
}

/// Returns the file that Compose merges into one with a usual name.
pub(crate) fn override_of(file: &Path, machine: &dyn Machine) -> Option<PathBuf> {
    NAMES.iter().find(|name| file.ends_with(name))?;
    OVERRIDE_NAMES.iter().map(|name| file.with_file_name(name)).find(|path| exists(path, machine))
}

fn exists(path: &Path, machine: &dyn Machine) -> bool {
    matches!(machine.find(path), Ok(Some(_)))
}
