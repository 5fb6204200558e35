//! Tests of the archives of input files.

use std::{
    fs::{self, Permissions},
    os::unix::fs::{MetadataExt as _, PermissionsExt as _},
    path::PathBuf,
    time::{Duration, UNIX_EPOCH},
};

use super::*;

#[test]
fn input_file_that_shrinks_while_it_is_read_is_an_error() -> io::Result<()> {
    struct Truncating<'a>(&'a File);
    impl Write for Truncating<'_> {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.set_len(1).map(|()| bytes.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }
    let file = tempfile::NamedTempFile::new()?;
    file.as_file().set_len(1 << 20)?;
    let written = write([(file.path(), "table")], true, Truncating(file.as_file()));
    assert!(written.is_err_and(|error| error.to_string().contains("became shorter")));
    Ok(())
}

#[test]
fn small_and_large_input_files_keep_their_contents_permissions_and_times() -> io::Result<()> {
    let from = tempfile::tempdir()?;
    let to = tempfile::tempdir()?;
    let files = [("large", LARGE_FILE + 1), ("small", 1)];
    for (name, size) in files {
        let mut file = File::create(from.path().join(name))?;
        file.write_all(&Vec::from_iter((0..=250).cycle().take(size as usize)))?;
        file.set_modified(UNIX_EPOCH + Duration::from_secs(size))?;
        file.set_permissions(Permissions::from_mode(0o551))?;
    }
    let archive = from.path().join("archive");
    write(files.map(|(name, _)| (from.path().join(name), name)), true, File::create(&archive)?)?;
    crate::input::unpack(&[archive], to.path())?;
    let facts =
        |path: PathBuf| path.metadata().and_then(|metadata| Ok((metadata.mode(), metadata.mtime(), fs::read(&path)?)));
    for (name, _) in files {
        assert!(facts(to.path().join(name))? == facts(from.path().join(name))?, "{name}");
    }
    Ok(())
}

#[test]
fn large_input_files_start_at_a_disk_block_whatever_precedes_them() -> io::Result<()> {
    let from = tempfile::tempdir()?;
    let to = tempfile::tempdir()?;
    let mut files = Vec::new();
    // Long names need further headers.
    for name in ["short".to_owned(), "long/".repeat(30), "longer/".repeat(100)] {
        for size in (0..9).flat_map(|blocks| [LARGE_FILE, blocks * BLOCK, LARGE_FILE + blocks * BLOCK + 1]) {
            let number = files.len();
            let path = from.path().join(number.to_string());
            fs::write(&path, vec![number as u8; size as usize])?;
            files.push((path, PathBuf::from(format!("{name}{number}"))));
        }
    }
    let archive = from.path().join("archive");
    write(files.clone(), false, File::create(&archive)?)?;
    let found = crate::input::members(&[&archive])?;
    assert_eq!(found.len(), files.len());
    for (Entry { path: name, .. }, crate::input::Extent { offset, size, .. }) in found {
        assert!(size < LARGE_FILE || offset % 4096 == 0, "{} is at {offset}", name.display());
    }

    // Scattering joins entries in another order. An archive is also valid as a plain stream.
    let bytes = fs::read(&archive)?;
    let joined = from.path().join("joined");
    let parts = tree::tar_file::members(&archive)?.into_iter().rev().map(|member| member.range);
    let parts = parts.map(|range| &bytes[range.start as usize..range.end as usize]);
    fs::write(&joined, Vec::from_iter(parts).concat())?;
    let folders = ["whole", "joined", "streamed"].map(|name| to.path().join(name));
    folders.iter().try_for_each(fs::create_dir)?;
    crate::input::unpack(&[&archive], &folders[0])?;
    crate::input::unpack(&[joined], &folders[1])?;
    unpack(File::open(&archive)?, &folders[2])?;
    for folder in folders {
        assert_eq!(
            crate::listing::contents(&folder).values().filter(|content| content.modified.is_some()).count(),
            files.len()
        );
        for (path, name) in &files {
            assert!(fs::read(folder.join(name))? == fs::read(path)?, "{}", name.display());
        }
    }
    Ok(())
}
