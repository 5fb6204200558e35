//! Expands `~` in paths that no shell has expanded: `--data-dir=~/x`, settings, and paths inside files.

use std::path::{Path, PathBuf};

/// Replaces a leading `~` by the user's home directory, as a shell does. `~name` stays unchanged.
#[must_use]
pub fn expand(path: &Path) -> PathBuf {
    match (path.strip_prefix("~"), std::env::home_dir()) {
        (Ok(rest), Some(home)) if rest.is_empty() => home,
        (Ok(rest), Some(home)) => home.join(rest),
        (Ok(_) | Err(_), _) => path.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_leading_tilde_is_the_home_directory_and_no_other_is() {
        let home = std::env::home_dir().unwrap();
        assert_eq!(expand(Path::new("~")), home);
        assert_eq!(expand(Path::new("~/nodes/a")), home.join("nodes/a"));
        for as_it_is in ["/srv/~/a", "./~/a", "~somebody/a", "a~", "a"] {
            assert_eq!(expand(Path::new(as_it_is)), Path::new(as_it_is));
        }
    }
}
