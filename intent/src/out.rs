//! The parts of a job's working folder that come back.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A file, folder or pattern of the working folder that comes back.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "Written", try_from = "Written")]
pub struct Out {
    /// The path or pattern, without `./` and a last slash; `.` for all new files.
    pub path: String,
    /// The folder at the borrower that the results of all tasks share.
    pub shared: Option<String>,
    pub kind: OutKind,
}

/// What the user has said about a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OutKind {
    /// It may be a file, a folder or a pattern.
    Any,
    Folder,
    /// It is the literal name of a file.
    File,
}

/// The JSON form: `PATH[/][:DIR]`, or an object for a literal name.
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Written {
    Text(String),
    File { file: String },
}

impl Out {
    /// Returns the file with exactly this name.
    ///
    /// # Errors
    /// If no file in the working folder can have the name.
    pub fn file(name: &str) -> Result<Self, String> {
        let path = normalised(name).filter(|path| path != "." && !name.ends_with('/')).ok_or_else(|| {
            format!("'{}' is not a file in the working folder: use a name such as 'OUTCAR'", name.escape_debug())
        })?;
        Ok(Self { path, shared: None, kind: OutKind::File })
    }

    /// Checks that it has neither a built-in placeholder nor one with these names. Stored jobs may have them.
    ///
    /// # Errors
    /// A sentence for the user.
    pub fn check_placeholders(&self, names: &[&str]) -> Result<(), String> {
        let text = self.to_string();
        let mut placeholders = ["", "#", ".", "/", "/."].iter().chain(names).map(|name| format!("{{{name}}}"));
        placeholders.find(|placeholder| self.kind != OutKind::File && text.contains(placeholder)).map_or(Ok(()), |found| {
            Err(format!(
                "'{}' contains {}, but placeholders only work in the command and in variables: use a folder, or a pattern such as '*.txt'",
                text.escape_debug(),
                found.escape_debug()
            ))
        })
    }

    /// Returns its form in the brief of workers that run this command.
    pub(super) fn for_worker(&self, command: &[String]) -> String {
        let path = &self.path;
        let words: Vec<_> =
            command.iter().flat_map(|word| word.split([' ', '\n', ';'])).filter(|word| !word.is_empty()).collect();
        match self.kind {
            OutKind::File => format!("./{path}"),
            // `mkdir` would fail if the worker had created the folder.
            OutKind::Folder if !words.windows(2).any(|pair| pair == ["mkdir", path]) => format!("{path}/"),
            OutKind::Folder | OutKind::Any => path.clone(),
        }
    }
}

/// Returns a path without `.` and extra slashes; `None` if it isn't in the working folder.
fn normalised(path: &str) -> Option<String> {
    let parts: Vec<_> = path.split('/').filter(|part| !matches!(*part, "" | ".")).collect();
    let is_outside = path.is_empty() || path.starts_with('/') || parts.contains(&"..") || path.contains('\0');
    (!is_outside).then(|| if parts.is_empty() { ".".to_owned() } else { parts.join("/") })
}

impl std::str::FromStr for Out {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (written, shared) = text.split_once(':').map_or((text, None), |(path, folder)| (path, Some(folder)));
        let shown = text.escape_debug();
        let Some(path) = normalised(written).filter(|_| !text.contains('\0')) else {
            return Err(format!("'{shown}' is not in the working folder: use a path such as 'results' or '*.csv'"));
        };
        if shared == Some("") {
            return Err(format!("'{shown}' is missing a folder after the colon"));
        }
        let is_folder = written.ends_with('/') && path != "." && !path.contains(['*', '?', '[', '{']);
        let kind = if is_folder { OutKind::Folder } else { OutKind::Any };
        Ok(Self { path, shared: shared.map(str::to_owned), kind })
    }
}

impl fmt::Display for Out {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.path, if self.kind == OutKind::Folder { "/" } else { "" })?;
        self.shared.iter().try_for_each(|folder| write!(f, ":{folder}"))
    }
}

impl TryFrom<Written> for Out {
    type Error = String;

    fn try_from(written: Written) -> Result<Self, String> {
        match written {
            Written::Text(text) => text.parse(),
            Written::File { file } => Self::file(&file),
        }
    }
}

impl From<Out> for Written {
    fn from(out: Out) -> Self {
        if out.kind == OutKind::File { Self::File { file: out.path } } else { Self::Text(out.to_string()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_come_only_from_the_working_folder() {
        let read = |text: &str| text.parse::<Out>().map(|out| out.to_string());
        for (text, plain) in
            [("./results/", "results/"), ("./", "."), ("a//b", "a/b"), ("*.mp4:../small", "*.mp4:../small")]
        {
            assert_eq!(read(text).as_deref(), Ok(plain));
        }
        for wrong in ["", "/etc", "../up", "a/../../b", "a:", ":a"] {
            assert!(read(wrong).is_err(), "{wrong}");
        }
        for wrong in ["", ".", "/etc", "../up", "a/"] {
            assert!(Out::file(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn kind_is_stored_and_reaches_the_worker() {
        for (out, sent) in [
            (Out::file(":a[1]*{}: b"), "./:a[1]*{}: b"),
            ("lr0.1/:all".parse(), "lr0.1/"),
            ("./plain".parse(), "plain"),
            ("made/".parse(), "made"),
            ("*.{a,b}/".parse(), "*.{a,b}"),
        ] {
            let out = out.unwrap();
            assert_eq!(serde_json::from_value::<Out>(serde_json::to_value(&out).unwrap()).unwrap(), out);
            assert_eq!(out.for_worker(&["mkdir made && true".to_owned()]), sent);
            assert_eq!(out.check_placeholders(&["a"]), Ok(()));
        }
    }
}
