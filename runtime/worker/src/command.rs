//! The command of a task: replaces the placeholders with its values.
//!
//! Values stay text. In the script of a shell, a placeholder becomes a variable that holds the value.

use std::{io, path::Path};

use rear_proto::tasks::NUMBER_PLACEHOLDER;

use crate::{
    bash,
    shell::{self, Context, Delimiter},
    templates::Template,
};

pub(crate) const SHELLS: [&str; 7] = ["sh", "bash", "dash", "ash", "zsh", "ksh", "mksh"];
/// Commands that prepare a script's real work.
const PREPARATIONS: [&str; 6] = ["cd", "export", "set", "source", ".", "mkdir"];

/// A program to start.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Invocation {
    pub(crate) words: Vec<String>,
    pub(crate) variables: Vec<(String, String)>,
}

/// The number and the values of a task.
pub struct Task<'a> {
    pub number: u32,
    pub values: Vec<(Option<&'a str>, &'a str)>,
}

/// Returns the texts between braces that could be the names of placeholders.
pub fn names(text: &str) -> impl Iterator<Item = &str> {
    let starts = text.match_indices('{').filter(|(at, _)| !text[..*at].ends_with('$'));
    starts.filter_map(|(at, _)| Some(text[at + 1..].split_once('}')?.0))
}

/// Returns whether a command ends with a script of several programs, so that an appended word would only reach the last one.
pub fn has_several_programs(command: &[String]) -> bool {
    let Some(&at) = scripts_of(command).last().filter(|at| **at + 1 == command.len()) else { return false };
    let mut code = String::new();
    shell::read(command[at].trim(), |piece, context| {
        let is_code = *context == Context::Commands(None) && !piece.starts_with('\\');
        code += if is_code { piece } else { "_" };
    });
    let code = code.replace("&&", ";");
    let programs = code.split([';', '|', '\n']).filter_map(|part| part.split_whitespace().next());
    programs.filter(|program| !PREPARATIONS.contains(program)).count() > 1
}

/// Returns a word as it must be typed in a shell.
pub fn quoted(word: &str) -> String {
    if is_plain(word) { word.to_owned() } else { format!("'{}'", word.replace('\'', r"'\''")) }
}

fn is_plain(word: &str) -> bool {
    !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric() || "_-+.,/:=@%".contains(c))
}

