// Package jsonkeys detects repeated keys in JSON, which encoding/json accepts.
package jsonkeys

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
)

const maxDepth = 12

// Check returns an error for repeated keys and for deep nesting in the first JSON value of data.
func Check(data []byte) error {
	return check(json.NewDecoder(bytes.NewReader(data)), "", 0)
}

func check(d *json.Decoder, at string, depth int) error {
	token, err := d.Token()
	if err != nil {
		return err
	}
	open, ok := token.(json.Delim)
	if !ok {
		return nil
	}
	if depth == maxDepth {
		return fmt.Errorf("%s: nested deeper than %d", at, maxDepth)
	}
	seen := map[string]bool{}
	for i := 0; d.More(); i++ {
		in := fmt.Sprintf("%s[%d]", at, i)
		if open == '{' {
			token, err := d.Token()
			if err != nil {
				return err
			}
			key := fmt.Sprint(token)
			in = strings.TrimPrefix(at+"."+key, ".")
			// Both conversions are needed, because encoding/json treats "ſ" and "K" as "s" and "k".
			folded := strings.ToLower(strings.ToUpper(key))
			if seen[folded] {
				return fmt.Errorf("%s: repeated key", in)
			}
			seen[folded] = true
		}
		if err := check(d, in, depth+1); err != nil {
			return err
		}
	}
	_, err = d.Token()
	return err
}
