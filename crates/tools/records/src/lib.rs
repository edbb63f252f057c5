//! The records of a topic, as `dohle consume`, `dohle produce` and the console read and write them.
//!
//! The crate is a client of any cluster. It must not know the broker, terminals or HTTP servers.
