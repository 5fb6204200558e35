//! Finds registry logins where Docker and Podman keep them. Messages never quote a file or a helper, which may contain passwords.

use std::{
    collections::{BTreeMap, BTreeSet},
    env, fs,
    path::PathBuf,
    process::Stdio,
    time::Duration,
};

use anyhow::{Context as _, ensure};
use driver::image::registry_of;
use serde_json::{Value, json};
use tokio::{io::AsyncWriteExt as _, process::Command, time::timeout};

/// The names of Docker Hub, and the address under which Docker stores its login.
const HUB_NAMES: [&str; 3] = ["docker.io", "index.docker.io", "registry-1.docker.io"];
const HUB_ADDRESS: &str = "https://index.docker.io/v1/";
/// The fields that make an entry a login. With a helper, Docker leaves empty entries in its file.
const SECRETS: [&str; 4] = ["auth", "password", "identitytoken", "registrytoken"];
/// Enough for a helper that asks a cloud service. One that waits for a locked keyring may never respond.
const HELPER_TIMEOUT: Duration = Duration::from_secs(10);

/// The user's logins.
#[derive(Default)]
pub(super) struct Keychain {
    /// In the order of their precedence.
    files: Vec<PathBuf>,
    /// The responses of helpers, by helper and address.
    responses: BTreeMap<(String, String), Option<Value>>,
    pub(super) problems: BTreeSet<String>,
}

impl Keychain {
    pub(super) fn of_user() -> Self {
        let path = |name| env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
        let at_home = |folder| Some(env::home_dir()?.join(folder));
        let in_session = path("XDG_RUNTIME_DIR").map_or_else(
            || format!("/run/containers/{}/auth.json", rustix::process::getuid().as_raw()).into(),
            |folder| folder.join("containers/auth.json"),
        );
        let files = [
            path("REGISTRY_AUTH_FILE"),
            path("DOCKER_CONFIG").or_else(|| at_home(".docker")).map(|folder| folder.join("config.json")),
            Some(in_session),
            path("XDG_CONFIG_HOME").or_else(|| at_home(".config")).map(|folder| folder.join("containers/auth.json")),
        ];
        Self { files: files.into_iter().flatten().collect(), ..Self::default() }
    }

    /// Returns a `config.json` that contains only the login for an image.
    pub(super) async fn find(&mut self, image: &str) -> Option<Value> {
        let registry = registry_of(image);
        let address = if HUB_NAMES.contains(&registry) { HUB_ADDRESS } else { registry };
        for file in self.files.clone() {
            let Ok(bytes) = fs::read(&file) else { continue };
            let Ok(config) = serde_json::from_slice::<Value>(&bytes) else {
                self.problems.insert(format!("ignoring the logins in {}, which isn't valid JSON", file.display()));
                continue;
            };
            let from_helper = match helper(&config, image) {
                Some(name) => self.ask_once(name, address).await,
                None => None,
            };
            if let Some(login) = from_helper.as_ref().or_else(|| entry(&config["auths"], image, has_secret)) {
                return Some(json!({ "auths": { address: login } }));
            }
        }
        None
    }

    async fn ask_once(&mut self, helper: &str, address: &str) -> Option<Value> {
        let key = (helper.to_owned(), address.to_owned());
        if let Some(known) = self.responses.get(&key) {
            return known.clone();
        }
        let program = format!("docker-credential-{helper}");
        let login = ask(Command::new(&program).arg("get"), address, HELPER_TIMEOUT).await.unwrap_or_else(|error| {
            self.problems.insert(format!("continuing without a login for {address} from {program}: {error:#}"));
            None
        });
        self.responses.insert(key, login.clone());
        login
    }
}

fn helper<'a>(config: &'a Value, image: &str) -> Option<&'a str> {
    let name = entry(&config["credHelpers"], image, Value::is_string).unwrap_or(&config["credsStore"]);
    name.as_str().filter(|name| !name.is_empty())
}

fn has_secret(login: &Value) -> bool {
    SECRETS.iter().any(|field| login[field].as_str().is_some_and(|secret| !secret.is_empty()))
}

