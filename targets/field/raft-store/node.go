package main

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"log"
	"math"
	"path/filepath"
	"sync"
	"time"

	"go.etcd.io/etcd/raft"
	"go.etcd.io/etcd/raft/raftpb"
)

const (
	tickInterval  = 100 * time.Millisecond
	electionTicks = 10
	// The node collects proposals and messages for this long, and then persists them with one sync.
	commitInterval = 25 * time.Millisecond
	// The number of entries between two snapshots, and the number that remain in memory for slow followers.
	snapshotEntries = 250
	catchUpEntries  = 100
)

var (
	errNoLeader = errors.New("the leader is unknown; retry after the election")
	errTimeout  = errors.New("no quorum responded in time; check that a majority of the nodes is reachable")
)

// waiter is a request in progress.
type waiter struct {
	isRead bool
	// The index of a write's entry, or the index that must be applied before a read. It is 0 until it is known.
	index uint64
	done  chan bool
}

type node struct {
	id     uint64
	queues map[uint64]chan raftpb.Message

	mu      sync.Mutex
	raft    *raft.RawNode
	storage *raft.MemoryStorage
	wal     wal
	members raftpb.ConfState
	state   state
	applied uint64
	waiters map[string]*waiter
	// The term of the last applied entry.
	appliedTerm uint64
}

// must panics after an error that only a programming mistake can cause.
func must(err error) {
	if err != nil {
		panic(err)
	}
}

func startNode(id uint64, addresses map[uint64]string, dir string) *node {
	n := &node{
		id:      id,
		queues:  map[uint64]chan raftpb.Message{},
		storage: raft.NewMemoryStorage(),
		wal:     wal{path: filepath.Join(dir, "wal")},
		waiters: map[string]*waiter{},
	}
	for member, address := range addresses {
		n.members.Voters = append(n.members.Voters, member)
		if member != id {
			n.queues[member] = make(chan raftpb.Message, sendQueueSize)
			go n.deliver(address, n.queues[member])
		}
	}

	records := n.wal.read()
	if records == nil {
		// All nodes of a new cluster start from the same empty snapshot.
		snapshot := raftpb.Snapshot{Metadata: raftpb.SnapshotMetadata{ConfState: n.members, Index: 1, Term: 1}}
		records = []record{{Snapshot: &snapshot, HardState: raftpb.HardState{Term: 1, Commit: 1}}}
	}
	for _, r := range records {
		n.load(r)
	}
	n.rewriteLog()
	// Bug held-out-2: the node assumes that it has applied all committed entries, but has only restored the snapshot.
	if bugs["held-out-2"] {
		n.applied = n.hardState().Commit
	}

	var err error
	n.raft, err = raft.NewRawNode(&raft.Config{
		ID:                        id,
		ElectionTick:              electionTicks,
		HeartbeatTick:             1,
		Storage:                   n.storage,
		Applied:                   n.applied,
		MaxSizePerMsg:             1 << 20,
		MaxInflightMsgs:           64,
		PreVote:                   true,
		DisableProposalForwarding: true,
	})
	must(err)
	go n.run()
	return n
}

func (n *node) hardState() raftpb.HardState {
	hardState, _, err := n.storage.InitialState()
	must(err)
	return hardState
}

// load adds a record to the state in memory.
func (n *node) load(r record) {
	if r.Snapshot != nil {
		must(n.storage.ApplySnapshot(*r.Snapshot))
		n.state = restore(r.Snapshot.Data)
		n.applied, n.appliedTerm = r.Snapshot.Metadata.Index, r.Snapshot.Metadata.Term
		log.Printf("restored the snapshot at index %d", n.applied)
	}
	if !raft.IsEmptyHardState(r.HardState) {
		must(n.storage.SetHardState(r.HardState))
	}
	must(n.storage.Append(r.Entries))
}

// rewriteLog replaces the log with the latest snapshot and the entries after it.
func (n *node) rewriteLog() {
	snapshot, err := n.storage.Snapshot()
	must(err)
	r := record{Snapshot: &snapshot, HardState: n.hardState()}
	if last, _ := n.storage.LastIndex(); last > snapshot.Metadata.Index {
		r.Entries, err = n.storage.Entries(snapshot.Metadata.Index+1, last+1, math.MaxUint64)
		must(err)
	}
	n.wal.replace(r)
}

func (n *node) run() {
	tick := time.NewTicker(tickInterval)
	commit := time.NewTimer(commitInterval)
	for {
		select {
		case <-tick.C:
			n.mu.Lock()
			n.raft.Tick()
			n.mu.Unlock()
		case <-commit.C:
			n.mu.Lock()
			if n.raft.HasReady() {
				n.process(n.raft.Ready())
			}
			n.mu.Unlock()
			commit.Reset(commitInterval)
		}
	}
}

