//! Writes three records, and reads them as a member of a group. The argument is the address of a broker.

use std::time::Duration;

use dohle_client::{Consumer, ConsumerConfig, Producer, ProducerConfig, ProducerRecord, Properties};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut properties = Properties::default();
    properties.set("bootstrap.servers", std::env::args().nth(1).ok_or("give HOST:PORT of a broker")?);
    let producer = Producer::connect(ProducerConfig::from_properties(&properties)?).await?;
    for word in ["one", "two", "three"] {
        let record = ProducerRecord::new("greetings", Some("key".into()), Some(word.into()));
        let delivery = producer.send(record).await?;
        println!("wrote {word} at offset {}", delivery.wait().await?.offset);
    }

    properties.set("group.id", "greeters");
    properties.set("auto.offset.reset", "earliest");
    let mut consumer = Consumer::connect(ConsumerConfig::from_properties(&properties)?).await?;
    consumer.subscribe(["greetings"])?;
    let mut count = 0;
    while count < 3 {
        for record in consumer.poll(Duration::from_secs(1)).await? {
            println!("read {}", String::from_utf8_lossy(&record.value.unwrap_or_default()));
            count += 1;
        }
    }
    Ok(consumer.close(Duration::from_secs(30)).await?)
}
