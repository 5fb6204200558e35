//! The ids behind the user names of containers. Kubernetes takes only numbers, and only the image knows them.

use std::fs;
use std::io;

use driver::lifecycle::Ended;
use k8s_openapi::api::core::v1::{Container, Pod};

use super::inspection::Probe;
use crate::cluster::Cluster;
use crate::cluster::own_pods::Key;

/// The command with which this program calls [`find_user`].
const COMMAND: &str = "find-user";
/// The file whose content the kubelet reports with the end of a container.
const REPORT: &str = "/dev/termination-log";

/// A user and its group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Ids(pub(crate) u32, pub(crate) u32);

/// The program in the pod: reports the ids for `USER[:GROUP]`, or nothing if the image doesn't know them.
///
/// # Errors
/// If the report can't be written.
pub fn find_user(name: &str) -> io::Result<()> {
    let read = |path| String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned();
    let ids = Ids::of(name, &read("/etc/passwd"), &read("/etc/group"));
    fs::write(REPORT, ids.map(|Ids(user, group)| format!("{user}:{group}")).unwrap_or_default())
}

impl Ids {
    fn of(name: &str, users: &str, groups: &str) -> Option<Self> {
        let (user, group) = name.split_once(':').map_or((name, None), |(user, group)| (user, Some(group)));
        let field = |file: &str, name: &str, number: usize| {
            let mut entries = file.lines().map(|line| line.split(':').collect::<Vec<_>>());
            entries.find(|fields| fields[0] == name)?.get(number)?.parse().ok()
        };
        let id = |file, name: &str| name.parse().ok().or_else(|| field(file, name, 2));
        Some(Self(id(users, user)?, group.map_or_else(|| field(users, user, 3), |group| id(groups, group))?))
    }
}

impl Cluster {
    /// Returns the ids for the user name of a container in `pod`, which doesn't exist yet.
    ///
    /// # Errors
    /// If the image doesn't know the name, or can't run.
    pub(crate) async fn find_user(
        &self,
        key: &Key,
        pod: &Pod,
        container: &Container,
        name: &str,
    ) -> Result<Ids, Ended> {
        let report = self.inspect(key, pod, container, Probe::Program(&[COMMAND, "--", name])).await;
        Ids::of(&report?.findings.map_err(Ended::Final)?, "", "").ok_or_else(|| {
            Ended::Final(format!(
                "the image of container '{}' has no user or group '{name}': use a name from the image's /etc/passwd \
                 or /etc/group, or a numeric id",
                container.name
            ))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_have_the_ids_of_the_image() {
        let users = "root:x:0:0::/root:/bin/sh\nwww:x:33:34::/:\n\n";
        let groups = "staff:x:50:www\n";
        let found = ["www", "www:staff", "www:7", "1000:staff", "nobody", "www:none", ""]
            .map(|user| Ids::of(user, users, groups));
        assert_eq!(
            found,
            [Some(Ids(33, 34)), Some(Ids(33, 50)), Some(Ids(33, 7)), Some(Ids(1000, 50)), None, None, None]
        );
    }
}
