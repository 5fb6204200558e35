//! Runs this program in a container of any image: an init container of the node's image copies it to a volume first.

use std::fs::{self, File, Permissions};
use std::io::{self, Seek as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::sync::LazyLock;

use driver::program::{self, FOLDER};
use k8s_openapi::api::core::v1::{Container, EmptyDirVolumeSource, PodSpec, Volume, VolumeMount};

/// Name of the init container, and of the volume.
pub(super) const INSTALLER: &str = "tombolo-program";
/// The command with which this program calls [`install_program`].
const COMMAND: &str = "install-program";
/// The name of the dynamic loader's copy. Its own name depends on the architecture of the pod's machine.
const LOADER: &str = "loader";
/// Room for a build for another architecture, which may be larger.
const MARGIN: u64 = 32 << 20;

/// The node's image has the same program as the node.
static OWN: LazyLock<Build> = LazyLock::new(|| {
    let files = program::files().unwrap_or_default();
    let bytes = files.values().filter_map(|file| file.metadata().ok()).map(|found| found.len()).sum();
    Build { bytes, is_static: !files.is_empty() && !files.keys().any(|name| program::is_loader(name)) }
});

struct Build {
    bytes: u64,
    is_static: bool,
}

/// Returns the disk space that the copy adds to a pod.
pub(crate) fn bytes() -> u64 {
    OWN.bytes + MARGIN
}

/// Returns the command that runs the program in a container that [`mount`]s it.
pub(crate) fn command(args: &[&str]) -> Vec<String> {
    let args: Vec<_> = args.iter().map(|word| (*word).to_owned()).collect();
    program::command((!OWN.is_static).then_some(LOADER), &args)
}

/// Lets a container see the program.
pub(crate) fn mount(container: &mut Container) {
    if !has_program(container) {
        container.volume_mounts.get_or_insert_default().push(volume_mount(true));
    }
}

/// Returns whether a container sees the program.
pub(crate) fn has_program(container: &Container) -> bool {
    container.volume_mounts.iter().flatten().any(|mount| mount.name == INSTALLER)
}

fn volume_mount(read_only: bool) -> VolumeMount {
    let name = INSTALLER.to_owned();
    let mount_path = FOLDER.to_owned();
    VolumeMount { name, mount_path, read_only: Some(read_only), ..VolumeMount::default() }
}

/// Adds the init container if one of the pod's containers [`mount`]s the program, and returns the disk space that this takes.
/// `image` is that of this program.
///
/// # Errors
/// A sentence for the borrower, if the cluster has no such image.
pub(crate) fn install(pod: &mut PodSpec, image: Option<&str>) -> Result<u64, String> {
    let all = pod.init_containers.iter().flatten().chain(&pod.containers);
    let Some(like) = pod.containers.first().filter(|_| all.into_iter().any(has_program)).cloned() else { return Ok(0) };
    let image = image.ok_or(
        "the pod needs Tombolo's own container image, which isn't configured for this provider's cluster: the \
         cluster's operator must set runtime.kube-image",
    )?;
    let installer = Container {
        name: INSTALLER.to_owned(),
        image: Some(image.to_owned()),
        args: Some(vec![COMMAND.to_owned()]),
        volume_mounts: Some(vec![volume_mount(false)]),
        resources: like.resources,
        security_context: like.security_context,
        ..Container::default()
    };
    pod.init_containers.get_or_insert_default().insert(0, installer);
    let empty_dir = Some(EmptyDirVolumeSource::default());
    pod.volumes.get_or_insert_default().push(Volume { name: INSTALLER.to_owned(), empty_dir, ..Volume::default() });
    Ok(bytes())
}

/// The program in the init container: copies itself and its libraries to the volume.
///
/// # Errors
/// If a file can't be copied.
pub fn install_program() -> io::Result<()> {
    copy_to(Path::new(FOLDER))
}

fn copy_to(folder: &Path) -> io::Result<()> {
    for (name, mut original) in program::files()? {
        let path = folder.join(if program::is_loader(&name) { LOADER } else { &name });
        // Its name was read from it.
        original.rewind()?;
        io::copy(&mut original, &mut File::create(&path)?)?;
        fs::set_permissions(path, Permissions::from_mode(0o755))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::process::Command;

    use super::*;

    #[test]
    fn copy_runs_with_the_command() {
        let folder = tempfile::tempdir().unwrap();
        copy_to(folder.path()).unwrap();
        let here = |word: &String| word.replace(FOLDER, folder.path().to_str().unwrap());
        let words: Vec<_> = command(&["--list"]).iter().map(here).collect();
        let output = Command::new(&words[0]).args(&words[1..]).output().unwrap();
        assert!(String::from_utf8(output.stdout).unwrap().contains("copy_runs_with_the_command"));
    }
}
