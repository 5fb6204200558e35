//! Decides where the image of each service comes from, and in which order images are built.

use std::collections::BTreeMap;

use intent::{
    MAX_WORKLOADS,
    image_source::{ARCHIVE_PREFIX, Source, escaped, library_name},
};

use crate::{
    build::{self, Build},
    field::Field,
    names,
    service::Service,
};

/// Whether to build the services that have both `build` and `image`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Building {
    /// Only if the name or `pull_policy` suggests that no registry has the image.
    #[default]
    Unpublished,
    Always,
    Never,
}

struct Planner<'a, 'b> {
    top: &'b Field<'a>,
    project: &'b str,
    running: Vec<&'a str>,
    building: Building,
    /// The visited services, with their images once these are planned.
    visited: BTreeMap<&'a str, Option<String>>,
    builds: Vec<Build>,
}

/// Sets the images that come from the user's machine, and returns the builds in the order in which they must run.
pub(crate) fn resolve<'a>(
    services: &mut [Service<'a>],
    top: &Field<'a>,
    project: &str,
    building: Building,
) -> Vec<Build> {
    let running = services.iter().map(|service| service.name).collect();
    let mut planner = Planner { top, project, running, building, visited: BTreeMap::new(), builds: Vec::new() };
    for Service { name, field, container, .. } in services.iter_mut() {
        if let Some(image) = planner.visit(name, false).or_else(|| archive(field)) {
            container.image = image;
        }
    }
    planner.builds
}

/// Returns an image file's path relative to the project's folder.
fn archive(service: &Field<'_>) -> Option<String> {
    let field = service.get("image")?;
    let Source::Archive(written) = Source::of(field.item.text()?) else { return None };
    let found = field.ok(field.cx.find(&field.path(written)?))?;
    let found =
        field.ok(found.ok_or_else(|| format!("the file {written} doesn't exist: create it with 'docker save'")))?;
    field.ok(field.cx.check_travel(&found.path))?;
    Some(escaped(&format!("{ARCHIVE_PREFIX}{}", field.cx.shown(&found.path))))
}

impl<'a> Planner<'a, '_> {
    /// Plans the build of a service after those that it may need, and returns its image. A base image is always built.
    fn visit(&mut self, name: &'a str, is_base: bool) -> Option<String> {
        if let Some(known) = self.visited.get(name) {
            return known.clone();
        }
        let service = Field::new(self.top.cx, name, self.top.item.get("services")?.get(name)?);
        let field = service.get("build")?;
        let is_optional = service.word("image").is_some() && self.building != Building::Always;
        if is_optional && !is_base && !self.wants(&service, &field) {
            return None;
        }
        if self.visited.len() >= 2 * MAX_WORKLOADS {
            return field.ok(Err("the project has too many builds: split it into several workloads"));
        }
        self.visited.insert(name, None);
        field.check_variables();
        // A Dockerfile may start from the image of a dependency.
        for (other, _) in service.map("depends_on") {
            if self.running.contains(&other) {
                self.visit(other, false);
            }
        }
        let mut bases = BTreeMap::new();
        for (_, entry) in field.map("additional_contexts") {
            let Some(base) = entry.text()?.strip_prefix("service:") else { continue };
            let invalid = || {
                format!(
                    "'{base}' can't be built before this service: name a service that has a 'build' and doesn't \
                     depend on this service's image"
                )
            };
            bases.insert(base, entry.ok(self.visit(base, true).ok_or_else(invalid))?);
        }
        let architecture = self.top.at(&["x-tombolo", "where"]).and_then(|place| place.word("architecture"));
        let platform = service
            .word("platform")
            .map(str::to_owned)
            .or(architecture.map(|architecture| format!("linux/{architecture}")));
        let default = || format!("{}-{}", self.project, names::label(name));
        let image = service.word("image").map_or_else(default, str::to_owned);
        let build =
            Build { image: image.clone(), is_optional, ..Build::read(&field, self.top, platform.as_deref(), &bases)? };
        match self.builds.iter().find(|other| library_name(&other.image) == library_name(&image)) {
            None => self.builds.push(build),
            Some(other) if *other == Build { image: other.image.clone(), ..build } => {}
            Some(_) => {
                field.refuse(format!("another service builds {image} differently: give each service its own 'image'"))
            }
        }
        self.visited.insert(name, Some(image.clone()));
        Some(image)
    }

    /// Returns whether to build a service that also names an image.
    fn wants(&self, service: &Field<'_>, field: &Field<'_>) -> bool {
        let image = service.word("image").unwrap_or_default();
        let is_unpublished = match service.word("pull_policy") {
            Some("build" | "never") => true,
            Some("always") => false,
            Some(_) | None => matches!(Source::of(image), Source::Short(_)),
        };
        if !is_unpublished || self.building == Building::Never {
            field.note(format!("left out: providers pull the image {image}; add '--build' to build it instead"));
            return false;
        }
        build::check_sources(field)
            .map_err(|why| field.note(format!("the build is skipped, so the image {image} must already exist: {why}")))
            .is_ok()
    }
}
