//! Decides whether a machine can run the images of an architecture, natively or through an emulator.

use std::fs;
use std::path::Path;

/// Where the kernel lists its emulators.
const EMULATORS: &str = "/proc/sys/fs/binfmt_misc";
/// The position of `e_machine` in the hexadecimal form of an ELF header.
const MACHINE: std::ops::Range<usize> = 36..40;

/// For each architecture: its name in images, its name in Rust, the bytes of `e_machine`, and the architectures that run it natively.
const KNOWN: [(&str, &str, &str, &[&str]); 7] = [
    ("amd64", "x86_64", "3e00", &["amd64"]),
    ("386", "x86", "0300", &["386", "amd64"]),
    ("arm64", "aarch64", "b700", &["arm64"]),
    ("arm", "arm", "2800", &["arm", "arm64"]),
    ("riscv64", "riscv64", "f300", &["riscv64"]),
    ("ppc64le", "powerpc64", "1500", &["ppc64le", "powerpc64"]),
    ("s390x", "s390x", "0016", &["s390x"]),
];

/// Returns the architectures of the offers that run an image of this architecture without an emulator; none if it is unknown.
pub fn native_hosts(architecture: &str) -> &'static [&'static str] {
    find(architecture).map_or(&[], |(_, _, hosts)| hosts)
}

/// Returns the architecture of this machine, as images name it.
pub(crate) fn own() -> &'static str {
    find(std::env::consts::ARCH).map_or(std::env::consts::ARCH, |(name, ..)| name)
}

/// Returns whether this machine can run an image. It tries those of unknown architectures.
pub(crate) fn can_run(architecture: &str) -> bool {
    runs_on(architecture, own(), Path::new(EMULATORS))
}

fn find(architecture: &str) -> Option<(&'static str, &'static str, &'static [&'static str])> {
    let found = KNOWN.into_iter().find(|(name, alias, ..)| [*name, *alias].contains(&architecture));
    found.map(|(name, _, machine, hosts)| (name, machine, hosts))
}

fn runs_on(architecture: &str, host: &str, emulators: &Path) -> bool {
    let Some((_, machine, hosts)) = find(architecture) else { return true };
    let emulates = |entry: fs::DirEntry| {
        let text = fs::read_to_string(entry.path()).unwrap_or_default();
        let magic = text.lines().find_map(|line| line.strip_prefix("magic "));
        text.starts_with("enabled") && magic.and_then(|magic| magic.get(MACHINE)) == Some(machine)
    };
    hosts.contains(&host) || fs::read_dir(emulators).is_ok_and(|entries| entries.flatten().any(emulates))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn foreign_images_need_an_enabled_emulator() {
        let folder = tempfile::tempdir().unwrap();
        let runs = |architecture| runs_on(architecture, "amd64", folder.path());
        assert_eq!(["amd64", "x86_64", "386", "", "unknown"].map(runs), [true; 5]);
        assert_eq!(["arm64", "aarch64", "arm"].map(runs), [false; 3]);
        for state in ["disabled", "enabled"] {
            let entry = format!("{state}\nflags: F\noffset 0\nmagic 7f454c460201010000000000000000000200b700\n");
            fs::write(folder.path().join("qemu-aarch64"), entry).unwrap();
            assert_eq!(["arm64", "riscv64"].map(runs), [state == "enabled", false]);
        }
    }
}
