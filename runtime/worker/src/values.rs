//! The values of a job's tasks. They travel in the job's input, beside the archives of the working folder.

use std::{
    collections::BTreeSet,
    path::{Component, Path, PathBuf},
};

use serde::{Deserialize, Serialize};
pub use tree::input::{ARCHIVE_ENDING, STDIN as STDIN_FILE, VALUES as VALUES_FILE};

/// Lists of values. There is a task for each combination; the last list changes fastest.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Values {
    pub lists: Vec<List>,
    /// Set if the job's only task repeats a task of an earlier job: the number of that task, and the number of all its job's tasks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub only: Option<(u32, u32)>,
}

/// Values of one kind.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct List {
    /// The name of their placeholder.
    pub name: Option<String>,
    pub values: Vec<String>,
    /// Whether it is a further column of a table: it advances with the list before it, and adds no combinations.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_column: bool,
}

impl Values {
    /// Returns the number of combinations.
    pub fn count(&self) -> u64 {
        self.lists
            .iter()
            .filter(|list| !list.is_column)
            .fold(1, |count, list| count.saturating_mul(list.values.len() as u64))
    }

    /// Returns the number that a task's program sees.
    pub fn original(&self, task: u32) -> u32 {
        self.only.map_or(task, |(original, _)| original)
    }

    /// Returns the paths in the working folder that a task's values could name, none of them inside another.
    pub fn paths(&self, task: u32) -> Vec<PathBuf> {
        let mut paths: Vec<_> = self.of(task).into_iter().filter_map(|(_, value)| as_path(value)).collect();
        paths.sort();
        paths.dedup_by(|inner, outer| inner.starts_with(outer));
        paths
    }

    /// Returns the [paths](Self::paths) of all tasks, except the working folder itself.
    pub fn all_paths(&self) -> BTreeSet<PathBuf> {
        let paths = self.lists.iter().flat_map(|list| &list.values).filter_map(|value| as_path(value));
        paths.filter(|path| !path.is_empty()).collect()
    }

    /// Returns the value of each list for a task, with the name of the list.
    pub fn of(&self, task: u32) -> Vec<(Option<&str>, &str)> {
        let mut rest = self.original(task).saturating_sub(1) as usize;
        let mut values = Vec::new();
        for list in self.lists.iter().rev().filter(|list| !list.values.is_empty()) {
            values.insert(0, (list.name.as_deref(), &*list.values[rest % list.values.len()]));
            if !list.is_column {
                rest /= list.values.len();
            }
        }
        values
    }
}

/// Returns the path that a value could name, which is empty for the working folder.
pub fn as_path(value: &str) -> Option<PathBuf> {
    let path: PathBuf = Path::new(value).components().filter(|component| *component != Component::CurDir).collect();
    (!value.is_empty()).then_some(path)
}
