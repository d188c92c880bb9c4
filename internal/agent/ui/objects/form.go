package objects

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/ui/frame"
)

// form is the submitted form of an object. Its methods change only what the user has edited: a form cannot show every value exactly, and
// a browser changes line breaks.
type form struct {
	*frame.Request
	id    string  // "" for a new object
	shown *object // as in the form before the user's input
}

// edited reports whether the user has changed one of the fields. All fields of a new object count as changed.
func (f *form) edited(names ...string) bool {
	return f.id == "" || slices.ContainsFunc(f.shown.Fields, func(shown field) bool {
		if !slices.Contains(names, shown.Name) || !f.PostForm.Has(shown.Name) {
			return false
		}
		if shown.Options != nil {
			return !slices.Equal(slices.Sorted(slices.Values(f.lines(shown.Name))), slices.Sorted(strings.FieldsSeq(shown.Value)))
		}
		return asInBrowser(f.PostForm.Get(shown.Name)) != asInBrowser(shown.Value)
	})
}

// asInBrowser returns what a text field contains for a value.
var asInBrowser = strings.NewReplacer("\r\n", "\n", "\r", "\n", "\x00", "\ufffd").Replace

// value returns the text of a field without surrounding spaces.
func (f *form) value(name string) string { return strings.TrimSpace(asInBrowser(f.PostForm.Get(name))) }

// lines returns the non-empty lines of a field, and the selected options of one with check boxes.
func (f *form) lines(name string) []string {
	var all []string
	for line := range strings.Lines(strings.Join(f.PostForm[name], "\n")) {
		if line = strings.TrimSpace(line); line != "" {
			all = append(all, line)
		}
	}
	return all
}

func (f *form) setText(name string, to *string) {
	if f.edited(name) {
		*to = f.value(name)
	}
}

// setDuration sets a duration, to 0 if the field is empty.
func (f *form) setDuration(name, label string, to *time.Duration) (err error) {
	switch {
	case !f.edited(name):
	case f.value(name) == "":
		*to = 0
	default:
		*to, err = frame.ParseDuration(label, f.value(name))
	}
	return err
}

// hasIndex reports whether a submitted form was shown for the version of an object with this ModifyIndex.
func hasIndex(r *frame.Request, index uint64) bool {
	return r.PostForm.Get("index") == strconv.FormatUint(index, 10)
}

var errChanged = frame.Conflict("Another user has changed this since you opened it, so your changes were not saved. " +
	"Your version is shown below; reopen the page to see the current one.")

// Errors of storage.save, which kind.handleForm describes.
var (
	errExists  = errors.New("the object already exists")
	errDeleted = errors.New("the object was deleted")
)

func deletedError(what string) error {
	return frame.Conflict("This " + what + " was deleted after you opened it, so nothing was saved.")
}

func existsError(what, name string) error {
	return frame.Conflict("The " + what + " “" + name + "” already exists, so nothing was saved.")
}

// storage has the API client's methods for a kind of objects.
type storage[T any] struct {
	read           func(id string, q *api.QueryOptions) (*T, *api.QueryMeta, error)
	index          func(*T) uint64
	create, update func(*T, *api.WriteOptions) (*T, *api.WriteMeta, error)
}

// save applies change to the stored object, or to a new one, and stores the result. It never replaces a version that the form has not
// shown, and never creates an object for the form of an existing one.
func (s storage[T]) save(f *form, change func(*T) error) (*T, error) {
	one, put, conflict := new(T), s.create, errExists
	if f.id != "" {
		found, _, err := s.read(f.id, nil)
		switch {
		case err != nil:
			return nil, err
		case found == nil:
			return nil, errDeleted
		case !hasIndex(f.Request, s.index(found)):
			return nil, errChanged
		}
		one, put, conflict = found, s.update, errChanged
	}
	unchanged := frame.IfIndex(s.index(one))
	if err := change(one); err != nil {
		return nil, err
	}
	made, _, err := put(one, unchanged)
	if frame.IsConflict(err) {
		return nil, conflict
	}
	return made, err
}
