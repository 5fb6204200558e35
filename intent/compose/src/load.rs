//! Loads compose files into one tree, with the files that they extend and include.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    rc::Rc,
};

use intent::yaml::SyntaxError;
use manifests::Note;

use crate::{
    context::Context,
    field::Field,
    machine::plain,
    merge::{lengthen, merge, over},
    tree::{self, Item, Origin, Rule, Value},
    variables::{Use, Variables},
};

/// The longest chain of `extends` or `include`. This also ends circles.
const MAX_DEPTH: usize = 16;
/// The most files that `extends` and `include` read.
const MAX_FILES: usize = 256;
/// The most services of a file, with those of all profiles. Each `extends` searches them.
const MAX_SERVICES: usize = 1024;
/// The parts of a project that `include` takes over.
const SECTIONS: [&str; 6] = ["services", "jobs", "volumes", "networks", "secrets", "configs"];

pub(crate) struct Loader<'a> {
    cx: &'a Context<'a>,
    /// The files that services extend.
    bases: BTreeMap<PathBuf, Rc<Item>>,
    files: usize,
}

impl<'a> Loader<'a> {
    pub(crate) const fn new(cx: &'a Context<'a>) -> Self {
        Self { cx, bases: BTreeMap::new(), files: 0 }
    }

    /// Merges the files of a project in their order; `None` if one of them is no compose file.
    pub(crate) fn project(&mut self, files: Vec<(Origin, String)>, depth: usize) -> Option<Item> {
        let parsed: Vec<_> = files.into_iter().map(|(origin, text)| self.parse(origin, &text)).collect();
        let mut merged: Option<Item> = None;
        for mut file in parsed.into_iter().collect::<Option<Vec<_>>>()? {
            self.include(&mut file, depth);
            self.extend_all(&mut file);
            match &mut merged {
                Some(merged) => merge(merged, file, ""),
                None => merged = Some(file),
            }
        }
        merged
    }

    fn parse(&self, origin: Origin, text: &str) -> Option<Item> {
        let cx = self.cx;
        let origin = Rc::new(origin);
        let documents = tree::parse(text).map_err(|SyntaxError { at, why }| {
            let error = Note { object: origin.name.clone(), path: String::new(), text: why };
            cx.report.refuse(error, at.map(|(line, column)| format!("line {line}, column {column}")));
        });
        let mut file =
            Item { value: Value::Map(Vec::new()), origin: Rc::clone(&origin), line: None, rule: Rule::Merge };
        for document in documents.ok()? {
            let mut item = Item::read(&document, &origin, cx);
            if !matches!(item.value, Value::Map(_)) {
                Field::new(cx, &origin.name, &item).refuse("this is not a compose file: it needs the key 'services'");
                return None;
            }
            item.get_mut("services").into_iter().flat_map(Item::entries_mut).for_each(|(_, service)| lengthen(service));
            merge(&mut file, item, "");
        }
        if file.get_mut("services").is_some_and(|services| services.entries_mut().len() > MAX_SERVICES) {
            cx.refuse(
                &origin.name,
                format!("a file can have at most {MAX_SERVICES} services: split them into several workloads"),
            );
            return None;
        }
        Some(file)
    }

    /// Reads a compose file that another one names.
    fn text(&mut self, path: &Path, field: &Field<'_>) -> Option<String> {
        self.files += 1;
        if self.files > MAX_FILES {
            field.refuse(format!("a project can have at most {MAX_FILES} files: use fewer of them"));
            return None;
        }
        let missing = || format!("the file {} doesn't exist: create it", self.cx.shown(&plain(path)));
        let (path, text) = field.ok(self.cx.travelling_text(path).and_then(|read| read.ok_or_else(missing)))?;
        if !self.cx.is_inside(&path) {
            field.record(&[Use::File(path, text.len() as u64)].into());
        }
        Some(text)
    }

    fn extend_all(&mut self, file: &mut Item) {
        let written = file.clone();
        for (name, service) in file.get_mut("services").into_iter().flat_map(Item::entries_mut) {
            if service.get("extends").is_some()
                && let Some(extended) = self.extended(&written, name, service, 0)
            {
                *service = extended;
            }
        }
    }

