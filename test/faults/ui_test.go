//go:build ci || release

package faults

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/tier"
)

// uiSession is a browser that has logged in at an agent.
type uiSession struct {
	client *http.Client
	base   string
}

func logInToUI(t *testing.T, a *cluster.Agent) *uiSession {
	t.Helper()
	jar, err := cookiejar.New(nil)
	must(t, err)
	s := &uiSession{&http.Client{Jar: jar, Timeout: time.Minute}, "http://" + a.HTTP + "/ui/"}
	res, err := s.client.PostForm(s.base+"login", url.Values{"secret": {cluster.Management}, "next": {"/ui/nodes"}})
	must(t, err)
	defer res.Body.Close()
	if page, _ := io.ReadAll(res.Body); res.StatusCode != http.StatusOK {
		t.Fatalf("login at %s: status %d, %s", a.Name, res.StatusCode, page)
	}
	return s
}

// follow updates the overview as its script does, until it has all texts.
func (s *uiSession) follow(texts ...string) error {
	index, page := "0", ""
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(time.Second) { // the script's pause
		req, err := http.NewRequest(http.MethodGet, s.base, nil)
		if err != nil {
			return err
		}
		if strings.Contains(page, `id="outdated"`) {
			index = "0"
		}
		if req.Header.Set("Lictor-Since", index); strings.Contains(page, `id="leaderless"`) {
			req.Header.Set("Lictor-Leaderless", "yes")
		}
		res, err := s.client.Do(req)
		if err != nil {
			return err
		}
		body, _ := io.ReadAll(res.Body) // an incomplete page lacks the texts
		_ = res.Body.Close()
		index, page = res.Header.Get("Lictor-Index"), string(body)
		complete := true
		for _, text := range texts {
			complete = complete && strings.Contains(page, text)
		}
		if complete {
			return nil
		}
	}
	return fmt.Errorf("the overview lacks one of %q: %s", texts, page)
}

// The leader and another server are killed. Open pages on the last server and on a client agent name them, and users can log in.
func TestUI_TwoServersDown(t *testing.T) {
	tier.In(t, "release:faults")
	t.Parallel()
	const ui = "ui_config { enabled = true }"
	c := startWith(t, cluster.Config{Dir: t.TempDir(), Binary: consulBinary(), Servers: 3, Clients: 1, Settings: ui})
	client := c.Clients[0]
	must(t, client.Configure(ui))
	must(t, client.Stop())
	must(t, client.Start())
	if tier.Release.Enabled() { // takes minutes
		graphsSurviveRestart(t, c)
	}
	leader := currentLeader(t, c)
	var followers []*cluster.Agent
	for _, s := range c.Servers {
		if s != leader {
			followers = append(followers, s)
		}
	}
	agents, results := []*cluster.Agent{followers[0], client}, make(chan error, 2)
	var killed atomic.Pointer[time.Time]
	killed.Store(new(time.Now()))
	texts := []string{"1 of 3 healthy", "There is no quorum", leader.Name + " (", followers[1].Name + " (", "Calls between running"}
	for _, a := range agents {
		session := logInToUI(t, a)
		go func() {
			err := session.follow(texts...)
			t.Logf("the open page at %s names the servers after %v", a.Name, time.Since(*killed.Load()).Round(100*time.Millisecond))
			results <- err
		}()
	}
	must(t, logInToUI(t, followers[0]).follow("3 of 3 healthy"))
	leader.Kill()
	followers[1].Kill()
	killed.Store(new(time.Now()))
	for range agents {
		must(t, <-results)
	}
	for _, a := range agents {
		start := time.Now()
		must(t, logInToUI(t, a).follow(texts...))
		t.Logf("login and overview at %s take %v", a.Name, time.Since(start).Round(100*time.Millisecond))
	}
}

// readJSON decodes the response of an agent's API.
func readJSON(a *cluster.Agent, path string, v any) error {
	req, err := http.NewRequest(http.MethodGet, "http://"+a.HTTP+path, nil)
	if err != nil {
		return err
	}
	req.Header.Set("X-Consul-Token", cluster.Management)
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	return json.NewDecoder(res.Body).Decode(v)
}

func currentLeader(t *testing.T, c *cluster.Cluster) (leader *cluster.Agent) {
	t.Helper()
	await(t, func() error {
		var address string
		err := readJSON(c.Servers[0], "/v1/status/leader", &address)
		for _, leader = range c.Servers {
			if leader.Advertised() == address {
				return nil
			}
		}
		return errors.Join(fmt.Errorf("the leader is %q", address), err)
	})
	return leader
}

// graphsSurviveRestart kills the leader after the first recorded minute. All servers have that minute, also the restarted one.
func graphsSurviveRestart(t *testing.T, c *cluster.Cluster) {
	awaitMinute := func(a *cluster.Agent, latest time.Time) time.Time {
		for deadline := time.Now().Add(150 * time.Second); time.Now().Before(deadline); time.Sleep(time.Second) {
			var history struct {
				Start   time.Time
				Minutes []*struct{}
			}
			_ = readJSON(a, "/v1/connect/traffic/history", &history) // fails during the election
			for i, m := range history.Minutes {
				if minute := history.Start.Add(time.Duration(i) * time.Minute); m != nil && !minute.After(latest) {
					return minute
				}
			}
		}
		t.Fatalf("%s has no traffic history until %v", a.Name, latest)
		return time.Time{}
	}
	var first time.Time
	for _, s := range c.Servers { // Each begins with the first minute for which it has run.
		if minute := awaitMinute(s, time.Now().Add(time.Hour)); minute.After(first) {
			first = minute
		}
	}
	leader := currentLeader(t, c)
	leader.Kill()
	must(t, leader.Start())
	for _, s := range c.Servers {
		awaitMinute(s, first)
	}
}
