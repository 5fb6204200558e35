//! The commands about other domains: partners, zones, subscriptions and federations.

pub(super) mod federation;
pub(super) mod partner;
pub(super) mod subscription;
pub(super) mod zone;
