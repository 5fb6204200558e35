//! Finds the layers of a Docker that stores its images in containerd. Docker only names containerd's socket, which needs root, so the
//! folder comes from the arguments and the configuration of the process that has this socket.

use std::fs;
use std::path::{Path, PathBuf};

use bollard::models::SystemInfo;
use toml::{Table, Value};

/// The defaults of containerd.
const CONFIGURATION: &str = "/etc/containerd/config.toml";
const ROOT: &str = "/var/lib/containerd";
const SOCKET: &str = "/run/containerd/containerd.sock";

/// Returns the folder with the layers; `None` if Docker runs containerd itself, which then has them in Docker's folder.
pub(super) fn layers(info: &SystemInfo) -> Option<PathBuf> {
    let socket = info.containerd.as_ref().and_then(|containerd| containerd.address.as_deref()).unwrap_or(SOCKET);
    let processes = fs::read_dir("/proc").into_iter().flatten().flatten();
    let commands = processes.filter_map(|process| fs::read_to_string(process.path().join("cmdline")).ok());
    // The processes of other users may be hidden.
    let mut commands = commands.chain(["containerd".to_owned()]);
    commands.find_map(|command| layers_of(&command, socket, info.driver.as_deref().unwrap_or_default()))
}

/// Returns the folder of a snapshotter, if `command` runs the containerd with this socket. Its words end with zero bytes.
fn layers_of(command: &str, socket: &str, snapshotter: &str) -> Option<PathBuf> {
    let words: Vec<_> = command.split('\0').collect();
    words.first().filter(|program| Path::new(program).ends_with("containerd"))?;
    let file = option(&words, &["--config", "-c"]).unwrap_or(CONFIGURATION);
    let table: Table = fs::read_to_string(file).unwrap_or_default().parse().unwrap_or_default();
    let configuration = Value::Table(table);
    let setting = |keys: &[&str]| {
        keys.iter().try_fold(&configuration, |value, key| value.get(key))?.as_str().filter(|text| !text.is_empty())
    };

    let address = option(&words, &["--address", "-a"])
        .or_else(|| setting(&["grpc", "address"]))
        .or_else(|| setting(&["plugins", "io.containerd.server.v1.grpc", "address"]));
    // `/var/run` is a link to `/run`.
    if Path::new(address.unwrap_or(SOCKET)).trim_prefix("/var").trim_prefix("/")
        != Path::new(socket).trim_prefix("/var").trim_prefix("/")
    {
        return None;
    }
    let plugin = format!("io.containerd.snapshotter.v1.{snapshotter}");
    let root = Path::new(option(&words, &["--root"]).or_else(|| setting(&["root"])).unwrap_or(ROOT));
    let own = setting(&["plugins", &plugin, "root_path"]).map_or_else(|| root.join(&plugin), PathBuf::from);
    // Only root may be able to look into containerd's folder.
    Some(if own.exists() { own } else { root.to_owned() })
}

/// Returns the value of an option that has one of these names.
fn option<'a>(words: &[&'a str], names: &[&str]) -> Option<&'a str> {
    let separate = words.array_windows().map(|[name, value]| (*name, *value));
    let joined = words.iter().filter_map(|word| word.split_once('='));
    separate.chain(joined).find(|(name, _)| names.contains(name)).map(|(_, value)| value)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn layers_are_where_the_containerd_with_the_socket_of_docker_has_them() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("config.toml");
        let layers = |configuration: &str, options: &str| {
            fs::write(&file, configuration).unwrap();
            let command = format!("/usr/bin/containerd --config {} {options}", file.display()).replace(' ', "\0");
            layers_of(&command, "/var/run/a.sock", "overlayfs")
        };
        let moved = "root = '/missing/disk'\n[grpc]\naddress = '/run/a.sock'\n";
        assert_eq!(layers(moved, ""), Some("/missing/disk".into()));
        assert_eq!(layers(moved, "--root=/missing/other"), Some("/missing/other".into()));
        assert_eq!(layers(moved, "-a /run/k3s.sock"), None);
        let plugin =
            format!("[plugins.'io.containerd.snapshotter.v1.overlayfs']\nroot_path = '{}'", folder.path().display());
        assert_eq!(layers(&plugin, "--address /run/a.sock"), Some(folder.path().to_owned()));
    }
}
