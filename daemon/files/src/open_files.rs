//! The limit of open files: connections, components and the ledger's next file need them.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Raises the limit of open files to the maximum that the system allows this process, and returns it.
///
/// The usual soft limit of 1024 exists for programs that use `select`. With so few, peers that merely open connections
/// could prevent a node from opening its own files.
pub fn raise() -> Option<u64> {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let most = system::process::most_open_files();
    if current == most {
        return current;
    }
    match setrlimit(Resource::Nofile, Rlimit { current: most, maximum }) {
        Ok(()) => most,
        Err(error) => {
            tracing::warn!(%error, ?current, "cannot raise the open file limit");
            current
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_daemon_may_open_as_many_files_as_the_system_allows() {
        let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
        let _ = setrlimit(Resource::Nofile, Rlimit { current: Some(512), maximum });
        assert_eq!(raise(), maximum);
        assert_eq!(getrlimit(Resource::Nofile).current, maximum);
    }
}
