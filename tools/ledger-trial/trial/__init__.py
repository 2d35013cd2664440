"""A randomized trial of the ledger with real Kafka. See ../README.md."""


class TrialError(Exception):
    """A failure of the lab itself, after which a run has no truth or no verdict."""