    /// Returns a service of a file, merged into the one that it extends.
    fn extended(&mut self, file: &Item, name: &str, service: &Item, depth: usize) -> Option<Item> {
        let field = Field::new(self.cx, name, service);
        field.ok(self.cx.grow(service.size()))?;
        let mut own = service.clone();
        own.take("extends");
        let Some(extends) = field.get("extends") else { return Some(own) };
        if depth == MAX_DEPTH {
            extends.refuse(format!(
                "the services extend each other in a cycle, or more than {MAX_DEPTH} levels deep: remove one \
                 'extends'"
            ));
            return None;
        }
        extends.check_variables();
        let (base_name, other) = if extends.is_map() {
            extends.check_keys("service file");
            (extends.required("service")?.text()?, extends.get("file"))
        } else {
            (extends.text()?, None)
        };
        let other = match other {
            Some(other) => Some(self.base(&other)?),
            None => None,
        };
        let file = other.as_deref().unwrap_or(file);
        let base = file.get("services").and_then(|services| services.get(base_name));
        let base = extends.ok(base.ok_or_else(|| format!("{} has no service '{base_name}'", file.origin.name)))?;
        Some(over(self.extended(file, base_name, base, depth + 1)?, own))
    }

    fn base(&mut self, field: &Field<'_>) -> Option<Rc<Item>> {
        let path = field.path(field.text()?)?;
        if let Some(known) = self.bases.get(&path) {
            return Some(Rc::clone(known));
        }
        let text = self.text(&path, field)?;
        let name = self.cx.shown(&plain(&path));
        let folder = path.parent().map(Path::to_owned);
        let origin = Origin { name, folder, variables: Rc::clone(&field.item.origin.variables) };
        let file = Rc::new(self.parse(origin, &text)?);
        self.bases.insert(path, Rc::clone(&file));
        Some(file)
    }

    /// Adds the services and other parts of included projects. What the file has under the same name is merged into them.
    fn include(&mut self, file: &mut Item, depth: usize) {
        let Some(include) = file.take("include") else { return };
        let name = include.origin.name.clone();
        let field = Field::new(self.cx, &name, &include).below("include", &include);
        field.check_variables();
        for entry in field.items() {
            if depth == MAX_DEPTH {
                return entry.refuse(format!(
                    "the files include each other in a cycle, or more than {MAX_DEPTH} levels deep: remove one \
                 'include'"
                ));
            }
            let Some(mut project) = self.included(&entry, depth) else { continue };
            project.clear_rules();
            for key in SECTIONS {
                if let Some(section) = project.take(key) {
                    import(file, key, section);
                }
            }
        }
    }

    fn included(&mut self, entry: &Field<'_>, depth: usize) -> Option<Item> {
        let paths = |field: Field<'_>| {
            let all = if field.is_list() { field.items() } else { vec![field] };
            all.iter().map(|field| field.path(field.text()?)).collect::<Option<Vec<_>>>()
        };
        if entry.is_map() {
            entry.check_keys("path project_directory env_file");
        }
        let files = paths(if entry.is_map() { entry.required("path")? } else { entry.clone() })?;
        let folder = match entry.get("project_directory") {
            Some(folder) => folder.path(folder.text()?)?,
            None => files.first()?.parent()?.to_owned(),
        };
        let outer = &entry.item.origin.variables;
        let mut variables = Variables::default();
        let named = entry.get("env_file");
        for path in named.clone().map_or_else(|| Some(vec![folder.join(".env")]), paths)? {
            if !entry.ok(outer.read(&path, false, &mut variables, self.cx))? && named.is_some() {
                entry.refuse(format!("{} doesn't exist: create it", self.cx.shown(&plain(&path))));
            }
        }
        let variables = Rc::new(entry.ok(variables.inside(outer, self.cx))?);
        let mut texts = Vec::new();
        for path in files {
            let name = self.cx.shown(&plain(&path));
            let origin = Origin { name, folder: Some(folder.clone()), variables: Rc::clone(&variables) };
            texts.push((origin, self.text(&path, entry)?));
        }
        self.project(texts, depth + 1)
    }
}

/// Adds the entries of an included project's section to that of a file, after the file's own.
fn import(file: &mut Item, key: &str, mut section: Item) {
    if let Value::Map(entries) = &mut section.value {
        for (name, own) in file.get_mut(key).into_iter().flat_map(Item::entries_mut) {
            let Some(at) = entries.iter().position(|(other, _)| other == name) else { continue };
            let (_, included) = entries.remove(at);
            // A tag can't remove an included service.
            *own = if own.rule == Rule::Reset { included } else { over(included, own.clone()) };
        }
    }
    let addition = section.with(Value::Map(vec![(key.to_owned(), section.clone())]));
    merge(file, addition, "");
}
