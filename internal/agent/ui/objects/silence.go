package objects

import (
	"cmp"
	"strings"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/lib/jsontype"
	"github.com/lictor/lictor/internal/model/silence"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// silencePage is the data of silence.html.
type silencePage struct {
	Name    string
	Current *silence.Silence // nil if there is none
}

// ReadSilences returns the active silences of a namespace, or of all namespaces of the page's partition ("*").
func ReadSilences(r *frame.Request, namespace string) (all []*silence.Silence, err error) {
	q := r.Once()
	q.Namespace = cmp.Or(namespace, tenancy.DefaultName)
	_, err = r.Client.Raw().Query(silence.Path, &all, q)
	return all, err
}

// readSilence returns the active silence of a service in the page's namespace, or nil.
func readSilence(r *frame.Request, service string) (*silence.Silence, error) {
	all, err := ReadSilences(r, r.Namespace())
	for _, s := range all {
		if tenancy.SameName(s.Service, service) {
			return s, nil
		}
	}
	return nil, err
}

func showSilence(r *frame.Request) (any, error) {
	name := r.Get("name")
	r.Title = "Silence " + name
	current, err := readSilence(r, name)
	return silencePage{Name: name, Current: current}, err
}

func changeSilence(r *frame.Request) (string, error) {
	name := r.Get("name")
	path, done := silence.Path+"/"+frame.Segment(name), r.Link("service", "name", name)
	if r.PostForm.Get("do") == "end" {
		_, err := r.Client.Raw().Delete(path, nil)
		return done, err
	}

	duration, err := jsontype.ParseDuration(strings.TrimSpace(r.PostForm.Get("duration")))
	if err != nil {
		return "", frame.Invalid("Duration: " + err.Error())
	}
	_, err = r.Client.Raw().Write(path, silence.Request{Reason: r.PostForm.Get("reason"), Duration: jsontype.Duration(duration)}, nil, nil)
	return done, err
}
