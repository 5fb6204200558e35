//! Trees, and the folders of their versions.

use std::{os::unix::fs::MetadataExt as _, sync::Arc};

use ::tree::{Attributes, Entry, Index, Kind, PackWriter, Packed};

use super::*;
use crate::{
    Base, NewInput, NewTree, StoreError, StoredTree,
    manifest::{Manifest, TreeLayers},
};

const LARGE: u64 = 100_000;

struct Added {
    manifest: Digest,
    index: Arc<Index>,
    tree: StoredTree,
}

/// Stores a tree whose files each consist of one byte, repeated.
fn add(store: &Store, base: Option<&Added>, files: &[(&str, u8, u64)]) -> Added {
    let mut packs = Vec::new();
    let mut output = |packed| {
        if let Packed::Pack(pack) = packed {
            packs.push(store.add(pack.as_slice(), hours(0)).unwrap().digest);
        }
        Ok(())
    };
    let base_index = base.map(|base| Arc::clone(&base.index)).unwrap_or_default();
    let mut writer = PackWriter::new(&base_index, [1; 32], 1 << 20, &mut output);
    for &(name, byte, size) in files {
        let attributes = Attributes { mode: Some(0o444), modified: Some((1000, 0)), owner: None };
        let entry = Entry { size, attributes, ..Entry::new(name, Kind::File) };
        writer.add_file(&entry, &mut std::io::repeat(byte)).unwrap();
    }
    let (index, changes) = writer.finish().unwrap();
    let changes = store.add(changes.encode().as_slice(), hours(0)).unwrap().digest;
    let new = NewTree { base: base.map(|base| base.tree.layers.clone()), changes: Some(changes), packs };
    let manifest = store.add_tree(new, &[1; 32], hours(0)).unwrap();
    let layers = Manifest::parse(&read(store, manifest)).unwrap().tree.unwrap();
    Added { manifest, index: index.into(), tree: store.open_tree(layers).unwrap() }
}

fn base(added: &Added, is_idle: bool) -> Option<Base> {
    Some(Base { manifest: added.manifest, index: Arc::clone(&added.index), is_certain: true, is_idle })
}

/// Makes the folder of a tree in another store, and returns the bytes that this has fetched.
fn mount(from: &Store, to: &Store, added: &Added, base: Option<Base>) -> Result<u64, StoreError> {
    let begun = to.begin_version(added.manifest, Arc::clone(&added.index), base, Some(&|_| ()))?;
    let Some((version, batches)) = begun else { return Ok(0) };
    for batch in &batches {
        version.write(batch, &from.read_content(&added.tree, batch.ranges())?)?;
    }
    version.finish()?;
    version.persist()?;
    Ok(batches.iter().map(|batch| batch.bytes()).sum())
}

#[test]
fn an_idle_folder_is_renamed_and_one_in_use_stays_and_counts_once() {
    let [node, provider] = [Folder::new(), Folder::new()];
    let from = node.open(1 << 20);
    let to = provider.open(2 * LARGE);
    let file = |added: &Added, name| to.unpacked(added.manifest).unwrap().join(name);
    let first = add(&from, None, &[("large", 1, LARGE), ("small", 2, 3)]);
    let second = add(&from, Some(&first), &[("large", 1, LARGE), ("small", 3, 3)]);
    let third = add(&from, Some(&second), &[("large", 1, LARGE), ("small", 4, 3)]);
    assert_eq!(mount(&from, &to, &first, None).unwrap(), LARGE + 3);
    let inode = fs::metadata(file(&first, "large")).unwrap().ino();

    assert_eq!(mount(&from, &to, &second, base(&first, true)).unwrap(), 3);
    assert_eq!((to.trees(), to.used()), (vec![second.manifest], second.index.space()));

    assert_eq!(mount(&from, &to, &third, base(&second, false)).unwrap(), 3);
    assert_eq!(fs::read(file(&second, "small")).unwrap(), [3; 3]);
    assert_eq!(fs::read(file(&third, "small")).unwrap(), [4; 3]);
    assert_eq!(fs::metadata(file(&third, "large")).unwrap().ino(), inode);

    to.remove_tree(second.manifest).unwrap();
    assert_eq!([to.used(), provider.open(2 * LARGE).used()], [third.index.space(); 2]);
    to.remove_tree(third.manifest).unwrap();
    assert_eq!(to.used(), 0);
    assert!(provider.names("files").is_empty());

    let huge = add(&from, None, &[("huge", 1, 3 * LARGE)]);
    assert!(mount(&from, &to, &huge, None).unwrap_err().is_full());
}

