//! Binds each call of the API to its handler, which doesn't compile unless it takes and returns the call's types.

use std::sync::OnceLock;

use axum::extract::DefaultBodyLimit;
use daemon_views::page::Page;
use rear_proto::pod::MAX_BUNDLE;
use serde_json::Value;

use super::{
    access::{Route, Routes},
    callers::{
        removal,
        tokens::{self, sessions},
        users,
    },
    events, interconnect, lab,
    lending::{availability, evictions, joining, loan_list, loans, pools},
    library, machines,
    market::{self, accounting},
    node::{self, doctor, overview, process, queue, reachability},
    openapi,
    partners::{self, federations, operators, subscriptions, zones},
    schema::routes::CALLS,
    submission::{applications, local_images, manifests, uploads},
    workloads::{
        backups, explain, inside, intents,
        jobs::{self, archives, checkpoints, records, tasks},
        lifecycle, logs,
        measurements::{gpus, ps, usage},
        ports, scale, volumes,
    },
};

/// Maximum size of a JSON body: enough for an intent with the largest environment.
const MAX_BODY: usize = 1 << 20;

/// Maximum size of a text with manifests: some charts yield several megabytes.
const MAX_MANIFESTS: usize = 4 << 20;

/// Maximum size of the description of a job: a folder with 100,000 files takes about 10 MB.
const MAX_RECORD: usize = 48 << 20;

/// Returns the calls that need a token. `modules` is the maximum size of a component in bytes.
pub(super) fn guarded(modules: usize) -> Routes {
    let groups =
        [this_node(), intents(), volumes(), jobs(), market(), domain(), partners(), zones(), federations(), library()];
    let api = groups.into_iter().chain(["", "/auth"].map(interconnect::routes)).fold(Routes::new(), Routes::merge);
    // The library has a limit of its own.
    let blobs = Routes::new()
        .group("Library")
        .add(&CALLS.blobs, library::upload)
        .add(&CALLS.uploads, library::uploads::begin)
        .add(&CALLS.upload, library::uploads::resume);
    let components = Routes::new().group("Intents").add(&CALLS.modules, uploads::upload);
    let bundles = Routes::new().group("Intents").add(&CALLS.bundles, uploads::upload_bundle);
    let manifests = Routes::new().group("Intents").add(&CALLS.manifests, manifests::submit);
    let records = Routes::new()
        .group("Jobs")
        .add(&CALLS.record, records::show)
        .add(&CALLS.update_record, records::describe)
        .add(&CALLS.stored_record, records::stored);
    api.limit(DefaultBodyLimit::max(MAX_BODY))
        .merge(records.limit(DefaultBodyLimit::max(MAX_RECORD)))
        .merge(manifests.limit(DefaultBodyLimit::max(MAX_MANIFESTS)))
        .merge(blobs.limit(DefaultBodyLimit::disable()))
        .merge(components.limit(DefaultBodyLimit::max(modules)))
        .merge(bundles.limit(DefaultBodyLimit::max(MAX_BUNDLE)))
}

/// Returns the calls that need no token.
pub(super) fn public() -> Routes {
    Routes::new()
        .group("This node")
        .add(&CALLS.health, node::healthy)
        .add(&CALLS.readiness, node::ready)
        .add(&CALLS.exchange_session, sessions::exchange)
        .add(&CALLS.resume_session, sessions::resume)
        .add(&CALLS.openapi, description)
}

/// Returns all calls, without their handlers.
pub(super) fn all() -> Vec<Route> {
    public().merge(guarded(0)).listed
}

