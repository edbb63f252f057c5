//! Connection fencing: recognizes requests that their client has given up, by the connection that they arrive on.
//!
//! A client closes a connection on which a request has timed out, so a delayed request arrives on an older connection than its retry did. An older
//! connection is no proof, though: Flink commits with another producer than the one that wrote. So such a request is never refused for good. Its
//! sender is made to send it again, which nobody does for a request that was given up.

use dohle_protocol::ErrorCode;

use crate::differences::Difference;
use crate::txn::identity::Standing;
use crate::txn::request::{Protocol, TxnRequest};
use crate::txn::turn::{Entry, Live, Turn};

/// Not a response: the shell closes the connection, and a client that is still waiting connects again.
const RECONNECT: ErrorCode = ErrorCode::NetworkException;

impl<'a> Turn<'a> {
    /// Notes the connection of a request, unless the request may be a delayed one.
    pub(super) fn check_connection(&self, entry: &mut Entry<'a>, request: &TxnRequest) -> Result<(), ErrorCode> {
        let (connection, producer, protocol) = match *request {
            TxnRequest::InitProducerId { connection, known, .. } => (connection, known, None),
            TxnRequest::AddPartitions {
                connection,
                producer,
                protocol,
                ..
            }
            | TxnRequest::EndTxn {
                connection,
                producer,
                protocol,
                ..
            } => (connection, Some(producer), Some(protocol)),
            _ => return Ok(()),
        };
        let standing = producer.and_then(|producer| Some(entry.transaction.as_deref()?.standing(producer)));
        // Its epoch gives it away, and its connection is of no interest. Only InitProducerId changes anything with the previous epoch.
        let is_stale = match standing {
            Some(Standing::OtherEpoch | Standing::OtherId) => true,
            Some(Standing::Previous) => protocol.is_some(),
            Some(Standing::Current) | None => false,
        };
        if connection == 0 || is_stale {
            return Ok(());
        }
        let live = &mut entry.live;
        live.is_new |= entry.transaction.is_none();
        let is_fencing = self.config.differences.has(Difference::ConnectionFencing);
        match protocol {
            None if is_fencing => self.check_init(live, connection, producer.is_none())?,
            None => live.init_connection = connection,
            Some(protocol) => {
                let is_ambiguous = is_fencing && protocol == Protocol::V1 && !live.is_first_transaction;
                if is_ambiguous && (connection < live.connection || self.predates_load(live, live.connection, connection)) {
                    return Err(RECONNECT);
                }
                live.connection = live.connection.max(connection);
            }
        }
        Ok(())
    }

    /// A producer that takes over may have been connected for longer than the one before. It gets a retriable error once.
    fn check_init(&self, live: &mut Live, connection: u64, takes_over: bool) -> Result<(), ErrorCode> {
        let is_older = connection < live.init_connection;
        if self.predates_load(live, live.init_connection, connection) || is_older && !takes_over {
            return Err(RECONNECT);
        }
        if is_older && connection != live.knocked {
            live.knocked = connection;
            return Err(ErrorCode::ConcurrentTransactions);
        }
        live.init_connection = connection;
        if takes_over {
            live.knocked = 0;
        }
        Ok(())
    }

    /// Nobody remembers which connection the id used last, and this one was open before the shard was loaded.
    fn predates_load(&self, live: &Live, last: u64, connection: u64) -> bool {
        last == 0 && !live.is_new && connection <= self.config.newest_connection
    }
}
