//! Reads the files of a job's input from its *sources*: the index of a tree, or archives.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use tree::{Entry, Index, Kind, Sink, input, tar_file};

/// A part of a file.
#[derive(Debug, Clone)]
pub(crate) struct Extent {
    pub(crate) file: Arc<Path>,
    pub(crate) offset: u64,
    pub(crate) size: u64,
}

/// Returns the sources of the working folder in an input, which may be missing.
pub(crate) fn sources(folder: &Path) -> Vec<PathBuf> {
    let files = fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    let is_source = |file: &PathBuf| is_index(file) || file.to_string_lossy().ends_with(input::ARCHIVE_ENDING);
    let mut sources: Vec<_> = files.filter(is_source).collect();
    sources.sort();
    sources
}

/// Returns about the bytes of the working folder in an input.
pub(crate) fn size(folder: &Path) -> u64 {
    let size_of = |source: &PathBuf| {
        if is_index(source) { Ok(read_index(source)?.content()) } else { source.metadata().map(|found| found.len()) }
    };
    sources(folder).iter().flat_map(size_of).sum()
}

/// Copies all files into a folder. The kernel clones large ones if the file system allows it.
pub(crate) fn unpack(sources: &[impl AsRef<Path>], into: &Path) -> io::Result<()> {
    let mut sink = Sink::exact(into)?;
    for source in sources.iter().map(AsRef::as_ref) {
        if !is_index(source) {
            tar_file::unpack(source, &mut sink)?;
            continue;
        }
        let mut files = tree::Source::open(&source.with_file_name(input::FOLDER))?;
        for mut entry in read_index(source)?.entries() {
            if entry.kind == Kind::Folder {
                // Files must be able to be added or moved.
                entry.attributes.mode = entry.attributes.mode.map(|mode| mode | 0o700);
            }
            sink.create_with(&entry, &mut |to| copy(&files.read(&entry.path)?.0, to, entry.size))?;
        }
    }
    sink.finish()
}

/// Returns the entries of some sources, and where each has its contents.
pub(crate) fn members(sources: &[impl AsRef<Path>]) -> io::Result<Vec<(Entry, Extent)>> {
    let mut found = Vec::new();
    for source in sources.iter().map(AsRef::as_ref) {
        if !is_index(source) {
            let file = Arc::<Path>::from(source);
            for member in tar_file::members(source)? {
                let extent = Extent { file: Arc::clone(&file), offset: member.offset, size: member.entry.size };
                found.push((member.entry, extent));
            }
            continue;
        }
        let folder = source.with_file_name(input::FOLDER);
        let mut sizes = BTreeMap::new();
        for mut entry in read_index(source)?.entries() {
            if let Kind::HardLink(first) = &entry.kind {
                entry.size = sizes.get(first.as_os_str()).copied().unwrap_or_default();
            }
            sizes.insert(entry.path.clone().into_os_string(), entry.size);
            let extent = Extent { file: folder.join(&entry.path).into(), offset: 0, size: entry.size };
            found.push((entry, extent));
        }
    }
    Ok(found)
}

fn copy(mut from: &File, mut to: &File, size: u64) -> io::Result<()> {
    if io::copy(&mut from, &mut to)? == size {
        Ok(())
    } else {
        Err(io::Error::other("the provider's copy of an input file is damaged"))
    }
}

fn is_index(source: &Path) -> bool {
    source.ends_with(input::INDEX)
}

fn read_index(source: &Path) -> io::Result<Index> {
    Index::decode(fs::read(source)?)
}
