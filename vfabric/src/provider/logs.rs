//! Reads the logs of workloads on this node.
//!
//! A request may wait for the next line. That blocks nothing else, because a waiting request is only an entry in a
//! table, under the number of its inquiry to the runtime.

use std::collections::BTreeMap;

use kernel::{ContractId, Span, Ticket};
use rear_proto::{
    Code, Refusal,
    data::DataStatus,
    fabric::{FabricResponse, Undeployed},
    workload::LogLine,
};

use super::Provider;
use crate::{
    context::Context,
    messages::{Effect, Instance, RuntimeCommand},
    replicas::Replicas,
    timers::Timer,
};

/// Limit for the bytes of lines in one response: half of the limit for a frame.
const MAX_LINES: usize = 512 << 10;
/// The most bytes that an encoded line takes up in addition to its text.
const LINE: usize = 32;

/// The recipient of lines that the runtime reads.
#[derive(Debug)]
pub(crate) enum Reader {
    /// The operator.
    Own(Ticket),
    /// A borrower, under a contract.
    Borrower(Ticket, ContractId),
    /// This manager, for the last lines of an instance that has ended.
    LastLines(Instance),
}

impl Reader {
    /// Returns whether the reader is the borrower of this contract.
    fn is_under(&self, contract: ContractId) -> bool {
        matches!(self, Self::Borrower(_, own_contract) if *own_contract == contract)
    }
}

impl Provider {
    /// Handles the operator's request for lines of one of this node's own workloads.
    pub(crate) fn read_own_log(
        &mut self,
        cx: &mut Context<'_>,
        ticket: Ticket,
        instance: Instance,
        from: u64,
        wait: Span,
    ) {
        match self.lines_from_disk(&instance, from) {
            Some(lines) => cx.emit(Effect::Respond { ticket, result: Ok(lines) }),
            None => self.read(cx, Reader::Own(ticket), instance, from, wait),
        }
    }

    /// Asks the runtime for lines of an instance's log. `logs_read` passes them to the `reader`.
    pub(crate) fn read(&mut self, cx: &mut Context<'_>, reader: Reader, instance: Instance, from: u64, wait: Span) {
        let inquiry = cx.requests.number();
        self.log_readers.insert(inquiry, reader);
        cx.emit(Effect::Runtime(RuntimeCommand::ReadLogs { inquiry, instance, from, wait }));
    }

    /// Handles a borrower's request for lines.
    pub(crate) fn serve_logs(
        &mut self,
        cx: &mut Context<'_>,
        ticket: Ticket,
        contract: ContractId,
        workload: String,
        from: u64,
        wait: Span,
    ) -> Result<(), Refusal> {
        let instance = Instance { allocation: self.open_allocation(contract)?, workload };
        if self.hosted(&instance).is_none() {
            return Err(Refusal::new(Code::NotFound, "no such workload is running under this contract"));
        }

        // The runtime doesn't have the log of a workload that ended before this node restarted, so such lines come from
        // the stored row. If the row has none for this request, remember where the log ends.
        let end_of_stored_log = match self.lines_from_disk(&instance, from) {
            Some((lines, next)) if !lines.is_empty() || wait == Span::ZERO => {
                cx.respond(ticket, FabricResponse::Logs { lines, next });
                return Ok(());
            }
            Some((_, next)) => Some(next),
            None => None,
        };

        let followers = self.log_readers.values().filter(|reader| reader.is_under(contract)).count();
        if followers >= self.config.followers_per_contract as usize {
            let text = "too many log requests are pending under this contract";
            return Err(Refusal::new(Code::Overloaded, text).retry_after(Span::secs(1)));
        }

        let wait = wait.min(self.config.longest_wait);
        let reader = Reader::Borrower(ticket, contract);
        if let Some(next) = end_of_stored_log {
            // No line will come. The response still waits, because a client that follows the log sends its next
            // request at once.
            let inquiry = cx.requests.number();
            self.log_readers.insert(inquiry, reader);
            cx.timers.set(Timer::EmptyLog { inquiry, next }, cx.now + wait);
        } else {
            self.read(cx, reader, instance, from, wait);
        }
        Ok(())
    }

    /// Handles lines from the runtime.
    pub(crate) fn logs_read(
        &mut self,
        cx: &mut Context<'_>,
        replicas: &mut Replicas,
        inquiry: u64,
        lines: Vec<LogLine>,
        next: u64,
    ) {
        match self.log_readers.remove(&inquiry) {
            Some(Reader::Own(ticket)) => cx.emit(Effect::Respond { ticket, result: Ok((lines, next)) }),
            Some(Reader::Borrower(ticket, _)) => {
                let (lines, next) = cut(lines, next);
                cx.respond(ticket, FabricResponse::Logs { lines, next });
            }
            Some(Reader::LastLines(instance)) => self.last_lines_read(cx, replicas, &instance, lines, next),
            None => {}
        }
    }

