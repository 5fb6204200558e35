//! Calls the user's `docker` or `podman` program, which knows the user's contexts, logins and builders.

use std::{
    collections::BTreeMap,
    env,
    io::{Seek as _, Write as _},
    process::{Child, Stdio},
    time::Duration,
};

use anyhow::{Context as _, bail, ensure};
use compose::Build;
use orchestrator::local_images::library_name;
use serde::{Deserialize, de::IgnoredAny};
use tokio::{process::Command, time::error::Elapsed};

use super::oci::{self, Descriptor};
use crate::{Client, Reporter, events::Event, text::Cell as _};

/// The variable that names the program.
const PROGRAM: &str = "TOMBOLO_DOCKER";
/// Long enough for an engine that starts on demand.
const QUERY_TIMEOUT: Duration = Duration::from_secs(20);
/// The index of a build for one platform has about 860 bytes. Those of Docker Hub's official images are several times larger.
const MAX_BUILT_INDEX: u64 = 1024;
/// The label that Podman gives its builds.
const BUILDAH_LABEL: &str = "io.buildah.version";

#[derive(Clone)]
pub(super) struct Engine(String);

/// An image in an engine.
#[derive(Clone)]
pub struct Image {
    engine: Engine,
    pub(super) name: String,
    /// The digest of its configuration or, in containerd's image store, of its manifest.
    pub(super) id: String,
    /// Whether the engine has built, loaded or tagged it, rather than pulled it under this name.
    pub(super) is_unpublished: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Inspected {
    id: String,
    repo_tags: Option<Vec<String>>,
    repo_digests: Option<Vec<String>>,
    identity: Option<Identity>,
    /// Only set in the containerd image store.
    descriptor: Option<Descriptor>,
    /// Only Podman has them at this level.
    labels: Option<BTreeMap<String, IgnoredAny>>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Identity {
    build: Vec<IgnoredAny>,
    pull: Vec<Pull>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Pull {
    /// Its full name, such as `docker.io/library/nginx`.
    repository: String,
}

impl Pull {
    /// Returns whether the image is known to come from elsewhere than this repository.
    fn is_from_other_than(&self, name: &str) -> bool {
        !self.repository.is_empty() && familiar_name(&self.repository).0 != name
    }
}

impl Inspected {
    /// Returns whether the image has this name without having been pulled under it.
    fn is_unpublished(&self, name: &str) -> bool {
        let name = familiar_name(name);
        // Engines also find images by the start of their ids, and Podman by the end of their names.
        let has_name = self.repo_tags.iter().flatten().any(|tag| familiar_name(tag) == name);
        let repositories = self.repo_digests.iter().flatten().filter_map(|digest| digest.split('@').next());
        let digests = repositories
            .filter(|repository| !repository.starts_with("localhost/") && familiar_name(repository).0 == name.0)
            .count();
        // Podman gives a digest to its builds, too. An image that it has pulled from an index has two.
        let is_podman_build = digests == 1 && self.labels.iter().any(|labels| labels.contains_key(BUILDAH_LABEL));
        has_name && (digests == 0 || is_podman_build || self.looks_local(&name.0))
    }

    /// In the containerd image store, all images have digests, and Docker 28 doesn't record their origin.
    fn looks_local(&self, repository: &str) -> bool {
        match (&self.identity, &self.descriptor) {
            (Some(Identity { build, .. }), _) if !build.is_empty() => true,
            (Some(Identity { pull, .. }), _) if !pull.is_empty() => {
                pull.iter().all(|pull| pull.is_from_other_than(repository))
            }
            (_, Some(root)) if root.media_type == oci::INDEX => root.size <= MAX_BUILT_INDEX,
            (_, Some(root)) => root.media_type != oci::DOCKER_INDEX,
            (_, None) => false,
        }
    }
}

/// Returns the repository and the tag of an image, without the parts that mean Docker Hub.
fn familiar_name(image: &str) -> (String, &str) {
    library_name(image.trim_prefix("index.docker.io/").trim_prefix("docker.io/").trim_prefix("library/"))
}

impl Engine {
    /// Returns the installed programs in order of preference.
    pub(super) fn installed() -> Vec<Self> {
        let variable = |name| env::var(name).ok().filter(|value| !value.is_empty());
        if let Some(program) = variable(PROGRAM) {
            return vec![Self(program)];
        }
        // With DOCKER_HOST, the user has chosen an engine.
        let most = if variable("DOCKER_HOST").is_some() { 1 } else { 2 };
        let installed = ["docker", "podman"].into_iter().filter(|name| which::which(name).is_ok());
        installed.take(most).map(|name| Self(name.to_owned())).collect()
    }

    /// Returns the result of the first engine that succeeds.
    async fn first<T>(attempt: impl AsyncFn(Self) -> anyhow::Result<T>) -> anyhow::Result<T> {
        let mut errors = Vec::new();
        for engine in Self::installed() {
            match attempt(engine).await {
                Ok(result) => return Ok(result),
                Err(error) => errors.push(format!("{error:#}")),
            }
        }
        ensure!(!errors.is_empty(), "neither docker nor podman is installed: install one of them");
        bail!("{}", errors.join("; "))
    }

    pub(super) async fn running() -> anyhow::Result<Self> {
        let found = Self::first(async |engine| engine.query(&["version"]).await.map(|_| engine.clone())).await;
        found.context("building an image needs a running Docker or Podman on this machine")
    }

    async fn query(&self, args: &[&str]) -> anyhow::Result<Vec<u8>> {
        let program = &self.0;
        let output = Command::new(program).args(args).stdin(Stdio::null()).kill_on_drop(true).output();
        let output =
            tokio::time::timeout(QUERY_TIMEOUT, output).await.with_context(|| format!("{program} isn't responding"))?;
        let output = output.with_context(|| format!("cannot run {program}"))?;
        ensure!(output.status.success(), "{program}: {}", String::from_utf8_lossy(&output.stderr).trim().cell());
        Ok(output.stdout)
    }

    async fn inspect(&self, name: &str) -> anyhow::Result<Image> {
        let output = self.query(&["image", "inspect", "--", name]).await?;
        let [found]: [Inspected; 1] =
            serde_json::from_slice(&output).with_context(|| format!("cannot read the output of {}", self.0))?;
        Ok(Image {
            engine: self.clone(),
            name: name.to_owned(),
            is_unpublished: found.is_unpublished(name),
            id: found.id,
        })
    }

    /// Builds an image for the providers' `platform`, unless the user has chosen one.
    pub(super) async fn build(&self, client: &Client, build: &Build, platform: Option<&str>) -> anyhow::Result<Image> {
        let program = &self.0;
        let image = build.image.cell();
        let is_chosen = build.has_platform || env::var_os("DOCKER_DEFAULT_PLATFORM").is_some();
        let platform = platform.filter(|_| !is_chosen);
        let target = platform.map_or(String::new(), |platform| format!(" for {}", platform.cell()));
        client.step(&format!("building {image} with {program}{target}"));
        let mut command = Command::new(program);
        command.arg("build").arg(format!("--tag={}", build.image)).args(&build.options);
        command.args(platform.map(|platform| format!("--platform={platform}")));
        // Other builders keep the result in their cache.
        command.args(env::var_os("BUILDX_BUILDER").map(|_| "--load"));
        // Podman's default format drops HEALTHCHECK and SHELL.
        command.arg("--").arg(&build.context).envs(&build.secrets).env("BUILDAH_FORMAT", "docker");
        command.stdin(Stdio::null()).stdout(client.reporter.build_output()).kill_on_drop(true);
        if let Some(text) = &build.inline {
            let mut file = tempfile::tempfile().context("cannot create a temporary Dockerfile")?;
            file.write_all(text.as_bytes()).and_then(|()| file.rewind())?;
            command.stdin(file);
        }
        let status = command.status().await.with_context(|| format!("cannot run {program}"))?;
        ensure!(
            status.success(),
            "the build of {image}{target} failed, so nothing was submitted: see {program}'s output above"
        );
        self.inspect(&build.image).await
    }
}

impl Image {
    /// Starts writing the image to a pipe. It uses the id, since another build may move the name.
    pub(super) fn save(&self) -> anyhow::Result<Child> {
        let mut command = std::process::Command::new(&self.engine.0);
        command.args(["save", "--", &self.id]).stdin(Stdio::null()).stdout(Stdio::piped());
        command.spawn().with_context(|| format!("cannot run {}", self.engine.0))
    }
}

/// Returns an image that the user has asked for.
pub(super) async fn require(name: &str) -> anyhow::Result<Image> {
    let found = Engine::first(async |engine| engine.inspect(name).await).await;
    found.with_context(|| format!("cannot find the image {} on this machine", name.cell()))
}

/// Returns the image with this name in the first engine that has it. Most users of registry images have no engine at all.
pub(super) async fn find(name: &str, reporter: &dyn Reporter) -> Option<Image> {
    for engine in Engine::installed() {
        match engine.inspect(name).await {
            Ok(image) => return Some(image),
            Err(error) if error.is::<Elapsed>() => {
                let note = format!("cannot check whether {} is a local image: {error}", name.cell());
                reporter.report(Event::Note(&note));
            }
            Err(_) => {}
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn builds_in_the_containerd_store_have_a_single_platform() {
        for (kind, size, is_built) in [
            (oci::INDEX, 855, true),
            (oci::MANIFEST, 3000, true),
            (oci::INDEX, 9000, false),
            (oci::DOCKER_INDEX, 700, false),
        ] {
            let root = json!({"mediaType": kind, "digest": "sha256:0", "size": size});
            let image =
                json!({"Id": "0", "RepoTags": ["app:latest"], "RepoDigests": ["app@sha256:0"], "Descriptor": root});
            assert_eq!(Inspected::deserialize(&image).unwrap().is_unpublished("app"), is_built, "{image}");
        }
    }

    #[test]
    fn builds_are_found_under_any_name() {
        let podman = json!({BUILDAH_LABEL: "1"});
        for (typed, tag, digests, labels, is_unpublished) in [
            ("lab/model", "lab/model:latest", &[][..], &json!(null), true),
            ("docker.io/lab/model", "lab/model:latest", &[], &json!(null), true),
            ("lab/model", "lab/model:latest", &["lab/model@sha256:0"], &json!(null), false),
            ("lan:5000/model:1", "lan:5000/model:1", &[], &json!(null), true),
            ("lan:5000/model:1", "lan:5000/model:1", &["lan:5000/model@sha256:0"], &json!(null), false),
            ("lan/model:1", "lan/model:1", &["lan/model@sha256:0"], &podman, true),
            ("lan/model:1", "lan/model:1", &["lan/model@sha256:0", "lan/model@sha256:1"], &podman, false),
        ] {
            let image = json!({"Id": "0", "RepoTags": [tag], "RepoDigests": digests, "Labels": labels});
            assert_eq!(Inspected::deserialize(&image).unwrap().is_unpublished(typed), is_unpublished, "{image}");
        }
    }

    #[test]
    fn pulled_images_are_left_to_their_registry() {
        for (tag, digest, identity, is_unpublished) in [
            ("app:latest", "ghcr.io/me/app@sha256:0", json!(null), true),
            ("app:latest", "app@sha256:0", json!(null), false),
            ("app:latest", "app@sha256:0", json!({"Build": [{}]}), true),
            ("app:latest", "app@sha256:0", json!({"Pull": [{}]}), false),
            ("app:latest", "app@sha256:0", json!({"Pull": [{"Repository": "docker.io/library/app"}]}), false),
            ("app:latest", "app@sha256:0", json!({"Pull": [{"Repository": "ghcr.io/me/app"}]}), true),
            ("localhost/app:latest", "localhost/app@sha256:0", json!(null), true),
            ("docker.io/library/app:latest", "docker.io/library/app@sha256:0", json!(null), false),
            ("other:latest", "", json!(null), false),
        ] {
            let image = json!({"Id": "0", "RepoTags": [tag], "RepoDigests": [digest], "Identity": identity});
            assert_eq!(Inspected::deserialize(&image).unwrap().is_unpublished("app"), is_unpublished, "{image}");
        }
    }
}
