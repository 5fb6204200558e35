//! Finds the container engine of this machine, and names the obstacles to its use.

use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use std::{env, fmt, io};

use bollard::Docker;
use bollard::errors::Error;
use bollard::models::SystemInfo;
use futures::future::BoxFuture;

use super::errors::message;
use super::responses::read;
use crate::EngineError;

/// Timeout for one call. Pulls are streams, to which it doesn't apply.
const CALL_TIMEOUT: Duration = Duration::from_secs(120);

/// Why an engine can't run containers of this node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EngineProblem {
    /// The obstacle, as a sentence without its end.
    pub found: String,
    /// The remedy.
    pub remedy: String,
}

impl fmt::Display for EngineProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.found, self.remedy)
    }
}

/// Returns the socket of the engine at `DOCKER_HOST` or at the usual places. Prefers one that this user may open.
///
/// # Errors
/// If there is none on this machine.
pub fn find_engine() -> Result<PathBuf, EngineError> {
    // Elsewhere, the engine is in a virtual machine, whose containers can neither run this program nor share sockets with it.
    if !system::IS_LINUX {
        return Err(EngineError::NotFound);
    }
    if let Some(address) = env::var("DOCKER_HOST").ok().filter(|address| !address.is_empty()) {
        return address.strip_prefix("unix://").map(PathBuf::from).ok_or(EngineError::Remote(address));
    }
    let own = env::var_os("XDG_RUNTIME_DIR").map(PathBuf::from);
    let own = own.iter().flat_map(|folder| [folder.join("docker.sock"), folder.join("podman/podman.sock")]);
    let shared = ["/var/run/docker.sock", "/run/podman/podman.sock"].map(PathBuf::from);
    let found: Vec<_> = own.chain(shared).filter(|path| path.exists()).collect();
    let usable = found.iter().find(|path| UnixStream::connect(path).is_ok());
    usable.or(found.first()).cloned().ok_or(EngineError::NotFound)
}

/// Checks that this user may open an engine's socket, and that something responds there.
///
/// # Errors
/// If not.
pub fn open_engine(socket: &Path) -> Result<(), EngineProblem> {
    let shown = socket.display();
    match UnixStream::connect(socket) {
        Ok(_) => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            // Podman has no group whose members may use root's.
            let remedy = if is_podman(socket) {
                "start Podman for this user with `systemctl --user enable --now podman.socket`"
            } else {
                "run `sudo usermod -aG docker $USER`, and restart this machine: your user services only get the new \
                 group after a restart. Membership of this group is equivalent to root access"
            };
            Err(EngineProblem {
                found: format!("this user doesn't have permission to use the container engine at {shown}"),
                remedy: remedy.to_owned(),
            })
        }
        Err(error) => Err(EngineProblem {
            found: format!("no container engine is responding at {shown} ({error})"),
            remedy: start_remedy(is_podman(socket)).to_owned(),
        }),
    }
}

/// Connects to the engine behind a Unix socket.
pub(crate) async fn connect(socket: &Path) -> Result<Docker, Error> {
    let docker = client(socket)?;
    docker.version().await?;
    Ok(docker)
}

/// Returns a client without asking for the engine's version, for which Docker starts two programs. Its paths name no version, so
/// it suits only calls that all versions answer alike.
pub(crate) fn client(socket: &Path) -> Result<Docker, Error> {
    Ok(Docker::connect_with_host(&format!("unix://{}", socket.display()))?.with_timeout(CALL_TIMEOUT))
}

/// Returns a [`client`] for a socket that is found later. Its calls fail until then.
pub(super) fn late_client(socket: Arc<OnceLock<PathBuf>>) -> Result<Docker, Error> {
    // The client insists on a path that exists. It connects to the one that is encoded in the host of each request.
    Ok(client(Path::new("/dev/null"))?.with_request_modifier(move |mut request| {
        let mut parts = request.uri().clone().into_parts();
        parts.authority = socket.get().and_then(|path| hex::encode(path.as_os_str().as_encoded_bytes()).parse().ok());
        if let Ok(uri) = hyper::Uri::from_parts(parts) {
            *request.uri_mut() = uri;
        }
        request
    }))
}

/// Returns an engine's description of itself.
pub(crate) async fn info(socket: &Path) -> Result<SystemInfo, Error> {
    read(client(socket)?.info().await)
}

/// Returns the command that starts an engine.
pub const fn start_remedy(is_podman: bool) -> &'static str {
    if is_podman { "`systemctl --user enable --now podman.socket`" } else { "`sudo systemctl start docker`" }
}

/// Returns whether an engine is Docker. Podman names no program for init.
pub(crate) fn is_docker(info: &SystemInfo) -> bool {
    info.init_binary.as_deref().is_some_and(|name| !name.is_empty())
}

/// Returns whether an engine is Docker, and starts containers with runc by default.
pub(crate) fn is_docker_with_runc(info: &SystemInfo) -> bool {
    is_docker(info) && info.default_runtime.as_deref() == Some("runc")
}

