//! The free space that the engine's disk must keep, and the stages of a shortage.

use super::facts::DiskSpace;

/// The usual floor: about as much as a fast disk takes between two looks.
const USUAL: u64 = 1 << 30;
/// A small disk keeps one of this many parts instead, as in Kubernetes.
const PARTS: u64 = 10;

/// The free space that the disk of the container engine must keep, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DiskFloor {
    /// This much.
    Fixed(u64),
    /// A tenth of the disk up to 1 GiB, and at least this much.
    AtLeast(u64),
}

/// The stage of a shortage.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Level {
    #[default]
    Room,
    /// The node sells nothing, and images give way.
    Low,
    /// That has not helped, so pods give way.
    Pressing,
}

impl DiskFloor {
    /// Returns the floor of a disk.
    pub fn bytes(self, disk: DiskSpace) -> u64 {
        match self {
            Self::Fixed(bytes) => bytes,
            Self::AtLeast(bytes) => (disk.size / PARTS).min(USUAL).max(bytes),
        }
    }

    /// Returns the bytes that images and copies may still take. They leave a quarter more than the floor, with which a shortage
    /// also ends: otherwise offers would come and go with each file.
    pub(crate) fn spare(self, disk: DiskSpace) -> u64 {
        let floor = self.bytes(disk);
        disk.free.saturating_sub(floor.saturating_add(floor / 4))
    }

    /// Returns the stage after another look at the disk.
    pub(crate) fn next(self, before: Level, disk: DiskSpace) -> Level {
        match (before, disk.free < self.bytes(disk)) {
            (Level::Room, true) => Level::Low,
            (Level::Low | Level::Pressing, true) => Level::Pressing,
            (Level::Low | Level::Pressing, false) if self.spare(disk) == 0 => Level::Low,
            (Level::Room | Level::Low | Level::Pressing, false) => Level::Room,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usual_floor_is_a_tenth_of_the_disk_within_its_bounds() {
        let of = |mib: u64| DiskFloor::AtLeast(64 << 20).bytes(DiskSpace { free: 0, size: mib << 20 }) >> 20;
        assert_eq!([400, 5000, 1 << 20].map(of), [64, 500, 1024]);
    }

    #[test]
    fn pods_give_way_after_images_and_a_shortage_ends_well_above_the_floor() {
        let mut level = Level::Room;
        let levels = [110, 99, 99, 110, 99, 126, 110].map(|free| {
            level = DiskFloor::Fixed(100).next(level, DiskSpace { free, size: 1000 });
            level
        });
        let room = Level::Room;
        let low = Level::Low;
        let pressing = Level::Pressing;
        assert_eq!(levels, [room, low, pressing, low, pressing, room, room]);
    }
}
