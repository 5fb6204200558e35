//! Validation of messages between two Virtual Fabric Managers.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    MAX_ACCOUNTS, MAX_ARGUMENT, MAX_ARGUMENTS, MAX_ARGUMENTS_TOTAL, MAX_DEADLINE, MAX_LINE, MAX_LINES, MAX_PORTS,
    MAX_TEXT, MAX_VOLUME_LIST, MAX_WARNINGS, at_most, label, longest, malformed, name, steps, text, words,
};
use crate::{
    account::NamedAccount,
    fabric::{Deploy, FabricRequest, FabricRequestMessage, FabricResponse, FabricResponseMessage, Report},
    pod::{MAX_POD, Pod, check_mounts},
    refusal::{Code, Refusal},
    wire::codec,
    workload::{Deployment, LogLine, Program, Status},
};

impl FabricRequestMessage {
    /// Checks all sizes and names in a request inside the channel.
    ///
    /// # Errors
    /// `TooLarge` or `Malformed`, with a sentence that names the problem.
    pub fn validate(&self) -> Result<(), Refusal> {
        match &self.request {
            FabricRequest::Deploy(deploy) => deploy.validate(),
            FabricRequest::Undeploy(undeploy) => label("workload name", &undeploy.workload),
            FabricRequest::Status(update) => {
                label("workload name", &update.workload)?;
                text("reason for the eviction", update.eviction.as_deref().unwrap_or_default(), MAX_TEXT)?;
                update.report.validate()
            }
            FabricRequest::Logs { workload, wait, .. } => {
                label("workload name", workload)?;
                longest("waiting time", *wait, MAX_DEADLINE)
            }
            FabricRequest::ResourceRequest(_) | FabricRequest::Close | FabricRequest::Returned => Ok(()),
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
        match &self.answer {
            FabricResponse::ResourceOffer(offer) => words("runtimes", &offer.runtimes),
            FabricResponse::Deployed(report) => report.validate(),
            FabricResponse::Logs { lines, .. } => log_lines(lines),
            FabricResponse::Undeployed(left) => {
                volume_list(&left.used)?;
                log_lines(&left.lines)
            }
            FabricResponse::Refused(refusal) => refusal.validate(),
            FabricResponse::Missing(_) | FabricResponse::Done => Ok(()),
        }
    }
}

impl Deploy {
    /// Checks the workload and its accounts.
    ///
    /// # Errors
    /// `TooLarge` or `Malformed`, with a sentence that names the problem.
    pub fn validate(&self) -> Result<(), Refusal> {
        self.workload.validate()?;
        at_most("bytes in the workload's credentials for services", codec::size(&self.accounts), MAX_ACCOUNTS)?;
        for NamedAccount { name, account } in &self.accounts {
            label("service name", name)?;
            account.validate()?;
        }
        Ok(())
    }
}

impl Deployment {
    /// Checks the names, sizes and numbers of a workload: its ports must be distinct, and its environment variables
    /// valid.
    ///
    /// # Errors
    /// `TooLarge` or `Malformed`, with a sentence that names the problem.
    pub fn validate(&self) -> Result<(), Refusal> {
        label("workload name", &self.name)?;
        match &self.program {
            Program::Component { mounts, .. } => {
                check_mounts(mounts).map_err(|why| Refusal::new(Code::Malformed, why))?;
            }
            Program::Container(reference) => name("image reference", reference)?,
            Program::Pod(pod) => pod.validate()?,
            Program::Account { service } => name("service name", service)?,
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

impl Pod {
    /// Checks the size and the contents of a pod.
    ///
    /// # Errors
    /// `TooLarge` or `Malformed`, with a sentence that names the problem.
    pub fn validate(&self) -> Result<(), Refusal> {
        at_most("bytes in the pod's specification", self.to_json().len(), MAX_POD)?;
        self.check().map_err(|why| Refusal::new(Code::Malformed, format!("invalid pod: {why}")))
    }
}

impl Report {
    fn validate(&self) -> Result<(), Refusal> {
        if let Status::Failed { reason } | Status::BackingOff { reason, .. } = &self.status {
            text("reason", reason.text(), MAX_TEXT)?;
        }
        volume_list(&self.data.used)?;
        volume_list(&self.data.capacities)?;
        at_most("bytes in the warnings", codec::size(&self.data.warnings), MAX_WARNINGS)
    }
}

fn volume_list(sizes: &BTreeMap<String, u64>) -> Result<(), Refusal> {
    at_most("bytes in a list of volumes", codec::size(sizes), MAX_VOLUME_LIST)
}

fn log_lines(lines: &[LogLine]) -> Result<(), Refusal> {
    at_most("log lines", lines.len(), MAX_LINES)?;
    lines.iter().try_for_each(|line| text("log line", &line.text, MAX_LINE))
}
