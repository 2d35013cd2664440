#!/usr/bin/env python3
"""Adds the message definitions of a Kafka release to crates/kraft-protocol/src/schema/messages.json.

usage: update.py [--check] [--facts FILE] JAR...

The jars must be from the same release: kafka-clients contains requests, responses and other data, kafka-metadata the records of
the metadata log, and the jars of the three coordinators the records of the internal topics. docs/maintaining.md explains how to
get them.

The program adds versions that are not known yet. It keeps everything else: versions that the release has dropped, because older
brokers use them, and names, because users filter by them. It prints what is new, and other differences. If the release contradicts
a known version, the program writes nothing and exits with code 1.

For a release of Kafka 4, it also records the lowest version of each request that any such release accepts.
"""
import argparse, json, os, re, sys, zipfile

FACTS = os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../crates/kraft-protocol/src/schema/messages.json")
DEFINITION = re.compile(r"common/(message|metadata)/\w+\.json")
RELEASE_FILE = "kafka/kafka-version.properties"
# The internal topic of a record, by the package of its class. Kafka 3.3 to 3.8 have some of the classes in the broker's jar.
TOPICS = {"org/apache/kafka/coordinator/group/generated/{}.class": "__consumer_offsets",
          "org/apache/kafka/coordinator/transaction/generated/{}.class": "__transaction_state",
          "org/apache/kafka/coordinator/share/generated/{}.class": "__share_group_state",
          "kafka/internals/generated/{}.class": None}
# Before 4.1, these records were in early access or not in use yet. Kafka has changed some of them without a new version.
EARLY_ACCESS = ("ConsumerGroup", "Share")
COMMENT = re.compile(r'("(?:\\.|[^"\\])*")|//[^\n]*')
# The keys that are read from a definition, with our names for them, in our order.
OF_MESSAGE = {"type": "type", "name": "name", "apiKey": "apiKey", "validVersions": "versions", "flexibleVersions": "flexible",
              "listeners": "listeners", "latestVersionUnstable": "unstable"}
OF_FIELD = {"name": "name", "type": "type", "versions": "versions", "nullableVersions": "nullable", "tag": "tag",
            "taggedVersions": "tagged", "entityType": "entityType", "default": "default", "fields": "fields",
            "flexibleVersions": "flexible"}
# Known keys that are not needed. Any other key may change the encoding, so the program stops.
UNREAD = {"about", "mapKey", "ignorable", "zeroCopy", "commonStructs", "deprecatedVersions", "fields"}
LAST = 32767


class Contradiction(Exception):
    """The release and the known facts contradict each other."""


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("jars", metavar="JAR", nargs="+")
    parser.add_argument("--check", action="store_true", help="do not write; exit with code 2 if there are new definitions")
    parser.add_argument("--facts", metavar="FILE", default=FACTS, help="the file to update (default: messages.json beside this program)")
    arguments = parser.parse_args()
    facts = read_facts(arguments.facts)
    release = [message for jar in arguments.jars for message in definitions(jar)]
    if not release:
        sys.exit("these jars contain no message definitions")
    change_log, wrong = [], []
    merged = merge_all(facts, release, change_log, wrong)
    if 4 in map(major_version, arguments.jars):
        merged = with_lowest_versions(merged, release, change_log)
    print(*change_log, sep="\n", end="\n" if change_log else "")
    if wrong:
        print(*wrong, sep="\n", file=sys.stderr)
        sys.exit(1)
    is_new = merged != facts
    if is_new and not arguments.check:
        write_facts(arguments.facts, merged)
    print(f"{len(release)} definitions read, {'some are new' if is_new else 'nothing new'}")
    sys.exit(2 if is_new and arguments.check else 0)


def read_facts(path):
    with open(path, encoding="utf-8") as file:
        return json.load(file)


