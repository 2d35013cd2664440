"""Records producers during faults of a real Kafka cluster, and compares kraftshark's ledger with what happened."""

import argparse
import signal
import sys
from pathlib import Path

from . import TrialError
from .judge import judge


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="tools/ledger-trial/run", description=__doc__)
    commands = parser.add_subparsers(dest="command", required=True)
    recording = commands.add_parser("record", help="record two captures and the truth for each seed (needs root)")
    recording.add_argument("seeds", metavar="SEED", type=int, nargs="+")
    recording.add_argument("--out", metavar="DIR", type=Path, required=True, help="seeds that it has are skipped")
    recording.add_argument("--jobs", type=int, default=5, choices=range(1, 17), metavar="N",
                           help="how many seeds may share one fault (default: %(default)s)")
    judging = commands.add_parser("judge", help="compare the ledger with the truth of each run")
    judging.add_argument("folder", metavar="DIR", type=Path)
    judging.add_argument("--kraftshark", metavar="PATH", required=True)
    return parser.parse_args()


def main() -> int:
    arguments = parse_arguments()
    # SIGTERM has to stop the brokers, too.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        if arguments.command == "judge":
            return 0 if judge(arguments.folder, arguments.kraftshark) else 1
        # Imported here, so that judging needs no packages.
        from .runs import record_seeds

        record_seeds(arguments.seeds, arguments.out.resolve(), arguments.jobs)
    except (TrialError, OSError) as error:
        print(f"error: {error}", file=sys.stderr)
        return 2
    return 0


sys.exit(main())