fn this_node() -> Routes {
    Routes::new()
        .group("This node")
        .list(&CALLS.status, node::status_with_lab)
        .list(&CALLS.peers, node::peers)
        .add(&CALLS.map, overview::map)
        .list(&CALLS.history, usage::of_node)
        .list(&CALLS.lending, overview::lending)
        .list(&CALLS.ps, ps::list)
        .list(&CALLS.queue, queue::list)
        .list(&CALLS.hosted_data, ps::stored)
        .list(&CALLS.usage, accounting::report)
        .list(&CALLS.receipts, accounting::receipts)
        .add(&CALLS.sign_receipts, accounting::sign)
        .list(&CALLS.hosted, overview::hosted)
        .list(&CALLS.virtual_nodes, overview::virtual_nodes)
        .add(&CALLS.metrics, node::metrics)
        .add(&CALLS.log, node::log)
        .add(&CALLS.daemon, process::show)
        .add(&CALLS.stop_daemon, process::stop)
        .add(&CALLS.restart_daemon, process::restart)
        .add(&CALLS.events, events::stream)
        .list(&CALLS.tokens, tokens::list)
        .add(&CALLS.create_token, tokens::create)
        .add(&CALLS.token, tokens::revoke)
        .add(&CALLS.lab, lab::intents::status)
        .add(&CALLS.lab_jobs, lab::following::changes)
        .list(&CALLS.users, users::list)
        .add(&CALLS.remove_user, removal::remove)
        .add(&CALLS.user_limit, users::limit)
        .add(&CALLS.sessions, sessions::open)
        .add(&CALLS.log_out, sessions::log_out)
        .list(&CALLS.reachability, reachability::test)
        .add(&CALLS.doctor, doctor::check)
}

fn intents() -> Routes {
    Routes::new()
        .group("Intents")
        .list(&CALLS.intents, intents::list)
        .add(&CALLS.submit_intent, uploads::submit)
        .add(&CALLS.intent, intents::show)
        .add(&CALLS.update_intent, uploads::update)
        .add(&CALLS.delete_intent, intents::delete)
        .add(&CALLS.intent_data, intents::delete_data)
        .add(&CALLS.restore, intents::restore)
        .add(&CALLS.explain, explain::explain)
        .add(&CALLS.intent_consequences, intents::consequences)
        .list(&CALLS.intent_events, intents::events)
        .add(&CALLS.intent_usage, usage::of_intent)
        .add(&CALLS.logs, logs::show)
        .list(&CALLS.intent_gpus, gpus::of_intent)
        .add(&CALLS.exec, inside::exec)
        .add(&CALLS.files, inside::read)
        .add(&CALLS.write_files, inside::write)
        .add(&CALLS.restart, inside::restart)
        .add(&CALLS.services, ports::with_services)
        .add(&CALLS.connect, lab::ports::connect)
        .add(&CALLS.open_port, ports::open)
        .add(&CALLS.close_port, ports::close)
        .add(&CALLS.stop_services, lifecycle::stop)
        .add(&CALLS.start_services, lifecycle::start)
        .add(&CALLS.move_intent, lifecycle::move_to)
        .add(&CALLS.scale, scale::read)
        .add(&CALLS.change_scale, scale::change)
        .add(&CALLS.applications, applications::apply)
}

fn volumes() -> Routes {
    Routes::new()
        .group("Volumes")
        .list(&CALLS.volumes, volumes::list)
        .list(&CALLS.hosted_volumes, volumes::hosted)
        .add(&CALLS.volume_size, volumes::resize)
        .add(&CALLS.volume_fetched, volumes::fetched)
        .add(&CALLS.volume, volumes::delete)
        .add(&CALLS.volume_stream, volumes::stream)
        .list(&CALLS.backups, backups::list)
        .add(&CALLS.backups_of, backups::read)
        .add(&CALLS.start_backup, backups::start)
        .add(&CALLS.backup_schedule, backups::end_schedule)
        .add(&CALLS.backup, backups::archive)
        .add(&CALLS.submit_backup, backups::submit)
        .add(&CALLS.delete_backup, backups::delete)
}

