#!/usr/bin/env python3
"""Adds the message definitions of a Kafka release to crates/kraft-protocol/src/schema/messages.json.

usage: update.py [--check] [--facts FILE] JAR...

The jars must be from the same release: kafka-clients contains requests, responses and other data, kafka-metadata the records of
the metadata log, and the jars of the three coordinators the records of the internal topics. docs/development/kafka-releases.md
explains how to get them.

The program adds versions that are not known yet. It keeps everything else: versions that the release has dropped, because older
brokers use them, and names, because users filter by them. It prints what is new, and other differences. If the release contradicts
a known version, the program writes nothing and exits with code 1.

For a release of Kafka 4, it also records the lowest version of each request that any such release accepts.
"""

import argparse
import json
import re
import sys
import zipfile
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, Literal, NamedTuple, NotRequired, TypedDict, cast

REPOSITORY = Path(__file__).resolve().parent.parent.parent
FACTS_FILE = "crates/kraft-protocol/src/schema/messages.json"
DEFINITION_FILE = re.compile(r"common/(message|metadata)/\w+\.json")
RELEASE_FILE = "kafka/kafka-version.properties"
# The internal topic of a record, by the package of its class. Kafka 3.3 to 3.8 have some of the classes in the broker's jar.
TOPICS = {
    "org/apache/kafka/coordinator/group/generated/{}.class": "__consumer_offsets",
    "org/apache/kafka/coordinator/transaction/generated/{}.class": "__transaction_state",
    "org/apache/kafka/coordinator/share/generated/{}.class": "__share_group_state",
    "kafka/internals/generated/{}.class": None,
}
# Before 4.1, these records were in early access or not in use yet. Kafka has changed some of them without a new version.
EARLY_ACCESS = ("ConsumerGroup", "Share")
STRING_OR_COMMENT = re.compile(r'("(?:\\.|[^"\\])*")|//[^\n]*')
# The keys that are read from a definition, with their names in messages.json, in the order of that file.
MESSAGE_KEYS = {
    "type": "type",
    "name": "name",
    "apiKey": "apiKey",
    "validVersions": "versions",
    "flexibleVersions": "flexible",
    "listeners": "listeners",
    "latestVersionUnstable": "unstable",
}
FIELD_KEYS = {
    "name": "name",
    "type": "type",
    "versions": "versions",
    "nullableVersions": "nullable",
    "tag": "tag",
    "taggedVersions": "tagged",
    "entityType": "entityType",
    "default": "default",
    "fields": "fields",
    "flexibleVersions": "flexible",
}
# Known keys that are not copied. Any other key may change the encoding, so the program stops.
SKIPPED_KEYS = {"about", "mapKey", "ignorable", "zeroCopy", "commonStructs", "deprecatedVersions", "headerVersions", "fields"}
# The keys of a field, besides `versions`, whose version ranges are merged.
OPTIONAL_RANGES: tuple[Literal["nullable", "tagged"], ...] = ("nullable", "tagged")
PRIMITIVE_TYPES = {"bool", "int8", "int16", "uint16", "int32", "uint32", "int64", "float64", "uuid", "string", "bytes", "records"}
MAX_VERSION = 32767
# The newest header that the decoder can choose for each type of message. Up to v2, it follows from the flexible versions.
NEWEST_HEADER = {"request": 3, "response": 1}

# A message or field in Kafka's JSON, before its keys are checked. It is converted to a Message or Field at once.
KafkaDefinition = Mapping[str, Any]


class Field(TypedDict):
    """A field in messages.json. `normalize_field` removes the keys that are None."""

    name: str
    type: str
    versions: str  # A version range such as `0+`, as are `nullable`, `tagged` and `flexible`.
    nullable: NotRequired[str | None]
    tag: NotRequired[int]
    tagged: NotRequired[str | None]
    entityType: NotRequired[str]
    default: NotRequired[str | float | bool]
    fields: NotRequired[list["Field"]]
    flexible: NotRequired[str]


