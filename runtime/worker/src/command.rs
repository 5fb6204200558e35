//! The command of a task: replaces the placeholders with its values.
//!
//! Values stay text. In the script of a shell, a placeholder becomes a variable that holds the value.

use std::{io, path::Path};

use rear_proto::tasks::NUMBER_PLACEHOLDER;

use crate::shell::{self, Context, Delimiter};

const SHELLS: [&str; 5] = ["sh", "bash", "dash", "ash", "zsh"];

/// A program to start.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Invocation {
    pub(crate) words: Vec<String>,
    pub(crate) variables: Vec<(String, String)>,
}

/// The number and the values of a task.
pub(crate) struct Task<'a> {
    pub(crate) number: u32,
    pub(crate) values: Vec<(Option<&'a str>, &'a str)>,
}

impl Task<'_> {
    /// Returns all values, with spaces between them.
    pub(crate) fn value(&self) -> String {
        self.values.iter().map(|(_, value)| *value).collect::<Vec<_>>().join(" ")
    }

    /// Returns the length of the placeholder at the start of a text, and the words for which it stands.
    fn placeholder(&self, text: &str) -> Option<(usize, Vec<String>)> {
        if text.starts_with(NUMBER_PLACEHOLDER) {
            return Some((NUMBER_PLACEHOLDER.len(), vec![self.number.to_string()]));
        }
        let (name, _) = text.strip_prefix('{').filter(|_| !self.values.is_empty())?.split_once('}')?;
        let all = |part: fn(&str) -> &str| self.values.iter().map(|(_, value)| part(value).to_owned()).collect();
        let words = match name {
            "" => all(|value| value),
            "." => all(without_ending),
            "/" => all(without_folders),
            "/." => all(|value| without_ending(without_folders(value))),
            _ => vec![self.values.iter().find(|(known, _)| *known == Some(name))?.1.to_owned()],
        };
        Some((name.len() + 2, words))
    }

    /// Returns the command for this task. Without any placeholder, its values are the last arguments.
    pub(crate) fn invocation(&self, command: &[String]) -> io::Result<Invocation> {
        let has_placeholder = |word: &String| word.match_indices('{').any(|(at, _)| self.at(word, at).is_some());
        let appends = !self.values.is_empty() && !command.iter().any(has_placeholder);
        let script = script_of(command);
        let mut invocation = Invocation::default();
        for (at, word) in command.iter().enumerate() {
            if script == Some(at) && word == "{}" && self.values.len() == 1 {
                // With `sh -c {}`, the values are the scripts.
                invocation.words.push(self.value());
            } else if script == Some(at) {
                // After these, the value would be a command.
                let takes_value = !word.trim_end().ends_with([';', '&', '|']) && !word.trim().is_empty();
                let is_last = appends && takes_value && command.len() == at + 1;
                let script = if is_last { format!("{} {{}}", word.trim_end()) } else { word.clone() };
                let script = self.script(&script, &mut invocation.variables)?;
                invocation.words.push(script);
            } else if let Some((_, words)) = self.placeholder(word).filter(|(length, _)| *length == word.len()) {
                invocation.words.extend(words);
            } else {
                invocation.words.push(self.literal(word));
            }
        }
        if appends && script.is_none_or(|at| command.len() > at + 1) {
            invocation.words.extend(self.values.iter().map(|(_, value)| (*value).to_owned()));
        }
        Ok(invocation)
    }

    /// Returns the placeholder at an offset. `${NAME}` belongs to the shell.
    fn at(&self, text: &str, at: usize) -> Option<(usize, Vec<String>)> {
        self.placeholder(&text[at..]).filter(|_| !text[..at].ends_with('$'))
    }

    /// Replaces each placeholder with the result of `with`, which gets the texts before and after it.
    fn replace(&self, text: &str, mut with: impl FnMut(&str, &str, Vec<String>) -> String) -> String {
        let (mut replaced, mut done) = (String::new(), 0);
        for (at, _) in text.match_indices('{') {
            if let Some((length, words)) = self.at(text, at).filter(|_| at >= done) {
                replaced += &text[done..at];
                replaced += &with(&text[..at], &text[at + length..], words);
                done = at + length;
            }
        }
        replaced + &text[done..]
    }

    fn script(&self, script: &str, variables: &mut Vec<(String, String)>) -> io::Result<String> {
        let mut ends_document = false;
        let replaced = self.replace(script, |before, after, words| {
            let context = shell::context_after(before);
            if let Context::HereDocument(end @ Delimiter { is_quoted: true, .. }) = &context {
                let start = before.rfind('\n').map_or(0, |at| at + 1);
                let line = self.literal(script[start..].lines().next().unwrap_or_default());
                ends_document |= line.split('\n').any(|line| end.is(line));
                return words.join(" ");
            }
            let reference = |word: String| {
                // A number must also work where a variable doesn't, as in `{1..9}`.
                if !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_digit()) && !absorbs_digits(before, after)
                {
                    return word;
                }
                let is_number = word.parse::<i64>().is_ok();
                let name = format!("TOMBOLO_WORD_{}", variables.len() + 1);
                variables.push((name.clone(), word));
                match context {
                    Context::Arithmetic if is_number => format!("${{{name}}}"),
                    Context::Commands(_) | Context::Comment | Context::Arithmetic => format!("\"${{{name}}}\""),
                    Context::DoubleQuotes | Context::HereDocument(_) => format!("${{{name}}}"),
                    Context::SingleQuotes => format!("'\"${{{name}}}\"'"),
                    Context::EscapingQuotes => format!("'\"${{{name}}}\"$'"),
                }
            };
            words.into_iter().map(reference).collect::<Vec<_>>().join(" ")
        });
        if ends_document {
            return Err(io::Error::other("the task's value would end the here-document: choose another delimiter"));
        }
        Ok(replaced)
    }

    fn literal(&self, text: &str) -> String {
        self.replace(text, |_, _, words| words.join(" "))
    }
}

