//! The operator's commands that create and remove accounts, and the values that they print.
//!
//! Nothing that they print is logged: it may contain passwords.

use std::{
    collections::BTreeMap,
    fs,
    io::{self, Read as _},
    os::unix::fs::PermissionsExt as _,
    path::Path,
    process::Stdio,
    time::Duration,
};

use compose::env_file::{self, Dialect, Written};
use kernel::ContractId;
use rear::offer::AccountSource;
use rear_proto::account::{MAX_ACCOUNT, is_name};
use system::{ProcessGroup, text};
use tokio::{io::AsyncReadExt as _, process::Command, time::timeout};

/// How long a command may take: slower ones would keep buyers waiting.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Runs a command with the id of a contract, in the folder of its program, and returns its output.
///
/// # Errors
/// Why it failed, as a part of a sentence.
pub(super) async fn run(program: &Path, contract: ContractId) -> Result<String, String> {
    let mut command = Command::new(program);
    command.arg(contract.to_string()).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null());
    if let Some(folder) = program.parent().filter(|folder| !folder.is_empty()) {
        command.current_dir(folder);
    }
    // A group of its own, to end also the programs that it has started.
    let mut child =
        command.process_group(0).kill_on_drop(true).spawn().map_err(|error| format!("can't start: {error}"))?;
    let group = ProcessGroup::of(child.id());
    let mut output = Vec::new();
    let running = async {
        if let Some(stdout) = child.stdout.take() {
            stdout.take(MAX_ACCOUNT as u64 + 1).read_to_end(&mut output).await?;
        }
        child.wait().await
    };
    let ended = timeout(TIMEOUT, running).await;
    if ended.is_ok() {
        // The command may have started a server on purpose.
        group.release();
    }
    match ended {
        Err(_) => Err(format!("took more than {} s", TIMEOUT.as_secs())),
        Ok(Err(error)) => Err(format!("could not be monitored: {error}")),
        Ok(Ok(status)) if !status.success() => Err(format!("failed ({status}); run it by hand to see its output")),
        Ok(Ok(_)) if output.len() > MAX_ACCOUNT => Err(format!("printed more than {MAX_ACCOUNT} bytes")),
        Ok(Ok(_)) => String::from_utf8(output).map_err(|_| "printed something other than text".to_owned()),
    }
}

/// Reads lines of the form `NAME=value`, as commands print them. Empty lines and comments are skipped.
///
/// # Errors
/// The number of the first invalid line, as a part of a sentence.
pub(super) fn values(text: &str) -> Result<BTreeMap<String, String>, String> {
    let lines = text.lines().zip(1..).filter(|(line, _)| !line.trim().is_empty() && !line.starts_with('#'));
    lines.map(|(line, number)| entry(number, line.split_once('='))).collect()
}

/// Reads the values of a file in `folder`, which has the syntax of `--env-file`.
///
/// # Errors
/// The problem, in one sentence.
pub(super) fn values_of_file(folder: &Path, file: &str) -> Result<BTreeMap<String, String>, String> {
    let text = text::read(&folder.join(file), text::DOCUMENT).map_err(|error| unreadable(file, &error))?;
    let lines = env_file::parse(&text, Dialect::Plain).map_err(|(number, _)| format!("{file} {}", invalid(number)))?;
    let entries = lines.iter().map(|line| match &line.value {
        Written::Literal(value) | Written::Template(value) => entry(line.number, Some((&line.name, value))),
        Written::Inherited => entry(line.number, None),
    });
    entries.collect::<Result<_, _>>().map_err(|why| format!("{file} {why}"))
}

fn entry(line: usize, written: Option<(&str, &str)>) -> Result<(String, String), String> {
    let entry = written.map(|(name, value)| (name.trim().to_ascii_uppercase(), value.to_owned()));
    entry.filter(|(name, _)| is_name(name)).ok_or_else(|| invalid(line))
}

fn invalid(line: usize) -> String {
    format!("has an invalid entry on line {line} (expected NAME=value)")
}

/// Checks the source of accounts before somebody buys one; `folder` is that of relative paths.
///
/// # Errors
/// The first problem, in one sentence.
pub fn check(source: &AccountSource, folder: &Path) -> Result<(), String> {
    match source {
        AccountSource::None => Ok(()),
        AccountSource::File(file) => values_of_file(folder, file).map(drop),
        AccountSource::Commands { create, remove } => {
            std::iter::once(create).chain(remove).try_for_each(|program| check_program(program, folder))
        }
    }
}

fn unreadable(file: &str, error: &io::Error) -> String {
    let is_home = file.starts_with("/home/") || file.starts_with("/root/");
    let remedy = if is_home {
        ": put it in another folder, such as /etc/tombolo, since a node that runs as a system service can't access home directories"
    } else {
        ""
    };
    format!("this node's user can't read {file} ({error}){remedy}")
}

