"""Random sequences of steps. A step is the number of a session, an operation and its arguments."""

from reference import NODES, PERSIST_ID

STEPS = 40


def writes(random):
    names = random.sample(["a", "a", "w", *NODES], random.choice([1, 1, 1, 2]))
    return {name: random.choice(["1", "1", "2", "3", None]) for name in names}


def content(random):
    names = random.sample(NODES, random.randrange(4))
    return {name: random.choice("1123") for name in names}


def operation(random, setup):
    stores = ["running", "candidate", *["startup"] * setup.has_startup]
    copies = [("running", "candidate"), ("candidate", "running"), (content(random), "candidate")]
    if setup.has_startup:
        copies += [("running", "startup"), ("startup", "running"), ("startup", "candidate")]

    persist_id = random.choice([None, None, None, PERSIST_ID, PERSIST_ID, "wrong"])
    test_option = random.choice([None, None, "test-then-set", "set"])
    weighted = [
        (60, ("edit", "candidate", writes(random), test_option)),
        (12, ("edit", "running", writes(random), test_option)),
        (12, ("lock", random.choice(stores))),
        (10, ("unlock", random.choice(stores))),
        (6 * len(stores), ("copy", *random.choice(copies))),
        (6, ("validate",)),
        (5, ("discard",)),
        (16, ("commit", "plain")),
        (14, ("commit", "confirmed")),
        (4, ("commit", "persist")),
        (2, ("commit", "short")),
        (8, ("commit", random.choice(["plain", "confirmed", "persist"]), persist_id)),
        (18, ("cancel", random.choice([None, persist_id]))),
        (4, ("close",)),
        (3, ("kill", random.randrange(3))),
        (1, ("restart",)),
    ]
    return random.choices([it for _, it in weighted], [weight for weight, _ in weighted])[0]


def sequence(random, setup):
    """Returns the member of each session, and the steps."""
    places = [random.randrange(setup.members) for _ in range(3)]
    count = random.randint(1, 3)

    session, steps = 0, []
    for _ in range(STEPS):
        # A client usually sends several requests in a row.
        if random.random() < 0.3:
            session = random.randrange(count)
        steps.append((session, *operation(random, setup)))

    return places, steps
