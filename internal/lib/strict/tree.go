package strict

// Object is a parsed object of any format. Its values are nil, string, bool, int64, float64, []any, *Object and, for
// repeated HCL blocks, Blocks.
type Object struct {
	Keys []string // in the order of the text
	At   map[string]any
}

// Blocks has the repeated blocks of one key, in the order of the text.
type Blocks []*Object

// NewObject returns an object without keys.
func NewObject() *Object { return &Object{At: map[string]any{}} }

// Set sets or replaces the value of key.
func (o *Object) Set(key string, v any) {
	if _, ok := o.At[key]; !ok {
		o.Keys = append(o.Keys, key)
	}
	o.At[key] = v
}

// Plain converts a value to the types of encoding/json. Blocks become a list.
func Plain(v any) any {
	switch v := v.(type) {
	case *Object:
		m := make(map[string]any, len(v.Keys))
		for _, key := range v.Keys {
			m[key] = Plain(v.At[key])
		}
		return m
	case Blocks:
		list := make([]any, len(v))
		for i := range v {
			list[i] = Plain(v[i])
		}
		return list
	case []any:
		list := make([]any, len(v))
		for i := range v {
			list[i] = Plain(v[i])
		}
		return list
	case int64:
		return float64(v)
	case float64, string, bool:
		return v
	}
	return nil
}