#[test]
fn a_folder_is_continued_after_a_kill_and_repaired_after_damage() {
    let [node, provider] = [Folder::new(), Folder::new()];
    let from = node.open(1 << 20);
    let added = add(&from, None, &[("a", 1, 3 << 20), ("b", 2, 5)]);
    let begun = provider.open(4 << 20).begin_version(added.manifest, Arc::clone(&added.index), None, Some(&|_| ()));
    let (version, batches) = begun.unwrap().unwrap();
    version.write(&batches[0], &from.read_content(&added.tree, batches[0].ranges()).unwrap()).unwrap();

    let to = provider.open(4 << 20);
    assert!(to.index_of(added.manifest).is_none());
    let unknown = Base { manifest: added.manifest, index: Arc::default(), is_certain: false, is_idle: false };
    assert_eq!(mount(&from, &to, &added, Some(unknown)).unwrap(), batches[1].bytes());
    assert_eq!(to.index_of(added.manifest).as_ref(), Some(&*added.index));

    assert_eq!(mount(&from, &to, &added, base(&added, false)).unwrap(), 0);
    fs::remove_file(to.unpacked(added.manifest).unwrap().join("b")).unwrap();
    assert_eq!(mount(&from, &to, &added, base(&added, false)).unwrap(), 5);
}

#[test]
fn a_pack_that_is_mostly_unused_is_replaced() {
    let folder = Folder::new();
    let store = folder.open(1 << 20);
    let first = add(&store, None, &[("large", 1, LARGE), ("small", 2, 3)]);
    let second = add(&store, Some(&first), &[("small", 2, 3)]);
    let [pack] = second.tree.layers.packs[..] else { panic!("several packs") };
    assert_eq!(read(&store, pack.digest), [&[1; 32][..], &[2; 3]].concat());
    assert!(store.read_content(&second.tree, std::slice::from_ref(&(0..4))).is_err());
}

/// Nodes have stored such manifests, so every later release must read them.
#[test]
fn the_manifest_stays_the_same() {
    let folder = Folder::new();
    let store = folder.open(1 << 20);
    let manifest = read(&store, add(&store, None, &[("small", 2, 3)]).manifest);
    assert_eq!(String::from_utf8(manifest).unwrap(), include_str!("tree.json").trim_end());
}

#[test]
fn an_input_has_no_pack_with_a_file_that_was_removed() {
    let node = Folder::new();
    let store = node.open(1 << 20);
    let added = add(&store, None, &[("data", 1, 60_000), ("secret", 2, 100)]);
    let store_input = |from: &TreeLayers| {
        let mut new = NewInput::default();
        new.folder = store.open_input(from, &mut new).unwrap().without(|path| path.ends_with("secret"));
        let manifest = store.add_input(new, &[], &[1; 32], hours(0)).unwrap();
        Manifest::parse(&read(&store, manifest)).unwrap().tree.unwrap()
    };
    let input = store_input(&added.tree.layers);
    for pack in &input.packs {
        assert!(!read(&store, pack.digest).windows(100).any(|bytes| bytes == [2; 100]));
    }
    assert_eq!(store_input(&input), input);
    let content = store.read_content(&store.open_tree(input).unwrap(), std::slice::from_ref(&(0..60_000)));
    assert_eq!(content.unwrap(), [1; 60_000]);
}
