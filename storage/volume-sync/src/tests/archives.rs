//! Archives as GNU tar writes them, and other formats.

use std::process::Command;

use super::*;

/// Runs a script in a folder, and returns its output.
fn output_of(folder: &TempDir, script: &str) -> Vec<u8> {
    let output = Command::new("sh").args(["-ec", script]).current_dir(folder).output().unwrap();
    assert!(output.status.success(), "{script}: {}", String::from_utf8_lossy(&output.stderr));
    output.stdout
}

/// Returns a folder with a hard link and a sparse file, whose times are whole seconds.
fn sample() -> TempDir {
    let [folder] = folders();
    fs::create_dir(folder.path().join("sub")).unwrap();
    fs::write(folder.path().join("sub/table"), noise(1, 300_000)).unwrap();
    fs::hard_link(folder.path().join("sub/table"), folder.path().join("twin")).unwrap();
    for offset in [5000, 260_000, 3 << 20] {
        write_at(&folder.path().join("map"), offset, &noise(offset, 9000)).unwrap();
    }
    output_of(&folder, "truncate -s 5000000 map; find . -exec touch -d @1000000000 {} +");
    folder
}

async fn imported(archive: &[u8]) -> Result<TempDir, Error> {
    let [stored, target] = folders();
    let store = Store::open(stored.path(), 0)?;
    store.read_tar("import", archive, 0)?;
    copy(&store.source("import"), &local(&target)).await?;
    Ok(target)
}

#[tokio::test]
async fn ordinary_options_of_tar_give_the_same_files() {
    let source = sample();
    for script in [
        "tar -c .",
        "tar -c --sparse .",
        "tar -c --sparse --format=posix .",
        "tar -c --label=Monday .",
        "list=$(mktemp); tar -c --listed-incremental=$list .; rm $list",
        "find . | tar -c -T -",
        "tar -c . ./sub ./map",
        // bsdtar pads compressed output with zeros.
        "tar -cz .; head -c 3000 /dev/zero",
    ] {
        let target = imported(&output_of(&source, script)).await.unwrap_or_else(|error| panic!("{script}: {error}"));
        assert_eq!(describe(&target), describe(&source), "{script}");
    }
    let compressed = zstd::encode_all(output_of(&source, "tar -c .").as_slice(), 1).unwrap();
    assert_eq!(describe(&imported(&compressed).await.unwrap()), describe(&source));
}

#[tokio::test]
async fn appended_file_replaces_the_earlier_one_but_not_its_hard_links() {
    let [folder] = folders();
    let script = "echo first try >a; ln a b; ln a c; tar -cf all.tar a b c; rm a; echo second >a; tar -rf all.tar a";
    output_of(&folder, script);
    let target = imported(&output_of(&folder, "cat all.tar")).await.unwrap();
    let contents = ["a", "b", "c"].map(|name| fs::read_to_string(target.path().join(name)).unwrap());
    assert_eq!(contents, ["second\n", "first try\n", "first try\n"]);
}