class Message(TypedDict):
    """A request, response, header or record: one line of messages.json."""

    type: str
    name: str
    topic: NotRequired[str]  # The internal topic of a coordinator record.
    apiKey: NotRequired[int | None]
    versions: str
    flexible: str
    listeners: NotRequired[list[str]]
    unstable: NotRequired[bool]  # Whether the newest version may still change. Never written to the file.
    lowestInKafka4: NotRequired[int]
    headerV3: NotRequired[str]  # The versions of a request that have header v3.
    fields: list[Field]


class MessageId(NamedTuple):
    """Identifies a message across releases. Kafka changes names, but never keys. Each internal topic has its own keys."""

    type: str
    topic: str | None
    key_or_name: int | str | None


class VersionRange(NamedTuple):
    """An inclusive range of versions. An open range such as `3+` ends with MAX_VERSION."""

    first: int
    last: int


class Contradiction(Exception):
    """The release and the known facts contradict each other."""


def main() -> None:
    arguments = parse_arguments()
    facts = read_facts(arguments.facts)
    release = [message for jar in arguments.jars for message in read_jar(jar)]
    if not release:
        sys.exit("these jars contain no message definitions")

    change_log: list[str] = []
    errors: list[str] = []
    merged = merge_release(facts, release, change_log, errors)
    if any(read_major_version(jar) == 4 for jar in arguments.jars):
        merged = with_lowest_versions(merged, release, change_log)
    for line in change_log:
        print(line)
    if errors:
        sys.exit("\n".join(errors))

    has_changes = merged != facts
    if has_changes and not arguments.check:
        write_facts(arguments.facts, merged)
    print(f"{len(release)} definitions read, {'some are new' if has_changes else 'nothing new'}")
    if has_changes and arguments.check:
        sys.exit(2)


