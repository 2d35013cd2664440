"""What is measured. For a new feature, add a row to one of these functions.

In arguments, {load} is the input, {keys} its key log, {schemas} the schemas of the crafted records, {registry} a saved
list of 10,000 schemas, and {out} a file or a folder to create. `kraftshark`, `tshark` and `built_in` add the input
themselves."""

from collections.abc import Iterator
from dataclasses import dataclass, field

from . import peers
from .commands import Command, built_in, encode, explain, kraftshark, library, on_load, on_rows, sharkd, tool, tshark
from .framings import FRAMINGS
from .loads import COMPRESSED, LARGE
from .user_project import library_in_tests


@dataclass(frozen=True)
class Row:
    load: str
    task: str
    command: Command
    peers: dict[str, Command] = field(default_factory=dict)

    @property
    def name(self) -> str:
        return f"{self.load}: {self.task}"


REPORT = {"report": kraftshark()}
EDITCAP = {"editcap": tool("editcap -F pcapng {load} {out}")}
PACKET_LIST = {"built-in list": built_in()}
EXTRACT = kraftshark("extract -w {out}")
RECORDS_WITH_SCHEMAS = kraftshark("records --schemas {schemas}")


def command_row(load: str, arguments: str, peers: dict[str, Command]) -> Row:
    """A row that is named after the arguments of kraftshark."""
    return Row(load, arguments, kraftshark(arguments), peers)


def tshark_row(load: str, task: str, ours: str, theirs: str | None = None) -> Row:
    """The plugin against the built-in dissector, which gets the same arguments unless it has its own."""
    return Row(load, f"tshark {task}", tshark(ours), {"built-in": built_in(ours if theirs is None else theirs)})


def small_input() -> Iterator[Row]:
    for arguments in ["report", "--html", "records", "messages", "baseline"]:
        yield command_row("small", arguments, PACKET_LIST)
    yield Row("small", "records --schemas", RECORDS_WITH_SCHEMAS, REPORT)


def real_brokers() -> Iterator[Row]:
    for load in ["broker", "faults"]:
        yield command_row(load, "report", {})
        for arguments in ["--json", "--html", "--check --verify", "--no-verify", "--follow", "baseline"]:
            yield command_row(load, arguments, REPORT)
        for arguments in ["records", "messages", "messages --list", "messages --api Heartbeat"]:
            yield command_row(load, arguments, REPORT)
        for export in ["messages", "records"]:
            yield Row(load, f"{export} --topic", kraftshark(f"{export} --topic __consumer_offsets"), REPORT)
        yield Row(load, "extract", EXTRACT, EDITCAP)
        yield Row(load, "extract --keep-payloads", kraftshark("extract --keep-payloads -w {out}"), EDITCAP)
    plain = {"plain": on_load("broker", kraftshark())}
    yield command_row("broker.gz", "report", {"gzip -t": tool("gzip -t {load}")} | plain)
    yield command_row("broker.zst", "report", {"zstd -t": tool("zstd -qt {load}")} | plain)


def tls() -> Iterator[Row]:
    decrypting = built_in("-o tls.keylog_file:{keys} -d tcp.port==9092,tls -d tls.port==9092,kafka -q -z expert")
    plain = on_load("json", kraftshark())
    yield Row("tls", "report --keys", kraftshark("--keys {keys}"), {"plain": plain, "built-in": decrypting})
    yield Row("tls", "extract --keys", kraftshark("extract --keys {keys} -w {out}"), EDITCAP)
    # The numbers of lines in these rows show how many records are lost with the packets.
    records = kraftshark("records --keys {keys}")
    yield Row("tls", "records --keys", records, {"plain": on_load("json", kraftshark("records"))})
    yield Row("tls-dropped", "records --keys", records, {"complete": on_load("tls", records)})


def messages() -> Iterator[Row]:
    for load in ["crowd", "burst", "wide", "json", "zstd"]:
        yield command_row(load, "report", {"built-in -z expert": built_in("-q -z expert")})
        yield command_row(load, "messages --list", PACKET_LIST | REPORT)
    yield command_row("crowd", "messages", {"built-in -T ek": built_in("-Y kafka -T ek -J kafka")})
    for load in ["burst", "wide", "json", "zstd", "large-value"]:
        yield command_row(load, "messages", REPORT)
    # No message has this topic id, so only the search is measured.
    yield Row("json", "messages --topic", kraftshark("messages --topic AAAAAAAAAAAAAAAAAAAAAw"), REPORT)
    for arguments in ["decode", "decode --json"]:
        yield command_row("request", arguments, {})


def encoding() -> Iterator[Row]:
    printing = {"messages": kraftshark("messages")}
    for load in ["broker", "crowd", "json", "binary", "tiny", "wide", "zstd"]:
        yield Row(load, "encode", encode(), printing)
    for load in ["json", "wide"]:
        yield Row(load, "encode -w", encode("-w {out}"), printing)
    for arguments in ["Fetch", "StreamsGroupDescribe --html", "StreamsGroupDescribe --json"]:
        yield Row("small", f"explain {arguments}", explain(arguments))


