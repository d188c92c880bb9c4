package strict

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
)

func TestRead(t *testing.T) {
	for _, c := range []struct {
		name, text string
		line       int
		twice, err string
	}{
		{name: "an object", text: `{"a":[1,{"b":null,"B":true}],"c":"d"}`},
		{name: "as deep as allowed", text: `[[[[]]]]`},
		{name: "deeper", text: "[[[\n[[]]]]]", line: 2, err: "json: nested more than 4 levels deep"},
		{name: "a key twice", text: "{\"a\":\n[0,{\"b\":{\"c\":1,\"c\":2}}]}", line: 2, twice: "a[1].b.c", err: `json: duplicate key "c"`},
		{name: "a second value", text: `{} {}`, line: 1, err: "json: data after the value"},
		{name: "nothing", text: ` `, line: 1, err: "EOF"},
		{name: "half an object", text: "{\n\"a\":", line: 2, err: "unexpected EOF"},
	} {
		t.Run(c.name, func(t *testing.T) {
			got, err := JSON{Depth: 4}.Read([]byte(c.text))
			if c.err == "" {
				var want any
				if json.Unmarshal([]byte(c.text), &want) != nil || !reflect.DeepEqual(Plain(got), want) {
					t.Errorf("%v, %v", Plain(got), err)
				}
				return
			}
			var e *Error
			if !errors.As(err, &e) || e.Error() != c.err || e.Line != c.line || e.RepeatedKey != c.twice {
				t.Errorf("%+v", err)
			}
		})
	}
}

func TestPlain(t *testing.T) {
	many := func(n int) string {
		var keys []string
		for i := range n {
			keys = append(keys, fmt.Sprintf(`"k%d":1`, i))
		}
		return strings.Join(keys, ",")
	}
	for _, c := range []struct {
		name, body string
		want       bool
	}{
		{"a registration", `{"Node":"n","Service":{"ID":"a","Tags":["b\"","ü"],"Meta":{}},"Checks":[{"Name":"x"},{"Name":"y"}]} ` + "\n", true},
		{"a key in a value", `{"a":"b","c":"\"a\":1,"}`, true},
		{"the same key in objects side by side and inside", `[{"a":{"a":[{"a":1}]}},{"a":2}]`, true},
		{"a key twice", `{"a":1,"b":{},"A":2}`, false},
		{"a key twice after an object with others", `{"a":{"x":1,"y":[{"z":2}]},"a":2}`, false},
		{"a key with an escape", `{"\u0061":1}`, false},
		{"a key that is not ASCII", `{"ſ":1}`, false},
		{"as many keys as are compared", `{` + many(maxPlainKeys) + `}`, true},
		{"above the maximum", `{` + many(maxPlainKeys+1) + `}`, false},
		{"as deep as allowed", strings.Repeat("[", maxPlainDepth) + strings.Repeat("]", maxPlainDepth), true},
		{"deeper", strings.Repeat("[", maxPlainDepth+1) + strings.Repeat("]", maxPlainDepth+1), false},
		{"something after it", `{}{}`, false},
		{"no object", `"a"`, false},
		{"nothing", ``, false},
		{"a text without an end", `{"a`, false},
		{"a text that ends in a backslash", `{"a\`, false},
	} {
		if got := plain([]byte(c.body), maxPlainDepth); got != c.want {
			t.Errorf("%s: %v", c.name, got)
		}
	}
}

// FuzzJSON checks that text for which plain is true has no errors, that Read and Check agree about valid JSON, and that
// Tidy does not change it.
func FuzzJSON(f *testing.F) {
	for _, seed := range []string{
		`{"Name":"a","List":[{"Name":"b"}],"Any":[1,2.5,null,true,"x"]}`, `{"Name":"a","Name":"b"}`, `[[[[[[]]]]]]`, `{"a":{"a":{}}}`,
		`{"a":"//, ]","b\\"#":["/*",{}]}`, ``, `null`, `{}{}`, `{"Name":"\ud800"}`, "{\"\xff\":1,\"\xfe\":2}", `{"a":1,}`, `{"a":1e999}`,
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		j := JSON{Depth: 4}
		read, err := j.Read(text)
		var free any
		switch wrong := json.Unmarshal(text, &free); {
		case wrong != nil:
			if err == nil {
				t.Fatalf("read what is no JSON: %v", wrong)
			}
		case !bytes.Equal(RemoveComments(text), text):
			t.Fatalf("tidied to %q", RemoveComments(text))
		case (err == nil) != (j.Check(text) == nil):
			t.Fatalf("read: %v, checked: %v", err, j.Check(text))
		case err == nil && !reflect.DeepEqual(Plain(read), free):
			t.Fatalf("read %v, not %v", Plain(read), free)
		case err != nil && plain(text, j.Depth):
			t.Fatalf("plain, but %v", err)
		}
	})
}
