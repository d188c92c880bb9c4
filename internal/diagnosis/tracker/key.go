package tracker

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Subject returns the key of a record's problem, such as "service api". It is also the subject of an alarm.
func (r *Record) Subject() string {
	if subjectOf(&r.Item).Name == "" {
		return keyOfKind(r.List.Kind, r.Item.Key, r.Item.Partition)
	}
	return keyOfSubject(r.Item.Subject)
}

// ProblemKeys returns the keys of the problems that a record belongs to. One about a zone also belongs to each affected service, whose
// problem goes on when the findings name another cause.
func (r *Record) ProblemKeys() []string {
	return append(keysOfServices(r.Item.Services), r.Subject())
}

func keysOfServices(services []configentry.Service) (keys []string) {
	for _, s := range services {
		keys = append(keys, keyOfSubject(finding.OfService(s)))
	}
	return keys
}

func keyOfSubject(s finding.Subject) string {
	s.Namespace = cmp.Or(s.Namespace, tenancy.DefaultName)
	key := s.About + " " + s.Service().Folded().String()
	if s.Peer != "" {
		key += " of peer " + s.Peer
	}
	return key
}

// keyOfKind returns the key for a subject without a name. detail is the Key of its finding.
func keyOfKind(kind, detail, partition string) string {
	key := strings.TrimSpace(kind + " " + detail)
	if partition != "" && partition != tenancy.DefaultName {
		key += " in partition " + partition
	}
	return key
}

// subjectOf returns the subject of a finding, without the name of a login, which is the ID of one attempt.
func subjectOf(f *finding.Finding) finding.Subject {
	s := f.Subject
	if s.About == finding.AboutLogin {
		s.Name = ""
	}
	return s
}

// recordKey returns the ID of a finding in the form that servers compare with the keys of a Copy.
func recordKey(f *finding.Finding) string {
	s := subjectOf(f)
	subject := fmt.Sprintf("%q", []string{s.Partition, s.Namespace, s.About, s.Name, s.Peer, f.Source.String()})
	return fmt.Sprintf("%q", []string{string(f.ID().Code), subject, f.Key})
}

// restoreID sets the parts of a finding's ID that only the record's key has in JSON.
func (r *Record) restoreID() {
	var code, subject, detail string
	if _, err := fmt.Sscanf(r.Key, "[%q %q %q]", &code, &subject, &detail); err != nil {
		return
	}
	if r.Peak != nil {
		r.Peak.restoreID()
	}
	r.Item.Key = detail
	if r.Item.Code == finding.Consequence {
		own := r.Item
		own.Code = finding.Code(code)
		r.Item.Own = &own
	}
}
