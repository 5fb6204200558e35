//! Joins the results of a job's tasks into one tar archive, for browsers and for later jobs. It has what
//! `tombolo job fetch` writes to an empty folder.

mod replaced;
#[cfg(test)]
mod tests;
mod tree;

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::File,
    io::{self, BufReader, BufWriter, Read, Write},
    os::unix::ffi::OsStrExt as _,
    path::{Path, PathBuf},
    sync::atomic::AtomicBool,
};

use ::tree::{Attributes, Kind};
use anyhow::{Context as _, ensure};
use daemon_schema::{JobRecord, TaskResult, names::end_of};
use futures::{StreamExt as _, stream::BoxStream};
use kernel::{Digest, IntentId, Time};
use layout::{
    Destinations, FAILED, Harmless, OWNER, Place, RECORD, TABLE, Table, owner_text, read_entries, record_text,
};
use orchestrator::intent::Out;
use tokio::sync::mpsc;
use worker::{
    archive::{DELETED, FILES, STREAMS},
    sqlite,
};

pub(crate) use self::replaced::Replaced;
use self::tree::{Item, Tree};
use crate::{
    index,
    store::{Entry, Folder},
};

/// The bytes that are passed on at once.
const PIECE: usize = 256 << 10;
/// The pieces that may wait for a slow client.
const QUEUE: usize = 4;

/// What a download needs to know about its job.
pub struct Download {
    pub job: IntentId,
    pub name: String,
    /// The folder in the archive that has all files, if any.
    pub top: PathBuf,
    pub count: u32,
    pub is_sweep: bool,
    pub outs: Vec<Out>,
    pub is_shell: bool,
    pub has_ended: bool,
    /// Whether it goes to the user's disk, where the names that tools trust, and links that lead outside, are set aside.
    pub is_for_user: bool,
    /// The names of providers, by their ids.
    pub providers: BTreeMap<String, String>,
    pub record: Option<JobRecord>,
}

impl Download {
    /// Writes the archive for the first `length` bytes of the journal.
    pub(crate) fn write(
        &self,
        folder: &Folder,
        length: u64,
        now: Time,
        output: &mut dyn Write,
    ) -> anyhow::Result<Replaced> {
        let destinations = self.destinations();
        let (table, offsets) = self.latest(folder, length)?;
        let mut tree = Tree::new(output, now);
        tree.add(&destinations.base, Item::Folder, Attributes::default(), &mut io::empty())?;
        if table.is_empty() {
            return Ok(tree.finish()?);
        }
        let table = table.text("", self.record.as_ref());
        let record = self.record.as_ref().map(record_text).transpose()?;
        let texts = Vec::from_iter([&*table].into_iter().chain(record.as_deref()));
        let main = destinations.main();
        for (path, text) in main.iter().flat_map(|main| [TABLE, RECORD].map(|name| main.join(name))).zip(&texts) {
            tree.add_text(&path, text.as_bytes())?;
        }
        for (root, is_numbered) in destinations.roots() {
            tree.replaced.numbered.insert(root.join(FAILED));
            if is_numbered {
                tree.replaced.numbered.insert(root.clone());
            }
            let texts = if main.as_ref() == Some(&root) { &texts[..] } else { &[] };
            let owner = owner_text(self.job, if is_numbered { self.count } else { 0 }, texts);
            tree.add_text(&root.join(OWNER), owner.as_bytes())?;
        }
        for offset in offsets {
            let entry = index::entry_at(folder, offset)?.context("a stored result is damaged")?;
            self.add_result(&mut tree, &destinations, folder, &entry)
                .with_context(|| format!("task {}", entry.outcome.end.attempt.task))?;
        }
        Ok(tree.finish()?)
    }

    /// Returns the destinations, with those of `PATH:DIR` moved into the archive's folder if they are outside.
    fn destinations(&self) -> Destinations {
        let mut outs = self.outs.clone();
        for out in &mut outs {
            if self.is_shell && out.path == "." {
                out.shared = None;
            } else if let Some(shared) = &mut out.shared {
                *shared = Vec::from_iter(shared.split('/').filter(|part| !matches!(*part, "" | "." | ".."))).join("/");
            }
        }
        let mut destinations = Destinations::new(outs, self.is_sweep);
        destinations.base.clone_from(&self.top);
        destinations
    }

    /// Returns the table, and the offset of each task's latest result. An interrupted run only counts once the job has ended.
    fn latest(&self, folder: &Folder, length: u64) -> io::Result<(Table, BTreeSet<u64>)> {
        let mut table = Table::default();
        let mut offsets = BTreeMap::new();
        for found in folder.entries(0..length)? {
            let (position, Some(entry)) = found? else { continue };
            let result = TaskResult::from(Entry { inline: Vec::new(), ..entry });
            if result.interrupted {
                table.count_interruption(&result);
            }
            if self.has_ended || !result.interrupted {
                let id = result.node.map(|node| node.to_string()).unwrap_or_default();
                table.add(&result, self.providers.get(&id).unwrap_or(&end_of(&id)));
                offsets.insert(result.task, position.start);
            }
        }
        Ok((table, offsets.into_values().collect()))
    }

