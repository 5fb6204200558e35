//! Projects in memory, and views of their results.

use std::path::Path;

use compose::{Application, Machine, Memory, Project};
use intent::{Component, Image};
use kernel::Digest;
use rear_proto::pod::{Bundle, Container, Pod, Value, VolumeSource};

const FOLDER: &str = "/home/ada/My_Shop";

pub(crate) struct Sample {
    pub(crate) machine: Memory,
    pub(crate) project: Project,
}

pub(crate) struct Converted(pub(crate) Application);

/// Returns a project with one compose file.
pub(crate) fn sample(text: &str) -> Sample {
    let sample = Sample { machine: Memory::default(), project: Project::new(Vec::new(), Some(FOLDER.into())) };
    sample.shell("HOME", "/home/ada").file("compose.yaml", text)
}

/// Returns a project with the service `web`, which has these keys in YAML's flow style.
pub(crate) fn web(keys: &str) -> Sample {
    sample(&format!("services:\n  web: {{ image: nginx, {keys} }}\n"))
}

impl Sample {
    pub(crate) fn file(mut self, path: &str, text: &str) -> Self {
        self.machine.files.insert(Path::new(FOLDER).join(path), text.into());
        self
    }

    pub(crate) fn shell(mut self, name: &str, value: &str) -> Self {
        self.machine.variables.insert(name.to_owned(), value.to_owned());
        self
    }

    pub(crate) fn with(mut self, change: impl FnOnce(&mut Project)) -> Self {
        change(&mut self.project);
        self
    }

    pub(crate) fn convert(&self) -> Result<Application, String> {
        let mut project = self.project.clone();
        if project.files.is_empty() {
            let files = compose::files_in(Path::new(FOLDER), &self.machine)?.into_iter();
            project.files = files.map(|path| (path.clone(), self.machine.text(&path).unwrap())).collect();
        }
        compose::convert(&project, &self.machine, || [7; 32]).map_err(|errors| errors.to_string())
    }

    #[track_caller]
    pub(crate) fn runs(&self) -> Converted {
        Converted(self.convert().unwrap())
    }

    /// Checks that the errors contain all these texts, and returns them.
    #[track_caller]
    pub(crate) fn is_refused(&self, texts: &[&str]) -> String {
        let errors = self.convert().unwrap_err();
        texts.iter().for_each(|text| assert!(errors.contains(text), "no '{text}' in:\n{errors}"));
        errors
    }
}

impl Converted {
    pub(crate) fn names(&self) -> Vec<&str> {
        self.0.intent.workloads.iter().map(|component| component.workload.name.as_str()).collect()
    }

    pub(crate) fn component(&self, name: &str) -> &Component {
        self.0.intent.workloads.iter().find(|component| component.workload.name == name).unwrap()
    }

    pub(crate) fn pod(&self, name: &str) -> &Pod {
        let Image::Pod(pod) = &self.component(name).workload.image else { panic!("{name} is no pod") };
        pod
    }

    pub(crate) fn container(&self, name: &str) -> &Container {
        &self.pod(name).containers[0]
    }

    pub(crate) fn value(&self, name: &str, value: &Value) -> String {
        let Value::Bundled(number) = value else {
            let Value::Text(text) = value else { panic!("{value:?} is no text") };
            return text.clone();
        };
        let bundle = self.0.bundles.iter().find(|bytes| Some(Digest::of(bytes)) == self.pod(name).bundle).unwrap();
        String::from_utf8_lossy(Bundle::decode(bundle).unwrap().get(*number).unwrap()).into_owned()
    }

    /// Returns the variables of a service as `NAME=value`.
    pub(crate) fn env(&self, name: &str) -> Vec<String> {
        self.container(name)
            .env
            .iter()
            .map(|variable| format!("{}={}", variable.name, self.value(name, &variable.value)))
            .collect()
    }

    /// Returns the source of the volume at a path.
    pub(crate) fn mounted(&self, name: &str, path: &str) -> &VolumeSource {
        let mount = self.container(name).mounts.iter().find(|mount| mount.path == path).unwrap();
        &self.pod(name).volumes.iter().find(|volume| volume.name == mount.volume).unwrap().source
    }

    /// Returns the contents of the read-only files at a path.
    pub(crate) fn contents(&self, name: &str, path: &str) -> Vec<String> {
        let VolumeSource::Files { files } = self.mounted(name, path) else { panic!("{path} has no files") };
        files.iter().map(|file| self.value(name, &file.content)).collect()
    }

    pub(crate) fn local_ports(&self, name: &str) -> Vec<(Option<u16>, u16)> {
        let Component { workload, local, .. } = self.component(name);
        workload.ports.iter().map(|port| (local.get(&port.name).copied(), port.port)).collect()
    }

    #[track_caller]
    pub(crate) fn has_note(&self, text: &str) {
        assert!(self.0.notes.iter().any(|note| note.to_string().contains(text)), "no '{text}' in {:#?}", self.0.notes);
    }
}
