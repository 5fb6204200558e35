//! Prepares the arguments of `submit --image` and `job run`, in which users of `docker run` write options that mean something
//! else to Tombolo: `-v`, `-h` and `--user`.

use std::ffi::OsString;

use clap::{Arg, Command, error::ErrorKind};

use crate::cli::workloads::submit::docker_options;

/// Docker's names for options that `submit` has under another name.
const ALIASES: [&str; 4] = ["-m", "--cpus", "--gpus", "--publish"];
/// The letters of the flags that people put in front of another short option, as in `-itv`.
const FLAGS: [char; 3] = ['d', 'i', 't'];

/// Arguments that are ready for the parser.
pub(crate) struct Line {
    pub(crate) arguments: Vec<OsString>,
    /// An option of `submit` that follows the container's command. Docker would pass it to the container.
    pub(crate) late_option: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Subject {
    Image,
    Files,
    Job,
}

/// Gives Docker's options the names that the parser knows. Other commands, and everything after `--`, stay as they are.
pub(crate) fn translate(root: &Command, arguments: &[OsString]) -> Result<Line, clap::Error> {
    let words: Vec<_> = arguments.iter().map(|argument| argument.to_string_lossy().into_owned()).collect();
    let words = &words[..words.iter().position(|word| word == "--").unwrap_or(words.len())];
    let mut line = Line { arguments: arguments.iter().take(1).cloned().collect(), late_option: None };
    let mut command = root;
    let mut subject = None;
    let mut has_command = false;
    let mut at = 1;
    while let Some(word) = words.get(at) {
        let mut spelling = vec![arguments[at].clone()];
        let mut has_value = false;
        if word.starts_with('-') && word != "-" {
            let option = find_option(root, command, word);
            has_value = option.is_some_and(|(_, takes_next)| takes_next);
            let translation = subject.and_then(|subject| translated(subject, words, at));
            if has_command {
                // In `python -m http.server`, the option is certainly meant for the program.
                if translation.is_some() || option.is_none_or(|(option, _)| is_from_docker(option, word)) {
                    return Err(late_option_error(word));
                }
                line.late_option.get_or_insert_with(|| word.clone());
            }
            if let Some(translation) = translation {
                has_value = translation.last().is_some_and(|option| !option.contains('='));
                spelling = translation.into_iter().map(OsString::from).collect();
            }
        } else if let Some(inner) = command.find_subcommand(word) {
            subject = match (command.get_name(), inner.get_name()) {
                ("job", "run") => Some(Subject::Job),
                (_, "submit") if has_option(words, "--image") => Some(Subject::Image),
                (_, "submit") => Some(Subject::Files),
                _ => None,
            };
            command = inner;
        } else {
            match subject {
                Some(Subject::Image) => has_command = true,
                Some(Subject::Files) => {}
                Some(Subject::Job) | None => break,
            }
        }
        line.arguments.extend(spelling);
        at += 1;
        if has_value && at < words.len() {
            line.arguments.push(arguments[at].clone());
            at += 1;
        }
    }
    line.arguments.extend(arguments.iter().skip(at).cloned());
    Ok(line)
}

/// Returns the words that replace the option at this position, if it has Docker's meaning.
fn translated(subject: Subject, words: &[String], at: usize) -> Option<Vec<String>> {
    let word = &words[at];
    let next = words.get(at + 1).filter(|next| !next.starts_with('-'));
    if subject == Subject::Image {
        if word == "-h" && next.is_some() {
            return Some(vec!["--hostname".to_owned()]);
        }
        if long_name(word) == "--user" && !has_option(words, "--from-backup") {
            return Some(vec![word.replacen("--user", "-u", 1)]);
        }
    }
    let (flags, attached) = word[1..].split_once('v')?;
    if !flags.chars().all(|letter| FLAGS.contains(&letter)) {
        return None;
    }
    let volume = if attached.is_empty() && is_volume(subject, next?) {
        "--volume".to_owned()
    } else if attached.starts_with(['=', '/']) || attached.contains(":/") {
        format!("--volume={}", attached.trim_start_matches('='))
    } else {
        return None;
    };
    Some(flags.chars().map(|letter| format!("-{letter}")).chain([volume]).collect())
}

/// Returns whether the word after `-v` is a volume, and not a file or a command after the flag for "verbose".
fn is_volume(subject: Subject, word: &str) -> bool {
    match subject {
        Subject::Image => word.starts_with('/') || word.contains(':'),
        Subject::Files => word.contains(":/"),
        // A job's command may be a whole script, such as 'curl https://example.org'.
        Subject::Job => word.contains(":/") && (word.starts_with('/') || !word.contains(' ')),
    }
}

/// Returns the option that a word names, and whether the next word is its value. In `-dp`, that option is `-p`.
fn find_option<'a>(root: &'a Command, command: &'a Command, word: &str) -> Option<(&'a Arg, bool)> {
    let known: Vec<_> = command.get_arguments().chain(root.get_arguments()).collect();
    if let Some(name) = long_name(word).strip_prefix("--") {
        let option = known.into_iter().find(|option| {
            option.get_long() == Some(name) || option.get_all_aliases().unwrap_or_default().contains(&name)
        })?;
        return Some((option, option.get_action().takes_values() && !word.contains('=')));
    }
    let mut letters = word[1..].chars();
    loop {
        let letter = letters.next()?;
        let option = *known.iter().find(|option| option.get_short() == Some(letter))?;
        let takes_value = option.get_action().takes_values();
        let is_last = letters.as_str().is_empty();
        if takes_value || is_last {
            return Some((option, takes_value && is_last));
        }
    }
}

