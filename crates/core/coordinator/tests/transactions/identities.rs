//! Producer ids and epochs: takeover, fencing and exhaustion.

use dohle_coordinator::differences::Differences;
use dohle_coordinator::txn::{MarkerResult, Protocol, TxnConfig, TxnResponse};
use dohle_protocol::ErrorCode;
use dohle_protocol::id::Offset;

use crate::transactions::world::{World, add, end, init, producer};

#[test]
fn t3_a_producer_that_takes_over_aborts_and_fences_the_one_before() {
    for protocol in [Protocol::V1, Protocol::V2] {
        let mut world = World::new();
        let a = world.init(None).unwrap();
        assert_eq!(a, producer(100, 0));
        assert_eq!(world.add(a, protocol), ErrorCode::None);
        // The InitProducerId of B waits for the markers, and needs no retry.
        let b = world.send(init(None));
        assert_eq!(world.take_response(b), None);
        assert_eq!(world.state(), "PrepareAbort");
        world.report_markers(MarkerResult::Written);
        assert_eq!(world.take_response(b), Some(TxnResponse::InitProducerId(Ok(producer(100, 2)))));
        assert_eq!(world.add(a, protocol), ErrorCode::ProducerFenced);
        assert_eq!(world.end(a, true, protocol), Err(ErrorCode::ProducerFenced));
        assert_eq!(world.end(a, false, protocol), Err(ErrorCode::ProducerFenced));
        assert_eq!(world.init(Some(a)), Err(ErrorCode::ProducerFenced));
        // The producer is still fenced after a failover.
        assert_eq!(world.reloaded().end(a, true, protocol), Err(ErrorCode::ProducerFenced));
    }
}

#[test]
fn an_epoch_bump_by_init_producer_id_can_be_retried() {
    let mut world = World::new();
    let first = world.init(None).unwrap();
    let second = world.init(Some(first)).unwrap();
    assert_eq!(second, producer(100, 1));
    assert_eq!(world.init(Some(first)), Ok(second));
    assert_eq!(world.reloaded().init(Some(first)), Ok(second));
}

#[test]
fn t9_epochs_that_run_out_lead_to_a_new_id() {
    for (committed, expected) in [(true, "CompleteCommit"), (false, "CompleteAbort")] {
        let mut world = World::new();
        let mut latest = world.init(None).unwrap();
        while latest.epoch.0 < i16::MAX - 1 {
            latest = world.end(latest, false, Protocol::V2).unwrap();
        }
        assert_eq!(latest, producer(100, i16::MAX - 1));
        assert_eq!(world.add(latest, Protocol::V2), ErrorCode::None);
        let ended = world.send(end(latest, committed, Protocol::V2));
        assert_eq!(world.take_response(ended), None);
        world.report_markers(MarkerResult::Written);
        let next = producer(101, 0);
        assert_eq!(world.take_response(ended), Some(TxnResponse::EndTxn(Ok(next))));
        assert_eq!(world.state(), expected);
        // A retry after a lost response gets the same result, also after a failover.
        assert_eq!(world.end(latest, committed, Protocol::V2), Ok(next));
        assert_eq!(world.reloaded().end(latest, committed, Protocol::V2), Ok(next));
        assert_eq!(world.add(next, Protocol::V2), ErrorCode::None);
    }
}

#[test]
fn t9_a_producer_recovers_from_a_timeout_in_its_last_epoch() {
    for protocol in [Protocol::V1, Protocol::V2] {
        let mut world = World::new();
        let mut latest = world.init(None).unwrap();
        while latest.epoch.0 < i16::MAX - 1 {
            latest = world.end(latest, false, Protocol::V2).unwrap();
        }
        assert_eq!(world.add(latest, protocol), ErrorCode::None);
        world.pass(10_000);
        assert_eq!(world.state(), "PrepareAbort");
        world.report_markers(MarkerResult::Written);
        world.pass(1_000);
        let mut world = world.reloaded();
        match protocol {
            Protocol::V1 => {
                assert_eq!(world.end(latest, true, protocol), Err(ErrorCode::ProducerFenced));
                assert_eq!(world.init(Some(latest)), Ok(producer(101, 0)));
            }
            Protocol::V2 => {
                assert_eq!(world.end(latest, true, protocol), Err(ErrorCode::InvalidTxnState));
                assert_eq!(world.end(latest, false, protocol), Ok(producer(101, 0)));
            }
        }
        assert_eq!(world.add(producer(101, 0), protocol), ErrorCode::None);
    }
}

#[test]
fn requests_wait_until_there_are_producer_ids() {
    let mut world = World::new();
    world.has_producer_ids = false;
    let waiting = world.send(init(None));
    assert_eq!(world.take_response(waiting), None);
    world.send(dohle_coordinator::txn::TxnRequest::ProducerId(None));
    assert_eq!(
        world.take_response(waiting),
        Some(TxnResponse::InitProducerId(Err(ErrorCode::CoordinatorNotAvailable)))
    );
    let waiting = world.send(init(None));
    world.send(dohle_coordinator::txn::TxnRequest::ProducerId(Some(55)));
    assert_eq!(world.take_response(waiting), Some(TxnResponse::InitProducerId(Ok(producer(55, 0)))));
}

#[test]
fn an_epoch_that_was_never_issued_is_fenced() {
    let mut world = World::new();
    let granted = world.init(None).unwrap();
    let guessed = producer(granted.id.0, i16::MAX);
    let token = world.send(add(guessed, Protocol::V2));
    assert_eq!(
        world.take_response(token),
        Some(TxnResponse::AddPartitions(ErrorCode::ProducerFenced))
    );
    assert_eq!(world.add(granted, Protocol::V2), ErrorCode::None);
}

#[test]
fn a_fenced_producer_that_asks_for_an_epoch_aborts_its_successor_only_as_on_kafka() {
    for (differences, state) in [(Differences::default(), "Ongoing"), (Differences::NONE, "CompleteAbort")] {
        let config = TxnConfig {
            differences,
            ..TxnConfig::default()
        };
        let mut world = World::with(config, &[]);
        let (fenced, successor) = (world.init(None).unwrap(), world.init(None).unwrap());
        world.add(successor, Protocol::V1);
        let asked = world.send(init(Some(fenced)));
        world.report_markers(MarkerResult::Written);
        assert_eq!(
            world.take_response(asked),
            Some(TxnResponse::InitProducerId(Err(ErrorCode::ProducerFenced)))
        );
        assert_eq!(world.state(), state);
    }
}

#[test]
fn after_a_possible_loss_the_next_new_producer_gets_another_id_once() {
    let mut world = World::new();
    let running = world.init(None).unwrap();
    let config = TxnConfig {
        complete_from: Offset(world.log.len() as i64),
        ..TxnConfig::default()
    };
    let mut world = World::with(config, &world.log);
    world.next_producer_id = 200;
    assert_eq!(world.init(Some(running)), Ok(producer(100, 1)));
    let mut world = world.reloaded();
    assert_eq!(world.init(None), Ok(producer(200, 1)));
    assert_eq!(world.init(Some(producer(100, 1))), Err(ErrorCode::ProducerFenced));
    assert_eq!(world.reloaded().init(None), Ok(producer(200, 2)));
}
