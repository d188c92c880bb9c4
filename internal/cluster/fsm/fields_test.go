package fsm

import (
	"maps"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/model/configentry"
)

// fieldsFile lists the encoded fields of all commands and rows: "type.field its-type". A field that was added later also
// has its format version (see FormatVersion). Above FormatFloor it needs a gate: an older server drops the field, and from
// then on has a different state. The Author of a command has no version, since it never reaches the state, and neither has
// state.Restored, which no command reads.
const fieldsFile = "testdata/fields.txt"

func TestReplicatedFields_AreListed(t *testing.T) {
	fields := map[string]string{}
	for _, v := range replicated() {
		addFields(fields, v.Type())
	}
	listed := readFields(t)
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		switch typ := listed[name].typ; typ {
		case fields[name]:
		case "":
			t.Errorf("%s %s is new, and older servers drop it: reserve a format version, return it from minVersion of each command "+
				"and from rowVersion for each row that can have the field, and add the line to %s, with the version", name, fields[name], fieldsFile)
		default:
			t.Errorf("%s is a %s and was a %s, which stored values have", name, fields[name], typ)
		}
		delete(listed, name)
	}
	for name := range listed {
		t.Errorf("%s is missing, and stored values have it", name)
	}
}

func TestReplicatedFields_FormatVersion(t *testing.T) {
	for name, f := range readFields(t) {
		if f.version <= FormatFloor {
			continue
		}
		for _, v := range replicated() {
			eachWith(t, v, name, nil, func() {
				var got uint64
				if c, ok := v.Interface().(Command); ok {
					got = minVersion(c)
				} else {
					got = rowVersion(tableNumberOf(v.Type()), v.Addr().Interface())
				}
				if got < f.version {
					t.Errorf("%s with %s: the minimum version is %d, want at least %d, since older servers drop the field", v.Type(), name, got, f.version)
				}
			})
		}
	}
}

// tableNumberOf returns the number of the table with a type of rows, 0 for state.Meta.
func tableNumberOf(row reflect.Type) uint64 {
	for _, table := range state.Tables() {
		if reflect.TypeOf(table.NewRow()).Elem() == row {
			return table.Number
		}
	}
	return 0
}

type listedField struct {
	typ     string
	version uint64
}

func readFields(t *testing.T) map[string]listedField {
	t.Helper()
	data, err := os.ReadFile(fieldsFile)
	if err != nil {
		t.Fatal(err)
	}
	fields := map[string]listedField{}
	for line := range strings.Lines(string(data)) {
		words := strings.Fields(line)
		f := listedField{typ: words[1]}
		if len(words) > 2 {
			if f.version, err = strconv.ParseUint(words[2], 10, 64); err != nil {
				t.Fatalf("%s: %v", words[0], err)
			}
		}
		fields[words[0]] = f
	}
	return fields
}

// replicated returns an empty, settable value of each command and each row type.
func replicated() []reflect.Value {
	values := []reflect.Value{reflect.New(reflect.TypeFor[state.Meta]()).Elem()}
	for _, c := range kinds {
		if _, fake := c.(failingCommand); !fake {
			values = append(values, reflect.New(reflect.TypeOf(c)).Elem())
		}
	}
	for _, table := range state.Tables() {
		values = append(values, reflect.ValueOf(table.NewRow()).Elem())
	}
	return values
}

// encoded returns the struct fields that the codec writes.
func encoded(t reflect.Type) []reflect.StructField {
	if t == reflect.TypeFor[time.Time]() {
		return nil
	}
	return slices.DeleteFunc(reflect.VisibleFields(t), func(f reflect.StructField) bool {
		return len(f.Index) > 1 || !f.IsExported() || f.Tag.Get("codec") == "-"
	})
}

func fieldName(t reflect.Type, f reflect.StructField) string {
	return strings.ReplaceAll(t.String(), " ", "") + "." + f.Name
}

// addFields adds the fields of a type and of all nested types to the map.
func addFields(to map[string]string, t reflect.Type) {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array:
		addFields(to, t.Elem())
	case reflect.Map:
		addFields(to, t.Key())
		addFields(to, t.Elem())
	case reflect.Struct:
		for _, f := range encoded(t) {
			if name := fieldName(t, f); to[name] == "" {
				to[name] = strings.ReplaceAll(f.Type.String(), " ", "")
				if f.Type.Kind() == reflect.Map { // a pointer as its value is encoded like the value
					to[name] = strings.Replace(to[name], "]*", "]", 1)
				}
				addFields(to, f.Type)
			}
		}
	}
}

// eachWith calls do once for each place in v that can contain the named field, while only that field is set. above are
// the enclosing struct types.
func eachWith(t *testing.T, v reflect.Value, name string, above []reflect.Type, do func()) {
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		eachWith(t, v.Elem(), name, above, do)
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		eachWith(t, v.Index(0), name, above, do)
	case reflect.Map:
		element := reflect.New(v.Type().Elem()).Elem()
		eachWith(t, element, name, above, func() {
			v.Set(reflect.MakeMap(v.Type()))
			v.SetMapIndex(reflect.Zero(v.Type().Key()), element)
			do()
		})
	case reflect.Struct:
		if slices.Contains(above, v.Type()) {
			return
		}
		for _, f := range encoded(v.Type()) {
			field := v.FieldByIndex(f.Index)
			if e, ok := v.Addr().Interface().(*configentry.Entry); ok {
				e.Kind = kindWith(f.Name)
			}
			if fieldName(v.Type(), f) == name {
				fill(t, field, new(int))
				do()
			} else {
				eachWith(t, field, name, append(above, v.Type()), do)
			}
			field.SetZero()
		}
	}
}

// kindWith returns the kind of config entry whose content is in a field of configentry.Entry.
func kindWith(field string) configentry.Kind {
	for _, k := range configentry.Kinds() {
		if strings.EqualFold(strings.ReplaceAll(string(k), "-", ""), field) {
			return k
		}
	}
	return ""
}
