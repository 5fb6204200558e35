//! The syntax of `.env` and of the files that `env_file` names. Errors quote no values, since these are often passwords.

/// A line with a variable.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Line {
    pub(crate) number: usize,
    pub(crate) name: String,
    pub(crate) value: Written,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Written {
    Literal(String),
    /// A text that can contain variables.
    Template(String),
    /// The line has only the name.
    Inherited,
}

/// Returns the variables in their order, or the number of the first invalid line with the reason.
pub(crate) fn parse(text: &str, is_raw: bool) -> Result<Vec<Line>, (usize, String)> {
    let mut lines = (1..).zip(text.trim_start_matches('\u{feff}').lines());
    let mut parsed = Vec::new();
    while let Some((number, line)) = lines.next() {
        let line = line.trim_start();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let exported = line.strip_prefix("export").filter(|rest| rest.starts_with([' ', '\t']));
        let line = exported.unwrap_or(line);
        let (name, value) = line.split_once(['=', ':']).map_or((line, None), |(name, value)| (name, Some(value)));
        let name = name.trim();
        if name.is_empty() || !name.chars().all(|letter| letter.is_alphanumeric() || "_.-[]".contains(letter)) {
            return Err((
                number,
                "this line doesn't define a variable: write NAME=value, or start a comment with #".to_owned(),
            ));
        }
        let value = match value {
            None => Written::Inherited,
            Some(value) if is_raw => Written::Literal(value.to_owned()),
            Some(value) => read_value(value, &mut lines.by_ref().map(|(_, line)| line))
                .ok_or_else(|| (number, format!("the value of {name} has no closing quote: add it")))?,
        };
        parsed.push(Line { number, name: name.to_owned(), value });
    }
    Ok(parsed)
}

fn read_value<'a>(value: &'a str, further: &mut dyn Iterator<Item = &'a str>) -> Option<Written> {
    if let Some(rest) = value.trim_start().strip_prefix('\'') {
        return quoted(rest, '\'', further).map(Written::Literal);
    }
    if let Some(rest) = value.trim_start().strip_prefix('"') {
        return quoted(rest, '"', further).map(Written::Template);
    }
    let end = [" #", "\t#"].iter().filter_map(|comment| value.find(comment)).min().unwrap_or(value.len());
    Some(Written::Template(value[..end].trim().to_owned()))
}

/// Reads up to the closing quote, over several lines if necessary.
fn quoted<'a>(first: &'a str, quote: char, further: &mut dyn Iterator<Item = &'a str>) -> Option<String> {
    let mut value = String::new();
    for line in std::iter::once(first).chain(further) {
        let mut letters = line.chars();
        while let Some(letter) = letters.next() {
            if letter == quote {
                return Some(value);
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
                ('"', Some('$')) => value.push_str("$$"),
                (_, next) => value.extend(['\\'].into_iter().chain(next)),
            }
        }
        value.push('\n');
    }
    None
}
