//! The syntax of `.env`, `env_file` and `--env-file`. Errors quote no values, since these are often passwords.

/// How the values of a file are read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Dialect {
    Compose,
    /// Compose's `format: raw`, in which even quotes are part of a value.
    Raw,
    /// For `--env-file`: only a properly quoted value is read as in Compose, and no value has variables.
    Plain,
}

/// A line with a variable.
#[derive(Debug, PartialEq, Eq)]
pub struct Line {
    pub number: usize,
    pub name: String,
    pub value: Written,
}

#[derive(Debug, PartialEq, Eq)]
pub enum Written {
    Literal(String),
    /// A text that can contain variables.
    Template(String),
    /// The line has only the name.
    Inherited,
}

const QUOTES: [char; 2] = ['"', '\''];

/// The unread lines, with their numbers.
type Lines<'a> = std::iter::Zip<std::ops::RangeFrom<usize>, std::str::Lines<'a>>;

/// Returns the variables in their order, or the number of the first invalid line with the reason.
pub fn parse(text: &str, dialect: Dialect) -> Result<Vec<Line>, (usize, String)> {
    let mut lines = (1..).zip(text.lines());
    let mut parsed = Vec::new();
    while let Some((number, line)) = lines.next() {
        let line = line.trim_start();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let exported = line.strip_prefix("export").filter(|rest| rest.starts_with([' ', '\t']));
        let line = exported.unwrap_or(line);
        // Docker's option allows any name, such as `Logging:Level`.
        let plain = line.split_once('=').filter(|_| dialect == Dialect::Plain);
        let (name, value) = plain.or_else(|| line.split_once(['=', ':'])).unzip();
        let name = name.unwrap_or(line).trim();
        let is_name =
            plain.is_some() || name.chars().all(|letter| letter.is_alphanumeric() || "_.-[]".contains(letter));
        if name.is_empty() || !is_name {
            return Err((
                number,
                "this line doesn't define a variable: write NAME=value, or start a comment with #".to_owned(),
            ));
        }
        let value = match (value, dialect) {
            (None, _) => Written::Inherited,
            (Some(value), Dialect::Raw) => Written::Literal(value.to_owned()),
            (Some(value), Dialect::Plain) => Written::Literal(plain_value(value.trim_start(), &mut lines)),
            (Some(value), Dialect::Compose) => compose_value(value, &mut lines)
                .ok_or_else(|| (number, format!("the value of {name} has no closing quote: add it")))?,
        };
        parsed.push(Line { number, name: name.to_owned(), value });
    }
    Ok(parsed)
}

fn compose_value<'a>(value: &'a str, further: &mut Lines<'a>) -> Option<Written> {
    let written = value.trim_start();
    if written.starts_with(QUOTES) {
        let (text, _) = quoted(written, "$$", further)?;
        return Some(if written.starts_with('"') { Written::Template(text) } else { Written::Literal(text) });
    }
    let end = [" #", "\t#"].iter().filter_map(|comment| value.find(comment)).min().unwrap_or(value.len());
    Some(Written::Template(value[..end].trim().to_owned()))
}

fn plain_value<'a>(value: &'a str, further: &mut Lines<'a>) -> String {
    let mut ahead = further.clone();
    if let Some((text, rest)) = quoted(value, "$", &mut ahead)
        && (rest.trim().is_empty() || rest.starts_with([' ', '\t']) && rest.trim().starts_with('#'))
    {
        *further = ahead;
        return text;
    }
    // Compose would cut a value such as `"{"a": 1}"` at its second quote.
    let value = value.trim_end();
    QUOTES.into_iter().find_map(|quote| value.strip_prefix(quote)?.strip_suffix(quote)).unwrap_or(value).to_owned()
}

/// Reads a quoted text, over several lines if necessary, and returns it with the rest of its last line. `\$` becomes `dollar`.
fn quoted<'a>(first: &'a str, dollar: &str, further: &mut Lines<'a>) -> Option<(String, &'a str)> {
    let (quote, first) = QUOTES.into_iter().find_map(|quote| Some((quote, first.strip_prefix(quote)?)))?;
    let mut value = String::new();
    for line in std::iter::once(first).chain(further.map(|(_, line)| line)) {
        let mut letters = line.chars();
        while let Some(letter) = letters.next() {
            if letter == quote {
                return Some((value, letters.as_str()));
            }
            if letter != '\\' {
                value.push(letter);
                continue;
            }
            match (quote, letters.next()) {
                (_, Some(next)) if next == quote => value.push(quote),
                ('"', Some('n')) => value.push('\n'),
                ('"', Some('r')) => value.push('\r'),
                ('"', Some('t')) => value.push('\t'),
                ('"', Some('\\')) => value.push('\\'),
                ('"', Some('$')) => value.push_str(dollar),
                (_, next) => value.extend(['\\'].into_iter().chain(next)),
            }
        }
        value.push('\n');
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_values_lose_only_their_quotes_and_a_comment_after_those() {
        for (written, value) in [
            (r#""small" # or "large""#, "small"),
            ("a #b $C", "a #b $C"),
            (r#""$A $$ \$ \"""#, "$A $$ $ \""),
            ("'two\nlines'", "two\nlines"),
            (r#""{"a": 1}""#, r#"{"a": 1}"#),
            (r"'C:\new\'", r"C:\new\"),
            ("'open", "'open"),
            ("'a'#b", "'a'#b"),
        ] {
            let lines = parse(&format!("export A:B = {written}\r\nNEXT='#1'"), Dialect::Plain).unwrap();
            assert_eq!(lines[0], Line { number: 1, name: "A:B".into(), value: Written::Literal(value.into()) });
            assert_eq!(lines[1].name, "NEXT");
        }
    }
}
