package attentionapi_test

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/v1/attentionapi"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/diagnosis/servicehistory"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// trio is three servers with one state and one clock. The embedded leader reads the one that leads.
type trio struct {
	*leader
	servers map[string]*attentionapi.Watcher
	leads   string // "" without a quorum
	term    uint64

	silent  string // does not respond
	old     string // responds like 0.7.0
	found   []finding.Finding
	answers bool // some calls to api succeed
}

func newTrio(t *testing.T) *trio {
	c := &trio{leader: &leader{World: apitest.NewWorld(t), t: t}, servers: map[string]*attentionapi.Watcher{}}
	c.restart("a", "b", "c")
	c.choose("a")
	return c
}

// restart also takes the leader away.
func (c *trio) restart(names ...string) {
	c.leads = ""
	for _, name := range names {
		a := healthyAPI(c.World)
		a.Findings = func(context.Context, acl.Caller, *state.Tx, string) ([]finding.Finding, error) {
			return slices.Clone(c.found), nil
		}
		a.Succeeding = func(context.Context) map[configentry.Service]bool {
			return map[configentry.Service]bool{{Name: "api", Scope: tenancy.Default}: c.answers}
		}
		a.Changes = &servicehistory.History{}
		a.RecordChanges = func(context.Context) error {
			a.Changes.Record(&servicehistory.Observation{Now: c.Clock})
			return nil
		}
		a.Survivors = &attentionapi.Survivors{
			Term: func() uint64 { return map[string]uint64{c.leads: c.term}[name] },
			Addresses: func() []string {
				return slices.DeleteFunc(slices.Collect(maps.Keys(c.servers)), func(other string) bool { return other == name })
			},
			Fetch: c.fetch,
		}
		c.servers[name] = &attentionapi.Watcher{
			API: a, Leads: func() bool { return c.leads == name },
			FromLeader: func(ctx context.Context, response any) error { return c.fetch(ctx, c.leads, response) },
		}
	}
}

func (c *trio) fetch(_ context.Context, name string, response any) error {
	if name == "" || name == c.silent {
		return errors.New("no response")
	}
	text, _ := json.Marshal(c.servers[name].API.Export())
	if name == c.old {
		var fields map[string]json.RawMessage
		_ = json.Unmarshal(text, &fields)
		delete(fields, "Begun")
		delete(fields, "Time")
		text, _ = json.Marshal(fields)
	}
	return json.Unmarshal(text, response)
}

func (c *trio) choose(name string) {
	c.leads = name
	c.term++
	c.watcher = c.servers[name]
}

// run has the followers copy before and after each of the leader's rounds.
func (c *trio) run(d time.Duration) {
	for range d / (10 * time.Second) {
		c.Clock = c.Clock.Add(10 * time.Second)
		followers := slices.DeleteFunc([]string{"a", "b", "c"}, func(name string) bool { return name == c.leads })
		for _, name := range slices.Concat(followers, []string{c.leads}, followers) {
			if server := c.servers[name]; server != nil {
				if err := server.Round(apitest.Ctx); err != nil {
					c.t.Fatal(err)
				}
			}
		}
	}
}

func (c *trio) fail(services ...string) {
	c.found = nil
	for _, name := range services {
		c.found = append(c.found, finding.New(finding.AppErrors, finding.OfService(configentry.Service{Name: name, Scope: tenancy.Default}), nil))
	}
}

// raiseAlarm leaves an alarm of api, whose start it returns, and a resolved problem of db.
func (c *trio) raiseAlarm() time.Time {
	c.fail("api", "db")
	c.run(time.Minute)
	c.fail("api")
	c.run(5 * time.Minute)
	return c.wantLasting(c.Root, 1)[0].Since
}

func (c *trio) wantHistory(since time.Time, resolvedServices ...string) {
	c.t.Helper()
	if got := c.wantLasting(c.Root, 1)[0].Since; !got.Equal(since) {
		c.t.Errorf("the alarm has begun at %v, want %v", got, since)
	}
	_, resolved := c.read(c.Root)
	if !slices.EqualFunc(resolved, resolvedServices, func(f finding.Finding, name string) bool { return f.Name == name }) {
		c.t.Errorf("the resolved problems are %v, want those of %v", resolved, resolvedServices)
	}
}