def records() -> Iterator[Row]:
    values = built_in("-Y kafka.message_value -T fields -e kafka.message_value")
    for load in ["burst", "large-value"]:
        yield command_row(load, "records", {"built-in -e": values})
    yield command_row("json", "records", {"kcat -J": peers.kcat("json"), "kafka-dump-log": peers.kafka_dump_log})
    for load, codec in COMPRESSED.items():
        yield command_row(load, "records", {"kcat -J": peers.kcat("json", codec)})
    for load in ["binary", "tiny", "json-schema"]:
        yield command_row(load, "records", {"kcat -J": peers.kcat(load)})

    no_schemas = {"no schemas": kraftshark("records")}
    fastavro = {"fastavro": peers.python("avro-to-json", "avro-values")}
    yield Row("avro", "records --schemas", RECORDS_WITH_SCHEMAS, fastavro | no_schemas)
    protobuf = {
        "protobuf to JSON": peers.python("protobuf-to-json", "protobuf-values"),
        "protobuf parse only": peers.python("parse-protobuf", "protobuf-values"),
    }
    yield Row("protobuf", "records --schemas", RECORDS_WITH_SCHEMAS, protobuf | no_schemas)


def selections() -> Iterator[Row]:
    """Each way to list and select records, against printing all of them. No record has these keys or this header."""
    everything = {"records": kraftshark("records")}
    for load in ["json", "zstd", "tiny", "broker"]:
        for options in ["--list", "--key none", "--list --key none", "--header trace=none", "--since=-1s"]:
            yield command_row(load, f"records {options}", everything)
    with_schemas = {"records --schemas": RECORDS_WITH_SCHEMAS}
    for options in ["--list", "--key none"]:
        command = kraftshark("records --schemas {schemas} " + options)
        yield Row("avro", f"records --schemas {options}", command, with_schemas)
    for load in ["json", "broker"]:
        yield command_row(load, "records --outcome lost", everything)
    yield command_row("json", "records --key-type long --key 42", everything)
    yield command_row("broker", "--since 10s --until=-10s", REPORT | EDITCAP)


def files_of_records() -> Iterator[Row]:
    """Writing rows against printing JSON, and a filter on them against one on as many UDP packets."""
    udp = {"UDP": on_rows(built_in("-Y 'udp.dstport == 1'"), as_udp=True)}
    for load in ["json", "tiny"]:
        yield command_row(load, "records -w -", {"records": kraftshark("records")})
        yield Row(load, "tshark -Y on rows", on_rows(tshark("""-Y 'kraft.key == "none"'""")), udp)


def schemas() -> Iterator[Row]:
    """Each framing and a large registry, against the same orders behind a prefix with one schema."""
    with_prefix = {"prefix": on_load("avro", RECORDS_WITH_SCHEMAS)}
    for load in FRAMINGS:
        yield Row(load, "records --schemas", RECORDS_WITH_SCHEMAS, with_prefix)

    with_registry = kraftshark("records --schemas {registry}")
    yield Row("few-avro", "records with 10,000 schemas", with_registry, {"one schema": RECORDS_WITH_SCHEMAS})
    for kind in ["avro", "protobuf"]:
        one_schema = {"one schema": on_load(kind, RECORDS_WITH_SCHEMAS)}
        yield Row(f"{kind}-ids", "records with 10,000 schemas", with_registry, one_schema)

    search = """-Y 'kraft.avro.field == "customer.email=hugo77@example.org"'"""
    one_schema = {"prefix and one schema": on_load("avro", tshark("-o kraft.schemas:{schemas} " + search))}
    yield Row("avro-ids", "tshark with 10,000 schemas", tshark("-o kraft.schemas:{registry} " + search), one_schema)
    for load in ["confluent-header", "glue-zlib"]:
        yield Row(load, "tshark -Y kraft.avro.field", tshark("-o kraft.schemas:{schemas} " + search), one_schema)


def batches() -> Iterator[Row]:
    for load in ["json", *COMPRESSED, "gzip-singles", "zstd-singles", "burst"]:
        yield command_row(load, "--check --verify", REPORT)
        yield command_row(load, "--no-verify", REPORT)
        yield Row(load, "extract", EXTRACT, EDITCAP)


def production_sizes() -> Iterator[Row]:
    """Each large load against a tenth of it."""
    for load in LARGE:
        commands = {
            "--check": kraftshark("--check"),
            "tshark -z kraft,report": tshark("-q -z kraft,report"),
        }
        if load in ["transit", "large-fetch", "load-test"]:
            commands["records"] = kraftshark("records")
        if load in ["large-fetch", "load-test"]:
            commands["messages"] = kraftshark("messages")
            commands["tshark -Y kraft.value"] = tshark("""-Y 'kraft.value contains "none"'""")
        for task, command in commands.items():
            yield Row(load, task, command, {"a tenth": on_load(f"{load}-tenth", command)})


