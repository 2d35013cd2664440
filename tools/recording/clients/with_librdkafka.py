"""Clients that use librdkafka (pip install confluent-kafka). Arguments: read|dawdle|write SERVER TOPIC."""

import sys
import time

from confluent_kafka import Consumer, Producer


def consumer_of(server, topic, more):
    consumer = Consumer({"bootstrap.servers": server, "client.id": "worker-1", "group.id": "billing"} | more)
    consumer.subscribe([topic])
    return consumer


def next_record(consumer):
    while (record := consumer.poll()).error():
        print(record.error())
    print("read offset", record.offset())


def read(server, topic):
    """Read five records and commit."""
    consumer = consumer_of(server, topic, {"auto.offset.reset": "earliest"})
    for _ in range(5):
        next_record(consumer)
    consumer.close()


def dawdle(server, topic):
    """Work on each of three records for longer than max.poll.interval.ms allows, and quickly on a fourth."""
    limits = {"max.poll.interval.ms": 7000, "session.timeout.ms": 6000, "heartbeat.interval.ms": 2000}
    consumer = consumer_of(server, topic, {"auto.offset.reset": "earliest"} | limits)
    for seconds in 10, 10, 10, 1:
        next_record(consumer)
        time.sleep(seconds)
    consumer.close()


def write(server, topic):
    """Write two records, one after the other."""
    producer = Producer({"bootstrap.servers": server, "client.id": "shop", "acks": "all", "retries": 3})
    for order in range(2):
        producer.produce(topic, f'{{"order":{order}}}', on_delivery=lambda error, _: print(error or "delivered"))
        producer.flush()


if __name__ == "__main__":
    {"read": read, "dawdle": dawdle, "write": write}[sys.argv[1]](*sys.argv[2:])
