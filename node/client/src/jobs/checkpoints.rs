//! Writes the files of a task that no result has: those of its checkpoint, or the outputs of a task that is still running.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, Read as _},
    path::{Path, PathBuf},
};

use anyhow::ensure;
use archive::{Details, Entry, Kind};
use daemon_schema::{Checkpoint, Intent};
use kernel::{Digest, IntentId};
use layout::{Destinations, Place, Scope};
use tokio::task::block_in_place;
use tree::{Index, Located};
use worker::{
    delta::{MANIFEST, OUTPUTS, SCRATCH, STREAMS},
    sqlite,
};

use super::{pieces::Pieces, results::Writer};
use crate::{
    Client,
    delivery::{
        history::{Batch, History},
        versions::move_to_earlier,
    },
    routes,
    text::Cell as _,
};

/// The folder for the contents of `$TOMBOLO_CHECKPOINT`, with a folder for each job and task.
const FOLDER: &str = "checkpoints";

/// The digests of the input files that scratch files replace, by their paths in a checkpoint.
type Originals = BTreeMap<PathBuf, Digest>;

/// The files of one task at its node.
pub(super) struct Remote<'a> {
    pub(super) client: &'a Client,
    pub(super) job: IntentId,
    pub(super) task: u32,
}

impl Remote<'_> {
    /// Writes the outputs of a running task that have changed since the `known` index, and updates that.
    pub(super) async fn preview(&self, writer: &mut Writer, known: &mut Index) -> anyhow::Result<()> {
        let route = routes::preview(self.job, self.task).with_query("known", known.digest());
        let bytes = self.client.bytes(route).await?;
        if bytes.is_empty() {
            return Ok(());
        }
        let index = Index::decode(bytes)?;
        writer.begin()?;
        let output = |destinations: &Destinations, entry: &tree::Entry| {
            destinations.of_file(self.task, false, entry.path.strip_prefix(OUTPUTS).ok()?, entry.kind == Kind::Folder)
        };
        block_in_place(|| {
            self.stage(writer, &index, known, &output, &Originals::new())?;
            writer.finish_files(self.task, Batch::Preview { task: self.task }, true)
        })?;
        let places = |index: &Index| {
            BTreeSet::from_iter(index.entries().filter_map(|entry| Some(output(&writer.destinations, &entry)?.path())))
        };
        writer.remove_provisional(&places(known) - &places(&index));
        *known = index;
        Ok(())
    }

    /// Writes the files of a checkpoint that its result lacks.
    pub(super) async fn write_unique(
        &self,
        writer: &mut Writer,
        name: &str,
        checkpoint: &Checkpoint,
    ) -> anyhow::Result<()> {
        let index = self.checkpoint().await?;
        writer.begin()?;
        let has_failed = !checkpoint.succeeded;
        let place = |destinations: &Destinations, entry: &tree::Entry| {
            if let Ok(path) = entry.path.strip_prefix(SCRATCH) {
                destinations.of_scratch(self.task, has_failed, path)
            } else if let Ok(path) = entry.path.strip_prefix(OUTPUTS) {
                destinations
                    .of_file(self.task, has_failed, path, entry.kind == Kind::Folder)
                    .filter(|_| !checkpoint.ended)
            } else {
                let is_internal = entry.path.starts_with(STREAMS) || entry.path.starts_with(MANIFEST);
                (!is_internal).then(|| self.place_in_folder(name, &entry.path))
            }
        };
        block_in_place(|| {
            self.stage(writer, &index, &Index::default(), &place, &self.originals(&index)?)?;
            // The history only knows the folders of outputs, so the digests of the input must show the user's edits.
            let was_source = std::mem::replace(&mut writer.delivery.rules.is_source, true);
            let written = writer.finish_files(self.task, Batch::Other, has_failed);
            writer.delivery.rules.is_source = was_source;
            written
        })
    }

    async fn checkpoint(&self) -> anyhow::Result<Index> {
        let route = routes::preview(self.job, self.task).with_query("checkpoint", true);
        Ok(Index::decode(self.client.bytes(route).await?)?)
    }

    fn originals(&self, index: &Index) -> io::Result<Originals> {
        let Some(manifest) = index.located().find(|file| file.entry.path == Path::new(MANIFEST)) else {
            return Ok(Originals::new());
        };
        let mut pieces = self.content(index);
        pieces.add_remote(manifest.offset..manifest.offset + manifest.entry.size);
        let originals = worker::edited_inputs(pieces)?;
        Ok(originals.into_iter().map(|(name, digest)| (Path::new(SCRATCH).join(name), digest)).collect())
    }

    fn content(&self, index: &Index) -> Pieces {
        let route = routes::preview_content(self.job, self.task).with_query("index", index.digest());
        Pieces::new(self.client.clone(), route)
    }

    fn place_in_folder(&self, job: &str, path: &Path) -> Place {
        let folder = Path::new(FOLDER).join(job.cell());
        let inner = self.task.to_string().into();
        Place { folder, in_project: PathBuf::new(), inner, name: path.to_owned(), scope: Scope::Results }
    }

    /// Stages the entries that differ from the `known` ones, and have a place. Each name of a file gets a copy.
    fn stage(
        &self,
        writer: &mut Writer,
        index: &Index,
        known: &Index,
        place_of: &dyn Fn(&Destinations, &tree::Entry) -> Option<Place>,
        originals: &Originals,
    ) -> anyhow::Result<()> {
        let known = files(known);
        let files = files(index);
        let has_changed = |path: &Path| {
            let [new, old] = [&files, &known].map(|all| all.get(path).map(|file| (&file.entry, file.digests)));
            new != old
        };
        let mut pieces = self.content(index);
        let mut wanted = Vec::new();
        for (path, Located { entry, offset, digests }) in &files {
            // A database and its journals only fit together as they were at one moment.
            let main = sqlite::split(path).map_or(&**path, |(database, _)| database);
            let is_new = has_changed(main) || sqlite::journals(main).iter().any(|journal| has_changed(journal));
            if let Some(place) = place_of(&writer.destinations, entry).filter(|_| is_new) {
                pieces.add_file(*offset, entry.size, digests, &place.path());
                wanted.push((place, entry.clone()));
            }
        }
        for (place, tree::Entry { path, kind, size, attributes }) in wanted {
            let modified = attributes.modified.map(|(seconds, _)| seconds);
            let details = Details {
                modified: attributes.modified,
                replaces: originals.get(&path).copied(),
                ..Details::default()
            };
            let content = &mut (&mut pieces).take(size);
            let entry =
                Entry { path, kind, mode: attributes.mode, modified, details, size, extents: Vec::new(), content };
            writer.delivery.stage(&place, entry)?;
            // A file that can't be written leaves its bytes unread.
            let _ = io::copy(content, &mut io::sink());
            ensure!(!pieces.has_failed(), "the download of its files was cut off: try again");
        }
        Ok(())
    }
}

