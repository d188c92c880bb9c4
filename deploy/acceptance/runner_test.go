package acceptance

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// emptyAccount has no AWS behind it.
type emptyAccount struct {
	createErr, destroyErr error
	destroyed             bool
}

func (a *emptyAccount) lacks(f feature) string {
	return map[feature]string{cloudWatch: "it has no CloudWatch"}[f]
}

func (a *emptyAccount) create(context.Context, request) (*infrastructure, error) {
	return &infrastructure{}, a.createErr
}

func (a *emptyAccount) destroy(ctx context.Context) error {
	a.destroyed = ctx.Err() == nil
	return a.destroyErr
}

func runInEmptyAccount(ctx context.Context, t *testing.T, a *emptyAccount, checks ...*check) (report string, ok bool) {
	t.Helper()
	for _, c := range checks {
		if c.group == nil {
			c.group = &group{}
		}
	}
	r := &runner{account: a, checks: checks, workDir: t.TempDir(), out: io.Discard}
	ok = r.run(ctx, t.Context())
	text, err := os.ReadFile(r.reportFile())
	if err != nil {
		t.Fatal(err)
	}
	return string(text), ok
}

func TestRunner_DestroysAndReports(t *testing.T) {
	tests := []struct {
		name    string
		account emptyAccount
		run     func(t *trial, interrupt func())
		wantOK  bool
		want    []string
	}{
		{name: "success", run: func(t *trial, _ func()) { t.notef("3 calls") }, wantOK: true, want: []string{"3 calls", "2 passed"}},
		{name: "failure", run: func(t *trial, _ func()) { t.fatalf("odd") }, want: []string{"FAIL     first", "odd", "1 passed"}},
		{name: "panic", run: func(t *trial, _ func()) { _ = t.target().Groups[0] }, want: []string{"panic: ", "1 passed, 1 failed"}},
		{
			name: "interrupt", want: []string{"the run was interrupted", "has not reached it", "0 passed, 0 failed, 3 not run"},
			run: func(t *trial, interrupt func()) {
				interrupt()
				t.await("the end", func() error { return errors.New("never") })
			},
		},
		{name: "failed create", account: emptyAccount{createErr: errors.New("no quota")}, want: []string{"no quota", "0 passed"}},
		{name: "failed destroy", account: emptyAccount{destroyErr: errors.New("left")}, run: func(*trial, func()) {}, want: []string{"left"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			ctx, interrupt := context.WithCancel(t.Context())
			defer interrupt()
			cleanedUp := false
			first := func(t *trial) {
				t.cleanup(func() { cleanedUp = t.ctx.Err() == nil })
				tt.run(t, interrupt)
			}
			report, ok := runInEmptyAccount(ctx, t, &tt.account,
				&check{name: "first", run: first},
				&check{name: "second", run: func(*trial) {}},
				&check{name: "third", needs: []feature{cloudWatch}},
			)

			if ok != tt.wantOK || !tt.account.destroyed || cleanedUp != (tt.run != nil) {
				t.Errorf("run() = %v, want %v; destroyed: %v, the check has cleaned up: %v", ok, tt.wantOK, tt.account.destroyed, cleanedUp)
			}
			for _, want := range append(tt.want, "not run  third", "it has no CloudWatch") {
				if !strings.Contains(report, want) {
					t.Errorf("the report lacks %q:\n%s", want, report)
				}
			}
		})
	}
}

func TestRunner_StaysWithinTheQuota(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tasks, running atomic.Int64
		var checks []*check
		for _, g := range groups() {
			for _, c := range g.checks {
				c.needs = nil
				c.run = func(t *trial) {
					if tasks.Add(c.tasks) > maxTasks || running.Add(1) > 1 && !g.concurrent {
						t.fail("too many run at once")
					}
					t.pause(time.Duration(c.minutes)*time.Minute + time.Second)
					tasks.Add(-c.tasks)
					running.Add(-1)
				}
				checks = append(checks, c)
			}
		}

		began := time.Now()
		report, ok := runInEmptyAccount(t.Context(), t, &emptyAccount{}, checks...)
		if !ok {
			t.Error(report)
		}
		took, estimated := time.Since(began).Minutes()+setupMinutes, float64(estimateMinutes(checks))
		if took > estimated || took < 0.8*estimated {
			t.Errorf("the checks take %.0f minutes, and the estimate is %.0f", took, estimated)
		}
	})
}

