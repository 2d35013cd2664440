"""Reads many captures with kraftshark on Spark, and writes their problems as Parquet.

The table has a row for each problem, and one for each file that has none or cannot be read. docs/recipes.md explains it.
"""
# PySpark is imported where it is used, so that --help works before it is installed.
import argparse
import contextlib
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
from datetime import datetime

COMMAND = "kraftshark"
KEY_LOG = "kraftshark.keys"
PASSED_ON = "--port", "--controller-port", "--session-timeout"
REPORT_FORMAT = 4
CAPTURES_IN_A_PARQUET_FILE = 10_000
SUMMARY_LINES = 5

# The columns and their types. Those of a capture and of a problem are keys of the report (docs/reference/output.md).
FILE_COLUMNS = {"file": "string not null", "host": "string not null", "error": "string", "verdict": "string",
                "not_read": "array<struct<reason: string, text: string, remedy: string, count: long>>"}
CAPTURE_COLUMNS = {"start": "timestamp", "end": "timestamp", "frames": "long", "messages": "long"}
PROBLEM_COLUMNS = {"rule": "string", "severity": "string", "certainty": "string", "text": "string",
                   "cause": "struct<text: string, statement: string, certainty: string>",
                   "remedy": "string", "who": "array<string>", "count": "long",
                   "first_frame": "long", "last_frame": "long", "first_time": "timestamp", "last_time": "timestamp", "filter": "string"}
SCHEMA = ", ".join(f"`{name}` {kind}" for name, kind in (FILE_COLUMNS | CAPTURE_COLUMNS | PROBLEM_COLUMNS).items())


class BadFile(Exception):
    """Why a file has no report."""


def is_url(path):
    """Whether only Hadoop can read this path, such as hdfs://... or s3a://..."""
    return re.match(r"[a-z][a-z0-9+.-]*://", path) is not None


# --- On the executors ------------------------------------------------------------------------------------------------


def rows_of(file, command, timeout):
    """The rows of one file. Its name is bytes, because it may not be UTF-8."""
    row = {"file": as_text(file), "host": socket.gethostname()}
    try:
        report = report_of(file, command, timeout)
    except BadFile as error:
        return [row | {"error": str(error)}]
    row |= {"verdict": report["verdict"], "not_read": report["not_read"]} | cells(report["capture"], CAPTURE_COLUMNS)
    return [row | cells(problem, PROBLEM_COLUMNS) for problem in report["problems"]] or [row]


def cells(entry, columns):
    """The values of these columns in an object of the report."""
    return {name: datetime.fromisoformat(entry[name]) if kind == "timestamp" and entry[name] else entry[name]
            for name, kind in columns.items()}


def report_of(file, command, timeout):
    """What kraftshark says. If it cannot be started at all, that is not the fault of the file, and the job fails."""
    with source_of(file) as (argument, stream):
        try:
            run = subprocess.run([*command, "--json", "--threads=1", argument], stdin=stream, capture_output=True,
                                 timeout=timeout)
        except subprocess.TimeoutExpired:
            raise BadFile(f"Timeout: not read within {timeout} s") from None
        if run.returncode < 0:
            raise BadFile(f"{COMMAND} was ended by signal {-run.returncode} ({signal.strsignal(-run.returncode)})")
        if run.returncode > 0:
            raise BadFile(as_text(run.stderr).strip() or f"{COMMAND} failed with status {run.returncode}")
    report = json.loads(run.stdout)
    if report["format"] != REPORT_FORMAT:
        raise ValueError(f"This job reads reports of format {REPORT_FORMAT}, but {COMMAND} writes {report['format']}")
    return report


@contextlib.contextmanager
def source_of(file):
    """The argument and the standard input with which kraftshark reads a file. No file is copied or kept in memory."""
    if not is_url(as_text(file)):
        yield file, subprocess.DEVNULL
        return
    if not shutil.which("hadoop"):
        raise BadFile("A URL is read with the command hadoop, which is not in the PATH of this executor")
    literal = re.sub(rb"[][*?{}\\]", rb"\\\g<0>", file)  # hadoop expands patterns
    with tempfile.TemporaryFile() as said:
        hadoop = subprocess.Popen(["hadoop", "fs", "-cat", literal], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=said)
        try:
            yield "-", hadoop.stdout
        finally:
            # If hadoop has failed, kraftshark has seen too early an end, and what it says is not about the file.
            if has_failed(hadoop):
                said.seek(0)
                lines = [line for line in as_text(said.read()).splitlines() if not line.startswith("\t")]  # without Java's stack
                raise BadFile(f"hadoop failed with status {hadoop.returncode}: {' '.join(lines[-3:])}")


def has_failed(writer):
    """Whether a process has ended its output with an error. One that still has something to write is stopped."""
    with writer:
        os.set_blocking(writer.stdout.fileno(), False)
        if writer.stdout.read(1) == b"":
            with contextlib.suppress(subprocess.TimeoutExpired):
                return writer.wait(timeout=60) != 0
        writer.kill()
        return False


def as_text(raw):
    """Bytes that are not UTF-8 become escapes such as \\xff: Parquet has only UTF-8."""
    return raw.decode(errors="backslashreplace")


# --- On the driver ---------------------------------------------------------------------------------------------------


