package traffic

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/lictor/lictor/internal/lib/plural"
)

// listedNames is the number of names that a preview shows of each kind.
const listedNames = 5

// Objects are the objects of one kind that a change affects.
type Objects struct {
	What    string // the kind, such as "Tokens"
	Names   []string
	More    bool   // the list was too long to read
	Hidden  bool   // the token may not view some
	Unknown string // reason why the list could not be read
}

// Add adds the objects of another list.
func (o *Objects) Add(other Objects) {
	o.Names = append(o.Names, other.Names...)
	o.More = o.More || other.More
	o.Hidden = o.Hidden || other.Hidden
	o.Unknown = cmp.Or(o.Unknown, other.Unknown)
}

func (o Objects) isEmpty() bool { return len(o.Names) == 0 && !o.More && !o.Hidden && o.Unknown == "" }

// String returns the number of the objects, and the first names.
func (o Objects) String() string {
	text := o.What
	if len(o.Names) > 0 {
		count := strconv.Itoa(len(o.Names))
		if o.More {
			count = "at least " + count
		}
		text += " (" + count + "): " + plural.List(o.Names, listedNames)
	}
	switch {
	case o.Unknown != "":
		return text + ". Not known. " + o.Unknown
	case o.Hidden:
		return text + ". There are some that your token may not view."
	case o.More && len(o.Names) == 0:
		return text + ". Not all were read."
	}
	return text
}

// OwnLoss is what a change takes from the token of the session.
type OwnLoss struct {
	Deleted     bool
	Permissions []string
	Unknown     string // reason why that could not be determined
}

// String describes the loss, "" for none.
func (l OwnLoss) String() string {
	switch {
	case l.Deleted:
		return "Your own token is deleted too, so you will be logged out."
	case len(l.Permissions) > 0:
		return "Your own token loses " + plural.List(l.Permissions, 2*listedNames) + "."
	case l.Unknown != "":
		return "Whether your own token loses permissions is not known. " + l.Unknown
	}
	return ""
}

// Effects are the effects of a form on other objects than its own.
type Effects struct {
	Deleted []Objects // with it
	Users   []Objects
	Result  string // what happens to the users
	Own     OwnLoss
}

func (e *Effects) removeEmpty() {
	e.Deleted = slices.DeleteFunc(e.Deleted, Objects.isEmpty)
	e.Users = slices.DeleteFunc(e.Users, Objects.isEmpty)
}

// key identifies the kinds of objects. It ignores their names, since the tokens of tasks change all the time.
func (e *Effects) key() string {
	text := fmt.Sprintf("%t%q", e.Own.Deleted, e.Own.Permissions)
	for _, o := range slices.Concat(e.Deleted, e.Users) {
		text += strconv.Quote(o.What)
	}
	return text
}

// summary returns the most serious effect, "" for none.
func (e *Effects) summary() string {
	switch {
	case e.Own.Deleted:
		return "this would delete your own token."
	case len(e.Own.Permissions) > 0:
		return "your own token would lose permissions."
	case len(e.Deleted) > 0:
		return "this would also delete other objects."
	case len(e.Users) > 0:
		return "other objects use this."
	case e.Own.Unknown != "":
		return "your own token may lose permissions."
	}
	return ""
}
