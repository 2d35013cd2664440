#!/usr/bin/env python3
"""Tests of update.py with made-up releases: python3 tools/schema/test_update.py"""
import json, os, subprocess, sys, tempfile, unittest, zipfile

PROGRAM = os.path.join(os.path.dirname(os.path.abspath(__file__)), "update.py")
FACTS = os.path.join(os.path.dirname(PROGRAM), "../../crates/kraft-protocol/src/schema/messages.json")


def field(name, type_, versions, **more):
    return {"name": name, "type": type_, "versions": versions, **more}


def request(versions, *fields, name="PingRequest", key=0, **more):
    return {"apiKey": key, "type": "request", "name": name, "listeners": ["broker"], "validVersions": versions,
            "flexibleVersions": "2+", "fields": list(fields), **more}


FIRST = request("0-2", field("Name", "string", "0+", about="Who // asks."), field("Count", "int32", "1+"))
GROUP = "org/apache/kafka/coordinator/group"


def record(name, kind, versions, *fields, **more):
    return {"type": kind, "name": name, "validVersions": versions, "flexibleVersions": "none", "fields": list(fields), **more}


def coordinator_record(name, number, *value_fields):
    """A key and a value as Kafka defines them since 4.1."""
    return (record(f"{name}Key", "coordinator-key", "0", field("group", "string", "0"), apiKey=number),
            record(f"{name}Value", "coordinator-value", "0", *value_fields, apiKey=number))


def old_coordinator_record(name, number, *value_fields):
    """A key and a value as Kafka defined them up to 4.0."""
    return (record(f"{name}Key", "data", str(number), field("group", "string", str(number))),
            record(f"{name}Value", "data", "0", *value_fields))


