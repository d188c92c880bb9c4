package historyapi

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
)

// FieldChange is a field with its values in JSON, "" where it is not set.
type FieldChange struct {
	Field         string // such as Splits[0].Weight
	Before, After string `json:",omitempty"` // the old and the new value in JSON; "" if not set
}

// Difference is the first changed fields of an object.
type Difference struct {
	Fields []FieldChange `json:",omitempty"` // the first changed fields
	More   int           `json:",omitempty"` // number of other changed fields
}

// Limits of a Difference: 4 KiB, and 17 MiB for a History that is full of the largest ones.
const (
	maxFields = 12
	maxValue  = 120 // bytes of a name or a value
)

// derivedFields change without being written, or repeat what a Change already has.
var derivedFields = []string{
	"Kind", "Name", "ID", "Namespace", "Partition", "Peer", "SamenessGroup", "CreateIndex", "ModifyIndex", "Status",
	"Precedence", "Type", "LegacyID", "LegacyCreateTime", "LegacyUpdateTime",
}

// compare returns the difference between the JSON of two objects, each of which may be nil.
func compare(before, after any) (d Difference) {
	old, current := flatten(before), flatten(after)
	all := maps.Clone(old)
	maps.Copy(all, current)
	for _, field := range slices.Sorted(maps.Keys(all)) {
		switch {
		case old[field] == current[field]:
		case len(d.Fields) == maxFields:
			d.More++
		default:
			d.Fields = append(d.Fields, FieldChange{shorten(field), shorten(old[field]), shorten(current[field])})
		}
	}
	return d
}

// flatten returns the JSON values of an object by their paths, without derived fields and the zero values that mean "not set".
func flatten(object any) map[string]string {
	var tree map[string]any
	data, _ := json.Marshal(object) // the API returns the same objects as JSON
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	_ = decoder.Decode(&tree) // without a tree there is no difference
	for _, name := range derivedFields {
		delete(tree, name)
	}
	values := map[string]string{}
	addValues(values, "", tree)
	return values
}

func addValues(values map[string]string, path string, value any) {
	if len(path) > maxValue { // each child would get a copy of the path, and its own part would be cut off
		data, _ := json.Marshal(value) // it was decoded from JSON
		values[path] = string(data)
		return
	}
	isSetting := strings.HasPrefix(path, "Config.") // a proxy's settings are there only if somebody has written them
	switch v := value.(type) {
	case map[string]any:
		for name, child := range v {
			addValues(values, strings.TrimPrefix(path+"."+name, "."), child)
		}
	case []any:
		for i, child := range v {
			addValues(values, path+"["+strconv.Itoa(i)+"]", child)
		}
	case string:
		if v != "" {
			values[path] = strconv.Quote(v)
		}
	case json.Number:
		if v != "0" || isSetting {
			values[path] = v.String()
		}
	case bool:
		if v || isSetting {
			values[path] = strconv.FormatBool(v)
		}
	}
}

func shorten(text string) string {
	if len(text) <= maxValue {
		return text
	}
	return strings.ToValidUTF8(text[:maxValue], "") + "…"
}

// entryView returns what every reader of an entry may see. row is nil or a config entry.
func entryView(row any) any {
	e, _ := row.(*configentry.Entry)
	if e == nil {
		return nil
	}
	return e.Redacted().View()
}

// instanceView returns the fields of an instance that affect where calls go. The configuration of proxies may have secrets.
func instanceView(i *catalog.Instance) any {
	return map[string]any{"Address": i.Address, "Port": i.Port, "Tags": i.Tags, "Meta": i.Meta, "Weights": i.Weights, "Locality": i.Locality}
}
