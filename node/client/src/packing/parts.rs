//! Divides sorted files into parts, so that adding, removing or changing a file leaves most parts as they are.
//!
//! Each name has a fixed rank, taken from its hash. Files that are too large for one part are divided before the name with the
//! lowest rank, and then each side in the same way.

use std::os::unix::ffi::OsStrExt as _;

use kernel::Digest;

use super::listing::File;

/// The most bytes of a part with several files, unless that would make too many parts.
pub(crate) const PART_BYTES: u64 = 16 << 20;
/// The unit in which an archive stores contents. Each entry takes one more for its header.
const ARCHIVE_BLOCK: u64 = 512;
/// A file of this size isn't put into an archive if it is alone in its part.
const LARGE_FILE: u64 = 1 << 20;
/// Every large file gets a part of its own if the folder then has no more parts than this.
const FEW_PARTS: usize = 512;
/// The most files of a revision that isn't packed, which registry clients can read.
pub(crate) const MAX_PLAIN_FILES: usize = 256;

/// Files that are stored as one blob.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Part<'a> {
    Archive(&'a [File]),
    /// Only the content of a file, which the manifest names. A provider needn't unpack it, and so stores it once.
    Single(&'a File),
}

impl<'a> Part<'a> {
    pub(crate) fn files(self) -> &'a [File] {
        match self {
            Self::Archive(files) => files,
            Self::Single(file) => std::slice::from_ref(file),
        }
    }

    /// Returns the size of its blob, without the room for long names and for alignment.
    pub(crate) fn size(self) -> u64 {
        match self {
            Self::Archive(files) => files.iter().map(size_in_archive).sum(),
            Self::Single(file) => file.size,
        }
    }
}

/// Divides the files of a revision among up to `most` parts.
pub(crate) fn of_folder(files: &[File], most: usize) -> Vec<Part<'_>> {
    let groups = divide(files, most);
    let runs = groups.iter().flat_map(|group| group.chunk_by(|one, next| !is_single(one) && !is_single(next)));
    let runs: Vec<_> = runs.collect();
    let groups = if (1..=most.min(FEW_PARTS)).contains(&runs.len()) { runs } else { groups };
    let parts = groups.into_iter().map(|files| match files {
        [file] if is_single(file) => Part::Single(file),
        files => Part::Archive(files),
    });
    parts.collect()
}

/// Divides files into up to `most` groups. An empty folder has one, too.
pub(crate) fn divide(files: &[File], most: usize) -> Vec<&[File]> {
    let ranks: Vec<_> = files.iter().map(|file| Digest::of(file.name.as_os_str().as_bytes())).collect();
    // The bytes before each file, and after the last one.
    let mut offsets = vec![0];
    for file in files {
        offsets.push(offsets[offsets.len() - 1] + size_in_archive(file));
    }

    let mut limit = PART_BYTES;
    loop {
        let mut groups = Vec::new();
        let mut rest = Vec::from([(0, files.len())]);
        while let Some((start, end)) = rest.pop() {
            let is_too_large = offsets[end] - offsets[start] > limit;
            let cut = if is_too_large { (start + 1..end).min_by_key(|index| &ranks[*index]) } else { None };
            match cut {
                Some(cut) => rest.extend([(cut, end), (start, cut)]),
                None => groups.push(&files[start..end]),
            }
        }
        if groups.len() <= most {
            return groups;
        }
        limit *= 2;
    }
}

const fn size_in_archive(file: &File) -> u64 {
    ARCHIVE_BLOCK + file.size.next_multiple_of(ARCHIVE_BLOCK)
}

/// Returns whether a file needs no archive if it is alone in its part.
fn is_single(file: &File) -> bool {
    let has_usual_name = file.name.to_str().is_some_and(|name| name.len() <= 255 && !name.contains(char::is_control));
    file.size >= LARGE_FILE && file.mode & 0o100 == 0 && has_usual_name
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeSet, path::PathBuf};

    use super::*;
    use crate::packing::listing::bytes_of;

    fn file(name: impl Into<PathBuf>, size: u64) -> File {
        let stamp = system::files::Stamp { inode: (0, 0), size, modified: (0, 0), changed: (0, 0) };
        File { name: name.into(), size, mode: 0o644, stamp: Some(stamp), ..File::default() }
    }

    fn numbered(count: u32, size: u64) -> Vec<File> {
        (0..count).map(|number| file(format!("data/{:06}", 2 * number), size)).collect()
    }

    fn names(files: &[File]) -> BTreeSet<Vec<PathBuf>> {
        divide(files, 250).into_iter().map(|part| part.iter().map(|file| file.name.clone()).collect()).collect()
    }

    #[test]
    fn a_new_file_changes_few_parts_and_none_is_large() {
        let files = numbered(5000, 100_000);
        let before = names(&files);
        assert!(before.len() > 30);
        assert!(divide(&files, 250).into_iter().all(|part| bytes_of(part) <= PART_BYTES));
        for position in (1..5000).step_by(500) {
            let mut files = files.clone();
            files.insert(position, file(format!("data/{:06}", 2 * position - 1), 100_000));
            assert!(names(&files).difference(&before).count() <= 2, "{position}");
        }
    }

    #[test]
    fn the_number_of_parts_is_limited_and_no_file_is_lost() {
        let files = numbered(3000, 1 << 30);
        let parts = divide(&files, 250);
        assert!(parts.len() <= 250);
        assert!(parts.concat().iter().map(|file| &file.name).eq(files.iter().map(|file| &file.name)));
        assert_eq!(divide(&[], 250).len(), 1);
    }

    #[test]
    fn large_files_stay_out_of_archives_unless_that_takes_too_many_parts() {
        let singles = |files: &[File], most| {
            let parts = of_folder(files, most);
            assert_eq!(parts.iter().map(|part| part.files().len()).sum::<usize>(), files.len());
            (parts.iter().filter(|part| matches!(part, Part::Single(_))).count(), parts.len())
        };
        let files = [numbered(2, 1), vec![file("genome", LARGE_FILE), file("index", 1)]].concat();
        assert_eq!([singles(&files, 3), singles(&files, 2), singles(&[], 2)], [(1, 3), (0, 1), (0, 1)]);
    }
}