def write_facts(path, facts):
    """Writes one message per line, so that diffs are easy to read."""
    lines = ",\n".join(json.dumps(message, separators=(",", ":"), ensure_ascii=False) for message in facts)
    with open(path, "w", encoding="utf-8") as file:
        file.write(f"[\n{lines}\n]\n")


# Read Kafka's definitions.

def definitions(jar):
    with zipfile.ZipFile(jar) as files:
        paths = set(files.namelist())
        texts = [files.read(path).decode("utf-8") for path in sorted(paths) if DEFINITION.fullmatch(path)]
    messages = [message_of(json.loads(COMMENT.sub(lambda match: match[1] or "", text))) for text in texts]
    by_name = {message["name"]: message for message in messages}
    for message in messages:
        topic = topic_of(message, paths)
        yield coordinator_record(message, topic, by_name) if topic else message


def topic_of(message, paths):
    """The internal topic in which a message is a key or value, or None. `paths` are the files in its jar."""
    name = message["name"]
    for path, topic in TOPICS.items():
        if path.format(name) in paths:
            return topic or ("__transaction_state" if name.startswith("Transaction") else "__consumer_offsets")
    if message["type"].startswith("coordinator"):
        sys.exit(f"{name}: its topic is not known. Add the package of its class to TOPICS")
    return None


def coordinator_record(message, topic, by_name):
    """Converts the key or value of an internal topic to the form that Kafka has used since 4.1, and adds the topic."""
    name = message["name"]
    record = {"type": message["type"], "name": name, "topic": topic, "apiKey": message.get("apiKey"), "versions": message["versions"],
              "flexible": message["flexible"], "fields": capitalized(message["fields"])}
    if message["type"] != "data":
        return record

    # The type of the record was the version of its key. OffsetCommitKey had two, of which the first is now a type of its own.
    record["apiKey"] = span(by_name[re.sub("Value$", "Key", name)]["versions"])[1]
    record["type"] = "coordinator-key" if name.endswith("Key") else "coordinator-value"
    if name.endswith("Key"):
        record["versions"] = "0"
        record["fields"] = [{**field, "versions": "0"} for field in record["fields"]]
    if name.startswith(EARLY_ACCESS):
        record["unstable"] = True
    return record


def capitalized(fields):
    """The oldest records have names such as `protocolType`. Kafka's generator treats them like `ProtocolType`."""
    result = []
    for field in fields:
        name = field["name"]
        inner = capitalized(field["fields"]) if "fields" in field else None
        result.append(in_order({**field, "name": name[0].upper() + name[1:], "fields": inner}))
    return result


def major_version(jar):
    """The major version of the release, or None if the jar does not say. kafka-clients does."""
    with zipfile.ZipFile(jar) as files:
        if RELEASE_FILE not in files.namelist():
            return None
        return int(re.search(rb"^version=(\d+)", files.read(RELEASE_FILE), re.MULTILINE)[1])


def message_of(definition):
    check_words(definition, OF_MESSAGE, definition["name"])
    # Structs that are used in several places are repeated in each.
    shared = {struct["name"]: struct["fields"] for struct in definition.get("commonStructs", [])}
    message = {ours: definition[word] for word, ours in OF_MESSAGE.items() if word in definition}
    message.setdefault("flexible", "none")
    message["fields"] = [field_of(field, shared, message["name"]) for field in definition.get("fields", [])]
    return message


def field_of(definition, shared, place):
    place = f"{place}.{definition['name']}"
    check_words(definition, OF_FIELD, place)
    inner = definition.get("fields") or shared.get(definition["type"].removeprefix("[]"))
    field = {ours: definition[word] for word, ours in OF_FIELD.items() if word in definition}
    if "tag" in field:
        field["tag"] = int(field["tag"])
        field.setdefault("versions", field.get("tagged"))
    if inner:
        field["fields"] = [field_of(each, shared, place) for each in inner]
    return in_order(field)


def check_words(definition, known, place):
    for word in definition:
        if word not in known and word not in UNREAD:
            sys.exit(f"{place}: unknown key {word}")