#[tokio::test]
async fn refusal_names_the_format_or_the_missing_files() {
    let [folder] = folders();
    output_of(&folder, "mkdir data; touch data/old");
    // A file that is as new as the previous archive is packed again.
    let incremental = std::iter::repeat_with(|| output_of(&folder, "tar -c --listed-incremental=list data"));
    let incremental = incremental.take(1000).find(|archive| archive.windows(4).any(|bytes| bytes == b"Nold")).unwrap();
    for (start, expected) in [
        (&b"\xfd7zXZ\0"[..], "xz -dc"),
        (b"BZh91AY", "bzip2 -dc"),
        (b"PK\x03\x04", "unzip"),
        (b"CREATE TABLE", "not a tar archive"),
        (&incremental, "incremental"),
    ] {
        let error = imported(start).await.unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[tokio::test]
async fn holes_of_a_backup_are_neither_written_nor_read() {
    let [source, stored] = folders();
    write_at(&source.path().join("map"), 1 << 40, b"end").unwrap();
    let store = Store::open(stored.path(), 0).unwrap();
    copy(&local(&source), &store.sink("backup")).await.unwrap();
    let mut archive = vec![0; 1 << 20];
    store.write_tar("backup", ONLY, Holes::LeftOut, archive.as_mut_slice()).unwrap();

    let target = imported(&archive).await.unwrap();
    let mut end = [0; 3];
    fs::File::open(target.path().join("map")).unwrap().read_exact_at(&mut end, 1 << 40).unwrap();
    assert_eq!(&end, b"end");
}

#[tokio::test]
async fn damage_in_a_temporary_store_fails_its_archive_and_a_later_attempt_repairs_it() {
    let [volume, folder] = folders();
    fs::write(volume.path().join("file"), noise(1, 3000)).unwrap();
    let store = Store::temporary(folder.path(), 0).unwrap();
    copy(&local(&volume), &store.sink("a")).await.unwrap();
    let chunk = paths(&folder.path().join("chunks")).into_iter().find(|path| path.is_file()).unwrap();
    write_at(&chunk, 1000, b"damage").unwrap();
    assert_eq!(store.write_tar("a", ONLY, Holes::Zeros, Vec::new()), Err(Error::Damaged));
    drop(store);

    let store = Store::temporary(folder.path(), 0).unwrap();
    assert_eq!(copy(&local(&volume), &store.sink("a")).await, Err(Error::Changed));
    copy(&local(&volume), &store.sink("a")).await.unwrap();
    store.write_tar("a", ONLY, Holes::Zeros, Vec::new()).unwrap();
}

#[tokio::test]
async fn only_what_the_originals_lack_travels_and_their_archive_is_whole() {
    let [volume, home, folder, plain] = folders();
    let chunk = crate::blocks::CHUNK as usize;
    for side in [&volume, &home] {
        fs::write(side.path().join("same"), noise(1, 3000)).unwrap();
        fs::write(side.path().join("edited"), noise(2, 3 * chunk)).unwrap();
    }
    write_at(&volume.path().join("edited"), chunk as u64, b"edit").unwrap();
    fs::write(volume.path().join("new"), noise(3, 500)).unwrap();
    let root = home.path().to_owned();
    let store = Store::temporary(folder.path(), 0).unwrap();
    let store = store.with_originals(move |name| fs::File::open(root.join(name)).ok());
    assert_eq!(copy(&local(&volume), &store.sink("a")).await, Ok(chunk as u64 + 500));

    let archive = |store: &Store| {
        let mut bytes = Vec::new();
        store.write_tar("a", ONLY, Holes::Zeros, &mut bytes).map(|()| bytes)
    };
    let plain = Store::temporary(plain.path(), 0).unwrap();
    copy(&local(&volume), &plain.sink("a")).await.unwrap();
    assert!(archive(&store).unwrap() == archive(&plain).unwrap());

    write_at(&home.path().join("same"), 0, b"edit").unwrap();
    assert_eq!(archive(&store).err(), Some(Error::Changed));
    store.write_files("a", |name| name != Path::new("same"), Vec::new()).unwrap();
}

#[tokio::test]
async fn interrupted_export_only_lacks_the_rest() {
    let [volume, folder] = folders();
    fs::write(volume.path().join("first"), noise(1, 3000)).unwrap();
    fs::write(volume.path().join("second"), noise(2, 500)).unwrap();
    copy(&local(&volume), &Store::temporary(folder.path(), 0).unwrap().sink("a")).await.unwrap();
    let pack = fs::File::options().write(true).open(folder.path().join("chunks/pack")).unwrap();
    pack.set_len(pack.metadata().unwrap().len() - 1).unwrap();

    let store = Store::temporary(folder.path(), 0).unwrap();
    assert_eq!(copy(&local(&volume), &store.sink("a")).await, Ok(500));
    store.write_tar("a", ONLY, Holes::Zeros, Vec::new()).unwrap();
}

#[tokio::test]
async fn plain_archive_is_imported_without_a_copy_unless_it_changes() {
    let [volume, home, folder, target, second] = folders();
    fs::write(volume.path().join("large"), noise(1, 600_000)).unwrap();
    fs::write(volume.path().join("small"), "data").unwrap();
    write_at(&volume.path().join("sparse"), 1 << 20, b"end").unwrap();
    let path = home.path().join("data.tar");
    fs::write(&path, output_of(&volume, "tar -c --format=posix --sparse .")).unwrap();
    let open = || fs::File::open(&path).unwrap();
    let store = Store::temporary(folder.path(), 0).unwrap().with_archive(open());
    store.read_tar("a", open(), 0).unwrap();
    assert!(folder.path().join("chunks/pack").metadata().unwrap().len() < 1000);
    copy(&store.source("a"), &local(&target)).await.unwrap();
    assert_eq!(describe(&target), describe(&volume));

    write_at(&path, 300_000, b"edit").unwrap();
    assert!(matches!(copy(&store.source("a"), &local(&second)).await, Err(Error::Archive(_))));
}
