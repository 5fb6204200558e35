//! Stores contain the pieces and blocks of these messages, so their bytes must not change.

use serde_bytes::ByteBuf;

use super::*;
use crate::{
    blocks::{BLOCK, Blocks, Digests, Hash},
    piece::{Attributes, Kind, Piece, RelativePath, Span},
    protocol::Request,
};

#[test]
fn requests_keep_their_bytes() {
    let path = |path: &str| RelativePath::new(path.as_ref()).unwrap();
    let attributes = Attributes { mode: 0o750, modified: (1, 2), ..Attributes::default() };
    let piece = |name, kind| Piece { path: path(name), attributes: attributes.clone(), kind };
    let digests = Digests::of(&[7; BLOCK]);
    let mask = digests.non_zero();
    let span = Span { file_size: BLOCK as u64, start: 0, end: BLOCK as u64, digests: digests.clone() };
    let file = piece("a/file", Kind::File(span));
    // Written by hand, since the output of zstd may change.
    let blocks = Blocks { mask, digests, compressed: hex::decode("28b52ffd60001f03000107").unwrap() };
    blocks.unpack(Hash::Blake3, |_, _| Ok(())).unwrap();
    let pieces = vec![
        piece("a", Kind::Folder),
        file.clone(),
        piece("b", Kind::Symlink(ByteBuf::from(".."))),
        piece("c", Kind::HardLink(path("a/file"))),
        piece("d", Kind::Special),
    ];
    let requests = [
        Request::Prepare(vec![(ONLY, 9000)]),
        Request::StartPass(ONLY),
        Request::Offer(pieces.into_iter().map(|piece| (piece, None)).collect()),
        Request::Write(vec![(file.clone(), blocks)]),
        Request::EndPass,
        Request::Commit,
        Request::List,
        Request::Pause,
        Request::StartScan(ONLY, path("a")),
        Request::Scan { with_blocks: true },
        Request::Read(vec![(file, mask)]),
        Request::Resume,
        Request::KeepAlive,
        Request::Delete(VolumeId::of("data")),
    ];
    let lines = requests.map(|request| {
        let mut frame = Vec::new();
        frames::write(&mut frame, &request).unwrap();
        hex::encode(frame) + "\n"
    });
    assert_eq!(lines.concat(), include_str!("requests.hex"));
}
