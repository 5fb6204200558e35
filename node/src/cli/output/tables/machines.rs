//! The tables of usable machines, and of the labs in a pool.

use client::routes;
use daemon::api::schema::{Machine, MachineState, PoolLab};
use kernel::{Quantity, Resource};

use super::{NOTHING, Table, empty::EmptyTable};
use crate::{
    cells::{Cell, short_size, time_of_day},
    terminal::Narrowing::Cut,
};

pub(crate) const MACHINES: Table<Machine> = Table {
    route: Some(|| routes::machines().into()),
    empty: EmptyTable {
        text: "there are no machines that you can use: ask somebody to lend you one, or to invite you to a pool",
        ..NOTHING
    },
    columns: &[
        ("LAB", |machine| machine.lab.cell()),
        ("MACHINE", |machine| machine.name.cell() + if machine.is_this_machine { " (here)" } else { "" }),
        ("STATE", |machine| machine.state.name().cell()),
        ("FREE CORES", |machine| free(machine, Resource::Cpu, number)),
        ("FREE MEMORY", |machine| free(machine, Resource::Memory, |bytes| short_size(bytes.to_units()))),
        ("FREE GPUS", gpus),
        ("PRICE", |machine| machine.price.cell()),
        ("HOURS", |machine| machine.hours.cell()),
        ("DELETES DATA", |machine| machine.keep_data.as_ref().map(|period| format!("after {period}")).cell()),
        ("DATA SETS", |machine| machine.data_sets.cell()),
        ("ONLY FOR", |machine| machine.only_for.cell()),
    ],
    optional: &["MACHINE", "FREE GPUS", "PRICE", "HOURS", "DELETES DATA", "DATA SETS", "ONLY FOR"],
    narrowings: &[Cut("HOURS", 12), Cut("DATA SETS", 12), Cut("MACHINE", 12), Cut("FREE GPUS", 10), Cut("LAB", 12)],
    note: resumption,
    ..Table::PLAIN
};

pub(crate) const LABS: Table<PoolLab> = Table {
    columns: &[
        ("LAB", |lab| lab.name.cell() + if lab.is_own { " (yours)" } else { "" }),
        ("STATE", |lab| lab.state.name().cell()),
        ("LENDS", |lab| lab.lends.cell()),
        ("ROLE", |lab| if lab.is_founder { "founder" } else { "member" }.to_owned()),
    ],
    ..Table::PLAIN
};

/// Returns the free amount of a resource and its total, such as `2.5/4`.
fn free(machine: &Machine, resource: Resource, show: fn(Quantity) -> String) -> String {
    machine.total.map(|total| format!("{}/{}", show(machine.free.0.of(resource)), show(total.0.of(resource)))).cell()
}

fn number(amount: Quantity) -> String {
    (amount.to_millis() as f64 / 1000.0).to_string()
}

fn gpus(machine: &Machine) -> String {
    if machine.total.is_none_or(|total| total.0.gpu.is_zero()) {
        return None::<String>.cell();
    }
    let amounts = free(machine, Resource::Gpu, number);
    match &machine.gpu_model {
        Some(model) => format!("{amounts} {}", model.cell()),
        None => amounts,
    }
}

fn resumption(machine: &Machine) -> Option<String> {
    let state = if machine.state == MachineState::Closed { "outside its lending hours" } else { "paused" };
    Some(format!("a machine of {} is {state} until {}", machine.lab.cell(), time_of_day(machine.resumes_at?)))
}
