# Debian 12, which scripts/setup-systems expects, with the tools for `make demo`, `make test` and `make lint`.
FROM rust:1.100-bookworm
RUN apt-get update \
    && apt-get install -y --no-install-recommends iproute2 iptables procps python3-venv uidmap \
    && rm -rf /var/lib/apt/lists/* \
    && rustup component add clippy rustfmt
