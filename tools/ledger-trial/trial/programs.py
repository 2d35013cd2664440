"""Fetches and builds Kafka and the producers."""

import json
import os
import shutil
import sys
from dataclasses import asdict
from pathlib import Path

import record  # type: ignore[import-not-found]

from .plan import Plan

KAFKA_VERSION = "4.4.0"
SOURCES = Path(__file__).resolve().parent.parent
CLIENTS = SOURCES / "clients"
BUILD = SOURCES.parent.parent / "target" / "ledger-trial"
JVM_OPTIONS = "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData -Djava.net.preferIPv4Stack=true"


class Programs:
    """The commands that start Kafka and the producers. Creating it needs the internet, unless all is cached."""

    def __init__(self) -> None:
        record.check_java()
        record.tool("dumpcap", record.WIRESHARK_TOOLS)
        record.tool("ip", "install iproute2")
        os.environ["JAVA_TOOL_OPTIONS"] = JVM_OPTIONS
        os.environ["NODE_PATH"] = str(BUILD / "node_modules")
        self.classpath = build_java()
        build_go()
        install_kafkajs()

    def java(self, main_class: str, *arguments: str) -> list[str]:
        logging = f"-Dlog4j2.configurationFile={SOURCES / 'log4j2.properties'}"
        return [record.java_tool("java"), record.HEAP, logging, "-cp", self.classpath, main_class, *arguments]

    def producer(self, plan: Plan, servers: str) -> list[str]:
        arguments = [servers, plan.topic, json.dumps(asdict(plan.settings))]
        match plan.settings.library:
            case "java":
                return self.java("JavaProducer", *arguments)
            case "kafkajs":
                return ["node", str(CLIENTS / "producer.js"), *arguments]
            case "sarama" | "franz-go":
                return [str(BUILD / "go-producer"), *arguments]
            case _:
                return [sys.executable, str(CLIENTS / "producer.py"), *arguments]


def build_java() -> str:
    """Returns a class path with Kafka and our Java programs."""
    _, kafka = record.Releases([], BUILD).get(KAFKA_VERSION)
    sources = [record.JAVA / "Tools.java", SOURCES / "Operator.java", CLIENTS / "JavaProducer.java"]
    record.run([record.java_tool("javac"), "-d", BUILD / "classes", "-cp", kafka, *sources], "compiling Java")
    return f"{BUILD / 'classes'}{os.pathsep}{kafka}"


def build_go() -> None:
    go = record.tool("go", "install Go 1.27")
    build = [go, "build", "-C", CLIENTS / "go", "-buildvcs=false", "-o", BUILD / "go-producer"]
    record.run(["env", "CGO_ENABLED=0", *build], "compiling Go")


def install_kafkajs() -> None:
    npm = record.tool("npm", "install Node.js 26")
    shutil.copy(CLIENTS / "package.json", BUILD)
    record.run([npm, "install", "--prefix", BUILD, "--no-audit", "--no-fund"], "installing KafkaJS")