def parse_arguments():
    """The command line."""
    parser = argparse.ArgumentParser(prog="tools/fleet/run", description=__doc__, fromfile_prefix_chars="@", allow_abbrev=False)
    add = parser.add_argument
    add("captures", nargs="+", metavar="CAPTURE",
        help="a file, a folder with all files below it, or the URL of a file (hdfs://, s3a://). @LIST reads them from a file, one a line")
    add("--output", required=True, metavar="FOLDER", help="the new folder or URL for the Parquet files. It must not exist")
    add("--master", metavar="URL", help="the Spark cluster, such as spark://HOST:7077 or yarn (default: all cores of this machine)")
    add("--command", metavar="FILE", default=shutil.which(COMMAND), help=f"the {COMMAND} to send to the executors (default: that in PATH)")
    add("--timeout", metavar="SECONDS", type=int, default=3600, help="the time after which a file is given up (default: %(default)s)")
    add("--conf", metavar="KEY=VALUE", action="append", default=[], help="a setting of Spark; may be repeated")
    add("--keys", metavar="KEYLOG", help="a TLS key log for all captures. It is sent to the executors")
    for option in PASSED_ON:
        add(option, dest=option, metavar="VALUE", help=f"as in {COMMAND}")
    arguments = parser.parse_args()
    if not arguments.command or not os.path.isfile(arguments.command):
        parser.error(f"{arguments.command or COMMAND} was not found. Install {COMMAND} with ./install.sh, or name its file with --command")
    if arguments.keys and not os.path.isfile(arguments.keys):
        parser.error(f"The key log {arguments.keys} was not found")
    if not all("=" in setting for setting in arguments.conf):
        parser.error("--conf needs KEY=VALUE")
    return arguments


def files_of(captures):
    """All files, each once. What is missing or cannot be listed counts as a file, so that it gets a row with its error."""
    files = set()
    for capture in filter(None, captures):
        if is_url(capture):
            files.add(capture)
        elif os.path.isdir(capture):
            for folder, _, names in os.walk(os.path.abspath(capture), onerror=lambda error: files.add(error.filename)):
                files.update(os.path.join(folder, name) for name in names)
        else:
            files.add(os.path.abspath(capture))
    return sorted(map(os.fsencode, files))


def start_spark(arguments):
    """The session. Timestamps are written in Parquet's standard type, not in Spark's old one."""
    from pyspark.sql import SparkSession
    settings = {"spark.app.name": COMMAND, "spark.log.level": "ERROR", "spark.ui.showConsoleProgress": sys.stderr.isatty(),
                "spark.sql.parquet.outputTimestampType": "TIMESTAMP_MICROS"}
    if arguments.master:
        settings["spark.master"] = arguments.master
    return SparkSession.builder.config(map=settings | dict(setting.split("=", 1) for setting in arguments.conf)).getOrCreate()


def exists(spark, url):
    """Spark refuses to overwrite, too, but only after all the work."""
    path = spark._jvm.org.apache.hadoop.fs.Path(url)
    return path.getFileSystem(spark._jsc.hadoopConfiguration()).exists(path)


def table_of(spark, files, arguments):
    """The rows of all files. Each file is a task, so a large one does not hold up others."""
    from pyspark import SparkFiles
    options = [f"{option}={vars(arguments)[option]}" for option in PASSED_ON if vars(arguments)[option]]
    timeout = arguments.timeout
    has_keys = bool(arguments.keys)

    def rows_on_executor(file):
        keys = ["--keys", SparkFiles.get(KEY_LOG)] if has_keys else []
        return rows_of(file, [SparkFiles.get(COMMAND), *options, *keys], timeout)

    rows = spark.sparkContext.parallelize(files, len(files)).flatMap(rows_on_executor)
    # Without this shuffle, each task would write a tiny file.
    return spark.createDataFrame(rows, SCHEMA).repartition(1 + len(files) // CAPTURES_IN_A_PARQUET_FILE)


def summarize(table):
    """Prints how many files have each verdict, the most common problems, and the first errors."""
    def files_by(column):
        counts = table.selectExpr("file", f"{column} AS name").dropna().distinct().groupBy("name").count().collect()
        return sorted(counts, key=lambda row: (-row["count"], row["name"]))

    verdicts = files_by("coalesce(verdict, 'error')")
    print(f"Files: {sum(count for _, count in verdicts)} ({', '.join(f'{name}: {count}' for name, count in verdicts)})")
    if rules := files_by("rule")[:SUMMARY_LINES]:
        print("Most common problems, by files:", *(f"{count:7}  {name}" for name, count in rules), sep="\n")
    if errors := table.where("error IS NOT NULL").orderBy("file").select("file", "error").take(SUMMARY_LINES):
        print("First errors:", *(printable(f"  {error}" if file in error else f"  {file}: {error}") for file, error in errors), sep="\n")


def printable(text):
    """The name of a file must not send escapes to the terminal."""
    return "".join(letter if letter.isprintable() else ascii(letter)[1:-1] for letter in text)


def main():
    """Runs the job. Bad files and problems are results: the exit status is 0 with them, too."""
    arguments = parse_arguments()
    files = files_of(arguments.captures)
    if not files:
        sys.exit(f"error: There are no files in {' '.join(arguments.captures)}")
    output = arguments.output if is_url(arguments.output) else f"file://{os.path.abspath(arguments.output)}"
    with tempfile.TemporaryDirectory() as folder, start_spark(arguments) as spark:
        if exists(spark, output):
            sys.exit(f"error: {arguments.output} already exists. Remove it, or name another --output")
        # The executors find the file by its name.
        spark.sparkContext.addFile(shutil.copy(arguments.command, os.path.join(folder, COMMAND)))
        if arguments.keys:
            spark.sparkContext.addFile(shutil.copy(arguments.keys, os.path.join(folder, KEY_LOG)))
        table = table_of(spark, files, arguments).cache()
        table.write.parquet(output)
        summarize(table)
    print(f"The table is in {arguments.output}")


if __name__ == "__main__":
    main()
