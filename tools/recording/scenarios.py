"""What `record.py` records: nodes by name, their configuration, and the steps that are taken with them.

A step is a verb, which is a method of `Run` in record.py, and its arguments. Texts are Kafka's own: configuration
keys, and the arguments of its command line tools. A name in braces stands for what the run knows: {server},
{controller}, {folder}, {controller-2_directory}, and values kept from the output of earlier commands.
"""

import dataclasses

@dataclasses.dataclass(frozen=True)
class Node:
    """One Kafka process. `config` is added to the configuration that all nodes of its role have."""

    id: int
    role: str = "broker"
    kafka: str = ""  # version; the scenario's if empty
    port: int = 0  # of a broker's first listener; the second listener is 10000 above it
    log_dirs: int = 2
    small_disk: str = ""  # the last log directory is a file system of this size, "1m" for example
    foreign: bool = False  # formatted for another cluster
    format: tuple = None  # further arguments of "storage format", in place of those of its role
    config: dict = dataclasses.field(default_factory=dict)


@dataclasses.dataclass(frozen=True)
class Scenario:
    """Nodes by name, and what is done with them. All nodes that still run after the last step are stopped cleanly."""

    about: str
    kafka: str
    nodes: dict
    steps: tuple
    config: dict = dataclasses.field(default_factory=dict)  # of all nodes
    format: dict = dataclasses.field(default_factory=dict)  # further arguments of "storage format", by role
    quotes: tuple = ()  # (node, pattern) of log lines to quote besides those about registrations; "": of any node
    tls: bool = False  # the controller's listener speaks TLS: write pcapng with the session secrets
    keys: bool = False  # somebody speaks TLS: a key store is made
    ports: tuple = ()  # captured besides those of the controllers: names of brokers, or numbers
    deaf: int = 0  # a port where somebody listens, but SYNs go unanswered
    only_ports: bool = False  # of the controllers nothing is captured
    dump: str = ""  # the node whose metadata log is written out beside the capture
    dump_snapshot: bool = False  # and the snapshot that it has fetched
    dump_topics: bool = False  # or rather its logs of the topics
    largest: int = 0  # bytes that the capture may have, if more than others
    frames: int = 0  # only so many are kept, where the rest is the same over and over


CONTROLLER = "controller"

COMMON = {
    "listener.security.protocol.map": "CONTROLLER:PLAINTEXT,INTERNAL:PLAINTEXT,EXTERNAL:PLAINTEXT",
    "controller.listener.names": "CONTROLLER",
    "controller.quorum.voters": "{controller_id}@127.0.0.1:{controller_port}",
    "metadata.max.idle.interval.ms": "0",  # no NoOpRecords: they would only make the capture longer
}

ROLES = {
    CONTROLLER: {"listeners": "CONTROLLER://127.0.0.1:{port}"},
    "broker": {
        "listeners": "INTERNAL://127.0.0.1:{port},EXTERNAL://127.0.0.1:{external_port}",
        "advertised.listeners": "INTERNAL://127.0.0.1:{port},EXTERNAL://broker-{id}.example.test:{external_port}",
        "inter.broker.listener.name": "INTERNAL",
    },
}

PASSWORD = "not-a-secret"  # of the throw-away key store and of every SASL user; it is in the captures for all to see

# Since 3.9 the controllers need not be listed beforehand; kraft.version is then 1.
DYNAMIC_QUORUM = {"controller.quorum.voters": "", "controller.quorum.bootstrap.servers": "127.0.0.1:{controller_port}"}
DYNAMIC_FORMAT = {CONTROLLER: ("--standalone",), "broker": ("--no-initial-controllers",)}

# A little more than broker.session.timeout.ms: Kafka 4.1 to 4.4 reject a broker that comes back before, even after a
# clean stop ("problem-clean-restart").
SESSION_ENDS = 10

HEALTHY_STEPS = (
    ("start", CONTROLLER),
    ("start", "broker-1", "broker-2"),
    ("sleep", 3),
    ("stop", "broker-2"),
    ("stop", "broker-1"),
    ("sleep", SESSION_ENDS),
    ("start", "broker-1", "broker-2"),
    ("sleep", 3),
    ("stop", "broker-1", "broker-2"),
)


FIRST_BROKER = 19092  # the port of broker 1


def cluster(more=None):
    """The usual three nodes: a controller, broker 1 with a rack, broker 2 without; `more` adds or replaces nodes."""
    nodes = {
        CONTROLLER: Node(3000, CONTROLLER, log_dirs=1),
        "broker-1": Node(1, port=FIRST_BROKER, config={"broker.rack": "rack-a"}),
        "broker-2": Node(2, port=19093),
    }
    return nodes | (more or {})


FIRST_STARTS = (("start", CONTROLLER), ("start", "broker-1"))
REJECTED = "Unable to register broker"  # what a broker logs at each rejected registration
SECOND_IS_REJECTED = FIRST_STARTS + (("launch", "broker-2"), ("wait", "broker-2", REJECTED, 3))


def healthy(kafka, how="", **more):
    return Scenario(f"two brokers register{how}, restart cleanly and stop", kafka, cluster(), HEALTHY_STEPS, **more)


def listener(protocol, *more):
    """Configuration of all nodes for a controller listener with that security protocol."""
    config = {"listener.security.protocol.map": f"CONTROLLER:{protocol},INTERNAL:PLAINTEXT,EXTERNAL:PLAINTEXT"}
    for part in more:
        config |= part
    return config


TLS = {
    "ssl.keystore.location": "{keys}",
    "ssl.keystore.password": PASSWORD,
    "ssl.keystore.type": "PKCS12",
    "ssl.truststore.location": "{keys}",
    "ssl.truststore.password": PASSWORD,
    "ssl.truststore.type": "PKCS12",
}

TLS_1_2 = {"ssl.enabled.protocols": "TLSv1.2"}