/// Writes whole checkpoints to `checkpoints/JOB/TASK`, and calls `on_written` with the folder of each.
pub async fn write(
    client: &Client,
    job: &Intent,
    checkpoints: &[Checkpoint],
    on_written: impl Fn(&Checkpoint, &Path),
) -> anyhow::Result<()> {
    let mut writer = Writer::new(Destinations::new(Vec::new(), false), job.name.clone(), job.id, 1, History::default());
    let tell = |note: &String| client.step(&format!("{}: {note}", job.name.cell()));
    for checkpoint in checkpoints {
        let remote = Remote { client, job: job.id, task: checkpoint.task };
        let index = remote.checkpoint().await?;
        let place = |_: &Destinations, entry: &tree::Entry| Some(remote.place_in_folder(&job.name, &entry.path));
        block_in_place(|| remote.stage(&mut writer, &index, &Index::default(), &place, &Originals::new()))?;
        let Place { folder, inner, .. } = remote.place_in_folder(&job.name, Path::new(""));
        let written = folder.join(&inner);
        if written.exists() {
            writer.remarks.aside.extend(move_to_earlier(&folder, &[inner])?);
        }
        writer.finish_files(checkpoint.task, Batch::Other, false)?;
        writer.remarks.take_moves().iter().for_each(tell);
        on_written(checkpoint, &written);
    }
    writer.notes(false).iter().for_each(tell);
    Ok(())
}

/// Returns the entries of an index, with each hard link as the file that it names.
fn files(index: &Index) -> BTreeMap<PathBuf, Located<'_>> {
    let mut files = BTreeMap::<PathBuf, Located<'_>>::new();
    for mut file in index.located() {
        if let Kind::HardLink(first) = &file.entry.kind
            && let Some(first) = files.get(first)
        {
            file = Located { entry: tree::Entry { path: file.entry.path, ..first.entry.clone() }, ..*first };
        }
        files.insert(file.entry.path.clone(), file);
    }
    files
}
