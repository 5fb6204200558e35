//! The command that starts the container of a slot.

use std::{collections::BTreeMap, ffi::OsString, fs};

use driver::{
    image::{check_variables, search_path},
    lifecycle::Ended,
    pod::PodSpec,
    program::{self, WORKER_ARGS},
    variables::Variables,
};
use rear_proto::{
    pod::Container,
    tasks::{CPU_VARIABLES, IMAGE_VARIABLE, SKIPPED_ENTRYPOINT_VARIABLE, UNMANAGED_VARIABLE},
};
use tokio::process::Command;

use crate::{
    Machine,
    devices::VISIBLE_VARIABLE,
    images::Image,
    program::{OWN_NETWORK, bind, not_started, pass_variables},
    slot_folder::SlotFolder,
};

/// The home folder in a container. The user's own one isn't mounted.
const HOME: &str = "/home/tombolo";
/// The folder in a container into which `--nv` puts the libraries of the GPUs' driver.
const GPU_LIBRARIES: &str = "/.singularity.d/libs";

/// The parts of a slot's container.
pub(crate) struct Launch<'a> {
    pub(crate) machine: &'a Machine,
    pub(crate) spec: &'a PodSpec,
    pub(crate) container: &'a Container,
    pub(crate) image: &'a Image,
    pub(crate) folder: &'a SlotFolder,
    /// The options that mount its volumes.
    pub(crate) mounts: Vec<OsString>,
    pub(crate) shares_network: bool,
}

impl Launch<'_> {
    pub(crate) fn command(&self) -> Result<Command, Ended> {
        let Self { machine, spec, container, image, folder, .. } = *self;
        let run = folder.run();
        for name in ["overlay", "temporary", "home"] {
            fs::create_dir_all(run.join(name)).map_err(not_started)?;
        }
        let mut home = run.join("home").into_os_string();
        home.push(format!(":{HOME}"));
        let start_folder =
            [&container.working_dir, &image.settings.working_dir].into_iter().flatten().find(|path| !path.is_empty());

        let mut command = machine.program.exec(&run.join("overlay"));
        command.arg("--workdir").arg(run.join("temporary")).arg("--home").arg(home);
        command.args(["--pwd", start_folder.map_or("/", String::as_str), "--hostname", &spec.hostname()]);
        command.args(bind(&machine.own_files.folder, program::FOLDER, true)).args(&self.mounts);
        self.add_network(&mut command).map_err(not_started)?;

        // The worker finds no control group with this limit. The image and the user can replace these values.
        let cpus = (spec.limits.cpu_millis / 1000).max(1).to_string();
        let mut environment = BTreeMap::from(CPU_VARIABLES.map(|name| (name.to_owned(), cpus.clone())));
        let image_variables = image.settings.env.clone().unwrap_or_default();
        check_variables(&container.image, &image_variables).map_err(Ended::Final)?;
        let env = search_path::resolve(container, search_path::of_image(&image_variables).as_deref());
        let variables = Variables::of(spec, &Container { env, ..container.clone() }).map_err(Ended::Final)?;
        // The image's home folder belongs to a user that the container doesn't have, and may be read-only.
        let of_image = image_variables.iter().filter(|entry| !entry.starts_with("HOME="));
        for entry in of_image.chain(&variables.to_engine()) {
            if let Some((name, value)) = entry.split_once('=') {
                environment.insert(name.to_owned(), value.to_owned());
            }
        }
        environment.insert(IMAGE_VARIABLE.to_owned(), format!("sha256:{}", image.id));
        environment.insert(UNMANAGED_VARIABLE.to_owned(), spec.limits.memory_bytes.to_string());
        self.add_gpus(&mut command, &mut environment);

        let task = self.task(&variables, &mut environment).map_err(Ended::Final)?;
        pass_variables(&mut command, &environment, folder).map_err(not_started)?;
        command.arg(&image.root).args(machine.own_files.command(WORKER_ARGS)).args(task);
        Ok(command)
    }

    /// Apptainer can't filter connections, so a container has either the machine's network or none.
    fn add_network(&self, command: &mut Command) -> std::io::Result<()> {
        let mut hosts = format!("127.0.0.1 localhost {}\n", self.spec.hostname());
        if self.shares_network {
            if !self.spec.is_foreign {
                hosts += &fs::read_to_string("/etc/hosts").unwrap_or_default();
            }
        } else {
            command.args(OWN_NETWORK);
            // Apptainer would copy the machine's name servers and search domains.
            let no_servers = self.folder.run().join("resolv.conf");
            fs::write(&no_servers, "")?;
            command.args(bind(&no_servers, "/etc/resolv.conf", true));
        }
        if self.spec.is_foreign || !self.shares_network {
            // Apptainer always passes the machine's proxies on, and their addresses may contain passwords.
            for (name, _) in std::env::vars_os() {
                if name.to_string_lossy().to_lowercase().ends_with("_proxy") {
                    command.env_remove(name);
                }
            }
        }
        let file = self.folder.run().join("hosts");
        fs::write(&file, hosts)?;
        command.args(bind(&file, "/etc/hosts", true));
        Ok(())
    }

    /// A container without GPUs gets no devices. One with GPUs gets all that this process may use, and is told which are its own.
    fn add_gpus(&self, command: &mut Command, environment: &mut BTreeMap<String, String>) {
        let count = usize::try_from(self.spec.place.gpus).unwrap_or_default();
        let granted: Vec<_> = self.spec.place.devices.iter().take(count).map(String::as_str).collect();
        // The site's configuration can turn these options on for every container.
        command.arg("--no-rocm");
        if granted.is_empty() {
            command.arg("--no-nv");
        } else {
            command.arg("--nv");
            environment.insert(VISIBLE_VARIABLE.to_owned(), granted.join(","));
            // This value replaces the one that Apptainer has prepared.
            if let Some(path) = environment.get_mut("LD_LIBRARY_PATH") {
                *path = format!("{path}:{GPU_LIBRARIES}");
            }
        }
    }

    /// Returns the command of the tasks, as a container engine would put it together.
    fn task(&self, variables: &Variables, environment: &mut BTreeMap<String, String>) -> Result<Vec<String>, String> {
        let mut words = Vec::new();
        for word in self.container.command.iter().chain(&self.container.args) {
            words.push(variables.expand(word)?);
        }
        let entry_point = self.image.settings.entrypoint.clone().unwrap_or_default();
        if !self.container.command.is_empty() {
            if !words.starts_with(&entry_point) {
                environment.insert(SKIPPED_ENTRYPOINT_VARIABLE.to_owned(), entry_point.join(" "));
            }
            return Ok(words);
        }
        if words.is_empty() {
            words = self.image.settings.cmd.clone().unwrap_or_default();
        }
        Ok([entry_point, words].concat())
    }
}
