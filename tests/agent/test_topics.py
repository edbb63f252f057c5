"""Records of one topic become events, and records of another."""

from confluent_kafka import Consumer, Producer

from harness.ports import free_port

# Longer than a busy machine stands still.
WAIT_S = 120
RECORDS = 5000


def test_records_pass_with_key_and_headers_though_the_channel_is_small(node, make_agent, topic):
    producer = Producer({"bootstrap.servers": node.address})
    for number in range(RECORDS):
        producer.produce(f"{topic}-in", str(number), f"key {number % 7}", headers={"trace": f"t{number}"})
        producer.poll(0)
    producer.flush(WAIT_S)
    agent = make_agent(
        "sources=r1",
        "channels=c1",
        "sinks=k1",
        "sources.r1.type=org.apache.flume.source.kafka.KafkaSource",
        f"sources.r1.kafka.bootstrap.servers={node.address}",
        f"sources.r1.kafka.topics={topic}-in",
        f"sources.r1.kafka.consumer.group.id={topic}",
        "sources.r1.kafka.consumer.auto.offset.reset=earliest",
        "sources.r1.header.trace=trace",
        "sources.r1.setTopicHeader=false",
        "sources.r1.channels=c1",
        "channels.c1.type=memory",
        "channels.c1.capacity=10",
        "sinks.k1.type=org.apache.flume.sink.kafka.KafkaSink",
        f"sinks.k1.kafka.bootstrap.servers={node.address}",
        f"sinks.k1.kafka.topic={topic}-out",
        "sinks.k1.header.trace=trace",
        "sinks.k1.channel=c1",
    ).start()
    consumer = Consumer({"bootstrap.servers": node.address, "group.id": f"{topic}-check", "auto.offset.reset": "earliest"})
    consumer.subscribe([f"{topic}-out"])
    passed = {}
    while len(passed) < RECORDS:
        record = consumer.poll(WAIT_S)
        assert record, f"{len(passed)} have passed:\n{agent.log()}"
        # The topic may come into being after the first look.
        if not record.error():
            passed[int(record.value())] = (record.key(), dict(record.headers()))
    consumer.close()
    assert passed == {number: (f"key {number % 7}".encode(), {"trace": f"t{number}".encode()}) for number in range(RECORDS)}
    assert agent.stop() == 0


def test_a_channel_tells_how_much_is_not_delivered_while_the_destination_is_away(node, make_agent, topic, soon):
    agent = make_agent(
        "channels=c1",
        "sinks=k1",
        "channels.c1.type=log",
        f"channels.c1.kafka.bootstrap.servers={node.address}",
        f"channels.c1.kafka.topic={topic}",
        "channels.c1.parseAsFlumeEvent=false",
        "sinks.k1.type=http",
        "sinks.k1.channel=c1",
        # Nobody has this port.
        f"sinks.k1.endpoint=http://127.0.0.1:{free_port()}",
    ).start()

    producer = Producer({"bootstrap.servers": node.address})
    total = 0
    # The second part is more than the channel reads ahead: of the third it can only ask.
    for count in (10, 10_000, 10):
        for number in range(count):
            producer.produce(topic, str(number))
            producer.poll(0)
        producer.flush(WAIT_S)
        total += count
        soon(lambda total=total: agent.counted("CHANNEL.c1", "ChannelSize") == total, WAIT_S, agent)
