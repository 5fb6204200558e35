//! Names the folders of the user's machine that workloads mount.

use std::path::Path;

use kernel::Digest;
use rear_proto::{Refusal, library::Reference};

/// The most characters that a name takes from its path.
const MAX_STEM: usize = 40;

/// Returns the name under which a folder or a file is kept: its own, followed by a short hash of its path. The path must be absolute
/// and have no links, so that each folder has one name, and the `data` folders of two projects don't replace each other.
pub fn name(path: &Path) -> String {
    let own = path.file_name().unwrap_or_default().to_string_lossy().to_ascii_lowercase();
    let own: String = own.chars().take(MAX_STEM).collect();
    let mut words: Vec<_> = own.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty()).collect();
    let hash = Digest::of(path.as_os_str().as_encoded_bytes()).to_string();
    words.push(&hash[..6]);
    words.join("-")
}

/// Returns the reference that stands for a folder in an intent until it has been stored.
///
/// # Errors
/// Never in practice, since all its names are valid.
pub fn reference(path: &Path) -> Result<Reference, Refusal> {
    Reference::of_local_folder(&name(path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_path_gets_a_valid_name_of_its_own() {
        let long = format!("/{}", "a.".repeat(120));
        for path in ["/", "/home/Ann/My Images (2)", "/データ", "/a/.hidden__x", &long] {
            assert!(reference(Path::new(path)).is_ok(), "{path}");
        }
        assert!(name(Path::new("/home/Ann/My Images (2)")).starts_with("my-images-2-"));
        assert_ne!(name(Path::new("/one/data")), name(Path::new("/other/data")));
    }
}
