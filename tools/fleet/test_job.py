"""Tests the Spark job as users start it, also with two worker processes: test_job.py KRAFTSHARK"""
import gzip
import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
import unittest
from collections import Counter
from datetime import datetime
from pathlib import Path

import job

COMMAND = Path(sys.argv[1]).resolve()
ROOT = Path(__file__).resolve().parents[2]
RUN, VENV, CAPTURES = ROOT / "tools/fleet/run", ROOT / "target/fleet", ROOT / "captures"
DUPLICATE = CAPTURES / "faults/problem-duplicate-id.pcap"
ODD_NAMES = "-a b,c:d #1 100%20 [x]*{y}'\".pcap", "_hidden for Hadoop", "Jörg\n\x1b[31m.pcap", os.fsdecode(b"latin-\xff.pcap")

# Hadoop's own command, from the libraries of PySpark. It needs a core-site.xml beside it.
HADOOP = f"""#!/bin/sh
shift
exec java -cp "$(dirname "$0"):$(echo {shlex.quote(str(VENV))}/lib/python*/site-packages/pyspark/jars)/*" org.apache.hadoop.fs.FsShell "$@"
"""

READ_BACK = """
import sys
from pyspark.sql import SparkSession
spark = SparkSession.builder.master("local").config("spark.sql.session.timeZone", "UTC").getOrCreate()
options = {"ignoreNullFields": "false", "timestampFormat": "yyyy-MM-dd'T'HH:mm:ss.SSSSSSXXX"}
spark.read.parquet(sys.argv[1]).coalesce(1).write.options(**options).json(sys.argv[2])
"""


def script(path, text):
    path.write_text(text)
    path.chmod(0o755)
    return path


def report_of(capture):
    return json.loads(subprocess.run([COMMAND, "--json", capture], capture_output=True, check=True).stdout)


