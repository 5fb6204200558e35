//! What the owner of a workload and its provider learn about its claims.

use driver::data::DataReport;
use rear_proto::data::VolumeUsage;

use super::claims::Claim;

/// The size of a folder. The last measurement may be older than the first file, and an owner doesn't miss an empty volume.
const LEAST_USE: u64 = 4096;

/// Returns the report about these claims. The owner takes a list of volumes for a sign that it can copy them, so the report
/// only has one if `can_copy`.
pub(crate) fn of(claims: &[Claim], can_copy: bool) -> DataReport {
    let mut report =
        DataReport { has_writable_files: !claims.iter().all(Claim::is_persistent), ..DataReport::default() };
    for claim in claims.iter().filter(|claim| claim.is_persistent()) {
        report.volumes.insert(claim.name.clone());
        // The cluster sets a claim's whole size aside, however full it is.
        report.bytes = report.bytes.saturating_add(claim.size);
        let least = if claim.is_bound { LEAST_USE } else { 0 };
        for (id, volume) in claim.volumes().filter(|_| can_copy) {
            let mut usage = VolumeUsage::default();
            (usage.bytes, usage.size) = (volume.bytes.max(least), volume.size.map(|size| size.min(claim.capacity)));
            usage.capacity = Some(claim.capacity);
            report.usage.insert(volume.key.clone().unwrap_or_else(|| id.to_string()), usage);
        }
    }
    report
}
