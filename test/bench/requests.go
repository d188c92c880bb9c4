package main

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"
)

const (
	readTokens  = 10_000
	requestTime = 700 * time.Millisecond // for one build in one round
	loginsEach  = 1000                   // number of logins likewise
)

// kind is a kind of request. prepared returns the requests, which are sent in turn.
type kind struct {
	line     string
	prepared func(tokens []string) [][]byte
}

var kinds = []kind{
	{"self", func(tokens []string) [][]byte {
		return inTurn(tokens, func(_ int, token string) []byte { return requestAs(token, http.MethodGet, "/v1/acl/token/self", "") })
	}},
	{"key", func(tokens []string) [][]byte {
		return [][]byte{requestAs(tokens[0], http.MethodGet, "/v1/kv/bench/key", "")}
	}},
	{"keys", func(tokens []string) [][]byte {
		return inTurn(tokens, func(_ int, token string) []byte { return requestAs(token, http.MethodGet, "/v1/kv/bench/key", "") })
	}},
	{"write", func(tokens []string) [][]byte {
		return inTurn(tokens[:names], func(i int, _ string) []byte {
			return requestAs(tokens[0], http.MethodPut, fmt.Sprintf("/v1/kv/bench/write-%d", i), value)
		})
	}},
	{"health", func(tokens []string) [][]byte {
		return inTurn(tokens[:names], func(i int, _ string) []byte {
			return requestAs(tokens[0], http.MethodGet, fmt.Sprintf("/v1/health/service/svc-%d", i), "")
		})
	}},
}

func inTurn(tokens []string, request func(i int, token string) []byte) [][]byte {
	all := make([][]byte, len(tokens))
	for i, t := range tokens {
		all[i] = request(i, t)
	}
	return all
}

// measureRequests measures the CPU time of the server for each kind of request.
func (b *bench) measureRequests(ctx context.Context) (err error) {
	if b.chosen("login") {
		if err := b.measureLogins(ctx); err != nil {
			return fmt.Errorf("login: %w", err)
		}
	}
	if !slices.ContainsFunc(kinds, func(k kind) bool { return b.chosen(k.line) }) {
		return nil
	}
	tokens := make([][]string, len(b.sides))
	for i, s := range b.sides {
		if tokens[i], err = readerTokens(ctx, s.server, readTokens); err != nil {
			return err
		}
	}
	for _, k := range kinds {
		if !b.chosen(k.line) {
			continue
		}
		requests := make([][][]byte, len(b.sides))
		for i, s := range b.sides {
			requests[i] = k.prepared(tokens[i])
			if err := each(ctx, s.server.addr, readers, len(requests[i]), func(c *conn, at int) error { // fills the caches
				_, err := c.send(requests[i][at])
				return err
			}); err != nil {
				return fmt.Errorf("%s: %w", k.line, err)
			}
		}
		if err := b.alternate(func(i int, s *side) error {
			return s.server.while(k.line, func() error {
				took, err := perRequest(ctx, s.server, requests[i])
				s.add(k.line, took)
				return err
			})
		}); err != nil {
			return fmt.Errorf("%s: %w", k.line, err)
		}
	}
	return nil
}

// readerTokens creates tokens that may read and write keys and read services, and returns their secrets.
func readerTokens(ctx context.Context, s *process, n int) ([]string, error) {
	if _, err := s.call(http.MethodPut, "/v1/acl/policy", `{"Name":"reader","Rules":"key_prefix \"bench/\" { policy = \"write\" } service_prefix \"\" { policy = \"read\" } node_prefix \"\" { policy = \"read\" }"}`, nil); err != nil {
		return nil, err
	}
	tokens := make([]string, n)
	return tokens, each(ctx, s.addr, readers, n, func(c *conn, i int) error {
		tokens[i] = fmt.Sprintf("5c1f0b4e-0000-4c55-8f0e-%012d", i)
		_, err := c.do(http.MethodPut, "/v1/acl/token", fmt.Sprintf(`{"SecretID":%q,"Policies":[{"Name":"reader"}],"ServiceIdentities":[{"ServiceName":"svc-%d"}]}`, tokens[i], i%names))
		return err
	})
}

// perRequest returns the processor time for each request in microseconds.
func perRequest(ctx context.Context, p *process, requests [][]byte) (float64, error) {
	took := requestTime
	if p.profiles != "" {
		took = profileTime
	}
	ctx, cancel := context.WithTimeout(ctx, took)
	defer cancel()
	before, err := p.cpu()
	if err != nil {
		return 0, err
	}
	done := make(chan int)
	for w := range readers {
		go func() {
			n := 0
			defer func() { done <- n }()
			c, err := dial(p.addr)
			if err != nil {
				return
			}
			defer c.Close()
			for ; ctx.Err() == nil; n++ {
				if _, err := c.send(requests[(w+n*readers)%len(requests)]); err != nil {
					return
				}
			}
		}()
	}
	sum := 0
	for range readers {
		sum += <-done
	}
	after, err := p.cpu()
	if err != nil {
		return 0, err
	}
	if sum == 0 {
		return 0, fmt.Errorf("no request was answered")
	}
	return float64((after - before).Microseconds()) / float64(sum), nil
}
