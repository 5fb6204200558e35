//! The node of the system's service, which has a user of its own.

use std::{
    fs, io,
    os::unix::{fs::MetadataExt as _, process::CommandExt as _},
    path::Path,
    process::Command,
};

use anyhow::{Context as _, ensure};
use daemon::{api::schema::Check, data_dir::DataDir, system::DATA};

use super::{Global, exit::AlreadyReported, terminal};

/// The user of the service, which the package creates.
const USER: &str = "tombolo";
/// The program of the package, which this user can run.
const PROGRAM: &str = "/usr/bin/tombolo";
/// The service of each user, if the package is installed.
const USER_UNIT: &str = "/usr/lib/systemd/user/tombolo.service";
/// The folder of the node that it runs, from the user's home.
const USUAL_FOLDER: &str = ".local/share/tombolo";
/// Its setting with another folder, from the user's home.
const FOLDER_SETTING: &str = ".config/systemd/user/tombolo.service.d/folder.conf";
/// The setting of the service that `init --system --runtime docker` adds.
const WITH_DOCKER: &str = "/etc/systemd/system/tombolo.service.d/docker.conf";

/// Repeats `tombolo init` as the user of the service, and starts the service.
pub(crate) fn init(needs_docker: bool) -> anyhow::Result<()> {
    create_folder()?;
    let mut command = Command::new("runuser");
    command.args(["-u", USER]);
    if needs_docker {
        let has_group =
            Command::new("getent").args(["group", "docker"]).output().is_ok_and(|output| output.status.success());
        ensure!(has_group, "there is no group 'docker': install Docker first");
        fs::create_dir_all(Path::new(WITH_DOCKER).parent().unwrap_or(Path::new("/")))?;
        fs::write(WITH_DOCKER, "[Service]\nSupplementaryGroups=docker\n").context("cannot change the service")?;
        terminal::eprint_line(
            "the Tombolo system service is now in the docker group, which is equivalent to root access",
        );
        command.args(["-g", USER, "-G", "docker"]);
    }
    let arguments = std::env::args().skip(1).filter(|argument| argument != "--system");
    run(command.arg("--").arg(program()).args(arguments).env("TOMBOLO_DATA_DIR", DATA))?;
    start()
}

/// Gives the files of a restored node to the user of the service, and starts the service.
pub(crate) fn take_over() -> anyhow::Result<()> {
    run(Command::new("chown").args(["-R", &format!("{USER}:{USER}"), DATA]))?;
    start()
}

/// Creates the folder of the system's node.
pub(crate) fn create_folder() -> anyhow::Result<()> {
    ensure!(rustix::process::geteuid().is_root(), "--system needs root privileges: repeat this command with `sudo`");
    let is_installed = Command::new("id").arg(USER).output().is_ok_and(|id| id.status.success());
    ensure!(is_installed, "there is no user '{USER}': install the Tombolo package first");
    run(Command::new("install").args(["-d", "-o", USER, "-g", USER, "-m", "700", DATA]))
}

/// Repeats this command as the owner of the system's node, if root has started it: the service could not write to root's files.
pub(crate) fn as_owner(data: &DataDir) -> anyhow::Result<()> {
    let owner = fs::metadata(data.path()).ok().filter(|_| data.path() == Path::new(DATA));
    let Some(owner) = owner.filter(|owner| owner.uid() != 0 && rustix::process::geteuid().is_root()) else {
        return Ok(());
    };
    let mut command = Command::new(program());
    command.args(std::env::args_os().skip(1)).env("TOMBOLO_DATA_DIR", DATA).uid(owner.uid()).gid(owner.gid());
    Err(command.exec()).context("cannot run this command as the owner of the system's node")
}

/// Returns whether a directory has a node that belongs to this user, and not to the system's service.
pub(super) fn is_own_node(data: &DataDir) -> bool {
    let is_owner =
        fs::metadata(data.path().join("node.key")).is_ok_and(|key| key.uid() == rustix::process::geteuid().as_raw());
    is_owner && data.path() != Path::new(DATA)
}