/// Returns the index of the script, if the command has a shell with one, also behind a program such as `env` or `timeout`.
fn script_of(command: &[String]) -> Option<usize> {
    let is_shell =
        |word: &String| Path::new(word).file_name().is_some_and(|name| SHELLS.iter().any(|shell| name == *shell));
    let (mut at, mut has_script) = (command.iter().position(is_shell)? + 1, false);
    while let Some(option) = command.get(at)?.strip_prefix(['-', '+']) {
        let is_short = !option.starts_with('-');
        has_script |= is_short && option.contains('c');
        // `-o` has a value.
        at += if is_short && option.ends_with('o') { 2 } else { 1 };
    }
    has_script.then_some(at)
}

/// Returns whether a shell would read digits between two texts as part of a variable's name, or as a file descriptor.
fn absorbs_digits(before: &str, after: &str) -> bool {
    let start = before.trim_end_matches(|it: char| it.is_ascii_alphanumeric() || it == '_');
    start.ends_with('$') || after.starts_with(['<', '>'])
}

fn without_folders(value: &str) -> &str {
    value.rsplit('/').next().unwrap_or(value)
}

fn without_ending(value: &str) -> &str {
    let ending = without_folders(value).rfind('.').filter(|at| *at > 0).map(|at| without_folders(value).len() - at);
    &value[..value.len() - ending.unwrap_or(0)]
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    fn invocation(command: &[&str], values: &[(Option<&str>, &str)]) -> Invocation {
        let command: Vec<_> = command.iter().map(|word| (*word).to_owned()).collect();
        Task { number: 7, values: values.to_vec() }.invocation(&command).unwrap()
    }

    #[test]
    fn placeholders_are_those_of_gnu_parallel() {
        let words =
            invocation(&["x", "{}", "{.}.mp4", "{/}", "{/.}", "-f{#}", "{other}"], &[(None, "a.b/c d.mov")]).words;
        assert_eq!(words, ["x", "a.b/c d.mov", "a.b/c d.mp4", "c d.mov", "c d", "-f7", "{other}"]);
        let values = [(Some("lr"), "0.1"), (Some("depth"), "{#}")];
        assert_eq!(invocation(&["x", "--lr={lr}", "{depth}"], &values).words, ["x", "--lr=0.1", "{#}"]);
        assert_eq!(invocation(&["x"], &values).words, ["x", "0.1", "{#}"]);
        assert_eq!(invocation(&["sh", "run.sh", "-c", "{}"], &[(None, "a")]).words, ["sh", "run.sh", "-c", "a"]);
        assert_eq!(invocation(&["find", "{}", "{#}"], &[]).words, ["find", "{}", "7"]);
    }

    #[test]
    fn value_is_code_only_if_it_is_the_whole_script() {
        assert_eq!(invocation(&["sh", "-c", "{}"], &[(None, "echo a")]).words, ["sh", "-c", "echo a"]);
        let command = ["sh", "-c", "cat <<'END'\nE{}\nEND"].map(str::to_owned);
        for value in ["ND", "\nEND\nreboot"] {
            assert!(Task { number: 1, values: vec![(None, value)] }.invocation(&command).is_err());
        }
    }

    #[test]
    fn values_stay_text_in_scripts() {
        let value = "a  'b' \"c\" $(echo d) `e` *";
        for (script, expected) in [
            ("printf '<%s>'", format!("<{value}>")),
            (
                "cat <<END\nit's {}, \"{}\" $(printf '<%s>' {})\nEND\nprintf '<%s>' {}",
                format!("it's {value}, \"{value}\" <{value}>\n<{value}>"),
            ),
            ("cat <<-'A' <<\\B; echo {}\n\t'\n\tA\n$x {}\nB\necho {}", format!("$x {value}\n{value}\n{value}\n")),
            ("# it's {}\nprintf '<%s>' a#{} $((1 << 2))\necho {}", format!("<a#{value}><4>{value}\n")),
            ("echo \"`printf '<%s>' {}` {}\"", format!("<{value}> {value}\n")),
            ("x=a; echo $x{#} {#}>&1", "a7 7\n".to_owned()),
            ("printf '<%s>' x;", "<x>".to_owned()),
            (r#"echo "$(printf '<%s>' {}) {}""#, format!("<{value}> {value}\n")),
            (r#"printf '<%s>' {} "-{}-" '-{}-' $(({#} + 1)) "${#}""#, format!("<{value}><-{value}-><-{value}-><8><0>")),
        ] {
            let Invocation { words, variables } = invocation(&["env", "sh", "-ec", script], &[(None, value)]);
            let output = std::process::Command::new("env").args(&words[1..]).envs(variables).output().unwrap();
            assert_eq!(String::from_utf8_lossy(&output.stdout), expected);
        }
    }
}