# Every node logs in to the controller under its own name.
SASL = {
    "sasl.mechanism.controller.protocol": "PLAIN",
    "listener.name.controller.sasl.enabled.mechanisms": "PLAIN",
    "listener.name.controller.plain.sasl.jaas.config":
        "org.apache.kafka.common.security.plain.PlainLoginModule required "
        f'username="{{name}}" password="{PASSWORD}" '
        f'user_controller="{PASSWORD}" user_broker-1="{PASSWORD}" user_broker-2="{PASSWORD}";',
}

# ------------------------------------------------------------------------------------------------- registrations

REGISTRATIONS = {
    "v0-kafka-3.3": healthy("3.3.2"),
    "v1-kafka-3.6": healthy("3.6.2"),
    "v3-kafka-3.7": healthy("3.7.2"),
    "v4-kafka-3.9": healthy("3.9.2"),
    "v4-kafka-4.4": healthy("4.4.0", config=DYNAMIC_QUORUM, format=DYNAMIC_FORMAT),
    "tls12-kafka-3.9": healthy("3.9.2", " over TLS 1.2", tls=True, config=listener("SSL", TLS, TLS_1_2)),
    "tls13-kafka-4.4": healthy("4.4.0", " over TLS 1.3", tls=True, config=listener("SSL", TLS)),
    "sasl-kafka-4.4": healthy("4.4.0", " after SASL PLAIN", config=listener("SASL_PLAINTEXT", SASL)),
    "sasl-sessions-kafka-4.2": Scenario(
        "SASL sessions last 6 s: the nodes log in again in time", "4.2.1", cluster(),
        FIRST_STARTS + (("start", "broker-2"), ("sleep", 16)),
        listener("SASL_PLAINTEXT", SASL, {"connections.max.reauth.ms": "6000"}),
    ),
    "problem-duplicate-id": Scenario(
        "a second process takes broker id 1: it is refused as long as the first lives", "3.9.2",
        cluster({"twin": Node(1, port=19094)}),
        FIRST_STARTS + (("launch", "twin"), ("wait", "twin", REJECTED, 5)),
    ),
    "problem-cluster-id": Scenario(
        "the controller was formatted anew, with another cluster id; broker 1 comes back with the old one", "3.9.2",
        cluster(),
        FIRST_STARTS + (
            ("stop", "broker-1"),
            ("stop", CONTROLLER),
            ("format_anew", CONTROLLER),
            ("start", CONTROLLER),
            ("launch", "broker-1"),
            ("wait", "broker-1", REJECTED, 2),
        ),
    ),
    "problem-foreign-storage": Scenario(
        "broker 2 has the storage of another cluster: it may not fetch, finds no leader, and never registers", "4.4.0",
        cluster({"broker-2": Node(2, port=19093, foreign=True)}),
        FIRST_STARTS + (("launch", "broker-2"), ("wait", "broker-2", "INCONSISTENT_CLUSTER_ID", 20)),
        quotes=(("broker-2", "INCONSISTENT_CLUSTER_ID in FETCH response"), (CONTROLLER, '"errorCode":104')),
    ),
    "problem-old-broker": Scenario(
        "broker 2 is older than the metadata.version of the cluster", "3.9.2",
        cluster({"broker-2": Node(2, port=19093, kafka="3.7.2")}),
        SECOND_IS_REJECTED,
    ),
    "problem-no-directories": Scenario(
        "broker 2 is so old that it names no log directories, and does not know the error code of the answer", "3.9.2",
        cluster({"broker-2": Node(2, port=19093, kafka="3.6.2")}),
        SECOND_IS_REJECTED,
    ),
    "problem-stolen-directory": Scenario(
        "a log directory of broker 2 has the id of one of broker 1, as after a careless copy", "3.9.2", cluster(),
        (("copy_directory_id", "broker-1", "broker-2"), *SECOND_IS_REJECTED),
    ),
    "problem-fast-restart": Scenario(
        "broker 1 crashes and is back before its session has ended", "3.9.2", cluster(),
        FIRST_STARTS + (("sleep", 2), ("kill", "broker-1"), ("start", "broker-1"), ("sleep", 2)),
    ),
    "problem-clean-restart": Scenario(
        "broker 1 stops cleanly and is back before its session has ended", "4.4.0", cluster(),
        FIRST_STARTS + (("sleep", 2), ("stop", "broker-1"), ("start", "broker-1"), ("sleep", 2)),
    ),
    # Fetching needs the same right, and a broker that may not fetch ends at once. It gets to register only if it
    # remembers the leader and the controller is slow to respond.
    "problem-no-authority": Scenario(
        "broker 2 has lost the right to ClusterAction while it was down", "4.4.0", cluster(),
        (
            ("start", CONTROLLER),
            ("start", "broker-1", "broker-2"),
            ("stop", "broker-2"),
            ("stop", CONTROLLER),
            ("configure", CONTROLLER, {"super.users": "User:controller;User:broker-1"}),
            ("start", CONTROLLER),
            ("sleep", 3),
            ("pause", CONTROLLER),
            ("launch", "broker-2"),
            ("wait", "broker-2", "is now STARTING"),
            ("sleep", 0.5),
            ("resume", CONTROLLER),
            ("sleep", 3),
        ),
        config=listener("SASL_PLAINTEXT", SASL, {
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users": "User:controller;User:broker-1;User:broker-2",
        }),
        quotes=((CONTROLLER, "Denied.*request = Fetch"), ("broker-2", "cluster authorization error")),
    ),
}

# ------------------------------------------------------------------------------------ the metadata log

