//! Generated: the public API of `rear_proto` in version 0.4 (commit ef7118f0).
//!
//! A compile error here means that your change breaks programs written for that release. Undo the break, and don't edit
//! this file or generate it again. node/compatibility/README.md explains the promise.

use crate::support::*;

fn Action_1() {
    match any_value::<rear_proto::Action>() {
        rear_proto::Action::IntentArrived => {}
        rear_proto::Action::IntentTranslated => {}
        rear_proto::Action::ResourcesLookedUp => {}
        rear_proto::Action::PassedToRear => {}
        rear_proto::Action::CandidatesLookedUp => {}
        rear_proto::Action::SelectorBuilt => {}
        rear_proto::Action::ListSent => {}
        rear_proto::Action::OffersLookedUp => {}
        rear_proto::Action::ListAnswered => {}
        rear_proto::Action::CandidatesPopulated => {}
        rear_proto::Action::DiscoveryOver => {}
        rear_proto::Action::CandidateFound => {}
        rear_proto::Action::ReservationStarted => {}
        rear_proto::Action::ReserveSent => {}
        rear_proto::Action::ContractDrawn => {}
        rear_proto::Action::FlavourReduced => {}
        rear_proto::Action::ReservedAtSeller => {}
        rear_proto::Action::ContractAnswered => {}
        rear_proto::Action::SellerRouterDeployed => {}
        rear_proto::Action::ContractStored => {}
        rear_proto::Action::BuyerRouterDeployed => {}
        rear_proto::Action::VirtualNodeAllocated => {}
        rear_proto::Action::PeeringStarted => {}
        rear_proto::Action::ResourceRequestSent => {}
        rear_proto::Action::ContractFound => {}
        rear_proto::Action::ProviderTold => {}
        rear_proto::Action::ProviderActivated => {}
        rear_proto::Action::ResourceOfferSent => {}
        rear_proto::Action::ConsumerTold => {}
        rear_proto::Action::ConsumerActivated => {}
        rear_proto::Action::PhasesOver => {}
        rear_proto::Action::ManagementResumed => {}
        rear_proto::Action::WorkloadDeployed => {}
        rear_proto::Action::AdvertisedLookedUp => {}
        rear_proto::Action::PartnersAsked => {}
        rear_proto::Action::PublishedLookedUp => {}
        rear_proto::Action::SignaturesChecked => {}
    }
}
const fn Action_manager_1() { std::mem::forget(<rear_proto::Action>::manager(any_value::<rear_proto::Action>())); }
fn Action_manager_2() { let _: fn(rear_proto::Action) -> rear_proto::StepManager = <rear_proto::Action>::manager; }
const fn Action_sentence_1() { std::mem::forget(<rear_proto::Action>::sentence(any_value::<rear_proto::Action>())); }
fn Action_sentence_2() { let _: fn(rear_proto::Action) -> &'static str = <rear_proto::Action>::sentence; }
fn Action_2() { implements!(rear_proto::Action: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::hash::Hash); }
fn Answer_1() { let it: *mut rear_proto::Answer = any_value(); exactly!(it: *mut (rear_proto::Response)); }
fn Ask_1() { let it: *mut rear_proto::Ask = any_value(); exactly!(it: *mut (rear_proto::RequestMessage)); }
fn BadSignature_1() { let it: *mut rear_proto::BadSignature = any_value(); exactly!(it: *mut (rear_proto::SignatureError)); }
fn CapacityDigest_1() { match any_value::<rear_proto::CapacityDigest>() { rear_proto::CapacityDigest { number, domain, groups, everything, expires_in, extensions } => { exactly!(number: rear_proto::Epoch, domain: rear_proto::flavour::Domain, groups: Vec<rear_proto::capacity::Group>, everything: bool, expires_in: kernel::Span, extensions: rear_proto::Extensions); let _ = rear_proto::CapacityDigest { number, domain, groups, everything, expires_in, extensions }; } } }
fn CapacityDigest_may_have_1() { let _: fn(&rear_proto::CapacityDigest, &rear_proto::Selector) -> bool = <rear_proto::CapacityDigest>::may_have; }
fn CapacityDigest_most_1() { let _: fn(&rear_proto::CapacityDigest, &rear_proto::Selector) -> u32 = <rear_proto::CapacityDigest>::most; }
fn CapacityDigest_2() { implements!(rear_proto::CapacityDigest: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn Code_1() {
    match any_value::<rear_proto::Code>() {
        rear_proto::Code::NotFound => {}
        rear_proto::Code::Unavailable => {}
        rear_proto::Code::BelowMinimum => {}
        rear_proto::Code::NotAStep => {}
        rear_proto::Code::TooLarge => {}
        rear_proto::Code::PriceTooLow => {}
        rear_proto::Code::CurrencyMismatch => {}
        rear_proto::Code::NotAMember => {}
        rear_proto::Code::NotShared => {}
        rear_proto::Code::QuotaExceeded => {}
        rear_proto::Code::Expired => {}
        rear_proto::Code::Closed => {}
        rear_proto::Code::KeyReused => {}
        rear_proto::Code::LoopDetected => {}
        rear_proto::Code::HopLimit => {}
        rear_proto::Code::Timeout => {}
        rear_proto::Code::ClockSkew => {}
        rear_proto::Code::Storage => {}
        rear_proto::Code::Overloaded => {}
        rear_proto::Code::UnsupportedVersion => {}
        rear_proto::Code::Malformed => {}
    }
}
fn Code_ALL_1() { let it = const { <rear_proto::Code>::ALL }; exactly!(it: &'static [rear_proto::Code]); }
const fn Code_number_1() { std::mem::forget(<rear_proto::Code>::number(any_value::<rear_proto::Code>())); }
fn Code_number_2() { let _: fn(rear_proto::Code) -> u16 = <rear_proto::Code>::number; }
const fn Code_name_1() { std::mem::forget(<rear_proto::Code>::name(any_value::<rear_proto::Code>())); }
fn Code_name_2() { let _: fn(rear_proto::Code) -> &'static str = <rear_proto::Code>::name; }
const fn Code_sentence_1() { std::mem::forget(<rear_proto::Code>::sentence(any_value::<rear_proto::Code>())); }
fn Code_sentence_2() { let _: fn(rear_proto::Code) -> &'static str = <rear_proto::Code>::sentence; }
const fn Code_from_number_1() { std::mem::forget(<rear_proto::Code>::from_number(any_value::<u16>())); }
fn Code_from_number_2() { let _: fn(u16) -> rear_proto::Code = <rear_proto::Code>::from_number; }
fn Code_from_name_1() { let _: fn(&str) -> Option<rear_proto::Code> = <rear_proto::Code>::from_name; }
fn Code_2() { implements!(rear_proto::Code: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display + std::hash::Hash); }
fn Code_3() { implements!(rear_proto::Refusal: From<rear_proto::Code>); }
fn Code_4() { implements!(rear_proto::library::LibraryAnswer: From<rear_proto::Code>); }
fn Contract_1() { match any_value::<rear_proto::Contract>() { rear_proto::Contract { order, held, price, start, term, activate_within, backed_by, tunnel_key, endorsement, extensions } => { exactly!(order: rear_proto::Signed<rear_proto::Order>, held: Option<rear_proto::contract::PurchasedHold>, price: rear_proto::Rate, start: kernel::Time, term: kernel::Span, activate_within: kernel::Span, backed_by: Option<kernel::Digest>, tunnel_key: [u8; 32], endorsement: rear_proto::Endorsement, extensions: rear_proto::Extensions); let _ = rear_proto::Contract { order, held, price, start, term, activate_within, backed_by, tunnel_key, endorsement, extensions }; } } }
fn Contract_away_1() { let _: fn(&rear_proto::Contract) -> Option<kernel::Span> = <rear_proto::Contract>::away; }
fn Contract_notice_1() { let _: fn(&rear_proto::Contract) -> Option<kernel::Span> = <rear_proto::Contract>::notice; }
fn Contract_verify_1<'a>(_: &'a rear_proto::Signed<rear_proto::Contract>) { let _: fn(&'a rear_proto::Signed<rear_proto::Contract>, &kernel::NodeId, &kernel::NodeId) -> Result<(&'a rear_proto::Contract, &'a rear_proto::Order), rear_proto::contract::ContractError> = <rear_proto::Contract>::verify; }
fn Contract_firm_for_1() { let _: fn(&rear_proto::Contract) -> Option<kernel::Span> = <rear_proto::Contract>::firm_for; }
fn Contract_2() { implements!(rear_proto::Contract: Clone + Eq + PartialEq + Send + Sized + rear_proto::extensions::Extended + Sync + Unpin + rear_proto::Signable + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn Currency_1() { match any_value::<rear_proto::Currency>() { rear_proto::Currency { .. } => {} } }
fn Currency_EUR_1() { let it = const { <rear_proto::Currency>::EUR }; exactly!(it: rear_proto::Currency); }
fn Currency_2() { implements!(rear_proto::Currency: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + schemars::JsonSchema + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display + std::hash::Hash + std::str::FromStr<Err = rear_proto::price::ParsePriceError>); }
fn DamagedRecord_1() { let it: *mut rear_proto::DamagedRecord = any_value(); exactly!(it: *mut (rear_proto::RecordError)); }
fn Deed_1() { let it: *mut rear_proto::Deed = any_value(); exactly!(it: *mut (rear_proto::Action)); }
fn Endorsement_1() {
    match any_value::<rear_proto::Endorsement>() {
        rear_proto::Endorsement::Member(f0) => { exactly!(f0: rear_proto::membership::Credentials); let _ = rear_proto::Endorsement::Member(f0); }
        rear_proto::Endorsement::Supernode(f0) => { exactly!(f0: Box<rear_proto::contract::EndorsedKey>); let _ = rear_proto::Endorsement::Supernode(f0); }
    }
}
fn Endorsement_vouch_1() { let _: fn([u8; 32], rear_proto::membership::Credentials, &rear_proto::Signer) -> rear_proto::Endorsement = <rear_proto::Endorsement>::vouch; }
fn Endorsement_domain_1() { let _: fn(&rear_proto::Endorsement) -> Option<kernel::DomainKey> = <rear_proto::Endorsement>::domain; }
fn Endorsement_verify_1<Impl0>() where Impl0: std::ops::Fn(&kernel::DomainKey) -> bool { let _: fn(&rear_proto::Endorsement, &[u8; 32], &kernel::NodeId, &kernel::DomainKey, Impl0, kernel::Time) -> Result<kernel::DomainKey, rear_proto::contract::EndorsementError> = <rear_proto::Endorsement>::verify; }
fn Endorsement_2() { implements!(rear_proto::Endorsement: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn Epoch_1() { match any_value::<rear_proto::Epoch>() { rear_proto::Epoch { starts, changes } => { exactly!(starts: u32, changes: u64); let _ = rear_proto::Epoch { starts, changes }; } } }
fn Epoch_2() { implements!(rear_proto::Epoch: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display + std::hash::Hash); }
fn Extensions_1() { let it: *mut rear_proto::Extensions = any_value(); exactly!(it: *mut (std::collections::BTreeMap<u16, Vec<u8>>)); }
fn Flavour_1() { match any_value::<rear_proto::Flavour>() { rear_proto::Flavour { id, epoch, owner, domain, provider, kind, base, available, properties, policies, price, location, origin, expires_in } => { exactly!(id: kernel::FlavourId, epoch: rear_proto::Epoch, owner: kernel::NodeId, domain: rear_proto::flavour::Domain, provider: rear_proto::Party, kind: rear_proto::Kind, base: kernel::Resources, available: kernel::Resources, properties: rear_proto::Properties, policies: rear_proto::Policies, price: rear_proto::Price, location: Option<rear_proto::Location>, origin: kernel::FlavourId, expires_in: kernel::Span); let _ = rear_proto::Flavour { id, epoch, owner, domain, provider, kind, base, available, properties, policies, price, location, origin, expires_in }; } } }
fn Flavour_price_of_1() { let _: fn(&rear_proto::Flavour, &kernel::Resources) -> Option<rear_proto::Rate> = <rear_proto::Flavour>::price_of; }
fn Flavour_without_guests_1() { let _: fn(&rear_proto::Flavour) -> rear_proto::Flavour = <rear_proto::Flavour>::without_guests; }
fn Flavour_after_turns_1() { let _: fn(&rear_proto::Flavour) -> rear_proto::Flavour = <rear_proto::Flavour>::after_turns; }
fn Flavour_validate_1() { let _: fn(&rear_proto::Flavour) -> Result<(), rear_proto::Refusal> = <rear_proto::Flavour>::validate; }
fn Flavour_2() { implements!(rear_proto::Flavour: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn Kind_1() {
    match any_value::<rear_proto::Kind>() {
        rear_proto::Kind::K8Slice(f0) => { exactly!(f0: rear_proto::flavour::K8Slice); let _ = rear_proto::Kind::K8Slice(f0); }
        rear_proto::Kind::Vm(f0) => { exactly!(f0: rear_proto::flavour::Vm); let _ = rear_proto::Kind::Vm(f0); }
        rear_proto::Kind::Service(f0) => { exactly!(f0: rear_proto::flavour::Service); let _ = rear_proto::Kind::Service(f0); }
        rear_proto::Kind::Sensor(f0) => { exactly!(f0: rear_proto::flavour::Sensor); let _ = rear_proto::Kind::Sensor(f0); }
    }
}
const fn Kind_name_1() { std::mem::forget(<rear_proto::Kind>::name(any_value::<&rear_proto::Kind>())); }
fn Kind_name_2() { let _: fn(&rear_proto::Kind) -> &'static str = <rear_proto::Kind>::name; }
fn Kind_architecture_1() { let _: for<'this> fn(&'this rear_proto::Kind) -> Option<&'this str> = <rear_proto::Kind>::architecture; }
fn Kind_2() { implements!(rear_proto::Kind: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn Location_1() { match any_value::<rear_proto::Location>() { rear_proto::Location { latitude, longitude, country, city, notes } => { exactly!(latitude: Option<String>, longitude: Option<String>, country: Option<String>, city: Option<String>, notes: Option<String>); let _ = rear_proto::Location { latitude, longitude, country, city, notes }; } } }
fn Location_is_1() { let _: fn(&rear_proto::Location, &str) -> bool = <rear_proto::Location>::is; }
fn Location_2<'de>(_: &rear_proto::Location) where rear_proto::Location: Default { { fn has<'de, It>() where rear_proto::Location: Default, 'de:, It: ?Sized + serde::de::Deserialize<'de> {} has::<'de, rear_proto::Location>(); } }
fn Location_3() { implements!(rear_proto::Location: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + std::fmt::Debug); }
fn Mismatch_1() { match any_value::<rear_proto::Mismatch>() { rear_proto::Mismatch { wanted, has } => { exactly!(wanted: String, has: String); let _ = rear_proto::Mismatch { wanted, has }; } } }
fn Mismatch_2() { implements!(rear_proto::Mismatch: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display); }
fn Mode_1() {
    match any_value::<rear_proto::Mode>() {
        rear_proto::Mode::Hold => {}
        rear_proto::Mode::Direct => {}
    }
}
fn Mode_2() { implements!(rear_proto::Mode: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn Money_1() { match any_value::<rear_proto::Money>() { rear_proto::Money(f0) => { exactly!(f0: u64); let _ = rear_proto::Money(f0); } } }
fn Money_with_tolerance_1() { let _: fn(rear_proto::Money, u64) -> rear_proto::Money = <rear_proto::Money>::with_tolerance; }
fn Money_2() { implements!(rear_proto::Money: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + schemars::JsonSchema + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display + std::hash::Hash + std::str::FromStr<Err = rear_proto::price::ParsePriceError>); }
fn Order_1() { match any_value::<rear_proto::Order>() { rear_proto::Order { key, buyer, seller, placed, flavour, epoch, partition, mode, term, activate_within, ceiling, tunnel_key, extensions } => { exactly!(key: kernel::Key, buyer: kernel::NodeId, seller: kernel::NodeId, placed: kernel::Time, flavour: kernel::FlavourId, epoch: rear_proto::Epoch, partition: kernel::Resources, mode: rear_proto::Mode, term: kernel::Span, activate_within: kernel::Span, ceiling: rear_proto::Rate, tunnel_key: [u8; 32], extensions: rear_proto::Extensions); let _ = rear_proto::Order { key, buyer, seller, placed, flavour, epoch, partition, mode, term, activate_within, ceiling, tunnel_key, extensions }; } } }
fn Order_away_1() { let _: fn(&rear_proto::Order) -> Option<kernel::Span> = <rear_proto::Order>::away; }
fn Order_channel_1() { let _: fn(&rear_proto::Order) -> kernel::Key = <rear_proto::Order>::channel; }
fn Order_returns_1() { let _: fn(&rear_proto::Order) -> bool = <rear_proto::Order>::returns; }
fn Order_renewal_1() { let _: fn(&rear_proto::Order) -> kernel::Span = <rear_proto::Order>::renewal; }
fn Order_is_for_itself_1() { let _: fn(&rear_proto::Order) -> bool = <rear_proto::Order>::is_for_itself; }
fn Order_2() { implements!(rear_proto::Order: Clone + Eq + PartialEq + Send + Sized + rear_proto::extensions::Extended + Sync + Unpin + rear_proto::Signable + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn Party_1() { match any_value::<rear_proto::Party>() { rear_proto::Party { node, addresses } => { exactly!(node: kernel::NodeId, addresses: Vec<String>); let _ = rear_proto::Party { node, addresses }; } } }
fn Party_2() { implements!(rear_proto::Party: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn Period_1() {
    match any_value::<rear_proto::Period>() {
        rear_proto::Period::Minute => {}
        rear_proto::Period::Hour => {}
        rear_proto::Period::Day => {}
        rear_proto::Period::Month => {}
    }
}
fn Period_name_1() { let _: fn(rear_proto::Period) -> &'static str = <rear_proto::Period>::name; }
fn Period_sign_1() { let _: fn(rear_proto::Period) -> &'static str = <rear_proto::Period>::sign; }
const fn Period_seconds_1() { std::mem::forget(<rear_proto::Period>::seconds(any_value::<rear_proto::Period>())); }
fn Period_seconds_2() { let _: fn(rear_proto::Period) -> u64 = <rear_proto::Period>::seconds; }
fn Period_2() { implements!(rear_proto::Period: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::hash::Hash + std::str::FromStr<Err = rear_proto::price::ParsePriceError>); }
fn Policies_1() { match any_value::<rear_proto::Policies>() { rear_proto::Policies { partitionable, aggregatable } => { exactly!(partitionable: Option<rear_proto::flavour::Partitionable>, aggregatable: Option<rear_proto::flavour::Aggregatable>); let _ = rear_proto::Policies { partitionable, aggregatable }; } } }
fn Policies_2() { implements!(rear_proto::Policies: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn Price_1() { match any_value::<rear_proto::Price>() { rear_proto::Price { amount, currency, period, priced } => { exactly!(amount: rear_proto::Money, currency: rear_proto::Currency, period: rear_proto::Period, priced: Vec<kernel::Resource>); let _ = rear_proto::Price { amount, currency, period, priced }; } } }
fn Price_of_1() { let _: fn(&rear_proto::Price, &kernel::Resources, &kernel::Resources) -> Option<rear_proto::Rate> = <rear_proto::Price>::of; }
fn Price_2() { implements!(rear_proto::Price: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn Properties_1() { match any_value::<rear_proto::Properties>() { rear_proto::Properties { latency_ms, security_standards, carbon, network, tags, additional } => { exactly!(latency_ms: Option<u32>, security_standards: Vec<String>, carbon: Option<rear_proto::flavour::Carbon>, network: rear_proto::flavour::NetworkRules, tags: Vec<String>, additional: std::collections::BTreeMap<String, String>); let _ = rear_proto::Properties { latency_ms, security_standards, carbon, network, tags, additional }; } } }
fn Properties_is_domain_only_1() { let _: fn(&rear_proto::Properties) -> bool = <rear_proto::Properties>::is_domain_only; }
fn Properties_is_from_cluster_1() { let _: fn(&rear_proto::Properties) -> bool = <rear_proto::Properties>::is_from_cluster; }
fn Properties_2() { implements!(rear_proto::Properties: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn Purchase_1() { match any_value::<rear_proto::Purchase>() { rear_proto::Purchase { key, reserved, extensions } => { exactly!(key: kernel::Key, reserved: kernel::Digest, extensions: rear_proto::Extensions); let _ = rear_proto::Purchase { key, reserved, extensions }; } } }
fn Purchase_2() { implements!(rear_proto::Purchase: Clone + Eq + PartialEq + Send + Sync + Unpin + rear_proto::Signable + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn Rate_1() { match any_value::<rear_proto::Rate>() { rear_proto::Rate { amount, currency, period } => { exactly!(amount: rear_proto::Money, currency: rear_proto::Currency, period: rear_proto::Period); let _ = rear_proto::Rate { amount, currency, period }; } } }
fn Rate_within_1() { let _: fn(&rear_proto::Rate, &rear_proto::Rate) -> Option<bool> = <rear_proto::Rate>::within; }
fn Rate_2() { implements!(rear_proto::Rate: Clone + Copy + Eq + From<rear_proto::record::stored::Rate> + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display + std::str::FromStr<Err = rear_proto::price::ParsePriceError>); }
fn Rate_3() { implements!(rear_proto::record::stored::Rate: From<rear_proto::Rate>); }
fn Record_1<This>() where This: rear_proto::Record { { fn has<This, It>() where This: rear_proto::Record, It: ?Sized + serde::Serialize + serde::de::DeserializeOwned {} has::<This, This>(); } }
fn Record_VERSION_1<This>() where This: rear_proto::Record { let it = const { <This as rear_proto::Record>::VERSION }; exactly!(it: u16); }
fn Record_migrate_1<This>() where This: rear_proto::Record { let _: fn(u16, &[u8]) -> Result<This, String> = <This as rear_proto::Record>::migrate; }
fn Record_2() {
    struct Outside<Any>(Any);
    impl<Any> rear_proto::Record for Outside<Any> where Self: serde::Serialize + serde::de::DeserializeOwned {
    }
}
fn Record_3() {
    struct Outside<Any>(Any);
    impl<Any> rear_proto::Record for Outside<Any> where Self: serde::Serialize + serde::de::DeserializeOwned {
        const VERSION: u16 = any_value();
        fn migrate(_: u16, _: &[u8]) -> Result<Self, String> { any_value() }
    }
}
fn RecordError_1() { match any_value::<rear_proto::RecordError>() { rear_proto::RecordError { table, why } => { exactly!(table: &'static str, why: String); let _ = rear_proto::RecordError { table, why }; } } }
fn RecordError_2() { implements!(rear_proto::RecordError: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display); }
fn Refusal_1() { match any_value::<rear_proto::Refusal>() { rear_proto::Refusal { retry_after, .. } => { exactly!(retry_after: Option<kernel::Span>); } } }
fn Refusal_is_standby_1() { let _: fn(&rear_proto::Refusal) -> bool = <rear_proto::Refusal>::is_standby; }
fn Refusal_new_1<Impl0>() where Impl0: Into<String> { let _: fn(rear_proto::Code, Impl0) -> rear_proto::Refusal = <rear_proto::Refusal>::new; }
fn Refusal_eviction_1<Impl0>() where Impl0: Into<String> { let _: fn(Impl0) -> rear_proto::Refusal = <rear_proto::Refusal>::eviction; }
const fn Refusal_is_eviction_1() { std::mem::forget(<rear_proto::Refusal>::is_eviction(any_value::<&rear_proto::Refusal>())); }
fn Refusal_is_eviction_2() { let _: fn(&rear_proto::Refusal) -> bool = <rear_proto::Refusal>::is_eviction; }
const fn Refusal_code_1() { std::mem::forget(<rear_proto::Refusal>::code(any_value::<&rear_proto::Refusal>())); }
fn Refusal_code_2() { let _: fn(&rear_proto::Refusal) -> rear_proto::Code = <rear_proto::Refusal>::code; }
fn Refusal_text_1() { let _: fn(&rear_proto::Refusal) -> String = <rear_proto::Refusal>::text; }
const fn Refusal_retry_after_1() { std::mem::forget(<rear_proto::Refusal>::retry_after(any_value::<rear_proto::Refusal>(), any_value::<kernel::Span>())); }
fn Refusal_retry_after_2() { let _: fn(rear_proto::Refusal, kernel::Span) -> rear_proto::Refusal = <rear_proto::Refusal>::retry_after; }
fn Refusal_2() { implements!(rear_proto::Refusal: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display); }
fn Refusal_3() { implements!(rear_proto::Response: From<rear_proto::Refusal>); }
fn Refusal_4() { implements!(rear_proto::library::LibraryAnswer: From<rear_proto::Refusal>); }
fn Renewal_1() { match any_value::<rear_proto::Renewal>() { rear_proto::Renewal { request, price, term, at, extensions } => { exactly!(request: rear_proto::Signed<rear_proto::RenewalRequest>, price: rear_proto::Rate, term: kernel::Span, at: kernel::Time, extensions: rear_proto::Extensions); let _ = rear_proto::Renewal { request, price, term, at, extensions }; } } }
fn Renewal_verify_1<'a>(_: &'a rear_proto::Signed<rear_proto::Renewal>) { let _: fn(&'a rear_proto::Signed<rear_proto::Renewal>, &kernel::Digest, &kernel::NodeId, &kernel::NodeId) -> Result<(&'a rear_proto::Renewal, &'a rear_proto::RenewalRequest), rear_proto::contract::ContractError> = <rear_proto::Renewal>::verify; }
fn Renewal_2() { implements!(rear_proto::Renewal: Clone + Eq + PartialEq + Send + Sync + Unpin + rear_proto::Signable + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn RenewalAsk_1() { let it: *mut rear_proto::RenewalAsk = any_value(); exactly!(it: *mut (rear_proto::RenewalRequest)); }
fn RenewalRequest_1() { match any_value::<rear_proto::RenewalRequest>() { rear_proto::RenewalRequest { contract, n, term, ceiling, extensions } => { exactly!(contract: kernel::Digest, n: u32, term: kernel::Span, ceiling: rear_proto::Rate, extensions: rear_proto::Extensions); let _ = rear_proto::RenewalRequest { contract, n, term, ceiling, extensions }; } } }
fn RenewalRequest_2() { implements!(rear_proto::RenewalRequest: Clone + Eq + PartialEq + Send + Sync + Unpin + rear_proto::Signable + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn Reply_1() { let it: *mut rear_proto::Reply = any_value(); exactly!(it: *mut (rear_proto::ResponseMessage)); }
fn Request_1() {
    match any_value::<rear_proto::Request>() {
        rear_proto::Request::Hello(f0) => { exactly!(f0: rear_proto::message::Hello); let _ = rear_proto::Request::Hello(f0); }
        rear_proto::Request::Join(f0) => { exactly!(f0: rear_proto::message::Join); let _ = rear_proto::Request::Join(f0); }
        rear_proto::Request::List(f0) => { exactly!(f0: rear_proto::message::List); let _ = rear_proto::Request::List(f0); }
        rear_proto::Request::Reserve(f0) => { exactly!(f0: rear_proto::message::Reserve); let _ = rear_proto::Request::Reserve(f0); }
        rear_proto::Request::Purchase(f0) => { exactly!(f0: rear_proto::message::PurchaseRequest); let _ = rear_proto::Request::Purchase(f0); }
        rear_proto::Request::Renew(f0) => { exactly!(f0: rear_proto::message::Renew); let _ = rear_proto::Request::Renew(f0); }
        rear_proto::Request::Release(f0) => { exactly!(f0: rear_proto::message::Release); let _ = rear_proto::Request::Release(f0); }
        rear_proto::Request::Keepalive(f0) => { exactly!(f0: rear_proto::message::Keepalive); let _ = rear_proto::Request::Keepalive(f0); }
        rear_proto::Request::Accept(f0) => { exactly!(f0: rear_proto::message::Accept); let _ = rear_proto::Request::Accept(f0); }
        rear_proto::Request::Partners(f0) => { exactly!(f0: rear_proto::message::Partners); let _ = rear_proto::Request::Partners(f0); }
        rear_proto::Request::Advertise(f0) => { exactly!(f0: rear_proto::message::Advertise); let _ = rear_proto::Request::Advertise(f0); }
        rear_proto::Request::Refresh(f0) => { exactly!(f0: rear_proto::message::Refresh); let _ = rear_proto::Request::Refresh(f0); }
        rear_proto::Request::Withdraw(f0) => { exactly!(f0: rear_proto::message::Withdraw); let _ = rear_proto::Request::Withdraw(f0); }
        rear_proto::Request::Subscribe(f0) => { exactly!(f0: rear_proto::message::Subscribe); let _ = rear_proto::Request::Subscribe(f0); }
        rear_proto::Request::CapacityDigest(f0) => { exactly!(f0: rear_proto::CapacityDigest); let _ = rear_proto::Request::CapacityDigest(f0); }
        rear_proto::Request::Statement(f0) => { exactly!(f0: Box<rear_proto::operator::Statement>); let _ = rear_proto::Request::Statement(f0); }
        rear_proto::Request::Minutes(f0) => { exactly!(f0: rear_proto::message::GovernanceSync); let _ = rear_proto::Request::Minutes(f0); }
        rear_proto::Request::Keeping(f0) => { exactly!(f0: Box<rear_proto::operator::ManagedState>); let _ = rear_proto::Request::Keeping(f0); }
    }
}
const fn Request_name_1() { std::mem::forget(<rear_proto::Request>::name(any_value::<&rear_proto::Request>())); }
fn Request_name_2() { let _: fn(&rear_proto::Request) -> &'static str = <rear_proto::Request>::name; }
fn Request_2() { implements!(rear_proto::Request: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn RequestMessage_1() { match any_value::<rear_proto::RequestMessage>() { rear_proto::RequestMessage { request, tell, extensions } => { exactly!(request: rear_proto::Request, tell: bool, extensions: rear_proto::Extensions); let _ = rear_proto::RequestMessage { request, tell, extensions }; } } }
fn RequestMessage_validate_1() { let _: fn(&rear_proto::RequestMessage) -> Result<(), rear_proto::Refusal> = <rear_proto::RequestMessage>::validate; }
fn RequestMessage_2() { implements!(rear_proto::RequestMessage: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn Reserved_1() { match any_value::<rear_proto::Reserved>() { rear_proto::Reserved { order, price, term, purchase_within, at, extensions } => { exactly!(order: rear_proto::Signed<rear_proto::Order>, price: rear_proto::Rate, term: kernel::Span, purchase_within: kernel::Span, at: kernel::Time, extensions: rear_proto::Extensions); let _ = rear_proto::Reserved { order, price, term, purchase_within, at, extensions }; } } }
fn Reserved_away_1() { let _: fn(&rear_proto::Reserved) -> Option<kernel::Span> = <rear_proto::Reserved>::away; }
fn Reserved_notice_1() { let _: fn(&rear_proto::Reserved) -> Option<kernel::Span> = <rear_proto::Reserved>::notice; }
fn Reserved_verify_1<'a>(_: &'a rear_proto::Signed<rear_proto::Reserved>) { let _: fn(&'a rear_proto::Signed<rear_proto::Reserved>, &rear_proto::Signed<rear_proto::Order>, &kernel::NodeId, &kernel::NodeId) -> Result<&'a rear_proto::Reserved, rear_proto::contract::ContractError> = <rear_proto::Reserved>::verify; }
fn Reserved_firm_for_1() { let _: fn(&rear_proto::Reserved) -> Option<kernel::Span> = <rear_proto::Reserved>::firm_for; }
fn Reserved_2() { implements!(rear_proto::Reserved: Clone + Eq + PartialEq + Send + Sized + rear_proto::extensions::Extended + Sync + Unpin + rear_proto::Signable + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn Response_1() {
    match any_value::<rear_proto::Response>() {
        rear_proto::Response::Hello(f0) => { exactly!(f0: rear_proto::message::Hello); let _ = rear_proto::Response::Hello(f0); }
        rear_proto::Response::Joined(f0) => { exactly!(f0: rear_proto::message::Joined); let _ = rear_proto::Response::Joined(f0); }
        rear_proto::Response::Flavours(f0) => { exactly!(f0: rear_proto::message::Flavours); let _ = rear_proto::Response::Flavours(f0); }
        rear_proto::Response::Reserved(f0) => { exactly!(f0: rear_proto::Signed<rear_proto::Reserved>); let _ = rear_proto::Response::Reserved(f0); }
        rear_proto::Response::Contract(f0) => { exactly!(f0: rear_proto::Signed<rear_proto::Contract>); let _ = rear_proto::Response::Contract(f0); }
        rear_proto::Response::Renewed(f0) => { exactly!(f0: rear_proto::Signed<rear_proto::Renewal>); let _ = rear_proto::Response::Renewed(f0); }
        rear_proto::Response::Released => {}
        rear_proto::Response::Dead(f0) => { exactly!(f0: Vec<kernel::ContractId>); let _ = rear_proto::Response::Dead(f0); }
        rear_proto::Response::Refused(f0) => { exactly!(f0: rear_proto::Refusal); let _ = rear_proto::Response::Refused(f0); }
        rear_proto::Response::Accepted(f0) => { exactly!(f0: rear_proto::message::Accepted); let _ = rear_proto::Response::Accepted(f0); }
        rear_proto::Response::Noted => {}
        rear_proto::Response::Taken(f0) => { exactly!(f0: rear_proto::message::FeedAck); let _ = rear_proto::Response::Taken(f0); }
        rear_proto::Response::Snapshot(f0) => { exactly!(f0: rear_proto::message::Advertise); let _ = rear_proto::Response::Snapshot(f0); }
        rear_proto::Response::Published(f0) => { exactly!(f0: rear_proto::message::PublishedFlavours); let _ = rear_proto::Response::Published(f0); }
        rear_proto::Response::Minutes(f0) => { exactly!(f0: rear_proto::message::GovernanceSync); let _ = rear_proto::Response::Minutes(f0); }
    }
}
fn Response_2() { implements!(rear_proto::Response: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn ResponseMessage_1() { match any_value::<rear_proto::ResponseMessage>() { rear_proto::ResponseMessage { answer, steps, extensions } => { exactly!(answer: rear_proto::Response, steps: Vec<rear_proto::Step>, extensions: rear_proto::Extensions); let _ = rear_proto::ResponseMessage { answer, steps, extensions }; } } }
fn ResponseMessage_validate_1() { let _: fn(&rear_proto::ResponseMessage) -> Result<(), rear_proto::Refusal> = <rear_proto::ResponseMessage>::validate; }
fn ResponseMessage_2() { implements!(rear_proto::ResponseMessage: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn Row_1() { match any_value::<rear_proto::Row>() { rear_proto::Row { table, key, value } => { exactly!(table: rear_proto::Table, key: Vec<u8>, value: Option<Vec<u8>>); let _ = rear_proto::Row { table, key, value }; } } }
fn Row_put_1<R, Impl0>() where R: rear_proto::Record, Impl0: Into<Vec<u8>> { let _: fn(rear_proto::Table, Impl0, &R) -> rear_proto::Row = <rear_proto::Row>::put::<R>; }
fn Row_drop_1<Impl0>() where Impl0: Into<Vec<u8>> { let _: fn(rear_proto::Table, Impl0) -> rear_proto::Row = <rear_proto::Row>::drop; }
fn Row_2() { implements!(rear_proto::Row: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn Selector_1() { match any_value::<rear_proto::Selector>() { rear_proto::Selector { filters } => { exactly!(filters: Vec<rear_proto::selector::Filter>); let _ = rear_proto::Selector { filters }; } } }
fn Selector_validate_1() { let _: fn(&rear_proto::Selector) -> Result<(), rear_proto::Refusal> = <rear_proto::Selector>::validate; }
fn Selector_need_1() { let _: fn(&rear_proto::Selector) -> kernel::Resources = <rear_proto::Selector>::need; }
fn Selector_service_1() { let _: for<'this> fn(&'this rear_proto::Selector) -> Option<&'this str> = <rear_proto::Selector>::service; }
fn Selector_ceiling_1() { let _: fn(&rear_proto::Selector) -> Option<rear_proto::Rate> = <rear_proto::Selector>::ceiling; }
fn Selector_check_1() { let _: fn(&rear_proto::Selector, &rear_proto::Flavour, Option<u32>) -> Result<rear_proto::selector::Match, rear_proto::Mismatch> = <rear_proto::Selector>::check; }
fn Selector_failed_1<'a>(_: &'a rear_proto::Selector) { let _: fn(&'a rear_proto::Selector, &rear_proto::Flavour, Option<u32>) -> Vec<&'a rear_proto::selector::Filter> = <rear_proto::Selector>::failed; }
fn Selector_fit_1() { let _: fn(&rear_proto::Selector, &rear_proto::Flavour, Option<u32>) -> Option<rear_proto::selector::Match> = <rear_proto::Selector>::fit; }
fn Selector_2() { implements!(rear_proto::Selector: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display + std::str::FromStr<Err = rear_proto::selector::ParseSelectorError>); }
fn Signable_1<This>() where This: rear_proto::Signable { { fn has<This, It>() where This: rear_proto::Signable, It: ?Sized + serde::Serialize + serde::de::DeserializeOwned + Send + Sync + 'static {} has::<This, This>(); } }
fn Signable_TAG_1<This>() where This: rear_proto::Signable { let it = const { <This as rear_proto::Signable>::TAG }; exactly!(it: &'static str); }
fn Signable_validate_1<This>() where This: rear_proto::Signable { let _: fn(&This) -> Result<(), rear_proto::Refusal> = <This as rear_proto::Signable>::validate; }
fn Signable_2() {
    struct Outside<Any>(Any);
    impl<Any> rear_proto::Signable for Outside<Any> where Self: serde::Serialize + serde::de::DeserializeOwned + Send + Sync + 'static {
        const TAG: &'static str = any_value();
    }
}
fn Signable_3() {
    struct Outside<Any>(Any);
    impl<Any> rear_proto::Signable for Outside<Any> where Self: serde::Serialize + serde::de::DeserializeOwned + Send + Sync + 'static {
        const TAG: &'static str = any_value();
        fn validate(self: &Self) -> Result<(), rear_proto::Refusal> { any_value() }
    }
}
fn Signable_4() { implements!(rear_proto::contract::TunnelKey: rear_proto::Signable); }
fn Signable_5() { implements!(rear_proto::governance::Decision: rear_proto::Signable); }
fn Signable_6() { implements!(rear_proto::governance::Proposal: rear_proto::Signable); }
fn Signable_7() { implements!(rear_proto::governance::Vote: rear_proto::Signable); }
fn Signable_8() { implements!(rear_proto::library::Release: rear_proto::Signable); }
fn Signable_9() { implements!(rear_proto::membership::Certificate: rear_proto::Signable); }
fn Signable_10() { implements!(rear_proto::membership::Descriptor: rear_proto::Signable); }
fn Signable_11() { implements!(rear_proto::membership::IssuerList: rear_proto::Signable); }
fn Signable_12() { implements!(rear_proto::published::Published: rear_proto::Signable); }
fn SignatureError_1() { match any_value::<rear_proto::SignatureError>() { rear_proto::SignatureError { what, by } => { exactly!(what: &'static str, by: kernel::NodeId); let _ = rear_proto::SignatureError { what, by }; } } }
fn SignatureError_2() { implements!(rear_proto::SignatureError: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display); }
fn SignatureError_3() { implements!(rear_proto::contract::ContractError: From<rear_proto::SignatureError>); }
fn SignatureError_4() { implements!(rear_proto::contract::EndorsementError: From<rear_proto::SignatureError>); }
fn SignatureError_5() { implements!(rear_proto::membership::CredentialsError: From<rear_proto::SignatureError>); }
fn Signed_1<T>() { match any_value::<rear_proto::Signed<T>>() { rear_proto::Signed { .. } => {} } }
fn Signed_new_1<T>() where T: rear_proto::Signable { let _: fn(T, &rear_proto::Signer) -> rear_proto::Signed<T> = <rear_proto::Signed<T>>::new; }
fn Signed_open_1<T>() where T: rear_proto::Signable { let _: for<'this> fn(&'this rear_proto::Signed<T>, &kernel::NodeId) -> Result<&'this T, rear_proto::SignatureError> = <rear_proto::Signed<T>>::open; }
fn Signed_open_cached_1<T>() where T: rear_proto::Signable { let _: for<'this> fn(&'this rear_proto::Signed<T>, &kernel::NodeId, &rear_proto::signed::VerifiedCache) -> Result<&'this T, rear_proto::SignatureError> = <rear_proto::Signed<T>>::open_cached; }
fn Signed_claimed_1<T>() where T: rear_proto::Signable { let _: for<'this> fn(&'this rear_proto::Signed<T>) -> Option<&'this T> = <rear_proto::Signed<T>>::claimed; }
fn Signed_kept_1<T>() where T: rear_proto::Signable { let _: fn(&rear_proto::Signed<T>) -> Option<std::sync::Arc<T>> = <rear_proto::Signed<T>>::kept; }
fn Signed_digest_1<T>() { let _: fn(&rear_proto::Signed<T>) -> kernel::Digest = <rear_proto::Signed<T>>::digest; }
fn Signed_bytes_1<T>() { let _: for<'this> fn(&'this rear_proto::Signed<T>) -> &'this [u8] = <rear_proto::Signed<T>>::bytes; }
fn Signed_2<'de, T>(_: &rear_proto::Signed<T>) where T: Send + Sync + 'static { { fn has<'de, T, It>() where T: Send + Sync + 'static, 'de:, It: ?Sized + serde::de::Deserialize<'de> {} has::<'de, T, rear_proto::Signed<T>>(); } }
fn Signed_3<T>() { { fn has<T, It>() where It: ?Sized + Clone + Eq + PartialEq + Unpin + serde::Serialize {} has::<T, rear_proto::Signed<T>>(); } }
fn Signed_4<T>() where T: Sync + Send { { fn has<T, It>() where T: Sync + Send, It: ?Sized + Send + Sync {} has::<T, rear_proto::Signed<T>>(); } }
fn Signed_5<T>() where T: std::fmt::Debug { { fn has<T, It>() where T: std::fmt::Debug, It: ?Sized + std::fmt::Debug {} has::<T, rear_proto::Signed<T>>(); } }
fn Signer_1() { match any_value::<rear_proto::Signer>() { rear_proto::Signer { .. } => {} } }
fn Signer_from_secret_1() { let _: fn(&[u8; 32]) -> rear_proto::Signer = <rear_proto::Signer>::from_secret; }
fn Signer_id_1() { let _: fn(&rear_proto::Signer) -> kernel::NodeId = <rear_proto::Signer>::id; }
fn Signer_derive_1() { let _: fn(&rear_proto::Signer, &str, &[&[u8]]) -> [u8; 32] = <rear_proto::Signer>::derive; }
fn Signer_public_1() { let _: fn(&rear_proto::Signer, &[u8; 32]) -> [u8; 32] = <rear_proto::Signer>::public; }
fn Signer_2() { implements!(rear_proto::Signer: Clone + Send + Sync + Unpin + std::fmt::Debug); }
fn Step_1() { match any_value::<rear_proto::Step>() { rear_proto::Step { action, node, manager, at } => { exactly!(action: rear_proto::Action, node: rear_proto::story::StepNode, manager: rear_proto::StepManager, at: kernel::Span); let _ = rear_proto::Step { action, node, manager, at }; } } }
fn Step_2() { implements!(rear_proto::Step: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn StepManager_1() {
    match any_value::<rear_proto::StepManager>() {
        rear_proto::StepManager::SH => {}
        rear_proto::StepManager::NO => {}
        rear_proto::StepManager::REAR => {}
        rear_proto::StepManager::DM => {}
        rear_proto::StepManager::CM => {}
        rear_proto::StepManager::NM => {}
        rear_proto::StepManager::VFM => {}
    }
}
fn StepManager_2() { implements!(rear_proto::StepManager: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::hash::Hash); }
fn Table_1() {
    match any_value::<rear_proto::Table>() {
        rear_proto::Table::Starts => {}
        rear_proto::Table::Intents => {}
        rear_proto::Table::Flavours => {}
        rear_proto::Table::Allocations => {}
        rear_proto::Table::Ratings => {}
        rear_proto::Table::Candidates => {}
        rear_proto::Table::Reservations => {}
        rear_proto::Table::Contracts => {}
        rear_proto::Table::Renewals => {}
        rear_proto::Table::Keys => {}
        rear_proto::Table::Peerings => {}
        rear_proto::Table::Workloads => {}
        rear_proto::Table::Membership => {}
        rear_proto::Table::Members => {}
        rear_proto::Table::Tokens => {}
        rear_proto::Table::Partners => {}
        rear_proto::Table::Interconnect => {}
        rear_proto::Table::Governance => {}
        rear_proto::Table::Subscriptions => {}
        rear_proto::Table::Ended => {}
        rear_proto::Table::Library => {}
        rear_proto::Table::Tasks => {}
    }
}
fn Table_ALL_1() { let it = const { <rear_proto::Table>::ALL }; exactly!(it: [rear_proto::Table; 22]); }
const fn Table_number_1() { std::mem::forget(<rear_proto::Table>::number(any_value::<rear_proto::Table>())); }
fn Table_number_2() { let _: fn(rear_proto::Table) -> u8 = <rear_proto::Table>::number; }
fn Table_from_number_1() { let _: fn(u8) -> Option<rear_proto::Table> = <rear_proto::Table>::from_number; }
const fn Table_name_1() { std::mem::forget(<rear_proto::Table>::name(any_value::<rear_proto::Table>())); }
fn Table_name_2() { let _: fn(rear_proto::Table) -> &'static str = <rear_proto::Table>::name; }
fn Table_2() { implements!(rear_proto::Table: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash); }
fn Trace_1() {
    match any_value::<rear_proto::Trace>() {
        rear_proto::Trace::None => {}
        rear_proto::Trace::Own(f0) => { exactly!(f0: u64); let _ = rear_proto::Trace::Own(f0); }
        rear_proto::Trace::Served(f0) => { exactly!(f0: u64); let _ = rear_proto::Trace::Served(f0); }
    }
}
fn Trace_2() { implements!(rear_proto::Trace: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash); }
fn account_1() { use rear_proto::account; }
fn account_ACCOUNT_PORT_1() { let it = const { rear_proto::account::ACCOUNT_PORT }; exactly!(it: u16); }
fn account_Account_1() { match any_value::<rear_proto::account::Account>() { rear_proto::account::Account { id, service, ports, values, extensions } => { exactly!(id: kernel::Key, service: String, ports: Vec<(String, u16)>, values: std::collections::BTreeMap<String, String>, extensions: rear_proto::Extensions); let _ = rear_proto::account::Account { id, service, ports, values, extensions }; } } }
fn account_Account_encode_1() { let _: fn(&rear_proto::account::Account) -> Vec<u8> = <rear_proto::account::Account>::encode; }
fn account_Account_decode_1() { let _: fn(&[u8]) -> Result<rear_proto::account::Account, rear_proto::Refusal> = <rear_proto::account::Account>::decode; }
fn account_Account_validate_1() { let _: fn(&rear_proto::account::Account) -> Result<(), rear_proto::Refusal> = <rear_proto::account::Account>::validate; }
fn account_Account_2() { implements!(rear_proto::account::Account: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn account_GIVES_ACCOUNTS_1() { let it = const { rear_proto::account::GIVES_ACCOUNTS }; exactly!(it: u16); }
fn account_MAX_ACCOUNT_1() { let it = const { rear_proto::account::MAX_ACCOUNT }; exactly!(it: usize); }
fn account_NamedAccount_1() { match any_value::<rear_proto::account::NamedAccount>() { rear_proto::account::NamedAccount { name, account } => { exactly!(name: String, account: rear_proto::account::Account); let _ = rear_proto::account::NamedAccount { name, account }; } } }
fn account_NamedAccount_variables_1() { let _: fn(&rear_proto::account::NamedAccount) -> std::collections::BTreeMap<String, String> = <rear_proto::account::NamedAccount>::variables; }
fn account_NamedAccount_files_1() { let _: fn(&rear_proto::account::NamedAccount) -> std::collections::BTreeMap<String, String> = <rear_proto::account::NamedAccount>::files; }
fn account_NamedAccount_2() { implements!(rear_proto::account::NamedAccount: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn account_attach_1() { let _: fn(&[rear_proto::account::NamedAccount], &mut rear_proto::Extensions) -> Result<(), rear_proto::Refusal> = rear_proto::account::attach; }
fn account_detach_1() { let _: fn(&mut rear_proto::Extensions) -> Result<Option<Vec<rear_proto::account::NamedAccount>>, rear_proto::Refusal> = rear_proto::account::detach; }
fn account_is_name_1() { let _: fn(&str) -> bool = rear_proto::account::is_name; }
fn application_1() { use rear_proto::application; }
fn application_ApplicationName_1() { match any_value::<rear_proto::application::ApplicationName>() { rear_proto::application::ApplicationName { .. } => {} } }
fn application_ApplicationName_as_str_1() { let _: for<'this> fn(&'this rear_proto::application::ApplicationName) -> &'this str = <rear_proto::application::ApplicationName>::as_str; }
fn application_ApplicationName_2() { implements!(String: From<rear_proto::application::ApplicationName>); }
fn application_ApplicationName_3() { implements!(rear_proto::application::ApplicationName: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::convert::TryFrom<String, Error = rear_proto::Refusal> + std::fmt::Debug + std::str::FromStr<Err = rear_proto::Refusal>); }
fn away_1() { use rear_proto::away; }
fn away_granted_1() { let _: fn(kernel::Span) -> rear_proto::Extensions = rear_proto::away::granted; }
fn away_of_order_1() { let _: fn(kernel::Span, Option<kernel::Key>, Option<kernel::Span>) -> rear_proto::Extensions = rear_proto::away::of_order; }
fn burst_1() { use rear_proto::burst; }
fn burst_ContainerSet_1() { match any_value::<rear_proto::burst::ContainerSet>() { rear_proto::burst::ContainerSet { .. } => {} } }
const fn burst_ContainerSet_is_empty_1() { std::mem::forget(<rear_proto::burst::ContainerSet>::is_empty(any_value::<rear_proto::burst::ContainerSet>())); }
fn burst_ContainerSet_is_empty_2() { let _: fn(rear_proto::burst::ContainerSet) -> bool = <rear_proto::burst::ContainerSet>::is_empty; }
const fn burst_ContainerSet_contains_1() { std::mem::forget(<rear_proto::burst::ContainerSet>::contains(any_value::<rear_proto::burst::ContainerSet>(), any_value::<usize>())); }
fn burst_ContainerSet_contains_2() { let _: fn(rear_proto::burst::ContainerSet, usize) -> bool = <rear_proto::burst::ContainerSet>::contains; }
fn burst_ContainerSet_2() { implements!(rear_proto::burst::ContainerSet: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::iter::FromIterator<bool>); }
fn burst_SpareCpu_1() { match any_value::<rear_proto::burst::SpareCpu>() { rear_proto::burst::SpareCpu { offer, customer, .. } => { exactly!(offer: (kernel::FlavourId, u64), customer: (kernel::Key, u64)); } } }
const fn burst_SpareCpu_new_1() { std::mem::forget(<rear_proto::burst::SpareCpu>::new(any_value::<(kernel::FlavourId, u64)>(), any_value::<(kernel::Key, u64)>())); }
fn burst_SpareCpu_new_2() { let _: fn((kernel::FlavourId, u64), (kernel::Key, u64)) -> rear_proto::burst::SpareCpu = <rear_proto::burst::SpareCpu>::new; }
fn burst_SpareCpu_2() { implements!(rear_proto::burst::SpareCpu: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn capacity_1() { use rear_proto::capacity; }
fn capacity_CapacityDigest_1() { let it: *mut rear_proto::capacity::CapacityDigest = any_value(); exactly!(it: *mut (rear_proto::CapacityDigest)); }
fn capacity_DigestBuilder_1() { match any_value::<rear_proto::capacity::DigestBuilder>() { rear_proto::capacity::DigestBuilder { .. } => {} } }
fn capacity_DigestBuilder_add_1() { let _: fn(&mut rear_proto::capacity::DigestBuilder, rear_proto::capacity::Group) = <rear_proto::capacity::DigestBuilder>::add; }
fn capacity_DigestBuilder_fit_1() { let _: fn(&mut rear_proto::capacity::DigestBuilder) = <rear_proto::capacity::DigestBuilder>::fit; }
fn capacity_DigestBuilder_covers_1() { let _: fn(&rear_proto::capacity::DigestBuilder, &rear_proto::capacity::Group) -> bool = <rear_proto::capacity::DigestBuilder>::covers; }
fn capacity_DigestBuilder_says_the_same_1() { let _: fn(&rear_proto::capacity::DigestBuilder, &rear_proto::capacity::DigestBuilder) -> bool = <rear_proto::capacity::DigestBuilder>::says_the_same; }
fn capacity_DigestBuilder_groups_1() { let _: for<'this> fn(&'this rear_proto::capacity::DigestBuilder) -> &'this [rear_proto::capacity::Group] = <rear_proto::capacity::DigestBuilder>::groups; }
fn capacity_DigestBuilder_2() { implements!(rear_proto::capacity::DigestBuilder: Clone + Default + Send + Sync + Unpin + std::fmt::Debug); }
fn capacity_Gathering_1() { let it: *mut rear_proto::capacity::Gathering = any_value(); exactly!(it: *mut (rear_proto::capacity::DigestBuilder)); }
fn capacity_Group_1() { match any_value::<rear_proto::capacity::Group>() { rear_proto::capacity::Group { count, kinds, architectures, runtimes, locations, tags, properties, available, price } => { exactly!(count: u32, kinds: rear_proto::capacity::Words, architectures: rear_proto::capacity::Words, runtimes: rear_proto::capacity::Words, locations: rear_proto::capacity::Words, tags: rear_proto::capacity::Words, properties: Option<std::collections::BTreeMap<String, rear_proto::capacity::Words>>, available: kernel::Resources, price: Option<rear_proto::capacity::PriceFloor>); let _ = rear_proto::capacity::Group { count, kinds, architectures, runtimes, locations, tags, properties, available, price }; } } }
fn capacity_Group_of_1() { let _: fn(&rear_proto::Flavour) -> rear_proto::capacity::Group = <rear_proto::capacity::Group>::of; }
fn capacity_Group_2() { implements!(rear_proto::capacity::Group: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn capacity_Least_1() { let it: *mut rear_proto::capacity::Least = any_value(); exactly!(it: *mut (rear_proto::capacity::PriceFloor)); }
fn capacity_MOST_BYTES_1() { let it = const { rear_proto::capacity::MOST_BYTES }; exactly!(it: usize); }
fn capacity_MOST_GROUPS_1() { let it = const { rear_proto::capacity::MOST_GROUPS }; exactly!(it: usize); }
fn capacity_PriceFloor_1() { match any_value::<rear_proto::capacity::PriceFloor>() { rear_proto::capacity::PriceFloor { currency, period, amount, shares } => { exactly!(currency: rear_proto::Currency, period: rear_proto::Period, amount: rear_proto::Money, shares: Vec<rear_proto::capacity::ResourcePrice>); let _ = rear_proto::capacity::PriceFloor { currency, period, amount, shares }; } } }
fn capacity_PriceFloor_2() { implements!(rear_proto::capacity::PriceFloor: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn capacity_ResourcePrice_1() { match any_value::<rear_proto::capacity::ResourcePrice>() { rear_proto::capacity::ResourcePrice { resource, amount, of } => { exactly!(resource: kernel::Resource, amount: rear_proto::Money, of: kernel::Quantity); let _ = rear_proto::capacity::ResourcePrice { resource, amount, of }; } } }
fn capacity_ResourcePrice_2() { implements!(rear_proto::capacity::ResourcePrice: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn capacity_Share_1() { let it: *mut rear_proto::capacity::Share = any_value(); exactly!(it: *mut (rear_proto::capacity::ResourcePrice)); }
fn capacity_Words_1() {
    match any_value::<rear_proto::capacity::Words>() {
        rear_proto::capacity::Words::Any => {}
        rear_proto::capacity::Words::Alike(f0) => { exactly!(f0: std::collections::BTreeSet<String>); let _ = rear_proto::capacity::Words::Alike(f0); }
        rear_proto::capacity::Words::Among(f0) => { exactly!(f0: std::collections::BTreeSet<String>); let _ = rear_proto::capacity::Words::Among(f0); }
    }
}
fn capacity_Words_2() { implements!(rear_proto::capacity::Words: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn contract_1() { use rear_proto::contract; }
fn contract_BadEndorsement_1() { let it: *mut rear_proto::contract::BadEndorsement = any_value(); exactly!(it: *mut (rear_proto::contract::EndorsementError)); }
fn contract_Contract_1() { let it: *mut rear_proto::contract::Contract = any_value(); exactly!(it: *mut (rear_proto::Contract)); }
fn contract_ContractError_1() {
    match any_value::<rear_proto::contract::ContractError>() {
        rear_proto::contract::ContractError::Signature(f0) => { exactly!(f0: rear_proto::SignatureError); let _ = rear_proto::contract::ContractError::Signature(f0); }
        rear_proto::contract::ContractError::Parties => {}
        rear_proto::contract::ContractError::Price { price, ceiling } => { exactly!(price: rear_proto::Rate, ceiling: rear_proto::Rate); let _ = rear_proto::contract::ContractError::Price { price, ceiling }; }
        rear_proto::contract::ContractError::Terms(f0) => { exactly!(f0: &'static str); let _ = rear_proto::contract::ContractError::Terms(f0); }
        rear_proto::contract::ContractError::Hold => {}
        rear_proto::contract::ContractError::Start => {}
    }
}
fn contract_ContractError_2() { implements!(rear_proto::contract::ContractError: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display); }
fn contract_EndorsedKey_1() { match any_value::<rear_proto::contract::EndorsedKey>() { rear_proto::contract::EndorsedKey { credentials, key } => { exactly!(credentials: rear_proto::membership::Credentials, key: rear_proto::Signed<rear_proto::contract::TunnelKey>); let _ = rear_proto::contract::EndorsedKey { credentials, key }; } } }
fn contract_EndorsedKey_2() { implements!(rear_proto::contract::EndorsedKey: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn contract_Endorsement_1() { let it: *mut rear_proto::contract::Endorsement = any_value(); exactly!(it: *mut (rear_proto::Endorsement)); }
fn contract_EndorsementError_1() {
    match any_value::<rear_proto::contract::EndorsementError>() {
        rear_proto::contract::EndorsementError::Credentials(f0) => { exactly!(f0: rear_proto::membership::CredentialsError); let _ = rear_proto::contract::EndorsementError::Credentials(f0); }
        rear_proto::contract::EndorsementError::Signature(f0) => { exactly!(f0: rear_proto::SignatureError); let _ = rear_proto::contract::EndorsementError::Signature(f0); }
        rear_proto::contract::EndorsementError::NotASupernode(f0) => { exactly!(f0: kernel::NodeId); let _ = rear_proto::contract::EndorsementError::NotASupernode(f0); }
        rear_proto::contract::EndorsementError::OtherKey => {}
        rear_proto::contract::EndorsementError::Domain(f0) => { exactly!(f0: kernel::DomainKey); let _ = rear_proto::contract::EndorsementError::Domain(f0); }
    }
}
fn contract_EndorsementError_2() { implements!(rear_proto::contract::EndorsementError: Clone + Eq + From<rear_proto::membership::CredentialsError> + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display); }
fn contract_Held_1() { let it: *mut rear_proto::contract::Held = any_value(); exactly!(it: *mut (rear_proto::contract::PurchasedHold)); }
fn contract_InvalidContract_1() { let it: *mut rear_proto::contract::InvalidContract = any_value(); exactly!(it: *mut (rear_proto::contract::ContractError)); }
fn contract_LATEST_START_1() { let it = const { rear_proto::contract::LATEST_START }; exactly!(it: kernel::Span); }
fn contract_Mode_1() { let it: *mut rear_proto::contract::Mode = any_value(); exactly!(it: *mut (rear_proto::Mode)); }
fn contract_Order_1() { let it: *mut rear_proto::contract::Order = any_value(); exactly!(it: *mut (rear_proto::Order)); }
fn contract_Purchase_1() { let it: *mut rear_proto::contract::Purchase = any_value(); exactly!(it: *mut (rear_proto::Purchase)); }
fn contract_PurchasedHold_1() { match any_value::<rear_proto::contract::PurchasedHold>() { rear_proto::contract::PurchasedHold { reserved, purchase } => { exactly!(reserved: rear_proto::Signed<rear_proto::Reserved>, purchase: rear_proto::Signed<rear_proto::Purchase>); let _ = rear_proto::contract::PurchasedHold { reserved, purchase }; } } }
fn contract_PurchasedHold_2() { implements!(rear_proto::contract::PurchasedHold: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn contract_Renewal_1() { let it: *mut rear_proto::contract::Renewal = any_value(); exactly!(it: *mut (rear_proto::Renewal)); }
fn contract_RenewalAsk_1() { let it: *mut rear_proto::contract::RenewalAsk = any_value(); exactly!(it: *mut (rear_proto::RenewalRequest)); }
fn contract_RenewalRequest_1() { let it: *mut rear_proto::contract::RenewalRequest = any_value(); exactly!(it: *mut (rear_proto::RenewalRequest)); }
fn contract_Reserved_1() { let it: *mut rear_proto::contract::Reserved = any_value(); exactly!(it: *mut (rear_proto::Reserved)); }
fn contract_TunnelKey_1() { match any_value::<rear_proto::contract::TunnelKey>() { rear_proto::contract::TunnelKey { key, supernode, extensions } => { exactly!(key: [u8; 32], supernode: kernel::NodeId, extensions: rear_proto::Extensions); let _ = rear_proto::contract::TunnelKey { key, supernode, extensions }; } } }
fn contract_TunnelKey_2() { implements!(rear_proto::contract::TunnelKey: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn contract_Vouched_1() { let it: *mut rear_proto::contract::Vouched = any_value(); exactly!(it: *mut (rear_proto::contract::EndorsedKey)); }
fn contract_id_1() { let _: fn(&rear_proto::Signed<rear_proto::Contract>) -> kernel::ContractId = rear_proto::contract::id; }
fn data_1() { use rear_proto::data; }
fn data_DataOptions_1() { match any_value::<rear_proto::data::DataOptions>() { rear_proto::data::DataOptions { lifetimes, allowance, resumes, expects_data, renews_images, wants_sudo, stop_order, budget, application, burstable, spare_cpu, .. } => { exactly!(lifetimes: rear_proto::data::Lifetimes, allowance: u64, resumes: bool, expects_data: bool, renews_images: bool, wants_sudo: bool, stop_order: Option<rear_proto::data::StopOrder>, budget: Option<rear_proto::data::StorageBudget>, application: Option<rear_proto::application::ApplicationName>, burstable: rear_proto::burst::ContainerSet, spare_cpu: Option<rear_proto::burst::SpareCpu>); } } }
fn data_DataOptions_read_1() { let _: fn(&rear_proto::Extensions) -> rear_proto::data::DataOptions = <rear_proto::data::DataOptions>::read; }
fn data_DataOptions_write_1() { let _: fn(rear_proto::data::DataOptions, &mut rear_proto::Extensions) = <rear_proto::data::DataOptions>::write; }
fn data_DataOptions_2() { implements!(rear_proto::data::DataOptions: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn data_DataReport_1() { match any_value::<rear_proto::data::DataReport>() { rear_proto::data::DataReport { volumes, is_missing, has_writable_files, bytes, shared_bytes, usage, warnings, .. } => { exactly!(volumes: std::collections::BTreeSet<String>, is_missing: bool, has_writable_files: bool, bytes: u64, shared_bytes: u64, usage: std::collections::BTreeMap<String, rear_proto::data::VolumeUsage>, warnings: Vec<String>); } } }
fn data_DataReport_state_1() { let _: fn(&rear_proto::data::DataReport) -> Option<rear_proto::data::VolumeState> = <rear_proto::data::DataReport>::state; }
fn data_DataReport_2() { implements!(rear_proto::data::DataReport: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn data_Deletion_1() {
    match any_value::<rear_proto::data::Deletion>() {
        rear_proto::data::Deletion::Owner => {}
        rear_proto::data::Deletion::Administrator => {}
        rear_proto::data::Deletion::Expired => {}
        _ => {}
    }
}
fn data_Deletion_2() { implements!(rear_proto::data::Deletion: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn data_Lifetimes_1() {
    match any_value::<rear_proto::data::Lifetimes>() {
        rear_proto::data::Lifetimes::Kubernetes => {}
        rear_proto::data::Lifetimes::Docker => {}
        _ => {}
    }
}
fn data_Lifetimes_2() { implements!(rear_proto::data::Lifetimes: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn data_PodOptions_1() { match any_value::<rear_proto::data::PodOptions>() { rear_proto::data::PodOptions { data, volumes, earlier_log, is_guest, notice, only_reconnects, owner, .. } => { exactly!(data: rear_proto::data::DataOptions, volumes: std::collections::BTreeSet<String>, earlier_log: Vec<rear_proto::workload::LogLine>, is_guest: bool, notice: Option<kernel::Span>, only_reconnects: bool, owner: Option<String>); } } }
fn data_PodOptions_2() { implements!(rear_proto::data::PodOptions: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn data_StopOrder_1() { match any_value::<rear_proto::data::StopOrder>() { rear_proto::data::StopOrder { application, rank, containers, .. } => { exactly!(application: kernel::Key, rank: u8, containers: [u8; 16]); } } }
const fn data_StopOrder_new_1() { std::mem::forget(<rear_proto::data::StopOrder>::new(any_value::<kernel::Key>(), any_value::<u8>())); }
fn data_StopOrder_new_2() { let _: fn(kernel::Key, u8) -> rear_proto::data::StopOrder = <rear_proto::data::StopOrder>::new; }
fn data_StopOrder_precedes_1() { let _: fn(rear_proto::data::StopOrder, rear_proto::data::StopOrder) -> bool = <rear_proto::data::StopOrder>::precedes; }
fn data_StopOrder_2() { implements!(rear_proto::data::StopOrder: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn data_StorageBudget_1() { match any_value::<rear_proto::data::StorageBudget>() { rear_proto::data::StorageBudget { id, limit, stopped, .. } => { exactly!(id: kernel::Key, limit: u64, stopped: u64); } } }
const fn data_StorageBudget_new_1() { std::mem::forget(<rear_proto::data::StorageBudget>::new(any_value::<kernel::Key>(), any_value::<u64>(), any_value::<u64>())); }
fn data_StorageBudget_new_2() { let _: fn(kernel::Key, u64, u64) -> rear_proto::data::StorageBudget = <rear_proto::data::StorageBudget>::new; }
fn data_StorageBudget_2() { implements!(rear_proto::data::StorageBudget: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn data_VolumeState_1() {
    match any_value::<rear_proto::data::VolumeState>() {
        rear_proto::data::VolumeState::Present => {}
        rear_proto::data::VolumeState::Missing => {}
        rear_proto::data::VolumeState::Possible => {}
        _ => {}
    }
}
fn data_VolumeState_2() { implements!(rear_proto::data::VolumeState: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn data_VolumeUsage_1() { match any_value::<rear_proto::data::VolumeUsage>() { rear_proto::data::VolumeUsage { bytes, size, capacity, .. } => { exactly!(bytes: u64, size: Option<u64>, capacity: Option<u64>); } } }
fn data_VolumeUsage_2() { implements!(rear_proto::data::VolumeUsage: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn door_1() { use rear_proto::door; }
fn door_MAX_ADDRESSES_1() { let it = const { rear_proto::door::MAX_ADDRESSES }; exactly!(it: usize); }
fn door_MAX_ARGUMENT_1() { let it = const { rear_proto::door::MAX_ARGUMENT }; exactly!(it: usize); }
fn door_MAX_ARGUMENTS_1() { let it = const { rear_proto::door::MAX_ARGUMENTS }; exactly!(it: usize); }
fn door_MAX_ARGUMENTS_TOTAL_1() { let it = const { rear_proto::door::MAX_ARGUMENTS_TOTAL }; exactly!(it: usize); }
fn door_MAX_DEADLINE_1() { let it = const { rear_proto::door::MAX_DEADLINE }; exactly!(it: kernel::Span); }
fn door_MAX_DIGEST_1() { let it = const { rear_proto::door::MAX_DIGEST }; exactly!(it: usize); }
fn door_MAX_EXCLUDED_1() { let it = const { rear_proto::door::MAX_EXCLUDED }; exactly!(it: usize); }
fn door_MAX_EXTENSION_1() { let it = const { rear_proto::door::MAX_EXTENSION }; exactly!(it: usize); }
fn door_MAX_EXTENSIONS_1() { let it = const { rear_proto::door::MAX_EXTENSIONS }; exactly!(it: usize); }
fn door_MAX_GOVERNANCE_IDS_1() { let it = const { rear_proto::door::MAX_GOVERNANCE_IDS }; exactly!(it: usize); }
fn door_MAX_GOVERNANCE_MESSAGES_1() { let it = const { rear_proto::door::MAX_GOVERNANCE_MESSAGES }; exactly!(it: usize); }
fn door_MAX_GROUPS_1() { let it = const { rear_proto::door::MAX_GROUPS }; exactly!(it: usize); }
fn door_MAX_HAVE_1() { let it = const { rear_proto::door::MAX_HAVE }; exactly!(it: usize); }
fn door_MAX_HOPS_1() { let it = const { rear_proto::door::MAX_HOPS }; exactly!(it: usize); }
fn door_MAX_ISSUERS_1() { let it = const { rear_proto::door::MAX_ISSUERS }; exactly!(it: usize); }
fn door_MAX_KEEPALIVE_1() { let it = const { rear_proto::door::MAX_KEEPALIVE }; exactly!(it: usize); }
fn door_MAX_LABEL_1() { let it = const { rear_proto::door::MAX_LABEL }; exactly!(it: usize); }
fn door_MAX_LIFETIME_1() { let it = const { rear_proto::door::MAX_LIFETIME }; exactly!(it: kernel::Span); }
fn door_MAX_LINE_1() { let it = const { rear_proto::door::MAX_LINE }; exactly!(it: usize); }
fn door_MAX_LINES_1() { let it = const { rear_proto::door::MAX_LINES }; exactly!(it: usize); }
fn door_MAX_LIST_1() { let it = const { rear_proto::door::MAX_LIST }; exactly!(it: u32); }
fn door_MAX_MEMBERS_1() { let it = const { rear_proto::door::MAX_MEMBERS }; exactly!(it: usize); }
fn door_MAX_MINUTES_1() { let it = const { rear_proto::door::MAX_MINUTES }; exactly!(it: usize); }
fn door_MAX_MONEY_1() { let it = const { rear_proto::door::MAX_MONEY }; exactly!(it: u64); }
fn door_MAX_PARENTS_1() { let it = const { rear_proto::door::MAX_PARENTS }; exactly!(it: usize); }
fn door_MAX_PARTNERS_1() { let it = const { rear_proto::door::MAX_PARTNERS }; exactly!(it: usize); }
fn door_MAX_PEERS_1() { let it = const { rear_proto::door::MAX_PEERS }; exactly!(it: usize); }
fn door_MAX_PORTS_1() { let it = const { rear_proto::door::MAX_PORTS }; exactly!(it: usize); }
fn door_MAX_REVOKED_1() { let it = const { rear_proto::door::MAX_REVOKED }; exactly!(it: usize); }
fn door_MAX_SUPERNODES_1() { let it = const { rear_proto::door::MAX_SUPERNODES }; exactly!(it: usize); }
fn door_MAX_TEMPLATE_1() { let it = const { rear_proto::door::MAX_TEMPLATE }; exactly!(it: usize); }
fn door_MAX_TERM_1() { let it = const { rear_proto::door::MAX_TERM }; exactly!(it: kernel::Span); }
fn door_MAX_TEXT_1() { let it = const { rear_proto::door::MAX_TEXT }; exactly!(it: usize); }
fn door_MAX_WITHDRAWN_1() { let it = const { rear_proto::door::MAX_WITHDRAWN }; exactly!(it: usize); }
fn door_MAX_WORD_1() { let it = const { rear_proto::door::MAX_WORD }; exactly!(it: usize); }
fn door_MAX_WORDS_1() { let it = const { rear_proto::door::MAX_WORDS }; exactly!(it: usize); }
fn door_MAX_ZONES_1() { let it = const { rear_proto::door::MAX_ZONES }; exactly!(it: usize); }
fn door_domain_name_1() { let _: fn(&str) -> Result<(), rear_proto::Refusal> = rear_proto::door::domain_name; }
fn door_partner_name_1() { let _: fn(&str) -> Result<(), rear_proto::Refusal> = rear_proto::door::partner_name; }
fn door_port_name_1() { let _: fn(&str) -> Result<(), rear_proto::Refusal> = rear_proto::door::port_name; }
fn door_service_name_1() { let _: fn(&str) -> Result<(), rear_proto::Refusal> = rear_proto::door::service_name; }
fn extensions_1() { use rear_proto::extensions; }
fn extensions_Extended_1<M, This>() where This: rear_proto::extensions::Extended<M> { { fn has<M, This, It>() where This: rear_proto::extensions::Extended<M>, It: ?Sized + rear_proto::extensions::Extended<M> {} has::<M, This, This>(); } }
fn extensions_Extended_extensions_1<M, This>() where This: rear_proto::extensions::Extended<M> { let _: for<'this> fn(&'this This) -> &'this rear_proto::Extensions = <This as rear_proto::extensions::Extended<M>>::extensions; }
fn extensions_Extended_extensions_mut_1<M, This>() where This: rear_proto::extensions::Extended<M> { let _: for<'this> fn(&'this mut This) -> &'this mut rear_proto::Extensions = <This as rear_proto::extensions::Extended<M>>::extensions_mut; }
fn extensions_Extended_get_1<M, This, T>() where This: rear_proto::extensions::Extended<M> { let _: fn(&This, rear_proto::extensions::Extension<M, T>) -> Option<T> = <This as rear_proto::extensions::Extended<M>>::get::<T>; }
fn extensions_Extended_has_1<M, This, T>() where This: rear_proto::extensions::Extended<M> { let _: fn(&This, rear_proto::extensions::Extension<M, T>) -> bool = <This as rear_proto::extensions::Extended<M>>::has::<T>; }
fn extensions_Extended_set_1<M, This, T>() where This: rear_proto::extensions::Extended<M> { let _: fn(&mut This, rear_proto::extensions::Extension<M, T>, &T) = <This as rear_proto::extensions::Extended<M>>::set::<T>; }
fn extensions_Extended_mark_1<M, This>() where This: rear_proto::extensions::Extended<M> { let _: fn(&mut This, rear_proto::extensions::Extension<M, ()>) = <This as rear_proto::extensions::Extended<M>>::mark; }
fn extensions_Extended_unset_1<M, This, T>() where This: rear_proto::extensions::Extended<M> { let _: fn(&mut This, rear_proto::extensions::Extension<M, T>) = <This as rear_proto::extensions::Extended<M>>::unset::<T>; }
fn extensions_Extended_2() {
    struct Outside<Any>(Any);
    impl<M, Any> rear_proto::extensions::Extended<M> for Outside<Any> {
        fn extensions(self: &Self) -> &rear_proto::Extensions { any_value() }
        fn extensions_mut(self: &mut Self) -> &mut rear_proto::Extensions { any_value() }
    }
}
fn extensions_Extended_3() {
    struct Outside<Any>(Any);
    impl<M, Any> rear_proto::extensions::Extended<M> for Outside<Any> {
        fn extensions(self: &Self) -> &rear_proto::Extensions { any_value() }
        fn extensions_mut(self: &mut Self) -> &mut rear_proto::Extensions { any_value() }
        fn get<T>(self: &Self, _: rear_proto::extensions::Extension<M, T>) -> Option<T> { any_value() }
        fn has<T>(self: &Self, _: rear_proto::extensions::Extension<M, T>) -> bool { any_value() }
        fn set<T>(self: &mut Self, _: rear_proto::extensions::Extension<M, T>, _: &T) -> () { any_value() }
        fn mark(self: &mut Self, _: rear_proto::extensions::Extension<M, ()>) -> () { any_value() }
        fn unset<T>(self: &mut Self, _: rear_proto::extensions::Extension<M, T>) -> () { any_value() }
    }
}
fn extensions_Extended_4() { implements!(rear_proto::fabric::FabricRequestMessage: Sized + rear_proto::extensions::Extended); }
fn extensions_Extended_5() { implements!(rear_proto::fabric::FabricResponseMessage: Sized + rear_proto::extensions::Extended); }
fn extensions_Extended_6() { implements!(rear_proto::governance::FederationRules: Sized + rear_proto::extensions::Extended); }
fn extensions_Extended_7() { implements!(rear_proto::message::Accept: Sized + rear_proto::extensions::Extended); }
fn extensions_Extended_8() { implements!(rear_proto::message::Accepted: Sized + rear_proto::extensions::Extended); }
fn extensions_Extended_9() { implements!(rear_proto::message::GovernanceSync: Sized + rear_proto::extensions::Extended); }
fn extensions_Extended_10() { implements!(rear_proto::message::Hello: Sized + rear_proto::extensions::Extended); }
fn extensions_Extended_11() { implements!(rear_proto::message::Joined: Sized + rear_proto::extensions::Extended); }
fn extensions_Extended_12() { implements!(rear_proto::message::Keepalive: Sized + rear_proto::extensions::Extended); }
fn extensions_Extended_13() { implements!(rear_proto::message::List: Sized + rear_proto::extensions::Extended); }
fn extensions_Extended_14() { implements!(rear_proto::message::PurchaseRequest: Sized + rear_proto::extensions::Extended); }
fn extensions_Extended_15() { implements!(rear_proto::message::Release: Sized + rear_proto::extensions::Extended); }
fn extensions_Extended_16() { implements!(rear_proto::message::Reserve: Sized + rear_proto::extensions::Extended); }
fn extensions_Extended_17() { implements!(rear_proto::operator::ManagedState: Sized + rear_proto::extensions::Extended); }
fn extensions_Extended_18() { implements!(rear_proto::operator::Statement: Sized + rear_proto::extensions::Extended); }
fn extensions_Extension_1<M, T>() { match any_value::<rear_proto::extensions::Extension<M, T>>() { rear_proto::extensions::Extension { .. } => {} } }
const fn extensions_Extension_number_1<M, T>() { std::mem::forget(<rear_proto::extensions::Extension<M, T>>::number(any_value::<rear_proto::extensions::Extension<M, T>>())); }
fn extensions_Extension_number_2<M, T>() { let _: fn(rear_proto::extensions::Extension<M, T>) -> u16 = <rear_proto::extensions::Extension<M, T>>::number; }
fn extensions_Extension_read_1<M, T>() { let _: fn(rear_proto::extensions::Extension<M, T>, &rear_proto::Extensions) -> Option<T> = <rear_proto::extensions::Extension<M, T>>::read; }
fn extensions_Extension_write_1<M, T>() { let _: fn(rear_proto::extensions::Extension<M, T>, &mut rear_proto::Extensions, &T) = <rear_proto::extensions::Extension<M, T>>::write; }
const fn extensions_Extension_typed_1<M, T>() where T: serde::Serialize + serde::de::DeserializeOwned { std::mem::forget(<rear_proto::extensions::Extension<M, Vec<u8>>>::typed::<T>(any_value::<rear_proto::extensions::Extension<M, Vec<u8>>>())); }
fn extensions_Extension_typed_2<M, T>() where T: serde::Serialize + serde::de::DeserializeOwned { let _: fn(rear_proto::extensions::Extension<M, Vec<u8>>) -> rear_proto::extensions::Extension<M, T> = <rear_proto::extensions::Extension<M, Vec<u8>>>::typed::<T>; }
fn extensions_Extension_2<M, T>() { { fn has<M, T, It>() where It: ?Sized + Clone + Copy + Send + Sync + Unpin + std::fmt::Debug {} has::<M, T, rear_proto::extensions::Extension<M, T>>(); } }
fn extensions_TunnelAnswer_1() { match any_value::<rear_proto::extensions::TunnelAnswer>() { rear_proto::extensions::TunnelAnswer { .. } => {} } }
fn extensions_TunnelAnswer_2() { implements!(rear_proto::extensions::TunnelAnswer: Send + Sync + Unpin + std::fmt::Debug); }
fn extensions_TunnelOpening_1() { match any_value::<rear_proto::extensions::TunnelOpening>() { rear_proto::extensions::TunnelOpening { .. } => {} } }
fn extensions_TunnelOpening_2() { implements!(rear_proto::extensions::TunnelOpening: Send + Sync + Unpin + std::fmt::Debug); }
fn extensions_TunnelServices_1() { match any_value::<rear_proto::extensions::TunnelServices>() { rear_proto::extensions::TunnelServices { .. } => {} } }
fn extensions_TunnelServices_2() { implements!(rear_proto::extensions::TunnelServices: Send + Sync + Unpin + std::fmt::Debug); }
fn extensions_accept_1() { use rear_proto::extensions::accept; }
fn extensions_accept_MESSAGE_1() { let it = const { rear_proto::extensions::accept::MESSAGE }; exactly!(it: rear_proto::extensions::Extension<rear_proto::message::Accept, String>); }
fn extensions_accept_POOL_1() { let it = const { rear_proto::extensions::accept::POOL }; exactly!(it: rear_proto::extensions::Extension<rear_proto::message::Accept, (kernel::FederationId, String)>); }
fn extensions_accepted_1() { use rear_proto::extensions::accepted; }
fn extensions_accepted_POOL_1() { let it = const { rear_proto::extensions::accepted::POOL }; exactly!(it: rear_proto::extensions::Extension<rear_proto::message::Accepted, (kernel::FederationId, String)>); }
fn extensions_answer_1() { use rear_proto::extensions::answer; }
fn extensions_answer_RUN_1() { let it = const { rear_proto::extensions::answer::RUN }; exactly!(it: rear_proto::extensions::Extension<rear_proto::extensions::TunnelAnswer, u32>); }
fn extensions_answer_SAME_HOP_1() { let it = const { rear_proto::extensions::answer::SAME_HOP }; exactly!(it: rear_proto::extensions::Extension<rear_proto::extensions::TunnelAnswer, ()>); }
fn extensions_contract_1() { use rear_proto::extensions::contract; }
fn extensions_contract_AWAY_1() { let it = const { rear_proto::extensions::contract::AWAY }; exactly!(it: rear_proto::extensions::Extension<rear_proto::Contract, kernel::Span>); }
fn extensions_contract_FIRM_1() { let it = const { rear_proto::extensions::contract::FIRM }; exactly!(it: rear_proto::extensions::Extension<rear_proto::Contract, kernel::Span>); }
fn extensions_contract_NOTICE_1() { let it = const { rear_proto::extensions::contract::NOTICE }; exactly!(it: rear_proto::extensions::Extension<rear_proto::Contract, kernel::Span>); }
fn extensions_deployed_1() { use rear_proto::extensions::deployed; }
fn extensions_deployed_CAUSE_1() { let it = const { rear_proto::extensions::deployed::CAUSE }; exactly!(it: rear_proto::extensions::Extension<rear_proto::fabric::FabricResponseMessage, runtime::Cause>); }
fn extensions_deployed_VERSION_1() { let it = const { rear_proto::extensions::deployed::VERSION }; exactly!(it: rear_proto::extensions::Extension<rear_proto::fabric::FabricResponseMessage, rear_proto::Epoch>); }
fn extensions_deployed_VOLUMES_1() { let it = const { rear_proto::extensions::deployed::VOLUMES }; exactly!(it: rear_proto::extensions::Extension<rear_proto::fabric::FabricResponseMessage, rear_proto::data::VolumeState>); }
fn extensions_deployed_VOLUME_CAPACITIES_1() { let it = const { rear_proto::extensions::deployed::VOLUME_CAPACITIES }; exactly!(it: rear_proto::extensions::Extension<rear_proto::fabric::FabricResponseMessage, Vec<(String, u64)>>); }
fn extensions_deployed_VOLUME_USE_1() { let it = const { rear_proto::extensions::deployed::VOLUME_USE }; exactly!(it: rear_proto::extensions::Extension<rear_proto::fabric::FabricResponseMessage, Vec<(String, u64)>>); }
fn extensions_deployed_WARNINGS_1() { let it = const { rear_proto::extensions::deployed::WARNINGS }; exactly!(it: rear_proto::extensions::Extension<rear_proto::fabric::FabricResponseMessage, Vec<String>>); }
fn extensions_fabric_request_1() { use rear_proto::extensions::fabric_request; }
fn extensions_fabric_request_ACCOUNTS_1() { let it = const { rear_proto::extensions::fabric_request::ACCOUNTS }; exactly!(it: rear_proto::extensions::Extension<rear_proto::fabric::FabricRequestMessage, Vec<u8>>); }
fn extensions_fabric_request_ALLOWANCE_1() { let it = const { rear_proto::extensions::fabric_request::ALLOWANCE }; exactly!(it: rear_proto::extensions::Extension<rear_proto::fabric::FabricRequestMessage, u64>); }
fn extensions_fabric_request_APPLICATION_1() { let it = const { rear_proto::extensions::fabric_request::APPLICATION }; exactly!(it: rear_proto::extensions::Extension<rear_proto::fabric::FabricRequestMessage, String>); }
fn extensions_fabric_request_BURSTABLE_1() { let it = const { rear_proto::extensions::fabric_request::BURSTABLE }; exactly!(it: rear_proto::extensions::Extension<rear_proto::fabric::FabricRequestMessage, rear_proto::burst::ContainerSet>); }
fn extensions_fabric_request_CAUSE_1() { let it = const { rear_proto::extensions::fabric_request::CAUSE }; exactly!(it: rear_proto::extensions::Extension<rear_proto::fabric::FabricRequestMessage, runtime::Cause>); }
fn extensions_fabric_request_DATA_FLAGS_1() { let it = const { rear_proto::extensions::fabric_request::DATA_FLAGS }; exactly!(it: rear_proto::extensions::Extension<rear_proto::fabric::FabricRequestMessage, u8>); }
fn extensions_fabric_request_EVICTION_1() { let it = const { rear_proto::extensions::fabric_request::EVICTION }; exactly!(it: rear_proto::extensions::Extension<rear_proto::fabric::FabricRequestMessage, String>); }
fn extensions_fabric_request_KEEP_DATA_1() { let it = const { rear_proto::extensions::fabric_request::KEEP_DATA }; exactly!(it: rear_proto::extensions::Extension<rear_proto::fabric::FabricRequestMessage, ()>); }
fn extensions_fabric_request_LIQO_1() { let it = const { rear_proto::extensions::fabric_request::LIQO }; exactly!(it: rear_proto::extensions::Extension<rear_proto::fabric::FabricRequestMessage, String>); }
fn extensions_fabric_request_NOTICE_1() { let it = const { rear_proto::extensions::fabric_request::NOTICE }; exactly!(it: rear_proto::extensions::Extension<rear_proto::fabric::FabricRequestMessage, (kernel::Span, rear_proto::lending::NoticeCause)>); }
fn extensions_fabric_request_STOP_ORDER_1() { let it = const { rear_proto::extensions::fabric_request::STOP_ORDER }; exactly!(it: rear_proto::extensions::Extension<rear_proto::fabric::FabricRequestMessage, rear_proto::data::StopOrder>); }
fn extensions_fabric_request_VERSION_1() { let it = const { rear_proto::extensions::fabric_request::VERSION }; exactly!(it: rear_proto::extensions::Extension<rear_proto::fabric::FabricRequestMessage, rear_proto::Epoch>); }
fn extensions_fabric_request_VOLUMES_1() { let it = const { rear_proto::extensions::fabric_request::VOLUMES }; exactly!(it: rear_proto::extensions::Extension<rear_proto::fabric::FabricRequestMessage, rear_proto::data::VolumeState>); }
fn extensions_fabric_request_VOLUME_CAPACITIES_1() { let it = const { rear_proto::extensions::fabric_request::VOLUME_CAPACITIES }; exactly!(it: rear_proto::extensions::Extension<rear_proto::fabric::FabricRequestMessage, Vec<(String, u64)>>); }
fn extensions_fabric_request_VOLUME_USE_1() { let it = const { rear_proto::extensions::fabric_request::VOLUME_USE }; exactly!(it: rear_proto::extensions::Extension<rear_proto::fabric::FabricRequestMessage, Vec<(String, u64)>>); }
fn extensions_fabric_request_WANTED_1() { let it = const { rear_proto::extensions::fabric_request::WANTED }; exactly!(it: rear_proto::extensions::Extension<rear_proto::fabric::FabricRequestMessage, ()>); }
fn extensions_fabric_request_WARNINGS_1() { let it = const { rear_proto::extensions::fabric_request::WARNINGS }; exactly!(it: rear_proto::extensions::Extension<rear_proto::fabric::FabricRequestMessage, Vec<String>>); }
fn extensions_hello_1() { use rear_proto::extensions::hello; }
fn extensions_hello_GRANTS_ACCESS_1() { let it = const { rear_proto::extensions::hello::GRANTS_ACCESS }; exactly!(it: rear_proto::extensions::Extension<rear_proto::message::Hello, u8>); }
fn extensions_hello_KNOWN_MEMBERS_1() { let it = const { rear_proto::extensions::hello::KNOWN_MEMBERS }; exactly!(it: rear_proto::extensions::Extension<rear_proto::message::Hello, Vec<(rear_proto::Signed<rear_proto::membership::Certificate>, Vec<String>)>>); }
fn extensions_hello_KNOWN_NAMES_1() { let it = const { rear_proto::extensions::hello::KNOWN_NAMES }; exactly!(it: rear_proto::extensions::Extension<rear_proto::message::Hello, Vec<String>>); }
fn extensions_hello_LAST_RECEIVED_1() { let it = const { rear_proto::extensions::hello::LAST_RECEIVED }; exactly!(it: rear_proto::extensions::Extension<rear_proto::message::Hello, Option<rear_proto::Epoch>>); }
fn extensions_hello_NAME_1() { let it = const { rear_proto::extensions::hello::NAME }; exactly!(it: rear_proto::extensions::Extension<rear_proto::message::Hello, String>); }
fn extensions_hello_NUMBER_1() { let it = const { rear_proto::extensions::hello::NUMBER }; exactly!(it: rear_proto::extensions::Extension<rear_proto::message::Hello, u64>); }
fn extensions_hello_OUTER_ADDRESSES_1() { let it = const { rear_proto::extensions::hello::OUTER_ADDRESSES }; exactly!(it: rear_proto::extensions::Extension<rear_proto::message::Hello, Vec<String>>); }
fn extensions_hello_RUN_1() { let it = const { rear_proto::extensions::hello::RUN }; exactly!(it: rear_proto::extensions::Extension<rear_proto::message::Hello, u32>); }
fn extensions_hello_UNANSWERED_1() { let it = const { rear_proto::extensions::hello::UNANSWERED }; exactly!(it: rear_proto::extensions::Extension<rear_proto::message::Hello, ()>); }
fn extensions_hello_USAGE_1() { let it = const { rear_proto::extensions::hello::USAGE }; exactly!(it: rear_proto::extensions::Extension<rear_proto::message::Hello, Vec<u8>>); }
fn extensions_hello_USERS_1() { let it = const { rear_proto::extensions::hello::USERS }; exactly!(it: rear_proto::extensions::Extension<rear_proto::message::Hello, Vec<u8>>); }
fn extensions_hold_1() { use rear_proto::extensions::hold; }
fn extensions_hold_AWAY_1() { let it = const { rear_proto::extensions::hold::AWAY }; exactly!(it: rear_proto::extensions::Extension<rear_proto::Reserved, kernel::Span>); }
fn extensions_hold_FIRM_1() { let it = const { rear_proto::extensions::hold::FIRM }; exactly!(it: rear_proto::extensions::Extension<rear_proto::Reserved, kernel::Span>); }
fn extensions_hold_NOTICE_1() { let it = const { rear_proto::extensions::hold::NOTICE }; exactly!(it: rear_proto::extensions::Extension<rear_proto::Reserved, kernel::Span>); }
fn extensions_joined_1() { use rear_proto::extensions::joined; }
fn extensions_joined_SECRET_1() { let it = const { rear_proto::extensions::joined::SECRET }; exactly!(it: rear_proto::extensions::Extension<rear_proto::message::Joined, [u8; 32]>); }
fn extensions_keepalive_1() { use rear_proto::extensions::keepalive; }
fn extensions_keepalive_CPU_LIMITS_1() { let it = const { rear_proto::extensions::keepalive::CPU_LIMITS }; exactly!(it: rear_proto::extensions::Extension<rear_proto::message::Keepalive, Vec<u64>>); }
fn extensions_keepalive_SHARES_1() { let it = const { rear_proto::extensions::keepalive::SHARES }; exactly!(it: rear_proto::extensions::Extension<rear_proto::message::Keepalive, Vec<(kernel::DomainKey, rear_proto::operator::ZoneId, u64, bool)>>); }
fn extensions_keeping_1() { use rear_proto::extensions::keeping; }
fn extensions_keeping_FEDERATION_SHARES_1() { let it = const { rear_proto::extensions::keeping::FEDERATION_SHARES }; exactly!(it: rear_proto::extensions::Extension<rear_proto::operator::ManagedState, std::collections::BTreeMap<(rear_proto::operator::ZoneId, kernel::FederationId), kernel::Resources>>); }
fn extensions_keeping_WRITTEN_NAMES_1() { let it = const { rear_proto::extensions::keeping::WRITTEN_NAMES }; exactly!(it: rear_proto::extensions::Extension<rear_proto::operator::ManagedState, std::collections::BTreeMap<kernel::DomainKey, String>>); }
fn extensions_list_flavours_1() { use rear_proto::extensions::list_flavours; }
fn extensions_list_flavours_BUSY_1() { let it = const { rear_proto::extensions::list_flavours::BUSY }; exactly!(it: rear_proto::extensions::Extension<rear_proto::message::List, ()>); }
fn extensions_list_flavours_ONLY_1() { let it = const { rear_proto::extensions::list_flavours::ONLY }; exactly!(it: rear_proto::extensions::Extension<rear_proto::message::List, kernel::FlavourId>); }
fn extensions_list_flavours_WITH_DATA_1() { let it = const { rear_proto::extensions::list_flavours::WITH_DATA }; exactly!(it: rear_proto::extensions::Extension<rear_proto::message::List, kernel::FlavourId>); }
fn extensions_minutes_1() { use rear_proto::extensions::minutes; }
fn extensions_minutes_DELETED_1() { let it = const { rear_proto::extensions::minutes::DELETED }; exactly!(it: rear_proto::extensions::Extension<rear_proto::message::GovernanceSync, ()>); }
fn extensions_minutes_KNOWS_NETWORKS_1() { let it = const { rear_proto::extensions::minutes::KNOWS_NETWORKS }; exactly!(it: rear_proto::extensions::Extension<rear_proto::message::GovernanceSync, ()>); }
fn extensions_opening_1() { use rear_proto::extensions::opening; }
fn extensions_opening_HOP_1() { let it = const { rear_proto::extensions::opening::HOP }; exactly!(it: rear_proto::extensions::Extension<rear_proto::extensions::TunnelOpening, kernel::Key>); }
fn extensions_opening_KEEPS_1() { let it = const { rear_proto::extensions::opening::KEEPS }; exactly!(it: rear_proto::extensions::Extension<rear_proto::extensions::TunnelOpening, ()>); }
fn extensions_opening_RUN_1() { let it = const { rear_proto::extensions::opening::RUN }; exactly!(it: rear_proto::extensions::Extension<rear_proto::extensions::TunnelOpening, u32>); }
fn extensions_order_1() { use rear_proto::extensions::order; }
fn extensions_order_AWAY_1() { let it = const { rear_proto::extensions::order::AWAY }; exactly!(it: rear_proto::extensions::Extension<rear_proto::Order, kernel::Span>); }
fn extensions_order_CHANNEL_1() { let it = const { rear_proto::extensions::order::CHANNEL }; exactly!(it: rear_proto::extensions::Extension<rear_proto::Order, kernel::Key>); }
fn extensions_order_CPU_LIMIT_1() { let it = const { rear_proto::extensions::order::CPU_LIMIT }; exactly!(it: rear_proto::extensions::Extension<rear_proto::Order, u64>); }
fn extensions_order_DATA_LABEL_1() { let it = const { rear_proto::extensions::order::DATA_LABEL }; exactly!(it: rear_proto::extensions::Extension<rear_proto::Order, (kernel::Key, bool)>); }
fn extensions_order_EXCESS_1() { let it = const { rear_proto::extensions::order::EXCESS }; exactly!(it: rear_proto::extensions::Extension<rear_proto::Order, kernel::Resources>); }
fn extensions_order_HOLDER_1() { let it = const { rear_proto::extensions::order::HOLDER }; exactly!(it: rear_proto::extensions::Extension<rear_proto::Order, (kernel::Key, kernel::Key)>); }
fn extensions_order_OWN_1() { let it = const { rear_proto::extensions::order::OWN }; exactly!(it: rear_proto::extensions::Extension<rear_proto::Order, ()>); }
fn extensions_order_PROBE_1() { let it = const { rear_proto::extensions::order::PROBE }; exactly!(it: rear_proto::extensions::Extension<rear_proto::Order, ()>); }
fn extensions_order_RENEWAL_1() { let it = const { rear_proto::extensions::order::RENEWAL }; exactly!(it: rear_proto::extensions::Extension<rear_proto::Order, kernel::Span>); }
fn extensions_order_RETURNS_1() { let it = const { rear_proto::extensions::order::RETURNS }; exactly!(it: rear_proto::extensions::Extension<rear_proto::Order, ()>); }
fn extensions_order_SHARE_1() { let it = const { rear_proto::extensions::order::SHARE }; exactly!(it: rear_proto::extensions::Extension<rear_proto::Order, (kernel::DomainKey, rear_proto::operator::ZoneId, u64, bool)>); }
fn extensions_order_STANDBY_1() { let it = const { rear_proto::extensions::order::STANDBY }; exactly!(it: rear_proto::extensions::Extension<rear_proto::Order, kernel::Key>); }
fn extensions_order_USER_1() { let it = const { rear_proto::extensions::order::USER }; exactly!(it: rear_proto::extensions::Extension<rear_proto::Order, rear_proto::user::UserName>); }
fn extensions_order_WORKLOAD_1() { let it = const { rear_proto::extensions::order::WORKLOAD }; exactly!(it: rear_proto::extensions::Extension<rear_proto::Order, kernel::Key>); }
fn extensions_purchase_1() { use rear_proto::extensions::purchase; }
fn extensions_purchase_AGE_1() { let it = const { rear_proto::extensions::purchase::AGE }; exactly!(it: rear_proto::extensions::Extension<rear_proto::message::PurchaseRequest, kernel::Span>); }
fn extensions_release_1() { use rear_proto::extensions::release; }
fn extensions_release_VACATE_1() { let it = const { rear_proto::extensions::release::VACATE }; exactly!(it: rear_proto::extensions::Extension<rear_proto::message::Release, ()>); }
fn extensions_release_WITHDRAW_STANDBY_1() { let it = const { rear_proto::extensions::release::WITHDRAW_STANDBY }; exactly!(it: rear_proto::extensions::Extension<rear_proto::message::Release, ()>); }
fn extensions_reserve_1() { use rear_proto::extensions::reserve; }
fn extensions_reserve_AGE_1() { let it = const { rear_proto::extensions::reserve::AGE }; exactly!(it: rear_proto::extensions::Extension<rear_proto::message::Reserve, kernel::Span>); }
fn extensions_resource_offer_1() { use rear_proto::extensions::resource_offer; }
fn extensions_resource_offer_DATA_1() { let it = const { rear_proto::extensions::resource_offer::DATA }; exactly!(it: rear_proto::extensions::Extension<rear_proto::fabric::FabricResponseMessage, (kernel::Span, bool)>); }
fn extensions_resource_offer_GIVES_ACCOUNTS_1() { let it = const { rear_proto::extensions::resource_offer::GIVES_ACCOUNTS }; exactly!(it: rear_proto::extensions::Extension<rear_proto::fabric::FabricResponseMessage, ()>); }
fn extensions_resource_offer_KNOWS_STDIN_1() { let it = const { rear_proto::extensions::resource_offer::KNOWS_STDIN }; exactly!(it: rear_proto::extensions::Extension<rear_proto::fabric::FabricResponseMessage, ()>); }
fn extensions_resource_offer_LIQO_1() { let it = const { rear_proto::extensions::resource_offer::LIQO }; exactly!(it: rear_proto::extensions::Extension<rear_proto::fabric::FabricResponseMessage, Vec<u8>>); }
fn extensions_resource_offer_LONGEST_GRACE_1() { let it = const { rear_proto::extensions::resource_offer::LONGEST_GRACE }; exactly!(it: rear_proto::extensions::Extension<rear_proto::fabric::FabricResponseMessage, kernel::Span>); }
fn extensions_resource_offer_NOTICE_1() { let it = const { rear_proto::extensions::resource_offer::NOTICE }; exactly!(it: rear_proto::extensions::Extension<rear_proto::fabric::FabricResponseMessage, (kernel::Span, rear_proto::lending::NoticeCause)>); }
fn extensions_resource_offer_OVERDUE_1() { let it = const { rear_proto::extensions::resource_offer::OVERDUE }; exactly!(it: rear_proto::extensions::Extension<rear_proto::fabric::FabricResponseMessage, ()>); }
fn extensions_resource_offer_REMEMBERS_ENDS_1() { let it = const { rear_proto::extensions::resource_offer::REMEMBERS_ENDS }; exactly!(it: rear_proto::extensions::Extension<rear_proto::fabric::FabricResponseMessage, ()>); }
fn extensions_resource_offer_SERVES_VOLUMES_1() { let it = const { rear_proto::extensions::resource_offer::SERVES_VOLUMES }; exactly!(it: rear_proto::extensions::Extension<rear_proto::fabric::FabricResponseMessage, ()>); }
fn extensions_resource_offer_VERSION_1() { let it = const { rear_proto::extensions::resource_offer::VERSION }; exactly!(it: rear_proto::extensions::Extension<rear_proto::fabric::FabricResponseMessage, rear_proto::Epoch>); }
fn extensions_rules_1() { use rear_proto::extensions::rules; }
fn extensions_rules_POOL_1() { let it = const { rear_proto::extensions::rules::POOL }; exactly!(it: rear_proto::extensions::Extension<rear_proto::governance::FederationRules, ()>); }
fn extensions_services_1() { use rear_proto::extensions::services; }
fn extensions_services_MORE_PORTS_1() { let it = const { rear_proto::extensions::services::MORE_PORTS }; exactly!(it: rear_proto::extensions::Extension<rear_proto::extensions::TunnelServices, Vec<u8>>); }
fn extensions_statement_1() { use rear_proto::extensions::statement; }
fn extensions_statement_DESCRIPTION_1() { let it = const { rear_proto::extensions::statement::DESCRIPTION }; exactly!(it: rear_proto::extensions::Extension<rear_proto::operator::Statement, rear_proto::operator::Description>); }
fn extensions_statement_FOLLOWS_1() { let it = const { rear_proto::extensions::statement::FOLLOWS }; exactly!(it: rear_proto::extensions::Extension<rear_proto::operator::Statement, std::collections::BTreeSet<rear_proto::operator::ZoneId>>); }
fn extensions_statement_FOR_FEDERATIONS_1() { let it = const { rear_proto::extensions::statement::FOR_FEDERATIONS }; exactly!(it: rear_proto::extensions::Extension<rear_proto::operator::Statement, Vec<u8>>); }
fn extensions_statement_HTTP_PARTNER_1() { let it = const { rear_proto::extensions::statement::HTTP_PARTNER }; exactly!(it: rear_proto::extensions::Extension<rear_proto::operator::Statement, Vec<u8>>); }
fn extensions_statement_LOAN_ENDED_1() { let it = const { rear_proto::extensions::statement::LOAN_ENDED }; exactly!(it: rear_proto::extensions::Extension<rear_proto::operator::Statement, ()>); }
fn extensions_statement_MAY_BE_NAMED_1() { let it = const { rear_proto::extensions::statement::MAY_BE_NAMED }; exactly!(it: rear_proto::extensions::Extension<rear_proto::operator::Statement, ()>); }
fn extensions_statement_NAMED_1() { let it = const { rear_proto::extensions::statement::NAMED }; exactly!(it: rear_proto::extensions::Extension<rear_proto::operator::Statement, Vec<(rear_proto::flavour::Domain, rear_proto::Party)>>); }
fn extensions_statement_POOL_MEMBERS_1() { let it = const { rear_proto::extensions::statement::POOL_MEMBERS }; exactly!(it: rear_proto::extensions::Extension<rear_proto::operator::Statement, Vec<(kernel::DomainKey, rear_proto::Party)>>); }
fn extensions_statement_REGISTERED_FOR_FEDERATIONS_1() { let it = const { rear_proto::extensions::statement::REGISTERED_FOR_FEDERATIONS }; exactly!(it: rear_proto::extensions::Extension<rear_proto::operator::Statement, std::collections::BTreeSet<rear_proto::operator::ZoneId>>); }
fn extensions_statement_SHARES_ALL_1() { let it = const { rear_proto::extensions::statement::SHARES_ALL }; exactly!(it: rear_proto::extensions::Extension<rear_proto::operator::Statement, rear_proto::operator::Quota>); }
fn fabric_1() { use rear_proto::fabric; }
fn fabric_FabricAnswer_1() { let it: *mut rear_proto::fabric::FabricAnswer = any_value(); exactly!(it: *mut (rear_proto::fabric::FabricResponse)); }
fn fabric_FabricAsk_1() { let it: *mut rear_proto::fabric::FabricAsk = any_value(); exactly!(it: *mut (rear_proto::fabric::FabricRequestMessage)); }
fn fabric_FabricReply_1() { let it: *mut rear_proto::fabric::FabricReply = any_value(); exactly!(it: *mut (rear_proto::fabric::FabricResponseMessage)); }
fn fabric_FabricRequest_1() {
    match any_value::<rear_proto::fabric::FabricRequest>() {
        rear_proto::fabric::FabricRequest::ResourceRequest { contract } => { exactly!(contract: kernel::ContractId); let _ = rear_proto::fabric::FabricRequest::ResourceRequest { contract }; }
        rear_proto::fabric::FabricRequest::Deploy(f0) => { exactly!(f0: rear_proto::workload::Workload); let _ = rear_proto::fabric::FabricRequest::Deploy(f0); }
        rear_proto::fabric::FabricRequest::Undeploy { workload } => { exactly!(workload: String); let _ = rear_proto::fabric::FabricRequest::Undeploy { workload }; }
        rear_proto::fabric::FabricRequest::Status { workload, status } => { exactly!(workload: String, status: rear_proto::workload::Status); let _ = rear_proto::fabric::FabricRequest::Status { workload, status }; }
        rear_proto::fabric::FabricRequest::Logs { workload, from, wait } => { exactly!(workload: String, from: u64, wait: kernel::Span); let _ = rear_proto::fabric::FabricRequest::Logs { workload, from, wait }; }
        rear_proto::fabric::FabricRequest::Close => {}
        rear_proto::fabric::FabricRequest::Returned => {}
    }
}
fn fabric_FabricRequest_2() { implements!(rear_proto::fabric::FabricRequest: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn fabric_FabricRequestMessage_1() { match any_value::<rear_proto::fabric::FabricRequestMessage>() { rear_proto::fabric::FabricRequestMessage { request, tell, extensions } => { exactly!(request: rear_proto::fabric::FabricRequest, tell: bool, extensions: rear_proto::Extensions); let _ = rear_proto::fabric::FabricRequestMessage { request, tell, extensions }; } } }
fn fabric_FabricRequestMessage_validate_1() { let _: fn(&rear_proto::fabric::FabricRequestMessage) -> Result<(), rear_proto::Refusal> = <rear_proto::fabric::FabricRequestMessage>::validate; }
fn fabric_FabricRequestMessage_2() { implements!(rear_proto::fabric::FabricRequestMessage: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn fabric_FabricResponse_1() {
    match any_value::<rear_proto::fabric::FabricResponse>() {
        rear_proto::fabric::FabricResponse::ResourceOffer { resources, runtimes } => { exactly!(resources: kernel::Resources, runtimes: Vec<String>); let _ = rear_proto::fabric::FabricResponse::ResourceOffer { resources, runtimes }; }
        rear_proto::fabric::FabricResponse::Deployed(f0) => { exactly!(f0: rear_proto::workload::Status); let _ = rear_proto::fabric::FabricResponse::Deployed(f0); }
        rear_proto::fabric::FabricResponse::Missing(f0) => { exactly!(f0: kernel::Digest); let _ = rear_proto::fabric::FabricResponse::Missing(f0); }
        rear_proto::fabric::FabricResponse::Logs { lines, next } => { exactly!(lines: Vec<rear_proto::workload::LogLine>, next: u64); let _ = rear_proto::fabric::FabricResponse::Logs { lines, next }; }
        rear_proto::fabric::FabricResponse::Done => {}
        rear_proto::fabric::FabricResponse::Refused(f0) => { exactly!(f0: rear_proto::Refusal); let _ = rear_proto::fabric::FabricResponse::Refused(f0); }
    }
}
fn fabric_FabricResponse_2() { implements!(rear_proto::fabric::FabricResponse: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn fabric_FabricResponseMessage_1() { match any_value::<rear_proto::fabric::FabricResponseMessage>() { rear_proto::fabric::FabricResponseMessage { answer, steps, extensions } => { exactly!(answer: rear_proto::fabric::FabricResponse, steps: Vec<rear_proto::Step>, extensions: rear_proto::Extensions); let _ = rear_proto::fabric::FabricResponseMessage { answer, steps, extensions }; } } }
fn fabric_FabricResponseMessage_validate_1() { let _: fn(&rear_proto::fabric::FabricResponseMessage) -> Result<(), rear_proto::Refusal> = <rear_proto::fabric::FabricResponseMessage>::validate; }
fn fabric_FabricResponseMessage_2() { implements!(rear_proto::fabric::FabricResponseMessage: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn flavour_1() { use rear_proto::flavour; }
fn flavour_Aggregatable_1() { match any_value::<rear_proto::flavour::Aggregatable>() { rear_proto::flavour::Aggregatable { min_count, max_count } => { exactly!(min_count: u32, max_count: u32); let _ = rear_proto::flavour::Aggregatable { min_count, max_count }; } } }
fn flavour_Aggregatable_2() { implements!(rear_proto::flavour::Aggregatable: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn flavour_Carbon_1() { match any_value::<rear_proto::flavour::Carbon>() { rear_proto::flavour::Carbon { embodied, operational } => { exactly!(embodied: u32, operational: Vec<u32>); let _ = rear_proto::flavour::Carbon { embodied, operational }; } } }
fn flavour_Carbon_2() { implements!(rear_proto::flavour::Carbon: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn flavour_DOMAIN_ONLY_1() { let it = const { rear_proto::flavour::DOMAIN_ONLY }; exactly!(it: (&'static str, &'static str)); }
fn flavour_Domain_1() { match any_value::<rear_proto::flavour::Domain>() { rear_proto::flavour::Domain { key, name } => { exactly!(key: kernel::DomainKey, name: String); let _ = rear_proto::flavour::Domain { key, name }; } } }
fn flavour_Domain_2() { implements!(rear_proto::flavour::Domain: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn flavour_Epoch_1() { let it: *mut rear_proto::flavour::Epoch = any_value(); exactly!(it: *mut (rear_proto::Epoch)); }
fn flavour_FROM_CLUSTER_1() { let it = const { rear_proto::flavour::FROM_CLUSTER }; exactly!(it: (&'static str, &'static str)); }
fn flavour_Flavour_1() { let it: *mut rear_proto::flavour::Flavour = any_value(); exactly!(it: *mut (rear_proto::Flavour)); }
fn flavour_Hosting_1() {
    match any_value::<rear_proto::flavour::Hosting>() {
        rear_proto::flavour::Hosting::Provider => {}
        rear_proto::flavour::Hosting::Consumer => {}
        rear_proto::flavour::Hosting::Shared => {}
    }
}
fn flavour_Hosting_2() { implements!(rear_proto::flavour::Hosting: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn flavour_K8Slice_1() { match any_value::<rear_proto::flavour::K8Slice>() { rear_proto::flavour::K8Slice { architecture, gpu_model, runtimes } => { exactly!(architecture: String, gpu_model: Option<String>, runtimes: Vec<String>); let _ = rear_proto::flavour::K8Slice { architecture, gpu_model, runtimes }; } } }
fn flavour_K8Slice_2() { implements!(rear_proto::flavour::K8Slice: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn flavour_Kind_1() { let it: *mut rear_proto::flavour::Kind = any_value(); exactly!(it: *mut (rear_proto::Kind)); }
fn flavour_Location_1() { let it: *mut rear_proto::flavour::Location = any_value(); exactly!(it: *mut (rear_proto::Location)); }
fn flavour_NetworkIntent_1() { match any_value::<rear_proto::flavour::NetworkIntent>() { rear_proto::flavour::NetworkIntent { name, source, destination, port, protocol } => { exactly!(name: String, source: String, destination: String, port: String, protocol: String); let _ = rear_proto::flavour::NetworkIntent { name, source, destination, port, protocol }; } } }
fn flavour_NetworkIntent_2() { implements!(rear_proto::flavour::NetworkIntent: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn flavour_NetworkRules_1() { match any_value::<rear_proto::flavour::NetworkRules>() { rear_proto::flavour::NetworkRules { denied, mandatory } => { exactly!(denied: Vec<rear_proto::flavour::NetworkIntent>, mandatory: Vec<rear_proto::flavour::NetworkIntent>); let _ = rear_proto::flavour::NetworkRules { denied, mandatory }; } } }
fn flavour_NetworkRules_2() { implements!(rear_proto::flavour::NetworkRules: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn flavour_Partitionable_1() { match any_value::<rear_proto::flavour::Partitionable>() { rear_proto::flavour::Partitionable { min, step } => { exactly!(min: kernel::Resources, step: kernel::Resources); let _ = rear_proto::flavour::Partitionable { min, step }; } } }
fn flavour_Partitionable_2() { implements!(rear_proto::flavour::Partitionable: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn flavour_Party_1() { let it: *mut rear_proto::flavour::Party = any_value(); exactly!(it: *mut (rear_proto::Party)); }
fn flavour_Policies_1() { let it: *mut rear_proto::flavour::Policies = any_value(); exactly!(it: *mut (rear_proto::Policies)); }
fn flavour_Properties_1() { let it: *mut rear_proto::flavour::Properties = any_value(); exactly!(it: *mut (rear_proto::Properties)); }
fn flavour_Sensor_1() { match any_value::<rear_proto::flavour::Sensor>() { rear_proto::flavour::Sensor { sensor_type, model, manufacturer, market, sampling_rate_millis, accuracy, access } => { exactly!(sensor_type: String, model: String, manufacturer: String, market: String, sampling_rate_millis: u64, accuracy: String, access: String); let _ = rear_proto::flavour::Sensor { sensor_type, model, manufacturer, market, sampling_rate_millis, accuracy, access }; } } }
fn flavour_Sensor_2() { implements!(rear_proto::flavour::Sensor: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn flavour_Service_1() { match any_value::<rear_proto::flavour::Service>() { rear_proto::flavour::Service { name, description, category, hosting, configuration_template } => { exactly!(name: String, description: String, category: String, hosting: Vec<rear_proto::flavour::Hosting>, configuration_template: Option<String>); let _ = rear_proto::flavour::Service { name, description, category, hosting, configuration_template }; } } }
fn flavour_Service_2() { implements!(rear_proto::flavour::Service: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn flavour_Vm_1() { match any_value::<rear_proto::flavour::Vm>() { rear_proto::flavour::Vm { architecture, os, gpu_model } => { exactly!(architecture: String, os: String, gpu_model: Option<String>); let _ = rear_proto::flavour::Vm { architecture, os, gpu_model }; } } }
fn flavour_Vm_2() { implements!(rear_proto::flavour::Vm: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn governance_1() { use rear_proto::governance; }
fn governance_Ballot_1() { match any_value::<rear_proto::governance::Ballot>() { rear_proto::governance::Ballot { policy, electorate, consents } => { exactly!(policy: rear_proto::governance::Policy, electorate: std::collections::BTreeSet<kernel::DomainKey>, consents: std::collections::BTreeSet<kernel::DomainKey>); let _ = rear_proto::governance::Ballot { policy, electorate, consents }; } } }
fn governance_Ballot_2() { implements!(rear_proto::governance::Ballot: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn governance_Change_1() {
    match any_value::<rear_proto::governance::Change>() {
        rear_proto::governance::Change::CreateFederation { name, description, statute, members } => { exactly!(name: String, description: String, statute: rear_proto::governance::FederationRules, members: Vec<rear_proto::flavour::Domain>); let _ = rear_proto::governance::Change::CreateFederation { name, description, statute, members }; }
        rear_proto::governance::Change::AddMember { member } => { exactly!(member: rear_proto::flavour::Domain); let _ = rear_proto::governance::Change::AddMember { member }; }
        rear_proto::governance::Change::RemoveMember { member, at_once } => { exactly!(member: kernel::DomainKey, at_once: bool); let _ = rear_proto::governance::Change::RemoveMember { member, at_once }; }
        rear_proto::governance::Change::DissolveFederation => {}
        rear_proto::governance::Change::ChangePolicy { statute } => { exactly!(statute: rear_proto::governance::FederationRules); let _ = rear_proto::governance::Change::ChangePolicy { statute }; }
        rear_proto::governance::Change::CreateNetwork { name, members } => { exactly!(name: String, members: Vec<kernel::DomainKey>); let _ = rear_proto::governance::Change::CreateNetwork { name, members }; }
        rear_proto::governance::Change::DissolveNetwork { network } => { exactly!(network: kernel::Digest); let _ = rear_proto::governance::Change::DissolveNetwork { network }; }
        rear_proto::governance::Change::LeaveNetwork { network } => { exactly!(network: kernel::Digest); let _ = rear_proto::governance::Change::LeaveNetwork { network }; }
    }
}
const fn governance_Change_name_1() { std::mem::forget(<rear_proto::governance::Change>::name(any_value::<&rear_proto::governance::Change>())); }
fn governance_Change_name_2() { let _: fn(&rear_proto::governance::Change) -> &'static str = <rear_proto::governance::Change>::name; }
const fn governance_Change_concerns_network_1() { std::mem::forget(<rear_proto::governance::Change>::concerns_network(any_value::<&rear_proto::governance::Change>())); }
fn governance_Change_concerns_network_2() { let _: fn(&rear_proto::governance::Change) -> bool = <rear_proto::governance::Change>::concerns_network; }
fn governance_Change_2() { implements!(rear_proto::governance::Change: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn governance_ConflictingVotes_1() { match any_value::<rear_proto::governance::ConflictingVotes>() { rear_proto::governance::ConflictingVotes { proposal, first, second, list } => { exactly!(proposal: rear_proto::Signed<rear_proto::governance::Proposal>, first: rear_proto::Signed<rear_proto::governance::Vote>, second: rear_proto::Signed<rear_proto::governance::Vote>, list: rear_proto::Signed<rear_proto::membership::IssuerList>); let _ = rear_proto::governance::ConflictingVotes { proposal, first, second, list }; } } }
fn governance_ConflictingVotes_2() { implements!(rear_proto::governance::ConflictingVotes: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn governance_Contradiction_1() { let it: *mut rear_proto::governance::Contradiction = any_value(); exactly!(it: *mut (rear_proto::governance::ConflictingVotes)); }
fn governance_Decision_1() { match any_value::<rear_proto::governance::Decision>() { rear_proto::governance::Decision { proposal, votes, lists, outcome, at, extensions } => { exactly!(proposal: rear_proto::Signed<rear_proto::governance::Proposal>, votes: Vec<rear_proto::Signed<rear_proto::governance::Vote>>, lists: Vec<rear_proto::Signed<rear_proto::membership::IssuerList>>, outcome: rear_proto::governance::Outcome, at: kernel::Time, extensions: rear_proto::Extensions); let _ = rear_proto::governance::Decision { proposal, votes, lists, outcome, at, extensions }; } } }
fn governance_Decision_2() { implements!(rear_proto::governance::Decision: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn governance_FederationRules_1() { match any_value::<rear_proto::governance::FederationRules>() { rear_proto::governance::FederationRules { policy, closed, least_term, extensions } => { exactly!(policy: rear_proto::governance::Policy, closed: bool, least_term: kernel::Span, extensions: rear_proto::Extensions); let _ = rear_proto::governance::FederationRules { policy, closed, least_term, extensions }; } } }
fn governance_FederationRules_2() { implements!(rear_proto::governance::FederationRules: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn governance_GovernanceMessage_1() {
    match any_value::<rear_proto::governance::GovernanceMessage>() {
        rear_proto::governance::GovernanceMessage::Proposed { proposal, list } => { exactly!(proposal: rear_proto::Signed<rear_proto::governance::Proposal>, list: rear_proto::Signed<rear_proto::membership::IssuerList>); let _ = rear_proto::governance::GovernanceMessage::Proposed { proposal, list }; }
        rear_proto::governance::GovernanceMessage::Voted { vote, list } => { exactly!(vote: rear_proto::Signed<rear_proto::governance::Vote>, list: rear_proto::Signed<rear_proto::membership::IssuerList>); let _ = rear_proto::governance::GovernanceMessage::Voted { vote, list }; }
        rear_proto::governance::GovernanceMessage::Decided(f0) => { exactly!(f0: rear_proto::Signed<rear_proto::governance::Decision>); let _ = rear_proto::governance::GovernanceMessage::Decided(f0); }
        rear_proto::governance::GovernanceMessage::Contradicted(f0) => { exactly!(f0: Box<rear_proto::governance::ConflictingVotes>); let _ = rear_proto::governance::GovernanceMessage::Contradicted(f0); }
    }
}
fn governance_GovernanceMessage_id_1() { let _: fn(&rear_proto::governance::GovernanceMessage) -> kernel::Digest = <rear_proto::governance::GovernanceMessage>::id; }
fn governance_GovernanceMessage_size_1() { let _: fn(&rear_proto::governance::GovernanceMessage) -> usize = <rear_proto::governance::GovernanceMessage>::size; }
fn governance_GovernanceMessage_2() { implements!(rear_proto::governance::GovernanceMessage: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn governance_Minute_1() { let it: *mut rear_proto::governance::Minute = any_value(); exactly!(it: *mut (rear_proto::governance::GovernanceMessage)); }
fn governance_Outcome_1() {
    match any_value::<rear_proto::governance::Outcome>() {
        rear_proto::governance::Outcome::Passed => {}
        rear_proto::governance::Outcome::Failed => {}
        rear_proto::governance::Outcome::Expired => {}
    }
}
const fn governance_Outcome_name_1() { std::mem::forget(<rear_proto::governance::Outcome>::name(any_value::<rear_proto::governance::Outcome>())); }
fn governance_Outcome_name_2() { let _: fn(rear_proto::governance::Outcome) -> &'static str = <rear_proto::governance::Outcome>::name; }
fn governance_Outcome_2() { implements!(rear_proto::governance::Outcome: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn governance_ParsePolicyError_1() { match any_value::<rear_proto::governance::ParsePolicyError>() { rear_proto::governance::ParsePolicyError { .. } => {} } }
fn governance_ParsePolicyError_2() { implements!(rear_proto::governance::ParsePolicyError: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display); }
fn governance_Policy_1() {
    match any_value::<rear_proto::governance::Policy>() {
        rear_proto::governance::Policy::OneVoteVeto => {}
        rear_proto::governance::Policy::Majority => {}
        rear_proto::governance::Policy::All => {}
    }
}
fn governance_Policy_ALL_1() { let it = const { <rear_proto::governance::Policy>::ALL }; exactly!(it: [rear_proto::governance::Policy; 3]); }
const fn governance_Policy_name_1() { std::mem::forget(<rear_proto::governance::Policy>::name(any_value::<rear_proto::governance::Policy>())); }
fn governance_Policy_name_2() { let _: fn(rear_proto::governance::Policy) -> &'static str = <rear_proto::governance::Policy>::name; }
fn governance_Policy_2() { implements!(rear_proto::governance::Policy: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::str::FromStr<Err = rear_proto::governance::ParsePolicyError>); }
fn governance_Proposal_1() { match any_value::<rear_proto::governance::Proposal>() { rear_proto::governance::Proposal { federation, parents, purpose, initiator, teller, opened, ends, nonce, extensions } => { exactly!(federation: Option<kernel::FederationId>, parents: Vec<kernel::Digest>, purpose: rear_proto::governance::Change, initiator: kernel::DomainKey, teller: kernel::NodeId, opened: kernel::Time, ends: kernel::Time, nonce: [u8; 16], extensions: rear_proto::Extensions); let _ = rear_proto::governance::Proposal { federation, parents, purpose, initiator, teller, opened, ends, nonce, extensions }; } } }
fn governance_Proposal_2() { implements!(rear_proto::governance::Proposal: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn governance_Purpose_1() { let it: *mut rear_proto::governance::Purpose = any_value(); exactly!(it: *mut (rear_proto::governance::Change)); }
fn governance_Statute_1() { let it: *mut rear_proto::governance::Statute = any_value(); exactly!(it: *mut (rear_proto::governance::FederationRules)); }
fn governance_Vote_1() { match any_value::<rear_proto::governance::Vote>() { rear_proto::governance::Vote { proposal, elector, by, decision, at, remark, extensions } => { exactly!(proposal: kernel::Digest, elector: kernel::DomainKey, by: kernel::NodeId, decision: bool, at: kernel::Time, remark: String, extensions: rear_proto::Extensions); let _ = rear_proto::governance::Vote { proposal, elector, by, decision, at, remark, extensions }; } } }
fn governance_Vote_2() { implements!(rear_proto::governance::Vote: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn governance_tally_1() { let _: fn(&rear_proto::governance::Ballot, &std::collections::BTreeMap<kernel::DomainKey, bool>, bool) -> Option<rear_proto::governance::Outcome> = rear_proto::governance::tally; }
fn gpu_1() { use rear_proto::gpu; }
fn gpu_COMPUTE_1() { let it = const { rear_proto::gpu::COMPUTE }; exactly!(it: &'static str); }
fn gpu_DRIVER_1() { let it = const { rear_proto::gpu::DRIVER }; exactly!(it: &'static str); }
fn gpu_Description_1() { match any_value::<rear_proto::gpu::Description>() { rear_proto::gpu::Description { model, memory, vendor, driver, compute, share } => { exactly!(model: Option<String>, memory: Option<kernel::Quantity>, vendor: Option<rear_proto::gpu::Vendor>, driver: Option<rear_proto::gpu::Version>, compute: Option<rear_proto::gpu::Version>, share: rear_proto::gpu::Share); let _ = rear_proto::gpu::Description { model, memory, vendor, driver, compute, share }; } } }
fn gpu_Description_of_1() { let _: fn(&rear_proto::Flavour) -> Option<rear_proto::gpu::Description> = <rear_proto::gpu::Description>::of; }
fn gpu_Description_read_1() { let _: fn(&rear_proto::Kind, &rear_proto::Properties) -> rear_proto::gpu::Description = <rear_proto::gpu::Description>::read; }
fn gpu_Description_from_parts_1() { let _: fn(Option<String>, &std::collections::BTreeMap<String, String>) -> rear_proto::gpu::Description = <rear_proto::gpu::Description>::from_parts; }
fn gpu_Description_write_1() { let _: fn(&rear_proto::gpu::Description, &mut rear_proto::Kind, &mut rear_proto::Properties) = <rear_proto::gpu::Description>::write; }
fn gpu_Description_name_1() { let _: fn(&rear_proto::gpu::Description) -> String = <rear_proto::gpu::Description>::name; }
fn gpu_Description_counted_1() { let _: fn(&rear_proto::gpu::Description, u64) -> String = <rear_proto::gpu::Description>::counted; }
fn gpu_Description_2() { implements!(rear_proto::gpu::Description: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn gpu_Device_1() { match any_value::<rear_proto::gpu::Device>() { rear_proto::gpu::Device { name, aliases, description, fault, usage } => { exactly!(name: String, aliases: Vec<String>, description: rear_proto::gpu::Description, fault: Option<rear_proto::gpu::Fault>, usage: rear_proto::gpu::GpuUsage); let _ = rear_proto::gpu::Device { name, aliases, description, fault, usage }; } } }
fn gpu_Device_is_among_1() { let _: fn(&rear_proto::gpu::Device, &[String]) -> bool = <rear_proto::gpu::Device>::is_among; }
fn gpu_Device_2() { implements!(rear_proto::gpu::Device: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn gpu_Device_3<'any>(_: &rear_proto::pod::UsedGpu) { { fn has<'any, It>() where 'any:, It: ?Sized + From<&'any rear_proto::gpu::Device> {} has::<'any, rear_proto::pod::UsedGpu>(); } }
fn gpu_Fault_1() {
    match any_value::<rear_proto::gpu::Fault>() {
        rear_proto::gpu::Fault::Gone => {}
        rear_proto::gpu::Fault::MemoryErrors => {}
        rear_proto::gpu::Fault::Overheated => {}
        rear_proto::gpu::Fault::Unchecked => {}
    }
}
const fn gpu_Fault_name_1() { std::mem::forget(<rear_proto::gpu::Fault>::name(any_value::<rear_proto::gpu::Fault>())); }
fn gpu_Fault_name_2() { let _: fn(rear_proto::gpu::Fault) -> &'static str = <rear_proto::gpu::Fault>::name; }
fn gpu_Fault_2() { implements!(rear_proto::gpu::Fault: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display); }
fn gpu_GpuFilter_1() {
    match any_value::<rear_proto::gpu::GpuFilter>() {
        rear_proto::gpu::GpuFilter::Memory(f0) => { exactly!(f0: rear_proto::selector::Bounds<kernel::Quantity>); let _ = rear_proto::gpu::GpuFilter::Memory(f0); }
        rear_proto::gpu::GpuFilter::Model(f0) => { exactly!(f0: rear_proto::selector::WordTest); let _ = rear_proto::gpu::GpuFilter::Model(f0); }
        rear_proto::gpu::GpuFilter::Vendor(f0) => { exactly!(f0: rear_proto::selector::WordTest); let _ = rear_proto::gpu::GpuFilter::Vendor(f0); }
        rear_proto::gpu::GpuFilter::Share(f0) => { exactly!(f0: rear_proto::selector::WordTest); let _ = rear_proto::gpu::GpuFilter::Share(f0); }
        rear_proto::gpu::GpuFilter::Driver(f0) => { exactly!(f0: rear_proto::selector::Bounds<rear_proto::gpu::Version>); let _ = rear_proto::gpu::GpuFilter::Driver(f0); }
        rear_proto::gpu::GpuFilter::Compute(f0) => { exactly!(f0: rear_proto::selector::Bounds<rear_proto::gpu::Version>); let _ = rear_proto::gpu::GpuFilter::Compute(f0); }
    }
}
const fn gpu_GpuFilter_field_1() { std::mem::forget(<rear_proto::gpu::GpuFilter>::field(any_value::<&rear_proto::gpu::GpuFilter>())); }
fn gpu_GpuFilter_field_2() { let _: fn(&rear_proto::gpu::GpuFilter) -> &'static str = <rear_proto::gpu::GpuFilter>::field; }
fn gpu_GpuFilter_holds_1() { let _: fn(&rear_proto::gpu::GpuFilter, &rear_proto::gpu::Description) -> bool = <rear_proto::gpu::GpuFilter>::holds; }
fn gpu_GpuFilter_value_1() { let _: fn(&rear_proto::gpu::GpuFilter, &rear_proto::gpu::Description) -> Option<String> = <rear_proto::gpu::GpuFilter>::value; }
fn gpu_GpuFilter_2() { implements!(rear_proto::gpu::GpuFilter: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display); }
fn gpu_GpuUsage_1() { match any_value::<rear_proto::gpu::GpuUsage>() { rear_proto::gpu::GpuUsage { busy_percent, memory_used, celsius } => { exactly!(busy_percent: Option<u8>, memory_used: Option<u64>, celsius: Option<u16>); let _ = rear_proto::gpu::GpuUsage { busy_percent, memory_used, celsius }; } } }
fn gpu_GpuUsage_2<'de>(_: &rear_proto::gpu::GpuUsage) where rear_proto::gpu::GpuUsage: Default { { fn has<'de, It>() where rear_proto::gpu::GpuUsage: Default, 'de:, It: ?Sized + serde::de::Deserialize<'de> {} has::<'de, rear_proto::gpu::GpuUsage>(); } }
fn gpu_GpuUsage_3() { implements!(rear_proto::gpu::GpuUsage: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + std::fmt::Debug); }
fn gpu_MEMORY_1() { let it = const { rear_proto::gpu::MEMORY }; exactly!(it: &'static str); }
fn gpu_MODEL_1() { let it = const { rear_proto::gpu::MODEL }; exactly!(it: &'static str); }
fn gpu_NO_DEVICES_1() { let it = const { rear_proto::gpu::NO_DEVICES }; exactly!(it: &'static str); }
fn gpu_ParseGpuError_1() { match any_value::<rear_proto::gpu::ParseGpuError>() { rear_proto::gpu::ParseGpuError { .. } => {} } }
fn gpu_ParseGpuError_2() { implements!(rear_proto::gpu::ParseGpuError: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display); }
fn gpu_SHARE_1() { let it = const { rear_proto::gpu::SHARE }; exactly!(it: &'static str); }
fn gpu_Share_1() {
    match any_value::<rear_proto::gpu::Share>() {
        rear_proto::gpu::Share::Whole => {}
        rear_proto::gpu::Share::Mig => {}
        rear_proto::gpu::Share::TimeSliced => {}
    }
}
const fn gpu_Share_name_1() { std::mem::forget(<rear_proto::gpu::Share>::name(any_value::<rear_proto::gpu::Share>())); }
fn gpu_Share_name_2() { let _: fn(rear_proto::gpu::Share) -> &'static str = <rear_proto::gpu::Share>::name; }
fn gpu_Share_2() { implements!(rear_proto::gpu::Share: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::str::FromStr<Err = rear_proto::gpu::ParseGpuError>); }
fn gpu_VENDOR_1() { let it = const { rear_proto::gpu::VENDOR }; exactly!(it: &'static str); }
fn gpu_VISIBLE_DEVICES_1() { let it = const { rear_proto::gpu::VISIBLE_DEVICES }; exactly!(it: &'static str); }
fn gpu_Vendor_1() {
    match any_value::<rear_proto::gpu::Vendor>() {
        rear_proto::gpu::Vendor::Nvidia => {}
        rear_proto::gpu::Vendor::Amd => {}
        rear_proto::gpu::Vendor::Intel => {}
    }
}
fn gpu_Vendor_ALL_1() { let it = const { <rear_proto::gpu::Vendor>::ALL }; exactly!(it: [rear_proto::gpu::Vendor; 3]); }
const fn gpu_Vendor_name_1() { std::mem::forget(<rear_proto::gpu::Vendor>::name(any_value::<rear_proto::gpu::Vendor>())); }
fn gpu_Vendor_name_2() { let _: fn(rear_proto::gpu::Vendor) -> &'static str = <rear_proto::gpu::Vendor>::name; }
const fn gpu_Vendor_title_1() { std::mem::forget(<rear_proto::gpu::Vendor>::title(any_value::<rear_proto::gpu::Vendor>())); }
fn gpu_Vendor_title_2() { let _: fn(rear_proto::gpu::Vendor) -> &'static str = <rear_proto::gpu::Vendor>::title; }
fn gpu_Vendor_2() { implements!(rear_proto::gpu::Vendor: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::str::FromStr<Err = rear_proto::gpu::ParseGpuError>); }
fn gpu_Version_1() { match any_value::<rear_proto::gpu::Version>() { rear_proto::gpu::Version { .. } => {} } }
fn gpu_Version_numbers_1() { let _: fn(&rear_proto::gpu::Version) -> Vec<u32> = <rear_proto::gpu::Version>::numbers; }
fn gpu_Version_2() { implements!(String: From<rear_proto::gpu::Version>); }
fn gpu_Version_3() { implements!(rear_proto::gpu::Version: Clone + Eq + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::convert::TryFrom<String, Error = rear_proto::gpu::ParseGpuError> + std::fmt::Debug + std::fmt::Display + std::str::FromStr<Err = rear_proto::gpu::ParseGpuError>); }
fn gpu_add_price_1() { let _: fn(&mut rear_proto::Flavour, rear_proto::Money) = rear_proto::gpu::add_price; }
fn gpu_gibibytes_1() { let _: fn(kernel::Quantity) -> String = rear_proto::gpu::gibibytes; }
fn gpu_is_whole_1() { let _: fn(kernel::Quantity) -> bool = rear_proto::gpu::is_whole; }
fn gpu_mig_1() { use rear_proto::gpu::mig; }
fn gpu_mig_RESOURCE_PREFIX_1() { let it = const { rear_proto::gpu::mig::RESOURCE_PREFIX }; exactly!(it: &'static str); }
fn gpu_mig_memory_1() { let _: fn(&str) -> Option<kernel::Quantity> = rear_proto::gpu::mig::memory; }
fn gpu_price_of_one_1() { let _: fn(&rear_proto::Flavour) -> Option<rear_proto::Rate> = rear_proto::gpu::price_of_one; }
fn lending_1() { use rear_proto::lending; }
fn lending_Closed_1() { match any_value::<rear_proto::lending::Closed>() { rear_proto::lending::Closed { cause, until, .. } => { exactly!(cause: rear_proto::lending::NoticeCause, until: Option<kernel::Time>); } } }
const fn lending_Closed_new_1() { std::mem::forget(<rear_proto::lending::Closed>::new(any_value::<rear_proto::lending::NoticeCause>(), any_value::<Option<kernel::Time>>())); }
fn lending_Closed_new_2() { let _: fn(rear_proto::lending::NoticeCause, Option<kernel::Time>) -> rear_proto::lending::Closed = <rear_proto::lending::Closed>::new; }
fn lending_Closed_sentence_1() { let _: fn(rear_proto::lending::Closed, &str, kernel::Time) -> String = <rear_proto::lending::Closed>::sentence; }
fn lending_Closed_2() { implements!(rear_proto::lending::Closed: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn lending_LendingTerms_1() { match any_value::<rear_proto::lending::LendingTerms>() { rear_proto::lending::LendingTerms { notice, preemptible, slots, youngest, lendable, closed, .. } => { exactly!(notice: Option<kernel::Span>, preemptible: kernel::Resources, slots: kernel::Resources, youngest: Option<kernel::Time>, lendable: Option<kernel::Resources>, closed: Option<rear_proto::lending::Closed>); } } }
fn lending_LendingTerms_read_1() { let _: fn(&rear_proto::Properties) -> rear_proto::lending::LendingTerms = <rear_proto::lending::LendingTerms>::read; }
fn lending_LendingTerms_write_1() { let _: fn(&rear_proto::lending::LendingTerms, &mut rear_proto::Properties) = <rear_proto::lending::LendingTerms>::write; }
fn lending_LendingTerms_2() { implements!(rear_proto::lending::LendingTerms: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn lending_NoticeCause_1() {
    match any_value::<rear_proto::lending::NoticeCause>() {
        rear_proto::lending::NoticeCause::Owner => {}
        rear_proto::lending::NoticeCause::Pause => {}
        rear_proto::lending::NoticeCause::Hours => {}
        rear_proto::lending::NoticeCause::OutsideUse => {}
        rear_proto::lending::NoticeCause::Turn => {}
        _ => {}
    }
}
const fn lending_NoticeCause_name_1() { std::mem::forget(<rear_proto::lending::NoticeCause>::name(any_value::<rear_proto::lending::NoticeCause>())); }
fn lending_NoticeCause_name_2() { let _: fn(rear_proto::lending::NoticeCause) -> &'static str = <rear_proto::lending::NoticeCause>::name; }
const fn lending_NoticeCause_sentence_1() { std::mem::forget(<rear_proto::lending::NoticeCause>::sentence(any_value::<rear_proto::lending::NoticeCause>())); }
fn lending_NoticeCause_sentence_2() { let _: fn(rear_proto::lending::NoticeCause) -> &'static str = <rear_proto::lending::NoticeCause>::sentence; }
fn lending_NoticeCause_2() { implements!(rear_proto::lending::NoticeCause: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn lending_STANDBY_TIMEOUT_1() { let it = const { rear_proto::lending::STANDBY_TIMEOUT }; exactly!(it: kernel::Span); }
fn library_1() { use rear_proto::library; }
fn library_Blob_1() { match any_value::<rear_proto::library::Blob>() { rear_proto::library::Blob { digest, size } => { exactly!(digest: kernel::Digest, size: u64); let _ = rear_proto::library::Blob { digest, size }; } } }
fn library_Blob_2() { implements!(rear_proto::library::Blob: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn library_Change_1() {
    match any_value::<rear_proto::library::Change>() {
        rear_proto::library::Change::Released { item, release, may_pass_on } => { exactly!(item: rear_proto::library::ItemName, release: rear_proto::Signed<rear_proto::library::Release>, may_pass_on: bool); let _ = rear_proto::library::Change::Released { item, release, may_pass_on }; }
        rear_proto::library::Change::Withdrawn { item, revision, reason } => { exactly!(item: rear_proto::library::ItemName, revision: rear_proto::library::RevisionName, reason: String); let _ = rear_proto::library::Change::Withdrawn { item, revision, reason }; }
        rear_proto::library::Change::Gone { item, revision } => { exactly!(item: rear_proto::library::ItemName, revision: Option<rear_proto::library::RevisionName>); let _ = rear_proto::library::Change::Gone { item, revision }; }
    }
}
fn library_Change_2() { implements!(rear_proto::library::Change: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn library_FILES_1() { let it = const { rear_proto::library::FILES }; exactly!(it: &'static str); }
fn library_IMAGES_1() { let it = const { rear_proto::library::IMAGES }; exactly!(it: &'static str); }
fn library_ItemName_1() { match any_value::<rear_proto::library::ItemName>() { rear_proto::library::ItemName { .. } => {} } }
fn library_ItemName_2() { implements!(rear_proto::library::ItemName: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::convert::AsRef<str> + std::fmt::Debug + std::fmt::Display + std::str::FromStr<Err = rear_proto::Refusal>); }
fn library_JOB_INPUT_1() { let it = const { rear_proto::library::JOB_INPUT }; exactly!(it: &'static str); }
fn library_LibraryAnswer_1() {
    match any_value::<rear_proto::library::LibraryAnswer>() {
        rear_proto::library::LibraryAnswer::Changes { changes, next, more } => { exactly!(changes: Vec<rear_proto::library::Change>, next: rear_proto::library::Position, more: bool); let _ = rear_proto::library::LibraryAnswer::Changes { changes, next, more }; }
        rear_proto::library::LibraryAnswer::Blob(f0) => { exactly!(f0: u64); let _ = rear_proto::library::LibraryAnswer::Blob(f0); }
        rear_proto::library::LibraryAnswer::Refused(f0) => { exactly!(f0: rear_proto::Refusal); let _ = rear_proto::library::LibraryAnswer::Refused(f0); }
        rear_proto::library::LibraryAnswer::Proof(f0) => { exactly!(f0: kernel::Digest); let _ = rear_proto::library::LibraryAnswer::Proof(f0); }
        rear_proto::library::LibraryAnswer::Found(f0) => { exactly!(f0: kernel::Digest); let _ = rear_proto::library::LibraryAnswer::Found(f0); }
    }
}
fn library_LibraryAnswer_2() { implements!(rear_proto::library::LibraryAnswer: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn library_LibraryRequest_1() {
    match any_value::<rear_proto::library::LibraryRequest>() {
        rear_proto::library::LibraryRequest::Changes { after, pattern } => { exactly!(after: rear_proto::library::Position, pattern: String); let _ = rear_proto::library::LibraryRequest::Changes { after, pattern }; }
        rear_proto::library::LibraryRequest::Blob { item, digest, from, length } => { exactly!(item: rear_proto::library::ItemName, digest: kernel::Digest, from: u64, length: u64); let _ = rear_proto::library::LibraryRequest::Blob { item, digest, from, length }; }
        rear_proto::library::LibraryRequest::Proof { item, digest, nonce } => { exactly!(item: rear_proto::library::ItemName, digest: kernel::Digest, nonce: [u8; 32]); let _ = rear_proto::library::LibraryRequest::Proof { item, digest, nonce }; }
        rear_proto::library::LibraryRequest::Find(f0) => { exactly!(f0: rear_proto::library::Reference); let _ = rear_proto::library::LibraryRequest::Find(f0); }
        rear_proto::library::LibraryRequest::Federations(f0) => { exactly!(f0: Option<kernel::FederationId>); let _ = rear_proto::library::LibraryRequest::Federations(f0); }
    }
}
fn library_LibraryRequest_2() { implements!(rear_proto::library::LibraryRequest: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn library_MAX_BLOBS_1() { let it = const { rear_proto::library::MAX_BLOBS }; exactly!(it: usize); }
fn library_MAX_CHANGES_1() { let it = const { rear_proto::library::MAX_CHANGES }; exactly!(it: usize); }
fn library_MAX_PIECE_1() { let it = const { rear_proto::library::MAX_PIECE }; exactly!(it: u64); }
fn library_Position_1() { match any_value::<rear_proto::library::Position>() { rear_proto::library::Position { run, change } => { exactly!(run: u32, change: u64); let _ = rear_proto::library::Position { run, change }; } } }
fn library_Position_2() { implements!(rear_proto::library::Position: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn library_REGISTRY_1() { let it = const { rear_proto::library::REGISTRY }; exactly!(it: &'static str); }
fn library_Reference_1() { match any_value::<rear_proto::library::Reference>() { rear_proto::library::Reference { item, target } => { exactly!(item: rear_proto::library::ItemName, target: rear_proto::library::Target); let _ = rear_proto::library::Reference { item, target }; } } }
fn library_Reference_is_one_1() { let _: fn(&str) -> bool = <rear_proto::library::Reference>::is_one; }
const fn library_Reference_manifest_1() { std::mem::forget(<rear_proto::library::Reference>::manifest(any_value::<&rear_proto::library::Reference>())); }
fn library_Reference_manifest_2() { let _: fn(&rear_proto::library::Reference) -> Option<kernel::Digest> = <rear_proto::library::Reference>::manifest; }
fn library_Reference_2() { implements!(rear_proto::library::Reference: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display + std::str::FromStr<Err = rear_proto::Refusal>); }
fn library_Release_1() { match any_value::<rear_proto::library::Release>() { rear_proto::library::Release { domain, by, credentials, at, item, revision, blobs, licence, description, extensions } => { exactly!(domain: kernel::DomainKey, by: kernel::NodeId, credentials: rear_proto::membership::Credentials, at: kernel::Time, item: rear_proto::library::ItemName, revision: rear_proto::library::RevisionName, blobs: Vec<rear_proto::library::Blob>, licence: String, description: String, extensions: rear_proto::Extensions); let _ = rear_proto::library::Release { domain, by, credentials, at, item, revision, blobs, licence, description, extensions }; } } }
fn library_Release_manifest_1() { let _: fn(&rear_proto::library::Release) -> Option<kernel::Digest> = <rear_proto::library::Release>::manifest; }
fn library_Release_size_1() { let _: fn(&rear_proto::library::Release) -> u64 = <rear_proto::library::Release>::size; }
fn library_Release_verify_1() { let _: fn(&rear_proto::Signed<rear_proto::library::Release>) -> Result<(&rear_proto::library::Release, rear_proto::membership::Member), rear_proto::membership::CredentialsError> = <rear_proto::library::Release>::verify; }
fn library_Release_2() { implements!(rear_proto::library::Release: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn library_RevisionName_1() { match any_value::<rear_proto::library::RevisionName>() { rear_proto::library::RevisionName { .. } => {} } }
fn library_RevisionName_2() { implements!(rear_proto::library::RevisionName: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::convert::AsRef<str> + std::fmt::Debug + std::fmt::Display + std::str::FromStr<Err = rear_proto::Refusal>); }
fn library_Target_1() {
    match any_value::<rear_proto::library::Target>() {
        rear_proto::library::Target::Revision(f0) => { exactly!(f0: rear_proto::library::RevisionName); let _ = rear_proto::library::Target::Revision(f0); }
        rear_proto::library::Target::Manifest(f0) => { exactly!(f0: kernel::Digest); let _ = rear_proto::library::Target::Manifest(f0); }
    }
}
fn library_Target_2() { implements!(rear_proto::library::Target: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn library_proof_start_1() { let _: fn(&[u8; 32]) -> Vec<u8> = rear_proto::library::proof_start; }
fn limits_1() { use rear_proto::limits; }
fn limits_MAX_ADDRESSES_1() { let it = const { rear_proto::limits::MAX_ADDRESSES }; exactly!(it: usize); }
fn limits_MAX_ARGUMENT_1() { let it = const { rear_proto::limits::MAX_ARGUMENT }; exactly!(it: usize); }
fn limits_MAX_ARGUMENTS_1() { let it = const { rear_proto::limits::MAX_ARGUMENTS }; exactly!(it: usize); }
fn limits_MAX_ARGUMENTS_TOTAL_1() { let it = const { rear_proto::limits::MAX_ARGUMENTS_TOTAL }; exactly!(it: usize); }
fn limits_MAX_DEADLINE_1() { let it = const { rear_proto::limits::MAX_DEADLINE }; exactly!(it: kernel::Span); }
fn limits_MAX_DIGEST_1() { let it = const { rear_proto::limits::MAX_DIGEST }; exactly!(it: usize); }
fn limits_MAX_EXCLUDED_1() { let it = const { rear_proto::limits::MAX_EXCLUDED }; exactly!(it: usize); }
fn limits_MAX_EXTENSION_1() { let it = const { rear_proto::limits::MAX_EXTENSION }; exactly!(it: usize); }
fn limits_MAX_EXTENSIONS_1() { let it = const { rear_proto::limits::MAX_EXTENSIONS }; exactly!(it: usize); }
fn limits_MAX_GOVERNANCE_IDS_1() { let it = const { rear_proto::limits::MAX_GOVERNANCE_IDS }; exactly!(it: usize); }
fn limits_MAX_GOVERNANCE_MESSAGES_1() { let it = const { rear_proto::limits::MAX_GOVERNANCE_MESSAGES }; exactly!(it: usize); }
fn limits_MAX_GROUPS_1() { let it = const { rear_proto::limits::MAX_GROUPS }; exactly!(it: usize); }
fn limits_MAX_HAVE_1() { let it = const { rear_proto::limits::MAX_HAVE }; exactly!(it: usize); }
fn limits_MAX_HOPS_1() { let it = const { rear_proto::limits::MAX_HOPS }; exactly!(it: usize); }
fn limits_MAX_ISSUERS_1() { let it = const { rear_proto::limits::MAX_ISSUERS }; exactly!(it: usize); }
fn limits_MAX_KEEPALIVE_1() { let it = const { rear_proto::limits::MAX_KEEPALIVE }; exactly!(it: usize); }
fn limits_MAX_LABEL_1() { let it = const { rear_proto::limits::MAX_LABEL }; exactly!(it: usize); }
fn limits_MAX_LIFETIME_1() { let it = const { rear_proto::limits::MAX_LIFETIME }; exactly!(it: kernel::Span); }
fn limits_MAX_LINE_1() { let it = const { rear_proto::limits::MAX_LINE }; exactly!(it: usize); }
fn limits_MAX_LINES_1() { let it = const { rear_proto::limits::MAX_LINES }; exactly!(it: usize); }
fn limits_MAX_LIST_1() { let it = const { rear_proto::limits::MAX_LIST }; exactly!(it: u32); }
fn limits_MAX_MEMBERS_1() { let it = const { rear_proto::limits::MAX_MEMBERS }; exactly!(it: usize); }
fn limits_MAX_MINUTES_1() { let it = const { rear_proto::limits::MAX_MINUTES }; exactly!(it: usize); }
fn limits_MAX_MONEY_1() { let it = const { rear_proto::limits::MAX_MONEY }; exactly!(it: u64); }
fn limits_MAX_PARENTS_1() { let it = const { rear_proto::limits::MAX_PARENTS }; exactly!(it: usize); }
fn limits_MAX_PARTNERS_1() { let it = const { rear_proto::limits::MAX_PARTNERS }; exactly!(it: usize); }
fn limits_MAX_PEERS_1() { let it = const { rear_proto::limits::MAX_PEERS }; exactly!(it: usize); }
fn limits_MAX_PORTS_1() { let it = const { rear_proto::limits::MAX_PORTS }; exactly!(it: usize); }
fn limits_MAX_REVOKED_1() { let it = const { rear_proto::limits::MAX_REVOKED }; exactly!(it: usize); }
fn limits_MAX_SUPERNODES_1() { let it = const { rear_proto::limits::MAX_SUPERNODES }; exactly!(it: usize); }
fn limits_MAX_TEMPLATE_1() { let it = const { rear_proto::limits::MAX_TEMPLATE }; exactly!(it: usize); }
fn limits_MAX_TERM_1() { let it = const { rear_proto::limits::MAX_TERM }; exactly!(it: kernel::Span); }
fn limits_MAX_TEXT_1() { let it = const { rear_proto::limits::MAX_TEXT }; exactly!(it: usize); }
fn limits_MAX_WITHDRAWN_1() { let it = const { rear_proto::limits::MAX_WITHDRAWN }; exactly!(it: usize); }
fn limits_MAX_WORD_1() { let it = const { rear_proto::limits::MAX_WORD }; exactly!(it: usize); }
fn limits_MAX_WORDS_1() { let it = const { rear_proto::limits::MAX_WORDS }; exactly!(it: usize); }
fn limits_MAX_ZONES_1() { let it = const { rear_proto::limits::MAX_ZONES }; exactly!(it: usize); }
fn limits_domain_name_1() { let _: fn(&str) -> Result<(), rear_proto::Refusal> = rear_proto::limits::domain_name; }
fn limits_partner_name_1() { let _: fn(&str) -> Result<(), rear_proto::Refusal> = rear_proto::limits::partner_name; }
fn limits_port_name_1() { let _: fn(&str) -> Result<(), rear_proto::Refusal> = rear_proto::limits::port_name; }
fn limits_service_name_1() { let _: fn(&str) -> Result<(), rear_proto::Refusal> = rear_proto::limits::service_name; }
fn local_1() { use rear_proto::local; }
fn local_Bought_1() { let it: *mut rear_proto::local::Bought = any_value(); exactly!(it: *mut (rear_proto::local::BoughtContract)); }
fn local_BoughtContract_1() { match any_value::<rear_proto::local::BoughtContract>() { rear_proto::local::BoughtContract { id, allocation, seller, partition, price } => { exactly!(id: kernel::ContractId, allocation: kernel::AllocationId, seller: kernel::NodeId, partition: kernel::Resources, price: rear_proto::Rate); let _ = rear_proto::local::BoughtContract { id, allocation, seller, partition, price }; } } }
fn local_BoughtContract_2() { implements!(rear_proto::local::BoughtContract: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn local_Caller_1() {
    match any_value::<rear_proto::local::Caller>() {
        rear_proto::local::Caller::Member(f0) => { exactly!(f0: rear_proto::membership::Role); let _ = rear_proto::local::Caller::Member(f0); }
        rear_proto::local::Caller::Partner { domain, on } => { exactly!(domain: kernel::DomainKey, on: bool); let _ = rear_proto::local::Caller::Partner { domain, on }; }
        rear_proto::local::Caller::Visitor { domain } => { exactly!(domain: kernel::DomainKey); let _ = rear_proto::local::Caller::Visitor { domain }; }
        rear_proto::local::Caller::Stranger => {}
    }
}
fn local_Caller_2() { implements!(rear_proto::local::Caller: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug); }
fn local_Candidate_1() { match any_value::<rear_proto::local::Candidate>() { rear_proto::local::Candidate { flavour, seen, via } => { exactly!(flavour: rear_proto::Flavour, seen: kernel::Time, via: kernel::NodeId); let _ = rear_proto::local::Candidate { flavour, seen, via }; } } }
fn local_Candidate_2() { implements!(rear_proto::local::Candidate: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn local_DataPlace_1() {
    match any_value::<rear_proto::local::DataPlace>() {
        rear_proto::local::DataPlace::Local(f0) => { exactly!(f0: kernel::AllocationId); let _ = rear_proto::local::DataPlace::Local(f0); }
        rear_proto::local::DataPlace::Remote(f0) => { exactly!(f0: rear_proto::local::RemoteData); let _ = rear_proto::local::DataPlace::Remote(f0); }
    }
}
fn local_DataPlace_2() { implements!(rear_proto::local::DataPlace: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn local_DataTerms_1() { match any_value::<rear_proto::local::DataTerms>() { rear_proto::local::DataTerms { kept_for, is_there } => { exactly!(kept_for: kernel::Span, is_there: bool); let _ = rear_proto::local::DataTerms { kept_for, is_there }; } } }
fn local_DataTerms_2() { implements!(rear_proto::local::DataTerms: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn local_DomainSecret_1() { match any_value::<rear_proto::local::DomainSecret>() { rear_proto::local::DomainSecret(f0) => { exactly!(f0: [u8; 32]); let _ = rear_proto::local::DomainSecret(f0); } } }
fn local_DomainSecret_rename_1() { let _: fn(&rear_proto::local::DomainSecret, &str, &[&[u8]]) -> kernel::FlavourId = <rear_proto::local::DomainSecret>::rename; }
fn local_DomainSecret_2() { implements!(rear_proto::local::DomainSecret: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn local_FoundContract_1() { match any_value::<rear_proto::local::FoundContract>() { rear_proto::local::FoundContract { id, allocation, customer, partition, abroad, returns } => { exactly!(id: kernel::ContractId, allocation: kernel::AllocationId, customer: kernel::NodeId, partition: kernel::Resources, abroad: bool, returns: bool); let _ = rear_proto::local::FoundContract { id, allocation, customer, partition, abroad, returns }; } } }
fn local_FoundContract_2() { implements!(rear_proto::local::FoundContract: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn local_Keep_1() {
    match any_value::<rear_proto::local::Keep>() {
        rear_proto::local::Keep::Nothing => {}
        rear_proto::local::Keep::Data => {}
        rear_proto::local::Keep::All => {}
    }
}
fn local_Keep_2() { implements!(rear_proto::local::Keep: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug); }
fn local_LocalPort_1() {
    match any_value::<rear_proto::local::LocalPort>() {
        rear_proto::local::LocalPort::Free => {}
        rear_proto::local::LocalPort::Last(f0) => { exactly!(f0: u16); let _ = rear_proto::local::LocalPort::Last(f0); }
        rear_proto::local::LocalPort::Chosen(f0) => { exactly!(f0: u16); let _ = rear_proto::local::LocalPort::Chosen(f0); }
    }
}
fn local_LocalPort_2() { implements!(rear_proto::local::LocalPort: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn local_Lot_1() { let it: *mut rear_proto::local::Lot = any_value(); exactly!(it: *mut (rear_proto::local::QuotaOrder)); }
fn local_Me_1() { let it: *mut rear_proto::local::Me = any_value(); exactly!(it: *mut (rear_proto::local::NodeIdentity)); }
fn local_NextHop_1() { match any_value::<rear_proto::local::NextHop>() { rear_proto::local::NextHop { seller, flavour, margin, abroad } => { exactly!(seller: rear_proto::Party, flavour: kernel::FlavourId, margin: rear_proto::price::Margin, abroad: bool); let _ = rear_proto::local::NextHop { seller, flavour, margin, abroad }; } } }
fn local_NextHop_2() { implements!(rear_proto::local::NextHop: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn local_NodeIdentity_1() { match any_value::<rear_proto::local::NodeIdentity>() { rear_proto::local::NodeIdentity { signer, domain, role } => { exactly!(signer: rear_proto::Signer, domain: kernel::DomainKey, role: rear_proto::membership::Role); let _ = rear_proto::local::NodeIdentity { signer, domain, role }; } } }
fn local_NodeIdentity_2() { implements!(rear_proto::local::NodeIdentity: Clone + Send + Sync + Unpin + std::fmt::Debug); }
fn local_OfferQuery_1() {
    match any_value::<rear_proto::local::OfferQuery>() {
        rear_proto::local::OfferQuery::Matching(f0) => { exactly!(f0: rear_proto::Selector); let _ = rear_proto::local::OfferQuery::Matching(f0); }
        rear_proto::local::OfferQuery::Flavour(f0, f1) => { exactly!(f0: kernel::FlavourId, f1: Option<kernel::NodeId>); let _ = rear_proto::local::OfferQuery::Flavour(f0, f1); }
        rear_proto::local::OfferQuery::Origin(f0, f1) => { exactly!(f0: kernel::FlavourId, f1: rear_proto::Selector); let _ = rear_proto::local::OfferQuery::Origin(f0, f1); }
    }
}
fn local_OfferQuery_2() { implements!(rear_proto::local::OfferQuery: Clone + Send + Sync + Unpin + std::fmt::Debug); }
fn local_Onward_1() { let it: *mut rear_proto::local::Onward = any_value(); exactly!(it: *mut (rear_proto::local::NextHop)); }
fn local_OpenZone_1() { match any_value::<rear_proto::local::OpenZone>() { rear_proto::local::OpenZone { id, nodes, viewers, is_guarded } => { exactly!(id: rear_proto::operator::ZoneId, nodes: rear_proto::operator::Nodes, viewers: std::collections::BTreeMap<kernel::DomainKey, rear_proto::local::ZoneTerms>, is_guarded: bool); let _ = rear_proto::local::OpenZone { id, nodes, viewers, is_guarded }; } } }
fn local_OpenZone_2() { implements!(rear_proto::local::OpenZone: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn local_OrderPlan_1() { match any_value::<rear_proto::local::OrderPlan>() { rear_proto::local::OrderPlan { key, seller, flavour, epoch, partition, mode, term, renewal, away, channel, renew, activate_within, ceiling } => { exactly!(key: kernel::Key, seller: rear_proto::Party, flavour: kernel::FlavourId, epoch: rear_proto::Epoch, partition: kernel::Resources, mode: rear_proto::Mode, term: kernel::Span, renewal: kernel::Span, away: kernel::Span, channel: Option<kernel::Key>, renew: bool, activate_within: Option<kernel::Span>, ceiling: rear_proto::Rate); let _ = rear_proto::local::OrderPlan { key, seller, flavour, epoch, partition, mode, term, renewal, away, channel, renew, activate_within, ceiling }; } } }
fn local_OrderPlan_2() { implements!(rear_proto::local::OrderPlan: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn local_OrderRoute_1() {
    match any_value::<rear_proto::local::OrderRoute>() {
        rear_proto::local::OrderRoute::Here(f0) => { exactly!(f0: kernel::FlavourId); let _ = rear_proto::local::OrderRoute::Here(f0); }
        rear_proto::local::OrderRoute::Onward(f0) => { exactly!(f0: Box<rear_proto::local::NextHop>); let _ = rear_proto::local::OrderRoute::Onward(f0); }
    }
}
fn local_OrderRoute_2() { implements!(rear_proto::local::OrderRoute: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn local_Outcome_1() { let it: *mut rear_proto::local::Outcome = any_value(); exactly!(it: *mut (rear_proto::local::PeerOutcome)); }
fn local_Partner_1() { match any_value::<rear_proto::local::Partner>() { rear_proto::local::Partner { domain, name, on, supernodes } => { exactly!(domain: rear_proto::flavour::Domain, name: String, on: bool, supernodes: Vec<kernel::NodeId>); let _ = rear_proto::local::Partner { domain, name, on, supernodes }; } } }
fn local_Partner_2() { implements!(rear_proto::local::Partner: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug); }
fn local_PathNews_1() {
    match any_value::<rear_proto::local::PathNews>() {
        rear_proto::local::PathNews::Connected { from } => { exactly!(from: String); let _ = rear_proto::local::PathNews::Connected { from }; }
        rear_proto::local::PathNews::Punched => {}
        rear_proto::local::PathNews::Disconnected => {}
        rear_proto::local::PathNews::Unreachable => {}
        rear_proto::local::PathNews::Tested { failed } => { exactly!(failed: Vec<String>); let _ = rear_proto::local::PathNews::Tested { failed }; }
    }
}
fn local_PathNews_2() { implements!(rear_proto::local::PathNews: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn local_PeerOutcome_1() {
    match any_value::<rear_proto::local::PeerOutcome>() {
        rear_proto::local::PeerOutcome::Kept => {}
        rear_proto::local::PeerOutcome::Failed => {}
        rear_proto::local::PeerOutcome::Answered => {}
        rear_proto::local::PeerOutcome::Silent => {}
    }
}
fn local_PeerOutcome_2() { implements!(rear_proto::local::PeerOutcome: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn local_Pick_1() { let it: *mut rear_proto::local::Pick = any_value(); exactly!(it: *mut (rear_proto::local::OfferQuery)); }
fn local_Placement_1() {
    match any_value::<rear_proto::local::Placement>() {
        rear_proto::local::Placement::Local(f0) => { exactly!(f0: kernel::AllocationId); let _ = rear_proto::local::Placement::Local(f0); }
        rear_proto::local::Placement::Remote(f0) => { exactly!(f0: kernel::ContractId); let _ = rear_proto::local::Placement::Remote(f0); }
    }
}
fn local_Placement_2() { implements!(rear_proto::local::Placement: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn local_QuotaOrder_1() { match any_value::<rear_proto::local::QuotaOrder>() { rear_proto::local::QuotaOrder { partner, zone, partition, free } => { exactly!(partner: kernel::DomainKey, zone: rear_proto::operator::ZoneId, partition: kernel::Resources, free: Option<kernel::Resources>); let _ = rear_proto::local::QuotaOrder { partner, zone, partition, free }; } } }
fn local_QuotaOrder_2() { implements!(rear_proto::local::QuotaOrder: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn local_Realm_1() {
    match any_value::<rear_proto::local::Realm>() {
        rear_proto::local::Realm::Own => {}
        rear_proto::local::Realm::Partner(f0) => { exactly!(f0: kernel::DomainKey); let _ = rear_proto::local::Realm::Partner(f0); }
        rear_proto::local::Realm::Catalogue => {}
    }
}
fn local_Realm_2() { implements!(rear_proto::local::Realm: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug); }
fn local_RemoteData_1() { match any_value::<rear_proto::local::RemoteData>() { rear_proto::local::RemoteData { origin, channel } => { exactly!(origin: kernel::FlavourId, channel: kernel::Key); let _ = rear_proto::local::RemoteData { origin, channel }; } } }
fn local_RemoteData_2() { implements!(rear_proto::local::RemoteData: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn local_Seat_1() { let it: *mut rear_proto::local::Seat = any_value(); exactly!(it: *mut (rear_proto::local::ZoneTerms)); }
fn local_Side_1() {
    match any_value::<rear_proto::local::Side>() {
        rear_proto::local::Side::Consumer => {}
        rear_proto::local::Side::Provider => {}
    }
}
const fn local_Side_name_1() { std::mem::forget(<rear_proto::local::Side>::name(any_value::<rear_proto::local::Side>())); }
fn local_Side_name_2() { let _: fn(rear_proto::local::Side) -> &'static str = <rear_proto::local::Side>::name; }
fn local_Side_2() { implements!(rear_proto::local::Side: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn local_SignedContract_1() { let it: *mut rear_proto::local::SignedContract = any_value(); exactly!(it: *mut (rear_proto::local::FoundContract)); }
fn local_ToContract_1() {
    match any_value::<rear_proto::local::ToContract>() {
        rear_proto::local::ToContract::Start { request, wish, trace } => { exactly!(request: kernel::RequestId, wish: Box<rear_proto::local::OrderPlan>, trace: rear_proto::Trace); let _ = rear_proto::local::ToContract::Start { request, wish, trace }; }
        rear_proto::local::ToContract::Purchase { request, key, trace } => { exactly!(request: kernel::RequestId, key: kernel::Key, trace: rear_proto::Trace); let _ = rear_proto::local::ToContract::Purchase { request, key, trace }; }
        rear_proto::local::ToContract::End { key, reason } => { exactly!(key: kernel::Key, reason: rear_proto::message::EndReason); let _ = rear_proto::local::ToContract::End { key, reason }; }
        rear_proto::local::ToContract::Granted { allocation, price, epoch } => { exactly!(allocation: kernel::AllocationId, price: rear_proto::Rate, epoch: rear_proto::Epoch); let _ = rear_proto::local::ToContract::Granted { allocation, price, epoch }; }
        rear_proto::local::ToContract::Denied { allocation, refusal } => { exactly!(allocation: kernel::AllocationId, refusal: rear_proto::Refusal); let _ = rear_proto::local::ToContract::Denied { allocation, refusal }; }
        rear_proto::local::ToContract::Evict { allocation } => { exactly!(allocation: kernel::AllocationId); let _ = rear_proto::local::ToContract::Evict { allocation }; }
        rear_proto::local::ToContract::Freed { allocation } => { exactly!(allocation: kernel::AllocationId); let _ = rear_proto::local::ToContract::Freed { allocation }; }
        rear_proto::local::ToContract::Resolved { allocation, route } => { exactly!(allocation: kernel::AllocationId, route: Result<rear_proto::local::OrderRoute, rear_proto::Refusal>); let _ = rear_proto::local::ToContract::Resolved { allocation, route }; }
        rear_proto::local::ToContract::LookUp { inquiry, contract, customer, trace } => { exactly!(inquiry: u64, contract: kernel::ContractId, customer: kernel::NodeId, trace: rear_proto::Trace); let _ = rear_proto::local::ToContract::LookUp { inquiry, contract, customer, trace }; }
        rear_proto::local::ToContract::Activated { contract } => { exactly!(contract: kernel::ContractId); let _ = rear_proto::local::ToContract::Activated { contract }; }
        rear_proto::local::ToContract::PeerUp { node } => { exactly!(node: kernel::NodeId); let _ = rear_proto::local::ToContract::PeerUp { node }; }
        rear_proto::local::ToContract::MemberGone { node } => { exactly!(node: kernel::NodeId); let _ = rear_proto::local::ToContract::MemberGone { node }; }
        rear_proto::local::ToContract::Partners(f0) => { exactly!(f0: std::sync::Arc<[rear_proto::local::Partner]>); let _ = rear_proto::local::ToContract::Partners(f0); }
        rear_proto::local::ToContract::Credentials(f0) => { exactly!(f0: Box<rear_proto::membership::Credentials>); let _ = rear_proto::local::ToContract::Credentials(f0); }
    }
}
fn local_ToContract_2() { implements!(rear_proto::local::ToContract: Clone + Send + Sync + Unpin + std::fmt::Debug); }
fn local_ToDiscovery_1() {
    match any_value::<rear_proto::local::ToDiscovery>() {
        rear_proto::local::ToDiscovery::OwnChanged(f0) => { exactly!(f0: Box<rear_proto::Flavour>); let _ = rear_proto::local::ToDiscovery::OwnChanged(f0); }
        rear_proto::local::ToDiscovery::OwnGone(f0) => { exactly!(f0: kernel::FlavourId); let _ = rear_proto::local::ToDiscovery::OwnGone(f0); }
        rear_proto::local::ToDiscovery::Find { request, pick, k, max_age } => { exactly!(request: kernel::RequestId, pick: rear_proto::local::OfferQuery, k: usize, max_age: kernel::Span); let _ = rear_proto::local::ToDiscovery::Find { request, pick, k, max_age }; }
        rear_proto::local::ToDiscovery::Discover { request, selector, ceiling, k, exclude, trace } => { exactly!(request: kernel::RequestId, selector: rear_proto::Selector, ceiling: Option<rear_proto::Rate>, k: usize, exclude: Vec<kernel::FlavourId>, trace: rear_proto::Trace); let _ = rear_proto::local::ToDiscovery::Discover { request, selector, ceiling, k, exclude, trace }; }
        rear_proto::local::ToDiscovery::Resolve { allocation, flavour, partition, caller } => { exactly!(allocation: kernel::AllocationId, flavour: kernel::FlavourId, partition: kernel::Resources, caller: rear_proto::local::Caller); let _ = rear_proto::local::ToDiscovery::Resolve { allocation, flavour, partition, caller }; }
        rear_proto::local::ToDiscovery::Path { node, news } => { exactly!(node: kernel::NodeId, news: rear_proto::local::PathNews); let _ = rear_proto::local::ToDiscovery::Path { node, news }; }
        rear_proto::local::ToDiscovery::EndpointUp { party, role, realm } => { exactly!(party: rear_proto::Party, role: rear_proto::membership::Role, realm: rear_proto::local::Realm); let _ = rear_proto::local::ToDiscovery::EndpointUp { party, role, realm }; }
        rear_proto::local::ToDiscovery::EndpointDown { node } => { exactly!(node: kernel::NodeId); let _ = rear_proto::local::ToDiscovery::EndpointDown { node }; }
        rear_proto::local::ToDiscovery::EndpointGone { node } => { exactly!(node: kernel::NodeId); let _ = rear_proto::local::ToDiscovery::EndpointGone { node }; }
        rear_proto::local::ToDiscovery::Partners(f0) => { exactly!(f0: std::sync::Arc<[rear_proto::local::Partner]>); let _ = rear_proto::local::ToDiscovery::Partners(f0); }
        rear_proto::local::ToDiscovery::Zones(f0) => { exactly!(f0: std::sync::Arc<[rear_proto::local::OpenZone]>); let _ = rear_proto::local::ToDiscovery::Zones(f0); }
        rear_proto::local::ToDiscovery::Secret(f0) => { exactly!(f0: rear_proto::local::DomainSecret); let _ = rear_proto::local::ToDiscovery::Secret(f0); }
    }
}
fn local_ToDiscovery_2() { implements!(rear_proto::local::ToDiscovery: Clone + Send + Sync + Unpin + std::fmt::Debug); }
fn local_ToFederation_1() {
    match any_value::<rear_proto::local::ToFederation>() {
        rear_proto::local::ToFederation::TakeQuota { order, quota_order, route } => { exactly!(order: kernel::AllocationId, quota_order: Box<rear_proto::local::QuotaOrder>, route: Result<rear_proto::local::OrderRoute, rear_proto::Refusal>); let _ = rear_proto::local::ToFederation::TakeQuota { order, quota_order, route }; }
        rear_proto::local::ToFederation::ContractMade { order, contract } => { exactly!(order: kernel::AllocationId, contract: kernel::ContractId); let _ = rear_proto::local::ToFederation::ContractMade { order, contract }; }
        rear_proto::local::ToFederation::ReturnQuota { order } => { exactly!(order: kernel::AllocationId); let _ = rear_proto::local::ToFederation::ReturnQuota { order }; }
    }
}
fn local_ToFederation_2() { implements!(rear_proto::local::ToFederation: Clone + Send + Sync + Unpin + std::fmt::Debug); }
fn local_ToNetwork_1() {
    match any_value::<rear_proto::local::ToNetwork>() {
        rear_proto::local::ToNetwork::Deploy { contract, side, peer, key, remote_key, trace } => { exactly!(contract: kernel::ContractId, side: rear_proto::local::Side, peer: rear_proto::Party, key: kernel::Key, remote_key: [u8; 32], trace: rear_proto::Trace); let _ = rear_proto::local::ToNetwork::Deploy { contract, side, peer, key, remote_key, trace }; }
        rear_proto::local::ToNetwork::Join { front, buyer, back, seller, trace } => { exactly!(front: kernel::ContractId, buyer: rear_proto::Party, back: kernel::ContractId, seller: rear_proto::Party, trace: rear_proto::Trace); let _ = rear_proto::local::ToNetwork::Join { front, buyer, back, seller, trace }; }
        rear_proto::local::ToNetwork::Closed { contract } => { exactly!(contract: kernel::ContractId); let _ = rear_proto::local::ToNetwork::Closed { contract }; }
        rear_proto::local::ToNetwork::Send { id, contract, message, deadline } => { exactly!(id: u64, contract: kernel::ContractId, message: Box<rear_proto::fabric::FabricRequestMessage>, deadline: kernel::Span); let _ = rear_proto::local::ToNetwork::Send { id, contract, message, deadline }; }
        rear_proto::local::ToNetwork::SendComponent { id, contract, digest } => { exactly!(id: u64, contract: kernel::ContractId, digest: kernel::Digest); let _ = rear_proto::local::ToNetwork::SendComponent { id, contract, digest }; }
    }
}
fn local_ToNetwork_2() { implements!(rear_proto::local::ToNetwork: Clone + Send + Sync + Unpin + std::fmt::Debug); }
fn local_ToOrchestrator_1() {
    match any_value::<rear_proto::local::ToOrchestrator>() {
        rear_proto::local::ToOrchestrator::LookedUp { request, local } => { exactly!(request: kernel::RequestId, local: Option<kernel::AllocationId>); let _ = rear_proto::local::ToOrchestrator::LookedUp { request, local }; }
        rear_proto::local::ToOrchestrator::Held { request } => { exactly!(request: kernel::RequestId); let _ = rear_proto::local::ToOrchestrator::Held { request }; }
        rear_proto::local::ToOrchestrator::Ready { request, contract, provider, price, place, data } => { exactly!(request: kernel::RequestId, contract: kernel::ContractId, provider: kernel::NodeId, price: rear_proto::Rate, place: Option<rear_proto::local::DataPlace>, data: Option<rear_proto::local::DataTerms>); let _ = rear_proto::local::ToOrchestrator::Ready { request, contract, provider, price, place, data }; }
        rear_proto::local::ToOrchestrator::Failed { request, refusal } => { exactly!(request: kernel::RequestId, refusal: rear_proto::Refusal); let _ = rear_proto::local::ToOrchestrator::Failed { request, refusal }; }
        rear_proto::local::ToOrchestrator::Ended { request, reason, text } => { exactly!(request: kernel::RequestId, reason: rear_proto::message::EndReason, text: String); let _ = rear_proto::local::ToOrchestrator::Ended { request, reason, text }; }
        rear_proto::local::ToOrchestrator::Silent { request, lasts } => { exactly!(request: kernel::RequestId, lasts: kernel::Span); let _ = rear_proto::local::ToOrchestrator::Silent { request, lasts }; }
        rear_proto::local::ToOrchestrator::Heard { request } => { exactly!(request: kernel::RequestId); let _ = rear_proto::local::ToOrchestrator::Heard { request }; }
        rear_proto::local::ToOrchestrator::Released { request } => { exactly!(request: kernel::RequestId); let _ = rear_proto::local::ToOrchestrator::Released { request }; }
        rear_proto::local::ToOrchestrator::Status { request, status } => { exactly!(request: kernel::RequestId, status: rear_proto::workload::Status); let _ = rear_proto::local::ToOrchestrator::Status { request, status }; }
        rear_proto::local::ToOrchestrator::LastLines { request, lines } => { exactly!(request: kernel::RequestId, lines: Vec<rear_proto::workload::LogLine>); let _ = rear_proto::local::ToOrchestrator::LastLines { request, lines }; }
        rear_proto::local::ToOrchestrator::Undeployed { request, is_confirmed } => { exactly!(request: kernel::RequestId, is_confirmed: bool); let _ = rear_proto::local::ToOrchestrator::Undeployed { request, is_confirmed }; }
        rear_proto::local::ToOrchestrator::Exposed { request, port, url } => { exactly!(request: kernel::RequestId, port: String, url: String); let _ = rear_proto::local::ToOrchestrator::Exposed { request, port, url }; }
    }
}
fn local_ToOrchestrator_2() { implements!(rear_proto::local::ToOrchestrator: Clone + Send + Sync + Unpin + std::fmt::Debug); }
fn local_ToRear_1() {
    match any_value::<rear_proto::local::ToRear>() {
        rear_proto::local::ToRear::LookUp { request, selector, data, origin, trace } => { exactly!(request: kernel::RequestId, selector: rear_proto::Selector, data: Option<kernel::AllocationId>, origin: kernel::Key, trace: rear_proto::Trace); let _ = rear_proto::local::ToRear::LookUp { request, selector, data, origin, trace }; }
        rear_proto::local::ToRear::Acquire { request, selector, mode, term, away, data, ceiling, origin, trace } => { exactly!(request: kernel::RequestId, selector: rear_proto::Selector, mode: rear_proto::Mode, term: kernel::Span, away: kernel::Span, data: Option<rear_proto::local::RemoteData>, ceiling: Option<rear_proto::Rate>, origin: kernel::Key, trace: rear_proto::Trace); let _ = rear_proto::local::ToRear::Acquire { request, selector, mode, term, away, data, ceiling, origin, trace }; }
        rear_proto::local::ToRear::Use { request, contract, trace } => { exactly!(request: kernel::RequestId, contract: kernel::ContractId, trace: rear_proto::Trace); let _ = rear_proto::local::ToRear::Use { request, contract, trace }; }
        rear_proto::local::ToRear::Adopt { request, on, origin } => { exactly!(request: kernel::RequestId, on: rear_proto::local::Placement, origin: kernel::Key); let _ = rear_proto::local::ToRear::Adopt { request, on, origin }; }
        rear_proto::local::ToRear::Purchase { request } => { exactly!(request: kernel::RequestId); let _ = rear_proto::local::ToRear::Purchase { request }; }
        rear_proto::local::ToRear::Avoid { request } => { exactly!(request: kernel::RequestId); let _ = rear_proto::local::ToRear::Avoid { request }; }
        rear_proto::local::ToRear::Release { request } => { exactly!(request: kernel::RequestId); let _ = rear_proto::local::ToRear::Release { request }; }
        rear_proto::local::ToRear::GiveUp { request } => { exactly!(request: kernel::RequestId); let _ = rear_proto::local::ToRear::GiveUp { request }; }
        rear_proto::local::ToRear::Found { request, candidates } => { exactly!(request: kernel::RequestId, candidates: Vec<rear_proto::local::Candidate>); let _ = rear_proto::local::ToRear::Found { request, candidates }; }
        rear_proto::local::ToRear::Discovered { request, partial, silent } => { exactly!(request: kernel::RequestId, partial: bool, silent: u32); let _ = rear_proto::local::ToRear::Discovered { request, partial, silent }; }
        rear_proto::local::ToRear::PeerObserved { peer, outcome } => { exactly!(peer: kernel::NodeId, outcome: rear_proto::local::PeerOutcome); let _ = rear_proto::local::ToRear::PeerObserved { peer, outcome }; }
        rear_proto::local::ToRear::Reserve { allocation, buyer, flavour, partition, ceiling, returns, trace } => { exactly!(allocation: kernel::AllocationId, buyer: kernel::NodeId, flavour: kernel::FlavourId, partition: kernel::Resources, ceiling: rear_proto::Rate, returns: bool, trace: rear_proto::Trace); let _ = rear_proto::local::ToRear::Reserve { allocation, buyer, flavour, partition, ceiling, returns, trace }; }
        rear_proto::local::ToRear::Bind { allocation, contract } => { exactly!(allocation: kernel::AllocationId, contract: kernel::ContractId); let _ = rear_proto::local::ToRear::Bind { allocation, contract }; }
        rear_proto::local::ToRear::Close { allocation, reason } => { exactly!(allocation: kernel::AllocationId, reason: rear_proto::message::EndReason); let _ = rear_proto::local::ToRear::Close { allocation, reason }; }
        rear_proto::local::ToRear::Forward { allocation, buyer, seller, resources } => { exactly!(allocation: kernel::AllocationId, buyer: kernel::NodeId, seller: kernel::NodeId, resources: kernel::Resources); let _ = rear_proto::local::ToRear::Forward { allocation, buyer, seller, resources }; }
        rear_proto::local::ToRear::Forwarding { allocation } => { exactly!(allocation: kernel::AllocationId); let _ = rear_proto::local::ToRear::Forwarding { allocation }; }
        rear_proto::local::ToRear::Held { request, key, price, purchase_within } => { exactly!(request: kernel::RequestId, key: kernel::Key, price: rear_proto::Rate, purchase_within: kernel::Span); let _ = rear_proto::local::ToRear::Held { request, key, price, purchase_within }; }
        rear_proto::local::ToRear::Signed { request, key, contract, trace } => { exactly!(request: kernel::RequestId, key: kernel::Key, contract: rear_proto::local::BoughtContract, trace: rear_proto::Trace); let _ = rear_proto::local::ToRear::Signed { request, key, contract, trace }; }
        rear_proto::local::ToRear::Refused { request, key, refusal } => { exactly!(request: kernel::RequestId, key: kernel::Key, refusal: rear_proto::Refusal); let _ = rear_proto::local::ToRear::Refused { request, key, refusal }; }
        rear_proto::local::ToRear::Ended { key, allocation, reason } => { exactly!(key: kernel::Key, allocation: kernel::AllocationId, reason: rear_proto::message::EndReason); let _ = rear_proto::local::ToRear::Ended { key, allocation, reason }; }
        rear_proto::local::ToRear::NotRenewed { key, refusal } => { exactly!(key: kernel::Key, refusal: rear_proto::Refusal); let _ = rear_proto::local::ToRear::NotRenewed { key, refusal }; }
        rear_proto::local::ToRear::Restored { key, contract } => { exactly!(key: kernel::Key, contract: rear_proto::local::BoughtContract); let _ = rear_proto::local::ToRear::Restored { key, contract }; }
        rear_proto::local::ToRear::Silent { allocation, lasts } => { exactly!(allocation: kernel::AllocationId, lasts: kernel::Span); let _ = rear_proto::local::ToRear::Silent { allocation, lasts }; }
        rear_proto::local::ToRear::Heard { allocation } => { exactly!(allocation: kernel::AllocationId); let _ = rear_proto::local::ToRear::Heard { allocation }; }
        rear_proto::local::ToRear::Peered { allocation, data, trace } => { exactly!(allocation: kernel::AllocationId, data: Option<rear_proto::local::DataTerms>, trace: rear_proto::Trace); let _ = rear_proto::local::ToRear::Peered { allocation, data, trace }; }
        rear_proto::local::ToRear::Unpeered { allocation, refusal } => { exactly!(allocation: kernel::AllocationId, refusal: rear_proto::Refusal); let _ = rear_proto::local::ToRear::Unpeered { allocation, refusal }; }
        rear_proto::local::ToRear::Cleared { allocation, left } => { exactly!(allocation: kernel::AllocationId, left: Option<u64>); let _ = rear_proto::local::ToRear::Cleared { allocation, left }; }
        rear_proto::local::ToRear::Idle { allocation } => { exactly!(allocation: kernel::AllocationId); let _ = rear_proto::local::ToRear::Idle { allocation }; }
        rear_proto::local::ToRear::MemberGone { node, removed } => { exactly!(node: kernel::NodeId, removed: bool); let _ = rear_proto::local::ToRear::MemberGone { node, removed }; }
    }
}
fn local_ToRear_2() { implements!(rear_proto::local::ToRear: Clone + Send + Sync + Unpin + std::fmt::Debug); }
fn local_ToVfabric_1() {
    match any_value::<rear_proto::local::ToVfabric>() {
        rear_proto::local::ToVfabric::Peer { allocation, contract, provider, trace } => { exactly!(allocation: kernel::AllocationId, contract: kernel::ContractId, provider: kernel::NodeId, trace: rear_proto::Trace); let _ = rear_proto::local::ToVfabric::Peer { allocation, contract, provider, trace }; }
        rear_proto::local::ToVfabric::PeerAgain { allocation, contract, provider } => { exactly!(allocation: kernel::AllocationId, contract: kernel::ContractId, provider: kernel::NodeId); let _ = rear_proto::local::ToVfabric::PeerAgain { allocation, contract, provider }; }
        rear_proto::local::ToVfabric::Activated { allocation, kept_for, trace } => { exactly!(allocation: kernel::AllocationId, kept_for: kernel::Span, trace: rear_proto::Trace); let _ = rear_proto::local::ToVfabric::Activated { allocation, kept_for, trace }; }
        rear_proto::local::ToVfabric::Clear { allocation, keep } => { exactly!(allocation: kernel::AllocationId, keep: rear_proto::local::Keep); let _ = rear_proto::local::ToVfabric::Clear { allocation, keep }; }
        rear_proto::local::ToVfabric::LookedUp { inquiry, found, trace } => { exactly!(inquiry: u64, found: Option<rear_proto::local::FoundContract>, trace: rear_proto::Trace); let _ = rear_proto::local::ToVfabric::LookedUp { inquiry, found, trace }; }
        rear_proto::local::ToVfabric::Restored { contract, customer } => { exactly!(contract: kernel::ContractId, customer: kernel::NodeId); let _ = rear_proto::local::ToVfabric::Restored { contract, customer }; }
        rear_proto::local::ToVfabric::Closed { contract } => { exactly!(contract: kernel::ContractId); let _ = rear_proto::local::ToVfabric::Closed { contract }; }
        rear_proto::local::ToVfabric::GiveUp { request, reason } => { exactly!(request: kernel::RequestId, reason: runtime::Reason); let _ = rear_proto::local::ToVfabric::GiveUp { request, reason }; }
        rear_proto::local::ToVfabric::Expose { request, ports } => { exactly!(request: kernel::RequestId, ports: Vec<String>); let _ = rear_proto::local::ToVfabric::Expose { request, ports }; }
        rear_proto::local::ToVfabric::Deploy { request, on, workload } => { exactly!(request: kernel::RequestId, on: rear_proto::local::Placement, workload: Box<rear_proto::workload::Workload>); let _ = rear_proto::local::ToVfabric::Deploy { request, on, workload }; }
        rear_proto::local::ToVfabric::Undeploy { request, on, workload, keep } => { exactly!(request: kernel::RequestId, on: rear_proto::local::Placement, workload: String, keep: rear_proto::local::Keep); let _ = rear_proto::local::ToVfabric::Undeploy { request, on, workload, keep }; }
        rear_proto::local::ToVfabric::Received { ticket, contract, peer, message, trace } => { exactly!(ticket: kernel::Ticket, contract: kernel::ContractId, peer: kernel::NodeId, message: Box<rear_proto::fabric::FabricRequestMessage>, trace: rear_proto::Trace); let _ = rear_proto::local::ToVfabric::Received { ticket, contract, peer, message, trace }; }
        rear_proto::local::ToVfabric::Response { id, response } => { exactly!(id: u64, response: Result<rear_proto::fabric::FabricResponseMessage, rear_proto::Refusal>); let _ = rear_proto::local::ToVfabric::Response { id, response }; }
        rear_proto::local::ToVfabric::PeerUp { node } => { exactly!(node: kernel::NodeId); let _ = rear_proto::local::ToVfabric::PeerUp { node }; }
    }
}
fn local_ToVfabric_2() { implements!(rear_proto::local::ToVfabric: Clone + Send + Sync + Unpin + std::fmt::Debug); }
fn local_Way_1() { let it: *mut rear_proto::local::Way = any_value(); exactly!(it: *mut (rear_proto::local::OrderRoute)); }
fn local_Wish_1() { let it: *mut rear_proto::local::Wish = any_value(); exactly!(it: *mut (rear_proto::local::OrderPlan)); }
fn local_ZoneTerms_1() { match any_value::<rear_proto::local::ZoneTerms>() { rear_proto::local::ZoneTerms { supernode, left, guaranteed_left } => { exactly!(supernode: Option<rear_proto::Party>, left: kernel::Resources, guaranteed_left: kernel::Resources); let _ = rear_proto::local::ZoneTerms { supernode, left, guaranteed_left }; } } }
fn local_ZoneTerms_2() { implements!(rear_proto::local::ZoneTerms: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn membership_1() { use rear_proto::membership; }
fn membership_Certificate_1() { match any_value::<rear_proto::membership::Certificate>() { rear_proto::membership::Certificate { domain, node, role, issuer, issued, expires, extensions } => { exactly!(domain: kernel::DomainKey, node: kernel::NodeId, role: rear_proto::membership::Role, issuer: kernel::NodeId, issued: kernel::Time, expires: kernel::Time, extensions: rear_proto::Extensions); let _ = rear_proto::membership::Certificate { domain, node, role, issuer, issued, expires, extensions }; } } }
fn membership_Certificate_2() { implements!(rear_proto::membership::Certificate: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn membership_Credentials_1() { match any_value::<rear_proto::membership::Credentials>() { rear_proto::membership::Credentials { list, certificate } => { exactly!(list: rear_proto::Signed<rear_proto::membership::IssuerList>, certificate: rear_proto::Signed<rear_proto::membership::Certificate>); let _ = rear_proto::membership::Credentials { list, certificate }; } } }
fn membership_Credentials_verify_1() { let _: fn(&rear_proto::membership::Credentials, &kernel::DomainKey, &kernel::NodeId, kernel::Time) -> Result<rear_proto::membership::Member, rear_proto::membership::CredentialsError> = <rear_proto::membership::Credentials>::verify; }
fn membership_Credentials_2() { implements!(rear_proto::membership::Credentials: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn membership_CredentialsError_1() {
    match any_value::<rear_proto::membership::CredentialsError>() {
        rear_proto::membership::CredentialsError::Signature(f0) => { exactly!(f0: rear_proto::SignatureError); let _ = rear_proto::membership::CredentialsError::Signature(f0); }
        rear_proto::membership::CredentialsError::OtherNode(f0) => { exactly!(f0: kernel::NodeId); let _ = rear_proto::membership::CredentialsError::OtherNode(f0); }
        rear_proto::membership::CredentialsError::OtherDomain(f0) => { exactly!(f0: kernel::DomainKey); let _ = rear_proto::membership::CredentialsError::OtherDomain(f0); }
        rear_proto::membership::CredentialsError::NotAnIssuer(f0) => { exactly!(f0: kernel::NodeId); let _ = rear_proto::membership::CredentialsError::NotAnIssuer(f0); }
        rear_proto::membership::CredentialsError::Expired(f0) => { exactly!(f0: &'static str); let _ = rear_proto::membership::CredentialsError::Expired(f0); }
    }
}
fn membership_CredentialsError_2() { implements!(rear_proto::membership::CredentialsError: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display); }
fn membership_Descriptor_1() { match any_value::<rear_proto::membership::Descriptor>() { rear_proto::membership::Descriptor { domain, list, sequence, issuer, supernodes, revoked, expires, extensions } => { exactly!(domain: kernel::DomainKey, list: u64, sequence: u64, issuer: kernel::NodeId, supernodes: Vec<rear_proto::Party>, revoked: Vec<rear_proto::membership::Revocation>, expires: kernel::Time, extensions: rear_proto::Extensions); let _ = rear_proto::membership::Descriptor { domain, list, sequence, issuer, supernodes, revoked, expires, extensions }; } } }
fn membership_Descriptor_2() { implements!(rear_proto::membership::Descriptor: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn membership_IssuerList_1() { match any_value::<rear_proto::membership::IssuerList>() { rear_proto::membership::IssuerList { domain, number, issuers, expires, extensions } => { exactly!(domain: rear_proto::flavour::Domain, number: u64, issuers: Vec<kernel::NodeId>, expires: kernel::Time, extensions: rear_proto::Extensions); let _ = rear_proto::membership::IssuerList { domain, number, issuers, expires, extensions }; } } }
fn membership_IssuerList_2() { implements!(rear_proto::membership::IssuerList: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn membership_Member_1() { match any_value::<rear_proto::membership::Member>() { rear_proto::membership::Member { domain, node, role, expires } => { exactly!(domain: rear_proto::flavour::Domain, node: kernel::NodeId, role: rear_proto::membership::Role, expires: kernel::Time); let _ = rear_proto::membership::Member { domain, node, role, expires }; } } }
fn membership_Member_2() { implements!(rear_proto::membership::Member: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn membership_ParseTokenError_1() { match any_value::<rear_proto::membership::ParseTokenError>() { rear_proto::membership::ParseTokenError => {} } }
fn membership_ParseTokenError_2() { implements!(rear_proto::membership::ParseTokenError: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display); }
fn membership_Revocation_1() { match any_value::<rear_proto::membership::Revocation>() { rear_proto::membership::Revocation { node, until } => { exactly!(node: kernel::NodeId, until: kernel::Time); let _ = rear_proto::membership::Revocation { node, until }; } } }
fn membership_Revocation_2() { implements!(rear_proto::membership::Revocation: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn membership_Role_1() {
    match any_value::<rear_proto::membership::Role>() {
        rear_proto::membership::Role::Node => {}
        rear_proto::membership::Role::Supernode => {}
        rear_proto::membership::Role::Catalogue => {}
    }
}
const fn membership_Role_name_1() { std::mem::forget(<rear_proto::membership::Role>::name(any_value::<rear_proto::membership::Role>())); }
fn membership_Role_name_2() { let _: fn(rear_proto::membership::Role) -> &'static str = <rear_proto::membership::Role>::name; }
fn membership_Role_2() { implements!(rear_proto::membership::Role: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + schemars::JsonSchema + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::hash::Hash); }
fn membership_Token_1() { match any_value::<rear_proto::membership::Token>() { rear_proto::membership::Token { domain, issuer, secret, role, expires } => { exactly!(domain: rear_proto::flavour::Domain, issuer: rear_proto::Party, secret: [u8; 16], role: rear_proto::membership::Role, expires: kernel::Time); let _ = rear_proto::membership::Token { domain, issuer, secret, role, expires }; } } }
fn membership_Token_2() { implements!(rear_proto::membership::Token: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display + std::str::FromStr<Err = rear_proto::membership::ParseTokenError>); }
fn message_1() { use rear_proto::message; }
fn message_Accept_1() { match any_value::<rear_proto::message::Accept>() { rear_proto::message::Accept { secret, credentials, descriptor, addresses, extensions } => { exactly!(secret: [u8; 16], credentials: rear_proto::membership::Credentials, descriptor: Option<rear_proto::Signed<rear_proto::membership::Descriptor>>, addresses: Vec<String>, extensions: rear_proto::Extensions); let _ = rear_proto::message::Accept { secret, credentials, descriptor, addresses, extensions }; } } }
fn message_Accept_2() { implements!(rear_proto::message::Accept: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn message_Accepted_1() { match any_value::<rear_proto::message::Accepted>() { rear_proto::message::Accepted { credentials, descriptor, addresses, extensions } => { exactly!(credentials: rear_proto::membership::Credentials, descriptor: Option<rear_proto::Signed<rear_proto::membership::Descriptor>>, addresses: Vec<String>, extensions: rear_proto::Extensions); let _ = rear_proto::message::Accepted { credentials, descriptor, addresses, extensions }; } } }
fn message_Accepted_2() { implements!(rear_proto::message::Accepted: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn message_Advertise_1() { match any_value::<rear_proto::message::Advertise>() { rear_proto::message::Advertise { feed, number, offers, more, extensions } => { exactly!(feed: u64, number: u64, offers: Vec<rear_proto::message::FeedOffer>, more: bool, extensions: rear_proto::Extensions); let _ = rear_proto::message::Advertise { feed, number, offers, more, extensions }; } } }
fn message_Advertise_2() { implements!(rear_proto::message::Advertise: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn message_Answer_1() { let it: *mut rear_proto::message::Answer = any_value(); exactly!(it: *mut (rear_proto::Response)); }
fn message_Ask_1() { let it: *mut rear_proto::message::Ask = any_value(); exactly!(it: *mut (rear_proto::RequestMessage)); }
fn message_Buy_1() { let it: *mut rear_proto::message::Buy = any_value(); exactly!(it: *mut (rear_proto::message::PurchaseRequest)); }
fn message_EndReason_1() {
    match any_value::<rear_proto::message::EndReason>() {
        rear_proto::message::EndReason::Released => {}
        rear_proto::message::EndReason::Expired => {}
        rear_proto::message::EndReason::Lost => {}
        rear_proto::message::EndReason::NotActivated => {}
        rear_proto::message::EndReason::Forgotten => {}
        rear_proto::message::EndReason::Removed => {}
    }
}
const fn message_EndReason_name_1() { std::mem::forget(<rear_proto::message::EndReason>::name(any_value::<rear_proto::message::EndReason>())); }
fn message_EndReason_name_2() { let _: fn(rear_proto::message::EndReason) -> &'static str = <rear_proto::message::EndReason>::name; }
fn message_EndReason_2() { implements!(rear_proto::message::EndReason: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::hash::Hash); }
fn message_Extensions_1() { let it: *mut rear_proto::message::Extensions = any_value(); exactly!(it: *mut (std::collections::BTreeMap<u16, Vec<u8>>)); }
fn message_FeedAck_1() { match any_value::<rear_proto::message::FeedAck>() { rear_proto::message::FeedAck { next } => { exactly!(next: u64); let _ = rear_proto::message::FeedAck { next }; } } }
fn message_FeedAck_2() { implements!(rear_proto::message::FeedAck: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn message_FeedOffer_1() {
    match any_value::<rear_proto::message::FeedOffer>() {
        rear_proto::message::FeedOffer::Direct(f0) => { exactly!(f0: Box<rear_proto::Flavour>); let _ = rear_proto::message::FeedOffer::Direct(f0); }
        rear_proto::message::FeedOffer::Signed(f0) => { exactly!(f0: Box<rear_proto::Signed<rear_proto::published::Published>>); let _ = rear_proto::message::FeedOffer::Signed(f0); }
    }
}
fn message_FeedOffer_2() { implements!(rear_proto::message::FeedOffer: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn message_Flavours_1() { match any_value::<rear_proto::message::Flavours>() { rear_proto::message::Flavours { flavours, partial, silent, extensions } => { exactly!(flavours: Vec<rear_proto::Flavour>, partial: bool, silent: u32, extensions: rear_proto::Extensions); let _ = rear_proto::message::Flavours { flavours, partial, silent, extensions }; } } }
fn message_Flavours_2() { implements!(rear_proto::message::Flavours: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn message_GovernanceSync_1() { match any_value::<rear_proto::message::GovernanceSync>() { rear_proto::message::GovernanceSync { federation, summary, have, minutes, extensions } => { exactly!(federation: kernel::FederationId, summary: kernel::Digest, have: Vec<kernel::Digest>, minutes: Vec<rear_proto::governance::GovernanceMessage>, extensions: rear_proto::Extensions); let _ = rear_proto::message::GovernanceSync { federation, summary, have, minutes, extensions }; } } }
fn message_GovernanceSync_2() { implements!(rear_proto::message::GovernanceSync: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn message_Hello_1() { match any_value::<rear_proto::message::Hello>() { rear_proto::message::Hello { credentials, descriptor, addresses, now, extensions } => { exactly!(credentials: Option<rear_proto::membership::Credentials>, descriptor: Option<rear_proto::Signed<rear_proto::membership::Descriptor>>, addresses: Vec<String>, now: kernel::Time, extensions: rear_proto::Extensions); let _ = rear_proto::message::Hello { credentials, descriptor, addresses, now, extensions }; } } }
fn message_Hello_2() { implements!(rear_proto::message::Hello: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn message_Join_1() { match any_value::<rear_proto::message::Join>() { rear_proto::message::Join { secret, node, role, extensions } => { exactly!(secret: [u8; 16], node: kernel::NodeId, role: rear_proto::membership::Role, extensions: rear_proto::Extensions); let _ = rear_proto::message::Join { secret, node, role, extensions }; } } }
fn message_Join_2() { implements!(rear_proto::message::Join: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn message_Joined_1() { match any_value::<rear_proto::message::Joined>() { rear_proto::message::Joined { credentials, descriptor, peers, extensions } => { exactly!(credentials: rear_proto::membership::Credentials, descriptor: Option<rear_proto::Signed<rear_proto::membership::Descriptor>>, peers: Vec<rear_proto::Party>, extensions: rear_proto::Extensions); let _ = rear_proto::message::Joined { credentials, descriptor, peers, extensions }; } } }
fn message_Joined_2() { implements!(rear_proto::message::Joined: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn message_Keepalive_1() { match any_value::<rear_proto::message::Keepalive>() { rear_proto::message::Keepalive { contracts, extensions } => { exactly!(contracts: Vec<kernel::ContractId>, extensions: rear_proto::Extensions); let _ = rear_proto::message::Keepalive { contracts, extensions }; } } }
fn message_Keepalive_2() { implements!(rear_proto::message::Keepalive: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn message_List_1() { match any_value::<rear_proto::message::List>() { rear_proto::message::List { query, selector, limit, scope, exclude, hops_left, trail, deadline, extensions } => { exactly!(query: kernel::QueryId, selector: rear_proto::Selector, limit: u32, scope: rear_proto::message::Scope, exclude: Vec<kernel::FlavourId>, hops_left: u8, trail: Vec<[u8; 16]>, deadline: kernel::Span, extensions: rear_proto::Extensions); let _ = rear_proto::message::List { query, selector, limit, scope, exclude, hops_left, trail, deadline, extensions }; } } }
fn message_List_2() { implements!(rear_proto::message::List: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn message_Minutes_1() { let it: *mut rear_proto::message::Minutes = any_value(); exactly!(it: *mut (rear_proto::message::GovernanceSync)); }
fn message_Offered_1() { let it: *mut rear_proto::message::Offered = any_value(); exactly!(it: *mut (rear_proto::message::FeedOffer)); }
fn message_Partners_1() { match any_value::<rear_proto::message::Partners>() { rear_proto::message::Partners { partners, extensions } => { exactly!(partners: Vec<rear_proto::partner::PartnerRecord>, extensions: rear_proto::Extensions); let _ = rear_proto::message::Partners { partners, extensions }; } } }
fn message_Partners_2() { implements!(rear_proto::message::Partners: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn message_PublishedFlavours_1() { match any_value::<rear_proto::message::PublishedFlavours>() { rear_proto::message::PublishedFlavours { offers, partial, extensions } => { exactly!(offers: Vec<rear_proto::Signed<rear_proto::published::Published>>, partial: bool, extensions: rear_proto::Extensions); let _ = rear_proto::message::PublishedFlavours { offers, partial, extensions }; } } }
fn message_PublishedFlavours_2() { implements!(rear_proto::message::PublishedFlavours: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn message_PurchaseRequest_1() { match any_value::<rear_proto::message::PurchaseRequest>() { rear_proto::message::PurchaseRequest { now, deadline, purchase, extensions } => { exactly!(now: kernel::Time, deadline: kernel::Span, purchase: rear_proto::Signed<rear_proto::Purchase>, extensions: rear_proto::Extensions); let _ = rear_proto::message::PurchaseRequest { now, deadline, purchase, extensions }; } } }
fn message_PurchaseRequest_2() { implements!(rear_proto::message::PurchaseRequest: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn message_Refresh_1() { match any_value::<rear_proto::message::Refresh>() { rear_proto::message::Refresh { feed, number, offers, extensions } => { exactly!(feed: u64, number: u64, offers: Vec<rear_proto::message::FeedOffer>, extensions: rear_proto::Extensions); let _ = rear_proto::message::Refresh { feed, number, offers, extensions }; } } }
fn message_Refresh_2() { implements!(rear_proto::message::Refresh: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn message_Release_1() { match any_value::<rear_proto::message::Release>() { rear_proto::message::Release { key, buyer, reason, extensions } => { exactly!(key: kernel::Key, buyer: kernel::NodeId, reason: rear_proto::message::EndReason, extensions: rear_proto::Extensions); let _ = rear_proto::message::Release { key, buyer, reason, extensions }; } } }
fn message_Release_2() { implements!(rear_proto::message::Release: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn message_Renew_1() { match any_value::<rear_proto::message::Renew>() { rear_proto::message::Renew { now, deadline, request, extensions } => { exactly!(now: kernel::Time, deadline: kernel::Span, request: rear_proto::Signed<rear_proto::RenewalRequest>, extensions: rear_proto::Extensions); let _ = rear_proto::message::Renew { now, deadline, request, extensions }; } } }
fn message_Renew_2() { implements!(rear_proto::message::Renew: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn message_Reply_1() { let it: *mut rear_proto::message::Reply = any_value(); exactly!(it: *mut (rear_proto::ResponseMessage)); }
fn message_Request_1() { let it: *mut rear_proto::message::Request = any_value(); exactly!(it: *mut (rear_proto::Request)); }
fn message_RequestMessage_1() { let it: *mut rear_proto::message::RequestMessage = any_value(); exactly!(it: *mut (rear_proto::RequestMessage)); }
fn message_Reserve_1() { match any_value::<rear_proto::message::Reserve>() { rear_proto::message::Reserve { now, deadline, endorsement, order, extensions } => { exactly!(now: kernel::Time, deadline: kernel::Span, endorsement: rear_proto::Endorsement, order: rear_proto::Signed<rear_proto::Order>, extensions: rear_proto::Extensions); let _ = rear_proto::message::Reserve { now, deadline, endorsement, order, extensions }; } } }
fn message_Reserve_2() { implements!(rear_proto::message::Reserve: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn message_Response_1() { let it: *mut rear_proto::message::Response = any_value(); exactly!(it: *mut (rear_proto::Response)); }
fn message_ResponseMessage_1() { let it: *mut rear_proto::message::ResponseMessage = any_value(); exactly!(it: *mut (rear_proto::ResponseMessage)); }
fn message_Scope_1() {
    match any_value::<rear_proto::message::Scope>() {
        rear_proto::message::Scope::Own => {}
        rear_proto::message::Scope::Domain => {}
        rear_proto::message::Scope::Partners => {}
    }
}
fn message_Scope_2() { implements!(rear_proto::message::Scope: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn message_Subscribe_1() { match any_value::<rear_proto::message::Subscribe>() { rear_proto::message::Subscribe { selector, within, extensions } => { exactly!(selector: rear_proto::Selector, within: kernel::Span, extensions: rear_proto::Extensions); let _ = rear_proto::message::Subscribe { selector, within, extensions }; } } }
fn message_Subscribe_2() { implements!(rear_proto::message::Subscribe: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn message_Taken_1() { let it: *mut rear_proto::message::Taken = any_value(); exactly!(it: *mut (rear_proto::message::FeedAck)); }
fn message_Withdraw_1() { match any_value::<rear_proto::message::Withdraw>() { rear_proto::message::Withdraw { feed, number, offers, extensions } => { exactly!(feed: u64, number: u64, offers: Vec<rear_proto::message::Withdrawn>, extensions: rear_proto::Extensions); let _ = rear_proto::message::Withdraw { feed, number, offers, extensions }; } } }
fn message_Withdraw_2() { implements!(rear_proto::message::Withdraw: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn message_Withdrawn_1() { match any_value::<rear_proto::message::Withdrawn>() { rear_proto::message::Withdrawn { viewer, flavour } => { exactly!(viewer: Option<kernel::DomainKey>, flavour: kernel::FlavourId); let _ = rear_proto::message::Withdrawn { viewer, flavour }; } } }
fn message_Withdrawn_2() { implements!(rear_proto::message::Withdrawn: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn operator_1() { use rear_proto::operator; }
fn operator_Country_1() { match any_value::<rear_proto::operator::Country>() { rear_proto::operator::Country { .. } => {} } }
fn operator_Country_2() { implements!(rear_proto::operator::Country: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display + std::str::FromStr<Err = rear_proto::operator::ParseCountryError>); }
fn operator_Dealing_1() { let it: *mut rear_proto::operator::Dealing = any_value(); exactly!(it: *mut (rear_proto::operator::PartnerLinkState)); }
fn operator_Description_1() { match any_value::<rear_proto::operator::Description>() { rear_proto::operator::Description { id, operator, country, mcc, mnc, locator } => { exactly!(id: Option<rear_proto::operator::FederatorId>, operator: Option<String>, country: Option<rear_proto::operator::Country>, mcc: Option<String>, mnc: Vec<String>, locator: Option<String>); let _ = rear_proto::operator::Description { id, operator, country, mcc, mnc, locator }; } } }
fn operator_Description_validate_1() { let _: fn(&rear_proto::operator::Description) -> Result<(), rear_proto::Refusal> = <rear_proto::operator::Description>::validate; }
fn operator_Description_or_1() { let _: fn(rear_proto::operator::Description, rear_proto::operator::Description) -> rear_proto::operator::Description = <rear_proto::operator::Description>::or; }
fn operator_Description_whole_1() { let _: fn(&rear_proto::operator::Description) -> Option<rear_proto::operator::Federator> = <rear_proto::operator::Description>::whole; }
fn operator_Description_2<'any>(_: &rear_proto::operator::Description) { { fn has<'any, It>() where 'any:, It: ?Sized + From<&'any rear_proto::operator::Federator> {} has::<'any, rear_proto::operator::Description>(); } }
fn operator_Description_3() { implements!(rear_proto::operator::Description: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn operator_Federator_1() { match any_value::<rear_proto::operator::Federator>() { rear_proto::operator::Federator { id, operator, country, mcc, mnc, locator, extensions } => { exactly!(id: rear_proto::operator::FederatorId, operator: String, country: rear_proto::operator::Country, mcc: Option<String>, mnc: Vec<String>, locator: Option<String>, extensions: rear_proto::Extensions); let _ = rear_proto::operator::Federator { id, operator, country, mcc, mnc, locator, extensions }; } } }
fn operator_Federator_validate_1() { let _: fn(&rear_proto::operator::Federator) -> Result<(), rear_proto::Refusal> = <rear_proto::operator::Federator>::validate; }
fn operator_Federator_2() { implements!(rear_proto::operator::Federator: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn operator_FederatorId_1() { match any_value::<rear_proto::operator::FederatorId>() { rear_proto::operator::FederatorId { .. } => {} } }
fn operator_FederatorId_as_str_1() { let _: for<'this> fn(&'this rear_proto::operator::FederatorId) -> &'this str = <rear_proto::operator::FederatorId>::as_str; }
fn operator_FederatorId_2() { implements!(rear_proto::operator::FederatorId: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display + std::str::FromStr<Err = rear_proto::operator::ParseNameError>); }
fn operator_Geo_1() { match any_value::<rear_proto::operator::Geo>() { rear_proto::operator::Geo { .. } => {} } }
fn operator_Geo_2() { implements!(rear_proto::operator::Geo: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display + std::str::FromStr<Err = rear_proto::operator::ParseGeoError>); }
fn operator_Given_1() { let it: *mut rear_proto::operator::Given = any_value(); exactly!(it: *mut (rear_proto::operator::ZoneResponse)); }
fn operator_Grant_1() { let it: *mut rear_proto::operator::Grant = any_value(); exactly!(it: *mut (rear_proto::operator::ZoneGrant)); }
fn operator_Guarantees_1() { match any_value::<rear_proto::operator::Guarantees>() { rear_proto::operator::Guarantees { .. } => {} } }
fn operator_Guarantees_add_guarantee_1() { let _: fn(&mut rear_proto::operator::Guarantees, &rear_proto::operator::ZoneId, &kernel::Resources) = <rear_proto::operator::Guarantees>::add_guarantee; }
fn operator_Guarantees_add_node_1() { let _: fn(&mut rear_proto::operator::Guarantees, std::collections::BTreeSet<rear_proto::operator::ZoneId>, &kernel::Resources) = <rear_proto::operator::Guarantees>::add_node; }
fn operator_Guarantees_available_in_1() { let _: fn(&rear_proto::operator::Guarantees, &rear_proto::operator::ZoneId) -> kernel::Resources = <rear_proto::operator::Guarantees>::available_in; }
fn operator_Guarantees_missing_1() { let _: fn(&rear_proto::operator::Guarantees) -> kernel::Resources = <rear_proto::operator::Guarantees>::missing; }
fn operator_Guarantees_missing_in_1() { let _: fn(&rear_proto::operator::Guarantees, &rear_proto::operator::ZoneId) -> kernel::Resources = <rear_proto::operator::Guarantees>::missing_in; }
fn operator_Guarantees_spare_1() { let _: fn(&rear_proto::operator::Guarantees, &std::collections::BTreeSet<rear_proto::operator::ZoneId>) -> kernel::Resources = <rear_proto::operator::Guarantees>::spare; }
fn operator_Guarantees_2() { implements!(rear_proto::operator::Guarantees: Clone + Default + Send + Sync + Unpin + std::fmt::Debug); }
fn operator_Keeping_1() { let it: *mut rear_proto::operator::Keeping = any_value(); exactly!(it: *mut (rear_proto::operator::ManagedState)); }
fn operator_ManagedState_1() { match any_value::<rear_proto::operator::ManagedState>() { rear_proto::operator::ManagedState { number, federator, zones, partners, dealings, extensions } => { exactly!(number: rear_proto::Epoch, federator: Option<rear_proto::operator::Federator>, zones: Vec<rear_proto::operator::Zone>, partners: Vec<kernel::DomainKey>, dealings: Vec<rear_proto::operator::PartnerLinkState>, extensions: rear_proto::Extensions); let _ = rear_proto::operator::ManagedState { number, federator, zones, partners, dealings, extensions }; } } }
fn operator_ManagedState_2() { implements!(rear_proto::operator::ManagedState: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn operator_Nodes_1() {
    match any_value::<rear_proto::operator::Nodes>() {
        rear_proto::operator::Nodes::Listed(f0) => { exactly!(f0: std::collections::BTreeSet<kernel::NodeId>); let _ = rear_proto::operator::Nodes::Listed(f0); }
        rear_proto::operator::Nodes::Labelled { name, value } => { exactly!(name: String, value: String); let _ = rear_proto::operator::Nodes::Labelled { name, value }; }
    }
}
fn operator_Nodes_contain_1() { let _: fn(&rear_proto::operator::Nodes, &rear_proto::Flavour) -> bool = <rear_proto::operator::Nodes>::contain; }
fn operator_Nodes_2() { implements!(rear_proto::operator::Nodes: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn operator_ParseCountryError_1() { match any_value::<rear_proto::operator::ParseCountryError>() { rear_proto::operator::ParseCountryError { .. } => {} } }
fn operator_ParseCountryError_2() { implements!(rear_proto::operator::ParseCountryError: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display); }
fn operator_ParseGeoError_1() {
    match any_value::<rear_proto::operator::ParseGeoError>() {
        rear_proto::operator::ParseGeoError::Format(f0) => { exactly!(f0: String); let _ = rear_proto::operator::ParseGeoError::Format(f0); }
        rear_proto::operator::ParseGeoError::Latitude(f0) => { exactly!(f0: String); let _ = rear_proto::operator::ParseGeoError::Latitude(f0); }
        rear_proto::operator::ParseGeoError::Longitude(f0) => { exactly!(f0: String); let _ = rear_proto::operator::ParseGeoError::Longitude(f0); }
        rear_proto::operator::ParseGeoError::LatitudeBounds(f0) => { exactly!(f0: String); let _ = rear_proto::operator::ParseGeoError::LatitudeBounds(f0); }
        rear_proto::operator::ParseGeoError::LongitudeBounds(f0) => { exactly!(f0: String); let _ = rear_proto::operator::ParseGeoError::LongitudeBounds(f0); }
    }
}
fn operator_ParseGeoError_2() { implements!(rear_proto::operator::ParseGeoError: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display); }
fn operator_ParseNameError_1() { match any_value::<rear_proto::operator::ParseNameError>() { rear_proto::operator::ParseNameError { .. } => {} } }
fn operator_ParseNameError_2() { implements!(rear_proto::operator::ParseNameError: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display); }
fn operator_PartnerLinkState_1() { match any_value::<rear_proto::operator::PartnerLinkState>() { rear_proto::operator::PartnerLinkState { partner, name, ours, theirs, quotas } => { exactly!(partner: kernel::DomainKey, name: String, ours: rear_proto::operator::Statement, theirs: Option<rear_proto::operator::Statement>, quotas: std::collections::BTreeMap<rear_proto::operator::ZoneId, rear_proto::operator::Quota>); let _ = rear_proto::operator::PartnerLinkState { partner, name, ours, theirs, quotas }; } } }
fn operator_PartnerLinkState_2() { implements!(rear_proto::operator::PartnerLinkState: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn operator_Quota_1() { match any_value::<rear_proto::operator::Quota>() { rear_proto::operator::Quota { guaranteed, limit } => { exactly!(guaranteed: kernel::Resources, limit: kernel::Resources); let _ = rear_proto::operator::Quota { guaranteed, limit }; } } }
fn operator_Quota_UNLIMITED_1() { let it = const { <rear_proto::operator::Quota>::UNLIMITED }; exactly!(it: kernel::Quantity); }
fn operator_Quota_whole_1() { let _: fn() -> rear_proto::operator::Quota = <rear_proto::operator::Quota>::whole; }
fn operator_Quota_limits_1() { let _: fn(&rear_proto::operator::Quota) -> kernel::Resources = <rear_proto::operator::Quota>::limits; }
fn operator_Quota_2() { implements!(rear_proto::operator::Quota: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn operator_RequestNo_1() { let it: *mut rear_proto::operator::RequestNo = any_value(); exactly!(it: *mut (rear_proto::operator::ZoneRequestNumber)); }
fn operator_Statement_1() { match any_value::<rear_proto::operator::Statement>() { rear_proto::operator::Statement { number, federator, registers, wants, admits, shares, grants, is_gone, extensions } => { exactly!(number: rear_proto::Epoch, federator: Option<rear_proto::operator::Federator>, registers: Option<rear_proto::operator::ZoneRequestNumber>, wants: std::collections::BTreeMap<rear_proto::operator::ZoneId, rear_proto::operator::ZoneRequestNumber>, admits: Option<rear_proto::operator::ZoneRequestNumber>, shares: std::collections::BTreeMap<rear_proto::operator::ZoneId, rear_proto::operator::ZoneInfo>, grants: std::collections::BTreeMap<rear_proto::operator::ZoneId, rear_proto::operator::ZoneResponse>, is_gone: bool, extensions: rear_proto::Extensions); let _ = rear_proto::operator::Statement { number, federator, registers, wants, admits, shares, grants, is_gone, extensions }; } } }
fn operator_Statement_2() { implements!(rear_proto::operator::Statement: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn operator_Zone_1() { match any_value::<rear_proto::operator::Zone>() { rear_proto::operator::Zone { info, nodes } => { exactly!(info: rear_proto::operator::ZoneInfo, nodes: rear_proto::operator::Nodes); let _ = rear_proto::operator::Zone { info, nodes }; } } }
fn operator_Zone_2() { implements!(rear_proto::operator::Zone: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn operator_ZoneGrant_1() { match any_value::<rear_proto::operator::ZoneGrant>() { rear_proto::operator::ZoneGrant { zone, quota, supernode, epoch } => { exactly!(zone: rear_proto::operator::ZoneId, quota: rear_proto::operator::Quota, supernode: kernel::NodeId, epoch: u64); let _ = rear_proto::operator::ZoneGrant { zone, quota, supernode, epoch }; } } }
fn operator_ZoneGrant_2() { implements!(rear_proto::operator::ZoneGrant: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn operator_ZoneId_1() { match any_value::<rear_proto::operator::ZoneId>() { rear_proto::operator::ZoneId { .. } => {} } }
fn operator_ZoneId_as_str_1() { let _: for<'this> fn(&'this rear_proto::operator::ZoneId) -> &'this str = <rear_proto::operator::ZoneId>::as_str; }
fn operator_ZoneId_2() { implements!(rear_proto::operator::ZoneId: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display + std::str::FromStr<Err = rear_proto::operator::ParseNameError>); }
fn operator_ZoneInfo_1() { match any_value::<rear_proto::operator::ZoneInfo>() { rear_proto::operator::ZoneInfo { id, geo, city, state, locality, country, nodes, extensions } => { exactly!(id: rear_proto::operator::ZoneId, geo: Option<rear_proto::operator::Geo>, city: Option<String>, state: Option<String>, locality: Option<String>, country: Option<rear_proto::operator::Country>, nodes: u32, extensions: rear_proto::Extensions); let _ = rear_proto::operator::ZoneInfo { id, geo, city, state, locality, country, nodes, extensions }; } } }
fn operator_ZoneInfo_validate_1() { let _: fn(&rear_proto::operator::ZoneInfo) -> Result<(), rear_proto::Refusal> = <rear_proto::operator::ZoneInfo>::validate; }
fn operator_ZoneInfo_2() { implements!(rear_proto::operator::ZoneInfo: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn operator_ZoneRequestNumber_1() { match any_value::<rear_proto::operator::ZoneRequestNumber>() { rear_proto::operator::ZoneRequestNumber(f0) => { exactly!(f0: [u8; 16]); let _ = rear_proto::operator::ZoneRequestNumber(f0); } } }
fn operator_ZoneRequestNumber_2() { implements!(rear_proto::operator::ZoneRequestNumber: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display); }
fn operator_ZoneResponse_1() {
    match any_value::<rear_proto::operator::ZoneResponse>() {
        rear_proto::operator::ZoneResponse::Granted { request, grant } => { exactly!(request: rear_proto::operator::ZoneRequestNumber, grant: Box<rear_proto::operator::ZoneGrant>); let _ = rear_proto::operator::ZoneResponse::Granted { request, grant }; }
        rear_proto::operator::ZoneResponse::Refused { request, why } => { exactly!(request: rear_proto::operator::ZoneRequestNumber, why: String); let _ = rear_proto::operator::ZoneResponse::Refused { request, why }; }
    }
}
fn operator_ZoneResponse_2() { implements!(rear_proto::operator::ZoneResponse: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn partition_1() { use rear_proto::partition; }
fn partition_check_1() { let _: fn(&rear_proto::Flavour, &kernel::Resources) -> Result<(), rear_proto::Refusal> = rear_proto::partition::check; }
fn partition_covering_1() { let _: fn(&rear_proto::Flavour, &kernel::Resources) -> Result<kernel::Resources, rear_proto::Refusal> = rear_proto::partition::covering; }
fn partner_1() { use rear_proto::partner; }
fn partner_ParsePartnerTokenError_1() { match any_value::<rear_proto::partner::ParsePartnerTokenError>() { rear_proto::partner::ParsePartnerTokenError => {} } }
fn partner_ParsePartnerTokenError_2() { implements!(rear_proto::partner::ParsePartnerTokenError: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display); }
fn partner_PartnerRecord_1() { match any_value::<rear_proto::partner::PartnerRecord>() { rear_proto::partner::PartnerRecord { name, list, descriptor, state, decided } => { exactly!(name: String, list: rear_proto::Signed<rear_proto::membership::IssuerList>, descriptor: Option<rear_proto::Signed<rear_proto::membership::Descriptor>>, state: rear_proto::partner::PartnerState, decided: (kernel::Time, kernel::NodeId)); let _ = rear_proto::partner::PartnerRecord { name, list, descriptor, state, decided }; } } }
fn partner_PartnerRecord_2() { implements!(rear_proto::partner::PartnerRecord: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn partner_PartnerState_1() {
    match any_value::<rear_proto::partner::PartnerState>() {
        rear_proto::partner::PartnerState::On => {}
        rear_proto::partner::PartnerState::Suspended => {}
        rear_proto::partner::PartnerState::Removed => {}
    }
}
const fn partner_PartnerState_name_1() { std::mem::forget(<rear_proto::partner::PartnerState>::name(any_value::<rear_proto::partner::PartnerState>())); }
fn partner_PartnerState_name_2() { let _: fn(rear_proto::partner::PartnerState) -> &'static str = <rear_proto::partner::PartnerState>::name; }
fn partner_PartnerState_2() { implements!(rear_proto::partner::PartnerState: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn partner_PartnerToken_1() { match any_value::<rear_proto::partner::PartnerToken>() { rear_proto::partner::PartnerToken { domain, inviter, secret, expires } => { exactly!(domain: rear_proto::flavour::Domain, inviter: rear_proto::Party, secret: [u8; 16], expires: kernel::Time); let _ = rear_proto::partner::PartnerToken { domain, inviter, secret, expires }; } } }
fn partner_PartnerToken_2() { implements!(rear_proto::partner::PartnerToken: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display + std::str::FromStr<Err = rear_proto::partner::ParsePartnerTokenError>); }
fn pod_1() { use rear_proto::pod; }
fn pod_Bundle_1() { match any_value::<rear_proto::pod::Bundle>() { rear_proto::pod::Bundle { values, .. } => { exactly!(values: Vec<serde_bytes::ByteBuf>); } } }
fn pod_Bundle_new_1<Impl0>() where Impl0: std::iter::IntoIterator<Item = Vec<u8>> { let _: fn([u8; 32], Impl0) -> rear_proto::pod::Bundle = <rear_proto::pod::Bundle>::new; }
fn pod_Bundle_is_bundle_1() { let _: fn(&[u8]) -> bool = <rear_proto::pod::Bundle>::is_bundle; }
fn pod_Bundle_encode_1() { let _: fn(&rear_proto::pod::Bundle) -> Vec<u8> = <rear_proto::pod::Bundle>::encode; }
fn pod_Bundle_decode_1() { let _: fn(&[u8]) -> Result<rear_proto::pod::Bundle, rear_proto::Refusal> = <rear_proto::pod::Bundle>::decode; }
fn pod_Bundle_get_1() { let _: for<'this> fn(&'this rear_proto::pod::Bundle, u32) -> Option<&'this [u8]> = <rear_proto::pod::Bundle>::get; }
fn pod_Bundle_2() { implements!(rear_proto::pod::Bundle: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn pod_CAPABILITIES_1() { let it = const { rear_proto::pod::CAPABILITIES }; exactly!(it: [&'static str; 8]); }
fn pod_COMPOSE_1() { let it = const { rear_proto::pod::COMPOSE }; exactly!(it: &'static str); }
fn pod_Check_1() {
    match any_value::<rear_proto::pod::Check>() {
        rear_proto::pod::Check::Http { port, path, tls, headers } => { exactly!(port: u16, path: String, tls: bool, headers: Vec<(String, String)>); let _ = rear_proto::pod::Check::Http { port, path, tls, headers }; }
        rear_proto::pod::Check::Tcp { port } => { exactly!(port: u16); let _ = rear_proto::pod::Check::Tcp { port }; }
        rear_proto::pod::Check::Grpc { port, service } => { exactly!(port: u16, service: String); let _ = rear_proto::pod::Check::Grpc { port, service }; }
        rear_proto::pod::Check::Command(f0) => { exactly!(f0: Vec<String>); let _ = rear_proto::pod::Check::Command(f0); }
    }
}
fn pod_Check_2() { implements!(rear_proto::pod::Check: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn pod_Container_1() { match any_value::<rear_proto::pod::Container>() { rear_proto::pod::Container { name, image, always_pull, command, args, env, working_dir, mounts, cpu, memory, gpus, startup_probe, readiness_probe, image_check, liveness_probe, pre_stop, user, group, user_name, non_root, read_only, drop_capabilities, add_capabilities, stdin, worker, sidecar } => { exactly!(name: String, image: String, always_pull: bool, command: Vec<String>, args: Vec<String>, env: Vec<rear_proto::pod::Variable>, working_dir: Option<String>, mounts: Vec<rear_proto::pod::Mount>, cpu: kernel::Quantity, memory: kernel::Quantity, gpus: u32, startup_probe: Option<rear_proto::pod::Probe>, readiness_probe: Option<rear_proto::pod::Probe>, image_check: bool, liveness_probe: Option<rear_proto::pod::Probe>, pre_stop: Option<rear_proto::pod::PreStop>, user: Option<u32>, group: Option<u32>, user_name: Option<String>, non_root: bool, read_only: bool, drop_capabilities: Vec<String>, add_capabilities: Vec<String>, stdin: bool, worker: bool, sidecar: bool); let _ = rear_proto::pod::Container { name, image, always_pull, command, args, env, working_dir, mounts, cpu, memory, gpus, startup_probe, readiness_probe, image_check, liveness_probe, pre_stop, user, group, user_name, non_root, read_only, drop_capabilities, add_capabilities, stdin, worker, sidecar }; } } }
fn pod_Container_AUDIT_WRITE_1() { let it = const { <rear_proto::pod::Container>::AUDIT_WRITE }; exactly!(it: &'static str); }
fn pod_Container_request_sudo_1() { let _: fn(&mut rear_proto::pod::Container, bool) = <rear_proto::pod::Container>::request_sudo; }
fn pod_Container_wants_sudo_1() { let _: fn(&rear_proto::pod::Container) -> bool = <rear_proto::pod::Container>::wants_sudo; }
fn pod_Container_wants_audit_write_1() { let _: fn(&rear_proto::pod::Container) -> bool = <rear_proto::pod::Container>::wants_audit_write; }
fn pod_Container_without_privilege_requests_1() { let _: fn(rear_proto::pod::Container) -> rear_proto::pod::Container = <rear_proto::pod::Container>::without_privilege_requests; }
fn pod_Container_2<'de>(_: &rear_proto::pod::Container) where rear_proto::pod::Container: Default { { fn has<'de, It>() where rear_proto::pod::Container: Default, 'de:, It: ?Sized + serde::de::Deserialize<'de> {} has::<'de, rear_proto::pod::Container>(); } }
fn pod_Container_3() { implements!(rear_proto::pod::Container: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + std::fmt::Debug); }
fn pod_ContainerEnd_1() { match any_value::<rear_proto::pod::ContainerEnd>() { rear_proto::pod::ContainerEnd { code, reason, message, started, ended } => { exactly!(code: i32, reason: String, message: String, started: i64, ended: i64); let _ = rear_proto::pod::ContainerEnd { code, reason, message, started, ended }; } } }
fn pod_ContainerEnd_2<'de>(_: &rear_proto::pod::ContainerEnd) where rear_proto::pod::ContainerEnd: Default { { fn has<'de, It>() where rear_proto::pod::ContainerEnd: Default, 'de:, It: ?Sized + serde::de::Deserialize<'de> {} has::<'de, rear_proto::pod::ContainerEnd>(); } }
fn pod_ContainerEnd_3() { implements!(rear_proto::pod::ContainerEnd: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + std::fmt::Debug); }
fn pod_ContainerReport_1() { match any_value::<rear_proto::pod::ContainerReport>() { rear_proto::pod::ContainerReport { name, image_id, is_ready, has_started, restarts, state, last_end } => { exactly!(name: String, image_id: String, is_ready: bool, has_started: bool, restarts: u32, state: rear_proto::pod::ContainerState, last_end: Option<rear_proto::pod::ContainerEnd>); let _ = rear_proto::pod::ContainerReport { name, image_id, is_ready, has_started, restarts, state, last_end }; } } }
fn pod_ContainerReport_2<'de>(_: &rear_proto::pod::ContainerReport) where rear_proto::pod::ContainerReport: Default { { fn has<'de, It>() where rear_proto::pod::ContainerReport: Default, 'de:, It: ?Sized + serde::de::Deserialize<'de> {} has::<'de, rear_proto::pod::ContainerReport>(); } }
fn pod_ContainerReport_3() { implements!(rear_proto::pod::ContainerReport: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + std::fmt::Debug); }
fn pod_ContainerState_1() {
    match any_value::<rear_proto::pod::ContainerState>() {
        rear_proto::pod::ContainerState::Waiting { reason } => { exactly!(reason: String); let _ = rear_proto::pod::ContainerState::Waiting { reason }; }
        rear_proto::pod::ContainerState::Running { since } => { exactly!(since: i64); let _ = rear_proto::pod::ContainerState::Running { since }; }
        rear_proto::pod::ContainerState::Ended(f0) => { exactly!(f0: rear_proto::pod::ContainerEnd); let _ = rear_proto::pod::ContainerState::Ended(f0); }
    }
}
fn pod_ContainerState_2() { implements!(rear_proto::pod::ContainerState: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn pod_ContainerUsage_1() { match any_value::<rear_proto::pod::ContainerUsage>() { rear_proto::pod::ContainerUsage { name, cpu_time, cpu_rate, memory, gpus } => { exactly!(name: String, cpu_time: Option<u64>, cpu_rate: u64, memory: u64, gpus: Vec<rear_proto::pod::UsedGpu>); let _ = rear_proto::pod::ContainerUsage { name, cpu_time, cpu_rate, memory, gpus }; } } }
fn pod_ContainerUsage_2<'de>(_: &rear_proto::pod::ContainerUsage) where rear_proto::pod::ContainerUsage: Default { { fn has<'de, It>() where rear_proto::pod::ContainerUsage: Default, 'de:, It: ?Sized + serde::de::Deserialize<'de> {} has::<'de, rear_proto::pod::ContainerUsage>(); } }
fn pod_ContainerUsage_3() { implements!(rear_proto::pod::ContainerUsage: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + std::fmt::Debug); }
fn pod_File_1() { match any_value::<rear_proto::pod::File>() { rear_proto::pod::File { path, content, mode } => { exactly!(path: String, content: rear_proto::pod::Value, mode: u32); let _ = rear_proto::pod::File { path, content, mode }; } } }
fn pod_File_2() { implements!(rear_proto::pod::File: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn pod_LogLines_1() { match any_value::<rear_proto::pod::LogLines>() { rear_proto::pod::LogLines { follow, previous, timestamps, tail, since_seconds, since_time, limit_bytes } => { exactly!(follow: bool, previous: bool, timestamps: bool, tail: Option<i64>, since_seconds: Option<i64>, since_time: Option<String>, limit_bytes: Option<i64>); let _ = rear_proto::pod::LogLines { follow, previous, timestamps, tail, since_seconds, since_time, limit_bytes }; } } }
fn pod_LogLines_2<'de>(_: &rear_proto::pod::LogLines) where rear_proto::pod::LogLines: Default { { fn has<'de, It>() where rear_proto::pod::LogLines: Default, 'de:, It: ?Sized + serde::de::Deserialize<'de> {} has::<'de, rear_proto::pod::LogLines>(); } }
fn pod_LogLines_3() { implements!(rear_proto::pod::LogLines: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + std::fmt::Debug); }
fn pod_MAX_BUNDLE_1() { let it = const { rear_proto::pod::MAX_BUNDLE }; exactly!(it: usize); }
fn pod_MAX_CONTAINERS_1() { let it = const { rear_proto::pod::MAX_CONTAINERS }; exactly!(it: usize); }
fn pod_MAX_FILES_1() { let it = const { rear_proto::pod::MAX_FILES }; exactly!(it: usize); }
fn pod_MAX_POD_1() { let it = const { rear_proto::pod::MAX_POD }; exactly!(it: usize); }
fn pod_MAX_USAGE_1() { let it = const { rear_proto::pod::MAX_USAGE }; exactly!(it: u64); }
fn pod_MAX_VOLUMES_1() { let it = const { rear_proto::pod::MAX_VOLUMES }; exactly!(it: usize); }
fn pod_Mount_1() { match any_value::<rear_proto::pod::Mount>() { rear_proto::pod::Mount { volume, path, sub_path, read_only } => { exactly!(volume: String, path: String, sub_path: Option<String>, read_only: bool); let _ = rear_proto::pod::Mount { volume, path, sub_path, read_only }; } } }
fn pod_Mount_2<'de>(_: &rear_proto::pod::Mount) where rear_proto::pod::Mount: Default { { fn has<'de, It>() where rear_proto::pod::Mount: Default, 'de:, It: ?Sized + serde::de::Deserialize<'de> {} has::<'de, rear_proto::pod::Mount>(); } }
fn pod_Mount_3() { implements!(rear_proto::pod::Mount: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + std::fmt::Debug); }
fn pod_Pod_1() { match any_value::<rear_proto::pod::Pod>() { rear_proto::pod::Pod { init_containers, containers, volumes, hostname, share_processes, grace_seconds, fs_group, groups, bundle, pull_secrets, all_ports, open_unready, seeds } => { exactly!(init_containers: Vec<rear_proto::pod::Container>, containers: Vec<rear_proto::pod::Container>, volumes: Vec<rear_proto::pod::Volume>, hostname: Option<String>, share_processes: bool, grace_seconds: Option<u32>, fs_group: Option<u32>, groups: Vec<u32>, bundle: Option<kernel::Digest>, pull_secrets: Vec<u32>, all_ports: bool, open_unready: bool, seeds: Vec<rear_proto::pod::Seed>); let _ = rear_proto::pod::Pod { init_containers, containers, volumes, hostname, share_processes, grace_seconds, fs_group, groups, bundle, pull_secrets, all_ports, open_unready, seeds }; } } }
fn pod_Pod_check_1() { let _: fn(&rear_proto::pod::Pod) -> Result<(), String> = <rear_proto::pod::Pod>::check; }
fn pod_Pod_needs_compose_1() { let _: fn(&rear_proto::pod::Pod) -> bool = <rear_proto::pod::Pod>::needs_compose; }
fn pod_Pod_seed_1() { let _: for<'this> fn(&'this rear_proto::pod::Pod, &str) -> Option<&'this rear_proto::pod::SeedSource> = <rear_proto::pod::Pod>::seed; }
fn pod_Pod_gpus_1() { let _: fn(&rear_proto::pod::Pod) -> u64 = <rear_proto::pod::Pod>::gpus; }
fn pod_Pod_divide_gpus_1() { let _: fn(&rear_proto::pod::Pod, u64) -> Vec<std::ops::Range<u64>> = <rear_proto::pod::Pod>::divide_gpus; }
fn pod_Pod_single_1() { let _: fn(rear_proto::pod::Container) -> rear_proto::pod::Pod = <rear_proto::pod::Pod>::single; }
fn pod_Pod_to_json_1() { let _: fn(&rear_proto::pod::Pod) -> String = <rear_proto::pod::Pod>::to_json; }
fn pod_Pod_from_json_1() { let _: fn(&str) -> Result<rear_proto::pod::Pod, rear_proto::Refusal> = <rear_proto::pod::Pod>::from_json; }
fn pod_Pod_all_containers_1() { let _ = |a0: &rear_proto::pod::Pod| { let it = <rear_proto::pod::Pod>::all_containers(a0); let _: &dyn Iterator<Item = &rear_proto::pod::Container> = &it; }; }
fn pod_Pod_all_containers_2() { let _ = |a0: &rear_proto::pod::Pod| is_send(<rear_proto::pod::Pod>::all_containers(a0)); }
fn pod_Pod_references_mut_1() { let _ = |a0: &mut rear_proto::pod::Pod| { let it = <rear_proto::pod::Pod>::references_mut(a0); let _: &dyn Iterator<Item = &mut String> = &it; }; }
fn pod_Pod_references_mut_2() { let _ = |a0: &mut rear_proto::pod::Pod| is_send(<rear_proto::pod::Pod>::references_mut(a0)); }
fn pod_Pod_has_worker_1() { let _: fn(&rear_proto::pod::Pod) -> bool = <rear_proto::pod::Pod>::has_worker; }
fn pod_Pod_grace_1() { let _: fn(&rear_proto::pod::Pod) -> Option<kernel::Span> = <rear_proto::pod::Pod>::grace; }
fn pod_Pod_keeps_data_1() { let _: fn(&rear_proto::pod::Pod) -> bool = <rear_proto::pod::Pod>::keeps_data; }
fn pod_Pod_2<'de>(_: &rear_proto::pod::Pod) where rear_proto::pod::Pod: Default { { fn has<'de, It>() where rear_proto::pod::Pod: Default, 'de:, It: ?Sized + serde::de::Deserialize<'de> {} has::<'de, rear_proto::pod::Pod>(); } }
fn pod_Pod_3() { implements!(rear_proto::pod::Pod: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + std::fmt::Debug); }
fn pod_PodAction_1() {
    match any_value::<rear_proto::pod::PodAction>() {
        rear_proto::pod::PodAction::Exec { container, command, streams } => { exactly!(container: String, command: Vec<String>, streams: rear_proto::pod::Streams); let _ = rear_proto::pod::PodAction::Exec { container, command, streams }; }
        rear_proto::pod::PodAction::Attach { container, streams } => { exactly!(container: String, streams: rear_proto::pod::Streams); let _ = rear_proto::pod::PodAction::Attach { container, streams }; }
        rear_proto::pod::PodAction::PortForward { ports } => { exactly!(ports: Vec<u16>); let _ = rear_proto::pod::PodAction::PortForward { ports }; }
        rear_proto::pod::PodAction::Logs { container, lines } => { exactly!(container: String, lines: rear_proto::pod::LogLines); let _ = rear_proto::pod::PodAction::Logs { container, lines }; }
        rear_proto::pod::PodAction::Usage => {}
        rear_proto::pod::PodAction::Read { container, path } => { exactly!(container: String, path: String); let _ = rear_proto::pod::PodAction::Read { container, path }; }
        rear_proto::pod::PodAction::Write { container, path } => { exactly!(container: String, path: String); let _ = rear_proto::pod::PodAction::Write { container, path }; }
    }
}
fn pod_PodAction_2() { implements!(rear_proto::pod::PodAction: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn pod_PodAnswer_1() { match any_value::<rear_proto::pod::PodAnswer>() { rear_proto::pod::PodAnswer { status, headers } => { exactly!(status: u16, headers: Vec<(String, String)>); let _ = rear_proto::pod::PodAnswer { status, headers }; } } }
fn pod_PodAnswer_2() { implements!(rear_proto::pod::PodAnswer: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn pod_PodCall_1() { match any_value::<rear_proto::pod::PodCall>() { rear_proto::pod::PodCall { action, upgrade } => { exactly!(action: rear_proto::pod::PodAction, upgrade: Option<rear_proto::pod::Upgrade>); let _ = rear_proto::pod::PodCall { action, upgrade }; } } }
fn pod_PodCall_2() { implements!(rear_proto::pod::PodCall: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn pod_PodCall_3() { implements!(rear_proto::pod::PodRequest: From<rear_proto::pod::PodCall>); }
fn pod_PodCommand_1() { match any_value::<rear_proto::pod::PodCommand>() { rear_proto::pod::PodCommand { container, command, streams, upgrade, user, one_off, entry_point, .. } => { exactly!(container: String, command: Vec<String>, streams: rear_proto::pod::Streams, upgrade: Option<rear_proto::pod::Upgrade>, user: Option<String>, one_off: bool, entry_point: Option<String>); } } }
fn pod_PodCommand_2<'de>(_: &rear_proto::pod::PodCommand) where rear_proto::pod::PodCommand: Default { { fn has<'de, It>() where rear_proto::pod::PodCommand: Default, 'de:, It: ?Sized + serde::de::Deserialize<'de> {} has::<'de, rear_proto::pod::PodCommand>(); } }
fn pod_PodCommand_3() { implements!(rear_proto::pod::PodCommand: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + std::fmt::Debug); }
fn pod_PodCommand_4() { implements!(rear_proto::pod::PodRequest: From<rear_proto::pod::PodCommand>); }
fn pod_PodReport_1() { match any_value::<rear_proto::pod::PodReport>() { rear_proto::pod::PodReport { is_ready, containers } => { exactly!(is_ready: bool, containers: Vec<rear_proto::pod::ContainerReport>); let _ = rear_proto::pod::PodReport { is_ready, containers }; } } }
fn pod_PodReport_2<'de>(_: &rear_proto::pod::PodReport) where rear_proto::pod::PodReport: Default { { fn has<'de, It>() where rear_proto::pod::PodReport: Default, 'de:, It: ?Sized + serde::de::Deserialize<'de> {} has::<'de, rear_proto::pod::PodReport>(); } }
fn pod_PodReport_3() { implements!(rear_proto::pod::PodReport: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + std::fmt::Debug); }
fn pod_PodRequest_1() {
    match any_value::<rear_proto::pod::PodRequest>() {
        rear_proto::pod::PodRequest::Command(f0) => { exactly!(f0: rear_proto::pod::PodCommand); let _ = rear_proto::pod::PodRequest::Command(f0); }
        rear_proto::pod::PodRequest::Restart(f0) => { exactly!(f0: String); let _ = rear_proto::pod::PodRequest::Restart(f0); }
        rear_proto::pod::PodRequest::Call(f0) => { exactly!(f0: rear_proto::pod::PodCall); let _ = rear_proto::pod::PodRequest::Call(f0); }
        _ => {}
    }
}
fn pod_PodRequest_2() { implements!(rear_proto::pod::PodRequest: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn pod_PodUsage_1() { match any_value::<rear_proto::pod::PodUsage>() { rear_proto::pod::PodUsage { containers } => { exactly!(containers: Vec<rear_proto::pod::ContainerUsage>); let _ = rear_proto::pod::PodUsage { containers }; } } }
fn pod_PodUsage_2<'de>(_: &rear_proto::pod::PodUsage) where rear_proto::pod::PodUsage: Default { { fn has<'de, It>() where rear_proto::pod::PodUsage: Default, 'de:, It: ?Sized + serde::de::Deserialize<'de> {} has::<'de, rear_proto::pod::PodUsage>(); } }
fn pod_PodUsage_3() { implements!(rear_proto::pod::PodUsage: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + std::fmt::Debug); }
fn pod_PreStop_1() {
    match any_value::<rear_proto::pod::PreStop>() {
        rear_proto::pod::PreStop::Command(f0) => { exactly!(f0: Vec<String>); let _ = rear_proto::pod::PreStop::Command(f0); }
        rear_proto::pod::PreStop::Sleep(f0) => { exactly!(f0: u32); let _ = rear_proto::pod::PreStop::Sleep(f0); }
    }
}
fn pod_PreStop_2() { implements!(rear_proto::pod::PreStop: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn pod_Probe_1() { match any_value::<rear_proto::pod::Probe>() { rear_proto::pod::Probe { check, delay, period, timeout, failures, successes } => { exactly!(check: rear_proto::pod::Check, delay: u32, period: u32, timeout: u32, failures: u32, successes: u32); let _ = rear_proto::pod::Probe { check, delay, period, timeout, failures, successes }; } } }
fn pod_Probe_2() { implements!(rear_proto::pod::Probe: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn pod_Seed_1() { match any_value::<rear_proto::pod::Seed>() { rear_proto::pod::Seed { volume, from } => { exactly!(volume: String, from: rear_proto::pod::SeedSource); let _ = rear_proto::pod::Seed { volume, from }; } } }
fn pod_Seed_2() { implements!(rear_proto::pod::Seed: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn pod_SeedSource_1() {
    match any_value::<rear_proto::pod::SeedSource>() {
        rear_proto::pod::SeedSource::Image => {}
        rear_proto::pod::SeedSource::Files(f0) => { exactly!(f0: Vec<rear_proto::pod::File>); let _ = rear_proto::pod::SeedSource::Files(f0); }
    }
}
fn pod_SeedSource_2() { implements!(rear_proto::pod::SeedSource: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn pod_Streams_1() { match any_value::<rear_proto::pod::Streams>() { rear_proto::pod::Streams { stdin, stdout, stderr, tty } => { exactly!(stdin: bool, stdout: bool, stderr: bool, tty: bool); let _ = rear_proto::pod::Streams { stdin, stdout, stderr, tty }; } } }
fn pod_Streams_2<'de>(_: &rear_proto::pod::Streams) where rear_proto::pod::Streams: Default { { fn has<'de, It>() where rear_proto::pod::Streams: Default, 'de:, It: ?Sized + serde::de::Deserialize<'de> {} has::<'de, rear_proto::pod::Streams>(); } }
fn pod_Streams_3() { implements!(rear_proto::pod::Streams: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + std::fmt::Debug); }
fn pod_Upgrade_1() { match any_value::<rear_proto::pod::Upgrade>() { rear_proto::pod::Upgrade { method, headers } => { exactly!(method: String, headers: Vec<(String, String)>); let _ = rear_proto::pod::Upgrade { method, headers }; } } }
fn pod_Upgrade_HEADERS_1() { let it = const { <rear_proto::pod::Upgrade>::HEADERS }; exactly!(it: [&'static str; 8]); }
fn pod_Upgrade_2() { implements!(rear_proto::pod::Upgrade: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn pod_UsedGpu_1() { match any_value::<rear_proto::pod::UsedGpu>() { rear_proto::pod::UsedGpu { model, memory, usage } => { exactly!(model: String, memory: Option<u64>, usage: rear_proto::gpu::GpuUsage); let _ = rear_proto::pod::UsedGpu { model, memory, usage }; } } }
fn pod_UsedGpu_2<'de>(_: &rear_proto::pod::UsedGpu) where rear_proto::pod::UsedGpu: Default { { fn has<'de, It>() where rear_proto::pod::UsedGpu: Default, 'de:, It: ?Sized + serde::de::Deserialize<'de> {} has::<'de, rear_proto::pod::UsedGpu>(); } }
fn pod_UsedGpu_3() { implements!(rear_proto::pod::UsedGpu: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + std::fmt::Debug); }
fn pod_Value_1() {
    match any_value::<rear_proto::pod::Value>() {
        rear_proto::pod::Value::Text(f0) => { exactly!(f0: String); let _ = rear_proto::pod::Value::Text(f0); }
        rear_proto::pod::Value::Bundled(f0) => { exactly!(f0: u32); let _ = rear_proto::pod::Value::Bundled(f0); }
        rear_proto::pod::Value::PodName => {}
        rear_proto::pod::Value::PodIp => {}
        rear_proto::pod::Value::NodeName => {}
    }
}
fn pod_Value_2() { implements!(rear_proto::pod::Value: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn pod_Variable_1() { match any_value::<rear_proto::pod::Variable>() { rear_proto::pod::Variable { name, value } => { exactly!(name: String, value: rear_proto::pod::Value); let _ = rear_proto::pod::Variable { name, value }; } } }
fn pod_Variable_2() { implements!(rear_proto::pod::Variable: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn pod_Volume_1() { match any_value::<rear_proto::pod::Volume>() { rear_proto::pod::Volume { name, source } => { exactly!(name: String, source: rear_proto::pod::VolumeSource); let _ = rear_proto::pod::Volume { name, source }; } } }
fn pod_Volume_2() { implements!(rear_proto::pod::Volume: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn pod_VolumeSource_1() {
    match any_value::<rear_proto::pod::VolumeSource>() {
        rear_proto::pod::VolumeSource::Empty { memory, size } => { exactly!(memory: bool, size: u64); let _ = rear_proto::pod::VolumeSource::Empty { memory, size }; }
        rear_proto::pod::VolumeSource::Files { files } => { exactly!(files: Vec<rear_proto::pod::File>); let _ = rear_proto::pod::VolumeSource::Files { files }; }
        rear_proto::pod::VolumeSource::Kept { size } => { exactly!(size: u64); let _ = rear_proto::pod::VolumeSource::Kept { size }; }
        rear_proto::pod::VolumeSource::Library { reference } => { exactly!(reference: String); let _ = rear_proto::pod::VolumeSource::Library { reference }; }
    }
}
fn pod_VolumeSource_2() { implements!(rear_proto::pod::VolumeSource: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn pod_check_mounts_1() { let _: fn(&std::collections::BTreeMap<String, String>) -> Result<(), String> = rear_proto::pod::check_mounts; }
fn price_1() { use rear_proto::price; }
fn price_Currency_1() { let it: *mut rear_proto::price::Currency = any_value(); exactly!(it: *mut (rear_proto::Currency)); }
fn price_Margin_1() { match any_value::<rear_proto::price::Margin>() { rear_proto::price::Margin(f0) => { exactly!(f0: u32); let _ = rear_proto::price::Margin(f0); } } }
fn price_Margin_on_1() { let _: fn(rear_proto::price::Margin, rear_proto::Money) -> Option<rear_proto::Money> = <rear_proto::price::Margin>::on; }
fn price_Margin_off_1() { let _: fn(rear_proto::price::Margin, rear_proto::Money) -> rear_proto::Money = <rear_proto::price::Margin>::off; }
fn price_Margin_2() { implements!(rear_proto::price::Margin: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display + std::hash::Hash + std::str::FromStr<Err = rear_proto::price::ParsePriceError>); }
fn price_Money_1() { let it: *mut rear_proto::price::Money = any_value(); exactly!(it: *mut (rear_proto::Money)); }
fn price_ParsePriceError_1() { match any_value::<rear_proto::price::ParsePriceError>() { rear_proto::price::ParsePriceError { .. } => {} } }
fn price_ParsePriceError_2() { implements!(rear_proto::price::ParsePriceError: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display); }
fn price_Period_1() { let it: *mut rear_proto::price::Period = any_value(); exactly!(it: *mut (rear_proto::Period)); }
fn price_Price_1() { let it: *mut rear_proto::price::Price = any_value(); exactly!(it: *mut (rear_proto::Price)); }
fn price_Rate_1() { let it: *mut rear_proto::price::Rate = any_value(); exactly!(it: *mut (rear_proto::Rate)); }
fn published_1() { use rear_proto::published; }
fn published_Published_1() { match any_value::<rear_proto::published::Published>() { rear_proto::published::Published { by, viewer, at, flavour, extensions } => { exactly!(by: kernel::NodeId, viewer: kernel::DomainKey, at: kernel::Time, flavour: rear_proto::Flavour, extensions: rear_proto::Extensions); let _ = rear_proto::published::Published { by, viewer, at, flavour, extensions }; } } }
fn published_Published_2() { implements!(rear_proto::published::Published: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn record_1() { use rear_proto::record; }
fn record_DamagedRecord_1() { let it: *mut rear_proto::record::DamagedRecord = any_value(); exactly!(it: *mut (rear_proto::RecordError)); }
fn record_Record_1<This>() where This: rear_proto::Record { { fn has<This, It>() where This: rear_proto::Record, It: ?Sized + rear_proto::record::Record {} has::<This, This>(); } }
fn record_RecordError_1() { let it: *mut rear_proto::record::RecordError = any_value(); exactly!(it: *mut (rear_proto::RecordError)); }
fn record_Row_1() { let it: *mut rear_proto::record::Row = any_value(); exactly!(it: *mut (rear_proto::Row)); }
fn record_Table_1() { let it: *mut rear_proto::record::Table = any_value(); exactly!(it: *mut (rear_proto::Table)); }
fn record_decode_1<R>() where R: rear_proto::Record { let _: fn(rear_proto::Table, &[u8]) -> Result<R, rear_proto::RecordError> = rear_proto::record::decode::<R>; }
fn record_encode_1<R>() where R: rear_proto::Record { let _: fn(&R) -> Vec<u8> = rear_proto::record::encode::<R>; }
fn record_stored_1() { use rear_proto::record::stored; }
fn record_stored_Image_1() {
    match any_value::<rear_proto::record::stored::Image>() {
        rear_proto::record::stored::Image::Wasm { digest, size } => { exactly!(digest: kernel::Digest, size: u64); let _ = rear_proto::record::stored::Image::Wasm { digest, size }; }
        rear_proto::record::stored::Image::Oci(f0) => { exactly!(f0: String); let _ = rear_proto::record::stored::Image::Oci(f0); }
        rear_proto::record::stored::Image::Pod(f0) => { exactly!(f0: String); let _ = rear_proto::record::stored::Image::Pod(f0); }
        rear_proto::record::stored::Image::Capacity => {}
        rear_proto::record::stored::Image::Service(f0) => { exactly!(f0: String); let _ = rear_proto::record::stored::Image::Service(f0); }
        rear_proto::record::stored::Image::Component { digest, size, mounts } => { exactly!(digest: kernel::Digest, size: u64, mounts: std::collections::BTreeMap<String, String>); let _ = rear_proto::record::stored::Image::Component { digest, size, mounts }; }
    }
}
fn record_stored_Image_2() { implements!(rear_proto::record::stored::Image: Clone + Eq + From<rear_proto::workload::Image> + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn record_stored_Image_3() { implements!(rear_proto::workload::Image: From<rear_proto::record::stored::Image>); }
fn record_stored_LogLine_1() { match any_value::<rear_proto::record::stored::LogLine>() { rear_proto::record::stored::LogLine { seq, stderr, text } => { exactly!(seq: u64, stderr: bool, text: String); let _ = rear_proto::record::stored::LogLine { seq, stderr, text }; } } }
fn record_stored_LogLine_2() { implements!(rear_proto::record::stored::LogLine: Clone + Eq + From<rear_proto::workload::LogLine> + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn record_stored_LogLine_3() { implements!(rear_proto::workload::LogLine: From<rear_proto::record::stored::LogLine>); }
fn record_stored_Port_1() { match any_value::<rear_proto::record::stored::Port>() { rear_proto::record::stored::Port { name, port } => { exactly!(name: String, port: u16); let _ = rear_proto::record::stored::Port { name, port }; } } }
fn record_stored_Port_2() { implements!(rear_proto::record::stored::Port: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn record_stored_Rate_1() { match any_value::<rear_proto::record::stored::Rate>() { rear_proto::record::stored::Rate { amount, currency, period } => { exactly!(amount: rear_proto::Money, currency: rear_proto::Currency, period: rear_proto::Period); let _ = rear_proto::record::stored::Rate { amount, currency, period }; } } }
fn record_stored_Rate_2() { implements!(rear_proto::record::stored::Rate: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn record_stored_Resources_1() { match any_value::<rear_proto::record::stored::Resources>() { rear_proto::record::stored::Resources { cpu, memory, pods, storage, gpu } => { exactly!(cpu: kernel::Quantity, memory: kernel::Quantity, pods: kernel::Quantity, storage: kernel::Quantity, gpu: kernel::Quantity); let _ = rear_proto::record::stored::Resources { cpu, memory, pods, storage, gpu }; } } }
fn record_stored_Resources_2() { implements!(kernel::Resources: From<rear_proto::record::stored::Resources>); }
fn record_stored_Resources_3() { implements!(rear_proto::record::stored::Resources: Clone + Copy + Eq + From<kernel::Resources> + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn record_stored_Status_1() {
    match any_value::<rear_proto::record::stored::Status>() {
        rear_proto::record::stored::Status::Starting => {}
        rear_proto::record::stored::Status::Running => {}
        rear_proto::record::stored::Status::Succeeded => {}
        rear_proto::record::stored::Status::Failed { reason } => { exactly!(reason: String); let _ = rear_proto::record::stored::Status::Failed { reason }; }
        rear_proto::record::stored::Status::BackingOff { reason, delay } => { exactly!(reason: String, delay: kernel::Span); let _ = rear_proto::record::stored::Status::BackingOff { reason, delay }; }
        rear_proto::record::stored::Status::Stopped => {}
    }
}
fn record_stored_Status_2() { implements!(rear_proto::record::stored::Status: Clone + Eq + From<rear_proto::workload::Status> + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn record_stored_Status_3() { implements!(rear_proto::workload::Status: From<rear_proto::record::stored::Status>); }
fn record_stored_Workload_1() { match any_value::<rear_proto::record::stored::Workload>() { rear_proto::record::stored::Workload { name, image, resources, ports, args, env, restart, wall, reach } => { exactly!(name: String, image: rear_proto::record::stored::Image, resources: rear_proto::record::stored::Resources, ports: Vec<rear_proto::record::stored::Port>, args: Vec<String>, env: std::collections::BTreeMap<String, String>, restart: rear_proto::workload::Restart, wall: Option<kernel::Span>, reach: Vec<String>); let _ = rear_proto::record::stored::Workload { name, image, resources, ports, args, env, restart, wall, reach }; } } }
fn record_stored_Workload_2() { implements!(rear_proto::record::stored::Workload: Clone + Eq + From<rear_proto::workload::Workload> + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn record_stored_Workload_3() { implements!(rear_proto::workload::Workload: From<rear_proto::record::stored::Workload>); }
fn refusal_1() { use rear_proto::refusal; }
fn refusal_Code_1() { let it: *mut rear_proto::refusal::Code = any_value(); exactly!(it: *mut (rear_proto::Code)); }
fn refusal_Refusal_1() { let it: *mut rear_proto::refusal::Refusal = any_value(); exactly!(it: *mut (rear_proto::Refusal)); }
fn selector_1() { use rear_proto::selector; }
fn selector_Bounds_1<T>() {
    match any_value::<rear_proto::selector::Bounds<T>>() {
        rear_proto::selector::Bounds::Match(f0) => { exactly!(f0: T); let _ = rear_proto::selector::Bounds::Match(f0); }
        rear_proto::selector::Bounds::AtLeast(f0) => { exactly!(f0: T); let _ = rear_proto::selector::Bounds::AtLeast(f0); }
        rear_proto::selector::Bounds::AtMost(f0) => { exactly!(f0: T); let _ = rear_proto::selector::Bounds::AtMost(f0); }
        rear_proto::selector::Bounds::Between(f0, f1) => { exactly!(f0: T, f1: T); let _ = rear_proto::selector::Bounds::Between(f0, f1); }
    }
}
fn selector_Bounds_2<'de, T>(_: &rear_proto::selector::Bounds<T>) where T: serde::de::Deserialize<'de> { { fn has<'de, T, It>() where T: serde::de::Deserialize<'de>, 'de:, It: ?Sized + serde::de::Deserialize<'de> {} has::<'de, T, rear_proto::selector::Bounds<T>>(); } }
fn selector_Bounds_3<T>() where T: Clone { { fn has<T, It>() where T: Clone, It: ?Sized + Clone {} has::<T, rear_proto::selector::Bounds<T>>(); } }
fn selector_Bounds_4<T>() where T: Eq { { fn has<T, It>() where T: Eq, It: ?Sized + Eq {} has::<T, rear_proto::selector::Bounds<T>>(); } }
fn selector_Bounds_5<T>() where T: PartialEq { { fn has<T, It>() where T: PartialEq, It: ?Sized + PartialEq {} has::<T, rear_proto::selector::Bounds<T>>(); } }
fn selector_Bounds_6<T>() where T: Send { { fn has<T, It>() where T: Send, It: ?Sized + Send {} has::<T, rear_proto::selector::Bounds<T>>(); } }
fn selector_Bounds_7<T>() where T: Sync { { fn has<T, It>() where T: Sync, It: ?Sized + Sync {} has::<T, rear_proto::selector::Bounds<T>>(); } }
fn selector_Bounds_8<T>() where T: Unpin { { fn has<T, It>() where T: Unpin, It: ?Sized + Unpin {} has::<T, rear_proto::selector::Bounds<T>>(); } }
fn selector_Bounds_9<T>() where T: serde::Serialize { { fn has<T, It>() where T: serde::Serialize, It: ?Sized + serde::Serialize {} has::<T, rear_proto::selector::Bounds<T>>(); } }
fn selector_Bounds_10<T>() where T: std::fmt::Debug { { fn has<T, It>() where T: std::fmt::Debug, It: ?Sized + std::fmt::Debug {} has::<T, rear_proto::selector::Bounds<T>>(); } }
fn selector_Bounds_11<T>() where T: std::fmt::Display { { fn has<T, It>() where T: std::fmt::Display, It: ?Sized + std::fmt::Display {} has::<T, rear_proto::selector::Bounds<T>>(); } }
fn selector_Field_1() {
    match any_value::<rear_proto::selector::Field>() {
        rear_proto::selector::Field::Kind => {}
        rear_proto::selector::Field::Architecture => {}
        rear_proto::selector::Field::Location => {}
        rear_proto::selector::Field::Domain => {}
        rear_proto::selector::Field::Tags => {}
        rear_proto::selector::Field::Property(f0) => { exactly!(f0: String); let _ = rear_proto::selector::Field::Property(f0); }
        rear_proto::selector::Field::Runtime => {}
    }
}
fn selector_Field_2() { implements!(rear_proto::selector::Field: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display); }
fn selector_Filter_1() {
    match any_value::<rear_proto::selector::Filter>() {
        rear_proto::selector::Filter::Amount(f0, f1) => { exactly!(f0: kernel::Resource, f1: rear_proto::selector::Bounds<kernel::Quantity>); let _ = rear_proto::selector::Filter::Amount(f0, f1); }
        rear_proto::selector::Filter::Price(f0) => { exactly!(f0: rear_proto::selector::Bounds<rear_proto::Rate>); let _ = rear_proto::selector::Filter::Price(f0); }
        rear_proto::selector::Filter::Latency(f0) => { exactly!(f0: rear_proto::selector::Bounds<u32>); let _ = rear_proto::selector::Filter::Latency(f0); }
        rear_proto::selector::Filter::Word(f0, f1) => { exactly!(f0: rear_proto::selector::Field, f1: rear_proto::selector::WordTest); let _ = rear_proto::selector::Filter::Word(f0, f1); }
        rear_proto::selector::Filter::Gpu(f0) => { exactly!(f0: rear_proto::gpu::GpuFilter); let _ = rear_proto::selector::Filter::Gpu(f0); }
    }
}
fn selector_Filter_2() { implements!(rear_proto::selector::Filter: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display); }
fn selector_Fit_1() { let it: *mut rear_proto::selector::Fit = any_value(); exactly!(it: *mut (rear_proto::selector::Match)); }
fn selector_MAX_FILTERS_1() { let it = const { rear_proto::selector::MAX_FILTERS }; exactly!(it: usize); }
fn selector_MAX_TEXT_1() { let it = const { rear_proto::selector::MAX_TEXT }; exactly!(it: usize); }
fn selector_Match_1() { match any_value::<rear_proto::selector::Match>() { rear_proto::selector::Match { partition, price } => { exactly!(partition: kernel::Resources, price: rear_proto::Rate); let _ = rear_proto::selector::Match { partition, price }; } } }
fn selector_Match_2() { implements!(rear_proto::selector::Match: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn selector_Mismatch_1() { let it: *mut rear_proto::selector::Mismatch = any_value(); exactly!(it: *mut (rear_proto::Mismatch)); }
fn selector_ParseSelectorError_1() { match any_value::<rear_proto::selector::ParseSelectorError>() { rear_proto::selector::ParseSelectorError { at, part, why } => { exactly!(at: usize, part: String, why: String); let _ = rear_proto::selector::ParseSelectorError { at, part, why }; } } }
fn selector_ParseSelectorError_2() { implements!(rear_proto::selector::ParseSelectorError: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display); }
fn selector_SERVICE_1() { let it = const { rear_proto::selector::SERVICE }; exactly!(it: &'static str); }
fn selector_SERVICE_PORTS_1() { let it = const { rear_proto::selector::SERVICE_PORTS }; exactly!(it: &'static str); }
fn selector_Selector_1() { let it: *mut rear_proto::selector::Selector = any_value(); exactly!(it: *mut (rear_proto::Selector)); }
fn selector_Test_1() { let it: *mut rear_proto::selector::Test = any_value(); exactly!(it: *mut (rear_proto::selector::WordTest)); }
fn selector_WordTest_1() {
    match any_value::<rear_proto::selector::WordTest>() {
        rear_proto::selector::WordTest::Is(f0) => { exactly!(f0: String); let _ = rear_proto::selector::WordTest::Is(f0); }
        rear_proto::selector::WordTest::In(f0) => { exactly!(f0: Vec<String>); let _ = rear_proto::selector::WordTest::In(f0); }
        rear_proto::selector::WordTest::NotIn(f0) => { exactly!(f0: Vec<String>); let _ = rear_proto::selector::WordTest::NotIn(f0); }
    }
}
fn selector_WordTest_words_1() { let _: for<'this> fn(&'this rear_proto::selector::WordTest) -> &'this [String] = <rear_proto::selector::WordTest>::words; }
fn selector_WordTest_2() { implements!(rear_proto::selector::WordTest: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display); }
fn signed_1() { use rear_proto::signed; }
fn signed_BadSignature_1() { let it: *mut rear_proto::signed::BadSignature = any_value(); exactly!(it: *mut (rear_proto::SignatureError)); }
fn signed_Signable_1<This>() where This: rear_proto::Signable { { fn has<This, It>() where This: rear_proto::Signable, It: ?Sized + rear_proto::signed::Signable {} has::<This, This>(); } }
fn signed_SignatureError_1() { let it: *mut rear_proto::signed::SignatureError = any_value(); exactly!(it: *mut (rear_proto::SignatureError)); }
fn signed_Signed_1<T>() { let it: *mut rear_proto::signed::Signed<T> = any_value(); exactly!(it: *mut (rear_proto::Signed<T>)); }
fn signed_Signer_1() { let it: *mut rear_proto::signed::Signer = any_value(); exactly!(it: *mut (rear_proto::Signer)); }
fn signed_VerifiedCache_1() { match any_value::<rear_proto::signed::VerifiedCache>() { rear_proto::signed::VerifiedCache { .. } => {} } }
fn signed_VerifiedCache_2() { implements!(rear_proto::signed::VerifiedCache: Default + Send + Sync + Unpin + std::fmt::Debug); }
fn signed_alike_1() { use rear_proto::signed::alike; }
fn signed_alike_list_1() { let _: fn(Vec<String>) -> std::sync::Arc<Vec<String>> = rear_proto::signed::alike::list; }
fn signed_alike_partners_1<T>() where T: Ord + Clone + 'static { let _: fn(Vec<T>) -> std::sync::Arc<[T]> = rear_proto::signed::alike::partners::<T>; }
fn signed_alike_slice_1<T>() where T: Ord + Clone + 'static { let _: fn(Vec<T>) -> std::sync::Arc<[T]> = rear_proto::signed::alike::slice::<T>; }
fn signed_cheap_1() { use rear_proto::signed::cheap; }
fn signed_cheap_Scope_1() { let it: *mut rear_proto::signed::cheap::Scope = any_value(); exactly!(it: *mut (rear_proto::signed::cheap::SimulationScope)); }
fn signed_cheap_SimulationScope_1() { match any_value::<rear_proto::signed::cheap::SimulationScope>() { rear_proto::signed::cheap::SimulationScope { .. } => {} } }
fn signed_cheap_SimulationScope_enter_1() { let _: fn() -> rear_proto::signed::cheap::SimulationScope = <rear_proto::signed::cheap::SimulationScope>::enter; }
fn signed_cheap_SimulationScope_2() { implements!(rear_proto::signed::cheap::SimulationScope: Unpin + std::fmt::Debug); }
fn signed_cheap_signer_1() { let _: fn(&[u8; 32]) -> rear_proto::Signer = rear_proto::signed::cheap::signer; }
fn story_1() { use rear_proto::story; }
fn story_Action_1() { let it: *mut rear_proto::story::Action = any_value(); exactly!(it: *mut (rear_proto::Action)); }
fn story_Deed_1() { let it: *mut rear_proto::story::Deed = any_value(); exactly!(it: *mut (rear_proto::Action)); }
fn story_MAX_STEPS_1() { let it = const { rear_proto::story::MAX_STEPS }; exactly!(it: usize); }
fn story_Place_1() { let it: *mut rear_proto::story::Place = any_value(); exactly!(it: *mut (rear_proto::story::StepNode)); }
fn story_Step_1() { let it: *mut rear_proto::story::Step = any_value(); exactly!(it: *mut (rear_proto::Step)); }
fn story_StepManager_1() { let it: *mut rear_proto::story::StepManager = any_value(); exactly!(it: *mut (rear_proto::StepManager)); }
fn story_StepNode_1() {
    match any_value::<rear_proto::story::StepNode>() {
        rear_proto::story::StepNode::Node(f0) => { exactly!(f0: kernel::NodeId); let _ = rear_proto::story::StepNode::Node(f0); }
        rear_proto::story::StepNode::Behind(f0) => { exactly!(f0: String); let _ = rear_proto::story::StepNode::Behind(f0); }
    }
}
fn story_StepNode_2() { implements!(rear_proto::story::StepNode: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug + std::fmt::Display); }
fn story_Trace_1() { let it: *mut rear_proto::story::Trace = any_value(); exactly!(it: *mut (rear_proto::Trace)); }
fn stub_1() { use rear_proto::stub; }
fn stub_Stub_1() {
    match any_value::<rear_proto::stub::Stub>() {
        rear_proto::stub::Stub::Withdrawn => {}
        rear_proto::stub::Stub::NotShared => {}
        _ => {}
    }
}
fn stub_Stub_of_1() { let _: fn(&rear_proto::Flavour) -> Option<rear_proto::stub::Stub> = <rear_proto::stub::Stub>::of; }
fn stub_Stub_flavour_1() { let _: fn(rear_proto::stub::Stub, kernel::FlavourId, rear_proto::Party, rear_proto::flavour::Domain, kernel::Span) -> rear_proto::Flavour = <rear_proto::stub::Stub>::flavour; }
fn stub_Stub_2() { implements!(rear_proto::stub::Stub: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn tasks_1() { use rear_proto::tasks; }
fn tasks_Attempt_1() { match any_value::<rear_proto::tasks::Attempt>() { rear_proto::tasks::Attempt { task, number } => { exactly!(task: u32, number: u32); let _ = rear_proto::tasks::Attempt { task, number }; } } }
const fn tasks_Attempt_first_1() { std::mem::forget(<rear_proto::tasks::Attempt>::first(any_value::<u32>())); }
fn tasks_Attempt_first_2() { let _: fn(u32) -> rear_proto::tasks::Attempt = <rear_proto::tasks::Attempt>::first; }
fn tasks_Attempt_2() { implements!((u32, u32): From<rear_proto::tasks::Attempt>); }
fn tasks_Attempt_3() { implements!(rear_proto::tasks::Attempt: Clone + Copy + Eq + From<(u32, u32)> + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn tasks_Brief_1() { match any_value::<rear_proto::tasks::Brief>() { rear_proto::tasks::Brief { key, count, out, setup, time, storage, lease } => { exactly!(key: kernel::Key, count: u32, out: Vec<String>, setup: Option<String>, time: Option<kernel::Span>, storage: u64, lease: kernel::Span); let _ = rear_proto::tasks::Brief { key, count, out, setup, time, storage, lease }; } } }
fn tasks_Brief_2() { implements!(rear_proto::tasks::Brief: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn tasks_COUNT_VARIABLE_1() { let it = const { rear_proto::tasks::COUNT_VARIABLE }; exactly!(it: &'static str); }
fn tasks_INPUT_FOLDER_1() { let it = const { rear_proto::tasks::INPUT_FOLDER }; exactly!(it: &'static str); }
fn tasks_JOB_FOLDER_1() { let it = const { rear_proto::tasks::JOB_FOLDER }; exactly!(it: &'static str); }
fn tasks_KEY_VARIABLE_1() { let it = const { rear_proto::tasks::KEY_VARIABLE }; exactly!(it: &'static str); }
fn tasks_MAX_TASKS_1() { let it = const { rear_proto::tasks::MAX_TASKS }; exactly!(it: u32); }
fn tasks_NUMBER_PLACEHOLDER_1() { let it = const { rear_proto::tasks::NUMBER_PLACEHOLDER }; exactly!(it: &'static str); }
fn tasks_Plan_1() { match any_value::<rear_proto::tasks::Plan>() { rear_proto::tasks::Plan { tasks, share } => { exactly!(tasks: Vec<rear_proto::tasks::Attempt>, share: rear_proto::tasks::Share); let _ = rear_proto::tasks::Plan { tasks, share }; } } }
fn tasks_Plan_2() { implements!(rear_proto::tasks::Plan: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn tasks_Progress_1() { match any_value::<rear_proto::tasks::Progress>() { rear_proto::tasks::Progress { running, finished } => { exactly!(running: Option<rear_proto::tasks::Attempt>, finished: Vec<rear_proto::tasks::Attempt>); let _ = rear_proto::tasks::Progress { running, finished }; } } }
fn tasks_Progress_2() { implements!(rear_proto::tasks::Progress: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn tasks_SALVAGE_VARIABLE_1() { let it = const { rear_proto::tasks::SALVAGE_VARIABLE }; exactly!(it: &'static str); }
fn tasks_SHARED_FOLDER_VARIABLE_1() { let it = const { rear_proto::tasks::SHARED_FOLDER_VARIABLE }; exactly!(it: &'static str); }
fn tasks_SKIPPED_ENTRYPOINT_VARIABLE_1() { let it = const { rear_proto::tasks::SKIPPED_ENTRYPOINT_VARIABLE }; exactly!(it: &'static str); }
fn tasks_STOP_GRACE_1() { let it = const { rear_proto::tasks::STOP_GRACE }; exactly!(it: kernel::Span); }
fn tasks_Share_1() { match any_value::<rear_proto::tasks::Share>() { rear_proto::tasks::Share { step, ranges } => { exactly!(step: u32, ranges: Vec<(u32, u32)>); let _ = rear_proto::tasks::Share { step, ranges }; } } }
fn tasks_Share_pop_1() { let _: fn(&mut rear_proto::tasks::Share) -> Option<u32> = <rear_proto::tasks::Share>::pop; }
fn tasks_Share_2() { implements!(rear_proto::tasks::Share: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn tasks_TASK_VARIABLE_1() { let it = const { rear_proto::tasks::TASK_VARIABLE }; exactly!(it: &'static str); }
fn tasks_TaskEnd_1() { match any_value::<rear_proto::tasks::TaskEnd>() { rear_proto::tasks::TaskEnd { attempt, failure, duration } => { exactly!(attempt: rear_proto::tasks::Attempt, failure: Option<runtime::Cause>, duration: kernel::Span); let _ = rear_proto::tasks::TaskEnd { attempt, failure, duration }; } } }
fn tasks_TaskEnd_2() { implements!(rear_proto::tasks::TaskEnd: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn tasks_WORKERS_1() { let it = const { rear_proto::tasks::WORKERS }; exactly!(it: &'static str); }
fn tasks_WORKERS_2_1() { let it = const { rear_proto::tasks::WORKERS_2 }; exactly!(it: &'static str); }
fn tasks_WORKER_PORT_1() { let it = const { rear_proto::tasks::WORKER_PORT }; exactly!(it: u16); }
fn tasks_describe_1() { let _: fn(runtime::Cause) -> String = rear_proto::tasks::describe; }
fn tunnel_1() { use rear_proto::tunnel; }
fn tunnel_offered_1() { let _: fn(&rear_proto::Signer, &kernel::Key) -> [u8; 32] = rear_proto::tunnel::offered; }
fn tunnel_public_1() { let _: fn(&[u8; 32]) -> [u8; 32] = rear_proto::tunnel::public; }
fn tunnel_secret_1() { let _: fn(&rear_proto::Signer, &kernel::Key) -> [u8; 32] = rear_proto::tunnel::secret; }
fn tunnel_shared_1() { let _: fn(&[u8; 32], &[u8; 32]) -> [u8; 32] = rear_proto::tunnel::shared; }
fn unused_1() { use rear_proto::unused; }
fn unused_UnusedSale_1() { match any_value::<rear_proto::unused::UnusedSale>() { rear_proto::unused::UnusedSale { allocation, buyer, share } => { exactly!(allocation: kernel::AllocationId, buyer: Option<kernel::NodeId>, share: u8); let _ = rear_proto::unused::UnusedSale { allocation, buyer, share }; } } }
fn unused_UnusedSale_2() { implements!(rear_proto::unused::UnusedSale: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug); }
fn unused_UnusedSales_1<Pool>() { match any_value::<rear_proto::unused::UnusedSales<Pool>>() { rear_proto::unused::UnusedSales { .. } => {} } }
fn unused_UnusedSales_add_1<Pool>() where Pool: PartialEq { let _: fn(&mut rear_proto::unused::UnusedSales<Pool>, kernel::AllocationId, rear_proto::unused::UnusedSale, Pool, kernel::Resources, &kernel::Resources) -> bool = <rear_proto::unused::UnusedSales<Pool>>::add; }
fn unused_UnusedSales_remove_1<Pool>() where Pool: PartialEq { let _: fn(&mut rear_proto::unused::UnusedSales<Pool>, &kernel::AllocationId) -> Option<Pool> = <rear_proto::unused::UnusedSales<Pool>>::remove; }
fn unused_UnusedSales_yields_1<Pool>() where Pool: PartialEq { let _: fn(&rear_proto::unused::UnusedSales<Pool>, &kernel::AllocationId, &Pool) -> bool = <rear_proto::unused::UnusedSales<Pool>>::yields; }
fn unused_UnusedSales_yielding_1<Pool>() where Pool: PartialEq { let _: fn(&rear_proto::unused::UnusedSales<Pool>, &Pool) -> kernel::Resources = <rear_proto::unused::UnusedSales<Pool>>::yielding; }
fn unused_UnusedSales_displaced_1<Pool>() where Pool: PartialEq { let _: fn(&rear_proto::unused::UnusedSales<Pool>, &Pool, &kernel::Resources, &kernel::Resources, Option<kernel::NodeId>) -> Option<Vec<(kernel::AllocationId, rear_proto::unused::UnusedSale)>> = <rear_proto::unused::UnusedSales<Pool>>::displaced; }
fn unused_UnusedSales_2<Pool>() { { fn has<Pool, It>() where It: ?Sized + Default + Unpin {} has::<Pool, rear_proto::unused::UnusedSales<Pool>>(); } }
fn unused_UnusedSales_3<Pool>() where Pool: Send { { fn has<Pool, It>() where Pool: Send, It: ?Sized + Send {} has::<Pool, rear_proto::unused::UnusedSales<Pool>>(); } }
fn unused_UnusedSales_4<Pool>() where Pool: Sync { { fn has<Pool, It>() where Pool: Sync, It: ?Sized + Sync {} has::<Pool, rear_proto::unused::UnusedSales<Pool>>(); } }
fn unused_UnusedSales_5<Pool>() where Pool: std::fmt::Debug { { fn has<Pool, It>() where Pool: std::fmt::Debug, It: ?Sized + std::fmt::Debug {} has::<Pool, rear_proto::unused::UnusedSales<Pool>>(); } }
fn unused_for_itself_1() { let _: fn(rear_proto::Extensions) -> rear_proto::Extensions = rear_proto::unused::for_itself; }
fn unused_with_firm_time_1() { let _: fn(rear_proto::Extensions, Option<kernel::Span>) -> rear_proto::Extensions = rear_proto::unused::with_firm_time; }
fn user_1() { use rear_proto::user; }
fn user_InvalidUserName_1() { match any_value::<rear_proto::user::InvalidUserName>() { rear_proto::user::InvalidUserName { .. } => {} } }
fn user_InvalidUserName_2() { implements!(rear_proto::user::InvalidUserName: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display); }
fn user_UserName_1() { match any_value::<rear_proto::user::UserName>() { rear_proto::user::UserName { .. } => {} } }
fn user_UserName_as_str_1() { let _: for<'this> fn(&'this rear_proto::user::UserName) -> &'this str = <rear_proto::user::UserName>::as_str; }
fn user_UserName_2() { implements!(rear_proto::user::UserName: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + schemars::JsonSchema + serde::Serialize + serde::de::DeserializeOwned + std::convert::TryFrom<String, Error = rear_proto::user::InvalidUserName> + std::fmt::Debug + std::fmt::Display + std::hash::Hash + std::str::FromStr<Err = rear_proto::user::InvalidUserName>); }
fn wire_1() { use rear_proto::wire; }
fn wire_codec_1() { use rear_proto::wire::codec; }
fn wire_codec_DecodeError_1() { match any_value::<rear_proto::wire::codec::DecodeError>() { rear_proto::wire::codec::DecodeError { what } => { exactly!(what: &'static str); let _ = rear_proto::wire::codec::DecodeError { what }; } } }
fn wire_codec_DecodeError_2() { implements!(rear_proto::wire::codec::DecodeError: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display); }
fn wire_codec_decode_1<T>() where T: serde::de::DeserializeOwned { let _: fn(&[u8]) -> Result<T, rear_proto::wire::codec::DecodeError> = rear_proto::wire::codec::decode::<T>; }
fn wire_codec_encode_1<T>() where T: serde::Serialize { let _: fn(&T) -> Vec<u8> = rear_proto::wire::codec::encode::<T>; }
fn wire_codec_size_1<T>() where T: serde::Serialize { let _: fn(&T) -> usize = rear_proto::wire::codec::size::<T>; }
fn wire_frame_1() { use rear_proto::wire::frame; }
fn wire_frame_MAX_ANSWER_1() { let it = const { rear_proto::wire::frame::MAX_ANSWER }; exactly!(it: u32); }
fn wire_frame_MAX_REQUEST_1() { let it = const { rear_proto::wire::frame::MAX_REQUEST }; exactly!(it: u32); }
fn workload_1() { use rear_proto::workload; }
fn workload_CONTAINERS_1() { let it = const { rear_proto::workload::CONTAINERS }; exactly!(it: &'static str); }
fn workload_Cause_1() { let it: *mut rear_proto::workload::Cause = any_value(); exactly!(it: *mut (runtime::Cause)); }
fn workload_Image_1() {
    match any_value::<rear_proto::workload::Image>() {
        rear_proto::workload::Image::Wasm { digest, size } => { exactly!(digest: kernel::Digest, size: u64); let _ = rear_proto::workload::Image::Wasm { digest, size }; }
        rear_proto::workload::Image::Oci(f0) => { exactly!(f0: String); let _ = rear_proto::workload::Image::Oci(f0); }
        rear_proto::workload::Image::Pod(f0) => { exactly!(f0: String); let _ = rear_proto::workload::Image::Pod(f0); }
        rear_proto::workload::Image::Service { name, extensions } => { exactly!(name: String, extensions: rear_proto::Extensions); let _ = rear_proto::workload::Image::Service { name, extensions }; }
        rear_proto::workload::Image::Component { digest, size, mounts, extensions } => { exactly!(digest: kernel::Digest, size: u64, mounts: std::collections::BTreeMap<String, String>, extensions: rear_proto::Extensions); let _ = rear_proto::workload::Image::Component { digest, size, mounts, extensions }; }
    }
}
fn workload_Image_needs_1() { let _: fn(&rear_proto::workload::Image) -> Option<kernel::Digest> = <rear_proto::workload::Image>::needs; }
fn workload_Image_library_references_1() { let _: fn(&rear_proto::workload::Image) -> Vec<rear_proto::library::Reference> = <rear_proto::workload::Image>::library_references; }
fn workload_Image_library_words_1() { let _: fn(&rear_proto::workload::Image) -> Vec<&'static str> = <rear_proto::workload::Image>::library_words; }
fn workload_Image_has_worker_1() { let _: fn(&rear_proto::workload::Image) -> bool = <rear_proto::workload::Image>::has_worker; }
fn workload_Image_needs_compose_1() { let _: fn(&rear_proto::workload::Image) -> bool = <rear_proto::workload::Image>::needs_compose; }
fn workload_Image_is_open_unready_1() { let _: fn(&rear_proto::workload::Image) -> bool = <rear_proto::workload::Image>::is_open_unready; }
fn workload_Image_keeps_data_1() { let _: fn(&rear_proto::workload::Image) -> bool = <rear_proto::workload::Image>::keeps_data; }
const fn workload_Image_runtime_1() { std::mem::forget(<rear_proto::workload::Image>::runtime(any_value::<&rear_proto::workload::Image>())); }
fn workload_Image_runtime_2() { let _: fn(&rear_proto::workload::Image) -> &'static str = <rear_proto::workload::Image>::runtime; }
fn workload_Image_2() { implements!(rear_proto::workload::Image: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn workload_LogLine_1() { match any_value::<rear_proto::workload::LogLine>() { rear_proto::workload::LogLine { seq, stderr, text } => { exactly!(seq: u64, stderr: bool, text: String); let _ = rear_proto::workload::LogLine { seq, stderr, text }; } } }
fn workload_LogLine_SERVICE_SEPARATOR_1() { let it = const { <rear_proto::workload::LogLine>::SERVICE_SEPARATOR }; exactly!(it: &'static str); }
fn workload_LogLine_read_from_1() { let _: fn(&[rear_proto::workload::LogLine], u64) -> (Vec<rear_proto::workload::LogLine>, u64) = <rear_proto::workload::LogLine>::read_from; }
fn workload_LogLine_keep_last_1() { let _: fn(&mut Vec<rear_proto::workload::LogLine>, usize, usize) = <rear_proto::workload::LogLine>::keep_last; }
fn workload_LogLine_2() { implements!(rear_proto::workload::LogLine: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn workload_Port_1() { match any_value::<rear_proto::workload::Port>() { rear_proto::workload::Port { name, port } => { exactly!(name: String, port: u16); let _ = rear_proto::workload::Port { name, port }; } } }
fn workload_Port_2() { implements!(rear_proto::workload::Port: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn workload_Reason_1() { let it: *mut rear_proto::workload::Reason = any_value(); exactly!(it: *mut (runtime::Reason)); }
fn workload_Restart_1() {
    match any_value::<rear_proto::workload::Restart>() {
        rear_proto::workload::Restart::Always => {}
        rear_proto::workload::Restart::OnFailure => {}
        rear_proto::workload::Restart::Never => {}
    }
}
fn workload_Restart_2() { implements!(rear_proto::workload::Restart: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn workload_Status_1() {
    match any_value::<rear_proto::workload::Status>() {
        rear_proto::workload::Status::Starting => {}
        rear_proto::workload::Status::Running => {}
        rear_proto::workload::Status::Succeeded => {}
        rear_proto::workload::Status::Failed { reason } => { exactly!(reason: runtime::Reason); let _ = rear_proto::workload::Status::Failed { reason }; }
        rear_proto::workload::Status::BackingOff { reason, delay } => { exactly!(reason: runtime::Reason, delay: kernel::Span); let _ = rear_proto::workload::Status::BackingOff { reason, delay }; }
        rear_proto::workload::Status::Stopped => {}
    }
}
const fn workload_Status_cause_1() { std::mem::forget(<rear_proto::workload::Status>::cause(any_value::<&rear_proto::workload::Status>())); }
fn workload_Status_cause_2() { let _: fn(&rear_proto::workload::Status) -> Option<runtime::Cause> = <rear_proto::workload::Status>::cause; }
fn workload_Status_with_earlier_cause_1() { let _: fn(rear_proto::workload::Status) -> rear_proto::workload::Status = <rear_proto::workload::Status>::with_earlier_cause; }
const fn workload_Status_with_cause_1() { std::mem::forget(<rear_proto::workload::Status>::with_cause(any_value::<rear_proto::workload::Status>(), any_value::<Option<runtime::Cause>>())); }
fn workload_Status_with_cause_2() { let _: fn(rear_proto::workload::Status, Option<runtime::Cause>) -> rear_proto::workload::Status = <rear_proto::workload::Status>::with_cause; }
fn workload_Status_write_cause_1() { let _: fn(&rear_proto::workload::Status, &mut rear_proto::Extensions) = <rear_proto::workload::Status>::write_cause; }
fn workload_Status_read_cause_1() { let _: fn(rear_proto::workload::Status, &rear_proto::Extensions) -> rear_proto::workload::Status = <rear_proto::workload::Status>::read_cause; }
const fn workload_Status_is_final_1() { std::mem::forget(<rear_proto::workload::Status>::is_final(any_value::<&rear_proto::workload::Status>())); }
fn workload_Status_is_final_2() { let _: fn(&rear_proto::workload::Status) -> bool = <rear_proto::workload::Status>::is_final; }
const fn workload_Status_has_ended_1() { std::mem::forget(<rear_proto::workload::Status>::has_ended(any_value::<&rear_proto::workload::Status>())); }
fn workload_Status_has_ended_2() { let _: fn(&rear_proto::workload::Status) -> bool = <rear_proto::workload::Status>::has_ended; }
fn workload_Status_2() { implements!(rear_proto::workload::Status: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
fn workload_Workload_1() { match any_value::<rear_proto::workload::Workload>() { rear_proto::workload::Workload { name, image, resources, ports, args, env, restart, wall, reach } => { exactly!(name: String, image: rear_proto::workload::Image, resources: kernel::Resources, ports: Vec<rear_proto::workload::Port>, args: Vec<String>, env: std::collections::BTreeMap<String, String>, restart: rear_proto::workload::Restart, wall: Option<kernel::Span>, reach: Vec<String>); let _ = rear_proto::workload::Workload { name, image, resources, ports, args, env, restart, wall, reach }; } } }
fn workload_Workload_validate_1() { let _: fn(&rear_proto::workload::Workload) -> Result<(), rear_proto::Refusal> = <rear_proto::workload::Workload>::validate; }
fn workload_Workload_2() { implements!(rear_proto::workload::Workload: Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug); }