/// Returns whether a text in braces is `=NAME`, which stands for the text `{NAME}`.
fn is_escaped(text: &str) -> bool {
    let starts_name = |c: char| c.is_alphanumeric() || "#%./".contains(c);
    text.strip_prefix('=').is_some_and(|name| name.is_empty() || name.starts_with(starts_name))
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
        let (name, _) = text.strip_prefix('{')?.split_once('}')?;
        let all = |part: fn(&str) -> &str| self.values.iter().map(|(_, value)| part(value).to_owned()).collect();
        let words = match name {
            _ if is_escaped(name) => vec![format!("{{{}}}", &name[1..])],
            _ if self.values.is_empty() => return None,
            "" => all(|value| value),
            "." => all(without_ending),
            "/" => all(without_folders),
            "/." => all(|value| without_ending(without_folders(value))),
            _ => vec![self.values.iter().find(|(known, _)| *known == Some(name))?.1.to_owned()],
        };
        Some((name.len() + 2, words))
    }

    /// Returns whether the task has a placeholder with this name.
    pub fn knows(&self, name: &str) -> bool {
        !is_escaped(name) && self.placeholder(&format!("{{{name}}}")).is_some()
    }

    /// Returns the command and the variables for this task.
    pub(crate) fn invocation(&self, command: &[String], templates: &[Template]) -> io::Result<Invocation> {
        // A number must also work where a variable doesn't, as in `{1..9}`.
        let is_number = |word: &str| !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_digit());
        let words = self.words(&self.complete(command, templates), is_number)?;
        let variables = templates.iter().map(|Template { name, text }| (name.clone(), self.fill(text))).collect();
        Ok(Invocation { words, variables })
    }

    /// Returns a [complete](Self::complete) command for people to read: only special values become variables in scripts.
    ///
    /// # Errors
    /// If a value can't be put into the script.
    pub fn preview(&self, command: &[String]) -> io::Result<Vec<String>> {
        self.words(command, is_plain)
    }

    /// Returns the command with all its placeholders. If it has none, and no variable has a value, `{}` is its last argument.
    pub fn complete(&self, command: &[String], templates: &[Template]) -> Vec<String> {
        let mut command = behind_entrypoint(command.to_vec());
        let scripts = scripts_of(&command);
        let has_placeholder = command.iter().flat_map(|word| names(word)).any(|name| self.knows(name));
        let mut in_variables = templates.iter().flat_map(|template| names(&template.text));
        let has_value_in_variable = in_variables.any(|name| name != "#" && self.knows(name));
        if !self.values.is_empty() && !has_placeholder && !has_value_in_variable {
            match scripts.last().filter(|at| **at + 1 == command.len()) {
                Some(&at) if takes_argument(&command[at]) => command[at] = format!("{} {{}}", command[at].trim_end()),
                Some(_) => {}
                None => command.push("{}".to_owned()),
            }
        }
        command
    }

    fn words(&self, command: &[String], is_inlined: fn(&str) -> bool) -> io::Result<Vec<String>> {
        let scripts = scripts_of(command);
        let mut words = Vec::new();
        for (at, word) in command.iter().enumerate() {
            match self.placeholder(word).filter(|(length, _)| *length == word.len()) {
                // With `sh -c {}`, the values are the scripts.
                Some((_, values)) if values.len() == 1 || !scripts.contains(&at) => words.extend(values),
                _ if scripts.contains(&at) => words.push(self.script(word, is_inlined)?),
                _ => words.push(self.fill(word)),
            }
        }
        Ok(words)
    }

    /// Returns the placeholder at an offset. `${NAME}` belongs to the shell.
    fn at(&self, text: &str, at: usize) -> Option<(usize, Vec<String>)> {
        self.placeholder(&text[at..]).filter(|_| !text[..at].ends_with('$'))
    }

    /// Replaces each placeholder. `append` gets the result so far, the text after the placeholder, and its words.
    fn replace(&self, text: &str, mut append: impl FnMut(&mut String, &str, Vec<String>)) -> String {
        let mut replaced = String::new();
        let mut done = 0;
        for (at, _) in text.match_indices('{') {
            if let Some((length, words)) = self.at(text, at).filter(|_| at >= done) {
                replaced += &text[done..at];
                done = at + length;
                append(&mut replaced, &text[done..], words);
            }
        }
        replaced + &text[done..]
    }

    fn script(&self, script: &str, is_inlined: fn(&str) -> bool) -> io::Result<String> {
        let mut variables = Vec::new();
        let mut is_misread = false;
        let mut is_evaluated = false;
        let replaced = self.replace(script, |before, after, words| {
            let contexts = shell::contexts_after(before);
            let context = contexts.last().unwrap_or(&Context::Commands(None));
            if let Context::HereDocument(end @ Delimiter { is_quoted: true, .. }) = context {
                let start = before.rsplit('\n').next().unwrap_or_default();
                let value = words.join(" ");
                let lines = format!("{start}{value}{}", self.fill(after.lines().next().unwrap_or_default()));
                is_misread |= lines.split('\n').any(|line| end.is(line))
                    || end.strips_tabs && format!("\n{}{value}", start.trim_start_matches('\t')).contains("\n\t")
                    || contexts.contains(&Context::Commands(Some('`'))) && value.contains(['`', '\\']);
                return before.push_str(&value);
            }
            // In arithmetic, bash runs the commands in an array's subscript, even if that comes from a variable.
            let has_subscript = words.iter().any(|word| word.contains('[') && word.contains(['$', '`']));
            is_evaluated |= has_subscript && contexts.contains(&Context::Arithmetic);
            // A backslash must not escape the start of the reference.
            if (before.len() - before.trim_end_matches('\\').len()) % 2 == 1 && *context != Context::SingleQuotes {
                if matches!(context, Context::Commands(_) | Context::Parameter(false)) {
                    before.pop();
                } else {
                    before.push('\\');
                }
            }
            let reference = |word: String| {
                if is_inlined(&word) && !absorbs_digits(before, after) {
                    return word;
                }
                let is_number = word.parse::<i64>().is_ok();
                let index = variables.iter().position(|known| *known == word).unwrap_or_else(|| {
                    variables.push(word);
                    variables.len() - 1
                });
                let name = variable(index);
                match context {
                    Context::Arithmetic if is_number => format!("${{{name}}}"),
                    Context::Commands(_) | Context::Comment | Context::Arithmetic | Context::Parameter(_) => {
                        format!("\"${{{name}}}\"")
                    }
                    Context::DoubleQuotes | Context::HereDocument(_) => format!("${{{name}}}"),
                    Context::SingleQuotes => format!("'\"${{{name}}}\"'"),
                    Context::EscapingQuotes => format!("'\"${{{name}}}\"$'"),
                }
            };
            let references = words.into_iter().map(reference).collect::<Vec<_>>().join(" ");
            before.push_str(&references);
        });
        if is_misread {
            return Err(io::Error::other(
                "the task's value can't be inserted into a here-document with a quoted delimiter: remove the quotes \
                 from its delimiter (<<EOF instead of <<'EOF')",
            ));
        }
        if is_evaluated {
            return Err(io::Error::other("the task's value can't be inserted into `((…))`, because it isn't a number"));
        }
        // The script sets them itself, because a program such as `env -i` or `sudo` may clear its environment.
        let exports =
            variables.iter().enumerate().map(|(index, word)| format!("export {}={}; ", variable(index), quoted(word)));
        Ok(exports.chain([replaced]).collect())
    }

    /// Replaces the placeholders in a text that no shell reads.
    pub fn fill(&self, text: &str) -> String {
        self.replace(text, |before, _, words| before.push_str(&words.join(" ")))
    }
}

