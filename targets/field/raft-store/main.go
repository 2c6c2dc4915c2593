// raft-store is a replicated key-value store on etcd's Raft library.
//
//	GET /kv/KEY                 returns {"value": VALUE}, or 404
//	PUT /kv/KEY                 stores the JSON value in the body
//	PUT /kv/KEY?previous=VALUE  stores it only if the key has that value, or returns 412
//	GET /status                 returns the node's Raft state
//
// Every node accepts requests, and followers forward them to the leader. The status 503 means that the request was
// not executed. After 504, its outcome is unknown.
package main

import (
	"flag"
	"log"
	"net/http"
	"strings"
)

var bug = flag.String("bug", "none", "the deliberate bugs to enable, joined by +; see bugs.tsv")

var knownBugs = []string{
	"none", "local-read", "snapshot-omits-keys", "early-ack", "forward-retry", "deferred-fsync",
	"held-out-1", "held-out-2",
}

// bugs records whether each known bug is enabled.
var bugs = map[string]bool{}

func enableBugs() {
	for _, name := range knownBugs {
		bugs[name] = false
	}
	for _, name := range strings.Split(*bug, "+") {
		if _, known := bugs[name]; !known {
			log.Fatalf("unknown bug %q; set --bug to one or more of %s, joined by +", name, strings.Join(knownBugs, ", "))
		}
		bugs[name] = true
	}
}

func main() {
	id := flag.Uint64("id", 1, "this node's position in --cluster, from 1")
	cluster := flag.String("cluster", "127.0.0.1:8080", "the addresses of all nodes, separated by commas")
	dir := flag.String("data", ".", "the data directory")
	flag.Parse()
	log.SetFlags(log.Ltime | log.Lmicroseconds)
	enableBugs()

	addresses := map[uint64]string{}
	for i, address := range strings.Split(*cluster, ",") {
		addresses[uint64(i+1)] = address
	}
	if addresses[*id] == "" {
		log.Fatalf("--cluster has no node %d; set --id to a number from 1 to %d", *id, len(addresses))
	}

	node := startNode(*id, addresses, *dir)
	api := &api{node: node, addresses: addresses}
	http.HandleFunc("/kv/", api.serveKey)
	http.HandleFunc("/status", api.serveStatus)
	http.HandleFunc("/raft", node.receive)
	err := http.ListenAndServe(addresses[*id], nil)
	log.Fatalf("cannot serve: %v; check this node's address in --cluster", err)
}
