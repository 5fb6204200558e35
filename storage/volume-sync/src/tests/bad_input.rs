//! Damaged archives and stores, and invalid requests.

use rear_proto::wire::codec;
use serde_bytes::ByteBuf;
use tar::EntryType::{self, Link, Regular, Symlink};

use super::*;
use crate::{
    piece::{Attributes, Kind, Piece, RelativePath},
    protocol::Request,
};

fn archive(entries: &[(&str, EntryType)]) -> Vec<u8> {
    let mut builder = tar::Builder::new(Vec::new());
    for (name, kind) in entries {
        let content = noise(0, if *kind == Regular { 512 } else { 0 });
        let mut header = tar::Header::new_gnu();
        header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
        header.set_entry_type(*kind);
        header.set_link_name("target").unwrap();
        header.set_mode(0o644);
        header.set_size(content.len() as u64);
        header.set_cksum();
        builder.append(&header, content.as_slice()).unwrap();
    }
    builder.into_inner().unwrap()
}

#[test]
fn damaged_archive_gives_no_snapshot() {
    let [stored] = folders();
    let store = Store::open(stored.path(), 0).unwrap();
    let whole = archive(&[("implied/a", Regular), ("b", Regular)]);
    let mut zeroed = whole.clone();
    zeroed[1024..1536].fill(0);
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::none());
    gzip.write_all(&whole).unwrap();
    let gzip = gzip.finish().unwrap();
    let mut flipped = gzip.clone();
    flipped[700] ^= 1;
    let invalid = [
        &[][..],
        &[("../a", Regular)],
        &[("a", Symlink), ("a/b", Regular)],
        &[("a/b", Regular), ("a", Symlink)],
        &[("a", Link)],
        &[(".", Symlink)],
    ];
    let truncated = [0, 100, 700, 1024, 2048].map(|length| whole[..length].to_vec());
    for bytes in invalid.map(archive).into_iter().chain(truncated).chain([zeroed, flipped]) {
        assert!(matches!(store.read_tar("import", bytes.as_slice(), 0), Err(Error::Archive(_))));
    }
    assert_eq!(store.snapshots(), Ok(Vec::new()));
    assert_eq!(store.read_tar("import", gzip.as_slice(), 0).unwrap().files, 3);
}

#[tokio::test]
async fn damaged_store_leaves_the_sink_alone_and_heals_with_later_copies() {
    let [source, target, stored] = folders();
    let store = Store::open(stored.path(), 0).unwrap();
    let refill = async || {
        store.retain(|_| false).unwrap();
        for length in [600_000, 10] {
            write_at(&source.path().join("table"), 0, &noise(length, length as usize)).unwrap();
            copy(&local(&source), &store.sink("backup")).await.unwrap();
        }
    };
    refill().await;
    let before = describe(&target);
    let is_data = |path: &PathBuf| path.is_file() && !path.ends_with("lock");
    for file in paths(stored.path()).into_iter().filter(is_data) {
        write_at(&file, file.metadata().unwrap().len() / 2, b"damage").unwrap();
        assert_eq!(copy(&store.source("backup"), &local(&target)).await, Err(Error::Damaged));
        assert_eq!(describe(&target), before);
        if copy(&local(&source), &store.sink("backup")).await == Err(Error::Changed) {
            copy(&local(&source), &store.sink("backup")).await.unwrap();
        }
        store.source("backup").list().await.unwrap();
        refill().await;
    }
}

#[test]
fn paths_and_lists_are_checked_when_they_are_decoded() {
    for path in ["..", "a/../b", "/a", "a//b", "a/", "./a", "a\0"] {
        assert!(codec::decode::<RelativePath>(&codec::encode(&ByteBuf::from(path))).is_err(), "{path}");
    }
    assert!(codec::decode::<Request>(&codec::encode(&Request::Prepare(vec![(ONLY, 0); 129]))).is_err());
    assert_eq!(frames::read::<Request>(&mut &[0xff; 4][..]).err(), Some(Error::Protocol));
}

#[test]
fn symlinks_lead_nowhere() {
    let [target, outside] = folders();
    fs::write(outside.path().join("file"), "private").unwrap();
    let before = describe(&outside);
    let own = target.path().metadata().unwrap();
    let path = |path: &str| RelativePath::new(path.as_ref()).unwrap();
    let attributes = Attributes { user: own.uid(), group: own.gid(), ..Attributes::default() };
    let piece = |name, kind| Piece { path: path(name), attributes: attributes.clone(), kind };
    let symlink = piece("link", Kind::Symlink(ByteBuf::from(outside.path().to_str().unwrap())));
    for (volume, pieces) in [
        (ONLY, vec![symlink.clone(), piece("link/new", Kind::Folder)]),
        (ONLY, vec![piece("link/file", Kind::Folder)]),
        (ONLY, vec![symlink.clone(), piece("copy", Kind::HardLink(path("link/file")))]),
        (VolumeId::of("settings.file"), vec![symlink]),
    ] {
        let mut server = Folders { roots: [(volume, target.path().to_owned())].into(), ..writable(&target) }.server();
        server.respond(Request::Prepare(vec![(volume, 0)])).unwrap();
        server.respond(Request::StartPass(volume)).unwrap();
        let pieces = pieces.into_iter().map(|piece| (piece, None)).collect();
        for request in
            [Request::Offer(pieces), Request::EndPass, Request::Commit, Request::StartScan(volume, path("link/file"))]
        {
            server.respond(request).unwrap_err();
        }
    }
    assert_eq!(describe(&outside), before);
}
