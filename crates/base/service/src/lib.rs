//! Infrastructure that the broker, the REST proxy, the agent, keeper and the tools share. It knows none of their protocols.
//!
//! [`backoff`], [`clock`], [`host_port`] and [`system`] need at most tokio. The other modules need the feature `runtime`, which the client
//! libraries leave off so that applications do not link an HTTP server or a log subscriber.

pub mod backoff;
#[cfg(feature = "runtime")]
pub mod bulk;
pub mod clock;
#[cfg(feature = "runtime")]
pub mod data_location;
#[cfg(feature = "runtime")]
pub mod handshake_gate;
pub mod host_port;
#[cfg(feature = "runtime")]
pub mod http;
#[cfg(feature = "runtime")]
mod limits;
#[cfg(feature = "runtime")]
pub mod listener;
#[cfg(feature = "runtime")]
pub mod logging;
#[cfg(feature = "runtime")]
pub mod process;
#[cfg(feature = "runtime")]
pub mod ready_file;
#[cfg(feature = "runtime")]
pub mod signals;
pub mod system;
