//! The script in the data directory that every launcher runs.

use std::{
    env, fs, io,
    path::{self, Path, PathBuf},
};

use anyhow::Context as _;
use daemon::data_dir::DataDir;
use kernel::Digest;
use worker::command::quoted;

use crate::terminal;

/// The variables with which the daemon finds its tools, engine, cluster, proxy and certificate authorities.
/// Launchers don't read the shell's profile.
const VARIABLES: [&str; 10] = [
    "PATH",
    "DOCKER_HOST",
    "XDG_RUNTIME_DIR",
    "KUBECONFIG",
    "HTTPS_PROXY",
    "https_proxy",
    "NO_PROXY",
    "no_proxy",
    "SSL_CERT_FILE",
    "SSL_CERT_DIR",
];
/// Starts the line with the path under which the launchers know the script.
const REGISTERED: &str = "# Registered as ";

pub(super) struct Script {
    /// Its absolute path, without control characters.
    pub(super) path: String,
    /// The name of its entries, which differs for each data directory.
    pub(super) name: String,
}

impl Script {
    pub(super) fn of(data: &DataDir) -> anyhow::Result<Self> {
        let path = DataDir::new(fs::canonicalize(data.path())?).autostart_script();
        // The directory may have moved since, and left a symbolic link behind.
        let text = fs::read_to_string(&path).unwrap_or_default();
        let registered = text.lines().find_map(|line| line.strip_prefix(REGISTERED)).map(Path::new);
        let registered = registered.filter(|script| script.canonicalize().is_ok_and(|canonical| canonical == path));
        let path = text_of(registered.unwrap_or(&path))?.to_owned();
        Ok(Self { name: format!("tombolo-{}", hex::encode(&Digest::of(path.as_bytes()).0[..4])), path })
    }

    pub(super) fn existing(data: &DataDir) -> Option<Self> {
        Self::of(data).ok().filter(|_| data.autostart_script().is_file())
    }

    pub(super) fn write(&self, data: &DataDir) -> anyhow::Result<()> {
        let program = program().context("cannot determine the path of this program")?;
        if is_in_cache(&program) {
            terminal::eprint_line(&format!(
                "warning: {} is in a cache directory, so the node won't start at boot once the cache is cleared: \
                 install Tombolo permanently, and run `tombolo node autostart on` again",
                program.display()
            ));
        }
        let mut lines = vec![
            "# Starts this node. `tombolo node autostart on` overwrites this file.".to_owned(),
            format!("{REGISTERED}{}", self.path),
        ];
        lines.extend(
            VARIABLES.iter().filter_map(|name| Some(format!("export {name}={}", quoted(&env::var(name).ok()?)))),
        );
        lines.push(format!("program={}", quoted(text_of(&program)?)));
        lines.push(r#"[ -x "$program" ] || program=tombolo"#.to_owned());
        lines.push(r#"exec "$program" node start --data-dir "$(dirname "$0")" >/dev/null"#.to_owned());
        Ok(data.replace(&data.autostart_script(), (lines.join("\n") + "\n").as_bytes())?)
    }
}

fn text_of(path: &Path) -> anyhow::Result<&str> {
    let text = path.to_str().filter(|text| !text.contains(char::is_control));
    text.with_context(|| format!("cannot use {path:?} at boot, because it has unprintable characters: rename it"))
}

/// Returns the path by which the user runs this program. An upgrade keeps a symbolic link, but may remove its target.
fn program() -> io::Result<PathBuf> {
    let real = system::program::path()?;
    let typed = env::args_os().next().unwrap_or_default();
    let mut candidates = which::which_all(typed).into_iter().flatten();
    let found = candidates.find(|path| path.canonicalize().is_ok_and(|path| path == real));
    path::absolute(found.unwrap_or(real))
}

fn is_in_cache(program: &Path) -> bool {
    // uv also tags the virtual environments of installed tools.
    program.ancestors().any(|folder| folder.join("CACHEDIR.TAG").exists() && !folder.join("pyvenv.cfg").exists())
}

/// Writes the file with which a launcher runs a script.
pub(super) fn write_entry(file: &Path, text: &str) -> anyhow::Result<()> {
    let written = file.parent().map_or(Ok(()), fs::create_dir_all).and_then(|()| fs::write(file, text));
    written.with_context(|| format!("cannot write {}", file.display()))
}

/// Deletes a script or an entry, if it exists.
pub(super) fn delete(file: &Path) -> anyhow::Result<()> {
    match fs::remove_file(file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        deleted => deleted.with_context(|| format!("cannot delete {}", file.display())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_virtual_environment_is_only_temporary_inside_a_cache() {
        let root = tempfile::tempdir().unwrap();
        let program = root.path().join("tool/bin/tombolo");
        for file in ["tool/CACHEDIR.TAG", "tool/pyvenv.cfg"] {
            write_entry(&root.path().join(file), "").unwrap();
        }
        assert!(!is_in_cache(&program));
        fs::write(root.path().join("CACHEDIR.TAG"), "").unwrap();
        assert!(is_in_cache(&program));
    }
}