    fn harmless(&self, place: &Place, kind: &Kind) -> Harmless {
        if self.is_for_user {
            place.harmless(kind, self.job, None)
        } else {
            Harmless { name: place.name.clone(), ..Harmless::default() }
        }
    }

    fn add_result(&self, tree: &mut Tree<'_>, to: &Destinations, folder: &Folder, entry: &Entry) -> anyhow::Result<()> {
        let end = entry.outcome.end;
        let task = end.attempt.task;
        tree.suffix = if self.is_sweep { format!(".{}-{task}", self.name) } else { format!(".{}", self.name) };

        // In a shared folder, a file's name depends on whether an earlier task has written the same contents.
        let mut digests = Vec::new();
        if self.is_sweep && to.outs().any(|out| out.shared.is_some()) {
            read_result(folder, entry, |member| {
                digests.push(Digest::of_content(member.content)?);
                Ok(())
            })?;
        }
        let mut digests = digests.into_iter();
        let mut renamed: BTreeMap<PathBuf, PathBuf> = BTreeMap::new();
        // Where each file of the result has gone.
        let mut files: BTreeMap<PathBuf, PathBuf> = BTreeMap::new();
        read_result(folder, entry, |member| {
            let digest = digests.next();
            if let Ok(deleted) = member.path.strip_prefix(DELETED) {
                let is_folder = member.details.replaces.is_none();
                if let Some(place) = to.of_deleted(deleted, is_folder)
                    && self.harmless(&place, &Kind::File).top.is_none()
                {
                    tree.replaced.insert(place.path(), is_folder);
                }
                return Ok(());
            }
            let Some(mut place) = place_of(to, task, end.failure.is_some(), &member) else { return Ok(()) };
            let harmless = self.harmless(&place, &member.kind);
            place.name = harmless.name;
            let mut wanted = place.path();
            // SQLite would apply a journal to whichever database has its name.
            if let Some((database, ending)) = sqlite::split(&wanted)
                && let Some(database) = renamed.get(database)
            {
                wanted.clone_from(database);
                wanted.as_mut_os_string().push(ending);
            }
            let attributes = Attributes::of(&member);
            let path = match member.kind {
                Kind::Symlink(target) if harmless.top.is_some() => {
                    tree.add_text(&wanted, &[target.as_os_str().as_bytes(), b"\n"].concat())?
                }
                Kind::Symlink(target) => tree.add(&wanted, Item::Symlink(target), attributes, member.content)?,
                Kind::Folder => tree.add(&wanted, Item::Folder, attributes, member.content)?,
                Kind::File => {
                    let path =
                        tree.add(&wanted, Item::File { size: member.size, digest }, attributes, member.content)?;
                    files.insert(member.path, path.clone());
                    path
                }
                Kind::HardLink(first) => {
                    let Some(first) = files.get(&first) else { return Ok(()) };
                    tree.add(&wanted, Item::HardLink(first.clone()), attributes, member.content)?
                }
                Kind::Special | Kind::Outside => return Ok(()),
            };
            if path != wanted {
                renamed.insert(wanted, path);
            }
            Ok(())
        })
    }
}

/// Passes each member of a result's archive to `take`.
fn read_result(
    folder: &Folder,
    entry: &Entry,
    take: impl FnMut(archive::Entry<'_>) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let Some(packed) = entry.outcome.archive else { return Ok(()) };
    let bytes: &mut dyn Read = match entry.archive_file() {
        Some(digest) => &mut BufReader::with_capacity(PIECE, File::open(folder.archive(digest))?),
        None => &mut &entry.inline[..],
    };
    ensure!(read_entries(bytes, &AtomicBool::new(false), take)? == packed.digest, "its stored result is damaged");
    Ok(())
}

fn place_of(to: &Destinations, task: u32, has_failed: bool, member: &archive::Entry<'_>) -> Option<Place> {
    let path = &member.path;
    if member.kind == Kind::File && STREAMS.iter().any(|name| path == Path::new(name)) {
        return to.of_output(task, has_failed, path);
    }
    to.of_file(task, has_failed, path.strip_prefix(FILES).ok()?, member.kind == Kind::Folder)
}

/// Runs `write` on a thread that may block, and returns what it writes. Its failure is the stream's last item.
pub fn stream(
    write: impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static,
) -> BoxStream<'static, io::Result<Vec<u8>>> {
    let (sender, mut pieces) = mpsc::channel(QUEUE);
    tokio::task::spawn_blocking(move || {
        let mut output = BufWriter::with_capacity(PIECE, Pieces(sender.clone()));
        if let Err(error) = write(&mut output).and_then(|()| output.flush()) {
            // The client may be gone.
            let _ = sender.blocking_send(Err(error));
        }
    });
    futures::stream::poll_fn(move |cx| pieces.poll_recv(cx)).boxed()
}

struct Pieces(mpsc::Sender<io::Result<Vec<u8>>>);

impl Write for Pieces {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.blocking_send(Ok(bytes.to_vec())).map_err(|_| io::ErrorKind::BrokenPipe)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