/// Returns the most specific entry for an image. Docker's keys are hosts or URLs, and Podman's may name a namespace.
fn entry<'a>(entries: &'a Value, image: &str, is_usable: fn(&Value) -> bool) -> Option<&'a Value> {
    let registry = registry_of(image);
    let name = image.strip_prefix(&format!("{registry}/")).unwrap_or(image).split([':', '@']).next()?;
    let rank = |key: &str| {
        let url = key.split_once("://").map(|(_, rest)| rest);
        let address = url.unwrap_or(key).trim_end_matches('/');
        let (host, path) = address.split_once('/').unwrap_or((address, ""));
        let is_whole = matches!(path, "" | "v1" | "v2");
        let is_hub = HUB_NAMES.contains(&host) && HUB_NAMES.contains(&registry);
        // Below the address of Docker Hub, Docker keeps tokens for the user's account.
        let covers = if url.is_some() { !is_hub } else { format!("{name}/").starts_with(&format!("{path}/")) };
        ((is_hub || host == registry) && (is_whole || covers)).then_some(if url.is_some() { 0 } else { 1 + path.len() })
    };
    let usable = entries.as_object()?.iter().filter(|(_, value)| is_usable(value));
    usable.filter_map(|(key, value)| Some((rank(key)?, value))).max_by_key(|(rank, _)| *rank).map(|(_, value)| value)
}

/// Runs a credential helper, and returns its login as an entry of `auths`. The crate `docker_credential` has no deadline, so a
/// locked keychain would block the command forever.
async fn ask(helper: &mut Command, address: &str, limit: Duration) -> anyhow::Result<Option<Value>> {
    let run = async {
        let mut child =
            helper.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).kill_on_drop(true).spawn()?;
        if let Some(mut input) = child.stdin.take() {
            // A helper with a single login needn't read the address.
            let _ = input.write_all(address.as_bytes()).await;
        }
        child.wait_with_output().await
    };
    let output = timeout(limit, run).await.ok().with_context(|| format!("it didn't respond within {limit:?}"))??;
    if output.stdout.starts_with(b"credentials not found") {
        return Ok(None);
    }
    ensure!(output.status.success(), "it failed ({})", output.status);
    let response: Value = serde_json::from_slice(&output.stdout).ok().context("its response isn't valid JSON")?;
    let user = &response["Username"];
    let secret = &response["Secret"];
    let login = if user == "<token>" {
        json!({ "identitytoken": secret })
    } else {
        json!({ "username": user, "password": secret })
    };
    Ok(Some(login).filter(has_secret))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn image_gets_only_the_login_of_its_registry_and_namespace() {
        let keys =
            [HUB_ADDRESS, "https://index.docker.io/v1/refresh-token", "quay.io", "quay.io/team", "http://lan:5000/x"];
        let auths: Value = keys.into_iter().map(|key| (key, json!({ "auth": key }))).collect();
        for (image, key) in [
            ("nginx:1", Some(HUB_ADDRESS)),
            ("registry-1.docker.io/a/b", Some(HUB_ADDRESS)),
            ("quay.io/team/web:1", Some("quay.io/team")),
            ("quay.io/teams/web", Some("quay.io")),
            ("lan:5000/web@sha256:00", Some("http://lan:5000/x")),
            ("lan:5001/web", None),
            ("quay.io.example/web", None),
        ] {
            assert_eq!(entry(&auths, image, has_secret).and_then(|entry| entry["auth"].as_str()), key, "{image}");
        }
    }

    #[test]
    fn helper_of_a_registry_overrides_the_store() {
        let config = json!({ "credsStore": "pass", "credHelpers": { "a.example": "cloud", "b.example": "" } });
        assert_eq!(
            ["a.example/x", "b.example/x", "x"].map(|image| helper(&config, image)),
            [Some("cloud"), None, Some("pass")]
        );
    }

    #[tokio::test]
    async fn broken_files_and_helpers_are_skipped() {
        let folder = tempfile::tempdir().unwrap();
        let texts =
            ["{", r#"{"credsStore":"no-such","auths":{"docker.io":{}}}"#, r#"{"auths":{"docker.io":{"auth":"a"}}}"#];
        let files = ["a", "b", "c"].map(|name| folder.path().join(name));
        files.iter().zip(texts).for_each(|(file, text)| fs::write(file, text).unwrap());
        let mut keychain = Keychain { files: files.into(), ..Keychain::default() };
        assert_eq!(keychain.find("nginx").await, Some(json!({ "auths": { HUB_ADDRESS: { "auth": "a" } } })));
        assert_eq!(keychain.problems.len(), 2);
    }

    #[tokio::test]
    async fn helper_returns_a_password_or_a_token_within_a_deadline() {
        let run = async |script: &str, limit| ask(Command::new("sh").args(["-c", script]), "lan", limit).await;
        let login = async |script: &str| run(script, Duration::MAX).await.unwrap();
        let script = |user| format!(r#"printf '{{"Username":"{user}","Secret":"%s"}}' "$(cat)""#);
        assert_eq!(login(&script("ann")).await, Some(json!({ "username": "ann", "password": "lan" })));
        assert_eq!(login(&script("<token>")).await, Some(json!({ "identitytoken": "lan" })));
        assert_eq!(login("echo credentials not found in native keychain; exit 1").await, None);
        assert!(run("exec tail -f /dev/null", Duration::ZERO).await.is_err());
    }
}