# Brokers, clients and tools, whoever they are, may do everything; alice logs in at the second listener.
ANYBODY = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
}
SASL_CONFIG = {
    "listener.security.protocol.map": "CONTROLLER:PLAINTEXT,INTERNAL:PLAINTEXT,EXTERNAL:SASL_PLAINTEXT",
    "sasl.enabled.mechanisms": "PLAIN",
    "listener.name.external.plain.sasl.jaas.config":
        "org.apache.kafka.common.security.plain.PlainLoginModule required "
        f'user_alice="{PASSWORD}" user_bob="{PASSWORD}";',
    "delegation.token.secret.key": PASSWORD,
}
ALICE = f"""\
security.protocol=SASL_PLAINTEXT
sasl.mechanism=PLAIN
sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \\
  username="alice" password="{PASSWORD}";
"""
# One partition for each topic of Kafka's own.
SMALL_TOPICS = {
    "offsets.topic.num.partitions": "1", "offsets.topic.replication.factor": "1",
    "transaction.state.log.num.partitions": "1", "transaction.state.log.replication.factor": "1",
    "transaction.state.log.min.isr": "1",
}
REACHABLE = {"advertised.listeners": "INTERNAL://127.0.0.1:{port},EXTERNAL://127.0.0.1:{external_port}"}


def topics(words):
    return "tool", "TopicCommand --bootstrap-server {server} " + words


def configs(entity, change):
    """`entity` is a type and a name, or several of them."""
    words = entity.split()
    entity = " ".join(f"--entity-type {kind} {named(name)}" for kind, name in zip(words[::2], words[1::2], strict=True))
    return "tool", f"ConfigCommand --bootstrap-server {{server}} --alter {entity} {change}"


def named(name):
    return "--entity-default" if name == "default" else f"--entity-name {name}"


def refused(step, reason):
    """The command of a step, which fails for this reason."""
    return "refused", step[1], reason


def acls(words):
    return "tool", "AclCommand --bootstrap-server {server} --force " + words


def feature(words):
    return "tool", "FeatureCommand --bootstrap-server {server} " + words


def tokens(words, *keep):
    command = "DelegationTokenCommand --bootstrap-server {login_server} --command-config {folder}/alice.properties "
    return "tool", command + words, *keep


def produce(topic, codec="none", batches=2):
    return "tool", f"Client produce {{server}} {topic} {codec} {batches}"


def consume(topic, records):
    return "tool", f"Client consume {{server}} {topic} {records}"


MOVE = """\
{"version": 1, "partitions": [{"topic": "orders", "partition": 0, "replicas": [1]},
                              {"topic": "audit", "partition": 0, "replicas": [1]}]}
"""

LOG_TOPICS = (
    ("start", CONTROLLER),
    ("start", "broker-1", "broker-2"),
    topics("--create --topic orders --partitions 3 --replication-factor 2 --config retention.ms=86400000"),
    topics("--create --topic audit --replica-assignment 2"),
    configs("topics orders", "--add-config max.message.bytes=200000,min.insync.replicas=2"),
    configs("topics orders", "--delete-config retention.ms"),
    configs("brokers default", "--add-config log.cleaner.threads=2"),
    configs("brokers 1", "--add-config log.retention.bytes=1048576"),
    configs("users alice", "--add-config producer_byte_rate=1048576,consumer_byte_rate=2097152"),
    configs("clients default", "--add-config request_percentage=75.5"),
    configs("users bob clients till", "--add-config request_percentage=50"),
    configs("ips 127.0.0.9", "--add-config connection_creation_rate=10"),
    configs("users alice", "--delete-config producer_byte_rate"),
    acls("--add --allow-principal User:alice --operation Read --operation Write --topic orders"),
    acls("--add --deny-principal User:mallory --deny-host 127.0.0.9 --operation All "
         "--topic ord --resource-pattern-type prefixed"),
    acls("--add --allow-principal User:alice --operation Read --group readers"),
    acls("--remove --allow-principal User:alice --operation Write --topic orders"),
)

LOG_LOGINS = (
    ("file", "alice.properties", ALICE),
    configs("users alice", f"--add-config SCRAM-SHA-256=[iterations=4096,password={PASSWORD}]"),
    configs("users bob", f"--add-config SCRAM-SHA-512=[password={PASSWORD}]"),
    configs("users bob", "--delete-config SCRAM-SHA-512"),
    tokens("--create --max-life-time-period -1 --renewer-principal User:bob", {"hmac": r"(\S+==)\s"}),
    ("sleep", 1),
    tokens("--renew --renew-time-period -1 --hmac {hmac}"),
    tokens("--expire --expiry-time-period -1 --hmac {hmac}"),
)

# Broker 2 crashes and is fenced, returns, stops cleanly, and is unregistered. The controller restarts: a second epoch.
LOG_BROKERS = (
    produce("orders"),
    ("kill", "broker-2"),
    ("sleep", SESSION_ENDS),
    ("start", "broker-2"),
    ("sleep", 2),
    ("file", "move.json", MOVE),
    ("tool", "ReassignPartitionsCommand --bootstrap-server {server} "
             "--reassignment-json-file {folder}/move.json --execute"),
    ("sleep", 1),
    topics("--alter --topic audit --partitions 2"),
    topics("--delete --topic audit"),
    ("stop", "broker-2"),
    ("tool", "ClusterTool unregister --bootstrap-server {server} --id 2"),
    ("stop", CONTROLLER),
    ("start", CONTROLLER),
    ("sleep", 2),
)

ADD_CONTROLLER = (
    "MetadataQuorumCommand --command-config {folder}/controller-2/server.properties "
    "--bootstrap-controller {controller} add-controller"
)
REMOVE_CONTROLLER = (
    "MetadataQuorumCommand --bootstrap-controller {controller} remove-controller --controller-id 3001 "
    "--controller-directory-id {controller-2_directory}"
)
NEWCOMER = Node(3001, CONTROLLER, port=9094, log_dirs=1, format=("--no-initial-controllers",), config=DYNAMIC_QUORUM)

# With kraft.version 1, a second controller joins the quorum and leaves it.
LOG_CONTROLLERS = (
    ("start", "controller-2"),
    ("sleep", 1),
    ("tool", ADD_CONTROLLER),
    ("sleep", 2),
    ("tool", REMOVE_CONTROLLER),
    ("sleep", 1),
    ("stop", "controller-2"),
)


