//go:build ci || release

package upgrade

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/lictor/lictor/test/support/tier"
)

// An archive never changes, but what it contains expires. This file keeps the results of the tests independent of the date.

// expiryHorizon is after the end of all tests. What expires before it counts as expired.
var expiryHorizon = time.Now().Add(2 * time.Hour)

// isExpired reports whether a JSON value is a token, a revocation, a silence or an ended deployment that expires before a time.
func isExpired(value any, horizon time.Time) bool {
	const deploymentRetention = 24 * time.Hour
	return hasTimeBefore(value, "ExpirationTime", horizon) || hasTimeBefore(value, "Expires", horizon) ||
		hasTimeBefore(value, "Ended", horizon.Add(-deploymentRetention))
}

func hasTimeBefore(value any, field string, limit time.Time) bool {
	object, _ := value.(map[string]any)
	text, _ := object[field].(string)
	parsed, err := time.Parse(time.RFC3339, text)
	return err == nil && !parsed.IsZero() && parsed.Before(limit)
}

// iamResponsesExpired reports whether a response of IAM in the recorded rows is too old to admit a login.
func iamResponsesExpired(recorded map[string]any) bool {
	rows, _ := recorded["iam-entities"].([]any)
	return slices.ContainsFunc(rows, func(row any) bool { return hasTimeBefore(row, "Time", expiryHorizon.AddDate(0, 0, -7)) })
}

// withoutExpired removes the expired objects from a JSON value, at any depth, and returns the value.
func withoutExpired(value any, horizon time.Time) any {
	switch value := value.(type) {
	case map[string]any:
		maps.DeleteFunc(value, func(_ string, child any) bool { return isExpired(child, horizon) })
		for field, child := range value {
			value[field] = withoutExpired(child, horizon)
		}
	case []any:
		value = slices.DeleteFunc(value, func(child any) bool { return isExpired(child, horizon) })
		for i, child := range value {
			value[i] = withoutExpired(child, horizon)
		}
		return value
	}
	return value
}

// revocationsExpired reports whether any revocation in the recorded responses has expired.
func revocationsExpired(recorded map[string]any) bool {
	list, _ := recorded["connect/revocations"].(map[string]any)
	records, _ := list["Records"].([]any)
	return slices.ContainsFunc(records, func(record any) bool { return isExpired(record, expiryHorizon) })
}

// recordedRoot is a root of the mesh CA in recorded responses.
type recordedRoot struct {
	Active   bool
	RootCert string
	NotAfter time.Time
}

func (s *site) activeRoot(file string) recordedRoot {
	var recorded struct {
		List struct{ Roots []recordedRoot } `json:"connect/ca/roots"`
	}
	must(s.t, json.Unmarshal(s.read(file), &recorded))
	roots := recorded.List.Roots
	return roots[slices.IndexFunc(roots, func(r recordedRoot) bool { return r.Active })]
}

// expired reports whether a root has too little time left for an intermediate, which lasts some days.
func (r recordedRoot) expired() bool { return r.NotAfter.Before(expiryHorizon.AddDate(0, 0, 14)) }

var checkExpiry = regexp.MustCompile(`"Expires":"[^"]+"`)

// renewChecks sets the expiry in the client agent's stored results of TTL checks, which would otherwise turn critical.
func (s *site) renewChecks() {
	names, err := os.ReadDir(s.path("client/checks/state"))
	must(s.t, err)
	renewed := []byte(`"Expires":"` + expiryHorizon.UTC().Format(time.RFC3339Nano) + `"`)
	for _, entry := range names {
		name := filepath.Join("client/checks/state", entry.Name())
		must(s.t, os.WriteFile(s.path(name), checkExpiry.ReplaceAll(s.read(name), renewed), 0o600))
	}
}

func TestWithoutExpired(t *testing.T) {
	tier.In(t, "ci:upgrade")
	const (
		recorded = `{"list":[{"Expires":"2020-01-01T00:00:00Z"},{"Expires":"2022-01-01T00:00:00Z"},{"Expires":"0001-01-01T00:00:00Z"},1],
			"token":{"ExpirationTime":"2020-01-01T00:00:00.5Z"}}`
		want = `{"list":[{"Expires":"2022-01-01T00:00:00Z"},{"Expires":"0001-01-01T00:00:00Z"},1]}`
	)
	var value any
	must(t, json.Unmarshal([]byte(recorded), &value))
	got, err := json.Marshal(withoutExpired(value, time.Date(2021, 1, 1, 0, 0, 0, 0, time.UTC)))
	if err != nil || string(got) != want {
		t.Errorf("withoutExpired() = %s, %v, want %s", got, err, want)
	}
}
