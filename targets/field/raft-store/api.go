package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"go.etcd.io/etcd/raft"
)

const (
	requestTimeout  = 7 * time.Second
	forwardTimeout  = time.Second
	retryInterval   = 200 * time.Millisecond
	forwardedHeader = "X-Forwarded-By"
)

var forwarder = &http.Client{Timeout: forwardTimeout, Transport: &http.Transport{MaxIdleConnsPerHost: 16}}

type api struct {
	node      *node
	addresses map[uint64]string
}

type response struct {
	status int
	body   string
}

func failure(status int, err error) response {
	return response{status, fmt.Sprintf(`{"error": %q}`, err)}
}

func (a *api) serveStatus(w http.ResponseWriter, _ *http.Request) {
	fmt.Fprintf(w, `{"state": %q}`, a.node.status().RaftState)
}

func (a *api) serveKey(w http.ResponseWriter, r *http.Request) {
	var result response
	body, err := io.ReadAll(r.Body)
	if r.Method == http.MethodGet || r.Method == http.MethodPut && err == nil && json.Valid(body) {
		result = a.route(r, body)
	} else {
		result = failure(http.StatusBadRequest, errors.New("invalid request; send a GET, or a PUT with a JSON value"))
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(result.status)
	io.WriteString(w, result.body)
}

// route executes a request at the leader. It retries a read until a leader responds.
func (a *api) route(r *http.Request, body []byte) response {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()

	leader := a.node.status().Lead
	if leader == raft.None || leader != a.node.id && r.Header.Get(forwardedHeader) != "" {
		return failure(http.StatusServiceUnavailable, errNoLeader)
	}
	// Bug forward-retry: a write is retried too, although the first attempt may have been executed.
	retry := r.Method == http.MethodGet || bugs["forward-retry"]
	for ctx.Err() == nil {
		if leader != raft.None {
			var result response
			if leader == a.node.id {
				result = a.execute(ctx, r, body)
			} else {
				result = a.forward(leader, r, body)
			}
			if result.status < 500 || !retry {
				return result
			}
		}
		time.Sleep(retryInterval)
		leader = a.node.status().Lead
	}
	return failure(http.StatusGatewayTimeout, errTimeout)
}

func (a *api) forward(leader uint64, r *http.Request, body []byte) response {
	request, err := http.NewRequest(r.Method, "http://"+a.addresses[leader]+r.URL.RequestURI(), bytes.NewReader(body))
	if err != nil {
		return failure(http.StatusBadRequest, err)
	}
	request.Header.Set(forwardedHeader, fmt.Sprint(a.node.id))
	reply, err := forwarder.Do(request)
	if err != nil {
		return failure(http.StatusGatewayTimeout, err)
	}
	defer reply.Body.Close()
	content, err := io.ReadAll(reply.Body)
	if err != nil {
		return failure(http.StatusGatewayTimeout, err)
	}
	return response{reply.StatusCode, string(content)}
}

func (a *api) execute(ctx context.Context, r *http.Request, body []byte) response {
	key := strings.TrimPrefix(r.URL.Path, "/kv/")
	if r.Method == http.MethodGet {
		value, err := a.node.get(ctx, key)
		switch {
		case err != nil:
			return failure(http.StatusGatewayTimeout, err)
		case value == "":
			return response{http.StatusNotFound, "{}"}
		}
		return response{http.StatusOK, fmt.Sprintf(`{"value": %s}`, value)}
	}

	stored, err := a.node.put(ctx, command{Key: key, Value: string(body), Previous: r.URL.Query().Get("previous")})
	switch {
	case err == errNoLeader:
		return failure(http.StatusServiceUnavailable, err)
	case err != nil:
		return failure(http.StatusGatewayTimeout, err)
	case !stored:
		return response{http.StatusPreconditionFailed, "{}"}
	}
	return response{http.StatusOK, "{}"}
}
