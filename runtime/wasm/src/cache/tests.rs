//! Which modules the cache keeps, evicts and returns, also after a restart.

#![allow(clippy::unwrap_used)]

use super::*;

fn cache(total_bytes: u64) -> (tempfile::TempDir, Arc<Cache>) {
    let directory = tempfile::tempdir().unwrap();
    let cache = Cache::open(directory.path().join("modules"), CacheLimits { module_bytes: 64, total_bytes }).unwrap();
    (directory, Arc::new(cache))
}

fn reopen(directory: &tempfile::TempDir) -> Cache {
    Cache::open(directory.path().join("modules"), CacheLimits::default()).unwrap()
}

#[test]
fn stored_module_survives_restart() {
    let (directory, cache) = cache(1000);
    let digest = cache.put(b"module").unwrap();
    assert_eq!(cache.put(b"module").unwrap(), digest);
    assert_eq!((cache.get(digest).unwrap(), cache.total_bytes()), (b"module".to_vec(), 6));
    let again = reopen(&directory);
    assert_eq!((again.get(digest).unwrap(), again.total_bytes()), (b"module".to_vec(), 6));
}

#[test]
fn wrong_digest_is_rejected() {
    let (_directory, cache) = cache(1000);
    let expected = Digest::of(b"module");
    let error = cache.put_expecting(expected, b"another").unwrap_err();
    assert!(matches!(error, CacheError::OtherContent { found, .. } if found == Digest::of(b"another")));
    assert!(!cache.contains(expected));
    assert!(!cache.contains(Digest::of(b"another")));
    cache.put_expecting(expected, b"module").unwrap();
    assert!(cache.contains(expected));
}

#[test]
fn a_module_over_the_limit_is_refused() {
    let (_directory, cache) = cache(1000);
    assert!(matches!(cache.put(&[0; 65]), Err(CacheError::TooLarge { size: 65, limit: 64 })));
    assert_eq!(cache.total_bytes(), 0);
}

#[test]
fn the_least_recently_used_module_makes_room() {
    let (directory, cache) = cache(100);
    let [first, second] = [[1; 40], [2; 40]].map(|bytes| cache.put(&bytes).unwrap());
    cache.get(first).unwrap();
    let third = cache.put(&[3; 40]).unwrap();
    let there = |cache: &Cache| [first, second, third].map(|digest| cache.contains(digest));
    assert_eq!(there(&cache), [true, false, true]);
    assert_eq!(there(&reopen(&directory)), [true, false, true]);
}

#[test]
fn a_module_in_use_is_never_evicted() {
    let (_directory, cache) = cache(100);
    let first = cache.put(&[1; 60]).unwrap();
    let held = cache.hold(first).unwrap();
    assert!(matches!(cache.put(&[2; 60]), Err(CacheError::Full { size: 60 })));
    assert!(cache.contains(first));
    drop(held);
    cache.put(&[2; 60]).unwrap();
    assert!(!cache.contains(first));
}

#[test]
fn borrower_modules_never_evict_owner_modules() {
    let (directory, cache) = cache(100);
    let sent = |cache: &Cache, byte: u8| cache.put_expecting(Digest::of(&[byte; 40]), &[byte; 40]);
    let digest = |byte: u8| Digest::of(&[byte; 40]);
    cache.put(&[1; 40]).unwrap();
    for byte in 2..9 {
        sent(&cache, byte).unwrap();
    }
    let check = |cache: &Cache, there: [bool; 3]| {
        assert_eq!([digest(1), digest(7), digest(8)].map(|digest| cache.contains(digest)), there);
    };
    check(&cache, [true, false, true]);
    // The same holds after a restart, and for a borrower's module that the owner has stored since.
    let again = Cache::open(directory.path().join("modules"), CacheLimits { module_bytes: 64, total_bytes: 100 });
    let again = again.unwrap();
    again.put(&[8; 40]).unwrap();
    assert!(matches!(sent(&again, 9), Err(CacheError::Full { size: 40 })));
    check(&again, [true, false, true]);
    // The owner's modules may evict any other.
    again.put(&[7; 40]).unwrap();
    check(&again, [false, true, true]);
    check(&reopen(&directory), [false, true, true]);
}

#[test]
fn index_reads_do_not_wait_for_disk() {
    let (_directory, cache) = cache(100);
    let digest = cache.put(b"module").unwrap();
    let _writing = cache.writing.lock();
    assert!(cache.contains(digest));
    assert!(cache.hold(digest).is_some());
    assert!(cache.total_bytes() == 6);
    assert_eq!(cache.get(digest).unwrap(), b"module");
}

#[test]
fn a_damaged_file_is_noticed_dropped_and_can_be_put_again() {
    let (directory, cache) = cache(1000);
    let digest = cache.put(b"module").unwrap();
    let path = directory.path().join("modules").join(digest.to_string());
    fs::write(&path, b"mOdule").unwrap();
    assert!(matches!(cache.get(digest), Err(CacheError::Damaged(found)) if found == digest));
    assert!(!cache.contains(digest));
    assert!(!path.exists());
    cache.put(b"module").unwrap();
    assert_eq!(cache.get(digest).unwrap(), b"module");
}

#[test]
fn the_mark_of_an_owner_module_vanishes_with_its_file() {
    let (directory, cache) = cache(1000);
    let digest = cache.put(b"module").unwrap();
    let module = directory.path().join("modules").join(digest.to_string());
    let is_marked = || module.with_extension(OWNER_MARKER).exists();

    fs::remove_file(&module).unwrap();
    assert!(is_marked());
    assert!(matches!(cache.get(digest), Err(CacheError::Unknown(_))));
    assert!(!is_marked(), "noticed by a read");
    assert!(!cache.contains(digest), "noticed by a read");

    cache.put(b"module").unwrap();
    fs::remove_file(&module).unwrap();
    assert!(is_marked());
    assert!(!reopen(&directory).contains(digest));
    assert!(!is_marked(), "noticed at the start");
}

#[test]
fn module_that_was_stored_again_is_not_discarded() {
    let (directory, cache) = cache(1000);
    let digest = cache.put(b"module").unwrap();
    cache.discard(digest).unwrap();
    assert_eq!(cache.get(digest).unwrap(), b"module");
    assert!(directory.path().join("modules").join(format!("{digest}.{OWNER_MARKER}")).exists());
}

#[test]
fn errors_for_other_nodes_name_no_local_path() {
    let (directory, cache) = cache(1000);
    fs::remove_dir(directory.path().join("modules")).unwrap();
    let error = cache.put(b"module").unwrap_err();
    let local = directory.path().display().to_string();
    assert!(error.to_string().contains(&local), "{error}");
    assert!(!error.public_reason().contains(&local), "{error}");
}

#[test]
fn half_written_files_are_removed_and_strange_ones_left_alone() {
    let (directory, cache) = cache(1000);
    cache.put(b"module").unwrap();
    let modules = directory.path().join("modules");
    fs::write(modules.join(format!("{}.7.part", Digest::of(b"half"))), b"ha").unwrap();
    fs::write(modules.join("README"), b"mine").unwrap();
    assert_eq!(reopen(&directory).total_bytes(), 6);
    let mut names: Vec<_> = fs::read_dir(modules).unwrap().map(|entry| entry.unwrap().file_name()).collect();
    names.sort();
    let digest = Digest::of(b"module").to_string();
    let kept = [digest.as_str(), &format!("{digest}.own"), "README"].map(std::ffi::OsString::from);
    assert_eq!(names, kept);
}
