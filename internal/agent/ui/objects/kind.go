package objects

import (
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/ui/frame"
)

// kind describes a type of object with a list page and a form page.
type kind struct {
	singular, plural string // names in titles, and with dashes in addresses
	group            string
	columns          []string

	list func(*frame.Request) ([]row, error)
	// listPart returns one page of the list, for kinds with too many objects to read all. It replaces list.
	listPart func(*frame.Request) (*list[row], error)
	// annotate fills in the cells that are too expensive for the search, and returns a note about them. It may be nil.
	annotate func(*frame.Request, []row) string
	// read returns the object with an ID, nil if there is none. An empty ID returns the defaults of a new object.
	read func(r *frame.Request, id string) (*object, error)
	// write stores the object in the form and returns its ID.
	write func(r *frame.Request, id string) (string, error)
	// remove deletes the object; nil if objects of this kind cannot be deleted.
	remove func(r *frame.Request, id string) error
}

// row is an object in a list. The first cell is a link to the form.
type row struct {
	ID    string
	Cells []string
}

// object is an object in a form.
type object struct {
	Name       string // title; "" for a new object
	Index      uint64 // ModifyIndex
	Properties []property
	Fields     []field
	ReadOnly   string        // reason why the object is read-only, "" if it can be changed
	Rules      *rules        // of an auth method
	Requests   []requestRule // of an intention
	Secret     bool          // the user may request the object's secret
}

// text returns the text for the search.
func (r row) text() string { return strings.Join(r.Cells, " ") + " " + r.ID }

// Selected reports whether an option is selected in value, which has the selected options as lines.
func (f *field) Selected(value, option string) bool {
	return slices.Contains(strings.Split(normalizeNewlines(value), "\n"), option)
}

type property struct{ Name, Value string }

// field is an input field of a form.
type field struct {
	Name, Label, Value, Note string
	Lines                    int      // height of a text area; 0 is an input element
	Choice                   []string // options of a select element
	Options                  []string // names to select any number from, one check box for each
	Required                 bool
	Service                  bool // completes the names of services
}

func address(words string) string { return strings.ReplaceAll(words, " ", "-") }

func title(words string) string { return strings.ToUpper(words[:1]) + words[1:] }

// pages returns the list page and the form page.
func (k *kind) pages() []frame.Page {
	return []frame.Page{
		{Path: address(k.plural), Title: title(k.plural), Group: k.group, Template: "list.html", Show: k.showList},
		{Path: address(k.singular), Title: title(k.singular), Parent: address(k.plural), Template: "object.html",
			Show: k.showObject, Do: k.handleForm},
	}
}

// objectList is the data of list.html.
type objectList struct {
	*list[row]
	Kind *kindNames
	Note string
}

// kindNames are the names of a kind for templates.
type kindNames struct {
	One, Many, Page, ListPage string
	Columns                   []string
}

func (k *kind) names() *kindNames {
	return &kindNames{k.singular, k.plural, address(k.singular), address(k.plural), k.columns}
}

func (k *kind) showList(r *frame.Request) (any, error) {
	rows, err := k.rows(r)
	l := objectList{list: rows, Kind: k.names()}
	if err == nil && k.annotate != nil && len(rows.Rows) > 0 {
		l.Note = k.annotate(r, rows.Rows)
	}
	return l, err
}

// rows returns the requested page of the list.
func (k *kind) rows(r *frame.Request) (*list[row], error) {
	if k.listPart != nil {
		return k.listPart(r)
	}
	rows, err := k.list(r)
	return paginate(r, sortRows(rows), row.text), err
}

// sortRows sorts rows by their cells, from left to right.
func sortRows(rows []row) []row {
	slices.SortStableFunc(rows, func(a, b row) int { return slices.CompareFunc(a.Cells, b.Cells, compareNames) })
	return rows
}

// objectPage is the data of object.html.
type objectPage struct {
	*object
	Kind *kindNames
	ID   string
	Done string
}