class InFolder(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.bin = self.folder / "bin"
        self.bin.mkdir()
        self.addCleanup(os.environ.update, PATH=os.environ["PATH"])
        os.environ["PATH"] = f"{self.bin}:{os.environ['PATH']}"

    def start(self, *arguments, status=0, **environment):
        run = subprocess.run([RUN, *arguments], cwd=self.folder, env=os.environ | environment, capture_output=True, text=True)
        self.assertEqual(run.returncode, status, run.stdout + run.stderr)
        return run


class WithoutSpark(InFolder):
    def error_of(self, file, command=COMMAND, timeout=60):
        (row,) = job.rows_of(os.fsencode(file), [command], timeout)
        self.assertNotIn("verdict", row)
        return row["error"]

    def test_a_crash_is_a_row(self):
        self.assertIn("signal 11", self.error_of(DUPLICATE, script(self.bin / "crash", "#!/bin/sh\nkill -SEGV $$")))

    def test_a_download_that_breaks_off_is_not_a_short_capture(self):
        script(self.bin / "hadoop", f"#!/bin/sh\nhead -c 9000 {shlex.quote(str(DUPLICATE))}; echo Could not obtain block >&2; exit 1")
        self.assertIn("Could not obtain block", self.error_of("hdfs://host/a.pcap"))

    def test_a_download_that_hangs_is_stopped(self):
        script(self.bin / "hadoop", "#!/bin/sh\nexec sleep 1000")
        self.assertIn("Timeout", self.error_of("hdfs://host/a.pcap", timeout=1))

    def test_hadoop_is_not_blamed_for_a_file_that_is_no_capture(self):
        script(self.bin / "hadoop", "#!/bin/sh\nexec yes")
        self.assertIn("not a capture", self.error_of("hdfs://host/a.txt"))

    def test_says_that_java_is_missing_or_old(self):
        self.assertIn("java is missing", self.start("x", status=2, JAVA_HOME=str(self.folder)).stderr)
        script(self.bin / "java", "#!/bin/sh\necho 'openjdk version \"21.0.2\" 2024-01-16' >&2")
        self.assertIn("java is too old", self.start("x", status=2, JAVA_HOME=str(self.folder)).stderr)


class WithSpark(InFolder):
    def test_the_example_of_the_page_is_true_and_does_not_overwrite(self):
        page = (ROOT / "docs/recipes.md").read_text()
        line, printed = re.search(r"```sh\ntools/fleet/run (.*)\n```\n\n```text\n([^`]*)```", page).groups()
        (self.folder / "captures").symlink_to(CAPTURES)
        (self.bin / "kraftshark").symlink_to(COMMAND)
        words = subprocess.check_output(["sh", "-c", f"printf '%s\\n' {line}"], cwd=self.folder, text=True).splitlines()

        self.assertEqual(self.start(*words).stdout, printed)

        written = sorted(self.folder.glob("*/*.parquet"))
        self.assertEqual(len(written), 1)
        self.assertIn("already exists", self.start(*words, status=1).stderr)
        self.assertEqual(sorted(self.folder.glob("*/*.parquet")), written)

    def test_the_executors_get_the_key_log(self):
        capture = (CAPTURES / "tls/late-start.pcapng").read_bytes()
        (self.folder / "keys").write_bytes(b"".join(re.findall(rb"(?:CLIENT|SERVER)_TRAFFIC_SECRET_0 .*\n", capture)))
        (self.folder / "bare.pcapng").write_bytes(capture.replace(b"KSLT", b"NONE"))
        printed = self.start("--command", COMMAND, "--keys", "keys", "--output", "table", "bare.pcapng").stdout
        self.assertIn("records_rejected", printed)

    def test_two_workers_read_good_and_bad_files(self):
        good, bad = self.make_fleet()
        (self.folder / "list").write_text("".join(f"{file}\n" for file in [*good, *bad] if not file.startswith(str(self.folder / "fleet"))))
        (self.folder / "events").mkdir()
        settings = ("spark.eventLog.enabled=true", f"spark.eventLog.dir={self.folder}/events", "spark.eventLog.compress=false",
                    "spark.cores.max=2", "spark.scheduler.minRegisteredResourcesRatio=1")

        said = self.start("--master", "local-cluster[2,1,1024]", "--command", COMMAND, "--timeout", "30", "--output", "table",
                          *(f"--conf={setting}" for setting in settings), "fleet", "@list").stdout

        self.assertRegex(said, rf"^Files: {len(good) + len(bad)} \(.*error: {len(bad)}\b")
        self.assertNotIn("\x1b", said)
        tasks = self.tasks_by_executor()
        self.assertEqual((len(tasks), tasks.total()), (2, len(good) + len(bad)), tasks)
        rows = self.read_back("table")
        self.assertEqual({row["verdict"] for row in rows}, {"problems", "warnings", "ok", "incomplete", None})
        for file, capture in good.items():
            name = os.fsencode(file).decode(errors="backslashreplace")
            self.assert_rows_tell([row for row in rows if row["file"] == name], report_of(capture))
        for file, why in bad.items():
            (row,) = (row for row in rows if row["file"] == file)
            self.assertIn(why, row["error"])

    def make_fleet(self):
        """The good files with the captures that they contain, and the bad ones with their errors."""
        fleet = self.folder / "fleet"
        (fleet / "deep").mkdir(parents=True)
        good = {shutil.copy(DUPLICATE, str(fleet / name)): DUPLICATE for name in ODD_NAMES}
        healthy, with_warning = CAPTURES / "healthy/v4-kafka-3.9.pcap", CAPTURES / "faults/clients-producer-per-record.pcap"
        good |= {str(capture): capture for capture in (healthy, with_warning, *CAPTURES.glob("*/clients-wrong-*.pcap"))}
        (fleet / "deep/packed.gz").write_bytes(gzip.compress(DUPLICATE.read_bytes()))
        (fleet / "cut.pcap").write_bytes((CAPTURES / "healthy/v4-kafka-3.9.pcap").read_bytes()[:-1])
        shutil.copy(DUPLICATE, self.folder / "a [1].pcap")
        script(self.bin / "hadoop", HADOOP)
        (self.bin / "core-site.xml").write_text("<configuration/>")
        good |= {f"{fleet}/deep/packed.gz": DUPLICATE, f"{fleet}/cut.pcap": fleet / "cut.pcap", f"file://{self.folder}/a [1].pcap": DUPLICATE}
        (fleet / "\x1b[2Jnotes.txt").write_text("This is not a capture, but it is long enough for one.")
        os.mkfifo(fleet / "hangs.pcap")
        return good, {f"{fleet}/\x1b[2Jnotes.txt": "not a capture", f"{fleet}/hangs.pcap": "Timeout", "/nowhere.pcap": "No such file",
                      "/proc/sys/vm/drop_caches": "Permission denied",  # even root may only write it
                      "file:///nowhere.pcap": "No such file"}

    def tasks_by_executor(self):
        """How many files each executor has read, by Spark's own log. They are the tasks of the first stage."""
        (log,) = (self.folder / "events").rglob("events_*")
        events = map(json.loads, log.read_text().splitlines())
        return Counter(it["Task Info"]["Executor ID"] for it in events if it["Event"] == "SparkListenerTaskEnd" and it["Stage ID"] == 0)

    def read_back(self, table):
        run = subprocess.run([VENV / "bin/python", "-c", READ_BACK, table, "json"], cwd=self.folder, capture_output=True, text=True)
        self.assertEqual(run.returncode, 0, run.stderr)
        (file,) = (self.folder / "json").glob("*.json")
        return [json.loads(line) for line in file.read_bytes().splitlines()]

    def assert_rows_tell(self, rows, report):
        def pick(entry, columns):
            return [datetime.fromisoformat(entry[name]) if kind == "timestamp" and entry[name] else entry[name]
                    for name, kind in columns.items()]

        problems = report["problems"] or [dict.fromkeys(job.PROBLEM_COLUMNS)]
        self.assertCountEqual([pick(row, job.PROBLEM_COLUMNS) for row in rows], [pick(problem, job.PROBLEM_COLUMNS) for problem in problems])
        for row in rows:
            self.assertEqual((row["error"], row["verdict"], row["not_read"]), (None, report["verdict"], report["not_read"]))
            self.assertEqual(pick(row, job.CAPTURE_COLUMNS), pick(report["capture"], job.CAPTURE_COLUMNS))


unittest.main(argv=[sys.argv[0], *sys.argv[2:]])