def metadata_log(kafka, release, steps, *config, more=None):
    """Broker 1 fetches the whole log, from its first record to the last; its copy is what the dump shows."""
    everything = dict(SMALL_TOPICS)
    for part in (ANYBODY, *config, {"metadata.max.idle.interval.ms": "8000"}):
        everything |= part
    nodes = cluster(more)
    for name in "broker-1", "broker-2":
        nodes[name] = dataclasses.replace(nodes[name], config=nodes[name].config | REACHABLE)
    first = {role: ("--release-version", release) for role in (CONTROLLER, "broker")}
    return Scenario(
        f"a metadata log with every kind of record, from metadata.version {release} on", kafka, nodes, steps,
        everything, first, dump="broker-1", largest=500_000,
    )


METADATA_LOGS = {
    "log-kafka-3.3": metadata_log("3.3.2", "3.3-IV0", LOG_TOPICS + (
        ("kill", "broker-2"),
        ("sleep", SESSION_ENDS),
        ("start", "broker-2"),
        feature("upgrade --metadata 3.3-IV1"),
        feature("upgrade --metadata 3.3-IV3"),
    ) + LOG_BROKERS),
    "log-kafka-3.9": metadata_log("3.9.2", "3.6", LOG_TOPICS + LOG_LOGINS + (
        feature("upgrade --metadata 3.7"),
        topics("--create --topic payments --partitions 2 --replication-factor 2"),
        feature("upgrade --metadata 3.9"),
    ) + LOG_BROKERS, SASL_CONFIG),
    "log-kafka-4.4": metadata_log(
        "4.4.0", "3.6", LOG_TOPICS + LOG_LOGINS + (
            feature("upgrade --feature metadata.version=21"),
            topics("--create --topic payments --partitions 2 --replication-factor 2"),
            feature("upgrade --release-version 4.4-IV2"),
            feature("downgrade --feature streams.version=0"),
            configs("client-metrics metrics-1", "--add-config interval.ms=60000,metrics=[org.apache.kafka.producer.]"),
            configs("groups readers", "--add-config consumer.session.timeout.ms=50000"),
            configs("brokers 1", "--add-config cordoned.log.dirs=*"),
            configs("brokers 1", "--delete-config cordoned.log.dirs"),
        ) + LOG_BROKERS[:3] + (
            configs("topics orders", "--add-config min.insync.replicas=1"),
        ) + LOG_BROKERS[3:] + LOG_CONTROLLERS + (
            ("tool", "ClusterTool unregister-controller --bootstrap-controller {controller} --id 3001"),
            ("sleep", 1),
        ), SASL_CONFIG,
        more={"controller-2": NEWCOMER},
    ),
}

# ---------------------------------------------------------------------------------- records of topics

CODECS = "none", "gzip", "snappy", "lz4", "zstd"


def codecs(about, kafka, *steps):
    nodes = {CONTROLLER: Node(3000, CONTROLLER, log_dirs=1), "broker-1": Node(1, port=FIRST_BROKER)}
    return Scenario(about, kafka, nodes, FIRST_STARTS + steps, SMALL_TOPICS | REACHABLE,
                    ports=("broker-1",), only_ports=True, dump="broker-1", dump_topics=True)


def old_codecs(client, *names):
    """What an old client makes of each codec. The broker stores new batches and converts them back for it."""
    steps = []
    for codec in names:
        steps += [
            topics(f"--create --topic codec-{codec} --partitions 1 --replication-factor 1"),
            ("client", client, f"produce {{server}} codec-{codec} {codec} 2"),
            ("client", client, f"consume {{server}} codec-{codec} 10"),
        ]
    return codecs(f"clients of Kafka {client} produce and consume in each codec they know", "3.9.2", *steps)


def every_codec():
    steps = []
    for codec in CODECS:
        topic = f"codec-{codec}"
        create = topics(f"--create --topic {topic} --partitions 1 --replication-factor 1")
        steps += [create, produce(topic, codec, 3), consume(topic, 15)]
    steps += [
        ("tool", "Client consume {server} codec-none 15 1000"),  # each response ends within a batch
        topics("--create --topic transactions --partitions 1 --replication-factor 1"),
        ("tool", "Transactions {server} transactions"),
        consume("transactions", 15),
    ]
    return codecs("clients produce and consume in each codec, and in transactions", "4.4.0", *steps)


TOPICS = {
    "codecs-kafka-4.4": every_codec(),
    "codecs-kafka-0.10": old_codecs("0.10.0.1", "none", "gzip", "snappy", "lz4"),
    "codecs-kafka-0.9": old_codecs("0.9.0.1", "none", "gzip", "snappy", "lz4"),
}

# ------------------------------------------------------------------------------quorums, and more problems

# Three controllers that know each other. The first leads to begin with, since the others are slower to request votes.
VOTERS = {"controller.quorum.voters": "3000@127.0.0.1:{controller_port},3001@127.0.0.1:9094,3002@127.0.0.1:9095"}
SLOW_TO_ASK = {"controller.quorum.election.timeout.ms": "3000"}
THREE = {
    CONTROLLER: Node(3000, CONTROLLER, log_dirs=1, config={"controller.quorum.election.timeout.ms": "500"}),
    "controller-2": Node(3001, CONTROLLER, port=9094, log_dirs=1, config=SLOW_TO_ASK),
    "controller-3": Node(3002, CONTROLLER, port=9095, log_dirs=1, config=SLOW_TO_ASK),
}
START_THREE = (("launch", "controller-2", "controller-3"), ("start", CONTROLLER), ("start", "broker-1"))


def of_three(about, kafka, *steps, nodes=None, **more):
    """A quorum of three and broker 1."""
    everybody = THREE | {"broker-1": Node(1, port=FIRST_BROKER)} | (nodes or {})
    return Scenario(about, kafka, everybody, START_THREE + steps, VOTERS, largest=500_000, **more)


SECOND = Node(2, port=19093)


