//! Checks of the container engine.

use std::{
    io::{self, Read as _, Write as _},
    os::unix::net::UnixStream,
    path::Path,
    time::Duration,
};

use containers::{Isolation, TrialFailure, TrialStep};
use daemon::{
    config::{Config, ContainerEngine},
    containers::{RUNTIME, try_engine},
};
use serde_json::Value;

use super::Check;

/// Time for the engine's answer.
const TIMEOUT: Duration = Duration::from_secs(3);
/// The same if it asks a registry.
const REGISTRY_TIMEOUT: Duration = Duration::from_secs(5);

const CONTAINERS: &str = "containers";
const LIMITS: &str = "control-groups";

/// Runs a trial pod, and checks that the engine reaches the registries that it has used.
pub(super) async fn checks(config: Option<&Config>) -> Vec<Check> {
    let Some(config) = config else { return Vec::new() };
    if !config.vfabric.runtimes.iter().any(|runtime| runtime == RUNTIME) {
        return vec![Check::skipped(CONTAINERS, "this node doesn't run containers")];
    }
    if config.runtime.containers == ContainerEngine::Kubernetes {
        return vec![Check::skipped(CONTAINERS, "this node runs containers in a cluster")];
    }
    if config.runtime.containers == ContainerEngine::Apptainer {
        return vec![of_apptainer().await];
    }
    match try_engine(config).await {
        Err(TrialFailure { step: TrialStep::Search | TrialStep::Connection, problem, .. }) => {
            vec![Check::failed(CONTAINERS, problem.found, problem.remedy)]
        }
        trial => {
            let path = containers::find_engine().unwrap_or_default();
            let [containers, limits] = of_trial(trial, &path);
            vec![containers, limits, registries(&path, &config.runtime.registries)]
        }
    }
}

async fn of_apptainer() -> Check {
    match daemon::containers::ApptainerProgram::try_in(&std::env::temp_dir()).await {
        Ok(program) => {
            let remark = if program.has_overlays() { "" } else { "; tasks can't change the files of their images" };
            Check::ok(CONTAINERS, format!("{} ran a trial container{remark}", program.path().display()))
        }
        Err(problem) => Check::failed(CONTAINERS, problem.found, problem.remedy),
    }
}

/// Returns whether the node uses Docker or Podman, and can open its socket.
pub(super) fn is_open(config: &Config) -> bool {
    is_used(config) && containers::find_engine().is_ok_and(|path| containers::open_engine(&path).is_ok())
}

pub(super) fn is_used(config: &Config) -> bool {
    config.runtime.containers == ContainerEngine::Docker
        && config.vfabric.runtimes.iter().any(|runtime| runtime == RUNTIME)
}

fn of_trial(trial: Result<Isolation, TrialFailure>, engine: &Path) -> [Check; 2] {
    let engine = engine.display();
    match trial {
        Ok(Isolation::Refused(problem)) => [
            Check::warning(
                CONTAINERS,
                format!("other domains' containers won't start: {}", problem.found),
                problem.remedy,
            ),
            Check::ok(LIMITS, "the engine limits memory, CPU and processes"),
        ],
        Ok(isolation) => [
            Check::ok(
                CONTAINERS,
                format!("the engine at {engine} ran a trial pod; workloads from other domains run in {isolation}"),
            ),
            Check::ok(LIMITS, "the engine limits memory, CPU and processes"),
        ],
        Err(TrialFailure { step: TrialStep::Limits, problem, .. }) => [
            Check::ok(CONTAINERS, format!("the engine at {engine} responds")),
            Check::failed(LIMITS, problem.found, problem.remedy),
        ],
        Err(TrialFailure { problem, .. }) => [
            Check::failed(CONTAINERS, problem.found, problem.remedy),
            Check::skipped(LIMITS, "the container engine failed to run a trial pod"),
        ],
    }
}

/// Lets the engine ask each registry for an image that it has got from there: it may use a proxy, and other names than this
/// program.
fn registries(engine: &Path, allowed: &[String]) -> Check {
    const ID: &str = "registries";
    let images = match get(engine, "/images/json", TIMEOUT) {
        Ok((_, images)) => images,
        Err(error) => return Check::skipped(ID, format!("cannot list the engine's images: {error}")),
    };
    let used = allowed.iter().filter_map(|registry| Some((registry, image_of(&images, registry)?)));
    let tests: Vec<_> = used
        .map(|(registry, image)| {
            (registry.as_str(), get(engine, &format!("/distribution/{image}/json"), REGISTRY_TIMEOUT))
        })
        .collect();
    if tests.is_empty() {
        return Check::skipped(
            ID,
            "cannot test access to the registries in `runtime.registries`, because no image on this machine comes \
             from any of them",
        );
    }
    let failures: Vec<_> = tests.iter().filter_map(|(registry, test)| Some((*registry, failure(test)?))).collect();
    match &failures[..] {
        [] => Check::ok(ID, tests.iter().map(|(registry, _)| *registry).collect::<Vec<_>>().join(", ")),
        [(registry, reason), ..] => {
            let remedy = "check the engine's DNS and proxy: `docker pull IMAGE` shows the same error";
            Check::warning(ID, format!("the container engine can't reach {registry}: {reason}"), remedy)
        }
    }
}

/// Returns an image that the engine has got from a registry.
fn image_of<'a>(images: &'a Value, registry: &str) -> Option<&'a str> {
    let digests = images.as_array()?.iter().filter_map(|image| image["RepoDigests"].as_array()).flatten();
    digests.filter_map(Value::as_str).find(|image| driver::image::registry_of(image) == registry)
}

/// Returns why a registry can't be reached. If it refuses the request, it is there.
fn failure(test: &io::Result<(u16, Value)>) -> Option<String> {
    match test {
        Ok((500.., response)) => Some(response["message"].as_str().unwrap_or("it failed").to_owned()),
        Ok(_) => None,
        Err(error) => Some(error.to_string()),
    }
}

/// Returns the status and the body of the engine's response.
fn get(engine: &Path, path: &str, timeout: Duration) -> io::Result<(u16, Value)> {
    let mut stream = UnixStream::connect(engine)?;
    stream.set_read_timeout(Some(timeout))?;
    stream.write_all(format!("GET {path} HTTP/1.0\r\nHost: localhost\r\n\r\n").as_bytes())?;
    let mut response = Vec::new();
    stream.read_to_end(&mut response)?;
    // Engines send about ten.
    let mut headers = [httparse::EMPTY_HEADER; 64];
    let mut head = httparse::Response::new(&mut headers);
    match (head.parse(&response), head.code) {
        (Ok(httparse::Status::Complete(length)), Some(status)) => {
            Ok((status, serde_json::from_slice(&response[length..])?))
        }
        _ => Err(io::ErrorKind::InvalidData.into()),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_registry_is_unreachable_if_the_engine_says_so() {
        let images = json!([
            { "RepoDigests": null },
            { "RepoDigests": ["127.0.0.1:5000/team/hello@sha256:01a9"] },
            { "RepoDigests": ["nginx@sha256:72a1"] },
        ]);
        assert_eq!(image_of(&images, "docker.io"), Some("nginx@sha256:72a1"));
        assert_eq!(image_of(&images, "ghcr.io"), None);
        let response = |status, message: &str| failure(&Ok((status, json!({ "message": message }))));
        assert_eq!(response(500, "connection refused").as_deref(), Some("connection refused"));
        assert_eq!(response(404, "manifest unknown"), None);
    }
}