fn jobs() -> Routes {
    Routes::new()
        .group("Jobs")
        .add(&CALLS.inputs, jobs::input)
        .add(&CALLS.tasks, tasks::list)
        .add(&CALLS.task, tasks::show)
        .add(&CALLS.results, jobs::results)
        .add(&CALLS.result_archive, archives::archive)
        .add(&CALLS.result_files, archives::files)
        .add(&CALLS.unfetched_files, checkpoints::unfetched)
        .add(&CALLS.download, tasks::download)
        .add(&CALLS.scattered, jobs::scattered)
        .add(&CALLS.shell_options, jobs::shell_options)
        .add(&CALLS.stored_results, checkpoints::stored)
        .add(&CALLS.checkpoint, checkpoints::checkpoint)
        .add(&CALLS.preview, checkpoints::preview)
        .add(&CALLS.preview_content, checkpoints::content)
        .add(&CALLS.task_output, jobs::output)
        .add(&CALLS.raw_task_output, jobs::raw_output)
        .add(&CALLS.results_fetched, jobs::fetched)
        .add(&CALLS.stop_job, jobs::stop)
        .add(&CALLS.retry_job, jobs::retry)
}

fn market() -> Routes {
    Routes::new()
        .group("Offers and contracts")
        .list(&CALLS.machines, machines::list)
        .list(&CALLS.flavours, market::flavours)
        .add(&CALLS.offer, market::offer)
        .add(&CALLS.flavour, market::withdraw)
        .list(&CALLS.candidates, market::candidates)
        .add(&CALLS.discover, market::discover)
        .list(&CALLS.reservations, market::reservations)
        .add(&CALLS.reserve, market::reserve)
        .add(&CALLS.purchase, market::purchase)
        .list(&CALLS.contracts, market::contracts)
        .add(&CALLS.renew, market::renew)
        .add(&CALLS.archives, accounting::archive)
        .add(&CALLS.release, market::release)
        .add(&CALLS.drain, market::drain)
        .list(&CALLS.allocations, market::allocations)
        .list(&CALLS.routers, market::routers)
        .list(&CALLS.ratings, market::ratings)
}

fn domain() -> Routes {
    Routes::new()
        .group("Domain")
        .add(&CALLS.domain, overview::domain)
        .list(&CALLS.members, node::members)
        .add(&CALLS.member, node::remove)
        .add(&CALLS.names, node::names)
        .add(&CALLS.invite_node, node::invite)
        .add(&CALLS.revoke, node::revoke)
        .add(&CALLS.rejoin, joining::rejoin)
}

fn partners() -> Routes {
    Routes::new()
        .group("Partners")
        .list(&CALLS.partners, partners::list)
        .add(&CALLS.add_partner, operators::plan)
        .add(&CALLS.invite_partner, partners::invite)
        .add(&CALLS.accept_partner, partners::accept)
        .add(&CALLS.partner, partners::remove)
        .add(&CALLS.request_partner, operators::request)
        .list(&CALLS.partner_requests, operators::requests)
        .add(&CALLS.approve_partner, operators::approve)
        .add(&CALLS.reject_partner, operators::reject)
        .list(&CALLS.known_domains, operators::known)
        .add(&CALLS.ping_partner, operators::ping)
        .add(&CALLS.register_partner, operators::register_with)
        .add(&CALLS.deregister_partner, operators::deregister_from)
        .add(&CALLS.partner_secret, operators::set_secret)
        .add(&CALLS.partner_certificate, operators::set_certificate)
        .list(&CALLS.leave_plan, operators::leave_plan)
        .add(&CALLS.consequences, partners::consequences)
        .add(&CALLS.suspend_partner, partners::suspend)
        .add(&CALLS.resume_partner, partners::resume)
        .list(&CALLS.loans, loan_list::list)
        .add(&CALLS.lend, loans::lend)
        .add(&CALLS.loan_limit, loans::limit)
        .add(&CALLS.loan_terms, availability::terms)
        .add(&CALLS.pause_loans, availability::pause)
        .add(&CALLS.resume_loans, availability::resume)
        .list(&CALLS.evictions, evictions::list)
        .add(&CALLS.evict, evictions::evict)
        .add(&CALLS.eviction, evictions::undo)
        .add(&CALLS.end_loan, loans::end)
        .add(&CALLS.accept_loan, joining::accept)
        .add(&CALLS.reply_to_loan, joining::reply)
        .list(&CALLS.pools, pools::list)
        .add(&CALLS.found_pool, pools::found)
        .add(&CALLS.pool_invitations, pools::invite)
        .add(&CALLS.pool_invitation, pools::uninvite)
}