def lost(about, kafka, node=SECOND, steps=(), quotes=(), **more):
    """Broker 1 is healthy, broker 2 is not."""
    steps = steps or FIRST_STARTS + (("launch", "broker-2"), ("sleep", 12), ("kill", "broker-2"))
    dynamic = {} if "config" in more or kafka.startswith("3") else {"config": DYNAMIC_QUORUM, "format": DYNAMIC_FORMAT}
    return Scenario(about, kafka, cluster({"broker-2": node}), steps, quotes=quotes, **dynamic | more)


def with_config(config):
    return dataclasses.replace(SECOND, config=config)


def controller_at(port):
    """Configuration of a broker that looks for the controller there; the releases' two ways to configure it."""
    return with_config(
        {"controller.quorum.voters": f"3000@127.0.0.1:{port}", "controller.quorum.bootstrap.servers": ""}
    ), with_config({"controller.quorum.bootstrap.servers": f"127.0.0.1:{port}"})


# It fetches thousands of times per second.
BRIEFLY = FIRST_STARTS + (("sleep", 2), ("launch", "broker-2"), ("sleep", 8), ("kill", "broker-2"))
LOOPS = "broker-2", "still catching up because we still don't know the high water mark yet"
UNKNOWN = "broker-1", '"clientId":"raft-client-2","requestApiKeyName":"FETCH".*"errorCode":100,'
AT_BROKER, AT_BROKER_DYNAMIC = controller_at(FIRST_BROKER)
DEAD_PORT = 9099
LONELY_PORT = 39_093
TWIN = "controller-3", '"clientId":"raft-client-3000",.*"errorCode":125,'
NOBODY = "broker-2", "Connection to node .* could not be established"
AT_NOBODY, AT_NOBODY_DYNAMIC = controller_at(DEAD_PORT)

WRONG_PASSWORD = with_config({
    "listener.name.controller.plain.sasl.jaas.config":
        'org.apache.kafka.common.security.plain.PlainLoginModule required username="broker-2" password="wrong";',
})
WRONG_MECHANISM = with_config({
    "sasl.mechanism.controller.protocol": "SCRAM-SHA-256",
    "listener.name.controller.sasl.enabled.mechanisms": "SCRAM-SHA-256",
    "listener.name.controller.scram-sha-256.sasl.jaas.config":
        "org.apache.kafka.common.security.scram.ScramLoginModule required "
        f'username="broker-2" password="{PASSWORD}";',
})
LESS_RIGHT = listener("SASL_PLAINTEXT", SASL, {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:controller;User:broker-1",
})

PAUSED = FIRST_STARTS + (
    ("start", "broker-2"), ("sleep", 2), ("pause", "broker-2"), ("sleep", 13), ("resume", "broker-2"), ("sleep", 4),
)
LONG_SESSION = FIRST_STARTS + (
    ("start", "broker-2"), ("sleep", 5), ("pause", "broker-2"), ("sleep", 13), ("resume", "broker-2"), ("sleep", 5),
    ("pause", "broker-2"), ("sleep", 23), ("resume", "broker-2"), ("sleep", 4),
)
DOWN = FIRST_STARTS + (
    ("sleep", 2), ("kill", CONTROLLER), ("launch", "broker-2"), ("sleep", 10), ("start", CONTROLLER), ("sleep", 5),
)


def growing(about, kafka, *steps, **more):
    """A dynamic quorum that a second controller joins."""
    nodes = cluster({"controller-2": NEWCOMER})
    steps = FIRST_STARTS + (("start", "controller-2"), ("sleep", 1), ("tool", ADD_CONTROLLER), ("sleep", 2)) + steps
    del nodes["broker-2"]
    return Scenario(about, kafka, nodes, steps, DYNAMIC_QUORUM, DYNAMIC_FORMAT, **more)


# Snapshots are made often, and the log before them is soon deleted: a new segment begins every second, and once a
# minute the controller deletes what it may.
SNAPSHOTS = {
    "metadata.log.max.record.bytes.between.snapshots": "1500",
    "metadata.log.segment.ms": "1000",
    "metadata.max.retention.bytes": "1",
    "metadata.max.retention.ms": "1000",
}
CHUNKS = {"controller.quorum.fetch.snapshot.max.bytes": "777"}  # responses end within records
MANY_TOPICS = tuple(
    topics(f"--create --topic topic-{number:02} --replica-assignment 1,1,1 --config retention.ms=86400000")
    for number in range(12)
)


def late(kafka, **more):
    """Broker 2 comes when the beginning of the log has been deleted."""
    steps = FIRST_STARTS + MANY_TOPICS + (
        ("stop", "broker-1"), ("wait", CONTROLLER, "Incremented log start offset"), ("start", "broker-2"), ("sleep", 3),
    )
    return Scenario("broker 2 starts late and is far behind: it fetches a snapshot", kafka, cluster(), steps,
                    dump="broker-2", dump_snapshot=True, **more)


def failover(kafka):
    return of_three("the active controller crashes, another takes over, the first comes back", kafka,
                    ("sleep", 2), ("leads", CONTROLLER), ("kill", CONTROLLER), ("sleep", 8), ("start", CONTROLLER),
                    ("sleep", 3), dump="broker-1")


def upgrade(kafka, first, *features):
    """Brokers 1 and 2 see metadata.version rise."""
    steps = [("start", CONTROLLER), ("start", "broker-1", "broker-2")]
    for words in features:
        steps += [feature(words), ("sleep", 2)]
    first = {role: ("--release-version", first) for role in (CONTROLLER, "broker")}
    return Scenario("metadata.version is upgraded", kafka, cluster(), tuple(steps), format=first, dump="broker-1")