def parse_arguments() -> argparse.Namespace:
    """Parses the command line."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("jars", metavar="JAR", nargs="+")
    parser.add_argument("--check", action="store_true", help="do not write; exit with code 2 if there are new definitions")
    parser.add_argument(
        "--facts",
        metavar="FILE",
        default=str(REPOSITORY / FACTS_FILE),
        help=f"the file to update (default: {FACTS_FILE} in this repository)",
    )
    return parser.parse_args()


def read_facts(path: str) -> list[Message]:
    """Reads the known messages from a file in the format of messages.json."""
    with open(path, encoding="utf-8") as file:
        return cast(list[Message], json.load(file))


def write_facts(path: str, facts: list[Message]) -> None:
    """Writes one message per line, so that diffs are easy to read."""
    lines = ",\n".join(json.dumps(message, separators=(",", ":"), ensure_ascii=False) for message in facts)
    with open(path, "w", encoding="utf-8") as file:
        file.write(f"[\n{lines}\n]\n")


# Read Kafka's definitions.


def read_jar(jar: str) -> Iterator[Message]:
    """Yields the messages that a jar defines, in the format of messages.json."""
    with zipfile.ZipFile(jar) as files:
        paths = set(files.namelist())
        texts = [files.read(path).decode("utf-8") for path in sorted(paths) if DEFINITION_FILE.fullmatch(path)]
    messages = [parse_message(text) for text in texts]
    by_name = {message["name"]: message for message in messages}
    for message in messages:
        topic = internal_topic(message, paths)
        yield to_coordinator_record(message, topic, by_name) if topic else message


def internal_topic(message: Message, paths: set[str]) -> str | None:
    """The internal topic in which a message is a key or value, or None. `paths` are the files in its jar."""
    name = message["name"]
    for path, topic in TOPICS.items():
        if path.format(name) not in paths:
            continue
        if topic:
            return topic
        return "__transaction_state" if name.startswith("Transaction") else "__consumer_offsets"
    if message["type"].startswith("coordinator"):
        sys.exit(f"{name}: its topic is not known. Add the package of its class to TOPICS")
    return None


def to_coordinator_record(message: Message, topic: str, by_name: dict[str, Message]) -> Message:
    """Converts the key or value of an internal topic to the form that Kafka has used since 4.1, and adds the topic."""
    name = message["name"]
    record = Message(
        type=message["type"],
        name=name,
        topic=topic,
        apiKey=message.get("apiKey"),
        versions=message["versions"],
        flexible=message["flexible"],
        fields=[capitalize_names(field) for field in message["fields"]],
    )
    if message["type"] != "data":
        return record

    # The type of the record was the version of its key. OffsetCommitKey had two, of which the first is now a type of its own.
    key_name = re.sub("Value$", "Key", name)
    record["apiKey"] = parse_range(by_name[key_name]["versions"]).last
    if name.endswith("Key"):
        record["type"] = "coordinator-key"
        record["versions"] = "0"
        for field in record["fields"]:
            field["versions"] = "0"
    else:
        record["type"] = "coordinator-value"
    if name.startswith(EARLY_ACCESS):
        record["unstable"] = True
    return record


def capitalize_names(field: Field) -> Field:
    """Copies a field and its nested fields, and turns names such as `protocolType` into `ProtocolType`, as Kafka does."""
    result = field.copy()
    result["name"] = field["name"][0].upper() + field["name"][1:]
    if "fields" in field:
        result["fields"] = [capitalize_names(child) for child in field["fields"]]
    return result


def read_major_version(jar: str) -> int | None:
    """The major version of the release, or None if the jar does not say. kafka-clients does."""
    with zipfile.ZipFile(jar) as files:
        if RELEASE_FILE not in files.namelist():
            return None
        match = re.search(rb"^version=(\d+)", files.read(RELEASE_FILE), re.MULTILINE)
    if match is None:
        sys.exit(f"{jar}: {RELEASE_FILE} has no version")
    return int(match[1])


def parse_message(text: str) -> Message:
    """Parses one of Kafka's definition files, which are JSON with comments."""
    without_comments = STRING_OR_COMMENT.sub(r"\1", text)
    definition: KafkaDefinition = json.loads(without_comments)
    name = definition["name"]
    # Structs that are used in several places are repeated in each.
    common_structs = {struct["name"]: struct["fields"] for struct in definition.get("commonStructs", [])}
    message = cast(Message, rename_keys(definition, MESSAGE_KEYS, name))
    message.setdefault("flexible", "none")
    for versions, header in definition.get("headerVersions", {}).items():
        if int(header) > NEWEST_HEADER[message["type"]]:
            sys.exit(f"{name} v{versions}: unknown header version {header}")
        if int(header) == 3:
            message["headerV3"] = versions
    message["fields"] = [parse_field(field, common_structs, name) for field in definition.get("fields", [])]
    return message


def parse_field(definition: KafkaDefinition, common_structs: dict[str, list[KafkaDefinition]], parent_path: str) -> Field:
    """Converts Kafka's definition of a field. `parent_path`, such as `FetchRequest.Topics`, is for error messages."""
    path = f"{parent_path}.{definition['name']}"
    field = cast(Field, rename_keys(definition, FIELD_KEYS, path))
    if "tag" in definition:
        field["tag"] = int(definition["tag"])
        if "taggedVersions" in definition:
            field.setdefault("versions", definition["taggedVersions"])
    element_type = field["type"].removeprefix("[]")
    children = definition.get("fields") or common_structs.get(element_type)
    if children:
        field["fields"] = [parse_field(child, common_structs, path) for child in children]
    return normalize_field(field)


def rename_keys(definition: KafkaDefinition, new_names: dict[str, str], path: str) -> dict[str, object]:
    """Copies the keys of a definition that are in `new_names`, under those names. Exits if it has an unknown key."""
    for key in definition:
        if key not in new_names and key not in SKIPPED_KEYS:
            sys.exit(f"{path}: unknown key {key}")
    return {new_name: definition[key] for key, new_name in new_names.items() if key in definition}


def normalize_field(field: Field) -> Field:
    """Copies a field with its keys in the order of messages.json, and without the keys that are None."""
    return cast(Field, {key: field.get(key) for key in FIELD_KEYS.values() if field.get(key) is not None})


# Versions.


