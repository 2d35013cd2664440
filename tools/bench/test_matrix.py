"""Tests that the benchmark measures what it says, with tiny loads: tools/bench/run --test KRAFTSHARK"""

import json
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from matrix.framings import FRAMINGS
from matrix.loads import COMPRESSED, LOADS, Loads, key_log_of
from matrix.records import VALUE_KINDS
from matrix.rows import ROWS

KRAFTSHARK = Path(sys.argv.pop(1)).resolve()
SCHEMAS = Path(__file__).with_name("schemas")
SCALE = 0.001
# The records of each crafted load at this scale.
RECORDS = {
    **dict.fromkeys([*VALUE_KINDS, *COMPRESSED, *FRAMINGS, "avro-ids", "protobuf-ids", "tls"], 400),
    **dict.fromkeys(["small", "few-json", "few-avro", "few-protobuf", "few-binary", "huge"], 200),
    **dict.fromkeys(["gzip-singles", "zstd-singles"], 200),
    "large-value": 2,
    "wide": 0,
    "partitions": 2000,
    "groups": 100,
    "transit": 27_000,
    "large-fetch": 1000,
    "load-test": 800,
}


def kraftshark(*arguments):
    return subprocess.run([KRAFTSHARK, *arguments], capture_output=True, text=True).stdout


def with_keys(capture):
    return ["--keys", key_log_of(capture), capture] if key_log_of(capture).exists() else [capture]


def report_of(capture):
    return json.loads(kraftshark("--json", "--verify", *with_keys(capture)))


def records_of(capture):
    return [json.loads(line) for line in kraftshark("records", "--schemas", SCHEMAS, *with_keys(capture)).splitlines()]


class InFolder(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.loads = Loads(self.folder, scale=SCALE)


class TheLoads(InFolder):
    def test_crafted_loads_are_healthy_and_have_all_their_records(self):
        for name, count in RECORDS.items():
            with self.subTest(name):
                capture = self.loads.path(name)
                report = report_of(capture)
                self.assertGreater(report["capture"]["messages"], 0)
                self.assertEqual(report["problems"] + report["warnings"] + report["not_read"], [])
                self.assertEqual([record["status"] for record in records_of(capture)], ["ok"] * count)

    def test_compressed_loads_are_smaller_and_have_the_same_values(self):
        plain = self.loads.path("json")
        values = [record["payload"] for record in records_of(plain)]
        for name in COMPRESSED:
            with self.subTest(name):
                capture = self.loads.path(name)
                self.assertLess(capture.stat().st_size, plain.stat().st_size / 2)
                self.assertEqual([record["payload"] for record in records_of(capture)], values)

    def test_each_encoding_has_the_same_orders(self):
        def customers(name):
            return [record["payload_decoded"]["customer"] for record in records_of(self.loads.path(name))]

        expected = [json.loads(record["payload"])["customer"] for record in records_of(self.loads.path("json"))]
        self.assertIn("Köln", [customer["city"] for customer in expected])
        for name in ["json-schema", "avro", "protobuf", *FRAMINGS.keys() - {"container"}]:
            with self.subTest(name):
                self.assertEqual(customers(name), expected)
        containers = records_of(self.loads.path("container"))
        self.assertEqual([record["payload_decoded"][0]["customer"] for record in containers], expected)

    def test_the_registry_has_a_schema_for_each_record(self):
        for name in ["avro-ids", "protobuf-ids"]:
            lines = kraftshark("records", "--schemas", self.loads.path("registry"), self.loads.path(name)).splitlines()
            self.assertEqual(len({json.loads(line)["payload_type"] for line in lines}), RECORDS[name] // 2)

    def test_the_metadata_loads_have_their_records_and_partitions(self):
        log = Loads(self.folder, scale=0.03).path("metadata-log")
        types = [json.loads(line)["payload_type"] for line in kraftshark("records", log).splitlines()]
        self.assertEqual(len(types), 30_000)
        self.assertLessEqual({"PartitionRecord", "PartitionChangeRecord", "NoOpRecord"}, set(types))
        state = json.loads(kraftshark("--json", "--table", "all", self.loads.path("snapshot")))
        self.assertEqual(state["not_read"], [])
        self.assertEqual([row["state"] for row in state["tables"]["partitions"]], ["in sync"] * 100)
        self.assertEqual(sum(row["partition_count"] for row in state["tables"]["directories"]), 300)

    def test_the_seed_decides_the_content(self):
        def content(folder, seed):
            return Loads(self.folder / folder, seed, SCALE).path("json").read_bytes()

        self.assertEqual(content("first", 1), content("second", 1))
        self.assertNotEqual(content("first", 1), content("first", 2))

    def test_the_load_with_drops_lacks_a_packet_and_has_its_keys(self):
        complete, dropped = (report_of(self.loads.path(name))["capture"] for name in ["tls", "tls-dropped"])
        self.assertEqual(dropped["frames"], complete["frames"] - 1)
        self.assertGreater(dropped["messages_decrypted"], 0)

    def test_two_copies_of_a_recording_have_twice_its_messages(self):
        once, twice = (report_of(Loads(self.folder, scale=scale).path("crowd")) for scale in [1, 2])
        self.assertAlmostEqual(twice["capture"]["messages"] / once["capture"]["messages"], 2, delta=0.01)

    def test_rows_have_different_names_and_known_loads(self):
        self.assertEqual(len({row.name for row in ROWS}), len(ROWS))
        self.assertLessEqual({row.load for row in ROWS}, set(LOADS))


class TheTable(InFolder):
    def benchmark(self, *arguments, status):
        """The cells of the only row, by the titles of their columns."""
        options = ["--work", self.folder, "--scale", str(SCALE), "--rounds", "1", "--kraftshark", KRAFTSHARK]
        run = subprocess.run([sys.executable, "-m", "matrix", *options, *arguments], capture_output=True, text=True)
        self.assertEqual(run.returncode, status, run.stdout + run.stderr)
        titles, _, cells = (line[2:-2].split(" | ") for line in run.stdout.splitlines())
        return dict(zip(titles, cells, strict=True))

    def new_build(self, script):
        program = self.folder / "kraftshark"
        program.write_text(f"#!/bin/sh\n{script}\n")
        program.chmod(0o755)
        return "--new", self.folder, "--no-peers"

    def test_a_row_has_its_output_and_its_peers(self):
        row = self.benchmark("^avro: records --schemas$", status=0)
        self.assertEqual(row["lines out"], str(RECORDS["avro"]))
        self.assertRegex(row["times the peer"], r"^[\d.]+ fastavro, [\d.]+ no schemas$")

    def test_a_missing_peer_is_named(self):
        self.assertIn("kafka-dump-log MISSING", self.benchmark("^json: records$", status=0)["times the peer"])

    def test_other_output_is_an_error(self):
        row = self.benchmark("^small: records$", *self.new_build(f'"{KRAFTSHARK}" "$@" | tail -n 1'), status=1)
        self.assertIn("OUTPUT DIFFERS", row["new: speed-up"])

    def test_the_random_names_of_extracts_are_no_difference(self):
        row = self.benchmark("^json: extract", *self.new_build(f'exec "{KRAFTSHARK}" "$@"'), status=0)
        self.assertRegex(row["new: speed-up"], r"^[\d.]+$")

    def test_a_program_that_fails_has_no_time(self):
        row = self.benchmark("^small: report", *self.new_build("echo broken >&2; exit 2"), status=1)
        self.assertEqual(row["new: s"], "FAILED (it exits with 2: broken)")


if __name__ == "__main__":
    unittest.main()
