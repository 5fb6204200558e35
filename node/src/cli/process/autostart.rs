//! `tombolo node autostart`: starts a user's node at boot, without root privileges.
//!
//! The Debian package has a service for the default data directory. Any other node gets a script, and an entry
//! in systemd, cron or launchd that runs it.

mod cron;
mod launchd;
mod script;
mod systemd;

use std::io::{self, IsTerminal as _};

use anyhow::{Context as _, ensure};
use clap::{Args, ValueEnum};
use daemon::data_dir::DataDir;
use serde_json::json;

use self::script::Script;
use crate::cli::{Global, exit::WrongUsage, system_node, terminal};

/// The user service of the Debian package.
const PACKAGED: &str = "tombolo.service";

#[derive(Debug, Args)]
pub(crate) struct AutostartArgs {
    /// Whether the node starts at boot [default: show the current setting]
    setting: Option<Setting>,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Setting {
    On,
    Off,
}

/// When a node starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Starts {
    AtBoot(Launcher),
    AtLogin(Launcher),
    Manually,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Launcher {
    Systemd,
    Cron,
    Launchd,
}

impl Launcher {
    const fn name(self) -> &'static str {
        match self {
            Self::Systemd => "systemd",
            Self::Cron => "cron",
            Self::Launchd => "launchd",
        }
    }
}

impl Starts {
    /// Returns the rest of a sentence about the node.
    pub(crate) fn describe(self, global: &Global) -> String {
        let [on, off] = ["on", "off"].map(|setting| global.command(&format!("tombolo node autostart {setting}")));
        match self {
            Self::AtBoot(by) => format!("starts at boot, through {}; `{off}` turns that off", by.name()),
            Self::AtLogin(Launcher::Systemd) => format!(
                "starts when you log in, and stops when you log out; to start it at boot, run `sudo loginctl enable-linger {}`",
                systemd::user()
            ),
            Self::AtLogin(by @ (Launcher::Cron | Launcher::Launchd)) => {
                format!("starts when you log in, through {}; `{off}` turns that off", by.name())
            }
            Self::Manually => format!("doesn't start at boot; `{on}` changes that"),
        }
    }
}

pub(crate) fn autostart(global: &Global, args: &AutostartArgs) -> anyhow::Result<()> {
    ensure!(
        global.api().is_none(),
        WrongUsage("`node autostart` only works on the node's machine, without --api".into())
    );
    let data = global.own_data_dir();
    ensure!(
        !global.means_system() && *data.path() != *daemon::system::DATA,
        "systemd manages the system's node: run `sudo systemctl enable tombolo` or `sudo systemctl disable tombolo`"
    );
    data.node_secret()?;
    ensure!(
        system_node::is_own_node(&data),
        "the node in {} belongs to another user: run this command as that user",
        data.path().display()
    );
    if let Some(setting) = args.setting {
        match setting {
            Setting::On => turn_on(&data)?,
            Setting::Off => turn_off(&data)?,
        }
        data.replace(&data.autostart_chosen(), b"")?;
    }
    let starts = state(&data);
    if !global.json() {
        return Ok(terminal::print_line(&format!("the node {}", starts.describe(global)))?);
    }
    let (when, launcher) = match starts {
        Starts::AtBoot(by) => ("boot", Some(by.name())),
        Starts::AtLogin(by) => ("login", Some(by.name())),
        Starts::Manually => ("manually", None),
    };
    terminal::print_json(&json!({ "starts": when, "launcher": launcher }))
}

/// Returns whether a person can answer the question, hasn't done so yet, and would gain something from it.
pub(crate) fn can_offer(global: &Global, data: &DataDir) -> bool {
    // A question would suspend a command that runs in the background.
    let has_keyboard = rustix::termios::tcgetpgrp(io::stdin())
        .is_ok_and(|group| group.as_raw_pid() == nix::unistd::getpgrp().as_raw());
    // It would also take the next of several pasted lines for its answer.
    has_keyboard
        && rustix::io::ioctl_fionread(io::stdin()) == Ok(0)
        && !terminal::is_in_script()
        && io::stdout().is_terminal()
        && io::stderr().is_terminal()
        && !global.json()
        && system_node::is_own_node(data)
        && !data.autostart_chosen().exists()
        && (launchd::is_available() || systemd::is_available() || cron::is_available())
        && !matches!(state(data), Starts::AtBoot(_))
}

/// Asks the question. Returns the outcome if the answer is yes.
pub(crate) fn offer(global: &Global, data: &DataDir) -> anyhow::Result<Option<Starts>> {
    let when = if launchd::is_available() { "you log in" } else { "the machine boots" };
    let is_wanted = terminal::confirm(&format!("Start this node automatically when {when}?"))?;
    data.replace(&data.autostart_chosen(), b"")?;
    if !is_wanted {
        terminal::eprint_line(&format!(
            "If you change your mind, run `{}`.",
            global.command("tombolo node autostart on")
        ));
        return Ok(None);
    }
    turn_on(data).map(|()| Some(state(data)))
}

/// Asks the launchers, because users can also change their entries by hand.
pub(crate) fn state(data: &DataDir) -> Starts {
    let script = Script::existing(data);
    let has = |is_enabled: fn(&Script) -> bool| script.as_ref().is_some_and(is_enabled);
    if has(launchd::is_enabled) {
        Starts::AtLogin(Launcher::Launchd)
    } else if has(cron::is_enabled) {
        Starts::AtBoot(Launcher::Cron)
    } else if has(|scope| systemd::is_enabled(&systemd::unit(scope))) || has_packaged_entry(data) {
        if systemd::lingers() { Starts::AtBoot(Launcher::Systemd) } else { Starts::AtLogin(Launcher::Systemd) }
    } else {
        Starts::Manually
    }
}

fn has_packaged_entry(data: &DataDir) -> bool {
    system_node::has_service(data) && systemd::is_enabled(PACKAGED)
}

fn turn_on(data: &DataDir) -> anyhow::Result<()> {
    // The package's service would ignore a configuration in another place.
    if system_node::has_service(data) && data.used_config() == data.config() && systemd::is_available() {
        remove_entries(data)?;
        systemd::enable_lingering();
        return systemd::run(&["enable", PACKAGED]);
    }
    let script = Script::of(data)?;
    turn_off(data)?;
    script.write(data)?;
    if launchd::is_available() {
        return launchd::add(&script);
    }
    let has_systemd = systemd::is_available();
    if has_systemd && systemd::enable_lingering() {
        return systemd::add(&script);
    }
    match cron::add(&script) {
        Err(_) if has_systemd => systemd::add(&script),
        added => added.with_context(|| {
            format!(
                "cannot start the node at boot without a systemd user session or cron (use another tool to run `sh {}` \
             at boot, under your user account)",
                shell_words::quote(&script.path)
            )
        }),
    }
}

fn turn_off(data: &DataDir) -> anyhow::Result<()> {
    if has_packaged_entry(data) {
        systemd::run(&["disable", PACKAGED])?;
    }
    remove_entries(data)
}

/// Removes a node's script with its entries. Lingering stays on, since the user's other services may rely on it.
pub(crate) fn remove_entries(data: &DataDir) -> anyhow::Result<()> {
    let Some(script) = Script::existing(data) else { return Ok(()) };
    launchd::remove(&script)?;
    systemd::remove(&script)?;
    cron::remove(&script)?;
    script::delete(script.path.as_ref())
}