def in_order(field):
    return {key: field[key] for key in OF_FIELD.values() if field.get(key) is not None}


# Versions.

def span(text):
    """The first and last version of `0+`, `1-3` or `2`. For `none`, the last one is less than the first."""
    if text in (None, "none"):
        return (0, -1)
    first, dash, last = text.partition("-")
    if first.endswith("+"):
        return (int(first[:-1]), LAST)
    return (int(first), int(last) if dash else int(first))


def has(text, version):
    first, last = span(text)
    return first <= version <= last


class Ranges:
    """The known versions of a message, and those in the release."""

    def __init__(self, known, released):
        self.known, self.released = span(known), span(released)
        known, released = (set(range(first, last + 1)) for first, last in (self.known, self.released))
        self.both, self.new, self.all = sorted(known & released), sorted(released - known), sorted(known | released)
        self.is_newer = self.released[1] > self.known[1]

    def text(self, place, known, released):
        """Combines two ranges: `known` applies to known versions, `released` to new ones. None if no version is left."""
        first, last = self.all[0], self.all[-1]
        versions = [each for each in self.all if has(released if each in self.new else known, each)]
        if not versions:
            return None
        if versions != list(range(versions[0], versions[-1] + 1)):
            raise Contradiction(f"{place}: versions {versions} have a gap")
        oldest = known if self.known[0] <= self.released[0] and self.known[1] >= 0 else released
        newest = released if self.is_newer else known
        begin = span(oldest)[0] if versions[0] == first else versions[0]
        if versions[-1] == last and span(newest)[1] == LAST:
            return f"{begin}+"
        return texted(begin, versions[-1])


    def tagged(self, text):
        """The versions of a tagged field in the release. The range is open (`3+`) unless newer versions are known."""
        first, last = span(text)
        last = min(last, self.released[1])
        is_open = last == self.released[1] >= self.known[1] and span(text)[1] == LAST
        return None if first > last else f"{first}+" if is_open else texted(first, last)


def texted(first, last):
    return str(first) if first == last else f"{first}-{last}"


# Merge the known facts with those of the release.

def merge_all(facts, release, change_log, wrong):
    merged = {identity(message): message for message in facts}
    # Unstable versions may still change. The flag of a request also applies to its response.
    unstable = {identity(message) for message in release if message.pop("unstable", False)}
    unstable |= {("response", topic, key) for kind, topic, key in unstable if kind == "request"}
    for message in release:
        name, known = message["name"], merged.get(identity(message))
        if span(message["versions"])[1] < 0:
            continue
        if known is None:
            merged[identity(message)] = message
            key = f", key {message['apiKey']}" if "apiKey" in message else ""
            change_log.append(f"{name}: new, v{message['versions']}{key}{unsure(message, unstable)}")
            continue
        if known["name"] != name:
            change_log.append(f"{known['name']}: named {name} in the release (name kept)")
        try:
            merged[identity(message)] = merge(known, message, change_log, unsure(message, unstable))
        except Contradiction as why:
            if unsure(message, unstable):
                change_log.append(f"skipped, because the newest version is unstable in the release: {why}")
            else:
                wrong.append(f"contradiction: {why}")
    return sorted(merged.values(), key=position)


def position(message):
    return message["type"], message.get("topic", ""), message.get("apiKey", -1), message["name"]


def with_lowest_versions(facts, release, change_log):
    """Records the lowest versions of a release of Kafka 4. A version counts as accepted if any such release accepts it."""
    accepted = {identity(message): span(message["versions"]) for message in release if message["type"] == "request"}
    result = []
    for message in facts:
        first, last = accepted.get(identity(message), span("none"))
        if first <= last and first < message.get("lowestInKafka4", LAST):
            if first > 0 or "lowestInKafka4" in message:
                change_log.append(f"{message['name']}: Kafka 4 accepts v{first} and higher")
            head = {key: value for key, value in message.items() if key != "fields"}
            message = {**head, "lowestInKafka4": first, "fields": message["fields"]}
        result.append(message)
    return result


