//! Measurements that several loads report: CPU time and latency percentiles.

use anyhow::Result;
use hdrhistogram::Histogram;
use rustix::time::{ClockId, clock_gettime};
use serde_json::{Value, json};

/// User and system time of this process so far.
pub(crate) fn cpu_s() -> f64 {
    let time = clock_gettime(ClockId::ProcessCPUTime);
    time.tv_sec as f64 + time.tv_nsec as f64 / 1e9
}

/// Of microseconds, up to a minute. It has to know: what is beyond counts as the most that it can hold.
pub(crate) fn histogram() -> Result<Histogram<u64>> {
    Ok(Histogram::new_with_bounds(1, 60_000_000, 3)?)
}

pub(crate) fn percentiles(taken: &Histogram<u64>) -> Value {
    json!({"p50": taken.value_at_quantile(0.5), "p99": taken.value_at_quantile(0.99), "p999": taken.value_at_quantile(0.999), "n": taken.len()})
}