func (n *node) process(ready raft.Ready) {
	r := record{HardState: ready.HardState, Entries: ready.Entries}
	if !raft.IsEmptySnap(ready.Snapshot) {
		r.Snapshot = &ready.Snapshot
	}
	n.load(r)
	if r.Snapshot != nil {
		n.rewriteLog()
	} else if len(r.Entries) > 0 || !raft.IsEmptyHardState(r.HardState) {
		n.wal.append(r, ready.MustSync)
	}

	for _, entry := range ready.Entries {
		c := decodeCommand(entry.Data)
		if w := n.waiters[c.ID]; w != nil {
			w.index = entry.Index
			// Bug early-ack: an unconditional write is acknowledged when it is in the leader's log.
			if bugs["early-ack"] && c.Previous == "" {
				n.complete(c.ID, true)
			}
		}
	}
	for _, entry := range ready.CommittedEntries {
		n.apply(entry)
	}
	for _, read := range ready.ReadStates {
		if w := n.waiters[string(read.RequestCtx)]; w != nil {
			w.index = read.Index
		}
	}
	for id, w := range n.waiters {
		if w.isRead && w.index != 0 && w.index <= n.applied {
			n.complete(id, true)
		}
	}
	n.raft.Advance(ready)
	for _, message := range ready.Messages {
		n.send(message)
	}
	n.compact()
}

func (n *node) apply(entry raftpb.Entry) {
	c := decodeCommand(entry.Data)
	stored := n.state.apply(c)
	n.applied, n.appliedTerm = entry.Index, entry.Term
	// Bug held-out-1: requests are matched by index, although another leader may have replaced their entries.
	if bugs["held-out-1"] {
		for id, w := range n.waiters {
			if !w.isRead && w.index == entry.Index {
				n.complete(id, stored)
			}
		}
	}
	n.complete(c.ID, stored)
}

// compact takes a snapshot if enough entries were applied since the last one.
func (n *node) compact() {
	previous, err := n.storage.Snapshot()
	must(err)
	if n.applied < previous.Metadata.Index+snapshotEntries {
		return
	}
	_, err = n.storage.CreateSnapshot(n.applied, &n.members, n.state.snapshot())
	must(err)
	must(n.storage.Compact(n.applied - catchUpEntries))
	n.rewriteLog()
	log.Printf("saved a snapshot at index %d", n.applied)
}

func (n *node) complete(id string, result bool) {
	if w := n.waiters[id]; w != nil {
		w.done <- result
		delete(n.waiters, id)
	}
}

// request passes a new request ID to submit, and waits for that request to complete.
func (n *node) request(ctx context.Context, isRead bool, submit func(id string) error) (bool, error) {
	var random [12]byte
	_, err := rand.Read(random[:])
	must(err)
	id := hex.EncodeToString(random[:])
	w := &waiter{isRead: isRead, done: make(chan bool, 1)}

	n.mu.Lock()
	if err := submit(id); err != nil {
		n.mu.Unlock()
		return false, errNoLeader
	}
	n.waiters[id] = w
	n.mu.Unlock()

	select {
	case result := <-w.done:
		return result, nil
	case <-ctx.Done():
		n.mu.Lock()
		delete(n.waiters, id)
		n.mu.Unlock()
		return false, errTimeout
	}
}

// put replicates a command, and reports whether its condition held.
func (n *node) put(ctx context.Context, c command) (bool, error) {
	return n.request(ctx, false, func(id string) error {
		c.ID = id
		data, err := json.Marshal(c)
		must(err)
		return n.raft.Propose(data)
	})
}

// get returns the value of a key, or "" if it has none.
func (n *node) get(ctx context.Context, key string) (string, error) {
	// Bug local-read: an established leader does not ask a quorum whether it still leads.
	if !bugs["local-read"] || !n.isEstablishedLeader() {
		_, err := n.request(ctx, true, func(id string) error {
			n.raft.ReadIndex([]byte(id))
			return nil
		})
		if err != nil {
			return "", err
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.state[key], nil
}

// isEstablishedLeader reports whether the node leads, and has applied an entry of its own term.
func (n *node) isEstablishedLeader() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	status := n.raft.BasicStatus()
	return status.RaftState == raft.StateLeader && status.Term == n.appliedTerm
}

func (n *node) status() raft.SoftState {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.raft.BasicStatus().SoftState
}