def unsure(message, unstable):
    return "; its newest version is unstable" if identity(message) in unstable else ""


def identity(message):
    """Kafka sometimes changes names, but never keys. Each internal topic has its own numbers."""
    return message["type"], message.get("topic"), message.get("apiKey", message["name"])


def merge(known, released, change_log, remark=""):
    name = known["name"]
    ranges = Ranges(known["versions"], released["versions"])
    first, last, notes = ranges.all[0], ranges.all[-1], []
    if len(ranges.all) != last - first + 1:
        raise Contradiction(f"{name}: versions between v{known['versions']} and v{released['versions']} are missing")
    for version in ranges.both:
        if has(known["flexible"], version) != has(released["flexible"], version):
            raise Contradiction(f"{name} v{version}: the release and the known facts disagree on whether it is flexible")
    fields = merge_fields(known["fields"], released["fields"], ranges, name, notes)
    if not ranges.new:
        note_listeners(known, released, change_log)
        change_log.extend(notes if fields == known["fields"] else [f"{name}:", *notes])
        return {**known, "fields": fields}
    change_log.append(f"{name}: new v{', v'.join(map(str, ranges.new))} (known v{known['versions']}){remark}")
    change_log.extend(notes)
    message = {**(released if ranges.is_newer else known), "name": name}
    message["versions"] = texted(first, last)
    message["flexible"] = ranges.text(name, known["flexible"], released["flexible"]) or "none"
    if "lowestInKafka4" in known:
        message["lowestInKafka4"] = known["lowestInKafka4"]
    message["fields"] = fields
    return message


def note_listeners(known, released, change_log):
    """Listeners can change without a new version, and the jars do not show whether the release is newer. So only report it."""
    ours, theirs = set(known.get("listeners", [])), set(released.get("listeners", [])) - {"zkBroker"}
    if theirs - ours:
        change_log.append(f"{known['name']}: in the release, also supported by {', '.join(sorted(theirs - ours))} (not changed)")


def merge_fields(known, released, ranges, place, notes):
    """Merges the fields of a struct. Fields are matched by their position in versions that both sides have."""
    same = pairs(known, released, ranges, place, notes)
    merged = [field if index in same.values() else ended(field, ranges, place, notes) for index, field in enumerate(known)]
    before = -1
    for field in released:
        at = same.get(field["name"])
        if at is None:
            addition = addition_of(field, ranges, f"{place}.{field['name']}", notes)
            if addition:
                free_name(merged, field["name"], {index: name for name, index in same.items()}, place, notes)
                before += 1
                merged.insert(before, addition)
                same = {name: index + (index >= before) for name, index in same.items()}
            continue
        merged[at] = merge_field(merged[at], field, ranges, f"{place}.{merged[at]['name']}", notes)
        before = max(before, at)
    return merged


def free_name(fields, name, released, place, notes):
    """Renames a known field if the release gives its name to a new field."""
    for index, field in enumerate(fields):
        if field["name"] == name:
            fields[index] = {**field, "name": released[index]}
            notes.append(f"  {place}.{name} renamed to {fields[index]['name']}, because a new field has its name")


def ended(field, ranges, place, notes):
    """Processes a known field that the release does not have. If the release is newer, it has dropped the field."""
    place = f"{place}.{field['name']}"
    versions = ranges.text(place, field["versions"], "none")
    if not ranges.is_newer or "tag" in field or versions in (None, field["versions"]):
        return field
    notes.append(f"  {place} ends with v{span(versions)[1]}")
    nullable = ranges.text(place, field.get("nullable", "none"), "none")
    return in_order({**field, "versions": versions, "nullable": nullable})


