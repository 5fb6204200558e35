//! The list of waiting results on the worker's volume, one line of JSON for each, so that a restarted worker hands them over.

use std::{
    collections::{BTreeSet, VecDeque},
    fs::{self, File},
    io::{self, Write as _},
    path::{Path, PathBuf},
};

use crate::{messages::Outcome, parcel::Parcel};

/// The lines of removed results after which the file is written again.
const SLACK: usize = 1024;

/// The folder with the archives, and their list.
pub(crate) struct Journal {
    folder: PathBuf,
    file: File,
    lines: usize,
}

impl Journal {
    /// Returns the results of an earlier worker, and removes all other archives.
    pub(crate) fn open(folder: PathBuf) -> io::Result<(Self, VecDeque<Outcome>)> {
        fs::create_dir_all(&folder)?;
        let text = fs::read(folder.join("journal")).unwrap_or_default();
        let is_whole =
            |outcome: &Outcome| outcome.archives().all(|(id, packed)| Parcel::new(&folder, id).size() == packed.size);
        let outcomes = text.split(|byte| *byte == b'\n').filter_map(|line| serde_json::from_slice(line).ok());
        let outcomes: VecDeque<_> = outcomes.filter(is_whole).collect();
        let needed: BTreeSet<_> = outcomes.iter().flat_map(Outcome::archives).map(|(id, _)| id).collect();
        let found = fs::read_dir(&folder)?.flatten().filter_map(|entry| Parcel::id_of(&entry.path()));
        found.filter(|id| !needed.contains(id)).for_each(|id| Parcel::new(&folder, id).remove());
        let file = rewrite(&folder, &outcomes)?;
        Ok((Self { folder, file, lines: outcomes.len() }, outcomes))
    }

    pub(crate) fn add(&mut self, outcome: &Outcome) -> io::Result<()> {
        self.lines += 1;
        self.file.write_all(&line(outcome))
    }

    /// Drops the lines of removed results, once there are many. Until then, a restarted worker may report one again.
    pub(crate) fn shorten(&mut self, waiting: &VecDeque<Outcome>, is_urgent: bool) -> io::Result<()> {
        if is_urgent || self.lines > 2 * waiting.len() + SLACK {
            (self.file, self.lines) = (rewrite(&self.folder, waiting)?, waiting.len());
        }
        Ok(())
    }
}

fn line(outcome: &Outcome) -> Vec<u8> {
    [serde_json::to_vec(outcome).unwrap_or_default(), vec![b'\n']].concat()
}

fn rewrite(folder: &Path, outcomes: &VecDeque<Outcome>) -> io::Result<File> {
    let new = folder.join("journal.new");
    let mut file = File::create(&new)?;
    file.write_all(&outcomes.iter().flat_map(line).collect::<Vec<_>>())?;
    fs::rename(new, folder.join("journal"))?;
    Ok(file)
}
