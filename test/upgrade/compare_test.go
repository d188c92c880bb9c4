//go:build ci || release

package upgrade

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/test/support/tier"
)

type jsonObject = map[string]any

// reworded maps status messages of earlier releases to today's. They are computed on each read, not stored.
var reworded = strings.NewReplacer(
	"the gateway's listeners are served", "the gateway is valid",
	"all that the listener names is there", "all references of the listener are resolved",
)

// recorded returns the JSON object in a file of the archive.
func (s *site) recorded(file string) (content jsonObject) {
	s.t.Helper()
	must(s.t, json.Unmarshal([]byte(reworded.Replace(string(s.read(file)))), &content))
	if len(content) == 0 {
		s.t.Fatalf("%s is empty", file)
	}
	return content
}

// awaitRecorded waits until a server's responses contain those in a file of the archive, but for differences that match
// ignore. Agents and peers that have just started need some time to report.
func (s *site) awaitRecorded(server agent, file string, ignore *regexp.Regexp) {
	s.t.Helper()
	recorded := s.recorded(file) // responses by path
	if revocationsExpired(recorded) {
		without(recorded["connect/ca/roots"], "Generations") // they follow from the revocations
	}
	withoutExpired(recorded, expiryHorizon)
	if exports, ok := recorded["exported-services"].([]any); ok { // 033c1a6 listed the mesh gateway as exported by "*"
		recorded["exported-services"] = slices.DeleteFunc(exports, func(e any) bool { return e.(map[string]any)["Service"] == "gate" })
	}
	await(s.t, "SAFETY: stored data is lost", func() error {
		var lost []string
		for _, path := range slices.Sorted(maps.Keys(recorded)) {
			if ignore != nil && ignore.MatchString("/"+path) {
				continue
			}
			got, err := server.response(path)
			if err != nil {
				return err
			}
			lost = append(lost, missing(recorded[path], withoutExpired(got, expiryHorizon), "/"+path)...)
		}
		if ignore != nil {
			lost = slices.DeleteFunc(lost, ignore.MatchString)
		}
		if len(lost) > 0 {
			return fmt.Errorf("%d differences from %s:\n%s", len(lost), file, strings.Join(lost[:min(20, len(lost))], "\n"))
		}
		return nil
	})
}

// response returns the decoded response for a path. Lists without a documented order are sorted.
func (c client) response(path string) (response any, err error) {
	err = c.get(path, &response)
	route, _, _ := strings.Cut(path, "?")
	if key, ok := map[string]string{"acl/tokens": "AccessorID", "catalog/nodes": "Node"}[route]; ok && err == nil {
		slices.SortFunc(response.([]any), func(a, b any) int {
			return cmp.Compare(a.(map[string]any)[key].(string), b.(map[string]any)[key].(string))
		})
	}
	return response, err
}

// overridesDefault matches the paths below which a false or 0 differs from an omitted field.
var overridesDefault = regexp.MustCompile(`^/config/(service-alarm|proxy-defaults.*/Config)`)

// missing lists the values of want that got lacks or has changed. got may have more fields and longer lists, and may omit
// empty fields that override no default.
func missing(want, got any, path string) (lost []string) {
	switch want := want.(type) {
	case map[string]any:
		if got, ok := got.(map[string]any); ok {
			for _, key := range slices.Sorted(maps.Keys(want)) {
				if value, ok := got[key]; ok {
					lost = append(lost, missing(want[key], value, path+"/"+key)...)
				} else if !mayBeOmitted(want[key], path) {
					lost = append(lost, path+"/"+key+" is missing")
				}
			}
			return lost
		}
	case []any:
		if got, ok := got.([]any); ok && len(got) >= len(want) {
			for i := range want {
				lost = append(lost, missing(want[i], got[i], fmt.Sprintf("%s[%d]", path, i))...)
			}
			return lost
		}
	}
	if reflect.DeepEqual(want, got) || isEmpty(want) && isEmpty(got) {
		return nil
	}
	return []string{fmt.Sprintf("%s: got %.200s, want %.200s", path, fmt.Sprint(got), fmt.Sprint(want))}
}

// mayBeOmitted reports whether a response means the same without a field of the object at path.
func mayBeOmitted(value any, path string) bool {
	if isEmpty(value) || value == "" {
		return true
	}
	return reflect.ValueOf(value).IsZero() && !overridesDefault.MatchString(path)
}

// isEmpty reports whether a JSON value is null, [] or {}.
func isEmpty(value any) bool {
	list, isList := value.([]any)
	object, isObject := value.(map[string]any)
	return value == nil || (isList || isObject) && len(list)+len(object) == 0
}

func TestMissing(t *testing.T) {
	tier.In(t, "ci:upgrade")
	for _, tc := range []struct {
		want, got string
		lost      int
	}{
		{`{"a": 1}`, `{"a": 1, "new": 2}`, 0},
		{`{"a": 0, "b": "", "c": [], "d": false, "e": null}`, `{}`, 0},
		{`{"a": []}`, `{"a": null}`, 0},
		{`[1]`, `[1, 2]`, 0},
		{`{"a": 1, "b": [1]}`, `{}`, 2},
		{`{"a": {"b": "x"}}`, `{"a": {"b": "y"}}`, 1},
		{`{"a": false}`, `{"a": true}`, 1},
		{`{"a": {"b": 1}}`, `{"a": null}`, 1},
		{`[1, 2]`, `[1]`, 1},
		{`{"config/service-alarm": [{"FailedPercent": 0}]}`, `{"config/service-alarm": [{}]}`, 1},
		{`{"config/proxy-defaults": [{"Config": {"a": false}, "b": false}]}`, `{"config/proxy-defaults": [{"Config": {}}]}`, 1},
	} {
		var want, got any
		must(t, json.Unmarshal([]byte(tc.want), &want))
		must(t, json.Unmarshal([]byte(tc.got), &got))
		if lost := missing(want, got, ""); len(lost) != tc.lost {
			t.Errorf("missing(%s, %s) = %q, want %d differences", tc.want, tc.got, lost, tc.lost)
		}
	}
}