def parse_range(text: str | None) -> VersionRange:
    """Parses a version range such as `0+`, `1-3` or `2`. For `none` and None, the range is empty and ends with -1."""
    if text is None or text == "none":
        return VersionRange(0, -1)
    first, dash, last = text.partition("-")
    if first.endswith("+"):
        return VersionRange(int(first[:-1]), MAX_VERSION)
    return VersionRange(int(first), int(last if dash else first))


def format_range(first: int, last: int) -> str:
    """Formats a closed version range as `1-3` or `2`."""
    return str(first) if first == last else f"{first}-{last}"


def has_version(text: str | None, version: int) -> bool:
    """Whether a version range such as `1-3` contains a version."""
    first, last = parse_range(text)
    return first <= version <= last


def has_gap(versions: list[int]) -> bool:
    """Whether a version is missing between the ends of a sorted list."""
    return len(versions) != versions[-1] - versions[0] + 1


class MessageVersions:
    """The known versions of a message, and its versions in the release."""

    def __init__(self, known: str, released: str) -> None:
        self.known = parse_range(known)
        self.released = parse_range(released)
        known_set = set(range(self.known.first, self.known.last + 1))
        released_set = set(range(self.released.first, self.released.last + 1))
        self.common = sorted(known_set & released_set)
        self.new = sorted(released_set - known_set)
        self.all = sorted(known_set | released_set)
        self.release_is_newer = self.released.last > self.known.last

    def merge_ranges(self, path: str, known: str | None, released: str | None) -> str | None:
        """Combines two ranges: `known` applies to the known versions of the message, `released` to the new ones.

        Returns None if no version is left. Raises Contradiction if the result has a gap.
        """
        versions = []
        for version in self.all:
            source = released if version in self.new else known
            if has_version(source, version):
                versions.append(version)
        if not versions:
            return None
        if has_gap(versions):
            raise Contradiction(f"{path}: versions {versions} have a gap")

        # A range that reaches the oldest version of the message keeps its start. One that reaches the newest stays open.
        oldest_is_known = self.known.first <= self.released.first and self.known.last >= 0
        oldest = parse_range(known if oldest_is_known else released)
        newest = parse_range(released if self.release_is_newer else known)
        first = oldest.first if versions[0] == self.all[0] else versions[0]
        if versions[-1] == self.all[-1] and newest.last == MAX_VERSION:
            return f"{first}+"
        return format_range(first, versions[-1])

    def clamp_to_release(self, text: str | None) -> str | None:
        """Ends a range at the newest version in the release. Returns None if no version is left.

        An open range (`3+`) stays open unless newer versions are known.
        """
        original = parse_range(text)
        last = min(original.last, self.released.last)
        if original.first > last:
            return None
        if original.last == MAX_VERSION and self.released.last >= self.known.last:
            return f"{original.first}+"
        return format_range(original.first, last)


# Merge the known messages with those of the release.


def merge_release(facts: list[Message], release: list[Message], change_log: list[str], errors: list[str]) -> list[Message]:
    """Returns the known messages merged with a release. Adds differences to `change_log`, and contradictions to `errors`."""
    merged = {id_of(message): message for message in facts}
    unstable = take_unstable_flags(release)
    for message in release:
        if parse_range(message["versions"]).last < 0:
            # The release has dropped all versions of the message.
            continue
        name = message["name"]
        message_id = id_of(message)
        remark = "; its newest version is unstable" if message_id in unstable else ""
        known = merged.get(message_id)
        if known is None:
            merged[message_id] = message
            key = f", key {message['apiKey']}" if "apiKey" in message else ""
            change_log.append(f"{name}: new, v{message['versions']}{key}{remark}")
            continue
        if known["name"] != name:
            change_log.append(f"{known['name']}: named {name} in the release (name kept)")
        try:
            merged[message_id] = merge_message(known, message, change_log, remark)
        except Contradiction as error:
            if message_id in unstable:
                change_log.append(f"skipped, because the newest version is unstable in the release: {error}")
            else:
                errors.append(f"contradiction: {error}")
    return sorted(merged.values(), key=sort_key)


