//! Names the engines and runtimes of this machine whose versions have known ways out of a container.
//!
//! Distributions backport fixes without changing these versions, so a match is only a warning.

use std::{process::Stdio, time::Duration};

use daemon::{
    config::{Config, ContainerEngine},
    containers::{ApptainerProgram, RUNTIME},
};
use rear_proto::gpu::Version;
use tokio::{process::Command, time::timeout};

use super::{Check, engine};

const ID: &str = "known-escapes";
/// Time for a program to print its version. It may be on a slow shared disk.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The latest known escape of a program. A version with its fix also has the fixes of earlier ones.
struct Escape {
    program: &'static str,
    /// The names under which an engine lists the program, or the names of its executable.
    names: &'static [&'static str],
    advisory: &'static str,
    effect: &'static str,
    /// The first version with the fix in each release series, oldest first. Series after the last one have it, too.
    fixed_in: &'static [&'static str],
}

/// From the programs' release notes and CVE records, as of January 2027.
const ESCAPES: [Escape; 6] = [
    Escape {
        program: "Docker",
        names: &["Engine"],
        advisory: "CVE-2026-135124",
        effect: "a copy into a container can change this machine's files",
        fixed_in: &["29.10.1"],
    },
    Escape {
        program: "Podman",
        names: &["Podman Engine"],
        advisory: "CVE-2025-11395, CVE-2026-94603",
        effect: "a crafted image can overwrite this machine's files, or turn off its container's isolation",
        fixed_in: &["5.8.8", "6.1.3"],
    },
    Escape {
        program: "runc",
        names: &["runc", "OCI Runtime (runc)"],
        advisory: "CVE-2026-151720",
        effect: "containers that share a volume can make it read or write this machine's files",
        fixed_in: &["1.4.5", "1.5.4", "1.6.1"],
    },
    Escape {
        program: "crun",
        names: &["crun", "OCI Runtime (crun)"],
        advisory: "CVE-2026-133553",
        effect: "containers that share a volume can make it overwrite this machine's files",
        fixed_in: &["1.32"],
    },
    Escape {
        program: "NVIDIA Container Toolkit",
        names: &["nvidia-ctk"],
        advisory: "CVE-2026-24260",
        effect: "a race condition can let an attacker run code and gain privileges",
        fixed_in: &["1.19.1"],
    },
    Escape {
        program: "Apptainer",
        names: &["apptainer"],
        advisory: "GHSA-52rx-ccm8-39xv",
        effect: "local users can gain privileges if it is installed set-user-ID, with /etc/subuid set up",
        fixed_in: &["1.6.1"],
    },
];

pub(super) async fn checks(config: Option<&Config>) -> Vec<Check> {
    let Some(config) = config else { return Vec::new() };
    let has_containers = config.vfabric.runtimes.iter().any(|runtime| runtime == RUNTIME);
    let mut programs = Vec::new();
    if engine::is_open(config) {
        programs = timeout(TIMEOUT, containers::engine_versions()).await.unwrap_or_default();
        programs.extend(ask_version("nvidia-ctk").await);
    } else if has_containers
        && config.runtime.containers == ContainerEngine::Apptainer
        && ApptainerProgram::locate().is_some_and(|path| path.ends_with("apptainer"))
    {
        programs.extend(ask_version("apptainer").await);
    }
    judge(&programs)
}

/// Returns the name of an installed program, with its output for `--version`.
async fn ask_version(name: &str) -> Option<(String, String)> {
    let running = Command::new(name).arg("--version").stdin(Stdio::null()).kill_on_drop(true).output();
    let output = timeout(TIMEOUT, running).await.ok()?.ok()?;
    Some((name.to_owned(), String::from_utf8_lossy(&output.stdout).into_owned()))
}

/// Judges programs by their names and the texts with their versions.
fn judge(programs: &[(String, String)]) -> Vec<Check> {
    let mut checks = Vec::new();
    let mut fixed = Vec::new();
    for (name, text) in programs {
        let Some(escape) = ESCAPES.iter().find(|escape| escape.names.contains(&name.as_str())) else { continue };
        let Escape { program, advisory, effect, fixed_in, .. } = escape;
        match version_in(text) {
            None => checks.push(Check::skipped(ID, format!("cannot tell the version of {program}"))),
            Some(version) if escape.is_fixed_in(&version) => fixed.push(format!("{program} {version}")),
            Some(version) => {
                let found = format!("{program} {version} has a known vulnerability: {effect} ({advisory})");
                let remedy = format!(
                    "before you lend to people you don't trust, update it (fixed in {}), or check that your \
                     distribution has backported the fix",
                    fixed_in.join(", ")
                );
                checks.push(Check::warning(ID, found, remedy));
            }
        }
    }
    if !fixed.is_empty() {
        checks.push(Check::ok(ID, format!("this version of Tombolo knows of no escape from {}", fixed.join(", "))));
    }
    checks
}

/// Returns the first version in a text such as `runc version 1.1.5+ds1`.
fn version_in(text: &str) -> Option<Version> {
    let numbers = text.lines().next()?.split(|c: char| !c.is_ascii_digit() && c != '.');
    numbers.filter(|number| number.contains('.')).find_map(|number| number.trim_end_matches('.').parse().ok())
}

impl Escape {
    fn is_fixed_in(&self, version: &Version) -> bool {
        let numbers = version.numbers();
        let fixes: Vec<_> = self.fixed_in.iter().filter_map(|fix| version_in(fix)).map(|fix| fix.numbers()).collect();
        let has_fix_of_series = fixes.iter().any(|fix| numbers.get(..2) == fix.get(..2) && numbers >= *fix);
        has_fix_of_series || fixes.last().is_some_and(|latest| numbers >= *latest)
    }
}

#[cfg(test)]
mod tests {
    use daemon::api::schema::Outcome;

    use super::*;

    #[test]
    fn only_versions_without_the_fix_of_their_series_get_a_warning() {
        for (name, text, outcome) in [
            ("Engine", "20.10.24+dfsg1", Outcome::Warning),
            ("Engine", "29.10.2", Outcome::Ok),
            ("Engine", "dev", Outcome::Skipped),
            ("Podman Engine", "5.8.8", Outcome::Ok),
            ("Podman Engine", "6.0.0-dev", Outcome::Warning),
            ("Podman Engine", "7.0.0", Outcome::Ok),
            ("OCI Runtime (runc)", "runc version 1.1.5+ds1\nspec: 1.0.2-dev", Outcome::Warning),
            ("runc", "1.5.3", Outcome::Warning),
            ("runc", "1.4.5", Outcome::Ok),
            ("OCI Runtime (crun)", "crun version 1.9", Outcome::Warning),
            ("OCI Runtime (crun)", "crun version 1.32", Outcome::Ok),
            ("nvidia-ctk", "NVIDIA Container Toolkit CLI version 1.17.8\ncommit: f202", Outcome::Warning),
            ("apptainer", "apptainer version 1.6.1-1.el9", Outcome::Ok),
        ] {
            let checks = judge(&[(name.to_owned(), text.to_owned()), ("Conmon".to_owned(), "2.1.6".to_owned())]);
            assert_eq!(checks.iter().map(|check| check.result).collect::<Vec<_>>(), [outcome], "{name} {text}");
        }
    }
}
