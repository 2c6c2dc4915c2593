# A Valkey primary, two replicas and three Sentinels. A failover loses acknowledged writes, as Valkey's manual says.
name: valkey-with-sentinel

x-server: &server
  image: ${VALKEY_IMAGE:-valkey-example}
  working_dir: /data
  volumes: [/data]

x-replica: &replica
  <<: *server
  command: valkey-server --protected-mode no --replicaof valkey1 6379
  depends_on: [valkey1]

services:
  valkey1:
    <<: *server
    command: valkey-server --protected-mode no
  valkey2: *replica
  valkey3: *replica
  sentinel:
    <<: *server
    scale: 3
    depends_on: [valkey1, valkey2, valkey3]
    command:
      - sh
      - -c
      - |
        [ -e sentinel.conf ] || printf 'sentinel %s\n' 'resolve-hostnames yes' 'monitor m valkey1 6379 2' \
          'down-after-milliseconds m 1000' 'failover-timeout m 5000' >sentinel.conf
        exec valkey-server sentinel.conf --sentinel

x-splitbrain:
  nodes: [valkey1, valkey2, valkey3]
  client:
    driver: resp
    sentinel: { master: m, host: "sentinel-{{ id }}" }
  failover: true
  rate: 100
