"""A producer that uses librdkafka or kafka-python. ../README.md describes its arguments, input and output."""

import json
import sys
from collections.abc import Iterator
from typing import Any


def records() -> Iterator[tuple[bytes | None, bytes]]:
    """Announces that the producer is ready, and yields the keys and values of the standard input."""
    print("ready", flush=True)
    for line in sys.stdin.buffer:
        key, value = line.rstrip(b"\n").split(b"\t")
        yield key or None, value


def report_failure(value: bytes, error: object) -> None:
    print(f"failed {value.decode()}: {error}", file=sys.stderr)


def with_librdkafka(servers: str, topic: str, settings: dict[str, Any]) -> None:
    from confluent_kafka import Producer  # type: ignore[import-not-found]

    producer = Producer({
        "bootstrap.servers": servers,
        "acks": settings["acks"],
        "enable.idempotence": settings["idempotence"],
        "retries": settings["retries"],
        "request.timeout.ms": settings["request_timeout_ms"],
        "socket.timeout.ms": settings["request_timeout_ms"],
        "delivery.timeout.ms": settings["delivery_timeout_ms"],
        "linger.ms": settings["linger_ms"],
        "compression.type": settings["compression"],
        "delivery.report.only.error": True,
        "on_delivery": lambda error, message: report_failure(message.value(), error),
    })
    for key, value in records():
        producer.produce(topic, value, key)
        producer.poll(0)
    producer.flush()
    producer.close()


def with_kafka_python(servers: str, topic: str, settings: dict[str, Any]) -> None:
    from kafka import KafkaProducer  # type: ignore[import-untyped]

    producer = KafkaProducer(
        bootstrap_servers=servers.split(","),
        acks=settings["acks"],
        enable_idempotence=settings["idempotence"],
        retries=settings["retries"],
        request_timeout_ms=settings["request_timeout_ms"],
        delivery_timeout_ms=settings["delivery_timeout_ms"],
        linger_ms=settings["linger_ms"],
        compression_type=None if settings["compression"] == "none" else settings["compression"],
    )
    for key, value in records():
        producer.send(topic, value=value, key=key).add_errback(report_failure, value)
    producer.flush()
    producer.close()


def main() -> None:
    servers, topic, text = sys.argv[1:]
    settings = json.loads(text)
    if settings["library"] == "librdkafka":
        with_librdkafka(servers, topic, settings)
    else:
        with_kafka_python(servers, topic, settings)


if __name__ == "__main__":
    main()
