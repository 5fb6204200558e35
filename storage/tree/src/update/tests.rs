//! Tests of copying the versions of a folder through packs into another folder.

use std::{
    fs::{File, Permissions},
    os::unix::fs::{MetadataExt as _, PermissionsExt as _, symlink},
};

use proptest::prelude::*;
use tempfile::TempDir;

use super::*;
use crate::{Attributes, Changes, Extents, Outline, PackWriter, Packed, Salt, index::encode};

const SALT: Salt = [9; 32];
const CHUNK: u64 = 64 << 10;
/// Few enough that edits meet. `a-b` sorts before `a/b` as text, but after it as a path.
const PATHS: [&str; 7] = ["a", "a/b", "a/b/c", "a-b", "d", "d/e", "z"];

/// A stored tree.
#[derive(Default)]
struct Stored {
    index: Arc<Index>,
    extents: Extents,
    packs: Vec<Vec<u8>>,
}

#[derive(Debug, Clone)]
enum Edit {
    Create(u64),
    Overwrite(u64, usize),
    Resize(u64),
    Permit(u32),
    Remove,
    Folder,
    Symlink(&'static str),
    HardLink(&'static str),
    MoveFrom(&'static str),
}

impl Stored {
    /// Stores the next version, and returns the bytes of its new chunks and of its changes.
    fn store(&mut self, folder: &Path) -> (u64, u64) {
        let base_packs = self.packs.len() as u32;
        let mut sent = 0;
        let mut output = |packed| {
            if let Packed::Pack(pack) = packed {
                sent += (pack.len() - SALT.len()) as u64;
                self.packs.push(pack);
            }
            Ok(())
        };
        let mut writer = PackWriter::new(&self.index, SALT, 200_000, &mut output);
        for listed in &Source::open(folder).unwrap().list(|_| true).unwrap()[1..] {
            if listed.entry.kind == Kind::File {
                writer.add_file(&listed.entry, &mut File::open(folder.join(&listed.entry.path)).unwrap()).unwrap();
            } else {
                writer.add(&listed.entry).unwrap();
            }
        }
        let changes = writer.finish().unwrap().1.encode();
        let length = changes.len() as u64;
        let (index, extents) = Changes::decode(changes).unwrap().apply(&self.index, &self.extents, base_packs).unwrap();

        let sizes: Vec<_> = self.packs.iter().map(|pack| pack.len() as u64).collect();
        let repacking = extents.repack(&sizes, crate::Moving::Sparse).unwrap();
        let mut packs: Vec<_> = repacking.kept.iter().map(|pack| self.packs[*pack].clone()).collect();
        for moved in repacking.moved {
            packs.push([SALT.to_vec(), self.read(moved.into_iter())].concat());
        }
        *self = Self { index: index.into(), extents: Extents::decode(&repacking.extents.encode()).unwrap(), packs };
        (sent, length)
    }

    fn read(&self, extents: impl Iterator<Item = crate::Extent>) -> Vec<u8> {
        let bytes =
            extents.map(|extent| &self.packs[extent.pack as usize][extent.offset as usize..][..extent.length as usize]);
        bytes.collect::<Vec<_>>().concat()
    }

    /// Updates a folder, and returns the bytes that this took. It stops before the end if it has a limit on the batches.
    fn send(&self, folder: &Path, base: &Index, most: Option<usize>) -> u64 {
        let stash = folder.with_extension("stash");
        let (update, batches) = Update::begin(folder, &stash, base, Arc::clone(&self.index)).unwrap();
        let mut sent = 0;
        for batch in batches.iter().rev().take(most.unwrap_or(usize::MAX)) {
            let extents = batch.ranges().iter().flat_map(|range| self.extents.locate(range.clone()).unwrap());
            update.write(batch, &self.read(extents)).unwrap();
            sent += batch.bytes();
        }
        if most.is_none() {
            update.finish().unwrap();
        }
        sent
    }
}

impl Edit {
    /// Returns the most bytes that it may cost. An edit that doesn't fit what is at the path does nothing.
    fn apply(&self, root: &Path, path: &str, seed: usize) -> u64 {
        let mut sink = Sink::readable(root).unwrap().updating();
        let mut file_size = |path: &str| {
            let found = sink.find(Path::new(path)).unwrap();
            found.filter(|found| found.entry.kind == Kind::File).map(|found| found.entry.size)
        };
        let size = file_size(path);
        let other_size = if let Self::HardLink(other) | Self::MoveFrom(other) = self { file_size(other) } else { None };
        let path = Path::new(path);
        let _ = match (self, size) {
            (Self::Create(size), _) => sink.create(&Entry::new(path, Kind::File), &*noise(seed, *size as usize)),
            (Self::Overwrite(offset, length), Some(size)) => {
                sink.patch(path).unwrap().write_all_at(&noise(seed, *length), offset % (size + 1))
            }
            (Self::Resize(size), Some(_)) => sink.patch(path).unwrap().set_len(*size),
            (Self::Permit(mode), Some(_)) => fs::set_permissions(root.join(path), Permissions::from_mode(*mode)),
            (Self::Overwrite(..) | Self::Resize(_) | Self::Permit(_), None) => Ok(()),
            (Self::Remove, _) => sink.remove(path),
            (Self::Folder, _) => sink.create(&Entry::new(path, Kind::Folder), io::empty()),
            (Self::Symlink(target), _) => sink.create(&Entry::new(path, Kind::Symlink(target.into())), io::empty()),
            (Self::HardLink(first), _) => sink.create(&Entry::new(path, Kind::HardLink(first.into())), io::empty()),
            (Self::MoveFrom(from), _) if other_size.is_some() => sink.rename(Path::new(from), path),
            (Self::MoveFrom(_), _) => Ok(()),
        };
        // Opening a read-only file has changed its permissions.
        if let Some(found) = sink.find(path).unwrap().filter(|found| found.entry.attributes.mode == Some(0o600)) {
            fs::set_permissions(root.join(found.entry.path), Permissions::from_mode(0o644)).unwrap();
        }
        match self {
            Self::Create(size) => *size,
            Self::Overwrite(_, length) => *length as u64 + 2 * CHUNK,
            Self::Resize(_) => 2 * CHUNK,
            Self::Permit(_)
            | Self::Remove
            | Self::Folder
            | Self::Symlink(_)
            | Self::HardLink(_)
            | Self::MoveFrom(_) => 0,
        }
    }
}

fn noise(seed: usize, length: usize) -> Vec<u8> {
    let mut bytes = vec![0; length];
    blake3::Hasher::new().update(&seed.to_le_bytes()).finalize_xof().fill(&mut bytes);
    bytes
}

/// Returns a folder that contains these empty ones.
fn folders<const N: usize>(names: [&str; N]) -> (TempDir, [PathBuf; N]) {
    let parent = tempfile::tempdir().unwrap();
    let paths = names.map(|name| parent.path().join(name));
    paths.iter().for_each(|path| fs::create_dir(path).unwrap());
    (parent, paths)
}

/// Returns all that a tree should keep, without using an index.
fn state(folder: &Path) -> Vec<(Entry, ChunkDigest)> {
    let all = Source::open(folder).unwrap().list(|_| true).unwrap().into_iter().skip(1);
    all.map(|listed| {
        let is_file = listed.entry.kind == Kind::File;
        let content = if is_file { fs::read(folder.join(&listed.entry.path)).unwrap() } else { Vec::new() };
        (listed.entry, digest_of(&content))
    })
    .collect()
}

fn edits() -> impl Strategy<Value = Vec<(&'static str, Edit)>> {
    let path = || prop::sample::select(&PATHS[..]);
    let size =
        || prop_oneof![Just(0), 1..5000_u64, Just(CHUNK), Just(2 * CHUNK), CHUNK..6 * CHUNK, 2_000_000..3_000_000_u64];
    let edit = prop_oneof![
        4 => size().prop_map(Edit::Create),
        3 => (any::<u64>(), 1..100_000_usize).prop_map(|(offset, length)| Edit::Overwrite(offset, length)),
        2 => size().prop_map(Edit::Resize),
        1 => prop::sample::select(&[0o444, 0o555, 0o644, 0o755][..]).prop_map(Edit::Permit),
        1 => Just(Edit::Remove),
        1 => Just(Edit::Folder),
        1 => prop::sample::select(&["..", "../outside", "z"][..]).prop_map(Edit::Symlink),
        2 => path().prop_map(Edit::HardLink),
        2 => path().prop_map(Edit::MoveFrom),
    ];
    prop::collection::vec((path(), edit), 0..10)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    #[test]
    fn the_receiver_equals_the_source_after_any_edits_and_interruptions(
        versions in prop::collection::vec((edits(), any::<bool>(), prop::option::of(0..3_usize)), 1..5)
    ) {
        let (parent, [source, mut folder, outside]) = folders(["source", "first", "outside"]);
        let mut stored = Stored::default();
        let mut in_use = Vec::new();
        let mut seeds = 0..;
        for (number, (edits, is_in_use, interruption)) in versions.into_iter().enumerate() {
            let costs = edits.iter().zip(&mut seeds).map(|((path, edit), seed)| edit.apply(&source, path, seed));
            let cost: u64 = costs.sum();
            let base = Arc::clone(&stored.index);
            prop_assert!(stored.store(&source).0 <= cost);
            let packed: u64 = stored.packs.iter().map(|pack| (pack.len() - SALT.len()) as u64).sum();
            prop_assert!(packed <= 2 * stored.index.content() + stored.packs.len() as u64);

            if is_in_use {
                let next = parent.path().join(number.to_string());
                fs::create_dir(&next).unwrap();
                link_files(&folder, &next).unwrap();
                in_use.push((state(&folder), std::mem::replace(&mut folder, next)));
            }
            let mut sent = stored.send(&folder, &base, interruption);
            if interruption.is_some() {
                sent += stored.send(&folder, &Index::scan(&folder, &Index::default()).unwrap(), None);
            }
            prop_assert_eq!(state(&folder), state(&source));
            prop_assert_eq!(&Index::scan(&folder, &Index::default()).unwrap(), &*stored.index);
            prop_assert!(sent <= differing_bytes(&base, &stored.index));
        }
        for (before, folder) in in_use {
            prop_assert_eq!(state(&folder), before);
        }
        prop_assert_eq!(fs::read_dir(outside).unwrap().count(), 0);
    }
}

/// Returns the bytes of the chunks that aren't in the same place of the same file in both.
fn differing_bytes(base: &Index, index: &Index) -> u64 {
    let mut bytes = 0;
    for file in index.items() {
        let old = base.items().find(|old| old.path == file.path).map_or(&[][..], |old| old.digests);
        let differing = (0..file.digests.len()).filter(|number| old.get(*number) != file.digests.get(*number));
        bytes += differing.map(|number| CHUNK.min(file.size - number as u64 * CHUNK)).sum::<u64>();
    }
    bytes
}

#[test]
fn a_large_file_is_patched_in_place_moves_for_free_and_keeps_its_holes() {
    let (_parent, [source, folder]) = folders(["source", "folder"]);
    let mut stored = Stored::default();
    let mut send = |edit: Edit, path| {
        edit.apply(&source, path, 1);
        let base = Arc::clone(&stored.index);
        let costs = [stored.store(&source).0, stored.send(&folder, &base, None)];
        assert_eq!(state(&folder), state(&source));
        (costs, fs::metadata(folder.join(path)).unwrap())
    };
    let (_, first) = send(Edit::Create(10 * CHUNK), "a");
    assert_eq!(send(Edit::Overwrite(3 * CHUNK + 5, 7), "a").0, [CHUNK; 2]);
    assert_eq!(send(Edit::MoveFrom("a"), "d/e").0, [0; 2]);
    let (costs, last) = send(Edit::Resize(100 * CHUNK), "d/e");
    assert_eq!(costs, [CHUNK, 0]);
    assert_eq!(last.ino(), first.ino());
    assert!(last.blocks() * 512 < 20 * CHUNK);
}

#[test]
fn small_packs_are_joined() {
    let (_parent, [source, folder]) = folders(["source", "folder"]);
    let mut stored = Stored::default();
    for number in 0..70 {
        Edit::Create(100).apply(&source, &number.to_string(), number);
        stored.store(&source);
    }
    assert!(stored.packs.len() < 10);
    stored.send(&folder, &Index::default(), None);
    assert_eq!(state(&folder), state(&source));
}

fn index_of(entries: impl IntoIterator<Item = Entry>) -> io::Result<Index> {
    let mut bytes = Vec::new();
    entries.into_iter().try_for_each(|entry| encode(&entry, &[], &mut bytes))?;
    Index::decode(bytes)
}

#[test]
fn one_new_entry_among_many_takes_few_bytes_of_the_index() {
    let file = |number: u32| Entry::new(format!("{number:08}.jpg"), Kind::File);
    let base = index_of((0..100_000).filter(|number| *number != 50_000).map(file)).unwrap();
    let index = index_of((0..100_000).map(file)).unwrap();
    let outline = Outline::decode(&Outline::of(&index).encode()).unwrap();
    let missing = outline.missing(&base).into_iter();
    let pages: Vec<_> =
        missing.flat_map(|range| &index.as_bytes()[range.start as usize..range.end as usize]).copied().collect();
    assert!(outline.encode().len() + pages.len() < 64 << 10);
    assert!(outline.assemble(&base, vec![0; pages.len()]).is_err());
    assert!(outline.assemble(&base, pages).unwrap() == index);
}

#[test]
fn an_index_that_could_lead_outside_is_refused() {
    let file = |path: &str| Entry::new(path, Kind::File);
    let folder = |path: &str| Entry::new(path, Kind::Folder);
    let symlink = |path: &str| Entry::new(path, Kind::Symlink("/".into()));
    let hard_link = |path: &str, first: &str| Entry::new(path, Kind::HardLink(first.into()));
    assert!(index_of([folder("a"), file("a/b"), hard_link("a-b", "a/b"), symlink("c")]).is_ok());
    let many_links = (0..=Index::MAX_LINKS).map(|number| hard_link(&format!("b{number:04}"), "a"));
    for entries in [
        vec![file("../a")],
        vec![file("/a")],
        vec![folder("")],
        vec![folder("a"), file("a/./b")],
        vec![file("a/b")],
        vec![symlink("a"), file("a/b")],
        vec![folder("a"), symlink("a")],
        vec![file("b"), file("a")],
        vec![symlink("a"), hard_link("b", "a")],
        vec![hard_link("a", "b"), file("b")],
        vec![hard_link("a", "../b")],
        [file("a")].into_iter().chain(many_links).collect(),
    ] {
        assert!(index_of(entries.clone()).is_err(), "{entries:?}");
    }
}

#[test]
fn wrong_content_is_not_written_and_no_link_is_followed() {
    let (_parent, [source, folder, outside]) = folders(["source", "folder", "outside"]);
    Edit::Create(3).apply(&source, "a/b", 0);
    let mut stored = Stored::default();
    stored.store(&source);
    let stash = folder.with_extension("stash");
    let (update, batches) = Update::begin(&folder, &stash, &Index::default(), stored.index).unwrap();
    assert!(update.write(&batches[0], b"odd").is_err());
    assert!(!folder.join("a/b").exists());

    fs::remove_dir(folder.join("a")).unwrap();
    symlink(&outside, folder.join("a")).unwrap();
    assert!(update.write(&batches[0], &noise(0, 3)).is_err());
    assert_eq!(fs::read_dir(outside).unwrap().count(), 0);
}

/// Nodes have stored these bytes, so every later release must read them.
#[test]
fn the_stored_forms_stay_the_same() {
    let attributes = Attributes { mode: Some(0o755), modified: Some((1_500_000_000, 7)), owner: None };
    let entry = |path: &str, kind, size| Entry { size, attributes, ..Entry::new(path, kind) };
    let mut packs = Vec::new();
    let mut output = |packed| {
        if let Packed::Pack(pack) = packed {
            packs.push(pack);
        }
        Ok(())
    };
    let base = Index::default();
    let mut writer = PackWriter::new(&base, SALT, 1, &mut output);
    writer.add(&entry("data", Kind::Folder, 0)).unwrap();
    writer.add_file(&entry("data/large", Kind::File, 2 * CHUNK + 3), &mut io::repeat(1)).unwrap();
    writer.add_file(&entry("data/small", Kind::File, 2), &mut &b"hi"[..]).unwrap();
    writer.add(&entry("hard", Kind::HardLink("data/small".into()), 2)).unwrap();
    writer.add(&entry("soft", Kind::Symlink("data".into()), 0)).unwrap();
    let (index, extents) = writer.finish().unwrap().1.apply(&base, &Extents::default(), 0).unwrap();

    let forms = [index.as_bytes(), &Outline::of(&index).encode(), &extents.encode(), &packs[2]];
    let lines = forms.map(|bytes| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>() + "\n");
    assert_eq!(lines.concat(), include_str!("stored.hex"));
    assert_eq!([1 << 30, (1 << 30) + 1, 1 << 40].map(chunk_size), [CHUNK, 2 * CHUNK, 1 << 20]);
}
