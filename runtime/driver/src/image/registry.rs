//! The registry that the reference of an image names.

/// The registry of images without one in their reference.
pub const DEFAULT_REGISTRY: &str = "docker.io";

/// Returns the registry in the reference of an image.
pub fn registry_of(image: &str) -> &str {
    // Engines also take a first part with capital letters for a host: names of images have none.
    let marks_host = |c: char| matches!(c, '.' | ':' | 'A'..='Z');
    let is_host = |host: &&str| *host == "localhost" || host.contains(marks_host);
    image.split_once('/').map(|(host, _)| host).filter(is_host).unwrap_or(DEFAULT_REGISTRY)
}

/// Returns the reference of an image with its registry, as Docker would complete it.
pub fn full_name(image: &str) -> String {
    if image.split_once('/').is_some_and(|(first, _)| first == registry_of(image)) {
        image.to_owned()
    } else if image.contains('/') {
        format!("{DEFAULT_REGISTRY}/{image}")
    } else {
        format!("{DEFAULT_REGISTRY}/library/{image}")
    }
}

/// Returns whether two references name the same image, as `nginx` and `docker.io/library/nginx:latest` do.
pub fn is_same_image(one: &str, other: &str) -> bool {
    canonical(one) == canonical(other)
}

fn canonical(image: &str) -> String {
    let on_hub = image.strip_prefix("docker.io/").filter(|name| !name.contains('/'));
    let name = full_name(on_hub.unwrap_or(image));
    let has_version = name.rsplit('/').next().is_some_and(|last| last.contains(':'));
    if has_version { name } else { format!("{name}:latest") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_names_are_those_of_docker_hub() {
        let names = ["nginx:1", "grafana/loki", "lan:5000/web"].map(full_name);
        assert_eq!(names, ["docker.io/library/nginx:1", "docker.io/grafana/loki", "lan:5000/web"]);
    }

    #[test]
    fn spellings_of_one_image_are_the_same() {
        for spelling in ["x:latest", "library/x", "docker.io/x", "docker.io/library/x:latest"] {
            assert!(is_same_image("x", spelling), "{spelling}");
        }
        assert!(is_same_image("lan:5000/x", "lan:5000/x:latest"));
        for other in ["x:1", "x@sha256:00", "a/x", "lan:5000/x"] {
            assert!(!is_same_image("x", other), "{other}");
        }
        assert!(!is_same_image("docker.io/lan.test/x", "lan.test/x"));
    }

    #[test]
    fn registries_are_read_from_references() {
        let images = ["nginx", "library/nginx:1", "ghcr.io/a/web@sha256:00", "localhost/x", "10.0.0.5:5000/x", "LAN/x"];
        let registries = ["docker.io", "docker.io", "ghcr.io", "localhost", "10.0.0.5:5000", "LAN"];
        assert_eq!(images.map(registry_of), registries);
    }
}
