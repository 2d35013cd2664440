"""The choices that a seed makes. A value that is listed several times is that much more likely."""

import random
from dataclasses import dataclass
from enum import StrEnum

BROKERS = (1, 2, 3)
FAULTY_BROKER = 1
ACKS_ALL = -1
ALL_CODECS = ("none", "gzip", "snappy", "lz4", "zstd")

# The libraries, and the codecs that they have here.
CODECS = {
    "java": ALL_CODECS,
    "librdkafka": ALL_CODECS,
    "kafka-python": ("none", "gzip", "snappy", "zstd"),
    "kafkajs": ("none", "gzip"),
    "sarama": ALL_CODECS,
    "franz-go": ALL_CODECS,
}


class Fault(StrEnum):
    """What happens to the cluster. `Cluster.inject` has the steps."""

    NONE = "none"
    RESTART = "restart"
    KILL = "kill"
    KILL_UNREPLICATED = "kill-unreplicated"
    SHORT_PAUSE = "short-pause"
    LONG_PAUSE = "long-pause"
    LEADER_CHANGE = "leader-change"


FAULT_WEIGHTS = {
    Fault.NONE: 1,
    Fault.RESTART: 2,
    Fault.KILL: 1,
    Fault.KILL_UNREPLICATED: 4,
    Fault.SHORT_PAUSE: 7,
    Fault.LONG_PAUSE: 3,
    Fault.LEADER_CHANGE: 2,
}


@dataclass(frozen=True)
class Settings:
    """The configuration of a producer. The programs in clients/ get it as JSON."""

    library: str
    acks: int
    idempotence: bool
    retries: int
    request_timeout_ms: int
    delivery_timeout_ms: int
    linger_ms: int
    compression: str


@dataclass(frozen=True)
class Plan:
    """Everything about a run that does not depend on timing."""

    seed: int
    topic: str
    fault: Fault
    settings: Settings
    replicas: list[list[int]]  # for each partition, with the leader first
    min_isr: int
    records_per_second: int
    has_keys: bool
    captured_broker: int


def plan_for(seed: int) -> Plan:
    dice = random.Random(seed)
    fault = dice.choices(list(FAULT_WEIGHTS), list(FAULT_WEIGHTS.values()))[0]
    replication_factor, min_isr = dice.choice([(3, 2), (3, 2), (3, 1), (2, 1), (2, 2)])
    return Plan(
        seed=seed,
        topic=f"trial-{seed}",
        fault=fault,
        settings=choose_settings(dice, fault),
        replicas=choose_replicas(dice, replication_factor),
        min_isr=min_isr,
        records_per_second=dice.choice([20, 40, 80]),
        has_keys=dice.choice([True, True, False]),
        captured_broker=dice.choice([FAULTY_BROKER, *BROKERS]),
    )


def choose_settings(dice: random.Random, fault: Fault) -> Settings:
    library = dice.choice(list(CODECS))
    idempotence = dice.random() < 0.2
    request_timeout_ms = dice.choice([1000, 1000, 1500, 2000, 2000, 30_000])
    linger_ms = dice.choice([0, 5, 20, 100])
    acks = ACKS_ALL if idempotence else dice.choice([0, 1, 1, 1, 1, ACKS_ALL, ACKS_ALL, ACKS_ALL])
    retries = dice.choice([2, 1000] if idempotence else [0, 0, 2, 1000, 1000])
    retry_window_ms = dice.choice([500, 3000, 120_000, 120_000])
    compression = dice.choice(CODECS[library])
    if fault == Fault.SHORT_PAUSE and dice.random() < 0.7:
        # Independent choices seldom duplicate records. That takes a retry after a timeout, without idempotence.
        idempotence = False
        request_timeout_ms = dice.choice([1000, 1500, 2000])
        acks = dice.choice([1, ACKS_ALL])
        retries = dice.choice([2, 1000])
        retry_window_ms = dice.choice([3000, 120_000])
    return Settings(
        library=library,
        acks=acks,
        idempotence=idempotence,
        retries=retries,
        request_timeout_ms=request_timeout_ms,
        # The Java client requires at least the sum of the first two.
        delivery_timeout_ms=request_timeout_ms + linger_ms + retry_window_ms,
        linger_ms=linger_ms,
        compression=compression,
    )


def choose_replicas(dice: random.Random, replication_factor: int) -> list[list[int]]:
    """The replicas of two to four partitions. The faulty broker leads at least the first."""
    leaders = [FAULTY_BROKER, *dice.choices(BROKERS, k=dice.randint(1, 3))]
    partitions = []
    for leader in leaders:
        others = [broker for broker in BROKERS if broker != leader]
        partitions.append([leader, *dice.sample(others, replication_factor - 1)])
    return partitions
