//! The settings that let OpenSSH reach a shell, with the real `ssh`.

use std::{
    fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::{Command, Output},
};

use tempfile::TempDir;

const EXPOSED: &str = "would open this machine";

/// The home folder of a user without a node.
struct Home(TempDir);

impl Home {
    fn new(settings: &str) -> Self {
        let home = Self(tempfile::tempdir().unwrap());
        fs::create_dir(home.0.path().join(".ssh")).unwrap();
        fs::write(home.0.path().join("dotfile"), settings).unwrap();
        symlink("../dotfile", home.config()).unwrap();
        home
    }

    fn config(&self) -> PathBuf {
        self.0.path().join(".ssh/config")
    }

    /// Runs a script in which `$T` is the program.
    fn run(&self, script: &str) -> Output {
        let mut command = Command::new("sh");
        command.args(["-c", script]).env_clear().env("PATH", "/usr/bin:/bin").env("HOME", self.0.path());
        command.env("T", env!("CARGO_BIN_EXE_tombolo")).env("TOMBOLO_DATA_DIR", self.0.path().join("node"));
        command.output().unwrap()
    }

    fn errors(&self, script: &str) -> String {
        String::from_utf8(self.run(script).stderr).unwrap()
    }
}

fn has_ssh() -> bool {
    let exists = Path::new("/usr/bin/ssh").exists();
    if !exists {
        crate::support::skip("OpenSSH's client is not installed");
    }
    exists
}

#[test]
fn a_connection_is_refused_if_a_file_makes_it_forward_something() {
    if !has_ssh() {
        return;
    }
    for (setting, options, is_refused) in [
        ("ForwardAgent yes", "", true),
        ("ForwardAgent /run/agent", "", true),
        ("ForwardX11 yes", "", true),
        ("RemoteForward 9000 localhost:9000", "-A", true),
        ("ForwardAgent yes", "-a", false),
        ("Compression yes", "-A -R 9000:localhost:9000", false),
    ] {
        let home = Home::new(&format!("Host *\n  {setting}\n"));
        let notes = home.errors("$T ssh-config >>~/.ssh/config");
        assert_eq!(notes.contains(EXPOSED), setting.contains("Forward"), "{setting}: {notes}");
        let errors = home.errors(&format!("ssh -F ~/.ssh/config {options} dev.tombolo true"));
        let expected = if is_refused { EXPOSED } else { "no daemon is running" };
        assert!(errors.contains(expected), "{setting} {options}: {errors}");
    }
}

#[test]
fn installed_settings_come_first_and_leave_other_hosts_alone() {
    if !has_ssh() {
        return;
    }
    let own = "User ann\nHost *\n  ForwardAgent yes\n";
    let home = Home::new(own);
    for _ in 0..2 {
        assert!(home.run("$T ssh-config --install").status.success());
    }
    assert!(home.config().is_symlink());
    assert_eq!(fs::read_to_string(home.config()).unwrap().split_once('\n').unwrap().1, own);
    for (host, expected) in [("dev.tombolo", "user root\nforwardagent no\n"), ("other", "user ann\nforwardagent yes\n")]
    {
        let seen = home.run(&format!("ssh -F ~/.ssh/config -G {host} | grep -E '^(user|forwardagent) '"));
        assert_eq!(String::from_utf8(seen.stdout).unwrap(), expected);
    }
}

#[test]
fn the_settings_lead_to_the_node_that_the_command_has_used() {
    if !has_ssh() {
        return;
    }
    let printed = Home::new("").run("unset TOMBOLO_DATA_DIR; TOMBOLO_API=127.0.0.1:9 $T ssh-config").stdout;
    assert!(String::from_utf8(printed).unwrap().contains("--api 127.0.0.1:9"));
}
