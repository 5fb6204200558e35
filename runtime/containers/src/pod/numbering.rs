//! The numbers in the names of a pod's containers. Each container keeps its number while others join or leave the pod.

use std::path::Path;
use std::{fs, io};

use durable::atomic::{publish, stage};
use rear_proto::pod::{MAX_CONTAINERS, Pod};

/// The file in the pod's folder that has one name in each line.
const FILE: &str = "containers";
/// Beyond this many, a new container takes the place of one that has left.
const MAX_NUMBERS: usize = 2 * MAX_CONTAINERS;

/// The names of all containers that a pod has had, in the order of their numbers.
#[derive(Clone)]
pub(crate) struct Numbering(Vec<String>);

impl Numbering {
    /// Reads the stored numbers, and adds the new containers. Without any, the numbers are the positions, as in earlier versions.
    pub(crate) fn read(folder: &Path, pod: &Pod) -> Self {
        let Self(mut names) = Self::stored(folder);
        for container in pod.all_containers() {
            if names.contains(&container.name) {
                continue;
            }
            match names.iter().position(|name| pod.all_containers().all(|container| container.name != *name)) {
                Some(free) if names.len() >= MAX_NUMBERS => names[free].clone_from(&container.name),
                Some(_) | None => names.push(container.name.clone()),
            }
        }
        Self(names)
    }

    pub(crate) fn stored(folder: &Path) -> Self {
        Self(fs::read_to_string(folder.join(FILE)).unwrap_or_default().lines().map(str::to_owned).collect())
    }

    pub(crate) fn store(&self, folder: &Path) -> io::Result<()> {
        // The start of a pod and a change of its terms can overlap, and would use the same temporary file.
        static STORING: parking_lot::Mutex<()> = parking_lot::Mutex::new(());
        let file = folder.join(FILE);
        let text = self.0.join("\n");
        if fs::read_to_string(&file).is_ok_and(|stored| stored == text) {
            return Ok(());
        }
        let _turn = STORING.lock();
        stage(&file, text.as_bytes())?;
        publish(&file)
    }

    pub(crate) fn of(&self, container: &str) -> usize {
        self.0.iter().take_while(|name| *name != container).count()
    }

    pub(crate) const fn count(&self) -> usize {
        self.0.len()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use rear_proto::pod::Container;

    use super::*;

    #[test]
    fn container_keeps_its_number_while_others_come_and_go() {
        let folder = tempfile::tempdir().unwrap();
        let numbers = |names: [&str; 2]| {
            let containers = names.map(|name| Container { name: name.to_owned(), ..Container::default() }).into();
            let numbering = Numbering::read(folder.path(), &Pod { containers, ..Pod::default() });
            numbering.store(folder.path()).unwrap();
            names.map(|name| numbering.of(name))
        };
        assert_eq!([["a", "b"], ["c", "a"], ["b", "c"]].map(numbers), [[0, 1], [2, 0], [1, 2]]);
        for round in 0..2 * MAX_NUMBERS {
            assert!(matches!(numbers([&round.to_string(), "a"]), [1..MAX_NUMBERS, 0]));
        }
    }
}
