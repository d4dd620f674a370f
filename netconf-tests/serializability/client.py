"""The parts that the clients of all front ends share."""

import model
from model import Edit

PATIENCE_S = 120
PASSWORD = "password of the test"
# Other commits should fall between the edits of a candidate.
PAUSE_S = 0.003

# A busy machine can lose its leader at any time, so every run expects these errors.
TEMPORARY = {
    "in-use",
    "lock-denied",
    "quorate:conflict",
    "quorate:no-leader",
    "quorate:no-quorum",
    "quorate:not-confirmed",
    "quorate:not-ready",
}
PRECONDITIONS = {"data-exists", "data-missing", "missing-instance"}


class Refused(Exception):
    """The request has changed nothing."""


class Unmet(Refused):
    """A precondition of the request did not hold."""


class Unknown(Exception):
    """The request may have taken effect."""


class Client:
    """A connection to one front end of one member."""

    @staticmethod
    def plan(generator):
        """Returns the edits of a random request."""
        raise NotImplementedError

    @staticmethod
    def meaning(edit):
        """Returns the edits of the model. The front ends differ about missing parents."""
        return [edit]

    def send(self, edits):
        """Returns if the request is accepted. Raises OSError if the connection is lost."""
        raise NotImplementedError

    def close(self):
        self.connection.close()


def failure(tag, app_tag, message):
    """Returns the exception for an error of the agent."""
    text = f"{tag}, {app_tag}: {message}"
    if app_tag == "quorate:outcome-unknown":
        return Unknown(text)
    if {tag, app_tag} & TEMPORARY:
        return Refused(text)
    if {tag, app_tag} & PRECONDITIONS:
        return Unmet(text)

    return AssertionError(text)


def require_entries(path):
    """Returns the preconditions that all list entries in a path exist."""
    return [Edit("require", entry) for entry in model.entries_in(path)]
