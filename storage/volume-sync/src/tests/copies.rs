//! What a copy sends, stores and leaves out.

use super::*;
use crate::{blocks::BLOCK, protocol::Request};

#[tokio::test]
async fn only_changed_blocks_are_sent_and_stored() {
    let [source, target, stored] = folders();
    let store = Store::open(stored.path(), 0).unwrap();
    let table = source.path().join("table");
    fs::write(&table, noise(0, 1 << 20)).unwrap();
    // More rounds than a chunk can have bases.
    for round in 0..20 {
        write_at(&table, round * BLOCK as u64, b"changed").unwrap();
        let expected = Ok(if round == 0 { 1 << 20 } else { BLOCK as u64 });
        assert_eq!(copy(&local(&source), &store.sink("latest")).await, expected);
        store.retain(|_| true).unwrap();
        assert_eq!(copy(&store.source("latest"), &local(&target)).await, expected);
    }
    assert_eq!(describe(&target), describe(&source));
    assert!(local(&stored).list().await.unwrap().volumes[0].bytes < 3 << 19);
}

#[tokio::test]
async fn renamed_file_is_not_sent_again() {
    let [source, target] = folders();
    let sink = local(&target);
    fs::create_dir(source.path().join("c")).unwrap();
    fs::write(source.path().join("b"), noise(0, 1 << 20)).unwrap();
    copy(&local(&source), &sink).await.unwrap();
    for (from, to) in [("b", "c/d"), ("c/d", "a")] {
        fs::rename(source.path().join(from), source.path().join(to)).unwrap();
        assert_eq!(copy(&local(&source), &sink).await, Ok(0));
        assert_eq!(describe(&target), describe(&source));
    }
}

#[tokio::test]
async fn files_that_only_look_renamed_are_copied_exactly() {
    let [source, target] = folders();
    let write = |name, content, seconds| {
        let path = source.path().join(name);
        fs::write(&path, noise(content, 1 << 20)).unwrap();
        let time = std::time::UNIX_EPOCH + std::time::Duration::from_secs(seconds);
        fs::File::open(path).unwrap().set_modified(time).unwrap();
    };
    let transfer = Transfer {
        source: &local(&source),
        sink: &local(&target),
        volumes: &[(ONLY, ONLY)],
        progress: &Progress::default(),
    };
    write("b", 1, 1);
    write("c", 2, 2);
    transfer.precopy().await.unwrap();
    write("a", 3, 1);
    write("b", 1, 2);
    transfer.run().await.unwrap();
    assert_eq!(describe(&target), describe(&source));
}

#[tokio::test]
async fn remembered_digests_end_with_a_change_that_keeps_size_and_time() {
    // Digests are not remembered for files in memory.
    let source = tempfile::tempdir().unwrap();
    let [target] = folders();
    let table = source.path().join("table");
    fs::write(&table, noise(0, 1 << 20)).unwrap();
    let reader = Volumes::local(Folders { settled_before: Some(i64::MAX), ..writable(&source) }.server());
    copy(&reader, &local(&target)).await.unwrap();
    assert_eq!(copy(&reader, &local(&target)).await, Ok(0));
    let before = table.metadata().unwrap();
    while table.metadata().is_ok_and(|now| (now.ctime(), now.ctime_nsec()) == (before.ctime(), before.ctime_nsec())) {
        write_at(&table, 0, b"changed").unwrap();
    }
    fs::File::open(&table).unwrap().set_modified(before.modified().unwrap()).unwrap();
    assert_eq!(copy(&reader, &local(&target)).await, Ok(BLOCK as u64));
}

#[tokio::test]
async fn holes_stay_holes_and_sockets_are_named() {
    let [source, target] = folders();
    write_at(&source.path().join("sparse"), 1 << 40, b"end").unwrap();
    std::os::unix::net::UnixListener::bind(source.path().join("socket\x1b")).unwrap();
    let sink = local(&target);
    let transfer =
        Transfer { source: &local(&source), sink: &sink, volumes: &[(ONLY, ONLY)], progress: &Progress::default() };
    assert_eq!(transfer.run().await.unwrap().skipped.names, ["socket?"]);
    assert_eq!(target.path().join("sparse").metadata().unwrap().len(), (1 << 40) + 3);
}