func TestSurvivors_RestartedServerWins(t *testing.T) {
	for _, old := range []string{"", "c"} {
		for _, leaderless := range []time.Duration{0, 2 * time.Minute, time.Hour} {
			c := newTrio(t)
			c.old = old
			since := c.raiseAlarm()
			begun, _ := c.watcher.API.Changes.Span()
			c.restart("a", "b")
			c.run(leaderless)
			c.choose("b")
			if c.watcher.API.HasCaughtUp() {
				t.Error("HasCaughtUp() = true before the fetch")
			}
			c.wantHistory(since, "db")
			if got, _ := c.watcher.API.Changes.Span(); !got.Equal(begun) {
				t.Errorf("the history of changes begins at %v, want %v", got, begun)
			}

			c.fail() // The proxies have not reported to the new servers yet.
			for range 4 {
				c.run(10 * time.Second)
				c.wantHistory(since, "db")
			}
			c.fail("api")
			c.run(10 * time.Minute)
			c.wantHistory(since, "db")
		}
	}
}

func TestSurvivors_FormerLeaderWinsAgain(t *testing.T) {
	c := newTrio(t)
	c.answers = true
	since := c.raiseAlarm()
	c.restart("b", "c")
	c.run(10 * time.Minute)
	c.choose("a")
	c.fail()
	c.run(40 * time.Second)
	c.wantHistory(since, "db")

	c.run(2 * time.Minute) // The errors have really ended.
	c.wantLasting(c.Root, 0)
	c.want(2)
}

func TestSurvivors_ProblemWithoutAlarmAwaitsReports(t *testing.T) {
	c := newTrio(t)
	c.fail("api")
	c.run(time.Minute)
	since := c.want(0, "")[0].Since
	c.restart("a", "b")
	c.choose("b")
	c.fail()
	c.run(40 * time.Second)
	c.want(0)
	c.fail("api")
	c.run(150 * time.Second)
	c.wantHistory(since)
}

func TestSurvivors_LateResponse(t *testing.T) {
	c := newTrio(t)
	since := c.raiseAlarm()
	c.restart("a", "b")
	c.silent = "c"
	c.choose("b")
	c.fail("api", "mail")
	c.run(time.Minute)
	c.fail("api")
	c.run(2 * time.Minute)
	c.wantLasting(c.Root, 0)

	c.silent = ""
	c.run(10 * time.Second)
	c.wantHistory(since, "mail", "db")
	c.choose("c")
	c.wantHistory(since, "mail", "db")
}

func TestSurvivors_NoResponseEver(t *testing.T) {
	c := newTrio(t)
	c.raiseAlarm()
	c.restart("a", "b")
	c.silent = "c"
	c.choose("b")
	c.run(6 * time.Minute)
	since := c.wantLasting(c.Root, 1)[0].Since

	c.silent = ""
	c.choose("c")
	c.wantHistory(since)
}

func TestSurvivors_NewestCopyCounts(t *testing.T) {
	for _, winner := range []string{"a", "b", "c"} {
		c := newTrio(t)
		c.run(time.Minute)
		behind := c.servers["c"]
		c.servers["c"] = nil
		c.silent = "c"
		since := c.raiseAlarm()
		c.servers["c"] = behind
		c.silent = ""

		c.restart("a")
		c.choose(winner)
		c.wantHistory(since, "db")
	}
}

// A server of 0.7.0 would replace its history with any Records or Changes.
func TestSurvivors_EmptyServerSendsNothing(t *testing.T) {
	if text, err := json.Marshal(newTrio(t).watcher.API.Export()); string(text) != "{}" || err != nil {
		t.Errorf("GET /internal/attention = %s, %v, want {}", text, err)
	}
}

func TestSurvivors_HangingServerDelaysOneRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTrio(t)
		since := c.raiseAlarm()
		c.restart("a", "b")
		c.choose("b")
		hung := 0
		c.watcher.API.Survivors.Fetch = func(ctx context.Context, name string, response any) error {
			if name == "a" {
				hung++
				<-ctx.Done()
				return ctx.Err()
			}
			return c.fetch(ctx, name, response)
		}
		c.wantHistory(since, "db")
		c.run(time.Minute)
		if hung != 1 {
			t.Errorf("the leader has waited %d times for a server that hangs, want 1", hung)
		}
	})
}

func TestHistoryFile_OnlyServerWithHistoryRestarts(t *testing.T) {
	for pause, kept := range map[time.Duration]bool{time.Minute: true, time.Hour: false} {
		c, file := newTrio(t), filepath.Join(t.TempDir(), "history")
		since := c.raiseAlarm()
		if err := c.servers["c"].API.SaveHistory(file); err != nil {
			t.Fatal(err)
		}
		c.restart("a", "b", "c")
		c.Clock = c.Clock.Add(pause)
		if err := c.servers["c"].API.LoadHistory(file); err != nil {
			t.Fatal(err)
		}
		c.choose("b")
		c.run(10 * time.Second)
		if kept {
			c.wantHistory(since, "db")
		} else {
			c.wantLasting(c.Root, 0)
		}
		if _, err := os.Stat(file); err == nil {
			t.Error("the file stays")
		}
	}
}
