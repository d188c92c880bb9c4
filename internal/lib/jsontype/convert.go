package jsontype

import "encoding/json"

// Convert copies from to out through JSON.
func Convert(from, out any) error {
	text, err := json.Marshal(from)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, out)
}