pub(crate) fn is_podman(socket: &Path) -> bool {
    socket.to_string_lossy().contains("podman")
}

/// Returns why an engine can't run the containers of a node, from its description of itself.
pub fn judge_engine(root: Option<&str>, missing_limits: &[&str]) -> Option<EngineProblem> {
    if root.is_some_and(|root| root.starts_with("/var/snap/")) {
        return Some(EngineProblem {
            found: "Docker from a snap package can't read the tombolo executable, and can't start isolated containers"
                .to_owned(),
            remedy: "run `sudo snap remove docker`, and install the package docker.io".to_owned(),
        });
    }
    (!missing_limits.is_empty()).then(|| EngineProblem {
        found: format!("the engine can't limit {}", missing_limits.join(", ")),
        remedy:
            "add `cgroup_enable=memory swapaccount=1` to the kernel's boot parameters, and reboot. If the engine is \
             rootless, also run `sudo systemctl edit user@.service` before you reboot, and add `Delegate=cpu cpuset \
             io memory pids` under `[Service]`"
                .to_owned(),
    })
}

/// Returns the remedy for limits that have no effect.
pub(crate) const fn limits_remedy(is_rootless: bool, has_cgroup_v2: bool) -> &'static str {
    match (is_rootless, has_cgroup_v2) {
        (true, false) => {
            "a rootless engine needs cgroup v2 to enforce resource limits, so boot with \
             `systemd.unified_cgroup_hierarchy=1`, or run the engine as root"
        }
        (true, true) => {
            "a rootless engine can only enforce resource limits if systemd delegates the cgroup controllers to its \
             user, so run `sudo systemctl edit user@.service`, add `Delegate=cpu cpuset io memory pids` under \
             `[Service]`, reboot, and start the engine with `systemctl --user`"
        }
        (false, _) => {
            "enable control groups in the engine's configuration, and boot with `cgroup_enable=memory swapaccount=1`"
        }
    }
}

/// Returns the obstacle that an engine admits to. Only a trial shows that there is none.
pub(crate) fn judge(info: &SystemInfo) -> Option<EngineProblem> {
    // Podman looks for a file of cgroup v1, so it denies this limit with v2, where it works.
    let has_quota = info.cpu_cfs_quota.filter(|_| is_docker(info));
    let limits = [(info.memory_limit, "memory"), (has_quota, "processor time"), (info.pids_limit, "processes")];
    let missing: Vec<_> = limits.iter().filter(|(has, _)| *has == Some(false)).map(|(_, name)| *name).collect();
    judge_engine(info.docker_root_dir.as_deref(), &missing)
}

/// Returns the socket of an engine that responds and reports no obstacle. [`try_engine`](crate::try_engine) tests it.
///
/// # Errors
/// If there is none.
pub fn check_engine() -> BoxFuture<'static, Result<PathBuf, EngineError>> {
    Box::pin(async move {
        let path = find_engine()?;
        let unusable = |reason: String| EngineError::Unusable { path: path.clone(), reason };
        open_engine(&path).map_err(|problem| unusable(problem.to_string()))?;
        let info = info(&path).await.map_err(|error| unusable(message(&error)))?;
        match judge(&info) {
            Some(problem) => Err(unusable(problem.to_string())),
            None => Ok(path),
        }
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::fs;
    use std::os::unix::net::UnixListener;

    use super::*;

    #[test]
    fn the_remedy_fits_the_engine_and_the_failure() {
        let folder = tempfile::tempdir().unwrap();
        let socket = |name: &str| folder.path().join(name);
        let _listener = UnixListener::bind(socket("docker.sock")).unwrap();
        assert_eq!(open_engine(&socket("docker.sock")), Ok(()));
        // Nobody listens behind a plain file.
        for (name, remedy) in [("dead.sock", "start docker"), ("podman.sock", "podman.socket")] {
            fs::write(socket(name), "").unwrap();
            let problem = open_engine(&socket(name)).unwrap_err();
            assert!(problem.remedy.contains(remedy), "{problem}");
        }
    }

    #[test]
    fn only_docker_is_believed_that_it_cannot_limit_processor_time() {
        let podman = SystemInfo { cpu_cfs_quota: Some(false), ..SystemInfo::default() };
        assert_eq!(judge(&podman), None);
        assert!(judge(&SystemInfo { init_binary: Some("docker-init".to_owned()), ..podman }).is_some());
    }

    #[test]
    fn engines_that_start_no_container_are_named() {
        assert_eq!(judge_engine(Some("/var/lib/docker"), &[]), None);
        let snap = judge_engine(Some("/var/snap/docker/common/var-lib-docker"), &[]).unwrap();
        assert!(snap.remedy.contains("docker.io"), "{snap}");
        let limits = judge_engine(None, &["memory", "processes"]).unwrap();
        assert_eq!(limits.found, "the engine can't limit memory, processes");
    }
}
