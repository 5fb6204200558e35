//! The resource limits of a container's processes, such as the number of open files.
//!
//! A container never gets more than the hard limits that the engine gives to all containers. Its programs could raise their soft
//! limits that far themselves, so this grants nothing new.

use std::collections::BTreeMap;

use bollard::models::{ContainerInspectResponse, ResourcesUlimits};
use driver::logs::Logs;
use rear_proto::pod::{Ulimit, Ulimits};
use serde::{Deserialize, Serialize};

const OPEN_FILES: &str = "nofile";
/// The default of Docker before version 29. With much more, programs that close every possible descriptor take minutes to start.
const DEFAULT_OPEN_FILES: u64 = 1 << 20;
/// The engine's name for each limit, and its title in `/proc/self/limits`.
const TITLES: [(&str, &str); 15] = [
    ("core", "Max core file size"),
    ("cpu", "Max cpu time"),
    ("data", "Max data size"),
    ("fsize", "Max file size"),
    ("locks", "Max file locks"),
    ("memlock", "Max locked memory"),
    ("msgqueue", "Max msgqueue size"),
    ("nice", "Max nice priority"),
    (OPEN_FILES, "Max open files"),
    ("nproc", "Max processes"),
    ("rss", "Max resident set"),
    ("rtprio", "Max realtime priority"),
    ("rttime", "Max realtime timeout"),
    ("sigpending", "Max pending signals"),
    ("stack", "Max stack size"),
];

/// The limits that an engine gives to a container that asks for none, by their names. They are empty until a trial has read them.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct DefaultUlimits(BTreeMap<String, Ulimit>);

impl DefaultUlimits {
    /// Reads the text of `/proc/self/limits` in a container.
    pub(crate) fn parse(table: &str) -> Self {
        let mut limits = BTreeMap::new();
        for (name, title) in TITLES {
            let Some(row) = table.lines().find_map(|line| line.strip_prefix(title)) else { continue };
            let mut amounts = row.split_whitespace();
            if let (Some(soft), Some(hard)) = (amounts.next(), amounts.next())
                && let Some(limit) = Ulimit::parse(soft, hard)
            {
                limits.insert(name.to_owned(), limit);
            }
        }
        Self(limits)
    }

    /// Returns the limits to set for a container that asks for these. Its log says which ones it can't get.
    pub(super) fn grant(&self, requested: &Ulimits, is_docker: bool, logs: &Logs) -> Vec<ResourcesUlimits> {
        let mut granted = BTreeMap::new();
        if let Some(&Ulimit { soft, hard }) = self.0.get(OPEN_FILES) {
            let generous = hard.min(DEFAULT_OPEN_FILES);
            if soft < generous {
                granted.insert(OPEN_FILES, Ulimit { soft: generous, hard });
            }
        }
        for (name, wanted) in &requested.0 {
            let Some(default) = self.0.get(name) else { continue };
            if wanted.soft > default.hard {
                logs.note(&format!("the ulimit '{name}' is {}, because the provider allows no more", default.hard));
            }
            let hard = wanted.hard.min(default.hard);
            granted.insert(name, Ulimit { soft: wanted.soft.min(hard), hard });
        }
        // Podman forgets its configured defaults for a container that has any limit of its own.
        if !is_docker && !granted.is_empty() {
            for (name, default) in &self.0 {
                granted.entry(name).or_insert(*default);
            }
        }
        granted.into_iter().map(|(name, limit)| for_engine(name, limit)).collect()
    }

    /// Returns whether an existing container's limits are still within the engine's. Otherwise it may be unable to start.
    pub(crate) fn permit(&self, container: &ContainerInspectResponse) -> bool {
        let mut limits = container.host_config.iter().flat_map(|host| host.ulimits.iter().flatten());
        limits.all(|limit| {
            // Podman reports the kernel's names.
            let name = limit.name.as_deref().unwrap_or_default().trim_start_matches("RLIMIT_").to_lowercase();
            let hard = u64::try_from(limit.hard.unwrap_or_default()).unwrap_or(u64::MAX);
            self.0.get(&name).is_none_or(|default| hard <= default.hard)
        })
    }
}

fn for_engine(name: &str, limit: Ulimit) -> ResourcesUlimits {
    let (soft, hard) = limit.signed();
    ResourcesUlimits { name: Some(name.to_owned()), soft: Some(soft), hard: Some(hard) }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns what a container gets from an engine with these soft and hard limits of open files.
    fn granted(open_files: &str, request: &str) -> Vec<String> {
        let table = format!(
            "Limit  Soft Limit  Hard Limit  Units\nMax stack size  8388608  unlimited  bytes\n\
             Max open files  {open_files}  files\nMax realtime priority  0  0\n"
        );
        let limits = DefaultUlimits::parse(&table).grant(&Ulimits::parse(request), true, &Logs::new(1024, None));
        let texts = limits
            .into_iter()
            .map(|limit| format!("{}={}:{}", limit.name.unwrap(), limit.soft.unwrap(), limit.hard.unwrap()));
        texts.collect()
    }

    #[test]
    fn low_default_of_open_files_is_raised() {
        assert_eq!(granted("1024 524288", ""), ["nofile=524288:524288"]);
        assert_eq!(granted("1024 1073741816", ""), ["nofile=1048576:1073741816"]);
        assert!(granted("4096 4096", "").is_empty());
    }

    #[test]
    fn container_is_outdated_once_the_engine_allows_less() {
        let before = DefaultUlimits::parse("Max open files 4096 4096\nMax processes 900 900");
        let ulimits = Some(before.grant(&Ulimits::parse("nofile=100"), false, &Logs::new(1024, None)));
        let host_config = Some(bollard::models::HostConfig { ulimits, ..Default::default() });
        let container = ContainerInspectResponse { host_config, ..Default::default() };
        assert!(before.permit(&container));
        assert!(!DefaultUlimits::parse("Max open files 4096 4096\nMax processes 800 800").permit(&container));
    }

    #[test]
    fn requests_end_at_the_hard_limits_of_the_engine() {
        assert_eq!(granted("1024 4096", "nofile=100:200,stack=-1"), ["nofile=100:200", "stack=-1:-1"]);
        assert_eq!(granted("1024 4096", "nofile=-1:-1,rtprio=99:99"), ["nofile=4096:4096", "rtprio=0:0"]);
        assert_eq!(granted("1024 4096", "nofile=300:200"), ["nofile=200:200"]);
        assert!(granted("4096 4096", "memlock=-1,other=1,nofile=many,stack").is_empty());
    }
}
