package taskdefinition

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/lictor/lictor/internal/lib/strict"
)

// object is a JSON object that keeps the order of its members, and the exact text of unchanged members, so that a
// user's file changes as little as possible.
type object []member

type member struct {
	key   string
	value json.RawMessage
}

// UnmarshalJSON decodes an object. A duplicate key is an error.
func (o *object) UnmarshalJSON(text []byte) error {
	dec := json.NewDecoder(bytes.NewReader(text))
	if open, err := dec.Token(); err != nil || open != json.Delim('{') {
		return fmt.Errorf("%.20q is not a JSON object", text)
	}
	*o = object{}
	for dec.More() {
		token, err := dec.Token()
		if err != nil {
			return err
		}
		m := member{}
		m.key, _ = token.(string) // keys are always strings
		if err := dec.Decode(&m.value); err != nil {
			return err
		}
		if o.index(m.key) >= 0 {
			return fmt.Errorf("%s: given twice", m.key)
		}
		*o = append(*o, m)
	}
	return nil
}

// MarshalJSON encodes the members in their order.
func (o object) MarshalJSON() ([]byte, error) {
	var b bytes.Buffer
	b.WriteByte('{')
	for i, m := range o {
		if i > 0 {
			b.WriteByte(',')
		}
		b.Write(rawJSON(m.key))
		b.WriteByte(':')
		b.Write(m.value)
	}
	b.WriteByte('}')
	return b.Bytes(), nil
}

func (o object) index(key string) int {
	return slices.IndexFunc(o, func(m member) bool { return m.key == key })
}

// has reports whether the key exists and is not null.
func (o object) has(key string) bool {
	i := o.index(key)
	return i >= 0 && string(o[i].value) != "null"
}

// get decodes the value of key into v. Without the key v is unchanged.
func (o object) get(key string, v any) error {
	if !o.has(key) {
		return nil
	}
	if err := json.Unmarshal(o[o.index(key)].value, v); err != nil {
		err = fmt.Errorf("%s: %w", key, strict.TypeError(err))
		if key != "name" && o.text("name") != "" {
			err = fmt.Errorf("%q: %w", o.text("name"), err)
		}
		return err
	}
	return nil
}

// set replaces the value of key, or appends the member.
func (o *object) set(key string, v any) {
	if i := o.index(key); i >= 0 {
		(*o)[i].value = rawJSON(v)
		return
	}
	*o = append(*o, member{key, rawJSON(v)})
}

func (o *object) remove(keys ...string) {
	*o = slices.DeleteFunc(*o, func(m member) bool { return slices.Contains(keys, m.key) })
}

// text returns the string at key, "" if there is none.
func (o object) text(key string) string {
	var s string
	_ = o.get(key, &s) // other types count as ""
	return s
}

// rawJSON encodes v without escaping < > &. All types of this package can be encoded.
func rawJSON(v any) json.RawMessage {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(v); err != nil {
		panic(fmt.Sprintf("encoding %T: %v", v, err))
	}
	return bytes.TrimSuffix(b.Bytes(), []byte("\n"))
}

// appendTo appends values to the list at key, and removes a list that stays empty.
func appendTo(o *object, key string, values ...any) error {
	var list []json.RawMessage
	if err := o.get(key, &list); err != nil {
		return err
	}
	for _, v := range values {
		list = append(list, rawJSON(v))
	}
	if o.set(key, list); len(list) == 0 {
		o.remove(key)
	}
	return nil
}

// removeInPlace is removeFrom for a list that is appended to later. It keeps an empty list, and so the order of keys.
func removeInPlace(o *object, key string, unwanted func(object) bool) error {
	var list []object
	err := o.get(key, &list)
	if err == nil && list != nil {
		o.set(key, slices.DeleteFunc(list, unwanted))
	}
	return err
}

// removeFrom removes elements from the list at key, and removes an empty list.
func removeFrom(o *object, key string, unwanted func(object) bool) error {
	var list []object
	if err := o.get(key, &list); err != nil {
		return err
	}
	kept := slices.DeleteFunc(slices.Clone(list), unwanted)
	switch {
	case len(kept) == len(list):
	case len(kept) == 0:
		o.remove(key)
	default:
		o.set(key, kept)
	}
	return nil
}

// isEmpty reports whether prune leaves nothing of a value.
func isEmpty(text json.RawMessage) bool {
	var value any
	return json.Unmarshal(text, &value) == nil && prune(value) == nil
}

// prune removes null, false, "", empty lists and empty objects from a decoded value. It returns nil if nothing is left.
func prune(value any) any {
	switch v := value.(type) {
	case map[string]any:
		for key := range v {
			if v[key] = prune(v[key]); v[key] == nil {
				delete(v, key)
			}
		}
		if len(v) == 0 {
			return nil
		}
	case []any:
		for i := range v {
			v[i] = prune(v[i])
		}
		if len(v) == 0 {
			return nil
		}
	case string, bool:
		if v == "" || v == false {
			return nil
		}
	}
	return value
}
