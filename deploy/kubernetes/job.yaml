# The Indexed Job of each step of a nightly run. nightly.sh replaces the words that begin with JOB_.
#
# Each run creates namespaces as an unprivileged user, which requires three changes to the pod defaults:
#   seccompProfile   The default filter denies unshare(2) and mount(2).
#   procMount        The kernel refuses to mount a new /proc over a masked one. Unmasking it requires
#                    hostUsers: false, available in Kubernetes 1.33 and later.
#   AppArmor         On Ubuntu nodes, the default profile denies mounts.
# If pods cannot have user namespaces, use `privileged: true` instead, which gives the pod full access to its host.
# Disk faults need /dev/fuse from a device plugin or a privileged pod. nightly.toml shows a campaign without them.
apiVersion: batch/v1
kind: Job
metadata:
  name: JOB_NAME
spec:
  completionMode: Indexed
  completions: JOB_PODS
  parallelism: JOB_PODS
  activeDeadlineSeconds: 28800
  ttlSecondsAfterFinished: 259200
  # A pod is restarted after an eviction or exit code 4, which is a host failure or a crash of the tested system.
  # It runs only the unfinished units, so a restart cannot replace a finding with a pass.
  backoffLimitPerIndex: 2
  podFailurePolicy:
    rules:
      # Do not restart after a violation (1), a usage error (2) or an unknown verdict (3).
      - action: FailIndex
        onExitCodes: { containerName: campaign, operator: In, values: [1, 2, 3] }
  template:
    spec:
      restartPolicy: Never
      hostUsers: false
      securityContext:
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
      containers:
        - name: campaign
          image: JOB_IMAGE
          command: ["/bin/sh", "-c", "exec JOB_COMMAND"]
          env:
            - { name: NIGHTS, value: /nights }
            - { name: NIGHT, value: "JOB_NIGHT" }
            - { name: BUILD_LABEL, value: "JOB_BUILD" }
            # Kubernetes provides the index of the shard, but not the count.
            - { name: SPLITBRAIN_PARTITION_COUNT, value: "JOB_PODS" }
          securityContext:
            seccompProfile: { type: Unconfined }
            procMount: Unmasked
            appArmorProfile: { type: Unconfined }
            allowPrivilegeEscalation: true
          resources:
            # Reserve whole cores, because CPU contention distorts results.
            requests: { cpu: "2", memory: 2Gi }
            limits: { cpu: "2", memory: 2Gi }
          volumeMounts: [{ name: nights, mountPath: /nights }]
      volumes:
        - name: nights
          # The volume must be writable from all nodes, and support file locks. hostUsers: false requires ID-mapped
          # mounts, which NFS lacks. With NFS, use `privileged: true` instead.
          persistentVolumeClaim: { claimName: splitbrain-nights }
