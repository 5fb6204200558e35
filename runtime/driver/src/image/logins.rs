//! Credentials for registries, from the pull secrets of a pod and the logins of its borrower.

use std::collections::BTreeMap;

use base64::Engine as _;
use serde::Deserialize;

use super::registry::{DEFAULT_REGISTRY, registry_of};

/// The credentials for one registry.
#[derive(Clone, Default)]
pub struct Login {
    /// The registry, as the entry names it.
    pub address: String,
    /// The name of the user.
    pub username: Option<String>,
    /// The password of the user.
    pub password: Option<String>,
    /// A token for which the registry issues tokens for access.
    pub identity_token: Option<String>,
    /// A token for access.
    pub registry_token: Option<String>,
}

/// Credentials for registries, in the format of Docker's `config.json`.
#[derive(Deserialize)]
struct DockerConfig {
    auths: BTreeMap<String, Entry>,
}

#[derive(Deserialize)]
struct Entry {
    username: Option<String>,
    password: Option<String>,
    /// User name and password, separated by a colon, in Base64.
    auth: Option<String>,
    identitytoken: Option<String>,
    registrytoken: Option<String>,
}

/// Returns the credentials that are meant for an image, in the order in which kubelets try them: an address may have a path
/// (`registry.example/team`), and the longest one comes first.
pub fn logins(image: &str, files: &[Vec<u8>]) -> Vec<Login> {
    let configs = files.iter().filter_map(|file| serde_json::from_slice::<DockerConfig>(file).ok());
    let mut logins: Vec<_> =
        configs.flat_map(|config| config.auths).filter(|(address, _)| is_for(address, image)).collect();
    logins.sort_by_key(|(address, _)| std::cmp::Reverse(without_scheme(address).len()));
    logins.into_iter().map(|(address, login)| login.with_address(address)).collect()
}

impl Entry {
    fn with_address(self, address: String) -> Login {
        // Podman refuses a token that comes with a user name, as those of Azure do.
        if let identity_token @ Some(_) = self.identitytoken.filter(|token| !token.is_empty()) {
            return Login { identity_token, address, ..Login::default() };
        }
        let decoded = self.auth.and_then(|auth| base64::engine::general_purpose::STANDARD.decode(auth.trim()).ok());
        let decoded = decoded.and_then(|pair| String::from_utf8(pair).ok());
        let pair = decoded.as_deref().and_then(|pair| pair.split_once(':'));
        Login {
            username: self.username.or_else(|| Some(pair?.0.to_owned())),
            password: self.password.or_else(|| Some(pair?.1.to_owned())),
            registry_token: self.registrytoken,
            identity_token: None,
            address,
        }
    }
}

/// Returns whether the address of an entry is that of an image's registry, or of a folder there. A `*` stands for a part of
/// the host's name, as in `*.dkr.ecr.eu-west-1.amazonaws.com`.
fn is_for(address: &str, image: &str) -> bool {
    let (host, path) = without_scheme(address).split_once('/').unwrap_or((without_scheme(address), ""));
    // These paths name the version of the registry's protocol.
    let path = path.trim_end_matches('/');
    let path = if matches!(path, "v1" | "v2") { "" } else { path };
    let canonical =
        |host| if matches!(host, "index.docker.io" | "registry-1.docker.io") { DEFAULT_REGISTRY } else { host };
    let registry = registry_of(image);
    let name = image.strip_prefix(registry).map_or(image, |rest| rest.trim_start_matches('/'));
    let of_entry = canonical(host).split('.');
    let of_image = canonical(registry).split('.');
    of_entry.clone().count() == of_image.clone().count()
        && of_entry.zip(of_image).all(|(pattern, part)| is_like(pattern, part))
        && name.starts_with(path)
}

/// Returns whether a part of a host's name fits a pattern with at most one `*`.
fn is_like(pattern: &str, part: &str) -> bool {
    match pattern.split_once('*') {
        None => pattern == part,
        Some((start, end)) => part.len() >= start.len() + end.len() && part.starts_with(start) && part.ends_with(end),
    }
}

fn without_scheme(address: &str) -> &str {
    address.split_once("://").map_or(address, |(_, rest)| rest)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use serde_json::json;

    use super::*;

    #[test]
    fn credentials_are_those_of_the_images_registry() {
        let hub = br#"{"auths":{"https://index.docker.io/v1/":{"auth":"YW5uOnNlY3JldDox"}}}"#.to_vec();
        let own = br#"{"auths":{"registry:5000":{"username":"bob","password":"pass"}}}"#.to_vec();
        let login = |image: &str| {
            let found = logins(image, &[b"{}".to_vec(), hub.clone(), own.clone()]).into_iter().next()?;
            Some((found.username.unwrap(), found.password.unwrap()))
        };
        assert_eq!(login("nginx"), Some(("ann".into(), "secret:1".into())));
        assert_eq!(login("registry:5000/web"), Some(("bob".into(), "pass".into())));
        assert_eq!(login("ghcr.io/a/web"), None);
        assert_eq!(login("index.docker.io/a/web"), login("nginx"));
        let token = br#"{"auths":{"a.example":{"auth":"MDo=","identitytoken":"t"}}}"#.to_vec();
        let found = logins("a.example/web", &[token]).remove(0);
        assert_eq!((found.username, found.identity_token.as_deref()), (None, Some("t")));
    }

    #[test]
    fn the_entry_with_the_longest_path_comes_first() {
        let login = |name: &str| json!({ "username": name, "password": "" });
        let auths = json!({ "auths": {
            "registry.example": login("everything"),
            "https://registry.example/group": login("group"),
            "registry.example/other": login("other"),
            "*.registry.example": login("regions"),
        }});
        let names = |image: &str| {
            let found = logins(image, &[serde_json::to_vec(&auths).unwrap()]);
            found.into_iter().map(|login| login.username.unwrap()).collect::<Vec<_>>()
        };
        assert_eq!(names("registry.example/group/web:1"), ["group", "everything"]);
        assert_eq!(names("registry.example/web"), ["everything"]);
        assert_eq!(names("eu.registry.example/web"), ["regions"]);
        assert_eq!(names("a.eu.registry.example/web"), [""; 0]);
    }
}
