//go:build linux && (ci || release)

package promise

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/lictor/lictor/test/support/tier"
)

type object = map[string]any

// normalize turns a JSON value into nested objects. A string that contains JSON is decoded, and the elements of a list get keys
// that an insertion does not shift.
func normalize(value any) any {
	switch value := value.(type) {
	case string:
		if decoded, ok := decodeJSON(value); ok {
			return normalize(decoded)
		}
	case object:
		fields := object{}
		for key, field := range value {
			fields[key] = normalize(field)
		}
		return fields
	case []any:
		elements := object{}
		seen := map[string]int{}
		for _, element := range value {
			name := elementName(element)
			elements[elementKey(name, seen[name])] = normalize(element)
			seen[name]++
		}
		return elements
	}
	return value
}

// decodeJSON decodes an object or a list, with its numbers as they are written.
func decodeJSON(text string) (value any, ok bool) {
	text = strings.TrimSpace(text)
	if strings.IndexAny(text, "{[") != 0 || !json.Valid([]byte(text)) {
		return nil, false
	}
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	err := decoder.Decode(&value)
	return value, err == nil
}

// elementName returns what identifies an element of a list, or "".
func elementName(element any) string {
	if text, ok := element.(string); ok {
		return strings.Join(strings.Fields(text), " ")
	}
	fields, _ := element.(object)
	for _, key := range []string{"name", "Name", "containerName", "ContainerName", "key", "Key", "Sid"} {
		if name, ok := fields[key].(string); ok {
			return name
		}
	}
	return ""
}

func elementKey(name string, repeats int) string {
	switch {
	case name == "":
		return strconv.Itoa(repeats)
	case repeats == 0:
		return name
	}
	return fmt.Sprintf("%s#%d", name, repeats)
}

func countValues(value any) int {
	fields, ok := value.(object)
	if !ok {
		return 1
	}
	count := 0
	for _, field := range fields {
		count += countValues(field)
	}
	return count
}

// difference is a value that is added, changed or removed.
type difference struct{ path, description string }

func (d difference) String() string { return d.path + " " + d.description }

// diff compares normalized values. A new or removed object is one difference.
func diff(path string, released, current any) []difference {
	releasedFields, wasObject := released.(object)
	currentFields, isObject := current.(object)
	switch {
	case reflect.DeepEqual(released, current):
		return nil
	case !wasObject || !isObject:
		return []difference{{path: path, description: fmt.Sprintf("changed from %s to %s", abbreviate(released), abbreviate(current))}}
	}

	var found []difference
	all := maps.Clone(releasedFields)
	maps.Copy(all, currentFields)
	for _, key := range slices.Sorted(maps.Keys(all)) {
		before, existed := releasedFields[key]
		after, exists := currentFields[key]
		switch {
		case !existed:
			found = append(found, difference{path: path + "/" + key, description: "is new: " + abbreviate(after)})
		case !exists:
			found = append(found, difference{path: path + "/" + key, description: "is removed, and was " + abbreviate(before)})
		default:
			found = append(found, diff(path+"/"+key, before, after)...)
		}
	}
	return found
}

func abbreviate(value any) string {
	if text, ok := value.(string); ok {
		return fmt.Sprintf("%.300q", text)
	}
	return fmt.Sprintf("%.300s", fmt.Sprint(value))
}

func TestDiff(t *testing.T) {
	tier.In(t, "ci:upgrade")
	for _, tc := range []struct{ name, released, current, want string }{
		{name: "equal", released: `{"a": [1], "b": null}`, current: `{"b": null, "a": [1]}`},
		{name: "changed", released: `{"a": 1}`, current: `{"a": 2}`, want: "/a changed from 1 to 2"},
		{name: "removed", released: `{"a": false}`, current: `{}`, want: "/a is removed, and was false"},
		{name: "value for null", released: `{"a": null}`, current: `{"a": 1}`, want: "/a changed from <nil> to 1"},
		{name: "inserted", released: `[{"name": "b"}]`, current: `[{"name": "a"}, {"name": "b"}]`, want: "/a is new: map[name:a]"},
		{name: "repeated", released: `["a", "a"]`, current: `["a"]`, want: `/a#1 is removed, and was "a"`},
		{name: "JSON in a string", released: `{"a": "[1]"}`, current: `{"a": "[2]"}`, want: "/a/0 changed from 1 to 2"},
	} {
		var got []string
		for _, d := range diff("", normalize(tc.released), normalize(tc.current)) {
			got = append(got, d.String())
		}
		if strings.Join(got, "\n") != tc.want {
			t.Errorf("%s: diff() = %q, want %q", tc.name, got, tc.want)
		}
	}
}