def metadata() -> Iterator[Row]:
    for arguments in ["records", "records --list"]:
        tenth = on_load("metadata-log-tenth", kraftshark(arguments))
        yield command_row("metadata-log", arguments, {"kafka-dump-log": peers.kafka_dump_metadata, "a tenth": tenth})
    for arguments in ["--table all", "--table all --json", "--table features"]:
        yield command_row("snapshot", arguments, {"kafka-metadata-shell": peers.kafka_metadata_shell})
    yield command_row("large-snapshot", "--table all", {"a tenth": on_load("snapshot", kraftshark("--table all"))})


def rust_library() -> Iterator[Row]:
    messages = {"messages": kraftshark("messages")}
    for load in ["broker", "json", "wide"]:
        yield Row(load, "kraft::report", library("report {load}"), {"--json": kraftshark("--json")})
        yield Row(load, "kraft::messages", library("messages {load}"), messages)
        yield Row(load, "kraft::messages with bodies", library("bodies {load}"), messages)
        yield Row(load, "kraft::records", library("records {load}"), {"records": kraftshark("records")})
    with_schemas = library("records {load} {schemas}")
    yield Row("avro", "kraft::records with schemas", with_schemas, {"records --schemas": RECORDS_WITH_SCHEMAS})
    # The other rows only print a count, which says little about whether two builds read the same.
    for load in ["crowd", "few-avro"]:
        yield Row(load, "library dump", library("dump {load} {schemas}"), messages)

    unoptimized = library_in_tests("unoptimized", "messages {load}")
    optimized = library_in_tests("optimized", "messages {load}", '[profile.dev.package."*"]\nopt-level = 3')
    yield Row("crowd", "cargo test", unoptimized, {"opt-level = 3": optimized, "release": library("messages {load}")})


def plugin_trees() -> Iterator[Row]:
    yield tshark_row("small", "start-up", "")
    for load in ["crowd", "few-json", "few-binary", "large-value"]:
        for arguments in ["-V", "-T json", "-T ek", "-2"]:
            yield tshark_row(load, arguments, arguments)
    for load in ["crowd", "few-json"]:
        for arguments in ["-V", "-T ek"]:
            yield tshark_row(load, f"{arguments} without JSON", f"{arguments} --disable-protocol json")
    for load in ["few-avro", "few-protobuf"]:
        yield tshark_row(load, "-V with schemas", "-o kraft.schemas:{schemas} -V", "-V")
    others = {"built-in": sharkd(shows_last_frame=True, has_plugin=False), "load only": sharkd(shows_last_frame=False)}
    yield Row("huge", "sharkd frame", sharkd(shows_last_frame=True), others)


def plugin_filters() -> Iterator[Row]:
    our_fields = "-T fields -e kraft.client_id -e kraft.topic -e kraft.error"
    their_fields = "-T fields -e kafka.client_id -e kafka.topic_name -e kafka.error"
    their_search = """-Y 'kafka.message_value contains "hugo77@"'"""
    for load in ["crowd", "json", "zstd"]:
        yield tshark_row(load, "-T fields", our_fields, their_fields)
        yield tshark_row(load, "-Y kraft.value", """-Y 'kraft.value contains "hugo77@"'""", their_search)
    yield tshark_row("few-json", "-e kraft.value", "-T fields -e kraft.value", "-T fields -e kafka.message_value")
    for load in ["avro", "protobuf"]:
        search = f"""-Y 'kraft.{load}.field == "customer.email=hugo77@example.org"'"""
        yield tshark_row(load, f"-Y kraft.{load}.field", "-o kraft.schemas:{schemas} " + search, their_search)


def plugin_statistics() -> Iterator[Row]:
    for load in ["crowd", "json", "zstd"]:
        yield tshark_row(load, "tables", "-q -z kraft,clients -z kraft,topics -z kraft,latency", "-q -z expert")
        yield tshark_row(load, "follow", "-q -z follow,kraft,ascii,1", "-q -z follow,tcp,raw,1")
    yield Row("broker", "tshark -z kraft,report", tshark("-q -z kraft,report"), REPORT)
    yield Row("json", "tshark -z kraft,records", tshark("-q -z kraft,records"), {"records": kraftshark("records")})
    yield Row("few-json", "tshark --export-objects", tshark("-q --export-objects kraft,{out}"), {"split": peers.split})


ROWS = [
    *small_input(),
    *real_brokers(),
    *tls(),
    *messages(),
    *encoding(),
    *records(),
    *selections(),
    *files_of_records(),
    *schemas(),
    *batches(),
    *production_sizes(),
    *metadata(),
    *rust_library(),
    *plugin_trees(),
    *plugin_filters(),
    *plugin_statistics(),
]