/// Returns the command that starts the node that this user means.
pub(crate) fn start_command(global: &Global) -> String {
    if global.means_system() {
        let sudo = if rustix::process::geteuid().is_root() { "" } else { "sudo " };
        return format!("{sudo}systemctl start tombolo");
    }
    // A service that runs, but not on this folder, had another node before.
    let is_active = || {
        let status = Command::new("systemctl").args(["--user", "--quiet", "is-active", "tombolo"]).status();
        status.is_ok_and(|status| status.success())
    };
    match has_user_service(global) {
        true if is_active() => "systemctl --user restart tombolo".to_owned(),
        true => "systemctl --user enable --now tombolo".to_owned(),
        false => global.command("tombolo node start"),
    }
}

/// Returns the command that restarts the daemon with the installed program.
pub(crate) fn restart_command(global: &Global) -> String {
    if global.means_system() {
        let sudo = if rustix::process::geteuid().is_root() { "" } else { "sudo " };
        return format!("{sudo}systemctl restart tombolo");
    }
    format!("{} && {}", global.command("tombolo node stop"), global.command("tombolo node start"))
}

/// Returns whether the package's service of this user would run the node that its commands mean.
fn has_user_service(global: &Global) -> bool {
    has_systemd() && Path::new(USER_UNIT).exists() && global.has_default_dir() && serves(global.own_data_dir().path())
}

/// Starts that service, also at later logins unless the user has decided that. Returns whether it runs: a session of `su` has no
/// services, for example.
pub(crate) fn start_user_service(global: &Global) -> bool {
    if !has_user_service(global) {
        return false;
    }
    // `use_folder` may have changed the service.
    let runs = user_services(&["daemon-reload"]).and_then(|_| user_services(&["restart", "tombolo"])).is_some();
    if !runs {
        // A service that has failed would try again, beside the daemon that replaces it.
        user_services(&["stop", "tombolo"]);
    } else if !global.own_data_dir().autostart_chosen().exists() {
        user_services(&["enable", "tombolo"]);
    }
    runs
}

/// Returns whether one of the package's services would start the node in this directory.
pub(crate) fn has_service(data: &DataDir) -> bool {
    let folder = std::path::absolute(data.path()).unwrap_or_default();
    has_systemd() && (folder == Path::new(DATA) || Path::new(USER_UNIT).exists() && serves(&folder))
}

/// Stops and disables that service, and removes the setting that `init` gave it.
pub(crate) fn remove_service(data: &DataDir) -> anyhow::Result<()> {
    const DISABLE: [&str; 3] = ["disable", "--now", "tombolo"];
    let setting = if std::path::absolute(data.path())? == Path::new(DATA) {
        run(Command::new("systemctl").args(DISABLE))?;
        WITH_DOCKER.into()
    } else {
        if user_services(&DISABLE).is_none() {
            terminal::eprint_line(
                "note: cannot disable your user service: log in, and run `systemctl --user disable tombolo`",
            );
        }
        std::env::home_dir().unwrap_or_default().join(FOLDER_SETTING)
    };
    if setting.exists() {
        fs::remove_file(&setting).context("cannot change the service")?;
        let _ = setting.parent().map(fs::remove_dir);
    }
    Ok(())
}

/// Returns the id of that service's process.
pub(crate) fn user_service_process(global: &Global) -> Option<i32> {
    has_user_service(global)
        .then(|| user_services(&["show", "--value", "-p", "MainPID", "tombolo"])?.trim().parse().ok())?
}

/// Runs `systemctl --user`, and returns its output if it succeeds.
pub(super) fn user_services(arguments: &[&str]) -> Option<String> {
    let output = Command::new("systemctl").arg("--user").args(arguments).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Lets the service of this user run the node of a folder. Services don't know the variable `XDG_DATA_HOME` of shells, so any
/// other folder than the usual one needs a setting.
pub(crate) fn use_folder(folder: &Path) -> anyhow::Result<()> {
    let Some(home) = std::env::home_dir().filter(|_| has_systemd() && Path::new(USER_UNIT).exists()) else {
        return Ok(());
    };
    let setting = home.join(FOLDER_SETTING);
    if folder == home.join(USUAL_FOLDER) {
        return match fs::remove_file(&setting) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error).context("cannot change the service"),
            _ => Ok(()),
        };
    }
    fs::create_dir_all(setting.parent().unwrap_or(&home))?;
    fs::write(&setting, folder_setting(folder)).context("cannot change the service")
}

