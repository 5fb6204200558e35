//! The parts of pods that applications for Docker Compose rely on. Only providers with the runtime [`COMPOSE`] know them.

use serde::{Deserialize, Serialize};

use super::{Container, File, Pod};

/// The word among the runtimes of offers for nodes that run pods for which [`Pod::needs_compose`] holds.
pub const COMPOSE: &str = "compose";

/// The initial content of a kept volume.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Seed {
    /// Name of the volume.
    pub volume: String,
    /// The source of its files.
    pub from: SeedSource,
}

/// The source of a volume's first files.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum SeedSource {
    /// The files, the owner and the permissions that a container's image has at the path of the mount.
    Image,
    /// These files. They belong to the user of the first container that mounts the volume, or keep their owners if that is root.
    Files(Vec<File>),
}

impl Pod {
    /// Returns whether its provider needs the runtime [`COMPOSE`].
    pub fn needs_compose(&self) -> bool {
        let needs = |container: &Container| container.user_name.is_some() || container.image_check;
        self.open_unready || !self.seeds.is_empty() || self.all_containers().any(needs)
    }

    /// Returns the source of a volume's first files.
    pub fn seed(&self, volume: &str) -> Option<&SeedSource> {
        self.seeds.iter().find(|seed| seed.volume == volume).map(|seed| &seed.from)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    fn pod(container: &str, rest: &str) -> Result<Pod, String> {
        let volumes = r#"[{"name":"data","source":{"kept":{"size":1}}},{"name":"tmp","source":{"empty":{"memory":true,"size":1}}}]"#;
        let text = format!(r#"{{"containers":[{{"name":"a","image":"a"{container}}}],"volumes":{volumes}{rest}}}"#);
        Pod::from_json(&text).map_err(|refusal| refusal.text())
    }

    #[test]
    fn each_part_needs_the_runtime() {
        assert!(!pod("", "").unwrap().needs_compose());
        let seed = r#","seeds":[{"volume":"data","from":"image"}]"#;
        let parts = [(r#","userName":"www:www""#, ""), (r#","imageCheck":true"#, ""), ("", r#","openUnready":true"#)];
        for (container, rest) in parts.into_iter().chain([("", seed)]) {
            assert!(pod(container, rest).unwrap().needs_compose(), "{container}{rest}");
        }
    }

    #[test]
    fn seeds_and_names_of_users_are_checked() {
        let seed = |volume: &str, path: &str| {
            format!(
                r#","seeds":[{{"volume":"{volume}","from":{{"files":[{{"path":"{path}","content":{{"bundled":0}},"mode":420}}]}}}}]"#
            )
        };
        let part = r#","mounts":[{"volume":"data","path":"/a","subPath":"a"}]"#;
        for (container, rest, why) in [
            ("", seed("tmp", "a"), "no persistent volume 'tmp'"),
            ("", seed("data", "../a"), "invalid path"),
            ("", seed("data", "a"), "no values were sent"),
            (part, seed("data", "a"), "the whole volume"),
            (r#","userName":"a b""#, String::new(), "invalid user"),
            (r#","userName":"www","nonRoot":true"#, String::new(), "only one of them"),
        ] {
            let refusal = pod(container, &rest).unwrap_err();
            assert!(refusal.contains(why), "{refusal}");
        }
    }
}
