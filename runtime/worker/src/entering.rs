//! Starts a command in a job's container as the running task was started: in its folder, and with its variables.

use std::{
    io::{self, Write as _},
    os::unix::process::CommandExt as _,
    path::Path,
    process::{Command, ExitCode},
};

use rear_proto::tasks::{JOB_FOLDER, KEY_VARIABLE, SHELL_PROGRAM};

use crate::{
    process::{NOT_EXECUTABLE, NOT_FOUND},
    runner::{default_variables, task_variables},
    salvage::Unfinished,
    session,
};

/// Runs a command, or one of the parts of a shell session.
pub fn enter(command: &[String]) -> ExitCode {
    let Some((program, arguments)) = command.split_first() else { return ExitCode::FAILURE };
    if program == SHELL_PROGRAM {
        return match session::run(arguments) {
            Ok(code) => ExitCode::from(code),
            Err(error) => fail(&format!("cannot run the shell: {error}"), &error),
        };
    }

    let job = Path::new(JOB_FOLDER);
    let mut command = Command::new(program);
    command.args(arguments).envs(default_variables()).env_remove(KEY_VARIABLE);
    if let Ok(Some(task)) = Unfinished::read(job) {
        command.envs(task_variables(job, task.attempt, task.count, task.value));
        if task.has_folder {
            command.current_dir(job.join("work"));
        }
    }
    let error = command.exec();
    fail(&format!("cannot start {program}: {error}"), &error)
}

fn fail(text: &str, error: &io::Error) -> ExitCode {
    let code = if error.kind() == io::ErrorKind::NotFound { NOT_FOUND } else { NOT_EXECUTABLE };
    let _ = writeln!(io::stderr(), "tombolo: {text}");
    ExitCode::from(u8::try_from(code).unwrap_or(u8::MAX))
}