fn is_from_docker(option: &Arg, word: &str) -> bool {
    option.get_help_heading() == Some(docker_options::HEADING) || ALIASES.iter().any(|alias| word.starts_with(alias))
}

fn has_option(words: &[String], name: &str) -> bool {
    words.iter().any(|word| long_name(word) == name)
}

/// Returns `--name` for `--name=value`.
fn long_name(word: &str) -> &str {
    word.split_once('=').map_or(word, |(name, _)| name)
}

fn late_option_error(word: &str) -> clap::Error {
    let text = format!(
        "'{word}' follows the container's command: put Tombolo's options first, then `--`, and then the command with \
         its arguments\n"
    );
    clap::Error::raw(ErrorKind::UnknownArgument, text)
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;
    use crate::cli::Cli;

    fn read(line: &str) -> Result<Line, clap::Error> {
        let arguments: Vec<OsString> = ["tombolo"].into_iter().chain(line.split(' ')).map(Into::into).collect();
        translate(&Cli::command(), &arguments)
    }

    fn written(line: &str) -> String {
        read(line).unwrap().arguments[1..].join(" ".as_ref()).into_string().unwrap()
    }

    #[test]
    fn options_with_two_meanings_get_that_of_docker() {
        for (typed, meant) in [
            ("-v data:/data -v /cache", "--volume data:/data --volume /cache"),
            ("-v -v .:/app:ro", "-v --volume .:/app:ro"),
            ("-v=data:/data -vlog:/log", "--volume=data:/data --volume=log:/log"),
            ("-itv data:/data", "-i -t --volume data:/data"),
            ("-dp 80:80 -h db --user 1:1 --user=me", "-dp 80:80 --hostname db -u 1:1 -u=me"),
        ] {
            assert_eq!(written(&format!("submit {typed} --image a")), format!("submit {meant} --image a"));
        }
        assert_eq!(written("job run --image a -v a:/b ls"), "job run --image a --volume a:/b ls");
    }

    #[test]
    fn tombolo_keeps_its_own_meanings() {
        for line in [
            "submit --image a -v",
            "submit --image a -vv -vp80:80 -v sleep 1",
            "submit --image a -v -- /bin/ls -v a:/b",
            "submit --image a -h",
            "submit --image a --from-backup 1 --user ana",
            "submit -v /srv/compose.yaml",
            "--data-dir submit job run -v /bin/ls -v a:/b",
            "job run --name submit --image a docker run -v a:/b",
            "cp -v web:/etc/hosts .",
        ] {
            assert_eq!(written(line), line);
        }
    }

    #[test]
    fn options_after_the_command_are_never_taken_silently() {
        for command in ["python -m http.server", "python -u a.py", "ls -v /data", "sh -c true", "mysqld --user=root"] {
            let error = read(&format!("submit --image a {command}")).err().unwrap();
            assert!(error.to_string().contains("then `--`"), "{command}: {error}");
        }
        assert_eq!(read("submit --image a serve --port 80").unwrap().late_option.as_deref(), Some("--port"));
        assert_eq!(read("submit --image a -dp 80 --cpus 1 serve").unwrap().late_option, None);
    }
}