/// Checks that the service of this user runs the node that its commands mean; `None` without such a service.
pub(crate) fn check_folder(global: &Global) -> Option<Check> {
    let has_service = has_systemd() && Path::new(USER_UNIT).exists();
    let home = std::env::home_dir().filter(|_| has_service && global.has_default_dir() && !global.means_system())?;
    Some(folder_check(&home, global.own_data_dir().path()))
}

fn folder_check(home: &Path, folder: &Path) -> Check {
    const ID: &str = "service";
    if serves_in(home, folder) {
        return Check::ok(ID, "this node runs as your systemd user service");
    }
    let found = format!(
        "your `tombolo` commands use the node in {}, but your systemd user service uses a different folder, because \
         the service doesn't see your shell's XDG_DATA_HOME",
        folder.display()
    );
    let setting = home.join(FOLDER_SETTING);
    let change = if folder == home.join(USUAL_FOLDER) {
        format!("remove {}", setting.display())
    } else {
        let lines = shell_words::join(folder_setting(folder).lines());
        let [parent, file] = [setting.parent().unwrap_or(home), &setting]
            .map(|path| shell_words::quote(&path.to_string_lossy()).into_owned());
        format!("`mkdir -p {parent}; printf '%s\\n' {lines} >{file}`")
    };
    let remedy = format!("{change}; then run `systemctl --user daemon-reload`, and restart the service");
    Check::warning(ID, found, remedy)
}

/// Returns whether the service of this user runs the node of a folder.
fn serves(folder: &Path) -> bool {
    std::env::home_dir().is_some_and(|home| serves_in(&home, folder))
}

fn serves_in(home: &Path, folder: &Path) -> bool {
    match fs::read_to_string(home.join(FOLDER_SETTING)) {
        Ok(setting) => setting == folder_setting(folder),
        Err(_) => folder == home.join(USUAL_FOLDER),
    }
}

fn folder_setting(folder: &Path) -> String {
    let folder = folder.display().to_string().replace('%', "%%").replace('\\', "\\\\").replace('"', "\\\"");
    format!(
        "[Unit]\nConditionPathExists=\nConditionPathExists={folder}/node.key\n\n[Service]\n\
         Environment=\"TOMBOLO_DATA_DIR={folder}\"\n"
    )
}

fn program() -> std::path::PathBuf {
    let installed = Path::new(PROGRAM).exists().then(|| PROGRAM.into());
    installed.or_else(|| system::program::path().ok()).unwrap_or_else(|| "tombolo".into())
}

fn has_systemd() -> bool {
    Path::new("/run/systemd/system").exists()
}

fn start() -> anyhow::Result<()> {
    if has_systemd() {
        run(Command::new("systemctl").arg("daemon-reload"))?;
        run(Command::new("systemctl").args(["enable", "tombolo"]))?;
        // It may run already, without containers.
        run(Command::new("systemctl").args(["restart", "tombolo"]))?;
        terminal::eprint_line(
            "the node is running: `sudo tombolo status` shows its status, and `journalctl -u tombolo` shows its log",
        );
    }
    Ok(())
}

/// Runs a command, which prints the reason if it fails.
fn run(command: &mut Command) -> anyhow::Result<()> {
    let name = command.get_program().to_string_lossy().into_owned();
    let status = command.status().with_context(|| format!("cannot run {name}"))?;
    if status.success() { Ok(()) } else { Err(AlreadyReported.into()) }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use daemon::api::schema::Outcome;

    use super::*;

    #[test]
    fn doctor_warns_of_a_service_with_another_folder() {
        let home = tempfile::tempdir().unwrap();
        let folders = [USUAL_FOLDER, "data/tombolo"].map(|folder| home.path().join(folder));
        let results = || folders.each_ref().map(|folder| folder_check(home.path(), folder).result);
        assert_eq!(results(), [Outcome::Ok, Outcome::Warning]);
        let remedy = folder_check(home.path(), &folders[1]).remedy.unwrap();
        assert!(Command::new("sh").args(["-c", remedy.split('`').nth(1).unwrap()]).status().unwrap().success());
        assert_eq!(results(), [Outcome::Warning, Outcome::Ok]);
    }
}