QUORUMS = {
    "failover-kafka-4.4": failover("4.4.0"),
    "failover-kafka-3.9": failover("3.9.2"),
    "failover-kafka-3.3": failover("3.3.2"),
    "rolling-restart-kafka-4.4": of_three(
        "all controllers and the broker restart, one after the other", "4.4.0",
        ("stop", "controller-3"), ("start", "controller-3"), ("sleep", 2),
        ("stop", "controller-2"), ("start", "controller-2"), ("sleep", 2),
        ("stop", CONTROLLER), ("start", CONTROLLER), ("sleep", 2),
        ("stop", "broker-1"), ("sleep", SESSION_ENDS), ("start", "broker-1"), ("sleep", 2),
    ),
    "upgrade-kafka-4.4": upgrade(
        "4.4.0", "3.9", "upgrade --feature metadata.version=25", "upgrade --release-version 4.4",
    ),
    "upgrade-kafka-3.9": upgrade("3.9.2", "3.6", "upgrade --metadata 3.9"),
    "snapshot-kafka-4.4": late("4.4.0", config=SNAPSHOTS | DYNAMIC_QUORUM | CHUNKS, format=DYNAMIC_FORMAT),
    "snapshot-kafka-3.9": late("3.9.2", config=SNAPSHOTS),
    "controllers-kafka-4.4": growing(
        "a second controller is added to the quorum and removed again", "4.4.0",
        ("stop", "controller-2"), ("tool", REMOVE_CONTROLLER), ("sleep", 3), dump="broker-1",
    ),
    "controllers-kafka-3.9": growing(
        "a second controller is added to the quorum and removed again", "3.9.2",
        ("tool", REMOVE_CONTROLLER), ("sleep", 1), ("stop", "controller-2"), ("sleep", 2), dump="broker-1",
    ),
}

FOREIGN = dataclasses.replace(SECOND, foreign=True)


def foreign(kafka):
    return lost(
        "broker 2 has the storage of another cluster: it may not fetch, finds no leader, and never registers", kafka,
        FOREIGN, quotes=(("broker-2", "INCONSISTENT_CLUSTER_ID"),),
    )


def paused(kafka):
    return lost("broker 2 is stopped (SIGSTOP) for longer than its session, is fenced, and goes on", kafka, SECOND,
                PAUSED, quotes=((CONTROLLER, "[Ff]encing broker 2"),))


def silent(kafka):
    steps = FIRST_STARTS + (
        ("sleep", 2), ("pause", CONTROLLER), ("launch", "broker-2"), ("sleep", 14), ("resume", CONTROLLER),
        ("sleep", 5),
    )
    return lost("the controller hangs (SIGSTOP) while broker 2 starts: nothing is answered; then it goes on", kafka,
                SECOND, steps, quotes=(("broker-1", "due to request timeout"),))


def down(kafka):
    return lost("the controller crashes, broker 2 starts and finds nobody, then it is back", kafka, SECOND, DOWN,
                quotes=(("broker-2", "could not be established"),), ports=("broker-1", "broker-2"))


TWO_CRASH = (("sleep", 2), ("kill", "controller-2", "controller-3"), ("sleep", 3), ("launch", "broker-2"))


def no_majority(kafka):
    return of_three(
        "two of three controllers crash: the third has no majority, broker 2 starts and finds no leader", kafka,
        *TWO_CRASH, ("sleep", 7), ("kill", "broker-2", "broker-1", CONTROLLER), nodes={"broker-2": SECOND},
        quotes=((CONTROLLER, "Did not receive fetch request from the majority"),), frames=1800,
    )


def no_majority_in_3_3():
    """A leader of 3.3 does not resign, so it is one of those that crash."""
    return of_three(
        "two of three controllers crash: the third has no majority, broker 2 starts and finds no leader", "3.3.2",
        ("sleep", 2), ("leads", CONTROLLER), ("kill", CONTROLLER, "controller-3"), ("sleep", 3), ("launch", "broker-2"),
        ("sleep", 7), ("kill", "broker-2", "broker-1", "controller-2"), nodes={"broker-2": SECOND},
        quotes=(("controller-2", "CandidateState"),), frames=1800,
    )


def no_commit():
    return of_three(
        "two of three controllers crash: the third goes on as the leader, but nothing is committed until one is back",
        "3.3.2", *TWO_CRASH, ("sleep", 8), ("start", "controller-2"), ("sleep", 5), nodes={"broker-2": SECOND},
        quotes=(("broker-2", "the RPC got timed out"),),
    )


def wrong_password(kafka):
    return lost("broker 2 has the wrong SASL password", kafka, WRONG_PASSWORD, config=listener("SASL_PLAINTEXT", SASL),
                quotes=(("broker-2", "Authentication failed: Invalid username or password"),))


def wrong_mechanism(kafka):
    return lost("broker 2 wants another SASL mechanism than the controller", kafka, WRONG_MECHANISM,
                config=listener("SASL_PLAINTEXT", SASL),
                quotes=(("broker-2", "not enabled in the server"), (CONTROLLER, "Unsupported SASL mechanism")))


def tls_to_plaintext(kafka):
    return lost("broker 2 speaks TLS to a controller that does not", kafka, with_config(listener("SSL", TLS)),
                keys=True,
                quotes=(("broker-2", "terminated during authentication"), (CONTROLLER, "Invalid receive .size")))


def plaintext_to_tls(kafka):
    """The broker takes the alert for the length of a message."""
    return lost("broker 2 does not speak TLS to a controller that does", kafka, with_config(listener("PLAINTEXT")),
                config=listener("SSL", TLS), tls=True,
                quotes=(("broker-2", "OutOfMemoryError"), (CONTROLLER, "SSL handshake failed")))


def no_cluster_action(kafka):
    return lost("broker 2 has no right to ClusterAction: it may not fetch, and ends", kafka, config=LESS_RIGHT, quotes=(
        (CONTROLLER, "Denied.*request = Fetch"), ("broker-2", "cluster authorization error"),
    ))


def full_disk(kafka):
    steps = FIRST_STARTS + (
        ("start", "broker-2"),
        topics("--create --topic big --replica-assignment 2,2"),
        ("tool", "Client produce {server} big none 3 200000"),
        ("sleep", 4),
    )
    node = dataclasses.replace(SECOND, small_disk="1m")
    return lost("a log directory of broker 2 is full", kafka, node, steps, quotes=(
        ("broker-2", "No space left on device"), ("broker-2", "because the log directory has failed"),
        (CONTROLLER, "marked offline"),
    ))


