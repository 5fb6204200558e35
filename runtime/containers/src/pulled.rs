//! The list of the images that this node has pulled or loaded, which decides when they leave the engine.

use std::collections::{BTreeMap, BTreeSet};

/// How long an image stays after its last workload, in milliseconds: as long as the library keeps its files.
const KEEP_MS: u64 = 3_600_000;
/// The most images that stay without a workload. No contract pays for their space.
const MAX_UNUSED: usize = 8;
/// The start of the word with the time since which an image is unused.
const UNUSED: &str = "unused-since=";

/// A reference that this node has pulled.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Pulled {
    /// The number of workloads that use it.
    pub(super) users: usize,
    /// All images that it has meant: a tag may move.
    pub(super) ids: BTreeSet<String>,
    /// When it was first found without a workload, in milliseconds.
    pub(super) unused_since: Option<u64>,
    /// Whether its last workload has ended since the last pull. The next one then asks the registry, as if the image were gone.
    pub(super) is_stale: bool,
}

/// The pulled images by reference.
pub(super) type List = BTreeMap<String, Pulled>;

/// Reads the text of [`write`].
pub(super) fn read(text: &str) -> List {
    let line = |line: &str| {
        let mut words = line.split(' ');
        let image = words.next()?.to_owned();
        let unused_since = words.clone().find_map(|word| word.strip_prefix(UNUSED)?.parse().ok());
        let ids = words.filter(|word| !word.starts_with(UNUSED)).map(str::to_owned).collect();
        Some((image, Pulled { users: 0, ids, unused_since, is_stale: unused_since.is_some() }))
    };
    text.lines().filter_map(line).collect()
}

/// Returns one line for each image.
pub(super) fn write(list: &List) -> String {
    let line = |(image, known): (&String, &Pulled)| {
        let ids: String = known.ids.iter().map(|id| format!(" {id}")).collect();
        let since = known.unused_since.map(|time| format!(" {UNUSED}{time}")).unwrap_or_default();
        format!("{image}{ids}{since}\n")
    };
    list.iter().map(line).collect()
}

/// Starts the time of images that have lost their last workload, and returns whether there were some.
pub(super) fn mark_unused(list: &mut List, now: u64) -> bool {
    // The clock may have been set back.
    let new = list.values_mut().filter(|it| it.users == 0 && it.unused_since.is_none_or(|since| since > now));
    let mut has_changed = false;
    for known in new {
        (known.unused_since, has_changed) = (Some(now), true);
    }
    has_changed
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
    fn clock_that_was_ahead_keeps_no_image_for_longer() {
        let mut list = read(&format!("web {UNUSED}{}\n", u64::MAX));
        mark_unused(&mut list, 0);
        assert_eq!(expired(&list, KEEP_MS), ["web"]);
    }
}
