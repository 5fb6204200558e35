//! Finds out how a shell reads the text at some point of a script.

/// The construct that is open at the end of a script's beginning.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Context {
    /// Commands, up to this closing character; `None` in a `case` statement, and outside of any construct.
    Commands(Option<char>),
    Comment,
    /// `${…}`, and whether it is inside double quotes or a here-document.
    Parameter(bool),
    Arithmetic,
    DoubleQuotes,
    SingleQuotes,
    /// `$'…'`
    EscapingQuotes,
    HereDocument(Delimiter),
}

/// The line that ends a here-document.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Delimiter {
    word: String,
    /// Whether it has quotes, so that the shell expands nothing in the document.
    pub(crate) is_quoted: bool,
    pub(crate) strips_tabs: bool,
}

impl Delimiter {
    /// Reads the text after `<<`.
    fn read(text: &str) -> Self {
        let mut found = Self { word: String::new(), is_quoted: false, strips_tabs: text.starts_with('-') };
        let mut letters = text.trim_prefix('-').trim_start().chars();
        let mut quote = None;
        while let Some(letter) = letters.next() {
            found.is_quoted |= matches!(letter, '\'' | '"' | '\\');
            match (quote, letter) {
                (None, '\\') => found.word.extend(letters.next()),
                (None, '\'' | '"') => quote = Some(letter),
                (None, _) if ends_word(letter) => break,
                (Some(open), _) if open == letter => quote = None,
                _ => found.word.push(letter),
            }
        }
        found
    }

    pub(crate) fn is(&self, line: &str) -> bool {
        self.word == if self.strips_tabs { line.trim_start_matches('\t') } else { line }
    }
}

pub(crate) fn ends_word(letter: char) -> bool {
    " \t\n;&|<>()".contains(letter)
}

/// Returns whether `rest` starts with a keyword, at a place after `before` where a command can start.
fn has_keyword(before: &str, rest: &str, keyword: &str) -> bool {
    rest.strip_prefix(keyword).is_some_and(|after| after.starts_with(|c| ends_word(c) || c == '`'))
        && before.chars().next_back().is_none_or(|c| ends_word(c) || c == '`')
        && matches!(
            before.trim_end_matches([' ', '\t']).rsplit(|c| ends_word(c) || c == '`').next(),
            Some("" | "{" | "!" | "if" | "then" | "elif" | "else" | "while" | "until" | "do")
        )
}

/// Returns the contexts of the text that follows `script`, the innermost last.
pub(crate) fn contexts_after(script: &str) -> Vec<Context> {
    read(script, |_, _| {})
}

/// Passes each piece of a script to `visit`, with the innermost context after it. Returns the contexts at the end.
pub(crate) fn read(script: &str, mut visit: impl FnMut(&str, &Context)) -> Vec<Context> {
    use Context::{Arithmetic, Commands, Comment, DoubleQuotes, EscapingQuotes, HereDocument, Parameter, SingleQuotes};
    let mut open = Vec::new();
    let mut documents = Vec::new();
    let mut rest = script;
    while let Some(letter) = rest.chars().next() {
        let read = &script[..script.len() - rest.len()];
        let before = read.chars().next_back();
        let mut length = letter.len_utf8();
        match (open.last().unwrap_or(&Commands(None)), letter) {
            (HereDocument(end), _)
                if before == Some('\n') && rest.split_once('\n').is_some_and(|parts| end.is(parts.0)) =>
            {
                length = rest.find('\n').unwrap_or_default() + 1;
                open.pop();
            }
            (Comment, '\n') => {
                length = 0;
                open.pop();
            }
            (SingleQuotes | EscapingQuotes, '\'') | (DoubleQuotes, '"') | (Arithmetic, ')') | (Parameter(_), '}') => {
                drop(open.pop())
            }
            (Commands(Some(end)), _) if *end == letter => drop(open.pop()),
            (Comment | SingleQuotes | HereDocument(Delimiter { is_quoted: true, .. }), _) => {}
            (_, '\\') => length += rest[1..].chars().next().map_or(0, char::len_utf8),
            (EscapingQuotes, _) => {}
            (_, '`') => open.push(Commands(Some('`'))),
            (Commands(_), '(') if before == Some('(') => open.push(Arithmetic),
            (_, '$') if rest.starts_with("$(") => {
                length = 2;
                open.push(Commands(Some(')')));
            }
            (outer, '$') if rest.starts_with("${") => {
                let is_quoted = matches!(outer, DoubleQuotes | HereDocument(_) | Parameter(true));
                open.push(Parameter(is_quoted));
            }
            // The bracket after a pattern closes nothing.
            (Commands(_), 'c') if has_keyword(read, rest, "case") => open.push(Commands(None)),
            (Commands(None), 'e') if has_keyword(read, rest, "esac") => drop(open.pop()),
            (Arithmetic, '(') => open.push(Arithmetic),
            (Commands(_), '(') => open.push(Commands(Some(')'))),
            (Commands(_) | Parameter(_), '"') => open.push(DoubleQuotes),
            (Commands(_) | Parameter(false), '\'') => {
                open.push(if before == Some('$') { EscapingQuotes } else { SingleQuotes })
            }
            (Commands(_), '#') if before.is_none_or(|c| ends_word(c) && c != ')') => open.push(Comment),
            (Commands(_), '<') if rest.starts_with("<<<") => length = 3,
            (Commands(_), '<') if rest.starts_with("<<") => documents.push(Delimiter::read(&rest[2..])),
            (Commands(_), '\n') => open.extend(documents.drain(..).rev().map(HereDocument)),
            _ => {}
        }
        visit(&rest[..length], open.last().unwrap_or(&Commands(None)));
        rest = &rest[length..];
    }
    open
}
