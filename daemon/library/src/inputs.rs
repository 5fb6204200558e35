//! Stores the inputs of jobs. Each has some named files, and usually a working folder. That is a tree, unless a client of the API has sent
//! it as archives among those files.

use std::collections::BTreeMap;

use blob_store::{NewInput, manifest, manifest::ManifestError};
use daemon_schema::TreeBody;
use kernel::Digest;
use rear_proto::{
    Code, Refusal,
    library::{JOB_INPUT, Reference, Target},
    user::UserName,
};
use tree::{Listing, Salt, input};

use crate::{
    FolderContents, Library, PublishedFile, on_disk,
    publish::{by_name, malformed},
};

/// The named files that workers read. They stay with a job whose working folder is replaced.
const TASK_FILES: [&str; 2] = [input::VALUES, input::STDIN];

impl Library {
    /// Stores the input of a job, whose files are blobs already, and returns its reference. It stays for an hour, and while a job
    /// needs it.
    ///
    /// # Errors
    /// If a file is missing or has an invalid name, or the base of the folder is gone.
    pub async fn publish_input(
        &self,
        user: Option<UserName>,
        files: Vec<PublishedFile>,
        folder: Option<TreeBody>,
    ) -> Result<Reference, Refusal> {
        let Some(folder) = folder else { return self.publish_files(files).await };
        if files.iter().any(|file| file.name.ends_with(input::ARCHIVE_ENDING)) {
            return Err(malformed("an input has either a folder or archives".to_owned()));
        }
        let salt = self.salt_of(user, &folder.name).await?;
        let (upload, spare) = self.check_upload(user, folder).await?;
        let store = self.0.store.clone();
        let opening = move || {
            let mut new = NewInput::default();
            new.folder = store.open_folder(upload, &mut new)?;
            Ok(new)
        };
        let reference = self.store_input(on_disk(opening).await?, files, salt).await?;
        self.note_spare(spare, reference.manifest()).await?;
        Ok(reference)
    }

    /// Stores an input with a working folder.
    ///
    /// # Errors
    /// If a file or a chunk is missing.
    pub async fn store_input(
        &self,
        mut new: NewInput,
        files: Vec<PublishedFile>,
        salt: Salt,
    ) -> Result<Reference, Refusal> {
        new.files = by_name(self.find_files(files)?)?;
        self.make_room_now(0).await;
        let store = self.0.store.clone();
        let now = self.0.clock.read();
        reference_to(on_disk(move || store.add_input(new, &TASK_FILES, &salt, now)).await?)
    }

    /// Lets a new input have the chunks of a stored one. Returns the files of its working folder, if that is a tree.
    ///
    /// # Errors
    /// If the stored input is missing or damaged.
    pub async fn open_input(&self, stored: &Reference, new: &mut NewInput) -> Result<Option<Listing>, Refusal> {
        let digest = manifest_digest(stored)?;
        if self.manifest_of(&stored.item, digest).await?.tree.is_none() {
            return Ok(None);
        }
        let layers = self.whole_tree(None, digest).await?;
        let store = self.0.store.clone();
        let mut moved = std::mem::take(new);
        moved.series.get_or_insert(layers.series);
        let opening = move || Ok((store.open_input(&layers, &mut moved), moved));
        let listing;
        (listing, *new) = on_disk(opening).await?;
        listing.map(Some).map_err(|error| crate::refusal_of(&error))
    }

    /// Returns the named files of a job's input.
    ///
    /// # Errors
    /// If the input is not stored here.
    pub async fn input_files(&self, input: &Reference) -> Result<BTreeMap<String, Digest>, Refusal> {
        let files = self.manifest_of(&input.item, manifest_digest(input)?).await?.files().into_iter();
        Ok(files.map(|(name, digest)| (name.as_str().to_owned(), digest)).collect())
    }

    /// Returns the job input `new`, with the values and the standard input of `old`.
    ///
    /// # Errors
    /// If one of the inputs is not stored here.
    pub async fn merge_inputs(
        &self,
        user: Option<UserName>,
        new: &Reference,
        old: &Reference,
    ) -> Result<Reference, Refusal> {
        let mut files = Vec::new();
        for (input, is_old) in [(new, false), (old, true)] {
            for (name, digest) in self.input_files(input).await? {
                if TASK_FILES.contains(&name.as_str()) == is_old {
                    files.push(PublishedFile { name, digest });
                }
            }
        }
        let mut merged = NewInput::default();
        let Some(folder) = self.open_input(new, &mut merged).await? else { return self.publish_files(files).await };
        merged.folder = folder;
        self.store_input(merged, files, self.input_salt(user).await?).await
    }

    /// Returns the salt of the packs that this node makes for a user's inputs.
    ///
    /// # Errors
    /// If the node is shutting down.
    pub async fn input_salt(&self, user: Option<UserName>) -> Result<Salt, Refusal> {
        self.salt_of(user, JOB_INPUT).await
    }

    async fn publish_files(&self, files: Vec<PublishedFile>) -> Result<Reference, Refusal> {
        // Workers read an input's archives themselves, so it must not become a packed folder.
        if files.len() > manifest::MAX_FILES {
            return Err(malformed(ManifestError::TooManyFiles(files.len()).to_string()));
        }
        if files.iter().any(|file| file.name == input::INDEX) {
            return Err(malformed(format!("the name '{}' is reserved in an input", input::INDEX)));
        }
        let contents = FolderContents { files, ..FolderContents::default() };
        reference_to(self.store_manifest(contents).await?.first().ok_or(Code::Unavailable)?.digest)
    }
}

fn manifest_digest(input: &Reference) -> Result<Digest, Refusal> {
    input.manifest().ok_or_else(|| malformed(format!("{input} is not the input of a job")))
}

fn reference_to(manifest: Digest) -> Result<Reference, Refusal> {
    Ok(Reference { item: JOB_INPUT.parse()?, target: Target::Manifest(manifest) })
}
