//! The open handles of a guest, and the host memory behind them.
//!
//! Guests with a garbage collector close handles late: a JavaScript component that reads a body keeps a handle open for
//! each chunk. So the limit is on the memory behind handles, not on their number. The first 16 MiB are free; the rest
//! counts towards the workload's memory.
//!
//! Only one in many calls measures this memory. Between two measurements, a guest can exceed the limit by a few MiB.

use std::any::{Any, TypeId};

use hyper::HeaderMap;
use wasmtime::component::ResourceTable;
use wasmtime_wasi::filesystem::Descriptor;
use wasmtime_wasi::p2::{DynInputStream, DynOutputStream, DynPollable, ReaddirIterator};
use wasmtime_wasi_http::FieldMap;
use wasmtime_wasi_http::p2::body::{HostFutureTrailers, HostIncomingBody};
use wasmtime_wasi_http::p2::types::{
    HostFutureIncomingResponse, HostIncomingResponse, HostOutgoingRequest, HostOutgoingResponse,
};

use super::outgoing::BODY_CHUNK;
use crate::memory::Share;

/// Bytes behind one instance's handles that don't count towards its workload's memory: as much as a small partition
/// has.
const UNCHARGED_BYTES: u64 = 16 << 20;
/// Size of any handle: its entries in the tables of host and guest, and a small object.
const HANDLE: u64 = 256;
/// Size of a handle to a resource that the component itself defines: an entry in the guest's table.
const OWN_HANDLE: u64 = 64;
/// Size of a header besides its text.
const HEADER: u64 = 64;
/// Size of an incoming body: the chunk that waits to be read.
const INCOMING: u64 = 16 << 10;
/// Size of an unsent outgoing body: one chunk waits while the guest writes the next.
const OUTGOING: u64 = 2 * BODY_CHUNK as u64;
/// Maximum number of handles of one instance that may keep a file open, since each one uses a file descriptor of the
/// node.
const MAX_FILES: usize = 1024;
/// Minimum number of calls between two measurements.
const CALLS: usize = 64;
/// The interval grows by one call for this many handles, so that a measurement adds at most a few microseconds to each
/// call.
const HANDLES_PER_CALL: usize = 256;

/// The open handles of one instance.
pub(crate) struct Handles {
    table: ResourceTable,
    /// Replaces the table when the instance exceeds a limit. Its next call then fails and ends it.
    none: ResourceTable,
    /// Calls until the next measurement.
    left: usize,
    /// Bytes taken from the workload's memory.
    taken: u64,
    has_files: bool,
    is_over: bool,
}

/// Returns the most handles that the instances in a store may have, both to host resources and to their own, if the
/// workload may use `memory` bytes.
pub(crate) fn max_handles(memory: u64) -> usize {
    usize::try_from(memory.saturating_add(UNCHARGED_BYTES) / OWN_HANDLE).unwrap_or(usize::MAX)
}

impl Handles {
    /// Creates the table of an instance; `has_files` if it can open files.
    pub(crate) fn new(has_files: bool) -> Self {
        let mut table = ResourceTable::new();
        let mut none = ResourceTable::new();
        table.set_max_capacity(u32::MAX as usize);
        none.set_max_capacity(0);
        Self { table, none, left: CALLS, taken: 0, has_files, is_over: false }
    }

    /// Returns the table for one call of the guest.
    pub(crate) fn table(&mut self, share: &mut Share) -> &mut ResourceTable {
        match self.left.checked_sub(1) {
            Some(left) => self.left = left,
            None => self.measure(share),
        }
        if self.is_over { &mut self.none } else { &mut self.table }
    }

