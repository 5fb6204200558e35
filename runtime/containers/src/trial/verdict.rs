//! The result of a trial: the isolation that containers get, or a failure with its remedy.

use std::fmt;
use std::path::Path;

use bollard::models::SystemInfo;

use super::inside::{Report, kernel};
use crate::EngineError;
use crate::disk::EngineFacts;
use crate::engine::finding::{self, EngineProblem, limits_remedy, start_remedy};
use crate::usage::cgroups;

const READ_LOG: &str = "read the engine's log (`journalctl -u docker`, or `journalctl --user -u podman`)";
const GVISOR_ARGS: &str = r#"gVisor needs version 20240729 or later, with "runtimeArgs": ["--network=host", "--overlay2=none", "--file-access=shared"] in the engine's daemon.json"#;

/// What separates a container from the machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Isolation {
    /// It shares the kernel and the user ids of the machine.
    Standard,
    /// It shares the kernel, and its root is an unprivileged user.
    UserNamespace,
    /// It shares the kernel, and its root is the user that runs the engine.
    Rootless,
    /// The OCI runtime with this name gives it a separate kernel.
    Sandbox(String),
    /// Podman would give it files or devices of this machine, so other domains' containers don't start.
    Refused(EngineProblem),
}

/// Why an engine has failed its trial.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{problem}")]
pub struct TrialFailure {
    /// The step that has failed.
    pub step: TrialStep,
    /// The cause and the remedy, for the operator.
    pub problem: EngineProblem,
}

/// A step of a trial.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TrialStep {
    /// An engine has a socket on this machine.
    Search,
    /// The engine responds.
    Connection,
    /// The pod starts.
    Start,
    /// Its memory, CPU and processes are limited.
    Limits,
    /// It reads a mounted file.
    File,
    /// It writes a file.
    Write,
    /// It connects to another workload by name.
    Name,
    /// It accepts a connection.
    Port,
    /// The engine reports a plausible size for its files.
    Measurement,
    /// All of this happens in time.
    Deadline,
}

impl Isolation {
    pub(super) fn refused(found: String) -> Self {
        let remedy = "remove that entry from `volumes`, `mounts` or `devices` in Podman's containers.conf, or from its \
            mounts.conf (an empty /etc/containers/mounts.conf replaces the system's), and restart Podman's service";
        Self::Refused(EngineProblem { found, remedy: remedy.to_owned() })
    }

    /// Returns what a pod has seen. Fails if the engine has ignored its `runtime`.
    pub(super) fn of(report: &Report, info: &SystemInfo, runtime: Option<&str>) -> Result<Self, TrialFailure> {
        let own = kernel();
        let default = info.default_runtime.as_deref().unwrap_or_default();
        if !own.is_empty() && !report.kernel.is_empty() && report.kernel != own {
            Ok(Self::Sandbox(runtime.unwrap_or(default).to_owned()))
        } else if let Some(runtime) =
            runtime.filter(|name| !finding::is_docker(info) && !Path::new(default).ends_with(name))
        {
            let found = format!("Podman ignores runtime.oci-runtime = \"{runtime}\", and uses {default}");
            let remedy = "either set `runtime` in Podman's containers.conf, or remove runtime.oci-runtime from the \
                 node's configuration and restart the node";
            Err(TrialFailure::new(TrialStep::Start, found, remedy))
        } else if EngineFacts::read(info).is_rootless {
            Ok(Self::Rootless)
        } else {
            Ok(if report.is_remapped { Self::UserNamespace } else { Self::Standard })
        }
    }
}

impl fmt::Display for Isolation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self {
            Self::Standard => "standard containers",
            Self::UserNamespace => "containers in a user namespace",
            Self::Rootless => "rootless containers",
            Self::Sandbox(runtime) => return write!(f, "sandboxes with their own kernel (runtime {runtime})"),
            Self::Refused(problem) => return write!(f, "no containers for other domains, because {problem}"),
        };
        write!(f, "{kind}, which share this machine's kernel")
    }
}

impl TrialFailure {
    fn new(step: TrialStep, found: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self { step, problem: EngineProblem { found: found.into(), remedy: remedy.into() } }
    }

    pub(super) fn not_found(error: EngineError) -> Self {
        if let EngineError::Remote(address) = error {
            let found = format!("DOCKER_HOST is '{address}', but containers need an engine on this machine");
            return Self::new(
                TrialStep::Connection,
                found,
                "set DOCKER_HOST to the engine's socket, in the form unix:///PATH",
            );
        }
        let docker = start_remedy(false);
        let podman = start_remedy(true);
        let remedy = format!("start Docker ({docker}) or Podman ({podman}), or set DOCKER_HOST to unix:///PATH");
        Self::new(TrialStep::Search, "found no container engine", remedy)
    }

