//! Refuses a daemon of another version than this command, and says how to bring the two together.

use std::sync::atomic::{AtomicBool, Ordering};

use daemon_schema::VERSION_HEADER;
use reqwest::{Response, StatusCode};

use crate::{error::VersionMismatch, text::Cell as _};

const OWN_VERSION: &str = env!("CARGO_PKG_VERSION");

/// Whether the daemon's version has matched once. A command that follows a job continues if its daemon is upgraded later.
static HAS_MATCHED: AtomicBool = AtomicBool::new(false);

#[derive(Clone)]
pub(super) struct VersionCheck {
    /// The command that restarts the daemon; `None` if it is only known by its address.
    pub(super) restart: Option<String>,
}

impl VersionCheck {
    pub(super) fn is_due() -> bool {
        !HAS_MATCHED.load(Ordering::Relaxed)
    }

    /// Checks the version in a response.
    pub(super) fn apply(&self, response: &Response) -> Result<(), VersionMismatch> {
        let version = response.headers().get(VERSION_HEADER).and_then(|version| version.to_str().ok());
        match version {
            Some(OWN_VERSION) => HAS_MATCHED.store(true, Ordering::Relaxed),
            // A proxy may have responded in the daemon's place.
            None if !response.status().is_success() && response.status() != StatusCode::NOT_FOUND => {}
            other => return Err(self.mismatch(other)),
        }
        Ok(())
    }

    /// Daemons before 0.6 don't send their version.
    fn mismatch(&self, version: Option<&str>) -> VersionMismatch {
        let numbers = |version: &str| version.split('.').map_while(|part| part.parse().ok()).collect::<Vec<u64>>();
        let is_newer = version.is_some_and(|version| numbers(version) > numbers(OWN_VERSION));
        let runs = version.map_or_else(
            || "an earlier version of Tombolo".to_owned(),
            |version| format!("Tombolo {}", version.to_owned().cell()),
        );
        let remedy = match &self.restart {
            _ if is_newer => "upgrade this program to the daemon's version".to_owned(),
            Some(restart) => format!("restart the daemon with `{restart}`"),
            None => "upgrade Tombolo on the daemon's machine, and restart the daemon there".to_owned(),
        };
        VersionMismatch { found: format!("the daemon runs {runs}, but this command is version {OWN_VERSION}"), remedy }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_remedy_never_downgrades_a_daemon() {
        let local = VersionCheck { restart: Some("restart".to_owned()) };
        assert_eq!(local.mismatch(None).remedy, "restart the daemon with `restart`");
        assert_eq!(local.mismatch(Some("0.5.10")).remedy, "restart the daemon with `restart`");
        assert_eq!(local.mismatch(Some("10.0.0")).remedy, "upgrade this program to the daemon's version");
        assert!(VersionCheck { restart: None }.mismatch(None).remedy.contains("on the daemon's machine"));
    }
}