#[tokio::test]
async fn source_can_be_limited_to_one_path() {
    let [source, target] = folders();
    for path in ["a/b/c", "a/bb", "d"] {
        fs::create_dir_all(source.path().join(path)).unwrap();
    }
    copy(&local(&source).below("./a/b/".as_ref()), &local(&target)).await.unwrap();
    assert_eq!(paths(target.path()), ["", "a", "a/b", "a/b/c"].map(|path| target.path().join(path)));
    assert_eq!(copy(&local(&source).below("e".as_ref()), &local(&target)).await, Err(Error::NotFound));
}

#[tokio::test]
async fn file_that_changes_in_the_last_pass_prevents_the_commit() {
    let [source, earlier, stored] = folders();
    let file = source.path().join("file");
    fs::write(&file, "old").unwrap();
    let mut server = writable(&source).server();
    let (changing, _) = remote(move |mut stream| {
        while let Ok(request) = frames::read(&mut stream) {
            if matches!(request, Request::Read(_)) {
                fs::write(&file, "new").unwrap();
            }
            let _ = frames::write(&mut stream, &server.respond(request));
        }
    });
    let store = Store::open(stored.path(), 0).unwrap();
    fs::write(earlier.path().join("other"), "data").unwrap();
    copy(&local(&earlier), &store.sink("earlier")).await.unwrap();
    assert_eq!(copy(&changing, &store.sink("backup")).await, Err(Error::Changed));
    assert_eq!(store.snapshots(), Ok(vec!["earlier".to_owned()]));
}

#[tokio::test]
async fn empty_sink_gets_the_blocks_without_asking() {
    let [source, target, stored] = folders();
    fs::write(source.path().join("large"), noise(1, 3 << 20)).unwrap();
    fs::write(source.path().join("small"), "data").unwrap();
    let store = Store::temporary(stored.path(), 0).unwrap();
    for sink in [local(&target), store.sink("a")] {
        let mut server = writable(&source).server();
        let (pushing, _) = remote(move |mut stream| {
            while let Ok(request) = frames::read(&mut stream)
                && !matches!(request, Request::Read(_))
            {
                let _ = frames::write(&mut stream, &server.respond(request));
            }
        });
        assert_eq!(copy(&pushing, &sink).await, Ok((3 << 20) + 4));
    }
    assert_eq!(describe(&target), describe(&source));
}

#[tokio::test]
async fn limits_of_volumes_and_disks_hold() {
    let [source, target, stored] = folders();
    fs::write(source.path().join("large"), vec![1; 3 << 20]).unwrap();
    for limit in [1 << 20, 2 << 20] {
        let sink = Volumes::local(Folders { write_limit: Some(limit), ..writable(&target) }.server());
        assert!(matches!(copy(&local(&source), &sink).await, Err(Error::TooLarge { .. })));
        assert!(sink.list().await.unwrap().volumes[0].bytes < limit * 5 / 2);
    }
    assert_eq!(copy(&local(&source), &Volumes::folder(target.path())).await, Err(Error::ReadOnly));
    let full = Store::open(stored.path(), u64::MAX).unwrap();
    assert_eq!(copy(&local(&source), &full.sink("backup")).await, Err(Error::DiskFull));
    assert_eq!(Store::open(stored.path(), 0).err(), Some(Error::Busy));
}

