package main

import (
	"bytes"
	"encoding/json"
	"sort"
)

const keysPerChunk = 16

// command is the content of a log entry. The empty entry of a new leader decodes to the zero value.
type command struct {
	ID       string `json:"id"`
	Key      string `json:"key"`
	Value    string `json:"value"`
	Previous string `json:"previous,omitempty"`
}

func decodeCommand(data []byte) (c command) {
	if len(data) > 0 {
		must(json.Unmarshal(data, &c))
	}
	return c
}

// state is the replicated state machine. Its values are JSON texts, and therefore never empty.
type state map[string]string

// apply executes a command, and reports whether its condition held.
func (s state) apply(c command) bool {
	if c.Previous != "" && s[c.Key] != c.Previous {
		return false
	}
	if c.ID != "" {
		s[c.Key] = c.Value
	}
	return true
}

// snapshot encodes the state as a sequence of small JSON objects, in key order.
func (s state) snapshot() []byte {
	keys := make([]string, 0, len(s))
	for key := range s {
		keys = append(keys, key)
	}
	sort.Strings(keys)

	var data bytes.Buffer
	encoder := json.NewEncoder(&data)
	chunk := state{}
	for _, key := range keys {
		if len(chunk) == keysPerChunk {
			must(encoder.Encode(chunk))
			chunk = state{}
			// Bug snapshot-omits-keys: the key that did not fit is not added to the next chunk.
			if bugs["snapshot-omits-keys"] {
				continue
			}
		}
		chunk[key] = s[key]
	}
	must(encoder.Encode(chunk))
	return data.Bytes()
}

func restore(data []byte) state {
	s := state{}
	for decoder := json.NewDecoder(bytes.NewReader(data)); decoder.More(); {
		must(decoder.Decode(&s))
	}
	return s
}
