#!/usr/bin/env python3
"""Writes keys to the primary, and looks for the acknowledged ones on the backup."""

import time

from antithesis.assertions import always, sometimes
from antithesis.random import get_random
from helper_client import status

for _ in range(20):
    key = str(get_random())
    written = status("PUT", "primary", key)
    sometimes(written is None, "The primary is unavailable", {})
    if written == 200 and (found := status("GET", "backup", key, attempts=100)):
        always(found == 200, "The backup has every acknowledged key", {"key": key})
    time.sleep(0.1)