#[test]
fn incoming_volumes_replace_their_old_contents_and_count_with_the_others() {
    let volumes = [ONLY, VolumeId::of("other")].map(|id| VolumeInfo { id, bytes: 40, is_incomplete: false });
    let listing = Listing { volumes: volumes.to_vec(), is_running: false };
    assert_eq!(listing.check_room(&[(ONLY, 60)], 100, 21), Ok(()));
    assert_eq!(listing.check_room(&[(ONLY, 60)], 100, 20), Err(Error::DiskFull));
    assert_eq!(listing.check_room(&[(ONLY, 61)], 100, 99), Err(Error::TooLarge { needed: 101, limit: 100 }));
    let both = volumes.map(|volume| (volume.id, 1));
    assert_eq!(listing.check_room(&both, 30, 99), Err(Error::TooLarge { needed: 80, limit: 30 }));
    assert_eq!(Listing::default().check_room(&[(ONLY, 0)], 0, 99), Err(Error::NoStorage));
}

#[tokio::test(start_paused = true)]
async fn silent_provider_times_out() {
    let (near, _far) = tokio::io::duplex(1);
    assert_eq!(Volumes::connect(near).list().await, Err(Error::Disconnected));
}

/// Serves a folder as a cluster does for a running pod, which writes before each of its first scans.
fn unpausable(folder: &TempDir, writes: u8) -> Volumes {
    use crate::protocol::{Reply, Request};

    let mut server = writable(folder).server();
    let file = folder.path().join("log");
    let mut scans = 0;
    let serve = move |mut stream: &UnixStream| {
        while let Ok(request) = frames::read(&mut stream) {
            if matches!(request, Request::StartScan(..)) && scans < writes {
                scans += 1;
                fs::write(&file, [scans]).unwrap();
            }
            let response = match server.respond(request) {
                Ok(Reply::Listing(listing)) => Ok(Reply::Unpausable(listing)),
                other => other,
            };
            frames::write(&mut stream, &response).unwrap();
        }
    };
    remote(serve).0
}

#[tokio::test]
async fn source_that_cannot_pause_is_only_copied_if_it_rests() {
    let [source, target] = folders();
    assert_eq!(copy(&unpausable(&source, u8::MAX), &local(&target)).await, Err(Error::CannotPause));
    copy(&unpausable(&source, 3), &local(&target)).await.unwrap();
    assert_eq!(describe(&target), describe(&source));
}

/// Serves a sink, and changes the source after each of the first passes has read it.
fn sink_of_changing(source: &TempDir, target: &TempDir, writes: u8) -> Volumes {
    let mut server = writable(target).server();
    let file = source.path().join("log");
    let mut passes = 0;
    let serve = move |mut stream: &UnixStream| {
        while let Ok(request) = frames::read(&mut stream) {
            if matches!(request, crate::protocol::Request::EndPass) && passes < writes {
                passes += 1;
                fs::write(&file, [passes]).unwrap();
            }
            frames::write(&mut stream, &server.respond(request)).unwrap();
        }
    };
    remote(serve).0
}

#[tokio::test]
async fn live_folder_is_only_copied_if_it_rests() {
    let [source, target] = folders();
    let live = || Volumes::live_folder(source.path());
    assert_eq!(copy(&live(), &sink_of_changing(&source, &target, u8::MAX)).await, Err(Error::CannotPause));
    copy(&live(), &sink_of_changing(&source, &target, 3)).await.unwrap();
    assert_eq!(describe(&target), describe(&source));
}

#[tokio::test]
async fn record_travels_with_its_volume_and_replaces_that_of_the_destination() {
    let [source, target, outside] = folders();
    let [own, outdated] = ["own", "outdated"].map(|name| outside.path().join(name));
    fs::write(&own, "own").unwrap();
    fs::write(&outdated, "outdated").unwrap();
    fs::write(source.path().join(RECORD), "written by a container").unwrap();
    let from = Volumes::local(Folders { records: [(ONLY, own)].into(), ..writable(&source) }.server());
    let to = Volumes::local(Folders { records: [(ONLY, outdated.clone())].into(), ..writable(&target) }.server());
    copy(&from, &to).await.unwrap();
    assert_eq!(fs::read_to_string(target.path().join(RECORD)).unwrap(), "own");
    assert!(!outdated.exists());

    // It travels on even if no container has started in between.
    copy(&to, &local(&source)).await.unwrap();
    assert_eq!(fs::read_to_string(source.path().join(RECORD)).unwrap(), "own");
}
