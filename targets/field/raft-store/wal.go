package main

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"hash/crc32"
	"log"
	"os"
	"path/filepath"
	"time"

	"go.etcd.io/etcd/raft/raftpb"
)

const (
	headerSize   = 8 // The length and the CRC-32 of a record.
	syncInterval = 10 * time.Second
)

// record is one atomic update of the Raft state. Its entries replace those with the same or a higher index.
type record struct {
	Snapshot  *raftpb.Snapshot `json:",omitempty"`
	HardState raftpb.HardState
	Entries   []raftpb.Entry
}

// wal is the write-ahead log: a single file, whose first record has the latest snapshot.
type wal struct {
	path     string
	file     *os.File
	lastSync time.Time
}

// checkDisk exits after an I/O error, because the content of the log is then unknown.
func checkDisk(err error) {
	if err != nil {
		log.Fatalf("cannot access the log: %v; repair the disk and restart the node", err)
	}
}

// read returns all records before the first incomplete one, which a crash may have left.
func (w *wal) read() (records []record) {
	data, err := os.ReadFile(w.path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	checkDisk(err)
	for len(data) >= headerSize {
		size, checksum := int(binary.BigEndian.Uint32(data)), binary.BigEndian.Uint32(data[4:])
		data = data[headerSize:]
		if size == 0 || size > len(data) || crc32.ChecksumIEEE(data[:size]) != checksum {
			break
		}
		var r record
		must(json.Unmarshal(data[:size], &r))
		records = append(records, r)
		data = data[size:]
	}
	if len(records) == 0 {
		log.Fatalf("the snapshot in %s is corrupt; restore the file from a backup", w.path)
	}
	return records
}

func (w *wal) write(r record) {
	payload, err := json.Marshal(r)
	must(err)
	var frame bytes.Buffer
	must(binary.Write(&frame, binary.BigEndian, [2]uint32{uint32(len(payload)), crc32.ChecksumIEEE(payload)}))
	frame.Write(payload)
	_, err = w.file.Write(frame.Bytes())
	checkDisk(err)
}

func (w *wal) sync() {
	checkDisk(w.file.Sync())
	w.lastSync = time.Now()
}

func (w *wal) append(r record, mustSync bool) {
	w.write(r)
	// Bug deferred-fsync: the log is synced periodically, instead of before the node responds.
	if bugs["deferred-fsync"] {
		mustSync = time.Since(w.lastSync) > syncInterval
	}
	if mustSync {
		w.sync()
	}
}

// replace atomically replaces the log with one record, which must have a snapshot.
func (w *wal) replace(r record) {
	if w.file != nil {
		checkDisk(w.file.Close())
	}
	var err error
	w.file, err = os.Create(w.path + ".new")
	checkDisk(err)
	w.write(r)
	w.sync()
	checkDisk(os.Rename(w.path+".new", w.path))
	dir, err := os.Open(filepath.Dir(w.path))
	checkDisk(err)
	checkDisk(dir.Sync())
	checkDisk(dir.Close())
}