    fn measure(&mut self, share: &mut Share) {
        let mut handles = 0;
        let mut files = 0;
        let mut bytes = 0;
        for entry in self.table.iter().map(|(_, entry)| entry.entry()) {
            handles += 1;
            // By far the most frequent type; it costs no more than the handle itself.
            if (*entry).type_id() != TypeId::of::<DynPollable>() {
                files += usize::from(self.has_files && may_be_file(entry));
                bytes += cost(entry);
            }
        }
        self.left = CALLS + handles / HANDLES_PER_CALL;
        bytes += handles as u64 * HANDLE;
        let more = bytes.saturating_sub(UNCHARGED_BYTES).saturating_sub(self.taken);
        if files > MAX_FILES {
            share.refuse(format!("too many open files: {files}, over the limit of {MAX_FILES}"));
            self.is_over = true;
        } else if more > 0 {
            self.is_over = !share.grow(more);
            self.taken += more;
        }
    }
}

/// Returns whether a handle may keep a file open. Streams don't reveal their target.
fn may_be_file(entry: &(dyn Any + Send)) -> bool {
    entry.is::<Descriptor>()
        || entry.is::<ReaddirIterator>()
        || entry.is::<DynInputStream>()
        || entry.is::<DynOutputStream>()
}

/// Returns the size of the data behind a handle.
fn cost(entry: &(dyn Any + Send)) -> u64 {
    let body = |has_body: bool| if has_body { OUTGOING } else { 0 };
    if let Some(map) = entry.downcast_ref::<FieldMap>() {
        headers(map)
    } else if let Some(request) = entry.downcast_ref::<HostOutgoingRequest>() {
        headers(&request.headers) + body(request.body.is_some())
    } else if let Some(response) = entry.downcast_ref::<HostOutgoingResponse>() {
        headers(&response.headers) + body(response.body.is_some())
    } else if let Some(response) = entry.downcast_ref::<HostIncomingResponse>() {
        headers(&response.headers) + response.body.as_ref().map_or(0, |_| INCOMING)
    } else if let Some(HostFutureIncomingResponse::Ready(Ok((response, _)))) = entry.downcast_ref() {
        headers(response.headers()) + INCOMING
    } else if let Some(HostFutureTrailers::Done(Ok(Some(trailers)))) = entry.downcast_ref() {
        headers(trailers)
    } else if entry.is::<HostIncomingBody>() {
        INCOMING
    } else {
        0
    }
}

fn headers(map: &HeaderMap) -> u64 {
    map.iter().map(|(name, value)| HEADER + (name.as_str().len() + value.len()) as u64).sum()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::sync::Arc;

    use super::*;
    use crate::memory::Budget;

    /// Opens handles until the instance exceeds its limit; returns their number and the reason.
    fn open<T: Send + 'static>(memory: u64, most: usize, make: impl Fn() -> T) -> (usize, Option<String>) {
        let budget = Arc::new(Budget::new(memory));
        let mut share = Share::new(budget);
        let mut handles = Handles::new(true);
        let opened = (0..most).take_while(|_| handles.table(&mut share).push(make()).is_ok()).count();
        (opened, share.last_refusal())
    }

    #[test]
    fn a_guest_that_closes_its_handles_late_may_have_a_hundred_thousand_open() {
        assert_eq!(open(32 << 20, 100_000, || 0_u8), (100_000, None));
    }

    #[test]
    fn handle_memory_counts_towards_budget() {
        let (opened, reason) = open(1 << 20, 100_000, || 0_u8);
        assert!((65_536..75_000).contains(&opened), "{opened}");
        assert!(reason.unwrap().starts_with("out of memory"));

        let large = || {
            let mut fields = FieldMap::new_mutable(1 << 17);
            fields.append_raw("a".parse().unwrap(), "x".repeat(60_000).parse().unwrap()).unwrap();
            fields
        };
        let (opened, _) = open(1 << 20, 10_000, large);
        assert!((250..450).contains(&opened), "{opened}");
    }

    #[test]
    fn files_are_limited_by_their_number() {
        let stream = || -> DynOutputStream { Box::new(wasmtime_wasi::p2::pipe::SinkOutputStream) };
        let (opened, reason) = open(1 << 40, 10_000, stream);
        assert!((1024..1200).contains(&opened), "{opened}");
        assert!(reason.unwrap().starts_with("too many open files"));
    }
}