class Update(unittest.TestCase):
    def setUp(self):
        self.folder = tempfile.TemporaryDirectory()
        self.facts = os.path.join(self.folder.name, "facts.json")
        with open(self.facts, "w", encoding="utf-8") as file:
            file.write("[]\n")
        self.release(FIRST)

    def tearDown(self):
        self.folder.cleanup()

    def release(self, *definitions, code=0, options=(), version=None, package=None):
        """Merges a release and returns the printed output."""
        jar = os.path.join(self.folder.name, "release.jar")
        with zipfile.ZipFile(jar, "w") as files:
            if version:
                files.writestr("kafka/kafka-version.properties", f"commitId=0\nversion={version}")
            for definition in definitions:
                text = "// A comment.\n" + json.dumps(definition, indent=1).replace("\n", " // and another\n", 1)
                files.writestr(f"common/message/{definition['name']}.json", text)
                if package:
                    files.writestr(f"{package}/generated/{definition['name']}.class", "")
        done = subprocess.run([sys.executable, PROGRAM, "--facts", self.facts, *options, jar], capture_output=True, text=True)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done.stdout + done.stderr

    def fields(self):
        with open(self.facts, encoding="utf-8") as file:
            message, = json.load(file)
        return message["versions"], message["fields"]

    def test_first_release(self):
        self.assertEqual(self.fields(), ("0-2", [field("Name", "string", "0+"), field("Count", "int32", "1+")]))

    def test_same_release_changes_nothing(self):
        self.assertIn("nothing new", self.release(FIRST))

    def test_new_version(self):
        newer = request("1-3", field("Name", "string", "0-2"), field("Id", "uuid", "3+"), field("Count", "int32", "1+", nullableVersions="3+"))
        printed = self.release(newer)
        self.assertIn("new v3 (known v0-2)", printed)
        self.assertIn("PingRequest.Name ends with v2", printed)
        want = [field("Name", "string", "0-2"), field("Id", "uuid", "3+"), field("Count", "int32", "1+", nullable="3+")]
        self.assertEqual(self.fields(), ("0-3", want))
        self.assertIn("nothing new", self.release(FIRST))
        self.assertEqual(self.fields(), ("0-3", want))

    def test_older_release_adds_what_was_dropped(self):
        self.release(request("3-4", field("Count", "int32", "3+"), field("Late", "bool", "4+")), code=0)
        # Version 3 and 4 have no name; the first release had one up to 2.
        self.assertEqual(self.fields()[1], [field("Name", "string", "0-2"), field("Count", "int32", "1+"), field("Late", "bool", "4+")])

    def test_dropped_api_stays(self):
        self.release({"apiKey": 0, "type": "request", "name": "PingRequest", "validVersions": "none"})
        self.assertEqual(self.fields()[0], "0-2")

    def test_lowest_version_that_any_release_of_kafka_4_accepts(self):
        def lowest_after(version, versions):
            self.release(request(versions, *FIRST["fields"]), version=version)
            with open(self.facts, encoding="utf-8") as file:
                return json.load(file)[0].get("lowestInKafka4")

        self.assertEqual(lowest_after("3.9.2", "0-2"), None)
        self.assertEqual(lowest_after("4.0.0", "2"), 2)
        self.assertEqual(lowest_after("4.0.1", "1-2"), 1)
        self.assertEqual(lowest_after("4.1.0", "2-3"), 1)
        self.assertEqual(lowest_after("3.9.2", "0-2"), 1)

    def test_tag_in_a_known_version(self):
        self.release(request("0-2", *FIRST["fields"], field("Extra", "int8", "2+", tag=0, taggedVersions="2+")))
        self.assertEqual(self.fields()[1][2], field("Extra", "int8", "2+", tag=0, tagged="2+"))
        self.assertIn("nothing new", self.release(FIRST))

    def test_names_stay(self):
        printed = self.release(request("0-3", field("Title", "string", "0+"), field("Count", "int32", "1+")))
        self.assertIn("PingRequest.Name: named Title in the release", printed)
        self.assertEqual([each["name"] for each in self.fields()[1]], ["Name", "Count"])

    def test_name_that_is_taken(self):
        printed = self.release(request("0-3", field("OldName", "string", "0-2"), field("Name", "int64", "3+"), field("Count", "int32", "1+")))
        self.assertIn("renamed to OldName", printed)
        want = [field("OldName", "string", "0-2"), field("Name", "int64", "3+"), field("Count", "int32", "1+")]
        self.assertEqual(self.fields()[1], want)

    def test_message_with_another_name(self):
        printed = self.release({**FIRST, "name": "PongRequest"})
        self.assertIn("PingRequest: named PongRequest in the release", printed)
        self.assertIn("nothing new", printed)

    def test_contradiction(self):
        for fields in ([field("Name", "string", "0+"), field("Count", "int64", "1+")],
                       [field("Count", "int32", "1+"), field("Name", "string", "0+")],
                       [field("Name", "string", "0+")]):
            self.assertIn("contradiction: PingRequest v", self.release(request("0-3", *fields), code=1))
            self.assertEqual(self.fields()[0], "0-2")
        unstable = request("0-2", field("Name", "string", "0+"), latestVersionUnstable=True)
        self.assertIn("skipped", self.release(unstable))

    def test_versions_with_a_gap(self):
        self.assertIn("are missing", self.release(request("4-5", field("Name", "string", "0+")), code=1))

    def test_unknown_word(self):
        self.assertIn("unknown key encrypted", self.release(request("0-2", field("Name", "string", "0+", encrypted=True)), code=1))

    def test_header_versions(self):
        self.release(request("0-2", field("Name", "string", "0+"), field("Count", "int32", "1+"), headerVersions={"0+": "1"}))
        self.assertEqual(self.fields()[0], "0-2")
        fields = FIRST["fields"]
        self.release(request("0-3", *fields, headerVersions={"0-1": "1", "2": "2", "3+": "3"}))
        self.assertIn("nothing new", self.release(FIRST))
        with open(self.facts, encoding="utf-8") as file:
            self.assertEqual(json.load(file)[0]["headerV3"], "3+")
        earlier = request("0-3", *fields, headerVersions={"0-1": "1", "2+": "3"})
        self.assertIn("PingRequest has header v3 in v2+", self.release(earlier))
        self.assertIn("nothing new", self.release(earlier))
        later = request("0-4", *fields, headerVersions={"0-1": "1", "2": "2", "3": "3", "4+": "4"})
        self.assertIn("v4+: unknown header version 4", self.release(later, code=1))

    def test_shared_structs(self):
        struct = {"name": "Place", "versions": "0+", "fields": [field("Town", "string", "0+")]}
        self.release(request("0", field("Places", "[]Place", "0+"), name="GoRequest", key=1, commonStructs=[struct]))
        with open(self.facts, encoding="utf-8") as file:
            go = json.load(file)[1]
        self.assertEqual(go["fields"], [field("Places", "[]Place", "0+", fields=[field("Town", "string", "0+")])])

    def records(self):
        with open(self.facts, encoding="utf-8") as file:
            return [message for message in json.load(file) if "topic" in message]

    def test_each_internal_topic_has_its_own_numbers(self):
        self.release(*coordinator_record("Commit", 0), package=GROUP)
        self.release(*coordinator_record("Snapshot", 0), package="org/apache/kafka/coordinator/share")
        keys = [(each["name"], each["topic"]) for each in self.records() if each["type"] == "coordinator-key"]
        self.assertEqual(keys, [("CommitKey", "__consumer_offsets"), ("SnapshotKey", "__share_group_state")])
        self.assertIn("TOPICS", self.release(*coordinator_record("Other", 0), package="org/apache/kafka/other", code=1))

    def test_old_form_of_a_coordinator_record(self):
        offset = field("offset", "int64", "0+")
        self.release(*old_coordinator_record("Commit", 2, offset), package="kafka/internals")
        key, value = self.records()
        self.assertEqual((key["apiKey"], key["versions"], key["fields"]), (2, "0", [field("Group", "string", "0")]))
        self.assertEqual((value["apiKey"], value["fields"]), (2, [field("Offset", "int64", "0+")]))
        self.assertIn("nothing new", self.release(*coordinator_record("Commit", 2, offset), package=GROUP))

    def test_record_in_early_access(self):
        for name, number, code in ("ShareGroupMetadata", 11, 0), ("GroupMetadata", 2, 1):
            self.release(*coordinator_record(name, number, field("Epoch", "int32", "0+")), package=GROUP)
            older = old_coordinator_record(name, number, field("Epoch", "int16", "0+"))
            self.assertIn("contradiction" if code else "skipped", self.release(*older, package=GROUP, code=code))

    def test_tag_without_versions(self):
        self.release(request("0-2", *FIRST["fields"], {"name": "Extra", "type": "int8", "tag": 0, "taggedVersions": "2+"}))
        self.assertEqual(self.fields()[1][2], field("Extra", "int8", "2+", tag=0, tagged="2+"))

    def test_check_writes_nothing(self):
        self.release(request("0-3", *FIRST["fields"]), code=2, options=["--check"])
        self.assertEqual(self.fields()[0], "0-2")

    def test_the_facts_are_written_as_they_are(self):
        sys.dont_write_bytecode = True
        sys.path.insert(0, os.path.dirname(PROGRAM))
        import update
        copy = os.path.join(self.folder.name, "copy.json")
        update.write_facts(copy, update.read_facts(FACTS))
        with open(copy, "rb") as ours, open(FACTS, "rb") as theirs:
            self.assertEqual(ours.read(), theirs.read())


if __name__ == "__main__":
    unittest.main()
