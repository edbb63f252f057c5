//! Tests the diagnosis of rebalance and lag problems from group events and lag samples, with a fake clock.

mod first_read;
mod lag;
mod rebalances;
mod resets;
