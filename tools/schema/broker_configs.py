#!/usr/bin/env python3
"""Writes crates/kraft-protocol/src/schema/broker_configs.txt: the broker configs that Kafka defines with another type than PASSWORD.

usage: broker_configs.py

The plugin shows the value of a broker config only if its name is in that file. The program needs Maven and JDK 25 or newer.
It asks each release in RELEASES for its definitions. A name that is a password in any of them is left out.
"""
import subprocess
import sys
import tempfile
from pathlib import Path

RELEASES = "3.3.2 3.4.1 3.5.2 3.6.2 3.7.2 3.8.1 3.9.2 4.0.1 4.1.1 4.2.1 4.3.0 4.4.0".split()
# One name from each of Kafka's two sets of definitions. If one is missing, BrokerConfigs.java needs another class.
EXPECTED = {"log.dirs", "leader.replication.throttled.rate"}

FOLDER = Path(__file__).resolve().parent
OUTPUT = FOLDER / "../../crates/kraft-protocol/src/schema/broker_configs.txt"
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
        if missing := EXPECTED - types.keys():
            sys.exit(f"Kafka {release}: the definition of {', '.join(sorted(missing))} was not found")
        print(f"Kafka {release}: {len(types)} configs", flush=True)
        names.update(types)
        passwords.update(name for name in types if types[name] == "PASSWORD")
    OUTPUT.write_text("".join(f"{name}\n" for name in sorted(names - passwords)))
    print(f"{len(names - passwords)} names written. Left out: {', '.join(sorted(passwords))}")


def config_types(release):
    """The type of each broker config of a release, by name."""
    command = ["java", "-cp", class_path(release), FOLDER / "BrokerConfigs.java"]
    output = subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout
    return dict(line.split() for line in output.splitlines())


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