def take_unstable_flags(release: list[Message]) -> set[MessageId]:
    """Removes the key `unstable` from all messages, and returns the ids of those whose newest version may still change."""
    unstable = set()
    for message in release:
        if message.pop("unstable", False):
            message_id = id_of(message)
            unstable.add(message_id)
            # The flag of a request also applies to its response.
            if message_id.type == "request":
                unstable.add(message_id._replace(type="response"))
    return unstable


def id_of(message: Message) -> MessageId:
    """The id of a message. Only a message without an API key is identified by its name."""
    return MessageId(message["type"], message.get("topic"), message.get("apiKey", message["name"]))


def sort_key(message: Message) -> tuple[str, str, int | None, str]:
    """The key by which messages.json is sorted."""
    return message["type"], message.get("topic", ""), message.get("apiKey", -1), message["name"]


def with_lowest_versions(facts: list[Message], release: list[Message], change_log: list[str]) -> list[Message]:
    """Returns the messages with `lowestInKafka4` lowered to the oldest request version that a release of Kafka 4 accepts."""
    accepted = {id_of(message): message["versions"] for message in release if message["type"] == "request"}
    result = []
    for message in facts:
        first, last = parse_range(accepted.get(id_of(message)))
        if first <= last and first < message.get("lowestInKafka4", MAX_VERSION):
            if first > 0 or "lowestInKafka4" in message:
                change_log.append(f"{message['name']}: Kafka 4 accepts v{first} and higher")
            # Keep the fields at the end of the line.
            head = {key: value for key, value in message.items() if key != "fields"}
            message = cast(Message, {**head, "lowestInKafka4": first, "fields": message["fields"]})
        result.append(message)
    return result


def merge_message(known: Message, released: Message, change_log: list[str], remark: str) -> Message:
    """Merges two definitions of a message, or raises Contradiction. `remark` ends the log line about new versions."""
    name = known["name"]
    versions = MessageVersions(known["versions"], released["versions"])
    if has_gap(versions.all):
        raise Contradiction(f"{name}: versions between v{known['versions']} and v{released['versions']} are missing")
    for version in versions.common:
        if has_version(known["flexible"], version) != has_version(released["flexible"], version):
            raise Contradiction(f"{name} v{version}: the release and the known facts disagree on whether it is flexible")

    notes: list[str] = []
    # Header v3 only adds a tagged field, so a release may give it to a version that was unstable before.
    if "headerV3" in released and released["headerV3"] != known.get("headerV3"):
        notes.append(f"  {name} has header v3 in v{released['headerV3']}")
        known = {**known, "headerV3": released["headerV3"]}
    fields = merge_fields(known["fields"], released["fields"], versions, name, notes)
    if not versions.new:
        log_new_listeners(known, released, change_log)
        if fields != known["fields"]:
            change_log.append(f"{name}:")
        change_log.extend(notes)
        return {**known, "fields": fields}

    new_versions = ", ".join(f"v{version}" for version in versions.new)
    change_log.append(f"{name}: new {new_versions} (known v{known['versions']}){remark}")
    change_log.extend(notes)
    message = released.copy() if versions.release_is_newer else known.copy()
    message["name"] = name
    message["versions"] = format_range(versions.all[0], versions.all[-1])
    message["flexible"] = versions.merge_ranges(name, known["flexible"], released["flexible"]) or "none"
    if "lowestInKafka4" in known:
        message["lowestInKafka4"] = known["lowestInKafka4"]
    message["fields"] = fields
    return message


def log_new_listeners(known: Message, released: Message, change_log: list[str]) -> None:
    """Logs the listeners that accept a request only in the release.

    They are not merged: listeners can change without a new version, and the jars do not show whether the release is newer.
    """
    added = set(released.get("listeners", [])) - set(known.get("listeners", [])) - {"zkBroker"}
    if added:
        names = ", ".join(sorted(added))
        change_log.append(f"{known['name']}: in the release, also supported by {names} (not changed)")