fn check_program(program: &str, folder: &Path) -> Result<(), String> {
    let path = folder.join(program);
    let file = fs::metadata(&path).map_err(|error| unreadable(program, &error))?;
    if file.permissions().mode() & 0o111 == 0 {
        return Err(format!("{program} is not executable: run `chmod +x {program}`"));
    }
    let mut start = Vec::new();
    let read = fs::File::open(&path).and_then(|file| file.take(256).read_to_end(&mut start));
    // A program that this user can run, but not read, has no first line to check.
    let Some(interpreter) = read.ok().and_then(|_| start.strip_prefix(b"#!")) else { return Ok(()) };
    let line = interpreter.split(|byte| *byte == b'\n').next().unwrap_or_default();
    if line.ends_with(b"\r") {
        return Err(format!(
            "{program} can't start because it has Windows line endings: save it with Unix line endings"
        ));
    }
    let line = String::from_utf8_lossy(line);
    match line.split_whitespace().next() {
        Some(interpreter) if !Path::new(interpreter).exists() => {
            Err(format!("{program} needs {interpreter}, which is not on this machine"))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn values_are_read_line_by_line_and_never_quoted_in_errors() {
        let read = values("username=shop\n\n# comment\nURI=postgres://db?a=b\n").unwrap();
        assert_eq!(
            read.into_iter().collect::<Vec<_>>(),
            [("URI".to_owned(), "postgres://db?a=b".to_owned()), ("USERNAME".to_owned(), "shop".to_owned())]
        );
        assert_eq!(values("A=1\ns3cret").unwrap_err(), "has an invalid entry on line 2 (expected NAME=value)");
        assert!(values("s3cret name=1").is_err());
    }

    #[test]
    fn files_may_have_the_quotes_of_shells() {
        let text =
            "\u{feff}USERNAME=shop\r\nexport PASSWORD=\"open \\\"sesame\\\"\"\r\nKEY='a\\b \"c\"'\nURI=p://a?b=\"c\"\n";
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("shared.env"), text).unwrap();
        let read = values_of_file(folder.path(), "shared.env").unwrap();
        let found = ["USERNAME", "PASSWORD", "KEY", "URI"].map(|name| read[name].as_str());
        assert_eq!(found, ["shop", "open \"sesame\"", "a\\b \"c\"", "p://a?b=\"c\""]);
        assert_eq!(values("A=\"1\"").unwrap()["A"], "\"1\"", "a command prints the value itself");
    }

    #[test]
    fn sources_of_accounts_are_checked_when_they_are_offered() {
        let folder = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str, mode: u32| {
            fs::write(folder.path().join(name), text).unwrap();
            fs::set_permissions(folder.path().join(name), fs::Permissions::from_mode(mode)).unwrap();
        };
        write("good.env", "A=1\n", 0o600);
        write("bad.env", "A=1\ns3cret\n", 0o600);
        write("good.sh", "#!/bin/sh\necho A=1\n", 0o700);
        write("windows.sh", "#!/bin/sh\r\necho A=1\r\n", 0o700);
        write("foreign.sh", "#!/no/such/shell -e\n", 0o700);
        write("text.sh", "#!/bin/sh\n", 0o600);
        let file = |name: &str| check(&AccountSource::File(name.to_owned()), folder.path());
        let command =
            |create: &str| check(&AccountSource::Commands { create: create.to_owned(), remove: None }, folder.path());
        assert_eq!((file("good.env"), command("good.sh")), (Ok(()), Ok(())));
        for (result, part) in [
            (file("bad.env"), "bad.env has an invalid entry on line 2"),
            (file("none.env"), "can't read none.env"),
            (command("/home/nobody/add.sh"), "such as /etc/tombolo"),
            (command("windows.sh"), "Windows line endings"),
            (command("foreign.sh"), "needs /no/such/shell"),
            (command("text.sh"), "chmod +x text.sh"),
        ] {
            let why = result.unwrap_err();
            assert!(why.contains(part), "{why}");
            assert!(!why.contains("s3cret"), "{why}");
        }
    }

    #[tokio::test]
    async fn commands_get_the_contract_and_their_failures_say_nothing_of_the_output() {
        let folder = tempfile::tempdir().unwrap();
        let program = folder.path().join("add");
        let script = "#!/bin/sh\necho \"ID=$1\"\ntest -e ready || { echo s3cret >&2; exit 3; }\n";
        fs::write(&program, script).unwrap();
        fs::set_permissions(&program, fs::Permissions::from_mode(0o700)).unwrap();
        let contract = ContractId([7; 16]);
        let failure = run(&program, contract).await.unwrap_err();
        assert!(failure.contains('3'), "{failure}");
        assert!(!failure.contains("s3cret"), "{failure}");
        fs::write(folder.path().join("ready"), "").unwrap();
        assert_eq!(run(&program, contract).await.unwrap(), format!("ID={contract}\n"));
        assert!(run(&folder.path().join("none"), contract).await.is_err());
    }
}
