#!/bin/sh
# Creates three machines in namespaces, each with sshd and an etcd member, and runs a command on a fourth. Nothing is
# reachable from outside, and everything ends with the command. The machines are node1 to node3, and
# `ssh -F ssh_config` logs in there.
set -eu
PATH=$PATH:/usr/sbin:/sbin
if [ $$ != 1 ]; then
    # As root, sshd would change to a user that this namespace lacks. The capabilities are enough for iptables.
    exec unshare --map-user=1000 --map-group=1000 --keep-caps --net --mount --pid --fork --kill-child --mount-proc sh "$0" "$@"
fi

# sshd refuses a user whom the host has locked, so the name must be one that no host has.
echo "splitbrain-test:x:1000:1000::$PWD:/bin/sh" >passwd
printf '127.0.0.1 localhost\n10.99.0.1 node1\n10.99.0.2 node2\n10.99.0.3 node3\n' >hosts
mount --bind passwd /etc/passwd
mount --bind hosts /etc/hosts
mount -t tmpfs tmpfs /run
ssh-keygen -q -t ed25519 -N '' -f key
cat >sshd_config <<END
Port 2222
HostKey $PWD/key
AuthorizedKeysFile $PWD/key.pub
StrictModes no
PidFile none
END
cat >ssh_config <<END
Port 2222
IdentityFile $PWD/key
BatchMode yes
KexAlgorithms curve25519-sha256
StrictHostKeyChecking no
UserKnownHostsFile /dev/null
LogLevel ERROR
END
cat >start-etcd <<'END'
name=$(hostname) && ip=10.99.0.${name#node}
etcd --name "$name" --data-dir /run/etcd --listen-peer-urls "http://$ip:2380" --initial-advertise-peer-urls "http://$ip:2380" \
    --listen-client-urls "http://$ip:2379" --advertise-client-urls "http://$ip:2379" \
    --initial-cluster node1=http://10.99.0.1:2380,node2=http://10.99.0.2:2380,node3=http://10.99.0.3:2380 >>"$name.log" 2>&1 &
END

ip link set lo up
ip link add switch up type bridge
ip address add 10.99.0.254/24 dev switch
for n in 1 2 3; do
    ip netns add node$n
    ip link add port$n up master switch type veth peer eth0 netns node$n
    ip netns exec node$n unshare --uts --pid --fork --mount-proc sh -ec "
        python3 -c 'import socket; socket.sethostname(\"node$n\")'
        ip link set lo up; ip link set eth0 up; ip address add 10.99.0.$n/24 dev eth0
        mount -t tmpfs tmpfs /run
        sh start-etcd
        $(command -v sshd) -D -f sshd_config -E sshd.log & wait" &
done
for n in 1 2 3; do
    tries=0
    until ssh -F ssh_config node$n etcdctl --endpoints node$n:2379 endpoint health >ready.log 2>&1; do
        [ $((tries += 1)) -lt 60 ] || { tail ./*.log >&2 && exit 1; }
        sleep 0.5
    done
done
"$@"
