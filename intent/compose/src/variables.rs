//! The variables of a project: those of the shell, and those of files such as `.env`.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    rc::Rc,
};

use crate::{
    context::Context,
    env_file::{self, Dialect, Line, Written},
    interpolation::{Lookup, interpolate},
};

/// A source of a value, other than the compose file.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Use {
    Shell(String),
    /// A file with variables, and its size.
    File(PathBuf, u64),
    /// A variable that is not set.
    Missing(String),
}

/// A text after interpolation.
#[derive(Debug, Clone, Default)]
pub(crate) struct Filled {
    pub(crate) text: String,
    pub(crate) uses: BTreeSet<Use>,
}

impl Filled {
    /// Returns whether a part of it stands in no compose file, as passwords do.
    pub(crate) fn is_private(&self) -> bool {
        self.uses.iter().any(|used| !matches!(used, Use::Missing(_)))
    }
}

impl From<&str> for Filled {
    fn from(text: &str) -> Self {
        Self { text: text.to_owned(), uses: BTreeSet::new() }
    }
}

/// The variables from files. Those of the shell win over them.
#[derive(Debug, Clone, Default)]
pub(crate) struct Variables {
    pub(crate) own: BTreeMap<String, Filled>,
    /// Those of the project that includes this one.
    outer: Option<Rc<Self>>,
}

/// The memory that a variable takes besides its text, mostly for the set of its sources.
const VARIABLE_BYTES: usize = 640;

impl Variables {
    /// Returns the variables of an included project. Those of the `outer` project win.
    pub(crate) fn inside(mut self, outer: &Rc<Self>, cx: &Context<'_>) -> Result<Self, String> {
        self.own.retain(|name, _| outer.find(name).is_none());
        cx.grow(self.own.len() * VARIABLE_BYTES)?;
        Ok(Self { own: self.own, outer: Some(Rc::clone(outer)) })
    }

    fn find(&self, name: &str) -> Option<&Filled> {
        self.own.get(name).or_else(|| self.outer.as_ref()?.find(name))
    }

    pub(crate) fn get(&self, name: &str, cx: &Context<'_>) -> Option<Filled> {
        let of_shell = |text| Filled { text, uses: [Use::Shell(name.to_owned())].into() };
        cx.machine.variable(name).map(of_shell).or_else(|| self.find(name).cloned())
    }

    pub(crate) fn fill(&self, text: &str, cx: &Context<'_>) -> Result<Filled, String> {
        self.fill_with(text, &Self::default(), cx)
    }

    fn fill_with(&self, text: &str, earlier: &Self, cx: &Context<'_>) -> Result<Filled, String> {
        let mut recorder = Recorder { variables: self, earlier, cx, uses: BTreeSet::new() };
        let text = interpolate(text, &mut recorder)?;
        Ok(Filled { text, uses: recorder.uses })
    }

    /// Adds the variables of a file to `read`, and returns whether the file exists. Its values can refer to both sets.
    pub(crate) fn read(&self, path: &Path, is_raw: bool, read: &mut Self, cx: &Context<'_>) -> Result<bool, String> {
        let Some((path, text)) = cx.travelling_text(path)? else { return Ok(false) };
        let located = |line: usize, why: String| format!("{}, line {line}: {why}", cx.shown(&path));
        let dialect = if is_raw { Dialect::Raw } else { Dialect::Compose };
        for Line { number, name, value } in env_file::parse(&text, dialect).map_err(|(line, why)| located(line, why))? {
            let mut filled = match value {
                Written::Literal(text) => Filled::from(&*text),
                Written::Template(text) => self.fill_with(&text, read, cx).map_err(|why| located(number, why))?,
                Written::Inherited => {
                    let Some(filled) = self.get(&name, cx) else { continue };
                    filled
                }
            };
            filled.uses.insert(Use::File(path.clone(), text.len() as u64));
            read.own.insert(name, filled);
        }
        Ok(true)
    }
}

/// Looks up variables, and records their sources.
struct Recorder<'a> {
    variables: &'a Variables,
    earlier: &'a Variables,
    cx: &'a Context<'a>,
    uses: BTreeSet<Use>,
}

impl Lookup for Recorder<'_> {
    fn value(&mut self, name: &str) -> Result<Option<String>, String> {
        let found = self.variables.get(name, self.cx).or_else(|| self.earlier.find(name).cloned());
        let Some(Filled { text, uses }) = found else { return Ok(None) };
        self.cx.grow(text.len() + uses.len() * size_of::<Use>())?;
        self.uses.extend(uses);
        Ok(Some(text))
    }

    fn miss(&mut self, name: &str) {
        self.uses.insert(Use::Missing(name.to_owned()));
    }
}
