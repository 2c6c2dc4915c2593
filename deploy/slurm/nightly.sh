#!/bin/sh
# A nightly campaign as a Slurm job array. The exit code is that of the gate. Start it on a login node, in a
# checkout that nothing else uses, for example from cron:
#
#   17 1 * * * cd ~/my-system && flock -n .git/nightly sh -c 'git pull -q && sh deploy/slurm/nightly.sh'
#
# The compute nodes need `splitbrain`, the checkout and NIGHTS at the same paths, on a file system that supports locks.
set -eu

NIGHT=$(date -u +%F.%H%M)
BUILD_LABEL=$(git rev-parse HEAD)
export NIGHTS="${NIGHTS:-$HOME/nights}" NIGHT BUILD_LABEL

# Plan first, so that the dashboard does not show the previous result after a failed build.
sh deploy/campaign.sh plan
make # Replace this with your build command.

# CPU contention distorts results, so the nodes are exclusive. SIGTERM before the time limit stops a shard cleanly.
# A task fails for any finding, including a known one, so only the report decides the result.
sbatch --wait --job-name=splitbrain --array="1-${SHARDS:-8}" \
    --output="$NIGHTS/$NIGHT/shard-%a.log" --open-mode=append \
    --cpus-per-task=2 --mem=2G --exclusive=user --time=07:30:00 --signal=B:TERM@120 --requeue \
    deploy/campaign.sh run || true

sh deploy/campaign.sh report
