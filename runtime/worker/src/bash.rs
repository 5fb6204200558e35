//! Runs a script that was typed for bash: in bash if the image has it, and otherwise in `sh` if it means the same there.

mod extensions;

use std::{env, io};

use rustix::fs::{Access, access};

/// The words before such a script. Their `--` tells them from a `bash -c` that a user has asked for.
pub const PREFIX: [&str; 3] = ["bash", "-c", "--"];
/// The first line of a setup for bash. Other setups run in `sh`.
pub const SETUP_LINE: &str = "#!bash\n";
/// Where the C library looks for programs if `PATH` isn't set.
const USUAL_PATH: &str = "/bin:/usr/bin";

/// Returns the command that runs a setup.
pub(crate) fn setup_command(setup: &str) -> Vec<String> {
    match setup.strip_prefix(SETUP_LINE) {
        Some(script) => PREFIX.into_iter().chain([script]).map(str::to_owned).collect(),
        None => ["sh", "-c", setup].map(str::to_owned).into(),
    }
}

/// Returns the position of the [`PREFIX`], if a command ends with a script for bash.
pub(crate) fn position(command: &[String]) -> Option<usize> {
    let at = command.len().checked_sub(PREFIX.len() + 1)?;
    (command[at..at + PREFIX.len()] == PREFIX).then_some(at)
}

/// Makes a command use `sh` if it ends with a script for bash, and the image has no bash.
///
/// # Errors
/// If the script would then mean something else.
pub(crate) fn adapt(command: &mut [String]) -> io::Result<()> {
    let Some(at) = position(command) else { return Ok(()) };
    // Look each time, because a setup may install it.
    let path = env::var_os("PATH").unwrap_or_else(|| USUAL_PATH.into());
    if env::split_paths(&path).any(|folder| access(folder.join("bash"), Access::EXEC_OK).is_ok()) {
        return Ok(());
    }
    if let Some(extension) = extensions::unsupported(&command[at + PREFIX.len()], &["sh"]) {
        return Err(io::Error::other(format!(
            "`{extension}` needs bash, which the image doesn't have, so the script wasn't started: use an image with \
             bash, or rewrite the script for sh"
        )));
    }
    "sh".clone_into(&mut command[at]);
    Ok(())
}
