//! Who is calling: tokens, logins and users, and what each user owns.

pub(super) mod caller;
pub(super) mod ownership;
pub(super) mod removal;
pub(super) mod tokens;
pub(super) mod users;
