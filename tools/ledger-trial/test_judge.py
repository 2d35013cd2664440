"""Tests `run judge` with a mock of kraftshark, which prints the file that it is given as a capture."""

import json
import subprocess
import tempfile
import unittest
from pathlib import Path

RUN = Path(__file__).resolve().with_name("run")
MOCK = '#!/bin/sh\n[ "$1 $2 $3" = "--json --table ledger" ] && cat "$4"\n'


def row(topic="my-orders", group=None, **counts):
    zeros = {"lost": 0, "duplicated": 0, "unknown": 0, "maybe_duplicated": 0}
    return {"partition": f"{topic}-0", "group": group, "sent": 50, **zeros, **counts}


class Judge(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.mock = self.folder / "kraftshark"
        self.mock.write_text(MOCK)
        self.mock.chmod(0o755)
        for seed in range(12):
            self.write_run(seed, client=[row(lost=1, duplicated=2), row(lost=2)])

    def write_run(self, seed, client, broker=(), lost=3, duplicated=2):
        folder = self.folder / f"seed-{seed:04}"
        folder.mkdir(exist_ok=True)
        truth = {
            "seed": seed, "topic": "my-orders", "topic_id": "AAAB", "fault": "kill",
            "settings": {"library": "java", "acks": 1}, "sent": 100, "lost": lost, "duplicated": duplicated,
        }
        (folder / "truth.json").write_text(json.dumps(truth))
        (folder / "client.pcap").write_text(json.dumps({"tables": {"ledger": client}}))
        (folder / "broker.pcap").write_text(json.dumps({"tables": {"ledger": broker}}))

    def judge(self):
        return subprocess.run([RUN, "judge", self.folder, "--kraftshark", self.mock], capture_output=True, text=True)

    def assert_fails_only(self, criterion):
        done = self.judge()
        failures = [line for line in done.stdout.splitlines() if line.startswith("FAIL")]
        self.assertEqual((done.returncode, len(failures)), (1, 1), done)
        self.assertIn(criterion, failures[0])

    def test_groups_and_other_topics_do_not_count(self):
        self.write_run(0, client=[row(lost=3, duplicated=2), row(group="billing", lost=9), row("other", lost=9)])
        self.assertEqual(self.judge().returncode, 0)

    def test_the_client_must_not_prove_too_much(self):
        self.write_run(0, client=[row(lost=3, duplicated=3)])
        self.assert_fails_only("proven count above")

    def test_a_broker_that_knows_only_the_topic_id_must_not_prove_too_much(self):
        self.write_run(0, client=[row(lost=3, duplicated=2)], broker=[row("AAAB", lost=4)])
        self.assert_fails_only("proven count above")

    def test_the_unknown_records_must_cover_the_losses(self):
        self.write_run(0, client=[row(unknown=2, maybe_duplicated=9)])
        self.assert_fails_only("proven + unknown")

    def test_the_possible_duplicates_must_cover_the_true_ones(self):
        self.write_run(0, client=[row(unknown=9, maybe_duplicated=1)])
        self.assert_fails_only("proven + unknown")

    def test_a_quarter_of_the_affected_runs_may_be_inexact(self):
        for seed in range(3):
            self.write_run(seed, client=[row(unknown=3, maybe_duplicated=2)])
        self.assertEqual(self.judge().returncode, 0)
        self.write_run(3, client=[row(unknown=3, maybe_duplicated=2)])
        self.assert_fails_only("8 of 12")

    def test_twelve_runs_must_lose_records(self):
        self.write_run(0, client=[row(duplicated=2)], lost=0)
        self.assert_fails_only("lose records")

    def test_six_runs_must_duplicate_records(self):
        for seed in range(7):
            self.write_run(seed, client=[row(lost=3)], duplicated=0)
        self.assert_fails_only("duplicate records")

    def test_a_missing_ledger_is_an_error(self):
        (self.folder / "seed-0000" / "client.pcap").write_text("{}")
        self.assertEqual(self.judge().returncode, 2)


if __name__ == "__main__":
    unittest.main()
