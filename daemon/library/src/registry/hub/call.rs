//! The calls of the Hugging Face hub, and the names in them.

use axum::http::Uri;
use library::NEWEST;
use percent_encoding::percent_decode_str;
use rear_proto::{
    Refusal,
    library::{ItemName, Target},
};

/// Stands for `/` in the id of a model, because clients permit only one. No name of an item has it.
const SLASH: &str = "___";

/// A call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Call {
    /// Describes the token.
    WhoAmI,
    /// Reads a revision of a model. Both names are as the client has sent them.
    Model { id: String, revision: String, action: Action },
}

/// The part of a model that a client reads.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Action {
    /// The commit, and the names of all files.
    Info,
    /// The contents of a folder; the top one has no name.
    Tree { folder: String, is_recursive: bool },
    /// The files and folders that the request's body names.
    PathsInfo,
    /// The history.
    Commits,
    /// The names of the revisions.
    Refs,
    /// The bytes of a file.
    File(String),
}

impl Call {
    /// Returns the call; `None` for an unknown path.
    pub(super) fn of(uri: &Uri) -> Option<Self> {
        let parts = uri.path().trim_matches('/').split('/').map(|part| percent_decode_str(part).decode_utf8().ok());
        let decoded = parts.collect::<Option<Vec<_>>>()?;
        let parts: Vec<&str> = decoded.iter().map(AsRef::as_ref).collect();
        let is_recursive = form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes())
            .any(|(name, value)| name == "recursive" && (value.eq_ignore_ascii_case("true") || value == "1"));
        let (is_api, parts) = match parts.as_slice() {
            ["api", "whoami-v2"] => return Some(Self::WhoAmI),
            ["api", "models", rest @ ..] => (true, rest),
            all => (false, all),
        };
        let with_id_of = |length: usize| {
            let (id, rest) = parts.split_at_checked(length)?;
            let (revision, action) = match (is_api, rest) {
                (true, [] | ["auth-check"]) => (NEWEST, Action::Info),
                (true, ["refs"]) => (NEWEST, Action::Refs),
                (true, ["revision", revision]) => (*revision, Action::Info),
                (true, ["commits", revision]) => (*revision, Action::Commits),
                (true, ["paths-info", revision]) => (*revision, Action::PathsInfo),
                (true, ["tree", revision, folder @ ..]) => {
                    (*revision, Action::Tree { folder: folder.join("/").trim_matches('/').to_owned(), is_recursive })
                }
                (false, ["resolve", revision, name @ ..]) if !name.is_empty() => {
                    (*revision, Action::File(name.join("/")))
                }
                _ => return None,
            };
            Some(Self::Model { id: id.join("/"), revision: revision.to_owned(), action })
        };
        // An id has two parts or one. Only these calls of a short id look like a long id.
        if matches!(parts, [_, "refs" | "auth-check"]) {
            with_id_of(1)
        } else {
            with_id_of(2).or_else(|| with_id_of(1))
        }
    }
}

/// Returns the item of a model's id. Items have small letters only, and the hub ignores the difference, too.
///
/// # Errors
/// If no item can have this name.
pub(super) fn item(id: &str) -> Result<ItemName, Refusal> {
    id.to_ascii_lowercase().replace(SLASH, "/").parse()
}

/// Returns the target of a revision's name, or of a digest with or without `sha256:`.
///
/// # Errors
/// If no revision can have this name.
pub(super) fn target(revision: &str) -> Result<Target, Refusal> {
    match revision.trim_prefix("sha256:").parse() {
        Ok(digest) => Ok(Target::Manifest(digest)),
        Err(_) => revision.parse().map(Target::Revision),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_have_one_part_or_two_and_names_are_decoded() {
        let file = |name: &str| Action::File(name.to_owned());
        let tree = |folder: &str, is_recursive| Action::Tree { folder: folder.to_owned(), is_recursive };
        for (path, id, revision, action) in [
            ("/api/models/heart", "heart", "main", Action::Info),
            ("/api/models/alpha/tree", "alpha/tree", "main", Action::Info),
            ("/api/models/heart/refs", "heart", "main", Action::Refs),
            ("/api/models/heart/revision/sha256%3A00", "heart", "sha256:00", Action::Info),
            ("/api/models/heart/tree/3?recursive=True&expand=False", "heart", "3", tree("", true)),
            ("/api/models/a/tree/tree/3/b%2Fc?recursive=false", "a/tree", "3", tree("b/c", false)),
            ("/heart/resolve/3/a%20b/c+d%25.txt", "heart", "3", file("a b/c+d%.txt")),
            ("/a/resolve/resolve/3/resolve/x", "a/resolve", "3", file("resolve/x")),
            ("/api/heart/resolve/3/x", "api/heart", "3", file("x")),
        ] {
            let expected = Call::Model { id: id.to_owned(), revision: revision.to_owned(), action };
            assert_eq!(Call::of(&path.parse().unwrap()), Some(expected), "{path}");
        }
        for path in ["/api/models", "/api/datasets/a/b", "/a/b/c/resolve/3/x", "/a/resolve/3", "/a/resolve/3/%ff"] {
            assert_eq!(Call::of(&path.parse().unwrap()), None, "{path}");
        }
    }

    #[test]
    fn three_underscores_are_a_slash_that_no_item_has() {
        assert_eq!(item("Gamma/Team___my__App").unwrap().as_ref(), "gamma/team/my__app");
        assert!("team___app".parse::<ItemName>().is_err());
    }
}
