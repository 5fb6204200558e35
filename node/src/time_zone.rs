//! Finds the user's time zone, for input whose meaning depends on it. Output can do with UTC instead.

use std::{env, fs};

use anyhow::{Context as _, ensure};
use jiff::{Timestamp, tz::TimeZone};

const LOCALTIME: &str = "/etc/localtime";
/// The names of UTC, which need no rules from the system.
const UTC_NAMES: [&str; 2] = ["UTC", "Etc/UTC"];

/// Returns the time zone that is set in `TZ` or for the machine, or UTC if none is set.
pub(crate) fn local() -> anyhow::Result<TimeZone> {
    if let Some(variable) = env::var_os("TZ") {
        if UTC_NAMES.iter().any(|name| variable == *name) {
            return Ok(TimeZone::UTC);
        }
        return TimeZone::try_system().ok().with_context(|| {
            format!("cannot read the time zone TZ={variable:?}: set TZ to a name like Europe/Rome, or install tzdata")
        });
    }
    if fs::symlink_metadata(LOCALTIME).is_err() {
        return Ok(TimeZone::UTC);
    }

    let unreadable = format!("cannot read the time zone in {LOCALTIME}: set TZ to a name like Europe/Rome");
    let zone = TimeZone::try_system().ok().context(unreadable.clone())?;
    // The name comes from a symbolic link. In a container, that link still says UTC after the host's time zone has been
    // mounted over it.
    if zone.iana_name().is_some_and(|name| UTC_NAMES.contains(&name)) {
        ensure!(fs::read(LOCALTIME).is_ok_and(|rules| is_utc(&rules)), unreadable);
    }
    Ok(zone)
}

/// Returns whether the contents of a time zone file describe UTC.
fn is_utc(rules: &[u8]) -> bool {
    let Ok(zone) = TimeZone::tzif("local", rules) else { return false };
    let never_changes = zone.following(Timestamp::UNIX_EPOCH).next().is_none();
    never_changes && zone.to_offset(Timestamp::UNIX_EPOCH).is_zero()
}
