package strict

import (
	"encoding/json"
	"reflect"
	"runtime"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// scan returns an object of strings and lists of strings. It returns false for repeated keys.
func scan(text string) (map[string]any, bool) {
	all := map[string]any{}
	rest, ok := ScanObject(text, func(key, text string) (rest string, ok bool) {
		if _, repeated := all[key]; repeated {
			return "", false
		}
		if all[key], rest, ok = ScanString(text); ok {
			return rest, true
		}
		all[key], rest, ok = ScanStrings(text)
		return rest, ok
	})
	return all, ok && rest == ""
}

// checkScan compares the result of scan with that of encoding/json.
func checkScan(t interface{ Fatalf(string, ...any) }, text string) {
	got, ok := scan(text)
	if !ok {
		return
	}
	var want map[string]any
	err := json.Unmarshal([]byte(text), &want)
	for key, value := range want {
		if list, ok := value.([]any); ok {
			texts := make([]string, len(list))
			for i := range list {
				texts[i], _ = list[i].(string)
			}
			want[key] = texts
		}
	}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("scanned %q, decoded %q, %v: %s", got, want, err, text)
	}
}

// TestScan_Marshaled scans what encoding/json writes, and the same text after a change.
func TestScan_Marshaled(t *testing.T) {
	ascii := rapid.StringOf(rapid.RuneFrom([]rune(`aB0 "\/&<>{}[]:,u`)))
	value := rapid.OneOf(rapid.Map(ascii, func(s string) any { return s }), rapid.Map(rapid.SliceOf(ascii), func(l []string) any { return l }))
	pieces := []string{"", `"`, `\`, `\u0026`, `\u00e9`, `\n`, "\n", " ", ",", ":", "{", "}", "[", "]", "{}", "[]", "null", "1", "é", "\x00", "\xff"}
	rapid.Check(t, func(t *rapid.T) {
		all := rapid.MapOf(ascii, value).Draw(t, "object")
		text, err := json.Marshal(all)
		if err != nil {
			t.Fatal(err)
		}
		if got, ok := scan(string(text)); !ok || !reflect.DeepEqual(got, all) {
			t.Fatalf("scanned %q, %v: %s", got, ok, text)
		}
		at := rapid.IntRange(0, len(text)).Draw(t, "at")
		removed := rapid.IntRange(0, min(2, len(text)-at)).Draw(t, "removed")
		checkScan(t, string(text[:at])+rapid.SampledFrom(pieces).Draw(t, "piece")+string(text[at+removed:]))
	})
}

// TestScanStrings_Memory checks that each string with an escape sequence takes memory for itself, not for the text after it.
func TestScanStrings_Memory(t *testing.T) {
	text := "[" + strings.Repeat(`"\/",`, 10_000) + `""]`
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	list, _, ok := ScanStrings(text)
	runtime.ReadMemStats(&after)
	if used := after.TotalAlloc - before.TotalAlloc; !ok || len(list) != 10_001 || used > 4<<20 {
		t.Errorf("scanned %d strings, %v, with %d bytes of memory", len(list), ok, used)
	}
}
