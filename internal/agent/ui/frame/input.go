package frame

import (
	"maps"
	"slices"
	"strings"
)

// InputField is a field of a submitted form.
type InputField struct {
	Name, Label, Text string
	Lines             int
}

// hiddenFields are the fields of forms without text of the user.
var hiddenFields = []string{"", "as", "do", "index", "confirmed", "shown", "crlf", "was"}

// Input returns what the user has entered in a form that has failed, so that it is not lost with the form.
func (v *View) Input() (fields []InputField) {
	if v.Problem == "" || v.page == nil || v.page.Do == nil {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(v.PostForm)) {
		values := slices.DeleteFunc(slices.Clone(v.PostForm[name]), func(value string) bool { return value == "" })
		if len(values) == 0 || slices.Contains(hiddenFields, name) {
			continue
		}
		text := strings.Join(values, "\n")
		label := strings.ToUpper(name[:1]) + strings.ReplaceAll(name[1:], "-", " ")
		fields = append(fields, InputField{Name: name, Label: label, Text: text, Lines: min(1+strings.Count(text, "\n"), 16)})
	}
	return fields
}
