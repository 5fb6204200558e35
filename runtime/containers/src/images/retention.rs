//! The list of the images that this node has pulled or loaded, which decides when they leave the engine.

use std::collections::{BTreeMap, BTreeSet};

use kernel::Key;

/// How long an image stays after its last workload, in milliseconds: as long as the library keeps its files.
const KEEP_MS: u64 = 3_600_000;
/// The most images that stay without a workload. No contract pays for their space.
const MAX_UNUSED: usize = 8;
/// The start of the word with the time since which an image is unused.
const UNUSED: &str = "unused-since=";
/// The start of each word with an owner.
const OWNER: &str = "owner=";
/// The start of each word with a budget, the id of an image, and its size.
const CHARGE: &str = "charge=";

/// A reference that this node has pulled.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Pulled {
    /// The number of workloads that use it.
    pub(crate) users: usize,
    /// All images that it has meant: a tag may move.
    pub(crate) ids: BTreeSet<String>,
    /// When it was first found without a workload, in milliseconds.
    pub(crate) unused_since: Option<u64>,
    /// Whether its last workload has ended since the last pull. The next one then asks the registry, as if the image were gone.
    pub(crate) is_stale: bool,
    /// The borrowers that have pulled it with a login; empty if it is public. Others have to ask the registry.
    pub(crate) owners: BTreeSet<String>,
    /// The storage budgets for which its images count, each with an id and a size.
    pub(crate) charges: BTreeMap<(Key, String), u64>,
}

impl Pulled {
    fn present_charges(&self) -> impl Iterator<Item = ((Key, String), u64)> {
        self.charges.clone().into_iter().filter(|((_, id), _)| self.ids.contains(id))
    }
}

/// The pulled images by reference.
pub(crate) type List = BTreeMap<String, Pulled>;

/// Reads the file of the list.
///
/// # Errors
/// If it has another content, whose words must not be taken for images to remove.
pub(crate) fn parse(bytes: &[u8]) -> Result<List, &'static str> {
    let is_name =
        |word: &str| !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric() || "._-/:@".contains(c));
    let is_id = |word: &str| word.trim_start_matches("sha256:").chars().all(|c| c.is_ascii_hexdigit());
    let list = str::from_utf8(bytes).ok().map(read);
    let is_valid =
        |list: &List| list.iter().all(|(image, known)| is_name(image) && known.ids.iter().all(|id| is_id(id)));
    list.filter(is_valid).ok_or("it is not a list of images")
}

/// Reads the text of [`write`].
fn read(text: &str) -> List {
    let line = |line: &str| {
        let mut words = line.split(' ');
        let image = words.next()?.to_owned();
        let unused_since = words.clone().find_map(|word| word.strip_prefix(UNUSED)?.parse().ok());
        let owners = words.clone().filter_map(|word| word.strip_prefix(OWNER)).map(str::to_owned).collect();
        let charges = words.clone().filter_map(read_charge).collect();
        let ids = words
            .filter(|word| ![UNUSED, OWNER, CHARGE].iter().any(|start| word.starts_with(start)))
            .map(str::to_owned)
            .collect();
        Some((image, Pulled { users: 0, ids, unused_since, is_stale: unused_since.is_some(), owners, charges }))
    };
    text.lines().filter_map(line).collect()
}

fn read_charge(word: &str) -> Option<((Key, String), u64)> {
    let mut parts = word.strip_prefix(CHARGE)?.split(',');
    Some(((parts.next()?.parse().ok()?, parts.next()?.to_owned()), parts.next()?.parse().ok()?))
}

pub(crate) fn charges(list: &List) -> BTreeMap<(Key, String), u64> {
    list.values().flat_map(Pulled::present_charges).collect()
}

/// Returns one line for each image.
pub(crate) fn write(list: &List) -> String {
    let line = |(image, known): (&String, &Pulled)| {
        let ids: String = known.ids.iter().map(|id| format!(" {id}")).collect();
        let since = known.unused_since.map(|time| format!(" {UNUSED}{time}")).unwrap_or_default();
        let owners: String = known.owners.iter().map(|owner| format!(" {OWNER}{owner}")).collect();
        let charges: String =
            known.present_charges().map(|((budget, id), bytes)| format!(" {CHARGE}{budget},{id},{bytes}")).collect();
        format!("{image}{ids}{owners}{charges}{since}\n")
    };
    list.iter().map(line).collect()
}

