//! Adds containers to the configuration file of an existing node, and keeps the rest of its text.

use rear_proto::Kind;

use super::super::Config;
use crate::config::RUNTIME;

/// Returns the text of a configuration with which a node also runs containers, and offers to run them. Returns `None` if the
/// text has another form than the one that [`Config::to_text`] writes.
pub fn with_containers(text: &str) -> Option<String> {
    let mut section = String::new();
    let mut changed = String::new();
    for line in text.lines() {
        let trimmed = line.trim();
        if trimmed.starts_with('[') {
            trimmed.trim_matches(['[', ']']).clone_into(&mut section);
        }
        // A setting at its default is a comment.
        let setting = trimmed.strip_prefix("# ").filter(|_| section == "vfabric").unwrap_or(trimmed);
        let is_list = setting.starts_with("runtimes = [") && matches!(&*section, "vfabric" | "offer.characteristics");
        changed += &is_list.then(|| added(setting)).flatten().unwrap_or_else(|| line.to_owned());
        changed.push('\n');
    }
    Config::parse(&changed).is_ok_and(|config| runs_containers(&config)).then_some(changed)
}

/// Returns whether a node runs containers, and offers this with all of its capacity.
pub fn runs_containers(config: &Config) -> bool {
    let has = |list: &[String]| list.iter().any(|runtime| runtime == RUNTIME);
    let offers = config.offer.iter().all(|offer| match &offer.kind {
        Kind::K8Slice(slice) => has(&slice.runtimes),
        Kind::Vm(_) | Kind::Service(_) | Kind::Sensor(_) => true,
    });
    offers && has(&config.vfabric.runtimes)
}

/// Adds containers to a line such as `runtimes = ["wasm"]`.
fn added(setting: &str) -> Option<String> {
    let mut table: toml::Table = setting.parse().ok()?;
    let list = table.get_mut("runtimes")?.as_array_mut()?;
    if !list.iter().any(|runtime| runtime.as_str() == Some(RUNTIME)) {
        list.push(RUNTIME.into());
    }
    Some(table.to_string().trim().to_owned())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::{super::tests::changed, *};

    #[test]
    fn containers_are_added_and_nothing_else_changes() {
        let mut expected = changed();
        let before = expected.to_text();
        let text = with_containers(&before).unwrap();
        let both = vec!["wasm".to_owned(), RUNTIME.to_owned()];
        expected.vfabric.runtimes.clone_from(&both);
        let Kind::K8Slice(slice) = &mut expected.offer[0].kind else { unreachable!() };
        slice.runtimes = both;
        assert_eq!(Config::parse(&text).unwrap().to_text(), expected.to_text());
        assert_eq!(text.lines().zip(before.lines()).filter(|(new, old)| new != old).count(), 2);
        assert_eq!(with_containers(&text).as_deref(), Some(&*text), "a second time changes nothing");
        assert_eq!(with_containers("[vfabric]\nruntimes = [\n  \"wasm\",\n]\n"), None);
    }
}