fn zones() -> Routes {
    Routes::new()
        .group("Zones")
        .add(&CALLS.federator, zones::federator)
        .add(&CALLS.set_federator, zones::describe)
        .add(&CALLS.delete_federator, zones::undescribe)
        .add(&CALLS.federator_secret, zones::secret)
        .list(&CALLS.zones, zones::list)
        .add(&CALLS.create_zone, zones::create)
        .add(&CALLS.zone, zones::delete)
        .add(&CALLS.take_over, zones::take_over)
        .add(&CALLS.share_zones, zones::share_all)
        .add(&CALLS.unshare_zones, zones::unshare_all)
        .add(&CALLS.share_zone, zones::share)
        .add(&CALLS.unshare_zone, zones::unshare)
        .add(&CALLS.share_with_federation, zones::share_with_federation)
        .add(&CALLS.unshare_from_federation, zones::unshare_from_federation)
        .add(&CALLS.register_zone, zones::register)
        .add(&CALLS.deregister_zone, zones::deregister)
        .list(&CALLS.subscriptions, subscriptions::list)
        .add(&CALLS.subscribe, subscriptions::create)
        .add(&CALLS.subscription, subscriptions::remove)
        .add(&CALLS.run_subscription, subscriptions::run)
}

fn federations() -> Routes {
    Routes::new()
        .group("Federations")
        .list(&CALLS.federations, federations::list)
        .add(&CALLS.create_federation, federations::create)
        .add(&CALLS.federation, federations::show)
        .add(&CALLS.delete_federation, federations::delete)
        .add(&CALLS.proposals, federations::propose)
        .add(&CALLS.vote, federations::vote)
}

fn library() -> Routes {
    Routes::new()
        .group("Library")
        .list(&CALLS.library, library::list)
        .add(&CALLS.library_login, library::login)
        .add(&CALLS.blob, library::download)
        .add(&CALLS.check_revision, library::check)
        .add(&CALLS.library_room, library::folders::room)
        .add(&CALLS.publish_revision, library::publish)
        .add(&CALLS.import_image, library::import)
        .add(&CALLS.local_images, local_images::plan)
        .add(&CALLS.architectures, local_images::architectures)
        .add(&CALLS.revision_files, library::files)
        .add(&CALLS.revision_parts, library::parts)
        .list(&CALLS.folders, library::folders::list)
        .add(&CALLS.store_folder, library::folders::store)
        .add(&CALLS.tree_base, library::folders::tree_base)
        .add(&CALLS.store_tree, library::folders::store_tree)
        .add(&CALLS.delete_folders, library::folders::delete)
        .add(&CALLS.fetch_revision, library::fetch)
        .add(&CALLS.release_revision, library::release)
        .add(&CALLS.withdraw_revision, library::withdraw)
        .add(&CALLS.remove_revision, library::remove)
        .add(&CALLS.share_item, library::share)
        .add(&CALLS.unshare_item, library::unshare)
        .list(&CALLS.library_subscriptions, library::subscriptions)
        .add(&CALLS.subscribe_to_library, library::subscribe)
        .add(&CALLS.library_subscription, library::unsubscribe)
        .add(&CALLS.run_library_subscription, library::ask)
}

/// `GET /openapi.json`.
async fn description() -> Page<Value> {
    static DOCUMENT: OnceLock<Page<Value>> = OnceLock::new();
    DOCUMENT.get_or_init(|| Page::of(&openapi::document(&all()))).clone()
}
