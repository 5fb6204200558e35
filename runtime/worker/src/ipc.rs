//! Finds and removes System V shared memory, semaphores and message queues, which outlive their processes.

use std::{
    collections::BTreeSet,
    os::unix::process::CommandExt as _,
    process::{Command, Stdio},
};

use rustix::process::{geteuid, getpid};

use crate::{kernel_files, sudo};

/// The tables in `/proc/sysvipc`, each with the option of `ipcrm` for its objects.
const KINDS: [(&str, &str); 3] = [("shm", "-m"), ("sem", "-s"), ("msg", "-q")];

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Object {
    option: &'static str,
    id: u32,
    owner: u32,
}

impl Object {
    /// Tries to remove it as its owner: in a container, even root can't remove the objects of others.
    pub(crate) fn remove(&self) {
        let arguments = [self.option, &self.id.to_string()];
        if geteuid().is_root() || geteuid().as_raw() == self.owner {
            let _ = Command::new("ipcrm").args(arguments).uid(self.owner).stderr(Stdio::null()).status();
        } else {
            sudo::run(&["-u", &format!("#{}", self.owner), "ipcrm"], &arguments);
        }
    }
}

/// Returns the objects of this container, and none outside of a container.
pub(crate) fn objects() -> BTreeSet<Object> {
    let read = |name| kernel_files::read(format!("/proc/sysvipc/{name}")).unwrap_or_default();
    let is_contained = getpid().is_init();
    KINDS.into_iter().filter(|_| is_contained).flat_map(|(name, option)| parse(&read(name), option)).collect()
}

fn parse(table: &str, option: &'static str) -> Vec<Object> {
    let owner_column = table.split_whitespace().position(|title| title == "uid");
    let object = |line: &str| {
        let number = |column| line.split_whitespace().nth(column)?.parse::<u32>().ok();
        Some(Object { option, id: number(1)?, owner: number(owner_column?)? })
    };
    table.lines().filter_map(object).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_gives_ids_and_owners() {
        let table = "key semid perms nsems uid gid\n-5 3 600 1 1000 100\n";
        assert_eq!(parse(table, "-s"), [Object { option: "-s", id: 3, owner: 1000 }]);
    }
}