fn variable(index: usize) -> String {
    format!("TOMBOLO_WORD_{}", index + 1)
}

/// Returns whether a word after a script would be an argument, rather than a command, a comment or a part of a here-document.
fn takes_argument(script: &str) -> bool {
    let script = script.trim_end();
    !script.is_empty()
        && !script.ends_with([';', '&', '|'])
        && !matches!(shell::contexts_after(script).last(), Some(Context::HereDocument(_) | Context::Comment))
}

/// Makes a script run behind an entrypoint such as `bash -lc`, which takes its next argument for a script itself.
fn behind_entrypoint(mut command: Vec<String>) -> Vec<String> {
    let Some(&at) = scripts_of(&command).first() else { return command };
    if matches!(&command[at..], [shell, option, _] if shell == "sh" && option == "-c") {
        command.drain(at..at + 2);
    } else if bash::position(&command) == Some(at) {
        if command[..at].iter().any(|word| Path::new(word).ends_with("bash")) {
            command.drain(at..at + bash::PREFIX.len());
        } else {
            command.splice(at..at, [r#"exec "$@""#, "sh"].map(str::to_owned));
        }
    }
    command
}

/// Returns the indices of the scripts of shells, also behind a program such as `env` or an entrypoint, which may be a shell too.
fn scripts_of(command: &[String]) -> Vec<usize> {
    let script_of = |shell: usize| {
        Path::new(&command[shell]).file_name().filter(|name| SHELLS.iter().any(|shell| name == shell))?;
        let mut at = shell + 1;
        let mut has_script = false;
        while let Some(option) = command.get(at)?.strip_prefix(['-', '+']) {
            let is_short = !option.starts_with('-');
            has_script |= is_short && option.contains('c');
            let has_value = is_short && option.contains(['o', 'O']) || matches!(option, "-rcfile" | "-init-file");
            at += 1 + usize::from(has_value);
            if option == "-" {
                break;
            }
        }
        (has_script && at < command.len()).then_some(at)
    };
    (0..command.len()).filter_map(script_of).collect()
}

/// Returns whether a shell would read digits between two texts as part of a variable's name, or as a file descriptor.
fn absorbs_digits(before: &str, after: &str) -> bool {
    let start = before.trim_end_matches(|c: char| c.is_ascii_alphanumeric() || c == '_');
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
        Task { number: 7, values: values.to_vec() }.invocation(&command, &[]).unwrap()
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
        assert_eq!(invocation(&["x", "{=lr}.png"], &values).words, ["x", "{lr}.png", "0.1", "{#}"]);
        assert_eq!(printed(&["sh", "-c", "echo '{=a}' {=b} {}"], "c"), "{a} {b} c\n");
    }

    #[test]
    fn value_is_code_only_if_it_is_the_whole_script() {
        assert_eq!(invocation(&["sh", "-c", "{}"], &[(None, "echo a")]).words, ["sh", "-c", "echo a"]);
        let command = ["sh", "-c", "cat <<'END'\nE{}\nEND"].map(str::to_owned);
        for value in ["ND", "\nEND\nreboot"] {
            assert!(Task { number: 1, values: vec![(None, value)] }.invocation(&command, &[]).is_err());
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
            (r#"printf '<%s>' "C:\{}" \{} '\{}'"#, format!(r"<C:\{value}><{value}><\{value}>")),
            (r#"x={}yz; printf '<%s>' "${x##{}}" "${y:-"{}"}" ${y:-{}}"#, format!("<yz><{value}><{value}>")),
            (r#"echo "$(case a in a) printf '<%s>' {};; esac) {}""#, format!("<{value}> {value}\n")),
            ("cat <<END\n${y:-{}} \\{}\nEND", format!("{value} \\{value}\n")),
            ("cat <<END\ntext\nEND", "text\n".to_owned()),
            ("x=a; echo $x{#} {#}>&1", "a7 7\n".to_owned()),
            ("printf '<%s>' x;", "<x>".to_owned()),
            (r#"echo "$(printf '<%s>' {}) {}""#, format!("<{value}> {value}\n")),
            (r#"printf '<%s>' {} "-{}-" '-{}-' $(({#} + 1)) "${#}""#, format!("<{value}><-{value}-><-{value}-><8><0>")),
        ] {
            for shell in ["sh", "bash"] {
                assert_eq!(printed(&["env", shell, "-ec", script], value), expected, "{shell}: {script}");
            }
        }
    }

    #[test]
    fn values_stay_text_behind_an_entrypoint() {
        let value = "it's  $HOME";
        for entrypoint in [&["env", "-i"][..], &["sh", "-c", "exec \"$@\"", "--"], &["bash", "-O", "extglob", "-c"]] {
            for script in ["printf %s {}", "printf %s"] {
                assert_eq!(printed(&[entrypoint, &["sh", "-c", script]].concat(), value), value, "{entrypoint:?}");
            }
        }
    }

    #[test]
    fn script_for_bash_runs_in_bash_behind_any_entrypoint() {
        for entrypoint in [&[][..], &["env"], &["/bin/sh", "-c"], &["/bin/bash", "-ec"]] {
            let command = [entrypoint, &bash::PREFIX, &["printf %s {1..3}"]].concat();
            assert_eq!(printed(&command, "it's  $HOME"), "123it's  $HOME", "{entrypoint:?}");
        }
    }

    #[test]
    fn value_is_no_code_in_arithmetic() {
        let command = ["bash", "-c", "echo $(({} + 1))"].map(str::to_owned);
        assert!(Task { number: 1, values: vec![(None, "a[$(echo b)]")] }.invocation(&command, &[]).is_err());
    }

    fn printed(command: &[&str], value: &str) -> String {
        let Invocation { words, variables } = invocation(command, &[(None, value)]);
        let output = std::process::Command::new(&words[0]).args(&words[1..]).envs(variables).output().unwrap();
        String::from_utf8(output.stdout).unwrap()
    }
}
