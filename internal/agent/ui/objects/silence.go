package objects

import (
	"cmp"
	"net/url"
	"strconv"
	"time"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/lib/jsontype"
	"github.com/lictor/lictor/internal/model/silence"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// silencePage is the data of silence.html.
type silencePage struct {
	Name    string
	Current *silence.Silence // nil if there is none
	Index   uint64           // of Current
	Unknown *frame.Unknown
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
	return silencePage{Name: name, Current: current, Index: indexOfSilence(current), Unknown: UnknownService(r, r.PageService(name))}, err
}

func changeSilence(r *frame.Request) (string, error) {
	name := r.Get("name")
	current, err := readSilence(r, name)
	if err != nil {
		return "", err
	}
	index := indexOfSilence(current)
	if !hasIndex(r, index) && (current != nil || r.PostForm.Get("do") == "end") { // a new one replaces nothing if the old has ended
		return "", errSilenceChanged
	}

	path := silence.Path + "/" + frame.Segment(name)
	if r.PostForm.Get("do") == "end" {
		q := frame.WithQuery(r.Once(), url.Values{"cas": {strconv.FormatUint(index, 10)}})
		_, err = r.Client.Raw().Delete(path, q)
	} else {
		var duration time.Duration
		if duration, err = frame.ParseDuration("Duration", r.PostForm.Get("duration")); err != nil {
			return "", err
		}
		request := silence.Request{Reason: r.PostForm.Get("reason"), Duration: jsontype.Duration(duration)}
		_, err = r.Client.Raw().Write(path, request, nil, frame.IfIndex(index))
	}
	if frame.IsConflict(err) {
		err = errSilenceChanged
	}
	return r.Link("service", "name", name), err
}

var errSilenceChanged = frame.Conflict("The silence of this service was set, changed or ended after you opened the page, so nothing was " +
	"changed. The page now shows the current state.")

// indexOfSilence returns the ModifyIndex of a silence, 0 for nil.
func indexOfSilence(s *silence.Silence) uint64 {
	if s == nil {
		return 0
	}
	return s.ModifyIndex
}