    pub(super) fn silent(socket: &Path, error: &str) -> Self {
        let found = format!("the container engine at {} isn't responding ({error})", socket.display());
        Self::new(TrialStep::Connection, found, format!("{READ_LOG}, and restart it"))
    }

    pub(super) fn files(folder: &Path, error: &dyn fmt::Display) -> Self {
        let found = format!("cannot prepare a trial pod in {} ({error})", folder.display());
        Self::new(TrialStep::Start, found, "check the permissions of this folder, and its free space")
    }

    /// Explains the failure of a pod; `runtime` is the configured one, if the pod has used it.
    pub(super) fn of_pod(step: TrialStep, detail: &str, info: &SystemInfo, runtime: Option<&str>) -> Self {
        let is_rootless = EngineFacts::read(info).is_rootless;
        let detail = detail.split_whitespace().collect::<Vec<_>>().join(" ");
        let found = step.failure(&detail);
        if let Some(runtime) = runtime {
            // The same pod has just passed with the engine's default runtime.
            let is_known = info.runtimes.as_ref().is_none_or(|all| all.contains_key(runtime));
            let remedy = if is_known { GVISOR_ARGS } else { "add this runtime to the engine's configuration" };
            let remedy = format!("{remedy}, or change `runtime.oci-runtime` and restart the node");
            return Self::new(step, format!("with runtime.oci-runtime = \"{runtime}\", {found}"), remedy);
        }
        if step == TrialStep::Start
            && let Some(problem) = finding::judge(info)
        {
            return Self { step, problem };
        }
        let remedy = match step {
            TrialStep::Limits => limits_remedy(is_rootless, cgroups::are_unified()).to_owned(),
            // Some runtimes refuse to start a container whose limits they can't apply.
            TrialStep::Start if is_rootless && !cgroups::are_delegated() => limits_remedy(true, cgroups::are_unified()).to_owned(),
            TrialStep::Name | TrialStep::Port | TrialStep::Measurement => {
                format!("check the engine's default runtime: runc and crun work, and {GVISOR_ARGS}")
            }
            TrialStep::File | TrialStep::Write => {
                "check the engine's free space (`docker system df`), and look for denials by SELinux or AppArmor in `journalctl`".to_owned()
            }
            TrialStep::Start | TrialStep::Search | TrialStep::Connection => format!("check that `docker run` or `podman run` works, and {READ_LOG}"),
            TrialStep::Deadline => format!("check the load of this machine, and {READ_LOG}"),
        };
        Self::new(step, found, remedy)
    }
}

impl TrialStep {
    fn failure(self, detail: &str) -> String {
        let failure = match self {
            Self::Limits => return format!("the engine doesn't limit a container's {detail}"),
            Self::Measurement => return format!("the engine can't measure a container's files ({detail})"),
            Self::Search | Self::Connection | Self::Start => "can't start",
            Self::File => "can't read a mounted file",
            Self::Write => "can't write a file",
            Self::Name => "can't reach other workloads by name",
            Self::Port => "can't be reached on its port",
            Self::Deadline => "didn't finish in time",
        };
        format!("a trial pod {failure} ({detail})")
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn failure_with_the_configured_runtime_names_the_setting_and_the_recipe() {
        let info = from_value(json!({ "Runtimes": { "runsc": {} } })).unwrap();
        let text = |step, runtime| TrialFailure::of_pod(step, "two\nlines", &info, Some(runtime)).to_string();
        let dead = text(TrialStep::Port, "runsc");
        assert!(
            ["oci-runtime = \"runsc\"", "(two lines)", "--network=host"].iter().all(|part| dead.contains(part)),
            "{dead}"
        );
        assert!(text(TrialStep::Start, "misspelt").contains("add this runtime"));
    }

    #[test]
    fn isolation_is_what_the_pod_has_seen_and_not_the_name_of_its_runtime() {
        let podman = SystemInfo { default_runtime: Some("/usr/bin/crun".to_owned()), ..SystemInfo::default() };
        let of = |runtime, kernel, is_remapped| {
            let report = Report {
                limits: Default::default(),
                ulimits: Default::default(),
                file: Ok(()),
                data_set: Ok(()),
                write: Ok(()),
                name: Ok(()),
                kernel,
                is_remapped,
                mounts: Ok(Vec::new()),
                devices: Vec::new(),
            };
            Isolation::of(&report, &podman, Some(runtime))
        };
        assert_eq!(of("crun", kernel(), false), Ok(Isolation::Standard));
        assert_eq!(of("crun", kernel(), true), Ok(Isolation::UserNamespace));
        assert_eq!(of("runsc", "Linux version 4.4.0".to_owned(), false), Ok(Isolation::Sandbox("runsc".to_owned())));
        assert!(of("runsc", kernel(), false).unwrap_err().to_string().contains("Podman ignores"));
    }
}
