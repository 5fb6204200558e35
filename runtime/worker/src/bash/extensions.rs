//! Finds the extensions of bash in a script, and tries whether another shell has them.
//!
//! It knows the common ones, and doesn't look into files or strings that the script runs.

use std::process::{Command, Stdio};

use crate::shell::{self, Context, Delimiter};

use self::Sign::{Code, Other, Parameter, Program};

/// How an extension shows in a script.
enum Sign {
    /// This text, outside of quotes.
    Code(&'static str),
    /// A command that starts with these words.
    Program(&'static str),
    /// This operator after the name in `${…}`.
    Parameter(&'static str),
    Other(fn(&Script<'_>) -> bool),
}

/// Each extension with its name for users, and a script that only succeeds in a shell that reads it as bash does.
const EXTENSIONS: &[(&str, Sign, &str)] = &[
    ("&>", Code("&>"), r#"[ -z "$(echo a &>/dev/null)" ]"#),
    ("|&", Code("|&"), "true |& true"),
    ("<<<", Code("<<<"), "read a <<<b"),
    ("<(…)", Code("<("), "read a < <(echo b)"),
    (">(…)", Code(">("), "echo a > >(read b)"),
    ("$(<…)", Code("$(<"), r#"[ -n "$(</proc/self/stat)" ]"#),
    ("$'…'", Code("$'"), r"[ $'\x41' = A ]"),
    ("$[…]", Code("$["), "[ $[1] = 1 ]"),
    ("==", Code(" == "), "[ a == a ]"),
    ("NAME=(…)", Code("=("), "a=(b)"),
    ("pipefail", Code(" pipefail"), "set -o pipefail"),
    ("[[", Program("[["), "a=; [[ -n $a ]] && exit 1; [[ ab == a* ]]"),
    ("function", Program("function"), "function a { :; }"),
    ("echo -e", Program("echo -e"), r#"[ "$(echo -e a)" = a ]"#),
    ("echo -ne", Program("echo -ne"), r#"[ "$(echo -ne a)" = a ]"#),
    ("echo -en", Program("echo -en"), r#"[ "$(echo -en a)" = a ]"#),
    ("printf -v", Program("printf -v"), r#"printf -v a b; [ "$a" = b ]"#),
    ("read -a", Program("read -a"), "echo b | read -a a"),
    ("read -ra", Program("read -ra"), "echo b | read -ra a"),
    ("${NAME[…]}", Parameter("["), "a=(b)"),
    ("${NAME/…}", Parameter("/"), "a=b; [ ${a/b/c} = c ]"),
    ("${NAME^}", Parameter("^"), "a=b; [ ${a^} = B ]"),
    ("${NAME,}", Parameter(","), "a=B; [ ${a,} = b ]"),
    ("{1..3} or {a,b}", Other(has_brace_expansion), r#"[ "$(echo {1..2})" = "1 2" ]"#),
    ("((…))", Other(has_arithmetic_command), "((1 + 1))"),
    ("NAME+=", Other(|script| script.assigns(|target| target.ends_with('+'))), "a=b; a+=c; [ $a = bc ]"),
    ("NAME[…]=", Other(|script| script.assigns(|target| target.ends_with(']'))), "a[0]=b"),
    ("echo with a backslash", Other(echoes_backslash), r#"[ "$(echo '\t')" = '\t' ]"#),
];
const BUILTINS: [&str; 10] =
    ["source", "declare", "typeset", "let", "shopt", "pushd", "popd", "mapfile", "readarray", "disown"];
const VARIABLES: [&str; 9] =
    ["RANDOM", "SECONDS", "EPOCHSECONDS", "PIPESTATUS", "BASHPID", "UID", "EUID", "HOSTNAME", "OSTYPE"];
/// The keywords after which a command starts.
const KEYWORDS: [&str; 9] = ["{", "!", "if", "then", "elif", "else", "while", "until", "do"];

struct Script<'a> {
    text: &'a str,
    /// The text, with `_` for each byte that is quoted, escaped or in a comment.
    code: String,
    /// The same, except for the quotes in which the shell expands variables.
    expanded: String,
    /// The text of all `$((…))`.
    arithmetic: String,
}

/// Returns the name of an extension that a script uses, and that the shell with this command doesn't have.
pub(super) fn unsupported(text: &str, shell: &[&str]) -> Option<String> {
    let script = Script::read(text);
    let mut used = Vec::new();
    for (name, _, trial) in EXTENSIONS.iter().filter(|(_, sign, _)| script.has(sign)) {
        used.push(((*name).to_owned(), (*trial).to_owned()));
    }
    for name in BUILTINS.into_iter().filter(|name| script.has(&Program(name))) {
        used.push((name.to_owned(), format!("command -v {name}")));
    }
    for name in VARIABLES.into_iter().filter(|name| script.reads(name)) {
        used.push((format!("${name}"), format!("true; [ -n \"${name}\" ]")));
    }
    used.into_iter().find(|(_, trial)| fails(shell, trial)).map(|(name, _)| name)
}

/// A shell that can't start isn't judged here, since the script's own start reports that.
fn fails(shell: &[&str], trial: &str) -> bool {
    let Some((program, arguments)) = shell.split_first() else { return false };
    let mut command = Command::new(program);
    command.args(arguments).args(["-c", trial]).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    command.status().is_ok_and(|status| !status.success())
}

impl<'a> Script<'a> {
    fn read(text: &'a str) -> Self {
        let mut script = Self { text, code: String::new(), expanded: String::new(), arithmetic: String::new() };
        let mut before = Context::Commands(None);
        shell::read(text, |piece, after| {
            let blank = "_".repeat(piece.len());
            let is_escaped = piece.starts_with('\\');
            // A piece that opens or closes a quotation belongs to the code around it.
            let is_code = matches!(before, Context::Commands(_)) || matches!(after, Context::Commands(_));
            let is_literal = matches!(
                after,
                Context::Comment
                    | Context::SingleQuotes
                    | Context::EscapingQuotes
                    | Context::HereDocument(Delimiter { is_quoted: true, .. })
            );
            script.code += if is_code && !is_escaped { piece } else { &blank };
            script.expanded += if is_literal || is_escaped { &blank } else { piece };
            script.arithmetic += if *after == Context::Arithmetic { piece } else { " " };
            before = after.clone();
        });
        script
    }

    fn has(&self, sign: &Sign) -> bool {
        match sign {
            Code(text) => self.code.contains(text),
            Program(start) => self.commands().any(|words| words.starts_with(&Vec::from_iter(start.split(' ')))),
            Parameter(operator) => {
                self.expanded.split("${").skip(1).any(|rest| rest.trim_start_matches(is_in_name).starts_with(operator))
            }
            Other(is_in) => is_in(self),
        }
    }

    /// Returns the words of each simple command.
    fn commands(&self) -> impl Iterator<Item = Vec<&str>> {
        let commands = self.code.split([';', '&', '|', '(', ')', '`', '\n']);
        commands.map(|command| command.split_whitespace().skip_while(|word| KEYWORDS.contains(word)).collect())
    }

    fn assigns(&self, is_target: fn(&str) -> bool) -> bool {
        self.commands().filter_map(|words| words.first()?.split_once('=')).any(|(target, _)| is_target(target))
    }

    fn reads(&self, variable: &str) -> bool {
        let mut references = self.expanded.split('$').skip(1).map(|rest| rest.trim_prefix('{'));
        references.any(|rest| rest.split(|c| !is_in_name(c)).next() == Some(variable))
            || self.arithmetic.split(|c| !is_in_name(c)).any(|name| name == variable)
    }
}

const fn is_in_name(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || letter == '_'
}

fn has_brace_expansion(script: &Script<'_>) -> bool {
    script.code.split(shell::ends_word).any(|word| {
        // The opening brace of `${NAME}` is no code, but its closing one is.
        let Some((inside, _)) = word.split_once('{').and_then(|(_, rest)| rest.rsplit_once('}')) else { return false };
        !inside.starts_with('}') && (inside.contains(',') || inside.contains(".."))
    })
}

fn has_arithmetic_command(script: &Script<'_>) -> bool {
    script.code.match_indices("((").any(|(at, _)| {
        let is_expansion = script.code[..at].ends_with('$');
        // In `((a; b) | c)`, the brackets are those of two subshells.
        let is_closed_twice = script.code[at + 2..].trim_start_matches('_').starts_with("))");
        !is_expansion && is_closed_twice
    })
}

/// The `echo` of dash replaces escape sequences without being asked to.
fn echoes_backslash(script: &Script<'_>) -> bool {
    script.code.match_indices("echo ").any(|(at, _)| {
        let length = script.code[at..].find([';', '&', '|', ')', '\n']).unwrap_or(script.code.len() - at);
        let mut escapes = script.text[at..at + length].split('\\').skip(1);
        escapes.any(|rest| rest.starts_with(['a', 'b', 'c', 'e', 'f', 'n', 'r', 't', 'v', '0']))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn in_dash(script: &str) -> Option<String> {
        unsupported(script, &["dash"])
    }

    #[test]
    fn bash_passes_every_trial() {
        for (name, _, trial) in EXTENSIONS {
            assert!(!fails(&["bash"], trial), "{name}");
        }
    }

    #[test]
    fn extensions_are_named() {
        for (script, name) in [
            ("train &>log", "&>"),
            ("for i in {1..3}; do :; done", "{1..3} or {a,b}"),
            ("cp {\"a b\",${c}} d", "{1..3} or {a,b}"),
            ("if [[ -f a ]]; then :; fi", "[["),
            ("cd a && source env", "source"),
            ("echo \"$(source env)\"", "source"),
            ("diff <(a) b", "<(…)"),
            ("cut -d$'\\t'", "$'…'"),
            ("for ((i = (1); i < 3; i++)); do :; done", "((…))"),
            ("a=(b c)", "NAME=(…)"),
            ("a+=b", "NAME+="),
            ("echo \"${a[1]}\"", "${NAME[…]}"),
            ("echo \"$(<seed)\"", "$(<…)"),
            ("echo -e a", "echo -e"),
            ("echo 'C:\\new'", "echo with a backslash"),
            ("train --seed \"$RANDOM\"", "$RANDOM"),
            ("sleep $((RANDOM % 5))", "$RANDOM"),
        ] {
            assert_eq!(in_dash(script).as_deref(), Some(name), "{script}");
            assert_eq!(unsupported(script, &["bash"]), None, "{script}");
        }
    }

    #[test]
    fn text_that_only_looks_like_an_extension_is_accepted() {
        for script in [
            "echo '&>' \"{1..3} <(é)\" \\{a,b} # [[ $RANDOM",
            "cat <<'END'\nsource ${a[1]} &>\nEND",
            "awk '{print $1,$2}' a | grep 'b$' >c 2>&1 & wait",
            "echo $(((1 + 2) * 3)) ${a},${b} ${c:-/d} $RANDOM_SEED \\$UID source",
            "((cd a; ls) | wc); { echo a,b; }; find . -exec cp {} {}/../a \\;",
            "printf 'a\\n'; echo b",
        ] {
            assert_eq!(in_dash(script), None, "{script}");
        }
    }
}
