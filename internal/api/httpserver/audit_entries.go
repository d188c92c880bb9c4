package httpserver

import (
	"encoding/json"
	"fmt"

	"github.com/lictor/lictor/internal/model/kv"
)

// maxAuditNames is the maximum size of the names of config entries or keys in an event, which has to fit into a syslog datagram.
const maxAuditNames = 48 << 10

// entryNames returns further members of a JSON object for a transaction of config entries that is too large to be shown: the
// names of the written entries, by verb, kind and scope. It returns "" for an invalid body.
func (s redactor) entryNames(body []byte) string {
	var ops []struct {
		Verb  string
		Entry struct{ Kind, Name, Namespace, Partition string }
	}
	if json.Unmarshal(body, &ops) != nil {
		return ""
	}
	var written []writtenName
	for _, op := range ops {
		if e := op.Entry; op.Verb != "check" {
			written = append(written, writtenName{fmt.Sprintf("%s %s %s/%s", op.Verb, e.Kind, e.Partition, e.Namespace), e.Name})
		}
	}
	return s.groupedNames("entries", written)
}

// keyNames is entryNames for the keys that a transaction writes, by verb and scope. It returns "" if there are none.
func (s redactor) keyNames(body []byte) string {
	var ops []struct {
		KV *struct {
			Verb                      kv.Verb
			Key, Namespace, Partition string
		}
	}
	if json.Unmarshal(body, &ops) != nil {
		return ""
	}
	var written []writtenName
	for _, op := range ops {
		if k := op.KV; k != nil && !k.Verb.Reads() {
			written = append(written, writtenName{fmt.Sprintf("%s %s/%s", k.Verb, k.Partition, k.Namespace), k.Key})
		}
	}
	if len(written) == 0 {
		return ""
	}
	return s.groupedNames("keys", written)
}

type writtenName struct{ group, name string }

// groupedNames returns a member with as many names as fit, and one that counts the others.
func (s redactor) groupedNames(member string, written []writtenName) string {
	names, size, omitted := map[string][]json.RawMessage{}, 0, 0
	for _, w := range written {
		group := s.text(w.group)
		name, _ := json.Marshal(s.text(w.name)) // strings always encode
		if size += len(name) + len(","); names[group] == nil {
			key, _ := json.Marshal(group)
			size += len(key) + len(":[]")
		}
		if size > maxAuditNames {
			omitted++
			continue
		}
		names[group] = append(names[group], name)
	}
	text, _ := json.Marshal(names)
	return fmt.Sprintf(`,%q:%s,"omitted":%d`, member, text, omitted)
}
