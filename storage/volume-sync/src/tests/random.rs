//! Random trees, changed at random between copies that are interrupted at random.

use std::{
    ffi::OsStr,
    os::unix::{
        ffi::OsStrExt as _,
        fs::{PermissionsExt as _, lchown, symlink},
    },
};

use proptest::prelude::{ProptestConfig, proptest};

use super::*;
use crate::blocks::CHUNK;

/// Makes changes, of which the impossible ones are left out. With few names, paths often change their type.
fn change(folder: &TempDir, outside: &TempDir, rng: &mut ChaCha8Rng) {
    const NAMES: [&[u8]; 4] = [b"a", b"b", b"new\nline", &[0xff; 120]];
    for _ in 0..rng.random_range(..40_u8) {
        let mut existing = paths(folder.path());
        let any = existing[rng.random_range(..existing.len())].clone();
        existing.retain(|path| path.is_dir() && !path.is_symlink());
        let parent = &existing[rng.random_range(..existing.len())];
        let path = parent.join(OsStr::from_bytes(NAMES[rng.random_range(..NAMES.len())]));
        let offset = rng.random_range(..3_u64) * CHUNK + rng.random_range(..2_u64) * rng.random_range(..CHUNK);
        let length = rng.random_range(..CHUNK as usize) >> rng.random_range(..12_u8);
        let _ = match rng.random_range(..14_u8) {
            0 => fs::remove_file(&path).or_else(|_| fs::remove_dir_all(&path)),
            1 => fs::rename(any, path),
            2 => fs::create_dir(path),
            3 => symlink(outside.path().join(".//".repeat(length % 50)), path),
            4 | 5 => fs::hard_link(any, path),
            6 => lchown(any, Some(rng.random_range(..3_000_000)), Some(999)),
            _ if path.is_symlink() => fs::remove_file(path),
            7 => fs::set_permissions(path, fs::Permissions::from_mode(rng.random_range(..0o10000_u32) | 0o700)),
            8 => fs::File::options().write(true).open(path).and_then(|file| file.set_len(offset)),
            9 => write_at(&path, offset, &vec![0; CHUNK as usize]),
            10 => {
                rustix::fs::setxattr(path, "user.note", b"\0\xffa", rustix::fs::XattrFlags::empty()).map_err(Into::into)
            }
            _ => write_at(&path, offset, &noise(rng.random(), length)),
        };
    }
}

/// Copies over a stream that breaks after some bytes.
async fn interrupt(source: &TempDir, target: &TempDir, bytes: u64) {
    let served = writable(target);
    let (sink, server) = remote(move |stream| served.serve(stream.take(bytes), stream));
    match copy(&local(source), &sink).await {
        Ok(_) => assert_eq!(describe(target), describe(source)),
        Err(error) => assert_eq!(error, Error::Disconnected),
    }
    drop(sink);
    tokio::task::spawn_blocking(|| server.join().unwrap()).await.unwrap();
}

#[tokio::main(flavor = "current_thread")]
async fn run(seed: u64) {
    let rng = &mut ChaCha8Rng::seed_from_u64(seed);
    let [source, resumed, followed, restored, stored, exported, outside] = folders();
    let untouched = describe(&outside);
    let store = Store::open(stored.path(), 0).unwrap();
    // This sink remembers its earlier passes.
    let follower = local(&followed);
    let reader = local(&source);
    let following =
        Transfer { source: &reader, sink: &follower, volumes: &[(ONLY, ONLY)], progress: &Progress::default() };
    for _ in 0..4 {
        change(&resumed, &outside, rng);
        interrupt(&source, &resumed, rng.random_range(..100_000_u64) >> rng.random_range(..8_u8)).await;
        change(&source, &outside, rng);
        copy(&reader, &local(&resumed)).await.unwrap();
        assert_eq!(copy(&reader, &local(&resumed)).await, Ok(0));
        following.precopy().await.unwrap();

        copy(&reader, &store.sink("backup")).await.unwrap();
        store.retain(|name| name == "backup").unwrap();
        let mut archive = Vec::new();
        store.write_tar("backup", ONLY, Holes::LeftOut, &mut archive).unwrap();
        store.read_tar("archive", archive.as_slice(), 0).unwrap();
        copy(&store.source("archive"), &local(&restored)).await.unwrap();

        // The file has the archive of the previous round, up to a random place.
        let path = exported.path().join("data.tar");
        let file = || fs::File::options().read(true).write(true).create(true).truncate(false).open(&path).unwrap();
        file().set_len(rng.random_range(..=file().metadata().unwrap().len())).unwrap();
        copy(&reader, &Volumes::tar_file(file())).await.unwrap();
        assert_eq!(copy(&reader, &Volumes::tar_file(file())).await, Ok(0));
        archive.clear();
        store.write_tar("backup", ONLY, Holes::Zeros, &mut archive).unwrap();
        assert!(fs::read(&path).unwrap() == archive);

        for copied in [&resumed, &followed, &restored] {
            assert_eq!(describe(copied), describe(&source));
        }
    }
    assert_eq!(describe(&outside), untouched);
}

proptest! {
    #![proptest_config(ProptestConfig { max_shrink_iters: 0, failure_persistence: None, ..ProptestConfig::with_cases(24) })]

    #[test]
    fn every_route_gives_an_exact_copy(seed: u64) {
        run(seed);
    }
}
