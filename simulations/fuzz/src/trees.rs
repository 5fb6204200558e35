//! The trees that users mount: their changes at a node, and their indexes at a provider.
#![allow(clippy::unwrap_used, reason = "a panic is how a check fails")]

use std::{fs, io, path::Path, sync::Arc};

use tree::{Changes, Entry, Extents, Index, Kind, Outline, PackWriter, Update};

/// All files consist of this byte, so that the digests of the seeds stay right.
const FILLER: u8 = 7;

/// Accepted changes give an index that its outline restores, and extents for all of its content.
pub(crate) fn changes(bytes: &[u8]) {
    let base = Index::default();
    let applied = Changes::decode(bytes.to_vec()).and_then(|changes| changes.apply(&base, &Extents::default(), 0));
    let Ok((index, extents)) = applied else { return };
    let outline = Outline::decode(&Outline::of(&index).encode()).unwrap();
    assert_eq!(outline.assemble(&base, index.as_bytes().to_vec()).unwrap(), index);
    if let Some(repacking) = extents.repack(&[1 << 20, 100], tree::Moving::Sparse).ok().filter(|_| index.content() > 0)
    {
        let located = repacking.extents.locate(0..index.content()).unwrap();
        assert_eq!(located.map(|extent| extent.length).sum::<u64>(), index.content());
    }
}

/// A folder goes through several versions, and nothing outside of it changes.
pub(crate) fn updates(bytes: &[u8]) {
    let parent = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
    let folder = parent.path().join("folder");
    fs::create_dir(&folder).unwrap();
    let mut base = Arc::new(Index::default());
    let mut rest = bytes;
    while let Some((version, later)) = split_version(rest) {
        rest = later;
        let Ok(index) = Index::decode(version.to_vec()).map(Arc::new) else { continue };
        let updated = update(&folder, &base, Arc::clone(&index));
        let found = Index::scan(&folder, &Index::default()).unwrap();
        assert!(updated.is_err() || found.entry_count() == index.entry_count());
        base = if updated.is_ok() { index } else { found.into() };
        assert_eq!(fs::read_dir(&parent).unwrap().count(), 1);
    }
}

/// Each version of an input follows its length in two bytes.
fn split_version(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = bytes.split_first_chunk()?;
    rest.split_at_checked(u16::from_le_bytes(*length).into())
}

fn update(folder: &Path, base: &Index, index: Arc<Index>) -> io::Result<()> {
    let (update, batches) = Update::begin(folder, &folder.with_extension("stash"), base, index)?;
    batches.iter().try_for_each(|batch| update.write(batch, &vec![FILLER; batch.bytes() as usize]))?;
    update.finish()
}

fn versions() -> [(Index, Changes); 2] {
    let file = |path: &str, size| Entry { size, ..Entry::new(path, Kind::File) };
    let symlink = |path: &str| Entry::new(path, Kind::Symlink("..".into()));
    let first = vec![symlink("a"), file("b", 70_000), Entry::new("c", Kind::HardLink("b".into())), file("d", 0)];
    let second = vec![Entry::new("a", Kind::Folder), file("a/b", 70_000), file("b", 65_536), symlink("d")];
    [first, second].map(|entries| {
        let base = Index::default();
        let mut output = |_| Ok(());
        let mut writer = PackWriter::new(&base, [0; 32], 1 << 20, &mut output);
        for entry in entries {
            if entry.kind == Kind::File {
                writer.add_file(&entry, &mut io::repeat(FILLER)).unwrap();
            } else {
                writer.add(&entry).unwrap();
            }
        }
        writer.finish().unwrap()
    })
}

pub(crate) fn change_seeds() -> Vec<Vec<u8>> {
    versions().map(|(_, changes)| changes.encode()).into()
}

pub(crate) fn update_seeds() -> Vec<Vec<u8>> {
    let framed = |index: &[u8]| [&(index.len() as u16).to_le_bytes(), index].concat();
    let [first, second] = versions().map(|(index, _)| framed(index.as_bytes()));
    vec![[&*first, &*second, &*first].concat()]
}
