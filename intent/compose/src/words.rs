//! Commands: splits a text into words as a shell does, and protects words from a pod's own variables.

use crate::field::Field;

/// Reads a command, which is a list or a text.
pub(crate) fn read(field: &Field<'_>) -> Option<Vec<String>> {
    Some(plain(field)?.iter().map(|word| literal(word)).collect())
}

/// Reads a command without protecting its words.
pub(crate) fn plain(field: &Field<'_>) -> Option<Vec<String>> {
    if field.is_list() {
        Some(field.items().iter().filter_map(Field::text).map(str::to_owned).collect())
    } else {
        field.ok(split(field.text()?))
    }
}

/// Returns a text in which a provider replaces nothing: it reads `$(NAME)` as a variable, and `$$` as `$`.
pub(crate) fn literal(text: &str) -> String {
    let mut literal = String::new();
    let mut letters = text.chars().peekable();
    while let Some(letter) = letters.next() {
        literal.push(letter);
        if letter == '$' && matches!(letters.peek(), Some('$' | '(')) {
            literal.push('$');
        }
    }
    literal
}

/// Follows Compose rather than POSIX or `shell-words`: `#` starts no comment, and `\` escapes any letter in double quotes.
fn split(text: &str) -> Result<Vec<String>, String> {
    let mut words = Vec::new();
    let mut word = None::<String>;
    let mut quote = None;
    let mut letters = text.chars();
    while let Some(letter) = letters.next() {
        match (quote, letter) {
            (Some(open), _) if letter == open => quote = None,
            (None | Some('"'), '\\') => word.get_or_insert_default().extend(letters.next()),
            (None, '\'' | '"') => {
                quote = Some(letter);
                word.get_or_insert_default();
            }
            (None, ' ' | '\t' | '\n' | '\r') => words.extend(word.take()),
            // Compose silently drops the rest of the command.
            (None, ';' | '&' | '|' | '<' | '>') => {
                return Err(format!("'{letter}' only works in a shell: wrap the command in sh -c '…'"));
            }
            _ => word.get_or_insert_default().push(letter),
        }
    }
    if let Some(quote) = quote {
        return Err(format!("the quote {quote} is not closed: add the closing quote"));
    }
    words.extend(word);
    Ok(words)
}
