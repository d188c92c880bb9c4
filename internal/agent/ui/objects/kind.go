package objects

import (
	"errors"
	"net/url"
	"slices"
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
	write func(*form) (string, error)
	// remove deletes the object with the options that keep a changed one, after the user has confirmed the effects.
	remove func(f *form, unchanged *api.WriteOptions) error
}

// row is an object in a list. The first cell is a link to the form.
type row struct {
	ID      string
	Cells   []string
	Unknown []*frame.Unknown // found with unknown, for the visible rows
	unknown unknownNames     // may be nil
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
	Deleted    bool          // marked for deletion
	unknown    unknownNames  // may be nil
}

// text returns the text for the search.
func (r row) text() string { return strings.Join(r.Cells, " ") + " " + r.ID }

// Selected reports whether an option is selected in value, which has the selected options as lines.
func (f *field) Selected(value, option string) bool {
	return slices.Contains(strings.Split(asInBrowser(value), "\n"), option)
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
	anyScope := k.group == "Tenancy" // they can delete and create the scope of their address
	return []frame.Page{
		{Path: address(k.plural), Title: title(k.plural), Group: k.group, Template: "list.html", Show: k.showList, AnyScope: anyScope},
		{Path: address(k.singular), Title: title(k.singular), Parent: address(k.plural), Template: "object.html",
			Show: k.showObject, Do: k.handleForm, AnyScope: anyScope},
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
	if err != nil {
		return nil, err
	}
	if k.annotate != nil && len(rows.Rows) > 0 {
		l.Note = k.annotate(r, rows.Rows)
	}
	names := newLookup(r)
	for i := range rows.Rows {
		rows.Rows[i].Unknown = names.all(rows.Rows[i].unknown)
	}
	return l, nil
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
	Kind    *kindNames
	ID      string
	Done    string
	Unknown []*frame.Unknown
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
		if f := &t.Fields[i]; f.Lines == 0 && strings.ContainsAny(f.Value, "\r\n") { // an input element removes line breaks
			f.Lines = 1 + strings.Count(asInBrowser(f.Value), "\n")
		}
	}
	t.Properties = slices.DeleteFunc(t.Properties, func(f property) bool { return f.Value == "" })
	if t.Name != "" {
		r.Title = t.Name
	} else {
		r.Title = "New " + k.singular
	}
	if t.Deleted {
		t.ReadOnly = "This " + k.singular + " is being deleted."
	}
	page := objectPage{object: t, Kind: k.names(), ID: id, Done: map[string]string{"saved": "Saved."}[r.Get("done")]}
	page.Unknown = newLookup(r).all(t.unknown)
	return page, nil
}

func (k *kind) handleForm(r *frame.Request) (string, error) {
	id, err := k.id(r)
	if err != nil {
		return "", err
	}
	if r.PostForm.Get("do") == "secret" {
		return "", showSecret(r, id)
	}
	f, err := k.submitted(r, id)
	if err != nil {
		return "", err
	}

	if r.PostForm.Get("do") == "delete" {
		if id == "" {
			return "", frame.Invalid("The form does not name the " + k.singular + " to delete.")
		}
		err := k.remove(f, frame.IfIndex(f.shown.Index))
		if frame.IsConflict(err) && r.Preview == nil {
			err = errChanged
		}
		return r.Link(address(k.plural)), err
	}

	made, err := k.write(f)
	switch {
	case errors.Is(err, errDeleted):
		return "", deletedError(k.singular)
	case errors.Is(err, errExists):
		return "", k.taken(f)
	}
	return r.Link(address(k.singular), "id", made, "done", "saved"), err
}

// submitted returns the form of a request, or an error if the object is not any more what the form has shown.
func (k *kind) submitted(r *frame.Request, id string) (*form, error) {
	if id == "" {
		return &form{Request: r}, nil
	}
	now, err := k.read(r, id)
	switch {
	case err != nil && !frame.IsNotFound(err):
		return nil, err
	case now == nil || now.Deleted:
		return nil, deletedError(k.singular)
	case !hasIndex(r, now.Index):
		return nil, errChanged
	}
	return &form{Request: r, id: id, shown: now}, nil
}

// taken returns the error for a new object with the name of an existing one.
func (k *kind) taken(f *form) error {
	name := f.value("name")
	if name == "" {
		return frame.Conflict("This " + k.singular + " already exists, so nothing was saved.")
	}
	if other, _ := k.read(f.Request, name); other != nil && other.Deleted { // only for the message
		return frame.Conflict("The " + k.singular + " “" + name + "” already exists, and is being deleted. Try again when it is gone.")
	}
	return existsError(k.singular, name)
}
