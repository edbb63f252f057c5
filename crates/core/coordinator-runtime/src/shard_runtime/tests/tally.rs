//! A machine that has nothing to do with groups: it adds numbers, and has each new sum announced.

use bytes::Bytes;
use dohle_coordinator::LogRecord;
use dohle_protocol::wire::DecodeError;
use parking_lot::Mutex;

use super::*;

#[derive(Debug, Default)]
struct Tally(i64);

#[derive(Debug)]
struct Sum(i64);

impl LogRecord for Sum {
    fn encode(&self) -> (Bytes, Option<Bytes>) {
        (Bytes::from_static(b"sum"), Some(Bytes::copy_from_slice(&self.0.to_be_bytes())))
    }

    fn decode(key: Bytes, value: Option<Bytes>) -> Result<Option<Sum>, DecodeError> {
        assert_eq!(key, "sum");
        Ok(value.map(|value| Sum(i64::from_be_bytes(value[..].try_into().unwrap()))))
    }
}

impl Machine for Tally {
    type Config = ();
    type Request = i64;
    type Response = i64;
    type Record = Sum;
    type Action = i64;

    fn for_log((): (), _: usize) -> Tally {
        Tally::default()
    }

    fn set_record_bytes_max(&mut self, _: usize) {}

    fn set_wall_clock_offset(&mut self, _: i64) {}

    fn decide(&mut self, _: i64, _: &Caller, token: ReplyToken, _: Uuid, request: i64) -> Decision<Tally> {
        let sum = self.0 + request;
        Decision {
            records: vec![Sum(sum)],
            effects: vec![Effect::Reply { token, response: sum }, Effect::Do(sum)],
            ..Decision::default()
        }
    }

    fn replay(&mut self, _: Origin, record: &Sum) {
        self.0 = record.0;
    }

    fn replay_marker(&mut self, _: Producer, _: bool) {}

    fn on_loaded(&mut self, _: i64) -> Decision<Tally> {
        Decision::default()
    }

    fn next_timer_ms(&self) -> Option<i64> {
        None
    }

    fn on_timers(&mut self, _: i64) -> Decision<Tally> {
        Decision::default()
    }

    fn on_metadata(&mut self, _: i64, _: &MetadataChange) -> Decision<Tally> {
        Decision::default()
    }

    fn abandon(&mut self) -> Vec<Effect<Tally>> {
        Vec::new()
    }
}

#[derive(Debug)]
struct Announced {
    replica: Arc<LocalReplica>,
    sums: Mutex<Vec<i64>>,
    actors: tokio::sync::watch::Sender<Option<ShardId>>,
}

impl Environment<Tally> for Announced {
    fn config(&self, _: &LocalReplica) {}

    fn load_chunk_bytes(&self) -> usize {
        1 << 20
    }

    fn act(&self, by: ShardId, sum: i64, outcome: Result<(), ErrorCode>) {
        assert_eq!((by.partition, outcome), (0, Ok(())));
        self.sums.lock().push(sum);
        self.actors.send_replace(Some(by));
    }

    fn count(&self, _: &mut Tally) {}

    fn skipped(&self, _: i32, offset: Offset) {
        panic!("{} is damaged at {offset}", self.replica.topic);
    }

    fn loaded(&self, _: Duration) {}
}

#[tokio::test(flavor = "multi_thread")]
async fn another_kind_of_machine_responds_and_takes_effect_once_its_records_are_committed() {
    let replica = replica();
    let announced = Arc::new(Announced {
        replica: Arc::clone(&replica),
        sums: Mutex::default(),
        actors: Default::default(),
    });
    let services = ShardServices::new(Arc::clone(&announced) as Arc<_>, 0);
    let begin = || Shard::<Tally>::new(Arc::clone(&replica), replica.writable_epoch().unwrap(), Arc::clone(&services));
    let first = begin();
    for (number, sum) in [(5, 5), (2, 7)] {
        assert_eq!(first.ask(&CALLER, number).unwrap().response().await, Ok(sum));
    }
    first.end();
    let second = begin();
    let next = loop {
        match second.ask(&CALLER, 1) {
            Ok(pending) => break pending.response().await,
            Err(ErrorCode::CoordinatorLoadInProgress) => tokio::time::sleep(Duration::from_millis(1)).await,
            Err(error) => panic!("{error}"),
        }
    };
    assert_eq!(next, Ok(8));
    // What was to be announced when the first was replaced has been, and nothing twice.
    services.tasks.close();
    services.tasks.wait().await;
    assert_eq!(*announced.sums.lock(), [5, 7, 8]);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_load_that_asked_for_an_action_takes_its_result() {
    let replica = replica();
    let announced = Arc::new(Announced {
        replica: Arc::clone(&replica),
        sums: Mutex::default(),
        actors: Default::default(),
    });
    let services = ShardServices::new(Arc::clone(&announced) as Arc<_>, 0);
    let begin = || Shard::<Tally>::new(Arc::clone(&replica), LeaderEpoch(0), Arc::clone(&services));
    let mut actors = announced.actors.subscribe();
    let mut act = async |shard: &Arc<Shard<Tally>>| {
        while shard.submit(1).is_err() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        actors.changed().await.unwrap();
        actors.borrow_and_update().unwrap()
    };
    let shard = begin();
    let first = act(&shard).await;
    assert!(catch_unwind(AssertUnwindSafe(|| shard.run_step(|_, _| panic!("a defect")))).is_err());
    let reloaded = act(&shard).await;
    assert_eq!(shard.submit_result(first, 100), Err(ErrorCode::NotCoordinator));
    shard.end();
    let successor = begin();
    let current = act(&successor).await;
    for earlier in [first, reloaded] {
        assert!(!successor.is_loaded_as(earlier));
        assert_eq!(successor.submit_result(earlier, 100), Err(ErrorCode::NotCoordinator));
    }
    assert_eq!(successor.submit_result(current, 10), Ok(()));
    assert_eq!(successor.ask(&CALLER, 1).unwrap().response().await, Ok(14));
}