# Merge fields. `path` names a field or struct, such as `FetchRequest.Topics`. `notes` collects lines for the change log.


def merge_fields(
    known: list[Field], released: list[Field], versions: MessageVersions, path: str, notes: list[str]
) -> list[Field]:
    """Merges the known fields of a struct with its fields in the release, or raises Contradiction."""
    matches = match_fields(known, released, versions, path, notes)
    merged = known.copy()
    for index, field in enumerate(known):
        if index not in matches.values():
            merged[index] = close_dropped_field(field, versions, f"{path}.{field['name']}", notes)

    insert_at = 0
    for field in released:
        if field["name"] in matches:
            index = matches[field["name"]]
            known_field = merged[index]
            merged[index] = merge_field(known_field, field, versions, f"{path}.{known_field['name']}", notes)
            insert_at = max(insert_at, index + 1)
            continue
        new_field = restrict_new_field(field, versions, f"{path}.{field['name']}", notes)
        if new_field is None:
            continue
        rename_conflicting_field(merged, field["name"], matches, path, notes)
        merged.insert(insert_at, new_field)
        for name, index in matches.items():
            if index >= insert_at:
                matches[name] = index + 1
        insert_at += 1
    return merged


def rename_conflicting_field(fields: list[Field], name: str, matches: dict[str, int], path: str, notes: list[str]) -> None:
    """Frees `name` for a new field: a known field with that name gets the name that it has in the release."""
    released_names = {index: released_name for released_name, index in matches.items()}
    for index, field in enumerate(fields):
        if field["name"] == name:
            fields[index] = {**field, "name": released_names[index]}
            notes.append(f"  {path}.{name} renamed to {released_names[index]}, because a new field has its name")


def close_dropped_field(field: Field, versions: MessageVersions, path: str, notes: list[str]) -> Field:
    """Limits a field that the release lacks to the known versions, unless it is tagged or the release is not newer."""
    remaining = versions.merge_ranges(path, field["versions"], None)
    if not versions.release_is_newer or "tag" in field:
        return field
    if remaining is None or remaining == field["versions"]:
        return field
    notes.append(f"  {path} ends with v{parse_range(remaining).last}")
    nullable = versions.merge_ranges(path, field.get("nullable"), None)
    return normalize_field({**field, "versions": remaining, "nullable": nullable})


def restrict_new_field(field: Field, versions: MessageVersions, path: str, notes: list[str]) -> Field | None:
    """Limits a field that only the release has to the versions to which it can be added. Returns None if there are none.

    Only a tagged field can be added to known versions.
    """

    def restrict(text: str | None) -> str | None:
        if "tag" in field:
            return versions.clamp_to_release(text)
        return versions.merge_ranges(path, None, text)

    remaining = restrict(field["versions"])
    if remaining is None:
        return None
    tag = f", tag {field['tag']}" if "tag" in field else ""
    notes.append(f"  {path}: new, {field['type']}, v{remaining}{tag}")
    result = field.copy()
    result["versions"] = remaining
    for key in OPTIONAL_RANGES:
        result[key] = restrict(field.get(key))
    return normalize_field(result)


def match_fields(
    known: list[Field], released: list[Field], versions: MessageVersions, path: str, notes: list[str]
) -> dict[str, int]:
    """Maps the names of fields in the release to their indexes in `known`, or raises Contradiction.

    Fields are matched by position or tag in the versions that both sides have, and otherwise by name. New fields are left out.
    """
    matches: dict[str, int] = {}
    for version in versions.common:
        for known_field, released_field in pair_fields(known, released, version, path):
            name = released_field["name"]
            index = known.index(known_field)
            if name in matches and matches[name] != index:
                raise Contradiction(
                    f"{path}.{name} corresponds to {known_field['name']} in v{version}, but to another field in an earlier version"
                )
            matches[name] = index

    for field in released:
        name = field["name"]
        if name in matches:
            known_name = known[matches[name]]["name"]
            if known_name != name:
                notes.append(f"  {path}.{known_name}: named {name} in the release (name kept)")
            continue
        for index, known_field in enumerate(known):
            if known_field["name"] == name and index not in matches.values():
                matches[name] = index

    order = [matches[field["name"]] for field in released if field["name"] in matches and "tag" not in field]
    if order != sorted(order):
        raise Contradiction(f"{path}: the order of the fields is different in the release")
    return matches


