"""A compare-and-set register, as a model for `check --model`."""

READS = {"read"}


def initial():
    return None


def partition(op):
    return op.key


def step(state, op):
    if op.f == "read":
        return state, state
    if op.f == "write":
        return op.value, op.value
    expected, new = op.value
    return (new, op.value) if state == expected else (state, "mismatch")
