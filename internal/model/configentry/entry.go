// Package configentry is the domain of config entries: the central configuration of services, proxies, gateways and
// intentions. It has no I/O and no clock.
package configentry

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/model/tenancy"
)

// The fixed names of kinds with a single entry per partition.
const (
	GlobalName = "global" // of proxy-defaults
	MeshName   = "mesh"
)

// Entry is a config entry: the fields of all kinds, and the content of the entry's Kind; the other contents are nil.
// Stored entries are shared and read-only.
type Entry struct {
	Kind Kind
	Name string

	ServiceDefaults   *ServiceDefaults
	ProxyDefaults     *ProxyDefaults
	ServiceIntentions *ServiceIntentions
	Mesh              *Mesh
	ExportedServices  *ExportedServices
	ServiceRouter     *ServiceRouter   `codec:",omitempty"`
	ServiceSplitter   *ServiceSplitter `codec:",omitempty"`
	ServiceResolver   *ServiceResolver `codec:",omitempty"`
	JWTProvider       *JWTProvider     `codec:",omitempty"`
	SamenessGroup     *SamenessGroup   `codec:",omitempty"`
	ServiceAlarm      *ServiceAlarm    `codec:",omitempty"`

	TerminatingGateway    *TerminatingGateway    `codec:",omitempty"`
	IngressGateway        *IngressGateway        `codec:",omitempty"`
	APIGateway            *APIGateway            `codec:",omitempty"`
	HTTPRoute             *HTTPRoute             `codec:",omitempty"`
	TCPRoute              *TCPRoute              `codec:",omitempty"`
	InlineCertificate     *InlineCertificate     `codec:",omitempty"`
	FileSystemCertificate *FileSystemCertificate `codec:",omitempty"`

	Written *Written `codec:",omitempty"` // nil for entries without a text, or from a server of an earlier release

	Meta map[string]string
	tenancy.Scope
	CreateIndex uint64
	ModifyIndex uint64
	Modified    *time.Time `codec:",omitempty"` // the time in Statuses
}

// content is a struct with the fields of a kind.
type content interface {
	normalize(e *Entry)
	check(e *Entry, wrong *problems)
}

// apiViewer is a content with an API form that differs from the stored form.
type apiViewer interface {
	// apiView returns the API form: a struct.
	apiView(e *Entry) any
}

// content returns the content of e's kind, and creates it if it is nil.
func (e *Entry) content() content { return e.Kind.info().content(e) }

// Limits on an entry.
const (
	maxName      = 255
	maxMeta      = 64
	maxMetaKey   = 128
	maxMetaValue = 512
)

// Normalize normalizes and validates an entry with a complete scope before it is stored: it fills in defaults and sorts
// lists. It returns errs.Invalid for an invalid entry. It changes e, which must not be shared yet.
func (e *Entry) Normalize() error {
	e.Scope = e.Kind.ScopeFor(e.Scope)
	c := e.content()
	c.normalize(e)
	wrong := &problems{}
	if len(e.Name) > maxName {
		wrong.add("Name must not be longer than %d bytes", maxName)
	}
	c.check(e, wrong)
	checkMeta(e.Meta, wrong)
	return wrong.first()
}

func checkMeta(meta map[string]string, wrong *problems) {
	if len(meta) > maxMeta {
		wrong.add("Meta cannot have more than %d key/value pairs", maxMeta)
		return
	}
	for _, key := range slices.Sorted(maps.Keys(meta)) {
		switch {
		case key == "" || len(key) > maxMetaKey:
			wrong.add("Meta: a key must have 1 to %d bytes", maxMetaKey)
		case len(meta[key]) > maxMetaValue:
			wrong.add("Meta: the value of %q must not be longer than %d bytes", key, maxMetaValue)
		}
	}
}

// Key returns the key of e in its scope: the kind and the name in lower case.
func (e *Entry) Key() string { return Key(e.Kind, e.Name) }

// Key returns the Key of the entry with a kind and a name.
func Key(k Kind, name string) string { return string(k) + "/" + strings.ToLower(name) }

// head and tail are the first and last JSON fields of every kind. The scope is omitted if it is the default scope and
// was not written in the request.
type (
	head struct {
		Kind Kind
		Name string `json:",omitempty"`
	}
	tail struct {
		Meta        map[string]string `json:",omitempty"`
		Namespace   string            `json:",omitempty"`
		Partition   string            `json:",omitempty"`
		CreateIndex uint64
		ModifyIndex uint64
	}
	hash struct{ Hash uint64 }
)

// View returns the API form of e, for filters: a struct with all fields of the kind. An entry with nothing but a Kind
// returns a value of the right type.
func (e *Entry) View() any {
	at, c := e.apiScope(), e.content()
	own := reflect.ValueOf(c).Elem().Interface()
	if other, ok := c.(apiViewer); ok {
		own = other.apiView(e)
	}
	return viewOf(head{e.Kind, e.Name}, own, tail{e.Meta, at.Namespace, at.Partition, e.CreateIndex, e.ModifyIndex})
}

// MarshalJSON implements json.Marshaler: the common fields, the fields of the entry's kind, and Hash.
func (e *Entry) MarshalJSON() ([]byte, error) {
	shown := *e
	own, err := json.Marshal(shown.View())
	if err != nil {
		return nil, err
	}
	sum, err := json.Marshal(hash{shown.Hash()})
	if err != nil {
		return nil, err
	}
	return append(append(own[:len(own)-1], ','), sum[1:]...), nil
}

// Hash returns a hash of the fields without the indexes. Servers of all releases have to compute the same hash.
func (e *Entry) Hash() uint64 {
	own := e.WithoutWritten()
	plain := own.WithStatus(Status{})
	plain.CreateIndex, plain.ModifyIndex = 0, 0
	text, err := json.Marshal(plain.View())
	if err != nil {
		panic("configentry: " + err.Error()) // impossible: the entry was decoded from JSON
	}
	sum := sha256.Sum256(text)
	return binary.BigEndian.Uint64(sum[:])
}
