#!/usr/bin/env python3
"""Writes the configs that Kafka defines with another type than PASSWORD, into crates/kraft-protocol/src/schema: those of brokers
to broker_configs.txt, and those of topics, groups and client metrics to other_configs.txt.

usage: broker_configs.py

The plugin shows the text of a config only if its name is in these files. The program needs Maven and JDK 25 or newer.
It asks each release in RELEASES for its definitions. A name that is a password in any of them is left out.
"""
import subprocess
import sys
import tempfile
from pathlib import Path

RELEASES = "3.3.2 3.4.1 3.5.2 3.6.2 3.7.2 3.8.1 3.9.2 4.0.1 4.1.1 4.2.1 4.3.0 4.4.0".split()
# One name from each of Kafka's sets of definitions, with the first release that has it. If one is missing, BrokerConfigs.java
# needs another class.
EXPECTED = {
    ("broker", "log.dirs"): "3.3",
    ("broker", "leader.replication.throttled.rate"): "3.3",
    ("other", "cleanup.policy"): "3.3",
    ("other", "interval.ms"): "3.7",
    ("other", "consumer.session.timeout.ms"): "4.0",
}

FOLDER = Path(__file__).resolve().parent
OUTPUT = FOLDER / "../../crates/kraft-protocol/src/schema"
POM = """\
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>schema</groupId><artifactId>schema</artifactId><version>1</version><packaging>pom</packaging>
  <dependencies>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka_2.13</artifactId><version>{release}</version></dependency>
  </dependencies>
</project>
"""


def main():
    names = set()
    passwords = set()
    for release in RELEASES:
        types = config_types(release)
        if missing := {key[1] for key, first in EXPECTED.items() if release >= first and key not in types}:
            sys.exit(f"Kafka {release}: the definition of {', '.join(sorted(missing))} was not found")
        print(f"Kafka {release}: {len(types)} configs", flush=True)
        names.update(types)
        passwords.update(name for (_, name), kind in types.items() if kind == "PASSWORD")
    of_brokers = {name for owner, name in names if owner == "broker"} - passwords
    of_others = {name for owner, name in names if owner == "other"} - passwords - of_brokers
    for file, plain in ("broker_configs.txt", of_brokers), ("other_configs.txt", of_others):
        (OUTPUT / file).write_text("".join(f"{name}\n" for name in sorted(plain)))
        print(f"{file}: {len(plain)} names")
    print(f"Left out: {', '.join(sorted(passwords))}")


def config_types(release):
    """The type of each config of a release, by its owner ("broker" or "other") and its name."""
    command = ["java", "-cp", class_path(release), FOLDER / "BrokerConfigs.java"]
    output = subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout
    return {(owner, name): kind for owner, name, kind in map(str.split, output.splitlines())}


def class_path(release):
    """Downloads the broker of a release with its dependencies, and returns their class path."""
    with tempfile.TemporaryDirectory() as folder:
        pom = Path(folder, "pom.xml")
        pom.write_text(POM.format(release=release))
        path = Path(folder, "classpath.txt")
        subprocess.run(["mvn", "-q", "-B", "-f", pom, "dependency:build-classpath", f"-Dmdep.outputFile={path}"], check=True)
        return path.read_text().strip()


if __name__ == "__main__":
    main()
