//! A launch agent that runs a node's script when the user logs in to macOS. Only root could start it at boot.

use std::{env, path::PathBuf};

use super::script::{Script, delete, write_entry};

pub(super) fn is_available() -> bool {
    crate::program::find("launchctl").is_some()
}

pub(super) fn is_enabled(script: &Script) -> bool {
    file(script).exists()
}

pub(super) fn add(script: &Script) -> anyhow::Result<()> {
    let name = &script.name;
    let path = script.path.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    let text = format!(
        r#"<?xml version="1.0" encoding="UTF-8"?>
<plist version="1.0">
<dict>
  <key>Label</key><string>io.{name}</string>
  <key>ProgramArguments</key><array><string>/bin/sh</string><string>{path}</string></array>
  <key>RunAtLoad</key><true/>
  <key>AbandonProcessGroup</key><true/>
</dict>
</plist>
"#
    );
    write_entry(&file(script), &text)
}

pub(super) fn remove(script: &Script) -> anyhow::Result<()> {
    delete(&file(script))
}

fn file(script: &Script) -> PathBuf {
    env::home_dir().unwrap_or_default().join(format!("Library/LaunchAgents/io.{}.plist", script.name))
}
