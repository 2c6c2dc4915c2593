#!/bin/sh
# A nightly campaign on Kubernetes. Start it in the root of your repository, from cron or a CI schedule. It needs
# podman, kubectl and a volume claim named splitbrain-nights. It exits with 1 if the gate fails.
#
# Usage: nightly.sh REPOSITORY, such as registry.example/my-system-tests
#        nightly.sh init, once before the first night, which creates the database
set -eu

night=$(date -u +%F.%H%M)
build=$(git rev-parse HEAD)
image=${1:?is missing; give the image repository, such as registry.example/my-system-tests}:$night

# Usage: job NAME IMAGE PODS COMMAND
# Runs job.yaml, waits for it to end, and returns whether it succeeded.
job() {
    name=splitbrain-$1-$(echo "$night" | tr . -)
    sed -e "s|JOB_NAME|$name|; s|JOB_IMAGE|$2|; s|JOB_PODS|$3|; s|JOB_COMMAND|$4|" \
        -e "s|JOB_NIGHT|$night|; s|JOB_BUILD|$build|" deploy/kubernetes/job.yaml | kubectl create -f - || exit
    # `kubectl wait` cannot wait for one of two conditions. The Job's deadline ends this loop.
    while state=$(kubectl get job "$name" -o 'jsonpath={.status.conditions[?(@.status=="True")].type}') || exit; do
        case $state in *Complete* | *Failed*) break ;; *) sleep 10 ;; esac
    done
    kubectl logs --selector "job-name=$name" --tail=100 || true
    case $state in *Failed*) return 1 ;; esac
}

if [ "$1" = init ]; then
    job init docker.io/library/busybox 1 'touch /nights/nights.sqlite'
    exit
fi

# If the image cannot be built, the previous night's result must not look current.
job clear docker.io/library/busybox 1 'rm -f /nights/campaign.html /nights/campaign.json /nights/junit.xml'
podman build -f deploy/kubernetes/Containerfile -t "$image" .
podman push "$image"

job plan "$image" 1 "env SHARDS=${SHARDS:-8} sh deploy/campaign.sh plan"
# A pod fails for any finding, including a known one, so only the report decides the result.
job run "$image" "${SHARDS:-8}" 'sh deploy/campaign.sh run' || true
job report "$image" 1 'sh deploy/campaign.sh report'