def pair_fields(known: list[Field], released: list[Field], version: int, path: str) -> Iterator[tuple[Field, Field]]:
    """Yields each known field of a version with the released field that has its position or tag.

    Raises Contradiction if the untagged fields differ in number or type.
    """
    known_untagged = untagged_fields(known, version)
    released_untagged = untagged_fields(released, version)
    if [wire_type(field) for field in known_untagged] != [wire_type(field) for field in released_untagged]:
        raise Contradiction(
            f"{path} v{version}: known fields {format_fields(known_untagged)}, "
            f"but the release has {format_fields(released_untagged)}"
        )
    yield from zip(known_untagged, released_untagged)

    released_by_tag = tagged_fields(released, version)
    for tag, field in tagged_fields(known, version).items():
        if tag in released_by_tag:
            yield field, released_by_tag[tag]


def untagged_fields(fields: list[Field], version: int) -> list[Field]:
    """The untagged fields of a version, in wire order."""
    return [field for field in fields if "tag" not in field and has_version(field["versions"], version)]


def tagged_fields(fields: list[Field], version: int) -> dict[int, Field]:
    """The tagged fields of a version, by tag."""
    return {field["tag"]: field for field in fields if "tag" in field and has_version(field["versions"], version)}


def wire_type(field: Field) -> str:
    """The type of a field, with `struct` for the name of a struct, which does not affect the encoding."""
    if field["type"].removeprefix("[]") in PRIMITIVE_TYPES:
        return field["type"]
    return "[]struct" if field["type"].startswith("[]") else "struct"


def format_fields(fields: list[Field]) -> str:
    """Formats fields for an error message: `Name string, Count int32`."""
    return ", ".join(f"{field['name']} {field['type']}" for field in fields)


def merge_field(known: Field, released: Field, versions: MessageVersions, path: str, notes: list[str]) -> Field:
    """Extends a known field and its nested fields to the new versions of the release, or raises Contradiction."""
    check_same_encoding(known, released, versions, path, notes)
    field = known.copy()
    field["versions"] = versions.merge_ranges(path, known["versions"], released.get("versions")) or known["versions"]
    for key in OPTIONAL_RANGES:
        field[key] = versions.merge_ranges(path, known.get(key), released.get(key))
    if versions.release_is_newer:
        if "default" in released:
            field["default"] = released["default"]
        if "entityType" in released:
            field["entityType"] = released["entityType"]
        last = parse_range(field["versions"]).last
        if last < parse_range(known["versions"]).last:
            notes.append(f"  {path} ends with v{last}")
    if "fields" in known:
        field["fields"] = merge_fields(known["fields"], released["fields"], versions, path, notes)
    return normalize_field(field)


def check_same_encoding(known: Field, released: Field, versions: MessageVersions, path: str, notes: list[str]) -> None:
    """Raises Contradiction if the release encodes a known field differently. Notes harmless differences in nullability."""
    if (
        wire_type(known) != wire_type(released)
        or known.get("tag") != released.get("tag")
        or known.get("flexible") != released.get("flexible")
    ):
        raise Contradiction(
            f"{path}: known as {format_fields([known])}, but the release has {format_fields([released])}, or the tags differ"
        )
    for version in versions.common:
        if not has_version(known["versions"], version):
            continue
        if has_version(known.get("nullable"), version) == has_version(released.get("nullable"), version):
            continue
        if wire_type(known) == "struct":
            # A nullable struct has an extra byte.
            raise Contradiction(f"{path} v{version}: the release and the known facts disagree on whether this struct is nullable")
        notes.append(f"  {path} v{version}: nullability differs in the release (not changed)")


if __name__ == "__main__":
    main()
