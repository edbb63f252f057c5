//! `rskafka`, which shares no code with us, against a process of ours. The tests with librdkafka are in `tests/clients`.

mod matrix;
mod restarts;
mod row;
mod with_dohle_client;
mod with_rskafka;
