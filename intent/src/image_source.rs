//! Tells from the name of an image whether it is in a file, an engine or a registry.

pub use rear_proto::library::IMPORTED;

/// The prefixes with which Podman and skopeo name an image in an engine, or in a file.
pub const ENGINE_PREFIX: &str = "docker-daemon:";
pub const ARCHIVE_PREFIX: &str = "docker-archive:";

/// Where an image comes from, judging by its name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Source<'a> {
    /// A file written by `docker save`.
    Archive(&'a str),
    /// The user's engine.
    Engine(&'a str),
    /// The user's engine if it has built the image, and otherwise a registry. Users can't push to such names.
    Short(&'a str),
    /// A registry or the library.
    Registry,
}

impl<'a> Source<'a> {
    pub fn of(image: &'a str) -> Self {
        let is_file = [".tar", ".tar.gz", ".tgz"].iter().any(|ending| image.ends_with(ending)) && !image.contains(':');
        if let Some(path) = image.strip_prefix(ARCHIVE_PREFIX).or_else(|| image.strip_prefix("oci-archive:")) {
            Self::Archive(path)
        } else if let Some(name) = image.strip_prefix(ENGINE_PREFIX) {
            Self::Engine(name)
        } else if is_file || image.starts_with(['.', '/']) {
            Self::Archive(image)
        } else if without_localhost(image).contains(['/', '@']) {
            Self::Registry
        } else {
            Self::Short(image)
        }
    }
}

/// Makes the path of an archive a valid image name, by writing each other byte as `@` and two hex digits. Other names are unchanged.
pub fn escaped(image: &str) -> String {
    let is_archive = matches!(Source::of(image), Source::Archive(_));
    let escape = |byte: u8| match char::from(byte) {
        plain if plain.is_ascii_alphanumeric() || "._-/:".contains(plain) => plain.to_string(),
        _ => format!("@{byte:02x}"),
    };
    if is_archive { image.bytes().map(escape).collect() } else { image.to_owned() }
}

/// Reverses [`escaped`].
pub fn unescaped(name: &str) -> String {
    let decode = || {
        let mut parts = name.split('@');
        let mut bytes = parts.next()?.as_bytes().to_vec();
        for part in parts {
            let (digits, rest) = part.split_at_checked(2)?;
            bytes.push(u8::from_str_radix(digits, 16).ok()?);
            bytes.extend(rest.bytes());
        }
        String::from_utf8(bytes).ok()
    };
    decode().unwrap_or_else(|| name.to_owned())
}

/// Podman adds this host to the names of the images that it builds.
fn without_localhost(image: &str) -> &str {
    image.trim_prefix("localhost/")
}

/// Returns the library item and revision that correspond to an image's repository and tag.
pub fn library_name(image: &str) -> (String, &str) {
    let image = without_localhost(image);
    let (repository, tag) = image.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')).unwrap_or((image, "latest"));
    (repository.to_lowercase().replace([':', '@'], "-"), tag)
}
