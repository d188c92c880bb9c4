package objects

import (
	"cmp"
	"net/url"
	"strconv"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/ui/frame"
)

// keysPage is the data of keys.html: the keys and folders below a prefix.
type keysPage struct {
	*list[string]
	Prefix  string
	Parents []folder // from the root
}

type folder struct{ Name, Prefix string }

func showKeys(r *frame.Request) (any, error) {
	prefix := r.Get("prefix")
	keys, err := paginateQuery(r, "/v1/kv/"+frame.Segment(prefix), url.Values{"keys": {""}, "separator": {"/"}}, func(key string) (string, string) {
		return key, strings.TrimPrefix(key, prefix)
	}, "prefix", prefix)
	if err != nil {
		return nil, err
	}
	p := keysPage{Prefix: prefix, list: keys}
	for i, c := range prefix {
		if c == '/' {
			before := strings.LastIndexByte(prefix[:i], '/') + 1
			p.Parents = append(p.Parents, folder{prefix[before : i+1], prefix[:i+1]})
		}
	}
	return p, nil
}

// Short returns a key without the prefix of the page.
func (p keysPage) Short(key string) string { return cmp.Or(strings.TrimPrefix(key, p.Prefix), key) }

// Folder reports whether a name is a folder. The prefix of the page can also be a key itself.
func (p keysPage) Folder(key string) bool { return strings.HasSuffix(key, "/") && key != p.Prefix }

// keyPage is the data of key.html.
type keyPage struct {
	Name   string
	Folder string // prefix for a new key, and for the link back
	Value  shownValue
	Binary bool // text was wanted, and cannot show the value
	Stored bool
	Bytes  int
	Index  uint64
	Lock   string // session ID of the lock
	Done   bool
}

func showKey(r *frame.Request) (any, error) {
	name := r.Get("name")
	if name == "" {
		return keyPage{Folder: r.Get("prefix"), Value: shownValue{Format: asText}}, nil
	}
	r.Title = name
	p := keyPage{Name: name, Folder: name[:strings.LastIndexByte(name, '/')+1], Done: r.Get("done") != ""}
	pair, _, err := r.Client.KV().Get(frame.Segment(name), r.Follow())
	if err != nil {
		return nil, err
	}
	if pair == nil {
		return nil, frame.NotFound("key", name)
	}
	p.Stored, p.Bytes, p.Index, p.Lock = true, len(pair.Value), pair.ModifyIndex, pair.Session
	p.Value = showValue(pair.Value, r.Get("as"))
	p.Binary = r.Get("as") == asText && p.Value.Format != asText
	return p, nil
}

func changeKey(r *frame.Request) (string, error) {
	name := r.Get("name")
	if name == "" {
		name = r.PostForm.Get("name")
	}
	if name == "" {
		return "", frame.Invalid("Enter a name for the key.")
	}
	index, err := strconv.ParseUint(r.PostForm.Get("index"), 10, 64)
	if err != nil {
		return "", frame.Invalid("The form lacks the key's version (modify index). Reload the page and try again.")
	}
	pair, conflict := &api.KVPair{}, existsError("key", name)
	if index > 0 {
		pair, _, err = r.Client.KV().Get(frame.Segment(name), nil) // for its flags and its value
		switch {
		case err != nil:
			return "", err
		case pair == nil:
			return "", deletedError("key")
		case pair.ModifyIndex != index:
			return "", errChanged
		}
		conflict = errChanged
	}
	pair.Key = frame.Segment(name)

	write, next := r.Client.KV().DeleteCAS, r.Link("keys", "prefix", name[:strings.LastIndexByte(name, '/')+1])
	if r.PostForm.Get("do") != "delete" {
		if pair.Value, err = submittedValue(r, pair.Value); err != nil {
			return "", err
		}
		format := r.PostForm.Get("as")
		if format == showValue(pair.Value, "").Format {
			format = ""
		}
		write, next = r.Client.KV().CAS, r.Link("key", "name", name, "as", format, "done", "saved")
	}
	done, _, err := write(pair, nil)
	if err == nil && !done {
		err = conflict
	}
	return next, err
}