func TestReport_HasNoSecrets(t *testing.T) {
	random := func(size int) string {
		data := make([]byte, size)
		rand.Read(data)
		return base64.StdEncoding.EncodeToString(data)
	}
	const kept = "check-weights has stopped (task 0f3a123456789012bc45de67f8901a2b) of ecs-svc/1234567890123456789 with 502"
	secrets := map[string]string{ // a text with %s, and the secret in it
		"CONSUL_HTTP_TOKEN=%s":                             "5c1f0b4e-9a3d-4c55-8f0e-1d2c3b4a5968",
		"Credential=%s/20260101/us-east-1":                 "ASIA" + strings.Repeat("EXAMPLE2", 2),
		`"SecretAccessKey": "%s"`:                          random(30),
		"X-Amz-Security-Token: %s":                         random(500),
		"the gossip key %s":                                random(32),
		"-----BEGIN EC KEY-----\n%s\n-----END EC KEY-----": random(9),
		"Bearer %s": "eyJhbGciOiJub25lIn0.eyJzdWIiOiJ3ZWIifQ.c2ln",
		"GET https://s3.amazonaws.com/b/k?X-Amz-Signature=%s":   "f00dfeed",
		"proxy http://me:%s@proxy:3128":                         "hunter2",
		"arn:aws:ecs:us-east-1:%s:cluster/lictor-acc-abcdef":    "111122223333",
		"%s.dkr.ecr.us-east-1.amazonaws.com/consul":             "444455556666",
		"arn:aws:sts::111122223333:assumed-role/Admin/%s is it": "jdoe",
		"the author %s (admin)":                                 "jane@example.com",
		"dial tcp %s:8501":                                      "10.20.30.40",
		"/Users/%s/lictor/deploy":                               "janedoe",
	}
	var text strings.Builder
	for format, secret := range secrets {
		text.WriteString(strings.Replace(format, "%s", secret, 1) + "\n")
	}
	leaky := &check{name: "leaky", run: func(t *trial) {
		t.details = append(t.details, text.String(), kept)
		t.fatalf("%s", &text)
	}}
	report, _ := runInEmptyAccount(t.Context(), t, &emptyAccount{destroyErr: errors.New(text.String())}, leaky)

	for _, secret := range secrets {
		if strings.Contains(report, secret) {
			t.Errorf("the report has %q", secret)
		}
	}
	if !strings.Contains(report, kept) {
		t.Errorf("the report lacks %q:\n%s", kept, report)
	}
	if got, want := redact("by ci (user), precisely", []string{"ci"}), "by PRIVATE (user), precisely"; got != want {
		t.Errorf("redact() = %q, want %q", got, want)
	}
}

func TestChecks_AreSelectedByName(t *testing.T) {
	all, err := selectChecks("")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range all {
		if selected, err := selectChecks(c.name); len(selected) != 1 || selected[0].assumption != c.assumption {
			t.Errorf("selectChecks(%q) returns %d checks and %v, want only that one", c.name, len(selected), err)
		}
		if _, err := os.Stat(filepath.Join("../..", c.source)); err != nil {
			t.Errorf("the source of %s: %v", c.name, err)
		}
	}
	for _, names := range []string{"short", "rollback_behind_alb", "beside_service_connect,journey"} {
		if selected, err := selectChecks(names); len(selected) != 1 || selected[0].name != "journey" {
			t.Errorf("selectChecks(%q) returns %d checks and %v, want only the journey", names, len(selected), err)
		}
	}
	if _, err := selectChecks("short,typo"); err == nil {
		t.Error("selectChecks(short,typo) succeeds")
	}
}
