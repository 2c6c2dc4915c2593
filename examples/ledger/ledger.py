"""A ledger on PostgreSQL. Money that is on hold cannot be transferred or held again."""

import os
from random import Random
from typing import Any

import psycopg
from splitbrain import Node, Op, Rejected

ACCOUNTS, OPENING_BALANCE = range(4), 20
READS = {"balance"}
State = tuple[tuple[int, int], ...]  # The available and the held amount of each account.


def generate(random: Random) -> tuple[str, Any]:
    (account, other), amount = random.sample(ACCOUNTS, 2), random.randint(1, 9)
    f = random.choice(["transfer", "transfer", "hold", "release", "balance", "balance"])
    return f, {"transfer": [account, other, amount], "balance": account}.get(f, [account, amount])


def final() -> list[tuple[str, int]]:
    return [("balance", account) for account in ACCOUNTS]


def entries(op: Op) -> list[tuple[int, int, int]]:
    """What an update adds to the available and the held amount of each account."""
    account, amount = op.value[0], op.value[-1]
    if op.f == "transfer":
        return sorted([(account, -amount, 0), (op.value[1], amount, 0)])
    return [(account, -amount, amount) if op.f == "hold" else (account, amount, -amount)]


def initial() -> State:
    return tuple((OPENING_BALANCE, 0) for _ in ACCOUNTS)


def step(state: State, op: Op) -> tuple[State, Any]:
    if op.f == "balance":
        return state, state[op.value]
    after = list(state)
    for account, available, held in entries(op):
        after[account] = (state[account][0] + available, state[account][1] + held)
    return (state, False) if min(map(min, after)) < 0 else (tuple(after), True)


class Client:
    def __init__(self, node: Node) -> None:
        self.table = f"{node.prefix}accounts"
        self.db = psycopg.connect(host=node, port=node.port, user="postgres", autocommit=True, connect_timeout=2)

    def setup(self) -> None:
        self.db.execute(f"CREATE TABLE IF NOT EXISTS {self.table} (id int PRIMARY KEY, available int, held int)")
        for account in ACCOUNTS:
            self.db.execute(f"INSERT INTO {self.table} VALUES ({account}, {OPENING_BALANCE}, 0) ON CONFLICT DO NOTHING")

    def read(self, account: int, lock: str = "") -> Any:
        return self.db.execute(f"SELECT available, held FROM {self.table} WHERE id = {account} {lock}").fetchone()

    def invoke(self, op: Op) -> Any:
        if op.f == "balance":
            return self.read(op.value)
        with self.db.transaction():  # At the default level, read committed.
            rows = []
            try:
                for account, available, held in entries(op):
                    before = self.read(account, os.environ["LOCK"])
                    rows.append((before[0] + available, before[1] + held, account))
            except psycopg.OperationalError as error:
                raise Rejected(error) from error
            if min(min(row[:2]) for row in rows) < 0:
                return False
            self.db.cursor().executemany(f"UPDATE {self.table} SET available = %s, held = %s WHERE id = %s", rows)
        return True