MORE_PROBLEMS = {
    "problem-foreign-storage-3.9": foreign("3.9.2"),
    "problem-foreign-storage-3.3": foreign("3.3.2"),
    "problem-broker-port": lost("broker 2 takes broker 1's port for the controller's", "4.4.0", AT_BROKER_DYNAMIC,
                                ports=("broker-1",), frames=900, steps=BRIEFLY, quotes=(LOOPS, UNKNOWN)),
    "problem-broker-port-3.9": lost("broker 2 takes broker 1's port for the controller's", "3.9.2", AT_BROKER,
                                    ports=("broker-1",), frames=900, steps=BRIEFLY, quotes=(LOOPS, UNKNOWN)),
    "problem-broker-port-3.3": lost("broker 2 takes broker 1's port for the controller's", "3.3.2", AT_BROKER,
                                    ports=("broker-1",), frames=900, steps=BRIEFLY, quotes=(UNKNOWN,)),
    "problem-dead-port": lost("broker 2 looks for the controller on a port where nobody listens", "4.4.0",
                              AT_NOBODY_DYNAMIC, ports=(DEAD_PORT,), quotes=(NOBODY,)),
    "problem-dead-port-3.3": lost("broker 2 looks for the controller on a port where nobody listens", "3.3.2",
                                  AT_NOBODY, ports=(DEAD_PORT,), quotes=(NOBODY,)),
    "problem-deaf-port": lost("broker 2 looks for the controller on a port that does not respond", "4.4.0",
                              AT_NOBODY_DYNAMIC,
                              FIRST_STARTS + (("launch", "broker-2"), ("sleep", 20), ("kill", "broker-2")),
                              ports=(DEAD_PORT,), deaf=DEAD_PORT,
                              quotes=(("broker-2", "due to socket connection setup timeout"),)),
    "problem-no-controller": Scenario(
        "broker 2 starts, and there is no controller: nothing but refused connections", "4.1.1",
        cluster({"broker-2": controller_at(LONELY_PORT)[0]}),
        (("launch", "broker-2"), ("sleep", 16), ("kill", "broker-2")), ports=(LONELY_PORT,), quotes=(NOBODY,),
    ),
    "problem-twin-controller": Scenario(
        "controller-3 has the node.id of controller-2", "4.1.1",
        THREE | {"controller-3": dataclasses.replace(THREE["controller-3"], id=3001)},
        (("launch", "controller-2", "controller-3"), ("launch", CONTROLLER), ("wait", *TWIN), ("sleep", 1)),
        VOTERS, frames=420, quotes=(TWIN,),
    ),
    "problem-controller-down": down("4.4.0"),
    "problem-controller-down-3.9": down("3.9.2"),
    "problem-controller-down-3.3": down("3.3.2"),
    "problem-silent-controller": silent("4.4.0"),
    "problem-no-majority": no_majority("4.4.0"),
    "problem-no-majority-3.9": no_majority("3.9.2"),
    "problem-no-majority-3.3": no_majority_in_3_3(),
    "problem-no-commit-3.3": no_commit(),
    "problem-wrong-password": wrong_password("4.4.0"),
    "problem-wrong-password-3.9": wrong_password("3.9.2"),
    "problem-wrong-password-3.3": wrong_password("3.3.2"),
    "problem-wrong-mechanism": wrong_mechanism("4.4.0"),
    "problem-wrong-mechanism-3.9": wrong_mechanism("3.9.2"),
    "problem-wrong-mechanism-3.3": wrong_mechanism("3.3.2"),
    "problem-tls-to-plaintext": tls_to_plaintext("4.4.0"),
    "problem-tls-to-plaintext-3.9": tls_to_plaintext("3.9.2"),
    "problem-tls-to-plaintext-3.3": tls_to_plaintext("3.3.2"),
    "problem-plaintext-to-tls": plaintext_to_tls("4.4.0"),
    "problem-plaintext-to-tls-3.9": plaintext_to_tls("3.9.2"),
    "problem-no-cluster-action": no_cluster_action("4.4.0"),
    "problem-no-cluster-action-3.9": no_cluster_action("3.9.2"),
    "problem-no-cluster-action-3.3": no_cluster_action("3.3.2"),
    "problem-controller-id": lost("broker 2 has the controller's node.id", "4.4.0", Node(3000, port=19093),
                                  quotes=(("broker-2", "which is inconsistent with current leader"),)),
    "problem-duplicate-voter": growing(
        "a controller is added to the quorum a second time", "4.4.0",
        ("refused", ADD_CONTROLLER, "DuplicateVoter"), ("sleep", 2),
        quotes=((CONTROLLER, '"errorCode":126'),),
    ),
    "problem-removed-voter": growing(
        "a controller is removed from the quorum and goes on", "4.4.0",
        ("tool", REMOVE_CONTROLLER), ("sleep", 8), ("stop", CONTROLLER), ("sleep", 4),
        ("kill", "broker-1", "controller-2"),
        quotes=((CONTROLLER, '"requestApiKeyName":"REMOVE_RAFT_VOTER"'), ("controller-2", NOBODY[1])),
    ),
    "problem-stopped-process": paused("4.4.0"),
    "problem-stopped-process-3.9": paused("3.9.2"),
    "problem-stopped-process-3.3": paused("3.3.2"),
    "problem-long-session": lost(
        "the session timeout is 20 s: broker 2 is paused for 13 s and not fenced, then for 23 s, and fenced", "4.2.1",
        SECOND, LONG_SESSION, quotes=((CONTROLLER, "[Ff]encing broker 2"),), format=DYNAMIC_FORMAT,
        config=DYNAMIC_QUORUM | {"broker.session.timeout.ms": "20000"},
    ),
    "problem-full-disk": full_disk("4.4.0"),
    "problem-full-disk-3.9": full_disk("3.9.2"),
}

# ------------------------------------------------------------------------------------------------------- clients

WORKS = "Client work {server} orders"  # sends records until one of them fails
EXPIRES = r"TimeoutException: Expiring \d+ record\(s\) for orders-\d"


