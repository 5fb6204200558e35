//! Checks of the data directory and the machine. They need no daemon.

use std::{
    fs::{self, File},
    io::{self, Write as _},
    os::unix::fs::PermissionsExt as _,
    time::Duration,
};

use daemon::{config::Config, data_dir::DataDir, measure, open_files};
use system::clock::Stopwatch;

use super::Check;
use crate::cli::{Global, process::settings::Settings, system_node};

/// Time for storing a small file from which on a disk is slow: each contract waits for it several times.
const SLOW: Duration = Duration::from_millis(100);
/// Open files that a node needs for its connections and those of its workloads.
const FILES: u64 = 4096;
/// The disk counts as slow if this many writes in a row are. More would delay `doctor` on a disk that is.
const SPEED_TRIES: u32 = 3;
const MIB: u64 = 1 << 20;
/// The largest ledger to verify here.
const MAX_LEDGER: u64 = 256 * MIB;

/// Runs the checks, and returns the configuration if it is valid.
pub(super) fn checks(global: &Global) -> (Vec<Check>, Option<Config>) {
    if global.fallback_api().is_some() {
        let found = "this command reaches the node through TOMBOLO_API, so it can't check the node's files or \
             machine; ask the node's owner to run `tombolo doctor`";
        return (vec![Check::skipped("data-directory", found)], None);
    }
    let Ok(data) = global.files("doctor") else {
        let found = "`sudo tombolo doctor` also checks the files and the machine of the system's node";
        return (vec![Check::skipped("data-directory", found)], None);
    };
    let node = node(global, &data);
    let has_node = node.remedy.is_none();
    let mut checks = vec![node, open_files()];
    if !has_node {
        return (checks, None);
    }
    checks.extend(system_node::check_folder(global));
    let config = match Config::read(&data.used_config()) {
        Ok(config) => config,
        Err(error) => {
            checks.push(Check::failed("configuration", chain(&error), "correct this line of config.toml"));
            return (checks, None);
        }
    };
    let settings = Settings::read(&data).ok();
    checks.push(match settings.as_ref().and_then(Settings::describe_overrides) {
        Some(overridden) => Check::ok("configuration", format!("valid; `tombolo lend` overrides {overridden}")),
        None => Check::ok("configuration", "valid"),
    });
    let config = settings.map_or(config, |settings| settings.config);
    checks.extend([disk(&data, config.storage.floor_mib), speed(&data), api(&config)]);
    checks.push(ledger(&data));
    checks.push(
        match measure::oversold_offers(&config.offer).or_else(|| measure::oversold_storage(&config.offer, data.path()))
        {
            Some(warning) => Check::warning("offers", warning, "reduce the amounts under [[offer]] in config.toml"),
            None => Check::ok("offers", "within the capacity of this machine"),
        },
    );
    (checks, Some(config))
}

/// Joins an error and its causes.
fn chain(error: &dyn std::error::Error) -> String {
    let causes = std::iter::successors(Some(error), |error| error.source());
    causes.map(ToString::to_string).collect::<Vec<_>>().join(": ")
}

fn node(global: &Global, data: &DataDir) -> Check {
    const ID: &str = "data-directory";
    let dir = data.path().display();
    match data.has_node().and_then(|has_node| data.check_access().map(|()| has_node)) {
        Err(error) => return Check::failed(ID, chain(&error), "run this command as the user who runs the daemon"),
        Ok(false) => {
            let create = global.command("tombolo init");
            return Check::failed(ID, format!("there is no node in {dir}"), format!("create one: `{create}`"));
        }
        Ok(true) => {}
    }
    let is_open = |metadata: fs::Metadata| metadata.permissions().mode() & 0o077 != 0;
    if fs::metadata(data.path()).is_ok_and(is_open) && fs::metadata(data.node_key()).is_ok_and(is_open) {
        let key = data.node_key();
        let key = key.display();
        return Check::failed(ID, format!("other users can read {key}"), format!("`chmod 700 {dir}; chmod 600 {key}`"));
    }
    Check::ok(ID, dir.to_string())
}

fn open_files() -> Check {
    match open_files::raise() {
        Some(files) if files < FILES => {
            let remedy =
                format!("raise the limit to {FILES} with `ulimit -n`, or with LimitNOFILE in the systemd unit");
            Check::warning("open-files", format!("this user can have at most {files} files open at once"), remedy)
        }
        _ => Check::ok("open-files", "the limit is high enough"),
    }
}

fn disk(data: &DataDir, floor: u64) -> Check {
    const ID: &str = "disk-space";
    let remedy = "free up disk space, or lower storage.floor-mib in config.toml";
    match ledger::commit::free_space(data.path()) {
        Ok(free) if free / MIB < floor => {
            let found =
                format!("{} MiB free, below the minimum of {floor} MiB: this node refuses new contracts", free / MIB);
            Check::failed(ID, found, remedy)
        }
        Ok(free) if free / MIB < 2 * floor => Check::warning(ID, format!("only {} MiB free", free / MIB), remedy),
        Ok(free) => Check::ok(ID, format!("{} MiB free", free / MIB)),
        Err(error) => Check::failed(ID, error.to_string(), "check the disk of the data directory"),
    }
}

fn speed(data: &DataDir) -> Check {
    const ID: &str = "disk-speed";
    // Several checks may run at once.
    let path = data.path().join(format!("doctor-{}.tmp", std::process::id()));
    let store = || -> io::Result<Duration> {
        let mut file = File::create(&path)?;
        let watch = Stopwatch::start();
        file.write_all(&[0; 4096])?;
        file.sync_all()?;
        Ok(watch.elapsed())
    };
    // A single slow write only shows that the disk was busy, and would make the warning come and go.
    let mut stored = store();
    for _ in 1..SPEED_TRIES {
        if stored.as_ref().is_ok_and(|time| *time > SLOW) {
            stored = store();
        }
    }
    // If it was not created, the error says so.
    let _ = fs::remove_file(&path);
    match stored {
        Ok(time) if time > SLOW => {
            let found = format!("writing 4 KiB takes {} ms", time.as_millis());
            Check::warning(ID, found, "move the data directory to a faster disk")
        }
        Ok(time) => Check::ok(ID, format!("writing 4 KiB takes {} ms", time.as_millis())),
        Err(error) => Check::failed(
            ID,
            format!("cannot write a file: {error}"),
            "free up disk space, or check the disk for errors",
        ),
    }
}

fn api(config: &Config) -> Check {
    if config.api.ip().is_loopback() {
        return Check::ok("api", "only this machine can reach the API");
    }
    let found = format!("other machines can reach the API at {}, without encryption", config.api);
    Check::warning("api", found, "set `api` in config.toml to an address such as \"127.0.0.1:0\"")
}

/// Verifies the chain of the ledger. `tombolo audit` also verifies its signatures.
fn ledger(data: &DataDir) -> Check {
    const ID: &str = "ledger";
    let path = data.path().join("ledger");
    if fs::metadata(&path).is_ok_and(|file| file.len() > MAX_LEDGER) {
        return Check::skipped(
            ID,
            "the ledger is too large to check here: verify it with `tombolo audit`, or shrink it with `tombolo archive`",
        );
    }
    let remedy = "run `tombolo audit` to see what is damaged, or `tombolo restore` to restore a backup";
    match ledger::verify(&path) {
        Ok(report) if report.ok => Check::ok(ID, format!("{} ledger records are intact", report.frames)),
        Ok(report) => Check::failed(ID, report.problems.join("; "), remedy),
        Err(error) => Check::failed(ID, chain(&error), remedy),
    }
}
