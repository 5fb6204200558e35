//! Tar archives from providers, borrowers and image files.

use std::{
    io::{self, Read as _},
    path::{Component, Path},
};

use archive::{Kind, MAX_HEADERS, Unreadable};

const BLOCK: usize = 512;

pub(crate) fn entries(bytes: &[u8]) {
    let mut bytes = bytes.to_vec();
    // A fuzzer would hardly ever guess the checksum of a header.
    for block in bytes.as_chunks_mut::<BLOCK>().0.iter_mut().filter(|block| block[257..].starts_with(b"ustar")) {
        let mut header = tar::Header::from_byte_slice(block).clone();
        header.set_cksum();
        block.copy_from_slice(header.as_bytes());
    }
    // With this filler, a short input can exceed the limit on headers.
    let length = bytes.len() as u64 + 2 * MAX_HEADERS;
    let mut input = bytes.as_slice().chain(io::repeat(b'a')).take(length);
    // One more block for a header that is partly filler.
    let mut allowed = (bytes.len() + BLOCK) as u64 + MAX_HEADERS;
    let result = archive::read(&mut input, |entry| {
        let copied = io::copy(entry.content, &mut io::sink());
        assert!(copied.is_err() || copied.is_ok_and(|size| size == entry.size && size <= length));
        assert!(entry.mode <= Some(0o777));
        // Content that the reader skips has no size here.
        allowed = allowed.saturating_add(if entry.kind == Kind::Outside { length } else { entry.size });
        let target = match entry.kind {
            Kind::Outside => return Ok::<_, Unreadable>(()),
            Kind::Symlink(target) => {
                archive::symlink_target(&entry.path, &target).map(|_| entry.path.join("..").join(target))
            }
            Kind::HardLink(target) => Some(target),
            Kind::File | Kind::Folder | Kind::Special => None,
        };
        assert!(target.iter().chain([&entry.path]).all(|path| depth(path).is_some()), "{:?} leads out", entry.path);
        Ok(())
    });
    assert!(length - input.limit() <= allowed, "read too much: {result:?}");
}

/// Returns how far below its start a path ends; `None` if it ever leaves it.
fn depth(path: &Path) -> Option<usize> {
    path.components().try_fold(0_usize, |depth, part| match part {
        Component::Normal(_) => Some(depth + 1),
        Component::CurDir => Some(depth),
        Component::ParentDir => depth.checked_sub(1),
        Component::RootDir | Component::Prefix(_) => None,
    })
}

/// Returns an archive for each type of entry, which a file with a long name follows.
pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let seed = |kind: &u8| {
        let mut builder = tar::Builder::new(Vec::new());
        let mut header = tar::Header::new_gnu();
        header.set_entry_type(tar::EntryType::new(*kind));
        header.set_mode(0o644);
        header.set_size(0);
        let sparse = header.as_gnu_mut()?;
        sparse.set_real_size(1 << 30);
        sparse.sparse[0].set_offset(1 << 30);
        sparse.sparse[0].set_length(0);
        builder.append_pax_extensions([("size", &b"0"[..])]).ok()?;
        builder.append_link(&mut header, "a/b", "../c").ok()?;
        header.set_entry_type(tar::EntryType::Regular);
        header.set_size(4);
        builder.append_data(&mut header, "long/".repeat(30), &b"text"[..]).ok()?;
        builder.into_inner().ok()
    };
    b"01256S".iter().filter_map(seed).collect()
}