// id returns the ID in the address of a page. The API has it in a path, except for that of an intention.
func (k *kind) id(r *frame.Request) (string, error) {
	id := r.Get("id")
	if k.singular != "intention" && (url.PathEscape(id) != id || id == "." || id == "..") {
		return "", frame.NotFound(k.singular, id)
	}
	return id, nil
}

func (k *kind) showObject(r *frame.Request) (any, error) {
	id, err := k.id(r)
	if err != nil {
		return nil, err
	}
	t, err := k.read(r, id)
	if err != nil {
		return nil, err
	}
	if t == nil {
		return nil, frame.NotFound(k.singular, id)
	}
	for i := range t.Fields {
		if f := &t.Fields[i]; f.Lines == 0 && strings.Contains(f.Value, "\n") { // an input element removes line breaks
			f.Lines = 1 + strings.Count(f.Value, "\n")
		}
	}
	t.Properties = slices.DeleteFunc(t.Properties, func(f property) bool { return f.Value == "" })
	if t.Name != "" {
		r.Title = t.Name
	} else {
		r.Title = "New " + k.singular
	}
	return objectPage{t, k.names(), id, map[string]string{"saved": "Saved."}[r.Get("done")]}, nil
}

func (k *kind) handleForm(r *frame.Request) (string, error) {
	id, err := k.id(r)
	if err != nil {
		return "", err
	}
	switch r.PostForm.Get("do") {
	case "delete":
		if k.remove == nil {
			return "", frame.Invalid("Objects of this type cannot be deleted.")
		}
		if now, err := k.read(r, id); err != nil {
			return "", err
		} else if now != nil && r.PostForm.Get("index") != strconv.FormatUint(now.Index, 10) {
			return "", errChanged
		}
		return r.Link(address(k.plural)), k.remove(r, id)
	case "secret":
		return "", showSecret(r, id)
	}
	made, err := k.write(r, id)
	if err != nil || r.Result != nil {
		return "", err
	}
	return r.Link(address(k.singular), "id", made, "done", "saved"), nil
}

var errChanged = frame.Conflict("Another user has changed this since you opened it, so your changes were not saved. " +
	"Your version is shown below; reopen the page to see the current one.")

// storage has the API client's methods for a kind of objects.
type storage[T any] struct {
	kind           string
	read           func(id string, q *api.QueryOptions) (*T, *api.QueryMeta, error)
	index          func(*T) uint64
	create, update func(*T, *api.WriteOptions) (*T, *api.WriteMeta, error)
}

// save applies change to the stored object, or to a new object without an ID, and stores the result. It returns
// errChanged if the object has changed since the form was shown.
func (s storage[T]) save(r *frame.Request, id string, change func(*T) error) (*T, error) {
	one, put := new(T), s.create
	var options *api.WriteOptions
	if id != "" {
		found, _, err := s.read(id, nil)
		if err != nil {
			return nil, err
		}
		if found == nil {
			return nil, frame.NotFound(s.kind, id)
		}
		if r.PostForm.Get("index") != strconv.FormatUint(s.index(found), 10) {
			return nil, errChanged
		}
		one, put, options = found, s.update, frame.IfIndex(s.index(found))
	}
	if err := change(one); err != nil {
		return nil, err
	}
	made, _, err := put(one, options)
	if frame.IsConflict(err) {
		return nil, errChanged
	}
	return made, err
}

// lines returns the non-empty lines of a field, and the selected options of one with check boxes.
func lines(r *frame.Request, name string) []string {
	var all []string
	for line := range strings.Lines(strings.Join(r.PostForm[name], "\n")) {
		if line = strings.TrimSpace(line); line != "" {
			all = append(all, line)
		}
	}
	return all
}

func value(r *frame.Request, name string) string {
	return strings.TrimSpace(normalizeNewlines(r.PostForm.Get(name)))
}
