//! `tombolo lend --stop`: ends a loan, and says what is left of it.

use client::routes;
use daemon::api::schema::{EndLoanBody, LoanEnded, Zone};

use super::terms;
use crate::{
    cells::{Cell as _, count},
    cli::{Global, output::response},
};

pub(super) async fn stop(global: &Global, body: &EndLoanBody) -> anyhow::Result<()> {
    let client = global.client()?;
    let response = client.post(routes::end_loan(), body).await?;
    let zones: Vec<Zone> = client.read(routes::zones()).await?;
    response::print_response(
        global,
        &response,
        |LoanEnded { through_pool, still_lent_to, to, is_pool, contracts, kept, deleted, other_zones }| {
            if is_pool {
                return end_for_pool(global, &to.cell(), contracts, &still_lent_to);
            }
            let is_shared = |zone: &&Zone| {
                let mut users = zone.own.iter().flat_map(|own| &own.partners);
                users.any(|user| user.name == to) && !other_zones.contains(&zone.zone)
            };
            let elsewhere: Vec<_> = zones
                .iter()
                .filter(|_| through_pool.is_none())
                .filter(is_shared)
                .map(|zone| zone.zone.clone())
                .collect();
            let ended = match contracts {
                0 => format!("ended the loan to {}", to.cell()),
                _ => format!("ended the loan to {}, and {}", to.cell(), count(contracts, "contract")),
            };
            let ended = match &other_zones[..] {
                [] => ended,
                zones => format!("{ended}; the borrower can still use this machine through {}", terms::zones(zones)),
            };
            let ended = match through_pool {
                Some(pool) => {
                    format!("{ended}; as a member of pool {}, the borrower can still use this machine", pool.cell())
                }
                None => ended,
            };
            let ended = match kept {
                _ if deleted > 0 => format!("{ended}\ndeleted the borrower's data"),
                Some(1..) => format!(
                    "{ended}\nthe borrower's data stays here: run `{}` to list it\nto delete it, run `{}`",
                    global.command("tombolo ps --disk"),
                    global
                        .command(&format!(
                            "tombolo lend --stop{} --delete-data",
                            format_args!(" --to {}", worker::command::quoted(&to))
                        ))
                        .cell(),
                ),
                None if contracts > 0 => {
                    format!(
                        "{ended}\nrun `tombolo ps --disk` on that machine to list the data that is still stored there"
                    )
                }
                Some(0) | None => ended,
            };
            match &elsewhere[..] {
                [] => ended,
                zones => format!(
                    "{ended}\nthe borrower can still use other machines through {}: pass --node NODE to end those \
                     loans",
                    terms::zones(zones)
                ),
            }
        },
    )
}

fn end_for_pool(global: &Global, pool: &str, contracts: usize, borrowers: &[String]) -> String {
    let contracts = if contracts == 0 { String::new() } else { format!(", and {}", count(contracts, "contract")) };
    let others = match borrowers {
        [] => String::new(),
        _ => format!(
            "\nthe machine is still lent to {} individually: end each loan with `tombolo lend --stop --to NAME`",
            borrowers.join(", ").cell()
        ),
    };
    format!(
        "ended the loan to pool {pool}{contracts}{others}\nthe members' data stays on the machine: run `{}` to list \
         it\nyour domain is still a member, and can use the other members' machines",
        global.command("tombolo ps --disk")
    )
}
