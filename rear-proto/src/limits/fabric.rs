//! Validation of messages between two Virtual Fabric Managers.

use std::collections::BTreeSet;

use super::{
    MAX_ARGUMENT, MAX_ARGUMENTS, MAX_ARGUMENTS_TOTAL, MAX_DEADLINE, MAX_LINE, MAX_LINES, MAX_PORTS, MAX_TEXT, at_most,
    extensions, label, longest, malformed, name, steps, text, words,
};
use crate::{
    fabric::{FabricRequest, FabricRequestMessage, FabricResponse, FabricResponseMessage},
    pod::{Pod, check_mounts},
    refusal::{Code, Refusal},
    workload::{Image, Status, Workload},
};

impl FabricRequestMessage {
    /// Checks all sizes and names in a request inside the channel.
    ///
    /// # Errors
    /// `TooLarge` or `Malformed`, with a sentence that names the problem.
    pub fn validate(&self) -> Result<(), Refusal> {
        extensions(&self.extensions)?;
        match &self.request {
            FabricRequest::Deploy(workload) => workload.validate(),
            FabricRequest::Undeploy { workload } => label("workload name", workload),
            FabricRequest::Status { workload, status } => {
                label("workload name", workload)?;
                status.validate()
            }
            FabricRequest::Logs { workload, wait, .. } => {
                label("workload name", workload)?;
                longest("waiting time", *wait, MAX_DEADLINE)
            }
            FabricRequest::ResourceRequest { .. } | FabricRequest::Close | FabricRequest::Returned => Ok(()),
        }
    }
}

impl FabricResponseMessage {
    /// Checks all sizes in a response inside the channel.
    ///
    /// # Errors
    /// `TooLarge` or `Malformed`, with a sentence that names the problem.
    pub fn validate(&self) -> Result<(), Refusal> {
        steps(&self.steps)?;
        extensions(&self.extensions)?;
        match &self.answer {
            FabricResponse::ResourceOffer { runtimes, .. } => words("runtimes", runtimes),
            FabricResponse::Deployed(status) => status.validate(),
            FabricResponse::Logs { lines, .. } => {
                at_most("log lines", lines.len(), MAX_LINES)?;
                lines.iter().try_for_each(|line| text("log line", &line.text, MAX_LINE))
            }
            FabricResponse::Refused(refusal) => refusal.validate(),
            FabricResponse::Missing(_) | FabricResponse::Done => Ok(()),
        }
    }
}

impl Workload {
    /// Checks the names, sizes and numbers of a workload: its ports must be distinct, and its environment variables
    /// valid.
    ///
    /// # Errors
    /// `TooLarge` or `Malformed`, with a sentence that names the problem.
    pub fn validate(&self) -> Result<(), Refusal> {
        label("workload name", &self.name)?;
        match &self.image {
            Image::Wasm { .. } => {}
            Image::Oci(reference) => name("image reference", reference)?,
            Image::Pod(text) => drop(Pod::from_json(text)?),
            Image::Service { name: service, extensions: more } => {
                name("service name", service)?;
                extensions(more)?;
            }
            Image::Component { mounts, extensions: more, .. } => {
                check_mounts(mounts).map_err(|why| Refusal::new(Code::Malformed, why))?;
                extensions(more)?;
            }
        }
        self.validate_ports()?;
        at_most("arguments", self.args.len(), MAX_ARGUMENTS)?;
        at_most("variables", self.env.len(), MAX_ARGUMENTS)?;
        let mut total = 0;
        for text in self.args.iter().chain(self.env.keys()).chain(self.env.values()) {
            at_most("bytes in an argument or variable", text.len(), MAX_ARGUMENT)?;
            total += text.len();
            if text.contains('\0') {
                return Err(malformed("an argument or variable", "must not contain a zero byte"));
            }
        }
        at_most("bytes in all arguments and variables", total, MAX_ARGUMENTS_TOTAL)?;
        if self.env.keys().any(|key| key.is_empty() || key.contains('=')) {
            return Err(malformed("a variable's name", "must not be empty or contain '='"));
        }
        words("hosts to reach", &self.reach)
    }

    fn validate_ports(&self) -> Result<(), Refusal> {
        at_most("ports", self.ports.len(), MAX_PORTS)?;
        let mut names = BTreeSet::new();
        let mut numbers = BTreeSet::new();
        for port in &self.ports {
            label("port name", &port.name)?;
            if port.port == 0 {
                return Err(malformed("a port", "must not have number 0"));
            }
            if !names.insert(&port.name) || !numbers.insert(port.port) {
                return Err(malformed("a port", "has the same name or number as another"));
            }
        }
        Ok(())
    }
}

impl Status {
    fn validate(&self) -> Result<(), Refusal> {
        match self {
            Self::Failed { reason } | Self::BackingOff { reason, .. } => text("reason", reason.text(), MAX_TEXT),
            Self::Starting | Self::Running | Self::Succeeded | Self::Stopped => Ok(()),
        }
    }
}
