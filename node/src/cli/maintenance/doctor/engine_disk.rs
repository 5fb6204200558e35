//! Checks of the container engine's disk, and of the protection that the engine gives this machine.

use containers::{DiskSpace, EngineFacts};
use daemon::{config::Config, containers::engine_floor, measure};

use super::Check;

const ID: &str = "engine-disk";
const MIB: u64 = 1 << 20;

/// Returns no checks for a node without a working engine: another check names that.
pub(super) async fn checks(config: Option<&Config>) -> Vec<Check> {
    let Some(config) = config.filter(|config| super::engine::is_used(config)) else { return Vec::new() };
    let Some(facts) = containers::describe_engine().await else { return Vec::new() };
    let disk = match facts.space() {
        Some(space) => {
            let mut check = judge(space, config);
            if let Some(layers) = &facts.layers {
                check.found += &format!(" (containerd keeps the layers in {})", layers.display());
            }
            check
        }
        None => {
            let found = format!(
                "cannot measure the disk of {}, so its minimum free space can't be enforced",
                facts.folder.display()
            );
            Check::warning(ID, found, "give the node's user access to the parent folders of that path")
        }
    };
    [disk, quotas(&facts), rights(&facts)].into_iter().chain(super::guests::checks(&facts, config)).collect()
}

fn judge(space: DiskSpace, config: &Config) -> Check {
    let free = space.free / MIB;
    let floor = engine_floor(config).bytes(space) / MIB;
    let remedy =
        "free up space on that disk (see `docker system df`), or lower runtime.engine-floor-mib in config.toml";
    if free < floor {
        let found =
            format!("{free} MiB free, below the minimum of {floor} MiB: this node has stopped offering containers");
        Check::failed(ID, found, remedy)
    } else if let Some(warning) = measure::oversold_engine(&config.offer, space.size) {
        Check::warning(ID, warning, "reduce `storage` under [[offer]] in config.toml")
    } else if free < floor.saturating_mul(2) {
        Check::warning(ID, format!("only {free} MiB free"), remedy)
    } else {
        Check::ok(ID, format!("{free} MiB free"))
    }
}

/// The usual engine has no quotas, so their lack is no warning.
fn quotas(facts: &EngineFacts) -> Check {
    let found = if facts.has_quotas {
        "the file system limits the size of each container's writable layer"
    } else if facts.uses_containerd {
        "a container can exceed its disk limit by keeping deleted files open: if you run untrusted containers, put \
         Docker's data-root and containerd's root on a file system of their own. Quotas (XFS, mounted with the option \
         prjquota) also need \"features\": {\"containerd-snapshotter\": false} in daemon.json"
    } else {
        "a container can exceed its disk limit by keeping deleted files open: if you run untrusted containers, give \
         the engine a file system of its own (XFS, mounted with the option prjquota)"
    };
    Check::ok("engine-quotas", found)
}

fn rights(facts: &EngineFacts) -> Check {
    Check::ok("engine-rights", if facts.is_rootless { "the engine runs without root privileges" } else { ROOT })
}

/// The sentence about an engine of root.
pub(in crate::cli) const ROOT: &str = "the engine runs as root, which gives this node root privileges too; \
    use rootless Podman or Docker to avoid this";

#[cfg(test)]
mod tests {
    use daemon::containers::RUNTIME;

    use super::{super::Outcome, *};

    #[test]
    fn disk_of_the_engine_needs_room_and_the_size_of_the_offers() {
        let result = |config: &Config, free: u64| judge(DiskSpace { free: free * MIB, size: 400 * MIB }, config).result;
        let mut config = Config::default();
        assert_eq!([63, 64, 128].map(|free| result(&config, free)), [Outcome::Failed, Outcome::Warning, Outcome::Ok]);

        let free = kernel::Resources { storage: kernel::Quantity::bytes(37 << 30), ..Default::default() };
        config.offer.push(measure::Machine { architecture: "amd64".to_owned(), free }.offer(vec![RUNTIME.to_owned()]));
        assert_eq!(result(&config, 300), Outcome::Warning);
    }
}