def of_client(about, problem, **more):
    """A client works with two brokers, and after some seconds one of them has a problem."""
    ready = (
        ("start", CONTROLLER), ("start", "broker-1", "broker-2"), topics("--create --topic orders --replica-assignment 1,2"),
    )
    return Scenario(
        about, "4.2.0", cluster(), (*ready, ("later", 6, *problem), ("refused", WORKS, EXPIRES)),
        only_ports=True, ports=("broker-1", "broker-2"), **more,
    )


OUTSIDE = FIRST_BROKER + 10_000  # the second listener of broker 1: applications use it, tools and other brokers do not
ORDERS = topics("--create --topic orders --replica-assignment 1")
FIRST_15 = '{"version": 1, "partitions": [{"topic": "orders", "partition": 0, "offset": 15}]}'
SHORT_LOCKS = {
    "group.share.record.lock.duration.ms": "4000", "group.share.min.record.lock.duration.ms": "1000",
    "share.coordinator.state.topic.num.partitions": "1", "share.coordinator.state.topic.replication.factor": "1",
    "share.coordinator.state.topic.min.isr": "1",
}


def application(program, expected_output, topic="orders"):
    return "application", f"{program} 127.0.0.1:{OUTSIDE} {topic}", expected_output


def of_application(about, *steps, config=None):
    """Only the traffic between the programs of clients/ and broker 1 is captured."""
    nodes = cluster({"broker-1": Node(1, port=FIRST_BROKER, config=REACHABLE), "broker-2": with_config(REACHABLE)})
    return Scenario(
        about, "4.2.0", nodes, FIRST_STARTS + steps, SMALL_TOPICS | (config or {}), only_ports=True, ports=(OUTSIDE,),
    )


CLIENTS = {
    "clients-deleted-offset": of_application(
        "records are deleted before a group has read them (librdkafka)",
        ORDERS, produce("orders", batches=1), application("with_librdkafka.py read", "read offset 4"),
        produce("orders", batches=3), ("file", "delete.json", FIRST_15),
        ("tool", "DeleteRecordsCommand --bootstrap-server {server} --offset-json-file {folder}/delete.json"),
        application("with_librdkafka.py read", "Offset out of range"),
    ),
    "clients-producer-per-record": of_application(
        "an application makes a new producer for each record (kafka-python)",
        ORDERS, application("with_kafka_python.py", "wrote offset 24"),
    ),
    "clients-late-acknowledgement": of_application(
        "a member of a share group acknowledges records after its lock has ended",
        ORDERS, configs("groups packers", "--add-config share.auto.offset.reset=earliest"), produce("orders", batches=1),
        application("SlowShare.java", "InvalidRecordStateException"), config=SHORT_LOCKS,
    ),
    "clients-record-without-key": of_application(
        "a compacted topic rejects a record without a key (KafkaJS)",
        topics("--create --topic prices --config cleanup.policy=compact"),
        application("with_kafkajs.js keyless", "KafkaJSProtocolError", "prices"),
    ),
    "clients-too-few-replicas": of_application(
        "a topic needs two replicas in sync, and broker 2 has stopped (librdkafka)",
        ("start", "broker-2"), topics("--create --topic orders --replica-assignment 1:2 --config min.insync.replicas=2"),
        produce("orders", batches=1), ("stop", "broker-2"), application("with_librdkafka.py write", "NOT_ENOUGH_REPLICAS"),
    ),
    "clients-frozen-consumer": of_application(
        "one of two consumers is stopped (SIGSTOP) for longer than its session (KafkaJS)",
        topics("--create --topic orders --partitions 2"), produce("orders"), consume("orders", 10),
        application("with_kafkajs.js freeze", "not aware of this member"),
    ),
    "clients-late-poll-librdkafka": of_application(
        "a consumer works on a record for longer than max.poll.interval.ms (librdkafka)",
        ORDERS, produce("orders"), application("with_librdkafka.py dawdle", "maximum poll interval"),
    ),
    "clients-broker-hangs": of_client("broker 2 hangs (SIGSTOP): its client gets no response", ("pause", "broker-2")),
    "clients-broker-cut-off": of_client(
        "a firewall drops all packets to broker 2, but the client reaches broker 1", ("cut_off", "broker-2"),
    ),
    "clients-rejected-changes": Scenario(
        "an administrator sends requests that the cluster rejects; broker 2 is too old for the upgrade", "3.9.2",
        cluster({"broker-2": Node(2, port=19093, kafka="3.7.2")}),
        (
            ("start", CONTROLLER),
            ("start", "broker-1", "broker-2"),
            refused(topics("--create --topic orders --replication-factor 3"), "only 2 broker"),
            topics("--create --topic orders --partitions 2"),
            refused(topics("--create --topic orders"), "already exists"),
            refused(topics("--alter --topic orders --partitions 1"), "would not be an increase"),
            refused(configs("topics orders", "--add-config segment.bytes=plenty"), "Not a number of type INT"),
            refused(configs("brokers 1", "--add-config num.io.threads=-1"), "num.io.threads"),
            refused(feature("upgrade --metadata 3.9"), "only supports versions 1-19"),
        ),
        format={role: ("--release-version", "3.7") for role in ROLES}, only_ports=True, ports=(CONTROLLER, "broker-1"),
    ),
    "small-packets-only": Scenario(
        "large packets of the controller get lost on their way to broker 2 (MTU)", "4.2.0", cluster(),
        (
            *FIRST_STARTS, topics("--create --topic orders --partitions 100"), ("stop", "broker-1"),
            ("narrow", 1400), ("launch", "broker-2"), ("sleep", 40), ("kill", "broker-2"),
        ),
        # Recorded after "ip link set lo mtu 1500 gso_max_segs 1", so that packets are as large as in other networks.
        only_ports=True, ports=(CONTROLLER,), frames=1200,
    ),
}

SCENARIOS = REGISTRATIONS | METADATA_LOGS | TOPICS | QUORUMS | MORE_PROBLEMS | CLIENTS