    /// Prepares to answer a borrower's Undeploy with the end of the workload's log.
    pub(crate) fn expect_stopped_log(&mut self, contract: ContractId, workload: &str) -> Result<(), Refusal> {
        let allocation = self.open_allocation(contract)?;
        let Some(hosted_allocation) = self.hosted_allocations.get_mut(&allocation) else { return Ok(()) };
        let logs = &mut hosted_allocation.stopped_logs;
        if hosted_allocation.workloads.contains_key(workload) && !logs.iter().any(|(name, _)| name == workload) {
            logs.push((workload.to_owned(), Vec::new()));
            if logs.len() > self.config.workloads_per_contract as usize {
                logs.remove(0);
            }
        }
        Ok(())
    }

    /// Keeps the end of a stopped instance's log, if its borrower has asked for it.
    pub(crate) fn keep_stopped_log(&mut self, instance: &Instance, lines: &[LogLine]) {
        let Some(hosted_allocation) = self.hosted_allocations.get_mut(&instance.allocation) else { return };
        let log = hosted_allocation.stopped_logs.iter_mut().find(|(name, _)| *name == instance.workload);
        // The runtime has no lines if it is told to stop an instance a second time.
        if let Some((_, kept)) = log
            && !lines.is_empty()
        {
            *kept = lines.to_vec();
        }
    }

    /// Returns the confirmation of an Undeploy. `used` has the bytes that are left in each volume.
    pub(super) fn undeploy_response(&self, instance: &Instance, used: BTreeMap<String, u64>) -> FabricResponse {
        let used = DataStatus { used, ..DataStatus::default() }.within_limits().used;
        let mut left = Undeployed { used, lines: Vec::new() };
        if let Some(hosted_allocation) = self.hosted_allocations.get(&instance.allocation)
            && let Some((_, lines)) = hosted_allocation.stopped_logs.iter().find(|(name, _)| *name == instance.workload)
            && let Some(last) = lines.last()
        {
            (left.lines, _) = cut(lines.clone(), last.seq.saturating_add(1));
        }
        FabricResponse::Undeployed(left)
    }

    /// Refuses a borrower's pending log requests when its contract has ended.
    pub(crate) fn forget_followers(&mut self, cx: &mut Context<'_>, contract: ContractId) {
        for (_, reader) in self.log_readers.extract_if(.., |_, reader| reader.is_under(contract)) {
            if let Reader::Borrower(ticket, _) = reader {
                cx.refuse(ticket, Code::Closed, format!("contract {contract} has ended"));
            }
        }
    }
}

/// Returns as many lines as fit into a response, and the number of the next line to request.
fn cut(mut lines: Vec<LogLine>, next: u64) -> (Vec<LogLine>, u64) {
    let mut bytes_left = MAX_LINES;
    let mut count = 0;
    for line in &lines {
        let size = line.text.len() + LINE;
        if size > bytes_left {
            break;
        }
        bytes_left -= size;
        count += 1;
    }
    if count == lines.len() {
        return (lines, next);
    }

    if count == 0 {
        // The first line alone is over the limit. Truncate it, or the reader would never get past it.
        let first = &mut lines[0];
        let end = (0..=MAX_LINES - LINE).rev().find(|end| first.text.is_char_boundary(*end)).unwrap_or(0);
        first.text.truncate(end);
        count = 1;
    }

    let next = lines[count - 1].seq.saturating_add(1);
    lines.truncate(count);
    (lines, next)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(lengths: &[usize]) -> Vec<LogLine> {
        let line =
            |(seq, length): (usize, &usize)| LogLine { seq: seq as u64, stderr: false, text: "ä".repeat(*length) };
        lengths.iter().enumerate().map(line).collect()
    }

    #[test]
    fn lines_are_split_between_responses() {
        let check = |lengths: &[usize], count: usize, next: u64| {
            let (kept, then) = cut(lines(lengths), lengths.len() as u64);
            assert_eq!((kept.len(), then), (count, next), "{lengths:?}");
        };
        check(&[], 0, 0);
        check(&[1, 2, 3], 3, 3);
        check(&[200_000, 50_000, 50_000], 2, 2);
        check(&[300_000, 1], 1, 1);
    }
}
