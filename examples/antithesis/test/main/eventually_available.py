#!/usr/bin/env python3
"""Fails unless both servers respond after the faults."""

import sys

from helper_client import status

sys.exit(any(status("GET", host, "ready", attempts=300) != 200 for host in ["primary", "backup"]))