/// Returns whether a borrower may use the image with this id, under any name; `None` stands for every borrower.
pub(super) fn permits(list: &List, id: &str, borrower: Option<&str>) -> bool {
    let mut entries = list.values().filter(|known| known.ids.contains(id)).peekable();
    entries.peek().is_none()
        || entries.any(|entry| entry.owners.is_empty() || borrower.is_some_and(|name| entry.owners.contains(name)))
}

/// Starts the time of images that have lost their last workload, and returns whether there were some.
pub(super) fn mark_unused(list: &mut List, now: u64) -> bool {
    // The clock may have been set back.
    let new = list.values_mut().filter(|entry| entry.users == 0 && entry.unused_since.is_none_or(|since| since > now));
    let mut has_changed = false;
    for known in new {
        (known.unused_since, has_changed) = (Some(now), true);
    }
    has_changed
}

/// Returns all images without a workload, the oldest first.
pub(crate) fn unused(list: &List) -> Vec<String> {
    let unused = list.iter().filter(|(_, known)| known.users == 0);
    let oldest_first: BTreeSet<_> =
        unused.map(|(image, entry)| (entry.unused_since.unwrap_or(u64::MAX), image)).collect();
    oldest_first.into_iter().map(|(_, image)| image.clone()).collect()
}

/// Returns the images that must leave the engine.
pub(super) fn expired(list: &List, now: u64) -> Vec<String> {
    let unused = list.iter().filter_map(|(image, known)| Some((now.saturating_sub(known.unused_since?), image)));
    let newest_first = unused.collect::<BTreeSet<_>>().into_iter().enumerate();
    let expired = newest_first.filter(|(rank, (age, _))| *rank >= MAX_UNUSED || *age >= KEEP_MS);
    expired.map(|(_, (_, image))| image.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn image_stays_for_an_hour_after_its_last_workload_also_across_a_restart() {
        let mut list = read("used sha256:1\nunused sha256:2\n");
        list.get_mut("used").unwrap().users = 1;
        assert!(mark_unused(&mut list, 5));
        let mut list = read(&write(&list));
        assert_eq!(list["unused"].ids, BTreeSet::from(["sha256:2".to_owned()]));
        mark_unused(&mut list, KEEP_MS);
        assert!(expired(&list, KEEP_MS + 4).is_empty());
        assert_eq!(expired(&list, KEEP_MS + 5), ["unused"]);
    }

    #[test]
    fn oldest_images_beyond_the_limit_leave_early() {
        let text: String = (0..=MAX_UNUSED).map(|number| format!("image-{number} {UNUSED}{number}\n")).collect();
        assert_eq!(expired(&read(&text), 100), ["image-0"]);
    }

    #[test]
    fn unused_images_give_way_from_the_oldest_on() {
        let mut list = read(&format!("just-ended\nnew {UNUSED}9\nold {UNUSED}1\nused\n"));
        list.get_mut("used").unwrap().users = 1;
        assert_eq!(unused(&list), ["old", "new", "just-ended"]);
    }

    #[test]
    fn other_files_are_no_list() {
        assert_eq!(parse(b"ghcr.io/a/web:1 sha256:0f unused-since=5\n").map(|list| list.len()), Ok(1));
        for other in [&b"{\"tokens\": []}"[..], b"nginx is a server", b"\0\0\0", b"\xff"] {
            assert!(parse(other).is_err());
        }
    }

    #[test]
    fn clock_that_was_ahead_keeps_no_image_for_longer() {
        let mut list = read(&format!("web {UNUSED}{}\n", u64::MAX));
        mark_unused(&mut list, 0);
        assert_eq!(expired(&list, KEEP_MS), ["web"]);
    }

    #[test]
    fn private_image_is_only_for_its_owners_also_after_a_restart() {
        let list = parse(write(&read("private sha256:1 owner=ann\npublic sha256:2\n")).as_bytes()).unwrap();
        assert_eq!(
            [Some("ann"), Some("bob"), None].map(|borrower| permits(&list, "sha256:1", borrower)),
            [true, false, false]
        );
        assert!(permits(&list, "sha256:2", None));
        assert!(permits(&list, "sha256:3", None));
    }

    #[test]
    fn charges_of_present_images_survive_a_restart() {
        let budget = Key([1; 16]);
        let list = read(&format!("web sha256:1 charge={budget},sha256:1,70 charge={budget},sha256:2,9\n"));
        let list = parse(write(&list).as_bytes()).unwrap();
        assert_eq!(charges(&list), [((budget, "sha256:1".to_owned()), 70)].into());
    }
}