def addition_of(field, ranges, place, notes):
    """Processes an unknown field. It is added to new versions only. A tagged field can also be added to known versions."""
    of = ranges.tagged if "tag" in field else lambda text: ranges.text(place, "none", text)
    versions = of(field["versions"])
    if versions is None:
        return None
    notes.append(f"  {place}: new, {field['type']}, v{versions}" + (f", tag {field['tag']}" if "tag" in field else ""))
    changed = {key: of(field[key]) for key in ("nullable", "tagged") if key in field}
    return in_order({**field, "versions": versions, **changed})


def pairs(known, released, ranges, place, notes):
    """Matches the fields of the release (by name) with the known ones (by index)."""
    same = {}
    for version in ranges.both:
        ours, our_tags = present(known, version)
        theirs, their_tags = present(released, version)
        if [kind(field) for field in ours] != [kind(field) for field in theirs]:
            raise Contradiction(f"{place} v{version}: known fields {shown(ours)}, but the release has {shown(theirs)}")
        tags = [(our_tags[tag], their_tags[tag]) for tag in our_tags if tag in their_tags]
        for ours, theirs in [*zip(ours, theirs), *tags]:
            index = known.index(ours)
            if same.setdefault(theirs["name"], index) != index:
                raise Contradiction(f"{place}.{theirs['name']} corresponds to {ours['name']} in v{version}, but to another field in an earlier version")
    for field in released:
        name = field["name"]
        if name in same:
            ours = known[same[name]]["name"]
            if ours != name:
                notes.append(f"  {place}.{ours}: named {name} in the release (name kept)")
        else:
            found = [index for index, ours in enumerate(known) if ours["name"] == name and index not in same.values()]
            same.update((name, index) for index in found)
    order = [same[field["name"]] for field in released if field["name"] in same and "tag" not in field]
    if order != sorted(order):
        raise Contradiction(f"{place}: the order of the fields is different in the release")
    return same


def present(fields, version):
    """The fields of a version: untagged ones in wire order, and tagged ones by tag."""
    here = [field for field in fields if has(field["versions"], version)]
    return [field for field in here if "tag" not in field], {field["tag"]: field for field in here if "tag" in field}


PLAIN = {"bool", "int8", "int16", "uint16", "int32", "uint32", "int64", "float64", "uuid", "string", "bytes", "records"}


def kind(field):
    """The type without the names of structs, which do not affect the encoding."""
    element = field["type"].removeprefix("[]")
    plain = element if element in PLAIN else "struct"
    return plain if element == field["type"] else f"[]{plain}"


def shown(fields):
    return ", ".join(f"{field['name']} {field['type']}" for field in fields)


def merge_field(known, released, ranges, place, notes):
    if kind(known) != kind(released) or known.get("tag") != released.get("tag") or known.get("flexible") != released.get("flexible"):
        raise Contradiction(f"{place}: known as {shown([known])}, but the release has {shown([released])}, or the tags differ")
    for version in ranges.both:
        if has(known["versions"], version) and has(known.get("nullable"), version) != has(released.get("nullable"), version):
            if kind(known) == "struct":
                # A nullable struct has an extra byte.
                raise Contradiction(f"{place} v{version}: the release and the known facts disagree on whether this struct is nullable")
            notes.append(f"  {place} v{version}: nullability differs in the release (not changed)")
    field = dict(known)
    for key in ("versions", "nullable", "tagged"):
        if key in known or key in released:
            field[key] = ranges.text(place, known.get(key, "none"), released.get(key, "none"))
    field["versions"] = field["versions"] or known["versions"]
    if ranges.is_newer:
        field.update((key, released[key]) for key in ("default", "entityType") if key in released)
        if span(field["versions"])[1] < span(known["versions"])[1]:
            notes.append(f"  {place} ends with v{span(field['versions'])[1]}")
    if "fields" in known:
        field["fields"] = merge_fields(known["fields"], released["fields"], ranges, place, notes)
    return in_order(field)


if __name__ == "__main__":
    main()
