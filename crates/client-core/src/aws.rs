//! Amazon's credential chain, for S3 and for Amazon MSK.
//!
//! A [`Source`] says where keys come from, and a [`Provider`] fetches and renews them. Errors are messages for the user, without secrets.

mod endpoints;
pub(crate) mod msk;
mod profile;
mod provider;
mod signature;
mod source;
#[cfg(test)]
mod tests;

pub use profile::{Keys, Profile, read_file};
pub use provider::Provider;
pub use source::Source;

/// Gives the value of a variable, unless that is empty.
pub type Environment<'a> = &'a dyn Fn(&str) -> Option<String>;
