//! How workloads name folders other than published revisions.
//!
//! Drivers mount all of them like a revision, and stored pods and the digests of containers hold their names. So each is a
//! [`Reference`] to an item with a reserved name, which only this file builds and takes apart:
//!
//! | reference | folder |
//! |---|---|
//! | `library.internal/tombolo.folder/NAME@sha256:…` | a folder of the user's machine, which the command line has stored in the library |
//! | `library.internal/tombolo.data/NAME` | a *data set*: a folder that the provider itself offers |

use crate::{
    library::{ItemName, REGISTRY, Reference},
    pod::{File, Pod, SeedSource, Value, VolumeSource},
    refusal::{Code, Refusal},
};

/// What precedes the name of a data set, both in a user's mount and among the runtimes of offers.
pub const DATA_SET: &str = "data:";
/// The most files, links and folders in a packed folder.
pub const MAX_FILES: usize = 2_000_000;

const LOCAL_ITEMS: &str = "tombolo.folder/";
const DATA_ITEMS: &str = "tombolo.data/";
const MAX_NAME: usize = 63;
/// The mode of a submitted file that stands for a whole folder: `S_IFDIR`, without any permissions.
const FOLDER_MODE: u32 = 0o04_0000;

impl Reference {
    /// Parses the source of a mount: a reference, or `data:NAME` for a data set.
    ///
    /// # Errors
    /// If it is neither.
    pub fn of_mount(text: &str) -> Result<Self, Refusal> {
        match text.strip_prefix(DATA_SET) {
            Some(name) => Self::of_data_set(name),
            None => text.parse(),
        }
    }

    /// Returns the reference to a provider's data set.
    ///
    /// # Errors
    /// If the name is invalid.
    pub fn of_data_set(name: &str) -> Result<Self, Refusal> {
        Self::of_reserved_item(DATA_ITEMS, name)
    }

    /// Returns the reference to a local folder that has yet to be stored, and so has no digest.
    ///
    /// # Errors
    /// If the name is invalid.
    pub fn of_local_folder(name: &str) -> Result<Self, Refusal> {
        Self::of_reserved_item(LOCAL_ITEMS, name)
    }

    /// Returns the name of the data set that it refers to.
    pub fn data_set(&self) -> Option<&str> {
        self.item.as_ref().strip_prefix(DATA_ITEMS)
    }

    fn of_reserved_item(prefix: &str, name: &str) -> Result<Self, Refusal> {
        if name.len() > MAX_NAME || name.contains('/') || name.parse::<ItemName>().is_err() {
            let shown: String = name.chars().take(MAX_NAME).flat_map(char::escape_debug).collect();
            let text = format!(
                "'{shown}' is not a valid name: use at most {MAX_NAME} lower-case letters and digits, separated by \
                 a single . _ or -"
            );
            return Err(Refusal::new(Code::Malformed, text));
        }
        format!("{REGISTRY}/{prefix}{name}").parse()
    }
}

impl ItemName {
    /// Returns the name of the local folder that it stands for.
    pub fn local_folder(&self) -> Option<&str> {
        self.as_ref().strip_prefix(LOCAL_ITEMS)
    }

    /// Returns whether it holds a copy of a local image.
    pub fn is_imported(&self) -> bool {
        self.as_ref().starts_with(crate::library::IMPORTED)
    }
}

impl File {
    /// Returns a submitted file that stands for all files of a folder in the library. Containers get a writable copy of
    /// those. The pod must also have a volume with that reference.
    pub fn for_folder(path: String, reference: String) -> Self {
        Self { path, content: Value::Text(reference), mode: FOLDER_MODE }
    }

    /// Returns the reference of the folder that it stands for.
    pub fn folder(&self) -> Option<&str> {
        match &self.content {
            Value::Text(reference) if self.mode == FOLDER_MODE => Some(reference),
            _ => None,
        }
    }
}

impl Pod {
    /// Returns the name of the library volume from which a volume gets its submitted files.
    pub fn original_of(&self, volume: &str) -> Option<&str> {
        let source = &self.volumes.iter().find(|other| other.name == volume)?.source;
        let files = match self.seed(volume) {
            Some(SeedSource::Files(files)) => files,
            _ if let VolumeSource::Files { files } = source => files,
            _ => return None,
        };
        let [file] = files.as_slice() else { return None };
        let wanted = VolumeSource::Library { reference: file.folder()?.to_owned() };
        let original = self.volumes.iter().find(|other| other.source == wanted)?;
        Some(&original.name)
    }

    /// Replaces a reference to a folder wherever the pod has it.
    pub fn replace_folder(&mut self, old: &str, new: &str) {
        let mut submitted = Vec::new();
        for volume in &mut self.volumes {
            match &mut volume.source {
                VolumeSource::Library { reference } if reference == old => new.clone_into(reference),
                VolumeSource::Files { files } => submitted.extend(files),
                VolumeSource::Library { .. } | VolumeSource::Empty { .. } | VolumeSource::Kept { .. } => {}
            }
        }
        for seed in &mut self.seeds {
            if let SeedSource::Files(files) = &mut seed.from {
                submitted.extend(files);
            }
        }
        for file in submitted {
            if file.folder() == Some(old) {
                file.content = Value::Text(new.to_owned());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;
    use crate::pod::{Container, Seed, Volume};

    #[test]
    fn a_data_set_keeps_its_name_in_a_reference() {
        let reference = Reference::of_mount("data:imagenet-1k").unwrap();
        assert_eq!(reference.to_string().parse::<Reference>().unwrap().data_set(), Some("imagenet-1k"));
        assert_eq!(Reference::of_mount("library.internal/data/imagenet:1").unwrap().data_set(), None);
        for wrong in ["data:", "data:a/b", "data:../a", "data:ImageNet", "data:a:1", "imagenet"] {
            assert!(Reference::of_mount(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_copy_finds_its_original_after_the_reference_was_replaced() {
        let files = vec![File::for_folder("file".to_owned(), "old".to_owned())];
        let mut pod = Pod::single(Container::default());
        pod.volumes = vec![
            Volume { name: "folder".to_owned(), source: VolumeSource::Kept { size: 1 } },
            Volume { name: "file".to_owned(), source: VolumeSource::Files { files: files.clone() } },
            Volume { name: "original".to_owned(), source: VolumeSource::Library { reference: "old".to_owned() } },
        ];
        pod.seeds = vec![Seed { volume: "folder".to_owned(), from: SeedSource::Files(files) }];
        pod.replace_folder("old", "new");
        assert!(!pod.to_json().contains("\"old\""));
        let originals = ["folder", "file", "original"].map(|volume| pod.original_of(volume));
        assert_eq!(originals, [Some("original"), Some("original"), None]);
    }
}
